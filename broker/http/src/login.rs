//! Who is served on a port that is not Kafka's, and for how long a login holds.

use klamm_metadata::MetadataImage;
use klamm_model::{Principal, ScramMechanism, Timestamp};

use crate::Peer;

/// From where clients are served without a login. They need none where Kafka clients need none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Anonymous {
    /// Everybody has to log in.
    Nowhere,
    /// From this machine.
    Locally,
    /// From all machines that reach the port.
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

/// A login, and for how long it holds. The password is not kept.
#[derive(Clone, Debug)]
pub struct Session {
    /// The user.
    pub principal: Principal,
    /// When the session ends, unless the password changes before.
    pub ends_at: Timestamp,
    /// The salts of the user's passwords, which are new for each password.
    salts: [Option<Vec<u8>>; ScramMechanism::ALL.len()],
}

impl Anonymous {
    /// Whether a client is served without a login, under the name of its certificate or none.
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
            ends_at: login.expires_at.map_or(latest, |at| at.min(latest)),
        }
    }

    /// Whether the session has not ended, and the user still has the same passwords.
    pub fn is_valid(&self, image: &MetadataImage, now: Timestamp) -> bool {
        let own = self.salts.each_ref().map(Option::as_deref);
        now < self.ends_at && own == salts(&self.principal, image)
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
