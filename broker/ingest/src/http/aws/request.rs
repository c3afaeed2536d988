//! The bodies of the operations that put records, and their limits.

use bytes::Bytes;
use klamm_client::Record;
use klamm_model::Timestamp;
use serde::Deserialize;

use super::aggregate::{Aggregate, UserRecord, md5};
use super::{Encoding, Exception, Operation, invalid, shards, stream_in_arn};
use crate::http::body::{Blob, BoundedList};
use crate::intake::{NewRecord, Outcome};
use crate::refusal::Refusal;

const RECORDS_MAX: usize = 500;
const KEY_CHARS_MAX: usize = 256;
/// The largest record, and the largest sum of a request's records.
const FIREHOSE_BYTES_MAX: (usize, usize) = (1_000 << 10, 4 << 20);
const KINESIS_BYTES_MAX: (usize, usize) = (10 << 20, 10 << 20);

/// The fields of all operations.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Fields {
    delivery_stream_name: Option<String>,
    stream_name: Option<String>,
    #[serde(rename = "StreamARN")]
    stream_arn: Option<String>,
    dry_run: Option<bool>,
    records: Option<BoundedList<Entry, RECORDS_MAX>>,
    record: Option<Entry>,
    data: Option<Blob>,
    partition_key: Option<String>,
    explicit_hash_key: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Entry {
    data: Blob,
    partition_key: Option<String>,
    explicit_hash_key: Option<String>,
}

/// A valid request.
#[derive(Debug)]
pub(super) struct Request {
    pub(super) stream: String,
    pub(super) is_dry_run: bool,
    entries: Vec<ValidEntry>,
}

#[derive(Debug)]
struct ValidEntry {
    outer: UserRecord,
    /// If its data is one, these records are written instead.
    aggregate: Option<Aggregate>,
}

/// Turns the outcomes of records into those of their entries.
pub(super) struct EntryOutcomes<'a> {
    entries: &'a [ValidEntry],
    complete: Vec<Outcome>,
    /// That of the next entry so far: the place of its first record, unless any is refused.
    partial: Option<Outcome>,
    partial_records: usize,
}

impl Request {
    pub(super) fn parse(
        body: &[u8],
        operation: Operation,
        encoding: Encoding,
        timestamp: Timestamp,
    ) -> Result<Self, Exception> {
        let fields: Fields = encoding.decode(body)?;
        let (stream, (record_max, sum_max)) = if operation.is_kinesis() {
            let of_arn = || stream_in_arn(&fields.stream_arn?).map(str::to_owned);
            (fields.stream_name.or_else(of_arn), KINESIS_BYTES_MAX)
        } else {
            (fields.delivery_stream_name, FIREHOSE_BYTES_MAX)
        };
        let entries = if operation.is_batch() {
            let records = fields
                .records
                .ok_or_else(|| invalid("Records is missing"))?;
            records.non_empty_within_limit("records").map_err(invalid)?
        } else {
            let (partition_key, explicit_hash_key) =
                (fields.partition_key, fields.explicit_hash_key);
            let own = fields.data.map(|data| Entry {
                data,
                partition_key,
                explicit_hash_key,
            });
            vec![
                fields
                    .record
                    .or(own)
                    .ok_or_else(|| invalid("the record's Data is missing"))?,
            ]
        };
        let size = |entry: &Entry| {
            entry.data.0.len() + entry.partition_key.as_ref().map_or(0, String::len)
        };
        if entries.iter().any(|entry| entry.data.0.len() > record_max) {
            return Err(invalid(format!(
                "the Data of a record is larger than {record_max} bytes"
            )));
        }
        if entries.iter().map(size).sum::<usize>() > sum_max {
            let text = format!("the records are larger than {} MiB together", sum_max >> 20);
            return Err(operation.exception(Refusal::TooLarge(text)));
        }
        let entries = entries
            .into_iter()
            .map(|entry| entry.validate(operation, timestamp));
        Ok(Self {
            stream: stream.ok_or_else(|| invalid("the name of the stream is missing"))?,
            is_dry_run: fields.dry_run == Some(true),
            entries: entries.collect::<Result<_, _>>()?,
        })
    }

    /// The records for a topic with this number of partitions.
    pub(super) fn records(&self, partitions: usize) -> impl Iterator<Item = NewRecord> {
        self.entries
            .iter()
            .flat_map(ValidEntry::records)
            .map(move |user| NewRecord {
                partition: user
                    .explicit_hash_key
                    .map(|hash_key| shards::partition_of(hash_key, partitions)),
                record: user.record,
            })
    }

    pub(super) fn outcomes(&self) -> EntryOutcomes<'_> {
        EntryOutcomes {
            entries: &self.entries,
            complete: Vec::new(),
            partial: None,
            partial_records: 0,
        }
    }
}

