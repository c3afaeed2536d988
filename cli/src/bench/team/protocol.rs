//! The protocol between the leader of a load and its parts: one line of JSON for each order or
//! report.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::fields;
use crate::bench::outcome::Outcome;
use crate::bench::payload::Source;
use crate::bench::plan::Plan;
use crate::bench::share::Numbers;
use crate::bench::totals::Totals;

/// Version of the protocol. Both sides must use the same one.
pub(super) const FORMAT: &str = "klamm-bench-part-1";

/// An order from the leader to a part.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "do", rename_all = "lowercase")]
pub(super) enum Order {
    /// Report your time.
    Clock,
    /// The load and the cluster: connect to it.
    Plan(Box<Task>),
    /// Create the topic, or use the existing one. Delete it at the end if it was created for the
    /// load.
    Topic,
    /// Create these clients.
    Clients {
        #[serde(with = "fields::digits")]
        run: u64,
        topic: String,
        ends: Vec<(i32, i64)>,
        producers: Numbers,
        consumers: Numbers,
    },
    /// The first message is due at this time, by the part's clock.
    Begin { at_unix_us: u64 },
    /// Stop sending: the user wants to end the load.
    Stop,
    /// The load is over: report the result.
    End,
}

/// A load and its cluster.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Task {
    #[serde(with = "fields::words")]
    pub(super) plan: Plan,
    /// librdkafka's properties for the clients.
    pub(super) properties: Vec<(String, String)>,
    #[serde(rename = "timeout_us", with = "fields::micros")]
    pub(super) timeout: Duration,
    /// The file of messages, if the user gave one.
    pub(super) source: Option<Source>,
}

/// A report from a part to the leader.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "is", rename_all = "lowercase")]
pub(super) enum Report {
    /// The first report, sent as soon as the part runs.
    Hello {
        format: String,
        version: String,
        boot: Option<String>,
    },
    Clock {
        unix_us: u64,
    },
    /// The topic, with the end offset of each partition before the load.
    Topic {
        topic: String,
        ends: Vec<(i32, i64)>,
    },
    /// The last order is done.
    Ready,
    Totals(Totals),
    Outcome {
        #[serde(with = "fields::document")]
        outcome: Box<Outcome>,
    },
    /// The part ends. `code` is the exit code that it would have as a command.
    Failed {
        why: String,
        code: u8,
    },
}

#[cfg(test)]
mod tests {
    use std::fmt::Debug;

    use serde::de::DeserializeOwned;
    use serde_json::{Value, json};

    use super::*;
    use crate::bench::outcome::parse;
    use crate::bench::outcome::tests::example;
    use crate::bench::plan::tests::plan;

    fn read<T: DeserializeOwned>(line: &str) -> Result<T, String> {
        parse(&serde_json::from_str::<Value>(line).expect("JSON"))
    }

    /// Checks that a line is read, and written again as it was.
    fn check<T: Serialize + DeserializeOwned + Debug>(line: &str) {
        assert_eq!(json!(read::<T>(line).expect(line)).to_string(), line);
    }

    #[test]
    fn orders_are_written_and_read_as_in_every_release() {
        for line in [
            r#"{"do":"clock"}"#,
            r#"{"do":"topic"}"#,
            r#"{"consumers":{"every":3,"first":1,"of":2},"do":"clients","ends":[[0,7],[1,9223372036854775807]],"producers":{"every":3,"first":1,"of":7},"run":"18446744073709551615","topic":"t"}"#,
            r#"{"at_unix_us":9,"do":"begin"}"#,
            r#"{"do":"stop"}"#,
            r#"{"do":"end"}"#,
        ] {
            check::<Order>(line);
        }
        let words = json!(plan(&["--topic=a\nb'$(c)"]).words());
        for source in ["null", r#"{"base64":"AAr/","path":"m.csv"}"#] {
            check::<Order>(&format!(
                r#"{{"do":"plan","plan":{words},"properties":[["sasl.password","'; rm\n"]],"source":{source},"timeout_us":1500000}}"#
            ));
        }
        assert!(read::<Order>(r#"{"do":"dance"}"#).is_err());
        assert!(read::<Order>("{}").is_err());
    }

    #[test]
    fn reports_are_written_and_read_as_in_every_release() {
        for line in [
            r#"{"boot":null,"format":"klamm-bench-part-1","is":"hello","version":"1"}"#,
            r#"{"is":"clock","unix_us":1}"#,
            r#"{"ends":[[3,5]],"is":"topic","topic":"t"}"#,
            r#"{"is":"ready"}"#,
            r#"{"acknowledged":3,"at_us":7,"consumed":5,"failed":4,"is":"totals","sending":1,"sent":2,"worst_us":6}"#,
            &format!(
                r#"{{"is":"outcome","outcome":{}}}"#,
                example(10, 3).to_json()
            ),
            r#"{"code":3,"is":"failed","why":"no"}"#,
        ] {
            check::<Report>(line);
        }
        assert!(read::<Report>(r#"{"code":256,"is":"failed","why":""}"#).is_err());
        assert!(read::<Report>(r#"{"is":"clock","unix_us":9007199254740992}"#).is_err());
    }
}
