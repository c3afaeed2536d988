//! Finds the objects in a listing that form the archive.
//!
//! The partition's group knows the archived range, but not the objects. The archive consists of the
//! adjacent objects that end exactly at the end of that range. There may be others: objects whose
//! plan was never committed, and those left behind by an unclean election. If two objects are
//! possible, the one with the higher epoch is chosen, and then the one with the higher plan number.

use std::collections::BTreeMap;
use std::ops::Range;

use klamm_model::{LeaderEpoch, Offset};
use klamm_storage::GroupId;

use crate::archived_object::ArchivedObject;
use crate::layout::{self, ArchiveKey, ObjectName};
use crate::object_store::{ListedObject, ObjectKey};

/// An epoch that is this much higher than another belongs to a recovered cluster, which skips ten times as many.
pub(crate) const RECOVERED_EPOCH_DISTANCE_MIN: i32 = 100;

/// The objects listed so far.
#[derive(Debug, Default)]
pub(crate) struct ObjectList {
    objects: BTreeMap<ObjectName, ObjectFiles>,
}

/// The two files of an object.
#[derive(Clone, Copy, Debug, Default)]
struct ObjectFiles {
    log_bytes: Option<u64>,
    has_index: bool,
}

/// A gap: the objects in the store do not cover the range.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Hole {
    /// The archive can be read up to here.
    pub(crate) from: Offset,
    /// The archive continues here.
    pub(crate) to: Offset,
    /// An object with only one of its files. If it were complete, there would be no gap here.
    pub(crate) half: Option<Half>,
}

/// The existing file of an incomplete object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Half {
    Log(ObjectName),
    Index(ObjectName),
}

impl Half {
    pub(crate) fn key(self, group: GroupId) -> ObjectKey {
        match self {
            Self::Log(name) => layout::log_key(group, &name),
            Self::Index(name) => layout::index_key(group, &name),
        }
    }
}

impl ObjectList {
    /// Adds a listed object, if it belongs to this partition. Returns whether it starts at or above
    /// `end`, in which case the rest of the listing is not needed.
    pub(crate) fn add(&mut self, group: GroupId, listed: &ListedObject, end: Offset) -> bool {
        match ArchiveKey::parse(&listed.key) {
            Some(ArchiveKey::Log(owner, name)) if owner == group => {
                self.files(name).log_bytes = Some(listed.size_bytes);
                name.base() >= end
            }
            Some(ArchiveKey::Index(owner, name)) if owner == group => {
                self.files(name).has_index = true;
                name.base() >= end
            }
            _ => false,
        }
    }

    fn files(&mut self, name: ObjectName) -> &mut ObjectFiles {
        self.objects.entry(name).or_default()
    }

    /// The objects that cover `range`, in order. The first one may start before the range.
    pub(crate) fn chain(&self, range: Range<Offset>) -> Result<Vec<ArchivedObject>, Hole> {
        if range.is_empty() {
            return Ok(Vec::new());
        }
        let usable = self.usable(range.end);
        let first = usable
            .values()
            .filter(|object| object.name.contains(range.start))
            .max_by_key(|object| rank(&object.name));
        let Some(first) = first else {
            return Err(self.hole(range));
        };
        let mut chain = vec![first.clone()];
        let mut end = first.end();
        while end < range.end {
            let next = usable.get(&end).expect("a usable object has a successor");
            end = next.end();
            chain.push(next.clone());
        }
        Ok(chain)
    }

    /// The parts of `range` that no complete object has.
    pub(crate) fn gaps(&self, mut range: Range<Offset>) -> Vec<Range<Offset>> {
        let mut gaps = Vec::new();
        while let Err(Hole { from, to, .. }) = self.chain(range.clone())
            && from < to
        {
            gaps.push(from..to);
            range.start = to;
        }
        gaps
    }

    /// Whether both files of an object are there.
    pub(crate) fn has(&self, name: &ObjectName) -> bool {
        let files = self.objects.get(name);
        files.is_some_and(|files| files.log_bytes.is_some() && files.has_index)
    }

