//! A broker's knowledge of a partition's archive, which it can use without asking the store.
//!
//! Older objects are known only by the sealed list that contains them. A few of these lists are
//! cached after they were read. The partition's group decides where the archive starts and ends;
//! this view says which objects it consists of.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use klamm_model::{LeaderEpoch, Limit, Offset};
use klamm_storage::EpochEntry;

use crate::archived_object::{ArchivedObject, ObjectDetails};
use crate::layout::ObjectName;
use crate::manifest::{ManifestHead, SealedRange};

/// Number of cached lists. Several are needed for readers at different positions.
const LISTS_MAX: Limit<usize> = Limit::new(4, 1);

/// The objects of a sealed list, shared by all users.
pub(crate) type List = Arc<[ArchivedObject]>;

/// The objects of one partition's archive that are known in memory.
#[derive(Clone, Debug)]
pub(crate) struct ArchiveView {
    /// The first offset that can be read.
    pub(crate) start: Offset,
    /// The offset after the last archived one.
    pub(crate) end: Offset,
    pub(crate) sealed: Vec<SealedRange>,
    pub(crate) recent: Vec<ArchivedObject>,
    epochs: BTreeMap<LeaderEpoch, Offset>,
    /// The cached lists, starting with the least recently used.
    lists: Vec<(Range<Offset>, List)>,
}

/// The location of an offset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum OffsetLocation {
    /// The offset is in this object.
    Object(ArchivedObject),
    /// The offset is in an object of this list, which must be read first.
    List(SealedRange),
    /// The offset is not archived.
    Nowhere,
}

impl ArchiveView {
    /// A view of these objects, which must be adjacent up to the end of the range.
    pub(crate) fn of_objects(range: Range<Offset>, recent: Vec<ArchivedObject>) -> Self {
        Self {
            start: range.start,
            end: range.end,
            sealed: Vec::new(),
            recent,
            epochs: BTreeMap::new(),
            lists: Vec::new(),
        }
    }

    /// The view of `range` according to a manifest head; `None` if the head does not describe all
    /// of it.
    pub(crate) fn of_head(head: &ManifestHead, range: Range<Offset>) -> Option<Self> {
        if head.start > range.start || head.end < range.end {
            return None;
        }
        let mut view = Self::of_objects(range.clone(), head.recent.clone());
        view.sealed.clone_from(&head.sealed);
        view.note_epochs(&head.epochs);
        view.cut(range).then_some(view)
    }

    /// Removes everything outside of `range`. Returns whether an object or list ends exactly at its
    /// end.
    fn cut(&mut self, range: Range<Offset>) -> bool {
        self.sealed.retain(|list| list.range.end <= range.end);
        self.recent.retain(|object| object.end() <= range.end);
        self.epochs.retain(|_, offset| *offset < range.end);
        let last_list = self.sealed.last().map(|list| list.range.end);
        let last = self.recent.last().map(ArchivedObject::end).or(last_list);
        let ends_there = range.is_empty() || last == Some(range.end);
        self.forget_below(range.start);
        ends_there
    }

    /// Moves the start, and removes everything completely below it.
    pub(crate) fn forget_below(&mut self, start: Offset) {
        self.start = start;
        self.sealed.retain(|list| list.range.end > start);
        self.recent.retain(|object| object.end() > start);
        self.lists.retain(|(range, _)| range.end > start);
        let older = |(_, offset): &(&LeaderEpoch, &Offset)| **offset <= start;
        let first = self
            .epochs
            .iter()
            .filter(older)
            .map(|(epoch, _)| *epoch)
            .next_back();
        if let Some(first) = first {
            self.epochs.retain(|epoch, _| *epoch >= first);
        }
    }

    /// The known leader epochs of the records, each with its first offset.
    pub(crate) fn epochs(&self) -> Vec<EpochEntry> {
        let entry = |(epoch, offset): (&LeaderEpoch, &Offset)| EpochEntry {
            epoch: *epoch,
            start_offset: *offset,
        };
        self.epochs.iter().map(entry).collect()
    }

    pub(crate) fn note_epochs(&mut self, epochs: &[EpochEntry]) {
        for entry in epochs {
            let known = self.epochs.entry(entry.epoch).or_insert(entry.start_offset);
            *known = (*known).min(entry.start_offset);
        }
    }

    /// Adds an object. Returns `false` if it does not start at the end of the archive.
    pub(crate) fn add(&mut self, object: ArchivedObject) -> bool {
        let is_next = object.base() == self.end;
        if is_next {
            self.end = object.end();
            self.recent.push(object);
        }
        is_next
    }

