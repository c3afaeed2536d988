//! A machine: a disk, an inaccurate wall clock and, while it runs, the process of a broker.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::io::ErrorKind;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use klamm_broker::server::{ServeError, SimulatedBroker, SimulatedHooks};
use klamm_data_plane::simulation::{self, ConnectFuture, SimulatedMachine, SimulatedSocket};
use klamm_data_plane::tasks;
use klamm_model::Timestamp;
use klamm_simulation::Random;
use klamm_storage::{Crash, Disk, MemDisk};
use tokio::sync::oneshot;
use tokio::task::{AbortHandle, LocalSet};
use tokio::time::{Instant, sleep_until};

use super::links::TimedFault;
use super::network::{CLIENT_PORT, PEER_PORT};
use super::observer::Observer;
use super::regions::Region;
use super::rules::{Sabotage, broker_id, place_at};
use super::swarm::{replays, standby};
use super::uncounted_disk::UncountedDisk;
use super::world::World;
use super::{broker_log, mounts};
use crate::disk::{Lie, LyingDisk};
use crate::heap::{Account, uncounted};

/// The true time at which a simulation begins.
pub(super) const WALL: Timestamp = Timestamp(1_700_000_000_000);

/// A machine, with the faults that it has at the moment.
pub(super) struct Host {
    pub(super) disk: MemDisk,
    process: RefCell<Option<Rc<Process>>>,
    /// The number of processes that were started.
    pub(super) life: Cell<u64>,
    pub(super) wall_error_ms: Cell<i64>,
    /// The process is suspended until this time.
    pub(super) halted_until: Cell<Instant>,
    /// The disk does not respond to background threads until this time.
    pub(super) disk_stalls_until: Cell<Instant>,
    /// The time that an fsync takes while the disk is slow.
    pub(super) slow_sync: Cell<Option<TimedFault<Duration>>>,
    /// No process starts before this time.
    pub(super) down_until: Cell<Instant>,
    /// The machine cannot reach the other region until this time.
    pub(super) cut_from_other_region_until: Cell<Instant>,
    /// Whether the disk was full or has failed during the current process.
    pub(super) has_disk_fault: Cell<bool>,
    /// Whether its replicas may lack acknowledged records.
    pub(super) is_lossy: Cell<bool>,
    /// Whether some of its files may be damaged, which the broker need not have noticed.
    pub(super) is_damaged: Cell<bool>,
    pub(super) service: Cell<Service>,
}

/// Whether a machine is in use. Only then is its process started again after a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Service {
    /// It has never run.
    Spare,
    InUse,
    /// It is lost or removed, and has not run since this time.
    Gone(Instant),
}

type Main = Pin<Box<dyn Future<Output = Result<(), ServeError>>>>;

struct Process {
    machine: Rc<Machine>,
    heap: &'static Account,
    /// The broker's tasks. Dropping them kills it.
    tasks: RefCell<Option<(Rc<LocalSet>, Main)>>,
    /// `None` until the broker has opened the metadata.
    broker: Rc<RefCell<Option<SimulatedBroker>>>,
    /// The task that polls the broker's tasks.
    scheduler: Cell<Option<AbortHandle>>,
}

impl Host {
    pub(super) fn new(is_founder: bool, random: &mut Random) -> Self {
        Self {
            disk: MemDisk::new(random.number()),
            process: RefCell::default(),
            life: Cell::new(0),
            wall_error_ms: Cell::new(random.below(4_000_000) as i64 - 2_000_000),
            halted_until: Cell::new(Instant::now()),
            disk_stalls_until: Cell::new(Instant::now()),
            slow_sync: Cell::new(None),
            down_until: Cell::new(Instant::now()),
            cut_from_other_region_until: Cell::new(Instant::now()),
            has_disk_fault: Cell::new(false),
            is_lossy: Cell::new(false),
            is_damaged: Cell::new(false),
            service: Cell::new(if is_founder {
                Service::InUse
            } else {
                Service::Spare
            }),
        }
    }

    pub(super) fn runs(&self) -> bool {
        self.process.borrow().is_some()
    }

    /// Whether it has lost records, which only the other replicas still have.
    pub(super) fn needs_others(&self) -> bool {
        self.is_lossy.get() || self.is_damaged.get()
    }

    pub(super) fn is_halted(&self) -> bool {
        self.halted_until.get() > Instant::now()
    }

    /// The heap of the process, without the contents of its disk and its sockets.
    pub(super) fn heap_bytes(&self) -> usize {
        let process = self.process.borrow();
        process.as_ref().map_or(0, |process| process.heap.bytes())
    }

