//! A test cluster: brokers, each on its own simulated host, and the faults that can be injected
//! into them.

mod membership;

use std::collections::BTreeSet;
use std::io::Write;
use std::net::{SocketAddr, SocketAddrV4};
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use rustix::process::Signal;

use crate::broker::usual_settings;
use crate::client::Client;
use crate::cluster::disks::{self, Disk};
use crate::cluster::network::{self, Network};
use crate::cluster::relay;
use crate::process::{Process, binary, command};
use crate::support::{TempDir, eventually};
use crate::topology::{self, leader, metadata};
use crate::wrong_clock;

/// The usual number of brokers.
const BROKERS: usize = 3;
/// Every broker can use the same ports, because each has its own network namespace.
const CLIENT_PORT: u16 = 9092;
const PEER_PORT: u16 = 9192;
const ADMIN_PORT: u16 = 9644;
/// Time limit for requests to a broker.
const ASK_LIMIT: Duration = Duration::from_secs(2);
/// Time limit for an orderly stop.
const STOP_LIMIT: Duration = Duration::from_secs(10);

/// Runs only one cluster test at a time: its brokers and clients already need the whole machine.
static TURN: Mutex<()> = Mutex::new(());

/// The brokers and their network.
pub(crate) struct Bed {
    // Keep this order of fields: brokers must end before their network is removed.
    hosts: Vec<Host>,
    pub(crate) network: Network,
    settings: Vec<(String, String)>,
    /// Further settings of the binary under test. An older one would refuse to start with them.
    new_settings: Vec<(&'static str, String)>,
    has_racks: bool,
    replication_factor: usize,
    /// The hosts below this number are the seed brokers.
    seeds: usize,
    /// The logs of brokers that have ended, in one file for each host.
    logs: TempDir,
    _turn: MutexGuard<'static, ()>,
}

struct Host {
    /// Whether a broker of the cluster lives here. Other hosts are spare, and refuse connections.
    is_member: bool,
    binary: PathBuf,
    process: Option<Process>,
    /// strace, which delays the broker's calls to its disk.
    delayer: Option<Process>,
    // Declared before `dir`, because the disk is mounted in this directory.
    disk: Option<Disk>,
    dir: TempDir,
    is_paused: bool,
    has_wrong_clock: bool,
    /// Whether the disk is unusable after a power loss or a write error.
    is_unplugged: bool,
}

impl Host {
    /// A spare host with an empty disk.
    fn new(disks: Disks) -> Self {
        let dir = TempDir::new();
        Self {
            is_member: false,
            binary: binary(),
            process: None,
            delayer: None,
            disk: (disks == Disks::Own).then(|| Disk::mount(&dir)),
            dir,
            is_paused: false,
            has_wrong_clock: false,
            is_unplugged: false,
        }
    }
}

/// The cluster at the beginning of a test.
pub(crate) struct Setup<'a> {
    /// The number of brokers that found the cluster; at least three.
    pub(crate) brokers: usize,
    /// The number of hosts, including spare ones.
    pub(crate) hosts: usize,
    pub(crate) replication_factor: usize,
    pub(crate) disks: Disks,
    /// The binary of the founding brokers.
    pub(crate) binary: PathBuf,
    pub(crate) settings: &'a [(&'a str, &'a str)],
}

/// The disks on which brokers store their data.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Disks {
    /// In a directory of the machine's filesystem.
    Shared,
    /// Each on its own disk, into which faults can be injected.
    Own,
}

impl Bed {
    /// Starts three brokers. Skips the test if this machine does not allow it.
    pub(crate) fn start(disks: Disks, settings: &[(&str, &str)]) -> Self {
        Self::of(BROKERS, disks, settings)
    }

    /// Like [`Bed::start`], with this number of brokers, which is at least three.
    pub(crate) fn of(brokers: usize, disks: Disks, settings: &[(&str, &str)]) -> Self {
        Self::set_up(&Setup {
            brokers,
            hosts: brokers,
            replication_factor: brokers,
            disks,
            binary: binary(),
            settings,
        })
    }

