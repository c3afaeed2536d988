//! Output of the client commands while the only brokers that know the answer are down.

use std::process::Output;

use serde_json::{Value, json};

use super::Cluster;
use crate::process::{binary, command};
use crate::support::eventually;

/// Runs `klamm` with these arguments against one of the brokers, with a time limit.
fn run(cluster: &Cluster, words: &[&str]) -> Output {
    let at = cluster.running().next().expect("one runs");
    let mut command = command("timeout");
    command.args(["--kill-after=5", "60"]).arg(binary());
    let bootstrap = format!("127.0.0.1:{}", cluster.slots[at].client_port);
    command.args(words).env("KLAMM_BOOTSTRAP", bootstrap);
    command.output().expect("it runs")
}

fn out(cluster: &Cluster, words: &[&str]) -> String {
    let output = run(cluster, words);
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{words:?} {said}");
    String::from_utf8(output.stdout).expect("text")
}

/// Returns the name of a topic whose only replica is on this broker.
fn topic_on(cluster: &Cluster, slot: usize) -> String {
    let names = (0..20).map(|number| format!("t{number}"));
    let mut names = names.filter(|name| {
        out(
            cluster,
            &[
                "topic",
                "create",
                name,
                "--partitions",
                "1",
                "--replication",
                "1",
            ],
        );
        cluster.leader(name, 0) == slot
    });
    names.next().expect("replicas are spread")
}

#[test]
fn values_that_only_a_dead_broker_knows_are_unknown_and_not_zero() {
    let mut cluster = Cluster::start_with(&[
        ("offsets.topic.replication.factor", "1"),
        ("offsets.topic.num.partitions", "1"),
    ]);
    out(&cluster, &["topic", "create", "read", "--partitions", "1"]);
    let reset = [
        "group",
        "reset",
        "g",
        "--topic",
        "read",
        "--to",
        "end",
        "--execute",
    ];
    out(&cluster, &reset);
    assert!(out(&cluster, &["group", "list"]).contains("g "));
    let coordinator = cluster.leader("__consumer_offsets", 0);
    let topic = topic_on(&cluster, coordinator);
    cluster.kill(coordinator);

    let described = eventually("the topic has no leader", || {
        let described = out(&cluster, &["topic", "describe", &topic, "--output", "json"]);
        let described: Value = serde_json::from_str(&described).expect("JSON");
        (described["without_leader"] == 1).then_some(described)
    });
    let listed = run(&cluster, &["topic", "list"]);
    let notes = String::from_utf8_lossy(&listed.stderr);
    assert!(notes.contains("__consumer_offsets: "), "{notes}");
    let partition = &described["partitions"][0];
    assert_eq!(
        [&partition["leader"], &partition["begin"], &partition["end"]],
        [&Value::Null; 3]
    );
    assert_eq!(partition["replicas"].as_array().map(Vec::len), Some(1));
    assert_eq!(described["configs"], json!([]));

    for (words, expected) in [
        (
            &["group", "describe", "g"][..],
            "the coordinator of group g does not respond",
        ),
        (
            &["group", "list"],
            "a coordinator of consumer groups does not respond",
        ),
    ] {
        let output = run(&cluster, &[words, &["--timeout", "3s"]].concat());
        let said = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(3), "{words:?} {said}");
        assert!(said.contains(expected), "{words:?} {said}");
    }
}
