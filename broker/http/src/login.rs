//! Logins, sessions and anonymous access on the broker's HTTP and MQTT ports.

use klamm_metadata::MetadataImage;
use klamm_model::{Principal, ScramMechanism, Timestamp};

use crate::Peer;

/// Which clients are served without a login. This follows the Kafka listeners, so that no other port is a way
/// around their logins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Anonymous {
    /// Everybody has to log in.
    Nowhere,
    /// Clients on this machine.
    Locally,
    /// All clients that reach the port.
    Everywhere,
}

/// A successful login.
#[derive(Clone, Debug)]
pub struct Login {
    /// The user.
    pub principal: Principal,
    /// When the user's token expires; `None` for a password.
    pub expires_at: Option<Timestamp>,
}

/// Why a login has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LoginError {
    /// The password or token is wrong. Only the log says why.
    Refused,
    /// The data plane has stopped.
    Unavailable,
}

/// A login and its expiry. The password is not kept.
#[derive(Clone, Debug)]
pub struct Session {
    /// The user.
    pub principal: Principal,
    /// When the session ends, unless the password changes before.
    pub ends_at: Timestamp,
    /// The salts of the user's SCRAM credentials at login. A new password gets new salts, which ends the session.
    salts: [Option<Vec<u8>>; ScramMechanism::ALL.len()],
}

impl Anonymous {
    /// Whether a client is served without a password or token. A client with a certificate always is.
    pub fn admits(self, peer: &Peer) -> bool {
        match self {
            _ if peer.principal != Principal::anonymous() => true,
            Self::Nowhere => false,
            Self::Locally => peer.is_local,
            Self::Everywhere => true,
        }
    }
}

impl Session {
    /// A session that ends at `latest`, or earlier with its token. `image` must be from before the
    /// check of the password, so that a change during the check ends the session.
    pub fn new(login: Login, image: &MetadataImage, latest: Timestamp) -> Self {
        Self {
            salts: salts(&login.principal, image).map(|salt| salt.map(<[u8]>::to_vec)),
            principal: login.principal,
            ends_at: login.expires_at.map_or(latest, |expiry| expiry.min(latest)),
        }
    }

    /// Whether the session has not ended, and the user still has the same passwords.
    pub fn is_valid(&self, image: &MetadataImage, now: Timestamp) -> bool {
        let salts_at_login = self.salts.each_ref().map(Option::as_deref);
        now < self.ends_at && salts_at_login == salts(&self.principal, image)
    }
}

fn salts<'a>(
    principal: &Principal,
    image: &'a MetadataImage,
) -> [Option<&'a [u8]>; ScramMechanism::ALL.len()] {
    ScramMechanism::ALL.map(|mechanism| {
        let credential = image.users().credential(principal.name(), mechanism);
        credential.map(|credential| credential.salt.as_slice())
    })
}
