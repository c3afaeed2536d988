//! Encrypts small texts with the cluster's secret, for places that others can read.
//!
//! AES-256-GCM, as base64 of nonce, ciphertext and tag. The nonce is a keyed hash of the content. So equal
//! contents give equal results, and an unchanged object need not be written again.

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use aws_lc_rs::hmac;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use super::ClusterSecrets;

impl ClusterSecrets {
    /// Encrypts with the newest secret.
    pub fn seal(&self, content: &[u8]) -> String {
        let secret = self.iter().next().expect("there is a secret");
        let hash = sign(sign(secret.as_bytes(), b"sealing nonces").as_ref(), content);
        let (nonce, _) = hash
            .as_ref()
            .split_first_chunk::<NONCE_LEN>()
            .expect("a hash is longer");
        let mut sealed = content.to_vec();
        let done = key(secret).seal_in_place_append_tag(
            Nonce::assume_unique_for_key(*nonce),
            Aad::empty(),
            &mut sealed,
        );
        done.expect("the content is far below 64 GiB");
        STANDARD.encode([&nonce[..], &sealed].concat())
    }

    /// Decrypts; `None` if the text was changed, or sealed with none of these secrets.
    pub fn unseal(&self, text: &str) -> Option<Vec<u8>> {
        let bytes = STANDARD.decode(text).ok()?;
        let (nonce, sealed) = bytes.split_first_chunk::<NONCE_LEN>()?;
        self.iter().find_map(|secret| {
            let nonce = Nonce::assume_unique_for_key(*nonce);
            let mut sealed = sealed.to_vec();
            let content = key(secret).open_in_place(nonce, Aad::empty(), &mut sealed);
            content.ok().map(|content| content.to_vec())
        })
    }
}

fn sign(key: &[u8], text: &[u8]) -> hmac::Tag {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text)
}

fn key(secret: &str) -> LessSafeKey {
    let key = UnboundKey::new(&AES_256_GCM, sign(secret.as_bytes(), b"sealing").as_ref());
    LessSafeKey::new(key.expect("a hash has 256 bits"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_secret_opens_a_sealed_text() {
        let [old, new] = ["0123456789abcdef", "fedcba9876543210"].map(|half| half.repeat(2));
        let secrets = |text: &str| ClusterSecrets::parse(text).expect("they are long enough");
        let sealed = secrets(&old).seal(b"alice");
        assert_eq!(
            secrets(&format!("{new},{old}")).unseal(&sealed),
            Some(b"alice".to_vec())
        );
        assert_eq!(secrets(&new).unseal(&sealed), None);
        assert_eq!(secrets(&old).unseal(&sealed[4..]), None);
        assert_ne!(
            sealed[..16],
            secrets(&old).seal(b"bob")[..16],
            "another nonce"
        );
    }
}
