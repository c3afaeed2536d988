//! Passes requests on to the admin ports of the brokers, which check the caller's permissions.

use bytes::Bytes;
use futures_util::future::join_all;
use hyper::body::Incoming;
use hyper::http::request::Parts;
use hyper::{Method, StatusCode};
use klamm_client::{GATHER_TIMEOUT, REQUEST_TIMEOUT, UnreachableBroker, with_timeout};
use klamm_data_plane::peer::{AdminRequest, AdminResponse};
use klamm_http::response::{self, Response};
use klamm_model::BrokerId;
use serde_json::{Value, json};

use super::route::AdminRoute;
use crate::caller::Caller;
use crate::error::ApiError;
use crate::input::{BODY_BYTES_MAX, read_body};

pub(super) async fn relay(
    caller: &Caller,
    route: AdminRoute,
    head: &Parts,
    body: Incoming,
) -> Result<Response, ApiError> {
    let body = read_body(body, BODY_BYTES_MAX).await?;
    let request = caller.forwarded_request(head, "/v1", body);
    let own = caller.cluster().own;
    let host = &caller.gateway().host;
    let response = match route {
        AdminRoute::AllBrokers => return ask_all_brokers(caller, &request).await,
        AdminRoute::Own | AdminRoute::Table => {
            with_timeout(REQUEST_TIMEOUT, own, host.ask_admin(own, request)).await?
        }
        AdminRoute::Controller => ask_controller(caller, request).await?,
    };
    let status = StatusCode::from_u16(response.status).unwrap_or(StatusCode::BAD_GATEWAY);
    let body = match serde_json::from_slice(&response.body) {
        _ if route == AdminRoute::Table && status.is_success() => {
            json!({ "definition": text(&response.body) })
        }
        Ok(Value::Array(replays)) => {
            json!({ "replays": replays, "unreachable": caller.unreachable_brokers() })
        }
        Ok(Value::Object(mut fields)) => {
            if !status.is_success() && !fields.contains_key("error") {
                fields.insert("error".to_owned(), reasons(fields.get("reasons")).into());
            }
            fields.into()
        }
        _ => return Err(plain_text_error(&response)),
    };
    Ok(response::json(status, &body))
}

/// Sends a request to the controller, because only the controller changes replays, mirrors and subscriptions. A GET
/// falls back to this broker, which can list them too.
async fn ask_controller(caller: &Caller, request: AdminRequest) -> Result<AdminResponse, ApiError> {
    let cluster = caller.cluster();
    let host = &caller.gateway().host;
    let ask = |time, broker| with_timeout(time, broker, host.ask_admin(broker, request.clone()));
    if request.method != Method::GET.as_str() {
        let no_controller =
            || ApiError::Unavailable("there is no controller at the moment".to_owned());
        return Ok(ask(
            REQUEST_TIMEOUT,
            cluster.controller.ok_or_else(no_controller)?,
        )
        .await?);
    }
    match ask(GATHER_TIMEOUT, cluster.controller.unwrap_or(cluster.own)).await {
        Ok(response) => Ok(response),
        Err(error) => {
            caller.kafka.mark_unreachable(error);
            Ok(ask(REQUEST_TIMEOUT, cluster.own).await?)
        }
    }
}

async fn ask_all_brokers(caller: &Caller, request: &AdminRequest) -> Result<Response, ApiError> {
    let host = &caller.gateway().host;
    let ask = async |broker: BrokerId| {
        let response = with_timeout(
            GATHER_TIMEOUT,
            broker,
            host.ask_admin(broker, request.clone()),
        )
        .await;
        (broker, response)
    };
    let mut brokers: Vec<Value> = Vec::new();
    for (broker, response) in join_all(caller.brokers().into_iter().map(ask)).await {
        let response = match response {
            Ok(response) => response,
            Err(error) => {
                caller.kafka.mark_unreachable(error);
                continue;
            }
        };
        if response.status == 200
            && let Ok(body) = serde_json::from_slice(&response.body)
        {
            brokers.push(body);
            continue;
        }
        match plain_text_error(&response) {
            ApiError::Unavailable(reason) => caller
                .kafka
                .mark_unreachable(UnreachableBroker { broker, reason }),
            refusal => return Err(refusal),
        }
    }
    let body = json!({ "brokers": brokers, "unreachable": caller.unreachable_brokers() });
    Ok(response::json(StatusCode::OK, &body))
}

fn plain_text_error(response: &AdminResponse) -> ApiError {
    let text = text(&response.body);
    match response.status {
        400 | 405 => ApiError::Malformed(text),
        401 | 403 => ApiError::Denied(text),
        404 => ApiError::NotFound(text),
        409 => ApiError::Refused(text),
        _ => ApiError::Unavailable(text),
    }
}

fn text(body: &Bytes) -> String {
    String::from_utf8_lossy(body).trim_end().to_owned()
}

/// The texts of the `reasons` in a response.
fn reasons(reasons: Option<&Value>) -> String {
    let reasons = reasons.and_then(Value::as_array).into_iter().flatten();
    let texts: Vec<_> = reasons
        .filter_map(|reason| reason["text"].as_str())
        .collect();
    texts.join("; ")
}
