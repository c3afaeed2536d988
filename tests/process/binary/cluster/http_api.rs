//! The HTTP API of any broker answers for the whole cluster, and names the brokers that are down.

use serde_json::{Value, json};

use super::Cluster;
use super::encryption::SECRET;
use crate::binary::http_api::{Api, CONSOLE};
use crate::support::eventually;

fn numbers(list: &Value, field: &str) -> Vec<i64> {
    let list = list.as_array().expect("a list").iter();
    list.filter_map(|element| element[field].as_i64()).collect()
}

#[test]
fn any_broker_changes_and_reads_everything_over_encrypted_connections() {
    let cluster = Cluster::start_with(&[SECRET, CONSOLE]);
    let apis = [0, 1, 2].map(|at| Api::of(cluster.broker(at)));
    for (at, api) in apis.iter().enumerate() {
        let topic = format!("t{at}");
        api.ok("POST /v1/topics", &json!({"topic": topic, "partitions": 3}));
        for partition in 0..3 {
            cluster.leader(&topic, partition);
            let record = json!({"partition": partition, "value": "a"});
            eventually("the leader is known", || {
                let reply = api.send(&format!("POST /v1/topics/{topic}/records"), &record);
                (reply.status == 200).then_some(())
            });
        }
        eventually("all records are found", || {
            (api.search(&topic, "").0.len() == 3).then_some(())
        });
        let latency = api.get("/v1/latency");
        assert_eq!(numbers(&latency["brokers"], "broker").len(), 3, "{latency}");
        let replay = json!({"topic": topic, "to": "again", "name": topic, "create_target": true});
        assert_eq!(api.ok("POST /v1/replays", &replay)["name"], topic);
    }
    let replays = apis[0].get("/v1/replays")["replays"].take();
    assert_eq!(replays.as_array().map(Vec::len), Some(3));
}

#[test]
fn a_search_names_the_partition_that_it_cannot_read_and_catches_up_later() {
    let mut cluster = Cluster::start_with(&[CONSOLE]);
    cluster.create_topic_on("single", &[2]);
    cluster.create_topic("replicated", 1);
    let api = Api::of(cluster.broker(0));
    let down = i64::from(cluster.id_of(2));
    for topic in ["single", "replicated"] {
        eventually("the leader is known", || {
            let reply = api.send(
                &format!("POST /v1/topics/{topic}/records"),
                &json!({"value": "a"}),
            );
            (reply.status == 200).then_some(())
        });
    }
    cluster.kill(2);
    eventually("the rest is shown", || {
        let topics = api.get("/v1/topics");
        let is_named = numbers(&topics["unreachable"], "broker") == [down];
        (is_named && numbers(&topics["topics"], "records") == [1]).then_some(())
    });
    for path in ["/v1/latency", "/v1/archive", "/v1/groups"] {
        assert_eq!(
            numbers(&api.get(path)["unreachable"], "broker"),
            [down],
            "{path}"
        );
    }
    assert_eq!(api.search("replicated", "").0, ["a"]);
    let problem = api.stream("single", "").next_with("error");
    let text = problem["error"].as_str().expect("a text");
    assert!(text.contains(&down.to_string()), "{problem}");
    let (values, end) = api.search("single", "from=2000-01-01");
    assert_eq!((values.len(), &end["reason"]), (0, &json!("incomplete")));
    api.refuses(
        "GET /v1/topics/single/records",
        &Value::Null,
        503,
        &down.to_string(),
    );

    cluster.start_one(2);
    let rest = format!(
        "cursor={}",
        end["cursor"].as_str().expect("something is left")
    );
    eventually("the rest is found", || {
        (api.search("single", &rest).0 == ["a"]).then_some(())
    });
}