    /// The highest plan number of all objects, complete or not; 0 if there are none.
    pub(crate) fn last_plan(&self) -> u64 {
        let plans = self.objects.keys().map(ObjectName::plan);
        plans.max().unwrap_or(0)
    }

    /// All objects, with the size of their batches if that file exists.
    pub(crate) fn all(&self) -> impl Iterator<Item = (ObjectName, Option<u64>)> {
        self.objects
            .iter()
            .map(|(name, files)| (*name, files.log_bytes))
    }

    /// Only the objects that have been selected.
    pub(crate) fn only(&self, is_selected: impl Fn(&ObjectName) -> bool) -> Self {
        let mut objects = self.objects.clone();
        objects.retain(|name, _| is_selected(name));
        Self { objects }
    }

    /// The first offset of all complete objects.
    pub(crate) fn start(&self) -> Option<Offset> {
        self.complete_objects().map(|(name, _)| name.base()).next()
    }

    /// The adjacent objects from `from` on, as far as they continue. If two start at the same offset, the
    /// one with the higher [`rank`] is chosen.
    fn follow(&self, from: Offset) -> Vec<ObjectName> {
        let mut best: BTreeMap<Offset, ObjectName> = BTreeMap::new();
        for (name, _) in self.complete_objects() {
            let known = best.entry(name.base()).or_insert(name);
            if rank(known) < rank(&name) {
                *known = name;
            }
        }
        let next = |last: &ObjectName| best.get(&last.end()).copied();
        std::iter::successors(best.get(&from).copied(), next).collect()
    }

    /// Like [`follow`](Self::follow), but continues after missing objects.
    ///
    /// An object after a gap counts only if its epoch continues `epoch` and those of the objects before it. Otherwise its
    /// records were given up: by an unclean election if the epoch is lower, or with an undone recovery if it is much higher.
    pub(crate) fn follow_across_gaps(
        &self,
        mut from: Offset,
        mut epoch: LeaderEpoch,
    ) -> Vec<ObjectName> {
        let mut names = Vec::new();
        loop {
            for name in self.follow(from) {
                from = name.end();
                epoch = epoch.max(name.epoch());
                names.push(name);
            }
            let continues = |name: &ObjectName| {
                (0..RECOVERED_EPOCH_DISTANCE_MIN).contains(&(name.epoch().0 - epoch.0))
            };
            let mut complete = self.complete_objects().map(|(name, _)| name);
            match complete.find(|name| name.base() > from && continues(name)) {
                Some(after_gap) => from = after_gap.base(),
                None => return names,
            }
        }
    }

    /// For each start offset, the highest-ranking object that begins a chain ending exactly at `end`.
    fn usable(&self, end: Offset) -> BTreeMap<Offset, ArchivedObject> {
        let mut usable: BTreeMap<Offset, ArchivedObject> = BTreeMap::new();
        // Go from the end to the start, so that an object's successor is known before the object.
        for (name, bytes) in self.complete_objects().rev() {
            let reaches_end = name.end() == end || usable.contains_key(&name.end());
            let best = usable.get(&name.base());
            let is_better = best.is_none_or(|best| rank(&best.name) < rank(&name));
            if reaches_end && name.end() <= end && is_better {
                let details = None;
                let object = ArchivedObject {
                    name,
                    bytes,
                    details,
                };
                usable.insert(name.base(), object);
            }
        }
        usable
    }

    /// The complete objects, sorted by start offset.
    pub(crate) fn complete_objects(&self) -> impl DoubleEndedIterator<Item = (ObjectName, u64)> {
        self.objects.iter().filter_map(|(name, files)| {
            let bytes = files.log_bytes.filter(|_| files.has_index)?;
            Some((*name, bytes))
        })
    }

