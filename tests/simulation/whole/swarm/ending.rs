//! The end of a plan: all work has to finish, first beside a broker that stays broken, and then with all brokers.

use std::rc::Rc;
use std::time::Duration;

use klamm_metadata::Duty;
use tokio::time::{Instant, sleep};

use super::super::clients::Client;
use super::super::mounts;
use super::super::relay_store::{self, Condition};
use super::super::rules::{broker_id, place_of};
use super::super::settle::RunResult;
use super::super::standing::METADATA;
use super::super::world::World;
use super::plan::Feature;
use super::workload::{locate, scan};
use super::{NAMES, Swarm};

/// The limit for each kind of work. A disk that has refused a write counts as nearly full for a minute.
pub(super) const PATIENCE: Duration = Duration::from_secs(120);
pub(super) const PAUSE: Duration = Duration::from_millis(500);
/// The connections of an idle broker with each other one: in each direction for replicas, forwarded requests and bulk data.
const SOCKETS_PER_PEER_MAX: usize = 6;
/// The periodic tasks of an idle broker, and those of its connections with each other broker.
const TASKS_MAX: usize = 58;
const TASKS_PER_PEER_MAX: usize = 2;
/// The ports for devices have two tasks for their producer, and one that answers other brokers.
const TASKS_OF_DEVICES: usize = 3;
/// Each topic with an Iceberg table has a task that forwards its commits.
const TASKS_OF_TABLES_MAX: usize = NAMES.len() + super::standby::TOPICS.len();
/// The leader of such a topic's partition has timers for its rounds in the next two seconds.
const TASKS_PER_ICEBERG_LEADER_MAX: usize = 2;

impl Swarm {
    pub(super) async fn finish(self: &Rc<Self>) -> RunResult {
        relay_store::set_condition(Condition::Good);
        mounts::set_condition(Condition::Good);
        self.end_faults().await;
        if let Some(standby) = &self.standby {
            standby.finish(&self.plan).await;
        }
        let mut result = self.check_end().await;
        self.run_long_commands().await;
        result.was_interrupted = self.was_interrupted.get();
        result
    }

    /// Waits until the clients, commands, repairs and drains have ended.
    pub(super) async fn end_faults(&self) {
        let world = &self.world;
        if let Some(broken) = self.troubles.broken.get() {
            self.finish_without(broken).await;
            self.repair(broken);
        }
        world.heal().await;
        self.await_work().await;
        self.probes.are_stopped.set(true);
        self.await_repairs().await;
        world.finalize().await;
        self.finish_drains().await;
    }

    /// Checks the records, the replicas, and that nothing is left.
    pub(super) async fn check_end(self: &Rc<Self>) -> RunResult {
        let world = &self.world;
        self.finish_replays().await;
        for name in NAMES {
            self.check_records(name).await;
        }
        if self.plan.has(Feature::Archive) {
            self.check_archive().await;
        }
        if self.plan.has(Feature::Registry) {
            self.check_schemas().await;
        }
        // The log of a flood takes longer to copy than other scenarios allow.
        world
            .wait_for(PATIENCE, World::have_replicas_caught_up)
            .await;
        let result = world.clone().settle().await;
        world.await_health(PATIENCE).await;
        self.check_nothing_is_left().await;
        result
    }

    async fn finish_without(&self, broken: usize) {
        let world = &self.world;
        world.is_healed.set(true);
        for place in world.in_use().into_iter().filter(|place| *place != broken) {
            world.heal_host(place);
        }
        self.await_work().await;
        tracing::debug!("work has ended beside a broken broker");
    }

    /// Waits until the probes succeed, the commands have their responses, and the clients have finished.
    async fn await_work(&self) {
        let world = &self.world;
        let healed = Instant::now();
        let is_served = world
            .wait_for(PATIENCE, |_| self.probes.stall_since() >= healed)
            .await;
        assert!(is_served, "writes stall after the faults");
        let have_ended = world
            .wait_for(PATIENCE, |_| self.running_steps.get() == 0)
            .await;
        assert!(have_ended, "a command does not end");
        world.await_clients().await;
    }

