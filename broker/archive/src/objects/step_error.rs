//! Why a step of the archive worker fails.

use klamm_model::Offset;
use klamm_tiering::{ArchiveError, PublishError, RewriteError, SequenceError};

use super::copying::CopyError;
use crate::store::open_error::OpenError;

/// Why a step failed. Every failure is retried.
#[derive(Debug, thiserror::Error)]
pub(crate) enum StepError {
    #[error(transparent)]
    Rewrite(#[from] RewriteError),
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    #[error(transparent)]
    Location(#[from] OpenError),
    #[error(transparent)]
    Difference(#[from] Difference),
    #[error(transparent)]
    Copy(#[from] CopyError),
    #[error(transparent)]
    Publish(#[from] PublishError),
    #[error(transparent)]
    NotTheNext(#[from] SequenceError),
}

/// How the archive of a partition differs from what its group has agreed on.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Difference {
    #[error(
        "the archive lacks records from offset {0} on, so they stay on the disks: restore its newer \
         objects, or run `klamm recover --keep-disks` to archive them again"
    )]
    Older(Offset),
    #[error(
        "the archive lacks records from offset {from} on, and those before {to} are on no disk either: \
         restore its objects, or give them up with `klamm recover --keep-disks --accept-loss`"
    )]
    Lost { from: Offset, to: Offset },
    #[error(
        "the archive has records up to offset {0} that these disks never had, so the disks are a backup or \
         a copy: start with empty disks and run `klamm recover`, or give up these records with `klamm \
         recover --keep-disks --accept-loss`"
    )]
    Newer(Offset),
    #[error(
        "the archive still has objects of a cluster that was recovered from it: give them up by repeating `klamm \
         recover --keep-disks --accept-loss`"
    )]
    UnfinishedUndo,
}
