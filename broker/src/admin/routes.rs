//! Responds to the requests of the admin port.

use std::cell::RefCell;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Either, Full, Limited};
use hyper::body::Incoming;
use hyper::header::{ALLOW, AUTHORIZATION, CONTENT_TYPE, HeaderValue};
use hyper::{Request, Response, StatusCode};
use klamm_data_plane::health::HealthProblem;
use klamm_data_plane::process::ProcessStats;
use klamm_http::{NEEDS_HTTPS, Peer, WebGuard};

use super::access_check::{AccessCheck, Client};
use super::route::{NoRoute, Route};
use super::{Subject, acls, archive, cluster, forwarding, latency, openapi, replays};
use crate::metrics::exposition::{self, Sources};
use crate::metrics::history::History;
use crate::metrics::survey::{self, Survey};

const TEXT: &str = "text/plain; charset=utf-8";
pub(super) const JSON: &str = "application/json";
const INDEX: &str = "\
GET /metrics        metrics for Prometheus\n\
GET /health/live    200 if the data plane is running, otherwise 503 and the reason\n\
GET /health/ready   200 if the broker serves clients, otherwise 503 and the reason\n\
GET /health/settled like /health/ready, but also 503 while clients may still avoid a broker that has just started\n\
GET /cluster        the brokers, and what is wrong with the cluster, as JSON\n\
GET /openapi.json   describes all requests, including those under /cluster and those of the console's port\n\
GET /archive        archive status of the partitions that this broker leads, as JSON\n\
GET /archive/verification\n\
\x20                   result of the verification\n\
POST /archive/verification?topic=NAME\n\
\x20                   verifies a topic's archive, for the partitions that this broker leads\n\
GET /replays        all replays, with their progress\n\
POST /replays       creates a replay, which copies records again; the body is a JSON object with the options of\n\
\x20                   `klamm replay create`, with `_` instead of `-`\n\
POST /replays/NAME/pause, resume or cancel\n\
GET /recovery       progress of the recovery, and the lost cluster that can be recovered; ?job=NUMBER selects a run\n\
POST /recovery      restores the archive's topics to this new cluster; ?trial=true changes nothing, ?fresh=true\n\
\x20                   starts without them, ?topic=NAME restores a deleted topic, ?deleted=true lists deleted topics,\n\
\x20                   ?keep_disks=true lets the archive follow the disks\n\
GET /tables/TOPIC?engine=athena|cloudformation|duckdb|glue|trino\n\
\x20                   statements that register a topic's table there; &errors=true: its error table\n\
POST /tables/redriving?topic=NAME\n\
\x20                   retries records that could not become rows; GET shows the result\n\
POST /tables/firehose\n\
\x20                   converts the output of `aws firehose describe-delivery-stream` to topic settings\n\
GET /latency        percentiles of this broker's latencies in the last hour, as JSON\n\
GET /acls/check?principal=User:NAME&operation=read&resource=topic&name=NAME&host=ADDRESS\n\
\x20                   whether the ACLs allow an operation, and by which rule\n\
GET /log/level      current log level\n\
PUT /log/level      changes the log level until the next start: info, or info,klamm_storage=debug\n";

/// The longest log level; longer ones are refused.
const BODY_BYTES_MAX: usize = 4096;
/// How long the data plane may take for a survey, or to report a change. After that, the previous
/// survey is shown.
const SURVEY_LIMIT: Duration = Duration::from_millis(500);

/// See the [module](self).
pub(super) struct Routes {
    subject: Subject,
    guard: WebGuard,
    access_check: AccessCheck,
    survey: RefCell<Survey>,
    history: RefCell<History>,
}

/// The body of a request that has arrived at the port, or of one that was relayed.
pub(super) type Body = Either<Incoming, Full<Bytes>>;
pub(super) type Answer = Response<Full<Bytes>>;

impl Routes {
    pub(super) fn new(subject: Subject, guard: WebGuard, access_check: AccessCheck) -> Self {
        Self {
            subject,
            guard,
            access_check,
            survey: RefCell::default(),
            history: RefCell::default(),
        }
    }

    /// Responds to a request.
    pub(super) async fn answer(&self, request: Request<Body>, peer: &Peer) -> Answer {
        if let Err(rejection) = self.guard.check(request.headers(), peer.is_local) {
            return text(StatusCode::FORBIDDEN, format!("{rejection}\n"));
        }
        let (head, body) = request.into_parts();
        let route = match Route::find(&head.method, head.uri.path()) {
            Ok(route) => route,
            Err(NoRoute::Method(methods)) => return not_allowed(methods),
            Err(NoRoute::Path) => {
                let index = format!("no such path; available:\n{INDEX}");
                return text(StatusCode::NOT_FOUND, index);
            }
        };
        let authorization = head.headers.get(AUTHORIZATION);
        match self.access_check.admit(peer, route, authorization).await {
            Ok(client) => {
                let subject = &self.subject;
                if let Some(controller) = forwarding::target(subject, route, &body).await {
                    return forwarding::forward(subject, controller, &client, &head, body).await;
                }
                let query = head.uri.query().unwrap_or_default();
                self.serve(client, route, query, body).await
            }
            Err(refused) => refused.answer(),
        }
    }

