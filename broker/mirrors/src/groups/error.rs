//! Why the offsets or the home of a group cannot be changed.

use klamm_coordinator::GroupError;
use klamm_metadata::MirrorPhase;

use crate::reports::AskError;
use crate::source::RequestError;

/// A later attempt may succeed, because all changes of a group can be repeated.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HandoverError {
    #[error(transparent)]
    Coordinator(#[from] GroupError),
    #[error(transparent)]
    Broker(#[from] AskError),
    #[error(transparent)]
    Source(#[from] RequestError),
    #[error("{0} has no coordinator at the moment")]
    NoCoordinator(String),
    #[error("{group} cannot move yet: {error}")]
    NotTaken { group: String, error: AskError },
    /// The [reason](klamm_mirror::handover::Handover::waits_for) why the group has to stay at the source.
    #[error("{0}")]
    Postponed(String),
    #[error("{group} cannot change its type: {error}")]
    OtherType { group: String, error: GroupError },
    #[error("the offsets of {0} lack their metadata: raise offset.metadata.max.bytes")]
    MetadataTooLarge(String),
    #[error("the offsets of {group} cannot be committed: {error}")]
    NotCommitted { group: String, error: GroupError },
    #[error("the topic is not in the phase {0:?}")]
    OtherPhase(MirrorPhase),
}
