//! Creates and changes subscriptions, on the controller.

use std::rc::Rc;

use futures_util::future::LocalBoxFuture;
use klamm_control_plane::controller::{self, Controller};
use klamm_data_plane::entropy;
use klamm_data_plane::shard::Shard;
use klamm_metadata::controller::Decision;
use klamm_metadata::{
    IDENTITIES_LEVEL, MetadataImage, PUSH_OPTIONS_LEVEL, PushImage, PushPause, Refusal,
};
use klamm_model::Principal;
use klamm_protocol::ErrorCode;
use klamm_push::{
    Credentials, Definition, Format, MASK, Options, Order, StoredCredentials, masked, new_secret,
};

use super::dead_letter_topics;
use super::secrets::{self, CredentialsError};
use super::sharing::stands_by;
use super::topic_ids::bind_to_topics;
use crate::jobs;

/// How long a replaced secret still signs.
const OLD_SECRET_MS: i64 = 24 * 60 * 60 * 1_000;

/// Why a change was refused.
#[derive(Debug, thiserror::Error)]
pub enum PushError {
    /// The request is wrong.
    #[error("{0}")]
    Request(String),
    /// No subscription has this name.
    #[error("there is no subscription with this name")]
    Missing,
    /// The name is taken.
    #[error("another subscription has this name: choose another name, or replace it")]
    Exists,
    /// The subscription follows the one in another cluster, which would overwrite the change.
    #[error(
        "the subscription is a copy while its topic is a mirror: change it on the primary, or promote the topic first"
    )]
    StandsBy,
    /// The stored definition is damaged, or a newer Klamm has written it.
    #[error(
        "the subscription's definition cannot be read, so nothing is delivered: upgrade this broker, or delete the subscription and create it again ({0})"
    )]
    Unreadable(serde_json::Error),
    /// The stored credentials cannot be used.
    #[error(transparent)]
    Credentials(#[from] CredentialsError),
    /// The rules of the metadata forbid the change.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// Only the controller can make the change.
    #[error("this broker is not the controller, and reaches none: see `klamm cluster status`")]
    NoController,
    /// The change could not be written. It may still take effect.
    #[error("{}", .0.message())]
    Metadata(ErrorCode),
}

/// A request for a subscription.
pub struct NewPush {
    /// The subscription's name.
    pub name: String,
    /// The result of [`Options::completed`].
    pub options: Options,
    /// `None` keeps the credentials of the subscription that is replaced.
    pub credentials: Option<Credentials>,
    /// The user with whose permissions the records are read.
    pub user: Principal,
    /// Whether the user has said where to begin.
    pub has_start: bool,
    /// Whether an existing subscription with this name is replaced.
    pub replaces: bool,
}

/// The stored definition, with its destination and signing secrets decrypted. One that cannot be read must not be edited:
/// a later version may have written it, and its secret and positions would be lost.
pub fn definition_of(shard: &Shard, push: &PushImage) -> Result<Definition, PushError> {
    let stored = serde_json::from_str(&push.definition).map_err(PushError::Unreadable)?;
    Ok(secrets::unseal(shard, stored))
}

/// Checks that this cluster allows the destination, supports the options, and has the topics.
pub fn check(controller: &Controller, options: &Options) -> Result<(), PushError> {
    let shard = &controller.shard;
    jobs::bootstrap(shard).map_err(PushError::Request)?;
    let destination = options.to.parse().map_err(PushError::Request)?;
    let allowed = shard.config().push.allow.check(&destination);
    allowed.map_err(|denial| PushError::Request(denial.to_string()))?;
    let image = shard.image();
    if options.retry_pauses_ms.is_some() {
        image.require_level(PUSH_OPTIONS_LEVEL, "A schedule for retries")?;
    }
    if options.order.is_some() {
        image.require_level(IDENTITIES_LEVEL, "The option --order")?;
    }
    let mut topics = [Some(&options.topic), options.dead_letters.as_ref()]
        .into_iter()
        .flatten();
    match topics.find(|name| image.topic(name).is_none()) {
        Some(name) => Err(PushError::Request(format!(
            "there is no topic {name}: create it with `klamm topic create`"
        ))),
        None => Ok(()),
    }
}

