//! Brokers that run but cannot do their job let others lead, send clients there, and say why.
//!
//! The simulation checks the time limits, and has cut links and wrong clocks.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::process::Child;
use std::time::Duration;

use rustix::process::Signal;

use super::metrics::of_one;
use super::moves::reassign;
use super::{Cluster, Follower, leader_as_told, metadata, numbers};
use crate::binary::moves::{alter, arrives};
use crate::binary::small_disk::SmallDisk;
use crate::binary::strace;
use crate::client::Client;
use crate::http::ask;
use crate::requests::{ALL, NOT_LEADER_OR_FOLLOWER, batch, produce_request};
use crate::support::eventually;
use crate::wrong_clock;

const SOON: (&str, &str) = ("klamm.leader.restore.delay.ms", "0");

const FOREVER: Duration = Duration::from_secs(600);

/// Makes calls to a broker's disk hang, until this is dropped.
struct HangingCalls(Child);

impl HangingCalls {
    /// The writes to the first segment of a topic.
    fn writes(cluster: &Cluster, at: usize, topic: &str) -> Self {
        let segment = first_segment(&cluster.slots[at].dir.data(), topic, 0);
        Self::start(cluster, at, "pwritev", FOREVER, &[segment])
    }

    fn start(cluster: &Cluster, at: usize, call: &str, delay: Duration, files: &[PathBuf]) -> Self {
        let trace = format!("trace={call}");
        let inject = format!("inject={call}:delay_enter={}ms", delay.as_millis());
        let mut arguments = vec!["-o", "/dev/null", "-e", &trace, "-e", &inject];
        for file in files {
            arguments.extend(["-P", file.to_str().expect("it is text")]);
        }
        Self(strace::attach(cluster.broker(at).process.id(), &arguments))
    }
}

fn first_segment(log_dir: &Path, topic: &str, partition: i32) -> PathBuf {
    log_dir.join(format!("{topic}-{partition}/00000000000000000000.log"))
}

impl Drop for HangingCalls {
    fn drop(&mut self) {
        self.0.kill().ok();
        self.0.wait().ok();
    }
}

/// Waits until a broker's readiness has this status, and returns the reason.
fn await_readiness(cluster: &Cluster, at: usize, status: u16) -> String {
    eventually(&format!("readiness is {status}"), || {
        let answer = ask(cluster.admin_port(at), "GET", "/health/ready", "")?;
        (answer.status == status).then_some(answer.body)
    })
}

#[test]
fn a_leader_whose_write_hangs_withdraws_and_returns() {
    let cluster = Cluster::start_with(&[SOON, ("klamm.log.writer", "offload")]);
    cluster.create_topic("t", 1);
    let mut producer = Follower::new(&cluster, "t");
    producer.produce();
    cluster.await_health(0);
    let victim = cluster.leader("t", 0);
    let other = (victim + 1) % 3;
    let hanging = HangingCalls::writes(&cluster, victim, "t");
    eventually("another broker leads", || {
        producer.produce();
        (cluster.leader("t", 0) != victim).then_some(())
    });
    let reason = await_readiness(&cluster, victim, 503);
    assert!(reason.contains("hangs"), "{reason}");
    for at in [victim, other] {
        cluster.run(at, "cluster health").refused(1, &["hangs"]);
    }
    cluster.await_field(other, cluster.id_of(victim), "state", "withdrawn");
    cluster
        .run(other, "cluster health --before-stop self")
        .refused(1, &["hangs"]);
    cluster.out(victim, "cluster health --self");
    assert_eq!(of_one(&cluster, victim, "klamm_withdrawn"), 1);

    drop(hanging);
    await_readiness(&cluster, victim, 200);
    eventually("it leads again", || {
        (cluster.leader("t", 0) == victim).then_some(())
    });
    assert_eq!(cluster.values("t", 0), numbers(producer.sent));
}

