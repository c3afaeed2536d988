//! A subscription as the metadata stores it, and as a broker passes it to its delivering process.
//!
//! [`Definition`] is a stored format, in JSON: no field is renamed or removed, and a new one has a
//! default.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use klamm_model::TopicName;
use serde::{Deserialize, Serialize};

use crate::{Credentials, Destination, StoredCredentials};

/// The id of a subscription's group is this prefix and the subscription's name.
pub const GROUP_PREFIX: &str = "klamm.push.";
/// A name that no topic can have. DescribeConfigs answers for it with the subscriptions that a standby may copy.
pub const OFFERS_RESOURCE: &str = "klamm:push";
/// Five attempts span three minutes, which outlasts a deployment or the failover of a database.
const RETRY_PAUSES_MS: [u32; 4] = [1_000, 10_000, 60_000, 120_000];
const DAY_MS: u32 = 24 * 60 * 60 * 1_000;

/// The options of a subscription. `klamm push create --help` explains the fields.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[expect(missing_docs, reason = "they are the options of the command")]
pub struct Options {
    pub topic: String,
    pub to: String,
    pub format: Option<Format>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub order: Option<Order>,
    pub batch: Option<u32>,
    pub wait_ms: u32,
    pub concurrency: u32,
    pub rate: Option<u32>,
    pub timeout_ms: u32,
    pub attempts: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retry_pauses_ms: Option<Vec<u32>>,
    pub patience_ms: u64,
    pub dead_letters: Option<String>,
}

/// The body of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Format {
    /// The value of one record, as a CloudEvent in binary mode.
    Value,
    /// A list of records, as `klamm consume --output json` prints them.
    Json,
    /// A batch of CloudEvents.
    CloudEvents,
    /// The event of Lambda's trigger for Kafka.
    Lambda,
}

/// The records that never overtake each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Order {
    /// Those with the same key.
    Key,
    /// Those of a partition, as with Lambda's trigger for Kafka.
    Partition,
}

/// A stored subscription.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Definition {
    /// The options that the user has chosen.
    pub options: Options,
    /// Marks the offsets that this subscription commits.
    pub id: u64,
    /// Whether the offsets of an earlier subscription with this name are ignored.
    pub resets: bool,
    /// The identity of the topic that `starts` are for, or else its id. Commits and the ids of records contain it.
    pub topic_id: String,
    /// By partition: where delivery begins without a committed offset. Further partitions begin at 0.
    pub starts: Vec<i64>,
    /// By partition of the dead-letter topic: the offset below which its records are sent again.
    pub redrive_ends: Vec<i64>,
    /// The same for the topic that `redrive_ends` are for.
    pub redrive_topic_id: String,
    /// Signs the calls.
    pub secret: String,
    /// The secret from before the last rotation, and until when it also signs, in milliseconds since 1970.
    pub previous_secret: Option<(String, i64)>,
    /// `None` if calls have only their signature.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub credentials: Option<StoredCredentials>,
    /// The destination and the signing secrets, encrypted with `klamm.cluster.secret`. While this is set, their own fields
    /// are masked or empty.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sealed: Option<String>,
    /// The ids of the other clusters that have this subscription, because a mirror has copied it in either direction.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub shared_with: BTreeSet<String>,
    /// The topic's identity, if `topic_id` is the topic's id in another cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topic_identity: Option<String>,
}

/// The complete configuration of a broker's delivering process. Each one replaces the one before.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkerConfig {
    /// The id of the cluster.
    pub cluster: String,
    /// The broker's address for Kafka clients.
    pub address: String,
    /// `klamm.push.allow`.
    pub allow: Vec<String>,
    /// `klamm.push.lambda.endpoint`.
    pub lambda_endpoint: Option<String>,
    /// The hosts of all brokers.
    pub broker_hosts: Vec<String>,
    /// The ports on which brokers are known to listen.
    pub broker_ports: Vec<u16>,
    /// The subscriptions that are not paused, by name.
    pub subscriptions: BTreeMap<String, Subscription>,
}

