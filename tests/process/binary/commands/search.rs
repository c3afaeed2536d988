//! The commands that show the same as the console: `klamm search`, the lag in seconds,
//! `klamm cluster latency` and `klamm acl check`.

use std::io::{BufRead as _, BufReader};
use std::net::TcpListener;
use std::process::Stdio;

use rdkafka::ClientConfig;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer as _};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use super::{CommandResult, World, did, ended, limited};
use crate::binary::admin_port::port_of;
use crate::binary::http_api::Api;
use crate::ports::Ports;
use crate::process::{binary, command};
use crate::support::{LIMIT, eventually};

impl World {
    /// A broker with an HTTP port, and a topic `t` with these lines of JSON in its first partition.
    fn with_records(lines: &[Value]) -> Self {
        let world = Self::with(&[("klamm.http.listeners", "127.0.0.1:0")]);
        world.out(&["topic", "create", "t", "--partitions", "2"]);
        world.produce(lines);
        world
    }

    fn produce(&self, lines: &[Value]) {
        let lines: String = lines.iter().map(|line| format!("{line}\n")).collect();
        let words = ["produce", "t", "--format", "json", "--partition", "0"];
        self.feed(&words, lines.as_bytes()).refused(0, &[]);
    }

    fn http(&self) -> String {
        let line = self.broker.says("console: http://");
        let (_, address) = line.split_once("console: ").expect("it is there");
        address
            .split_whitespace()
            .next()
            .expect("it has an address")
            .to_owned()
    }

    fn search(&self, words: &[&str]) -> CommandResult {
        self.run(&[&["search", "--http", &self.http()], words].concat())
    }

    /// Runs a search in `t` that must succeed, and returns the keys that it finds.
    fn keys(&self, words: &[&str]) -> String {
        let did = self.search(&[&["t", "--format", "%k"], words].concat());
        did.refused(0, &[]);
        did.out
    }
}

/// Records with the keys a to e, one for each day from 2025-11-25 on.
fn orders() -> Vec<Value> {
    let order = |(number, key): (i64, char)| {
        let value = json!({"total": number * 10, "note": format!("Order {key}")});
        let timestamp = 1_764_064_800_000 + number * 86_400_000;
        json!({"key": key.to_string(), "value": value, "timestamp": timestamp})
    };
    (0..).zip('a'..='e').map(order).collect()
}

/// The cursor at the end of a command's notes.
fn cursor(did: &CommandResult) -> &str {
    let (_, rest) = did.err.split_once("--cursor ").expect("it names a cursor");
    rest.lines()
        .next()
        .expect("it is not empty")
        .trim_matches('\'')
}

#[test]
fn search_and_consume_print_the_same() {
    let headers =
        json!([{"key": "h", "value": "\u{fc}"}, {"key": "h"}, {"key": "", "value_base64": "/w=="}]);
    let world = World::with_records(&[
        json!({"key": "event", "value": {"event": "end"}, "headers": headers}),
        json!({"key_base64": "/wA=", "value": "\"\n\u{0}\u{1f600}"}),
        json!({"key": "", "value": null}),
    ]);
    for options in [["--output", "json"], ["--format", r"%t %p %o %D %s\n"]] {
        let consumed = world.out(&[&["consume", "t", "--exit-at-end"][..], &options].concat());
        let found = world.search(&[&["t"][..], &options].concat());
        assert_eq!((found.code, found.err.as_str()), (0, ""));
        assert_eq!(found.out, consumed);
    }
}

