//! What brokers ask each other about a mirror, and their answers. Both travel as JSON.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::handover::{OffsetKind, Offsets, PartitionSet};

/// A request about a mirror.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Query {
    /// The name of the mirror.
    pub mirror: String,
    /// The metadata below this offset is applied before the answer.
    pub applied: i64,
    /// What is asked.
    pub subject: Question,
}

/// The kinds of [`Query`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Question {
    /// A [`BrokerReport`] on these topics, or on all if there are none.
    Report(Vec<String>, ReportKind),
    /// The controller records whether a group runs here; `None` forgets it. The answer is the offset of the
    /// metadata after that.
    Home(String, Option<bool>),
    /// The coordinator moves a group here, whatever runs at the source.
    Take(String),
    /// The [`GroupOffsets`] of the groups that are coordinated there and read one of these topics.
    Offsets(Vec<String>),
    /// A leader maps offsets of its partition to those that `revert --translate` has given the records.
    Translate(String, i32, Vec<i64>),
    /// The [`PartitionSet`] of those that are led there, and are failing or stopped.
    Failing,
}

/// What a broker does for a report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReportKind {
    /// Nothing.
    #[serde(rename = "Known")]
    Current,
    /// It asks the source about its groups.
    #[serde(rename = "Groups")]
    FreshGroups,
    /// It syncs its replicas. Leaders ask for the source's log end or, in a forced promotion, abort open
    /// transactions.
    #[serde(rename = "Seal")]
    FinalEnds,
}

/// One broker's part of a mirror.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct BrokerReport {
    /// The time on its clock.
    pub now: i64,
    /// The partitions that it leads.
    pub partitions: Vec<PartitionReport>,
    /// Topic, partition and log end of its other replicas, for [`ReportKind::FinalEnds`].
    pub replica_ends: Vec<(String, i32, i64)>,
    /// The groups that it coordinates.
    pub groups: Vec<GroupReport>,
    /// Why its list of groups may be incomplete.
    pub groups_problem: Option<String>,
    /// What the controller cannot copy.
    pub problems: Vec<String>,
    /// How many records the source has after the promotion of each topic, if this is the controller.
    pub late_records: BTreeMap<String, i64>,
}

impl BrokerReport {
    /// Converts all times to another clock, which shows `now`. The clocks of brokers may differ.
    pub fn on_clock(mut self, now: i64) -> Self {
        let of_partitions = self.partitions.iter_mut().map(|one| &mut one.complete_at);
        let of_groups = self
            .groups
            .iter_mut()
            .flat_map(|one| [&mut one.changed_at, &mut one.copied_at]);
        of_partitions
            .chain(of_groups)
            .flatten()
            .for_each(|time| *time += now - self.now);
        Self { now, ..self }
    }
}

/// A partition, as its leader knows it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct PartitionReport {
    /// The name of the topic.
    pub topic: String,
    /// The number of the partition.
    pub partition: i32,
    /// The leader's epoch.
    pub epoch: i32,
    /// The offset after the last accepted record.
    pub end: i64,
    /// The offset below which a majority has synced the log.
    pub committed: i64,
    /// The source's log start.
    pub source_start: Option<i64>,
    /// The source's high watermark.
    pub source_end: Option<i64>,
    /// The source's log end, if it was asked for this report and its log continues this one.
    #[serde(rename = "sealed_at")]
    pub source_log_end: Option<i64>,
    /// When the partition last had all of the source's records.
    pub complete_at: Option<i64>,
    /// Why nothing is copied at the moment.
    pub problem: Option<String>,
    /// Whether the problem lasts until an operator acts.
    pub is_stopped: bool,
    /// The batches that are being forwarded.
    pub forwarding: usize,
    /// The producers with an open transaction.
    pub open_transactions: Vec<i64>,
    /// The transactions that this leader has aborted, each as its producer and first offset.
    pub aborted: Vec<(i64, i64)>,
    /// For how long the source's producers have been watched.
    pub watched_ms: u64,
    /// The latest producers at the source, with the milliseconds since their last batch.
    pub foreign: Vec<(i64, u64)>,
    /// The milliseconds since one of them has written a batch that would pass the size fence.
    pub tiny_batch_age_ms: Option<u64>,
    /// Records that this leader has forwarded.
    pub forwarded_records: u64,
    /// Records that it has fetched, and not forwarded.
    pub foreign_records: u64,
    /// The offset up to which `revert` or `resync` has copied the records.
    pub exported: Option<i64>,
    /// Whether `revert` has stopped at records that somebody else has written to the source.
    pub has_met_foreign_writes: bool,
}

/// A group, as its coordinator knows it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct GroupReport {
    /// The id of the group.
    pub group: String,
    /// The topics that it reads at the source.
    pub topics: Vec<String>,
    /// Whether it has members at the source.
    pub is_active_at_source: bool,
    /// Whether it has members here.
    pub is_active_here: bool,
    /// When its offsets at the source were last seen to change.
    pub changed_at: Option<i64>,
    /// When the source was last asked with success.
    pub copied_at: Option<i64>,
    /// Why the last member that wanted to join has to wait.
    pub waits_for: Option<String>,
    /// The partitions whose copy begins after its offset, while its home is the source.
    pub before_start: PartitionSet,
}

/// The offsets of a group in this cluster.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct GroupOffsets {
    /// The id of the group.
    pub group: String,
    /// Whether it has members.
    pub has_members: bool,
    /// How it stores its offsets.
    #[serde(default)]
    pub kind: OffsetKind,
    /// Its offsets.
    pub offsets: Offsets,
}

/// The reports of all brokers.
#[derive(Debug, Default)]
pub struct Reports {
    /// By the id of the broker.
    pub brokers: BTreeMap<i32, BrokerReport>,
    /// The brokers that have not answered, and why.
    pub missing: BTreeMap<i32, String>,
    /// By topic and partition.
    leaders: BTreeMap<String, BTreeMap<i32, PartitionReport>>,
}

impl Reports {
    /// Adds a broker's report. Of two leaders of a partition, the later one counts.
    pub fn add(&mut self, broker: i32, mut report: BrokerReport) {
        for partition in report.partitions.drain(..) {
            let known = self.leaders.entry(partition.topic.clone()).or_default();
            if known
                .get(&partition.partition)
                .is_none_or(|known| known.epoch < partition.epoch)
            {
                known.insert(partition.partition, partition);
            }
        }
        self.brokers.insert(broker, report);
    }

    /// The report of a partition's leader.
    pub fn leader(&self, topic: &str, partition: i32) -> Option<&PartitionReport> {
        self.leaders.get(topic)?.get(&partition)
    }

    /// The reports on groups.
    pub fn groups(&self) -> impl Iterator<Item = &GroupReport> {
        self.brokers.values().flat_map(|report| &report.groups)
    }
}
