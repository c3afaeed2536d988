//! A store that changes an archive only while the archive's mark names this cluster.
//!
//! A cluster that was frozen or cut off does not know that another one has taken its archive over. So each write and
//! deletion needs a read of the mark that began at most [`CONFIRMATION_TIME`] before it. A new owner waits that long
//! before it changes anything else.
//!
//! A process can still freeze between that read and its write. But all writes are conditional, and the tag that they
//! expect is older than the read. So a late write can add an object, but cannot replace one of the new owner.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::archive_mark::{ArchiveMark, ArchiveMarkError, archive_mark};
use crate::body::ObjectBody;
use crate::object_store::{
    Completion, ListedObject, ObjectHead, ObjectKey, ObjectStore, ObjectTag, StoreError,
};

/// How long a read of the mark allows writes. So a busy broker needs about one more request a second.
pub const CONFIRMATION_TIME: Duration = Duration::from_secs(1);

/// See the [module](self).
#[derive(Debug)]
pub struct OwnedStore {
    store: Arc<dyn ObjectStore>,
    cluster_id: String,
    /// The start of the last read of the mark, if it named this cluster.
    confirmed_at: Mutex<Option<Instant>>,
}

impl OwnedStore {
    /// Lets this cluster write to `store`. Sends no request.
    pub fn new(store: Arc<dyn ObjectStore>, cluster_id: String) -> Self {
        Self {
            store,
            cluster_id,
            confirmed_at: Mutex::new(None),
        }
    }

    /// Reads the mark; `None` if there is none. The next writes rely on the result.
    ///
    /// # Errors
    /// The mark is invalid, or the store does not answer.
    pub async fn read_mark(&self) -> Result<Option<ArchiveMark>, ArchiveMarkError> {
        // The start counts: the response may be late.
        let started = Instant::now();
        let mark = archive_mark(&*self.store).await?;
        let is_own = mark
            .as_ref()
            .is_some_and(|mark| mark.cluster_id == self.cluster_id);
        *self.confirmed_at.lock() = is_own.then_some(started);
        Ok(mark)
    }

    async fn confirm(&self) -> Result<(), StoreError> {
        let confirmed_at = *self.confirmed_at.lock();
        if confirmed_at.is_some_and(|at| at.elapsed() < CONFIRMATION_TIME) {
            return Ok(());
        }
        let reason = match self.read_mark().await {
            Ok(Some(mark)) if mark.cluster_id == self.cluster_id => return Ok(()),
            Ok(Some(ArchiveMark { cluster_id, .. })) => {
                ArchiveMarkError::OtherCluster { cluster_id }.to_string()
            }
            // Not `NotFound`, which callers would take for a statement about their own object.
            Ok(None) => "the location has no klamm.json".to_owned(),
            Err(ArchiveMarkError::Store(error)) => return Err(error),
            Err(error) => error.to_string(),
        };
        Err(StoreError::Denied { reason })
    }

    /// Starts a request that changes the store, once the owner is confirmed.
    fn change<'a, T>(
        &'a self,
        start: impl FnOnce() -> Completion<'a, T> + Send + 'a,
    ) -> Completion<'a, T>
    where
        T: 'a,
    {
        Box::pin(async move {
            self.confirm().await?;
            start().await
        })
    }
}

impl ObjectStore for OwnedStore {
    fn put_if_absent<'a>(
        &'a self,
        key: &'a ObjectKey,
        body: Arc<dyn ObjectBody>,
    ) -> Completion<'a, ObjectTag> {
        self.change(move || self.store.put_if_absent(key, body))
    }

    fn put_in_parts<'a>(
        &'a self,
        key: &'a ObjectKey,
        body: Arc<dyn ObjectBody>,
    ) -> Completion<'a, ObjectTag> {
        self.change(move || self.store.put_in_parts(key, body))
    }

    fn put_if_match<'a>(
        &'a self,
        key: &'a ObjectKey,
        tag: &'a ObjectTag,
        body: Bytes,
    ) -> Completion<'a, ObjectTag> {
        self.change(move || self.store.put_if_match(key, tag, body))
    }

    #[expect(clippy::disallowed_methods, reason = "it passes a deletion on")]
    fn delete<'a>(&'a self, key: &'a ObjectKey) -> Completion<'a, ()> {
        self.change(move || self.store.delete(key))
    }

    fn abort_stale<'a>(&'a self, prefix: &'a str, older_than: Duration) -> Completion<'a, usize> {
        self.change(move || self.store.abort_stale(prefix, older_than))
    }

    fn requests_to_put(&self, size_bytes: u64) -> u64 {
        self.store.requests_to_put(size_bytes)
    }

    fn warnings(&self) -> Completion<'_, Vec<String>> {
        self.store.warnings()
    }

    fn keeps_versions(&self) -> Completion<'_, Option<bool>> {
        self.store.keeps_versions()
    }

    fn get_range<'a>(&'a self, key: &'a ObjectKey, range: Range<u64>) -> Completion<'a, Bytes> {
        self.store.get_range(key, range)
    }

    fn head<'a>(&'a self, key: &'a ObjectKey) -> Completion<'a, ObjectHead> {
        self.store.head(key)
    }

    fn list<'a>(
        &'a self,
        prefix: &'a str,
        after: Option<&'a ObjectKey>,
        count_max: usize,
    ) -> Completion<'a, Vec<ListedObject>> {
        self.store.list(prefix, after, count_max)
    }
}
