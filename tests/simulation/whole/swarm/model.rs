//! The records of the topics that come and go, and each permission to lose one.
//!
//! The model learns the records from the first replica that shows them, and the settings from the first broker that
//! applies them. So a request with an unknown result is no problem, however late it takes effect.

use std::collections::BTreeMap;
use std::ops::Range;

use klamm_data_plane::peer::Group;
use klamm_metadata::{MetadataImage, ResourceKind};
use klamm_model::record_batch::{Marker, Record};
use klamm_model::{PartitionIndex, ProducerId, RecordBatch, Timestamp, TopicId};

use super::NAMES;

/// How long a broker may go on with a setting that has been replaced.
const GRACE_MS: i64 = 2_000;
/// By how much a wrong clock may be ahead without being noticed.
const CLOCK_TOLERANCE_MS: i64 = 60_000;
const DEFAULT_RETENTION_MS: i64 = 7 * 24 * 3_600_000;

#[derive(Default)]
pub(in super::super) struct Model {
    topics: BTreeMap<TopicId, Topic>,
    /// The latest topic with each name, even if it is deleted.
    newest: BTreeMap<String, TopicId>,
    deletions: Vec<Deletion>,
    pub(super) has_had_wrong_clock: bool,
    /// Whether the model has stopped following the brokers. What it knows then is what a recovery has to restore.
    pub(super) is_frozen: bool,
}

/// One of the topics that have had a name.
#[derive(Default)]
struct Topic {
    name: String,
    /// The current one is the last.
    policies: Vec<Policy>,
    is_deleted: bool,
    /// When a client was told that the topic is deleted.
    deletion_confirmed_at: Option<Timestamp>,
    /// For each key, the beginning of its last successful erasure.
    erased: BTreeMap<u8, Timestamp>,
    logs: BTreeMap<i32, Log>,
}

struct Policy {
    limits: Limits,
    replaced_at: Option<Timestamp>,
}

#[derive(PartialEq)]
struct Limits {
    compacts: bool,
    retention_ms: Option<i64>,
    retention_bytes: Option<i64>,
}

#[derive(Default)]
struct Log {
    records: BTreeMap<i64, VisibleRecord>,
    /// The offset after the last batch that was ever visible.
    end: i64,
    /// The offset after the first record of the last batch that a writer has seen acknowledged.
    acknowledged_end: i64,
    bytes: i64,
    /// The offsets of the records in each producer's open transaction.
    open_transactions: BTreeMap<ProducerId, Vec<i64>>,
    /// All records before this offset may be lost.
    permitted_start: i64,
    /// The highest end that the archive has had.
    archived_end: i64,
    /// The highest start offset that clients have been told in each leader epoch.
    told_starts: BTreeMap<i32, i64>,
    /// The highest start offset that a replica has had before the upgrade was finalized. Raft has not replicated it, so the
    /// records before it can return, as in the release.
    unreplicated_start: i64,
}

struct VisibleRecord {
    content: Content,
    visible_at: Timestamp,
    /// The size of the log up to the end of the record's batch.
    log_bytes: i64,
    state: State,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    /// The record's transaction has not ended.
    Open,
    /// Also for a record without a transaction.
    Committed,
    Aborted,
}

/// What tells a record from all others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Content {
    pub(super) key: u8,
    /// The beginning of the value; `None` for a tombstone.
    pub(super) number: Option<u64>,
    pub(super) timestamp: Timestamp,
}

