//! Clusters: three brokers with the real binary on one machine, which find each other.

mod absent;
mod accidents;
mod all_replicas;
mod archive;
mod asleep;
mod commands;
mod copies;
mod costs;
mod disks;
mod draining;
mod encryption;
mod failover;
mod followers;
mod forming;
mod forwarding;
mod http_api;
mod in_sync;
mod machines;
mod memory;
mod metrics;
mod moves;
mod nearby;
mod operating;
mod pairs;
mod recovery;
mod refusals;
mod registry;
mod removal;
mod repairs;
mod replays;
mod restarts;
mod scaling;
mod schema_validation;
mod segments;
mod soak;
mod status;
mod succession;
mod transactions;
mod unclean;
mod voters;
mod withdrawal;
mod zones;

use std::collections::BTreeSet;
use std::process::Command;
use std::time::{Duration, Instant};

use kafka_protocol::messages::create_topics_request::CreatableReplicaAssignment;
use kafka_protocol::messages::{BrokerId, MetadataResponse};

use crate::binary::small_disk::SmallDisk;
use crate::broker::{Broker, serve_with, usual_settings};
use crate::client::Client;
use crate::ports::Ports;
use crate::process::Process;
use crate::requests::{NOT_LEADER_OR_FOLLOWER, OFFSET_NOT_AVAILABLE, texts};
use crate::segments::common_segments;
use crate::support::{LIMIT, TempDir, eventually};
use crate::topology::{self, new_topic};

/// Brokers of one cluster. Each keeps its directory and ports when it restarts.
struct Cluster {
    slots: Vec<Slot>,
    seeds: String,
    /// Settings of all brokers, in addition to those of each broker.
    settings: &'static [(&'static str, &'static str)],
    /// Listeners of all brokers, in addition to `PLAINTEXT`; each begins with a comma.
    more_listeners: &'static str,
    /// Replaces the command that starts a broker, for example with a tool that runs it.
    wrap: fn(Command) -> Command,
    _ports: Ports,
}

struct Slot {
    dir: TempDir,
    /// The disk with the broker's data, if that is not in `dir`.
    disk: Option<SmallDisk>,
    client_port: u16,
    /// The last byte of its address for other brokers, on loopback.
    host: u8,
    peer_port: u16,
    broker: Option<Broker>,
}

impl Slot {
    fn peer_address(&self) -> String {
        format!("127.0.0.{}:{}", self.host, self.peer_port)
    }
}

impl Cluster {
    /// Creates a cluster with this number of brokers, and starts none of them.
    fn of(size: usize) -> Self {
        Self::on_hosts(&vec![1; size])
    }

    /// Like [`of`](Self::of), with the [host](Slot::host) of each broker.
    fn on_hosts(hosts: &[u8]) -> Self {
        let mut ports = Ports::default();
        let slots: Vec<_> = hosts
            .iter()
            .map(|host| Slot {
                host: *host,
                dir: TempDir::new(),
                disk: None,
                client_port: ports.add(),
                peer_port: ports.add(),
                broker: None,
            })
            .collect();
        let seeds: Vec<_> = slots.iter().map(Slot::peer_address).collect();
        Self {
            slots,
            seeds: seeds.join(","),
            settings: &[],
            more_listeners: "",
            wrap: |command| command,
            _ports: ports,
        }
    }

    /// Starts three brokers.
    fn start() -> Self {
        Self::start_with(&[])
    }

    /// Starts three brokers with these settings.
    fn start_with(settings: &'static [(&'static str, &'static str)]) -> Self {
        let mut cluster = Self::of(3);
        cluster.settings = settings;
        cluster.start_all();
        cluster
    }

    /// Starts three brokers and reserves a place for a fourth, which the others do not know.
    fn start_three_of_four() -> Self {
        Self::start_three_of_four_with(&[])
    }

    fn start_three_of_four_with(settings: &'static [(&'static str, &'static str)]) -> Self {
        let mut cluster = Self::of(4);
        cluster.settings = settings;
        let fourth = cluster.slots.pop().expect("there are four");
        let three: Vec<_> = cluster.seeds.split(',').take(3).collect();
        cluster.seeds = three.join(",");
        cluster.start_all();
        cluster.slots.push(fourth);
        cluster
    }

    fn start_all(&mut self) {
        let waiting: Vec<_> = (0..self.slots.len())
            .filter(|at| self.slots[*at].broker.is_none())
            .map(|at| (at, Process::start(self.command(at, &[]))))
            .collect();
        for (at, process) in waiting {
            process.says("is ready");
            self.slots[at].broker = Some(Broker::that_runs(process, self.slots[at].client_port));
        }
        topology::await_three_voters(|| Some(self.any_client()));
    }