    /// The location of `offset`.
    pub(crate) fn find(&mut self, offset: Offset) -> OffsetLocation {
        if offset < self.start || offset >= self.end {
            return OffsetLocation::Nowhere;
        }
        if let Some(object) = find_in(&self.recent, offset) {
            return OffsetLocation::Object(object.clone());
        }
        if let Some(object) = self.find_in_lists(offset) {
            return OffsetLocation::Object(object);
        }
        match self.list_of(offset) {
            Some(list) => OffsetLocation::List(list.clone()),
            None => OffsetLocation::Nowhere,
        }
    }

    /// The sealed list whose objects contain `offset`.
    pub(crate) fn list_of(&self, offset: Offset) -> Option<&SealedRange> {
        let after = self
            .sealed
            .partition_point(|list| list.range.start <= offset);
        let list = self.sealed.get(after.checked_sub(1)?)?;
        list.range.contains(&offset).then_some(list)
    }

    fn find_in_lists(&mut self, offset: Offset) -> Option<ArchivedObject> {
        let position = self
            .lists
            .iter()
            .position(|(range, _)| range.contains(&offset))?;
        let (range, objects) = self.lists.remove(position);
        let found = find_in(&objects, offset).cloned();
        self.lists.push((range, objects));
        found
    }

    /// Caches a list after it was read, if it still belongs to the archive.
    pub(crate) fn cache_list(&mut self, objects: List) {
        let (Some(first), Some(last)) = (objects.first(), objects.last()) else {
            return;
        };
        let range = first.base()..last.end();
        // Objects may have been replaced while their list was read.
        let bytes: u64 = objects.iter().map(|object| object.bytes).sum();
        if self
            .sealed
            .iter()
            .all(|list| list.range != range || list.bytes != bytes)
        {
            return;
        }
        self.lists
            .retain(|(cached_range, _)| *cached_range != range);
        self.lists.push((range, objects));
        if self.lists.len() > LISTS_MAX.get() {
            self.lists.remove(0);
        }
    }

    /// Stores details from the index of an object. For an object in a list, they are kept as long
    /// as the list is cached.
    pub(crate) fn set_details(&mut self, name: &ObjectName, details: &ObjectDetails) {
        let set = |object: &mut ArchivedObject| object.details = Some(details.clone());
        if let Some(object) = find_mut(&mut self.recent, name) {
            return set(object);
        }
        for (range, list) in &mut self.lists {
            if !range.contains(&name.base()) {
                continue;
            }
            let mut objects = list.to_vec();
            if let Some(object) = find_mut(&mut objects, name) {
                set(object);
                *list = objects.into();
            }
        }
    }

    /// Replaces the objects from the first of `objects` up to `end`. The first one must start at a boundary
    /// of the sealed lists. Lists from there on are dropped, and their objects become recent ones.
    pub(crate) fn replace(&mut self, mut objects: Vec<ArchivedObject>, end: Offset) {
        objects.extend(self.recent.drain(..).filter(|object| object.base() >= end));
        self.recent = objects;
        let first = self.recent.first().map_or(end, ArchivedObject::base);
        self.sealed.retain(|list| list.range.end <= first);
        self.lists.retain(|(range, _)| range.end <= first);
        self.forget_below(self.start);
    }

    /// Replaces the oldest recent objects with a sealed list.
    pub(crate) fn seal(&mut self, objects: &[ArchivedObject]) {
        // The start may have moved past some of the objects in the meantime.
        let Some(last) = objects.last().filter(|last| last.end() > self.start) else {
            return;
        };
        let sealed = SealedRange::of(objects);
        self.recent.retain(|object| object.base() >= last.end());
        self.sealed.push(sealed);
        self.cache_list(objects.into());
    }
}

/// The object that contains `offset`, among adjacent objects.
pub(crate) fn find_in(objects: &[ArchivedObject], offset: Offset) -> Option<&ArchivedObject> {
    let after = objects.partition_point(|object| object.base() <= offset);
    let object = objects.get(after.checked_sub(1)?)?;
    object.name.contains(offset).then_some(object)
}

fn find_mut<'a>(
    objects: &'a mut [ArchivedObject],
    name: &ObjectName,
) -> Option<&'a mut ArchivedObject> {
    let position = objects.partition_point(|object| object.base() < name.base());
    objects
        .get_mut(position)
        .filter(|object| object.name == *name)
}
