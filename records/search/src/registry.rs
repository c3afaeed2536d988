//! The schemas that one search has requested, and the limits on further requests.
//!
//! Any binary value that begins with the byte 0 or 1 seems to name a schema, usually a different
//! one for each record. So a search stops asking after a number of unknown ids. Likely and unlikely
//! ids are counted separately, so that such values rarely prevent the decoding of real ones.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use klamm_schema::{DecodedValue, Decoder, FramedValue, RegisteredSchema, SchemaId};

/// A schema registry.
pub trait Schemas: Send + Sync {
    /// The schema with this id in a record of a subject, such as `orders-value`; `None` if the
    /// registry has none. The call may block.
    ///
    /// # Errors
    /// The registry cannot be asked. The text is shown as the `problem` of records.
    fn schema(&self, subject: &str, id: SchemaId) -> Result<Option<Arc<RegisteredSchema>>, String>;

    /// Whether there is a registry. Without one, every request fails.
    fn exists(&self) -> bool {
        true
    }
}

/// Parsed schemas that a search keeps.
const DECODERS_MAX: usize = 256;
/// Requests that may fail. Each can take as long as the timeout.
const FAILURES_MAX: usize = 3;
/// Requests for likely ids that the registry does not know.
const LIKELY_MISSES_MAX: usize = 32;
/// Requests for other ids that the registry does not know.
const UNLIKELY_MISSES_MAX: usize = 4;
/// The largest likely id. Registries count from 1, or from 100,001 in Confluent Cloud.
const LIKELY_ID_MAX: i32 = 1 << 20;

/// One search's cache of schemas.
pub(crate) struct Registry {
    schemas: Arc<dyn Schemas>,
    subject: String,
    /// The schemas that exist, with the reason if one cannot be used.
    decoders: BTreeMap<SchemaId, Result<Decoder, String>>,
    /// The ids whose request failed, with the reason.
    failures: Vec<(SchemaId, String)>,
    likely_misses: Vec<SchemaId>,
    unlikely_misses: Vec<SchemaId>,
}

impl Registry {
    pub(crate) fn new(subject: String, schemas: Arc<dyn Schemas>) -> Self {
        Self {
            schemas,
            subject,
            decoders: BTreeMap::new(),
            failures: Vec::new(),
            likely_misses: Vec::new(),
            unlikely_misses: Vec::new(),
        }
    }

    /// Whether a request to a registry has failed.
    pub(crate) fn has_failed(&self) -> bool {
        !self.failures.is_empty() && self.schemas.exists()
    }

    pub(crate) fn decode(&mut self, value: FramedValue) -> Result<DecodedValue, String> {
        let id = value.id();
        if !self.decoders.contains_key(&id) {
            let schema = self.request(id, is_likely(&value))?;
            if self.decoders.len() >= DECODERS_MAX {
                // The lowest id is the oldest schema, and a search moves towards newer records.
                self.decoders.pop_first();
            }
            let decoder = Decoder::new(&schema).map_err(|error| error.to_string());
            self.decoders.insert(id, decoder);
        }
        match self.decoders.get(&id).expect("it was inserted") {
            Ok(decoder) => decoder.decode(value).map_err(|error| error.to_string()),
            Err(problem) => Err(problem.clone()),
        }
    }

    fn request(&mut self, id: SchemaId, is_likely: bool) -> Result<Arc<RegisteredSchema>, String> {
        let unknown = || format!("the registry has no schema {id}");
        let (misses, misses_max) = match is_likely {
            true => (&mut self.likely_misses, LIKELY_MISSES_MAX),
            false => (&mut self.unlikely_misses, UNLIKELY_MISSES_MAX),
        };
        if misses.contains(&id) {
            return Err(unknown());
        }
        // A failed id is not requested again. After `FAILURES_MAX` failures, no id is.
        let own_failure = self.failures.iter().find(|(failed, _)| *failed == id);
        if let Some((_, reason)) = own_failure.or(self.failures.get(FAILURES_MAX - 1)) {
            return Err(reason.clone());
        }
        if misses.len() >= misses_max {
            return Err(format!(
                "schema {id} was not requested, because too many ids were unknown"
            ));
        }
        match self.schemas.schema(&self.subject, id) {
            Ok(Some(schema)) => Ok(schema),
            Ok(None) => {
                misses.push(id);
                Err(unknown())
            }
            Err(reason) => {
                self.failures.push((id, reason.clone()));
                Err(reason)
            }
        }
    }
}

impl fmt::Debug for Registry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Registry").finish_non_exhaustive()
    }
}

fn is_likely(value: &FramedValue) -> bool {
    value.has_id_in_header() || matches!(value.id(), SchemaId::Number(..=LIKELY_ID_MAX))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample::{FAILING_IDS, ORDER, ORDER_ID, SampleSchemas, record};

    /// Decodes a value for each id, and returns the number of requests and of decoded values.
    fn run(ids: impl IntoIterator<Item = i32>) -> (usize, usize) {
        let schemas = Arc::new(SampleSchemas::default());
        let mut registry = Registry::new("t-value".to_owned(), schemas.clone());
        let decodes = |id: &i32| {
            let record = record("", [&[0][..], &id.to_be_bytes(), &ORDER[5..]].concat());
            registry
                .decode(FramedValue::of(&record).expect("it has an id"))
                .is_ok()
        };
        let decoded = ids.into_iter().filter(decodes).count();
        (schemas.requests(), decoded)
    }

    #[test]
    fn each_id_is_requested_once() {
        assert_eq!(run([ORDER_ID, 500, FAILING_IDS.start].repeat(10)), (3, 10));
    }

    #[test]
    fn binary_values_cause_few_requests() {
        assert_eq!(run(10_000..20_000), (LIKELY_MISSES_MAX, 0));
        let random = (1..10_000).map(|step| LIKELY_ID_MAX + step * 7_919);
        assert_eq!(run(random.chain([ORDER_ID])), (UNLIKELY_MISSES_MAX + 1, 1));
    }

    #[test]
    fn a_failing_registry_is_not_asked_again_and_again() {
        let ids = [ORDER_ID].into_iter().chain(FAILING_IDS).chain([ORDER_ID]);
        assert_eq!(run(ids), (1 + FAILURES_MAX, 2));
    }
}
