//! Answers DescribeClientQuotas (KIP-546, KIP-612): finds the entities that match a filter.

use std::net::IpAddr;

use super::{CLIENT_ID, CONNECTION_CREATION_RATE, ClientQuotas, IP, QuotaRefusal, USER};

/// One component of a filter, as received.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FilterComponent {
    /// `user`, `client-id` or `ip`.
    pub entity_type: String,
    /// The kind of match: an exact name (0), the default (1), or any name including the default
    /// (2).
    pub match_type: i8,
    /// The name; only for an exact match.
    pub match_name: Option<String>,
}

/// The quotas of one entity, with Kafka's names. AlterClientQuotas sets the same quotas if it gets
/// them.
#[derive(Clone, Debug, PartialEq)]
pub struct EntityQuotas {
    /// The type and name of each part; `None` for the default.
    pub entity: Vec<(&'static str, Option<String>)>,
    /// The limits that are set.
    pub limits: Vec<(&'static str, f64)>,
}

/// The condition for one part of an entity.
enum Condition {
    /// The part must have this name, or be the default.
    Exactly(Option<String>),
    /// The part must be set.
    Any,
}

/// The entities that match all components and, if `strict`, have no other parts.
///
/// # Errors
/// The filter is invalid, as in Kafka's `ClientQuotasImage.describe`.
pub fn describe(
    quotas: &ClientQuotas,
    components: &[FilterComponent],
    strict: bool,
) -> Result<Vec<EntityQuotas>, QuotaRefusal> {
    let filter = conditions(components)?;
    let found = quotas.described().filter(|quotas| {
        let has = |(entity_type, condition): &(&str, Condition)| {
            let mut parts = quotas.entity.iter();
            let part = parts.find(|(part_type, _)| part_type == entity_type);
            part.is_some_and(|(_, name)| match condition {
                Condition::Exactly(wanted) => wanted == name,
                Condition::Any => true,
            })
        };
        (!strict || quotas.entity.len() == filter.len()) && filter.iter().all(has)
    });
    Ok(found.collect())
}

impl ClientQuotas {
    /// All quotas, with Kafka's names.
    pub fn described(&self) -> impl Iterator<Item = EntityQuotas> {
        let clients = self.entities.iter().map(|(entity, limits)| {
            let parts = [(CLIENT_ID, &entity.client_id), (USER, &entity.user)];
            let parts = parts.into_iter().filter_map(|(entity_type, name)| {
                let name = name.as_ref()?.on_wire();
                Some((entity_type, name.map(str::to_owned)))
            });
            let limits = limits.iter().map(|(key, limit)| (key.name(), limit.get()));
            EntityQuotas {
                entity: parts.collect(),
                limits: limits.collect(),
            }
        });
        let addresses = self.addresses.iter().map(|(address, limit)| EntityQuotas {
            entity: vec![(IP, address.map(|address| address.to_string()))],
            limits: vec![(CONNECTION_CREATION_RATE, limit.get())],
        });
        clients.chain(addresses)
    }
}

fn conditions(components: &[FilterComponent]) -> Result<Vec<(&str, Condition)>, QuotaRefusal> {
    let mut conditions: Vec<(&str, Condition)> = Vec::new();
    for component in components {
        let entity_type = component.entity_type.as_str();
        match entity_type {
            "" => return Err(QuotaRefusal::EmptyEntityType),
            USER | CLIENT_ID | IP => {}
            other => return Err(QuotaRefusal::UnsupportedEntityType(other.to_owned())),
        }
        if conditions.iter().any(|(other, _)| *other == entity_type) {
            return Err(QuotaRefusal::RepeatedEntityType(entity_type.to_owned()));
        }
        conditions.push((entity_type, condition(component)?));
    }
    if conditions.len() > 1 && conditions.iter().any(|(entity_type, _)| *entity_type == IP) {
        return Err(QuotaRefusal::IpAndOthersInFilter);
    }
    Ok(conditions)
}

fn condition(component: &FilterComponent) -> Result<Condition, QuotaRefusal> {
    match (component.match_type, &component.match_name) {
        (0, Some(name)) => {
            let address = name.parse::<IpAddr>().ok();
            let address = address.filter(|_| component.entity_type == IP);
            let name = address.map_or_else(|| name.clone(), |ip| ip.to_canonical().to_string());
            Ok(Condition::Exactly(Some(name)))
        }
        (0, None) => Err(QuotaRefusal::ExactWithoutMatch),
        (1, None) => Ok(Condition::Exactly(None)),
        (1, Some(_)) => Err(QuotaRefusal::UnwantedMatch("DEFAULT")),
        (2, None) => Ok(Condition::Any),
        (2, Some(_)) => Err(QuotaRefusal::UnwantedMatch("SPECIFIED")),
        (unknown, _) => Err(QuotaRefusal::UnknownMatchType(unknown)),
    }
}
