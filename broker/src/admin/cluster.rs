//! Requests under `/cluster`: questions about the cluster, and operators' commands. `openapi.json`
//! describes them.

use hyper::StatusCode;
use klamm_data_plane::health::{HealthProblem, Phase};
use klamm_http::{ParameterError, Parameters, response};
use klamm_maintenance::operations::{commands, forcing, log_check, stopping};
use klamm_model::BrokerId;
use klamm_operations::{Code, Query, Reason, Rejection, Response, Verdict};
use serde_json::{Map, Value};

use super::call::{Call, Outcome};

/// The largest body of a request: a reassignment of about 50,000 partitions.
const BODY_BYTES_MAX: usize = 4 << 20;

/// A request under `/cluster`. Brokers are named by their id, or as `self`.
#[derive(Clone, Copy)]
pub(super) enum ClusterRoute {
    Status,
    Brokers,
    Broker,
    Health,
    BalancePlan,
    Version,
    Reassignments,
    SetDuty,
    Remove,
    Balance,
    StopBalancing,
    Finalize,
    Reassign,
    Cancel,
    ForceElection,
    ReserveStop,
    CheckLogs,
}

/// Responds to an authorized request.
pub(super) async fn serve(call: Call<'_>, route: ClusterRoute) -> response::Response {
    answer_with(respond(call, route).await.unwrap_or_else(Response::from))
}

/// `GET /health/settled`: whether this broker has finished its start, and has been up for long enough that the
/// next one may stop. Like the other health checks, it does not need the data plane.
pub(super) async fn settled(Call { subject, .. }: Call<'_>) -> Outcome {
    let now = subject.clock.now();
    let problem = match subject.health.running(now) {
        Err(why) => Some(why.to_string()),
        Ok(()) if now.since_start() >= subject.settled_after => None,
        Ok(()) => Some("the broker has just started, and clients may still avoid it".to_owned()),
    };
    let reason = problem.map(|text| Reason::new(Code::BrokerNotReady, text));
    let mut response = Response::of_health(Vec::from_iter(reason));
    if response.verdict != Verdict::Done {
        response.verdict = Verdict::Unknown;
    }
    Ok(answer_with(response))
}

fn answer_with(Response { verdict, body }: Response) -> response::Response {
    let status = StatusCode::from_u16(verdict as u16).expect("verdicts are status codes");
    let mut answer = response::json(status, &body);
    if verdict == Verdict::Unknown {
        response::ask_to_retry(&mut answer);
    }
    answer
}

async fn respond(mut call: Call<'_>, route: ClusterRoute) -> Result<Response, Rejection> {
    let body = call.read_body(BODY_BYTES_MAX).await;
    let body = body.map_err(|_| malformed("the body is incomplete, or longer than 4 MiB"))?;
    let subject = call.subject;
    let client = call.client;
    // The data plane cannot be queried during startup or while it hangs. It can be queried during a shutdown.
    let health = &subject.health;
    let now = subject.clock.now();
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
    let parameters = Parameters::literal(call.query).unique().map_err(refuse)?;
    let request = Request::read(route, &call.name, own, parameters, &body)?;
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
            Request::CheckLogs => log_check::start(&broker.operations).await,
            Request::ReserveStop { accepts_pause } => {
                stopping::reserve(&broker.operations, accepts_pause).await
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

fn refuse(error: ParameterError) -> Rejection {
    malformed(match error {
        ParameterError::Flag(name) => format!("`{name}` must be true or false"),
        ParameterError::Unknown(name) => {
            format!("the parameter {name:?} is not expected here: see /openapi.json")
        }
        other => other.to_string(),
    })
}

enum Request {
    Query(Query),
    /// In the form that `Command::parse` reads.
    Command(Value),
    ForceElection {
        accepts_loss: bool,
    },
    CheckLogs,
    ReserveStop {
        accepts_pause: bool,
    },
}

impl Request {
    fn read(
        route: ClusterRoute,
        name: &str,
        own: BrokerId,
        mut parameters: Parameters,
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
            ClusterRoute::Broker => Self::Query(Query::Broker(broker(name)?)),
            ClusterRoute::Health => Self::Query(match parameters.text("before_stop") {
                Some(name) => Query::BeforeStop {
                    broker: broker(&name)?,
                    accepts_pause: parameters.flag("accept_pause").map_err(refuse)?,
                },
                None => Query::Health,
            }),
            ClusterRoute::BalancePlan => Self::Query(Query::Balance),
            ClusterRoute::Version => Self::Query(Query::Version),
            ClusterRoute::Reassignments => Self::Query(Query::Reassignments),
            ClusterRoute::SetDuty => Self::command("duty", [id(name)?], body)?,
            ClusterRoute::Remove => {
                let mut flag = |name| {
                    let flag = parameters.flag(name).map_err(refuse);
                    flag.map(|flag| (name, flag.into()))
                };
                let fields = [id(name)?, flag("dead")?, flag("accept_loss")?];
                Self::command("remove", fields, body)?
            }
            ClusterRoute::Balance => Self::command("balance", [], body)?,
            ClusterRoute::StopBalancing => Self::command("stop_balancing", [], body)?,
            ClusterRoute::Finalize => Self::command("finalize", [], body)?,
            ClusterRoute::Reassign => Self::command("reassign", [], body)?,
            ClusterRoute::ForceElection | ClusterRoute::ReserveStop | ClusterRoute::CheckLogs
                if !body.trim_ascii().is_empty() =>
            {
                return Err(malformed("this request has no body"));
            }
            ClusterRoute::ForceElection => Self::ForceElection {
                accepts_loss: parameters.flag("accept_loss").map_err(refuse)?,
            },
            ClusterRoute::ReserveStop => Self::ReserveStop {
                accepts_pause: parameters.flag("accept_pause").map_err(refuse)?,
            },
            ClusterRoute::CheckLogs => Self::CheckLogs,
            ClusterRoute::Cancel => {
                let topic = parameters.text("topic");
                Self::command("cancel", topic.map(|name| ("topic", name.into())), body)?
            }
        };
        parameters.end().map(|()| request).map_err(refuse)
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