/// A request to delete something, which may have taken effect.
struct Deletion {
    name: String,
    target: Target,
    /// After this time, the request has no effect any more; `None` while it runs.
    until: Option<Timestamp>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Target {
    Topic,
    Records {
        partition: i32,
        before: i64,
    },
    /// An erasure.
    Key(u8),
}

/// The records of a batch that is no marker, by offset.
pub(super) fn contents(batch: &RecordBatch) -> impl Iterator<Item = (i64, Content)> {
    let records = batch.records(1 << 20).expect("sound records");
    records.map(|record| {
        let record = record.expect("a sound record");
        (record.offset.get(), Content::of(&record))
    })
}

impl Content {
    pub(super) fn of(record: &Record) -> Self {
        let number = |value: &[u8]| u64::from_be_bytes(*value.first_chunk().expect("a number"));
        Self {
            key: record.key.as_ref().expect("all records have keys")[0],
            number: record.value.as_deref().map(number),
            timestamp: record.timestamp,
        }
    }
}

impl Limits {
    fn of(image: &MetadataImage, name: &str) -> Self {
        let settings = image.configs(ResourceKind::Topic, name);
        let policy = settings
            .get("cleanup.policy")
            .map_or("delete", String::as_str);
        let limit = |name: &str, default: i64| {
            let value = settings
                .get(name)
                .map_or(default, |value| value.parse().expect("a number"));
            (value >= 0 && policy.contains("delete")).then_some(value)
        };
        Self {
            compacts: policy.contains("compact"),
            retention_ms: limit("retention.ms", DEFAULT_RETENTION_MS),
            retention_bytes: limit("retention.bytes", -1),
        }
    }
}

impl Model {
    // ---- What brokers do ----

    /// Takes note of the newest metadata.
    pub(in super::super) fn follow(&mut self, image: &MetadataImage, now: Timestamp) {
        if self.is_frozen {
            return;
        }
        for current in NAMES.iter().filter_map(|name| image.topic(name)) {
            let topic = self.topics.entry(current.id).or_default();
            assert!(!topic.is_deleted, "a deleted topic returns: {}", topic.name);
            topic.name = current.name.as_str().to_owned();
            self.newest.insert(topic.name.clone(), current.id);
            let limits = Limits::of(image, &topic.name);
            match topic.policies.last_mut() {
                Some(last) if last.limits == limits => continue,
                Some(last) => last.replaced_at = Some(now),
                None => {}
            }
            topic.policies.push(Policy {
                limits,
                replaced_at: None,
            });
        }
        for (id, topic) in &mut self.topics {
            if !topic.is_deleted && image.topic_by_id(*id).is_none() {
                let mut deletions = self.deletions.iter();
                let is_requested = deletions.any(|deletion| {
                    deletion.target == Target::Topic && deletion.covers(&topic.name, now)
                });
                assert!(
                    is_requested,
                    "a topic vanishes without a request: {}",
                    topic.name
                );
                topic.is_deleted = true;
            }
        }
    }

    /// Takes note of batches that a replica shows.
    pub(in super::super) fn shows(
        &mut self,
        group: Group,
        batches: &[RecordBatch],
        now: Timestamp,
    ) {
        let Some(topic) = self
            .topics
            .get_mut(&group.topic_id)
            .filter(|_| !self.is_frozen)
        else {
            return;
        };
        let log = topic.logs.entry(group.partition.0).or_default();
        for batch in batches {
            log.show(batch, now);
        }
    }

    /// Notes that a group has agreed that its archive reaches to `end`.
    pub(in super::super) fn note_archived(&mut self, group: Group, end: i64) {
        if self.topics.contains_key(&group.topic_id) {
            let log = self.log_mut(group);
            log.archived_end = end.max(log.archived_end);
        }
    }

    /// Notes a start offset of a replica whose broker does not replicate these yet.
    pub(in super::super) fn note_unreplicated_start(&mut self, group: Group, start: i64) {
        if self.topics.contains_key(&group.topic_id) {
            let log = self.log_mut(group);
            log.unreplicated_start = start.max(log.unreplicated_start);
        }
    }

    /// Checks that a replica may have removed all records before `start` from its disk. Whether the archive really has
    /// them is for the scanners to find out.
    pub(in super::super) fn check_local_start(&mut self, group: Group, start: i64, now: Timestamp) {
        if !self.is_frozen && self.log(group).is_some_and(|log| log.archived_end < start) {
            self.check_start(group, start, now);
        }
    }

