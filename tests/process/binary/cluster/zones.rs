//! The metrics of traffic between zones and `klamm cluster cost`, compared with known traffic.

use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::{FetchRequest, TopicName};
use serde_json::{Value, json};

use super::Cluster;
use crate::broker::Broker;
use crate::client::Client;
use crate::http::ask;
use crate::process::Process;
use crate::requests::{batch, text};
use crate::support::{TempDir, eventually};
use crate::topology;

const RACKS: [&str; 3] = ["az1", "az2", "az3"];
const REPLICATION: &str = "klamm_zone_replication_bytes_total";
const CLIENTS: &str = "klamm_zone_client_bytes_total";

/// Starts a broker in each rack.
fn start(settings: &[(&str, &str)]) -> Cluster {
    let mut cluster = Cluster::of(3);
    let processes = [0, 1, 2].map(|at| {
        let own = [("broker.rack", RACKS[at]), ("klamm.balance", "off")];
        Process::start(cluster.command(at, &[&own[..], settings].concat()))
    });
    for (slot, process) in cluster.slots.iter_mut().zip(processes) {
        process.says("is ready");
        slot.broker = Some(Broker::that_runs(process, slot.client_port));
    }
    topology::await_three_voters(|| Some(cluster.any_client()));
    cluster
}

/// The sum of a broker's series that have all these label values.
pub(super) fn metric(cluster: &Cluster, at: usize, name: &str, values: &[&str]) -> u64 {
    let metrics = ask(cluster.admin_port(at), "GET", "/metrics", "").expect("an answer");
    let lines = metrics.body.lines().filter(|line| {
        line.starts_with(name)
            && values
                .iter()
                .all(|value| line.contains(&format!("\"{value}\"")))
    });
    lines
        .filter_map(|line| line.rsplit(' ').next()?.parse::<u64>().ok())
        .sum()
}

/// Produces uncompressed batches of half a megabyte, and returns their size.
fn produce(client: &mut Client, batches: u64) -> u64 {
    let large = batch(&[&vec![b'x'; 500_000]]);
    for _ in 0..batches {
        client.produce("t", &large).expect("it is led");
    }
    batches * large.size_bytes() as u64
}

/// Fetches the first batch as a consumer with this `client.rack`.
fn fetch(client: &mut Client, rack: &str) {
    let topic = FetchTopic::default()
        .with_topic(TopicName(text("t")))
        .with_partitions(vec![FetchPartition::default().with_partition_max_bytes(1)]);
    let request = FetchRequest::default()
        .with_rack_id(text(rack))
        .with_topics(vec![topic]);
    assert_eq!(
        client.call(11, &request).responses[0].partitions[0].error_code,
        0
    );
}

/// The element of a list whose field has this value, or null.
fn find<'a>(list: &'a Value, field: &str, value: &str) -> &'a Value {
    let mut elements = list.as_array().expect("a list").iter();
    elements
        .find(|element| element[field] == value)
        .unwrap_or(&Value::Null)
}

/// Checks that an amount in the bill is that for so many bytes in its period. Heartbeats may add a tenth.
fn assert_billed(cost: &Value, traffic: &str, field: &str, bytes: u64) {
    let number = |value: &Value| value.as_f64().unwrap_or_else(|| panic!("{cost}"));
    let dollars = bytes as f64 / f64::from(1 << 30) * number(&cost["price"]);
    let monthly = |seconds: &str| dollars * 730.0 * 3600.0 / number(&cost[seconds]);
    let expected = monthly("seconds_max") * 0.99..=monthly("seconds_min") * 1.1;
    let found = number(&find(&cost["items"], "traffic", traffic)[field]);
    assert!(expected.contains(&found), "{traffic}: {expected:?} {cost}");
}

#[test]
fn clients_are_counted_by_their_rack_or_else_by_their_network() {
    let cluster = start(&[]);
    cluster.create_topic("t", 1);
    let leader = cluster.leader("t", 0);
    let follower = (leader + 1) % 3;
    let counted = |traffic| {
        ["same", "other", "unknown"].map(|zone| metric(&cluster, leader, CLIENTS, &[traffic, zone]))
    };
    let mut producer = cluster.client(leader);
    let size = produce(&mut producer, 1);
    let mut mistaken = cluster.client(leader);
    fetch(&mut mistaken, "us-east-1a");
    for rack in [RACKS[leader], RACKS[follower], RACKS[follower], "", ""] {
        fetch(&mut cluster.client(leader), rack);
    }
    assert_eq!(counted("produce"), [0, 0, size]);
    assert_eq!(counted("fetch"), [size, 2 * size, 3 * size]);

    let cost = cluster.json(follower, "cluster cost --price 5");
    assert_billed(&cost, "producers", "measured_dollars", 0);
    assert_billed(&cost, "producers", "estimated_dollars", size * 2 / 3);
    assert_billed(&cost, "consumers", "measured_dollars", 2 * size);
    let shown = cluster.out(follower, "cluster cost --price 5");
    for part in [
        "is estimated",
        "no broker has: \"us-east-1a\"",
        "replica.selector.class=",
    ] {
        assert!(shown.contains(part), "{shown}");
    }

    // The networks also apply to connections that are already open.
    let set = "config set broker default klamm.client.racks";
    let refused = cluster.run(leader, &format!("{set}=127.0.0.1=az1"));
    assert!(refused.err.contains("must look like"), "{}", refused.err);
    let networks = format!(
        "127.0.0.0/8={},127.0.0.0/24={}",
        RACKS[leader], RACKS[follower]
    );
    cluster.out(leader, &format!("{set}={networks} klamm.zone.price=0.5"));
    eventually("the leader has the settings", || {
        (cluster.json(leader, "cluster cost")["price"] == 0.5).then_some(())
    });
    produce(&mut producer, 1);
    fetch(&mut mistaken, "us-east-1a");
    fetch(&mut cluster.client(leader), RACKS[leader]);
    assert_eq!(counted("produce"), [0, size, size]);
    assert_eq!(counted("fetch"), [2 * size, 3 * size, 3 * size]);
    let cost = cluster.json(leader, "cluster cost");
    assert_billed(&cost, "producers", "measured_dollars", size);
    assert_eq!(cost["estimated_dollars"], 0.0, "a new period has begun");
    let cost = cluster.json(follower, "cluster cost --period 1h");
    assert_billed(&cost, "producers", "estimated_dollars", size * 2 / 3);
}

