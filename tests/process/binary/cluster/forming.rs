//! Brokers with empty disks form a cluster, and keep their identity.

use std::collections::BTreeSet;

use super::{Cluster, metadata, numbers};
use crate::broker::{refuses, serve};
use crate::client::Client;
use crate::http::ask;
use crate::process::{Process, binary, command};
use crate::requests::batch;
use crate::support::eventually;

fn brokers(client: &mut Client) -> (String, BTreeSet<i32>) {
    let told = metadata(client, "nothing");
    let cluster = told.cluster_id.map(|id| id.to_string()).unwrap_or_default();
    let brokers = told.brokers.iter().map(|broker| broker.node_id.0);
    (cluster, brokers.collect())
}

/// Waits until all brokers return the same cluster ID and broker IDs, and returns them.
fn agreed(cluster: &Cluster, size: usize) -> (String, BTreeSet<i32>) {
    eventually("all brokers know each other", || {
        let said: BTreeSet<_> = cluster
            .running()
            .map(|at| brokers(&mut cluster.client(at)))
            .collect();
        let first = said.first()?.clone();
        (said.len() == 1 && first.1.len() == size).then_some(first)
    })
}

#[test]
fn three_brokers_with_empty_disks_form_one_cluster_and_keep_their_ids() {
    let mut cluster = Cluster::start();
    let (id, numbers) = agreed(&cluster, 3);
    assert_eq!(id.len(), 22, "{id}");
    for at in 0..3 {
        cluster.stop(at);
    }
    cluster.start_all();
    assert_eq!(agreed(&cluster, 3), (id, numbers));
    for at in 0..3 {
        cluster.broker(at).assert_no_errors();
    }
}

#[test]
fn brokers_without_an_id_leave_the_configured_ids_to_their_owners() {
    // The founder is chosen by chance, so most brokers have no id.
    const IDS: [Option<&str>; 6] = [None, None, None, None, Some("1"), Some("2")];
    let cluster = Cluster::of(IDS.len());
    let start = |(at, id): (usize, Option<&str>)| {
        let mut settings = vec![("klamm.cluster.size", "6")];
        settings.extend(id.map(|id| ("node.id", id)));
        Process::start(cluster.command(at, &settings))
    };
    let processes: Vec<_> = IDS.into_iter().enumerate().map(start).collect();
    eventually("all brokers are in one cluster", || {
        let mut client = Client::try_connect(cluster.slots[0].client_port).ok()?;
        (brokers(&mut client).1.len() == IDS.len()).then_some(())
    });
    drop(processes);
}

#[test]
fn a_topic_with_replicas_on_all_brokers_can_be_created_at_once() {
    let cluster = Cluster::of(3);
    let brokers = [0, 1, 2].map(|at| Process::start(cluster.command(at, &[])));
    let port = cluster.slots[0].client_port;
    eventually("a broker accepts clients", || {
        std::net::TcpStream::connect(("127.0.0.1", port)).ok()
    });
    let mut create = command(binary());
    create.args(["topic", "create", "orders", "--replication", "3"]);
    let bootstrap = format!("127.0.0.1:{port}");
    let created = create.env("KLAMM_BOOTSTRAP", bootstrap).output();
    let created = created.expect("it can be started");
    assert!(created.status.success(), "{created:?}");
    drop(brokers);
}

#[test]
fn a_broker_without_the_others_says_what_it_is_waiting_for() {
    let reason_of = |process: &Process| {
        let line = process.says("admin port: http://");
        let port = line.trim().rsplit_once(':').expect("a port").1;
        let port = port.parse().expect("a port");
        move || ask(port, "GET", "/health/ready", "").expect("an answer")
    };
    let mut cluster = Cluster::of(3);
    let process = Process::start(cluster.command(0, &[]));
    process.says("looking for a cluster: found 1 of the 3 brokers");
    let answer = reason_of(&process)();
    assert_eq!(answer.status, 503);
    assert!(answer.body.contains("looking for a cluster"), "{answer:?}");
    drop(process);

    cluster.start_all();
    (0..3).for_each(|at| cluster.stop(at));
    let process = Process::start(cluster.command(0, &[]));
    let reason = reason_of(&process);
    eventually("it waits for its cluster", || {
        let answer = reason();
        assert_eq!(answer.status, 503);
        answer
            .body
            .contains("waiting for its cluster")
            .then_some(())
    });
}

#[test]
fn a_member_of_a_cluster_needs_the_addresses_of_the_others() {
    let mut cluster = Cluster::start();
    cluster.stop(1);
    refuses(
        serve(&cluster.slots[1].dir, &[]),
        &["belongs to a cluster", "set klamm.seed.brokers"],
    );
    cluster.start_one(1);
    cluster.broker(1).assert_no_errors();
}

#[test]
fn a_fourth_broker_joins_while_the_others_serve() {
    let mut cluster = Cluster::start_three_of_four();
    let (id, _) = agreed(&cluster, 3);
    cluster.start_one(3);
    let (same, numbers) = agreed(&cluster, 4);
    assert_eq!(same, id);
    assert_eq!(numbers.len(), 4);
}

#[test]
fn brokers_that_are_not_seeds_found_no_cluster_of_their_own() {
    // The founder is chosen by chance, so most brokers are not seeds.
    const BROKERS: usize = 8;
    let mut cluster = Cluster::of(BROKERS);
    let seeds: Vec<_> = cluster.seeds.split(',').take(3).collect();
    cluster.seeds = seeds.join(",");
    let start = |at| {
        let process = Process::start(cluster.command(at, &[]));
        process.says("looking for a cluster");
        process
    };
    // Each of these finds three brokers, itself included, while the last seed is missing.
    let order = [0, 1].into_iter().chain(3..BROKERS);
    let _waiting: Vec<_> = order.map(start).collect();
    // It may found the cluster at once, without logging a search.
    let _last_seed = Process::start(cluster.command(2, &[]));
    eventually("all brokers are in one cluster", || {
        let mut client = Client::try_connect(cluster.slots[2].client_port).ok()?;
        (brokers(&mut client).1.len() == BROKERS).then_some(())
    });
}

#[test]
fn topics_created_through_any_broker_exist_on_all() {
    let cluster = Cluster::start();
    agreed(&cluster, 3);
    for at in 0..3 {
        let name = format!("topic-{at}");
        cluster.create_topic(&name, 2);
        let first = batch(&[b"0"]);
        let leader = cluster.leader(&name, 0);
        assert_eq!(cluster.client(leader).produce(&name, &first), Ok(0));
        assert_eq!(cluster.values(&name, 0), numbers(1));
        cluster.assert_replicas_equal(&name, 0);
    }
}

#[test]
fn a_topic_created_on_first_use_has_all_its_replicas() {
    let cluster = Cluster::start();
    let told = cluster.client(2).metadata("first-use");
    let partition = &told.topics[0].partitions[0];
    assert_eq!((told.topics[0].error_code, partition.error_code), (0, 0));
    assert_eq!(partition.replica_nodes.len(), 3);
    assert!(partition.leader_id.0 > 0);
}
