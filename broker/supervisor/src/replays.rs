//! Runs replays for the brokers. Each replay is a separate process of this program (`klamm replay
//! run`) on the controller's machine.
//!
//! The metadata lists the replays and their intended states. A replay's progress follows from the
//! copies that it has written, so a process can end at any time and another one can continue.
//!
//! Invariant: two processes never copy for the same replay. Each process ends when its broker is
//! gone or has sent no heartbeat for some seconds; a new controller waits longer than that.

mod process;
mod result;
mod topics;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::{BoxFuture, LocalBoxFuture};
use klamm_admin_api::replay::{self as api, Replay, ReplayProgress};
use klamm_admin_api::to_json;
use klamm_control_plane::controller::{self, Controller};
use klamm_data_plane::shard::Shard;
use klamm_data_plane::tasks::{self, AbortOnDrop};
use klamm_metadata::controller::{Decision, DeletedTopic, DeletionRights, TopicRef};
use klamm_metadata::{Controller as Decider, MetadataRecord, Refusal, ReplayImage, ReplayState};
use klamm_model::{Instant, Principal, TopicId};
use klamm_protocol::ErrorCode;
use serde_json::Value;
use tokio::runtime::Handle;
use tokio::sync::watch;

pub use self::process::{Channels, Launch, ProcessResult, run_process};
pub use self::topics::ReplayTopics;
use crate::jobs;

/// The client that copies the records. This library does not depend on it: the program that links both passes it in.
#[derive(Clone, Copy, Debug)]
pub struct ReplayProgram {
    /// Returns the command line arguments that run a replay, or why the request is invalid. Receives
    /// the request and the address of the brokers.
    pub arguments: fn(&str, &str) -> Result<Vec<String>, String>,
    /// [`run_process`], except in a simulation.
    pub run: fn(Launch) -> BoxFuture<'static, ProcessResult>,
}

/// How often to start and stop replays, and to send heartbeats to running ones.
pub const INTERVAL: Duration = Duration::from_secs(1);

/// How long a new controller waits before it starts replays: longer than the processes of an
/// earlier controller survive without heartbeats.
const TAKEOVER_DELAY: Duration = Duration::from_secs(8);

/// After a longer pause of its process, a broker cannot know whether it is still the controller. A shorter one is over before
/// another controller starts a replay.
const PAUSE_MAX: Duration = Duration::from_secs(5);

/// Maximum number of replays that run at the same time; the others wait.
const RUNNING_MAX: usize = 4;

/// Retries without progress before a refused replay counts as failed. The reason may be temporary,
/// such as a missing leader or a full disk.
const REFUSALS_MAX: u32 = 4;

/// Pause before a retry.
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// The supervisor of replay processes.
pub struct Replays {
    shard: Rc<Shard>,
    controller: Rc<Controller>,
    program: ReplayProgram,
    /// Runtime that starts the processes, which inherit the priority of its threads.
    runtime: Handle,
    running: RefCell<BTreeMap<String, RunningReplay>>,
    /// When this broker became the controller.
    controller_since: Cell<Option<Instant>>,
    /// The time of the last call of [`reconcile`].
    reconciled_at: Cell<Option<Instant>>,
}

/// A replay that runs here. Dropping this ends it.
struct RunningReplay {
    request: String,
    heartbeats: watch::Sender<()>,
    progress: watch::Receiver<Option<ReplayProgress>>,
    task: AbortOnDrop<()>,
}

/// Why a request about a replay was refused.
#[derive(Debug, thiserror::Error)]
pub enum ReplayError {
    /// The request is wrong.
    #[error("{0}")]
    Request(String),
    /// The rules of the metadata forbid the change.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// Only the controller can make the change.
    #[error("this broker is not the controller, and reaches none: see `klamm cluster status`")]
    NoController,
    /// The change could not be written. It may still take effect.
    #[error("{}", .0.message())]
    Metadata(ErrorCode),
}

