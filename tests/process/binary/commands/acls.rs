//! `klamm acl`, against brokers with permissions.

use std::collections::BTreeSet;

use kafka_protocol::messages::CreateAclsRequest;
use kafka_protocol::messages::create_acls_request::AclCreation;
use serde_json::Value;

use super::World;
use crate::requests::text;
use crate::support::eventually;

/// The fields of ACLs, in the order of the columns.
fn acls(rows: &[Value]) -> Vec<String> {
    let fields = [
        "principal",
        "permission",
        "operation",
        "resource",
        "name",
        "pattern",
        "host",
    ];
    let acl = |row: &Value| fields.map(|field| row[field].as_str().unwrap_or("-").to_owned());
    rows.iter().map(|row| acl(row).join(" ")).collect()
}

#[test]
fn users_may_do_what_acls_allow_until_they_are_removed() {
    let world = World::secured();
    world.out(&["topic", "create", "orders"]);
    world
        .feed(&["user", "set", "alice"], b"secret\n")
        .refused(0, &[]);
    let produce = |code: i32, texts: &[&str]| {
        std::fs::write(world.dir.join("lines"), "one\n").expect("written");
        let words = ["produce", "orders", "--file", "lines", "--timeout", "5s"];
        world.run_as("alice", "secret", &words).refused(code, texts);
    };
    produce(1, &["orders"]);

    let terms = ["--user", "alice", "--topic", "orders", "--producer"];
    let added = world.json(&[&["acl", "add"], terms.as_slice()].concat());
    let expected = ["write", "create", "describe"]
        .map(|operation| format!("User:alice allow {operation} topic orders literal *"));
    assert_eq!(acls(&added), expected);
    produce(0, &[]);

    let removed = world.json(&[&["acl", "remove"], terms.as_slice(), &["--dry-run"]].concat());
    assert_eq!(removed, added);
    produce(0, &[]);
    let removed = world.json(&[&["acl", "remove"], terms.as_slice()].concat());
    assert_eq!(removed, added);
    assert!(world.json(&["acl", "list"]).is_empty());
    produce(1, &["orders"]);
}

#[test]
fn refusals_are_summed_up_with_the_commands_that_allow_them() {
    let world = World::secured();
    world.out(&["topic", "create", "orders"]);
    world
        .feed(&["user", "set", "alice"], b"secret\n")
        .refused(0, &[]);
    std::fs::write(world.dir.join("lines"), "one\n").expect("written");
    let produce = ["produce", "orders", "--file", "lines", "--timeout", "5s"];
    let mut allowed = BTreeSet::new();
    // Each refusal names only the first permission that is missing.
    eventually("the permissions", || {
        let log = world.broker.process.lines().join("\n");
        std::fs::write(world.dir.join("broker.log"), log).expect("written");
        for row in world.json(&["acl", "report", "broker.log"]) {
            let command = row["command"]
                .as_str()
                .expect("no ACL denies it")
                .to_owned();
            if allowed.insert(command.clone()) {
                let words: Vec<_> = command.split(' ').skip(1).collect();
                world.out(&words);
            }
        }
        (world.run_as("alice", "secret", &produce).code == 0).then_some(())
    });
    let expected = [
        "--topic orders --allow describe",
        "--cluster --allow idempotent-write",
        "--topic orders --allow write",
    ]
    .map(|terms| format!("klamm acl add --user alice {terms}"));
    assert_eq!(allowed, expected.into());
}

