//! Converts keys to JSON if they have a schema. Others are no problem, since most keys have none.

use std::sync::Arc;

use klamm_coordinator::OFFSETS_TOPIC;
use klamm_model::record_batch::{Header, Record};
use klamm_schema::FramedValue;

use crate::decoding::has_possible_id;
use crate::registry::{Registry, Schemas};

/// The headers in which producers may put the ids of schemas.
const KEY_HEADER: &str = "__key_schema_id";
const VALUE_HEADER: &str = "__value_schema_id";

/// Decodes the keys of one topic. They have their own limits on requests, so that binary keys
/// cannot prevent the decoding of values. `None` if the keys have a format of their own.
#[derive(Debug)]
pub(crate) struct KeyDecoder(Option<Registry>);

impl KeyDecoder {
    pub(crate) fn new(topic: &str, schemas: Arc<dyn Schemas>) -> Self {
        Self((topic != OFFSETS_TOPIC).then(|| Registry::new(format!("{topic}-key"), schemas)))
    }

    /// The key as JSON text.
    pub(crate) fn decode(&mut self, record: &Record) -> Option<String> {
        let key = record.key.as_ref()?;
        let header = record.headers.iter().rfind(|one| one.key == KEY_HEADER);
        if header.is_none() && !matches!(key.first(), Some(0 | 1)) {
            return None;
        }
        // Keys name their schema as values do.
        let header = header.map(|header| Header {
            key: VALUE_HEADER.to_owned(),
            value: header.value.clone(),
        });
        let framed = FramedValue::of(&Record {
            key: None,
            value: Some(key.clone()),
            headers: Vec::from_iter(header),
            ..*record
        });
        let decoded = self.0.as_mut()?.decode(framed.filter(has_possible_id)?);
        Some(decoded.ok()?.json)
    }
}