impl Replays {
    /// Starts no process. [`reconcile`] does that.
    pub fn new(
        shard: Rc<Shard>,
        controller: Rc<Controller>,
        program: ReplayProgram,
        runtime: Handle,
    ) -> Self {
        Self {
            shard,
            controller,
            program,
            runtime,
            running: RefCell::default(),
            controller_since: Cell::default(),
            reconciled_at: Cell::default(),
        }
    }
}

/// Starts missing replays, and ends those that should not run. Only the controller runs replays.
pub fn reconcile(replays: &Rc<Replays>) {
    let now = replays.shard.clock.now();
    let previous = replays.reconciled_at.replace(Some(now));
    let was_paused = previous.is_some_and(|previous| now.since(previous) > PAUSE_MAX);
    if was_paused || !replays.shard.is_controller() {
        replays.controller_since.take();
        drop(replays.running.take());
        return;
    }
    let since = replays.controller_since.get().unwrap_or(now);
    replays.controller_since.set(Some(since));
    // The previous controller's processes may still be copying. A single broker has no such predecessor.
    if !replays.shard.peers.is_alone() && now.since(since) < TAKEOVER_DELAY {
        return;
    }
    let image = replays.shard.image();
    let mut running = replays.running.borrow_mut();
    running.retain(|name, run| {
        let Some(replay) = image.replay(name) else {
            return false;
        };
        // If the task has finished, the replay was resumed since then, and needs a new one.
        should_run(replay) && replay.request == run.request && !run.task.0.is_finished()
    });
    running.values().for_each(|run| {
        run.heartbeats.send_replace(());
    });
    for (name, replay) in image.replays().filter(|(_, replay)| should_run(replay)) {
        if running.len() < RUNNING_MAX && !running.contains_key(name) {
            running.insert(name.to_owned(), start(replays, name, replay));
        }
    }
}

fn should_run(replay: &ReplayImage) -> bool {
    replay.state == ReplayState::Running
}

fn start(replays: &Rc<Replays>, name: &str, replay: &ReplayImage) -> RunningReplay {
    let (heartbeats, heartbeat) = watch::channel(());
    let (reported, progress) = watch::channel(None);
    let channels = Channels {
        heartbeat,
        reported,
    };
    let running = run(replays.clone(), name.to_owned(), replay.clone(), channels);
    RunningReplay {
        request: replay.request.clone(),
        heartbeats,
        progress,
        task: AbortOnDrop(tasks::spawn(running)),
    }
}

/// Runs one process of a replay.
async fn run_once(replays: &Replays, replay: &ReplayImage, channels: &Channels) -> ProcessResult {
    let arguments = match arguments(replays, &replay.request) {
        Ok(arguments) => arguments,
        Err(reason) => return ProcessResult::Refused(reason),
    };
    let process = (replays.program.run)(Launch {
        arguments,
        properties: jobs::properties(&replays.shard, &replay.user),
        channels: channels.clone(),
    });
    tasks::run_on(&replays.runtime, process).await
}

/// Returns the arguments with which this program runs a replay.
fn arguments(replays: &Replays, request: &str) -> Result<Vec<String>, String> {
    (replays.program.arguments)(request, &jobs::bootstrap(&replays.shard)?)
}

/// Runs a replay's process until the replay is done or has failed, and saves the result in the
/// metadata.
///
/// The process is restarted after an interruption, and up to [`REFUSALS_MAX`] times after a refusal.
async fn run(replays: Rc<Replays>, name: String, replay: ReplayImage, channels: Channels) {
    let (state, reason) = run_to_end(&replays, &name, &replay, &channels).await;
    tracing::info!(
        replay = name,
        reason,
        "a replay has ended: {}",
        api_state(state)
    );
    // Retry until the result is saved. If another broker becomes the controller, this task is aborted.
    while let Err(ReplayError::NoController | ReplayError::Metadata(_)) =
        change(&replays, |decider| {
            decider.move_replay(&name, state, reason.clone())
        })
        .await
    {
        tokio::time::sleep(RETRY_AFTER).await;
    }
}

