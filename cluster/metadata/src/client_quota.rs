//! Client quotas: limits on what clients may request from a broker per second (KIP-13, KIP-55,
//! KIP-124), and on new connections from one address (KIP-612).
//!
//! A quota is set for an *entity*: a user, a client-id, or a client-id of a user. Each part is
//! either a name or the default, which applies to all names without an entity of their own.
//! [`ClientQuotas::resolve`] finds the quota of a client, in the same order as Kafka's
//! `ClientQuotaManager`. Addresses have only one quota, and are not combined with users and
//! client-ids.
//!
//! Not here: measuring what clients use, and throttling them.

mod describe;
mod refusal;

#[cfg(test)]
mod tests;

use std::net::IpAddr;

use rpds::RedBlackTreeMapSync;

use crate::record::MetadataRecord;

pub use describe::{EntityQuotas, FilterComponent, describe};
pub use refusal::QuotaRefusal;

/// The quantities that can be limited (Kafka's `QuotaConfig`). The numbers are written to the
/// metadata log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum QuotaKey {
    /// `producer_byte_rate`: bytes of Produce requests per second.
    ProducerByteRate = 1,
    /// `consumer_byte_rate`: bytes of Fetch responses per second.
    ConsumerByteRate = 2,
    /// `request_percentage`: time that a broker's threads spend on requests, in percent of one
    /// thread.
    RequestPercentage = 3,
}

/// A limit: finite, and greater than 0.
#[derive(Clone, Copy, Debug, PartialEq, PartialOrd)]
pub struct QuotaLimit(f64);

// Never NaN, so equality is reflexive.
impl Eq for QuotaLimit {}

/// The entity that a quota is set for: a user, a client-id, or both. At least one of them is set.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct QuotaEntity {
    /// The user part.
    pub user: Option<EntityName>,
    /// The client-id part.
    pub client_id: Option<EntityName>,
}

/// A name, or the default for all names without an entity of their own.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum EntityName {
    /// `<default>`, which is null on the wire.
    Default,
    /// A single name; never empty.
    Named(String),
}

/// The limits of one entity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct QuotaLimits([Option<QuotaLimit>; QuotaKey::ALL.len()]);

/// All quotas of the cluster. Cloning is cheap, since clones share their data.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct ClientQuotas {
    entities: RedBlackTreeMapSync<QuotaEntity, QuotaLimits>,
    /// Limits for new connections by address; `None` is the default for all others.
    addresses: RedBlackTreeMapSync<Option<IpAddr>, QuotaLimit>,
}

/// The connections that share one limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QuotaScope {
    /// The connections of one user with one client-id.
    UserAndClientId,
    /// All connections of the user.
    User,
    /// All connections with the client-id, whoever they are.
    ClientId,
}

/// The types of the parts of an entity.
pub(crate) const USER: &str = "user";
pub(crate) const CLIENT_ID: &str = "client-id";
pub(crate) const IP: &str = "ip";
/// The only quota of addresses: new connections per second.
pub(crate) const CONNECTION_CREATION_RATE: &str = "connection_creation_rate";

impl QuotaKey {
    /// All keys, in the order of their numbers.
    pub const ALL: [Self; 3] = [
        Self::ProducerByteRate,
        Self::ConsumerByteRate,
        Self::RequestPercentage,
    ];

    /// Kafka's name of the key.
    pub const fn name(self) -> &'static str {
        match self {
            Self::ProducerByteRate => "producer_byte_rate",
            Self::ConsumerByteRate => "consumer_byte_rate",
            Self::RequestPercentage => "request_percentage",
        }
    }

    /// The key with this name, if there is one.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|key| key.name() == name)
    }

    /// The position of the key in [`ALL`](Self::ALL).
    pub const fn index(self) -> usize {
        self as usize - 1
    }
}

impl QuotaLimit {
    /// `None` unless the number is finite and greater than 0.
    pub fn new(number: f64) -> Option<Self> {
        (number.is_finite() && number > 0.0).then_some(Self(number))
    }

    /// The limit in the unit of its key, per second.
    pub const fn get(self) -> f64 {
        self.0
    }
}

impl EntityName {
    /// The name as sent on the wire; null for the default.
    pub fn on_wire(&self) -> Option<&str> {
        match self {
            Self::Default => None,
            Self::Named(name) => Some(name),
        }
    }
}