    /// The number of tasks that the process has started, and that have not ended.
    pub(super) fn tasks(&self) -> usize {
        let process = self.process.borrow();
        process.as_ref().map_or(0, |process| {
            Rc::strong_count(&process.machine.task_token) - 1
        })
    }

    /// The broker, if it runs and has opened the metadata.
    pub(super) fn broker(&self) -> Option<SimulatedBroker> {
        self.process.borrow().as_ref()?.broker.borrow().clone()
    }
}

impl World {
    /// The brokers that run and have opened the metadata.
    pub(super) fn brokers(&self) -> impl Iterator<Item = (usize, SimulatedBroker)> {
        let hosts = self.hosts.iter().enumerate();
        hosts.filter_map(|(place, host)| Some((place, host.broker()?)))
    }

    /// Starts a process with the data of the previous one, unless one runs.
    pub(super) fn start(self: &Rc<Self>, place: usize) {
        let host = &self.hosts[place];
        if host.runs() || !self.is_in_use(place) || host.down_until.get() > Instant::now() {
            return;
        }
        self.note(format!("{}: starts", place + 1));
        host.life.set(host.life.get() + 1);
        // An operator would have freed disk space before restarting the broker.
        host.disk.set_capacity(None);
        host.has_disk_fault.set(false);
        let listeners = [CLIENT_PORT, PEER_PORT].map(|port| self.network.listen(place, port));
        let broker = Rc::new(RefCell::new(None));
        let world = self.clone();
        let slot = broker.clone();
        let started = move |started: SimulatedBroker| {
            started.watch_rounds(move |snapshot, round| world.check_round(place, snapshot, round));
            slot.replace(Some(started));
        };
        let config = self.rules.config(place, self.is_drill.get());
        let disk = Arc::new(UncountedDisk(self.disk_of(place)));
        let hooks = SimulatedHooks {
            open_bucket: mounts::open,
            replay: replays::PROGRAM,
            push: standby::PUSH_PROGRAM,
        };
        let main = SimulatedBroker::run(config, disk, hooks, listeners.into(), started);
        let tasks = Rc::new(LocalSet::new());
        let own = tasks.clone();
        let main: Main = Box::pin(async move { own.run_until(main).await });
        let process = Rc::new(Process {
            machine: Rc::new(Machine {
                world: self.clone(),
                place,
                task_token: Rc::default(),
            }),
            heap: Account::new(),
            tasks: RefCell::new(Some((tasks, main))),
            broker,
            scheduler: Cell::new(None),
        });
        host.process.replace(Some(process.clone()));
        let scheduler = self.spawn(self.clone().schedule(place, process.clone()));
        process.scheduler.set(Some(scheduler));
    }

    fn disk_of(&self, place: usize) -> Arc<dyn Disk> {
        let disk = self.hosts[place].disk.clone();
        let (about, lie) = match self.rules.sabotage {
            Some(Sabotage::SegmentSyncIsALie) => (".log", Lie::Synced),
            Some(Sabotage::JournalSyncIsALie) => ("klamm.journal", Lie::Synced),
            _ => return Arc::new(disk),
        };
        Arc::new(LyingDisk { disk, about, lie })
    }

    /// Polls the tasks of a process while it is not suspended, and observes it after each poll.
    async fn schedule(self: Rc<Self>, place: usize, process: Rc<Process>) {
        let host = &self.hosts[place];
        let mut observer = Observer::new(place);
        let exit = loop {
            let polled = poll_fn(|context| {
                if host.is_halted() || host.disk.is_crashed() {
                    return Poll::Ready(None);
                }
                let polled = process.poll(context);
                // The audit log would hide the rest.
                for line in broker_log::take()
                    .lines()
                    .filter(|line| !line.contains("principal"))
                {
                    self.note(format!("{}: {line}", place + 1));
                }
                if let (Some(broker), false) = (host.broker(), host.disk.is_crashed()) {
                    observer.observe(&self, &broker);
                }
                match polled {
                    _ if host.disk.is_crashed() => Poll::Ready(None),
                    polled => polled.map(Some),
                }
            });
            match polled.await {
                Some(exit) => break exit.expect_err("a simulated broker is never stopped"),
                None if host.disk.is_crashed() => return self.crash(place),
                None => sleep_until(host.halted_until.get()).await,
            }
        };
        self.note(format!("{}: exits: {exit}", place + 1));
        let is_removed = self.operator.image().is_removed(broker_id(place));
        if exit.is_permanent() && is_removed {
            return self.retire(place);
        }
        assert!(
            host.has_disk_fault.get(),
            "broker {} exits: {exit}",
            place + 1
        );
        self.end(place, Crash::Kill);
    }

