//! Earlier offsets of consumer groups, so that a recovery never skips work. Pure.
//!
//! An application commits an offset after it has written its results, often to another topic. If these
//! results are not archived yet, its latest offsets would skip them. So each broker keeps a few earlier
//! offsets, and a recovery takes the last ones from a time up to which all topics are archived.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value, json};

use super::offsets;

/// A group that this broker no longer coordinates is kept for this long, in ms. Its new coordinator has
/// no earlier offsets, and may not have saved any yet.
const ABSENT_RETENTION_MS: i64 = 24 * 60 * 60 * 1_000;

/// Samples of the groups' [`offsets`] over time. All times are in ms since 1970.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct History {
    /// Each group's samples, as the pairs of time and offsets that are stored. One broker's samples are
    /// ordered by time. An empty list of offsets means that the offsets were deleted.
    samples: BTreeMap<String, Vec<(i64, Value)>>,
    /// For each group that has left this broker or was deleted, the time at which that was noticed.
    absent_since: BTreeMap<String, i64>,
}

/// The offsets of a group at one time.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Sample<'a> {
    pub(super) at: i64,
    pub(super) offsets: &'a Value,
}

/// The offsets with which a group continues.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Position {
    pub(super) offsets: Value,
    /// The time of the chosen sample; `None` if the group starts at the beginning of its partitions.
    pub(super) as_of: Option<i64>,
    /// The number of offsets that the group processes again, summed over its partitions.
    pub(super) repeated: i64,
}

impl History {
    /// Reads an object with a broker's groups. Earlier versions wrote no history.
    pub(super) fn read(object: &Value) -> Self {
        let sample = |sample: &Value| Some((sample[0].as_i64()?, sample[1].clone()));
        let groups = object["history"].as_object().into_iter().flatten();
        let samples = |list: &Value| {
            list.as_array()
                .into_iter()
                .flatten()
                .filter_map(sample)
                .collect()
        };
        let absent = object["absent_since"].as_object().into_iter().flatten();
        let mut history = Self {
            samples: groups
                .map(|(group, list)| (group.clone(), samples(list)))
                .collect(),
            absent_since: absent
                .filter_map(|(group, since)| Some((group.clone(), since.as_i64()?)))
                .collect(),
        };
        if let (Some(groups), Some(at)) = (object["groups"].as_object(), object["written"].as_i64())
            && history.samples.is_empty()
        {
            history.record(groups, |_| false, at);
        }
        history
    }

    /// The content of an object with a broker's current groups and this history.
    pub(super) fn object_with(&self, groups: &Map<String, Value>) -> Value {
        json!({ "groups": groups, "history": self.samples, "absent_since": self.absent_since })
    }

    /// Records the groups' current offsets.
    ///
    /// `is_coordinated` says whether this broker is a group's coordinator. It explains why a known group is
    /// missing from `groups`: the group was deleted or has expired if so, and has moved otherwise.
    pub(super) fn record(
        &mut self,
        groups: &Map<String, Value>,
        is_coordinated: impl Fn(&str) -> bool,
        now: i64,
    ) {
        for (group, offsets) in groups {
            self.absent_since.remove(group);
            add_sample(self.samples.entry(group.clone()).or_default(), offsets, now);
        }
        self.samples.retain(|group, samples| {
            if groups.contains_key(group) {
                return true;
            }
            if is_coordinated(group) {
                // An empty sample keeps a recovery from bringing the deleted group back.
                add_sample(samples, &json!([]), now);
            }
            // Count from when the group left. The last sample of an idle group may be much older.
            now - *self.absent_since.entry(group.clone()).or_insert(now) < ABSENT_RETENTION_MS
        });
        self.absent_since
            .retain(|group, _| self.samples.contains_key(group));
    }

    /// Adds the samples of another broker.
    pub(super) fn merge(&mut self, other: Self) {
        for (group, samples) in other.samples {
            self.samples.entry(group).or_default().extend(samples);
        }
    }

    /// Removes the offsets of topics that have none of these ids.
    pub(super) fn retain_topics(&mut self, topic_ids: &BTreeSet<String>) {
        for (_, saved) in self.samples.values_mut().flatten() {
            offsets::retain_topics(saved, topic_ids);
        }
    }

    /// The newest sample of each group.
    pub(super) fn newest(&self) -> impl Iterator<Item = (&str, Sample<'_>)> {
        self.samples.iter().filter_map(|(group, samples)| {
            let (at, offsets) = samples.iter().max_by_key(|(at, _)| *at)?;
            Some((group.as_str(), Sample { at: *at, offsets }))
        })
    }

