//! The public keys of an identity provider (RFC 7517), and the signatures that they allow.
//!
//! The key decides about the algorithm: the token cannot turn off its signature (`none`), nor use a
//! public key as the secret of an HMAC (`HS256`).

use std::fmt;

use aws_lc_rs::signature::{
    ECDSA_P256_SHA256_FIXED, ECDSA_P384_SHA384_FIXED, ECDSA_P521_SHA512_FIXED, ED25519,
    RSA_PKCS1_2048_8192_SHA256, RSA_PKCS1_2048_8192_SHA384, RSA_PKCS1_2048_8192_SHA512,
    RSA_PSS_2048_8192_SHA256, RSA_PSS_2048_8192_SHA384, RSA_PSS_2048_8192_SHA512, RsaParameters,
    RsaPublicKeyComponents, UnparsedPublicKey, VerificationAlgorithm,
};
use serde_json::{Map, Value};

use super::{InvalidToken, decode};
use crate::refusal::ClaimedName;

/// The public keys that verify the signatures of tokens.
#[derive(Clone, Default)]
pub struct Jwks {
    keys: Vec<Key>,
}

/// The reason for not using the keys of an identity provider.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "each variant's text says what it is")]
pub enum JwksError {
    #[error("the document is not a set of JSON web keys")]
    NotJwks,
    #[error("none of the JSON web keys can sign tokens with RS, PS, ES or EdDSA")]
    NoKeys,
}

#[derive(Clone)]
struct Key {
    id: Option<String>,
    /// The only algorithm for this key, if the provider names one. Otherwise the token may choose any that fits the
    /// key.
    algorithm: Option<String>,
    public: PublicKey,
}

