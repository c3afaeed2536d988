//! Validates produced batches and prepares them for the log, as Kafka's `LogValidator` and the
//! checks around it do (`ProduceRequest.validateRecords`, `UnifiedLog.analyzeAndValidateRecords`).
//!
//! Not checked here: whether the sequence number is the next one (done by the log's producer
//! state), and whether the producer is authorized to write. The log assigns the offsets.

mod error;

pub use error::{ProduceError, RecordFault, RecordFaultKind, SchemaFault};

use bytes::Bytes;
use klamm_model::record_batch::{
    BatchHeader, Compression, RecordBatch, RecordFactsIter, TimestampType,
};
use klamm_model::{Offset, Timestamp};

use crate::messages::ProduceRequest;

/// How thoroughly a batch is checked (`klamm.produce.validate`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Depth {
    /// Checks the header and the checksum. Checks the records only if a rule requires it: for a
    /// compacted topic, another codec, or if the header does not prove that all timestamps are in
    /// range. A producer with a false largest timestamp can therefore only distort the time index.
    Header,
    /// Checks every record, as Kafka does.
    Records,
}

/// The requirements for a batch, which depend on the topic and the request's version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProduceRules {
    /// The version of the Produce request.
    pub version: i16,
    /// `max.message.bytes`: the largest batch, before and after it is compressed with another
    /// codec.
    pub batch_bytes_max: usize,
    /// The largest decompressed size of a batch's records.
    pub inflated_bytes_max: usize,
    /// `max.decompressed.message.bytes`: the largest decompressed record of a compressed batch.
    pub record_bytes_max: usize,
    /// `compression.type` with its level; `None` for `producer`, which keeps the producer's codec.
    pub compression: Option<(Compression, i32)>,
    /// Whether `cleanup.policy` contains `compact`, so that records need keys.
    pub compacted: bool,
    /// `message.timestamp.type`.
    pub timestamp_type: TimestampType,
    /// `message.timestamp.before.max.ms`: how far a timestamp may be in the past.
    pub timestamp_before_max_ms: i64,
    /// `message.timestamp.after.max.ms`: how far a timestamp may be in the future.
    pub timestamp_after_max_ms: i64,
    /// How thoroughly the batch is checked.
    pub depth: Depth,
}

/// A valid batch, ready to be stamped and appended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ValidBatch {
    /// The batch, with `LogAppendTime` in its header if the topic uses it.
    pub batch: RecordBatch,
    /// The value of `log_append_time_ms` in the answer; [`Timestamp::NONE`] for `CreateTime`.
    pub log_append_time: Timestamp,
}

const ZSTD_FROM: i16 = 7;

/// Validates the records of one partition of a Produce request. Adds the number of decompressed
/// bytes to `inflated_bytes`, even if the batch is refused.
#[inline]
pub fn validate(
    records: Option<Bytes>,
    rules: &ProduceRules,
    now: Timestamp,
    inflated_bytes: &mut usize,
) -> Result<ValidBatch, ProduceError> {
    validate_and_inspect(records, rules, now, inflated_bytes, None)
}

