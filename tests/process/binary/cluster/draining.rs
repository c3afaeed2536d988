//! Drains, removals, repairs, balancing and reassignments, each with one command or none.

use serde_json::json;

use super::metrics::of_one;
use super::moves::{reassign, replicas};
use super::removal::ends_because_it_was_removed;
use super::{Cluster, Follower, metadata, numbers};
use crate::broker::is_rejected;
use crate::http::ask;
use crate::support::eventually;

const SOON: (&str, &str) = ("klamm.leader.restore.delay.ms", "0");
const BROKERS: i8 = 4;

/// Four brokers. The topic `t` has its replicas on the first three.
fn four_with(settings: &'static [(&'static str, &'static str)], partitions: i32) -> Cluster {
    let mut cluster = Cluster::start_three_of_four_with(settings);
    cluster.create_topic("t", partitions);
    cluster.start_one(3);
    cluster.await_field(0, 4, "state", "ready");
    cluster.await_health(0);
    cluster
}

pub(super) fn controller(cluster: &Cluster, asked: usize) -> usize {
    let id = eventually("there is a controller", || {
        cluster.json(asked, "cluster status")["controller"].as_i64()
    });
    cluster.slot_of_broker(id as i32)
}

fn limit_moves(cluster: &Cluster, bytes_per_second: &str) {
    let setting = "klamm.move.bytes.per.second";
    eventually("the limit is set", || {
        let code = cluster
            .any_client()
            .alter(BROKERS, "", setting, Some(bytes_per_second));
        (code == 0).then_some(())
    });
}

#[test]
fn one_command_on_the_controller_drains_and_removes_it_without_a_trace() {
    let mut cluster = four_with(&[SOON], 6);
    let mut follower = Follower::new(&cluster, "t");
    (0..50).for_each(|_| follower.produce());
    let at = controller(&cluster, 0);
    let id = cluster.id_of(at);
    let said = cluster.out(at, "cluster drain self --remove");
    assert_eq!(said, format!("broker {id} has been removed\n"));
    ends_because_it_was_removed(&mut cluster, at);
    assert_eq!(cluster.values("t", 0), numbers(50));

    for other in cluster.running() {
        cluster.await_field(other, id, "state", "removed");
        let told = metadata(&mut cluster.client(other), "t");
        assert!(told.brokers.iter().all(|broker| broker.node_id.0 != id));
        for partition in &told.topics[0].partitions {
            assert_eq!(partition.replica_nodes.len(), 3);
            assert!(
                partition
                    .replica_nodes
                    .iter()
                    .all(|replica| replica.0 != id)
            );
        }
        let metrics = ask(cluster.admin_port(other), "GET", "/metrics", "").expect("an answer");
        assert!(!metrics.body.contains(&format!("broker=\"{id}\"")));
        cluster.broker(other).assert_no_errors();
    }
    let voters = eventually("there is a controller", || cluster.voting());
    assert!(voters.len() == 3 && !voters.contains(&id), "{voters:?}");
    let other = cluster.running().next().expect("three run");
    for repeated in [format!("drain {id} --remove"), format!("remove {id}")] {
        assert_eq!(cluster.out(other, &format!("cluster {repeated}")), said);
    }
    let undrain = cluster.run(other, &format!("cluster undrain {id}"));
    undrain.refused(1, &["has been removed, and cannot return"]);
    is_rejected(cluster.command(at, &[]), &["has been removed"]);
}

#[test]
fn a_drain_obeys_its_limit_survives_the_controller_and_can_be_cancelled() {
    let mut cluster = four_with(&[SOON], 1);
    cluster.fill("t", 50);
    limit_moves(&cluster, "200000");
    let killed = controller(&cluster, 3);
    let id = cluster.id_of((killed + 1) % 3);
    let drain = format!("cluster drain {id}");
    let waited = cluster.run(3, &format!("{drain} --wait 2s"));
    waited.refused(4, &[&format!("`klamm cluster undrain {id}` cancels it")]);
    eventually("the copy has begun", || {
        (of_one(&cluster, 3, "klamm_moved_bytes_total") > 0).then_some(())
    });
    let state = cluster.json(3, &format!("{drain} --no-wait"));
    assert!(state["bytes_left"].as_u64() > Some(10_000_000), "{state}");
    let running = cluster.json(3, "reassign list");
    assert!(
        running["to"]
            .as_array()
            .expect("a list")
            .contains(&json!(4))
    );

    cluster.out(3, &format!("cluster undrain {id}"));
    cluster.await_field(3, 4, "replicas", 0);
    cluster.await_field(3, id, "replicas", 1);

    cluster.out(3, &format!("{drain} --no-wait"));
    cluster.kill(killed);
    cluster.start_one(killed);
    limit_moves(&cluster, "-1");
    assert_eq!(cluster.out(3, &drain), format!("broker {id} is drained\n"));
    assert_eq!(cluster.values("t", 0).len(), 50);
    // A drained broker has no vote, but still follows the metadata.
    assert!(!eventually("a controller answers", || cluster.voting()).contains(&id));
    cluster.create_topic("later", 3);
    cluster.await_field((killed + 1) % 3, id, "replicas", 0);
}

