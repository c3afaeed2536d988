//! The only place that deletes objects.
//!
//! A deletion cannot be undone, so each caller has to name its reason, and the reason is logged with the key.
//! `clippy.toml` bans [`ObjectStore::delete`] everywhere else.

use crate::object_store::{ObjectKey, ObjectStore, StoreError};

/// Why an object may be deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeletionReason {
    /// Its records lie below the archive's start, which retention or DeleteRecords has moved.
    BelowStart,
    /// Other objects have everything of it that is still needed, and nothing refers to it.
    Replaced,
    /// It has, or describes, records that an operator has erased.
    Erased,
    /// The archive of its topic was switched off.
    SwitchedOff,
    /// Its topic was deleted, and the time for restoring it is over.
    TopicDeleted,
    /// It marks a topic as deleted that exists again.
    TopicRestored,
    /// Another run or cluster has written it, and an operator has accepted its loss.
    GivenUp,
    /// A `resync` has cut its records from the log, after it has saved those that the source lacks.
    Cut,
    /// It belongs to an attempt that was never finished, and is repeated.
    Unfinished,
    /// A copy of it is under `lost/`.
    Moved,
    /// It describes a table in a catalogue that no longer has that table.
    Unregistered,
    /// It was needed only for a moment: a token, a probe, or an object of the relay.
    Temporary,
}

/// Deletes an object. Succeeds if it does not exist.
///
/// # Errors
/// The store refuses, or does not answer. The object may be deleted then.
#[expect(
    clippy::disallowed_methods,
    reason = "the one place that deletes objects"
)]
pub async fn delete_object(
    store: &dyn ObjectStore,
    key: &ObjectKey,
    reason: DeletionReason,
) -> Result<(), StoreError> {
    tracing::debug!(%key, ?reason, "deleting an object");
    store.delete(key).await
}

/// Deletes objects one after the other, in this order.
///
/// # Errors
/// As for [`delete_object`]. The objects after the failed one stay.
pub async fn delete_objects(
    store: &dyn ObjectStore,
    keys: &[ObjectKey],
    reason: DeletionReason,
) -> Result<(), StoreError> {
    for key in keys {
        delete_object(store, key, reason).await?;
    }
    Ok(())
}
