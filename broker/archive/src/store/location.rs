//! Checks that the location in a broker's settings is the cluster's own archive.
//!
//! Replicas delete what their group regards as archived. So an object that was written to another place,
//! such as the empty directory under a missing mount, is as good as lost. There are three checks:
//!
//! 1. The location has the cluster's mark. Only the controller creates one, and only once.
//! 2. The mark is not of a later generation than the metadata knows, nor of a recovery that was never finished.
//! 3. Another broker finds a token that this one has put there.
//!
//! The first two are repeated before and after each write (`confirm_location`). Only then does the group agree on
//! the write.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::LocalBoxFuture;
use klamm_data_plane::entropy;
use klamm_data_plane::peer::{Answer, Request};
use klamm_data_plane::shard::Shard;
use klamm_model::TopicId;
use klamm_protocol::ErrorCode;
use klamm_tiering::{
    ArchiveMark, ArchiveMarkError, DeletionReason, ObjectStore, StoreError, archive_mark,
    delete_object, layout,
};
use tokio::task::JoinSet;

use super::connecting::connect;
use super::open_error::OpenError;
pub use super::open_error::WrongLocation;
use crate::state::Archiver;

/// How long another broker may take to look for a token.
const TOKEN_TIMEOUT: Duration = Duration::from_secs(10);

/// Whether the cluster has an archive. The metadata records that only from level 11 of `klamm.version`
/// on, so the replicas on this broker count, too.
pub(crate) fn is_established(shard: &Shard) -> bool {
    let topics = shard.topics.borrow();
    let mut states = topics
        .partitions()
        .filter_map(|partition| partition.driver().archive());
    shard.image().archive_generation().is_some() || states.any(|state| state.plan_number() > 0)
}

/// Checks a location's mark, and returns it if it is that of the cluster's archive.
///
/// # Errors
/// The mark is missing, another cluster's, of a later generation, or of an unfinished recovery.
pub fn check_mark(shard: &Shard, mark: Option<ArchiveMark>) -> Result<ArchiveMark, OpenError> {
    let known = shard.image().archive_generation().unwrap_or(u64::MAX);
    match mark {
        None if is_established(shard) => Err(WrongLocation::Unmarked.into()),
        None => Err(WrongLocation::NotStarted.into()),
        Some(ArchiveMark { cluster_id, .. }) if cluster_id != shard.cluster_id() => {
            Err(ArchiveMarkError::OtherCluster { cluster_id }.into())
        }
        Some(mark) if has_unfinished_recovery(shard, &mark) => {
            Err(WrongLocation::UnfinishedRecovery.into())
        }
        Some(mark) if mark.generation > known => Err(WrongLocation::Newer.into()),
        Some(mark) => Ok(mark),
    }
}

/// Whether this cluster has taken the archive over, but has not created its topics. It would take them for deleted.
pub fn has_unfinished_recovery(shard: &Shard, mark: &ArchiveMark) -> bool {
    let reached = shard.image().archive_generation().unwrap_or(0);
    reached < mark.recovery_generation(&shard.cluster_id())
}

impl Archiver {
    /// Reads the mark of a location.
    ///
    /// # Errors
    /// The mark is invalid, or the store does not answer.
    pub fn read_mark<'a>(
        &'a self,
        store: &'a Arc<dyn ObjectStore>,
    ) -> LocalBoxFuture<'a, Result<Option<ArchiveMark>, ArchiveMarkError>> {
        Box::pin(async move {
            let store = store.clone();
            self.run(async move { archive_mark(&*store).await }).await
        })
    }

    /// Connects to the location in the settings without changing it; `None` if there is none.
    ///
    /// # Errors
    /// The settings are invalid, or the directory cannot be read.
    pub fn connect(&self) -> LocalBoxFuture<'_, Result<Option<Arc<dyn ObjectStore>>, OpenError>> {
        Box::pin(async move {
            let Some(place) = self.place.clone() else {
                return Ok(None);
            };
            let requests = self.shard.counters().archive_requests.clone();
            self.run(connect(place, self.open_bucket, requests)).await
        })
    }
}

/// Checks that other brokers have the same location.
pub(crate) async fn check_shared(
    archiver: &Archiver,
    store: &Arc<dyn ObjectStore>,
) -> Result<(), OpenError> {
    let shard = &archiver.shard;
    if shard.is_only_broker() {
        return Ok(());
    }
    let token = entropy::uuid();
    let key = layout::token_key(token);
    let target = store.clone();
    let put = async move {
        target
            .put_if_absent(&key, Arc::new(Bytes::from_static(b"\n")))
            .await
    };
    match archiver.run(put).await {
        // The first attempt may have succeeded without a response.
        Ok(_) | Err(StoreError::ConditionFailed(_)) => {}
        Err(error) => return Err(error.into()),
    }
    let result = ask_for_token(shard, token).await;
    let key = layout::token_key(token);
    let target = store.clone();
    let deleting = async move { delete_object(&*target, &key, DeletionReason::Temporary).await };
    if let Err(error) = archiver.run(deleting).await {
        tracing::debug!(%error, "a token stays in the archive, where it does no harm");
    }
    Ok(result?)
}

/// Asks the other brokers to look for a token. One confirmation is enough.
async fn ask_for_token(shard: &Rc<Shard>, token: TopicId) -> Result<(), WrongLocation> {
    let mut requests = JoinSet::new();
    for broker in shard.peers.alive() {
        let shard = shard.clone();
        requests.spawn_local(async move {
            let request = Request::FindToken(token);
            let answer = shard.peers.ask(broker, &request, TOKEN_TIMEOUT);
            (broker, answer.await.ok())
        });
    }
    // A broker that cannot tell is no reason to doubt an archive that the cluster has used before.
    let mut result = is_established(shard)
        .then_some(())
        .ok_or(WrongLocation::Unconfirmed);
    while let Some(Ok((broker, answer))) = requests.join_next().await {
        match answer {
            Some(Answer::Done) => {
                result = Ok(());
                break;
            }
            Some(Answer::Refused { code, .. }) if code == TOKEN_MISSING.code() => {
                result = Err(WrongLocation::NotShared(broker));
            }
            // A broker of an older version cannot look for the token, and must not block a new archive.
            Some(Answer::Refused { code, .. })
                if code == ErrorCode::UnsupportedVersion.code()
                    && result == Err(WrongLocation::Unconfirmed) =>
            {
                result = Ok(());
            }
            _ => {}
        }
    }
    result
}

/// The answer of a broker whose location has the cluster's mark, but not the token.
const TOKEN_MISSING: ErrorCode = ErrorCode::ResourceNotFound;

/// The answer to [`Request::FindToken`].
pub fn find_token(archiver: &Archiver, token: TopicId) -> LocalBoxFuture<'_, Answer> {
    Box::pin(async move {
        let find = async {
            let store = match archiver.opened() {
                Some(archive) => archive.store.clone(),
                None => archiver.connect().await.ok()??,
            };
            let mark = archiver.read_mark(&store).await.ok()??;
            let key = layout::token_key(token);
            match archiver.run(async move { store.head(&key).await }).await {
                Ok(_) => Some(true),
                Err(StoreError::NotFound(_)) if mark.cluster_id == archiver.shard.cluster_id() => {
                    Some(false)
                }
                Err(_) => None,
            }
        };
        let code = match find.await {
            Some(true) => return Answer::Done,
            Some(false) => TOKEN_MISSING,
            None => ErrorCode::KafkaStorageError,
        };
        Answer::Refused {
            code: code.code(),
            reason: "the token was not found".to_owned(),
        }
    })
}
