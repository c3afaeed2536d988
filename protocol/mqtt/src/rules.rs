//! Rules that give each MQTT topic a Kafka topic and a key: `site/+/line/+ -> lines key=+1/+2`.

use std::str::FromStr;

use klamm_model::TopicName;

/// The rules of a broker. The first whose filter matches decides.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rules(pub Vec<Rule>);

/// One rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rule {
    filter: Vec<Level>,
    topic: TopicName,
    /// `None` for records without a key.
    key: Option<Vec<KeyPart>>,
    retain_in: Option<TopicName>,
}

/// One level of a filter.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Level {
    Literal(String),
    /// `+`
    Any,
    /// `#`
    Rest,
    /// `{user}`
    User,
    /// `{client}`
    Client,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum KeyPart {
    Literal(String),
    /// The level at this index of the MQTT topic.
    Level(usize),
    /// The levels from this index on.
    Rest(usize),
    User,
    Client,
}

/// The sender of a message.
#[derive(Clone, Copy, Debug)]
pub struct Publisher<'a> {
    /// The name of the user, without `User:`.
    pub user: &'a str,
    /// The client identifier.
    pub client: &'a str,
}

/// The destination of a message.
#[derive(Debug, PartialEq, Eq)]
pub struct Route<'a> {
    /// The Kafka topic.
    pub topic: &'a TopicName,
    /// The key of the record.
    pub key: Option<String>,
    /// The topic that also gets the message if it is retained.
    pub retain_in: Option<&'a TopicName>,
}

/// Why a message has no destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoRoute {
    /// No filter matches.
    #[error("no rule in klamm.mqtt.rules matches the topic")]
    NoRule,
    /// The topic has another name where the filter has `{user}` or `{client}`.
    #[error("the topic belongs to another user or client")]
    WrongPublisher,
}

/// Why a rule is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct RuleError(String);

impl Rules {
    /// Finds the destination of a message with this MQTT topic.
    pub fn route(&self, topic: &str, publisher: Publisher<'_>) -> Result<Route<'_>, NoRoute> {
        let mut rules = self.0.iter();
        let rule = rules.find(|rule| rule.matches(topic));
        let rule = rule.ok_or(NoRoute::NoRule)?;
        // Compare the names only after choosing the rule. If a mismatch fell through to a later rule, a device
        // could publish under another device's name.
        let mut levels = rule.filter.iter().zip(topic.split('/'));
        if levels.any(|(level, name)| match level {
            Level::User => name != publisher.user,
            Level::Client => name != publisher.client,
            _ => false,
        }) {
            return Err(NoRoute::WrongPublisher);
        }
        let key = rule.key.as_ref().map(|parts| {
            let texts = parts.iter().map(|part| part.text(topic, publisher));
            texts.collect()
        });
        Ok(Route {
            topic: &rule.topic,
            key,
            retain_in: rule.retain_in.as_ref(),
        })
    }
}

impl Rule {
    fn matches(&self, topic: &str) -> bool {
        // As in MQTT subscriptions, a leading wildcard does not match a topic that starts with `$`.
        if topic.starts_with('$') && !matches!(self.filter[0], Level::Literal(_)) {
            return false;
        }
        let mut names = topic.split('/');
        for level in &self.filter {
            match (level, names.next()) {
                (Level::Rest, _) => return true,
                (_, None) => return false,
                (Level::Literal(text), Some(name)) if text != name => return false,
                _ => {}
            }
        }
        names.next().is_none()
    }
}

impl KeyPart {
    fn text<'a>(&'a self, topic: &'a str, publisher: Publisher<'a>) -> &'a str {
        match *self {
            Self::Literal(ref text) => text,
            Self::Level(index) => topic.split('/').nth(index).unwrap_or_default(),
            Self::Rest(index) => topic.splitn(index + 1, '/').nth(index).unwrap_or_default(),
            Self::User => publisher.user,
            Self::Client => publisher.client,
        }
    }
}

impl FromStr for Rule {
    type Err = RuleError;

    fn from_str(text: &str) -> Result<Self, RuleError> {
        let sides = text.split_once("->");
        let (filter, target) = sides.ok_or_else(|| invalid("write FILTER -> TOPIC"))?;
        if target.contains("->") {
            return Err(invalid("separate the rules with commas"));
        }
        let filter = parse_filter(filter.trim())?;
        let mut words = target.split_whitespace();
        let mut rule = Self {
            topic: parse_topic(words.next().unwrap_or_default())?,
            key: Some(vec![KeyPart::Client]),
            retain_in: None,
            filter,
        };
        for word in words {
            match word.split_once('=') {
                Some(("key", "")) => rule.key = None,
                Some(("key", key)) => rule.key = Some(parse_key(key, &rule.filter)?),
                Some(("retain", topic)) => rule.retain_in = Some(parse_topic(topic)?),
                _ => return Err(invalid("only key=… and retain=… may follow the topic")),
            }
        }
        Ok(rule)
    }
}

fn parse_topic(name: &str) -> Result<TopicName, RuleError> {
    let topic = TopicName::new(name)
        .ok()
        .filter(|topic| !topic.is_internal());
    topic.ok_or_else(|| {
        invalid(
            "the Kafka topic needs a fixed name of letters, digits, dots, hyphens and underscores",
        )
    })
}

