//! Tells the failures that end a verification from the damage that it reports.

use klamm_tiering::{ArchiveReadError, ObjectStore, StoreError};

use crate::objects::reading::{self, ReadError};
use crate::table::TableError;

/// Why a verification ended early.
#[derive(Debug, thiserror::Error)]
pub(super) enum VerificationError {
    #[error("the archive is unavailable at the moment")]
    NoArchive,
    /// An empty result would look like success.
    #[error("the topic {0} is not archived: see its setting remote.storage.enable")]
    NotArchived(String),
    #[error(
        "the archive kept changing, and each pass has found another problem: run the command again last={0:?}"
    )]
    KeepsChanging(String),
    #[error(
        "the table has not caught up with {0} yet: see `klamm archive status`, and run the command again"
    )]
    TableBehind(String),
    #[error("the leader of {0} has changed, or cannot reach its followers: run the command again")]
    NotLeader(String),
    #[error(
        "{0} has been deleted, or its leader cannot reach the other brokers: see `klamm cluster status`, and run the command again"
    )]
    MayBeDeleted(String),
    #[error(transparent)]
    Records(#[from] ArchiveReadError),
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Table(#[from] TableError),
}

/// Describes an object to which access is denied, for the report. If the store denies everything,
/// or does not answer, the verification ends with its error.
pub(super) async fn describe_denial(
    store: &dyn ObjectStore,
    error: VerificationError,
) -> Result<String, VerificationError> {
    let is_denied = matches!(
        error,
        VerificationError::Records(ArchiveReadError::Denied { .. })
            | VerificationError::Store(StoreError::Denied { .. })
    );
    match is_denied && reading::allows_reading(store).await {
        true => Ok(error.to_string()),
        false => Err(error),
    }
}
