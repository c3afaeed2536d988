//! The faults of a plan. All end with the plan at the latest, except for one broker that may stay broken.

use std::rc::Rc;
use std::time::Duration;

use klamm_data_plane::partition::Partition;
use klamm_storage::Crash;
use tokio::time::{Instant, sleep_until};

use super::super::host::Host;
use super::super::links::TimedFault;
use super::super::mounts;
use super::super::relay_store::{self, Condition};
use super::super::rules::broker_id;
use super::super::standing::METADATA;
use super::Swarm;
use super::plan::Step;

const HOUR_MS: i64 = 3_600_000;
/// Longer than any simulation.
const FOREVER: Duration = Duration::from_secs(3_600);
/// Number of disk operations within which a broker crashes.
const OPERATIONS: u64 = 40;

impl Swarm {
    pub(super) fn until(&self, step: &Step) -> Instant {
        self.end().min(Instant::now() + step.time("for"))
    }

    /// Notes a lasting fault of the step's broker, and returns the broker's place.
    fn impair(&self, step: &Step) -> usize {
        let place = step.place("broker");
        let until = step
            .optional("for")
            .map_or_else(Instant::now, |_| self.until(step));
        self.world.count(step.action.name);
        self.troubles.impaired[place].extend(until);
        place
    }

    /// Like [`impair`](Self::impair), for a fault that health has to report.
    fn impair_visibly(&self, step: &Step) -> usize {
        self.troubles.expect_report(self.until(step));
        self.impair(step)
    }

    fn others(&self, place: usize) -> impl Iterator<Item = usize> {
        (0..self.plan.brokers).filter(move |other| *other != place)
    }

    // ---- Processes ----

    pub(super) async fn kill(&self, step: &Step) {
        let place = self.impair_visibly(step);
        self.keep_down(place, self.until(step));
        sleep_until(self.until(step)).await;
        self.world.start(place);
    }

    fn keep_down(&self, place: usize, until: Instant) {
        self.world.hosts[place]
            .down_until
            .update(|earlier| earlier.max(until));
        self.world.stop(place, Crash::Kill);
    }

    pub(super) async fn halt(&self, step: &Step) {
        // Not reportable: another fault may restart the process, which ends this one.
        self.troubles.may_hide_others(self.until(step));
        let host = &self.world.hosts[self.impair(step)];
        host.halted_until
            .update(|earlier| earlier.max(self.until(step)));
    }

    pub(super) async fn lose_power(&self, step: &Step) {
        self.world.lose_power(self.impair(step));
    }

    /// All brokers lose power if every acknowledged record is synced. Otherwise they are killed.
    pub(super) async fn blackout(&self, step: &Step) {
        let world = &self.world;
        let crash = if world.rules.strict {
            Crash::PowerLoss
        } else {
            Crash::Kill
        };
        world.count(step.action.name);
        self.troubles.stuck.extend(Instant::now());
        for place in world.in_use() {
            world.end(place, crash);
        }
    }

    pub(super) async fn crash_in_write(&self, step: &Step) {
        self.world.crash_within(self.impair(step), OPERATIONS);
    }

    pub(super) async fn hand_over(&self, step: &Step) {
        self.world.hand_over(self.impair(step));
    }

    /// Brokers that hold nothing any more fall silent. The others have no excuse for noticing that.
    pub(super) async fn switch_off_drained(&self, step: &Step) {
        let world = &self.world;
        let image = world.operator.image();
        let is_drained = |place: &usize| {
            let id = broker_id(*place);
            let mut partitions = image.topics().flat_map(|topic| &topic.partitions);
            let votes = |(_, replica): (usize, Rc<Partition>)| {
                replica.group() == METADATA
                    && replica
                        .driver()
                        .members()
                        .all_voters()
                        .any(|voter| replica.broker_of(voter) == Some(id))
            };
            image.duty(id).drains()
                && partitions.all(|partition| partition.replica_on(id).is_none())
                && !world.replicas().any(votes)
        };
        let drained = Vec::from_iter(world.in_use().into_iter().filter(is_drained));
        // Together they are one fault, like a broker that the others can do without.
        if let Some(first) = drained.first() {
            self.troubles.impaired[*first].extend(self.until(step));
            tracing::debug!("the drained brokers are switched off");
        }
        for place in drained {
            self.isolate_until(place, self.until(step));
        }
    }

