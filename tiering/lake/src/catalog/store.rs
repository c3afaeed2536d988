//! The archive as a catalogue: one object names the current metadata, and is replaced by its ETag.
//!
//! Numbered files that are created only if absent would need one request less. But old ones are deleted,
//! and then a broker that was paused could create one again, and believe that it has committed.

use bytes::Bytes;
use klamm_tiering::StoreError;

use super::{CatalogEntry, Lookup, Pointer, SwapToken};
use crate::error::LakeError;
use crate::files::Files;
use crate::folder::METADATA_ENDING;

pub(super) async fn find(files: &Files, name: String) -> Result<Lookup<CatalogEntry>, LakeError> {
    let key = files.folder.hint_key();
    // Read the tag first: if the object changes after that, replacing it fails.
    let tag = match files.store.head(&key).await {
        Err(StoreError::NotFound(_)) => return Ok(Lookup::Nothing),
        head => head?.tag,
    };
    let version = String::from_utf8_lossy(&files.get(&key).await?).into_owned();
    let pointer = Pointer {
        name,
        location: format!(
            "{}/metadata/{version}{METADATA_ENDING}",
            files.folder.location()
        ),
        token: SwapToken::Store(tag),
    };
    Ok(Lookup::Own(CatalogEntry {
        pointer,
        metadata: None,
    }))
}

pub(super) async fn register(files: &Files, location: &str) -> Result<(), LakeError> {
    Ok(files.put(&files.folder.hint_key(), hint(location)).await?)
}

pub(super) async fn swap(files: &Files, from: &Pointer, location: &str) -> Result<bool, LakeError> {
    let SwapToken::Store(tag) = &from.token else {
        unreachable!("a table commits to the catalogue in which it was found");
    };
    match files
        .store
        .put_if_match(&files.folder.hint_key(), tag, hint(location))
        .await
    {
        Ok(_) => Ok(true),
        Err(StoreError::ConditionFailed(_)) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

/// The name of a metadata file without its ending.
fn hint(location: &str) -> Bytes {
    let name = location.rsplit('/').next().unwrap_or_default();
    name.trim_end_matches(METADATA_ENDING).to_owned().into()
}
