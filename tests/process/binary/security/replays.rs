//! Replays work whatever the listeners for clients demand.

use serde_json::{Value, json};

use super::logins::{log_in, start};
use crate::binary::admin_port::{SOMEWHERE, port_of};
use crate::http::ask;
use crate::requests::batch;
use crate::support::{TempDir, eventually};

#[test]
fn a_broker_where_all_clients_log_in_runs_replays() {
    let dir = TempDir::new();
    let broker = start(&dir, &[SOMEWHERE]);
    let admin = port_of(&broker.process);
    let mut client = broker.client();
    assert_eq!(log_in(&mut client, "secret"), (0, 0));
    client.create_topic("orders", &[]);
    let sent = client.produce("orders", &batch(&[b"1", b"2", b"3"]));
    sent.expect("the user may write");
    let request = json!({"topic": "orders", "to": "again", "name": "x", "create_target": true});
    let created = ask(admin, "POST", "/replays", &request.to_string()).expect("it answers");
    assert_eq!(created.status, 200, "{}", created.body);
    eventually("the replay has ended", || {
        let answer = ask(admin, "GET", "/replays", "")?;
        let replays: Value = serde_json::from_str(&answer.body).expect("JSON");
        (replays[0]["state"] == "done").then_some(())
    });
    assert_eq!(client.values("again", 0), ["1", "2", "3"]);
    broker.stop();
}
