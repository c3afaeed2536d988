//! Tests `klamm topic` and `klamm config`.

use serde_json::json;

use super::World;

#[test]
fn a_topic_can_be_created_described_extended_and_deleted() {
    let world = World::start();
    assert_eq!(
        world.out(&["topic", "list"]),
        "there are no topics that this client may see\n"
    );
    assert!(world.json(&["topic", "list"]).is_empty());
    let create = ["topic", "create", "orders", "--partitions", "3"];
    let settings = ["--replication", "1", "-c", "retention.ms=3600000"];
    let said = world.out(&[create.as_slice(), &settings].concat());
    assert_eq!(said, "topic orders created\n");

    let listed = &world.json(&["topic", "list"])[0];
    assert_eq!(listed["topic"], "orders");
    assert_eq!(
        (&listed["partitions"], &listed["replication"]),
        (&json!(3), &json!(1))
    );
    let table = world.out(&["topic", "list"]);
    assert!(
        table.starts_with("TOPIC ") && table.contains("orders"),
        "{table}"
    );

    world
        .feed(&["produce", "orders", "-p", "1"], b"a\nb\n")
        .refused(0, &[]);
    let described = &world.json(&["topic", "describe", "orders"])[0];
    let expected = json!({
        "partition": 1, "leader": 1, "replicas": [1], "isr": [1], "begin": 0, "end": 2
    });
    assert_eq!(described["partitions"][1], expected);
    let config = &described["configs"][0];
    assert_eq!(
        (&config["name"], &config["value"]),
        (&json!("retention.ms"), &json!("3600000"))
    );
    let table = world.out(&["topic", "describe", "orders"]);
    assert!(
        table.contains("Topic orders\n") && table.contains("retention.ms"),
        "{table}"
    );

    world.out(&["topic", "partitions", "orders", "5"]);
    assert_eq!(world.json(&["topic", "list"])[0]["partitions"], 5);
    let fewer = world.run(&["topic", "partitions", "orders", "2"]);
    fewer.refused(1, &["has 5 partitions already"]);

    assert_eq!(
        world.out(&["topic", "delete", "orders"]),
        "topic orders deleted\n"
    );
    world
        .run(&["topic", "describe", "orders"])
        .refused(1, &["there is no such topic"]);
    world.broker.assert_no_errors();
}

