//! A simulation in which the brokers change: an operator adds, drains and removes them, and machines
//! are lost for good, while clients run and all other faults happen.
//!
//! The operator gives commands at random, also those that the controller has to reject. Only two
//! limits are kept here, because no product could make up for them:
//!
//! - Three machines are never given up, so that every drain can finish in the end.
//! - A machine is lost only while every group has a majority without it.
//!
//! [`transitions`] counts what happens, and [`rest`] checks the end.

mod rest;
pub(super) mod transitions;

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use kafka_protocol::messages::UnregisterBrokerRequest;
use klamm_broker::server::SimulatedBroker;
use klamm_coordinator::transactions::TRANSACTIONS_TOPIC;
use klamm_metadata::{Duty, MetadataImage};
use klamm_model::Offset;
use klamm_operations::Verdict;
use klamm_protocol::ErrorCode;
use klamm_simulation::{Random, Trace};
use klamm_storage::Crash;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use self::transitions::{Transition, Transitions};
use super::clients::{Client, error};
use super::faults::Pace;
use super::host::Service;
use super::rules::{Rules, broker_id, place_of};
use super::settle::RunResult;
use super::standing::METADATA;
use super::world::World;

/// How long there are faults and commands.
const TROUBLE: Duration = Duration::from_secs(25);
/// The longest time between two actions of the operator.
const PAUSE_MS: u64 = 1_500;
/// Number of machines that can join. As many are never given up.
const SPARES: usize = 3;
/// Time until all brokers miss a machine that is gone.
const MISSED: Duration = Duration::from_secs(2);
/// Time in which a request to remove a broker takes effect, if it ever does.
const REMOVAL: Duration = Duration::from_secs(15);

#[derive(Clone, Copy, Debug)]
enum Action {
    Add,
    Drain,
    Cordon,
    Undrain,
    Balance,
    Lose,
    Remove,
    Unregister,
}

/// The relative frequency of each action in most simulations.
const ALL_ACTIONS: &[(Action, u64)] = &[
    (Action::Add, 3),
    (Action::Drain, 6),
    (Action::Cordon, 1),
    (Action::Undrain, 2),
    (Action::Balance, 1),
    (Action::Lose, 4),
    (Action::Remove, 2),
    (Action::Unregister, 2),
];
/// Balancing gives way to drains and repairs, so some clusters only grow.
const GROWING: &[(Action, u64)] = &[
    (Action::Add, 2),
    (Action::Balance, 3),
    (Action::Cordon, 1),
    (Action::Undrain, 2),
];

/// What the operator knows and has done.
#[derive(Debug, Default)]
pub(super) struct Operator {
    /// The newest metadata of any broker, and the offset after their last record.
    image: RefCell<Arc<MetadataImage>>,
    applied: Cell<Option<Offset>>,
    /// The brokers that were ever drained, removed or lost, whether that succeeded or not.
    given_up: RefCell<BTreeSet<usize>>,
    /// The number of requests that may still remove a broker together with its replicas.
    removals: Cell<usize>,
    /// One in this many transitions is followed by a fault.
    fault_one_in: Cell<u64>,
    pub(super) transitions: RefCell<Transitions>,
}

impl Operator {
    pub(super) fn image(&self) -> Arc<MetadataImage> {
        self.image.borrow().clone()
    }

    /// Call when a new cluster takes the place of the old one.
    pub(super) fn forget_metadata(&self) {
        self.image.take();
        self.applied.set(None);
    }
}

pub(super) fn run(seed: u64, trace: &Trace) -> RunResult {
    let mut random = Random::new(seed);
    let mut rules = Rules::draw(None, &mut random).operated(SPARES, &mut random);
    if rules.rack(0).is_some() {
        rules = rules.relayed(&mut random);
    }
    let mut pace = Pace::draw(&mut random);
    // Moves change leaders all the time. If each new one is isolated, few moves finish.
    pace.targets_leaders &= random.one_in(3);
    // Many faults are aimed at the steps of operations instead.
    pace.faults_ms *= 2;
    let mut actions = ALL_ACTIONS;
    // Balancing waits while any broker is away.
    if random.one_in(5) {
        actions = GROWING;
        pace.targets_leaders = false;
        pace.faults_ms *= 4;
    }
    World::run((rules, pace, random), trace, async |world| {
        world.operator.fault_one_in.set(3 + world.below(12));
        world.begin();
        while world.elapsed() < TROUBLE {
            sleep(world.millis(0, PAUSE_MS)).await;
            // Topics cannot be created once too few brokers take replicas. This one is the last.
            if world.operator.image().topic(TRANSACTIONS_TOPIC).is_some() {
                let weights: Vec<_> = actions.iter().map(|(_, weight)| *weight).collect();
                let (action, _) = actions[world.random().weighted(&weights)];
                world.operate(action);
            }
        }
        world.settle().await
    })
}

