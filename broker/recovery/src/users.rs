//! Saves and restores the users with passwords, together with the settings.
//!
//! Passwords can be guessed from their credentials, so these are encrypted with `klamm.cluster.secret`, and
//! left out if there is none. Delegation tokens are always left out.

use std::rc::Rc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use klamm_admin_api::recovery::UsersState;
use klamm_control_plane::controller;
use klamm_data_plane::shard::Shard;
use klamm_metadata::{Decision, MetadataRecord};
use klamm_model::ScramMechanism;
use klamm_protocol::ErrorCode;
use klamm_settings::LostClusterPolicy;
use klamm_tiering::Document;
use serde_json::Value;

use super::{Recovery, RecoveryError, documents};

/// How long the founding of a cluster waits for the archive.
const READ_TIMEOUT: Duration = Duration::from_secs(10);

/// The encrypted credentials; null if there are no users or no secret.
pub(super) fn to_json(shard: &Shard) -> Value {
    let records: Vec<_> = shard.image().users().records().collect();
    match &shard.config().identity.secrets {
        Some(secrets) if !records.is_empty() => {
            let snapshot = MetadataRecord::Snapshot {
                part: 0,
                parts: 1,
                records,
            };
            secrets.seal(&snapshot.encode()).into()
        }
        _ => Value::Null,
    }
}

/// The records that create the users in `saved`; `None` if this broker lacks their secret.
fn read(shard: &Shard, saved: &Value) -> Option<Vec<MetadataRecord>> {
    let bytes = shard
        .config()
        .identity
        .secrets
        .as_ref()?
        .unseal(saved.as_str()?)?;
    match MetadataRecord::decode(&bytes) {
        Ok(MetadataRecord::Snapshot { records, .. }) => Some(records),
        _ => None,
    }
}

/// Whether the users can be restored, for the report.
pub(super) fn state(shard: &Shard, settings: &Value) -> UsersState {
    match read(shard, &settings["users"]) {
        Some(_) => UsersState::Restored,
        None if settings["users"].is_null() => UsersState::NotArchived,
        None => UsersState::OtherSecret,
    }
}

/// Restores the users that do not exist yet. Existing users keep their passwords, because the operator has
/// logged in as one of them.
pub(super) async fn restore(recovery: &Rc<Recovery>, saved: &Value) -> Result<(), ErrorCode> {
    let mut records = read(&recovery.shard, saved).unwrap_or_default();
    let restoring = controller::change(&recovery.controller, |decider| {
        let users = decider.image.users();
        let is_new = |user: &str| {
            ScramMechanism::ALL
                .iter()
                .all(|mechanism| users.credential(user, *mechanism).is_none())
        };
        records.retain(
            |record| matches!(record, MetadataRecord::ScramCredential { user, .. } if is_new(user)),
        );
        Decision { records, reply: () }
    });
    restoring.await
}

/// The users of a lost cluster, for a new one that has no first users: somebody has to log in to order the
/// recovery. `None` if the archive has none that this broker can read.
pub fn of_lost_cluster(recovery: &Recovery) -> LocalBoxFuture<'_, Option<Vec<MetadataRecord>>> {
    Box::pin(async move {
        let config = recovery.shard.config();
        let archiver = &recovery.archiver;
        if config.identity.secrets.is_none()
            || config.archive.lost_cluster == LostClusterPolicy::Leave
        {
            return None;
        }
        let reading = async {
            let Some(store) = archiver.connect().await? else {
                return Ok(Document::Absent);
            };
            Ok::<_, RecoveryError>(archiver.run(documents::read_topic_list(store)).await?)
        };
        let topic_list = match tokio::time::timeout(READ_TIMEOUT, reading).await {
            Ok(Ok(Document::Found(topic_list))) => topic_list,
            Ok(Ok(Document::Absent)) => return None,
            // An outage of the archive must not keep a cluster from being founded. A recovery adds the users later.
            Ok(Ok(Document::Damaged) | Err(_)) | Err(_) => {
                tracing::warn!(
                    "the archive may have users, but cannot be read: this new cluster starts without them"
                );
                return None;
            }
        };
        let users = read(&recovery.shard, &topic_list["settings"]["users"])?;
        tracing::info!("the first users of this new cluster are those in the archive");
        Some(users)
    })
}
