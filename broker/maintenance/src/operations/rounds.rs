//! Runs the [`Supervisor`]'s rounds while this broker is the controller, and carries out what they
//! decide.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use klamm_control_plane::controller::catching_up::catch_up;
use klamm_control_plane::controller::change_topics;
use klamm_control_plane::controller::removal::{self, Guard};
use klamm_metadata::{Decision, Duty, MetadataImage, MetadataRecord};
use klamm_model::{BrokerId, Instant};
use klamm_operations::{Goal, MoveCounts, Round, Snapshot, Supervisor, words};
use klamm_protocol::ErrorCode;

use super::{Operations, commands, reports, snapshot};

/// The pause between two rounds while replicas move.
const BUSY_PAUSE: Duration = Duration::from_millis(500);
/// The pause at other times.
const IDLE_PAUSE: Duration = Duration::from_secs(5);

/// Runs rounds whenever this broker is the controller, until the process ends.
pub fn run(operations: Rc<Operations>) -> LocalBoxFuture<'static, ()> {
    Box::pin(async move {
        let shard = &operations.shard;
        let mut announcements = Announcements::default();
        let mut next_round_at = Instant::START;
        loop {
            let wanted = operations.round_wanted.notified();
            let is_wanted = tokio::time::timeout(BUSY_PAUSE, wanted).await.is_ok();
            if !shard.is_controller() {
                *operations.supervisor.lock().await = Supervisor::default();
                operations.moves.set(MoveCounts::default());
                announcements = Announcements::default();
                next_round_at = Instant::START;
            } else if is_wanted || next_round_at <= shard.clock.now() {
                let pause = run_round(&operations, &mut announcements).await;
                let pause = pause.unwrap_or_else(|error| {
                    tracing::debug!(%error, "the planner's round is repeated");
                    Duration::ZERO
                });
                next_round_at = shard.clock.now() + pause;
            }
        }
    })
}

/// Runs one round. Returns the minimum pause before the next one.
async fn run_round(
    operations: &Rc<Operations>,
    announcements: &mut Announcements,
) -> Result<Duration, ErrorCode> {
    let shard = &operations.shard;
    let controller = &operations.controller;
    // 1. Take a snapshot. The lock keeps commands out until the round's records are written.
    let reports = reports::collect(operations, reports::TIMEOUT).await;
    if !catch_up(controller).await {
        return Err(ErrorCode::NotController);
    }
    let mut supervisor = operations.supervisor.lock().await;
    let snapshot = snapshot::take(operations, reports).await;

    // 2. Plan on a background thread, because a large cluster takes too long for the data plane.
    let mut updated_supervisor = supervisor.clone();
    let now = shard.clock.now();
    let planning = move || {
        let round = updated_supervisor.round(now, &snapshot);
        (updated_supervisor, snapshot, round)
    };
    let (updated_supervisor, snapshot, round) = shard.background.run(planning).await;
    let planning_time = shard.clock.now().since(now);
    *supervisor = updated_supervisor;
    if let Some(watcher) = operations.round_watcher.get() {
        watcher(&snapshot, &round);
    }
    operations.moves.set(round.moves);
    announcements.update(now, &round, &snapshot.image);

    // 3. Commit. Records that have become outdated are dropped, and the next round plans them again.
    if !round.records.is_empty() {
        let written = write_valid(operations, &snapshot, round.records.clone()).await?;
        written.iter().for_each(commands::log);
    }
    for broker in &round.removable {
        removal::unregister(controller, *broker, Guard::Majorities).await?;
    }

    let is_leaving = snapshot
        .image
        .duties()
        .any(|(_, duty)| duty == Duty::Leaves);
    let is_moving = round.moves.running + round.moves.waiting > 0 || is_leaving;
    let is_busy = !round.records.is_empty() || is_moving && round.moves.stuck_for < STUCK_AFTER;
    Ok(match is_busy {
        // Planning a very large cluster must not take a whole core.
        true => 2 * planning_time,
        false => IDLE_PAUSE,
    })
}

/// Moves without progress for this long count as stuck, and no longer shorten the pause between rounds.
const STUCK_AFTER: Duration = Duration::from_secs(60);

/// Writes the records that are still valid, and returns them.
async fn write_valid(
    operations: &Operations,
    snapshot: &Snapshot,
    mut records: Vec<MetadataRecord>,
) -> Result<Vec<MetadataRecord>, ErrorCode> {
    change_topics(&operations.controller, |decider| {
        records.retain(|record| snapshot.is_valid_for(decider.image, record));
        let reply = records.clone();
        Decision { records, reply }
    })
    .await
}

/// Tracks which moves have been logged. The log gets one line when work begins and one when it ends,
/// instead of several for each partition.
#[derive(Default)]
struct Announcements {
    evacuations: BTreeMap<BrokerId, Evacuation>,
    goals: Vec<Goal>,
    is_stuck: bool,
}

/// A broker that all replicas are leaving.
struct Evacuation {
    since: Instant,
    /// The number of replicas at the start.
    replicas: usize,
}

impl Announcements {
    fn update(&mut self, now: Instant, round: &Round, image: &MetadataImage) {
        self.log_evacuations(now, round, image);
        self.log_goals(round);
        let is_stuck = round.moves.stuck_for >= STUCK_AFTER;
        if is_stuck && !self.is_stuck {
            tracing::warn!("replicas cannot move: `klamm cluster status` says why");
        }
        self.is_stuck = is_stuck;
    }

    fn log_evacuations(&mut self, now: Instant, round: &Round, image: &MetadataImage) {
        let ended = self
            .evacuations
            .extract_if(.., |id, _| !round.vacated.contains_key(id));
        for (id, Evacuation { since, replicas }) in ended {
            let mut partitions = image.topics().flat_map(|topic| &topic.partitions);
            if partitions.any(|partition| partition.replica_on(id).is_some()) {
                tracing::info!(broker = id.0, "a broker keeps its remaining replicas");
            } else {
                let took = words::time(now.since(since));
                tracing::info!(
                    broker = id.0,
                    replicas,
                    took,
                    "all replicas have left a broker"
                );
            }
        }
        for (id, replicas) in &round.vacated {
            self.evacuations.entry(*id).or_insert_with(|| {
                tracing::info!(
                    broker = id.0,
                    replicas,
                    "moving all replicas off a broker that is draining, lost or removed"
                );
                Evacuation {
                    since: now,
                    replicas: *replicas,
                }
            });
        }
    }

    fn log_goals(&mut self, round: &Round) {
        if round.started.is_empty() && round.moves.running == 0 {
            self.goals.clear();
        }
        for goal in round
            .started
            .iter()
            .filter(|goal| matches!(goal, Goal::Racks | Goal::Machines | Goal::Disk))
        {
            if !self.goals.contains(goal) {
                tracing::info!(
                    goal = goal.name(),
                    "moving replicas to spread them over racks or machines, or to relieve a disk"
                );
                self.goals.push(*goal);
            }
        }
    }
}
