//! Records and a schema registry for tests.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use klamm_model::record_batch::{Header, Record};
use klamm_model::{Offset, Timestamp};

use crate::{Matcher, Presentation, Query, RegisteredSchema, SchemaId, Schemas};

/// An Avro value that stands for `{"id":4711,"city":"Bonn"}`.
pub(crate) const ORDER: &[u8] = b"\0\0\0\0\x01\xce\x49\x08Bonn";
pub(crate) const ORDER_ID: i32 = 1;
/// The ids for which requests fail.
pub(crate) const FAILING_IDS: Range<i32> = 100..200;

/// A registry that counts its requests.
#[derive(Default)]
pub(crate) struct SampleSchemas(AtomicUsize);

impl SampleSchemas {
    pub(crate) fn requests(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }
}

impl Schemas for SampleSchemas {
    fn schema(&self, _: &str, id: SchemaId) -> Result<Option<Arc<RegisteredSchema>>, String> {
        self.0.fetch_add(1, Ordering::Relaxed);
        let schema = match id {
            SchemaId::Number(ORDER_ID) => {
                r#"{"type": "record", "name": "Order", "fields": [
                    {"name": "id", "type": "long"}, {"name": "city", "type": "string"}]}"#
            }
            SchemaId::Number(2) => r#"syntax = "proto3"; message Order { int64 id = 1; }"#,
            SchemaId::Number(3) | SchemaId::Guid(_) => r#"{"type": "object"}"#,
            SchemaId::Number(4) => r#""string""#,
            SchemaId::Number(id) if FAILING_IDS.contains(&id) => return Err("no response".into()),
            SchemaId::Number(_) => return Ok(None),
            SchemaId::Glue(_) => return Err("access is denied".into()),
        };
        Ok(Some(Arc::new(RegisteredSchema {
            schema: schema.to_owned(),
            ..RegisteredSchema::default()
        })))
    }
}

/// A record at offset 9, written on 2025-11-25 at 10:00 UTC.
pub(crate) fn record(key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Record {
    Record {
        offset: Offset::new(9),
        timestamp: Timestamp(1_764_064_800_000),
        key: Some(key.as_ref().to_vec().into()),
        value: Some(value.as_ref().to_vec().into()),
        headers: Vec::new(),
    }
}

pub(crate) fn with_headers(record: Record, headers: &[(&str, Option<&str>)]) -> Record {
    let header = |(key, value): &(&str, Option<&str>)| Header {
        key: (*key).to_owned(),
        value: value.map(|value| value.to_owned().into()),
    };
    let headers = headers.iter().map(header).collect();
    Record { headers, ..record }
}

/// Whether the query matches the record in partition 3.
pub(crate) fn matches(query: Query, record: &Record) -> bool {
    let schemas = Arc::new(SampleSchemas::default());
    let mut matcher = Matcher::new("t", query, Presentation::default(), schemas);
    matcher.write_if_matches(3, record, false, &mut Vec::new())
}
