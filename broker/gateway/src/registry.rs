//! Passes requests to the schema registry: those of its own port, and the console's below `/v1/registry`.

use std::cell::Cell;
use std::rc::Rc;

use hyper::body::{Body, Incoming};
use hyper::header::{ORIGIN, USER_AGENT};
use hyper::http::request::Parts;
use hyper::{HeaderMap, Request, StatusCode};
use klamm_data_plane::peer::AdminResponse;
use klamm_http::response::{self, Response};
use klamm_http::{Peer, proxy};
use klamm_registry_service::{BODY_BYTES_MAX, error_response};
use klamm_settings::REGISTRY_LISTENER;
use serde_json::Value;

use crate::caller::{Caller, RequestContext};
use crate::error::ApiError;
use crate::gateway::Gateway;
use crate::input::read_body;

/// The beginning of the registry's paths on the console's port.
const CONSOLE_PREFIX: &str = "/v1/registry";
/// The requests with large bodies that are read and answered at the same time.
pub(crate) const LARGE_BODIES_MAX: usize = 16;
const SMALL_BODY_BYTES_MAX: u64 = 64 << 10;
/// Sent whatever `Accept` says, because Java's client sends a malformed one.
const CONTENT_TYPE: &str = "application/vnd.schemaregistry.v1+json";

/// Responds to a request on the registry's port. Sets `has_user` once its caller is identified.
pub(crate) async fn respond(
    gateway: &Rc<Gateway>,
    peer: &Peer,
    request: Request<Incoming>,
    has_user: &Cell<bool>,
) -> Result<Response, ApiError> {
    let (head, body) = request.into_parts();
    let context = RequestContext::new(gateway, REGISTRY_LISTENER, peer).await?;
    let caller = context.identify(&head.headers).await?;
    has_user.set(true);
    Ok(http_response(ask(&caller, &head, "", body).await?))
}

/// Whether a path on the console's port belongs to the registry.
pub(crate) fn is_console_path(path: &str) -> bool {
    path.strip_prefix(CONSOLE_PREFIX)
        .is_some_and(|rest| rest.starts_with('/'))
}

/// Responds to a request of the console. An error gets the field `error`, as on all of its routes.
pub(crate) async fn respond_to_console(
    caller: &Caller,
    head: &Parts,
    body: Incoming,
) -> Result<Response, ApiError> {
    let response = ask(caller, head, CONSOLE_PREFIX, body).await?;
    let status = status_of(&response);
    if status.is_success() {
        return Ok(response::whole(status, response::JSON, response.body));
    }
    let mut error: Value = serde_json::from_slice(&response.body).unwrap_or_default();
    error["error"] = error["message"].clone();
    Ok(response::json(status, &error))
}

/// An error of the gateway in the form that the registry's clients parse.
pub(crate) fn refusal(error: &ApiError) -> Response {
    let code = match error.status() {
        StatusCode::UNAUTHORIZED => 40101,
        StatusCode::FORBIDDEN => 40301,
        StatusCode::PAYLOAD_TOO_LARGE => 42209,
        StatusCode::SERVICE_UNAVAILABLE => 50004,
        status => status.as_u16().into(),
    };
    http_response(error_response(code, &error.to_string()))
}

/// Whether a web page may have sent a request. Browsers add `Origin` to each one that can change something.
pub(crate) fn may_be_from_page(headers: &HeaderMap) -> bool {
    let is_mozilla = headers
        .get(USER_AGENT)
        .is_some_and(|agent| agent.as_bytes().starts_with(b"Mozilla/"));
    is_mozilla || headers.contains_key(ORIGIN) || proxy::is_browser(headers)
}

async fn ask(
    caller: &Caller,
    head: &Parts,
    prefix: &str,
    body: Incoming,
) -> Result<AdminResponse, ApiError> {
    let gateway = caller.gateway();
    let _permit = match body.size_hint().upper() {
        Some(..=SMALL_BODY_BYTES_MAX) => None,
        Some(_) | None => Some(gateway.large_schemas.acquire().await),
    };
    let body = read_body(body, BODY_BYTES_MAX).await?;
    let request = caller.forwarded_request(head, prefix, body);
    Ok(gateway.registry.serve(request).await)
}

fn http_response(response: AdminResponse) -> Response {
    response::whole(status_of(&response), CONTENT_TYPE, response.body)
}

fn status_of(response: &AdminResponse) -> StatusCode {
    StatusCode::from_u16(response.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR)
}