/// If the replica returned meanwhile, records of the removed one would replace its entries and its vote.
#[test]
fn a_replica_that_is_removed_during_a_write_adds_nothing_to_the_journal_afterwards() {
    let cluster = Cluster::start_with(&[
        ("klamm.log.writer", "offload"),
        ("log.dirs", "a,b"),
        ("klamm.reassign.two.replicas.enable", "true"),
    ]);
    cluster.create_topic("t", 1);
    let mut producer = Follower::new(&cluster, "t");
    producer.produce();
    cluster.await_health(0);
    let leader = cluster.leader("t", 0);
    let victim = (leader + 1) % 3;
    let staying = [leader, (leader + 2) % 3].map(|at| cluster.id_of(at));
    // The metadata are in the first log directory, and must not wait behind the write.
    let data = cluster.slots[victim].dir.join("b");
    assert_eq!(alter(&mut cluster.client(victim), ("t", 0), &data), 0);
    arrives(&mut cluster.client(victim), ("t", 0), &data);
    let segment = first_segment(&data, "t", 0);
    let hanging = HangingCalls::start(&cluster, victim, "pwritev", FOREVER, &[segment]);
    // The first record that reaches the victim hangs. The change of the members waits behind it.
    for _ in 0..20 {
        producer.produce();
    }
    assert_eq!(
        reassign(&mut cluster.client(leader), "t", Some(&staying)),
        0
    );
    eventually("the replica is removed", || {
        (!data.join("t-0").exists()).then_some(())
    });

    // The broker is ready again when the write has ended.
    await_readiness(&cluster, victim, 503);
    drop(hanging);
    await_readiness(&cluster, victim, 200);
    let journal = data.join("klamm.journal");
    let dump = cluster.out(victim, &format!("dump {}", journal.display()));
    let (before, after) = dump
        .rsplit_once(" record: DropGroup")
        .expect("it is dropped");
    let group = before
        .lines()
        .next_back()
        .expect("the line names the group");
    assert!(!after.contains(group), "{dump}");
}

#[test]
fn clients_are_disconnected_while_the_data_plane_is_stuck() {
    let cluster = Cluster::start_with(&[SOON, ("klamm.log.writer", "inline")]);
    cluster.create_topic("t", 1);
    cluster.await_health(0);
    let victim = cluster.leader("t", 0);
    let port = cluster.slots[victim].client_port;
    let mut client = cluster.client(victim);
    let hanging = HangingCalls::writes(&cluster, victim, "t");
    let request = produce_request("t", 0, ALL, &batch(&[b"a"]));
    client.send_produce(&request).expect("it is connected");
    assert!(client.is_closed_by_broker(), "the client waits");
    let refusal = Client::try_connect(port).err().map(|error| error.kind());
    assert_eq!(refusal, Some(ErrorKind::ConnectionRefused));
    let successor = leader_as_told(&mut cluster.client((victim + 1) % 3), "t", 0);
    assert!(successor.is_some_and(|successor| successor != i32::from(port)));

    drop(hanging);
    cluster
        .broker(victim)
        .says("its clients were sent to other brokers");
    cluster.await_health(victim);
    assert!(leader_as_told(&mut Client::connect(port), "t", 0).is_some());
}

/// Longer than the watchdog needs to notice a data plane that is stuck.
const STUCK: Duration = Duration::from_secs(9);

/// Checks that a producer keeps its connection to `victim`, whose write hangs. The `paused` brokers do not
/// work either in that time.
fn check_producer_waits(cluster: &Cluster, victim: usize, paused: &[usize]) {
    const LEADER: i16 = 1;
    let mut client = cluster.client(victim);
    let hanging = HangingCalls::writes(cluster, victim, "t");
    let signal = |signal| {
        paused
            .iter()
            .for_each(|at| cluster.broker(*at).process.signal(signal))
    };
    let request = produce_request("t", 0, LEADER, &batch(&[b"a"]));
    let producing = std::thread::spawn(move || client.try_call(9, &request).is_ok());
    signal(Signal::STOP);
    std::thread::sleep(STUCK);
    assert!(
        !producing.is_finished(),
        "the producer was disconnected, or nothing hangs"
    );
    signal(Signal::CONT);
    drop(hanging);
    assert!(
        producing.join().expect("it does not panic"),
        "it gets a response"
    );
}

