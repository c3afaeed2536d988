//! Brokers that do not belong to the cluster are refused with a reason, and nothing is lost.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpStream};

use rustix::process::Signal;

use super::{Cluster, numbers};
use crate::binary::directories::copy_all;
use crate::broker::{Broker, is_rejected, refusal};
use crate::requests::batch;
use crate::support::{LIMIT, TempDir};

#[test]
fn a_broker_of_another_cluster_is_refused_and_logs_the_reason() {
    let cluster = Cluster::start();
    let dir = TempDir::new();
    // A broker that ran alone and has data.
    Broker::start(&dir, &[]).stop();
    let seeds = cluster.seeds.as_str();
    let settings = [
        ("klamm.seed.brokers", seeds),
        ("klamm.peer.listener", "127.0.0.1:0"),
    ];
    is_rejected(
        crate::broker::serve(&dir, &settings),
        &["the cluster refuses this broker", "belongs to cluster"],
    );
    assert_eq!(cluster.running().count(), 3);
    cluster.create_topic("t", 1);
}

#[test]
fn a_broker_with_the_id_of_another_broker_is_refused() {
    let cluster = Cluster::start();
    let dir = TempDir::new();
    let settings = [
        ("klamm.seed.brokers", cluster.seeds.as_str()),
        ("klamm.peer.listener", "127.0.0.1:0"),
        ("node.id", "1"),
    ];
    is_rejected(
        crate::broker::serve(&dir, &settings),
        &["Broker 1 is registered with directory"],
    );
}

#[test]
fn a_broker_with_the_peer_address_of_another_broker_is_refused() {
    let cluster = Cluster::start();
    let dir = TempDir::new();
    let taken = format!("127.0.0.1:{}", cluster.slots[1].peer_port);
    let settings = [
        ("klamm.seed.brokers", cluster.seeds.as_str()),
        ("klamm.peer.listener", "127.0.0.1:0"),
        ("klamm.peer.advertised", taken.as_str()),
    ];
    is_rejected(
        crate::broker::serve(&dir, &settings),
        &[&format!("already advertises {taken}")],
    );
}

#[test]
fn a_broker_with_a_copy_of_another_brokers_data_is_refused() {
    let mut cluster = Cluster::start();
    cluster.create_topic("t", 1);
    cluster.stop(1);
    let copy = TempDir::new();
    copy_all(&cluster.slots[1].dir.data(), &copy.data());
    cluster.start_one(1);
    cluster.assert_replicas_equal("t", 0);
    let lost = |cluster: &Cluster| -> usize {
        let lines = cluster
            .running()
            .flat_map(|at| cluster.broker(at).process.lines());
        lines
            .filter(|line| line.contains("lost the connection to a broker"))
            .count()
    };
    let before = lost(&cluster);
    let of_others: Vec<_> = [0, 2]
        .map(|at| format!("127.0.0.1:{}", cluster.slots[at].peer_port))
        .to_vec();
    // The broker finds the original itself in the first case, and learns about it from the others
    // in the second.
    for seeds in [cluster.seeds.clone(), of_others.join(",")] {
        let settings = [
            ("klamm.seed.brokers", seeds.as_str()),
            ("klamm.peer.listener", "127.0.0.1:0"),
        ];
        is_rejected(
            crate::broker::serve(&copy, &settings),
            &["is already running at 127.0.0.1:", "with the same data"],
        );
    }
    assert_eq!(lost(&cluster), before);
    let leader = cluster.leader("t", 0);
    assert_eq!(cluster.client(leader).produce("t", &batch(&[b"0"])), Ok(0));
    cluster.assert_replicas_equal("t", 0);
}

#[test]
fn invalid_bytes_on_the_peer_port_only_end_their_connection() {
    let cluster = Cluster::start();
    cluster.create_topic("t", 1);
    let port = cluster.slots[0].peer_port;
    let attempts: [&[u8]; 4] = [
        b"GET / HTTP/1.1\r\n\r\n",
        &[0xff; 64],
        &[0, 0, 0, 4, 1, 2, 3, 4],
        // An incomplete frame.
        &[0, 0, 0x10, 0, b'K'],
    ];
    for bytes in attempts {
        let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).expect("it listens");
        stream.set_read_timeout(Some(LIMIT)).expect("a socket");
        stream.write_all(bytes).expect("it takes bytes");
        let mut rest = Vec::new();
        // The broker closes the connection, possibly after sending a reason.
        let _ = stream.read_to_end(&mut rest);
    }
    let leader = cluster.leader("t", 0);
    assert_eq!(cluster.client(leader).produce("t", &batch(&[b"0"])), Ok(0));
    assert_eq!(cluster.values("t", 0), numbers(1));
}

#[test]
fn an_invalid_peer_address_is_refused_at_the_start() {
    let dir = TempDir::new();
    let said = refusal(crate::broker::serve(
        &dir,
        &[("klamm.seed.brokers", "nowhere")],
    ));
    assert!(
        said.contains("the address of a broker must look like host:9192"),
        "{said}"
    );
}

#[test]
fn a_silent_broker_is_reported_once() {
    let cluster = Cluster::start();
    cluster.create_topic("t", 1);
    cluster.assert_replicas_equal("t", 0);
    let witness = cluster.broker(0);
    let before = witness.process.lines().len();
    cluster.broker(1).process.signal(Signal::STOP);
    let lost = witness.says("reason=the other broker stopped responding");
    let broker = lost.split(' ').find(|word| word.starts_with("broker="));
    let broker = broker.expect("the line names the broker");
    let lines = witness.process.lines().split_off(before);
    let is_report =
        |line: &&String| line.contains("a broker stopped responding") && line.ends_with(broker);
    assert_eq!(lines.iter().filter(is_report).count(), 1, "{lines:#?}");
}