impl QuotaLimits {
    /// The limit for this key, if set.
    pub fn get(&self, key: QuotaKey) -> Option<QuotaLimit> {
        self.0[key.index()]
    }

    /// All limits that are set.
    pub fn iter(&self) -> impl Iterator<Item = (QuotaKey, QuotaLimit)> {
        let all = QuotaKey::ALL.into_iter().zip(self.0);
        all.filter_map(|(key, limit)| Some((key, limit?)))
    }

    fn is_empty(&self) -> bool {
        self.iter().next().is_none()
    }
}

impl ClientQuotas {
    /// Whether requests are unlimited, because no user or client-id has a quota.
    pub fn is_empty(&self) -> bool {
        self.entities.is_empty()
    }

    /// The limits set for exactly this entity.
    pub fn limits(&self, entity: &QuotaEntity) -> QuotaLimits {
        self.entities.get(entity).copied().unwrap_or_default()
    }

    /// How many connections per second a client may open from this address.
    pub fn connection_creation_rate(&self, address: IpAddr) -> Option<QuotaLimit> {
        let own = self.addresses.get(&Some(address.to_canonical()));
        own.or_else(|| self.addresses.get(&None)).copied()
    }

    /// The limit set for exactly this address, or for the default.
    pub(crate) fn limit_of_address(&self, address: Option<IpAddr>) -> Option<QuotaLimit> {
        self.addresses.get(&address).copied()
    }

    /// The records that set all these quotas.
    pub(crate) fn records(&self) -> impl Iterator<Item = MetadataRecord> {
        let of_entities = self.entities.iter().flat_map(|(entity, limits)| {
            limits
                .iter()
                .map(|(key, limit)| MetadataRecord::ClientQuota {
                    entity: entity.clone(),
                    key,
                    limit: Some(limit),
                })
        });
        let of_address = |(address, limit): (&_, &_)| MetadataRecord::AddressQuota {
            address: *address,
            limit: Some(*limit),
        };
        of_entities.chain(self.addresses.iter().map(of_address))
    }

    /// Sets the limit of an address or of the default, or removes it.
    pub(crate) fn set_address(&mut self, address: Option<IpAddr>, limit: Option<QuotaLimit>) {
        match limit {
            Some(limit) => self.addresses.insert_mut(address, limit),
            None => drop(self.addresses.remove_mut(&address)),
        }
    }

    /// Sets a limit, or removes it.
    pub(crate) fn set(&mut self, entity: &QuotaEntity, key: QuotaKey, limit: Option<QuotaLimit>) {
        let mut limits = self.limits(entity);
        limits.0[key.index()] = limit;
        if limits.is_empty() {
            self.entities.remove_mut(entity);
        } else {
            self.entities.insert_mut(entity.clone(), limits);
        }
    }

    /// The limit that applies to a client: that of the most specific entity with a limit for this
    /// key, as in `ClientQuotaManager.DefaultQuotaCallback`.
    ///
    /// The default limits for client-ids also apply to clients that send no client-id. Kafka
    /// exempts them, so any client could avoid a default limit by omitting its client-id.
    pub fn resolve(
        &self,
        key: QuotaKey,
        user: &str,
        client_id: &str,
    ) -> Option<(QuotaScope, QuotaLimit)> {
        let user = Some(EntityName::Named(user.to_owned()));
        let client_id = Some(EntityName::Named(client_id.to_owned()));
        let default = Some(EntityName::Default);
        let order = [
            (&user, &client_id, QuotaScope::UserAndClientId),
            (&user, &default, QuotaScope::UserAndClientId),
            (&user, &None, QuotaScope::User),
            (&default, &client_id, QuotaScope::UserAndClientId),
            (&default, &default, QuotaScope::UserAndClientId),
            (&default, &None, QuotaScope::User),
            (&None, &client_id, QuotaScope::ClientId),
            (&None, &default, QuotaScope::ClientId),
        ];
        order.into_iter().find_map(|(user, client_id, shared_by)| {
            let entity = QuotaEntity {
                user: user.clone(),
                client_id: client_id.clone(),
            };
            let limit = self.entities.get(&entity)?.get(key)?;
            Some((shared_by, limit))
        })
    }
}

impl std::fmt::Display for QuotaKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name())
    }
}
