//! Why a cluster is unhealthy or a command is rejected, and the responses that carry the reasons.

use klamm_admin_api::{cluster as api, to_json};
use klamm_model::Timestamp;
use serde_json::{Value, json};

/// Defines [`Code`] together with its names, so that none can be forgotten.
macro_rules! codes {
    ($($(#[$doc:meta])* $code:ident = $name:literal,)*) => {
        /// The kind of a [`Reason`], for programs.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Code {
            $($(#[$doc])* $code,)*
        }

        impl Code {
            /// All codes.
            pub const ALL: &[Self] = &[$(Self::$code),*];

            /// The name in responses. It never changes.
            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$code => $name,)*
                }
            }
        }
    };
}

codes! {
    /// The request is not valid.
    Malformed = "malformed",
    /// The broker has never been registered.
    UnknownBroker = "unknown_broker",
    /// The topic or partition does not exist.
    UnknownTopic = "unknown_topic",
    /// No broker can change the metadata.
    NoController = "no_controller",
    /// A reachable broker has not sent its report.
    NotReported = "not_reported",
    /// A broker is unreachable.
    BrokerAway = "broker_away",
    /// A broker is starting, catching up or stopping.
    BrokerNotReady = "broker_not_ready",
    /// A broker runs a version that is too old.
    BrokerOutdated = "broker_outdated",
    /// The broker has been removed.
    BrokerRemoved = "broker_removed",
    /// The broker runs, so it is not dead.
    BrokerRuns = "broker_runs",
    /// A disk is full, nearly full, or has failed.
    Disk = "disk",
    /// A call to a disk has not returned for seconds.
    DiskHangs = "disk_hangs",
    /// A broker is isolated, or cannot reach another that is running.
    Network = "network",
    /// The link between two brokers is saturated, or takes long.
    SlowLink = "slow_link",
    /// Partitions have no leader.
    NoLeader = "no_leader",
    /// Partitions have replicas that are not in sync.
    UnderReplicated = "under_replicated",
    /// Replicas cannot move.
    MovesWait = "moves_wait",
    /// The broker holds replicas.
    HoldsReplicas = "holds_replicas",
    /// Too few brokers would be left for the replicas.
    TooFewBrokers = "too_few_brokers",
    /// Partitions would be in fewer racks.
    FewerRacks = "fewer_racks",
    /// The other brokers have no room for the replicas.
    NoRoom = "no_room",
    /// The metadata would lose its majority, now or with the loss of one broker.
    VoteNeeded = "vote_needed",
    /// Partitions would lose their majority, or have too few replicas in sync.
    ReplicaNeeded = "replica_needed",
    /// Partitions stop whenever the broker does, because of their settings.
    Pause = "pause",
    /// Records could be lost.
    DataLoss = "data_loss",
    /// `klamm.version` is lower than the brokers support.
    NotFinalized = "not_finalized",
    /// The replicas for a partition are not valid.
    InvalidAssignment = "invalid_assignment",
    /// Partitions have two replicas, so they stop while either broker is down.
    TwoReplicas = "two_replicas",
    /// Partitions or the metadata stop if one machine with several brokers fails.
    SharedMachine = "shared_machine",
    /// Several brokers give their clients the same address.
    SharedAddress = "shared_address",
    /// A broker cannot use the archive, or partitions cannot be archived.
    Archive = "archive",
    /// A broker sends directly to followers that should use the relay.
    Relay = "relay",
    /// Clients wait for `klamm recover`.
    Recovery = "recovery",
    /// A replica has damaged records, and is being repaired.
    Repair = "repair",
    /// A replica has damaged records of which no intact copy was found.
    Damage = "damage",
    /// A broker is checking its logs on an operator's order.
    LogCheck = "log_check",
    /// A replica had acknowledged records that its leader lacked, and has kept them in a file.
    RecordsCut = "records_cut",
    /// A broker's clock differs from the others.
    Clock = "clock",
    /// The certificate of a listener has expired, expires soon, or could not be replaced.
    Certificate = "certificate",
}

/// One problem, with what to do about it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reason {
    /// The kind of problem.
    pub code: Code,
    /// The description, for people.
    pub text: String,
    /// When the problem began, if that is known.
    pub since: Option<Timestamp>,
}

