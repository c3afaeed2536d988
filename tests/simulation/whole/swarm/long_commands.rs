//! `erase`, `table rebuild`, `undelete`, `recover`, its undoing and a drill, each [interrupted](super::super::interruption) and then continued as
//! the manual says.
//!
//! They run after the ending, when the archive has all records and the clients have stopped. So every record that the
//! model knows has to be there afterwards, unless it has a permission to be lost.

use std::collections::BTreeMap;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use klamm_admin_api::job::ErasureStep;
use klamm_metadata::TopicConfig;
use klamm_model::TopicId;
use klamm_model::record_batch::BatchBuilder;
use klamm_simulation::Trace;
use klamm_storage::{Crash, Disk};
use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::super::clients::Client;
use super::super::copying::LOG_DIRS;
use super::super::interruption::{self, Interruption};
use super::super::mounts;
use super::super::relay_store::Condition;
use super::super::settle::RunResult;
use super::actions::Kind;
use super::archive::{INTERVAL_MAX_MS, ONLY_ON_DISKS, erasure_of};
use super::ending::PATIENCE;
use super::ownership::check_is_unchanged;
use super::plan::{Feature, Plan, Step};
use super::workload::{WRITE_TIMEOUT, locate, produce};
use super::{NAMES, Swarm};

pub(super) const PAUSE: Duration = Duration::from_secs(1);
/// How often a command is given before its interruption. Each attempt asks a random broker, and only the controller
/// accepts a recovery, because a simulated admin port does not forward it.
pub(super) const ATTEMPTS_MAX: usize = 30;
/// Time until the archive's documents describe an idle cluster.
pub(super) const PUBLISHING: Duration = Duration::from_millis(3 * INTERVAL_MAX_MS);
/// What `recover` says if the interrupted run had got past its commit point.
const IS_RECOVERED: &str = "runs with its archive";
/// The same in a drill, where a controller that leads no archived partition has not opened the archive.
const HAS_TOPICS: &str = "this one has topics";

/// A cluster with a little of everything that the archive stores.
const SMALL_CLUSTER: &str = "
    brokers 3
    length 4000
    feature archive
    feature transactions
    set klamm.archive.interval.ms 3000
    set log.local.retention.ms 500
    at 0 create topic=a partitions=2 replicas=3 remote.storage.enable=true klamm.table.enable=true \
        klamm.table.value.format=raw klamm.table.flush.ms=1000 klamm.table.format=iceberg
    at 2000 delete-records topic=a partition=0 percent=30";
const COMMANDS: [&str; 9] = [
    "last-erase topic=a key=1",
    "last-rebuild topic=a",
    "undelete topic=a",
    "drill",
    "recover then=repeat",
    "recover then=start-over",
    "recover then=start-fresh",
    "recover then=start-fresh-in-outage",
    "take-back",
];
const INTERRUPTIONS: [&str; 3] = ["kill", "kill-all", "lost-response"];

/// Interrupts one command at its first effect, then in a new run at its second, and so on until it has no more. The first 27
/// seeds are the pairs of a command and an interruption. Later ones repeat these with other timings.
pub(in super::super) fn interrupt_at_each_effect(seed: u64, trace: &Trace) -> RunResult {
    let number = seed as usize;
    let command = COMMANDS[number % COMMANDS.len()];
    let by = INTERRUPTIONS[number / COMMANDS.len() % INTERRUPTIONS.len()];
    let mut effect = 1;
    loop {
        let plan = Plan::parse(&format!(
            "timing {seed}\n{SMALL_CLUSTER}\nat 4000 {command} effect={effect} by={by}"
        ));
        trace.note(format!("the next plan is:\n{plan}"));
        let result = super::run(&plan, trace);
        if !result.was_interrupted {
            let writes_nothing = command == "drill" && by == "lost-response";
            assert!(
                effect > 1 || writes_nothing,
                "{command} is never interrupted"
            );
            trace.note(format!("{command} has {} effects", effect - 1));
            return result;
        }
        effect += 1;
    }
}

impl Swarm {
    pub(super) async fn run_long_commands(self: &Rc<Self>) {
        let steps = self.plan.steps.iter();
        let steps = steps.filter(|step| step.action.kind == Kind::LongCommand);
        for step in steps.filter(|_| self.plan.has(Feature::Archive)) {
            sleep(PUBLISHING).await;
            self.world.model.borrow_mut().is_frozen = true;
            self.world.note(format!("plan: {step}"));
            (step.action.run)(self, step).await;
            self.world.await_health(PATIENCE).await;
            for name in self.archived_topics().keys() {
                self.check_records(name).await;
            }
            self.check_archive().await;
        }
    }

