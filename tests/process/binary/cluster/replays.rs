//! A replay continues when the controller dies.

use serde_json::{Value, json};

use super::Cluster;
use super::encryption::SECRET;
use crate::http::ask;
use crate::process::{binary, command};
use crate::requests::batch;
use crate::support::eventually;

const COUNT: usize = 1500;

/// Returns a broker's description of the only replay; null while there is no controller.
fn known(cluster: &Cluster, at: usize) -> Value {
    let answer = ask(cluster.admin_port(at), "GET", "/replays", "").expect("it answers");
    if answer.status != 200 {
        return Value::Null;
    }
    let mut replays: Value = serde_json::from_str(&answer.body).expect("JSON");
    replays[0].take()
}

/// Creates the topic `orders`, and returns its values.
fn fill(cluster: &Cluster) -> Vec<String> {
    cluster.create_topic("orders", 1);
    let values: Vec<_> = (0..COUNT).map(|number| number.to_string()).collect();
    for values in values.chunks(100) {
        let values: Vec<_> = values.iter().map(String::as_bytes).collect();
        let mut client = cluster.client(cluster.leader("orders", 0));
        client.produce("orders", &batch(&values)).expect("it leads");
    }
    values
}

fn controller(cluster: &Cluster) -> Option<usize> {
    let status = ask(cluster.admin_port(0), "GET", "/cluster", "")?;
    let status: Value = serde_json::from_str(&status.body).expect("JSON");
    Some(cluster.slot_of_broker(status["controller"].as_i64()? as i32))
}

#[test]
fn a_replay_in_a_terminal_succeeds_although_the_controller_dies() {
    let mut cluster = Cluster::start();
    let values = fill(&cluster);
    cluster.create_topic("again", 1);
    let addresses = (0..3).map(|at| format!("127.0.0.1:{}", cluster.broker(at).port()));
    let mut replay = command(binary());
    replay.args("replay run orders --to again --name x --rate 300 --timeout 5s".split(' '));
    replay.env("KLAMM_BOOTSTRAP", Vec::from_iter(addresses).join(","));
    let mut replay = replay.spawn().expect("it starts");
    eventually("some records are copied", || {
        cluster.values("again", 0).pop()
    });
    let at = eventually("there is a controller", || controller(&cluster));
    cluster.kill(at);
    assert!(replay.wait().expect("it ends").success());
    assert_eq!(cluster.values("again", 0), values);
}

#[test]
fn another_controller_continues_a_replay_without_duplicates() {
    let mut cluster = Cluster::start_with(&[SECRET]);
    let values = fill(&cluster);
    let request =
        json!({"topic": "orders", "to": "again", "name": "x", "create_target": true, "rate": 200});
    let begun = eventually("the controller begins", || {
        let at = controller(&cluster)?;
        let other = cluster.admin_port((at + 1) % 3);
        let answer = ask(other, "POST", "/replays", &request.to_string())?;
        (answer.status == 200).then_some(at)
    });
    for at in 0..3 {
        let job = ask(cluster.admin_port(at), "POST", "/recovery?deleted=true", "");
        assert_eq!(job.expect("it answers").status, 200);
    }
    eventually("some records are copied", || {
        let copied = known(&cluster, (begun + 1) % 3)["progress"]["copied"].as_u64();
        (copied? > 100).then_some(())
    });
    cluster.kill(begun);
    let other = cluster.running().next().expect("two are left");
    eventually("another controller continues the replay", || {
        (known(&cluster, other)["state"] == "done").then_some(())
    });
    assert_eq!(known(&cluster, other)["progress"]["copied"], COUNT);
    assert_eq!(cluster.values("again", 0), values);
}
