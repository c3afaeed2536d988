//! The settings of groups (Kafka's `GroupConfig`). They do not apply to classic groups, whose members
//! choose their own.
//!
//! The broker's settings give each number its default and its bounds: those of `consumer.X` are
//! `group.consumer.X`, `group.consumer.min.X` and `group.consumer.max.X`.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::layers::{BrokerLayers, ConfigSource};
use crate::setting::{
    ConfigError, Kind, Problem, Setting, Synonym, Table, Unit, ValidValues, Value, setting,
};
use crate::topic_config::Configs;

/// All settings of a group.
pub static GROUP_SETTINGS: Table = Table::new(&[CONSUMER, SHARE, STREAMS]);

/// The session timeout and the heartbeat interval of each type of group.
const SESSIONS: [(&str, &str); 3] = [
    (
        "consumer.session.timeout.ms",
        "consumer.heartbeat.interval.ms",
    ),
    ("share.session.timeout.ms", "share.heartbeat.interval.ms"),
    (
        "streams.session.timeout.ms",
        "streams.heartbeat.interval.ms",
    ),
];

/// What a broker's settings say about the numbers among the settings of groups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupDefaults(BTreeMap<&'static str, BoundedDefault>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct BoundedDefault {
    value: i64,
    /// Whether somebody has set the value.
    is_set: bool,
    min: i64,
    max: i64,
}

/// The settings of one group. Asking for a name that is not in the table is a bug.
#[derive(Clone, Copy, Debug)]
pub struct GroupConfig<'a> {
    defaults: &'a GroupDefaults,
    overrides: &'a Configs,
}

impl GroupDefaults {
    /// Reads the settings of a broker.
    pub fn of(layers: &BrokerLayers<'_>) -> Self {
        let rows = GROUP_SETTINGS.rows().filter_map(|row| {
            let value = number(layers.topic_default(row))?;
            let (kind, rest) = row.name.split_once('.')?;
            let bound = |side| {
                let row = layers.table.get(&format!("group.{kind}.{side}.{rest}"))?;
                number(layers.broker_value(row))
            };
            let sources = layers.values(row.synonyms);
            let default = BoundedDefault {
                value,
                is_set: sources
                    .iter()
                    .any(|(.., from)| *from != ConfigSource::Default),
                min: bound("min").unwrap_or(i64::MIN),
                max: bound("max").unwrap_or(i64::MAX),
            };
            Some((row.name, default))
        });
        Self(rows.collect())
    }

    /// The settings of a group that has these of its own.
    pub fn with<'a>(&'a self, overrides: &'a Configs) -> GroupConfig<'a> {
        let defaults = self;
        GroupConfig {
            defaults,
            overrides,
        }
    }

    /// Checks the settings of a group.
    ///
    /// # Errors
    /// A name is unknown, a value is out of bounds, or a session would end between two heartbeats.
    pub fn check(&self, configs: &Configs) -> Result<(), ConfigError> {
        let invalid = |name, value: i64, problem| ConfigError::Invalid {
            name,
            value: value.to_string(),
            problem,
        };
        for (key, value) in configs {
            GROUP_SETTINGS.check("group", key, value)?;
        }
        let group = self.with(configs);
        for (name, BoundedDefault { min, max, .. }) in &self.0 {
            match group.own(name) {
                Some(own) if own < *min => {
                    return Err(invalid(name, own, Problem::TooSmall(min.to_string())));
                }
                Some(own) if own > *max => {
                    return Err(invalid(name, own, Problem::TooLarge(max.to_string())));
                }
                _ => {}
            }
        }
        for (session, heartbeat) in SESSIONS {
            let is_own = configs.contains_key(session) || configs.contains_key(heartbeat);
            let (timeout, interval) = (group.number(session), group.number(heartbeat));
            if is_own && timeout <= interval {
                let problem = Problem::TooSmall(format!("{}, above {heartbeat}", interval + 1));
                return Err(invalid(session, timeout, problem));
            }
        }
        Ok(())
    }
}

impl GroupConfig<'_> {
    /// A number. The group's own is kept within the bounds, which may have changed since it was set.
    pub fn number(&self, name: &str) -> i64 {
        let BoundedDefault {
            value, min, max, ..
        } = self.defaults.0[name];
        self.own(name).map_or(value, |own| own.min(max).max(min))
    }

    /// A time in milliseconds.
    pub fn millis(&self, name: &str) -> Duration {
        Duration::from_millis(self.number(name).try_into().unwrap_or(0))
    }

    /// Whether a number was set, for the group or for the broker.
    pub fn is_set(&self, name: &str) -> bool {
        self.defaults.0[name].is_set || self.overrides.contains_key(name)
    }

    fn own(&self, name: &str) -> Option<i64> {
        number(
            GROUP_SETTINGS
                .get(name)?
                .parse(self.overrides.get(name)?)
                .ok(),
        )
    }
}

