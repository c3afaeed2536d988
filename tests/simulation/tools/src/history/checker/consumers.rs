//! Rules for consumers and groups: positions only increase, and a partition has a single owner.

use std::collections::BTreeMap;

use crate::history::History;
use crate::history::checker::facts::Facts;
use crate::history::checker::{Anomaly, Kind};
use crate::history::event::{Event, Membership, Partition};

pub(super) fn check(history: &History, facts: &Facts<'_>) -> Vec<Anomaly> {
    let mut sessions = Sessions::default();
    let mut groups = Groups::default();
    for entry in history.entries() {
        match &entry.event {
            Event::Assigned {
                consumer,
                group,
                partitions,
            } => {
                sessions.restart(consumer);
                if let Some(membership) = group {
                    groups.assigned(membership, consumer, partitions);
                }
            }
            Event::Polled {
                consumer,
                partition,
                offset,
                ..
            } => sessions.polled(facts, consumer, partition, *offset),
            Event::Watermark {
                consumer,
                partition,
                high_watermark,
            } => sessions.told(consumer, partition, *high_watermark),
            Event::Committed {
                group,
                partition,
                offset,
                begun_us,
            } => groups.committed(group, partition, *offset, (*begun_us, entry.at_us), true),
            Event::Resumed {
                group,
                partition,
                offset,
                begun_us,
            } => groups.committed(group, partition, *offset, (*begun_us, entry.at_us), false),
            _ => {}
        }
    }
    sessions.found.into_iter().chain(groups.found).collect()
}

/// The positions of each consumer since its last assignment.
#[derive(Default)]
struct Sessions<'a> {
    positions: BTreeMap<&'a str, BTreeMap<&'a Partition, i64>>,
    watermarks: BTreeMap<&'a str, BTreeMap<&'a Partition, i64>>,
    found: Vec<Anomaly>,
}

impl<'a> Sessions<'a> {
    fn restart(&mut self, consumer: &str) {
        self.positions.remove(consumer);
        self.watermarks.remove(consumer);
    }

    fn polled(
        &mut self,
        facts: &Facts<'_>,
        consumer: &'a str,
        partition: &'a Partition,
        offset: i64,
    ) {
        let positions = self.positions.entry(consumer).or_default();
        let Some(last) = positions.insert(partition, offset) else {
            return;
        };
        let what = format!("{consumer} of {partition}: {offset} after {last}");
        if offset <= last {
            self.found.push(Anomaly::new(Kind::NonmonotonicPoll, what));
            return;
        }
        let claims = facts.claims.get(partition);
        let mut between = claims
            .into_iter()
            .flat_map(|all| all.range(last + 1..offset))
            .flat_map(|(_, values)| values);
        if between.any(|value| facts.is_visible_to(consumer, *value)) {
            self.found.push(Anomaly::new(Kind::PollSkip, what));
        }
    }

    fn told(&mut self, consumer: &'a str, partition: &'a Partition, high_watermark: i64) {
        let watermarks = self.watermarks.entry(consumer).or_default();
        let last = watermarks.entry(partition).or_insert(high_watermark);
        if high_watermark < *last {
            let what = format!("{consumer} of {partition}: {high_watermark} after {last}");
            let anomaly = Anomaly::new(Kind::WatermarkRegression, what);
            self.found.push(anomaly);
        }
        *last = high_watermark;
    }
}

/// The result of an acknowledged commit for one partition of a group.
struct Commit {
    offset: i64,
    ended_us: u64,
}

#[derive(Default)]
struct Groups<'a> {
    owners: BTreeMap<(&'a Membership, &'a Partition), &'a str>,
    /// Acknowledged commits in the order in which they ended. Each is higher than all before it.
    commits: BTreeMap<(&'a str, &'a Partition), Vec<Commit>>,
    found: Vec<Anomaly>,
}

impl<'a> Groups<'a> {
    fn assigned(
        &mut self,
        membership: &'a Membership,
        consumer: &'a str,
        partitions: &'a [Partition],
    ) {
        for partition in partitions {
            let owner = self
                .owners
                .entry((membership, partition))
                .or_insert(consumer);
            if *owner != consumer {
                let Membership { group, generation } = membership;
                let what = format!(
                    "{partition} belongs to {owner} and {consumer} in generation {generation} of {group}"
                );
                self.found.push(Anomaly::new(Kind::TwoOwners, what));
            }
        }
    }

    /// Checks a commit, or the answer to a request for the committed offset. Neither may be lower
    /// than a commit that had ended before it began, because consumers commit what they have read,
    /// and nobody resets offsets.
    fn committed(
        &mut self,
        group: &'a str,
        partition: &'a Partition,
        offset: i64,
        (begun_us, ended_us): (u64, u64),
        is_commit: bool,
    ) {
        let commits = self.commits.entry((group, partition)).or_default();
        let before = commits.partition_point(|commit| commit.ended_us < begun_us);
        let before = commits[..before].last();
        if let Some(before) = before.filter(|before| before.offset > offset) {
            let what = format!(
                "{group} of {partition}: {offset} after {} was acknowledged",
                before.offset
            );
            self.found.push(Anomaly::new(Kind::CommitRegression, what));
        }
        let is_higher = commits.last().is_none_or(|last| offset > last.offset);
        if is_commit && is_higher {
            commits.push(Commit { offset, ended_us });
        }
    }
}
