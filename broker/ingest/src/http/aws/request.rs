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
const FIREHOSE_LIMITS: SizeLimits = SizeLimits {
    record_bytes_max: 1_000 << 10,
    total_bytes_max: 4 << 20,
};
const KINESIS_LIMITS: SizeLimits = SizeLimits {
    record_bytes_max: 10 << 20,
    total_bytes_max: 10 << 20,
};

struct SizeLimits {
    record_bytes_max: usize,
    /// For the data and partition keys of all records in a request.
    total_bytes_max: usize,
}

/// The request fields of all operations that put records.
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
pub(super) struct PutRequest {
    pub(super) stream: String,
    pub(super) is_dry_run: bool,
    entries: Vec<ValidEntry>,
}

#[derive(Debug)]
struct ValidEntry {
    outer: UserRecord,
    /// Set if the data of `outer` is an aggregate. The aggregate's records are then written instead of `outer`.
    aggregate: Option<Aggregate>,
}

/// Combines the outcomes of records into one outcome per entry. An entry with an aggregate has many records.
pub(super) struct EntryOutcomes<'a> {
    entries: &'a [ValidEntry],
    complete: Vec<Outcome>,
    /// The outcome of the current entry so far: its most severe refusal, or else the position of its first record.
    partial: Option<Outcome>,
    /// How many records of the current entry have an outcome.
    partial_records: usize,
}

impl PutRequest {
    pub(super) fn parse(
        body: &[u8],
        operation: Operation,
        encoding: Encoding,
        timestamp: Timestamp,
    ) -> Result<Self, Exception> {
        let mut fields: Fields = encoding.decode(body)?;
        let stream = fields.take_stream(operation);
        let is_dry_run = fields.dry_run == Some(true);
        let entries = fields.into_entries(operation)?;
        check_sizes(&entries, operation)?;
        let entries = entries
            .into_iter()
            .map(|entry| entry.validate(operation, timestamp));
        Ok(Self {
            stream: stream.ok_or_else(|| invalid("the name of the stream is missing"))?,
            is_dry_run,
            entries: entries.collect::<Result<_, _>>()?,
        })
    }

    /// The records for a topic with this number of partitions.
    pub(super) fn records(&self, partitions: usize) -> impl Iterator<Item = NewRecord> {
        self.entries
            .iter()
            .flat_map(ValidEntry::records)
            .map(move |user_record| NewRecord {
                partition: user_record
                    .explicit_hash_key
                    .map(|hash_key| shards::partition_of(hash_key, partitions)),
                record: user_record.record,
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

impl Fields {
    fn take_stream(&mut self, operation: Operation) -> Option<String> {
        if !operation.is_kinesis() {
            return self.delivery_stream_name.take();
        }
        let from_arn = || stream_in_arn(self.stream_arn.as_ref()?).map(str::to_owned);
        self.stream_name.take().or_else(from_arn)
    }

    fn into_entries(self, operation: Operation) -> Result<Vec<Entry>, Exception> {
        if operation.is_batch() {
            let records = self.records.ok_or_else(|| invalid("Records is missing"))?;
            return records.non_empty_within_limit("records").map_err(invalid);
        }
        // Firehose nests a single record in `Record`, and Kinesis puts its fields at the top level.
        let top_level = self.data.map(|data| Entry {
            data,
            partition_key: self.partition_key,
            explicit_hash_key: self.explicit_hash_key,
        });
        let entry = self
            .record
            .or(top_level)
            .ok_or_else(|| invalid("the record's Data is missing"))?;
        Ok(vec![entry])
    }
}

fn check_sizes(entries: &[Entry], operation: Operation) -> Result<(), Exception> {
    let SizeLimits {
        record_bytes_max,
        total_bytes_max,
    } = if operation.is_kinesis() {
        KINESIS_LIMITS
    } else {
        FIREHOSE_LIMITS
    };
    if entries
        .iter()
        .any(|entry| entry.data.0.len() > record_bytes_max)
    {
        return Err(invalid(format!(
            "the Data of a record is larger than {record_bytes_max} bytes"
        )));
    }
    let size =
        |entry: &Entry| entry.data.0.len() + entry.partition_key.as_ref().map_or(0, String::len);
    if entries.iter().map(size).sum::<usize>() > total_bytes_max {
        let text = format!(
            "the records are larger than {} MiB together",
            total_bytes_max >> 20
        );
        return Err(operation.exception(Refusal::TooLarge(text)));
    }
    Ok(())
}

impl ValidEntry {
    fn records(&self) -> impl Iterator<Item = UserRecord> {
        let inner = self
            .aggregate
            .iter()
            .flat_map(|aggregate| aggregate.records(self.outer.record.timestamp));
        let inner = inner.map(|mut user_record| {
            // A library that chooses shards itself sends an unaggregated record with the MD5 of its key as the hash
            // key. Use the same hash here, so that a key has one partition whether its records are aggregated or
            // not.
            if self.outer.explicit_hash_key.is_some() && user_record.explicit_hash_key.is_none() {
                user_record.explicit_hash_key = user_record.record.key.as_deref().map(md5);
            }
            user_record
        });
        inner.chain(self.aggregate.is_none().then(|| self.outer.clone()))
    }
}

impl EntryOutcomes<'_> {
    /// Takes the outcome of the next record.
    pub(super) fn add(&mut self, outcome: Outcome) {
        // Success < permanent refusal < temporary refusal. One temporary refusal means that the whole entry has to
        // be sent again.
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

    /// Returns one outcome per entry. An entry with a record that was never tried gets a temporary refusal, so that
    /// it is sent again.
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

    fn parse(target: &str, body: &[u8], encoding: Encoding) -> Result<PutRequest, Exception> {
        PutRequest::parse(
            body,
            Operation::parse(target.as_bytes()).unwrap(),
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
            assert_eq!(error.name(), expected, "{body}");
        }
    }
}
