//! Requests under `/cluster`: questions about the cluster, and operators' commands. `openapi.json`
//! describes them.

use std::collections::BTreeMap;

use http_body_util::{BodyExt, Limited};
use hyper::header::{HeaderValue, RETRY_AFTER};
use hyper::{Method, StatusCode};
use klamm_data_plane::health::{HealthProblem, Phase};
use klamm_model::BrokerId;
use klamm_operations::{Code, Query, Reason, Rejection, Response, Verdict};
use serde_json::{Map, Value};

use super::Subject;
use super::access_check::Client;
use super::route::NoRoute;
use super::routes::{Answer, Body, JSON, answer};
use crate::operations::{commands, forcing};

/// The largest body of a request: a reassignment of about 50,000 partitions.
const BODY_BYTES_MAX: usize = 4 << 20;

/// A request under `/cluster`. Brokers are named by their id, or as `self`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ClusterRoute<'a> {
    Status,
    Brokers,
    Broker(&'a str),
    Health,
    BalancePlan,
    Version,
    Reassignments,
    SetDuty(&'a str),
    Remove(&'a str),
    Balance,
    StopBalancing,
    Finalize,
    Reassign,
    Cancel,
    ForceElection,
}

impl<'a> ClusterRoute<'a> {
    /// The route for a method and the path after `/cluster`.
    pub(super) fn find(method: &Method, path: &'a str) -> Result<Self, NoRoute> {
        let method = match method.as_str() {
            "HEAD" => "GET",
            other => other,
        };
        let segments: Vec<_> = path.trim_end_matches('/').split('/').collect();
        Ok(match (method, &segments[..]) {
            ("GET", [""]) => Self::Status,
            ("GET", ["", "brokers"]) => Self::Brokers,
            ("GET", ["", "brokers", id]) => Self::Broker(id),
            ("DELETE", ["", "brokers", id]) => Self::Remove(id),
            ("PUT", ["", "brokers", id, "duty"]) => Self::SetDuty(id),
            ("GET", ["", "health"]) => Self::Health,
            ("GET", ["", "balance"]) => Self::BalancePlan,
            ("POST", ["", "balance"]) => Self::Balance,
            ("DELETE", ["", "balance"]) => Self::StopBalancing,
            ("GET", ["", "version"]) => Self::Version,
            ("POST", ["", "version"]) => Self::Finalize,
            ("GET", ["", "reassignments"]) => Self::Reassignments,
            ("POST", ["", "reassignments"]) => Self::Reassign,
            ("DELETE", ["", "reassignments"]) => Self::Cancel,
            ("POST", ["", "election"]) => Self::ForceElection,
            (_, segments) => return Err(no_route(segments)),
        })
    }

    /// The name of the request, for the audit log.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Status => "GET /cluster",
            Self::Brokers => "GET /cluster/brokers",
            Self::Broker(_) => "GET /cluster/brokers/ID",
            Self::Health => "GET /cluster/health",
            Self::BalancePlan => "GET /cluster/balance",
            Self::Version => "GET /cluster/version",
            Self::Reassignments => "GET /cluster/reassignments",
            Self::SetDuty(_) => "PUT /cluster/brokers/ID/duty",
            Self::Remove(_) => "DELETE /cluster/brokers/ID",
            Self::Balance => "POST /cluster/balance",
            Self::StopBalancing => "DELETE /cluster/balance",
            Self::Finalize => "POST /cluster/version",
            Self::Reassign => "POST /cluster/reassignments",
            Self::Cancel => "DELETE /cluster/reassignments",
            Self::ForceElection => "POST /cluster/election",
        }
    }

    /// Whether the request changes nothing.
    pub(super) fn is_read(self) -> bool {
        self.name().starts_with("GET ")
    }
}

fn no_route(segments: &[&str]) -> NoRoute {
    NoRoute::Method(match segments {
        [""] | ["", "brokers" | "health"] => "GET, HEAD",
        ["", "brokers", _] => "GET, HEAD, DELETE",
        ["", "brokers", _, "duty"] => "PUT",
        ["", "election"] => "POST",
        ["", "version"] => "GET, HEAD, POST",
        ["", "balance" | "reassignments"] => "GET, HEAD, POST, DELETE",
        _ => return NoRoute::Path,
    })
}

