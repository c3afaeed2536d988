//! Stores the credentials of subscriptions, encrypted if the cluster has `klamm.cluster.secret`.

use klamm_data_plane::shard::Shard;
use klamm_push::{Credentials, Definition, StoredCredentials};

/// Why a subscription's credentials cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum CredentialsError {
    /// They were encrypted with another secret.
    #[error(
        "its credentials were stored with another klamm.cluster.secret: give them again with `klamm push create --replace`"
    )]
    OtherSecret,
    /// The subscription was restored from the archive without them.
    #[error(
        "the recovery could not restore its credentials: give them again with `klamm push create --replace`"
    )]
    Lost,
}

/// Converts credentials to their stored form. The same credentials always give the same result, until the
/// cluster's secret changes.
pub(super) fn seal(shard: &Shard, credentials: Credentials) -> Option<StoredCredentials> {
    match &shard.config().identity.secrets {
        _ if credentials.is_empty() => None,
        Some(secrets) => {
            let json = serde_json::to_vec(&credentials).expect("they have only texts");
            Some(StoredCredentials::Sealed(secrets.seal(&json)))
        }
        None => Some(StoredCredentials::Plain(credentials)),
    }
}

/// A subscription's credentials, decrypted if necessary.
pub fn open(shard: &Shard, definition: &Definition) -> Result<Credentials, CredentialsError> {
    match &definition.credentials {
        None => Ok(Credentials::default()),
        Some(StoredCredentials::Plain(credentials)) => Ok(credentials.clone()),
        Some(StoredCredentials::Sealed(sealed)) => {
            let json = shard
                .config()
                .identity
                .secrets
                .as_ref()
                .and_then(|secrets| secrets.unseal(sealed));
            json.and_then(|json| serde_json::from_slice(&json).ok())
                .ok_or(CredentialsError::OtherSecret)
        }
        Some(StoredCredentials::Lost) => Err(CredentialsError::Lost),
    }
}