#[test]
fn a_stuck_data_plane_keeps_the_producers_of_a_partition_with_one_replica() {
    let cluster = Cluster::start_with(&[("klamm.log.writer", "inline")]);
    cluster.create_topic_on("t", &[0]);
    check_producer_waits(&cluster, 0, &[]);
}

#[test]
fn a_stuck_data_plane_keeps_its_clients_if_too_few_brokers_work() {
    let cluster = Cluster::start_with(&[SOON, ("klamm.log.writer", "inline")]);
    cluster.create_topic("t", 1);
    cluster.await_health(0);
    let victim = cluster.leader("t", 0);
    check_producer_waits(&cluster, victim, &[(victim + 1) % 3]);
}

#[test]
fn a_disk_counts_as_hanging_if_many_slow_writes_wait_for_each_other() {
    const PARTITIONS: i32 = 12;
    let cluster = Cluster::start_with(&[SOON, ("klamm.log.writer", "offload")]);
    cluster.create_topic("t", PARTITIONS);
    cluster.await_health(0);
    let data = cluster.slots[0].dir.data();
    let segments = (0..PARTITIONS).map(|partition| first_segment(&data, "t", partition));
    let each_write = Duration::from_secs(1);
    let _slow = HangingCalls::start(
        &cluster,
        0,
        "pwritev",
        each_write,
        &Vec::from_iter(segments),
    );
    let mut clients = [0, 1, 2].map(|at| cluster.client(at));
    for partition in 0..PARTITIONS {
        let request = produce_request("t", partition, ALL, &batch(&[b"a"]));
        let leader = &mut clients[cluster.leader("t", partition)];
        leader.send_produce(&request).expect("it is connected");
    }
    cluster.broker(0).says("the disk of a log directory hangs");
}

#[test]
fn a_second_disk_that_hangs_does_not_stop_the_metadata() {
    /// More than one log directory has threads.
    const PARTITIONS: i32 = 24;
    let mut cluster = Cluster::start_with(&[SOON]);
    let second = cluster.slots[0].dir.join("second");
    let log_dirs = format!(
        "{},{}",
        cluster.slots[0].dir.data().display(),
        second.display()
    );
    cluster.stop(0);
    cluster.start_one_with(0, &[("log.dirs", &log_dirs)]);
    cluster.create_topic("t", PARTITIONS);
    cluster.await_health(0);
    let segments = (0..PARTITIONS).map(|partition| first_segment(&second, "t", partition));
    let segments = Vec::from_iter(segments.filter(|segment| segment.exists()));
    let _hanging = HangingCalls::start(&cluster, 0, "fdatasync", FOREVER, &segments);
    eventually("the disk counts as hanging", || {
        for partition in 0..PARTITIONS {
            let request = produce_request("t", partition, ALL, &batch(&[b"a"]));
            cluster
                .client(cluster.leader("t", partition))
                .call(9, &request);
        }
        (of_one(&cluster, 0, "klamm_withdrawn") == 1).then_some(())
    });
    let own_id = cluster.id_of(0);
    eventually("another broker is the controller", || {
        let controller = cluster.json(1, "cluster status")["controller"].as_i64()?;
        (controller != i64::from(own_id)).then_some(())
    });

    // This waits until all brokers know the leaders.
    cluster.create_topic("later", 4);
    assert!(!second.join("later-0").exists() && !second.join("later-1").exists());
}

