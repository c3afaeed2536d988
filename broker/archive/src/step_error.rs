//! Why a step of the archive worker fails.

use klamm_tiering::{ArchiveError, PublishError, SequenceError};

use super::copying::CopyError;
use crate::opening::OpenError;
use crate::reconciling::Difference;

/// Why a step failed. Every failure is retried.
#[derive(Debug, thiserror::Error)]
pub(super) enum StepError {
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
