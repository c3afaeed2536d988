//! Operators' commands: any broker accepts them, and the controller carries them out.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use klamm_data_plane::peer::{Answer, Group, Request};
use klamm_metadata::{Decision, MetadataRecord};
use klamm_operations::{
    Code, Command, CommandDecision, Reason, Rejection, Removal, Response, Snapshot, removed_broker,
};
use klamm_protocol::ErrorCode;
use serde_json::Value;

use super::reports::{self, Reports};
use super::{Operations, snapshot};
use crate::controller::catching_up::catch_up;
use crate::controller::removal::{self, Guard};
use crate::controller::requests::{self, ControllerRefusal};
use crate::controller::{change_topics, unclean};

/// How long a command may take. This leaves time for the response before the admin port closes
/// the connection.
const TIMEOUT: Duration = Duration::from_secs(8);

/// Passes a command to the controller, which may be this broker, and returns its response.
pub(crate) async fn submit(operations: &Rc<Operations>, request: Value) -> Response {
    let (shard, controller) = (&operations.shard, &operations.controller);
    let bytes = Bytes::from(request.to_string());
    let is_own_removal = match Command::parse(request) {
        Ok(command) => matches!(command, Command::Remove { broker, .. } if broker == shard.node_id),
        Err(rejection) => return rejection.into(),
    };
    if !shard.reaches_metadata_majority() {
        return Rejection::from(Reason::no_controller()).into();
    }
    let request = Request::Operate(bytes.clone());
    let asked = requests::ask_with(controller, &request, || answer(operations, &bytes));
    let answered = tokio::select! {
        biased;
        answered = tokio::time::timeout(TIMEOUT, asked) => answered,
        // The others close their connections to a removed broker, possibly before the response.
        _ = shard.peers.removed(), if is_own_removal => {
            return Ok(removed_broker(shard.node_id)).into();
        }
    };
    let rejection = match answered {
        Ok(Ok(Answer::Document(bytes))) => match Response::decode(&bytes) {
            Some(response) => return response,
            None => unfinished("its response is malformed"),
        },
        Ok(Ok(_)) => unfinished("its response is malformed"),
        Ok(Err(refused)) if refused.error() == ErrorCode::UnsupportedVersion => {
            Rejection::new(Code::BrokerOutdated, refused.reason)
        }
        Ok(Err(refused)) => unfinished(&refused.reason),
        Err(_) => unfinished("it takes too long"),
    };
    rejection.into()
}

fn unfinished(why: &str) -> Rejection {
    let text = format!("the controller has not confirmed the command, so repeat it: {why}");
    Rejection::new(Code::NoController, text)
}

/// Carries out a command, on the controller.
pub(crate) async fn answer(operations: &Rc<Operations>, request: &[u8]) -> Answer {
    let request = serde_json::from_slice(request).unwrap_or_default();
    let response = match Command::parse(request) {
        Ok(command) => carry_out(operations, command).await,
        Err(rejection) => Ok(rejection.into()),
    };
    requests::settled(response.map(|response| Answer::Document(response.encode().into())))
}

/// How often a command is decided again because its partitions have changed meanwhile.
const ATTEMPTS_MAX: usize = 10;

async fn carry_out(operations: &Rc<Operations>, command: Command) -> Result<Response, ErrorCode> {
    let shard = &operations.shard;
    let reports = reports::collect(operations, reports::TIMEOUT).await;
    let mut supervisor = operations.supervisor.lock().await;
    if !catch_up(&operations.controller).await {
        return Err(ErrorCode::NotController);
    }
    let decided = match commit(operations, &command, &reports).await? {
        Ok(decided) => decided,
        Err(rejection) => return Ok(rejection.into()),
    };
    supervisor.hold(shard.clock.now(), decided.held);
    if command == Command::StartBalancing {
        supervisor.release();
    }
    if let Some(removal) = decided.removal
        && let Err(refused) = remove(operations, removal).await?
    {
        let code = match refused.error() {
            ErrorCode::RequestTimedOut => Code::VoteNeeded,
            _ => Code::ReplicaNeeded,
        };
        return Ok(Rejection::new(code, refused.reason).into());
    }
    drop(supervisor);
    operations.round_wanted.notify_one();
    let (snapshot, query) = (snapshot::take(operations, reports).await, command.result());
    Ok(shard.background.run(move || query.answer(&snapshot)).await)
}

/// Decides about a command, and writes its records.
async fn commit(
    operations: &Rc<Operations>,
    command: &Command,
    reports: &Reports,
) -> Result<Result<CommandDecision, Rejection>, ErrorCode> {
    for _ in 0..ATTEMPTS_MAX {
        let snapshot = Arc::new(snapshot::take(operations, reports.clone()).await);
        let (basis, command) = (snapshot.clone(), command.clone());
        let deciding = move || command.decide(&basis);
        let decided = match operations.shard.background.run(deciding).await {
            Ok(decided) => decided,
            Err(rejection) => return Ok(Err(rejection)),
        };
        if write(operations, &snapshot, &decided.records).await? {
            decided.records.iter().for_each(log);
            return Ok(Ok(decided));
        }
    }
    Err(ErrorCode::RequestTimedOut)
}

/// Writes all records, or none if the metadata has changed too much since the snapshot.
async fn write(
    operations: &Operations,
    snapshot: &Snapshot,
    records: &[MetadataRecord],
) -> Result<bool, ErrorCode> {
    change_topics(&operations.controller, |decider| {
        let is_valid = |record| snapshot.is_valid_for(decider.image, record);
        let reply = records.iter().all(is_valid);
        let records = if reply { records.to_vec() } else { Vec::new() };
        Decision { records, reply }
    })
    .await
}

/// Logs what a record means for the whole cluster.
pub(super) fn log(record: &MetadataRecord) {
    match record {
        MetadataRecord::BrokerDuty { id, order } => {
            let (duty, reason) = (order.duty.name(), &order.reason);
            tracing::info!(broker = id.0, duty, ?reason, "a broker has a new duty");
        }
        MetadataRecord::Balancing { is_active: true } => tracing::info!("balancing has started"),
        MetadataRecord::Balancing { is_active: false } => tracing::info!("balancing has ended"),
        MetadataRecord::Feature { level, .. } => {
            tracing::info!(
                level,
                "klamm.version is finalized: a downgrade is no longer possible"
            );
        }
        _ => {}
    }
}

async fn remove(
    operations: &Operations,
    removal: Removal,
) -> Result<Result<(), ControllerRefusal>, ErrorCode> {
    let controller = &operations.controller;
    for (topic_id, partition) in removal.elections {
        let group = Group {
            topic_id,
            partition,
        };
        match ControllerRefusal::of(unclean::elect(controller, group).await?) {
            // The leader steps down in a moment.
            Some(refused) if refused.error() == ErrorCode::ElectionNotNeeded => {
                return Err(ErrorCode::RequestTimedOut);
            }
            Some(refused) => return Ok(Err(refused)),
            None => {}
        }
    }
    let guard = match removal.accepts_loss {
        true => Guard::None,
        false => Guard::Majorities,
    };
    let answer = removal::unregister(controller, removal.broker, guard).await?;
    Ok(ControllerRefusal::of(answer).map_or(Ok(()), Err))
}
