//! Parses and checks values, with Kafka's rules and error texts.

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;

use super::{Kind, NetworkRacks, Setting, SupportLevel, ValidValues};
use crate::topic_config::{RelayRefusal, RemoteRefusal, ValidationRefusal};

/// A parsed value. It is printed in the same format as in Kafka (`ConfigDef.convertToString`).
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// A value of [`Kind::Boolean`].
    Boolean(bool),
    /// A value of [`Kind::Short`], [`Kind::Int`] or [`Kind::Long`].
    Number(i64),
    /// A value of [`Kind::Double`].
    Real(f64),
    /// A value of [`Kind::String`], [`Kind::Password`] or [`Kind::Class`].
    Text(String),
    /// A value of [`Kind::List`].
    List(Vec<String>),
}

/// The reason for refusing a configuration.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// This kind of resource has no such setting.
    #[error("Unknown {what} config name: {name}")]
    Unknown {
        /// "topic", "group" or "broker".
        what: &'static str,
        /// The given name.
        name: String,
    },
    /// The setting does not accept the value.
    #[error("Invalid value {value} for configuration {name}: {problem}")]
    Invalid {
        /// The name of the setting.
        name: &'static str,
        /// The given value, in normalized form if it could be parsed.
        value: String,
        /// The problem with the value.
        problem: Problem,
    },
    /// The value requires something that Klamm does not support.
    #[error("Invalid value {value} for configuration {name}: not supported by Klamm: {reason}")]
    NotServed {
        /// The name of the setting.
        name: &'static str,
        /// The given value.
        value: String,
        /// The reason, and which value is accepted.
        reason: &'static str,
    },
    /// The minimum compaction lag exceeds the maximum (`LogConfig.validateTopicLogConfigValues`).
    #[error(
        "conflict topic config setting min.compaction.lag.ms ({least}) > max.compaction.lag.ms ({most})"
    )]
    CompactionLag {
        /// `min.compaction.lag.ms`.
        least: u64,
        /// `max.compaction.lag.ms`.
        most: u64,
    },
    /// The settings for remote storage contradict others.
    #[error(transparent)]
    Remote(#[from] RemoteRefusal),
    /// The relay cannot be turned on.
    #[error(transparent)]
    Relay(#[from] RelayRefusal),
    /// The validation of schema ids cannot be turned on.
    #[error(transparent)]
    Validation(#[from] ValidationRefusal),
    /// These settings do not allow a table.
    #[error("{0}")]
    Table(String),
    /// A setting has a null value.
    #[error("Null value not supported for topic configs: {}", .0.join(","))]
    Null(Vec<String>),
}

/// The problem with a value (with the texts of `ConfigDef`).
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Problem {
    /// The value is not a boolean.
    #[error("Expected value to be either true or false")]
    NotBoolean,
    /// The value is not a number, or is too large for its type.
    #[error("Not a number of type {0}")]
    NotNumber(Kind),
    /// Too small.
    #[error("Value must be at least {0}")]
    TooSmall(String),
    /// Too large.
    #[error("Value must be no more than {0}")]
    TooLarge(String),
    /// The value is not one of the accepted texts.
    #[error("String must be one of: {}", .0.join(", "))]
    NotOneOf(&'static [&'static str]),
    /// The value is not a valid gzip level.
    #[error("Value must be between 1 and 9 or equal to -1")]
    GzipLevel,
    /// The value is not a list of replicas.
    #[error(
        "{0} must be the literal '*' or a list of replicas in the following format: [partitionId]:[brokerId],[partitionId]:[brokerId],..."
    )]
    ThrottledReplicas(&'static str),
    /// The value does not fit this description.
    #[error("String must be {0}")]
    Not(&'static str),
    /// The value is empty.
    #[error("String must be non-empty")]
    Empty,
    /// The value is zero, or below -1.
    #[error("Value must be at least 1, or -1 for no limit")]
    NotPositive,
    /// The value is not a list of addresses and counts.
    #[error("String must look like 10.0.0.1:100,10.0.0.2:200")]
    NotCountsByAddress,
    /// This entry is not a network with its rack.
    #[error("Each entry must look like 10.0.0.0/20=use1-az1, but one is {0}")]
    NotNetworkRack(String),
    /// This network is listed with different racks.
    #[error("The network {0} has two racks")]
    TwoRacks(String),
}

impl Setting {
    /// Parses `text` and checks the range, but not whether Klamm supports the value.
    ///
    /// # Errors
    /// [`ConfigError::Invalid`].
    pub fn parse(&self, text: &str) -> Result<Value, ConfigError> {
        let value = self
            .parse_kind(text.trim())
            .map_err(|problem| self.invalid(text.to_owned(), problem))?;
        self.check_range(&value)?;
        Ok(value)
    }

    /// Like [`Setting::parse`], but also refuses values that Klamm does not support.
    ///
    /// # Errors
    /// [`ConfigError::Invalid`] and [`ConfigError::NotServed`].
    pub fn check(&self, text: &str) -> Result<Value, ConfigError> {
        let value = self.parse(text)?;
        match self.support {
            SupportLevel::DefaultOnly(reason) if Some(&value) != self.default_value().as_ref() => {
                Err(ConfigError::NotServed {
                    name: self.name,
                    value: text.to_owned(),
                    reason,
                })
            }
            _ => Ok(value),
        }
    }

    /// The parsed default; `None` means "not set".
    pub fn default_value(&self) -> Option<Value> {
        let text = self.default?;
        Some(
            self.parse(text)
                .expect("a test parses the default of every row"),
        )
    }

    fn parse_kind(&self, text: &str) -> Result<Value, Problem> {
        let not_number = |_| Problem::NotNumber(self.kind);
        Ok(match self.kind {
            Kind::Boolean if text.eq_ignore_ascii_case("true") => Value::Boolean(true),
            Kind::Boolean if text.eq_ignore_ascii_case("false") => Value::Boolean(false),
            Kind::Boolean => return Err(Problem::NotBoolean),
            Kind::Short => Value::Number(text.parse::<i16>().map_err(not_number)?.into()),
            Kind::Int => Value::Number(text.parse::<i32>().map_err(not_number)?.into()),
            Kind::Long => Value::Number(text.parse::<i64>().map_err(not_number)?),
            Kind::Double => match text.parse::<f64>() {
                Ok(number) if !number.is_nan() => Value::Real(number),
                _ => return Err(Problem::NotNumber(self.kind)),
            },
            Kind::String | Kind::Password | Kind::Class => Value::Text(text.to_owned()),
            Kind::List if text.is_empty() => Value::List(Vec::new()),
            Kind::List => Value::List(text.split(',').map(|part| part.trim().to_owned()).collect()),
        })
    }

    fn check_range(&self, value: &Value) -> Result<(), ConfigError> {
        let problem = match (self.valid, value) {
            (
                ValidValues::AtLeast(least) | ValidValues::Between(least, _),
                Value::Number(number),
            ) if *number < least => Problem::TooSmall(least.to_string()),
            (ValidValues::Between(_, most), Value::Number(number)) if *number > most => {
                Problem::TooLarge(most.to_string())
            }
            (ValidValues::RealBetween(least, _), Value::Real(number)) if *number < least => {
                Problem::TooSmall(least.to_string())
            }
            (ValidValues::RealBetween(_, most), Value::Real(number)) if *number > most => {
                Problem::TooLarge(most.to_string())
            }
            (ValidValues::GzipLevel, Value::Number(level)) if !matches!(level, -1 | 1..=9) => {
                Problem::GzipLevel
            }
            (ValidValues::NonEmpty, Value::Text(text)) if text.is_empty() => Problem::Empty,
            (ValidValues::PositiveOrNoLimit, Value::Number(number))
                if *number < -1 || *number == 0 =>
            {
                Problem::NotPositive
            }
            (ValidValues::CountsByAddress, Value::Text(text))
                if counts_by_address(text).is_none() =>
            {
                Problem::NotCountsByAddress
            }
            (ValidValues::RacksByNetwork, Value::Text(text)) => match NetworkRacks::parse(text) {
                Ok(_) => return Ok(()),
                Err(problem) => problem,
            },
            (ValidValues::OneOf(names), Value::Text(text)) if !names.contains(&text.as_str()) => {
                Problem::NotOneOf(names)
            }
            (ValidValues::OneOf(names), Value::List(list)) => {
                return match list.iter().find(|text| !names.contains(&text.as_str())) {
                    Some(bad) => Err(self.invalid(bad.clone(), Problem::NotOneOf(names))),
                    None => Ok(()),
                };
            }
            (ValidValues::ThrottledReplicas, Value::List(list))
                if !are_throttled_replicas(list) =>
            {
                let shown = format!("[{}]", list.join(", "));
                return Err(self.invalid(shown, Problem::ThrottledReplicas(self.name)));
            }
            _ => return Ok(()),
        };
        Err(self.invalid(value.to_string(), problem))
    }

    fn invalid(&self, value: String, problem: Problem) -> ConfigError {
        let value = if self.sensitive {
            "[hidden]".to_owned()
        } else {
            value
        };
        ConfigError::Invalid {
            name: self.name,
            value,
            problem,
        }
    }
}

/// Checks a list as `ThrottledReplicaListValidator` does: it may be empty, `*`, `none`, or pairs of
/// numbers.
fn are_throttled_replicas(list: &[String]) -> bool {
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit());
    match list {
        [] => true,
        [only] if only == "*" || only == "none" => true,
        _ => list.iter().all(|pair| {
            let pair = pair.split_once(':');
            pair.is_some_and(|(partition, broker)| is_number(partition) && is_number(broker))
        }),
    }
}

