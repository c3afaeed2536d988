//! The requests and responses of a session, in a form that is equal in all clusters.

use std::collections::BTreeMap;
use std::fmt;
use std::time::{SystemTime, UNIX_EPOCH};

use klamm_coordinator::OFFSETS_TOPIC;
use klamm_protocol::ApiKey;
use serde_json::{Map, Value};

use super::records;
use super::request::{Request, error_of, is_error_field, number};

const HOUR_MS: i64 = 3_600_000;
/// How far after [`Aliases::base_time`] a timestamp is that brokers refuse.
pub(super) const FUTURE_MS: i64 = 48 * HOUR_MS;
/// Length of the hyphen and the UUID at the end of a member id.
const MEMBER_SUFFIX: usize = 37;

/// The steps of a session.
#[derive(Default)]
pub(super) struct Transcript {
    pub(super) steps: Vec<Step>,
    /// Why the sequence ended early.
    pub(super) error: Option<String>,
    /// Whether a leader has changed, or the cluster was too slow for the sequence.
    pub(super) is_disturbed: bool,
}

/// A request with its response.
pub(super) struct Step {
    /// The number of the first step of the same write.
    pub(super) write: usize,
    pub(super) client: String,
    /// The name of the API, or of a note.
    pub(super) name: &'static str,
    pub(super) version: Option<i16>,
    pub(super) request: Value,
    pub(super) response: Value,
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let version = self.version.map(|version| format!(" v{version}"));
        let client = &self.client;
        let name = self.name;
        let version = version.unwrap_or_default();
        write!(f, "{client}: {name}{version} {}", brief(&self.request))
    }
}

/// JSON without quotes.
pub(super) fn brief(value: &Value) -> String {
    value.to_string().replace('"', "")
}

/// The ranges of a share group's records, without the divisions that a broker is free to make.
pub(super) fn merged(ranges: &Value) -> Vec<Value> {
    let mut all: Vec<Value> = Vec::new();
    for range in ranges.as_array().into_iter().flatten() {
        let continues = |last: &&mut Value| {
            number(last, "lastOffset") + 1 == number(range, "firstOffset")
                && last["deliveryCount"] == range["deliveryCount"]
        };
        match all.last_mut().filter(continues) {
            Some(last) => last["lastOffset"] = range["lastOffset"].clone(),
            None => all.push(range.clone()),
        }
    }
    all
}

/// Replaces the values that a cluster or the clock chooses.
pub(super) struct Aliases {
    /// The timestamps of records are counted from this one, an hour before the session.
    pub(super) base_time: i64,
    /// Names and topic ids.
    names: BTreeMap<String, String>,
    /// Ids of producers and fetch sessions by their kind, in the order of their first occurrence.
    ids: BTreeMap<&'static str, Vec<i64>>,
}

impl Aliases {
    pub(super) fn new() -> Self {
        let now = SystemTime::now().duration_since(UNIX_EPOCH);
        Self {
            base_time: now.expect("it is after 1970").as_millis() as i64 - HOUR_MS,
            names: BTreeMap::new(),
            ids: BTreeMap::new(),
        }
    }

    pub(super) fn add(&mut self, name: &str, alias: &str) {
        self.names.insert(name.to_owned(), alias.to_owned());
    }

