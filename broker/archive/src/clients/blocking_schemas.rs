//! The schema registry for searches and erasures, which decode records on threads that may block.

use std::sync::Arc;

use klamm_data_plane::clock::Clock;
use klamm_search::{RegisteredSchema, SchemaId, Schemas};

use super::registry::Registry;

/// The schema registry of the tables, for decoding records.
pub struct RegistrySchemas {
    /// The client.
    pub registry: Arc<Registry>,
    /// Tells the age of its cached answers.
    pub clock: Clock,
}

impl Schemas for RegistrySchemas {
    fn schema(&self, subject: &str, id: SchemaId) -> Result<Option<Arc<RegisteredSchema>>, String> {
        let schema = self.registry.schema(subject, id, self.clock.now());
        schema.map_err(|error| error.to_string())
    }

    fn has_glue(&self) -> bool {
        self.registry.has_glue()
    }

    fn exists(&self) -> bool {
        self.registry.is_configured()
    }
}