    /// Checks that a partition may have lost all records before `start`.
    pub(super) fn check_start(&mut self, group: Group, start: i64, now: Timestamp) {
        let Some(log) = self.log(group).filter(|log| log.permitted_start < start) else {
            return;
        };
        for (offset, _) in log.records.range(log.permitted_start..start) {
            let is_permitted = self.may_lose(group, *offset, now);
            assert!(
                is_permitted,
                "a replica deletes a record without a permission: {}",
                self.describe(group, *offset)
            );
        }
        self.log_mut(group).permitted_start = start;
    }

    // ---- What clients ask for, and are told ----

    /// Returns the number of the request, for [`end_deletion`](Self::end_deletion).
    pub(super) fn begin_deletion(&mut self, name: &str, target: Target) -> usize {
        self.deletions.push(Deletion {
            name: name.to_owned(),
            target,
            until: None,
        });
        self.deletions.len() - 1
    }

    pub(super) fn end_deletion(&mut self, number: usize, until: Timestamp) {
        self.deletions[number].until = Some(until);
    }

    /// Notes that a client has been told of a topic's deletion.
    pub(super) fn confirm_deletion(&mut self, id: TopicId, now: Timestamp) {
        if let Some(topic) = self.topics.get_mut(&id) {
            topic.deletion_confirmed_at.get_or_insert(now);
        }
    }

    pub(super) fn newest(&self, name: &str) -> Option<TopicId> {
        self.newest.get(name).copied()
    }

    /// Whether a client has been told that the topic is deleted.
    pub(super) fn is_deletion_confirmed(&self, id: TopicId) -> bool {
        self.topics
            .get(&id)
            .is_some_and(|topic| topic.deletion_confirmed_at.is_some())
    }

    /// Checks an acknowledgement. Returns whether a replica has shown the record.
    pub(super) fn check_acknowledged(
        &mut self,
        partition: i32,
        offset: i64,
        content: Content,
        sent_at: Timestamp,
    ) -> bool {
        let has_it = |topic: &&mut Topic| {
            let record = topic
                .logs
                .get(&partition)
                .and_then(|log| log.records.get(&offset));
            record.is_some_and(|record| record.content == content)
        };
        let Some(topic) = self.topics.values_mut().find(has_it) else {
            return false;
        };
        assert!(
            topic.deletion_confirmed_at.is_none_or(|at| at >= sent_at),
            "a write to a deleted topic is acknowledged: {}-{partition} at {offset}",
            topic.name
        );
        let log = topic.logs.get_mut(&partition).expect("it has the record");
        log.acknowledged_end = log.acknowledged_end.max(offset + 1);
        true
    }

    /// Notes that the leader of this epoch, or of an earlier one, has told a client its start offset.
    pub(super) fn tell_start(&mut self, group: Group, epoch: i32, start: i64) {
        let log = self.log_mut(group);
        if start > log.unreplicated_start {
            let told = log.told_starts.entry(epoch).or_default();
            *told = start.max(*told);
        }
    }

    /// The offset before which the leader of an epoch must not return records.
    pub(super) fn told_start(&self, group: Group, epoch: i32) -> i64 {
        let told = self
            .log(group)
            .into_iter()
            .flat_map(|log| log.told_starts.range(..=epoch));
        told.map(|(_, start)| *start).max().unwrap_or(0)
    }

    /// Notes that an operator was told that a key's records from before this time are erased.
    pub(super) fn confirm_erasure(&mut self, id: TopicId, key: u8, begun: Timestamp) {
        if let Some(topic) = self.topics.get_mut(&id) {
            topic.erased.insert(key, begun);
        }
    }