#[test]
fn a_small_log_does_not_wait_for_the_copies_of_large_ones() {
    let cluster = four_with(&[SOON], 1);
    let large = ["large-1", "large-2"];
    let brokers = [0, 1, 2].map(|at| cluster.id_of(at));
    for topic in large {
        cluster.create_topic_on(topic, &[0]);
        cluster.fill(topic, 34);
    }
    cluster.fill("t", 1);
    // The large logs take more than a minute.
    limit_moves(&cluster, "400000");
    let mut client = cluster.any_client();
    for topic in large {
        assert_eq!(reassign(&mut client, topic, Some(&[4])), 0);
    }
    eventually("the copies have begun", || {
        (of_one(&cluster, 3, "klamm_moved_bytes_total") > 300_000).then_some(())
    });
    let wanted = [brokers[0], brokers[1], 4];
    assert_eq!(reassign(&mut client, "t", Some(&wanted)), 0);
    let said = cluster.broker(3).says("a copy has replaced the log");
    assert!(said.contains("partition=t-0"), "{said}");
}

#[test]
fn impossible_commands_are_rejected_with_the_reason_and_change_nothing() {
    let mut cluster = Cluster::start_with(&[SOON]);
    cluster.create_topic("t", 1);
    let check = |cluster: &Cluster, line: &str, code, text: &str| {
        cluster.run(0, line).refused(code, &[text]);
    };
    check(
        &cluster,
        "cluster drain 3",
        1,
        "`klamm reassign t --factor 2`",
    );
    check(&cluster, "cluster drain 9", 1, "has brokers 1, 2 and 3");
    check(
        &cluster,
        "cluster drain three",
        2,
        "a broker's id, or `self`",
    );
    check(
        &cluster,
        "cluster remove 3",
        1,
        "`klamm cluster drain 3 --remove`",
    );
    check(&cluster, "cluster remove 3 --dead", 1, "is running");
    check(&cluster, "reassign t --factor 4", 1, "lower --factor");
    check(
        &cluster,
        "reassign u --factor 1",
        1,
        "there is no topic \"u\"",
    );
    check(&cluster, "reassign t", 2, "--to");
    let port = cluster.admin_port(0);
    for (method, path, body, status) in [
        ("PUT", "/cluster/brokers/1/duty", "drains", 400),
        (
            "PUT",
            "/cluster/brokers/1/duty",
            r#"{"duty": "follows", "broker": 2}"#,
            400,
        ),
        (
            "PUT",
            "/cluster/brokers/-1/duty",
            r#"{"duty": "follows"}"#,
            400,
        ),
        ("DELETE", "/cluster/brokers/1?daed=true", "", 400),
        ("POST", "/cluster/balance?dry_run=true", "", 400),
        ("GET", "/cluster/brokers/4", "", 404),
        ("GET", "/clusters", "", 404),
        ("POST", "/cluster/brokers/1/duty", "", 405),
    ] {
        let answer = ask(port, method, path, body).expect("an answer");
        assert_eq!(answer.status, status, "{method} {path} {}", answer.body);
    }
    let status = cluster.json(0, "cluster status");
    let brokers = status["brokers"].as_array().expect("a list");
    assert!(
        brokers
            .iter()
            .all(|broker| broker["duty"] == "full" && broker["replicas"] == 1)
    );

    cluster.kill(1);
    cluster.kill(2);
    eventually("the command fails for lack of a controller", || {
        let did = crate::binary::commands::did(&mut cluster.klamm(0, "cluster drain 3 --new"));
        assert_eq!(did.code, 3, "{}", did.err);
        did.err.contains("there is no controller").then_some(())
    });
}

