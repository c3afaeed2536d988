//! The HTTP connections of devices, and their routes. There is no console here.
//!
//! HTTP/2 is served too, because AWS's SDKs for JavaScript and Java use it for Kinesis.

mod aws;
mod records;
mod rest_proxy;

mod body;
mod call;

use std::convert::Infallible;
use std::rc::Rc;
use std::sync::LazyLock;

use hyper::body::Incoming;
use hyper::header::{ORIGIN, RETRY_AFTER};
use hyper::http::request::Parts;
use hyper::service::service_fn;
use hyper::{Request, StatusCode};
use hyper_util::rt::TokioIo;
use hyper_util::server::conn::auto;
use klamm_data_plane::counters::ingest::Protocol;
use klamm_http::response::{self, Response};
use klamm_http::{AcceptedConnection, NEEDS_HTTPS, NoRoute, Peer, Router, proxy};
use percent_encoding::percent_decode_str;
use serde_json::{Value, json};

use self::call::{Call, IdleTimer};
use crate::intake::Intake;
use crate::refusal::Refusal;

/// The size limit of a request's line and headers.
const HEAD_BYTES_MAX: usize = 64 << 10;
/// The limit on concurrent requests of one HTTP/2 connection.
const STREAMS_MAX: u32 = 100;

#[derive(Clone, Copy)]
enum Route {
    Health,
    Records,
    Aws,
    AwsCredentials,
    ProxyV2,
    ProxyClusters,
    ProxyStream,
    ProxyBatch,
}

static ROUTER: LazyLock<Router<Route>> = LazyLock::new(|| {
    Router::new([
        ("GET /health", Route::Health),
        ("POST /v1/topics/{topic}/records", Route::Records),
        ("POST /", Route::Aws),
        ("GET /v1/aws-credentials", Route::AwsCredentials),
        ("POST /topics/{topic}", Route::ProxyV2),
        (
            "POST /topics/{topic}/partitions/{partition}",
            Route::ProxyV2,
        ),
        ("GET /v3/clusters", Route::ProxyClusters),
        (
            "POST /v3/clusters/{cluster}/topics/{topic}/records",
            Route::ProxyStream,
        ),
        (
            "POST /v3/clusters/{cluster}/topics/{topic}/records:batch",
            Route::ProxyBatch,
        ),
    ])
});

/// Runs the tasks of HTTP/2 connections on the ingest thread.
#[derive(Clone)]
struct LocalExecutor;

impl<F: Future + 'static> hyper::rt::Executor<F> for LocalExecutor {
    fn execute(&self, future: F) {
        tokio::task::spawn_local(future);
    }
}

/// Serves a connection until it ends.
pub(crate) async fn serve(intake: &Rc<Intake>, connection: AcceptedConnection) {
    let (socket, peer) = match connection {
        AcceptedConnection::Ready(socket, peer) => (socket, Some(peer)),
        AcceptedConnection::WithoutTls(socket) => (Box::new(socket) as _, None),
    };
    let idle_timer = Rc::new(IdleTimer::new());
    let service = service_fn(|request| {
        let intake = intake.clone();
        let peer = peer.clone();
        let idle_timer = idle_timer.clone();
        Box::pin(async move {
            Ok::<_, Infallible>(match peer {
                Some(peer) => respond(intake, &peer, idle_timer, request).await,
                None => response::whole(StatusCode::BAD_REQUEST, "text/plain", NEEDS_HTTPS),
            })
        })
    });
    let mut builder = auto::Builder::new(LocalExecutor);
    // Small clients close their half of the connection after the request.
    builder
        .http1()
        .max_buf_size(HEAD_BYTES_MAX)
        .half_close(true);
    let mut http2 = builder.http2();
    http2
        .max_concurrent_streams(STREAMS_MAX)
        .max_header_list_size(HEAD_BYTES_MAX as u32);
    tokio::select! {
        biased;
        served = builder.serve_connection(TokioIo::new(socket), service) => {
            if let Err(error) = served {
                tracing::debug!(%error, "the connection of a device has ended");
            }
        }
        () = idle_timer.expired() => {}
    }
}

