//! The settings of groups (Kafka's `GroupConfig`). They do not apply to classic groups, whose members
//! choose their own.
//!
//! The broker's settings give each number its default and its bounds: those of `consumer.X` are
//! `group.consumer.X`, `group.consumer.min.X` and `group.consumer.max.X`.

mod offset_reset;

use std::collections::BTreeMap;
use std::time::Duration;

use klamm_model::TopicName;

pub use self::offset_reset::OffsetReset;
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

/// The defaults and bounds of the numeric group settings, taken from the broker's settings.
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
                let rest = rest.trim_start_matches("num.");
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

    /// The effective settings of a group with these overrides.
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
        group.check_texts()?;
        for (session, heartbeat) in SESSIONS {
            let is_own = configs.contains_key(session) || configs.contains_key(heartbeat);
            let timeout = group.number(session);
            let interval = group.number(heartbeat);
            if is_own && timeout <= interval {
                let problem = Problem::TooSmall(format!("{}, above {heartbeat}", interval + 1));
                return Err(invalid(session, timeout, problem));
            }
        }
        Ok(())
    }
}

impl<'a> GroupConfig<'a> {
    /// A numeric setting. A group's override is clamped to the bounds, which may have changed since it was set.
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

    /// A text, as it was set.
    pub fn text(&self, name: &str) -> &'a str {
        let default = || GROUP_SETTINGS.get(name)?.default;
        let own = self.overrides.get(name).map(String::as_str);
        own.or_else(default).unwrap_or_default().trim()
    }

    /// A boolean.
    pub fn flag(&self, name: &str) -> bool {
        self.text(name).eq_ignore_ascii_case("true")
    }

    /// The topic for records that a share group has given up; empty if there is none.
    pub fn dead_letter_topic(&self) -> &'a str {
        self.text(DEAD_LETTER_TOPIC)
    }

    /// Where a share group begins.
    pub fn offset_reset(&self) -> OffsetReset {
        OffsetReset::parse(self.text(OFFSET_RESET)).unwrap_or(OffsetReset::Latest)
    }

    fn check_texts(&self) -> Result<(), ConfigError> {
        let topic = self.dead_letter_topic();
        let (name, wanted) = if OffsetReset::parse(self.text(OFFSET_RESET)).is_none() {
            (
                OFFSET_RESET,
                "earliest, latest, or by_duration: and a duration such as PT1H or P2DT30M",
            )
        } else if topic.starts_with("__") || !topic.is_empty() && TopicName::new(topic).is_err() {
            (
                DEAD_LETTER_TOPIC,
                "a valid name of a topic (letters, digits, ., _ and -) that does not begin with __",
            )
        } else {
            return Ok(());
        };
        let value = self.text(name).to_owned();
        let problem = Problem::Not(wanted);
        Err(ConfigError::Invalid {
            name,
            value,
            problem,
        })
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

const OFFSET_RESET: &str = "share.auto.offset.reset";
const DEAD_LETTER_TOPIC: &str = "errors.deadletterqueue.topic.name";

const fn millis(name: &'static str, default: &'static str, least: i64) -> Setting {
    setting(name, Kind::Int, Some(default))
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(least))
        .at_once()
}

const fn plain(name: &'static str, kind: Kind, default: &'static str) -> Setting {
    setting(name, kind, Some(default)).at_once()
}

const SESSION: &str = "A member is removed from the group if it sends no heartbeat for this long.";
const HEARTBEAT: &str = "How often a member sends a heartbeat. By default, the coordinator shortens the interval during rebalances. The interval is also shorter while the coordinator's groups have few members in total. Setting a value on the group or the broker makes the interval fixed.";
const ASSIGNMENT: &str =
    "The minimum time before the coordinator recomputes the group's assignment.";

