//! Decodes every record of a topic as a search would, for clients that read the records themselves.

use std::sync::Arc;

use klamm_model::record_batch::Record;

use crate::decoding::{DecodeOutcome, Decoders};
use crate::keys::{DecodedKey, KeyDecoder};
use crate::matcher::{Details, line};
use crate::registry::Schemas;

/// Decodes the keys and values of one topic. It keeps the schemas that it has requested.
#[derive(Debug)]
pub struct RecordDecoder {
    topic: String,
    values: Decoders,
    keys: KeyDecoder,
}

/// A record, with its key and value as JSON where that is possible.
#[derive(Debug)]
pub struct DecodedRecord<'a> {
    topic: &'a str,
    record: &'a Record,
    value: DecodeOutcome,
    key: DecodedKey,
}

impl RecordDecoder {
    /// A decoder for the records of `topic`.
    pub fn new(topic: &str, schemas: Arc<dyn Schemas>) -> Self {
        Self {
            topic: topic.to_owned(),
            keys: KeyDecoder::new(topic, schemas.clone()),
            values: Decoders::new(topic, schemas),
        }
    }

    /// Decodes a record. Blocks while a schema is requested.
    ///
    /// # Errors
    /// A registry could not be asked, so the record itself may be valid.
    pub fn decode<'a>(&'a mut self, record: &'a Record) -> Result<DecodedRecord<'a>, String> {
        let value = self.values.decode(record);
        let key = self.keys.decode(record);
        let value_failure = || self.values.registry()?.failure(value.schema?);
        // A 64-bit number can look like an id, and is decoded if there is no registry.
        let key_failure = || {
            self.keys
                .registry()?
                .failure(key.schema.filter(|_| key.has_failed)?)
        };
        if let Some(reason) = value_failure().or_else(key_failure) {
            return Err(reason.to_owned());
        }
        Ok(DecodedRecord {
            topic: &self.topic,
            record,
            value,
            key,
        })
    }
}

impl DecodedRecord<'_> {
    /// The key as JSON, or else its own bytes.
    pub fn key(&self) -> Option<&[u8]> {
        self.key
            .json
            .as_deref()
            .map(str::as_bytes)
            .or(self.record.key.as_deref())
    }

    /// The value as JSON, or else its own bytes.
    pub fn value(&self) -> Option<&[u8]> {
        self.value
            .json()
            .map(str::as_bytes)
            .or(self.record.value.as_deref())
    }

    /// Why a value that names a schema was not decoded.
    pub fn problem(&self) -> Option<&str> {
        Some(self.value.result.as_ref()?.as_ref().err()?)
    }

    /// The record as a line of JSON, with the fields in which a search describes keys and values.
    pub fn json_line(&self, partition: i32) -> Vec<u8> {
        let line = line(self.topic, partition, self.record);
        let details = Details::new(&self.value, self.key.json.as_deref(), line.value);
        let mut out = Vec::new();
        line.write_with(&mut out, |object| details.write(object));
        out
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample::{FAILING_IDS, ORDER, SampleSchemas, record};
    use crate::{RegisteredSchema, SchemaId};

    /// An integer whose bytes also begin like a record with an id for which requests fail.
    const AMBIGUOUS_KEY: i64 = (FAILING_IDS.start as i64) << 24;

    #[test]
    fn only_a_failing_registry_is_an_error() {
        let mut decoder = RecordDecoder::new("t", Arc::new(SampleSchemas::default()));
        let mut has_problem = |key: &[u8], value: &[u8]| {
            decoder
                .decode(&record(key, value))
                .map(|decoded| decoded.problem().is_some())
        };
        let failing = [&[0][..], &FAILING_IDS.start.to_be_bytes()].concat();
        assert!(has_problem(b"k", &failing).is_err());
        assert!(has_problem(&failing, ORDER).is_err());
        assert!(has_problem(&AMBIGUOUS_KEY.to_be_bytes(), ORDER).is_err());
        assert_eq!(has_problem(b"k", &ORDER[..6]), Ok(true));
    }

    #[test]
    fn a_key_of_eight_bytes_is_an_integer_if_there_is_no_registry() {
        struct NoRegistry;
        impl Schemas for NoRegistry {
            fn schema(
                &self,
                _: &str,
                _: SchemaId,
            ) -> Result<Option<Arc<RegisteredSchema>>, String> {
                Err("there is no registry".to_owned())
            }

            fn exists(&self) -> bool {
                false
            }
        }
        let mut decoder = RecordDecoder::new("t", Arc::new(NoRegistry));
        let record = record(AMBIGUOUS_KEY.to_be_bytes(), "v");
        let decoded = decoder.decode(&record).unwrap();
        assert_eq!(decoded.key(), Some(AMBIGUOUS_KEY.to_string().as_bytes()));
    }
}