    /// Checks that drains end if enough brokers are left, and then gives all brokers their full duty.
    async fn finish_drains(&self) {
        let world = &self.world;
        let is_drained = |world: &World| {
            let image = world.operator.image();
            let takers = image
                .brokers()
                .filter(|broker| image.duty(broker.id) == Duty::Full);
            let mut partitions = image.topics().flat_map(|topic| &topic.partitions);
            takers.count() < 3
                || partitions
                    .all(|partition| partition.broker_ids().all(|id| !image.duty(id).drains()))
        };
        assert!(
            world.wait_for(PATIENCE, is_drained).await,
            "a drain does not end"
        );
        let deadline = Instant::now() + PATIENCE;
        let has_duty = |place: &usize| world.operator.image().duty(broker_id(*place)) != Duty::Full;
        while let Some(place) = world.in_use().into_iter().find(has_duty) {
            assert!(
                Instant::now() < deadline,
                "a duty cannot be ended: at {}",
                place + 1
            );
            self.give_duty(place, Duty::Full.name()).await;
            sleep(PAUSE).await;
        }
    }

    /// Reads each partition of a topic once more, to its end.
    pub(super) async fn check_records(&self, name: &str) {
        let world = &self.world;
        let Some(topic) = world.operator.image().topic(name).cloned() else {
            return;
        };
        let mut client = Client::new(world, "last scanner");
        let deadline = Instant::now() + PATIENCE;
        for index in topic.partition_indexes() {
            // Compaction during a scan can look like a revived record, so only a lasting problem counts.
            while let Err(problem) = self.check_partition(&mut client, name, index.0).await {
                // A request with an unknown result may delete the topic even now.
                if world.operator.image().topic_by_id(topic.id).is_none() {
                    return;
                }
                assert!(Instant::now() < deadline, "{problem}: {name}-{}", index.0);
                sleep(4 * PAUSE).await;
            }
        }
    }

    async fn check_partition(
        &self,
        client: &mut Client,
        name: &str,
        index: i32,
    ) -> Result<(), &'static str> {
        let mut leaders = locate(client, name).await.into_iter();
        let leader = leaders.find(|leader| leader.group.partition.0 == index);
        let leader = leader.ok_or("a partition has no leader")?;
        let read = scan(client, name, leader)
            .await
            .ok_or("a partition cannot be read")?;
        let model = self.world.model.borrow();
        if read.end < model.end_of(leader.group) {
            return Err("the last records are missing");
        }
        match model.find_revived(leader.group, &read.records) {
            Some(_) => Err("a record outlives its tombstone"),
            None => Ok(()),
        }
    }

    /// Checks that the brokers keep nothing of the clients, commands and topics that are gone.
    async fn check_nothing_is_left(&self) {
        let world = &self.world;
        world
            .wait_for(PATIENCE, |_| self.find_leftover().is_none())
            .await;
        if let Some(leftover) = self.find_leftover() {
            panic!("{leftover}");
        }
    }

    fn find_leftover(&self) -> Option<String> {
        let world = &self.world;
        let image = world.operator.image();
        for (place, replica) in world
            .replicas()
            .filter(|(_, replica)| replica.group() != METADATA)
        {
            let topic = image.topic_by_id(replica.group().topic_id);
            let partition = topic.and_then(|topic| topic.partition(replica.group().partition));
            if partition
                .is_none_or(|partition| partition.broker_ids().all(|id| place_of(id) != place))
            {
                return Some(format!(
                    "a replica is left: {} at {}",
                    replica.id(),
                    place + 1
                ));
            }
        }
        world.in_use().into_iter().find_map(|place| {
            let sockets = world.open_sockets(place);
            let peers = self.plan.brokers - 1;
            if sockets.len() > SOCKETS_PER_PEER_MAX * peers {
                return Some(format!(
                    "connections are left: {sockets:?} at {}",
                    place + 1
                ));
            }
            let tasks = world.hosts[place].tasks();
            let of_tables = TASKS_OF_TABLES_MAX * usize::from(self.plan.has(Feature::Archive));
            let iceberg_leaders = world.replicas().filter(|(holder, replica)| {
                *holder == place
                    && replica.config().table.is_iceberg
                    && replica.driver().is_leader()
            });
            let of_rounds = TASKS_PER_ICEBERG_LEADER_MAX * iceberg_leaders.count();
            let of_devices = TASKS_OF_DEVICES * usize::from(self.plan.has(Feature::Devices));
            (tasks > TASKS_MAX + TASKS_PER_PEER_MAX * peers + of_tables + of_rounds + of_devices)
                .then(|| format!("tasks are left: {tasks} at {}", place + 1))
        })
    }
}
