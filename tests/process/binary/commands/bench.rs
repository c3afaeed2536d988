//! Tests `klamm bench`.

use serde_json::Value;

use super::World;
use crate::broker::read;
use crate::process::{binary, command};

const SMALL: &[&str] = &[
    "bench",
    "--rate",
    "500",
    "--seconds",
    "1",
    "--warm-up",
    "1",
    "--partitions",
    "2",
];

fn small(world: &World, more: &[&str]) -> Value {
    let mut objects = world.json(&[SMALL, more].concat());
    assert_eq!(objects.len(), 1);
    objects.remove(0)
}

#[test]
fn every_message_is_measured_from_producer_to_consumer() {
    let world = World::start();
    let clients = ["--producers", "2", "--consumers", "2", "--size", "300"];
    let result = small(&world, &clients);
    for what in ["due", "sent", "acknowledged", "consumed"] {
        assert_eq!(result["messages"][what], 500, "{what} {result}");
    }
    assert_eq!(result["messages"]["failed"], 0);
    assert_eq!(result["parameters"]["size"], 300);
    for leg in [
        "due_to_sent",
        "due_to_acknowledged",
        "due_to_consumed",
        "sent_to_acknowledged",
        "sent_to_consumed",
    ] {
        let latency = &result["latency_ms"][leg];
        assert_eq!(latency["count"], 500, "{leg}");
        let of = |name: &str| latency[name].as_f64().expect("a number");
        assert!(
            of("p50") <= of("p99") && of("p99") <= of("p99.99"),
            "{latency}"
        );
        assert!(of("p99.99") <= of("max") && of("max") > 0.0, "{latency}");
    }
    let rate = result["rate"]["consumed"].as_f64().expect("a number");
    assert!((200.0..=500.5).contains(&rate), "{rate}");
    assert_eq!(
        world.out(&["topic", "list"]),
        "there are no topics that this client may see\n",
        "the topic was deleted"
    );
    world.broker.assert_no_errors();
}

#[test]
fn results_of_several_processes_can_be_merged() {
    let world = World::start();
    small(&world, &["--result", "a.json"]);
    small(&world, &["--result", "b.json", "--report", "b.html"]);
    let merged = &world.json(&["bench", "merge", "a.json", "b.json", "--report", "ab.html"])[0];
    assert_eq!(merged["processes"], 2);
    assert_eq!(merged["messages"]["consumed"], 1_000);
    assert_eq!(merged["parameters"]["rate"], 1_000);
    assert_eq!(merged["latency_ms"]["due_to_consumed"]["count"], 1_000);
    for page in ["b.html", "ab.html"] {
        let page = String::from_utf8(read(&world.dir.join(page))).expect("text");
        assert!(
            page.contains("<svg") && page.contains("<polyline"),
            "{page}"
        );
    }
    let report = world.out(&["bench", "merge", "a.json", "b.json"]);
    for text in [
        "1000 messages/s of 200 B",
        "2 processes",
        "due to consumed",
        "p99.99",
        "<= 1 ms",
    ] {
        assert!(report.contains(text), "{text}\n{report}");
    }
    std::fs::write(world.dir.join("c.json"), "{}").expect("written");
    world
        .run(&["bench", "merge", "c.json"])
        .refused(1, &["c.json: not a result"]);
}

#[test]
fn a_result_of_an_earlier_release_is_read_and_written_unchanged() {
    const RESULT: &str = include_str!("bench_result.json");
    let world = World::start();
    std::fs::write(world.dir.join("r.json"), RESULT).expect("written");
    let printed = world.out(&["bench", "merge", "r.json", "--output", "json"]);
    assert_eq!(printed, RESULT.replace("0.1.0", env!("CARGO_PKG_VERSION")));
}

#[test]
fn messages_from_a_file_are_sent_unchanged() {
    let world = World::start();
    std::fs::write(world.dir.join("m.csv"), "id,v\na,1\nb,\"2, 3\"\n").expect("written");
    let payload = [
        "--payload",
        "m.csv",
        "--payload-key",
        "id",
        "--topic",
        "kept",
    ];
    small(&world, &payload);
    let kept = world.out(&["consume", "kept", "-e", "--format", r"%k|%s\n"]);
    let mut lines: Vec<_> = kept.lines().collect();
    lines.sort_unstable();
    assert_eq!(lines.len(), 1_000, "with the warm-up");
    assert_eq!((lines[0], lines[999]), ("a|a,1", "b|b,\"2, 3\""));
    // An existing topic may contain messages of others.
    assert_eq!(small(&world, &payload)["messages"]["consumed"], 500);
    let unknown = ["bench", "--payload", "m.csv", "--payload-key", "x"];
    world.run(&unknown).refused(1, &["there is no column x"]);
}

#[test]
fn a_low_limit_of_open_files_is_reported_before_the_load() {
    let world = World::start();
    let mut limited = command("sh");
    limited.args(["-c", "ulimit -n 256 && exec \"$0\" bench --producers 100"]);
    limited
        .arg(binary())
        .env("KLAMM_BOOTSTRAP", world.bootstrap());
    super::did(&mut limited).refused(1, &["101 clients: they need about", "open files", "256"]);
}
