//! Requests about replays.

use http_body_util::{BodyExt, Limited};
use hyper::StatusCode;
use klamm_metadata::acl::Operation;
use klamm_metadata::{Refusal, ReplayState};
use serde_json::Value;

use super::Subject;
use super::access_check::{Client, PermissionDenial};
use super::archive::state_response;
use super::route::Permission;
use super::routes::{Answer, Body, text};
use crate::broker::Broker;
use crate::replays::{self, ReplayError, ReplayTopics};

/// The largest body of a request. Options have a few hundred bytes.
const BODY_BYTES_MAX: usize = 64 << 10;

/// `GET /replays`: all replays.
pub(super) async fn list(subject: &Subject) -> Answer {
    let data_plane = &subject.data_plane;
    state_response(
        data_plane
            .ask(|broker| async move { replays::list(&broker.replays) })
            .await,
    )
}

/// `POST /replays`: creates a replay.
pub(super) async fn create(subject: &Subject, client: Client, body: Body) -> Answer {
    let Ok(body) = Limited::new(body, BODY_BYTES_MAX).collect().await else {
        return text(
            StatusCode::BAD_REQUEST,
            "the request body is too long or incomplete\n",
        );
    };
    let request = String::from_utf8_lossy(&body.to_bytes()).into_owned();
    let data_plane = &subject.data_plane;
    let created = data_plane.ask(move |broker| async move {
        let topics = match replays::topics_of(&broker.replays, &request) {
            Ok(topics) => topics,
            Err(error) => return Ok(Err(error)),
        };
        check_topics(&broker, &client, topics)?;
        Ok::<_, PermissionDenial>(
            replays::create(&broker.replays, &request, &client.principal).await,
        )
    });
    match created.await {
        Some(Ok(created)) => answer(Some(created)),
        Some(Err(denied)) => text(StatusCode::FORBIDDEN, format!("{denied}\n")),
        None => answer(None),
    }
}

/// Checks the permissions that the client would need to copy the records itself.
fn check_topics(
    broker: &Broker,
    client: &Client,
    topics: ReplayTopics,
) -> Result<(), PermissionDenial> {
    let on_topic = |operation, topic| client.check(broker, Permission::OnTopic(operation, topic));
    on_topic(Operation::Read, topics.source)?;
    let Some(target) = topics.target else {
        return Ok(());
    };
    on_topic(Operation::Write, target.clone())?;
    let creates = topics.creates_target && broker.shard.image().topic(&target).is_none();
    match creates && !client.rights(broker).holds_on_cluster(Operation::Create) {
        true => on_topic(Operation::Create, target),
        false => Ok(()),
    }
}

/// `POST /replays/NAME/pause`, `/resume` or `/cancel`: changes the state of a replay.
pub(super) async fn change(subject: &Subject, path: &str) -> Answer {
    let (name, change) = path.rsplit_once('/').unwrap_or((path, ""));
    let state = match change {
        "pause" => Some(ReplayState::Paused),
        "resume" => Some(ReplayState::Running),
        "cancel" => None,
        _ => {
            return text(
                StatusCode::NOT_FOUND,
                "the action must be pause, resume or cancel\n",
            );
        }
    };
    let name = name.to_owned();
    let changed = subject.data_plane.ask(move |broker| async move {
        match state {
            Some(state) => replays::set_state(&broker.replays, &name, state).await,
            None => replays::cancel(&broker.replays, &name).await,
        }
    });
    answer(changed.await)
}

fn answer(outcome: Option<Result<Value, ReplayError>>) -> Answer {
    let error = match outcome {
        Some(Err(error)) => error,
        Some(Ok(replay)) => return state_response(Some(replay)),
        None => return state_response(None),
    };
    let status = match &error {
        ReplayError::Request(_) => StatusCode::BAD_REQUEST,
        ReplayError::Refused(Refusal::NoReplay) => StatusCode::NOT_FOUND,
        ReplayError::Refused(_) => StatusCode::CONFLICT,
        ReplayError::NoController => StatusCode::MISDIRECTED_REQUEST,
        ReplayError::Metadata(_) => StatusCode::SERVICE_UNAVAILABLE,
    };
    text(status, format!("{error}\n"))
}
