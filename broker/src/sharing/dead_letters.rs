//! Writes a dead letter for each record that a share group has given up (KIP-1191).
//!
//! A record is finished only after its letter is written, so a failover may repeat a letter. Kafka
//! drops the record after five failed attempts. Klamm keeps trying: the topic is there to prevent loss.

use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use klamm_control_plane::appending::append;
use klamm_control_plane::controller::requests;
use klamm_coordinator::share_partition::{PendingDeadLetters, RecordState};
use klamm_data_plane::opening::topic_config;
use klamm_data_plane::peer::Group;
use klamm_metadata::NewTopic;
use klamm_model::record_batch::{BatchBuilder, Record};
use klamm_model::{Backoff, Offset, PartitionIndex, RecordBatch};

use super::{Queue, WRITE_TIMEOUT, read};

/// Limits for the letters of one batch.
const LETTERS_MAX: i64 = 500;
const BYTES_MAX: usize = 256 << 10;
/// Limit for a decompressed batch whose records are copied.
const INFLATED_BYTES_MAX: usize = 64 << 20;

const ENABLE_SETTING: &str = "errors.deadletterqueue.group.enable";

/// Returns when no record waits for its letter, or the queue has ended.
pub(super) async fn write_all(queue: &Queue) {
    let sharing = &queue.sharing;
    let mut backoff = Backoff::new(Duration::from_secs(1), WRITE_TIMEOUT);
    while queue.check().is_ok()
        && let Some(pending) = queue
            .change(|records| records.next_dead_letters())
            .flatten()
    {
        let written = write(queue, pending).await;
        match &written {
            // Finishing the records before the write would lose them if the leader failed in between.
            Ok(offsets) => {
                queue.change(|records| records.dead_letters_written(offsets.clone()));
            }
            Err(reason) => {
                report_failure(queue, reason);
                sharing
                    .shard
                    .peers
                    .wait_for_change(backoff.next_pause())
                    .await;
            }
        }
        if written.is_ok() {
            backoff.reset();
        }
    }
}

fn report_failure(queue: &Queue, reason: &str) {
    let sharing = &queue.sharing;
    sharing.shard.counters().dead_letter_failures.add(1);
    let subject = format!("{} {reason}", queue.group);
    if let Some(times) = sharing
        .dead_letter_errors
        .count(&subject, sharing.shard.clock.now())
    {
        tracing::error!(group = %queue.group, partition = %queue.partition.id(), reason, times,
            "dead letters cannot be written; their records wait");
    }
}

/// Writes the first letters, and returns the offsets of their records.
async fn write(queue: &Queue, mut pending: PendingDeadLetters) -> Result<Range<Offset>, String> {
    let sharing = &queue.sharing;
    let (topic, copies_records) = sharing.with_group_config(&queue.group, |settings| {
        (
            settings.dead_letter_topic().to_owned(),
            settings.flag("errors.deadletterqueue.copy.record.enable"),
        )
    });
    // An operator has removed the group's dead-letter topic, which is the way to drop waiting records.
    if topic.is_empty() {
        return Ok(pending.offsets);
    }
    let target = target_partition(queue, &topic).await?;
    pending.offsets.end = pending
        .offsets
        .end
        .min(pending.offsets.start.plus(LETTERS_MAX));
    let originals = match copies_records {
        true => read_originals(queue, &mut pending.offsets).await?,
        false => Vec::new(),
    };
    let batch = build_batch(queue, &pending, &originals);
    let appended = append(&sharing.shard, target, batch).await;
    appended.map_err(|error| format!("topic {topic} does not accept them: {}", error.name()))?;
    let count = pending.offsets.end.since(pending.offsets.start);
    sharing
        .shard
        .counters()
        .dead_letters
        .add(count.unsigned_abs());
    Ok(pending.offsets)
}

