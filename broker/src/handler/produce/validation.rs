//! Validates the batches of one request: on the data plane, or on a worker if that takes long.

use std::time::Duration;

use bytes::Bytes;
use klamm_data_plane::partition::Partition;
use klamm_data_plane::workers::Workers;
use klamm_metadata::TopicConfig;
use klamm_model::Timestamp;
use klamm_model::record_batch::{BatchHeader, Compression};
use klamm_protocol::messages::ProduceRequest;
use klamm_protocol::validate::{
    Depth, Inspector, ProduceError, ProduceRules, ValidBatch, validate_and_inspect,
};
use klamm_settings::ProduceValidation;

use crate::handler::call::Call;

/// Decompressed size that is allowed for every batch, however small.
const INFLATED_BYTES_FLOOR: usize = 64 << 20;
/// How many times its own size a batch may decompress to, if that is more.
const INFLATED_TIMES: usize = 16;

/// Decompressed size that all batches of a request may have together, beside [`INFLATED_TIMES`]
/// their size: one thread decompresses them, and a hundred thousand bytes can hold gigabytes.
const INFLATED_BYTES_OF_REQUEST: usize = 1 << 30;

/// From this size on, checking uncompressed records takes longer than handing them to a worker.
const BULK_BYTES_MIN: usize = 256 << 10;
/// A compressed byte takes about this many times as long to check.
const COMPRESSED_WEIGHT: usize = 32;

/// Kinesis and MQTT promise devices messages of this size, which Kafka's default limit seems to allow. So a topic
/// with such a limit has room for the key, headers and framing that the broker adds.
const DEVICE_MESSAGE_BYTES: usize = 1 << 20;
const DEVICE_BATCH_BYTES: usize = DEVICE_MESSAGE_BYTES + (2 << 10);

/// The result for one batch.
pub(super) type Verdict = Result<ValidBatch, ProduceError>;

/// Whether a worker should validate the batches of this request.
pub(super) fn is_bulk(request: &ProduceRequest) -> bool {
    let partitions = request.topics.iter().flat_map(|topic| &topic.partitions);
    let batches = partitions.filter_map(|partition| partition.records.as_deref());
    let weight = |records: &[u8]| {
        let is_plain = |header: BatchHeader| header.compression() == Some(Compression::None);
        match BatchHeader::peek(records).is_ok_and(is_plain) {
            true => records.len(),
            false => records.len() * COMPRESSED_WEIGHT,
        }
    };
    // The batch headers of small requests need not be inspected.
    batches.clone().map(<[u8]>::len).sum::<usize>() * COMPRESSED_WEIGHT >= BULK_BYTES_MIN
        && batches.map(weight).sum::<usize>() >= BULK_BYTES_MIN
}

/// The threads that validate a request which is too much work for the data plane.
pub(super) fn workers_for(call: &Call) -> &Workers {
    match call.version() < ProduceRequest::BATCHES_FROM {
        true => call.broker.converter(),
        false => &call.broker.shard.net.workers,
    }
}

/// Validates the batches of one request.
#[derive(Clone, Copy)]
pub(super) struct Validator {
    version: i16,
    pub(super) is_from_devices: bool,
    depth: Depth,
    /// Decompressed size that is left for the remaining batches.
    inflated_bytes_left: usize,
}

impl Validator {
    pub(super) fn new(call: &Call) -> Self {
        Self {
            version: call.version(),
            is_from_devices: call.rights.client.is_broker(),
            depth: match call.broker.shard.config().producers.validation {
                ProduceValidation::Header => Depth::Header,
                ProduceValidation::Records => Depth::Records,
            },
            inflated_bytes_left: INFLATED_BYTES_OF_REQUEST,
        }
    }

    /// Checks the records, and subtracts their decompressed size from what the request has left.
    pub(super) fn validate(
        &mut self,
        records: Option<Bytes>,
        mut rules: ProduceRules,
        now: Timestamp,
        inspector: Option<Inspector<'_>>,
    ) -> Verdict {
        let size_bytes = records.as_ref().map_or(0, Bytes::len);
        let left = self.inflated_bytes_left + INFLATED_TIMES * size_bytes;
        rules.inflated_bytes_max = rules.inflated_bytes_max.min(left);
        let mut inflated_bytes = 0;
        let validated = validate_and_inspect(records, &rules, now, &mut inflated_bytes, inspector);
        self.inflated_bytes_left = left - inflated_bytes.min(left);
        validated
    }

    /// Lets a worker validate each batch that has a partition which this broker leads. Also returns
    /// how long the worker took.
    pub(super) fn on_worker(
        mut self,
        call: &Call,
        batches: Vec<(Option<&Partition>, Option<Bytes>)>,
    ) -> impl Future<Output = (Vec<Option<Verdict>>, Duration)> + use<> {
        let tasks = batches.into_iter().map(|(partition, records)| {
            let partition = partition.filter(|partition| partition.driver().is_leader())?;
            Some((records, self.rules(&partition.config())))
        });
        let tasks: Vec<_> = tasks.collect();
        let clock = call.broker.shard.clock;
        let now = clock.wall();
        workers_for(call).start(move || {
            let mut verdict = |(records, rules)| self.validate(records, rules, now, None);
            clock.timed(|| {
                tasks
                    .into_iter()
                    .map(|task| task.map(&mut verdict))
                    .collect()
            })
        })
    }

    /// The requirements for the batches of a topic.
    pub(super) fn rules(&self, config: &TopicConfig) -> ProduceRules {
        let level = |codec| match codec {
            Compression::Gzip => config.compression_gzip_level,
            Compression::Lz4 => config.compression_lz4_level,
            Compression::Zstd => config.compression_zstd_level,
            Compression::None | Compression::Snappy => 0,
        };
        ProduceRules {
            version: self.version,
            batch_bytes_max: match config.max_message_bytes as usize {
                limit if self.is_from_devices && limit >= DEVICE_MESSAGE_BYTES => {
                    limit.max(DEVICE_BATCH_BYTES)
                }
                limit => limit,
            },
            inflated_bytes_max: inflated_bytes_max(config),
            record_bytes_max: config.max_decompressed_message_bytes as usize,
            compression: config.compression_type.map(|codec| (codec, level(codec))),
            compacted: config.cleanup_policy.compact,
            timestamp_type: config.message_timestamp_type,
            timestamp_before_max_ms: config.message_timestamp_before_max_ms,
            timestamp_after_max_ms: config.message_timestamp_after_max_ms,
            depth: self.depth,
        }
    }
}

/// The largest decompressed size of a batch, since all of it is held in memory. Logs can compress
/// to a hundredth and less, so a small batch may grow by a larger factor than a large one.
pub(crate) fn inflated_bytes_max(config: &TopicConfig) -> usize {
    let of_batch = (config.max_message_bytes as usize).saturating_mul(INFLATED_TIMES);
    of_batch.max(INFLATED_BYTES_FLOOR)
}
