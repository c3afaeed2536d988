//! The swarm: one cluster in which each seed switches on other features, commands and faults.
//!
//! A seed first [gives](drawing) a [plan], which is a list of [actions] with their times. Every plan has the same checks:
//!
//! | check | where |
//! |---|---|
//! | Records vanish only with a permission, and never return. | [`model`], [`workload`], [`standby`], [`released`] |
//! | A current table follows its history. | [`current_tables`] |
//! | Success is true, and a refusal changes nothing. | [`topics`], [`cluster`], [`archive`], [`long_commands`], [`replays`] |
//! | Objects vanish only for a reason, and garbage does vanish. | [`relay_store`], [`archive`], [`ownership`] |
//! | Memory is bounded, and tasks and connections do not accumulate. | [`watch`], [`ending`] |
//! | Work ends. | [`watch`], [`lone_faults`], [`damage`], [`ending`] |
//! | Health agrees with clients. | [`watch`], [`ending`] |
//!
//! A new feature adds its actions and its rules for the model, instead of a scenario.

mod actions;
mod archive;
mod cluster;
mod current_tables;
mod damage;
pub(super) mod drawing;
mod ending;
mod faults;
mod flood;
mod lone_faults;
pub(super) mod long_commands;
pub(super) mod model;
mod ownership;
pub(super) mod plan;
mod released;
pub(super) mod replays;
mod schemas;
pub(super) mod standby;
mod topics;
mod transactions;
mod troubles;
mod watch;
pub(super) mod workload;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use klamm_model::with_tiny_limits;
use klamm_simulation::{Random, Trace};
use tokio::time::{Instant, sleep_until};

use self::actions::Kind;
use self::plan::{Feature, Plan, Step};
use self::standby::Standby;
use self::troubles::Troubles;
use super::clients::{Client, admin, permissions};
use super::faults::Pace;
use super::rules::Rules;
use super::settle::RunResult;
use super::world::World;
use super::{copying, mounts, relay_store};

/// The names of the topics that come and go. There are few, so that they are reused.
pub(super) const NAMES: [&str; 3] = ["a", "b", "c"];
/// The smallest budget that a broker accepts.
pub(super) const MEMORY_BYTES: usize = 64 << 20;
/// Time until a new cluster is healthy.
const FOUNDING: Duration = Duration::from_secs(30);

/// A running plan.
struct Swarm {
    world: Rc<World>,
    plan: Plan,
    /// The plan's times count from here.
    begun: Instant,
    troubles: Troubles,
    /// The commands for each topic name.
    commands: RefCell<BTreeMap<String, topics::Commands>>,
    /// The commands that change duties.
    duty_commands: RefCell<topics::Commands>,
    running_steps: Cell<usize>,
    schemas: schemas::AcknowledgedIds,
    replays: replays::Replays,
    /// `None` in a plan without a standby, and in the standby's own swarm.
    standby: Option<Rc<Standby>>,
    probes: watch::Probes,
    was_interrupted: Cell<bool>,
}

/// Runs a plan. Panics if a check fails.
pub(super) fn run(plan: &Plan, trace: &Trace) -> RunResult {
    let drawn = (rules_of(plan), pace_of(plan), Random::new(plan.timing));
    let simulation = || {
        World::run(drawn, trace, async |world| {
            Swarm::found(world, plan.clone()).await.follow_plan().await
        })
    };
    match plan.has(Feature::TinyLimits) {
        true => with_tiny_limits(simulation),
        false => simulation(),
    }
}

fn rules_of(plan: &Plan) -> Rules {
    let mut rules = Rules::plain(plan.brokers);
    rules.set("klamm.memory.bytes", MEMORY_BYTES);
    rules.set("log.initial.task.delay.ms", 0);
    rules.set("log.retention.check.interval.ms", 500);
    rules.set("log.segment.delete.delay.ms", 0);
    rules.set("log.cleaner.backoff.ms", 1_000);
    if plan.has(Feature::Archive) {
        rules.is_archived = true;
        // An Iceberg table stores this URL, so all brokers need the same.
        rules.set("klamm.archive.url", mounts::url(0));
        // The cache is on the real disk.
        rules.set("klamm.archive.cache.bytes", 0);
        rules.set("klamm.archive.interval.ms", archive::INTERVAL_MAX_MS);
    }
    let is_possible = |name: &str| plan.has(Feature::Relay) || !name.starts_with("klamm.relay");
    for (name, value) in plan.settings.iter().filter(|(name, _)| is_possible(name)) {
        rules.set(name, value);
    }
    if plan.has(Feature::TwoDirectories) {
        rules.set("log.dirs", copying::LOG_DIRS.join(","));
    }
    rules.strict = plan.has(Feature::Strict);
    if rules.strict {
        rules.set("log.flush.interval.messages", 1);
    }
    rules.has_single_replicas = plan.steps.iter().any(|step| step.is("replicas", "1"));
    rules.compacts = true;
    if plan.has(Feature::Relay) {
        rules.add_relay();
    }
    standby::add_settings(&mut rules, plan);
    rules
}

