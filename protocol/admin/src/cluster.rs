//! Responses under `/cluster`.

use serde::{Deserialize, Serialize};

/// The result of a health check, or the reasons for a rejection.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Findings {
    /// Only in the result of a health check.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub well: Option<bool>,
    pub reasons: Option<Vec<Reason>>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Reason {
    pub code: String,
    pub text: String,
    pub since: Option<i64>,
}

/// `GET /cluster`.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Status {
    pub cluster: Option<String>,
    pub well: bool,
    pub reasons: Vec<Reason>,
    pub notes: Vec<Reason>,
    pub controller: Option<i32>,
    pub votes: Votes,
    pub levels: Levels,
    pub balance: String,
    pub balancing: bool,
    pub brokers: Vec<Broker>,
    pub moves: MovesLeft,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Votes {
    pub voters: Vec<i32>,
    pub reached: Vec<i32>,
}

/// The levels of `klamm.version`.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Levels {
    pub finalized: u16,
    pub supported: u16,
    pub pending_seconds: Option<u64>,
}

/// `GET /cluster/brokers`.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Brokers<B = Broker> {
    pub brokers: Vec<B>,
}

/// `GET /cluster/brokers/ID`. A [`RemovedBroker`] can be read as this type, too.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Broker {
    pub broker: i32,
    pub state: BrokerState,
    pub duty: Option<Duty>,
    pub duty_reason: Option<String>,
    pub duty_since: Option<i64>,
    pub address: Option<String>,
    pub rack: Option<String>,
    pub machine: Option<String>,
    pub version: Option<String>,
    pub level: u16,
    pub votes: Option<bool>,
    pub leads: Option<usize>,
    pub leaders_left: Option<usize>,
    pub replicas: Option<usize>,
    pub bytes: Option<u64>,
    pub total_bytes: Option<u64>,
    pub free_bytes: Option<u64>,
    pub in_bytes_per_second: Option<u64>,
    pub out_bytes_per_second: Option<u64>,
    #[serde(flatten)]
    pub left: MovesLeft,
}

#[derive(Debug, Serialize)]
pub struct RemovedBroker {
    pub broker: i32,
    pub state: BrokerState,
    #[serde(flatten)]
    pub left: MovesLeft,
}

names! {
    BrokerState {
        Ready = "ready",
        Starting = "starting",
        CatchingUp = "catching_up",
        Stopping = "stopping",
        DiskFull = "disk_full",
        DiskFailed = "disk_failed",
        Withdrawn = "withdrawn",
        Lost = "lost",
        Away = "away",
        Outdated = "outdated",
        Silent = "silent",
        Removed = "removed",
    }
}

names! {
    Duty {
        Full = "full",
        NothingNew = "nothing_new",
        Follows = "follows",
        Drains = "drains",
        Leaves = "leaves",
    }
}

/// The remaining work of unfinished moves.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct MovesLeft {
    pub replicas_left: Option<u64>,
    pub bytes_left: u64,
    pub seconds_left: Option<u64>,
    pub waiting: Vec<WaitingPartition>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct WaitingPartition {
    pub partition: String,
    pub reason: String,
}

/// `GET /cluster/version`.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Version {
    #[serde(flatten)]
    pub levels: Levels,
    pub brokers: Vec<BrokerVersion>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct BrokerVersion {
    pub broker: i32,
    pub version: Option<String>,
    pub level: u16,
}

/// `GET /cluster/balance`.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct BalancePlan {
    pub balancing: Option<bool>,
    pub moves: Vec<PlannedMove>,
    pub hints: Vec<String>,
    #[serde(flatten)]
    pub left: MovesLeft,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct PlannedMove {
    pub partition: String,
    pub from: Vec<i32>,
    pub to: Vec<i32>,
    pub bytes: u64,
    pub goal: String,
}

/// `GET /cluster/reassignments`.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Reassignments<R = Reassignment> {
    pub reassignments: Vec<R>,
    #[serde(flatten)]
    pub left: MovesLeft,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Reassignment {
    pub topic: String,
    pub partition: i32,
    pub from: Vec<i32>,
    pub to: Vec<i32>,
    pub bytes_left: u64,
    pub waits_because: Option<String>,
}
