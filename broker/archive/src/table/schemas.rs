//! Fetches the schemas that the conversion of records needs, between steps of blocking work. No thread
//! waits for the registry, and a simulation can run each step inline.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;

use klamm_table::{RegisteredSchema, SchemaWanted};

use crate::clients::registry::RegistryError;
use crate::state::Archiver;

/// A schema; `None` if the registry has none with that id.
type SchemaLookupResult = Option<Arc<RegisteredSchema>>;

/// Looks up a schema for blocking work.
pub(super) type Lookup<'a> = &'a dyn Fn(SchemaWanted) -> Result<SchemaLookupResult, Infallible>;

/// Asks the registry, on the archive's thread.
pub(super) async fn fetch(
    archiver: &Archiver,
    topic: &str,
    wanted: SchemaWanted,
) -> Result<SchemaLookupResult, RegistryError> {
    let registry = archiver.registry.clone();
    let subject = wanted.subject(topic);
    let now = archiver.shard.clock.now();
    let fetching = async move { registry.schema_for_rows(&subject, wanted.id(), now).await };
    archiver.run(fetching).await
}

/// Runs `work` on a blocking thread, and again until it looks up no schema that was not fetched yet. Only the
/// last result counts, so `work` must have no effects. It usually runs twice.
pub(super) async fn convert<T: Send + 'static>(
    archiver: &Archiver,
    topic: &str,
    work: impl Fn(Lookup<'_>) -> T + Send + Sync + 'static,
) -> Result<T, RegistryError> {
    let work = Arc::new(work);
    let mut fetched: BTreeMap<SchemaWanted, SchemaLookupResult> = BTreeMap::new();
    loop {
        let work = work.clone();
        let known = fetched.clone();
        let attempt = move || {
            let missing = RefCell::new(BTreeSet::new());
            let result = work(&|wanted| {
                let found = known.get(&wanted).cloned();
                missing
                    .borrow_mut()
                    .extend(found.is_none().then_some(wanted));
                Ok(found.flatten())
            });
            (result, missing.into_inner())
        };
        let (result, missing) = archiver.blocking_threads().run(attempt).await;
        if missing.is_empty() {
            return Ok(result);
        }
        drop(result);
        for wanted in missing {
            fetched.insert(wanted, fetch(archiver, topic, wanted).await?);
        }
    }
}