    /// Like [`Bed::start`], for any cluster.
    pub(crate) fn set_up(setup: &Setup<'_>) -> Self {
        Self::prepare(setup).found()
    }

    /// Like [`Bed::set_up`], with three racks, and with a relay for the brokers that run the binary under test.
    pub(crate) fn with_relay(setup: &Setup<'_>, store: &TempDir) -> Self {
        let mut bed = Self::prepare(setup);
        bed.has_racks = true;
        bed.new_settings = relay::settings(store);
        bed.found()
    }

    fn prepare(setup: &Setup<'_>) -> Self {
        let disks = setup.disks;
        let turn = TURN.lock();
        network::require();
        if disks == Disks::Own {
            disks::require();
        }
        let own = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
        let founders = ("klamm.cluster.size".to_owned(), setup.brokers.to_string());
        let mut bed = Self {
            hosts: (0..setup.hosts).map(|_| Host::new(disks)).collect(),
            network: Network::new(setup.hosts),
            settings: setup.settings.iter().map(own).chain([founders]).collect(),
            new_settings: Vec::new(),
            has_racks: false,
            replication_factor: setup.replication_factor,
            seeds: setup.hosts,
            logs: TempDir::new(),
            _turn: turn,
        };
        for host in &mut bed.hosts[..setup.brokers] {
            host.is_member = true;
            host.binary.clone_from(&setup.binary);
        }
        bed
    }

    fn found(mut self) -> Self {
        self.start_all();
        topology::await_three_voters(|| self.client(0));
        self
    }

    /// The number of hosts, including spare ones.
    pub(crate) fn size(&self) -> usize {
        self.hosts.len()
    }

    /// Starts all brokers that are not running, at the same time, and waits until each is ready.
    pub(crate) fn start_all(&mut self) {
        for at in self.members() {
            if !self.runs(at) {
                self.launch(at);
            }
        }
        for at in self.members() {
            self.process(at).says("is ready");
        }
    }

    /// Starts a broker without waiting for it.
    pub(crate) fn launch(&mut self, at: usize) {
        assert!(!self.runs(at), "host {at} has a broker already");
        self.hosts[at].process = Some(Process::start(self.command(at)));
    }

    /// Kills a broker with SIGKILL.
    pub(crate) fn kill(&mut self, at: usize) {
        self.hosts[at].is_paused = false;
        let mut process = self.hosts[at].process.take().expect("it runs");
        process.kill();
        self.keep_log(at, &process);
    }

    /// Stops a broker with SIGTERM and checks that it exits cleanly.
    pub(crate) fn stop(&mut self, at: usize) {
        self.process(at).signal(Signal::TERM);
        let (code, log) = self.await_exit(at, STOP_LIMIT);
        assert_eq!(code, Some(0), "{log}");
    }

    /// Waits until a broker has ended. Returns its exit code and its log.
    pub(crate) fn await_exit(&mut self, at: usize, limit: Duration) -> (Option<i32>, String) {
        let mut process = self.hosts[at].process.take().expect("it was started");
        let status = process.wait(limit);
        self.keep_log(at, &process);
        (status.code(), process.lines().join("\n"))
    }

    /// The cause of a failure is often in the log of a broker that has ended long before.
    fn keep_log(&self, at: usize, process: &Process) {
        let path = self.logs.join(&format!("host-{at}.log"));
        let file = std::fs::File::options()
            .create(true)
            .append(true)
            .open(path);
        let text = process.lines().join("\n") + "\n---- ended\n";
        // This also runs while a test panics, and must not hide that failure.
        let _ = file.and_then(|mut file| file.write_all(text.as_bytes()));
    }

    /// Pauses a broker with SIGSTOP: its connections stay open, but it does nothing.
    pub(crate) fn pause(&mut self, at: usize) {
        self.process(at).signal(Signal::STOP);
        self.hosts[at].is_paused = true;
    }

    /// Resumes all paused brokers with SIGCONT.
    pub(crate) fn resume(&mut self) {
        for host in &mut self.hosts {
            if std::mem::take(&mut host.is_paused)
                && let Some(process) = &host.process
            {
                process.signal(Signal::CONT);
            }
        }
    }