    /// Finds the gap between the start of the range and its end.
    fn hole(&self, range: Range<Offset>) -> Hole {
        let mut from = range.start;
        for (name, _) in self.complete_objects() {
            let extends_chain = name.base() <= from && from < name.end();
            if extends_chain && name.end() <= range.end {
                from = name.end();
            }
        }
        let above = self.complete_objects().map(|(name, _)| name.base());
        let files = self.objects.iter().filter(|(name, _)| name.contains(from));
        let half = files
            .filter_map(|(name, files)| match (files.log_bytes, files.has_index) {
                (Some(_), false) => Some(Half::Log(*name)),
                (None, true) => Some(Half::Index(*name)),
                _ => None,
            })
            .next();
        Hole {
            from,
            to: above
                .filter(|base| *base > from)
                .min()
                .unwrap_or(range.end)
                .min(range.end),
            half,
        }
    }
}

/// Orders objects that compete for the same offsets: by leader epoch, and then by plan number.
fn rank(name: &ObjectName) -> (i32, u64) {
    (name.epoch().0, name.plan())
}

#[cfg(test)]
mod tests {
    use klamm_model::{PartitionIndex, TopicId};
    use proptest::prelude::*;

    use super::*;
    use crate::layout::{index_key, log_key};
    use crate::object_store::ObjectTag;

    const GROUP: GroupId = GroupId {
        topic_id: TopicId::from_bytes([1; 16]),
        partition: PartitionIndex(0),
    };

    fn name((base, end, epoch): (i64, i64, i32)) -> ObjectName {
        ObjectName::new(Offset::new(base), Offset::new(end), LeaderEpoch(epoch), 1).unwrap()
    }

    fn add(listed: &mut ObjectList, key: ObjectKey) {
        let object = ListedObject {
            key,
            size_bytes: 10,
            tag: ObjectTag("t".to_owned()),
        };
        listed.add(GROUP, &object, Offset::new(1000));
    }

    fn listed(objects: &[(i64, i64, i32)]) -> ObjectList {
        let mut listed = ObjectList::default();
        for object in objects {
            add(&mut listed, log_key(GROUP, &name(*object)));
            add(&mut listed, index_key(GROUP, &name(*object)));
        }
        listed
    }

    #[track_caller]
    fn check(objects: &[(i64, i64, i32)], range: Range<i64>, expected: &[(i64, i64, i32)]) {
        let range = Offset::new(range.start)..Offset::new(range.end);
        let chain = listed(objects).chain(range).unwrap();
        let names: Vec<_> = chain.iter().map(|object| object.name).collect();
        let expected: Vec<_> = expected.iter().copied().map(name).collect();
        assert_eq!(names, expected);
    }

    #[test]
    fn the_objects_that_lead_to_the_end_are_the_archive() {
        let all = [(0, 10, 1), (10, 20, 1), (20, 30, 2), (30, 45, 2)];
        check(&all, 0..45, &all);
        check(&all, 12..30, &all[1..3]);
        check(&all, 30..30, &[]);
        // The first object was planned but never committed.
        check(
            &[(0, 10, 1), (10, 25, 1), (10, 20, 2)],
            0..20,
            &[(0, 10, 1), (10, 20, 2)],
        );
    }

    #[test]
    fn the_history_that_reaches_the_end_is_chosen() {
        let all = [
            (0, 10, 1),
            (10, 50, 1),
            (50, 60, 1),
            (10, 40, 2),
            (40, 55, 2),
        ];
        check(&all, 0..60, &[(0, 10, 1), (10, 50, 1), (50, 60, 1)]);
        check(&all, 0..55, &[(0, 10, 1), (10, 40, 2), (40, 55, 2)]);
    }

    #[test]
    fn the_object_with_the_higher_epoch_is_chosen() {
        let all = [
            (0, 10, 1),
            (0, 10, 3),
            (10, 20, 2),
            (10, 30, 1),
            (20, 30, 2),
        ];
        check(&all, 0..30, &[(0, 10, 3), (10, 20, 2), (20, 30, 2)]);
        check(&all, 5..30, &[(0, 10, 3), (10, 20, 2), (20, 30, 2)]);
    }

    #[track_caller]
    fn check_hole(listed: &ObjectList, range: Range<i64>, hole: (i64, i64), half: Option<Half>) {
        let range = Offset::new(range.start)..Offset::new(range.end);
        let expected = Hole {
            from: Offset::new(hole.0),
            to: Offset::new(hole.1),
            half,
        };
        assert_eq!(listed.chain(range), Err(expected));
    }

