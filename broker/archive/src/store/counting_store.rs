//! An object store that counts its requests, because requests cost money.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use klamm_data_plane::counters::store_requests::{Requests, Verb};
use klamm_tiering::{
    Completion, ListedObject, ObjectBody, ObjectHead, ObjectKey, ObjectStore, ObjectTag, StoreError,
};

/// A store that counts each request and passes it on.
#[derive(Debug)]
pub(crate) struct CountingStore {
    store: Arc<dyn ObjectStore>,
    requests: Arc<Requests>,
}

impl CountingStore {
    pub(crate) fn new(store: Arc<dyn ObjectStore>, requests: Arc<Requests>) -> Self {
        Self { store, requests }
    }

    fn count<'a, T: 'a>(
        &'a self,
        verb: Verb,
        path: &str,
        request: Completion<'a, T>,
    ) -> Completion<'a, T> {
        self.count_many(verb, path, 1, request)
    }

    fn count_many<'a, T: 'a>(
        &'a self,
        verb: Verb,
        path: &str,
        times: u64,
        request: Completion<'a, T>,
    ) -> Completion<'a, T> {
        self.requests.add(verb, path, times);
        Box::pin(async move {
            let answer = request.await;
            if let Err(StoreError::Unavailable { .. } | StoreError::Denied { .. }) = answer {
                self.requests.note_failed(verb);
            }
            answer
        })
    }
}

impl ObjectStore for CountingStore {
    fn put_if_absent<'a>(
        &'a self,
        key: &'a ObjectKey,
        body: Arc<dyn ObjectBody>,
    ) -> Completion<'a, ObjectTag> {
        let times = self.store.requests_to_put(body.size_bytes());
        let request = self.store.put_if_absent(key, body);
        self.count_many(Verb::Put, key.as_str(), times, request)
    }

    fn put_in_parts<'a>(
        &'a self,
        key: &'a ObjectKey,
        body: Arc<dyn ObjectBody>,
    ) -> Completion<'a, ObjectTag> {
        self.count(Verb::Put, key.as_str(), self.store.put_in_parts(key, body))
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

    fn put_if_match<'a>(
        &'a self,
        key: &'a ObjectKey,
        tag: &'a ObjectTag,
        body: Bytes,
    ) -> Completion<'a, ObjectTag> {
        self.count(
            Verb::Put,
            key.as_str(),
            self.store.put_if_match(key, tag, body),
        )
    }

    fn get_range<'a>(&'a self, key: &'a ObjectKey, range: Range<u64>) -> Completion<'a, Bytes> {
        self.count(Verb::Get, key.as_str(), self.store.get_range(key, range))
    }

    fn head<'a>(&'a self, key: &'a ObjectKey) -> Completion<'a, ObjectHead> {
        self.count(Verb::Get, key.as_str(), self.store.head(key))
    }

    fn list<'a>(
        &'a self,
        prefix: &'a str,
        after: Option<&'a ObjectKey>,
        count_max: usize,
    ) -> Completion<'a, Vec<ListedObject>> {
        self.count(
            Verb::List,
            prefix,
            self.store.list(prefix, after, count_max),
        )
    }

    #[expect(clippy::disallowed_methods, reason = "it passes a deletion on")]
    fn delete<'a>(&'a self, key: &'a ObjectKey) -> Completion<'a, ()> {
        self.count(Verb::Delete, key.as_str(), self.store.delete(key))
    }

    fn abort_stale<'a>(&'a self, prefix: &'a str, older_than: Duration) -> Completion<'a, usize> {
        self.count(
            Verb::List,
            prefix,
            self.store.abort_stale(prefix, older_than),
        )
    }
}