/// A subscription that runs. If anything in it changes, it is stopped and started again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Subscription {
    /// The definition, without `starts` or `redrive_ends` if their topic has been created again.
    pub definition: Definition,
    /// The decrypted credentials.
    #[serde(default)]
    pub credentials: Credentials,
    /// The ids that stand for the topic in commits, besides that of the definition. A subscription in another cluster may
    /// have made the commits.
    #[serde(default)]
    pub other_topic_ids: Vec<String>,
    /// The number of the topic's partitions.
    pub partitions: usize,
    /// The properties with which librdkafka connects as the subscription's user.
    pub properties: BTreeMap<String, String>,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            topic: String::new(),
            to: String::new(),
            format: None,
            order: None,
            batch: None,
            wait_ms: 0,
            concurrency: 16,
            rate: None,
            timeout_ms: 30_000,
            attempts: 5,
            retry_pauses_ms: None,
            patience_ms: 60 * 60 * 1_000,
            dead_letters: None,
        }
    }
}

impl Options {
    /// Checks the options, and fills in `format` and `batch`. The error says what to change.
    pub fn completed(mut self) -> Result<Self, String> {
        let destination = self.to.parse()?;
        self.check_topics()?;
        self.complete_format(&destination)?;
        self.check_ranges()?;
        Ok(self)
    }

    fn check_topics(&self) -> Result<(), String> {
        for name in [Some(&self.topic), self.dead_letters.as_ref()]
            .into_iter()
            .flatten()
        {
            match TopicName::new(name) {
                Ok(name) if name.is_internal() => {
                    return Err(format!("{name} is an internal topic"));
                }
                Ok(_) => {}
                Err(error) => return Err(error.to_string()),
            }
        }
        if self.dead_letters.as_ref() == Some(&self.topic) {
            return Err("dead letters need a topic of their own".to_owned());
        }
        Ok(())
    }

    fn complete_format(&mut self, destination: &Destination) -> Result<(), String> {
        let is_lambda = matches!(destination, Destination::Lambda { .. });
        let batch = *self.batch.get_or_insert(if is_lambda { 100 } else { 1 });
        let default_format = match batch {
            _ if is_lambda => Format::Lambda,
            1 => Format::Value,
            _ => Format::Json,
        };
        match *self.format.get_or_insert(default_format) {
            Format::Value if batch > 1 => {
                return Err("the format value has one record in each call".to_owned());
            }
            format if is_lambda && format != default_format => {
                return Err("a function gets the format lambda".to_owned());
            }
            _ => {}
        }
        Ok(())
    }

    fn check_ranges(&self) -> Result<(), String> {
        for (name, value, range) in [
            ("batch", self.batch.unwrap_or(1), 1..=10_000),
            ("wait_ms", self.wait_ms, 0..=300_000),
            ("concurrency", self.concurrency, 1..=2_000),
            ("rate", self.rate.unwrap_or(1), 1..=1_000_000),
            ("timeout_ms", self.timeout_ms, 100..=960_000),
            ("attempts", self.attempts, 1..=1_000),
        ] {
            if !range.contains(&value) {
                return Err(format!(
                    "{name} must be from {} to {}, not {value}",
                    range.start(),
                    range.end()
                ));
            }
        }
        if let Some(pauses) = &self.retry_pauses_ms
            && (!(1..=20).contains(&pauses.len())
                || pauses.iter().any(|pause| !(10..=DAY_MS).contains(pause)))
        {
            return Err(
                "retry_pauses_ms must be 1 to 20 pauses, each from 10 ms to a day".to_owned(),
            );
        }
        if self.patience_ms > 365 * 24 * 60 * 60 * 1_000 {
            return Err("patience_ms must be at most a year".to_owned());
        }
        Ok(())
    }

