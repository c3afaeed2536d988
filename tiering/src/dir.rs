//! An object store in a local directory, for brokers without a bucket.
//!
//! Keys are paths below the root, so an archive can be moved to a bucket by copying the directory,
//! and query engines can read it directly. A new object is written to a temporary file and synced.
//! Only then is it linked to its place (`link(2)` fails if the name exists) or renamed. Therefore
//! nobody sees an incomplete object, and acknowledged objects survive a power loss.
//!
//! Unlike in a bucket, a key cannot be a prefix directory of another one: `a` and `a/b` exclude
//! each other.
//!
//! The tag of an object is its modification time and size. When an object is replaced, a lock
//! shared by all processes ensures that the new modification time is later than the old one.

use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use crate::body::ObjectBody;
use crate::object_store::{
    Completion, ListedObject, ObjectHead, ObjectKey, ObjectStore, ObjectTag, StoreError,
};
use crate::tasks;

use listing::Listing;
use place::{StoreRoot, listed, unavailable};

mod listing;
mod place;

/// A directory as an object store.
#[derive(Clone, Debug)]
pub struct DirStore {
    place: Arc<StoreRoot>,
}

impl DirStore {
    /// Opens a store in this directory, which is created if it does not exist.
    ///
    /// # Errors
    /// The directory cannot be created.
    pub fn open(root: &Path) -> io::Result<Self> {
        Ok(Self {
            place: Arc::new(StoreRoot::open(root)?),
        })
    }

    /// Runs the work on a thread where waiting for the disk blocks nobody else.
    fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce(&StoreRoot) -> Result<T, StoreError> + Send + 'static,
    ) -> Completion<'static, T> {
        let place = self.place.clone();
        Box::pin(async move {
            let done = tasks::run_blocking(move || work(&place)).await;
            done.unwrap_or_else(|error| {
                let reason = error.to_string();
                Err(StoreError::Unavailable { reason })
            })
        })
    }
}

impl ObjectStore for DirStore {
    fn put_if_absent<'a>(
        &'a self,
        key: &'a ObjectKey,
        body: Arc<dyn ObjectBody>,
    ) -> Completion<'a, ObjectTag> {
        let key = key.clone();
        self.run(move |place| place.put_if_absent(&key, &*body))
    }

    fn put_if_match<'a>(
        &'a self,
        key: &'a ObjectKey,
        tag: &'a ObjectTag,
        body: Bytes,
    ) -> Completion<'a, ObjectTag> {
        let key = key.clone();
        let tag = tag.clone();
        self.run(move |place| place.put_if_match(&key, &tag, &body))
    }

    fn get_range<'a>(&'a self, key: &'a ObjectKey, range: Range<u64>) -> Completion<'a, Bytes> {
        let key = key.clone();
        self.run(move |place| place.get_range(&key, range))
    }

    fn head<'a>(&'a self, key: &'a ObjectKey) -> Completion<'a, ObjectHead> {
        let key = key.clone();
        self.run(move |place| place.head(&key))
    }

    fn list<'a>(
        &'a self,
        prefix: &'a str,
        after: Option<&'a ObjectKey>,
        count_max: usize,
    ) -> Completion<'a, Vec<ListedObject>> {
        let prefix = prefix.to_owned();
        let after = after.cloned();
        self.run(move |place| {
            let listing = Listing::new(&place.root, &prefix, after.as_ref(), count_max);
            let files = listing.files().map_err(|error| unavailable(&error))?;
            let objects = files
                .into_iter()
                .map(|(key, metadata)| listed(key, &metadata));
            Ok(objects.collect())
        })
    }

    fn delete<'a>(&'a self, key: &'a ObjectKey) -> Completion<'a, ()> {
        let key = key.clone();
        self.run(move |place| place.delete(&key))
    }

    /// Unfinished objects have no key yet, so the prefix is ignored.
    fn abort_stale<'a>(&'a self, _prefix: &'a str, older_than: Duration) -> Completion<'a, usize> {
        self.run(move |place| {
            let removed = place.remove_unfinished(older_than);
            removed.map_err(|error| unavailable(&error))
        })
    }
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "looks at the files of a store")]
mod tests {
    use super::*;
    use std::fs::File;
    use std::time::SystemTime;

    fn now<T>(completion: Completion<'_, T>) -> Result<T, StoreError> {
        let runtime = tokio::runtime::Builder::new_current_thread().build();
        runtime.unwrap().block_on(completion)
    }

    #[test]
    fn unfinished_objects_are_not_listed_and_are_removed_when_old() {
        let directory = tempfile::tempdir().unwrap();
        let store = DirStore::open(directory.path()).unwrap();
        let key = ObjectKey::new("whatever").unwrap();
        let half = Bytes::from_static(b"half of");
        let unfinished = store.place.write(&key, &half).unwrap();
        assert_eq!(now(store.list("", None, 10)), Ok(Vec::new()));
        let hour = Duration::from_secs(3600);
        assert_eq!(now(store.abort_stale("", hour)), Ok(0));
        assert!(unfinished.exists());
        assert_eq!(now(store.abort_stale("", Duration::ZERO)), Ok(1));
        assert!(!unfinished.exists());
    }

    #[test]
    fn stores_with_the_same_process_id_keep_their_unfinished_objects_apart() {
        let directory = tempfile::tempdir().unwrap();
        let key = ObjectKey::new("whatever").unwrap();
        let begin = || {
            let store = DirStore::open(directory.path()).unwrap();
            store
                .place
                .write(&key, &Bytes::from_static(b"half of"))
                .unwrap()
        };
        assert_ne!(begin(), begin());
    }

    #[test]
    fn keys_cannot_use_the_stores_own_directory() {
        let directory = tempfile::tempdir().unwrap();
        let store = DirStore::open(directory.path()).unwrap();
        let key = ObjectKey::new(".klamm/lock").unwrap();
        let refused = now(store.put_if_absent(&key, Arc::new(Bytes::new())));
        assert!(
            matches!(refused, Err(StoreError::Denied { .. })),
            "{refused:?}"
        );
    }

    #[test]
    fn a_replacement_has_another_tag_even_if_the_clock_stands_still() {
        let directory = tempfile::tempdir().unwrap();
        let store = DirStore::open(directory.path()).unwrap();
        let key = ObjectKey::new("head.json").unwrap();
        now(store.put_if_absent(&key, Arc::new(Bytes::from_static(b"1")))).unwrap();
        let file = File::options().write(true).open(store.place.path(&key));
        let year = Duration::from_secs(365 * 24 * 3600);
        let ahead = SystemTime::now() + year;
        file.unwrap().set_modified(ahead).unwrap();
        let before = now(store.head(&key)).unwrap().tag;
        let after = now(store.put_if_match(&key, &before, Bytes::from_static(b"2"))).unwrap();
        assert_ne!(before, after);
        let written = std::fs::metadata(store.place.path(&key)).unwrap();
        assert!(written.modified().unwrap() > ahead);
    }

    #[test]
    fn a_directory_that_may_not_be_written_refuses_with_a_reason() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let error = DirStore::open(&file.path().join("below")).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::NotADirectory);
    }
}
