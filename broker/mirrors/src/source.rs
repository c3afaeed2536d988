//! Why a mirror has no client for its source, and the time limit of its requests.

use std::time::Duration;

use klamm_mirror::promotion::StepError;
use klamm_mirror_client::SourceError;

use super::MirrorError;

/// Why a mirror cannot send any request to its source. Only an operator can change that.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum NoSource {
    #[error("the mirror is paused")]
    Paused,
    #[error(
        "a recovery restores no passwords or keys: enter them again with `klamm mirror set --from-config`"
    )]
    LacksSecrets,
    #[error(
        "the login was stored with another klamm.cluster.secret: enter it again with `klamm mirror set --from-config`"
    )]
    OtherClusterSecret,
    #[error("passwords and keys are stored encrypted, so the brokers need klamm.cluster.secret")]
    NoClusterSecret,
    /// This version cannot read the stored definition, or cannot make a client from it.
    #[error("{0}")]
    Unusable(String),
}

impl From<NoSource> for MirrorError {
    fn from(error: NoSource) -> Self {
        Self::Conflict(error.to_string())
    }
}

impl From<NoSource> for StepError {
    fn from(error: NoSource) -> Self {
        Self::Retry(error.to_string())
    }
}

/// Why requests to the source have no result. `E` is the error of the requests themselves.
#[derive(Clone, Debug, thiserror::Error)]
pub(super) enum RequestError<E = SourceError> {
    #[error(transparent)]
    NoSource(#[from] NoSource),
    #[error("the source has not answered within {0:.0?}")]
    TimedOut(Duration),
    #[error(transparent)]
    Failed(E),
}

impl<E: std::error::Error> From<RequestError<E>> for MirrorError {
    fn from(error: RequestError<E>) -> Self {
        match error {
            RequestError::NoSource(error) => error.into(),
            RequestError::TimedOut(_) | RequestError::Failed(_) => Self::Source(error.to_string()),
        }
    }
}

/// Gives up on requests to the source after `limit`.
pub(super) async fn with_timeout<T, E>(
    limit: Duration,
    requests: impl Future<Output = Result<T, E>>,
) -> Result<T, RequestError<E>> {
    match tokio::time::timeout(limit, requests).await {
        Ok(answer) => answer.map_err(RequestError::Failed),
        Err(_) => Err(RequestError::TimedOut(limit)),
    }
}