    /// The body of a request or of its response, or a part of one, for the transcript.
    pub(super) fn show(&mut self, request: &Request, value: &Value) -> Value {
        match value {
            Value::Array(values) => values
                .iter()
                .map(|value| self.show(request, value))
                .collect(),
            Value::Object(fields) => {
                let mut shown = Map::new();
                for (name, field) in fields {
                    match name.as_str() {
                        "records" => shown.extend(records::show(self, request, value)),
                        // Shown with the batches. Kafka also lists some that begin after them.
                        "abortedTransactions" => {}
                        // Explanations for people, and settings, which `permissions` compares.
                        "errorMessage"
                        | "batchIndexErrorMessage"
                        | "acknowledgeErrorMessage"
                        | "statusDetail" => {}
                        "configs" if fields.contains_key("errorCode") => {}
                        // The partition follows from the group's name.
                        "partitions" if value["topic"] == OFFSETS_TOPIC => {}
                        // Kafka describes an internal topic with its partitions only some time later.
                        "partitions" if fields.contains_key("topicConfigs") => {}
                        // Without an error, share groups get zeros.
                        "currentLeader" if field["leaderId"] == 0 && field["leaderEpoch"] == 0 => {}
                        _ => drop(shown.insert(name.clone(), self.field(request, name, field))),
                    }
                }
                Value::Object(shown)
            }
            Value::String(text) => self.names.get(text).unwrap_or(text).as_str().into(),
            other => other.clone(),
        }
    }

    fn field(&mut self, request: &Request, name: &str, value: &Value) -> Value {
        match (name, value.as_i64(), value.as_str()) {
            (_, Some(_), _) if is_error_field(name) => {
                error_of(value).map_or(value.clone(), |error| error.name().into())
            }
            ("producerId" | "v3AndBelowProducerId", Some(id @ 0..), _) => self.producer(id).into(),
            ("sessionId", Some(id @ 1..), _) => self.id("session", id).into(),
            (
                "epoch" | "leaderEpoch" | "currentLeaderEpoch" | "lastFetchedEpoch",
                Some(epoch @ 0..),
                _,
            ) => format!("current{:+}", epoch - request.leader_epoch).into(),
            ("coordinatorEpoch" | "leaderId" | "nodeId" | "port", Some(0..), _) => "any".into(),
            ("timestamp" | "logAppendTimeMs", Some(time), _)
            | ("lastTimestamp" | "transactionStartTimeMs", Some(time), _) => self.time(time).into(),
            ("memberId" | "leader", _, Some(id)) if id.len() > MEMBER_SUFFIX => {
                id[..id.len() - MEMBER_SUFFIX].into()
            }
            ("acquiredRecords", ..) => merged(value).into(),
            // Kafka has them in hash maps.
            ("members" | "activeProducers", ..) if request.api != ApiKey::LeaveGroup => {
                let mut shown = self.show(request, value);
                if let Some(elements) = shown.as_array_mut() {
                    elements.sort_by_key(|element| {
                        brief(&element["memberId"]) + &brief(&element["producerId"])
                    });
                }
                shown
            }
            ("topicPartitions" | "subscribedTopicNames", ..) => {
                let mut shown = self.show(request, value);
                for topic in shown.as_array_mut().into_iter().flatten() {
                    let numbers = topic.get_mut("partitions").and_then(Value::as_array_mut);
                    numbers
                        .into_iter()
                        .for_each(|all| all.sort_by_key(Value::as_i64));
                }
                let topics = shown.as_array_mut().into_iter();
                topics.for_each(|all| {
                    all.sort_by_key(|topic| brief(topic.get("topicId").unwrap_or(topic)))
                });
                shown
            }
            _ => self.show(request, value),
        }
    }

    pub(super) fn producer(&mut self, id: i64) -> String {
        self.id("producer", id)
    }

    fn id(&mut self, kind: &'static str, id: i64) -> String {
        let ids = self.ids.entry(kind).or_default();
        if !ids.contains(&id) {
            ids.push(id);
        }
        let earlier = ids.iter().take_while(|known| **known != id).count();
        format!("{kind}{}", earlier + 1)
    }

    /// A timestamp of the sequence relative to the base, or "now" for one of the broker's clock.
    pub(super) fn time(&self, time: i64) -> String {
        match time - self.base_time {
            since if since.abs() < HOUR_MS / 2 => format!("t{since:+}"),
            FUTURE_MS.. => "future".to_owned(),
            0.. => "now".to_owned(),
            _ => time.to_string(),
        }
    }
}