    // ---- The network ----

    pub(super) async fn reset(&self, step: &Step) {
        self.troubles.stuck.extend(Instant::now());
        self.world.reset(self.impair(step));
    }

    pub(super) async fn isolate(&self, step: &Step) {
        self.isolate_until(self.impair_visibly(step), self.until(step));
    }

    fn isolate_until(&self, place: usize, until: Instant) {
        for other in self.others(place) {
            self.cut_until(place, other, until);
            self.cut_until(other, place, until);
        }
    }

    pub(super) async fn cut(&self, step: &Step) {
        let until = self.until(step);
        self.cut_until(self.impair_visibly(step), step.place("to"), until);
    }

    fn cut_until(&self, from: usize, to: usize, until: Instant) {
        let mut link = self.world.network.links.get_mut(from, to);
        let until = link.cut.map_or(until, |cut| cut.until.max(until));
        link.cut = Some(TimedFault { value: (), until });
    }

    /// A firewall between two brokers refuses their connections. There is only one at a time: a broker that all others
    /// refuse takes them for down.
    pub(super) async fn reject(&self, step: &Step) {
        if self.troubles.rejected.exceeds(Instant::now()) {
            return;
        }
        self.troubles.rejected.extend(self.until(step));
        let one = self.impair_visibly(step);
        let other = step.place("to");
        for (from, to) in [(one, other), (other, one)] {
            self.world.network.links.get_mut(from, to).rejection = self.lasting(step, ());
        }
        self.world.reset_connections_between(one, other);
    }

    /// Delays everything that one broker sends to the others.
    pub(super) async fn slow_link(&self, step: &Step) {
        let place = self.impair(step);
        let delay = self.lasting(step, step.time("delay"));
        for other in self.others(place) {
            self.world.network.links.get_mut(place, other).delay = delay;
        }
    }

    /// Limits what one broker can send to each other. Such a broker may keep leading, so only health has to react.
    pub(super) async fn narrow_link(&self, step: &Step) {
        self.troubles.stuck.extend(self.until(step));
        self.narrow(self.impair(step), step);
    }

    /// Limits all links, to a rate that only a flood exceeds.
    pub(super) async fn narrow_links(&self, step: &Step) {
        self.world.count(step.action.name);
        self.troubles.narrowed.extend(self.until(step));
        (0..self.plan.brokers).for_each(|place| self.narrow(place, step));
    }

    fn narrow(&self, place: usize, step: &Step) {
        let rate = self.lasting(step, step.number("rate"));
        for other in self.others(place) {
            self.world
                .network
                .links
                .get_mut(place, other)
                .bytes_per_second = rate;
        }
    }

    fn lasting<T>(&self, step: &Step, value: T) -> Option<TimedFault<T>> {
        let until = self.until(step);
        Some(TimedFault { value, until })
    }

    pub(super) async fn disturb_relay_store(&self, step: &Step) {
        relay_store::set_condition(store_condition(step));
    }

    pub(super) async fn disturb_archive_store(&self, step: &Step) {
        mounts::set_condition(store_condition(step));
    }

    // ---- Disks ----

    pub(super) async fn hang_disk(&self, step: &Step) {
        self.hang_until(self.impair_visibly(step), self.until(step));
    }

    pub(super) async fn hang_disks(&self, step: &Step) {
        let until = self.until(step);
        self.world.count(step.action.name);
        self.troubles.stuck.extend(until);
        self.troubles.expect_report(until);
        (0..self.plan.brokers).for_each(|place| self.hang_until(place, until));
    }

    fn hang_until(&self, place: usize, until: Instant) {
        let host = &self.world.hosts[place];
        host.disk_stalls_until.update(|earlier| earlier.max(until));
    }

    pub(super) async fn slow_disk(&self, step: &Step) {
        self.slow_down(self.impair(step), step);
    }

    pub(super) async fn slow_disks(&self, step: &Step) {
        self.world.count(step.action.name);
        (0..self.plan.brokers).for_each(|place| self.slow_down(place, step));
    }