/// Responds to a request that its client may send.
pub(super) async fn serve(
    subject: &Subject,
    client: Client,
    route: ClusterRoute<'_>,
    query: &str,
    body: Body,
) -> Answer {
    let response = respond(subject, client, route, query, body).await;
    answer_with(response.unwrap_or_else(Response::from))
}

/// `GET /health/settled`: whether this broker is ready, and has been up for long enough that the
/// next one may stop. Like the other health checks, it does not need the data plane.
pub(super) fn settled(subject: &Subject) -> Answer {
    let now = subject.clock.now();
    let problem = match subject.health.ready(now) {
        Err(why) => Some(why.to_string()),
        Ok(()) if now.since_start() >= subject.settled_after => None,
        Ok(()) => Some("the broker has just started, and clients may still avoid it".to_owned()),
    };
    let reason = problem.map(|text| Reason::new(Code::BrokerNotReady, text));
    let mut response = Response::of_health(Vec::from_iter(reason));
    if response.verdict != Verdict::Done {
        response.verdict = Verdict::Unknown;
    }
    answer_with(response)
}

fn answer_with(Response { verdict, body }: Response) -> Answer {
    let status = StatusCode::from_u16(verdict as u16).expect("verdicts are status codes");
    let mut answer = answer(status, JSON, format!("{body}\n"));
    if verdict == Verdict::Unknown {
        let headers = answer.headers_mut();
        headers.insert(RETRY_AFTER, HeaderValue::from_static("2"));
    }
    answer
}

async fn respond(
    subject: &Subject,
    client: Client,
    route: ClusterRoute<'_>,
    query: &str,
    body: Body,
) -> Result<Response, Rejection> {
    let body = Limited::new(body, BODY_BYTES_MAX).collect().await;
    let body = body.map_err(|_| malformed("the body is incomplete, or longer than 4 MiB"))?;
    // The data plane takes no questions before it serves, or while it hangs. It does while it stops.
    let (health, now) = (&subject.health, subject.clock.now());
    let unknown =
        |why: HealthProblem| Rejection::new(Code::NotReported, format!("{why}; ask another"));
    if !health.phase().serves() && health.phase() != Phase::Stopping {
        health.ready(now).map_err(unknown)?;
    }
    health.live(now).map_err(unknown)?;
    let own = subject
        .data_plane
        .ask(|broker| async move { broker.shard.node_id });
    let own = own.await.ok_or_else(|| unknown(HealthProblem::Stopping))?;
    let request = Request::read(route, own, Parameters::of(query)?, &body.to_bytes())?;
    let responded = subject.data_plane.ask(move |broker| async move {
        match request {
            Request::Query(query) => broker.operations.answer(query).await,
            Request::ForceElection { accepts_loss } => {
                let response =
                    forcing::force_election(&broker.operations, &broker.recovery, accepts_loss)
                        .await;
                if response.verdict == Verdict::Done && accepts_loss {
                    client.report_change(&broker, "forced election".to_owned());
                }
                response
            }
            Request::Command(command) => {
                let change = summary(&command);
                let response = commands::submit(&broker.operations, command).await;
                if response.verdict == Verdict::Done {
                    client.report_change(&broker, change);
                }
                response
            }
        }
    });
    responded
        .await
        .ok_or_else(|| unknown(HealthProblem::Stopping))
}

/// The beginning of a command, for the audit log. A reassignment can take megabytes.
fn summary(command: &Value) -> String {
    command.to_string().chars().take(1_000).collect()
}

fn malformed(text: impl Into<String>) -> Rejection {
    Rejection::new(Code::Malformed, text)
}

enum Request {
    Query(Query),
    /// In the form that `Command::parse` reads.
    Command(Value),
    ForceElection {
        accepts_loss: bool,
    },
}

