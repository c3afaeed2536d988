//! The interface to object storage: few operations, all of them safe to repeat.
//!
//! Writes are conditional, so that two brokers that both believe to be the leader cannot overwrite
//! each other's objects, and so that a write can be repeated if its response was lost.

use std::fmt;
use std::ops::Range;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use crate::body::ObjectBody;
use crate::checksum::Crc64Nvme;

/// The future result of an operation.
pub type Completion<'a, T> = Pin<Box<dyn Future<Output = Result<T, StoreError>> + Send + 'a>>;

/// The key of an object: parts separated by `/`, with at most [`ObjectKey::BYTES_MAX`] bytes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ObjectKey(String);

/// The text is not a valid key: it is empty or too long, or has a part that is empty or refers to a
/// directory (`.`, `..`).
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not an object key key={0:?}")]
pub struct InvalidObjectKey(pub String);

/// Identifies the content of an object. A different content has a different tag (S3's ETag).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ObjectTag(pub String);

/// An object in a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedObject {
    /// The key of the object.
    pub key: ObjectKey,
    /// The size in bytes.
    pub size_bytes: u64,
    /// The tag of the content.
    pub tag: ObjectTag,
}

/// The properties of an object that are available without reading it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectHead {
    /// The size in bytes.
    pub size_bytes: u64,
    /// The tag of the content.
    pub tag: ObjectTag,
    /// The checksum of the content; `None` if the store does not know it.
    pub checksum: Option<Crc64Nvme>,
}

/// The reason why an operation failed. Each variant requires a different reaction.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StoreError {
    /// The object does not exist.
    #[error("no such object key={0}")]
    NotFound(ObjectKey),
    /// The condition of a write is not met, because the object exists or has changed. Read it
    /// before deciding what to do.
    #[error("the object exists already, or has changed key={0}")]
    ConditionFailed(ObjectKey),
    /// The credentials, the permissions or the bucket name are wrong. An operator must fix it.
    #[error("access is denied: {reason}")]
    Denied {
        /// The store's explanation, with the object.
        reason: String,
    },
    /// The content to be written cannot be read. This is not the store's fault.
    #[error("the content of the object cannot be read: {reason}")]
    Unreadable {
        /// The error of the disk.
        reason: String,
    },
    /// The store does not answer or is busy. Retry later; the operation may have taken effect.
    #[error("the store is not available: {reason}")]
    Unavailable {
        /// The available details.
        reason: String,
    },
}

/// A store for objects. Operations may run concurrently.
pub trait ObjectStore: fmt::Debug + Send + Sync {
    /// Creates the object; [`StoreError::ConditionFailed`] if the key exists.
    ///
    /// The existing object may be the same one, written by an attempt whose response was lost; use
    /// [`holds`](crate::holds) to find out. Only a few pieces of a large body are in memory at the
    /// same time.
    fn put_if_absent<'a>(
        &'a self,
        key: &'a ObjectKey,
        body: Arc<dyn ObjectBody>,
    ) -> Completion<'a, ObjectTag>;

    /// Like [`put_if_absent`](Self::put_if_absent), but always uses the method for large objects.
    fn put_in_parts<'a>(
        &'a self,
        key: &'a ObjectKey,
        body: Arc<dyn ObjectBody>,
    ) -> Completion<'a, ObjectTag> {
        self.put_if_absent(key, body)
    }

    /// Number of requests billed as writes that it takes to create an object of this size.
    fn requests_to_put(&self, _size_bytes: u64) -> u64 {
        1
    }

    /// Warnings for the operator about a store that is usable, as complete sentences.
    fn warnings(&self) -> Completion<'_, Vec<String>> {
        Box::pin(async { Ok(Vec::new()) })
    }

    /// Whether the store keeps earlier versions of objects that are replaced or deleted; `None` if it does
    /// not tell.
    fn keeps_versions(&self) -> Completion<'_, Option<bool>> {
        Box::pin(async { Ok(Some(false)) })
    }

    /// Replaces the object if its tag is still `tag`; otherwise [`StoreError::ConditionFailed`].
    /// The body is sent in one request.
    ///
    /// As above, the existing content may be the same one, if the response to an earlier attempt
    /// was lost.
    fn put_if_match<'a>(
        &'a self,
        key: &'a ObjectKey,
        tag: &'a ObjectTag,
        body: Bytes,
    ) -> Completion<'a, ObjectTag>;

    /// Reads the bytes in `range`; fewer if the object ends earlier.
    fn get_range<'a>(&'a self, key: &'a ObjectKey, range: Range<u64>) -> Completion<'a, Bytes>;

    /// The properties of the object. A directory must read the object for its checksum; a bucket
    /// does not.
    fn head<'a>(&'a self, key: &'a ObjectKey) -> Completion<'a, ObjectHead>;

    /// Up to `count_max` objects whose keys start with `prefix` and sort after `after`, in order. Fewer
    /// only if there are no more.
    fn list<'a>(
        &'a self,
        prefix: &'a str,
        after: Option<&'a ObjectKey>,
        count_max: usize,
    ) -> Completion<'a, Vec<ListedObject>>;

    /// Deletes the object. Succeeds if it does not exist. Call it through [`delete_object`](crate::delete_object).
    fn delete<'a>(&'a self, key: &'a ObjectKey) -> Completion<'a, ()>;

    /// Aborts uploads under `prefix` that started at least `older_than` ago and were never
    /// finished. Returns their number.
    fn abort_stale<'a>(&'a self, prefix: &'a str, older_than: Duration) -> Completion<'a, usize>;
}

impl ObjectKey {
    /// The maximum length of a key in bytes (S3's limit).
    pub const BYTES_MAX: usize = 1024;

    /// Checks and creates a key.
    pub fn new(key: &str) -> Result<Self, InvalidObjectKey> {
        let is_invalid_part = |part: &str| ["", ".", ".."].contains(&part);
        if key.len() > Self::BYTES_MAX || key.split('/').any(is_invalid_part) {
            return Err(InvalidObjectKey(key.to_owned()));
        }
        Ok(Self(key.to_owned()))
    }

    /// The key as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for ObjectKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_have_a_maximum_length_and_no_empty_parts() {
        for good in ["a", "a/b.log", &"k".repeat(1024)] {
            assert!(ObjectKey::new(good).is_ok(), "{good}");
        }
        for bad in ["", "/a", "a/", "a//b", "a/./b", "..", &"k".repeat(1025)] {
            assert!(ObjectKey::new(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn stores_can_be_used_as_trait_objects() {
        fn takes(_: Option<&dyn ObjectStore>) {}
        takes(None);
    }
}
