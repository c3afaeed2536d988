//! Recognizes the records of schema registries, of their serializers, and of Kafka Connect.
//!
//! A few bytes cannot prove a format, so findings present the results as signs.

use bytes::Bytes;
use klamm_model::RecordBatch;

use crate::following::INFLATED_BYTES_MAX;

/// The number of records of a batch that are examined.
const RECORDS_MAX: usize = 100;

/// A kind of records that points to a service beside the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Content {
    /// Keys or values that begin with a schema id in Confluent's wire format.
    ConfluentFormat,
    /// Keys or values that begin with a schema version of AWS Glue.
    GlueFormat,
    /// The schemas of Confluent's registry or of Karapace.
    RegistryState,
    /// The settings, offsets or status of connectors.
    ConnectState,
}

impl Content {
    /// The kinds of records in a batch; none if it cannot be decoded.
    pub fn recognize(batch: &RecordBatch) -> Vec<Self> {
        if batch.header().is_control() {
            return Vec::new();
        }
        let Ok(records) = batch.records(INFLATED_BYTES_MAX) else {
            return Vec::new();
        };
        let mut keys = Vec::new();
        let mut values = Vec::new();
        for record in records.take(RECORDS_MAX).flatten() {
            keys.extend(record.key);
            values.extend(record.value);
        }
        [
            common_content(&keys),
            common_content(&values).filter(|content| content.is_wire_format()),
        ]
        .into_iter()
        .flatten()
        .collect()
    }

    fn is_wire_format(self) -> bool {
        matches!(self, Self::ConfluentFormat | Self::GlueFormat)
    }
}

/// All fields have to agree, because a single binary one can match by chance.
fn common_content(fields: &[Bytes]) -> Option<Content> {
    // A 64-bit number, such as a timestamp, also begins with a zero byte.
    if fields.iter().all(|field| field.len() == size_of::<i64>()) {
        return None;
    }
    let first = content_of(fields.first()?)?;
    fields
        .iter()
        .all(|field| content_of(field) == Some(first))
        .then_some(first)
}

fn content_of(field: &[u8]) -> Option<Content> {
    const UUID_BYTES: usize = 16;
    const STATUS_KEYS: [&str; 3] = ["status-connector-", "status-task-", "status-topic-"];
    match field {
        // The magic byte, and a 32-bit id. Registries count from 1, and stay far below 2^24.
        [0, 0, 0, 0, 0, ..] => return None,
        [0, 0, _, _, _, _, ..] => return Some(Content::ConfluentFormat),
        // The version of the header, no compression or zlib, and the UUID of the schema version.
        [3, 0 | 5, rest @ ..] if rest.len() >= UUID_BYTES => return Some(Content::GlueFormat),
        _ => {}
    }
    let key = str::from_utf8(field).ok()?;
    if key.contains(r#""keytype""#) && key.contains(r#""magic""#) {
        return Some(Content::RegistryState);
    }
    let is_status = STATUS_KEYS.iter().any(|start| key.starts_with(start));
    // A source connector's name, and its partition: ["files",{"filename":"a"}]
    let is_offset = key.starts_with(r#"[""#) && key.contains(r#"",{"#) && key.ends_with("}]");
    (is_status || is_offset || key == "session-key").then_some(Content::ConnectState)
}

#[test]
fn formats_are_told_from_numbers_and_text() {
    #[track_caller]
    fn check(fields: &[&'static [u8]], expected: Option<Content>) {
        let fields: Vec<_> = fields.iter().copied().map(Bytes::from_static).collect();
        assert_eq!(common_content(&fields), expected);
    }
    check(&[b"\0\0\0\0\x07avro"], Some(Content::ConfluentFormat));
    check(&[b"\x03\x05sixteen-byte-id.z"], Some(Content::GlueFormat));
    check(
        &[br#"{"keytype":"NOOP","magic":0}"#],
        Some(Content::RegistryState),
    );
    check(
        &[br#"["files",{"filename":"a"}]"#],
        Some(Content::ConnectState),
    );
    check(&[b"status-task-files-0"], Some(Content::ConnectState));
    check(&[b"\0\0\0\0\x07avro", b"text"], None);
    check(&[b"\0\0\x01\x9b\x10\x20\x30\x40"], None);
    check(&[&[0; 100]], None);
    check(&[b"\x03\0short"], None);
    check(&[b""], None);
    check(&[], None);
}