    #[test]
    fn a_gap_is_reported() {
        check_hole(&listed(&[]), 0..10, (0, 10), None);
        check_hole(&listed(&[(5, 10, 1)]), 0..10, (0, 5), None);
        check_hole(&listed(&[(0, 10, 1), (20, 30, 1)]), 0..30, (10, 20), None);
        check_hole(&listed(&[(0, 10, 1), (10, 20, 1)]), 0..15, (10, 15), None);
    }

    #[test]
    fn an_incomplete_object_is_not_used_but_reported() {
        let name = name((10, 20, 1));
        for half in [Half::Log(name), Half::Index(name)] {
            let mut listed = listed(&[(0, 10, 1), (20, 30, 1)]);
            add(&mut listed, half.key(GROUP));
            check_hole(&listed, 0..30, (10, 20), Some(half));
        }
    }

    #[test]
    fn objects_are_followed_as_far_as_they_go() {
        let listed = listed(&[
            (5, 10, 1),
            (10, 50, 1),
            (10, 20, 2),
            (20, 30, 2),
            (40, 45, 2),
        ]);
        assert_eq!(listed.start(), Some(Offset::new(5)));
        let expected = [(10, 20, 2), (20, 30, 2)].map(name);
        assert_eq!(listed.follow(Offset::new(10)), expected);
        assert_eq!(listed.follow(Offset::new(30)), []);
    }

    #[test]
    fn objects_after_a_gap_are_followed_unless_they_were_given_up() {
        let listed = listed(&[
            (0, 10, 2),
            (20, 30, 2),
            (40, 50, 1),
            (60, 70, 3),
            (80, 90, 2),
            (100, 110, 1003),
        ]);
        let followed = |epoch| listed.follow_across_gaps(Offset::ZERO, LeaderEpoch(epoch));
        assert_eq!(
            followed(1),
            [(0, 10, 2), (20, 30, 2), (60, 70, 3)].map(name)
        );
        assert_eq!(followed(4), [name((0, 10, 2))]);
    }

    #[test]
    fn keys_of_other_writers_are_ignored() {
        let mut listed = ObjectList::default();
        let other = GroupId {
            partition: PartitionIndex(1),
            ..GROUP
        };
        add(&mut listed, log_key(other, &name((0, 10, 1))));
        add(&mut listed, ObjectKey::new("log/0000/readme").unwrap());
        assert!(listed.objects.is_empty());
    }

    /// Whether objects lead from one that contains `from` to exactly `end`. Tries all combinations.
    fn is_reachable(objects: &[(i64, i64, i32)], from: i64, end: i64, is_first: bool) -> bool {
        from == end && !is_first
            || objects.iter().any(|(base, to, _)| {
                let fits = *base == from || is_first && *base < from;
                fits && from < *to && *to <= end && is_reachable(objects, *to, end, false)
            })
    }

    proptest! {
        #[test]
        fn there_is_a_chain_if_and_only_if_objects_lead_to_the_end(
            objects in prop::collection::vec((0_i64..12, 1_i64..6, 0_i32..3), 0..25),
            start in 0_i64..12, length in 1_i64..10,
        ) {
            let objects: Vec<_> = objects
                .into_iter()
                .map(|(base, length, epoch)| (base, base + length, epoch))
                .collect();
            let range = Offset::new(start)..Offset::new(start + length);
            match listed(&objects).chain(range.clone()) {
                Ok(chain) => {
                    prop_assert!(chain[0].name.contains(range.start));
                    prop_assert_eq!(chain[chain.len() - 1].end(), range.end);
                    let follow = chain.windows(2).all(|two| two[0].end() == two[1].base());
                    prop_assert!(follow);
                }
                Err(hole) => {
                    prop_assert!(!is_reachable(&objects, start, start + length, true));
                    prop_assert!(range.start <= hole.from && hole.to <= range.end);
                }
            }
        }
    }
}
