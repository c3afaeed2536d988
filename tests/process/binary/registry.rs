//! The schema registry's port and topic, on one broker. `tests/registry` has the real clients.

use std::collections::BTreeSet;
use std::path::Path;

use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::{
    FindCoordinatorRequest, GroupId, JoinGroupRequest, LeaveGroupRequest,
};
use serde_json::{Value, json};

use super::http_api::{Api, CONSOLE};
use crate::broker::{Broker, refuses, serve, usual_settings};
use crate::process::{binary, command};
use crate::requests::{batch, text};
use crate::support::settings::REGISTRY;
use crate::support::{TempDir, eventually};

const COMPACTED: (&str, &str) = ("cleanup.policy", "compact");

/// A client of the registry's port. The broker also needs a [`CONSOLE`].
pub(super) fn registry_of(broker: &Broker) -> Api {
    let mut api = Api::of(broker);
    api.url = broker.process.registry_url();
    api
}

/// Registers an Avro type such as `int` under a subject of that name. Returns the response, which may be an error.
pub(super) fn register(api: &Api, name: &str) -> Value {
    let body = json!({"schema": json!(name).to_string()});
    api.send(&format!("POST /subjects/{name}/versions"), &body)
        .json()
}

#[test]
fn only_an_accepted_change_creates_the_topic_and_ids_survive_a_kill() {
    let dir = TempDir::new();
    let broker = Broker::start(&dir, &[CONSOLE, REGISTRY]);
    let api = registry_of(&broker);
    assert_eq!(register(&api, "unknown")["error_code"], 42201);
    let huge = json!({"schema": " ".repeat(5 << 20)});
    assert_eq!(
        api.send("POST /subjects/a/versions", &huge).json()["error_code"],
        42209
    );
    Api::of(&broker).refuses("GET /v1/topics/_schemas", &Value::Null, 404, "_schemas");
    assert_eq!(register(&api, "int")["id"], 1);
    api.ok("DELETE /subjects/int", &Value::Null);
    api.ok("DELETE /subjects/int?permanent=true", &Value::Null);
    broker.says("registered version 1 of int with id 1");
    broker.kill();

    let broker = Broker::start(&dir, &[CONSOLE, REGISTRY]);
    assert_eq!(register(&registry_of(&broker), "long")["id"], 2);
    let console = Api::of(&broker);
    assert_eq!(console.get("/v1/registry/subjects"), json!(["long"]));
    console.ok("DELETE /v1/topics/_schemas", &Value::Null);
    console.refuses(
        "GET /v1/registry/subjects/long/versions",
        &Value::Null,
        404,
        "does not exist",
    );
    broker.stop();
}

#[test]
fn programs_may_use_any_host_name_but_web_pages_may_not() {
    let dir = TempDir::new();
    let broker = Broker::start(&dir, &[CONSOLE, REGISTRY]);
    let api = registry_of(&broker);
    let by_name = api.with(&[
        "--header",
        "Host: schemas.example",
        "--header",
        "Accept: ;;",
    ]);
    assert_eq!(register(&by_name, "int")["id"], 1);
    for page in [
        api.with(&["--header", "Origin: http://schemas.example"]),
        by_name.with(&["--header", "Origin: http://schemas.example"]),
        by_name.with(&["--user-agent", "Mozilla/5.0"]),
    ] {
        assert_eq!(register(&page, "long")["error_code"], 40301);
    }
    assert_eq!(
        Api::of(&broker)
            .send_bare("DELETE /v1/registry/subjects/int", b"")
            .status,
        403
    );
    broker.stop();
}

#[test]
fn the_registry_is_read_only_while_another_one_runs() {
    let dir = TempDir::new();
    let broker = Broker::start(
        &dir,
        &[CONSOLE, REGISTRY, ("group.initial.rebalance.delay.ms", "0")],
    );
    let api = registry_of(&broker);
    assert_eq!(register(&api, "int")["id"], 1);
    let mut client = broker.client();
    let group = GroupId(text("schema-registry"));
    let join = JoinGroupRequest::default()
        .with_group_id(group.clone())
        .with_session_timeout_ms(600_000)
        .with_rebalance_timeout_ms(600_000)
        .with_protocol_type(text("sr"))
        .with_protocols(vec![
            JoinGroupRequestProtocol::default().with_name(text("v0")),
        ]);
    let joined = eventually("the other registry joins", || {
        client.call(
            1,
            &FindCoordinatorRequest::default().with_key(group.0.clone()),
        );
        Some(client.call(2, &join)).filter(|joined| joined.error_code == 0)
    });
    assert_eq!(register(&api, "long")["error_code"], 42205);
    assert_eq!(register(&api, "int")["id"], 1);
    assert!(
        api.get("/v1/metadata/status")["read_only"]
            .to_string()
            .contains("group=schema-registry")
    );

    client.call(
        1,
        &LeaveGroupRequest::default()
            .with_group_id(group)
            .with_member_id(joined.member_id),
    );
    assert_eq!(register(&api, "long")["id"], 2);
    broker.stop();
}

