//! Defines the rows of all settings tables: names, accepted values, defaults and descriptions.
//!
//! The rows are used to parse values, to answer `DescribeConfigs`, to check `AlterConfigs`, and to
//! generate the settings page of the documentation, so nothing about a setting is written twice.
//!
//! The texts of [`ConfigError`] are Kafka's (`org.apache.kafka.common.config.ConfigDef`), since
//! tools print them.

use std::fmt;

mod networks;
mod parse;
mod table;

pub use networks::NetworkRacks;
pub use parse::{ConfigError, Problem, Value, counts_by_address};
pub use table::Table;

/// The broker setting for the number of open connections.
pub const CONNECTIONS_MAX: &str = "max.connections";
/// The broker setting for the number of new connections per second.
pub const CONNECTION_RATE_MAX: &str = "max.connection.creation.rate";
/// The settings that limit the connections of the broker, or with its prefix those of a listener.
pub const CONNECTION_LIMITS: [&str; 2] = [CONNECTIONS_MAX, CONNECTION_RATE_MAX];

/// One setting.
#[derive(Clone, Copy, Debug)]
pub struct Setting {
    /// The name: Kafka's, or one that begins with `klamm.`.
    pub name: &'static str,
    /// The type of the value, as reported by `DescribeConfigs`.
    pub kind: Kind,
    /// The unit of a number.
    pub unit: Unit,
    /// The default value as text; `None` is Kafka's null, which means "not set".
    pub default: Option<&'static str>,
    /// The accepted values.
    pub valid: ValidValues,
    /// When a change takes effect.
    pub effect: Effect,
    /// Whether the value is a secret, which is never shown.
    pub sensitive: bool,
    /// Whether this is one of Kafka's "internal" settings, which are meant for tests and shown only
    /// when set.
    pub internal: bool,
    /// Whether Klamm supports the setting.
    pub support: SupportLevel,
    /// Other settings that can provide the value, in order of precedence. For a topic or group
    /// setting, these are the broker settings that provide its default. For a broker setting, these
    /// are the same setting in other units, including itself; empty if there are none.
    pub synonyms: &'static [Synonym],
    /// The description, in one or a few sentences.
    pub sentence: &'static str,
}

/// The type of a value (`ConfigDef.Type`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// `true` or `false`, in any case.
    Boolean,
    /// A 16-bit number.
    Short,
    /// A 32-bit number.
    Int,
    /// A 64-bit number.
    Long,
    /// A floating-point number.
    Double,
    /// Text. Surrounding whitespace is ignored.
    String,
    /// Texts, separated by commas.
    List,
    /// Text that is never shown.
    Password,
    /// The name of a Java class, which Klamm cannot load.
    Class,
}

/// The unit of a number, used only for documentation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    /// A plain number, or no number at all.
    None,
    /// Bytes.
    Bytes,
    /// Milliseconds.
    Millis,
    /// Seconds.
    Seconds,
    /// Minutes.
    Minutes,
    /// Hours.
    Hours,
}

/// The accepted values of a setting.
#[derive(Clone, Copy, Debug)]
pub enum ValidValues {
    /// All values.
    Any,
    /// At least this number.
    AtLeast(i64),
    /// From the first number to the second, both included.
    Between(i64, i64),
    /// From the first number to the second, both included.
    RealBetween(f64, f64),
    /// One of these texts. For a list, each element must be one of them.
    OneOf(&'static [&'static str]),
    /// 1 to 9, or -1 for the codec's default.
    GzipLevel,
    /// `*`, or a list of `partition:broker`.
    ThrottledReplicas,
    /// Any text except the empty one.
    NonEmpty,
    /// At least 1, or -1 for no limit.
    PositiveOrNoLimit,
    /// `address:count`, separated by commas.
    CountsByAddress,
    /// `CIDR=rack`, separated by commas.
    RacksByNetwork,
}

/// When a change takes effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Settings are read at start, and `AlterConfigs` refuses to change them.
    AtStart,
    /// As soon as `AlterConfigs` answers, for one broker or for all.
    AtOnce,
    /// As `AtOnce` with the prefix of a listener, and as `AtStart` without it.
    AtOnceForListener,
}

/// Whether Klamm supports a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SupportLevel {
    /// The setting works.
    Served,
    /// Only the default is accepted, since it describes what Klamm does. Any other value would
    /// promise something that Klamm does not support. The text is the reason.
    DefaultOnly(&'static str),
    /// The setting is accepted with a warning, so that configuration files written for Kafka work,
    /// but has no effect. The text is the reason.
    Ignored(&'static str),
}

/// Another setting that can provide a value, possibly in another unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Synonym {
    /// The name of the other setting.
    pub name: &'static str,
    /// The factor that converts the other setting's unit. Negative numbers mean "no limit", and are
    /// not converted.
    pub factor: i64,
}

impl Synonym {
    /// A synonym in the same unit.
    pub const fn same(name: &'static str) -> Self {
        Self { name, factor: 1 }
    }

    /// A synonym in minutes, for a setting in milliseconds.
    pub const fn minutes(name: &'static str) -> Self {
        let factor = 60_000;
        Self { name, factor }
    }

    /// A synonym in hours, for a setting in milliseconds.
    pub const fn hours(name: &'static str) -> Self {
        let factor = 3_600_000;
        Self { name, factor }
    }

