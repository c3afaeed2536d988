//! `--bootstrap` is enough for the commands of the admin and HTTP ports.

use std::net::TcpListener;

use super::{World, did};
use crate::binary::admin_port::port_of;

const HTTP: (&str, &str) = ("klamm.http.listeners", "127.0.0.1:0");

#[test]
fn the_bootstrap_address_leads_to_the_other_ports() {
    let world = World::with(&[HTTP]);
    world.out(&["topic", "create", "t"]);
    world.feed(&["produce", "t"], b"found\n").refused(0, &[]);
    // It would never answer.
    let silent = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let silent = silent.local_addr().expect("it is bound").to_string();
    let bootstrap = world.bootstrap();
    for (line, expected) in [
        ("cluster status", "1 of 1 brokers reached"),
        ("cluster health --self", "the broker is healthy"),
        ("tier status", "broker 1: dir:"),
        ("replay status", "there are no replays"),
        ("search t", "found"),
    ] {
        let words: Vec<_> = line.split(' ').collect();
        let mut typed = world.command(&[&words[..], &["--bootstrap-server", &bootstrap]].concat());
        typed.env("KLAMM_ADMIN", &silent).env("KLAMM_HTTP", &silent);
        let mut commands = vec![typed];
        if !line.contains("self") {
            commands.push(world.command(&words));
            commands[1].env_remove("KLAMM_ADMIN");
        }
        for done in commands.iter_mut().map(did) {
            assert!(
                done.out.contains(expected),
                "{line}: {}{}",
                done.out,
                done.err
            );
        }
    }
}

#[test]
fn a_user_without_permissions_on_the_cluster_finds_the_http_port() {
    let world = World::secured_with(&[HTTP]);
    world.out(&["topic", "create", "t"]);
    world
        .feed(&["user", "set", "alice"], b"secret")
        .refused(0, &[]);
    world.out(&[
        "acl", "add", "--user", "alice", "--topic", "t", "--allow", "read",
    ]);
    world
        .run_as("alice", "secret", &["search", "t"])
        .refused(0, &[]);
}

#[test]
fn a_broker_without_the_port_is_named_with_its_setting() {
    let world = World::with(&[("klamm.http.listeners", "")]);
    let searched = world.run(&["search", "t", "-b", &world.bootstrap()]);
    searched.refused(3, &["broker 1 has no HTTP port: set klamm.http.listeners"]);
}

#[test]
fn a_first_port_that_hangs_does_not_use_up_the_timeout() {
    let world = World::start();
    let silent = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let silent = silent.local_addr().expect("it is bound");
    let ports = format!("{silent},127.0.0.1:{}", port_of(&world.broker.process));
    // Longer than a command of a test may take.
    let options = ["--admin", &ports, "--timeout", "1h"];
    world.out(&[&["cluster", "status"][..], &options].concat());
    world.out(&[&["replay", "status"][..], &options].concat());
    let all = world.run(&[&["cluster", "latency"][..], &options].concat());
    all.refused(4, &["it stays silent", "1 of 2 brokers did not answer"]);
}

#[test]
fn a_port_of_the_wrong_kind_and_an_unknown_topic_are_named_as_the_cause() {
    let world = World::with(&[HTTP]);
    let line = world.broker.says("console: http://");
    let http = line.rsplit("http://").next().expect("it is there").trim();
    let admin = format!("127.0.0.1:{}", port_of(&world.broker.process));
    for command in ["cluster", "tier"] {
        let refused = world.run(&[command, "status", "--admin", http]);
        refused.refused(1, &["is not an admin port"]);
    }
    let kafka = world.run(&["cluster", "status", "--admin", &world.bootstrap()]);
    kafka.refused(3, &["name it with --bootstrap"]);
    let listed = world.run(&["topic", "list", "-b", &admin, "--timeout", "5s"]);
    listed.refused(3, &["speaks HTTP"]);
    let searched = world.run(&["search", "missing", "--http", http]);
    searched.refused(1, &["topic missing: there is no such topic"]);
}
