//! Saves and restores push subscriptions, together with the settings.
//!
//! Each subscription is saved in two forms: complete but encrypted with `klamm.cluster.secret`, and in
//! plain text without its secrets. A cluster that cannot decrypt the first form restores the second, and
//! pauses the subscription if it needs a secret.

use std::collections::BTreeSet;
use std::rc::Rc;

use klamm_control_plane::controller;
use klamm_data_plane::entropy;
use klamm_data_plane::shard::Shard;
use klamm_metadata::{Decision, PushImage, PushPause};
use klamm_model::Principal;
use klamm_protocol::ErrorCode;
use klamm_push::{
    Definition, Destination, GROUP_PREFIX, MASK, StoredCredentials, masked, new_secret,
};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::Recovery;

const NEEDS_SECRET: &str = "recovered without its signing secret: `klamm push rotate` prints a new one; then `klamm push resume`";
const NEEDS_CREDENTIALS: &str = "recovered without its secrets: give its URL and credentials to `klamm push create --replace`, \
    which prints a new signing secret; then `klamm push resume`";

/// A stored format: no field is renamed or removed.
#[derive(Serialize, Deserialize)]
struct ArchivedPush {
    user: String,
    pause: Option<String>,
    /// The definition as the metadata has it; `None` in a cluster without a secret.
    sealed: Option<String>,
    /// `None` if the definition could not be read.
    without_secrets: Option<Definition>,
}

pub(super) fn to_json(shard: &Shard) -> Value {
    let image = shard.image();
    let pushes = image.pushes().map(|(name, push)| {
        let archived = ArchivedPush {
            user: push.user.to_string(),
            pause: push.pause.as_ref().map(PushPause::to_string),
            sealed: shard
                .config()
                .identity
                .secrets
                .as_ref()
                .map(|secrets| secrets.seal(push.definition.as_bytes())),
            without_secrets: serde_json::from_str(&push.definition)
                .ok()
                .map(without_secrets),
        };
        (name.to_owned(), json!(archived))
    });
    pushes.collect::<Map<_, _>>().into()
}

fn without_secrets(mut definition: Definition) -> Definition {
    definition.options.to = masked(&definition.options.to);
    definition.secret.clear();
    definition.previous_secret = None;
    definition.sealed = None;
    definition.credentials = definition.credentials.map(|_| StoredCredentials::Lost);
    definition
}

/// The [offsets](super::offsets) at which each subscription started, by the name of its consumer group.
pub(super) fn subscription_starts(
    saved: &Value,
    topic_ids: &BTreeSet<String>,
) -> Map<String, Value> {
    let groups = saved
        .as_object()
        .into_iter()
        .flatten()
        .filter_map(|(name, saved)| {
            let definition = ArchivedPush::deserialize(saved).ok()?.without_secrets?;
            let offsets = definition
                .starts
                .iter()
                .enumerate()
                .map(|(partition, start)| json!([definition.options.topic, partition, start]));
            // The topic may have been created again since.
            topic_ids
                .contains(
                    definition
                        .topic_identity
                        .as_ref()
                        .unwrap_or(&definition.topic_id),
                )
                .then(|| (format!("{GROUP_PREFIX}{name}"), offsets.collect()))
        });
    groups.collect()
}

/// Returns a warning for each subscription that is restored paused, or cannot be restored.
pub(super) fn warnings(shard: &Shard, saved: &Value) -> Vec<String> {
    let warnings = saved
        .as_object()
        .into_iter()
        .flatten()
        .filter_map(|(name, saved)| match read(shard, saved) {
            Some(push) => Some(format!(
                "push subscription {name} is paused: {}",
                push.pause?
            )),
            None => Some(format!(
                "push subscription {name} cannot be read: create it again"
            )),
        });
    warnings.collect()
}

/// Restores the subscriptions that do not exist yet. The offsets of their groups must be restored first, or
/// they would deliver everything again.
pub(super) async fn restore(recovery: &Rc<Recovery>, saved: &Value) -> Result<(), ErrorCode> {
    for (name, saved) in saved.as_object().into_iter().flatten() {
        let Some(push) =
            read(&recovery.shard, saved).filter(|_| recovery.shard.image().push(name).is_none())
        else {
            continue;
        };
        let restored = controller::change(&recovery.controller, |decider| {
            Decision::of_either(decider.replace_push(name, None, Some(push)))
        });
        if let Err(refusal) = restored.await? {
            tracing::warn!(subscription = name, %refusal, "a push subscription could not be restored");
        }
    }
    Ok(())
}

/// Rebuilds a subscription, from its encrypted form if possible. `None` if it cannot be parsed.
fn read(shard: &Shard, saved: &Value) -> Option<PushImage> {
    let archived = ArchivedPush::deserialize(saved).ok()?;
    let user = Principal::parse(&archived.user)?;
    let saved_pause = archived.pause.as_deref().map(PushPause::from_stored);
    let complete = archived
        .sealed
        .and_then(|sealed| shard.config().identity.secrets.as_ref()?.unseal(&sealed));
    if let Some(definition) = complete {
        return Some(PushImage {
            definition: String::from_utf8(definition).ok()?,
            user,
            pause: saved_pause,
        });
    }
    let mut definition = archived.without_secrets?;
    definition.secret = new_secret(entropy::random_bytes());
    let pause = match definition.options.to.parse().ok()? {
        // The calls of a function are signed with the brokers' own credentials.
        Destination::Lambda { .. } => saved_pause,
        _ if definition.credentials.is_some() || definition.options.to.contains(MASK) => {
            Some(PushPause::LacksSecrets(NEEDS_CREDENTIALS.to_owned()))
        }
        Destination::Http { .. } => Some(PushPause::LacksSecrets(NEEDS_SECRET.to_owned())),
    };
    Some(PushImage {
        definition: json!(definition).to_string(),
        user,
        pause,
    })
}
