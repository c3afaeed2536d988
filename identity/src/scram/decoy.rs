//! Credentials for users that do not exist, so that the first messages of a login do not reveal who
//! exists.

use aws_lc_rs::hmac;
use klamm_model::{ScramCredential, ScramMechanism};

use super::credential::{ITERATIONS_DEFAULT, salt};
#[cfg(test)]
use super::work::{self, Work};

/// Creates the same decoy for a name each time, as if it were stored.
pub struct Decoys {
    key: hmac::Key,
}

impl Decoys {
    /// The secret must be the same on all brokers and after restarts. A salt that changes would reveal that the
    /// user does not exist.
    pub fn new(secret: &[u8]) -> Self {
        let key = hmac::Key::new(hmac::HMAC_SHA512, secret);
        Self { key }
    }

    /// A credential that no password fits.
    pub(crate) fn credential(&self, mechanism: ScramMechanism, user: &str) -> ScramCredential {
        #[cfg(test)]
        work::note(Work::Decoy(mechanism));
        let mut context = hmac::Context::with_key(&self.key);
        context.update(mechanism.name().as_bytes());
        context.update(user.as_bytes());
        let tag = context.sign();
        let random = tag.as_ref().first_chunk().expect("SHA-512 is longer");
        let key_bytes = match mechanism {
            ScramMechanism::Sha256 => 32,
            ScramMechanism::Sha512 => 64,
        };
        ScramCredential {
            salt: salt(*random),
            // Nobody knows a key with this digest.
            stored_key: vec![0; key_bytes],
            server_key: vec![0; key_bytes],
            iterations: ITERATIONS_DEFAULT,
        }
    }
}