    /// Converts a value of the other setting into this setting's unit. Only whole numbers are
    /// converted.
    pub fn convert(self, value: &str) -> String {
        match value.trim().parse::<i64>() {
            Ok(number) if self.factor != 1 && number >= 0 => {
                number.saturating_mul(self.factor).to_string()
            }
            _ => value.to_owned(),
        }
    }
}

/// Starts a row, for a supported setting without limits that is read at start. [`Setting::says`]
/// completes the row.
pub const fn setting(name: &'static str, kind: Kind, default: Option<&'static str>) -> Setting {
    Setting {
        name,
        kind,
        unit: Unit::None,
        default,
        valid: ValidValues::Any,
        effect: Effect::AtStart,
        sensitive: matches!(kind, Kind::Password),
        internal: false,
        support: SupportLevel::Served,
        synonyms: &[],
        sentence: "",
    }
}

impl Setting {
    /// Hides `user:password` in the value of a setting for URLs. A password may have any characters.
    pub fn without_logins(&self, value: String) -> String {
        if !self.name.ends_with(".url") || value.starts_with("dir:") {
            return value;
        }
        let hide = |part: &str| match part.rsplit_once('@') {
            Some((_, place)) => format!("[hidden]@{place}"),
            None => part.to_owned(),
        };
        value.split("://").map(hide).collect::<Vec<_>>().join("://")
    }

    /// Sets the unit of the number.
    #[must_use]
    pub const fn unit(mut self, unit: Unit) -> Self {
        self.unit = unit;
        self
    }

    /// Sets the accepted values.
    #[must_use]
    pub const fn valid(mut self, valid: ValidValues) -> Self {
        self.valid = valid;
        self
    }

    /// Changes take effect immediately.
    #[must_use]
    pub const fn at_once(mut self) -> Self {
        self.effect = Effect::AtOnce;
        self
    }

    /// Changes take effect immediately if the name has the prefix of a listener.
    #[must_use]
    pub const fn at_once_for_listener(mut self) -> Self {
        self.effect = Effect::AtOnceForListener;
        self
    }

    /// The setting is meant for tests, and is shown only when set.
    #[must_use]
    pub const fn internal(mut self) -> Self {
        self.internal = true;
        self
    }

    /// Values other than the default are refused.
    #[must_use]
    pub const fn default_only(mut self, reason: &'static str) -> Self {
        self.support = SupportLevel::DefaultOnly(reason);
        self
    }

    /// The setting is accepted, but has no effect.
    #[must_use]
    pub const fn ignored(mut self, reason: &'static str) -> Self {
        self.support = SupportLevel::Ignored(reason);
        self
    }

    /// Sets the other settings that can provide the value.
    #[must_use]
    pub const fn synonyms(mut self, synonyms: &'static [Synonym]) -> Self {
        self.synonyms = synonyms;
        self
    }

    /// Sets the description, which completes the row.
    #[must_use]
    pub const fn says(mut self, sentence: &'static str) -> Self {
        self.sentence = sentence;
        self
    }

    /// Whether `AlterConfigs` may change the setting. This is always allowed for settings without
    /// effect, since tools written for Kafka change them together with others.
    pub const fn is_dynamic(&self) -> bool {
        matches!(self.effect, Effect::AtOnce) || matches!(self.support, SupportLevel::Ignored(_))
    }

    /// The settings that can provide the value of a broker setting, including itself.
    pub fn broker_synonyms(&self) -> Vec<Synonym> {
        match self.synonyms {
            [] => vec![Synonym::same(self.name)],
            synonyms => synonyms.to_vec(),
        }
    }
}

/// The name in `DescribeConfigs` and in error texts.
impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Boolean => "BOOLEAN",
            Self::Short => "SHORT",
            Self::Int => "INT",
            Self::Long => "LONG",
            Self::Double => "DOUBLE",
            Self::String => "STRING",
            Self::List => "LIST",
            Self::Password => "PASSWORD",
            Self::Class => "CLASS",
        })
    }
}

impl Kind {
    /// The number that `DescribeConfigs` sends (`DescribeConfigsResponse.ConfigType`).
    pub const fn wire_code(self) -> i8 {
        match self {
            Self::Boolean => 1,
            Self::String => 2,
            Self::Int => 3,
            Self::Short => 4,
            Self::Long => 5,
            Self::Double => 6,
            Self::List => 7,
            Self::Class => 8,
            Self::Password => 9,
        }
    }
}

/// The range, in the style of Kafka's documentation.
impl fmt::Display for ValidValues {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Any => Ok(()),
            Self::AtLeast(least) => write!(f, "at least {least}"),
            Self::Between(least, most) => write!(f, "{least} to {most}"),
            Self::RealBetween(least, most) => write!(f, "{least} to {most}"),
            Self::OneOf(values) => f.write_str(&values.join(", ")),
            Self::GzipLevel => f.write_str("1 to 9, or -1"),
            Self::ThrottledReplicas => f.write_str("`*`, or a list of `partition:broker`"),
            Self::NonEmpty => f.write_str("not empty"),
            Self::PositiveOrNoLimit => f.write_str("at least 1, or -1"),
            Self::RacksByNetwork => f.write_str("`CIDR=rack`, separated by commas"),
            Self::CountsByAddress => f.write_str("`address:count`, separated by commas"),
        }
    }
}

impl fmt::Display for Unit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::None => "",
            Self::Bytes => "bytes",
            Self::Millis => "ms",
            Self::Seconds => "s",
            Self::Minutes => "min",
            Self::Hours => "h",
        })
    }
}