    /// Chooses the offsets at which a group continues: those of its last sample up to `safe_until`. A
    /// partition that is not in that sample begins at the offset that `start` returns.
    pub(super) fn position(
        &self,
        group: &str,
        latest: &Value,
        safe_until: i64,
        start: impl Fn(&str, u64) -> i64,
    ) -> Position {
        let samples = self.samples.get(group).into_iter().flatten();
        let safe = samples
            .filter(|(at, _)| *at <= safe_until)
            .max_by_key(|(at, _)| *at);
        let safe_offsets: BTreeMap<_, _> = safe
            .into_iter()
            .flat_map(|(_, saved)| offsets::parse(saved))
            .map(|entry| ((entry.topic, entry.partition), entry.offset))
            .collect();
        let mut repeated = 0;
        let offsets = offsets::parse(latest).map(|latest| {
            let start = start(latest.topic, latest.partition);
            let safe_offset = safe_offsets.get(&(latest.topic, latest.partition)).copied();
            // The latest offset is the lower one if an operator has moved the group back.
            let offset = latest.offset.min(safe_offset.unwrap_or(start));
            repeated += (latest.offset - offset.max(start)).max(0);
            json!([latest.topic, latest.partition, offset])
        });
        Position {
            offsets: offsets.collect(),
            as_of: safe.map(|(at, _)| *at),
            repeated,
        }
    }
}

/// Adds a sample unless the offsets are unchanged, and thins out the older samples. About two remain for
/// each doubling of the age.
fn add_sample(samples: &mut Vec<(i64, Value)>, offsets: &Value, now: i64) {
    if samples.last().is_some_and(|(_, last)| last == offsets) {
        return;
    }
    samples.push((now, offsets.clone()));
    for index in (1..samples.len() - 1).rev() {
        let (earlier, _) = samples[index - 1];
        let (later, _) = samples[index + 1];
        // Drop a sample if the resulting gap is no longer than its age. A recovery then goes back at most
        // twice as far as it has to.
        if later - earlier <= now - later {
            samples.remove(index);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: i64 = 60_000;

    fn offsets(offset: i64) -> Value {
        json!([["in", 0, offset]])
    }

    fn record(history: &mut History, offset: i64, now: i64) {
        let groups = Map::from_iter([("app".to_owned(), offsets(offset))]);
        history.record(&groups, |_| true, now);
    }

    #[test]
    fn a_group_continues_where_it_was_when_everything_was_archived() {
        let mut history = History::default();
        for (offset, at) in [(100, 10), (200, 20), (200, 30), (300, 40)] {
            record(&mut history, offset, at);
        }
        let history = History::read(&history.object_with(&Map::new()));
        let check = |latest, safe_until, expected: (i64, Option<i64>, i64)| {
            let found = history.position("app", &offsets(latest), safe_until, |_, _| 7);
            let expected = (offsets(expected.0), expected.1, expected.2);
            assert_eq!((found.offsets, found.as_of, found.repeated), expected);
        };
        check(300, 40, (300, Some(40), 0));
        check(300, 39, (200, Some(20), 100));
        check(300, 9, (7, None, 293));
        check(50, 39, (50, Some(20), 0));
    }

    #[test]
    fn a_group_is_kept_for_a_day_after_it_has_moved_however_long_it_was_idle() {
        const MOVED_AT: i64 = 30 * ABSENT_RETENTION_MS;
        let mut history = History::default();
        record(&mut history, 100, 0);
        for (now, is_kept) in [
            (0, true),
            (ABSENT_RETENTION_MS - 1, true),
            (ABSENT_RETENTION_MS, false),
        ] {
            history.record(&Map::new(), |_| false, MOVED_AT + now);
            history = History::read(&history.object_with(&Map::new()));
            let newest = history.newest().map(|(_, sample)| sample.offsets.clone());
            assert_eq!(newest.last(), is_kept.then(|| offsets(100)), "{now}");
        }
        assert_eq!(history, History::default());
    }

    #[test]
    fn a_year_of_offsets_stays_small_and_never_goes_back_much_too_far() {
        const END: i64 = 365 * 24 * 12;
        let mut history = History::default();
        for step in 0..=END {
            record(&mut history, step, step * 5 * MINUTE);
        }
        let count = history.samples["app"].len();
        assert!(count <= 36, "{count}");
        for age in [0, 1, 2, 3, 10, 100, 5_000] {
            let safe_until = (END - age) * 5 * MINUTE;
            let found = history.position("app", &offsets(END), safe_until, |_, _| 0);
            assert!(
                (age..=2 * age).contains(&found.repeated),
                "{age}: {found:?}"
            );
        }
    }
}