#[test]
fn errors_of_the_cluster_are_printed_and_set_the_exit_code() {
    let world = World::start();
    world.out(&["topic", "create", "a"]);
    world
        .run(&["topic", "create", "a"])
        .refused(1, &["topic a: ", "already exists"]);
    let again = world.json(&["topic", "create", "a", "--if-not-exists"]);
    assert_eq!(again, [json!({"topic": "a", "result": "existed already"})]);
    let partly = world.run(&["topic", "create", "a", "b", "--output", "json"]);
    partly.refused(4, &["topic a: ", "1 of 2 were refused"]);
    assert!(
        partly.out.contains(r#"{"result":"created","topic":"b"}"#),
        "{}",
        partly.out
    );
    world
        .run(&["topic", "delete", "c"])
        .refused(1, &["topic c: "]);
    world.out(&["topic", "delete", "a", "b", "c", "--if-exists"]);
    let replicas = world.run(&["topic", "create", "d", "--replication", "3"]);
    replicas.refused(1, &["topic d: ", "eplication factor"]);
    let setting = ["topic", "create", "d", "-c", "retention.ms=soon"];
    world
        .run(&setting)
        .refused(1, &["topic d: Configuration is invalid: ", "retention.ms"]);
    let refused = world.run(&[&setting[..], &["--output", "json"]].concat());
    let refused = &super::lines_of_json(&refused.out)[0];
    assert_eq!(refused["error"], "Configuration is invalid");
    let reason = refused["reason"].as_str().unwrap_or_default();
    assert!(reason.contains("retention.ms"), "{refused}");
}

#[test]
fn settings_can_be_changed_and_reset_one_by_one() {
    let world = World::start();
    world.out(&["topic", "create", "t", "-c", "retention.ms=3600000"]);
    world.out(&[
        "config",
        "set",
        "topic",
        "t",
        "max.message.bytes=2000",
        "flush.messages=1",
    ]);
    let set = world.json(&["config", "get", "topic", "t"]);
    let names: Vec<_> = set
        .iter()
        .map(|row| row["name"].as_str().expect("text"))
        .collect();
    assert_eq!(
        names,
        ["flush.messages", "max.message.bytes", "retention.ms"]
    );
    assert_eq!(set[0]["source"], "topic");
    let said = world.out(&["config", "unset", "topic", "t", "max.message.bytes"]);
    assert_eq!(said, "topic t: max.message.bytes is no longer set here\n");
    let rest = world.json(&["config", "get", "topic", "t"]);
    assert_eq!(rest.len(), 2, "the others stay: {rest:?}");
    let one = &world.json(&["config", "get", "topic", "t", "max.message.bytes"])[0];
    assert_eq!(one["default"], true);
    assert!(world.json(&["config", "get", "topic", "t", "--all"]).len() > 10);
    let unknown = world.run(&["config", "set", "topic", "t", "no.such.thing=1"]);
    unknown.refused(1, &["settings of topic t: ", "no.such.thing"]);
    world
        .run(&["config", "get", "topic", "t", "no.such.thing"])
        .refused(1, &["--all"]);
    world
        .run(&["config", "get", "topic", "nowhere"])
        .refused(1, &["there is no such topic"]);
}

#[test]
fn a_setting_of_brokers_without_effect_is_refused() {
    let world = World::start();
    for broker in ["default", "1"] {
        let set = |setting| {
            world.run(&[
                "config",
                "set",
                "broker",
                broker,
                "log.retention.bytes=7000000",
                setting,
            ])
        };
        set("log.retention.mss=-1").refused(1, &["did you mean log.retention.ms?"]);
        set("retention.ms=-1").refused(1, &["retention.ms has no effect"]);
        world
            .run(&["config", "set", "broker", broker, "num.io.threads=4"])
            .refused(1, &["num.io.threads has no effect"]);
        world
            .run(&["config", "unset", "broker", broker, "log.retention.mss"])
            .refused(1, &["did you mean log.retention.ms?"]);
    }
    let kept = &world.json(&["config", "get", "broker", "1", "log.retention.bytes"])[0];
    assert_eq!(kept["value"], "-1");
}

/// Runs a command that must succeed. Returns what it has printed to standard error.
fn notes_of(world: &World, command: &str) -> String {
    let result = world.run(&Vec::from_iter(command.split(' ')));
    assert_eq!(result.code, 0, "{command}: {}", result.err);
    result.err
}

#[test]
fn a_change_of_a_topic_that_can_have_no_effect_is_refused() {
    let world = World::start();
    let check = |command: &str, reason| {
        let words = Vec::from_iter(command.split(' '));
        world.run(&words).refused(1, &[reason]);
    };
    let created = notes_of(&world, "topic create t -c message.format.version=2.8");
    assert!(created.contains("message.format.version has no effect"));
    check(
        "config set topic t unclean.leader.election.enable=true",
        "unclean elections happen only on request",
    );
    check(
        "config set topic t confluent.tier.enable=true",
        "has no effect",
    );
    check(
        "config unset topic t retention.mss",
        "did you mean retention.ms?",
    );
    check(
        "config unset group g no.such",
        "there is no setting no.such",
    );
    check("table redrive t", "the topic t has no table");
    let kept = &world.json(&["config", "get", "topic", "t", "retention.ms"])[0];
    assert_eq!(kept["default"], true);

    // Brokers do what this value says, and a stored setting can always be removed.
    notes_of(
        &world,
        "config set topic t unclean.leader.election.enable=false",
    );
    notes_of(&world, "config unset topic t message.format.version");

    notes_of(&world, "config set topic t klamm.inherited.retention.ms=-1");
    check("config unset topic t retention.ms", "would stay -1");
    notes_of(&world, "config unset topic t klamm.inherited.retention.ms");
}

#[test]
fn a_change_without_effect_yet_is_made_with_a_note() {
    let world = World::start();
    let check = |command, expected: &str| {
        let notes = notes_of(&world, command);
        assert_eq!(notes.is_empty(), expected.is_empty(), "{command}: {notes}");
        assert!(notes.contains(expected), "{command}: {notes}");
    };
    check(
        "topic create t -c local.retention.ms=5000",
        "until you set remote.storage.enable=true",
    );
    check(
        "config set topic t min.compaction.lag.ms=5",
        "until you set cleanup.policy=compact",
    );
    check(
        "config set topic t min.compaction.lag.ms=6 cleanup.policy=delete,compact",
        "",
    );
    check("config set topic t min.compaction.lag.ms=7", "");
    check(
        "config set topic t klamm.table.flush.ms=5000",
        "until you set klamm.table.enable=true",
    );
    check(
        "config set topic t segment.ms=5000 message.format.version=2.8",
        "message.format.version has no effect",
    );
    assert_eq!(
        world.json(&["config", "get", "topic", "t", "segment.ms"])[0]["value"],
        "5000"
    );
    check(
        "config set topic t retention.ms=9000 klamm.inherited.retention.ms=-1",
        "",
    );
    check("config unset topic t retention.ms", "is now -1");
    check("config set broker default klamm.authorizer.mode=report", "");
    check("config set broker 1 log.retention.ms=5000", "");
    check(
        "config set broker default log.retention.ms=-1",
        "broker 1 keeps its own value",
    );
    check(
        "quota set --user User:bob producer_byte_rate=1000",
        "is taken literally",
    );
    check("config unset topic t min.compaction.lag.ms", "");
    check(
        "config unset topic t min.compaction.lag.ms",
        "was not set here",
    );
    check(
        "group reset g --topic t --to end --execute",
        "there is no group g yet",
    );
    check("config set group g consumer.session.timeout.ms=50000", "");
    check(
        "config set group h consumer.session.timeout.ms=50000",
        "there is no group h yet",
    );
}

#[test]
fn settings_of_a_broker_can_be_changed() {
    let world = World::start();
    let all = world.json(&["config", "get", "broker", "1", "--all"]);
    assert!(all.iter().any(|row| row["name"] == "log.dirs"), "{all:?}");
    world.out(&["config", "set", "broker", "1", "log.retention.ms=7200000"]);
    let set = &world.json(&["config", "get", "broker", "1", "log.retention.ms"])[0];
    assert_eq!(set["value"], "7200000");
    world
        .run(&["config", "get", "broker", "9"])
        .refused(1, &["no such broker"]);
    world
        .run(&["config", "set", "broker", "9", "log.retention.ms=1"])
        .refused(1, &["no such broker"]);
    world
        .run(&["config", "get", "broker", "x"])
        .refused(2, &["named by its number"]);
}