    /// Responds to a request that its client may send.
    async fn serve(&self, client: Client, route: Route<'_>, query: &str, body: Body) -> Answer {
        let Subject { health, log, .. } = &self.subject;
        let now = self.subject.clock.now();
        match route {
            Route::Live => health_response(health.live(now)),
            Route::Ready => health_response(health.ready(now)),
            Route::Settled => cluster::settled(&self.subject),
            Route::OpenApi => answer(StatusCode::OK, JSON, format!("{:#}\n", openapi::document())),
            Route::Cluster(route) => {
                cluster::serve(&self.subject, client, route, query, body).await
            }
            Route::Metrics => self.metrics().await,
            Route::Index => text(StatusCode::OK, INDEX),
            Route::LogLevel => text(StatusCode::OK, format!("{}\n", log.level())),
            Route::SetLogLevel => self.set_log_level(client, body).await,
            Route::Latency => latency::show(&self.subject).await,
            Route::CheckAcls => acls::check(&self.subject, query).await,
            Route::Archive => archive::show(&self.subject).await,
            Route::Verification => {
                archive::state(&self.subject, archive::VERIFICATION, query).await
            }
            Route::Verify => archive::verify(&self.subject, query).await,
            Route::Recovery => archive::state(&self.subject, archive::RECOVERY, query).await,
            Route::Recover => archive::recover(&self.subject, query).await,
            Route::Replays => replays::list(&self.subject).await,
            Route::CreateReplay => replays::create(&self.subject, client, body).await,
            Route::ChangeReplay(change) => replays::change(&self.subject, change).await,
            Route::Redriving => archive::state(&self.subject, archive::REDRIVING, query).await,
            Route::Redrive => archive::redrive(&self.subject, query).await,
            Route::ImportFirehose => archive::import(body).await,
            Route::Table(topic) => archive::define(&self.subject, topic, query).await,
        }
    }

    async fn metrics(&self) -> Answer {
        let survey = self.survey().await;
        let Subject {
            clock,
            health,
            counters,
            started_at,
            ..
        } = &self.subject;
        let now = clock.now();
        let is_ready = health.ready(now).is_ok();
        let peers = survey.cluster.peers.iter();
        let down = peers.filter_map(|(broker, peer)| (!peer.link.is_up).then_some(*broker));
        let losses = counters.acknowledged_losses.get() + counters.unclean_elections.get();
        let mut history = self.history.borrow_mut();
        history.record(now, is_ready, down, losses);
        let sources = Sources {
            counters: counters.clone(),
            survey,
            history: history.clone(),
            process: ProcessStats::read(),
            is_ready,
            heartbeat_age: health.heartbeat_age(now),
            started_at_seconds: started_at.millis() as f64 / 1_000.0,
        };
        match sources.expose() {
            Ok(metrics) => answer(StatusCode::OK, exposition::CONTENT_TYPE, metrics),
            Err(error) => text(StatusCode::INTERNAL_SERVER_ERROR, format!("{error}\n")),
        }
    }

    /// Takes a new survey if the data plane responds in time; otherwise returns the previous one.
    async fn survey(&self) -> Survey {
        if self.subject.health.phase().serves() {
            let asked = tokio::time::timeout(SURVEY_LIMIT, self.ask()).await;
            if let Ok(Some(survey)) = asked {
                self.survey.replace(survey);
            }
        }
        self.survey.borrow().clone()
    }

    async fn ask(&self) -> Option<Survey> {
        let data_plane = &self.subject.data_plane;
        data_plane
            .ask(|broker| async move { survey::take(&broker).await })
            .await
    }

    async fn set_log_level(&self, client: Client, body: Body) -> Answer {
        let Ok(body) = Limited::new(body, BODY_BYTES_MAX).collect().await else {
            return text(
                StatusCode::BAD_REQUEST,
                "the request body is too long or incomplete\n",
            );
        };
        let body = body.to_bytes();
        let Ok(level) = std::str::from_utf8(&body) else {
            return text(
                StatusCode::BAD_REQUEST,
                "the log level is not valid UTF-8\n",
            );
        };
        match self.subject.log.set_level(level) {
            Ok(level) => {
                let change = format!("log level {level}");
                let data_plane = &self.subject.data_plane;
                let reported = data_plane
                    .ask(move |broker| async move { client.report_change(&broker, change) });
                // The level has changed even if the data plane hangs.
                tokio::time::timeout(SURVEY_LIMIT, reported).await.ok();
                text(StatusCode::OK, format!("{level}\n"))
            }
            Err(error) => text(StatusCode::BAD_REQUEST, format!("{error}\n")),
        }
    }
}

fn health_response(health: Result<(), HealthProblem>) -> Answer {
    match health {
        Ok(()) => text(StatusCode::OK, "ok\n"),
        Err(reason) => text(StatusCode::SERVICE_UNAVAILABLE, format!("{reason}\n")),
    }
}

fn not_allowed(methods: &'static str) -> Answer {
    let mut answer = text(
        StatusCode::METHOD_NOT_ALLOWED,
        format!("this path supports only {methods}\n"),
    );
    answer
        .headers_mut()
        .insert(ALLOW, HeaderValue::from_static(methods));
    answer
}

/// The response to a client without TLS on a port that has it.
pub(super) fn needs_tls() -> Answer {
    text(StatusCode::BAD_REQUEST, NEEDS_HTTPS)
}

pub(super) fn text(status: StatusCode, body: impl Into<Bytes>) -> Answer {
    answer(status, TEXT, body)
}

pub(super) fn answer(
    status: StatusCode,
    content_type: &'static str,
    body: impl Into<Bytes>,
) -> Answer {
    let mut answer = Response::new(Full::new(body.into()));
    *answer.status_mut() = status;
    answer
        .headers_mut()
        .insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    answer
}
