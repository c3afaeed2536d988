//! Decides CreateDelegationToken, RenewDelegationToken and ExpireDelegationToken (KIP-48).
//!
//! Clients name a token by its password, which only the brokers' secret connects to an id. So the
//! caller passes a function that recognizes the id. Without a secret there are no tokens, and the
//! caller refuses all requests.

use std::sync::Arc;

use klamm_model::{Principal, Timestamp};

use super::{Controller, Decision};
use crate::delegation_token::DelegationToken;
use crate::image::SECURITY_LEVEL;
use crate::record::MetadataRecord;
use crate::refusal::Refusal;

/// A token to create.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewDelegationToken {
    /// The principal in whose name the token is used.
    pub owner: Principal,
    /// The principal that requests the token.
    pub requester: Principal,
    /// Others who may renew the token.
    pub renewers: Vec<Principal>,
    /// How long the token can be renewed; 0 or less for as long as the settings allow.
    pub max_lifetime_ms: i64,
}

/// How long tokens are valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TokenLifetimes {
    /// `delegation.token.max.lifetime.ms`: from its creation on, however often it is renewed.
    pub max_ms: i64,
    /// `delegation.token.expiry.time.ms`: until it has to be renewed.
    pub renewal_ms: i64,
}

/// Limit for the expired tokens that are removed at once
/// (`DelegationTokenControlManager.sweepExpiredDelegationTokens`).
const REMOVED_AT_ONCE_MAX: usize = 1_000;

impl Controller<'_> {
    /// Creates a token. The reply is its id with the token.
    ///
    /// # Errors
    /// A renewer is not a user, or a broker is too old.
    pub fn create_delegation_token(
        &mut self,
        new: NewDelegationToken,
        lifetimes: TokenLifetimes,
        now: Timestamp,
    ) -> Result<Decision<(String, DelegationToken)>, Refusal> {
        self.image
            .require_level(SECURITY_LEVEL, "A delegation token")?;
        if new.renewers.iter().any(|renewer| renewer.kind() != "User") {
            return Err(Refusal::RenewerIsNoUser);
        }
        let expires_max = now.plus_millis(shorter(lifetimes.max_ms, new.max_lifetime_ms));
        let token = DelegationToken {
            owner: new.owner,
            requester: new.requester,
            renewers: new.renewers,
            issued: now,
            expires: expires_max.min(now.plus_millis(lifetimes.renewal_ms)),
            expires_max,
        };
        let id = self.ids.draw().to_string();
        let record = MetadataRecord::DelegationToken {
            id: id.clone(),
            token: Some(token.clone()),
        };
        Ok(Decision {
            records: vec![record],
            reply: (id, token),
        })
    }

    /// Renews a token for `period_ms`, or as long as the settings allow if that is 0 or less. The
    /// reply is when the token expires.
    ///
    /// # Errors
    /// There is no such token, it has expired, or `principal` may not renew it.
    pub fn renew_delegation_token(
        &self,
        is_named: impl Fn(&str) -> bool,
        principal: &Principal,
        period_ms: i64,
        lifetimes: TokenLifetimes,
        now: Timestamp,
    ) -> Result<Decision<Timestamp>, Refusal> {
        let (id, token) = self.named_token(is_named)?;
        if token.is_expired(now) {
            return Err(Refusal::TokenExpired);
        }
        if !token.may_be_renewed_by(principal) {
            return Err(Refusal::NotARenewer);
        }
        let period_ms = shorter(lifetimes.renewal_ms, period_ms);
        Ok(expiring(id, token, now.plus_millis(period_ms)))
    }

    /// Lets a token expire after `period_ms`, or removes it if that is negative. The reply is when
    /// the token expires.
    ///
    /// # Errors
    /// There is no such token, `principal` may not change it, or it has expired already.
    pub fn expire_delegation_token(
        &self,
        is_named: impl Fn(&str) -> bool,
        principal: &Principal,
        period_ms: i64,
        now: Timestamp,
    ) -> Result<Decision<Timestamp>, Refusal> {
        let (id, token) = self.named_token(is_named)?;
        if !token.may_be_renewed_by(principal) {
            return Err(Refusal::NotARenewer);
        }
        if period_ms < 0 {
            let records = vec![removed(id)];
            return Ok(Decision {
                records,
                reply: now,
            });
        }
        if token.is_expired(now) {
            return Err(Refusal::TokenExpired);
        }
        Ok(expiring(id, token, now.plus_millis(period_ms)))
    }

    /// Removes expired tokens; if there are many, only some of them.
    pub fn remove_expired_tokens(&self, now: Timestamp) -> Vec<MetadataRecord> {
        let tokens = self.image.delegation_tokens();
        let expired = tokens.filter(|(_, token)| token.is_expired(now));
        let removed = expired.map(|(id, _)| removed(id));
        removed.take(REMOVED_AT_ONCE_MAX).collect()
    }

    fn named_token(
        &self,
        is_named: impl Fn(&str) -> bool,
    ) -> Result<(&str, &Arc<DelegationToken>), Refusal> {
        let mut tokens = self.image.delegation_tokens();
        let named = tokens.find(|(id, _)| is_named(id));
        named.ok_or(Refusal::NoDelegationToken)
    }
}

/// The requested time if it is positive, but at most `max_ms`.
fn shorter(max_ms: i64, requested_ms: i64) -> i64 {
    match requested_ms {
        ..=0 => max_ms,
        _ => max_ms.min(requested_ms),
    }
}

fn expiring(id: &str, token: &DelegationToken, at: Timestamp) -> Decision<Timestamp> {
    let expires = at.min(token.expires_max);
    let token = DelegationToken {
        expires,
        ..token.clone()
    };
    Decision {
        records: vec![MetadataRecord::DelegationToken {
            id: id.to_owned(),
            token: Some(token),
        }],
        reply: expires,
    }
}

fn removed(id: &str) -> MetadataRecord {
    MetadataRecord::DelegationToken {
        id: id.to_owned(),
        token: None,
    }
}