    /// Records of a partition keep their order if this is the same for them, and not `None`.
    pub(crate) fn ordering_key(&self, key_hash: Option<u32>) -> Option<u32> {
        match self.order {
            Some(Order::Partition) => Some(0),
            // An earlier version has created this subscription. Its keys stay parallel, because it may need that speed.
            None if self.format == Some(Format::Lambda) => key_hash.or(Some(0)),
            Some(Order::Key) | None => key_hash,
        }
    }

    /// The pause after a record has failed this often. The last one of the schedule is repeated.
    pub(crate) fn retry_pause(&self, failures: u32) -> Duration {
        let pauses = self.retry_pauses_ms.as_deref().unwrap_or(&RETRY_PAUSES_MS);
        let pause = pauses.iter().take(failures as usize).next_back();
        Duration::from_millis((*pause.unwrap_or(&RETRY_PAUSES_MS[0])).into())
    }

    /// How long a call may take.
    pub fn timeout(&self) -> Duration {
        Duration::from_millis(self.timeout_ms.into())
    }
}

/// A secret for signatures, in the form of Standard Webhooks.
pub fn new_secret(random: [u8; 32]) -> String {
    format!("whsec_{}", BASE64.encode(random))
}

/// Checks the name of a subscription. It is a part of paths, metrics and the name of a group.
pub fn check_name(name: &str) -> Result<(), String> {
    if name.len() <= 100
        && name.starts_with(|first: char| first.is_ascii_alphanumeric())
        && TopicName::new(name).is_ok()
    {
        return Ok(());
    }
    Err("a name has up to 100 letters, digits, dots, hyphens and underscores, and begins with a letter or digit".to_owned())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn completed(changes: Value) -> Result<Options, String> {
        let mut options = json!({"topic": "t", "to": "https://example.com"});
        options
            .as_object_mut()
            .unwrap()
            .extend(changes.as_object().unwrap().clone());
        serde_json::from_value::<Options>(options)
            .unwrap()
            .completed()
    }

    #[test]
    fn format_and_batch_follow_from_each_other_and_the_destination() {
        for (changes, format, batch) in [
            (json!({}), Format::Value, 1),
            (json!({"batch": 2}), Format::Json, 2),
            (json!({"format": "cloudevents"}), Format::CloudEvents, 1),
            (json!({"to": "lambda:eu-central-1:f"}), Format::Lambda, 100),
        ] {
            let options = completed(changes).unwrap();
            assert_eq!((options.format, options.batch), (Some(format), Some(batch)));
        }
    }

    #[test]
    fn contradictions_and_values_out_of_range_are_refused() {
        for (changes, expected) in [
            (json!({"dead_letters": "t"}), "their own"),
            (json!({"dead_letters": "__consumer_offsets"}), "internal"),
            (json!({"format": "value", "batch": 2}), "one record"),
            (
                json!({"to": "lambda:eu-central-1:f", "format": "json"}),
                "format lambda",
            ),
            (json!({"concurrency": 0}), "from 1 to 2000"),
            (json!({"retry_pauses_ms": []}), "1 to 20 pauses"),
            (json!({"retry_pauses_ms": [0]}), "from 10 ms"),
            (json!({"patience_ms": u64::MAX}), "a year"),
        ] {
            assert!(
                completed(changes).unwrap_err().contains(expected),
                "{expected}"
            );
        }
    }

    #[test]
    fn the_stored_form_never_changes() {
        let stored = concat!(
            r#"{"options":{"topic":"t","to":"u","format":"json","batch":2,"wait_ms":3,"concurrency":4,"rate":5,"#,
            r#""timeout_ms":6,"attempts":7,"patience_ms":8,"dead_letters":"d"},"id":9,"resets":true,"topic_id":"i","#,
            r#""starts":[1],"redrive_ends":[2],"redrive_topic_id":"r","secret":"s","previous_secret":["p",3]}"#
        );
        let definition: Definition = serde_json::from_str(stored).unwrap();
        assert_eq!(serde_json::to_string(&definition).unwrap(), stored);
    }
}
