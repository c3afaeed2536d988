//! Operating the cluster: answers questions about it, passes operators' commands to the controller,
//! and runs the planner there.
//!
//! The decisions are in the crate `klamm-operations`. This module collects their input
//! ([`snapshot`]), runs them on background threads, and writes their records. Questions are answered
//! where they arrive, so they need no controller.

mod alarms;
mod certificates;
pub mod commands;
pub mod forcing;
pub mod lag;
pub mod log_check;
pub mod outages;
pub mod reports;
pub mod rounds;
mod snapshot;
pub mod stopping;

use std::cell::{Cell, OnceCell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use klamm_archive::Archiver;
use klamm_control_plane::controller::Controller;
use klamm_data_plane::shard::Shard;
use klamm_model::Instant;
use klamm_operations::{MoveCounts, Query, Response, Round, Snapshot, Supervisor, removed_broker};
use tokio::sync::{Mutex, Notify};

pub use self::certificates::CertificateState;
use self::lag::LagCache;
use self::lag::positions::KnownPositions;
use crate::log_copies::Copies;
use crate::repairs::Repairs;

/// The supervisor of the cluster, and the reports that it works with.
pub struct Operations {
    shard: Rc<Shard>,
    controller: Rc<Controller>,
    archiver: Rc<Archiver>,
    copies: Rc<Copies>,
    repairs: Rc<Repairs>,
    /// Held while a command or a round is decided and carried out, so that each sees the results of
    /// those before.
    supervisor: Mutex<Supervisor>,
    /// Notified when the next round should not wait.
    round_wanted: Notify,
    /// The counts from the last round; zero unless this broker is the controller.
    moves: Cell<MoveCounts>,
    /// When this broker first saw that all brokers support a higher level than the cluster's.
    upgraded_at: Cell<Option<Instant>>,
    /// Until when this broker tells the others that it is about to stop.
    stop_reserved_until: Cell<Option<Instant>>,
    /// The certificates of TLS listeners.
    pub certificates: RefCell<Vec<CertificateState>>,
    lag_cache: RefCell<Option<LagCache>>,
    positions: KnownPositions,
    /// Set only by simulations, which check the planner's decisions.
    round_watcher: OnceCell<RoundWatcher>,
}

type RoundWatcher = Box<dyn Fn(&Snapshot, &Round)>;

impl Operations {
    /// Starts no task. [`rounds::run`] and [`outages::watch`] are its tasks.
    pub fn new(
        controller: Rc<Controller>,
        archiver: Rc<Archiver>,
        copies: Rc<Copies>,
        repairs: Rc<Repairs>,
    ) -> Self {
        Self {
            shard: controller.shard.clone(),
            controller,
            archiver,
            copies,
            repairs,
            supervisor: Mutex::default(),
            round_wanted: Notify::new(),
            moves: Cell::default(),
            upgraded_at: Cell::default(),
            stop_reserved_until: Cell::default(),
            certificates: RefCell::default(),
            lag_cache: RefCell::default(),
            positions: KnownPositions::default(),
            round_watcher: OnceCell::new(),
        }
    }

    /// Calls `watcher` after each round of the planner.
    pub fn watch_rounds(&self, watcher: RoundWatcher) {
        self.round_watcher.get_or_init(|| watcher);
    }

    /// Takes a snapshot of the cluster, with fresh reports from all reachable brokers.
    pub fn snapshot(self: &Rc<Self>) -> LocalBoxFuture<'_, Snapshot> {
        Box::pin(async move {
            let reports = reports::collect(self, reports::TIMEOUT).await;
            snapshot::take(self, reports).await
        })
    }

    /// Answers a query from a fresh snapshot.
    pub fn answer(self: &Rc<Self>, query: Query) -> LocalBoxFuture<'_, Response> {
        Box::pin(async move {
            let snapshot = self.snapshot().await;
            // A removed broker gets no more metadata, so its image may lack the removal.
            let own_id = self.shard.node_id;
            if query == Query::Broker(own_id) && self.shard.peers.is_removed() {
                return Ok(removed_broker(own_id)).into();
            }
            // If a disk hangs, all background threads may be waiting for it. The answer matters most in that
            // case, so compute it on this thread.
            if self.shard.disks.hanging().next().is_some() {
                return query.answer(&snapshot);
            }
            let answering = move || query.answer(&snapshot);
            self.shard.background.run(answering).await
        })
    }

    /// Carries out a client's reassignment of these topics, and keeps the planner away from them.
    pub async fn reassigning<'a, T>(
        &self,
        topics: impl Iterator<Item = &'a str>,
        change: impl Future<Output = T>,
    ) -> T {
        let mut supervisor = self.supervisor.lock().await;
        let image = self.shard.image();
        let topics = topics.filter_map(|name| Some(image.topic(name)?.id));
        supervisor.hold(self.shard.clock.now(), topics);
        change.await
    }

    /// The unfinished moves, if this broker is the controller.
    pub fn moves(&self) -> MoveCounts {
        self.moves.get()
    }

    /// How long all brokers have supported a higher level of `klamm.version` than the cluster's, as
    /// far as this process has seen it.
    pub fn upgraded_for(&self) -> Option<Duration> {
        let image = self.shard.image();
        let now = self.shard.clock.now();
        let is_upgraded = image.common_level() > image.level();
        let since = is_upgraded.then(|| self.upgraded_at.get().unwrap_or(now));
        self.upgraded_at.set(since);
        since.map(|since| now.since(since))
    }
}
