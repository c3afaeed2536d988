//! Requests about replays.

use hyper::StatusCode;
use klamm_metadata::acl::Operation;
use klamm_metadata::{Refusal, ReplayState};
use klamm_supervisor::replays::{self, ReplayError, ReplayTopics};

use super::access_check::{Client, PermissionDenial};
use super::call::{Call, Failure, Outcome, json, malformed};
use super::route::Permission;
use crate::broker::Broker;

/// The largest body of a request. Options have a few hundred bytes.
const BODY_BYTES_MAX: usize = 64 << 10;

/// `GET /replays`: all replays.
pub(super) async fn list(call: Call<'_>) -> Outcome {
    let listed = call.ask(async |broker| replays::list(&broker.replays));
    Ok(json(&listed.await?))
}

/// `POST /replays`: creates a replay.
pub(super) async fn create(mut call: Call<'_>) -> Outcome {
    call.refuse_query()?;
    let body = call.read_body(BODY_BYTES_MAX).await?;
    let request =
        String::from_utf8(body.into()).map_err(|_| malformed("the body is not valid UTF-8"))?;
    let client = call.client.clone();
    let created = call.ask(async move |broker| {
        let topics = replays::topics_of(&broker.replays, &request).map_err(failure)?;
        check_topics(&broker, &client, topics)
            .map_err(|denied| Failure::new(StatusCode::FORBIDDEN, denied))?;
        let created = replays::create(&broker.replays, &request, &client.principal);
        created.await.map_err(failure)
    });
    Ok(json(&created.await??))
}

/// Checks the permissions that the client would need to copy the records itself.
fn check_topics(
    broker: &Broker,
    client: &Client,
    topics: ReplayTopics,
) -> Result<(), PermissionDenial> {
    let on_topic = |operation, topic| client.check(broker, Permission::Topic(operation, topic));
    on_topic(Operation::Read, topics.source)?;
    let Some(target) = topics.target else {
        return Ok(());
    };
    on_topic(Operation::Write, target.clone())?;
    let creates = topics.creates_target && broker.shard.image().topic(&target).is_none();
    if creates && !client.rights(broker).holds_on_cluster(Operation::Create) {
        on_topic(Operation::Create, target)?;
    }
    Ok(())
}

/// `POST /replays/NAME/pause`, `/resume` or `/cancel`: changes the state of a replay.
pub(super) async fn change(mut call: Call<'_>) -> Outcome {
    call.refuse_query()?;
    call.refuse_body().await?;
    let (name, change) = call.name.rsplit_once('/').unwrap_or_default();
    let state = match change {
        "pause" => Some(ReplayState::Paused),
        "resume" => Some(ReplayState::Running),
        "cancel" => None,
        _ => {
            let reason = "the action must be pause, resume or cancel";
            return Err(Failure::new(StatusCode::NOT_FOUND, reason));
        }
    };
    let name = name.to_owned();
    let changed = call.ask(move |broker| async move {
        match state {
            Some(state) => replays::set_state(&broker.replays, &name, state).await,
            None => replays::cancel(&broker.replays, &name).await,
        }
    });
    Ok(json(&changed.await?.map_err(failure)?))
}

fn failure(error: ReplayError) -> Failure {
    let status = match &error {
        ReplayError::Request(_) => StatusCode::BAD_REQUEST,
        ReplayError::Refused(Refusal::NoReplay) => StatusCode::NOT_FOUND,
        ReplayError::Refused(_) => StatusCode::CONFLICT,
        ReplayError::NoController => StatusCode::MISDIRECTED_REQUEST,
        ReplayError::Metadata(_) => StatusCode::SERVICE_UNAVAILABLE,
    };
    Failure::new(status, error)
}