const CONSUMER: &[Setting] = &[
    millis("consumer.session.timeout.ms", "45000", 1)
        .synonyms(&[Synonym::same("group.consumer.session.timeout.ms")])
        .says(SESSION),
    millis("consumer.heartbeat.interval.ms", "5000", 1)
        .synonyms(&[Synonym::same("group.consumer.heartbeat.interval.ms")])
        .says(HEARTBEAT),
    millis("consumer.assignment.interval.ms", "1000", 0)
        .synonyms(&[Synonym::same("group.consumer.assignment.interval.ms")])
        .says(ASSIGNMENT),
];

const SHARE: &[Setting] = &[
    millis("share.session.timeout.ms", "45000", 1)
        .synonyms(&[Synonym::same("group.share.session.timeout.ms")])
        .says(SESSION),
    millis("share.heartbeat.interval.ms", "5000", 1)
        .synonyms(&[Synonym::same("group.share.heartbeat.interval.ms")])
        .says(HEARTBEAT),
    millis("share.assignment.interval.ms", "1000", 0)
        .synonyms(&[Synonym::same("group.share.assignment.interval.ms")])
        .says(ASSIGNMENT),
    millis("share.record.lock.duration.ms", "30000", 1000)
        .synonyms(&[Synonym::same("group.share.record.lock.duration.ms")])
        .says("How long a record stays locked for the member that received it."),
    plain("share.delivery.count.limit", Kind::Int, "5")
        .valid(ValidValues::Between(2, 25))
        .synonyms(&[Synonym::same("group.share.delivery.count.limit")])
        .says("The maximum number of delivery attempts for a record."),
    plain("share.partition.max.record.locks", Kind::Int, "2000")
        .valid(ValidValues::AtLeast(100))
        .synonyms(&[Synonym::same("group.share.partition.max.record.locks")])
        .says("The maximum number of in-flight records per partition."),
    plain(OFFSET_RESET, Kind::String, "latest")
        .says("Where the group starts when it reads a topic for the first time. Use `latest`, `earliest`, or a duration such as `by_duration:PT1H` for one hour ago."),
    plain("share.isolation.level", Kind::String, "read_uncommitted")
        .valid(ValidValues::OneOf(&["read_committed", "read_uncommitted"]))
        .says("Whether records of open and aborted transactions are delivered."),
    plain("share.renew.acknowledge.enable", Kind::Boolean, "true")
        .says("Whether a member may extend the lock of a record."),
    plain(DEAD_LETTER_TOPIC, Kind::String, "")
        .says("The group's [dead-letter topic](groups.md#dead-letters). The broker writes a dead letter when a record is rejected or reaches the delivery limit."),
    plain("errors.deadletterqueue.copy.record.enable", Kind::Boolean, "false")
        .says("Whether a dead letter includes the key and value of the original record."),
];

const STREAMS: &[Setting] = &[
    millis("streams.session.timeout.ms", "45000", 1)
        .synonyms(&[Synonym::same("group.streams.session.timeout.ms")])
        .says(SESSION),
    millis("streams.heartbeat.interval.ms", "5000", 1)
        .synonyms(&[Synonym::same("group.streams.heartbeat.interval.ms")])
        .says(HEARTBEAT),
    millis("streams.assignment.interval.ms", "1000", 0)
        .synonyms(&[Synonym::same("group.streams.assignment.interval.ms")])
        .says(ASSIGNMENT),
    millis("streams.initial.rebalance.delay.ms", "3000", 0)
        .synonyms(&[Synonym::same("group.streams.initial.rebalance.delay.ms")])
        .says("How long an empty group waits for more members."),
    plain("streams.num.standby.replicas", Kind::Int, "0")
        .valid(ValidValues::AtLeast(0))
        .synonyms(&[Synonym::same("group.streams.num.standby.replicas")])
        .says("The number of standby copies of each task's state."),
    plain("streams.assignor.name", Kind::String, "sticky")
        .default_only("there is no other assignor")
        .says("How tasks are assigned."),
    plain("streams.rack.aware.assignment.tags", Kind::List, "")
        .default_only("the assignor does not look at tags")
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
