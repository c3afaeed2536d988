//! A replay continues when the controller that runs it dies.

use serde_json::{Value, json};

use super::Cluster;
use super::encryption::SECRET;
use crate::http::ask;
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

#[test]
fn another_controller_continues_a_replay_without_duplicates() {
    let mut cluster = Cluster::start_with(&[SECRET]);
    cluster.create_topic("orders", 1);
    let values: Vec<_> = (0..COUNT).map(|number| number.to_string()).collect();
    for values in values.chunks(100) {
        let values: Vec<_> = values.iter().map(String::as_bytes).collect();
        let mut client = cluster.client(cluster.leader("orders", 0));
        client.produce("orders", &batch(&values)).expect("it leads");
    }
    let request =
        json!({"topic": "orders", "to": "again", "name": "x", "create_target": true, "rate": 200});
    let begun = eventually("the controller begins", || {
        let status = ask(cluster.admin_port(0), "GET", "/cluster", "")?;
        let status: Value = serde_json::from_str(&status.body).expect("JSON");
        let at = cluster.slot_of_broker(status["controller"].as_i64()? as i32);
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
