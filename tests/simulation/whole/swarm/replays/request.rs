//! What an operator asks a replay for.

use std::collections::BTreeMap;
use std::time::Duration;

use klamm_model::Timestamp;
use klamm_replay::{PartitionOffset, Replay, Selection};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::super::model::Content;
use super::super::plan::Step;

/// The keys below this one are selected by [`FEW_KEYS`].
const FEW_KEYS_END: u8 = 4;
const FEW_KEYS: &str = r"^[\x00-\x03]$";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Request {
    pub(super) name: String,
    pub(super) topic: String,
    pub(super) to: String,
    pub(super) from: Option<i64>,
    until: Option<i64>,
    late_by: Option<Duration>,
    /// Only for partition 0.
    from_offset: Option<i64>,
    has_few_keys: bool,
    /// Records per second.
    pub(super) rate: u32,
}

/// Like `klamm_cli::replay_arguments`. The supervisor finds the topics in the last three.
pub(super) fn arguments(text: &str, _bootstrap: &str) -> Result<Vec<String>, String> {
    let request = Request::parse(text);
    Ok(vec![
        text.to_owned(),
        format!("--to={}", request.to),
        "--create-target".to_owned(),
        request.topic,
    ])
}

impl Request {
    /// The step's times count backwards from `now`.
    pub(super) fn of_step(step: &Step, now: Timestamp) -> Self {
        let number = |name: &str| step.optional(name)?.parse::<i64>().ok();
        Self {
            name: step.text("name").to_owned(),
            topic: step.text("topic").to_owned(),
            to: step.text("to").to_owned(),
            from: number("from").map(|ago_ms| now.0 - ago_ms),
            until: number("until").map(|ago_ms| now.0 - ago_ms),
            late_by: number("late-by").map(|millis| Duration::from_millis(millis as u64)),
            from_offset: number("from-offset"),
            has_few_keys: step.is("keys", "few"),
            rate: step.number("rate"),
        }
    }

    pub(super) fn of_arguments(arguments: &[String]) -> Self {
        Self::parse(&arguments[0])
    }

    pub(super) fn parse(text: &str) -> Self {
        serde_json::from_str(text).expect("the swarm has written it")
    }

    pub(super) fn to_json(&self) -> Value {
        json!(self)
    }

    pub(super) fn replay(&self) -> Replay {
        Replay {
            name: self.name.clone(),
            to: self.to.clone(),
            is_within_topic: false,
            creates_target: true,
            has_new_timestamps: false,
        }
    }

    pub(super) fn selection(&self) -> Selection {
        let in_first_partition = |offset| PartitionOffset {
            partition: 0,
            offset,
        };
        Selection {
            from: self.from,
            until: self.until,
            late_by: self.late_by,
            from_offsets: Vec::from_iter(self.from_offset.map(in_first_partition)),
            key: self
                .has_few_keys
                .then(|| FEW_KEYS.parse().expect("it is valid")),
            ..Selection::default()
        }
    }

    fn first_offset(&self, partition: i32) -> Option<i64> {
        self.from_offset.filter(|_| partition == 0)
    }

    /// Whether the request says where to begin. Otherwise it begins with the oldest remaining record.
    pub(super) fn has_start(&self, partition: i32) -> bool {
        self.from.is_some() || self.first_offset(partition).is_some()
    }

    /// Whether a topic with these settings keeps all selected times.
    pub(super) fn is_within_retention(
        &self,
        settings: &BTreeMap<String, String>,
        now: Timestamp,
    ) -> bool {
        let limit = |name: &str| settings.get(name)?.parse::<i64>().ok();
        let is_kept = |from_ms| limit("retention.ms") >= Some(now.0 - from_ms);
        limit("retention.bytes") == Some(-1) && self.from.is_some_and(is_kept)
    }

    /// Whether both requests begin at the same record.
    pub(super) fn begins_like(&self, other: &Self) -> bool {
        self.from == other.from && self.from_offset == other.from_offset
    }

    /// The model's own reading of the request. `late_by` excuses nothing, because the brokers accept timestamps that are a day
    /// ahead, so a replay has to search that much further.
    pub(super) fn selects(&self, partition: i32, offset: i64, content: Content) -> bool {
        let time = content.timestamp.0;
        self.from.is_none_or(|from| from <= time)
            && self.until.is_none_or(|until| time < until)
            && self
                .first_offset(partition)
                .is_none_or(|first| first <= offset)
            && (!self.has_few_keys || content.key < FEW_KEYS_END)
    }
}
