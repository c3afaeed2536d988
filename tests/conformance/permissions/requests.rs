//! The requests that every user sends, three times: in the first, a middle and the last version of
//! their API.
//!
//! Their texts contain variables, because some values differ between the brokers:
//!
//! | variable | value |
//! |---|---|
//! | `~` | the user's name |
//! | `$id NAME` | the id of a topic; that of a missing topic is [`UNKNOWN_ID`] |
//! | `$memberId` | this field in the last response that had it. This works for every field |

mod cluster;
mod groups;
mod records;
mod topics;
mod transactions;

use serde_json::{Value, json};

pub(super) use self::records::batch;

/// Existing topics, and one that does not exist.
pub(super) const TOPICS: [&str; 4] = ["orders", "orders-eu", "bills", "open"];
const MISSING: &str = "nowhere";
/// Groups with committed offsets, and one that does not exist.
pub(super) const GROUPS: [&str; 4] = ["shop", "shop-eu", "audit", "open"];
const NO_GROUP: &str = "nobody";

pub(super) const UNKNOWN_ID: &str = "0123456789abcdef0123456789abcdef";

/// A request in some versions of its API.
pub(super) struct RequestCase {
    pub(super) api: &'static str,
    /// The first version that supports what this request asks for.
    pub(super) since: i16,
    pub(super) body: Value,
}

fn ask(api: &'static str, body: Value) -> RequestCase {
    RequestCase {
        api,
        since: 0,
        body,
    }
}

impl RequestCase {
    fn since(self, since: i16) -> Self {
        Self { since, ..self }
    }
}

/// All requests in their order. Those that change something come last.
pub(super) fn all() -> Vec<RequestCase> {
    let parts = [
        topics::reads(),
        cluster::reads(),
        records::all(),
        groups::all(),
        transactions::all(),
        topics::changes(),
        cluster::changes(),
    ];
    parts.into_iter().flatten().collect()
}

/// An object for each of [`TOPICS`] and for the missing topic.
fn each_topic(describe: impl Fn(&str) -> Value) -> Value {
    let names = TOPICS.into_iter().chain([MISSING]);
    names.map(describe).collect()
}

/// The variable for a topic's id.
fn id(topic: &str) -> Value {
    json!(format!("$id {topic}"))
}
