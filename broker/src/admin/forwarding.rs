//! Passes requests that only the controller can answer on to it, so that any admin port will do.
//!
//! The controller checks the client's permissions again. A request that has been relayed once, from
//! here or by a gateway, is never passed on, so none can travel in a circle.

use std::time::Duration;

use http_body_util::{BodyExt, Either, Limited};
use hyper::http::request::Parts;
use hyper::{Method, StatusCode};
use klamm_data_plane::peer::{self, AdminRequest};
use klamm_model::BrokerId;

use super::Subject;
use super::access_check::Client;
use super::route::Route;
use super::routes::{Answer, Body, JSON, answer, text};

/// The largest body of a request.
const BODY_BYTES_MAX: usize = 64 << 10;
/// How long the controller may take. The client's connection lasts longer.
const TIMEOUT: Duration = Duration::from_secs(8);

/// The controller, if the request is for it, and it is another broker that this one reaches.
pub(super) async fn target(subject: &Subject, route: Route<'_>, body: &Body) -> Option<BrokerId> {
    let is_for_controller = matches!(
        route,
        Route::Recovery
            | Route::Recover
            | Route::Replays
            | Route::CreateReplay
            | Route::ChangeReplay(_)
    );
    if !is_for_controller || matches!(body, Either::Right(_)) {
        return None;
    }
    let controller = subject.data_plane.ask(async |broker| {
        let controller = broker.controller.reachable();
        controller.filter(|id| *id != broker.shard.node_id)
    });
    controller.await?
}

/// Sends a request to the controller, and returns its response.
pub(super) async fn forward(
    subject: &Subject,
    controller: BrokerId,
    client: &Client,
    head: &Parts,
    body: Body,
) -> Answer {
    let Ok(body) = Limited::new(body, BODY_BYTES_MAX).collect().await else {
        let reason = "the request body is too long or incomplete\n";
        return text(StatusCode::BAD_REQUEST, reason);
    };
    let target = head.uri.path_and_query();
    let request = peer::Request::Admin(Box::new(AdminRequest {
        client: client.forwarded(),
        method: head.method.to_string(),
        target: target.map(ToString::to_string).unwrap_or_default(),
        body: body.to_bytes(),
    }));
    let asked = subject
        .data_plane
        .ask_while_connected(move |broker| async move {
            broker.shard.peers.ask(controller, &request).await
        });
    let id = controller.0;
    match tokio::time::timeout(TIMEOUT, asked).await {
        Ok(Some(Some(peer::Answer::Admin(response)))) => {
            match StatusCode::from_u16(response.status).unwrap_or(StatusCode::BAD_GATEWAY) {
                StatusCode::OK => answer(StatusCode::OK, JSON, response.body),
                status => text(status, response.body),
            }
        }
        Ok(Some(Some(peer::Answer::Refused { reason, .. }))) => text(
            StatusCode::MISDIRECTED_REQUEST,
            format!("ask broker {id}, which is the controller, at its own admin port: {reason}\n"),
        ),
        _ => {
            let doubt = match head.method {
                Method::POST => "; it may have carried out the request",
                _ => "",
            };
            text(
                StatusCode::SERVICE_UNAVAILABLE,
                format!("broker {id} is the controller, and has not answered{doubt}\n"),
            )
        }
    }
}