#[test]
fn an_isolated_broker_sends_clients_to_the_others() {
    let cluster = Cluster::start_with(&[SOON]);
    cluster.create_topic("t", 1);
    cluster.await_health(0);
    let victim = cluster.leader("t", 0);
    let port = i32::from(cluster.slots[victim].client_port);
    let signal_others = |signal| {
        let others = (0..3).filter(|at| *at != victim);
        others.for_each(|at| cluster.broker(at).process.signal(signal));
    };
    signal_others(Signal::STOP);
    let reason = await_readiness(&cluster, victim, 503);
    assert!(reason.contains("cannot reach most"), "{reason}");
    let mut client = cluster.client(victim);
    assert_eq!(
        client.produce("t", &batch(&[b"a"])),
        Err(NOT_LEADER_OR_FOLLOWER)
    );
    assert_eq!(metadata(&mut client, "t").brokers.len(), 3);
    assert!(leader_as_told(&mut client, "t", 0).is_some_and(|leader| leader != port));

    signal_others(Signal::CONT);
    await_readiness(&cluster, victim, 200);
}

#[test]
fn the_last_running_broker_stays_ready() {
    let mut cluster = Cluster::start_with(&[SOON]);
    cluster.await_health(0);
    cluster.stop(1);
    cluster.stop(2);
    cluster.broker(0).says("cannot reach most of the others");
    let answer = ask(cluster.admin_port(0), "GET", "/health/ready", "");
    assert_eq!(answer.map(|answer| answer.status), Some(200));
}

#[test]
fn a_broker_with_a_wrong_clock_withdraws_unless_it_is_the_last_one() {
    let mut cluster = Cluster::start_with(&[SOON]);
    cluster.stop(0);
    cluster.wrap = |mut command| {
        wrong_clock::set_ahead(&mut command);
        command
    };
    cluster.start_without_controller(0);
    eventually("the clock is the reason", || {
        await_readiness(&cluster, 0, 503)
            .contains("clock")
            .then_some(())
    });
    cluster.stop(1);
    cluster.stop(2);
    await_readiness(&cluster, 0, 200);
}

#[test]
fn a_leader_is_elected_again_if_one_follower_is_down_and_the_other_has_lost_power() {
    let mut cluster = Cluster::start();
    cluster.create_topic("t", 1);
    let leader = cluster.leader("t", 0);
    let rebooted = (leader + 1) % 3;
    cluster.stop((leader + 2) % 3);
    Follower::new(&cluster, "t").produce();
    cluster.kill(rebooted);
    let boot_file = cluster.slots[rebooted].dir.data().join("klamm.boot");
    let text = std::fs::read_to_string(&boot_file).expect("it exists");
    std::fs::write(&boot_file, text.replace("boot.id=", "boot.id=another"))
        .expect("it can be written");
    eventually("the leader steps down", || {
        leader_as_told(&mut cluster.client(leader), "t", 0)
            .is_none()
            .then_some(())
    });
    cluster.start_one(rebooted);
    assert_eq!(cluster.values("t", 0), numbers(1));
}

#[test]
fn a_leader_is_elected_although_the_longer_log_is_on_a_full_disk() {
    const FULL: usize = 0;
    let mut cluster = Cluster::of(3);
    cluster.slots[FULL].disk = Some(SmallDisk::mount(64));
    cluster.start_all();
    cluster.create_topic("t", 1);
    cluster.stop(2);
    Follower::new(&cluster, "t").produce();
    let disk = cluster.slots[FULL].disk.as_ref().expect("it has one");
    // Without the ballast, the entries have to be forgotten.
    std::fs::remove_file(disk.path("klamm.ballast")).expect("it exists");
    disk.fill();
    eventually("the other broker leads", || {
        (cluster.leader("t", 0) == 1).then_some(())
    });
    let mut client = cluster.client(1);
    const LEADER: i16 = 1;
    let large = produce_request("t", 0, LEADER, &batch(&[&vec![b'x'; 900_000]]));
    eventually("entries wait for room", || {
        client.call(9, &large);
        (of_one(&cluster, 1, "klamm_follower_lag_entries") > 20).then_some(())
    });
    cluster.kill(1);
    cluster.start_one(2);
    assert_eq!(cluster.values("t", 0)[0], "0");
}