async fn respond(
    intake: Rc<Intake>,
    peer: &Peer,
    idle_timer: Rc<IdleTimer>,
    request: Request<Incoming>,
) -> Response {
    let (head, mut body) = request.into_parts();
    let RouteMatch {
        client,
        route,
        path_parameters,
    } = match find_route(&intake, peer, &head) {
        Ok(found) => found,
        Err(response) => {
            // With HTTP/2, curl loses a response that arrives before it has sent its body.
            body::discard(&head.headers, &mut body).await;
            return *response;
        }
    };
    let mut call = Call::new(intake, client, idle_timer, head, body, path_parameters);
    let response = match route {
        Route::Health => {
            let health = call.intake.check_health().await;
            health.map_or_else(
                |refusal| refuse(&refusal),
                |()| response::json(StatusCode::OK, &json!({})),
            )
        }
        Route::Records => {
            let response = records::produce(&mut call).await;
            response.unwrap_or_else(|refusal| call.refuse(Protocol::Http, &refusal, refuse))
        }
        Route::Aws => aws::respond(&mut call).await,
        Route::AwsCredentials => {
            let response = aws::credentials::respond(&call).await;
            response.unwrap_or_else(|refusal| refuse(&refusal))
        }
        Route::ProxyV2 => rest_proxy::v2::respond(&mut call).await,
        Route::ProxyClusters => rest_proxy::v3::clusters(&call).await,
        Route::ProxyBatch => rest_proxy::v3::batch(&mut call).await,
        Route::ProxyStream => return rest_proxy::stream::respond(call).await,
    };
    call.discard_body().await;
    response
}

struct RouteMatch {
    /// The connection's peer, or the client that a trusted proxy names.
    client: Peer,
    route: Route,
    path_parameters: Vec<(&'static str, String)>,
}

/// Routes a request. The error is the response to send instead.
fn find_route(intake: &Intake, peer: &Peer, head: &Parts) -> Result<RouteMatch, Box<Response>> {
    let client = proxy::client(peer, &head.headers, &intake.config.trusted_proxies);
    let client = client.map_err(|error| refuse(&Refusal::malformed(error)))?;
    // Reject browsers: the port may need no login, and any web page can make a browser send a POST to it.
    if head.headers.contains_key(ORIGIN) {
        let text = "requests from web pages are rejected: leave out the header Origin";
        return Err(refuse(&Refusal::Denied(text.to_owned())).into());
    }
    let path = head.uri.path();
    let path = path
        .strip_suffix('/')
        .filter(|rest| !rest.is_empty())
        .unwrap_or(path);
    let found = ROUTER.find(&head.method, path);
    let (route, segments) = found.map_err(|missing| no_route(missing, path))?;
    let decode = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
    let segments = segments
        .into_iter()
        .map(|(name, text)| (name, decode(&text)));
    Ok(RouteMatch {
        client,
        route: *route,
        path_parameters: segments.collect(),
    })
}

fn no_route(missing: NoRoute, path: &str) -> Response {
    let (status, text) = match &missing {
        NoRoute::Method(methods) if path != "/" => (
            StatusCode::METHOD_NOT_ALLOWED,
            format!("this path supports only {methods}"),
        ),
        _ => (
            StatusCode::NOT_FOUND,
            "no such path: this port only takes records, as in POST /v1/topics/TOPIC/records"
                .to_owned(),
        ),
    };
    let mut response = response::json(status, &json!({ "error": text }));
    if let NoRoute::Method(methods) = missing {
        response::allow(&mut response, &methods);
    }
    response
}

fn status_of(refusal: &Refusal) -> StatusCode {
    match refusal {
        Refusal::Malformed(_) => StatusCode::BAD_REQUEST,
        Refusal::NeedsLogin(_) => StatusCode::UNAUTHORIZED,
        Refusal::Denied(_) => StatusCode::FORBIDDEN,
        Refusal::NoTopic(_) | Refusal::NoPartition(_) => StatusCode::NOT_FOUND,
        Refusal::OutOfSequence { .. } => StatusCode::CONFLICT,
        Refusal::TooLarge(_) => StatusCode::PAYLOAD_TOO_LARGE,
        Refusal::Unsupported(_) => StatusCode::UNSUPPORTED_MEDIA_TYPE,
        Refusal::Throttled(_) => StatusCode::TOO_MANY_REQUESTS,
        Refusal::Unavailable(_) => StatusCode::SERVICE_UNAVAILABLE,
    }
}

/// The response to a refused request, in Klamm's own form.
fn refuse(refusal: &Refusal) -> Response {
    let mut body = json!({ "error": refusal.to_string() });
    if let Refusal::OutOfSequence {
        expected: Some(expected),
        ..
    } = refusal
    {
        body["expected_sequence"] = json!(expected);
    }
    refuse_with(status_of(refusal), &body, refusal)
}

/// An error response, with `WWW-Authenticate` or `Retry-After` if the refusal calls for it.
fn refuse_with(status: StatusCode, body: &Value, refusal: &Refusal) -> Response {
    let mut response = response::json(status, body);
    match refusal {
        Refusal::NeedsLogin(_) => response::ask_for_login(&mut response),
        Refusal::Unavailable(_) => response::ask_to_retry(&mut response),
        Refusal::Throttled(pause) => {
            let seconds = pause.as_secs() + 1;
            response.headers_mut().insert(RETRY_AFTER, seconds.into());
        }
        _ => {}
    }
    response
}