#[test]
fn a_topic_that_only_shares_the_name_is_left_alone() {
    let dir = TempDir::new();
    let broker = Broker::start(&dir, &[CONSOLE, REGISTRY]);
    let api = registry_of(&broker);
    let mut client = broker.client();
    client.create_topic("_schemas", &[]);
    assert_eq!(client.produce("_schemas", &batch(&[b"mine"])), Ok(0));
    assert!(
        register(&api, "int")["message"]
            .to_string()
            .contains("cleanup.policy=compact")
    );
    assert_eq!(api.get("/v1/metadata/status")["skipped_records"], 1);
    assert_eq!(client.values("_schemas", 0), ["mine"]);
    broker.stop();
}

#[test]
fn a_given_port_has_to_be_free_and_the_default_is_left_to_another_registry() {
    let dir = TempDir::new();
    let broker = Broker::start(&dir, &[]);
    let taken = format!("127.0.0.1:{}", broker.port());
    refuses(
        serve(&TempDir::new(), &[(REGISTRY.0, &taken)]),
        &[&taken, "none with --set klamm.registry.listeners="],
    );
    broker.client().create_topic("_schemas", &[COMPACTED]);
    broker.stop();

    let mut with_default = command(binary());
    with_default.current_dir(dir.path()).arg("serve");
    usual_settings(&dir, &[CONSOLE]).add_to(&mut with_default);
    let broker = Broker::run(with_default);
    broker.says("the cluster has another schema registry");
    assert!(
        !broker
            .stop()
            .iter()
            .any(|line| line.contains("schema registry: http"))
    );
}

#[test]
fn commands_do_not_discover_the_built_in_registry_beside_an_external_one() {
    let dir = TempDir::new();
    let other = Broker::start(&dir, &[REGISTRY]);
    let url = other.process.registry_url();
    let dir = TempDir::new();
    let mut with_external = serve(&dir, &[REGISTRY, ("klamm.schema.registry.url", &url)]);
    // A variable for the commands must not count as an unknown setting.
    with_external.env("KLAMM_REGISTRY", &url);
    let broker = Broker::run(with_external);
    let lists_schemas = |broker: &Broker| {
        let bootstrap = format!("127.0.0.1:{}", broker.port());
        let listing = command(binary())
            .args(["schema", "list", "--bootstrap", &bootstrap])
            .output();
        listing.unwrap().status.success()
    };
    assert!(lists_schemas(&other));
    assert!(!lists_schemas(&broker));
}

#[test]
fn the_threads_that_producers_wait_for_have_the_priority_of_the_data_plane() {
    let dir = TempDir::new();
    let broker = Broker::start(&dir, &[CONSOLE, REGISTRY]);
    assert_eq!(register(&registry_of(&broker), "int")["id"], 1);
    let process = format!("/proc/{}", broker.process.id());
    let stat_of = |folder: &Path| std::fs::read_to_string(folder.join("stat")).ok();
    // The nice value is field 19, and the thread's name is field 2.
    let nice_in = |stat: &str| Some(stat.rsplit_once(") ")?.1.split(' ').nth(16)?.to_owned());
    let normal = nice_in(&stat_of(process.as_ref()).unwrap()).unwrap();
    let threads = std::fs::read_dir(format!("{process}/task")).unwrap();
    let stats = Vec::from_iter(
        threads
            .flatten()
            .filter_map(|thread| stat_of(&thread.path())),
    );
    for name in ["(klamm-gateway)", "(klamm-registry)"] {
        let named = stats.iter().filter(|stat| stat.contains(name));
        let values = BTreeSet::from_iter(named.filter_map(|stat| nice_in(stat)));
        assert_eq!(values, BTreeSet::from([normal.clone()]), "{name}");
    }
}