    /// The offsets that no request from now on may return.
    pub(super) fn erased_offsets(&self, group: Group) -> Vec<i64> {
        let Some(topic) = self
            .topics
            .get(&group.topic_id)
            .filter(|topic| !topic.erased.is_empty())
        else {
            return Vec::new();
        };
        let is_erased = |record: &VisibleRecord| {
            let erased_at = topic.erased.get(&record.content.key);
            erased_at.is_some_and(|at| record.visible_at < *at)
        };
        let records = self.log(group).into_iter().flat_map(|log| &log.records);
        records
            .filter(|(_, record)| is_erased(record))
            .map(|(offset, _)| *offset)
            .collect()
    }

    /// Checks all that a client has got for a range of offsets. It reads only committed records.
    pub(super) fn check_read(
        &self,
        group: Group,
        range: Range<i64>,
        read: &BTreeMap<i64, Content>,
        now: Timestamp,
    ) {
        for (offset, record) in self.records(group, range) {
            match read.get(offset) {
                None if record.state == State::Aborted => {}
                Some(_) if record.state == State::Aborted => panic!(
                    "a client reads an aborted record: {}",
                    self.describe(group, *offset)
                ),
                Some(content) => assert_eq!(
                    *content, record.content,
                    "a client reads another record: {offset}"
                ),
                None => assert!(
                    self.may_lose(group, *offset, now),
                    "a record is missing without a permission: {}",
                    self.describe(group, *offset)
                ),
            }
        }
    }

    /// The offset of a record in a whole log that outlives its tombstone.
    pub(super) fn find_revived(&self, group: Group, read: &BTreeMap<i64, Content>) -> Option<i64> {
        let log = self.log(group)?;
        let name = &self.topics[&group.topic_id].name;
        let is_revived = |offset: i64, key: u8| {
            // An erasure that has failed halfway may have removed only the tombstone.
            let is_erasure =
                |deletion: &Deletion| deletion.target == Target::Key(key) && deletion.name == *name;
            let mut later = log.records.range(offset..);
            !self.deletions.iter().any(is_erasure)
                && later.any(|(at, record)| {
                    record.state == State::Committed
                        && record.content.key == key
                        && record.content.number.is_none()
                        && !read.contains_key(at)
                })
        };
        // The archive is compacted at other times than the log, so it may keep a value whose tombstone a newer value has
        // replaced in the log.
        let is_outdated = |offset: i64, key: u8| {
            log.archived_end > offset && read.range(offset + 1..).any(|(_, later)| later.key == key)
        };
        let mut values = read.iter().filter(|(offset, content)| {
            content.number.is_some() && !is_outdated(**offset, content.key)
        });
        values
            .find(|(offset, content)| is_revived(**offset, content.key))
            .map(|(offset, _)| *offset)
    }

    /// The offset after the last batch that was ever visible.
    pub(super) fn end_of(&self, group: Group) -> i64 {
        self.log(group).map_or(0, |log| log.end)
    }

    /// An offset that the high watermark of each later leader has to reach.
    pub(super) fn acknowledged_end(&self, group: Group) -> i64 {
        self.log(group).map_or(0, |log| log.acknowledged_end)
    }

    /// For each partition that has had this topic name, the offset before which all transactions have ended.
    pub(super) fn stable_ends(&self, name: &str) -> BTreeMap<Group, i64> {
        let mut ends = BTreeMap::new();
        for (id, topic) in self.topics.iter().filter(|(_, topic)| topic.name == name) {
            for (partition, log) in &topic.logs {
                let group = Group {
                    topic_id: *id,
                    partition: PartitionIndex(*partition),
                };
                let first_open = log.open_transactions.values().flatten().min();
                ends.insert(group, first_open.copied().unwrap_or(log.end));
            }
        }
        ends
    }

    /// The committed records at these offsets, including lost ones.
    pub(super) fn committed(
        &self,
        group: Group,
        offsets: Range<i64>,
    ) -> impl Iterator<Item = (i64, Content)> {
        let records = self.records(group, offsets);
        let committed = records.filter(|(_, record)| record.state == State::Committed);
        committed.map(|(offset, record)| (*offset, record.content))
    }

