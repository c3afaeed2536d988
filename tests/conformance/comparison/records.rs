//! Record batches: builds those of the sequences, and reads those of responses as a consumer does.

use bytes::Bytes;
use klamm_model::record_batch::{BatchBuilder, Compression, Marker, Record};
use klamm_model::{RecordBatch, Timestamp};
use serde_json::{Map, Value};

use super::request::{Request, elements, number};
use super::session::Session;
use super::transcript::Aliases;
use crate::permissions::schema::{from_hexadecimal, hexadecimal};

/// Fills values up to their size.
const PADDING: char = '.';
const INFLATED_BYTES_MAX: usize = 1 << 20;

/// A record that has not been sent yet.
#[derive(Clone)]
pub(super) struct Draft {
    pub(super) key: Option<String>,
    pub(super) value: Option<String>,
    pub(super) timestamp: i64,
}

/// The records of a batch that has not been sent yet.
#[derive(Clone)]
pub(super) struct Contents {
    pub(super) records: Vec<Draft>,
    pub(super) compression: Compression,
}

impl Session<'_> {
    /// A record with one of a few keys, a value of this size and a timestamp in the session's first
    /// second.
    pub(super) fn draft(&mut self, value_bytes: usize) -> Draft {
        let label = format!("v{}", self.between(1000..=9999));
        let padding = PADDING.to_string().repeat(value_bytes - label.len());
        Draft {
            key: Some(format!("k{}", self.between(0..=5))),
            value: Some(label + &padding),
            timestamp: self.aliases.base_time + 10 * self.between(0..=99),
        }
    }

    /// One to three small records.
    pub(super) fn contents(&mut self) -> Contents {
        let count = self.between(1..=3);
        let draft = |_| {
            let value_bytes = self.between(5..=80);
            self.draft(value_bytes as usize)
        };
        Contents::of((0..count).map(draft).collect())
    }

    /// Like `contents`, with any codec.
    pub(super) fn compressed_contents(&mut self) -> Contents {
        use Compression::{Gzip, Lz4, None, Snappy, Zstd};
        Contents {
            compression: self.pick(&[None, None, None, Gzip, Snappy, Lz4, Zstd]),
            ..self.contents()
        }
    }
}

impl Contents {
    pub(super) fn of(records: Vec<Draft>) -> Self {
        Self {
            records,
            compression: Compression::None,
        }
    }

    /// The batch of a producer without an id.
    pub(super) fn plain(&self) -> RecordBatch {
        self.build(BatchBuilder::new())
    }

    pub(super) fn build(&self, builder: BatchBuilder) -> RecordBatch {
        let mut builder = builder.compression(self.compression, self.compression.default_level());
        for record in &self.records {
            let [key, value] =
                [&record.key, &record.value].map(|field| field.as_ref().map(String::as_bytes));
            builder.append(Timestamp(record.timestamp), key, value, &[]);
        }
        builder.build()
    }
}

/// Bytes as the schemas take them.
pub(super) fn encode(bytes: &[u8]) -> Value {
    format!("0x{}", hexadecimal(bytes)).into()
}

/// The records of a partition in a Produce request or a Fetch response.
pub(super) struct Batches {
    pub(super) whole: Vec<RecordBatch>,
    /// Whether the beginning of another batch follows.
    is_cut: bool,
    /// The producer id and first offset of each aborted transaction.
    aborted: Vec<(i64, i64)>,
}

impl Batches {
    pub(super) fn of(partition: &Value) -> Self {
        let digits = partition["records"].as_str().unwrap_or_default();
        let digits = digits.strip_prefix("0x").unwrap_or_default();
        let mut bytes = Bytes::from(from_hexadecimal(digits).expect("the schema has encoded them"));
        let size_bytes = bytes.len();
        let whole: Vec<_> = std::iter::from_fn(|| RecordBatch::parse(&mut bytes).ok()).collect();
        let aborted = elements(partition, "abortedTransactions").iter();
        let aborted = aborted.map(|transaction| {
            (
                number(transaction, "producerId"),
                number(transaction, "firstOffset"),
            )
        });
        Self {
            is_cut: whole.iter().map(RecordBatch::size_bytes).sum::<usize>() < size_bytes,
            whole,
            aborted: aborted.collect(),
        }
    }

    /// Whether a consumer skips the batch: an aborted transaction of its producer has begun, and no
    /// abort marker lies in between.
    pub(super) fn is_aborted(&self, batch: &RecordBatch) -> bool {
        let producer = batch.header().producer_id();
        let offset = batch.base_offset().get();
        let markers = self.whole.iter().filter(|candidate| {
            candidate.header().producer_id() == producer
                && Marker::read(candidate).is_some_and(|marker| marker.aborts)
        });
        let markers = markers.map(|marker| marker.base_offset().get());
        let last_marker = markers.filter(|at| *at < offset).max().unwrap_or(-1);
        let has_begun = |(id, first): &(i64, i64)| {
            *id == producer.0 && (last_marker + 1..=offset).contains(first)
        };
        batch.header().is_transactional() && self.aborted.iter().any(has_begun)
    }
}

pub(super) fn records_of(batch: &RecordBatch) -> Vec<Record> {
    let records = batch.records(INFLATED_BYTES_MAX).into_iter().flatten();
    records.flatten().collect()
}

/// The fields that stand for a partition's records in the transcript.
pub(super) fn show(
    aliases: &mut Aliases,
    request: &Request,
    partition: &Value,
) -> Map<String, Value> {
    let batches = Batches::of(partition);
    let shown = batches.whole.iter().map(|batch| {
        let header = batch.header();
        let mut words = vec![format!("{}..{}", batch.base_offset(), batch.last_offset())];
        let epoch = i64::from(header.leader_epoch().0);
        if epoch >= 0 && epoch != request.leader_epoch {
            words.push(format!("leader-epoch{:+}", epoch - request.leader_epoch));
        }
        if header.producer_id().0 >= 0 {
            let epoch = header.producer_epoch().0;
            let sequence = header.base_sequence();
            words.push(aliases.producer(header.producer_id().0));
            words.push(format!("epoch={epoch} sequence={sequence}"));
        }
        let codec = header
            .compression()
            .filter(|codec| *codec != Compression::None);
        words.extend(codec.map(|codec| codec.name().to_owned()));
        match Marker::read(batch) {
            Some(marker) => words.push(if marker.aborts { "ABORT" } else { "COMMIT" }.to_owned()),
            None => {
                words.extend(
                    header
                        .is_transactional()
                        .then(|| "transactional".to_owned()),
                );
                words.extend(batches.is_aborted(batch).then(|| "aborted".to_owned()));
                words.extend(
                    records_of(batch)
                        .iter()
                        .map(|record| show_record(aliases, record)),
                );
            }
        }
        format!("<{}>", words.join(" "))
    });
    let mut fields = Map::from_iter([("records".to_owned(), shown.collect::<String>().into())]);
    if batches.is_cut {
        fields.insert("endsWithPartOfBatch".to_owned(), true.into());
    }
    fields
}

/// A record as `key=value/size@time`.
pub(super) fn show_record(aliases: &Aliases, record: &Record) -> String {
    let text = |bytes: &Option<Bytes>| match bytes {
        Some(bytes) => String::from_utf8_lossy(bytes).replace(PADDING, ""),
        None => "null".to_owned(),
    };
    let key = text(&record.key);
    let value = text(&record.value);
    let size = record.value.as_ref().map_or(0, Bytes::len);
    format!(
        "{key}={value}/{size}@{}",
        aliases.time(record.timestamp.millis())
    )
}
