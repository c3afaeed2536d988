//! Decodes keys for the column `kafka_key_json`. A key either names a schema in the registry, or is JSON.

use std::collections::BTreeMap;

use bytes::Bytes;
use klamm_decoding::{Decoder, FramedValue, NotDecoded, RegisteredSchema, SchemaId, canonical_key};
use klamm_model::record_batch::Record;

#[derive(Default)]
pub(super) struct KeyDecoder {
    decoders: BTreeMap<SchemaId, Result<Decoder, NotDecoded>>,
}

impl KeyDecoder {
    /// The id of a key's schema, if that schema is not known yet.
    pub(super) fn wanted(&self, record: &Record) -> Option<SchemaId> {
        let id = FramedValue::of_key(record)?.id();
        (!self.decoders.contains_key(&id)).then_some(id)
    }

    pub(super) fn learn(&mut self, id: SchemaId, schema: Option<&RegisteredSchema>) {
        let decoder = schema
            .ok_or(NotDecoded::of_unknown(id))
            .and_then(Decoder::new);
        self.decoders.insert(id, decoder);
    }

    /// `None` if the record has no key.
    pub(super) fn decode(&self, record: &Record) -> Result<Option<Bytes>, NotDecoded> {
        let Some(key) = &record.key else {
            return Ok(None);
        };
        let text = match FramedValue::of_key(record) {
            Some(framed) => {
                let decoder = self
                    .decoders
                    .get(&framed.id())
                    .expect("a schema is learned before its keys are decoded");
                canonical_key(
                    decoder
                        .as_ref()
                        .map_err(Clone::clone)?
                        .decode(framed)?
                        .json
                        .as_bytes(),
                )?
            }
            None => canonical_key(key)?,
        };
        Ok(text.map(Bytes::from))
    }
}