fn parse_filter(filter: &str) -> Result<Vec<Level>, RuleError> {
    if filter.is_empty() {
        return Err(invalid("the filter is missing; # matches all topics"));
    }
    let last = filter.matches('/').count();
    let level = |(index, name): (usize, &str)| match name {
        "+" => Ok(Level::Any),
        "#" if index == last => Ok(Level::Rest),
        "{user}" => Ok(Level::User),
        "{client}" => Ok(Level::Client),
        _ if name.contains(['+', '#', '{', '}']) => Err(invalid(
            "+, {user} and {client} must be a whole level of the filter, and # its last",
        )),
        _ => Ok(Level::Literal(name.to_owned())),
    };
    filter.split('/').enumerate().map(level).collect()
}

fn parse_key(mut key: &str, filter: &[Level]) -> Result<Vec<KeyPart>, RuleError> {
    let position = |wanted: Level, number: usize| {
        let found = filter
            .iter()
            .enumerate()
            .filter(|(_, level)| **level == wanted);
        let index = found.map(|(index, _)| index).nth(number);
        index.ok_or_else(|| invalid("the key names a wildcard that the filter lacks"))
    };
    let mut parts = Vec::new();
    while !key.is_empty() {
        let (part, length) = match key.as_bytes() {
            _ if key.starts_with("{user}") => (KeyPart::User, 6),
            _ if key.starts_with("{client}") => (KeyPart::Client, 8),
            _ if key.starts_with("{topic}") => (KeyPart::Rest(0), 7),
            [b'+', digit @ b'1'..=b'9', ..] => {
                let number = usize::from(digit - b'1');
                (KeyPart::Level(position(Level::Any, number)?), 2)
            }
            [b'#', ..] => (KeyPart::Rest(position(Level::Rest, 0)?), 1),
            [b'+' | b'{', ..] => {
                return Err(invalid(
                    "a key may contain {user}, {client}, {topic}, +1 to +9, and #",
                ));
            }
            _ => {
                let length = key.find(['+', '#', '{']).unwrap_or(key.len());
                (KeyPart::Literal(key[..length].to_owned()), length)
            }
        };
        parts.push(part);
        key = &key[length..];
    }
    Ok(parts)
}

fn invalid(text: &str) -> RuleError {
    RuleError(text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    const RULES: &[&str] = &[
        "devices/all/telemetry -> shared key=",
        "devices/{user}/telemetry->telemetry key={user}",
        "site/+/line/+ -> lines key=+2@+1 retain=latest",
        "things/{client}/# -> things key=#",
        "$aws/rules/ingest/# -> ingest key={topic}",
        "# -> mqtt",
    ];

    fn check(topic: &str, expected: Result<(&str, Option<&str>), NoRoute>) {
        let rules = Rules(RULES.iter().map(|rule| rule.parse().unwrap()).collect());
        let user = "alice";
        let client = "c7";
        let route = rules.route(topic, Publisher { user, client });
        let found = route
            .as_ref()
            .map(|route| (route.topic.as_str(), route.key.as_deref()));
        assert_eq!(found.map_err(|error| *error), expected, "{topic}");
    }

    #[test]
    fn the_first_matching_rule_gives_topic_and_key() {
        check("devices/all/telemetry", Ok(("shared", None)));
        check("devices/alice/telemetry", Ok(("telemetry", Some("alice"))));
        check("devices/alice/telemetry/x", Ok(("mqtt", Some("c7"))));
        check("site/a/line/7", Ok(("lines", Some("7@a"))));
        check("site//line/", Ok(("lines", Some("@"))));
        check("site/a/line", Ok(("mqtt", Some("c7"))));
        check("things/c7/a/b", Ok(("things", Some("a/b"))));
        check("things/c7", Ok(("things", Some(""))));
        check(
            "$aws/rules/ingest/x",
            Ok(("ingest", Some("$aws/rules/ingest/x"))),
        );
        check("$SYS/broker", Err(NoRoute::NoRule));
    }

    #[test]
    fn no_later_rule_lets_a_device_publish_as_another() {
        check("devices/bob/telemetry", Err(NoRoute::WrongPublisher));
        check("things/c8/a", Err(NoRoute::WrongPublisher));
    }

    #[test]
    fn an_invalid_rule_is_refused_with_advice() {
        for (rule, advice) in [
            ("a/b", "FILTER -> TOPIC"),
            ("-> t", "filter is missing"),
            ("a ->", "fixed name"),
            ("a/+ -> t-+1", "fixed name"),
            ("a -> __consumer_offsets", "fixed name"),
            ("a -> t b -> u", "commas"),
            ("a/#/b -> t", "its last"),
            ("a/x{user} -> t", "whole level"),
            ("a/+ -> t key=+2", "lacks"),
            ("a/+ -> t key=#", "lacks"),
            ("a/+ -> t key={name}", "may contain"),
            ("a -> t keys=x", "only key"),
        ] {
            let error = rule.parse::<Rule>().unwrap_err().to_string();
            assert!(error.contains(advice), "{rule}: {error}");
        }
    }
}