    /// The IDs of the brokers that vote on the metadata.
    fn voting(&self) -> Option<BTreeSet<i32>> {
        topology::voters(&mut self.any_client())
    }

    fn start_one(&mut self, at: usize) {
        self.start_one_with(at, &[]);
    }

    fn start_one_with(&mut self, at: usize, settings: &[(&str, &str)]) {
        let process = Process::start(self.command(at, settings));
        process.says("is ready");
        self.slots[at].broker = Some(Broker::that_runs(process, self.slots[at].client_port));
    }

    fn command(&self, at: usize, settings: &[(&str, &str)]) -> Command {
        let slot = &self.slots[at];
        let port = slot.client_port;
        let more = self.more_listeners;
        let dir = slot.disk.as_ref().map_or(&slot.dir, |disk| &disk.dir);
        let mut all = usual_settings(dir, &[("klamm.admin.listener", "127.0.0.1:0")]);
        all.set("listeners", format!("PLAINTEXT://127.0.0.1:{port}{more}"));
        all.join(slot.peer_address(), &self.seeds);
        if slot.disk.is_none() {
            // Replicas move even if other programs have used up most of this machine's disk.
            all.set("klamm.balance.disk.percent", 100);
        }
        all.extend(self.settings);
        all.extend(settings);
        let command = serve_with(dir, &all);
        (self.wrap)(match &slot.disk {
            Some(disk) => disk.command(&command),
            None => command,
        })
    }

    fn broker(&self, at: usize) -> &Broker {
        self.slots[at].broker.as_ref().expect("it runs")
    }

    /// Kills a broker with SIGKILL.
    fn kill(&mut self, at: usize) {
        self.slots[at].broker.take().expect("it runs").kill();
    }

    /// Stops a broker with SIGTERM.
    fn stop(&mut self, at: usize) {
        self.slots[at].broker.take().expect("it runs").stop();
    }

    fn running(&self) -> impl Iterator<Item = usize> {
        let running = self.slots.iter().enumerate();
        let running = running.filter(|(_, slot)| slot.broker.is_some());
        running.map(|(at, _)| at)
    }

    fn client(&self, at: usize) -> Client {
        self.broker(at).client()
    }

    /// Connects to the first running broker.
    fn any_client(&self) -> Client {
        self.client(self.running().next().expect("one runs"))
    }

    /// Returns a broker's ID.
    fn id_of(&self, at: usize) -> i32 {
        let told = metadata(&mut self.client(at), "nothing");
        let port = i32::from(self.slots[at].client_port);
        let mut brokers = told.brokers.iter();
        let own = brokers.find(|broker| broker.port == port);
        own.expect("a broker lists itself").node_id.0
    }

    fn admin_port(&self, at: usize) -> u16 {
        self.broker(at).admin_port()
    }

    /// Returns the index of the broker with this client port.
    fn slot_of(&self, port: i32) -> Option<usize> {
        let mut slots = self.slots.iter();
        slots.position(|slot| i32::from(slot.client_port) == port)
    }

    /// Returns the index of the broker with this ID.
    fn slot_of_broker(&self, id: i32) -> usize {
        let known = metadata(&mut self.any_client(), "t");
        let mut brokers = known.brokers.iter();
        let found = brokers.find(|broker| broker.node_id.0 == id);
        let slot = found.and_then(|broker| self.slot_of(broker.port));
        slot.expect("it has a slot")
    }

    /// Creates a topic with a replica on each broker, and waits until each partition has a leader.
    fn create_topic(&self, name: &str, partitions: i32) {
        self.create_topic_with(name, partitions, &[]);
    }

    fn create_topic_with(&self, name: &str, partitions: i32, settings: &[(&str, &str)]) {
        let topic = new_topic(partitions, 3, settings);
        topology::create(&mut self.any_client(), name, topic);
        for partition in 0..partitions {
            self.leader(name, partition);
        }
    }

    /// Creates a topic with one partition, which has replicas on these brokers only.
    fn create_topic_on(&self, name: &str, brokers: &[usize]) {
        let ids = brokers.iter().map(|at| BrokerId(self.id_of(*at)));
        let assignment = CreatableReplicaAssignment::default()
            .with_partition_index(0)
            .with_broker_ids(ids.collect());
        let topic = new_topic(-1, -1, &[]).with_assignments(vec![assignment]);
        topology::create(&mut self.any_client(), name, topic);
        self.leader(name, 0);
    }

    /// Waits until all running brokers agree on the leader of a partition, and returns the leader's
    /// index.
    fn leader(&self, topic: &str, partition: i32) -> usize {
        let what = format!("{topic}-{partition} has a leader");
        eventually(&what, || {
            let said: BTreeSet<_> = self
                .running()
                .map(|at| leader_as_told(&mut self.client(at), topic, partition))
                .collect();
            let leader = match said.first() {
                Some(Some(port)) if said.len() == 1 => self.slot_of(*port)?,
                _ => return None,
            };
            self.slots[leader].broker.is_some().then_some(leader)
        })
    }