#[test]
fn the_advised_commands_take_replication_off_the_bill() {
    let store = TempDir::new();
    let cluster = start(&[
        (
            "klamm.relay.url",
            &format!("dir:{}", store.path().display()),
        ),
        ("klamm.relay.min.bytes", "0"),
        ("klamm.relay.window.ms", "50"),
        ("klamm.relay.timeout.ms", "10000"),
        ("klamm.zone.price", "10"),
    ]);
    cluster.create_topic("t", 1);
    let leader = cluster.leader("t", 0);
    let sent = |labels: &[&str]| metric(&cluster, leader, REPLICATION, labels);
    let mut producer = cluster.client(leader);
    let size = produce(&mut producer, 10);
    cluster.assert_replicas_equal("t", 0);
    for rack in RACKS.into_iter().filter(|rack| *rack != RACKS[leader]) {
        let bytes = sent(&[rack, "other", "direct"]);
        assert!((size..size + size / 10).contains(&bytes), "{bytes}");
    }
    assert_eq!(sent(&["relay"]) + sent(&["same"]) + sent(&["unknown"]), 0);
    assert_billed(
        &cluster.json((leader + 1) % 3, "cluster cost"),
        "replication",
        "measured_dollars",
        2 * size,
    );

    let commands = |change| {
        find(
            &cluster.json(leader, "cluster cost")["advice"],
            "change",
            change,
        )["commands"]
            .clone()
    };
    let mut follow = |change, setting| {
        let line = format!("config set topic t {setting}");
        eventually(&format!("{setting} is advised"), || {
            produce(&mut producer, 1);
            (commands(change) == json!([format!("klamm {line}")])).then_some(())
        });
        cluster.out(leader, &line);
    };
    follow("relay", "klamm.relay=spare");
    follow("relay", "klamm.relay=all");
    eventually("both followers get the records through the relay", || {
        let direct = sent(&["direct"]);
        let relayed = sent(&["other", "relay"]);
        produce(&mut cluster.client(leader), 10);
        cluster.assert_replicas_equal("t", 0);
        let is_relayed = (sent(&["other", "relay"]) - relayed).abs_diff(2 * size) < size / 10;
        (is_relayed && sent(&["direct"]) - direct < size / 10).then_some(())
    });
    let cost = cluster.json(leader, "cluster cost --price 0");
    let relay = find(&cost["items"], "traffic", "relay");
    assert!(
        relay["bytes_per_second"]["other"].as_f64() > Some(0.0),
        "{cost}"
    );
    assert!(
        cost["dollars"].as_f64() > Some(0.0),
        "requests are billed: {cost}"
    );
    assert_eq!(commands("relay"), Value::Null);

    follow("compression", "compression.type=zstd");
    eventually("no advice is left", || {
        produce(&mut producer, 1);
        (cluster.json(leader, "cluster cost")["advice"] == json!([])).then_some(())
    });
}

#[test]
fn copies_are_counted_and_stay_counted_after_their_broker_is_removed() {
    let mut cluster = start(&[]);
    cluster.create_topic_on("t", &[0]);
    let size = produce(&mut cluster.client(0), 10);
    let [first, third] = [0, 2].map(|at| cluster.id_of(at));
    cluster.out(0, &format!("reassign t --factor 2 --to {first},{third}"));
    cluster.assert_equal_on(&[0, 2], "t", 0);
    assert_billed(
        &cluster.json(1, "cluster cost"),
        "copies",
        "measured_dollars",
        size,
    );
    cluster.out(0, &format!("reassign t --factor 1 --to {first}"));
    let before = metric(&cluster, 0, REPLICATION, &["az3", "direct"]);
    assert!(before > 0);

    cluster.stop(2);
    let result = cluster.run(0, "cluster cost");
    assert!(
        result.out.contains("without the brokers that are missing"),
        "{}",
        result.out
    );
    assert!(
        result.err.contains(&format!("broker {third} are missing")),
        "{}",
        result.err
    );
    eventually("the broker is removed", || {
        cluster.run(0, &format!("cluster remove {third} --dead"));
        (cluster.json(0, "cluster cost")["unreachable"] == json!([])).then_some(())
    });
    assert!(metric(&cluster, 0, REPLICATION, &["az3", "direct"]) >= before);
    assert!(metric(&cluster, 0, REPLICATION, &["az3", "copy"]) >= size);
}