impl World {
    // ---- Actions ----

    fn operate(self: &Rc<Self>, action: Action) {
        let place = self
            .any_registered(|_| true)
            .expect("a cluster has a broker");
        match action {
            Action::Add => self.add_broker(),
            Action::Drain => self.set_duty(place, self.any_of(&[Duty::Drains, Duty::Leaves])),
            Action::Cordon => self.set_duty(place, self.any_of(&[Duty::NothingNew, Duty::Follows])),
            Action::Undrain => {
                let has_duty = self.any_registered(|place| self.duty(place) != Duty::Full);
                self.set_duty(has_duty.unwrap_or(place), Duty::Full);
            }
            Action::Balance => {
                let command = if self.one_in(4) {
                    "stop_balancing"
                } else {
                    "balance"
                };
                self.submit(json!({ "command": command }));
            }
            Action::Lose => self.lose(place),
            Action::Remove => {
                let is_done_with = |place| !self.is_in_use(place) || !self.holds_replicas(place);
                let place = self.any_registered(is_done_with).unwrap_or(place);
                let command = remove(place, !self.hosts[place].runs());
                self.try_removal(place, async |world| world.command(command).await);
            }
            Action::Unregister => self.try_removal(place, async move |world| {
                // While another broker is down, partitions may need this one.
                let other = world.any_registered(|other| other != place);
                if let Some(other) = other.filter(|_| world.one_in(2)) {
                    world.kill(other);
                    sleep(world.millis(0, 1_000)).await;
                }
                world.unregister(place).await
            }),
        }
    }

    fn any_registered(&self, is_wanted: impl Fn(usize) -> bool) -> Option<usize> {
        let image = self.operator.image();
        let all = image.brokers().map(|broker| place_of(broker.id));
        let wanted: Vec<_> = all.filter(|place| is_wanted(*place)).collect();
        (!wanted.is_empty()).then(|| self.any_of(&wanted))
    }

    fn add_broker(self: &Rc<Self>) {
        let mut all = self.hosts.iter();
        if let Some(spare) = all.position(|host| host.service.get() == Service::Spare) {
            self.hosts[spare].service.set(Service::InUse);
            self.start(spare);
        }
    }

    fn set_duty(self: &Rc<Self>, place: usize, duty: Duty) {
        if !duty.drains() || self.give_up(place) {
            self.submit(json!({
                "command": "duty",
                "broker": broker_id(place).0,
                "duty": duty.name(),
                "fewer_racks": !self.one_in(3),
            }));
        }
    }

    /// Makes a request that may remove a broker, and that returns whether its result is known. The
    /// controller can only guard against losses that it has had time to notice.
    fn try_removal(
        self: &Rc<Self>,
        place: usize,
        request: impl AsyncFnOnce(Rc<Self>) -> bool + 'static,
    ) {
        let is_unnoticed = |service| matches!(service, Service::Gone(at) if at.elapsed() < MISSED);
        let mut hosts = self.hosts.iter();
        if hosts.any(|host| host.is_lossy.get() || is_unnoticed(host.service.get()))
            || !self.give_up(place)
        {
            return;
        }
        let world = self.clone();
        self.operator.removals.update(|count| count + 1);
        self.spawn(async move {
            if !request(world.clone()).await {
                sleep(REMOVAL).await;
            }
            world.operator.removals.update(|count| count - 1);
        });
    }

    /// Notes that a broker may go; `false` if too few would be left.
    fn give_up(&self, place: usize) -> bool {
        let mut given_up = self.operator.given_up.borrow_mut();
        if given_up.len() + SPARES < self.hosts.len() {
            given_up.insert(place);
        }
        given_up.contains(&place)
    }

    /// Gives a command without waiting for its response.
    fn submit(self: &Rc<Self>, command: Value) {
        let world = self.clone();
        self.spawn(async move {
            world.command(command).await;
        });
    }