fn pace_of(plan: &Plan) -> Pace {
    let mut pace = Pace::plain();
    if plan.has(Feature::DistantBrokers) {
        pace.message_ms = 20;
    }
    if plan.has(Feature::LossyNetwork) {
        pace.lost_one_in = 100;
    }
    if plan.has(Feature::HardDisks) {
        pace.write_ms = 4;
        pace.sync_ms = 30;
    }
    pace
}

/// Starts the brokers, and waits until the cluster is healthy and has the topics that are never deleted.
async fn start_cluster(world: &Rc<World>) {
    world.set_clocks_right();
    world.clients.keeps_replicas.set(true);
    for place in world.in_use() {
        world.after(world.millis(0, 500), move |world| world.start(place));
    }
    world.spawn(world.clone().watch_disks());
    let founding = async {
        admin::run(Client::new(world, "admin")).await;
        admin::create(
            &mut Client::new(world, "admin"),
            (watch::PROBE, watch::PARTITIONS),
        )
        .await;
    };
    let founded = tokio::time::timeout(FOUNDING, founding).await;
    founded.expect("a new cluster accepts topics");
    world.await_health(FOUNDING).await;
}

impl Swarm {
    async fn found(world: Rc<World>, plan: Plan) -> Rc<Self> {
        let store_seed = world.below(u64::MAX);
        relay_store::reset(store_seed);
        mounts::reset(store_seed);
        if plan.has(Feature::Released) {
            world.install_released_disks();
        }
        start_cluster(&world).await;
        if plan.has(Feature::Released) {
            world.check_released_logs();
        }
        let standby = match plan.has(Feature::Standby) {
            true => Some(Rc::new(Standby::found(&world, &plan).await)),
            false => None,
        };
        world.note("the plan begins");
        Self::new(world, plan, standby)
    }

    /// The plan begins now.
    fn new(world: Rc<World>, plan: Plan, standby: Option<Rc<Standby>>) -> Rc<Self> {
        Rc::new(Self {
            begun: Instant::now(),
            troubles: Troubles::new(plan.brokers),
            commands: RefCell::default(),
            duty_commands: RefCell::default(),
            running_steps: Cell::new(0),
            schemas: RefCell::default(),
            replays: replays::Replays::default(),
            standby,
            probes: watch::Probes::new(),
            was_interrupted: Cell::new(false),
            world,
            plan,
        })
    }

    async fn follow_plan(self: Rc<Self>) -> RunResult {
        let world = &self.world;
        self.provide_replay_program();
        self.start_watching();
        self.start_workload();
        if self.plan.has(Feature::Registry) {
            self.start_registrations();
        }
        // These clients cannot follow a jump of days, so they start when the cluster has become old.
        let aging = self
            .plan
            .steps
            .iter()
            .rfind(|step| step.action.name == actions::DAYS_PASS);
        let swarm = self.clone();
        let delay = aging.map_or(Duration::ZERO, |step| step.at + Duration::from_millis(1));
        world.after(delay, move |_| swarm.start_recorded_clients());
        if let Some(standby) = &self.standby {
            standby.east.start_watching();
            world.spawn(standby.east.clone().run_steps());
        }
        self.clone().run_steps().await;
        sleep_until(self.end()).await;
        self.finish().await
    }

    /// Starts each step at its time.
    async fn run_steps(self: Rc<Self>) {
        let world = &self.world;
        let steps = self.plan.steps.iter().cloned();
        for step in steps.filter(|step| self.is_due_here(step)) {
            sleep_until(self.begun + step.at).await;
            world.note(format!("plan: {step}"));
            self.running_steps.update(|count| count + 1);
            if step.action.kind.is_fault() {
                self.note_fault(&step);
            }
            let swarm = self.clone();
            world.spawn(async move {
                (step.action.run)(&swarm, &step).await;
                swarm.running_steps.update(|count| count - 1);
            });
        }
    }

    /// Whether this swarm runs a step at its time.
    fn is_due_here(&self, step: &Step) -> bool {
        match step.action.kind {
            Kind::LongCommand => false,
            Kind::OfStandby => self.standby.is_some(),
            Kind::OfPush => self.standby.is_some() && self.plan.has(Feature::Push),
            // Days pass in both regions.
            _ if step.action.name == actions::DAYS_PASS => true,
            _ => step.region() == self.world.rules.region,
        }
    }

    /// The time at which the faults end.
    fn end(&self) -> Instant {
        self.begun + self.plan.length
    }

    /// Starts the clients whose history the checker judges. Their topic is never deleted, and keeps its records.
    fn start_recorded_clients(&self) {
        let world = &self.world;
        if self.plan.has(Feature::Producers) {
            world.start_producers();
            world.start_readers();
        }
        if self.plan.has(Feature::Transactions) {
            world.start_transactions();
        }
        if self.plan.has(Feature::Groups) {
            world.start_groups();
        }
        if self.plan.has(Feature::Acls) {
            world.start_client("permissions", permissions::run);
        }
        if let Some(standby) = &self.standby {
            self.start_standby_clients(standby);
        }
    }
}