    /// Whether a record at these offsets has had a timestamp before `time_ms`.
    pub(super) fn has_older_record(&self, group: Group, offsets: Range<i64>, time_ms: i64) -> bool {
        let mut records = self.records(group, offsets);
        records.any(|(_, record)| record.content.timestamp.0 < time_ms)
    }

    /// Whether the topic's retention or its cleanup policy has ever changed.
    pub(super) fn has_had_other_limits(&self, id: TopicId) -> bool {
        self.topics[&id].policies.len() > 1
    }

    /// Whether the topic has ever had compaction and `retention.bytes` at the same time.
    pub(super) fn compacts_within_size(&self, id: TopicId) -> bool {
        let mut limits = self.topics[&id]
            .policies
            .iter()
            .map(|policy| &policy.limits);
        limits.any(|limits| limits.compacts && limits.retention_bytes.is_some())
    }

    /// Whether a DeleteRecords request for this name may have been at work at some time after `since`.
    pub(super) fn was_deleting_records(&self, name: &str, since: Timestamp) -> bool {
        self.deletions.iter().any(|deletion| {
            deletion.name == name
                && matches!(deletion.target, Target::Records { .. })
                && deletion.until.is_none_or(|until| until >= since)
        })
    }

    /// The most offsets that any topic has had, in all its partitions.
    pub(super) fn topic_length_max(&self) -> u64 {
        let length = |topic: &Topic| topic.logs.values().map(|log| log.end.unsigned_abs()).sum();
        self.topics.values().map(length).max().unwrap_or(0)
    }

    /// The deleted topics that have had this name.
    pub(super) fn deleted_topics(&self, name: &str) -> Vec<TopicId> {
        let all = self.topics.iter();
        let deleted = all.filter(|(_, topic)| topic.name == name && topic.is_deleted);
        deleted.map(|(id, _)| *id).collect()
    }

    pub(super) fn is_deleted(&self, id: TopicId) -> bool {
        self.topics[&id].is_deleted
    }

    // ---- Permissions ----

    /// Whether compaction or an erasure may have removed a record, which no client can notice.
    pub(super) fn may_leave_hole(&self, group: Group, offset: i64, now: Timestamp) -> bool {
        let topic = &self.topics[&group.topic_id];
        let log = &topic.logs[&group.partition.0];
        let record = &log.records[&offset];
        let erases_it = |deletion: &Deletion| {
            deletion.target == Target::Key(record.content.key)
                && deletion.covers(&topic.name, record.visible_at)
        };
        let compaction = Limits {
            compacts: topic.policies.iter().any(|policy| policy.limits.compacts),
            retention_ms: None,
            retention_bytes: None,
        };
        self.deletions.iter().any(erases_it) || self.exceeds(&compaction, log, offset, now)
    }

    pub(super) fn may_lose(&self, group: Group, offset: i64, now: Timestamp) -> bool {
        let topic = &self.topics[&group.topic_id];
        let log = &topic.logs[&group.partition.0];
        let record = &log.records[&offset];
        let is_deleted = self.deletions.iter().any(|deletion| {
            let is_meant = match deletion.target {
                Target::Topic => false,
                Target::Records { partition, before } => {
                    partition == group.partition.0 && offset < before
                }
                Target::Key(key) => key == record.content.key,
            };
            is_meant && deletion.covers(&topic.name, record.visible_at)
        });
        let permits = |policy: &Policy| {
            let until = policy
                .replaced_at
                .map_or(now, |at| now.min(at.plus_millis(GRACE_MS)));
            // A new leader may let records expire before it can show them. They appear when that decision is committed.
            let written_at = record.visible_at.min(record.content.timestamp);
            written_at <= until && self.exceeds(&policy.limits, log, offset, until)
        };
        offset < log.permitted_start
            || topic.is_deleted
            || is_deleted
            || topic.policies.iter().any(permits)
    }

