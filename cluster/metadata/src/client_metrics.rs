//! Subscriptions to client metrics (KIP-714): their settings, and which clients they apply to.

use std::collections::{BTreeMap, BTreeSet};

use regex::{Regex, RegexBuilder};

use crate::refusal::Refusal;
use crate::setting::{Kind, Setting, Table, Unit, ValidValues, Value, setting};
use crate::topic_config::Configs;

/// All settings of a subscription.
pub static CLIENT_METRICS_SETTINGS: Table = Table::new(&[ROWS]);

const METRICS: &str = "metrics";
const INTERVAL: &str = "interval.ms";
const MATCH: &str = "match";

const ROWS: &[Setting] = &[
    setting(METRICS, Kind::List, Some(""))
        .at_once()
        .says("Name prefixes of the metrics that clients should send. `*` selects all metrics, and an empty list selects none. Use `kafka-client-metrics.sh` to create or change a subscription."),
    setting(INTERVAL, Kind::Int, Some("300000"))
        .unit(Unit::Millis)
        .valid(ValidValues::Between(100, 3_600_000))
        .at_once()
        .says("The interval at which clients send metrics."),
    setting(MATCH, Kind::List, Some(""))
        .at_once()
        .says("Selects the clients that should send metrics. Each entry is a property and a regular expression, such as `client_id=app-.*`. A client must match all entries, and each expression must match the whole value. The properties are `client_instance_id`, `client_id`, `client_software_name`, `client_software_version`, `client_source_address` and `client_source_port`. An empty list selects all clients."),
];

/// The properties by which clients can be selected.
const TRAITS: [&str; 6] = [
    "client_instance_id",
    "client_id",
    "client_software_name",
    "client_software_version",
    "client_source_address",
    "client_source_port",
];

/// Memory limit for a compiled regular expression of a subscription.
const PATTERN_BYTES_MAX: usize = 1 << 20;

/// The properties of a client, by the names that `match` uses.
pub type ClientTraits = BTreeMap<&'static str, String>;

/// One subscription.
#[derive(Clone, Debug)]
pub struct Subscription {
    metrics: Vec<String>,
    interval_ms: i32,
    patterns: Vec<(&'static str, Regex)>,
}

/// The metrics that all subscriptions together request from one client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WantedMetrics {
    /// Prefixes of metric names, or `*` alone.
    pub metrics: BTreeSet<String>,
    /// The interval at which the client sends them.
    pub interval_ms: i32,
}

impl Subscription {
    /// Parses the settings of a subscription.
    ///
    /// # Errors
    /// An unknown setting or an invalid value, with Kafka's error codes and texts.
    pub fn parse(configs: &Configs) -> Result<Self, Refusal> {
        for key in configs.keys() {
            if CLIENT_METRICS_SETTINGS.get(key).is_none() {
                return Err(Refusal::UnknownClientMetricsConfig(key.clone()));
            }
        }
        let mut subscription = Self {
            metrics: Vec::new(),
            interval_ms: 0,
            patterns: Vec::new(),
        };
        for row in ROWS {
            let text = configs.get(row.name).map(String::as_str).or(row.default);
            let value = row.check(text.unwrap_or_default());
            match (row.name, value.map_err(Refusal::InvalidBrokerConfig)?) {
                (METRICS, Value::List(metrics)) => subscription.metrics = metrics,
                (MATCH, Value::List(pairs)) => {
                    let patterns: Result<_, _> = pairs.iter().map(|pair| pattern(pair)).collect();
                    subscription.patterns = patterns?;
                }
                (_, Value::Number(interval)) => {
                    subscription.interval_ms = i32::try_from(interval).unwrap_or(i32::MAX);
                }
                _ => {}
            }
        }
        Ok(subscription)
    }

    fn selects(&self, client: &ClientTraits) -> bool {
        self.patterns.iter().all(|(name, pattern)| {
            let value = client.get(name);
            value.is_some_and(|value| pattern.is_match(value))
        })
    }
}