fn number(value: Option<Value>) -> Option<i64> {
    match value? {
        Value::Number(number) => Some(number),
        _ => None,
    }
}

const SHARE_GROUPS: &str = "share groups (KIP-932) are not supported yet";
const STREAMS_GROUPS: &str = "streams groups (KIP-1071) are not supported yet";

const fn millis(name: &'static str, default: &'static str, least: i64) -> Setting {
    setting(name, Kind::Int, Some(default))
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(least))
        .at_once()
}

const fn share(name: &'static str, kind: Kind, default: &'static str) -> Setting {
    setting(name, kind, Some(default))
        .at_once()
        .default_only(SHARE_GROUPS)
}

const fn streams(name: &'static str, kind: Kind, default: &'static str) -> Setting {
    setting(name, kind, Some(default))
        .at_once()
        .default_only(STREAMS_GROUPS)
}

const CONSUMER: &[Setting] = &[
    millis("consumer.session.timeout.ms", "45000", 1)
        .synonyms(&[Synonym::same("group.consumer.session.timeout.ms")])
        .says("How long a member may send no heartbeat before it is removed from the group."),
    millis("consumer.heartbeat.interval.ms", "5000", 1)
        .synonyms(&[Synonym::same("group.consumer.heartbeat.interval.ms")])
        .says("How often a member sends a heartbeat. Unless this is set for the group or the broker, the interval is shorter while the coordinator has few members, and during a rebalance."),
    millis("consumer.assignment.interval.ms", "1000", 0)
        .synonyms(&[Synonym::same("group.consumer.assignment.interval.ms")])
        .says("The shortest time between two assignments."),
];

const SHARE: &[Setting] = &[
    share("share.session.timeout.ms", Kind::Int, "45000")
        .unit(Unit::Millis)
        .says("How long a member may send no heartbeat before it is removed from the group."),
    share("share.heartbeat.interval.ms", Kind::Int, "5000")
        .unit(Unit::Millis)
        .says("How often a member sends a heartbeat."),
    share("share.assignment.interval.ms", Kind::Int, "1000")
        .unit(Unit::Millis)
        .says("The shortest time between two assignments."),
    share("share.record.lock.duration.ms", Kind::Int, "30000")
        .unit(Unit::Millis)
        .says("How long a record stays locked for the member that received it."),
    share("share.delivery.count.limit", Kind::Int, "5")
        .says("How many times a record is delivered at most."),
    share("share.partition.max.record.locks", Kind::Int, "2000")
        .says("How many records of a partition may be locked at once."),
    share("share.auto.offset.reset", Kind::String, "latest")
        .says("The offset at which a new group starts."),
    share("share.isolation.level", Kind::String, "read_uncommitted")
        .says("Whether records of open transactions are delivered."),
    share("share.renew.acknowledge.enable", Kind::Boolean, "true")
        .says("Whether a member may extend the lock of a record."),
    share("errors.deadletterqueue.topic.name", Kind::String, "")
        .says("The topic for records that could not be delivered."),
    share(
        "errors.deadletterqueue.copy.record.enable",
        Kind::Boolean,
        "false",
    )
    .says("Whether that topic receives the contents of the records."),
];

const STREAMS: &[Setting] = &[
    streams("streams.session.timeout.ms", Kind::Int, "45000")
        .unit(Unit::Millis)
        .says("How long a member may send no heartbeat before it is removed from the group."),
    streams("streams.heartbeat.interval.ms", Kind::Int, "5000")
        .unit(Unit::Millis)
        .says("How often a member sends a heartbeat."),
    streams("streams.assignment.interval.ms", Kind::Int, "1000")
        .unit(Unit::Millis)
        .says("The shortest time between two assignments."),
    streams("streams.initial.rebalance.delay.ms", Kind::Int, "3000")
        .unit(Unit::Millis)
        .says("How long an empty group waits for more members."),
    streams("streams.num.standby.replicas", Kind::Int, "0")
        .says("The number of standby copies of each task's state."),
    streams("streams.assignor.name", Kind::String, "sticky").says("How tasks are assigned."),
    streams("streams.rack.aware.assignment.tags", Kind::List, "")
        .says("The member tags used to place standby copies on different racks."),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_group_setting_of_kafka_4_4_is_listed() {
        assert_eq!(GROUP_SETTINGS.rows().count(), 21);
        for row in GROUP_SETTINGS.rows() {
            let default = row.default.expect("each has one");
            assert!(row.check(default).is_ok(), "{}", row.name);
            assert!(!row.sentence.is_empty(), "{}", row.name);
        }
    }
}
