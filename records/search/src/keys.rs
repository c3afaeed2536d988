//! Converts keys to JSON if they have a schema or are integers. Other keys are not reported as a problem,
//! since most keys are text.

use std::sync::Arc;

use klamm_coordinator::OFFSETS_TOPIC;
use klamm_model::record_batch::{Header, Record};
use klamm_schema::{FramedValue, SchemaId};

use crate::decoding::{has_possible_id, is_unprintable};
use crate::registry::{Registry, Schemas};

/// Decodes the keys of one topic. They have their own limits on requests, so that binary keys
/// cannot prevent the decoding of values. `None` if the keys have a format of their own.
#[derive(Debug)]
pub(crate) struct KeyDecoder(Option<Registry>);

/// The result of decoding a key.
#[derive(Debug, Default)]
pub(crate) struct DecodedKey {
    /// The key as JSON text.
    pub(crate) json: Option<String>,
    /// Whether the key names a schema, but could not be decoded in any way.
    pub(crate) has_failed: bool,
    /// The schema that the key names.
    pub(crate) schema: Option<SchemaId>,
}

impl KeyDecoder {
    pub(crate) fn new(topic: &str, schemas: Arc<dyn Schemas>) -> Self {
        Self((topic != OFFSETS_TOPIC).then(|| Registry::new(format!("{topic}-key"), schemas)))
    }

    pub(crate) fn registry(&self) -> Option<&Registry> {
        self.0.as_ref()
    }

    pub(crate) fn decode(&mut self, record: &Record) -> DecodedKey {
        let (Some(registry), Some(key)) = (&mut self.0, &record.key) else {
            return DecodedKey::default();
        };
        let framed = Self::frame(record).filter(|framed| !registry.lacks_glue_for(framed));
        let schema = framed.as_ref().map(FramedValue::id);
        // The 64-bit integers from 2^24 begin like records with an id.
        let json = match (framed, integer(key)) {
            (None, number) => number.map(|number| number.to_string()),
            (Some(framed), Some(number)) if !framed.has_id_in_header() => {
                decode_or_number(registry, framed, number)
            }
            (Some(framed), _) => registry.decode(framed).ok().map(|decoded| decoded.json),
        };
        DecodedKey {
            has_failed: schema.is_some() && json.is_none(),
            schema,
            json,
        }
    }

    fn frame(record: &Record) -> Option<FramedValue> {
        let key = record.key.as_ref()?;
        let header = record
            .headers
            .iter()
            .rfind(|header| header.key == SchemaId::KEY_HEADER);
        if header.is_none() && !matches!(key.first(), Some(0 | 1 | 3)) {
            return None;
        }
        // Keys name their schema as values do.
        let header = header.map(|header| Header {
            key: SchemaId::VALUE_HEADER.to_owned(),
            value: header.value.clone(),
        });
        let framed = FramedValue::of(&Record {
            key: None,
            value: Some(key.clone()),
            headers: Vec::from_iter(header),
            ..*record
        });
        framed.filter(has_possible_id)
    }
}

/// Chooses between the two readings of a key; `None` if either could be wrong.
fn decode_or_number(registry: &mut Registry, framed: FramedValue, number: i64) -> Option<String> {
    let id = framed.id();
    // Widely spread integers would need a request each.
    if registry.is_probably_unknown(id) {
        return Some(number.to_string());
    }
    match registry.decode(framed) {
        // Some integers fit a schema by chance. But the topic may also be a renamed copy.
        Ok(_) if registry.is_unrelated(id) => None,
        Ok(decoded) => Some(decoded.json),
        Err(_) if registry.has_failed() && registry.failure(id).is_some() => None,
        Err(_) => Some(number.to_string()),
    }
}

/// Reads a key as Kafka's `IntegerSerializer` and `LongSerializer` write it, unless it is text.
fn integer(key: &[u8]) -> Option<i64> {
    let number = match key.len() {
        4 => i32::from_be_bytes(*key.first_chunk()?).into(),
        8 => i64::from_be_bytes(*key.first_chunk()?),
        _ => return None,
    };
    let is_text = std::str::from_utf8(key).is_ok() && !key.iter().copied().any(is_unprintable);
    (!is_text).then_some(number)
}