#[derive(Clone)]
enum PublicKey {
    Rsa { n: Vec<u8>, e: Vec<u8> },
    Point { curve: Curve, bytes: Vec<u8> },
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Curve {
    P256,
    P384,
    P521,
    Ed25519,
}

#[derive(Clone, Copy)]
enum Algorithm {
    Rsa(&'static RsaParameters),
    Point(Curve, &'static dyn VerificationAlgorithm),
}

/// The only algorithms that a key can allow.
const ALGORITHMS: [(&str, Algorithm); 10] = [
    ("RS256", Algorithm::Rsa(&RSA_PKCS1_2048_8192_SHA256)),
    ("RS384", Algorithm::Rsa(&RSA_PKCS1_2048_8192_SHA384)),
    ("RS512", Algorithm::Rsa(&RSA_PKCS1_2048_8192_SHA512)),
    ("PS256", Algorithm::Rsa(&RSA_PSS_2048_8192_SHA256)),
    ("PS384", Algorithm::Rsa(&RSA_PSS_2048_8192_SHA384)),
    ("PS512", Algorithm::Rsa(&RSA_PSS_2048_8192_SHA512)),
    (
        "ES256",
        Algorithm::Point(Curve::P256, &ECDSA_P256_SHA256_FIXED),
    ),
    (
        "ES384",
        Algorithm::Point(Curve::P384, &ECDSA_P384_SHA384_FIXED),
    ),
    (
        "ES512",
        Algorithm::Point(Curve::P521, &ECDSA_P521_SHA512_FIXED),
    ),
    ("EdDSA", Algorithm::Point(Curve::Ed25519, &ED25519)),
];

impl Jwks {
    /// Parses a provider's document. Skips keys for other purposes, and symmetric ones.
    pub fn parse(document: &[u8]) -> Result<Self, JwksError> {
        let document: Value = serde_json::from_slice(document).map_err(|_| JwksError::NotJwks)?;
        let keys = document.get("keys").and_then(Value::as_array);
        let keys = keys.ok_or(JwksError::NotJwks)?;
        let keys: Vec<_> = keys.iter().filter_map(Key::parse).collect();
        if keys.is_empty() {
            return Err(JwksError::NoKeys);
        }
        Ok(Self { keys })
    }

    /// Checks a signature with the key that the token's header names, or with any if it names none.
    pub(super) fn check_signature(
        &self,
        header: &Map<String, Value>,
        signed: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidToken> {
        let text = |name| header.get(name).and_then(Value::as_str);
        let name = text("alg").unwrap_or_default();
        let not_allowed = || InvalidToken::Algorithm(ClaimedName::new(name));
        let algorithm = ALGORITHMS
            .iter()
            .find(|(known_name, _)| *known_name == name);
        let (_, algorithm) = algorithm.ok_or_else(not_allowed)?;
        let id = text("kid");
        let mut error = InvalidToken::UnknownKey(ClaimedName::new(id.unwrap_or_default()));
        for key in &self.keys {
            if id.is_some() && key.id.as_deref() != id {
                continue;
            }
            let allows = key
                .algorithm
                .as_deref()
                .is_none_or(|key_algorithm| key_algorithm == name);
            let key = allows.then_some(&key.public);
            match key.and_then(|key| key.check_signature(*algorithm, signed, signature)) {
                Some(true) => return Ok(()),
                // Without an id, the right key may be one that is not known yet.
                _ if id.is_none() => {}
                Some(false) => error = InvalidToken::Signature,
                None => error = not_allowed(),
            }
        }
        Err(error)
    }
}

/// Prints the ids only.
impl fmt::Debug for Jwks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list()
            .entries(self.keys.iter().map(|key| &key.id))
            .finish()
    }
}

impl Key {
    fn parse(key: &Value) -> Option<Self> {
        let text = |name| key.get(name).and_then(Value::as_str);
        if text("use").is_some_and(|purpose| purpose != "sig") {
            return None;
        }
        // Some providers add padding.
        let bytes = |name| decode(text(name)?.trim_end_matches('='));
        let public = match (text("kty")?, text("crv")) {
            ("RSA", _) => PublicKey::Rsa {
                n: without_leading_zeros(bytes("n")?),
                e: without_leading_zeros(bytes("e")?),
            },
            ("EC", Some("P-256")) => {
                PublicKey::uncompressed(Curve::P256, 32, bytes("x")?, bytes("y")?)?
            }
            ("EC", Some("P-384")) => {
                PublicKey::uncompressed(Curve::P384, 48, bytes("x")?, bytes("y")?)?
            }
            ("EC", Some("P-521")) => {
                PublicKey::uncompressed(Curve::P521, 66, bytes("x")?, bytes("y")?)?
            }
            ("OKP", Some("Ed25519")) => PublicKey::Point {
                curve: Curve::Ed25519,
                bytes: bytes("x")?,
            },
            _ => return None,
        };
        Some(Self {
            id: text("kid").map(str::to_owned),
            algorithm: text("alg").map(str::to_owned),
            public,
        })
    }
}

impl PublicKey {
    /// Some providers leave out leading zeros of the coordinates.
    fn uncompressed(curve: Curve, length: usize, x: Vec<u8>, y: Vec<u8>) -> Option<Self> {
        let mut bytes = vec![4];
        for coordinate in [x, y] {
            let zeros = length.checked_sub(coordinate.len())?;
            bytes.resize(bytes.len() + zeros, 0);
            bytes.extend(coordinate);
        }
        Some(Self::Point { curve, bytes })
    }

    /// Whether the signature is right; `None` if the algorithm is for other keys.
    fn check_signature(
        &self,
        algorithm: Algorithm,
        signed: &[u8],
        signature: &[u8],
    ) -> Option<bool> {
        let result = match (self, algorithm) {
            (Self::Rsa { n, e }, Algorithm::Rsa(parameters)) => {
                RsaPublicKeyComponents { n, e }.verify(parameters, signed, signature)
            }
            (Self::Point { curve, bytes }, Algorithm::Point(expected, algorithm))
                if *curve == expected =>
            {
                UnparsedPublicKey::new(algorithm, bytes).verify(signed, signature)
            }
            _ => return None,
        };
        Some(result.is_ok())
    }
}

/// Some providers add leading zeros to the numbers in a key, although the standard forbids them.
fn without_leading_zeros(number: Vec<u8>) -> Vec<u8> {
    number.into_iter().skip_while(|byte| *byte == 0).collect()
}
