//! The broker's half of SCRAM-SHA-256 and SCRAM-SHA-512 (RFC 5802), as in Kafka's
//! `ScramSaslServer`:
//!
//! ```text
//! client: n,,n=alice,r=CLIENT
//! broker: r=CLIENT BROKER,s=SALT,i=4096
//! client: c=biws,r=CLIENT BROKER,p=PROOF
//! broker: v=SIGNATURE
//! ```
//!
//! Passwords are used as raw bytes, without SASLprep. Channel binding is not supported. A refused
//! client gets an error from the Kafka protocol instead of SCRAM's `e=...`, as from Kafka.
//!
//! [`credential`] creates and checks what is stored of a password, [`decoy`] hides which users
//! exist. [`ScramClient`] is the other half, for the sources of mirrors.

mod client;
pub mod credential;
pub mod decoy;
mod message;
#[cfg(test)]
pub(crate) mod tests;
#[cfg(test)]
pub(crate) mod work;

use aws_lc_rs::constant_time::verify_slices_are_equal;
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use klamm_model::{ScramCredential, ScramMechanism};

use crate::refusal::{ClaimedName, Refusal};
pub use client::ScramClient;
use credential::{hash, hmac};
use message::ClientFinal;
pub(crate) use message::ClientFirst;

/// An exchange in which the client still has to prove that it knows the password.
pub(crate) struct Challenge {
    mechanism: ScramMechanism,
    credential: ScramCredential,
    client: ClientFirst,
    /// The nonces of client and broker.
    nonce: String,
    message: String,
}

impl Challenge {
    /// `broker_nonce` must be random and printable.
    pub(crate) fn new(
        mechanism: ScramMechanism,
        credential: ScramCredential,
        client: ClientFirst,
        broker_nonce: &str,
    ) -> Self {
        let nonce = format!("{}{broker_nonce}", client.nonce);
        let salt = BASE64.encode(&credential.salt);
        let message = format!("r={nonce},s={salt},i={}", credential.iterations);
        Self {
            mechanism,
            credential,
            client,
            nonce,
            message,
        }
    }

    /// The message that asks for the proof.
    pub(crate) fn message(&self) -> &[u8] {
        self.message.as_bytes()
    }

    /// Checks the client's proof. Returns the broker's own proof, the last message.
    pub(crate) fn check(self, message: &[u8]) -> Result<Vec<u8>, Refusal> {
        let user = || ClaimedName::new(&self.client.user);
        let last = ClientFinal::parse(message).ok_or(Refusal::Malformed)?;
        if last.channel_binding != self.client.gs2_header.as_bytes() {
            return Err(Refusal::WrongChannelBinding(user()));
        }
        if !self.is_expected_nonce(last.nonce) {
            return Err(Refusal::WrongNonce(user()));
        }
        let signed = format!(
            "{},{},{}",
            self.client.bare, self.message, last.without_proof
        );
        if !self.proves_password(signed.as_bytes(), &last.proof) {
            return Err(Refusal::WrongPassword(user()));
        }
        let signature = hmac(
            self.mechanism,
            &self.credential.server_key,
            signed.as_bytes(),
        );
        Ok(format!("v={}", BASE64.encode(signature)).into_bytes())
    }

    /// librdkafka before 2.6.1 repeats its own nonce before the complete one. Kafka 3 accepts this
    /// like anything else that ends with the nonce, Kafka 4 does not. Both forms contain the
    /// broker's nonce, so a recorded exchange cannot be replayed (CVE-2024-56128).
    fn is_expected_nonce(&self, nonce: &str) -> bool {
        nonce == self.nonce || nonce.strip_prefix(&*self.client.nonce) == Some(&self.nonce)
    }

    /// The proof is the client's key, encrypted with a signature that only this exchange has.
    fn proves_password(&self, signed: &[u8], proof: &[u8]) -> bool {
        let signature = hmac(self.mechanism, &self.credential.stored_key, signed);
        if signature.len() != proof.len() {
            return false;
        }
        let bytes = signature.iter().zip(proof);
        let client_key: Vec<u8> = bytes.map(|(mask, byte)| mask ^ byte).collect();
        let stored_key = hash(self.mechanism, &client_key);
        verify_slices_are_equal(&stored_key, &self.credential.stored_key).is_ok()
    }
}
