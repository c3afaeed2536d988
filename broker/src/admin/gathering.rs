//! Collects the parts of a response from all brokers, so that any admin port answers for the cluster.

use std::time::Duration;

use futures_util::future::join_all;
use klamm_admin_api::UnreachableBroker;
use klamm_data_plane::peer::{AdminRequest, Answer, NoAnswer, Request};
use klamm_gateway::DISCONNECTED;
use klamm_http::Parameters;
use serde::de::DeserializeOwned;

use super::call::{Call, Failure, malformed};

/// How long another broker may take. The gateway waits longer for this one.
const PART_TIME: Duration = Duration::from_secs(2);

/// Sends `GET path?local=true` to the other brokers, unless the call has that parameter itself.
pub(super) async fn of_others<T: DeserializeOwned + Send + 'static>(
    call: &Call<'_>,
    path: &str,
) -> Result<(Vec<T>, Vec<UnreachableBroker>), Failure> {
    let mut parameters = Parameters::decoded(call.query);
    let is_local = parameters.flag("local").map_err(malformed)?;
    parameters.end().map_err(malformed)?;
    if is_local {
        return Ok((Vec::new(), Vec::new()));
    }
    ask_others(call, format!("{path}?local=true")).await
}

/// Sends `GET target` to the other brokers.
pub(super) async fn ask_others<T: DeserializeOwned + Send + 'static>(
    call: &Call<'_>,
    target: String,
) -> Result<(Vec<T>, Vec<UnreachableBroker>), Failure> {
    let request = Request::Admin(Box::new(AdminRequest {
        client: call.client.forwarded(),
        method: "GET".to_owned(),
        target,
        body: Default::default(),
    }));
    let answers = call.ask(async move |broker| {
        let shard = &broker.shard;
        let image = broker.shard.image();
        let others = image
            .brokers()
            .map(|broker| broker.id)
            .filter(|id| *id != shard.node_id);
        let ask = async |id| (id, shard.peers.ask(id, &request, PART_TIME).await);
        join_all(others.map(ask)).await
    });
    let mut parts = Vec::new();
    let mut unreachable = Vec::new();
    for (broker, answer) in answers.await? {
        let reason = match answer {
            Ok(Answer::Admin(response)) => match serde_json::from_slice(&response.body) {
                Ok(part) if response.status == 200 => {
                    parts.push(part);
                    continue;
                }
                _ if response.status == 404 => "it runs an older version".to_owned(),
                _ => format!("it has answered with the status {}", response.status),
            },
            Ok(Answer::Refused { reason, .. }) => reason,
            Err(error @ NoAnswer::TimedOut) => error.to_string(),
            Ok(_) | Err(_) => DISCONNECTED.to_owned(),
        };
        unreachable.push(UnreachableBroker {
            broker: broker.0,
            reason,
        });
    }
    Ok((parts, unreachable))
}