impl Reason {
    /// A problem whose beginning is unknown.
    pub fn new(code: Code, text: impl Into<String>) -> Self {
        let text = text.into();
        let since = None;
        Self { code, text, since }
    }

    /// The reason for rejecting a command while there is no controller.
    pub fn no_controller() -> Self {
        let text = "there is no controller: start the brokers that vote on the metadata; `klamm cluster status` names them";
        Self::new(Code::NoController, text)
    }
}

/// Converts reasons to their form in responses.
pub(crate) fn to_api_reasons(reasons: Vec<Reason>) -> Vec<api::Reason> {
    let describe = |reason: Reason| api::Reason {
        code: reason.code.name().to_owned(),
        text: reason.text,
        since: reason.since.map(Timestamp::millis),
    };
    reasons.into_iter().map(describe).collect()
}

/// The reasons why a request is not carried out; at least one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rejection(pub Vec<Reason>);

impl Rejection {
    /// A rejection with one reason.
    pub fn new(code: Code, text: impl Into<String>) -> Self {
        Reason::new(code, text).into()
    }

    /// Succeeds if there are no reasons.
    pub(crate) fn unless_empty(reasons: Vec<Reason>) -> Result<(), Self> {
        if reasons.is_empty() {
            Ok(())
        } else {
            Err(Self(reasons))
        }
    }

    fn verdict(&self) -> Verdict {
        let verdicts = self.0.iter().map(|reason| match reason.code {
            Code::Malformed => Verdict::Malformed,
            Code::UnknownBroker | Code::UnknownTopic => Verdict::NotFound,
            Code::NoController | Code::NotReported => Verdict::Unknown,
            _ => Verdict::Rejected,
        });
        verdicts.max().unwrap_or(Verdict::Rejected)
    }
}

impl From<Reason> for Rejection {
    fn from(reason: Reason) -> Self {
        Self(vec![reason])
    }
}

/// The kind of a response. The numbers are HTTP's status codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verdict {
    /// The command was accepted, or the question has an answer.
    Done = 200,
    /// The request is not valid.
    Malformed = 400,
    /// There is no such broker or topic.
    NotFound = 404,
    /// The command is rejected, or the cluster is unhealthy.
    Rejected = 409,
    /// The answer is not known at the moment: try again.
    Unknown = 503,
}

/// The response to a query or a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Response {
    /// The kind of response.
    pub verdict: Verdict,
    /// Its content, which a broker passes on unchanged from a controller of any version.
    /// Unless the verdict is [`Verdict::Done`], it has `reasons`.
    pub body: Value,
}

impl From<Result<Value, Rejection>> for Response {
    fn from(result: Result<Value, Rejection>) -> Self {
        match result {
            Ok(body) => Self {
                verdict: Verdict::Done,
                body,
            },
            Err(rejection) => rejection.into(),
        }
    }
}

impl From<Rejection> for Response {
    fn from(rejection: Rejection) -> Self {
        Self::of_findings(rejection.verdict(), None, rejection.0)
    }
}

impl Response {
    /// The response to a health check that has found these problems.
    pub fn of_health(problems: Vec<Reason>) -> Self {
        match Rejection::unless_empty(problems) {
            Ok(()) => Self::of_findings(Verdict::Done, Some(true), Vec::new()),
            Err(found) => Self::of_findings(found.verdict(), Some(false), found.0),
        }
    }

    fn of_findings(verdict: Verdict, well: Option<bool>, reasons: Vec<Reason>) -> Self {
        let reasons = Some(to_api_reasons(reasons));
        let body = to_json(&api::Findings { well, reasons });
        Self { verdict, body }
    }

    /// Encodes the response for the broker that has forwarded a command.
    pub fn encode(&self) -> Vec<u8> {
        let pair = json!([self.verdict as u16, self.body]);
        pair.to_string().into_bytes()
    }

    /// Decodes a response; `None` if it is malformed.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        use Verdict::{Done, Malformed, NotFound, Rejected, Unknown};
        let (status, body): (u16, Value) = serde_json::from_slice(bytes).ok()?;
        let mut verdicts = [Done, Malformed, NotFound, Rejected, Unknown].into_iter();
        let verdict = verdicts.find(|verdict| *verdict as u16 == status)?;
        Some(Self { verdict, body })
    }
}