/// Returns the replay's final state, and the text that is stored with it.
async fn run_to_end(
    replays: &Replays,
    name: &str,
    replay: &ReplayImage,
    channels: &Channels,
) -> (ReplayState, String) {
    let mut refusals = 0;
    let mut furthest_position = 0;
    let source = source_id(replays, replay);
    loop {
        let outcome = run_once(replays, replay, channels).await;
        // Only its copies tell a process which topic the previous one has read. Without any, it would read a new topic
        // with the same name, and succeed.
        if source.is_some_and(|id| replays.shard.image().topic_by_id(id).is_none()) {
            return (ReplayState::Failed, TOPIC_DELETED.to_owned());
        }
        if channels.position() > furthest_position {
            furthest_position = channels.position();
            refusals = 0;
        }
        match outcome {
            ProcessResult::Done => {
                let last = channels.reported.borrow().clone().unwrap_or_default();
                let state = match last.is_incomplete {
                    true => ReplayState::Failed,
                    false => ReplayState::Done,
                };
                return (state, result::write(&last).unwrap_or_default());
            }
            ProcessResult::Refused(reason) if refusals == REFUSALS_MAX => {
                return (ReplayState::Failed, reason);
            }
            ProcessResult::Refused(reason) => {
                refusals += 1;
                tracing::warn!(
                    replay = name,
                    "a replay was refused, and will be tried again: {reason}"
                );
            }
            ProcessResult::Interrupted(reason) => {
                tracing::warn!(
                    replay = name,
                    "a replay was interrupted, and will continue soon: {reason}"
                );
            }
        }
        tokio::time::sleep(RETRY_AFTER).await;
    }
}

/// The reason of a replay that has failed because its source is gone.
const TOPIC_DELETED: &str = "its topic was deleted during the replay";

/// Deletes topics, and ends their unfinished replays in the same change. A request names its topic, so a replay that
/// starts or continues later would read a new topic with that name.
pub fn delete_topics(
    replays: &Replays,
    decider: &Decider<'_>,
    topics: &[TopicRef],
    rights_on: &dyn Fn(&str) -> DeletionRights,
) -> Decision<Vec<DeletedTopic>> {
    let mut decision = decider.delete_topics(topics, rights_on);
    let deleted = decision.reply.iter().filter(|topic| topic.outcome.is_ok());
    let deleted = BTreeSet::from_iter(deleted.map(|topic| topic.id));
    let failures = fail_unfinished(replays, decider, &deleted, TOPIC_DELETED);
    decision.records.extend(failures);
    decision
}

/// The records that fail the unfinished replays of these topics, whose offsets are about to get other records.
pub fn fail_unfinished(
    replays: &Replays,
    decider: &Decider<'_>,
    topics: &BTreeSet<TopicId>,
    reason: &str,
) -> Vec<MetadataRecord> {
    let mut records = Vec::new();
    for (name, replay) in decider.image.replays() {
        let is_unfinished = matches!(replay.state, ReplayState::Running | ReplayState::Paused);
        if is_unfinished && source_id(replays, replay).is_some_and(|id| topics.contains(&id)) {
            tracing::debug!(
                replay = name,
                "a replay fails, because its topic is deleted"
            );
            let failed = decider.move_replay(name, ReplayState::Failed, reason.to_owned());
            records.extend(failed.expect("it exists, and is not done").records);
        }
    }
    records
}

/// The id of the topic from which a replay copies, if that exists.
fn source_id(replays: &Replays, replay: &ReplayImage) -> Option<TopicId> {
    let topics = topics_of(replays, &replay.request).ok()?;
    Some(replays.shard.image().topic(&topics.source)?.id)
}

/// Lists all replays, with the progress of those that run here.
pub fn list(replays: &Replays) -> Value {
    let image = replays.shard.image();
    image
        .replays()
        .map(|(name, replay)| to_json(&describe(replays, name, replay)))
        .collect()
}

