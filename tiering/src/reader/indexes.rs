//! Caches the indexes of objects in memory.

use std::sync::Arc;

use klamm_storage::GroupId;
use parking_lot::Mutex;
use tokio::runtime::Handle;

use crate::layout::{self, ObjectName};
use crate::lru::Lru;
use crate::object_store::{ObjectKey, ObjectStore};
use crate::partition_archive::{ArchiveError, index_of};
use crate::segment_index::SegmentIndex;
use crate::single_flight::SingleFlight;

type IndexCache = Lru<ObjectKey, Arc<SegmentIndex>>;

type IndexResult = Result<Arc<SegmentIndex>, ArchiveError>;

/// A cache of the indexes of objects.
#[derive(Debug)]
pub(super) struct Indexes {
    store: Arc<dyn ObjectStore>,
    runtime: Handle,
    cache: Arc<Mutex<IndexCache>>,
    flights: Arc<SingleFlight<ObjectKey, Arc<SegmentIndex>, ArchiveError>>,
}

impl Indexes {
    pub(super) fn new(store: Arc<dyn ObjectStore>, bytes_max: u64, runtime: Handle) -> Self {
        Self {
            store,
            runtime,
            cache: Arc::new(Mutex::new(Lru::new(bytes_max))),
            flights: Arc::new(SingleFlight::new()),
        }
    }

    /// The index of an object; `None` if the task that reads it was cancelled.
    pub(super) async fn get(&self, group: GroupId, name: ObjectName) -> Option<IndexResult> {
        let key = layout::index_key(group, &name);
        if let Some(index) = cached(&self.cache, &key) {
            return Some(Ok(index));
        }
        let store = self.store.clone();
        let lookup_cache = self.cache.clone();
        let lookup_key = key.clone();
        let work = || async move {
            // Another task may have fetched the index after we checked for it.
            match cached(&lookup_cache, &lookup_key) {
                Some(index) => Ok(index),
                None => index_of(&*store, group, &name).await.map(Arc::new),
            }
        };
        let cache = self.cache.clone();
        let key_in_cache = key.clone();
        let keep = move |index: Arc<SegmentIndex>, _guard| async move {
            let size = index.memory_bytes() as u64;
            cache.lock().insert(key_in_cache, index, size);
        };
        let flight = self.flights.join(&self.runtime, &key, work, keep);
        flight.outcome().await
    }
}

fn cached(cache: &Mutex<IndexCache>, key: &ObjectKey) -> Option<Arc<SegmentIndex>> {
    cache.lock().get(key).cloned()
}