    pub(super) async fn erase_with_interruption(self: &Rc<Self>, step: &Step) {
        let name = step.text("topic");
        if self.archived_topic(name).is_none() {
            return;
        }
        self.interrupt(step, async || self.try_erase(step).await)
            .await;
        let erased = self.repeat_command(async || self.try_erase(step).await, &[ONLY_ON_DISKS]);
        if erased.await {
            // A new request relies on none of the erasure's results.
            let mut request = erasure_of(name, step.number("key"));
            let found = self.world.erase_step(&mut request, ErasureStep::Find).await;
            let left = found.map(|found| found.partitions).unwrap_or_default();
            assert!(left.is_empty(), "an erasure leaves records: {left:?}");
        }
    }

    pub(super) async fn rebuild_with_interruption(self: &Rc<Self>, step: &Step) {
        let config = self.config_of(step.text("topic"));
        if config.is_some_and(|config| config.table.is_enabled && config.table.is_iceberg) {
            self.interrupt(step, async || self.try_rebuild(step).await)
                .await;
            self.repeat_command(async || self.try_rebuild(step).await, &[])
                .await;
        }
    }

    pub(super) async fn undelete_with_interruption(self: &Rc<Self>, step: &Step) {
        let world = &self.world;
        let name = step.text("topic");
        let Some(id) = self.archived_topic(name) else {
            return;
        };
        self.delete(step).await;
        sleep(PAUSE).await;
        world.oracle.borrow_mut().forget_topic(id);
        let query = format!("?topic={name}&id={id}");
        self.interrupt(step, async || self.order_recovery(&query).await)
            .await;
        let exists = format!("the topic {name} exists");
        self.repeat_command(async || self.order_recovery(&query).await, &[&exists])
            .await;
        self.check_restored(name, id).await;
    }

    pub(super) async fn recover_with_interruption(self: &Rc<Self>, step: &Step) {
        let archived = self.archived_topics();
        self.replace_all_brokers().await;
        if step.is("owner", "runs") {
            self.check_running_owner_keeps_archive().await;
        }
        self.interrupt(step, async || self.order_recovery("?force=true").await)
            .await;
        match step.text("then") {
            "start-fresh" => self.start_fresh(Condition::Good).await,
            "start-fresh-in-outage" => self.start_fresh(Condition::Down).await,
            _ => {}
        }
        if !step.is("then", "repeat") {
            self.replace_all_brokers().await;
        }
        self.repeat_command(async || self.order_recovery("").await, &[IS_RECOVERED])
            .await;
        self.check_all_restored(&archived).await;
    }

    /// A drill has to serve all records without a change of the archive. A real recovery follows.
    pub(super) async fn drill_with_interruption(self: &Rc<Self>, step: &Step) {
        let world = &self.world;
        let archived = self.archived_topics();
        let before = mounts::copy();
        world.is_drill.set(true);
        self.replace_all_brokers().await;
        self.interrupt(step, async || self.order_recovery("").await)
            .await;
        let answers = [IS_RECOVERED, HAS_TOPICS];
        self.repeat_command(async || self.order_recovery("").await, &answers)
            .await;
        self.check_all_restored(&archived).await;
        for name in archived.keys() {
            self.check_records(name).await;
        }
        sleep(PUBLISHING).await;
        check_is_unchanged(&before, &mounts::copy(), "a drill");

        world.is_drill.set(false);
        self.replace_all_brokers().await;
        self.repeat_command(async || self.order_recovery("").await, &[])
            .await;
        self.check_all_restored(&archived).await;
    }

    /// Runs a command until it ends, with the step's interruption if it gets that far.
    pub(super) async fn interrupt(
        self: &Rc<Self>,
        step: &Step,
        command: impl AsyncFn() -> Result<(), String>,
    ) {
        let interruption = match step.text("by") {
            "kill" => Interruption::Kill,
            "kill-all" => Interruption::KillAll,
            _ => Interruption::LostResponse,
        };
        let due = interruption::plan(interruption, step.number("effect"));
        let swarm = self.clone();
        self.world.spawn(async move {
            let Ok(place) = due.await else {
                return;
            };
            tracing::debug!("a long command is interrupted");
            swarm.was_interrupted.set(true);
            let victims = match interruption {
                Interruption::Kill => vec![place],
                Interruption::KillAll => swarm.world.in_use(),
                Interruption::LostResponse => Vec::new(),
            };
            for victim in victims {
                swarm.world.kill(victim);
            }
        });
        // A cluster refuses for a moment after its founding, or after a deletion.
        for _ in 0..ATTEMPTS_MAX {
            let result = command().await;
            self.world.note(format!("operator: {step}: {result:?}"));
            if result.is_ok() || !interruption::is_pending() {
                break;
            }
            sleep(PAUSE).await;
        }
        interruption::cancel();
    }

