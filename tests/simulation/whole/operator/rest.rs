//! The end of a simulation with an operator. After the faults have ended:
//!
//! 1. No group stays in a joint configuration.
//! 2. Without any command, all work gets done that can be. For the rest, the controller gives a reason,
//!    and that reason is true.
//! 3. The operator does what the reasons advise: adds brokers, and removes those that are lost. Then
//!    nothing is left, and the cluster calls itself healthy.

use std::rc::Rc;
use std::time::Duration;

use klamm_broker::server::SimulatedBroker;
use klamm_data_plane::partition::holders::metadata_replica;
use klamm_metadata::{BalanceMode, Duty, PartitionImage};
use klamm_model::{BrokerId, TopicPartition};
use klamm_operations::{Query, Snapshot};
use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::super::host::Service;
use super::super::plans::target;
use super::super::rules::{BALANCE_AFTER_MS, broker_id, place_of};
use super::super::settle::{Check, ensure};
use super::super::standing::{METADATA, leads};
use super::super::world::World;
use super::remove;

/// Time between two checks.
const STEP: Duration = Duration::from_secs(1);
/// Time until no group is in a joint configuration.
const JOINT: Duration = Duration::from_secs(60);
/// Time until all moves are done. One may wait for a disk, and then for a minute until its receiver is
/// given up.
const MOVES: Duration = Duration::from_secs(140);
/// How long nothing has to happen. By then, an idle planner would have begun to balance.
const QUIET: Duration = Duration::from_millis(BALANCE_AFTER_MS + 6_000);

impl World {
    pub(in super::super) async fn settle_operations(self: &Rc<Self>) {
        self.wait_until(JOINT, Duration::ZERO, |_| self.check_no_joint())
            .await;
        self.wait_until(MOVES, QUIET, |view| self.check_explained(view))
            .await;
        self.note("the operator follows the advice");
        let is_finished = |view: &Snapshot| {
            self.follow_advice();
            self.check_explained(view)?;
            self.check_finished(view)
        };
        self.wait_until(MOVES, QUIET, is_finished).await;
    }

    /// Waits until a check of the controller's view has passed for `lasting` without a break.
    async fn wait_until(
        &self,
        limit: Duration,
        lasting: Duration,
        check: impl Fn(&Snapshot) -> Check,
    ) {
        let deadline = Instant::now() + limit;
        let mut failed_at = Instant::now();
        loop {
            match self.view().await.and_then(|view| check(&view)) {
                Ok(()) if failed_at.elapsed() >= lasting => return,
                Ok(()) => {}
                Err(problem) if Instant::now() >= deadline => panic!("{problem}"),
                Err(_) => failed_at = Instant::now(),
            }
            sleep(STEP).await;
        }
    }

    fn follow_advice(self: &Rc<Self>) {
        // If most of the wrong clocks happen to agree, the other brokers withdraw.
        self.set_clocks_right();
        let in_use = self.in_use().into_iter();
        if in_use.filter(|broker| !self.duty(*broker).drains()).count() < 3 {
            self.add_broker();
        }
        for broker in self
            .operator
            .image()
            .brokers()
            .map(|broker| place_of(broker.id))
        {
            if !self.is_in_use(broker) {
                self.submit(remove(broker, true));
                // While a reassignment waits for the broker, the rejection advises a drain.
                if self.reassigns() {
                    self.set_duty(broker, Duty::Leaves);
                }
            } else if matches!(self.duty(broker), Duty::NothingNew | Duty::Follows) {
                self.set_duty(broker, Duty::Full);
            }
        }
    }

    async fn view(&self) -> Result<Snapshot, String> {
        let (place, _) = self.controller().ok_or("there is no controller")?;
        let view = self.at_broker(place, async |broker: SimulatedBroker| {
            broker.snapshot().await
        });
        Ok(view.await.ok_or("the controller has ended")?)
    }

    fn check_no_joint(&self) -> Check {
        // A replica that was removed from its group may never learn how the change has ended.
        let mut led = self.replicas().filter(|(_, replica)| leads(replica));
        match led.find(|(_, replica)| replica.driver().members().is_joint()) {
            Some((_, one)) => Err(format!("{} stays in a joint configuration", one.id())),
            None => ensure(self.is_led(), || "not every group has a leader".to_owned()),
        }
    }

    // ---- Without commands ----

    /// Checks that everything is done, or waits for a true reason.
    fn check_explained(&self, view: &Snapshot) -> Check {
        self.check_no_joint()?;
        let moves = Query::Reassignments.answer(view).body;
        for (name, partition) in
            partitions(view).filter(|(_, partition)| partition.is_reassigning())
        {
            self.check_reason(&moves, &name, partition)?;
        }
        for broker in (0..self.hosts.len()).filter(|broker| self.has_to_be_empty(view, *broker)) {
            let id = broker_id(broker);
            let state = Query::Broker(id).answer(view).body;
            for (name, partition) in
                partitions(view).filter(|(_, partition)| partition.replica_on(id).is_some())
            {
                self.check_reason(&state, &name, partition)?;
            }
            self.check_departure(view, broker)?;
        }
        Ok(())
    }

    fn has_to_be_empty(&self, view: &Snapshot, broker: usize) -> bool {
        let is_lost = matches!(self.hosts[broker].service.get(), Service::Gone(_));
        let is_repaired = view.rules.mode != BalanceMode::Off && !self.looks_like_outage(view);
        view.image.is_removed(broker_id(broker))
            || self.duty(broker).drains()
            || is_lost && is_repaired
    }