    /// Simulates a power loss: the broker is killed, and its disk loses all unsynced data.
    pub(crate) fn cut_power(&mut self, at: usize) {
        self.kill(at);
        self.disk(at).cut_power();
        self.hosts[at].is_unplugged = true;
    }

    /// Makes all further writes to the broker's disk fail.
    pub(crate) fn fail_disk(&mut self, at: usize) {
        self.disk(at).fail();
        self.hosts[at].is_unplugged = true;
    }

    pub(crate) fn fill_disk(&mut self, at: usize) {
        self.disk(at).fill();
    }

    /// Delays these system calls of a broker, unless some are delayed already.
    pub(crate) fn delay_calls(&mut self, at: usize, calls: &str, by: Duration) {
        // A process can have only one tracer.
        if self.hosts[at].delayer.is_some() {
            return;
        }
        let id = self.process(at).id().to_string();
        let delay = format!("inject={calls}:delay_enter={}", by.as_micros());
        let mut strace = command("strace");
        strace.args(["-f", "-o", "/dev/null", "-e", &format!("trace={calls}")]);
        strace.args(["-e", &delay, "-p", &id]);
        let delayer = Process::start(strace);
        delayer.says("attached");
        self.hosts[at].delayer = Some(delayer);
    }

    /// Kills a broker, and starts it with a wrong clock.
    pub(crate) fn shift_clock(&mut self, at: usize) {
        self.kill(at);
        self.hosts[at].has_wrong_clock = true;
        self.launch(at);
    }

    /// Undoes all faults: every broker runs, the network is complete, and the disks and clocks work.
    pub(crate) fn heal(&mut self) {
        self.network.heal();
        self.resume();
        for at in 0..self.size() {
            self.heal_disk(at);
            if std::mem::take(&mut self.hosts[at].has_wrong_clock) && self.runs(at) {
                self.kill(at);
            }
        }
        self.start_all();
    }

    fn heal_disk(&mut self, at: usize) {
        if let Some(mut delayer) = self.hosts[at].delayer.take() {
            // strace detaches from the broker, which keeps running.
            delayer.signal(Signal::TERM);
            delayer.wait(STOP_LIMIT);
        }
        if std::mem::take(&mut self.hosts[at].is_unplugged) {
            if self.runs(at) {
                self.kill(at);
            }
            self.disk(at).replug();
        }
        if let Some(disk) = &self.hosts[at].disk {
            disk.free();
        }
    }

    fn disk(&self, at: usize) -> &Disk {
        let disk = self.hosts[at].disk.as_ref();
        disk.expect("the bed was started with disks")
    }

    pub(crate) fn runs(&self, at: usize) -> bool {
        self.hosts[at].process.is_some()
    }

    /// Whether the broker is running and not paused.
    pub(crate) fn is_active(&self, at: usize) -> bool {
        self.runs(at) && !self.hosts[at].is_paused
    }

    fn process(&self, at: usize) -> &Process {
        self.hosts[at].process.as_ref().expect("it runs")
    }

    /// The addresses for clients. They include the spare hosts, so that they stay valid when all
    /// brokers are replaced.
    pub(crate) fn bootstrap(&self) -> Vec<SocketAddr> {
        (0..self.size())
            .map(|at| self.address(at, CLIENT_PORT).into())
            .collect()
    }

    /// The data directory of a broker.
    pub(crate) fn data(&self, at: usize) -> PathBuf {
        self.hosts[at].dir.data()
    }

    /// Creates a topic, and waits until each partition has a leader.
    pub(crate) fn create_topic(&self, name: &str, partitions: i32) {
        // Many small segments, so that replicas are compared across segment boundaries.
        self.create_topic_with_segments(name, partitions, 100_000);
    }