/// Creates a subscription that begins at `starts`, or returns the existing one if the same request was
/// made before.
pub fn create(
    controller: &Rc<Controller>,
    mut new: NewPush,
    starts: Vec<i64>,
) -> LocalBoxFuture<'_, Result<PushImage, PushError>> {
    Box::pin(async move {
        let image = controller.shard.image();
        let old = image.push(&new.name).map(|old| &**old);
        let mut definition = old
            .map(|old| definition_of(&controller.shard, old))
            .transpose()?
            .unwrap_or_default();
        // The user may have copied the destination from the status, which masks its secrets.
        if new.options.to == masked(&definition.options.to) {
            new.options.to.clone_from(&definition.options.to);
        }
        if new.options.order.is_none() && new.options.format == Some(Format::Lambda) {
            new.options.order = order_for_function(&image, &definition.options);
        }
        if let Some(old) = old.filter(|_| !new.replaces) {
            let is_repeated = definition.options == new.options
                && secrets::credentials(&controller.shard, &definition).ok()
                    == Some(new.credentials.unwrap_or_default())
                && definition.resets == new.has_start
                && old.user == new.user;
            return is_repeated.then(|| old.clone()).ok_or(PushError::Exists);
        }
        if old.is_none() && new.replaces {
            return Err(PushError::Missing);
        }
        if stands_by(&image, &definition) {
            return Err(PushError::StandsBy);
        }
        check_unmasked(&new.options)?;
        update_credentials(controller, &mut definition, new.credentials, &new.options)?;
        // A signing secret that cannot be decrypted is replaced.
        if old.is_none() || definition.sealed.take().is_some() {
            definition.secret = new_secret(entropy::random_bytes());
        }
        if new.has_start || definition.options.topic != new.options.topic {
            let topic = image
                .topic(&new.options.topic)
                .map(|topic| image.identity_of(topic.id).to_string());
            definition.topic_id = topic.unwrap_or_default();
            definition.topic_identity = None;
            definition.starts = starts;
            // The group keeps its offsets. A new id lets the consumers recognise them as those of a predecessor.
            definition.id = entropy::seed();
            definition.resets = new.has_start;
        }
        definition.options = new.options;
        let push = PushImage {
            definition: to_stored(&controller.shard, definition.clone()),
            user: new.user,
            pause: old.and_then(|old| old.pause.clone()),
        };
        replace(controller, &new.name, old, Some(push.clone())).await?;
        dead_letter_topics::raise_size_limit(controller, &definition.options).await;
        Ok(push)
    })
}

/// A function gets the order of AWS's trigger. One that has a subscription keeps its order, and so its throughput.
fn order_for_function(image: &MetadataImage, old: &Options) -> Option<Order> {
    match old.format {
        Some(Format::Lambda) => old.order,
        _ => (image.level() >= IDENTITIES_LEVEL).then_some(Order::Partition),
    }
}

/// Stores the given credentials, or keeps the old ones. `definition` must still have its old options.
fn update_credentials(
    controller: &Controller,
    definition: &mut Definition,
    given: Option<Credentials>,
    new_options: &Options,
) -> Result<(), PushError> {
    match given {
        Some(given) => {
            check_credentials(controller, &given, new_options)?;
            definition.credentials = Some(StoredCredentials::Plain(given));
        }
        // Otherwise whoever may change a subscription could have its credentials sent to themselves.
        None if definition.credentials.is_some() && definition.options.to != new_options.to => {
            let advice = "credentials are not kept for another destination: give them again, or add --no-credentials";
            return Err(PushError::Request(advice.to_owned()));
        }
        None => {}
    }
    Ok(())
}

fn check_unmasked(options: &Options) -> Result<(), PushError> {
    match options.to.contains(MASK) {
        true => Err(PushError::Request(format!(
            "the destination has {MASK} in place of a secret: give `klamm push create` the whole URL"
        ))),
        false => Ok(()),
    }
}

fn check_credentials(
    controller: &Controller,
    credentials: &Credentials,
    options: &Options,
) -> Result<(), PushError> {
    let shard = &controller.shard;
    if !credentials.is_empty() {
        shard
            .image()
            .require_level(PUSH_OPTIONS_LEVEL, "A subscription with credentials")?;
    }
    options
        .to
        .parse()
        .and_then(|destination| credentials.check(&destination))
        .map_err(PushError::Request)?;
    let Some(oauth) = &credentials.oauth else {
        return Ok(());
    };
    let allowed = shard
        .config()
        .push
        .allow
        .check(&oauth.destination().map_err(PushError::Request)?);
    allowed.map_err(|denial| PushError::Request(format!("the token URL: {denial}")))
}

