//! The setting `klamm.cluster.secret`.

use aws_lc_rs::hmac;

use crate::secret::Secret;

/// A secret must be at least this hard to guess. Anybody who reaches a broker gets its certificate,
/// and can test guesses with it.
const BITS_MIN: usize = 128;
/// A new secret and the one that it replaces.
const SECRETS_MAX: usize = 2;

/// The secret of a cluster; during a rotation, the new one and the old one. Never empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterSecrets(Vec<Secret>);

/// Why `klamm.cluster.secret` cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SecretError {
    /// One of the secrets is too short for its form.
    #[error(
        "the secret is too easy to guess, use the output of `openssl rand -base64 32`: it needs 32 \
         hexadecimal digits, 22 characters of base64, or 52 of any other text"
    )]
    Weak,
    /// There are more than two.
    #[error("there can be two secrets, the new one and the old one, and none contains a comma")]
    TooMany,
}

impl ClusterSecrets {
    /// Parses `secret`, or `new,old`.
    pub fn parse(text: &str) -> Result<Self, SecretError> {
        let secrets: Vec<_> = text.split(',').map(str::trim).collect();
        if secrets.len() > SECRETS_MAX {
            return Err(SecretError::TooMany);
        }
        if secrets.iter().any(|secret| entropy_bits(secret) < BITS_MIN) {
            return Err(SecretError::Weak);
        }
        let secrets = secrets
            .into_iter()
            .map(|secret| Secret::new(secret.to_owned()));
        Ok(Self(secrets.collect()))
    }

    /// A secret that nobody else knows.
    pub fn random(bytes: &[u8; 32]) -> Self {
        let digits = bytes.iter().map(|byte| format!("{byte:02x}"));
        Self(vec![Secret::new(digits.collect())])
    }

    /// The key with which all brokers create the same decoys for users that do not exist.
    pub fn decoy_key(&self) -> hmac::Tag {
        let newest = self.0[0].expose().as_bytes();
        hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, newest), b"decoys")
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(Secret::expose)
    }
}

/// Estimates the entropy of a secret, assuming that it is random hexadecimal, base64 or words. Ten random words
/// have 128 bits and about 52 characters.
fn entropy_bits(secret: &str) -> usize {
    let digits = secret.trim_end_matches('=');
    let has = |kind: fn(&char) -> bool| digits.chars().any(|c| kind(&c));
    let is_base64 = digits
        .chars()
        .all(|c| c.is_ascii_alphanumeric() || "+/-_".contains(c));
    let length = digits.chars().count();
    if digits.chars().all(|c| c.is_ascii_hexdigit()) {
        length * 4
    } else if is_base64 && has(char::is_ascii_uppercase) && has(char::is_ascii_lowercase) {
        length * 6
    } else {
        length * 5 / 2
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_key_for_decoys_follows_from_the_newest_secret() {
        let [old, new] = ["0123456789abcdef", "fedcba9876543210"].map(|half| half.repeat(2));
        let key = |text: &str| {
            let secrets = ClusterSecrets::parse(text).expect("they are long enough");
            secrets.decoy_key().as_ref().to_vec()
        };
        assert_eq!(key(&new), key(&format!("{new},{old}")));
        assert_ne!(key(&new), key(&old));
    }

    #[test]
    fn secrets_need_128_bits_in_their_form() {
        let check = |text: &str, expected: Result<usize, SecretError>| {
            let parsed = ClusterSecrets::parse(text).map(|secrets| secrets.iter().count());
            assert_eq!(parsed, expected, "{text}");
        };
        let hex = "0123456789abcdef0123456789ABCDEF";
        check(hex, Ok(1));
        check(&hex[1..], Err(SecretError::Weak));
        // 16 random bytes, with and without padding, and for URLs.
        check("q83vEjRWeJCrze8SNFZ4kA==", Ok(1));
        check("q83vEjRWeJCrze8SNFZ4kA", Ok(1));
        check("q83vEjRWeJCrze8SN_Z-kA", Ok(1));
        check("q83vEjRWeJCrze8SNFZ4k", Err(SecretError::Weak));
        let words = "orbit candle meadow tulip engine harbor violin pepper";
        check(words, Ok(1));
        check(&words[..51], Err(SecretError::Weak));
        check("correcthorsebatterystaple", Err(SecretError::Weak));
        check("", Err(SecretError::Weak));
        check(&format!(" {hex} , {words} "), Ok(2));
        check(&format!("{hex},"), Err(SecretError::Weak));
        check(&format!("{hex},{hex},{hex}"), Err(SecretError::TooMany));
    }
}