    /// Whether retention or compaction could remove a record at a certain time.
    fn exceeds(&self, limits: &Limits, log: &Log, offset: i64, time: Timestamp) -> bool {
        let record = &log.records[&offset];
        let later = || {
            let later = log.records.range(offset + 1..).map(|(_, later)| later);
            later.take_while(|later| later.visible_at <= time)
        };
        let tolerance_ms = if self.has_had_wrong_clock {
            CLOCK_TOLERANCE_MS
        } else {
            0
        };
        let is_old = |limit_ms| {
            record
                .content
                .timestamp
                .plus_millis(limit_ms - tolerance_ms)
                <= time
        };
        // A log also counts the bytes that are not visible yet.
        let is_surplus =
            |limit| later().any(|later| later.log_bytes - record.log_bytes >= limit / 2);
        let replaces_it = |later: &VisibleRecord| {
            later.state == State::Committed && later.content.key == record.content.key
        };
        let is_obsolete = || {
            record.state == State::Aborted
                || record.content.number.is_none()
                || later().any(replaces_it)
        };
        limits.retention_ms.is_some_and(is_old)
            || limits.compacts && is_obsolete()
            || limits.retention_bytes.is_some_and(is_surplus)
    }

    fn describe(&self, group: Group, offset: i64) -> String {
        let topic = &self.topics[&group.topic_id];
        let content = topic.logs[&group.partition.0].records[&offset].content;
        format!(
            "{}-{} at {offset}, {content:?}",
            topic.name, group.partition.0
        )
    }

    fn records(
        &self,
        group: Group,
        offsets: Range<i64>,
    ) -> impl Iterator<Item = (&i64, &VisibleRecord)> {
        let log = self.log(group).into_iter();
        log.flat_map(move |log| log.records.range(offsets.clone()))
    }

    fn log(&self, group: Group) -> Option<&Log> {
        self.topics
            .get(&group.topic_id)?
            .logs
            .get(&group.partition.0)
    }

    fn log_mut(&mut self, group: Group) -> &mut Log {
        let topic = self.topics.get_mut(&group.topic_id);
        let topic = topic.expect("a broker has applied its creation");
        topic.logs.entry(group.partition.0).or_default()
    }
}

impl Log {
    fn show(&mut self, batch: &RecordBatch, now: Timestamp) {
        let header = batch.header();
        let is_new = batch.base_offset().get() >= self.end;
        if is_new {
            self.end = batch.next_offset().get();
            self.bytes += batch.to_bytes().len() as i64;
        }
        if header.is_control() {
            if let Some(marker) = Marker::read(batch).filter(|_| is_new) {
                self.end_transaction(header.producer_id(), marker);
            }
            return;
        }
        for (offset, content) in contents(batch) {
            let state = match header.is_transactional() {
                true => State::Open,
                false => State::Committed,
            };
            if is_new && state == State::Open {
                let open = self.open_transactions.entry(header.producer_id());
                open.or_default().push(offset);
            }
            let first = self.records.entry(offset).or_insert(VisibleRecord {
                content,
                visible_at: now,
                log_bytes: self.bytes,
                state,
            });
            assert_eq!(
                first.content, content,
                "two records have one offset: {offset}"
            );
        }
    }

    fn end_transaction(&mut self, producer: ProducerId, marker: Marker) {
        let offsets = self.open_transactions.remove(&producer);
        for offset in offsets.unwrap_or_default() {
            let record = self.records.get_mut(&offset).expect("it was shown");
            record.state = match marker.aborts {
                true => State::Aborted,
                false => State::Committed,
            };
        }
    }
}

impl Deletion {
    /// Whether the request could still take effect at this time.
    fn covers(&self, name: &str, time: Timestamp) -> bool {
        self.name == name && self.until.is_none_or(|until| time <= until)
    }
}
