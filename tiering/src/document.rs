//! Reads the small objects in which the archive keeps its own state, such as the list of topics.
//!
//! A read has four outcomes, and each needs another reaction. A document that is damaged or cannot be read may
//! have had any content, so it must never count as absent.

use serde_json::Value;

use crate::object_store::{ObjectKey, ObjectStore, StoreError};

/// The result of reading a document. The type has no default, so that each caller decides what damage means.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub enum Document<T> {
    /// The document exists, and is valid.
    Found(T),
    /// The store says that the key does not exist.
    Absent,
    /// The key exists, but its content is not valid.
    Damaged,
}

/// Reads a document of at most `bytes_max` bytes. `parse` returns `None` for invalid content.
///
/// # Errors
/// The store does not answer or denies access, so it is unknown whether the document exists.
pub async fn read_document<T>(
    store: &dyn ObjectStore,
    key: &ObjectKey,
    bytes_max: u64,
    parse: impl FnOnce(&[u8]) -> Option<T>,
) -> Result<Document<T>, StoreError> {
    match store.get_range(key, 0..bytes_max).await {
        Ok(bytes) => Ok(parse(&bytes).map_or(Document::Damaged, Document::Found)),
        Err(StoreError::NotFound(_)) => Ok(Document::Absent),
        Err(error) => Err(error),
    }
}

/// Parses a JSON object, for [`read_document`].
pub fn json_object(bytes: &[u8]) -> Option<Value> {
    serde_json::from_slice(bytes).ok().filter(Value::is_object)
}