/// The topics of a request, exactly as the process will use them.
pub fn topics_of(replays: &Replays, request: &str) -> Result<ReplayTopics, ReplayError> {
    let arguments = arguments(replays, request).map_err(ReplayError::Request)?;
    Ok(ReplayTopics::of(&arguments))
}

/// Creates a replay of a user, or returns the existing one if the same request was made before.
pub fn create<'a>(
    replays: &'a Rc<Replays>,
    request: &'a str,
    user: &'a Principal,
) -> LocalBoxFuture<'a, Result<Value, ReplayError>> {
    Box::pin(async move {
        let topics = topics_of(replays, request)?;
        let request: Value = serde_json::from_str(request).expect("its arguments were parsed");
        let name = request["name"].as_str().unwrap_or_default().to_owned();
        let request = request.to_string();
        // Only the controller knows for sure that a topic is missing.
        let image = replays.shard.image();
        if replays.shard.is_controller() && image.replay(&name).is_none() {
            let partition_count = |topic: &str| Some(image.topic(topic)?.partitions.len());
            topics
                .check(partition_count)
                .map_err(ReplayError::Request)?;
        }
        let created = change(replays, |decider| {
            decider.create_replay(&name, &request, user)
        });
        let replay = created.await?;
        Ok(to_json(&describe(replays, &name, &replay)))
    })
}

/// Resumes or pauses a replay.
pub fn set_state<'a>(
    replays: &'a Rc<Replays>,
    name: &'a str,
    state: ReplayState,
) -> LocalBoxFuture<'a, Result<Value, ReplayError>> {
    Box::pin(async move {
        let moved = change(replays, |decider| {
            decider.move_replay(name, state, String::new())
        });
        let replay = moved.await?;
        reconcile(replays);
        Ok(to_json(&describe(replays, name, &replay)))
    })
}

/// Stops and deletes a replay.
pub fn cancel<'a>(
    replays: &'a Rc<Replays>,
    name: &'a str,
) -> LocalBoxFuture<'a, Result<Value, ReplayError>> {
    Box::pin(async move {
        let replay = change(replays, |decider| decider.cancel_replay(name)).await?;
        reconcile(replays);
        Ok(to_json(&Replay {
            state: api::ReplayState::Cancelled,
            ..describe(replays, name, &replay)
        }))
    })
}

async fn change(
    replays: &Rc<Replays>,
    decide: impl FnOnce(&mut Decider<'_>) -> Result<Decision<ReplayImage>, Refusal>,
) -> Result<ReplayImage, ReplayError> {
    let changed = controller::change(&replays.controller, |decider| {
        Decision::of_either(decide(decider))
    });
    match changed.await {
        Ok(decided) => Ok(decided?),
        Err(ErrorCode::NotController) => Err(ReplayError::NoController),
        Err(code) => Err(ReplayError::Metadata(code)),
    }
}

fn api_state(state: ReplayState) -> api::ReplayState {
    match state {
        ReplayState::Running => api::ReplayState::Running,
        ReplayState::Paused => api::ReplayState::Paused,
        ReplayState::Done => api::ReplayState::Done,
        ReplayState::Failed => api::ReplayState::Failed,
    }
}

fn describe(replays: &Replays, name: &str, replay: &ReplayImage) -> Replay {
    let running = replays.running.borrow();
    let progress = running
        .get(name)
        .and_then(|run| run.progress.borrow().clone());
    let (progress, reason) = match result::read(&replay.reason) {
        Some((last, trouble)) if replay.state == ReplayState::Done => (Some(last), trouble),
        _ => (progress, replay.reason.as_str()),
    };
    Replay {
        name: name.to_owned(),
        user: replay.user.to_string(),
        state: api_state(replay.state),
        reason: (!reason.is_empty()).then(|| reason.to_owned()),
        request: serde_json::from_str(&replay.request).unwrap_or_default(),
        progress,
    }
}
