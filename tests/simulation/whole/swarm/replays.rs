//! Replays, run by an operator or by the brokers.
//!
//! Each [`process`] runs the product's `klamm_replay` over a simulated [`client`]. The brokers' own supervisor starts and
//! stops theirs. In the end, the [`verdict`] compares the copies with what each process has claimed.

mod client;
mod process;
mod request;
mod verdict;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::{Rc, Weak};
use std::time::Duration;

use klamm_admin_api::replay::ReplayProgress;
use klamm_metadata::ReplayState;
use klamm_supervisor::replays::{Channels, Launch, ProcessResult, ReplayProgram};
use serde_json::Value;
use tokio::sync::{oneshot, watch};
use tokio::time::timeout;

use self::client::Failure;
use self::process::History;
use self::request::Request;
use super::super::world::KillOnDrop;
use super::Swarm;
use super::ending::PATIENCE;
use super::plan::Step;

/// How long an operator waits for a replay during the faults.
const RUN_TIME_MAX: Duration = Duration::from_secs(40);
/// The lowest rate that a plan gives a replay, in records a second.
const RATE_MIN: u64 = 30;
/// As in `klamm replay run --led`.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(5);

/// Stands in for the binary.
pub(in super::super) const PROGRAM: ReplayProgram = ReplayProgram {
    arguments: request::arguments,
    run: |launch| Box::pin(run_for_broker(launch)),
};

thread_local! {
    /// The swarm of this thread, for [`PROGRAM`].
    static SWARM: RefCell<Weak<Swarm>> = const { RefCell::new(Weak::new()) };
}

/// The replays of a plan.
#[derive(Default)]
pub(super) struct Replays {
    /// All processes that have begun, in that order.
    processes: RefCell<Vec<Rc<History>>>,
    /// The names that operators are running. Nothing stops a second process with the same name, so they must not start one.
    running: RefCell<BTreeSet<String>>,
    /// The requests that operators have not seen end.
    unfinished: RefCell<Vec<Request>>,
}

impl Swarm {
    pub(super) fn provide_replay_program(self: &Rc<Self>) {
        SWARM.set(Rc::downgrade(self));
    }

    /// `klamm replay run`, which is killed some times and started again.
    pub(super) async fn replay(self: &Rc<Self>, step: &Step) {
        let world = &self.world;
        let request = Request::of_step(step, world.wall());
        if !self
            .replays
            .running
            .borrow_mut()
            .insert(request.name.clone())
        {
            return;
        }
        let progress = watch::Sender::default();
        for _ in 0..step.number("kills") {
            let process = self.run_replay(&request, &progress);
            timeout(world.millis(1, 3_000), process).await.ok();
        }
        let result = timeout(RUN_TIME_MAX, self.run_replay(&request, &progress)).await;
        self.replays.running.borrow_mut().remove(&request.name);
        if matches!(result, Err(_) | Ok(Err(Failure::Interrupted))) {
            self.replays.unfinished.borrow_mut().push(request);
        }
    }

    /// `klamm replay create`.
    pub(super) async fn create_replay(&self, step: &Step) {
        let request = Request::of_step(step, self.world.wall()).to_json();
        self.ask_controller(step.action.route, &request).await;
    }

    /// `klamm replay pause`, `resume` or `cancel`.
    pub(super) async fn change_replay(&self, step: &Step) {
        let line = format!(
            "POST /replays/{}/{}",
            step.text("name"),
            step.text("change")
        );
        self.ask_controller(&line, &Value::Null).await;
    }

    /// Asks one broker after the other, because a simulated admin port does not forward these requests.
    async fn ask_controller(&self, line: &str, body: &Value) {
        for place in self.world.in_use() {
            if self.world.query_admin(place, line, body).await.is_ok() {
                return;
            }
        }
    }

    /// Checks that all replays end after the faults, and judges their copies.
    pub(super) async fn finish_replays(self: &Rc<Self>) {
        let world = &self.world;
        let records_max = world.model.borrow().topic_length_max();
        let time_max = PATIENCE + Duration::from_secs(records_max / RATE_MIN);
        for request in self.replays.unfinished.take() {
            let progress = watch::Sender::default();
            let continuing = async {
                while let Err(Failure::Interrupted) = self.run_replay(&request, &progress).await {}
            };
            let ended = timeout(time_max, continuing).await;
            assert!(ended.is_ok(), "a replay cannot be continued: {request:?}");
        }
        let have_ended = world.wait_for(time_max, |world| {
            let image = world.operator.image();
            let mut replays = image.replays();
            replays.all(|(_, replay)| replay.state != ReplayState::Running)
        });
        assert!(have_ended.await, "a replay of the brokers does not end");
        self.check_replays().await;
    }
}

/// Runs a process outside its broker's tasks, so that it goes on while the broker is suspended.
fn run_for_broker(launch: Launch) -> impl Future<Output = ProcessResult> + Send {
    let swarm = SWARM.with_borrow(Weak::upgrade);
    let swarm = swarm.expect("only the swarm creates replays");
    let request = Request::of_arguments(&launch.arguments);
    let Channels {
        heartbeat,
        reported,
    } = launch.channels;
    let (sender, ended) = oneshot::channel();
    let process = KillOnDrop(swarm.world.clone().spawn(async move {
        let result = tokio::select! {
            biased;
            () = await_silence(heartbeat) => Err(Failure::Interrupted),
            result = swarm.run_replay(&request, &reported) => result,
        };
        sender.send(result_for_broker(result, &reported)).ok();
    }));
    async move {
        let _process = process;
        match ended.await {
            Ok(result) => result,
            // The process has panicked, which ends the simulation.
            Err(_) => std::future::pending().await,
        }
    }
}

async fn await_silence(mut heartbeat: watch::Receiver<()>) {
    while let Ok(Ok(())) = timeout(HEARTBEAT_TIMEOUT, heartbeat.changed()).await {}
    tracing::debug!("a replay ends, because its broker is silent");
}

fn result_for_broker(
    result: Result<ReplayProgress, Failure>,
    reported: &watch::Sender<Option<ReplayProgress>>,
) -> ProcessResult {
    match result {
        Ok(last) => {
            reported.send_replace(Some(last));
            ProcessResult::Done
        }
        Err(Failure::Refused(reason)) => ProcessResult::Refused(reason),
        Err(Failure::Interrupted) => ProcessResult::Interrupted("no answer".to_owned()),
    }
}
