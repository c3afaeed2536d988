//! OAUTHBEARER (RFC 7628): the client sends a signed token (JWT) of an identity provider, whose
//! public keys the broker fetches. Tokens mean the same as for Kafka's `BrokerJwtValidator`.
//!
//! A token is refused in two steps. The broker answers `{"status":"invalid_token"}`, and fails the
//! login when the client confirms with a byte 0x01.

mod claims;
mod jwks;
mod message;
mod refresh;
#[cfg(test)]
pub(crate) mod tests;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use klamm_model::Timestamp;
use serde_json::{Map, Value};

use crate::refusal::ClaimedName;
use crate::sasl::UnsupportedMechanism;
pub use claims::{ExpectedClaim, TokenRules};
pub use jwks::{Jwks, JwksError};
pub(crate) use message::Message;
pub use refresh::{JwksRefresh, UnknownKeyFetch};

/// The answer to a token that is not valid.
pub const INVALID_TOKEN: &str = r#"{"status":"invalid_token"}"#;

/// The reason for refusing a token.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "each variant's text says what it is")]
pub enum InvalidToken {
    #[error("the token is not a signed JWT")]
    NotJwt,
    #[error(
        "the token is a signed request for MSK, not a JWT; {}",
        UnsupportedMechanism::MskIam
    )]
    MskIam,
    #[error("the token's algorithm is not allowed, or does not fit its key algorithm={0}")]
    Algorithm(ClaimedName),
    #[error("the identity provider has no key with the token's key id id={0}")]
    UnknownKey(ClaimedName),
    #[error("the token's signature is wrong")]
    Signature,
    #[error("the token has expired")]
    Expired,
    #[error("the token is not valid yet")]
    NotYetValid,
    #[error("the token's issuer is not sasl.oauthbearer.expected.issuer iss={0}")]
    Issuer(ClaimedName),
    #[error("the token's audience is not in sasl.oauthbearer.expected.audience aud={0}")]
    Audience(ClaimedName),
    #[error("the token's claim is missing or has no valid value claim={0}")]
    Claim(String),
}

/// A token that was checked.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ValidToken {
    pub(crate) subject: String,
    /// Can be in the past by as much as clocks may differ.
    pub(crate) expires_at: Timestamp,
}

/// Checks the claims first: a token from another provider should be refused for its issuer, and not
/// because its key is unknown.
pub(crate) fn check_token(
    token: &str,
    rules: &TokenRules,
    keys: &Jwks,
    now: Timestamp,
) -> Result<ValidToken, InvalidToken> {
    let (signed, signature) = token.rsplit_once('.').ok_or_else(|| not_jwt(token))?;
    let (header, claims) = signed.split_once('.').ok_or(InvalidToken::NotJwt)?;
    let (Some(header), Some(claims), Some(signature)) =
        (json(header), json(claims), decode(signature))
    else {
        return Err(InvalidToken::NotJwt);
    };
    // `crit` lists extensions that the receiver must understand, and Klamm supports none.
    if header.contains_key("crit") {
        return Err(InvalidToken::NotJwt);
    }
    let valid = rules.check(&claims, now)?;
    keys.check_signature(&header, signed.as_bytes(), &signature)?;
    Ok(valid)
}

fn json(part: &str) -> Option<Map<String, Value>> {
    serde_json::from_slice(&decode(part)?).ok()
}

fn decode(part: &str) -> Option<Vec<u8>> {
    URL_SAFE_NO_PAD.decode(part).ok()
}

/// The signers for MSK in Go, Python and JavaScript send a signed URL in base64.
fn not_jwt(token: &str) -> InvalidToken {
    let url = decode(token.trim_end_matches('=')).unwrap_or_default();
    match String::from_utf8_lossy(&url).contains("Action=kafka-cluster") {
        true => InvalidToken::MskIam,
        false => InvalidToken::NotJwt,
    }
}
