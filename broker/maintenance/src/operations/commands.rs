//! Operators' commands: any broker accepts them, and the controller carries them out.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::LocalBoxFuture;
use klamm_control_plane::controller::catching_up::catch_up;
use klamm_control_plane::controller::removal::{self, Guard};
use klamm_control_plane::controller::requests::{self, ControllerRefusal};
use klamm_control_plane::controller::{change_topics, unclean};
use klamm_data_plane::peer::{Answer, Group, Request};
use klamm_metadata::{Decision, MetadataRecord};
use klamm_operations::{
    Code, Command, CommandDecision, Reason, Rejection, Removal, Response, Snapshot, removed_broker,
};
use klamm_protocol::ErrorCode;
use serde_json::Value;

use super::reports::{self, Reports};
use super::{Operations, snapshot};

/// How long a command may take. This leaves time for the response before the admin port closes
/// the connection.
const TIMEOUT: Duration = Duration::from_secs(8);

/// Why a command was not carried out.
#[derive(Debug, thiserror::Error)]
enum CommandError {
    /// The controller has decided against the command. The operator gets the reasons.
    #[error("the command is rejected")]
    Rejected(Rejection),
    /// The controller could not finish the command. The broker that sent it gets this code.
    #[error("{}", .0.message())]
    Unfinished(ErrorCode),
}

impl From<ErrorCode> for CommandError {
    fn from(code: ErrorCode) -> Self {
        Self::Unfinished(code)
    }
}

/// Passes a command to the controller, which may be this broker, and returns its response.
pub fn submit(operations: &Rc<Operations>, request: Value) -> LocalBoxFuture<'_, Response> {
    Box::pin(async move {
        let shard = &operations.shard;
        let controller = &operations.controller;
        let bytes = Bytes::from(request.to_string());
        let is_own_removal = match Command::parse(request) {
            Ok(command) => {
                matches!(command, Command::Remove { broker, .. } if broker == shard.node_id)
            }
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
                None => unconfirmed("its response is malformed"),
            },
            Ok(Ok(_)) => unconfirmed("its response is malformed"),
            Ok(Err(refusal)) if refusal.error() == ErrorCode::UnsupportedVersion => {
                Rejection::new(Code::BrokerOutdated, refusal.reason)
            }
            Ok(Err(refusal)) => unconfirmed(&refusal.reason),
            Err(_) => unconfirmed("it takes too long"),
        };
        rejection.into()
    })
}

fn unconfirmed(reason: &str) -> Rejection {
    let text = format!("the controller has not confirmed the command, so repeat it: {reason}");
    Rejection::new(Code::NoController, text)
}

/// Carries out a command, on the controller.
pub fn answer<'a>(operations: &'a Rc<Operations>, request: &'a [u8]) -> LocalBoxFuture<'a, Answer> {
    Box::pin(async move {
        let request = serde_json::from_slice(request).unwrap_or_default();
        let result = match Command::parse(request) {
            Ok(command) => execute(operations, command).await,
            Err(rejection) => Err(CommandError::Rejected(rejection)),
        };
        let response = match result {
            Ok(response) => Ok(response),
            Err(CommandError::Rejected(rejection)) => Ok(rejection.into()),
            Err(CommandError::Unfinished(code)) => Err(code),
        };
        requests::settled(response.map(|response| Answer::Document(response.encode().into())))
    })
}

/// The maximum number of times that a command is decided, if the metadata keeps changing meanwhile.
const ATTEMPTS_MAX: usize = 10;

async fn execute(operations: &Rc<Operations>, command: Command) -> Result<Response, CommandError> {
    let shard = &operations.shard;
    let reports = reports::collect(operations, reports::TIMEOUT).await;

    // 1. Exclude other commands and the planner, and apply all earlier changes, so that the decision sees
    //    their results.
    let mut supervisor = operations.supervisor.lock().await;
    if !catch_up(&operations.controller).await {
        return Err(ErrorCode::NotController.into());
    }

    // 2. Decide and commit. The holds are updated under the same lock, or the planner's next round could
    //    undo the operator's placement.
    let decision = commit(operations, &command, &reports).await?;
    supervisor.hold(shard.clock.now(), decision.held);
    if command == Command::StartBalancing {
        supervisor.release();
    }
    if let Some(removal) = decision.removal {
        remove(operations, removal).await?;
    }
    drop(supervisor);

    // 3. Wake the planner, and respond with the new state.
    operations.round_wanted.notify_one();
    let snapshot = snapshot::take(operations, reports).await;
    let query = command.result();
    Ok(shard.background.run(move || query.answer(&snapshot)).await)
}

/// Decides on a command, and writes its records. The decision runs in the background while the metadata may
/// change, so it is repeated if its snapshot has become outdated.
async fn commit(
    operations: &Rc<Operations>,
    command: &Command,
    reports: &Reports,
) -> Result<CommandDecision, CommandError> {
    for _ in 0..ATTEMPTS_MAX {
        let snapshot = Arc::new(snapshot::take(operations, reports.clone()).await);
        let task_snapshot = snapshot.clone();
        let command = command.clone();
        let deciding = move || command.decide(&task_snapshot);
        let decision = operations
            .shard
            .background
            .run(deciding)
            .await
            .map_err(CommandError::Rejected)?;
        if write_if_valid(operations, &snapshot, &decision.records).await? {
            decision.records.iter().for_each(log);
            return Ok(decision);
        }
    }
    Err(ErrorCode::RequestTimedOut.into())
}

/// Writes all records, or none if any of them is no longer valid. Returns whether they were written.
async fn write_if_valid(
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
            let duty = order.duty.name();
            let reason = &order.reason;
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

/// Holds the unclean elections that a removal needs, and then unregisters the broker.
async fn remove(operations: &Operations, removal: Removal) -> Result<(), CommandError> {
    let controller = &operations.controller;
    for (topic_id, partition) in removal.elections {
        let group = Group {
            topic_id,
            partition,
        };
        match ControllerRefusal::of(unclean::elect(controller, group).await?) {
            // The old leader has lost its majority, but has not stepped down yet. The caller should retry.
            Some(refusal) if refusal.error() == ErrorCode::ElectionNotNeeded => {
                return Err(ErrorCode::RequestTimedOut.into());
            }
            Some(refusal) => return Err(removal_error(refusal)),
            None => {}
        }
    }
    let guard = match removal.accepts_loss {
        true => Guard::None,
        false => Guard::Majorities,
    };
    let answer = removal::unregister(controller, removal.broker, guard).await?;
    match ControllerRefusal::of(answer) {
        Some(refusal) => Err(removal_error(refusal)),
        None => Ok(()),
    }
}

fn removal_error(refusal: ControllerRefusal) -> CommandError {
    let code = match refusal.error() {
        ErrorCode::RequestTimedOut => Code::VoteNeeded,
        _ => Code::ReplicaNeeded,
    };
    CommandError::Rejected(Rejection::new(code, refusal.reason))
}