    /// Like [`Bed::create_topic`], with segments of this size.
    pub(crate) fn create_topic_with_segments(&self, name: &str, partitions: i32, bytes: usize) {
        let replicas = i16::try_from(self.replication_factor).expect("a few");
        let segments = [("internal.segment.bytes", &*bytes.to_string())];
        let topic = topology::new_topic(partitions, replicas, &segments);
        topology::create(&mut self.client(0).expect("it listens"), name, topic);
        self.all_led(name, partitions);
    }

    /// Waits until all brokers agree on the leader of each partition.
    pub(crate) fn all_led(&self, topic: &str, partitions: i32) {
        for partition in 0..partitions {
            self.leader(topic, partition);
        }
    }

    /// Waits until all brokers agree on the leader of a partition, and returns it. All brokers must
    /// be reachable.
    pub(crate) fn leader(&self, topic: &str, partition: i32) -> usize {
        let what = format!("{topic}-{partition} has a leader");
        eventually(&what, || {
            let told = |at| self.leader_as_told(at, topic, partition);
            let told: BTreeSet<_> = self.members().into_iter().map(told).collect();
            match told.first() {
                Some(Some(leader)) if told.len() == 1 => Some(*leader),
                _ => None,
            }
        })
    }

    /// Returns the leader of a partition according to one of the brokers.
    fn leader_as_told(&self, at: usize, topic: &str, partition: i32) -> Option<usize> {
        let mut client = self.client(at)?;
        let metadata = metadata(&mut client, topic)?;
        let (leader, _) = leader(&metadata, partition)?;
        let mut brokers = self.bootstrap().into_iter();
        brokers.position(|broker| broker == leader)
    }

    /// The hosts with a replica of a partition. `None` unless it has as many as it should.
    pub(crate) fn holders(&self, topic: &str, partition: i32) -> Option<Vec<usize>> {
        let members = self.members();
        let metadata = metadata(&mut self.client(members[0])?, topic)?;
        let mut partitions = metadata.topics.first()?.partitions.iter();
        let found = partitions.find(|found| found.partition_index == partition)?;
        let replicas = found.replica_nodes.iter();
        let holders: Option<Vec<_>> = replicas.map(|id| self.host_of(id.0.into())).collect();
        holders.filter(|holders| holders.len() == self.replication_factor)
    }

    /// Connects to a broker; `None` if it does not listen.
    pub(crate) fn client(&self, at: usize) -> Option<Client> {
        let address = self.address(at, CLIENT_PORT).into();
        Client::try_connect_to(address, ASK_LIMIT).ok()
    }

    /// The address of a broker's admin port.
    pub(crate) fn admin(&self, at: usize) -> SocketAddr {
        self.address(at, ADMIN_PORT).into()
    }

    fn command(&self, at: usize) -> Command {
        let dir = &self.hosts[at].dir;
        let seeds = (0..self.seeds).map(|seed| self.address(seed, PEER_PORT).to_string());
        let seeds: Vec<_> = seeds.collect();
        let clients = self.address(at, CLIENT_PORT);
        let mut settings = usual_settings(dir, &[("offsets.topic.replication.factor", "3")]);
        settings.set("listeners", format!("PLAINTEXT://{clients}"));
        settings.set("klamm.admin.listener", self.admin(at));
        settings.join(self.address(at, PEER_PORT), &seeds.join(","));
        settings.extend(&self.settings);
        if self.has_racks {
            settings.set("broker.rack", format!("zone-{}", at % BROKERS));
        }
        if self.hosts[at].binary == binary() {
            settings.extend(&self.new_settings);
        }
        let [program, host] = self.network.at_broker(at);
        let mut command = command(program);
        command.current_dir(dir.path());
        if self.hosts[at].has_wrong_clock {
            wrong_clock::set_ahead(&mut command);
        }
        settings.add_to(command.arg(host).arg(&self.hosts[at].binary).arg("serve"));
        command
    }

    fn address(&self, at: usize, port: u16) -> SocketAddrV4 {
        SocketAddrV4::new(self.network.address(at), port)
    }
}

impl Drop for Bed {
    fn drop(&mut self) {
        for (at, host) in self.hosts.iter().enumerate() {
            if let Some(process) = &host.process {
                self.keep_log(at, process);
            }
        }
    }
}