#[test]
fn a_broker_that_follows_hands_over_its_partitions_and_gets_them_back() {
    let cluster = Cluster::start_with(&[SOON]);
    cluster.create_topic("t", 6);
    cluster.create_topic_on("alone", &[1]);
    let id = cluster.id_of(1);
    cluster.await_field(0, id, "leads", 3);
    cluster.out(0, &format!("cluster drain {id} --leaders --reason kernel"));
    cluster.await_field(0, id, "leads", 1);
    assert_eq!(of_one(&cluster, 1, "klamm_broker_duty"), 2);
    assert!(cluster.out(2, "cluster brokers").contains("kernel"));
    cluster.out(0, &format!("cluster undrain {id}"));
    cluster.await_field(0, id, "leads", 3);

    // The broker gets a replica of a new topic only if that needs it.
    cluster.out(0, &format!("cluster drain {id} --leaders"));
    cluster.out(0, "topic create two --partitions 1 --replication 2");
    cluster.out(0, "topic create three --partitions 1 --replication 3");
    let has_replica = |topic| replicas(&mut cluster.client(0), topic).contains(&id);
    assert!(!has_replica("two") && has_replica("three"));
}

#[test]
fn the_replicas_of_a_lost_broker_are_rebuilt_without_a_command() {
    let mut cluster = four_with(&[SOON, ("klamm.broker.dead.ms", "2000")], 3);
    let mut follower = Follower::new(&cluster, "t");
    (0..50).for_each(|_| follower.produce());
    let lost = cluster.id_of(1);
    cluster.kill(1);
    cluster.await_field(0, lost, "replicas", 0);
    cluster.await_field(0, 4, "replicas", 3);
    cluster.assert_replicas_equal("t", 0);
    assert_eq!(cluster.values("t", 0), numbers(50));
    let advice = format!("it holds nothing; start it, or `klamm cluster remove {lost}`");
    cluster.run(0, "cluster health").refused(1, &[&advice]);
    cluster.out(0, &format!("cluster remove {lost}"));
    cluster.await_health(0);
}

#[test]
fn a_partition_that_has_lost_its_majority_continues_only_if_the_loss_is_accepted() {
    let mut cluster = four_with(&[SOON], 1);
    cluster.create_topic_on("pair", &[0, 3]);
    let mut follower = Follower::new(&cluster, "pair");
    (0..20).for_each(|_| follower.produce());
    cluster.kill(3);
    eventually("the partition has no leader", || {
        let said = cluster.run(1, "cluster health").err;
        said.contains("no leader (pair-0)").then_some(())
    });
    let refused = cluster.run(1, "cluster remove 4 --dead");
    refused.refused(1, &["(pair-0)", "--accept-loss"]);
    cluster.out(1, "cluster remove 4 --dead --accept-loss");
    let now = replicas(&mut cluster.client(1), "pair");
    assert!(now.len() == 2 && !now.contains(&4), "{now:?}");
    assert_eq!(cluster.values("pair", 0), numbers(20));
    cluster.await_health(1);
}

#[test]
fn a_new_broker_gets_its_share_on_request_or_after_the_delay() {
    let cluster = four_with(&[SOON], 8);
    let plan = cluster.out(1, "cluster balance --dry-run");
    assert_eq!(plan.matches(" balance\n").count(), 6, "{plan}");
    assert_eq!(cluster.json(1, "cluster brokers 4")["replicas"], 0);
    assert_eq!(
        cluster.out(1, "cluster balance"),
        "the cluster is balanced\n"
    );
    for id in 1..=4 {
        cluster.await_field(1, id, "replicas", 6);
        cluster.await_field(1, id, "leads", 2);
    }
    cluster.out(1, "cluster drain 4");
    cluster.out(1, "cluster undrain 4");
    let delay = cluster
        .any_client()
        .alter(BROKERS, "", "klamm.balance.delay.ms", Some("1000"));
    assert_eq!(delay, 0);
    cluster.await_field(1, 4, "replicas", 6);
}

#[test]
fn a_topic_changes_its_brokers_and_its_factor_with_one_command_each() {
    let cluster = four_with(&[SOON], 2);
    let mut follower = Follower::new(&cluster, "t");
    (0..20).for_each(|_| follower.produce());
    let check = |line: &str, expected: &[i32]| {
        cluster.out(2, line);
        let mut found = replicas(&mut cluster.client(2), "t");
        found.sort_unstable();
        assert_eq!(found, expected, "{line}");
        assert_eq!(cluster.values("t", 0), numbers(20));
    };
    check("reassign t --to 2,3,4", &[2, 3, 4]);
    check("reassign t --to 1 --factor 1", &[1]);
    check("reassign t --factor 4", &[1, 2, 3, 4]);
    // As a Windows editor saves the output of Kafka's tool.
    let plan = r#"{"version":1,"partitions":[{"topic":"t","partition":0,"replicas":[4,2],"log_dirs":["any","any"]}]}"#;
    let file = cluster.slots[0].dir.join("plan.json");
    std::fs::write(&file, format!("\u{feff}{plan}\r\n")).expect("written");
    check(&format!("reassign --file {}", file.display()), &[2, 4]);
    assert_eq!(
        cluster.out(2, "reassign list"),
        "no reassignment is in progress\n"
    );
}
