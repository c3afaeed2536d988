//! Compares the partitions that this broker leads with those of their source.

use std::fmt::Display;
use std::ops::Range;
use std::rc::Rc;

use klamm_admin_api::job::PartitionResult;
use klamm_admin_api::mirror::MirrorVerification;
use klamm_admin_api::to_json;
use klamm_archive::job::{self, JobStartError};
use klamm_mirror::comparison::Comparison;
use klamm_mirror_client::Source;
use klamm_model::Offset;
use klamm_protocol::OffsetSpec;
use serde_json::Value;

use super::leading::LedPartition;
use super::reading::{Isolation, Reader, Side, first_record_at_source};
use super::{Mirror, Mirrors};

/// Starts to compare a topic. The job's report has a result for each partition that is led here.
pub fn begin(mirrors: &Rc<Mirrors>, topic: String) -> Result<Value, JobStartError> {
    let mirror = mirrors
        .context
        .shard
        .image()
        .link_of(&topic)
        .and_then(|link| mirrors.get(&link.mirror));
    let mirror = mirror.ok_or_else(|| JobStartError::NoTopic(format!("{topic} in any mirror")))?;
    Ok(job::begin_another(
        mirrors,
        |mirrors| &mirrors.verification,
        async move {
            let mut results = Vec::new();
            for led in mirror
                .leading
                .all()
                .iter()
                .filter(|led| led.topic() == topic)
            {
                let mut result = MirrorVerification {
                    topic: topic.clone(),
                    ..MirrorVerification::default()
                };
                result.difference = compare(&mirror, led, &mut result).await.err();
                results.push(PartitionResult {
                    partition: led.index(),
                    partitions: led.partition.link().map(|link| link.partitions.len()),
                    result,
                });
            }
            Ok::<_, String>(to_json(&results))
        },
    ))
}

/// Compares the offsets that both sides should have: those of a mirror, or all of its former source.
async fn compare(
    mirror: &Mirror,
    led: &LedPartition,
    result: &mut MirrorVerification,
) -> Result<(), String> {
    let source = mirror.source().map_err(|error| error.to_string())?;
    let partition = &led.partition;
    let promoted = partition
        .link()
        .and_then(|link| link.partition(partition.id().partition).copied())
        .and_then(|linked| linked.end);
    let is_mirror = partition.link().is_some_and(|link| link.phase.is_mirror());
    // Compaction removes aborted records, so only committed ones can be compared. They end at the first open
    // transaction.
    let is_compacted = partition.config().cleanup_policy.compact;
    let end_here = || match is_compacted {
        true => partition.driver().last_stable_offset(),
        false => partition.driver().high_watermark(),
    };
    let own_end = end_here();
    if led.index() == 0 {
        check_partition_count(mirror, &source, led.topic()).await?;
    }
    let isolation = if is_compacted {
        Isolation::ReadCommitted
    } else {
        Isolation::ReadUncommitted
    };
    let Range {
        start: source_start,
        end: source_end,
    } = source_offsets(&source, led, isolation, promoted.filter(|_| !is_mirror)).await?;
    // After a switch or a failed revert, the source has some of this cluster's later records, too.
    let shared_end = source_end.min(end_here());
    let end = if is_mirror {
        own_end
    } else {
        shared_end.max(promoted.unwrap_or_default())
    };
    let start = source_start
        .max(partition.driver().earliest_offset())
        .min(end);
    result.start = start.get();
    result.end = end.get();
    if source_end < end {
        return Err(format!("the source ends at offset {source_end}"));
    }
    let sides = [
        Side::Here(&mirror.context, partition),
        Side::Source(&source, &led.key),
    ];
    let [mut here, mut at_source] = sides.map(|side| Reader::new(side, start..end, isolation));
    let mut comparison = Comparison::new(is_compacted);
    while let Some([ours, theirs]) = here.next_pair(&mut at_source).await.map_err(read_error)? {
        let compared = comparison.add(ours.as_ref(), theirs.as_ref());
        result.records = comparison.records;
        compared?;
    }
    // Newer records may have replaced keys on one side.
    for (side, side_end) in sides.into_iter().zip([own_end, source_end]) {
        replace_keys(&mut comparison, side, end..side_end).await?;
    }
    let late = Some(source_end.since(end)).filter(|late| *late > 0 && !is_mirror);
    comparison
        .difference()
        .or(late.map(|late| format!("the source has {late} offsets that are not here")))
        .map_or(Ok(()), Err)
}

/// The offsets that the source has. Those after a promotion are left out if they hold only markers and aborted records.
async fn source_offsets(
    source: &Source,
    led: &LedPartition,
    isolation: Isolation,
    promoted: Option<Offset>,
) -> Result<Range<Offset>, String> {
    let look_up = async |spec| {
        source
            .offset(&led.key, spec)
            .await
            .map_err(|error| format!("not compared: {error}"))
    };
    let start = look_up(OffsetSpec::LogStart).await?;
    let stable_end = look_up(OffsetSpec::LastStable).await?;
    let end = match isolation {
        Isolation::ReadCommitted => stable_end,
        Isolation::ReadUncommitted => look_up(OffsetSpec::HighWatermark).await?,
    };
    if let Some(promoted) = promoted
        && (start..end).contains(&promoted)
    {
        let late_record = first_record_at_source(source, &led.key, promoted..stable_end).await;
        if late_record.map_err(read_error)?.is_none() {
            return Ok(start..promoted);
        }
    }
    Ok(start..end)
}

/// Reads on beyond the compared offsets, until every record that only one side has is replaced by a newer one.
async fn replace_keys(
    comparison: &mut Comparison,
    side: Side<'_>,
    offsets: Range<Offset>,
) -> Result<(), String> {
    let mut reader = Reader::new(side, offsets, Isolation::ReadUncommitted);
    while comparison.difference().is_some()
        && let Some(batch) = reader.next().await.map_err(read_error)?
    {
        comparison.replace_keys(&batch)?;
    }
    Ok(())
}

fn read_error(reason: impl Display) -> String {
    format!("not compared to the end: {reason}")
}

/// Fails if the source has additional partitions, which no leader here would compare.
async fn check_partition_count(
    mirror: &Mirror,
    source: &Source,
    topic: &str,
) -> Result<(), String> {
    let metadata = source
        .metadata(Some(&[topic.to_owned()]))
        .await
        .map_err(|error| format!("not compared: {error}"))?;
    let count_here = mirror
        .shard()
        .image()
        .topic(topic)
        .map_or(0, |topic| topic.partitions.len());
    match metadata.topics.get(topic) {
        Some(Ok(found)) if found.leaders.len() > count_here => Err(format!(
            "the source has {} partitions, and this cluster {count_here}",
            found.leaders.len()
        )),
        _ => Ok(()),
    }
}
