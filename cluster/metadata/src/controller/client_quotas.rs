//! Decides AlterClientQuotas (KIP-546, KIP-612).

use std::collections::BTreeMap;
use std::net::IpAddr;

use super::{Controller, Decision};
use crate::client_quota::{
    CLIENT_ID, CONNECTION_CREATION_RATE, EntityName, IP, QuotaEntity, QuotaKey, QuotaLimit,
    QuotaRefusal, USER,
};
use crate::image::SECURITY_LEVEL;
use crate::record::MetadataRecord;

/// The requested changes for one entity, as received.
#[derive(Clone, Debug, PartialEq)]
pub struct QuotaAlteration {
    /// Type and name of each part; a null name means the default.
    pub entity: EntityParts,
    /// The changes.
    pub ops: Vec<QuotaOp>,
}

/// An entity as the type and name of its parts. If a type occurs twice, the last one counts.
pub type EntityParts = BTreeMap<String, Option<String>>;

/// A change of one limit.
#[derive(Clone, Debug, PartialEq)]
pub struct QuotaOp {
    /// Kafka's name of the quota.
    pub key: String,
    /// The new limit; `None` removes it.
    pub value: Option<f64>,
}

/// The outcome for each entity of the request.
pub type AlterQuotasReply = Vec<(EntityParts, Result<(), QuotaRefusal>)>;

/// A quota of Kafka that Klamm does not support (KIP-599).
const CONTROLLER_MUTATION_RATE: &str = "controller_mutation_rate";
/// The largest fraction that counts as a rounding error of a whole number.
const FRACTION_MAX: f64 = 1e-6;

/// Who a quota applies to.
enum Entity {
    Client(QuotaEntity),
    /// `None` is the default.
    Address(Option<IpAddr>),
}

/// A type of whole numbers in Java.
struct Integer {
    name: &'static str,
    max: f64,
}

const INT: Integer = Integer {
    name: "an INT",
    max: i32::MAX as f64,
};
const LONG: Integer = Integer {
    name: "a LONG",
    max: i64::MAX as f64,
};

impl Controller<'_> {
    /// AlterClientQuotas: either all changes of an entity are made, or none. If an entity occurs
    /// twice, the first change is made, but the reply is an error, as in Kafka.
    pub fn alter_client_quotas(
        &self,
        alterations: &[QuotaAlteration],
        validate_only: bool,
    ) -> Decision<AlterQuotasReply> {
        let mut records = Vec::new();
        let mut reply = AlterQuotasReply::new();
        let mut positions: BTreeMap<&EntityParts, usize> = BTreeMap::new();
        for QuotaAlteration { entity, ops } in alterations {
            let mut keys: Vec<&str> = ops.iter().map(|op| op.key.as_str()).collect();
            keys.sort_unstable();
            let repeats_key = keys.windows(2).any(|pair| pair[0] == pair[1]);
            let known = positions.get(entity).copied();
            let outcome = if repeats_key || known.is_some() {
                Err(QuotaRefusal::DuplicateEntity(shown(entity)))
            } else {
                self.altered(entity, ops).map(|new| records.extend(new))
            };
            match known {
                Some(position) => reply[position].1 = outcome,
                None => {
                    positions.insert(entity, reply.len());
                    reply.push((entity.clone(), outcome));
                }
            }
        }
        if validate_only {
            records.clear();
        }
        Decision { records, reply }
    }

    fn altered(
        &self,
        parts: &EntityParts,
        ops: &[QuotaOp],
    ) -> Result<Vec<MetadataRecord>, QuotaRefusal> {
        match entity(parts)? {
            Entity::Client(entity) => self.altered_client(&entity, ops),
            Entity::Address(address) => self.altered_address(address, ops),
        }
    }

    fn altered_client(
        &self,
        entity: &QuotaEntity,
        ops: &[QuotaOp],
    ) -> Result<Vec<MetadataRecord>, QuotaRefusal> {
        let current = self.image.client_quotas().limits(entity);
        let mut records = Vec::new();
        for QuotaOp { key: name, value } in ops {
            // Removing a quota that cannot be set has no effect.
            let key = match (QuotaKey::from_name(name), value) {
                (Some(key), _) => key,
                (None, None) => continue,
                (None, Some(_)) if name == CONTROLLER_MUTATION_RATE => {
                    return Err(QuotaRefusal::NotEnforced(name.clone()));
                }
                (None, Some(_)) => return Err(QuotaRefusal::InvalidKey(name.clone())),
            };
            let integer = match key {
                QuotaKey::ProducerByteRate | QuotaKey::ConsumerByteRate => Some(LONG),
                QuotaKey::RequestPercentage => None,
            };
            let limit = value.map(|value| limit(name, value, integer)).transpose()?;
            if current.get(key) != limit {
                records.push(MetadataRecord::ClientQuota {
                    entity: entity.clone(),
                    key,
                    limit,
                });
            }
        }
        Ok(records)
    }

    fn altered_address(
        &self,
        address: Option<IpAddr>,
        ops: &[QuotaOp],
    ) -> Result<Vec<MetadataRecord>, QuotaRefusal> {
        let current = self.image.client_quotas().limit_of_address(address);
        let mut records = Vec::new();
        for QuotaOp { key: name, value } in ops {
            let limit = match value {
                Some(_) if name != CONNECTION_CREATION_RATE => {
                    return Err(QuotaRefusal::InvalidKey(name.clone()));
                }
                Some(value) => Some(limit(name, *value, Some(INT))?),
                None if name != CONNECTION_CREATION_RATE => continue,
                None => None,
            };
            if current != limit {
                self.image
                    .require_level(SECURITY_LEVEL, "A quota for an address")?;
                records.push(MetadataRecord::AddressQuota { address, limit });
            }
        }
        Ok(records)
    }
}

