//! Encrypts the secrets of subscriptions, if the cluster has `klamm.cluster.secret`.
//!
//! The same secrets always give the same result, until the cluster's secret changes.

use klamm_data_plane::shard::Shard;
use klamm_metadata::IDENTITIES_LEVEL;
use klamm_push::{Credentials, Definition, StoredCredentials, masked};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// Why a subscription's secrets cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum CredentialsError {
    /// They were encrypted with another secret.
    #[error(
        "its secrets were stored with another klamm.cluster.secret: give its URL and credentials again with `klamm push create --replace`"
    )]
    OtherSecret,
    /// The subscription was restored from the archive without its credentials.
    #[error(
        "the recovery could not restore its credentials: give them again with `klamm push create --replace`"
    )]
    Lost,
}

/// The contents of [`Definition::sealed`]. A stored format: no field is renamed or removed.
#[derive(Serialize, Deserialize)]
struct OwnSecrets {
    to: String,
    secret: String,
    previous_secret: Option<(String, i64)>,
}

/// Encrypts a value as JSON; `None` if the cluster has no secret.
pub(super) fn encrypt(shard: &Shard, value: &impl Serialize) -> Option<String> {
    let json = serde_json::to_vec(value).expect("its keys are texts");
    let config = shard.config();
    let secrets = config.identity.secrets.as_ref()?;
    Some(secrets.seal(&json))
}

/// The reverse of [`encrypt`]; `None` if the cluster lacks that secret.
pub(super) fn decrypt<T: DeserializeOwned>(shard: &Shard, sealed: &str) -> Option<T> {
    let json = shard.config().identity.secrets.as_ref()?.unseal(sealed)?;
    serde_json::from_slice(&json).ok()
}

/// Encrypts all secrets of a definition with the cluster's newest secret. What cannot be decrypted stays as it is.
pub(super) fn seal(shard: &Shard, mut definition: Definition) -> Definition {
    if let Ok(credentials) = credentials(shard, &definition) {
        definition.credentials =
            (!credentials.is_empty()).then(|| match encrypt(shard, &credentials) {
                Some(sealed) => StoredCredentials::Sealed(sealed),
                None => StoredCredentials::Plain(credentials),
            });
    }
    if definition.sealed.is_some() || shard.image().level() < IDENTITIES_LEVEL {
        return definition;
    }
    let secrets = OwnSecrets {
        to: definition.options.to.clone(),
        secret: definition.secret.clone(),
        previous_secret: definition.previous_secret.clone(),
    };
    definition.sealed = encrypt(shard, &secrets);
    if definition.sealed.is_some() {
        definition.options.to = masked(&secrets.to);
        definition.secret.clear();
        definition.previous_secret = None;
    }
    definition
}

/// Decrypts the destination and the signing secrets. If that fails, [`Definition::sealed`] stays set, and [`credentials`]
/// returns an error.
pub(super) fn unseal(shard: &Shard, mut definition: Definition) -> Definition {
    let sealed = definition.sealed.as_deref();
    if let Some(secrets) = sealed.and_then(|sealed| decrypt::<OwnSecrets>(shard, sealed)) {
        definition.options.to = secrets.to;
        definition.secret = secrets.secret;
        definition.previous_secret = secrets.previous_secret;
        definition.sealed = None;
    }
    definition
}

/// The credentials of a subscription, decrypted if necessary. Succeeds only if all its secrets can be used.
pub fn credentials(
    shard: &Shard,
    definition: &Definition,
) -> Result<Credentials, CredentialsError> {
    match &definition.credentials {
        _ if definition.sealed.is_some() => Err(CredentialsError::OtherSecret),
        None => Ok(Credentials::default()),
        Some(StoredCredentials::Plain(credentials)) => Ok(credentials.clone()),
        Some(StoredCredentials::Sealed(sealed)) => {
            decrypt(shard, sealed).ok_or(CredentialsError::OtherSecret)
        }
        Some(StoredCredentials::Lost) => Err(CredentialsError::Lost),
    }
}