/// Encrypts all secrets with the cluster's newest secret, so that an older one can be removed.
pub(super) async fn reseal_secrets(controller: &Rc<Controller>) {
    let shard = &controller.shard;
    let image = shard.image();
    for (name, old) in image.pushes().filter(|_| shard.is_controller()) {
        let Ok(stored) = serde_json::from_str::<Definition>(&old.definition) else {
            continue;
        };
        let resealed = secrets::seal(shard, secrets::unseal(shard, stored.clone()));
        if resealed != stored {
            let new = PushImage {
                definition: to_stored(shard, resealed),
                ..PushImage::clone(old)
            };
            // If this fails, the next round tries again.
            replace(controller, name, Some(old), Some(new)).await.ok();
        }
    }
}

/// Pauses a subscription for a reason, or resumes it.
pub fn set_pause<'a>(
    controller: &'a Rc<Controller>,
    name: &'a str,
    pause: Option<PushPause>,
) -> LocalBoxFuture<'a, Result<PushImage, PushError>> {
    Box::pin(async move {
        let old = find(controller, name)?;
        if pause.is_none()
            && let Ok(definition) = definition_of(&controller.shard, &old)
        {
            // A recovery may have lost the URL's secrets or the credentials. The endpoint would then refuse all records.
            check_unmasked(&definition.options)?;
            secrets::credentials(&controller.shard, &definition)?;
        }
        let push = PushImage {
            pause,
            ..old.clone()
        };
        replace(controller, name, Some(&old), Some(push.clone())).await?;
        Ok(push)
    })
}

/// Gives a subscription a new secret.
pub fn rotate<'a>(
    controller: &'a Rc<Controller>,
    name: &'a str,
) -> LocalBoxFuture<'a, Result<PushImage, PushError>> {
    Box::pin(async move {
        let until = controller.shard.clock.wall().millis() + OLD_SECRET_MS;
        let rotated = update(controller, name, |definition| {
            definition.previous_secret = Some((
                std::mem::replace(&mut definition.secret, new_secret(entropy::random_bytes())),
                until,
            ));
        });
        rotated.await
    })
}

/// Starts a redrive of the dead letters below `ends`, which has an offset for each partition.
pub fn redrive<'a>(
    controller: &'a Rc<Controller>,
    name: &'a str,
    ends: Vec<i64>,
) -> LocalBoxFuture<'a, Result<PushImage, PushError>> {
    Box::pin(async move {
        update(controller, name, |definition| {
            bind_to_topics(&controller.shard.image(), definition);
            definition.redrive_ends = ends;
        })
        .await
    })
}

/// Deletes a subscription, and returns it.
pub fn delete<'a>(
    controller: &'a Rc<Controller>,
    name: &'a str,
) -> LocalBoxFuture<'a, Result<PushImage, PushError>> {
    Box::pin(async move {
        let old = find(controller, name)?;
        replace(controller, name, Some(&old), None).await?;
        Ok(old)
    })
}

/// Finds a subscription that may be changed here. Only the controller knows for sure that there is none.
pub fn find(controller: &Controller, name: &str) -> Result<PushImage, PushError> {
    if !controller.shard.is_controller() {
        return Err(PushError::NoController);
    }
    let image = controller.shard.image();
    let push = image.push(name).ok_or(PushError::Missing)?;
    match definition_of(&controller.shard, push) {
        Ok(definition) if stands_by(&image, &definition) => Err(PushError::StandsBy),
        _ => Ok(PushImage::clone(push)),
    }
}

async fn update(
    controller: &Rc<Controller>,
    name: &str,
    change: impl FnOnce(&mut Definition),
) -> Result<PushImage, PushError> {
    let old = find(controller, name)?;
    let mut definition = definition_of(&controller.shard, &old)?;
    if definition.sealed.is_some() {
        return Err(CredentialsError::OtherSecret.into());
    }
    change(&mut definition);
    let push = PushImage {
        definition: to_stored(&controller.shard, definition),
        ..old.clone()
    };
    replace(controller, name, Some(&old), Some(push.clone())).await?;
    Ok(push)
}

pub(super) async fn replace(
    controller: &Rc<Controller>,
    name: &str,
    old: Option<&PushImage>,
    new: Option<PushImage>,
) -> Result<(), PushError> {
    let changed = controller::change(controller, |decider| {
        Decision::of_either(decider.replace_push(name, old, new))
    });
    match changed.await {
        Ok(decided) => Ok(decided?),
        Err(ErrorCode::NotController) => Err(PushError::NoController),
        Err(code) => Err(PushError::Metadata(code)),
    }
}

/// The reverse of [`definition_of`].
pub(super) fn to_stored(shard: &Shard, definition: Definition) -> String {
    serde_json::to_string(&secrets::seal(shard, definition)).expect("its keys are texts")
}