    fn slow_down(&self, place: usize, step: &Step) {
        let sync = step.time("fsync");
        self.troubles.slowed.extend(self.until(step) + sync);
        self.troubles
            .slowest_sync
            .update(|earlier| earlier.max(sync));
        self.world.hosts[place]
            .slow_sync
            .set(self.lasting(step, sync));
    }

    pub(super) async fn fill_disk(&self, step: &Step) {
        let place = self.impair(step);
        self.world.fill_disk(place);
        sleep_until(self.until(step)).await;
        self.world.hosts[place].disk.set_capacity(None);
    }

    pub(super) async fn fail_write(&self, step: &Step) {
        self.world.fail_sync(self.impair(step));
    }

    // ---- Regions ----

    /// Cuts one broker off from the other region, or all of them.
    pub(super) async fn cut_regions(&self, step: &Step) {
        let swarm = self.in_region(step.region());
        let places = match step.text("broker") {
            "all" => swarm.world.in_use(),
            _ => vec![step.place("broker")],
        };
        for place in places {
            let until = &swarm.world.hosts[place].cut_from_other_region_until;
            until.update(|earlier| earlier.max(self.until(step)));
        }
    }

    /// Kills all brokers of a region. They return with their disks.
    pub(super) async fn lose_region(&self, step: &Step) {
        let swarm = self.in_region(step.region());
        let until = self.until(step);
        swarm.troubles.fault_count.update(|count| count + 1);
        swarm.troubles.stuck.extend(until);
        swarm.troubles.may_hide_others(until);
        for place in swarm.world.in_use() {
            swarm.keep_down(place, until);
        }
        sleep_until(until).await;
        for place in swarm.world.in_use() {
            swarm.world.start(place);
        }
    }

    // ---- Time ----

    /// Only one clock is wrong at a time, because brokers trust the majority.
    pub(super) async fn wrong_clock(&self, step: &Step) {
        let hosts = &self.world.hosts;
        if hosts.iter().all(|host| host.wall_error_ms.get() == 0) {
            let host = &hosts[self.impair_visibly(step)];
            host.wall_error_ms
                .set(step.number::<i64>("hours") * HOUR_MS);
            self.world.model.borrow_mut().has_had_wrong_clock = true;
            sleep_until(self.until(step)).await;
            host.wall_error_ms.set(0);
        }
    }

    /// Makes the cluster old: all brokers are down for some days.
    pub(super) async fn let_days_pass(self: &Rc<Self>, step: &Step) {
        let world = &self.world;
        self.troubles.stuck.extend(Instant::now());
        for place in world.in_use() {
            world.stop(place, Crash::Kill);
        }
        let skipped_ms = step.number::<i64>("days") * 24 * HOUR_MS;
        world.epoch.update(|epoch| epoch.plus_millis(skipped_ms));
        for place in world.in_use() {
            world.start(place);
        }
    }

    // ---- A minority that stays broken ----

    /// Breaks a broker until the others have shown that they finish their work without it.
    pub(super) async fn break_for_good(&self, step: &Step) {
        let hosts = &self.world.hosts;
        // A broker that has lost records needs both other replicas to catch up.
        if hosts.iter().any(Host::needs_others) || self.troubles.broken.get().is_some() {
            return;
        }
        let place = self.impair(step);
        let until = Instant::now() + FOREVER;
        self.troubles.broken.set(Some(place));
        self.world.has_broken_broker.set(true);
        match step.text("how") {
            "down" => self.keep_down(place, until),
            "isolated" => self.isolate_until(place, until),
            _ => self.hang_until(place, until),
        }
    }

    /// Replaces the broken parts of a machine, and restarts its broker.
    pub(super) fn repair(&self, place: usize) {
        let host = &self.world.hosts[place];
        self.troubles.broken.set(None);
        self.world.network.links.heal();
        host.down_until.set(Instant::now());
        host.disk_stalls_until.set(Instant::now());
        self.world.restart(place);
    }
}

fn store_condition(step: &Step) -> Condition {
    match step.text("is") {
        "good" => Condition::Good,
        "flaky" => Condition::Flaky { one_in: 60 },
        "very-flaky" => Condition::Flaky { one_in: 15 },
        _ => Condition::Down,
    }
}
