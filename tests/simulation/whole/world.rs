//! The simulation of one cluster: its time, random numbers and tasks.
//!
//! Everything runs as tasks of one tokio runtime whose clock is paused, so time jumps to the next timer
//! when no task is ready. Timers have a resolution of a millisecond.

use std::cell::{Cell, RefCell, RefMut};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::rc::{Rc, Weak};
use std::time::Duration;

use klamm_model::Timestamp;
use klamm_simulation::history::event::{Entry, Event};
use klamm_simulation::{Random, Tally, Trace};
use tokio::sync::Notify;
use tokio::task::{AbortHandle, LocalSet};
use tokio::time::{Instant, sleep};

use super::broker_log;
use super::clients::Clients;
use super::faults::Pace;
use super::host::{Host, Service, WALL};
use super::network::Network;
use super::operator::Operator;
use super::oracle::Oracle;
use super::regions::Region;
use super::rules::Rules;
use super::swarm::model::Model;
use crate::heap::uncounted;

/// How often a condition is checked while a simulation waits for it.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The parts of a simulation that all its clusters share.
struct Simulation {
    trace: Trace,
    started: Instant,
    tasks: Weak<LocalSet>,
    /// Notified when a task has panicked.
    failed: Notify,
}

/// Everything that the tasks of one cluster and its clients share.
pub(super) struct World {
    simulation: Rc<Simulation>,
    /// The second cluster, if there is one.
    pub(super) other_region: RefCell<Option<Rc<World>>>,
    pub(super) rules: Rules,
    pub(super) pace: Pace,
    /// The random numbers of clients and faults.
    random: RefCell<Random>,
    pub(super) streams: Streams,
    /// The true time at which the simulation would have begun, if it had skipped no time.
    pub(super) epoch: Cell<Timestamp>,
    pub(super) hosts: Vec<Host>,
    pub(super) network: Network,
    pub(super) clients: Clients,
    pub(super) oracle: RefCell<Oracle>,
    pub(super) model: RefCell<Model>,
    pub(super) operator: Operator,
    pub(super) history: RefCell<Vec<Entry>>,
    pub(super) tally: RefCell<Tally>,
    /// Whether the faults have ended.
    pub(super) is_healed: Cell<bool>,
    /// Whether a broker stays broken after the faults.
    pub(super) has_broken_broker: Cell<bool>,
    /// Whether brokers start as a drill, which only reads the archive.
    pub(super) is_drill: Cell<bool>,
}

/// Ends a task when it is dropped.
pub(super) struct KillOnDrop(pub(super) AbortHandle);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Separate random numbers for the parts of the machines. If the product sends one more message, its disks and its
/// clients still get the same numbers.
pub(super) struct Streams {
    pub(super) disks: Stream,
    pub(super) network: Stream,
    /// For the brokers' own random numbers.
    pub(super) brokers: Stream,
}

pub(super) struct Stream(RefCell<Random>);

impl Stream {
    fn new(random: &mut Random) -> Self {
        Self(RefCell::new(Random::new(random.number())))
    }

    pub(super) fn below(&self, bound: u64) -> u64 {
        self.0.borrow_mut().below(bound)
    }

    /// A time between half of the usual one, and one and a half.
    pub(super) fn about(&self, usual_ms: u64) -> Duration {
        Duration::from_millis(usual_ms / 2 + self.below(usual_ms + 1))
    }
}

impl World {
    /// Runs a scenario in a new world. Panics if any of its tasks does.
    pub(super) fn run<T>(
        (rules, pace, random): (Rules, Pace, Random),
        trace: &Trace,
        scenario: impl AsyncFnOnce(Rc<Self>) -> T,
    ) -> T {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.enable_time().start_paused(true).build();
        let runtime = runtime.expect("it needs nothing from the system");
        let _runtime = runtime.enter();
        let _log = broker_log::capture();
        let tasks = Rc::new(LocalSet::new());
        let simulation = Rc::new(Simulation {
            trace: trace.clone(),
            started: Instant::now(),
            tasks: Rc::downgrade(&tasks),
            failed: Notify::new(),
        });
        let world = Self::new(simulation.clone(), rules, pace, random);
        let running = async {
            tokio::select! {
                biased;
                () = simulation.failed.notified() => panic!("a task has panicked: see above"),
                result = scenario(world.clone()) => result,
            }
        };
        // Brokers must not be dropped during a panic: their tasks would take it for their own.
        let result = catch_unwind(AssertUnwindSafe(|| tasks.block_on(&runtime, running)));
        for world in world.other_region.take().into_iter().chain([world]) {
            if result.is_err() {
                world.note_standing();
            }
            (0..world.hosts.len()).for_each(|place| world.drop_process(place));
            world.other_region.take();
        }
        drop(tasks);
        result.unwrap_or_else(|panic| resume_unwind(panic))
    }

