//! Delegation tokens: credentials that a client creates for others, who then act in its name for a
//! while (KIP-48, KIP-373).
//!
//! The password of a token is derived from its id and a secret of the brokers, so it is not stored.

use klamm_model::{Principal, Timestamp};

/// A delegation token. Its id is stored beside it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DelegationToken {
    /// The principal in whose name the token is used.
    pub owner: Principal,
    /// The principal that created the token.
    pub requester: Principal,
    /// Principals that may renew the token and let it expire, besides the owner.
    pub renewers: Vec<Principal>,
    /// When the token was created.
    pub issued: Timestamp,
    /// The last moment at which the token is valid, unless it is renewed.
    pub expires: Timestamp,
    /// The last moment to which the token can be renewed.
    pub expires_max: Timestamp,
}

impl DelegationToken {
    /// Whether the token is no longer valid.
    pub fn is_expired(&self, now: Timestamp) -> bool {
        self.expires.min(self.expires_max) < now
    }

    /// Whether a principal may list the token without an ACL, and selects it as a filter
    /// (`TokenInformation.ownerOrRenewer`).
    pub fn concerns(&self, principal: &Principal) -> bool {
        self.requester == *principal || self.may_be_renewed_by(principal)
    }

    /// Whether a principal may renew the token, and let it expire. As in Kafka, having requested the
    /// token is not enough.
    pub(crate) fn may_be_renewed_by(&self, principal: &Principal) -> bool {
        self.owner == *principal || self.renewers.contains(principal)
    }
}