/// Gets the well-formed records of a batch, so that a further check need not decompress them again.
pub type Inspector<'a> = &'a mut dyn FnMut(RecordFactsIter<'_>);

/// Like [`validate`]. If the batch is valid, the inspector has seen its records, at any [`Depth`].
pub fn validate_and_inspect(
    records: Option<Bytes>,
    rules: &ProduceRules,
    now: Timestamp,
    inflated_bytes: &mut usize,
    inspector: Option<Inspector<'_>>,
) -> Result<ValidBatch, ProduceError> {
    let records = records.unwrap_or_default();
    let is_old = rules.version < ProduceRequest::BATCHES_FROM && RecordBatch::is_legacy(&records);
    let mut batch = match is_old {
        true => converted_batch(records, rules, now, inflated_bytes)?,
        false => only_batch(records, rules)?,
    };
    check_header(batch.header(), rules)?;
    let codec = batch
        .header()
        .compression()
        .ok_or(ProduceError::UnknownCodec)?;
    codec
        .check_frame(batch.record_bytes())
        .map_err(ProduceError::Frame)?;
    let mut target = rules.compression.filter(|(target, _)| *target != codec);
    if target.is_some() || needs_records(batch.header(), rules, now) || inspector.is_some() {
        let inflated = batch.inflated_record_bytes(rules.inflated_bytes_max);
        if codec != Compression::None {
            // If decompression failed, it is unknown how far it got.
            let length = inflated
                .as_ref()
                .map_or(rules.inflated_bytes_max, Bytes::len);
            *inflated_bytes += length;
        }
        let mut inflated = inflated.map_err(ProduceError::Records)?;
        let mut summary = check_records(&batch, &inflated, rules, now)?;
        if let Some(inspect) = inspector {
            inspect(batch.facts(&inflated));
        }
        if !summary.has_consecutive_offsets {
            // Kafka stores such records unchanged if they are not compressed. Its consumers then
            // skip some of them, or later ones.
            inflated = batch.renumbered(&inflated).map_err(ProduceError::Records)?;
            let same = (codec, codec.default_level());
            target = target.or(rules.compression).or(Some(same));
        }
        if batch.header().timestamp_type() == TimestampType::LogAppendTime {
            batch.stamp_create_time();
            summary.max_timestamp = max_timestamp(&batch, &inflated)?;
        }
        if let Some((target, level)) = target {
            batch = batch.recompressed(target, level, &inflated);
            check_size(batch.size_bytes(), rules)?;
        }
        if summary.max_timestamp != batch.header().max_timestamp() {
            batch.correct_max_timestamp(summary.max_timestamp);
        }
    }
    if rules.timestamp_type == TimestampType::CreateTime {
        return Ok(ValidBatch {
            batch,
            log_append_time: Timestamp::NONE,
        });
    }
    batch.stamp_log_append_time(now);
    Ok(ValidBatch {
        batch,
        log_append_time: now,
    })
}

/// The single batch that the records must consist of. Ignores further bytes that are not a complete
/// batch, as Kafka does. Checks the size before computing the checksum.
fn only_batch(mut records: Bytes, rules: &ProduceRules) -> Result<RecordBatch, ProduceError> {
    let no_batch = ProduceError::NoBatch {
        version: rules.version,
    };
    let header = match BatchHeader::peek(&records) {
        Ok(header) => header,
        Err(error) => return Err(ProduceError::of_first_batch(error, no_batch, rules.version)),
    };
    if header.size_bytes() > records.len() {
        return Err(no_batch);
    }
    check_size(header.size_bytes(), rules)?;
    let batch = RecordBatch::parse(&mut records)
        .map_err(|error| ProduceError::of_first_batch(error, no_batch, rules.version))?;
    match BatchHeader::peek(&records) {
        Ok(second) if second.size_bytes() <= records.len() => Err(ProduceError::SeveralBatches {
            version: rules.version,
        }),
        _ => Ok(batch),
    }
}

/// The records of an old producer as one batch. As in Kafka, the limit applies to the size after the conversion.
#[cold]
fn converted_batch(
    records: Bytes,
    rules: &ProduceRules,
    now: Timestamp,
    inflated_bytes: &mut usize,
) -> Result<RecordBatch, ProduceError> {
    let batch =
        RecordBatch::of_produced_entries(records, now, rules.inflated_bytes_max, inflated_bytes)
            .map_err(ProduceError::Legacy)?;
    check_size(batch.size_bytes(), rules)?;
    Ok(batch)
}

fn check_size(size_bytes: usize, rules: &ProduceRules) -> Result<(), ProduceError> {
    if size_bytes > rules.batch_bytes_max {
        return Err(ProduceError::TooLarge {
            size_bytes,
            max_bytes: rules.batch_bytes_max,
        });
    }
    Ok(())
}

fn check_header(header: &BatchHeader, rules: &ProduceRules) -> Result<(), ProduceError> {
    let count = header.record_count();
    let last_offset_delta = header.last_offset_delta();
    if header.base_offset() != Offset::ZERO {
        return Err(ProduceError::BaseOffset(header.base_offset()));
    }
    if count <= 0 {
        return Err(ProduceError::Count(count));
    }
    if i64::from(last_offset_delta) + 1 != i64::from(count) {
        return Err(ProduceError::CountMismatch {
            last_offset_delta,
            count,
        });
    }
    if header.is_control() {
        return Err(ProduceError::Control);
    }
    if header.producer_id().0 > -1 && header.base_sequence() < 0 {
        return Err(ProduceError::Sequence {
            producer_id: header.producer_id().0,
            sequence: header.base_sequence(),
        });
    }
    if header.compression() == Some(Compression::Zstd) && rules.version < ZSTD_FROM {
        return Err(ProduceError::ZstdTooEarly {
            version: rules.version,
        });
    }
    // Kafka accepts this timestamp type where it has no effect, if the batch contains a timestamp.
    if header.timestamp_type() == TimestampType::LogAppendTime
        && (rules.timestamp_type == TimestampType::LogAppendTime
            || header.max_timestamp() == Timestamp::NONE)
    {
        return Err(ProduceError::TimestampType);
    }
    Ok(())
}

/// Whether the header alone does not prove that the batch is valid.
fn needs_records(header: &BatchHeader, rules: &ProduceRules, now: Timestamp) -> bool {
    let in_range = |timestamp| {
        rules.timestamp_type == TimestampType::LogAppendTime
            || timestamp_fault(timestamp, rules, now).is_none()
    };
    let limits_records = header.compression() != Some(Compression::None)
        && rules.record_bytes_max < rules.inflated_bytes_max;
    rules.depth == Depth::Records
        || rules.compacted
        || limits_records
        || header.timestamp_type() == TimestampType::LogAppendTime
        || !in_range(header.base_timestamp())
        || !in_range(header.max_timestamp())
}

/// A summary of the valid records of a batch.
struct RecordSummary {
    /// The largest timestamp.
    max_timestamp: Timestamp,
    /// Whether the offset deltas count up from 0.
    has_consecutive_offsets: bool,
}

fn check_records(
    batch: &RecordBatch,
    inflated: &[u8],
    rules: &ProduceRules,
    now: Timestamp,
) -> Result<RecordSummary, ProduceError> {
    let record_bytes_max = match batch.header().compression() {
        Some(Compression::None) => usize::MAX,
        _ => rules.record_bytes_max,
    };
    let mut faults = Vec::new();
    let mut summary = RecordSummary {
        max_timestamp: Timestamp::NONE,
        has_consecutive_offsets: true,
    };
    for (index, facts) in (0..).zip(batch.facts(inflated)) {
        let facts = facts.map_err(ProduceError::Records)?;
        if facts.size_bytes > record_bytes_max {
            return Err(ProduceError::RecordTooLarge {
                index,
                size_bytes: facts.size_bytes,
                max_bytes: record_bytes_max,
            });
        }
        summary.has_consecutive_offsets &= facts.offset_delta == index;
        summary.max_timestamp = summary.max_timestamp.max(facts.timestamp);
        let kind = if rules.compacted && facts.key.is_none() {
            Some(RecordFaultKind::NoKey)
        } else if rules.timestamp_type == TimestampType::CreateTime {
            timestamp_fault(facts.timestamp, rules, now)
        } else {
            None
        };
        if let Some(kind) = kind {
            faults.push(RecordFault { index, kind });
        }
    }
    if faults.is_empty() {
        Ok(summary)
    } else {
        Err(ProduceError::Faulty(faults))
    }
}

fn max_timestamp(batch: &RecordBatch, inflated: &[u8]) -> Result<Timestamp, ProduceError> {
    let mut max = Timestamp::NONE;
    for facts in batch.facts(inflated) {
        max = max.max(facts.map_err(ProduceError::Records)?.timestamp);
    }
    Ok(max)
}

fn timestamp_fault(
    timestamp: Timestamp,
    rules: &ProduceRules,
    now: Timestamp,
) -> Option<RecordFaultKind> {
    let earliest = now.plus_millis(rules.timestamp_before_max_ms.saturating_neg());
    let latest = now.plus_millis(rules.timestamp_after_max_ms);
    let in_range = earliest <= timestamp && timestamp <= latest;
    if timestamp == Timestamp::NONE || in_range {
        return None;
    }
    Some(RecordFaultKind::Timestamp {
        timestamp,
        earliest,
        latest,
    })
}

#[cfg(test)]
mod tests;
