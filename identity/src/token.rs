//! Delegation tokens (KIP-48): a user obtains one, and its programs log in with it instead of with
//! the user's password. The login is SCRAM with the extension `tokenauth=true`; the user name is
//! the token's id, the password its HMAC in base64.
//!
//! Kafka computes the SCRAM credentials of all tokens when they are created or loaded. Here each
//! login derives its own, because a broker with 10,000 tokens would need minutes to start.

use aws_lc_rs::hmac;
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use klamm_model::{Principal, ScramCredential, ScramMechanism, Timestamp};

use crate::scram::credential::{ITERATIONS_DEFAULT, from_password};

/// The key from which the passwords of all tokens follow (`delegation.token.secret.key`).
pub struct TokenKey(hmac::Key);

impl TokenKey {
    /// The secret must be the same on all brokers.
    pub fn new(secret: &str) -> Self {
        Self(hmac::Key::new(hmac::HMAC_SHA512, secret.as_bytes()))
    }

    /// Authenticates the token with this id. Clients know a token by its id and this value.
    pub fn hmac(&self, id: &str) -> TokenHmac {
        let tag = hmac::sign(&self.0, id.as_bytes());
        TokenHmac(tag.as_ref().try_into().expect("HMAC-SHA-512 has 64 bytes"))
    }
}

/// The secret half of a token.
#[derive(Clone, PartialEq, Eq)]
pub struct TokenHmac([u8; 64]);

impl TokenHmac {
    /// Stands in for the secret of a token that does not exist.
    pub(crate) const NONE: Self = Self([0; 64]);

    /// The bytes, as in CreateDelegationToken's response.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// The token's password: the bytes in base64.
    pub fn password(&self) -> String {
        BASE64.encode(self.0)
    }

    /// Derives the token's SCRAM credential. Takes milliseconds.
    pub(crate) fn credential(&self, mechanism: ScramMechanism, salt: Vec<u8>) -> ScramCredential {
        from_password(mechanism, salt, &self.password(), ITERATIONS_DEFAULT)
            .expect("the password is not empty, and the iterations are allowed")
    }
}

/// The fields of a token that a login needs.
pub struct DelegationToken {
    /// The principal for which the token's bearer acts.
    pub owner: Principal,
    /// The end of the token's lifetime.
    pub expires_at: Timestamp,
    /// The token's secret half.
    pub hmac: TokenHmac,
}