impl WantedMetrics {
    /// Combines the subscriptions that select this client: all their metrics, at the shortest of
    /// their intervals.
    pub fn of(subscriptions: &[Subscription], client: &ClientTraits) -> Self {
        const DEFAULT_INTERVAL_MS: i32 = 300_000;
        const ALL: &str = "*";
        let selecting = subscriptions.iter().filter(|s| s.selects(client));
        let mut wanted = Self {
            metrics: BTreeSet::new(),
            interval_ms: DEFAULT_INTERVAL_MS,
        };
        for subscription in selecting {
            wanted.metrics.extend(subscription.metrics.iter().cloned());
            wanted.interval_ms = wanted.interval_ms.min(subscription.interval_ms);
        }
        if wanted.metrics.contains(ALL) {
            wanted.metrics.retain(|name| name == ALL);
        }
        wanted
    }
}

/// Parses `name=expression`. The expression must match the whole value, as with Java's `matches`.
fn pattern(pair: &str) -> Result<(&'static str, Regex), Refusal> {
    let refused = || Refusal::ClientMatchPattern(pair.to_owned());
    let (name, expression) = pair.split_once('=').ok_or_else(refused)?;
    let name = TRAITS.iter().find(|known| **known == name.trim());
    let whole = format!("^(?:{})$", expression.trim());
    let pattern = RegexBuilder::new(&whole)
        .size_limit(PATTERN_BYTES_MAX)
        .build();
    Ok((name.ok_or_else(refused)?, pattern.map_err(|_| refused())?))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn configs(pairs: &[(&str, &str)]) -> Configs {
        let pairs = pairs.iter();
        pairs
            .map(|(k, v)| ((*k).to_owned(), (*v).to_owned()))
            .collect()
    }

    fn client(id: &str, version: &str) -> ClientTraits {
        ClientTraits::from([
            ("client_id", id.to_owned()),
            ("client_software_version", version.to_owned()),
        ])
    }

    #[test]
    fn a_client_gets_the_metrics_of_all_matching_subscriptions() {
        let subscriptions = [
            &[(METRICS, "org.a,org.b"), (INTERVAL, "60000")][..],
            &[
                (METRICS, "org.b,org.c"),
                (INTERVAL, "1000"),
                (MATCH, "client_id=app-.*, client_software_version=4\\..*"),
            ],
            &[(METRICS, "*"), (MATCH, "client_id=debug")],
        ];
        let subscriptions =
            subscriptions.map(|pairs| Subscription::parse(&configs(pairs)).expect("valid"));
        let check = |id, version, metrics: &[&str], interval_ms| {
            let wanted = WantedMetrics::of(&subscriptions, &client(id, version));
            let found: Vec<_> = wanted.metrics.iter().map(String::as_str).collect();
            assert_eq!(
                (found.as_slice(), wanted.interval_ms),
                (metrics, interval_ms)
            );
        };
        check("x", "4.4.0", &["org.a", "org.b"], 60_000);
        check("app-1", "4.4.0", &["org.a", "org.b", "org.c"], 1_000);
        check("my-app-1", "4.4.0", &["org.a", "org.b"], 60_000);
        check("app-1", "3.4.0", &["org.a", "org.b"], 60_000);
        check("debug", "4.4.0", &["*"], 60_000);
        let nothing = WantedMetrics::of(&[], &client("x", "1"));
        assert_eq!((nothing.metrics.len(), nothing.interval_ms), (0, 300_000));
    }

    #[test]
    fn refusals_have_kafkas_codes() {
        let check = |key, value, code, text: &str| {
            let refused = Subscription::parse(&configs(&[(key, value)])).expect_err(text);
            assert_eq!(refused.code(), code);
            assert!(refused.to_string().contains(text), "{refused}");
        };
        check(
            "nonsense",
            "1",
            42,
            "Unknown client metrics configuration: nonsense",
        );
        check(INTERVAL, "99", 42, "at least 100");
        check(INTERVAL, "soon", 42, "soon");
        check(
            MATCH,
            "client_id",
            40,
            "Illegal client matching pattern: client_id",
        );
        check(MATCH, "color=red", 40, "color=red");
        check(MATCH, "client_id=(", 40, "client_id=(");
    }
}