/// Checks or creates the dead-letter topic, and returns the partition for this queue's letters.
async fn target_partition(queue: &Queue, name: &str) -> Result<Group, String> {
    let shard = &queue.sharing.shard;
    let config = queue.sharing.shard.config();
    let prefix = &config.groups.share.dead_letter_prefix;
    if !name.starts_with(prefix) {
        return Err(format!(
            "the name of topic {name} must begin with {prefix}: change the group's errors.deadletterqueue.topic.name"
        ));
    }
    if name == queue.partition.id().topic.as_str() {
        return Err(format!(
            "topic {name} would get letters about its own records, without end: change the group's errors.deadletterqueue.topic.name"
        ));
    }
    if shard.image().topic(name).is_none() && config.groups.share.creates_dead_letter_topics {
        let topic = NewTopic {
            configs: vec![(ENABLE_SETTING.to_owned(), Some("true".to_owned()))],
            ..NewTopic::with_defaults(name)
        };
        requests::create_topic(&queue.sharing.controller, topic)
            .await
            .map_err(|refusal| refusal.reason)?;
    }
    let image = shard.image();
    let topic = image.topic(name).ok_or_else(|| {
        format!("topic {name} does not exist: create it with {ENABLE_SETTING}=true")
    })?;
    let settings = topic_config(&config, &image, name);
    if !settings.takes_dead_letters {
        return Err(format!(
            "topic {name} is not meant for them: set its {ENABLE_SETTING}=true"
        ));
    }
    // Letters have no key, or one that other letters may have, too.
    if settings.cleanup_policy.compact {
        return Err(format!(
            "topic {name} would lose them to compaction: set its cleanup.policy=delete"
        ));
    }
    let count = i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX);
    Ok(Group {
        topic_id: topic.id,
        partition: PartitionIndex(queue.partition.id().partition.0 % count),
    })
}

/// The first of these records that still exist. Shortens `offsets` to those that were searched.
async fn read_originals(queue: &Queue, offsets: &mut Range<Offset>) -> Result<Vec<Record>, String> {
    let earliest = queue.partition.driver().earliest_offset();
    if offsets.start < earliest && !queue.partition.driver().may_be_archived(offsets.start) {
        offsets.end = offsets.end.min(earliest);
        return Ok(Vec::new());
    }
    let request = read::ReadRequest {
        offsets: offsets.clone(),
        bytes_max: BYTES_MAX,
        reads_committed: false,
    };
    let found = read::batches(queue, request).await;
    let found = found.map_err(|error| format!("the records cannot be read: {}", error.name()))?;
    if found.end <= offsets.start {
        return Err("the records cannot be read at the moment".to_owned());
    }
    let wanted = offsets.start..offsets.end.min(found.end);
    let (end, records) = queue
        .sharing
        .shard
        .background
        .run(move || decode(found.batches, wanted))
        .await;
    offsets.end = end;
    Ok(records)
}

/// The wanted records, as far as they fit into one batch, and the offset at which the rest begins. A
/// batch that cannot be decoded may be the very reason for the letters, which then have no contents.
fn decode(batches: Vec<read::Batch>, wanted: Range<Offset>) -> (Offset, Vec<Record>) {
    let batches = batches
        .into_iter()
        .filter_map(|mut batch| RecordBatch::parse_trusted(&mut batch.bytes).ok());
    let records = batches
        .filter_map(|batch| batch.records(INFLATED_BYTES_MAX).ok())
        .flatten()
        .flatten();
    let mut taken = Vec::new();
    let mut bytes = 0;
    for record in records.filter(|record| wanted.contains(&record.offset)) {
        bytes += record
            .key
            .iter()
            .chain(&record.value)
            .map(Bytes::len)
            .sum::<usize>();
        if bytes > BYTES_MAX && !taken.is_empty() {
            return (record.offset, taken);
        }
        taken.push(record);
    }
    (wanted.end, taken)
}

fn build_batch(queue: &Queue, pending: &PendingDeadLetters, originals: &[Record]) -> Bytes {
    let source = queue.partition.id();
    let now = queue.sharing.shard.clock.wall();
    let partition = source.partition.0.to_string();
    let delivery_count = pending.delivery_count.to_string();
    let message = match pending.state {
        RecordState::Rejected => "Offset rejected by client.",
        _ => "Offset delivery count exceeded the threshold.",
    };
    let mut builder = BatchBuilder::new();
    let mut originals = originals.iter().peekable();
    for offset in pending.offsets.start.get()..pending.offsets.end.get() {
        let original = originals.next_if(|record| record.offset.get() == offset);
        let offset = offset.to_string();
        let headers = [
            ("__dlq.errors.topic", source.topic.as_str()),
            ("__dlq.errors.partition", &partition),
            ("__dlq.errors.offset", &offset),
            ("__dlq.errors.group", queue.group.as_str()),
            ("__dlq.errors.delivery.count", &delivery_count),
            ("__dlq.errors.message", message),
        ];
        let headers = headers.map(|(name, value)| (name, Some(value.as_bytes())));
        let key = original.and_then(|record| record.key.as_deref());
        builder.append(
            now,
            key,
            original.and_then(|record| record.value.as_deref()),
            &headers,
        );
    }
    builder.build().to_bytes()
}