    fn new(simulation: Rc<Simulation>, rules: Rules, pace: Pace, mut random: Random) -> Rc<Self> {
        simulation.trace.note(format!("{rules:?} {pace:?}"));
        let hosts = (0..rules.brokers).map(|place| Host::new(place < rules.founders, &mut random));
        Rc::new(Self {
            simulation,
            other_region: RefCell::default(),
            hosts: hosts.collect(),
            rules,
            pace,
            streams: Streams {
                disks: Stream::new(&mut random),
                network: Stream::new(&mut random),
                brokers: Stream::new(&mut random),
            },
            random: RefCell::new(random),
            epoch: Cell::new(WALL),
            model: RefCell::default(),
            network: Network::default(),
            clients: Clients::default(),
            is_drill: Cell::new(false),
            oracle: RefCell::default(),
            operator: Operator::default(),
            history: RefCell::default(),
            tally: RefCell::default(),
            is_healed: Cell::new(false),
            has_broken_broker: Cell::new(false),
        })
    }

    /// Adds the machines of a second cluster in the [other region](super::regions).
    pub(super) fn add_region(self: &Rc<Self>, mut rules: Rules, pace: Pace) -> Rc<Self> {
        rules.region = self.rules.region.other();
        let random = Random::new(self.below(u64::MAX));
        let other = Self::new(self.simulation.clone(), rules, pace, random);
        other.other_region.replace(Some(self.clone()));
        self.other_region.replace(Some(other.clone()));
        other
    }

    /// Ends the simulation, because a task has panicked.
    pub(super) fn fail(&self) {
        self.simulation.failed.notify_one();
    }

    /// Starts a task that belongs to no broker.
    pub(super) fn spawn(self: &Rc<Self>, task: impl Future<Output = ()> + 'static) -> AbortHandle {
        struct FailOnPanic(Rc<World>);

        impl Drop for FailOnPanic {
            fn drop(&mut self) {
                if std::thread::panicking() {
                    self.0.fail();
                }
            }
        }

        let guard = FailOnPanic(self.clone());
        let tasks = self
            .simulation
            .tasks
            .upgrade()
            .expect("the simulation runs");
        let task = tasks.spawn_local(async move {
            let _guard = guard;
            task.await;
        });
        task.abort_handle()
    }

    /// Calls `action` after some time.
    pub(super) fn after(self: &Rc<Self>, time: Duration, action: impl FnOnce(&Rc<Self>) + 'static) {
        let world = self.clone();
        self.spawn(async move {
            sleep(time).await;
            action(&world);
        });
    }

    /// Waits until a condition holds, but no longer than `limit`. Returns whether it holds.
    pub(super) async fn wait_for(&self, limit: Duration, holds: impl Fn(&Self) -> bool) -> bool {
        let deadline = Instant::now() + limit;
        while !holds(self) && Instant::now() < deadline {
            sleep(POLL_INTERVAL).await;
        }
        holds(self)
    }

    pub(super) fn elapsed(&self) -> Duration {
        self.simulation.started.elapsed()
    }

    /// The time as the history has it.
    pub(super) fn now_us(&self) -> u64 {
        u64::try_from(self.elapsed().as_micros()).expect("simulations are short")
    }

    /// The true time.
    pub(super) fn wall(&self) -> Timestamp {
        self.epoch.get().plus_millis((self.now_us() / 1_000) as i64)
    }

    pub(super) fn set_clocks_right(&self) {
        for host in &self.hosts {
            host.wall_error_ms.set(0);
        }
    }

    // ---- Random numbers ----

    pub(super) fn random(&self) -> RefMut<'_, Random> {
        self.random.borrow_mut()
    }

    pub(super) fn below(&self, bound: u64) -> u64 {
        self.random().below(bound)
    }

    pub(super) fn one_in(&self, times: u64) -> bool {
        self.random().one_in(times)
    }

    pub(super) fn any_of<T: Clone>(&self, list: &[T]) -> T {
        list[self.random().place(list)].clone()
    }

    /// A time between two numbers of milliseconds.
    pub(super) fn millis(&self, least: u64, most: u64) -> Duration {
        Duration::from_millis(least + self.below(most - least + 1))
    }

    // ---- Records of what happens ----

    /// Adds a line to the trace.
    pub(super) fn note(&self, line: impl std::fmt::Display) {
        let millis = self.elapsed().as_millis();
        let region = match self.rules.region {
            Region::West => "",
            Region::East => "east ",
        };
        let trace = &self.simulation.trace;
        uncounted(|| trace.note(format!("{millis:6} {region}{line}")));
    }

    /// Adds an event to the history of the clients.
    pub(super) fn record(&self, event: Event) {
        let at_us = self.now_us();
        self.history.borrow_mut().push(Entry { at_us, event });
    }

    /// Counts a fault.
    pub(super) fn count(&self, kind: &'static str) {
        self.tally.borrow_mut().count(kind);
    }

    // ---- Machines ----

    /// The machines that are in use, whether their brokers run at the moment or not.
    pub(super) fn in_use(&self) -> Vec<usize> {
        let all = 0..self.hosts.len();
        all.filter(|place| self.is_in_use(*place)).collect()
    }

    pub(super) fn is_in_use(&self, place: usize) -> bool {
        self.hosts[place].service.get() == Service::InUse
    }

    pub(super) fn any_broker(&self) -> usize {
        self.any_of(&self.in_use())
    }
}