impl ValidEntry {
    fn records(&self) -> impl Iterator<Item = UserRecord> {
        let inner = self
            .aggregate
            .iter()
            .flat_map(|aggregate| aggregate.records(self.outer.record.timestamp));
        let inner = inner.map(|mut user| {
            // A library that chooses shards sends a lone record with this hash key. A key must have one partition,
            // whether its records are aggregated or not.
            if self.outer.explicit_hash_key.is_some() && user.explicit_hash_key.is_none() {
                user.explicit_hash_key = user.record.key.as_deref().map(md5);
            }
            user
        });
        inner.chain(self.aggregate.is_none().then(|| self.outer.clone()))
    }
}

impl EntryOutcomes<'_> {
    /// Takes the outcome of the next record.
    pub(super) fn add(&mut self, outcome: Outcome) {
        // An entry with a temporary refusal has to be sent again, whatever its other records have got.
        let severity = |outcome: &Outcome| outcome.as_ref().err().map(Refusal::is_temporary);
        if self
            .partial
            .as_ref()
            .is_none_or(|earlier| severity(&outcome) > severity(earlier))
        {
            self.partial = Some(outcome);
        }
        self.partial_records += 1;
        let aggregate = &self.entries[self.complete.len()].aggregate;
        if self.partial_records == aggregate.as_ref().map_or(1, |aggregate| aggregate.count) {
            self.complete.extend(self.partial.take());
            self.partial_records = 0;
        }
    }

    /// Entries of which any record was not tried have to be sent again.
    pub(super) fn finish(mut self) -> Vec<Outcome> {
        let untried = || {
            Err(Refusal::Unavailable(
                "the buffer is full, or a partition is unavailable: try again".to_owned(),
            ))
        };
        self.complete.resize_with(self.entries.len(), untried);
        self.complete
    }
}

impl Entry {
    fn validate(self, operation: Operation, timestamp: Timestamp) -> Result<ValidEntry, Exception> {
        let key = self.partition_key;
        if key
            .as_ref()
            .is_some_and(|key| !(1..=KEY_CHARS_MAX).contains(&key.chars().count()))
        {
            return Err(invalid("a PartitionKey must have 1 to 256 characters"));
        }
        let hash = self.explicit_hash_key.map(|text| text.parse()).transpose();
        let hash = hash.map_err(|_| invalid("an ExplicitHashKey must be a number below 2^128"))?;
        let aggregate = operation
            .is_kinesis()
            .then(|| Aggregate::open(&self.data.0))
            .flatten();
        let record = Record {
            timestamp,
            key: key.map(Bytes::from),
            value: Some(self.data.0),
            headers: Vec::new(),
        };
        Ok(ValidEntry {
            outer: UserRecord {
                record,
                explicit_hash_key: hash,
            },
            aggregate,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(target: &str, body: &[u8], encoding: Encoding) -> Result<Request, Exception> {
        Request::parse(
            body,
            Operation::of(target.as_bytes()).unwrap(),
            encoding,
            Timestamp(1),
        )
    }

    #[test]
    fn cbor_has_data_as_bytes_and_maps_without_a_length() {
        let mut body = b"\xbf\x6aStreamName\x61s\x64Data\x59\x20\x00".to_vec();
        body.extend([7; 0x2000].iter().chain(b"\x6cPartitionKey\x61k\xff"));
        let request = parse("Kinesis_20131202.PutRecord", &body, Encoding::Cbor).unwrap();
        let record = &request.records(1).next().unwrap().record;
        assert_eq!(record.key.as_deref(), Some(&b"k"[..]));
        assert_eq!(record.value.as_deref(), Some(&[7; 0x2000][..]));
    }

    #[test]
    fn explicit_hash_keys_divide_the_partitions_evenly() {
        for (hash, expected) in [
            (0, 0),
            (u128::MAX / 2, 1),
            (u128::MAX / 2 + 1, 2),
            (u128::MAX, 3),
        ] {
            let body = format!(
                r#"{{"StreamARN":"arn:aws:kinesis:r:1:stream/s","Data":"","ExplicitHashKey":"{hash}"}}"#
            );
            let request = parse(
                "Kinesis_20131202.PutRecord",
                body.as_bytes(),
                Encoding::Json,
            )
            .unwrap();
            assert_eq!(request.stream, "s");
            assert_eq!(request.records(4).next().unwrap().partition, Some(expected));
        }
    }

    #[test]
    fn a_bad_body_has_the_error_of_aws() {
        for (body, expected) in [
            ("{", "SerializationException"),
            (
                r#"{"StreamName":"s","Records":[{"Data":"%"}]}"#,
                "SerializationException",
            ),
            (r#"{"StreamName":"s","Records":[]}"#, "ValidationException"),
            (r#"{"Records":[{"Data":""}]}"#, "ValidationException"),
            (
                r#"{"StreamName":"s","Records":[{"Data":"","PartitionKey":""}]}"#,
                "ValidationException",
            ),
        ] {
            let error = parse(
                "Kinesis_20131202.PutRecords",
                body.as_bytes(),
                Encoding::Json,
            )
            .unwrap_err();
            assert_eq!(error.0, expected, "{body}");
        }
    }
}
