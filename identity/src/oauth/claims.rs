//! The claims that a token needs, according to a listener's `sasl.oauthbearer.*` settings.

use std::collections::BTreeSet;
use std::slice;
use std::time::Duration;

use klamm_model::Timestamp;
use serde_json::{Map, Value};

use super::{InvalidToken, ValidToken};
use crate::refusal::ClaimedName;

/// The rules for the tokens of a listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenRules {
    /// `expected.issuer`.
    pub issuer: ExpectedClaim,
    /// `expected.audience`.
    pub audience: ExpectedClaim,
    /// By how much the clocks of broker and identity provider may differ (`clock.skew.seconds`).
    pub clock_skew: Duration,
    /// The claim with the user's name (`sub.claim.name`).
    pub subject_claim: String,
    /// The claim with the scopes (`scope.claim.name`). Kafka refuses tokens with malformed scopes,
    /// but does not use them.
    pub scope_claim: String,
}

/// The allowed values of a claim.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ExpectedClaim {
    /// One of these.
    OneOf(Vec<String>),
    /// Any value or none, if `allow.unverified.issuer` or `allow.unverified.audience` says so.
    Anything,
}

type Claims = Map<String, Value>;

impl TokenRules {
    pub(super) fn check(
        &self,
        claims: &Claims,
        now: Timestamp,
    ) -> Result<ValidToken, InvalidToken> {
        let issuer = claims.get("iss").unwrap_or(&Value::Null);
        if !self.issuer.allows(slice::from_ref(issuer)) {
            return Err(InvalidToken::Issuer(loggable(issuer)));
        }
        let audience = claims.get("aud").unwrap_or(&Value::Null);
        if !self.audience.allows(values(audience)) {
            return Err(InvalidToken::Audience(loggable(audience)));
        }
        let expires_at = self.check_times(claims, now)?;
        let scope = claims.get(&self.scope_claim).unwrap_or(&Value::Null);
        check_scopes(scope).ok_or_else(|| invalid_claim(&self.scope_claim))?;
        let subject = claims.get(&self.subject_claim).and_then(Value::as_str);
        let subject = subject.unwrap_or_default().trim();
        if subject.is_empty() {
            return Err(invalid_claim(&self.subject_claim));
        }
        Ok(ValidToken {
            subject: subject.to_owned(),
            expires_at,
        })
    }

    /// Returns when the token expires. The time of its creation may be in the future, as in Kafka.
    fn check_times(&self, claims: &Claims, now: Timestamp) -> Result<Timestamp, InvalidToken> {
        let time = |name: &str| match claims.get(name) {
            None | Some(Value::Null) => Ok(None),
            Some(value) => time(value).map(Some).ok_or_else(|| invalid_claim(name)),
        };
        let expires_at = time("exp")?.ok_or_else(|| invalid_claim("exp"))?;
        let issued_at = time("iat")?.ok_or_else(|| invalid_claim("iat"))?;
        let not_before = time("nbf")?;
        let skew = i64::try_from(self.clock_skew.as_millis()).unwrap_or(i64::MAX);
        if expires_at.plus_millis(skew) <= now {
            return Err(InvalidToken::Expired);
        }
        if not_before.is_some_and(|start| start > now.plus_millis(skew)) {
            return Err(InvalidToken::NotYetValid);
        }
        if Some(expires_at) < not_before || expires_at < issued_at {
            return Err(invalid_claim("exp"));
        }
        Ok(expires_at)
    }
}

impl ExpectedClaim {
    fn allows(&self, values: &[Value]) -> bool {
        let Self::OneOf(expected) = self else {
            return true;
        };
        let is_expected = |value: &Value| expected.iter().any(|allowed| value == allowed);
        values.iter().any(is_expected)
    }
}

/// A claim can have one value or a list.
fn values(claim: &Value) -> &[Value] {
    match claim {
        Value::Array(values) => values,
        value => slice::from_ref(value),
    }
}

fn loggable(claim: &Value) -> ClaimedName {
    match claim {
        Value::String(text) => ClaimedName::new(text),
        other => ClaimedName::new(&other.to_string()),
    }
}

/// Converts seconds since 1970, possibly with a fraction.
fn time(value: &Value) -> Option<Timestamp> {
    const SECONDS_MAX: i64 = i64::MAX / 1000;
    let seconds = match value.as_i64() {
        Some(seconds) => seconds,
        None => value.as_f64()? as i64,
    };
    (0..SECONDS_MAX)
        .contains(&seconds)
        .then(|| Timestamp(seconds * 1000))
}

/// No scope may be empty or repeated.
fn check_scopes(claim: &Value) -> Option<()> {
    // Kafka also ignores a claim of any other type.
    if !claim.is_string() && !claim.is_array() {
        return Some(());
    }
    let mut known = BTreeSet::new();
    for scope in values(claim) {
        let scope = scope.as_str()?.trim();
        if scope.is_empty() || !known.insert(scope) {
            return None;
        }
    }
    Some(())
}

fn invalid_claim(name: &str) -> InvalidToken {
    InvalidToken::Claim(name.to_owned())
}
