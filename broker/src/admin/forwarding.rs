//! Passes requests that only the controller can answer on to it, so that any admin port will do.
//!
//! The controller checks the client's permissions again. A request that has been relayed once, from
//! here or by a gateway, is never passed on, so none can travel in a circle.

use std::time::Duration;

use http_body_util::Either;
use hyper::http::request::Parts;
use hyper::{Method, StatusCode};
use klamm_data_plane::peer::{self, AdminRequest};
use klamm_http::response::{self, JSON};
use klamm_model::BrokerId;

use super::call::{Call, Failure, Outcome, text};

/// The largest body of a request.
const BODY_BYTES_MAX: usize = 64 << 10;
/// How long the controller may take. The client's connection lasts longer.
const TIMEOUT: Duration = Duration::from_secs(8);

/// The controller, if it is another broker that this one reaches, and the request was not relayed.
pub(super) async fn target(call: &Call<'_>) -> Option<BrokerId> {
    if matches!(call.body, Either::Right(_)) {
        return None;
    }
    let controller = call.ask(async |broker| {
        let controller = broker.controller.reachable();
        controller.filter(|id| *id != broker.shard.node_id)
    });
    controller.await.ok()?
}

/// Sends a request to the controller, and returns its response.
pub(super) async fn forward(mut call: Call<'_>, controller: BrokerId, head: &Parts) -> Outcome {
    let target = head.uri.path_and_query();
    let request = peer::Request::Admin(Box::new(AdminRequest {
        client: call.client.forwarded(),
        method: head.method.to_string(),
        target: target.map(ToString::to_string).unwrap_or_default(),
        body: call.read_body(BODY_BYTES_MAX).await?,
    }));
    let asked = call
        .subject
        .data_plane
        .ask_while_connected(move |broker| async move {
            broker.shard.peers.ask(controller, &request, TIMEOUT).await
        });
    let id = controller.0;
    match tokio::time::timeout(TIMEOUT, asked).await {
        Ok(Some(Ok(peer::Answer::Admin(response)))) => {
            match StatusCode::from_u16(response.status).unwrap_or(StatusCode::BAD_GATEWAY) {
                StatusCode::OK => Ok(response::whole(StatusCode::OK, JSON, response.body)),
                status => Ok(text(status, response.body)),
            }
        }
        Ok(Some(Ok(peer::Answer::Refused { reason, .. }))) => Err(Failure::new(
            StatusCode::MISDIRECTED_REQUEST,
            format!("ask broker {id}, which is the controller, at its own admin port: {reason}"),
        )),
        _ => {
            let doubt = match head.method {
                Method::POST => "; it may have carried out the request",
                _ => "",
            };
            Err(Failure::new(
                StatusCode::SERVICE_UNAVAILABLE,
                format!("broker {id} is the controller, and has not answered{doubt}"),
            ))
        }
    }
}