#[test]
fn conditions_and_positions_select_records() {
    let world = World::with_records(&orders());
    let check = |words: &[&str], keys: &str| assert_eq!(world.keys(words), keys, "{words:?}");
    check(&["--key", "b"], "b");
    check(&["--text", "ORDER C"], "c");
    check(&["--filter", r#"value.total >= 20 && !(key ~ "d+")"#], "ce");
    check(&["--from", "-2"], "de");
    check(&["--from", "1000y", "--until", "latest"], "abcde");
    check(
        &["--from", "2025-11-26T01:00:00+01:00", "--until", "3"],
        "bc",
    );
    check(&["--partition", "1"], "");
    check(&["--isolation", "read_uncommitted"], "abcde");
}

#[test]
fn a_search_continues_at_its_cursor() {
    let world = World::with_records(&orders());
    let words = ["t", "--format", "%k", "--from", "1", "--limit", "3"];
    let first = world.search(&words);
    assert_eq!((first.code, first.out.as_str()), (0, "bcd"));
    let second = world.search(&[&words[..], &["--cursor", cursor(&first)]].concat());
    assert_eq!((second.code, &*second.out, &*second.err), (0, "e", ""));
}

#[test]
fn an_interrupted_search_can_continue_without_repeating_records() {
    let world = World::with_records(&orders());
    let mut search = command(binary());
    search.args([
        "search", "t", "--from", "-1", "--follow", "--format", r"%k\n",
    ]);
    search.env("KLAMM_HTTP", world.http());
    search.stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = search.spawn().expect("it starts");
    let mut lines = BufReader::new(child.stdout.take().expect("it is piped")).lines();
    let mut next = || lines.next().expect("it runs").expect("text");
    assert_eq!(next(), "e");
    world.produce(&[json!({"key": "f", "value": ""})]);
    assert_eq!(next(), "f");
    kill_process(Pid::from_child(&child), Signal::INT).expect("it runs");
    let interrupted = ended(child);
    interrupted.refused(0, &[]);
    world.produce(&[json!({"key": "g", "value": ""})]);
    let words = ["--follow", "--limit", "1", "--cursor", cursor(&interrupted)];
    assert_eq!(world.keys(&words), "g");
}

#[test]
fn committed_offsets_can_be_searched_and_decoded() {
    let world = World::with_records(&orders());
    world.out(&[
        "group",
        "reset",
        "g",
        "--topic",
        "t:0",
        "--to",
        "3",
        "--execute",
    ]);
    let filter = r#"value.type == "offset" && value.group == "g""#;
    let found = world.search(&["__consumer_offsets", "--decode", "--filter", filter]);
    found.refused(0, &[]);
    assert!(
        found
            .out
            .contains(r#""topic":"t","partition":0,"offset":3"#),
        "{}",
        found.out
    );
}

#[test]
fn a_refused_search_says_why() {
    let world = World::with_records(&[]);
    let underlined = "expected == instead of =\n  value.\u{fc} = 1\n          ^\n";
    world
        .search(&["t", "--filter", "value.\u{fc} = 1"])
        .refused(2, &[underlined]);
    world
        .search(&["t", "--from", "yesterday"])
        .refused(2, &["2026-11-25T10:00:00Z"]);
    world.search(&["missing"]).refused(1, &["missing"]);
}

#[test]
fn a_search_logs_in_with_the_client_properties() {
    let world = World::secured_with(&[("klamm.http.listeners", "127.0.0.1:0")]);
    world.out(&["topic", "create", "t"]);
    world.produce(&orders());
    world
        .feed(&["user", "set", "alice"], b"secret\n")
        .refused(0, &[]);
    let login = |password| ["-Xsasl.username=alice", password];
    let wrong = world.search(&[&["t"][..], &login("-Xsasl.password=wrong")].concat());
    wrong.refused(1, &["sasl.password"]);
    let right = login("-Xsasl.password=secret");
    world.search(&[&["t"][..], &right].concat()).refused(1, &[]);
    world.out(&["acl", "add", "--user=alice", "--topic=t", "--allow=read"]);
    assert_eq!(world.keys(&right), "abcde");
}

#[test]
fn a_search_does_not_wait_for_ever_for_a_broker() {
    let search =
        |address: &str| did(limited().args(["search", "t", "--timeout", "1s", "--http", address]));
    let mut ports = Ports::default();
    let closed = format!("127.0.0.1:{}", ports.add());
    search(&closed).refused(3, &["the HTTP port", &closed]);
    let silent = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = silent.local_addr().expect("it is bound").to_string();
    search(&address).refused(3, &["no answer within 1 s", &address]);
}

#[test]
fn the_lag_in_seconds_is_the_age_of_the_first_unread_record() {
    const DAY: i64 = 86_400;
    let world = World::with_records(&orders());
    let seconds_at = |offset: &str| {
        world.out(&[
            "group",
            "reset",
            "g",
            "--topic",
            "t",
            "--to",
            offset,
            "--execute",
        ]);
        let group = world.json(&["group", "describe", "g"]).remove(0);
        assert_eq!(group["partitions"][0]["lag_seconds"], group["lag_seconds"]);
        assert_eq!(group["partitions"][1]["lag_seconds"], 0);
        group["lag_seconds"].as_i64().expect("it is known")
    };
    // All records are in one batch, and the command takes less than an hour.
    let difference = seconds_at("1") - seconds_at("3");
    assert!(
        (2 * DAY - 3_600..=2 * DAY).contains(&difference),
        "{difference}"
    );
    assert_eq!(seconds_at("end"), 0);
}

#[test]
fn an_open_transaction_is_a_lag_in_seconds_but_a_marker_is_not() {
    let world = World::with_records(&[]);
    let mut config = ClientConfig::new();
    config
        .set("bootstrap.servers", world.bootstrap())
        .set("transactional.id", "i");
    let producer: BaseProducer = config.create().expect("valid");
    producer.init_transactions(LIMIT).expect("it responds");
    let write = || {
        producer.begin_transaction().expect("there is none yet");
        let record = BaseRecord::<(), str>::to("t").partition(0).timestamp(1);
        let sent = producer.send(record).map_err(|(error, _)| error);
        sent.expect("there is room");
        producer.flush(LIMIT).expect("it responds");
    };
    write();
    producer.commit_transaction(LIMIT).expect("it responds");
    let end = || world.json(&["topic", "describe", "t"])[0]["partitions"][0]["end"].clone();
    eventually("the marker is written", || (end() == 2).then_some(()));
    world.out(&[
        "group",
        "reset",
        "g",
        "--topic",
        "t:0",
        "--to",
        "1",
        "--execute",
    ]);
    let check = |records: i64, is_old: bool| {
        let of_command = world.json(&["group", "describe", "g"]).remove(0);
        for group in [of_command, Api::of(&world.broker).get("/v1/groups/g")] {
            let seconds = group["lag_seconds"].as_i64().expect("it is known");
            assert_eq!((&group["lag"], seconds > 0), (&json!(records), is_old));
        }
    };
    check(1, false);
    write();
    check(2, true);
    assert_eq!(end(), 3);
}

#[test]
fn without_the_permission_to_read_the_lag_in_seconds_is_unknown() {
    let world = World::secured();
    world.out(&["topic", "create", "t"]);
    world.produce(&orders());
    world.out(&[
        "group",
        "reset",
        "g",
        "--topic",
        "t",
        "--to",
        "1",
        "--execute",
    ]);
    world
        .feed(&["user", "set", "alice"], b"secret\n")
        .refused(0, &[]);
    world.out(&[
        "acl",
        "add",
        "--user=alice",
        "--topic=t",
        "--group=g",
        "--allow=describe",
    ]);
    let described = world.run_as(
        "alice",
        "secret",
        &["group", "describe", "g", "--output=json"],
    );
    described.refused(0, &[]);
    let group = super::lines_of_json(&described.out).remove(0);
    assert_eq!(
        (&group["lag"], &group["lag_seconds"]),
        (&json!(4), &json!(null))
    );
}

#[test]
fn latencies_are_shown_for_the_brokers_that_respond() {
    let world = World::with_records(&orders());
    let response = world.json(&["cluster", "latency"]).remove(0);
    assert_eq!(response["series"][0]["name"], "produce");
    assert!(
        response["series"][0]["hour"]["count"].as_u64() > Some(0),
        "{response}"
    );
    let mut ports = Ports::default();
    let admin = format!(
        "127.0.0.1:{},127.0.0.1:{}",
        ports.add(),
        port_of(&world.broker.process)
    );
    let table = world.run(&["cluster", "latency", "--admin", &admin]);
    table.refused(4, &["1 of 2 brokers did not answer"]);
    assert!(
        table.out.contains("P99.9 MS") && table.out.contains("fsync"),
        "{}",
        table.out
    );
}

#[test]
fn a_check_of_a_permission_names_the_rule() {
    let world = World::secured();
    world.out(&[
        "acl",
        "add",
        "--user=a&b",
        "--topic=orders-",
        "--prefix",
        "--allow=read",
        "--host=10.0.0.0/8",
    ]);
    let check = |words: &[&str]| world.run(&[&["acl", "check", "--user=a&b"], words].concat());
    let allowed = check(&["--operation=read", "--topic=orders-1", "--host=10.1.2.3"]);
    allowed.refused(0, &[]);
    assert!(
        allowed.out.starts_with("allowed: ") && allowed.out.contains("orders-"),
        "{}",
        allowed.out
    );
    check(&["--operation=read", "--topic=orders-1"]).refused(1, &["not allowed"]);
    let denied = check(&["--operation=alter-configs", "--cluster", "--output=json"]);
    denied.refused(1, &[]);
    assert_eq!(super::lines_of_json(&denied.out)[0]["allowed"], false);
}