#[test]
fn acls_are_listed_by_what_they_affect_and_removed_by_what_they_say() {
    let world = World::secured();
    let add = |terms: &[&str]| world.out(&[&["acl", "add"], terms].concat());
    add(&["--user", "*", "--topic", "*", "--allow", "Describe"]);
    add(&["--user", "a", "--topic", "or", "--prefix", "--allow", "all"]);
    add(&[
        "--user",
        "a",
        "--topic",
        "orders",
        "--deny",
        "delete",
        "--host",
        "10.0.0.0/8",
    ]);
    add(&["--user", "a", "--topic", "t", "--group", "g", "--consumer"]);
    add(&[
        "--user",
        "a",
        "--cluster",
        "--allow",
        "describe-configs,AlterConfigs",
    ]);

    let list = |terms: &[&str]| acls(&world.json(&[&["acl", "list"], terms].concat()));
    let orders = [
        "User:* allow describe topic * literal *",
        "User:a allow all topic or prefixed *",
        "User:a deny delete topic orders literal 10.0.0.0/8",
    ];
    assert_eq!(list(&["--topic", "orders"]), orders);
    assert_eq!(list(&["--topic", "orders", "--user", "a"]), orders[1..]);
    assert_eq!(list(&["--deny", "delete"]), orders[2..]);
    assert_eq!(
        list(&["--group", "g"]),
        ["User:a allow read group g literal *"]
    );
    let cluster = ["describe-configs", "alter-configs"]
        .map(|operation| format!("User:a allow {operation} cluster kafka-cluster literal *"));
    assert_eq!(list(&["--cluster"]), cluster);

    let removed = world.json(&["acl", "remove", "--topic", "orders"]);
    assert_eq!(acls(&removed), orders[2..]);
    world.out(&["acl", "remove", "--user", "User:a"]);
    assert_eq!(list(&[]), orders[..1]);
}

#[test]
fn names_may_contain_anything() {
    let world = World::secured();
    let user = "CN=Ann \"A\" <b>é🔑</b>,OU=*\n\u{1b}[31m";
    let group = " my, group*";
    let words = ["--user", user, "--group", group, "--allow", "read"];
    let added = world.run(&[&["acl", "add"], words.as_slice()].concat());
    assert!(
        added.code == 0 && added.err.contains("is taken literally"),
        "{}",
        added.err
    );
    let listed = world.json(&["acl", "list", "--group", group]);
    assert_eq!(listed[0]["principal"], format!("User:{user}"));
    assert_eq!(listed[0]["name"], group);
    let table = world.out(&["acl", "list"]);
    assert_eq!(table.lines().count(), 2, "{table}");
    assert!(!table.contains('\u{1b}'), "{table:?}");
    let removed = world.json(&["acl", "remove", "--user", user]);
    assert_eq!(removed, listed);
}

#[test]
fn incomplete_and_impossible_acls_are_refused() {
    let world = World::secured();
    let check = |words: &str, code: i32, text: &str| {
        let words: Vec<_> = words.split(' ').collect();
        world
            .run(&[&["acl"], words.as_slice()].concat())
            .refused(code, &[text]);
    };
    check("add --topic t --allow read", 2, "--user");
    check("add --user a --allow read", 2, "--topic");
    check("add --user a --topic t", 2, "--allow");
    check(
        "add --user a --topic t --group g --allow write",
        2,
        "group has no operation write",
    );
    check(
        "add --user a --topic * --prefix --allow read",
        2,
        "leave out --prefix",
    );
    check("add --user a --topic t --consumer", 2, "--group");
    check(
        "add --user a --topic t --group g --producer",
        2,
        "--producer",
    );
    check("add --user a --topic t --allow reed", 2, "read");
    check(
        "add --user a --topic t --allow read --host 10.0.0.0/99",
        1,
        "10.0.0.0/99",
    );
    check("add --user a --topic secret* --deny all", 2, "use --prefix");
    check(
        "add --user a --topic t --deny all --host localhost",
        2,
        "matches no client",
    );
    check(
        "add --user ANONYMOUS --topic t --deny all",
        1,
        "super.users",
    );
    check("remove", 2, "--user");
    check("remove --prefix", 2, "--user");
    world
        .run(&["acl", "remove", "--topic", ""])
        .refused(2, &["--topic"]);
    assert!(world.json(&["acl", "list"]).is_empty());

    // A denial without effect does not keep the others from being added.
    check(
        "add --user ANONYMOUS --user bob --topic t --deny all",
        0,
        "super.users",
    );
    assert_eq!(world.json(&["acl", "list", "--user", "bob"]).len(), 1);
}