    /// Whether more than a third of the brokers that stay are gone, or a whole rack of several.
    fn looks_like_outage(&self, view: &Snapshot) -> bool {
        let staying = self.staying(view);
        let is_gone = |broker: &&usize| !self.is_in_use(**broker);
        let has_lost_rack = |broker: &usize| {
            let is_mate = |other: &&usize| self.rules.rack(**other) == self.rules.rack(*broker);
            let mut rack = staying.iter().filter(is_mate);
            rack.clone().count() > 1 && rack.all(|mate| is_gone(&mate))
        };
        3 * staying.iter().filter(is_gone).count() > staying.len()
            || staying.iter().any(has_lost_rack)
    }

    /// The registered brokers that are not draining.
    fn staying(&self, view: &Snapshot) -> Vec<usize> {
        let registered = view.image.brokers().map(|broker| place_of(broker.id));
        registered
            .filter(|broker| !self.duty(*broker).drains())
            .collect()
    }

    /// Checks the reason that an answer gives for a partition's waiting.
    fn check_reason(&self, answer: &Value, name: &str, partition: &PartitionImage) -> Check {
        let mut waiting = answer["waiting"].as_array().into_iter().flatten();
        let found = waiting.find(|entry| entry["partition"] == name);
        let Some(reason) = found.and_then(|entry| entry["reason"].as_str()) else {
            return Err(format!(
                "{name} waits without a reason: {partition:?}, {answer}"
            ));
        };
        let numbers = reason.split(|c: char| !c.is_ascii_digit());
        let named: Vec<_> = numbers
            .filter_map(|number| number.parse().ok())
            .map(BrokerId)
            .collect();
        let are_gone = !named.is_empty() && named.iter().all(|id| !self.is_in_use(place_of(*id)));
        let target = target(partition);
        let is_true = if reason.starts_with("no other broker can take") {
            let mut in_use = self.in_use().into_iter();
            !in_use.any(|broker| {
                self.duty(broker) == Duty::Full && !target.contains(&broker_id(broker))
            })
        } else if reason.ends_with("not ready") {
            are_gone && named.iter().all(|id| !target.contains(id))
        } else {
            reason.ends_with("away") && are_gone && named.iter().all(|id| target.contains(id))
        };
        ensure(is_true, || {
            format!("{name} waits for a false reason: {reason}; {partition:?}")
        })
    }

    /// Checks the vote and the registration of a broker that has to be empty.
    fn check_departure(&self, view: &Snapshot, broker: usize) -> Check {
        let id = broker_id(broker);
        let votes = view.voters.contains(&id);
        if view.image.is_removed(id) {
            let (_, controller) = self.controller().ok_or("there is no controller")?;
            let driver = controller.shard().metadata().driver();
            let is_there =
                driver.members().contains(metadata_replica(id)) || self.is_in_use(broker);
            return ensure(!is_there, || {
                format!("broker {} is removed, but still there", id.0)
            });
        }
        let staying = self.staying(view);
        let heirs = staying
            .iter()
            .filter(|other| self.is_in_use(**other))
            .count();
        // While the third is away, two voters would need each other. So the draining broker keeps its vote.
        let has_heirs = heirs >= staying.len().clamp(2, 3);
        ensure(!(votes && has_heirs && self.duty(broker).drains()), || {
            format!("broker {} drains, and keeps its vote", id.0)
        })?;
        let has_to_leave =
            self.duty(broker) == Duty::Leaves && !votes && !self.holds_replicas(broker);
        ensure(!has_to_leave, || {
            format!("broker {} is empty, and does not leave", id.0)
        })
    }

    // ---- After the advice ----

    fn check_finished(&self, view: &Snapshot) -> Check {
        let status = Query::Status.answer(view).body;
        let is_idle = status["moves"]["replicas_left"] == 0 && !view.image.is_balancing();
        ensure(status["well"] == true && is_idle, || {
            format!("the cluster is not at rest: {status}")
        })?;
        for broker in 0..self.hosts.len() {
            let id = broker_id(broker);
            let is_needless = !self.is_in_use(broker) || self.duty(broker).drains();
            let is_needed = self.holds_replicas(broker) || view.voters.contains(&id);
            ensure(!(is_needless && is_needed), || {
                format!("broker {} has a replica or a vote", id.0)
            })?;
            let is_registered = view.image.broker(id).is_some();
            ensure(is_registered == self.is_in_use(broker), || {
                format!("broker {} is registered: {is_registered}", id.0)
            })?;
        }
        let mut replicas = self
            .replicas()
            .filter(|(_, replica)| replica.group() != METADATA);
        replicas.try_for_each(|(place, partition)| {
            let driver = partition.driver();
            let members = driver.members();
            let is_listed = members
                .all()
                .all(|replica| partition.broker_of(replica).is_some());
            ensure(is_listed && !members.is_joint(), || {
                format!(
                    "{}: {} has the members {members}",
                    place + 1,
                    partition.id()
                )
            })
        })
    }
}

/// All partitions, with their names.
fn partitions(view: &Snapshot) -> impl Iterator<Item = (String, &PartitionImage)> {
    view.image.topics().flat_map(|topic| {
        let indexes = topic.partition_indexes();
        let names = indexes.map(|index| TopicPartition::new(topic.name.clone(), index).to_string());
        names.zip(&topic.partitions)
    })
}
