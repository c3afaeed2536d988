//! The requests of the admin port, with the permission that each of them needs.
//!
//! [`Route::rule`] has a line for each route, so a route without a rule does not compile.

use hyper::Method;
use klamm_metadata::acl::{Operation, Resource};

use super::cluster::ClusterRoute;

/// A request that the port can answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Route<'a> {
    Live,
    Ready,
    Settled,
    Metrics,
    Index,
    OpenApi,
    Cluster(ClusterRoute<'a>),
    LogLevel,
    SetLogLevel,
    Latency,
    CheckAcls,
    Archive,
    Verification,
    Verify,
    Recovery,
    Recover,
    Replays,
    CreateReplay,
    /// The name of the replay and the action, such as `x/pause`.
    ChangeReplay(&'a str),
    Redriving,
    Redrive,
    ImportFirehose,
    /// The table of the topic with this name.
    Table(&'a str),
}

/// Why there is no route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NoRoute {
    Path,
    /// The path supports only these methods.
    Method(&'static str),
}

impl<'a> Route<'a> {
    /// The route for a method and a path.
    pub(super) fn find(method: &Method, path: &'a str) -> Result<Self, NoRoute> {
        let is_read = matches!(*method, Method::GET | Method::HEAD);
        let is_post = *method == Method::POST;
        if let Some(rest) = path.strip_prefix("/cluster") {
            return ClusterRoute::find(method, rest).map(Self::Cluster);
        }
        Ok(match path {
            "/health/settled" if is_read => Self::Settled,
            "/openapi.json" if is_read => Self::OpenApi,
            "/health/live" if is_read => Self::Live,
            "/health/ready" if is_read => Self::Ready,
            "/metrics" if is_read => Self::Metrics,
            "/" if is_read => Self::Index,
            "/log/level" if is_read => Self::LogLevel,
            "/log/level" if *method == Method::PUT => Self::SetLogLevel,
            "/latency" if is_read => Self::Latency,
            "/acls/check" if is_read => Self::CheckAcls,
            "/archive" if is_read => Self::Archive,
            "/archive/verification" if is_read => Self::Verification,
            "/archive/verification" if is_post => Self::Verify,
            "/recovery" if is_read => Self::Recovery,
            "/recovery" if is_post => Self::Recover,
            "/replays" if is_read => Self::Replays,
            "/replays" if is_post => Self::CreateReplay,
            "/tables/redriving" if is_read => Self::Redriving,
            "/tables/redriving" if is_post => Self::Redrive,
            "/tables/firehose" if is_post => Self::ImportFirehose,
            "/log/level" => return Err(NoRoute::Method("GET, HEAD, PUT")),
            "/recovery" | "/replays" | "/archive/verification" | "/tables/redriving" => {
                return Err(NoRoute::Method("GET, HEAD, POST"));
            }
            "/tables/firehose" => return Err(NoRoute::Method("POST")),
            "/" | "/archive" | "/metrics" | "/health/live" | "/health/ready"
            | "/health/settled" | "/openapi.json" | "/latency" | "/acls/check" => {
                return Err(NoRoute::Method("GET, HEAD"));
            }
            _ => match (
                path.strip_prefix("/replays/"),
                path.strip_prefix("/tables/"),
            ) {
                (Some(change), _) if is_post => Self::ChangeReplay(change),
                (_, Some(topic)) if is_read => Self::Table(topic),
                _ => return Err(NoRoute::Path),
            },
        })
    }

    /// The name of the request, and the permission that its client needs; `None` for no permission.
    /// The routes themselves check what depends on the body.
    pub(super) fn rule(self) -> (&'static str, Option<Permission>) {
        const DESCRIBE: Option<Permission> = Some(Permission::OnCluster(Operation::Describe));
        const ALTER: Option<Permission> = Some(Permission::OnCluster(Operation::Alter));
        match self {
            Self::Live => ("GET /health/live", None),
            Self::Ready => ("GET /health/ready", None),
            Self::Settled => ("GET /health/settled", None),
            Self::OpenApi => ("GET /openapi.json", DESCRIBE),
            Self::Cluster(route) if route.is_read() => (route.name(), DESCRIBE),
            Self::Cluster(route) => (route.name(), ALTER),
            Self::Metrics => ("GET /metrics", DESCRIBE),
            Self::Index => ("GET /", DESCRIBE),
            Self::LogLevel => ("GET /log/level", DESCRIBE),
            Self::SetLogLevel => ("PUT /log/level", ALTER),
            Self::Latency => ("GET /latency", DESCRIBE),
            Self::CheckAcls => ("GET /acls/check", DESCRIBE),
            Self::Archive => ("GET /archive", DESCRIBE),
            Self::Verification => ("GET /archive/verification", DESCRIBE),
            Self::Verify => ("POST /archive/verification", ALTER),
            Self::Recovery => ("GET /recovery", DESCRIBE),
            Self::Recover => ("POST /recovery", ALTER),
            Self::Replays => ("GET /replays", DESCRIBE),
            Self::CreateReplay => ("POST /replays", ALTER),
            Self::ChangeReplay(_) => ("POST /replays/NAME", ALTER),
            Self::Redriving => ("GET /tables/redriving", DESCRIBE),
            Self::Redrive => ("POST /tables/redriving", ALTER),
            Self::ImportFirehose => ("POST /tables/firehose", ALTER),
            Self::Table(topic) => (
                "GET /tables/TOPIC",
                Some(Permission::OnTopic(Operation::Describe, topic.to_owned())),
            ),
        }
    }
}

/// A permission that a client needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Permission {
    OnCluster(Operation),
    OnTopic(Operation, String),
}

impl Permission {
    pub(super) fn operation(&self) -> Operation {
        match self {
            Self::OnCluster(operation) | Self::OnTopic(operation, _) => *operation,
        }
    }

    pub(super) fn resource(&self) -> Resource<'_> {
        match self {
            Self::OnCluster(_) => Resource::CLUSTER,
            Self::OnTopic(_, topic) => Resource::topic(topic),
        }
    }
}

/// `Alter on the cluster`
impl std::fmt::Display for Permission {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::OnCluster(operation) => write!(f, "{operation:?} on the cluster"),
            Self::OnTopic(operation, topic) => write!(f, "{operation:?} on the topic {topic:?}"),
        }
    }
}
