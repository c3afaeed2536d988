//! The bodies of the four operations, and their limits.

use bytes::Bytes;
use klamm_client::Record;
use klamm_model::Timestamp;
use serde::Deserialize;

use super::{Exception, Operation};
use crate::http::body::{self, Blob, List};
use crate::intake::NewRecord;
use crate::refusal::Refusal;

const RECORDS_MAX: usize = 500;
const KEY_CHARS_MAX: usize = 256;
/// The largest record, and the largest sum of a request's records.
const FIREHOSE_BYTES_MAX: (usize, usize) = (1_000 << 10, 4 << 20);
const KINESIS_BYTES_MAX: (usize, usize) = (10 << 20, 10 << 20);

/// The fields of all operations. Unknown ones are ignored, as by AWS, because newer SDKs add some.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Fields {
    delivery_stream_name: Option<String>,
    stream_name: Option<String>,
    #[serde(rename = "StreamARN")]
    stream_arn: Option<String>,
    dry_run: Option<bool>,
    records: Option<List<Entry, RECORDS_MAX>>,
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
    /// Each with its explicit hash key.
    records: Vec<(Record, Option<u128>)>,
}

impl Request {
    pub(super) fn parse(
        body: &[u8],
        operation: Operation,
        is_cbor: bool,
        timestamp: Timestamp,
    ) -> Result<Self, Exception> {
        let fields: Result<Fields, _> = if is_cbor {
            ciborium::from_reader(body)
                .map_err(|error| Refusal::malformed(format!("invalid CBOR: {error}")))
        } else {
            body::json(body)
        };
        let fields = fields.map_err(|refusal| Exception("SerializationException", refusal))?;
        let (stream, (record_max, sum_max)) = if operation.is_kinesis() {
            let of_arn = || Some(fields.stream_arn?.split_once(":stream/")?.1.to_owned());
            (fields.stream_name.or_else(of_arn), KINESIS_BYTES_MAX)
        } else {
            (fields.delivery_stream_name, FIREHOSE_BYTES_MAX)
        };
        let entries = if operation.is_batch {
            let records = fields
                .records
                .ok_or_else(|| invalid("Records is missing"))?;
            records.some("records").map_err(invalid)?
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
        let records = entries
            .into_iter()
            .map(|entry| entry.into_record(timestamp));
        Ok(Self {
            stream: stream.ok_or_else(|| invalid("the name of the stream is missing"))?,
            is_dry_run: fields.dry_run == Some(true),
            records: records.collect::<Result<_, _>>()?,
        })
    }

    /// The records for a topic with this number of partitions, which divide the hash keys evenly.
    pub(super) fn into_records(self, partitions: usize) -> Vec<NewRecord> {
        let partition = |hash: u128| (((hash >> 64) * partitions as u128) >> 64) as i32;
        let records = self.records.into_iter();
        records
            .map(|(record, hash)| NewRecord {
                partition: hash.map(partition),
                record,
            })
            .collect()
    }
}

impl Entry {
    fn into_record(self, timestamp: Timestamp) -> Result<(Record, Option<u128>), Exception> {
        let key = self.partition_key;
        if key
            .as_ref()
            .is_some_and(|key| !(1..=KEY_CHARS_MAX).contains(&key.chars().count()))
        {
            return Err(invalid("a PartitionKey must have 1 to 256 characters"));
        }
        let hash = self.explicit_hash_key.map(|text| text.parse()).transpose();
        let hash = hash.map_err(|_| invalid("an ExplicitHashKey must be a number below 2^128"))?;
        let record = Record {
            timestamp,
            key: key.map(Bytes::from),
            value: Some(self.data.0),
            headers: Vec::new(),
        };
        Ok((record, hash))
    }
}

fn invalid(problem: impl ToString) -> Exception {
    Exception("ValidationException", Refusal::malformed(problem))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(target: &str, body: &[u8], is_cbor: bool) -> Result<Request, Exception> {
        Request::parse(
            body,
            Operation::of(target.as_bytes()).unwrap(),
            is_cbor,
            Timestamp(1),
        )
    }

    #[test]
    fn cbor_has_data_as_bytes_and_maps_without_a_length() {
        let mut body = b"\xbf\x6aStreamName\x61s\x64Data\x59\x20\x00".to_vec();
        body.extend([7; 0x2000].iter().chain(b"\x6cPartitionKey\x61k\xff"));
        let request = parse("Kinesis_20131202.PutRecord", &body, true).unwrap();
        let record = &request.into_records(1)[0].record;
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
            let request = parse("Kinesis_20131202.PutRecord", body.as_bytes(), false).unwrap();
            assert_eq!(request.stream, "s");
            assert_eq!(request.into_records(4)[0].partition, Some(expected));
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
            let error = parse("Kinesis_20131202.PutRecords", body.as_bytes(), false).unwrap_err();
            assert_eq!(error.0, expected, "{body}");
        }
    }
}