    /// Runs `work` as a task of a broker. The result is `None` if the broker does not run, or ends first.
    pub(super) fn at_broker<T: 'static, W: AsyncFnOnce(SimulatedBroker) -> T + 'static>(
        &self,
        place: usize,
        work: W,
    ) -> impl Future<Output = Option<T>> + use<T, W> {
        let (sender, receiver) = oneshot::channel();
        let host = &self.hosts[place];
        if let (Some(broker), Some(process)) = (host.broker(), &*host.process.borrow())
            && let Some((tasks, _)) = &*process.tasks.borrow()
        {
            tasks.spawn_local(tasks::abort_on_panic(async move {
                sender.send(work(broker).await).ok();
            }));
        }
        async { receiver.await.ok() }
    }

    /// Ends the process at once. Nothing that it does while it is dropped reaches its disk or the network.
    pub(super) fn stop(self: &Rc<Self>, place: usize, crash: Crash) {
        let host = &self.hosts[place];
        self.disconnect(place, crash);
        host.disk.restart(Crash::Kill);
        self.drop_process(place);
        host.halted_until.set(Instant::now());
        if crash == Crash::PowerLoss {
            host.disk.restart(Crash::PowerLoss);
        }
    }

    /// Kills the process, and starts the next one at once.
    pub(super) fn restart(self: &Rc<Self>, place: usize) {
        self.stop(place, Crash::Kill);
        self.start(place);
    }

    pub(super) fn drop_process(&self, place: usize) {
        let Some(process) = self.hosts[place].process.take() else {
            return;
        };
        process.scheduler.take().inspect(|task| task.abort());
        simulation::enter(process.machine.clone(), || {
            drop((process.tasks.take(), process.broker.take()));
        });
        broker_log::take();
    }
}

impl Process {
    fn poll(&self, context: &mut Context<'_>) -> Poll<Result<(), ServeError>> {
        let mut tasks = self.tasks.borrow_mut();
        let (_, main) = tasks.as_mut().expect("its scheduler ends with it");
        let poll = || simulation::enter(self.machine.clone(), || main.as_mut().poll(context));
        POLLED.set(Some(self.machine.place));
        let polled = self.heap.charge(poll);
        POLLED.set(None);
        polled
    }
}

thread_local! {
    static POLLED: Cell<Option<usize>> = const { Cell::new(None) };
}

/// The place of the broker whose code is running.
pub(super) fn caller() -> Option<usize> {
    POLLED.get()
}

/// A machine as its broker sees it.
struct Machine {
    world: Rc<World>,
    place: usize,
    task_token: Rc<()>,
}

impl SimulatedMachine for Machine {
    fn wall(&self) -> Timestamp {
        let error_ms = self.world.hosts[self.place].wall_error_ms.get();
        self.world.wall().plus_millis(error_ms)
    }

    fn fill_random(&self, bytes: &mut [u8]) {
        bytes.fill_with(|| self.world.streams.brokers.below(256) as u8);
    }

    fn connect(&self, host: &str, port: u16) -> ConnectFuture {
        let world = self.world.clone();
        let to = place_at(host);
        let is_in = |region: Region| region.address_of(to).to_string() == host;
        if is_in(world.rules.region) {
            Box::pin(world.connect(self.place, to, port))
        } else if is_in(world.rules.region.other()) {
            Box::pin(world.connect_to_other_region(self.place, to, port))
        } else {
            // The disks of a release know the addresses that its brokers had.
            Box::pin(async { Err(ErrorKind::ConnectionRefused.into()) })
        }
    }

    fn socket_pair(&self) -> [Rc<dyn SimulatedSocket>; 2] {
        let ends = uncounted(|| self.world.open_within(self.place));
        ends.map(|socket| socket as Rc<_>)
    }

    fn background_time(&self, threads: &str) -> Duration {
        let world = &self.world;
        let host = &world.hosts[self.place];
        let usual_ms = match (threads, TimedFault::current(host.slow_sync.get())) {
            ("klamm-writer", _) => world.pace.write_ms,
            (_, Some(slow)) => slow.as_millis() as u64,
            (_, None) => world.pace.sync_ms,
        };
        let stall = host.disk_stalls_until.get() - Instant::now();
        stall + world.streams.disks.about(usual_ms)
    }

    fn task_token(&self) -> Rc<()> {
        self.task_token.clone()
    }

    fn task_panicked(&self) {
        self.world.fail();
    }
}