#[test]
fn an_empty_list_is_not_mistaken_for_a_refusal() {
    let world = World::secured();
    world
        .feed(&["user", "set", "alice"], b"secret\n")
        .refused(0, &[]);
    let list = ["acl", "list"];
    world
        .run_as("alice", "secret", &list)
        .refused(1, &["describe on the cluster"]);
    world
        .run_as("alice", "secret", &["user", "list"])
        .refused(1, &["authoriz"]);
    let remove = ["acl", "remove", "--user", "alice"];
    world
        .run_as("alice", "secret", &remove)
        .refused(1, &["authoriz"]);
    world.out(&[
        "acl",
        "add",
        "--user",
        "alice",
        "--cluster",
        "--allow",
        "describe",
    ]);
    world.run_as("alice", "secret", &list).refused(0, &[]);

    let open = World::start();
    open.run(&list).refused(1, &["authorizer.class.name"]);
    let add = [
        "acl", "add", "--user", "a", "--topic", "t", "--allow", "read",
    ];
    open.run(&add).refused(1, &["uthorizer"]);
}

#[test]
fn acls_are_copied_from_another_cluster() {
    let old = World::secured();
    let new = World::secured();
    let add = |world: &World, user: &str| {
        world.out(&[
            "acl", "add", "--user", user, "--topic", "t", "--allow", "read",
        ]);
    };
    add(&old, "both");
    add(&new, "both");
    add(&old, "old");
    add(&new, "new");
    let from = old.bootstrap();
    let copy = |more: &[&str], code: i32| {
        let words = ["acl", "copy", "--from", &from, "--output", "json"];
        let did = new.run(&[words.as_slice(), more].concat());
        did.refused(code, &[]);
        let rows = super::lines_of_json(&did.out);
        let result = |row: &Value| {
            let fields = ["principal", "result"].map(|field| row[field].as_str().expect("text"));
            fields.join(" ")
        };
        rows.iter().map(result).collect::<Vec<_>>()
    };
    let first = ["User:both exists", "User:new target only", "User:old new"];
    assert_eq!(copy(&["--dry-run"], 0), first);
    assert_eq!(copy(&[], 0), first);
    let again = [
        "User:both exists",
        "User:new target only",
        "User:old exists",
    ];
    assert_eq!(copy(&[], 0), again);

    // Permission to create tokens for another user, which librdkafka does not know.
    let acl = AclCreation::default()
        .with_resource_type(7)
        .with_resource_name(text("User:alice"))
        .with_resource_pattern_type(3)
        .with_principal(text("User:tokens"))
        .with_host(text("*"))
        .with_operation(13)
        .with_permission_type(3);
    let request = CreateAclsRequest::default().with_creations(vec![acl]);
    let created = old.broker.client().call(3, &request);
    assert_eq!(created.results[0].error_code, 0);
    add(&old, "later");
    let partly = copy(&[], 4);
    assert!(
        partly.contains(&"User:tokens refused".to_owned()),
        "{partly:?}"
    );
    assert!(partly.contains(&"User:later new".to_owned()), "{partly:?}");
    let did = new.run(&["acl", "copy", "--from", &from]);
    did.refused(
        4,
        &["User:tokens", "kafka-acls.sh", "3 exist already", "1 of 4"],
    );
}

#[test]
fn the_audit_log_names_only_settings_that_have_changed() {
    let world = World::secured();
    world.out(&["topic", "create", "t", "-c", "segment.ms=3600000"]);
    world.out(&["config", "unset", "topic", "t", "retention.bytes"]);
    let settings = ["segment.ms=3600000", "retention.ms=86400000"];
    world.out(&[&["config", "set", "topic", "t"][..], &settings].concat());
    let line = world.broker.says("settings of Topic:t");
    assert!(line.contains("settings of Topic:t: retention.ms"), "{line}");
    assert!(!line.contains("segment.ms"), "{line}");
}

#[test]
fn settings_that_a_user_may_not_see_are_not_called_defaults() {
    let world = World::secured();
    world.out(&["topic", "create", "t", "-c", "retention.ms=86400000"]);
    world
        .feed(&["user", "set", "alice"], b"secret")
        .refused(0, &[]);
    world.out(&[
        "acl", "add", "--user", "alice", "--topic", "t", "--allow", "read",
    ]);
    let got = world.run_as("alice", "secret", &["config", "get", "topic", "t"]);
    got.refused(1, &["describe-configs"]);
    let described = world.run_as("alice", "secret", &["topic", "describe", "t"]);
    described.refused(0, &["describe-configs"]);
    assert!(!described.out.contains("defaults"), "{}", described.out);
}