/// Parses `address:count,…` (`max.connections.per.ip.overrides`). IPv6 addresses may be in
/// brackets. `None` if the text is invalid.
pub fn counts_by_address(text: &str) -> Option<BTreeMap<IpAddr, usize>> {
    let parts = text
        .split(',')
        .map(str::trim)
        .filter(|part| !part.is_empty());
    let counts = parts.map(|part| {
        let (address, count) = part.rsplit_once(':')?;
        let address = address.trim_start_matches('[').trim_end_matches(']');
        Some((address.parse().ok()?, count.parse().ok()?))
    });
    counts.collect()
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Boolean(value) => value.fmt(f),
            Self::Number(value) => value.fmt(f),
            // Java prints doubles of ordinary size with a fraction, too.
            Self::Real(value) => write!(f, "{value:?}"),
            Self::Text(value) => value.fmt(f),
            Self::List(values) => f.write_str(&values.join(",")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Unit, setting};
    use super::*;

    fn check(row: Setting, text: &str, expected: Result<&str, &str>) {
        let found = row.check(text).map(|value| value.to_string());
        let found = found.map_err(|error| error.to_string());
        assert_eq!(
            found.as_deref().map_err(String::as_str),
            expected,
            "{text:?}"
        );
    }

    #[test]
    fn values_are_parsed_and_refused_as_in_kafka() {
        let flag = setting("preallocate", Kind::Boolean, Some("false"));
        check(flag, " TRUE ", Ok("true"));
        check(
            flag,
            "yes",
            Err(
                "Invalid value yes for configuration preallocate: Expected value to be either true or false",
            ),
        );
        let size = setting("segment.bytes", Kind::Int, Some("1"))
            .unit(Unit::Bytes)
            .valid(ValidValues::AtLeast(1_048_576));
        check(size, "2097152", Ok("2097152"));
        check(
            size,
            "99999999999",
            Err(
                "Invalid value 99999999999 for configuration segment.bytes: Not a number of type INT",
            ),
        );
        check(
            size,
            "1",
            Err("Invalid value 1 for configuration segment.bytes: Value must be at least 1048576"),
        );
        let ratio = setting("min.cleanable.dirty.ratio", Kind::Double, Some("0.5"))
            .valid(ValidValues::RealBetween(0.0, 1.0));
        check(ratio, "1", Ok("1.0"));
        check(
            ratio,
            "2",
            Err(
                "Invalid value 2.0 for configuration min.cleanable.dirty.ratio: Value must be no more than 1",
            ),
        );
        let policy = setting("cleanup.policy", Kind::List, Some("delete"))
            .valid(ValidValues::OneOf(&["compact", "delete"]));
        check(policy, "", Ok(""));
        check(policy, "compact , delete", Ok("compact,delete"));
        check(
            policy,
            "foo",
            Err(
                "Invalid value foo for configuration cleanup.policy: String must be one of: compact, delete",
            ),
        );
        let level =
            setting("compression.gzip.level", Kind::Int, Some("-1")).valid(ValidValues::GzipLevel);
        check(level, "-1", Ok("-1"));
        check(
            level,
            "0",
            Err(
                "Invalid value 0 for configuration compression.gzip.level: Value must be between 1 and 9 or equal to -1",
            ),
        );
    }

    #[test]
    fn throttled_replicas_are_pairs_of_ids_or_a_star() {
        let row = setting(
            "leader.replication.throttled.replicas",
            Kind::List,
            Some(""),
        )
        .valid(ValidValues::ThrottledReplicas);
        check(row, "*", Ok("*"));
        check(row, "0:1,1:2", Ok("0:1,1:2"));
        check(
            row,
            "0:1,1:x",
            Err(
                "Invalid value [0:1, 1:x] for configuration leader.replication.throttled.replicas: leader.replication.throttled.replicas must be the literal '*' or a list of replicas in the following format: [partitionId]:[brokerId],[partitionId]:[brokerId],...",
            ),
        );
    }

    #[test]
    fn values_that_need_an_unsupported_feature_are_refused() {
        let row = setting("remote.storage.enable", Kind::Boolean, Some("false"))
            .default_only("there is no remote storage");
        check(row, "false", Ok("false"));
        check(
            row,
            "true",
            Err(
                "Invalid value true for configuration remote.storage.enable: not supported by Klamm: there is no remote storage",
            ),
        );
    }

    #[test]
    fn limits_by_address_are_parsed() {
        let row = setting("overrides", Kind::String, Some("")).valid(ValidValues::CountsByAddress);
        check(row, "", Ok(""));
        check(row, "10.0.0.1:5,[::1]:7", Ok("10.0.0.1:5,[::1]:7"));
        let counts = counts_by_address("10.0.0.1:5, [::1]:7").expect("valid");
        assert_eq!(counts.into_values().collect::<Vec<_>>(), [5, 7]);
        check(
            row,
            "localhost:5",
            Err(
                "Invalid value localhost:5 for configuration overrides: String must look like 10.0.0.1:100,10.0.0.2:200",
            ),
        );
    }

    #[test]
    fn a_secret_is_not_repeated_in_an_error() {
        let row = setting("k", Kind::Password, None).valid(ValidValues::NonEmpty);
        check(
            row,
            " ",
            Err("Invalid value [hidden] for configuration k: String must be non-empty"),
        );
    }
}
