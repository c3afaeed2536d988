//! Checks whether a store is reliable enough for an archive: it must respect the conditions of
//! writes, also for objects written in parts, and return sorted listings.

use std::sync::Arc;

use bytes::Bytes;

use crate::object_store::{ObjectKey, ObjectStore, ObjectTag, StoreError};

/// The keys of the test objects, in the order of a listing. They are never deleted: otherwise
/// another broker's second attempt could succeed, and the store would look unreliable.
const KEYS: [&str; 2] = ["klamm-probe", "klamm-probe-in-parts"];

const CONTENT: Bytes = Bytes::from_static(b"Klamm asks here whether conditions of writes hold.\n");

/// The reason why a store cannot hold an archive.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProbeError {
    /// The store ignores the conditions of writes.
    #[error(
        "the store ignores the conditions of writes, so brokers could overwrite each other's objects"
    )]
    Overwrites,
    /// The store respects the conditions of writes, except when completing a multipart upload.
    #[error(
        "the store ignores the conditions of multipart uploads, so brokers could overwrite each other's objects"
    )]
    OverwritesByParts,
    /// Small objects can be written, but multipart uploads fail.
    #[error(
        "small objects can be written, but multipart uploads fail; a store that does not support checksums of whole \
         objects (CRC-64/NVME) needs another klamm.archive.s3.checksum: {0}"
    )]
    Parts(StoreError),
    /// Listings are incomplete or unsorted, or cannot start after a given key.
    #[error(
        "the store does not list all objects in the order of their keys; S3's directory buckets do not do that, but its general \
         purpose buckets do"
    )]
    Listings,
    /// The check itself failed.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// Tries to create two small objects twice, one of them as a multipart upload, tries to replace one
/// with a wrong tag, and lists them.
///
/// Brokers may run this concurrently. It also shows whether objects can be written at all.
///
/// # Errors
/// The reason why the store is not reliable enough, or its error.
pub async fn probe(store: &dyn ObjectStore) -> Result<(), ProbeError> {
    let [small, in_parts] = KEYS.map(|key| ObjectKey::new(key).expect("these are valid keys"));
    let create = || store.put_if_absent(&small, Arc::new(CONTENT));
    is_refused(create().await)?;
    let created_twice = !is_refused(create().await)?;
    let other = ObjectTag("\"00000000000000000000000000000000\"".to_owned());
    let replaced = !is_refused(store.put_if_match(&small, &other, CONTENT).await)?;
    if created_twice || replaced {
        return Err(ProbeError::Overwrites);
    }
    let create = || store.put_in_parts(&in_parts, Arc::new(CONTENT));
    is_refused(create().await).map_err(ProbeError::Parts)?;
    if !is_refused(create().await).map_err(ProbeError::Parts)? {
        return Err(ProbeError::OverwritesByParts);
    }
    let all = listed(store, None).await?;
    let rest = listed(store, Some(&small)).await?;
    match all == [small, in_parts.clone()] && rest == [in_parts] {
        true => Ok(()),
        false => Err(ProbeError::Listings),
    }
}

async fn listed(
    store: &dyn ObjectStore,
    after: Option<&ObjectKey>,
) -> Result<Vec<ObjectKey>, StoreError> {
    let listed = store.list(KEYS[0], after, KEYS.len()).await?;
    Ok(listed.into_iter().map(|object| object.key).collect())
}

fn is_refused(written: Result<ObjectTag, StoreError>) -> Result<bool, StoreError> {
    match written {
        Ok(_) => Ok(false),
        Err(StoreError::ConditionFailed(_)) => Ok(true),
        Err(error) => Err(error),
    }
}