    /// Repeats a command until it succeeds, or fails with one of `answers`. Returns whether it has succeeded.
    pub(super) async fn repeat_command(
        &self,
        command: impl AsyncFn() -> Result<(), String>,
        answers: &[&str],
    ) -> bool {
        let deadline = Instant::now() + PATIENCE;
        loop {
            sleep(PAUSE).await;
            let Err(reason) = command().await else {
                return true;
            };
            if answers.iter().any(|answer| reason.contains(answer)) {
                return false;
            }
            assert!(
                Instant::now() < deadline,
                "an interrupted command cannot be repeated: {reason}"
            );
        }
    }

    pub(super) async fn order_recovery(&self, query: &str) -> Result<(), String> {
        let world = &self.world;
        let line = format!("POST /recovery{query}");
        let report = world.run_job::<Value>(world.any_broker(), &line, &Value::Null);
        report.await.map(drop)
    }

    /// Starts a new cluster with empty disks.
    async fn replace_all_brokers(&self) {
        let world = &self.world;
        for place in world.in_use() {
            world.stop(place, Crash::Kill);
            let disk = &world.hosts[place].disk;
            for directory in LOG_DIRS.map(Path::new) {
                if disk.list(directory).is_ok() {
                    disk.remove_dir_all(directory).expect("the disk works");
                }
            }
        }
        world.oracle.take();
        world.operator.forget_metadata();
        for place in world.in_use() {
            world.start(place);
        }
        let is_founded = world.wait_for(PATIENCE, |world| {
            world.operator.image().broker_count() == self.plan.brokers
        });
        assert!(is_founded.await, "new brokers found no cluster");
    }

    async fn check_all_restored(&self, topics: &BTreeMap<&str, TopicId>) {
        for (name, id) in topics {
            self.check_restored(name, *id).await;
        }
    }

    /// Checks that a topic is back, and takes records after its old ones.
    async fn check_restored(&self, name: &str, id: TopicId) {
        let world = &self.world;
        world.await_health(PATIENCE).await;
        assert_eq!(
            self.archived_topic(name),
            Some(id),
            "a topic is not restored: {name}"
        );
        self.write_last_records(name).await;
        tracing::debug!("a topic is restored from the archive");
    }

    /// Writes a record to each partition, and checks that it gets a new offset.
    pub(super) async fn write_last_records(&self, name: &str) {
        let world = &self.world;
        let mut client = Client::new(world, "last writer");
        for leader in locate(&mut client, name).await {
            let mut batch = BatchBuilder::new();
            // No other record has this key, so compaction removes nothing that the model knows.
            batch.append(world.wall(), Some(&[u8::MAX]), Some(&[0; 8]), &[]);
            let batch = batch.build().to_bytes();
            let offset = produce(&mut client, name, leader, batch, WRITE_TIMEOUT).await;
            let old_end = world.model.borrow().end_of(leader.group);
            assert!(
                offset.is_none_or(|offset| offset >= old_end),
                "a restored topic uses an offset again: {name} at {offset:?}, before {old_end}"
            );
        }
    }

    pub(super) fn archived_topics(&self) -> BTreeMap<&'static str, TopicId> {
        let with_id = |name| Some((name, self.archived_topic(name)?));
        NAMES.into_iter().filter_map(with_id).collect()
    }

    fn archived_topic(&self, name: &str) -> Option<TopicId> {
        let is_archived = self.config_of(name)?.remote.is_enabled;
        let id = self.world.operator.image().topic(name)?.id;
        is_archived.then_some(id)
    }

    fn config_of(&self, name: &str) -> Option<TopicConfig> {
        let mut replicas = self.world.replicas();
        let (_, replica) = replicas.find(|(_, replica)| replica.id().topic.as_str() == name)?;
        Some(TopicConfig::clone(&replica.config()))
    }
}