impl Request {
    fn read(
        route: ClusterRoute<'_>,
        own: BrokerId,
        mut parameters: Parameters<'_>,
        body: &[u8],
    ) -> Result<Self, Rejection> {
        let broker = |name: &str| match name {
            "self" => Ok(own),
            _ => {
                let id = name.parse().ok().filter(|id| *id >= 0);
                let wrong = || malformed(format!("{name:?} is neither a broker's id nor `self`"));
                id.map(BrokerId).ok_or_else(wrong)
            }
        };
        let id = |name| broker(name).map(|id| ("broker", Value::from(id.0)));
        let request = match route {
            ClusterRoute::Status => Self::Query(Query::Status),
            ClusterRoute::Brokers => Self::Query(Query::Brokers),
            ClusterRoute::Broker(name) => Self::Query(Query::Broker(broker(name)?)),
            ClusterRoute::Health => Self::Query(match parameters.text("before_stop") {
                Some(name) => Query::BeforeStop {
                    broker: broker(name)?,
                    accepts_pause: parameters.flag("accept_pause")?,
                },
                None => Query::Health,
            }),
            ClusterRoute::BalancePlan => Self::Query(Query::Balance),
            ClusterRoute::Version => Self::Query(Query::Version),
            ClusterRoute::Reassignments => Self::Query(Query::Reassignments),
            ClusterRoute::SetDuty(name) => Self::command("duty", [id(name)?], body)?,
            ClusterRoute::Remove(name) => {
                let mut flag = |name| parameters.flag(name).map(|flag| (name, flag.into()));
                let fields = [id(name)?, flag("dead")?, flag("accept_loss")?];
                Self::command("remove", fields, body)?
            }
            ClusterRoute::Balance => Self::command("balance", [], body)?,
            ClusterRoute::StopBalancing => Self::command("stop_balancing", [], body)?,
            ClusterRoute::Finalize => Self::command("finalize", [], body)?,
            ClusterRoute::Reassign => Self::command("reassign", [], body)?,
            ClusterRoute::ForceElection if !body.trim_ascii().is_empty() => {
                return Err(malformed("this request has no body"));
            }
            ClusterRoute::ForceElection => Self::ForceElection {
                accepts_loss: parameters.flag("accept_loss")?,
            },
            ClusterRoute::Cancel => {
                let topic = parameters.text("topic");
                Self::command("cancel", topic.map(|name| ("topic", name.into())), body)?
            }
        };
        parameters.end().map(|()| request)
    }

    /// A command with the fields of the body, and those from the path and the query.
    fn command<'a>(
        name: &str,
        fields: impl IntoIterator<Item = (&'a str, Value)>,
        body: &[u8],
    ) -> Result<Self, Rejection> {
        let body = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body);
        let mut all = match body.trim_ascii() {
            [] => Map::new(),
            _ => serde_json::from_slice(body)
                .map_err(|error| malformed(format!("the body is not a JSON object: {error}")))?,
        };
        for (field, value) in fields.into_iter().chain([("command", name.into())]) {
            if all.insert(field.to_owned(), value).is_some() {
                return Err(malformed(format!("{field:?} does not belong in the body")));
            }
        }
        Ok(Self::Command(all.into()))
    }
}

/// The parameters of a query that have not been read yet.
struct Parameters<'a>(BTreeMap<&'a str, &'a str>);

impl<'a> Parameters<'a> {
    fn of(query: &'a str) -> Result<Self, Rejection> {
        let mut all = BTreeMap::new();
        for pair in query.split('&').filter(|pair| !pair.is_empty()) {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            if all.insert(name, value).is_some() {
                return Err(malformed(format!("the parameter {name:?} is given twice")));
            }
        }
        Ok(Self(all))
    }

    fn text(&mut self, name: &str) -> Option<&'a str> {
        self.0.remove(name)
    }

    fn flag(&mut self, name: &str) -> Result<bool, Rejection> {
        match self.text(name) {
            None | Some("false") => Ok(false),
            Some("true") => Ok(true),
            Some(_) => Err(malformed(format!("`{name}` must be true or false"))),
        }
    }

    fn end(self) -> Result<(), Rejection> {
        let unknown =
            |name| format!("the parameter {name:?} is not expected here: see /openapi.json");
        let first = self.0.keys().next();
        first.map_or(Ok(()), |name| Err(malformed(unknown(name))))
    }
}