fn entity(parts: &EntityParts) -> Result<Entity, QuotaRefusal> {
    let mut client = QuotaEntity {
        user: None,
        client_id: None,
    };
    let mut address = None;
    for (entity_type, name) in parts {
        let (entity_type, place) = match entity_type.as_str() {
            USER => (USER, &mut client.user),
            CLIENT_ID => (CLIENT_ID, &mut client.client_id),
            IP => (IP, &mut address),
            other => return Err(QuotaRefusal::UnhandledEntityType(other.to_owned())),
        };
        *place = Some(match name {
            Some(name) if name.is_empty() => return Err(QuotaRefusal::EmptyName(entity_type)),
            Some(name) => EntityName::Named(name.clone()),
            None => EntityName::Default,
        });
    }
    let is_client = client.user.is_some() || client.client_id.is_some();
    match address {
        Some(_) if is_client => Err(QuotaRefusal::IpAndOthers),
        Some(EntityName::Default) => Ok(Entity::Address(None)),
        Some(EntityName::Named(name)) => match name.parse::<IpAddr>() {
            Ok(address) => Ok(Entity::Address(Some(address.to_canonical()))),
            Err(_) => Err(QuotaRefusal::InvalidIp(name)),
        },
        None if is_client => Ok(Entity::Client(client)),
        None => Err(QuotaRefusal::EmptyEntity),
    }
}

/// Checks a limit, as `ClientQuotaControlManager.validateQuotaKeyValue` does. Some are whole numbers.
fn limit(name: &str, value: f64, integer: Option<Integer>) -> Result<QuotaLimit, QuotaRefusal> {
    let Some(limit) = QuotaLimit::new(value) else {
        return Err(match value.is_finite() {
            true => QuotaRefusal::NotPositive(name.to_owned()),
            false => QuotaRefusal::NotFinite(name.to_owned()),
        });
    };
    match integer {
        Some(integer) if value > integer.max => Err(QuotaRefusal::TooLarge {
            key: name.to_owned(),
            kind: integer.name,
        }),
        Some(_) if value % 1.0 > FRACTION_MAX => Err(QuotaRefusal::Fractional(name.to_owned())),
        _ => Ok(limit),
    }
}

/// The text of a `ClientQuotaEntity` in Java.
fn shown(parts: &EntityParts) -> String {
    let parts: Vec<_> = parts
        .iter()
        .map(|(entity_type, name)| format!("{entity_type}={}", name.as_deref().unwrap_or("null")))
        .collect();
    format!("ClientQuotaEntity(entries={{{}}})", parts.join(", "))
}