    /// Gives a command to any broker. Returns whether its result is known.
    async fn command(self: Rc<Self>, command: Value) -> bool {
        let place = self.any_broker();
        let text = command.to_string();
        // A suspended broker would carry it out much later.
        if self.hosts[place].is_halted() {
            return true;
        }
        self.note(format!("operator: asks {}: {text}", place + 1));
        let operate = async |broker: SimulatedBroker| broker.operate(command).await;
        let Some(response) = self.at_broker(place, operate).await else {
            return false;
        };
        self.note(format!(
            "operator: {text}: {:?} {}",
            response.verdict, response.body["reasons"]
        ));
        assert_ne!(response.verdict, Verdict::Malformed, "{}", response.body);
        if response.verdict == Verdict::Rejected {
            self.passed(Transition::Rejected, place);
        }
        response.verdict != Verdict::Unknown
    }

    /// Sends Kafka's UnregisterBroker, which also removes brokers that run and hold replicas. Returns
    /// whether its result is known.
    async fn unregister(self: Rc<Self>, place: usize) -> bool {
        let request = UnregisterBrokerRequest::default().with_broker_id(broker_id(place).0.into());
        let mut client = Client::new(&self, "operator");
        let asked = self.any_broker();
        self.note(format!("operator: unregisters {}", place + 1));
        let response = client.call(asked, 0, &request).await;
        let error = response.map_or(ErrorCode::RequestTimedOut, |response| {
            error(response.error_code)
        });
        self.note(format!(
            "operator: unregistering {}: {}",
            place + 1,
            error.name()
        ));
        let is_needed = error == ErrorCode::EligibleLeadersNotAvailable;
        if is_needed {
            self.passed(Transition::RemovalRefused, asked);
        }
        is_needed || !error.is_retriable()
    }

    // ---- Machines that are gone ----

    /// Destroys a machine, if every group has a majority without it.
    fn lose(self: &Rc<Self>, place: usize) {
        let keeps_metadata = self.controller().is_some_and(|(_, controller)| {
            let metadata = controller.shard().metadata();
            let is_left = |replica| {
                let holder = metadata.broker_of(replica).map(place_of);
                holder.is_some_and(|holder| holder != place && self.is_in_use(holder))
            };
            let driver = metadata.driver();
            driver.can_change_members()
                && driver.members_are_known()
                && driver.members().have_majority(is_left)
        });
        let keeps_records =
            !self.lacks_replicas() && self.hosts.iter().all(|host| !host.is_lossy.get());
        if keeps_metadata && keeps_records && self.is_in_use(place) && self.give_up(place) {
            self.count("machines lost for good");
            self.note(format!("{}: is lost for good", place + 1));
            self.retire(place);
        }
    }

    /// Ends a broker for good.
    pub(super) fn retire(self: &Rc<Self>, place: usize) {
        self.stop(place, Crash::Kill);
        self.hosts[place].service.set(Service::Gone(Instant::now()));
        self.hosts[place].is_lossy.set(false);
    }

    /// Whether a partition has lost a replica for good and has no new one yet, or may be about to.
    pub(super) fn lacks_replicas(&self) -> bool {
        let image = self.operator.image();
        let is_gone = |place| !self.is_in_use(place) || image.is_removed(broker_id(place));
        self.operator.removals.get() > 0
            || (0..self.hosts.len()).any(|place| is_gone(place) && self.holds_replicas(place))
    }

    // ---- The state of the cluster ----

    fn duty(&self, place: usize) -> Duty {
        self.operator.image().duty(broker_id(place))
    }

    fn holds_replicas(&self, place: usize) -> bool {
        transitions::holds_replicas(&self.operator.image(), broker_id(place))
    }

    /// The leader of the metadata, unless a broker knows of a later epoch.
    fn controller(&self) -> Option<(usize, SimulatedBroker)> {
        let epoch = |broker: &SimulatedBroker| broker.shard().metadata().driver().leader_epoch();
        let latest = self.brokers().map(|(_, broker)| epoch(&broker)).max()?;
        let place = self.leader_of(METADATA)?;
        let controller = self.hosts[place].broker()?;
        (epoch(&controller) == latest).then_some((place, controller))
    }
}

fn remove(place: usize, is_dead: bool) -> Value {
    json!({ "command": "remove", "broker": broker_id(place).0, "dead": is_dead })
}