    /// Creates a topic on three brokers and kills its leader. Returns the leader's port, and a
    /// client that was connected to another broker all the time.
    fn create_topic_and_kill_its_leader(&mut self, topic: &str) -> (i32, Client) {
        self.create_topic(topic, 1);
        let leader = self.leader(topic, 0);
        let dead = i32::from(self.slots[leader].client_port);
        let other = (0..3).find(|at| *at != leader).expect("there are three");
        let client = self.client(other);
        self.kill(leader);
        (dead, client)
    }

    /// Reads all records of a partition from its leader.
    fn values(&self, topic: &str, partition: i32) -> Vec<String> {
        eventually("a leader gives its records", || {
            let leader = self.leader(topic, partition);
            match self.client(leader).try_read_all(topic, partition) {
                Ok(read) => Some(texts(read)),
                // After an election, every client has to look for the leader again.
                Err(NOT_LEADER_OR_FOLLOWER | OFFSET_NOT_AVAILABLE) => None,
                Err(code) => panic!("{topic}-{partition}: error code {code}"),
            }
        })
    }

    /// Waits until all running brokers have the same segments of a partition, byte by byte.
    fn assert_replicas_equal(&self, topic: &str, partition: i32) {
        let running: Vec<_> = self.running().collect();
        self.assert_equal_on(&running, topic, partition);
    }

    fn assert_equal_on(&self, slots: &[usize], topic: &str, partition: i32) {
        let folder = format!("{topic}-{partition}");
        let folder_of = |slot: &Slot| match &slot.disk {
            Some(disk) => disk.path(&folder),
            None => slot.dir.data().join(&folder),
        };
        eventually("these replicas have the same segments", || {
            let slots = slots.iter().map(|at| &self.slots[*at]);
            common_segments(slots.map(folder_of))
        });
    }
}

/// Requests the metadata of a topic without creating the topic.
fn metadata(client: &mut Client, topic: &str) -> MetadataResponse {
    topology::metadata(client, topic).expect("the broker responds")
}

/// Returns the port of a partition's leader, according to this broker.
fn leader_as_told(client: &mut Client, topic: &str, partition: i32) -> Option<i32> {
    let (address, _) = topology::leader(&metadata(client, topic), partition)?;
    Some(address.port().into())
}

/// A producer that looks for the new leader after an election, and repeats unacknowledged batches.
struct Follower<'a> {
    cluster: &'a Cluster,
    topic: &'a str,
    producer: i64,
    sent: i32,
    client: Option<Client>,
    /// The longest wait for an acknowledgement.
    longest: Duration,
    errors: usize,
}

impl<'a> Follower<'a> {
    fn new(cluster: &'a Cluster, topic: &'a str) -> Self {
        Self {
            cluster,
            topic,
            producer: cluster.any_client().producer_id(),
            sent: 0,
            client: None,
            longest: Duration::ZERO,
            errors: 0,
        }
    }

    /// Continues with the ID and sequence number of an earlier producer.
    fn resumed(cluster: &'a Cluster, topic: &'a str, producer: i64, sent: i32) -> Self {
        Self {
            producer,
            sent,
            ..Self::new(cluster, topic)
        }
    }

    /// Appends one record, however often the leader changes meanwhile.
    fn produce(&mut self) {
        let value = self.sent.to_string();
        let batch =
            crate::requests::idempotent_batch(self.producer, self.sent, &[value.as_bytes()]);
        let begun = Instant::now();
        loop {
            if let Some(client) = &mut self.client
                && let Ok(Ok(offset)) = client.try_produce(self.topic, 0, &batch)
            {
                assert_eq!(offset, i64::from(self.sent), "one batch, one offset");
                break;
            }
            self.errors += usize::from(self.client.is_some());
            assert!(begun.elapsed() < LIMIT, "nobody takes the record");
            self.client = self.find_leader();
            if self.client.is_none() {
                std::thread::sleep(Duration::from_millis(5));
            }
        }
        self.longest = self.longest.max(begun.elapsed());
        self.sent += 1;
    }

    fn find_leader(&self) -> Option<Client> {
        for at in self.cluster.running() {
            let port = self.cluster.slots[at].client_port;
            let Ok(mut client) = Client::try_connect(port) else {
                continue;
            };
            if let Some(port) = leader_as_told(&mut client, self.topic, 0) {
                let port = u16::try_from(port).expect("a port");
                return Client::try_connect(port).ok();
            }
        }
        None
    }
}

fn numbers(count: i32) -> Vec<String> {
    (0..count).map(|number| number.to_string()).collect()
}
