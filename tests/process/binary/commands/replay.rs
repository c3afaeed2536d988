//! `klamm replay` copies an hour of records, even if the broker or the command is killed.

use std::process::Child;

use serde_json::{Value, json};

use super::World;
use crate::binary::admin_port::port_of;
use crate::broker::Broker;
use crate::http::ask;
use crate::process::{binary, command};
use crate::requests::now;
use crate::support::eventually;

/// Timestamp of a partition's first record; each further one is a second later.
const BEGINNING: i64 = 1_700_000_000_000;
const COUNT: i64 = 1000;
/// Seconds of the replayed records: 2023-11-14T22:16:40Z to 22:28:20Z.
const WINDOW: std::ops::Range<i64> = 200..900;
const FROM: &str = "2023-11-14T22:16:40Z";
const UNTIL: &str = "2023-11-14T22:28:20Z";
/// Second of the record that is written last, which is inside the replayed range.
const LATE: i64 = 500;

const REPLAY: [&str; 11] = [
    "replay", "run", "orders", "--to", "again", "--name", "incident", "--from", FROM, "--until",
    UNTIL,
];

fn record(partition: i32, second: i64, value: String) -> Value {
    json!({"partition": partition, "timestamp": BEGINNING + second * 1000, "key": format!("k{}", second % 7),
        "value": value, "headers": [{"key": "h", "value": second.to_string()}]})
}

/// Produces records to two partitions, and returns the expected copies of each.
fn fill(world: &World) -> [Vec<Value>; 2] {
    world.out(&["topic", "create", "orders", "--partitions", "2"]);
    let all = [0, 1].map(|partition| {
        let seconds = (0..COUNT).chain([LATE]);
        let records = seconds
            .enumerate()
            .map(|(nth, second)| record(partition, second, format!("{partition}-{nth}")));
        records.collect::<Vec<_>>()
    });
    let lines: String = all
        .iter()
        .flatten()
        .map(|record| format!("{record}\n"))
        .collect();
    let produced = world.feed(&["produce", "orders", "--format", "json"], lines.as_bytes());
    assert_eq!(produced.code, 0, "{}", produced.err);
    all.map(|mut records| {
        records.retain(|record| {
            let second = (record["timestamp"].as_i64().expect("a number") - BEGINNING) / 1000;
            WINDOW.contains(&second)
        });
        records
    })
}

fn read(world: &World, partition: &str) -> Vec<Value> {
    world.json(&[
        "consume",
        "again",
        "--exit-at-end",
        "--partition",
        partition,
    ])
}

/// Returns the records of a partition without the headers that a replay adds.
fn copies(world: &World, partition: &str) -> Vec<Value> {
    let mut read = read(world, partition);
    for record in &mut read {
        let object = record.as_object_mut().expect("an object");
        object.retain(|name, _| name != "topic" && name != "offset");
        let headers = object["headers"].as_array_mut().expect("a list");
        let added = headers.split_off(1);
        assert_eq!(
            added[0],
            json!({"key": "klamm.replay", "value": "incident"})
        );
    }
    read
}

fn start(world: &World, more: &[&str]) -> Child {
    let mut command = command(binary());
    command
        .args(REPLAY)
        .args(more)
        .env("KLAMM_BOOTSTRAP", world.bootstrap());
    command.spawn().expect("it starts")
}

fn wait_for_copies(world: &World, count: usize) {
    eventually("records are copied", || {
        let did = world.run(&["consume", "again", "--exit-at-end"]);
        (did.out.lines().count() >= count).then_some(())
    });
}

/// Kills the broker and starts it again at the same address.
fn restart(world: &mut World, listener: &str) {
    world.broker.process.kill();
    let settings = [
        ("auto.create.topics.enable", "false"),
        ("klamm.admin.listener", "127.0.0.1:0"),
        ("listeners", listener),
    ];
    world.broker = Broker::start(&world.dir, &settings);
}

/// Returns the status of the only replay.
fn known(world: &World) -> Value {
    let mut known = world.json(&["replay", "status"]);
    assert_eq!(known.len(), 1);
    known.remove(0)
}

#[test]
fn brokers_copy_a_window_exactly_once_although_they_are_killed() {
    let mut world = World::start();
    let expected = fill(&world);
    let listener = format!("PLAINTEXT://127.0.0.1:{}", world.broker.port());
    let mut create = vec!["replay", "create"];
    create.extend(&REPLAY[2..]);
    create.push("--create-target");
    // A low rate, so that the replay is still running during the following steps.
    let slowly = [&create[..], &["--rate", "50"]].concat();
    world.out(&slowly);
    for copied in [50, 150] {
        wait_for_copies(&world, copied);
        restart(&mut world, &listener);
    }
    let again = world.json(&slowly);
    assert_eq!(again[0]["state"], "running", "the replay is the same");
    world.out(&["replay", "pause", "incident"]);
    assert_eq!(known(&world)["state"], "paused");
    world.out(&["replay", "resume", "incident"]);
    assert_eq!(known(&world)["state"], "running");

    // The target's records contain the position, so that any client can continue the replay.
    world.out(&["replay", "cancel", "incident"]);
    world.out(&create);
    let done = world.out(&["replay", "status", "incident", "--follow"]);
    assert_eq!(done, "incident is done: 1402 records copied\n");
    assert_eq!(known(&world)["state"], "done");
    assert_eq!(copies(&world, "0"), expected[0]);
    assert_eq!(copies(&world, "1"), expected[1]);

    let other = [&create[..], &["--partition", "1"]].concat();
    world
        .run(&other)
        .refused(1, &["another replay has this name"]);
    world.out(&["replay", "cancel", "incident"]);
    world
        .run(&["replay", "pause", "incident"])
        .refused(1, &["there is no replay with this name"]);
}

#[test]
fn an_impossible_replay_is_refused_with_a_reason() {
    let world = World::start();
    world.out(&["topic", "create", "orders"]);
    let check = |words: &str, code, reason| {
        let words = format!("replay {words}");
        let words: Vec<_> = words.split(' ').collect();
        world.run(&words).refused(code, &[reason]);
    };
    check("create orders --to nowhere --name x", 1, "no topic nowhere");
    check("create ordres --to orders --name x", 1, "no topic ordres");
    let reversed = "--from 2026-12-19 --until 2026-12-18";
    let copy = format!("orders --to b --create-target --name x {reversed}");
    check(&format!("create {copy}"), 1, "is before --from");
    check(&format!("run {copy}"), 2, "is before --from");
    check(&format!("export orders {reversed}"), 2, "is before --from");
    check("status x", 1, "there is no such replay");
}

#[test]
fn a_failed_replay_can_be_resumed_at_once() {
    let world = World::start();
    world.out(&["topic", "create", "orders"]);
    let stamping = "message.timestamp.type=LogAppendTime";
    world.out(&["topic", "create", "late", "-c", stamping]);
    world.out(&["replay", "create", "orders", "--to", "late", "--name", "x"]);
    let port = port_of(&world.broker.process);
    let wait_for = |state: &str| {
        eventually(state, || {
            let answer = ask(port, "GET", "/replays", "")?;
            let replays: Value = serde_json::from_str(&answer.body).expect("JSON");
            (replays[0]["state"] == state).then_some(())
        });
    };
    wait_for("failed");
    let followed = world.run(&["replay", "status", "x", "--follow"]);
    followed.refused(1, &["it replaces the timestamps"]);
    world.out(&["config", "unset", "topic", "late", "message.timestamp.type"]);
    let resumed = ask(port, "POST", "/replays/x/resume", "").expect("it answers");
    assert_eq!(resumed.status, 200);
    wait_for("done");
}

#[test]
fn a_refused_record_ends_a_replay_and_is_not_skipped() {
    let world = World::start();
    world.out(&["topic", "create", "orders"]);
    let compacted = ["topic", "create", "again", "-c", "cleanup.policy=compact"];
    world.out(&compacted);
    // A compacted topic refuses the first record, which has no key. The others are sent meanwhile.
    world.feed(&["produce", "orders"], b"v\n").refused(0, &[]);
    let keyed = b"k:v\n".repeat(20_000);
    let produced = world.feed(&["produce", "orders", "--key-separator", ":"], &keyed);
    produced.refused(0, &[]);
    let replay = ["replay", "run", "orders", "--to", "again", "--name", "x"];
    for _ in 0..2 {
        let refused = world.run(&replay);
        refused.refused(1, &["copying has stopped there: Broker failed to validate"]);
        assert_eq!(world.out(&["consume", "again", "--exit-at-end"]), "");
    }
    let policy = ["config", "set", "topic", "again", "cleanup.policy=delete"];
    world.out(&policy);
    assert_eq!(world.json(&replay)[0]["copied"], 20_001);
}

#[test]
fn two_topics_can_be_merged_under_the_same_name() {
    let world = World::start();
    world.out(&["topic", "create", "orders", "payments", "merged"]);
    let check = |topic: &str, values: &[u8], copied: u32| {
        world.feed(&["produce", topic], values).refused(0, &[]);
        let replay = ["replay", "run", topic, "--to", "merged", "--name", "x"];
        assert_eq!(world.json(&replay)[0]["copied"], copied, "{topic}");
    };
    check("orders", b"1\n2\n3\n", 3);
    check("payments", b"a\nb\n", 2);
    check("orders", b"4\n", 1);
    let merged = world.out(&["consume", "merged", "--exit-at-end"]);
    assert_eq!(merged, "1\n2\n3\na\nb\n4\n");
}

#[test]
fn a_target_has_to_keep_copies_of_old_records() {
    let world = World::start();
    world.out(&["topic", "create", "orders", "weekly"]);
    let replay = |more: &[&str]| {
        let words = ["replay", "run", "orders", "--name", "x", "--from", FROM];
        world.run(&[&words, more].concat())
    };
    replay(&["--to", "weekly"]).refused(1, &["retention.ms", "--timestamps-now"]);
    replay(&["--to", "weekly", "--timestamps-now"]).refused(0, &[]);
    replay(&["--to", "new", "--create-target"]).refused(0, &[]);
    let kept = world.json(&["config", "get", "topic", "new", "retention.ms"]);
    assert_eq!(kept[0]["value"], "-1");
}

#[test]
fn an_exported_window_can_be_produced_again() {
    let world = World::start();
    let expected = fill(&world);
    let window = [
        "replay", "export", "orders", "--from", FROM, "--until", UNTIL,
    ];
    let lines = world.out(&window);
    let file = [&window[..], &["--file", "hour.jsonl"]].concat();
    assert_eq!(world.out(&file), "");
    let written = std::fs::read_to_string(world.dir.path().join("hour.jsonl"));
    assert_eq!(
        written.expect("text").lines().count(),
        lines.lines().count()
    );
    world.out(&["topic", "create", "again", "--partitions", "2"]);
    let fed = world.feed(&["produce", "again", "--format", "json"], lines.as_bytes());
    assert_eq!(fed.code, 0, "{}", fed.err);
    for (partition, expected) in ["0", "1"].into_iter().zip(expected) {
        let read = read(&world, partition);
        let values: Vec<_> = read.iter().map(|record| &record["value"]).collect();
        let expected: Vec<_> = expected.iter().map(|record| &record["value"]).collect();
        assert_eq!(values, expected);
    }
}

#[test]
fn a_window_is_copied_exactly_once_although_everything_is_killed() {
    let mut world = World::start();
    let expected = fill(&world);
    let dry = world.json(&[&REPLAY[..], &["--dry-run"]].concat());
    let counts: Vec<_> = dry.iter().map(|row| row["records"].as_u64()).collect();
    assert_eq!(
        counts,
        expected
            .each_ref()
            .map(|records| Some(records.len() as u64))
    );

    for copied in [100, 300] {
        let mut replay = start(&world, &["--create-target", "--rate", "100"]);
        wait_for_copies(&world, copied);
        replay.kill().expect("it runs");
        replay.wait().expect("it has ended");
    }
    // Kills the broker during a replay, which continues.
    let earlier_copies = copy_count(&world);
    let mut replay = start(&world, &["--rate", "400"]);
    wait_for_copies(&world, earlier_copies + 100);
    let listener = format!("PLAINTEXT://127.0.0.1:{}", world.broker.port());
    restart(&mut world, &listener);
    assert!(replay.wait().expect("it ends").success());
    assert_eq!(copies(&world, "0"), expected[0]);
    assert_eq!(copies(&world, "1"), expected[1]);

    let again = world.json(&REPLAY);
    assert_eq!(again[0]["copied"], 0, "everything was copied before");
}

#[test]
fn a_replay_copies_matching_records_and_refuses_invalid_targets() {
    let world = World::start();
    let expected = fill(&world);
    let words = [
        &REPLAY[..],
        &[
            "--create-target",
            "--key",
            "^k[12]$",
            "--header",
            "h=0$",
            "--partition",
            "1",
        ],
    ];
    world.out(&words.concat());
    let matches = |record: &&Value| {
        let key = &record["key"];
        let header = record["headers"][0]["value"].as_str();
        (key == "k1" || key == "k2") && header.is_some_and(|value| value.ends_with('0'))
    };
    let expected: Vec<_> = expected[1].iter().filter(matches).cloned().collect();
    assert!(!expected.is_empty());
    assert_eq!(copies(&world, "1"), expected);
    assert_eq!(copies(&world, "0"), Vec::<Value>::new());

    for option in ["--from-offset", "--until-offset"] {
        let time = format!("0:{BEGINNING}");
        let export = ["replay", "export", "orders", option, &time];
        world
            .run(&export)
            .refused(1, &["did you mean the time 2023"]);
    }
    let same = ["replay", "run", "orders", "--to", "orders", "--name", "x"];
    world.run(&same).refused(2, &["--allow-same-topic"]);
    world
        .run(&["replay", "run", "orders", "--to", "nowhere", "--name", "x"])
        .refused(1, &["no such topic"]);
    world.out(&["topic", "create", "small", "--partitions", "1"]);
    world
        .run(&["replay", "run", "orders", "--to", "small", "--name", "x"])
        .refused(1, &["it has 1 partition, and the source 2"]);
    world.out(&[
        "topic",
        "create",
        "stamps",
        "--partitions",
        "2",
        "-c",
        "message.timestamp.type=LogAppendTime",
    ]);
    world
        .run(&["replay", "run", "orders", "--to", "stamps", "--name", "x"])
        .refused(1, &["--timestamps-now"]);
    let odd = [
        "replay", "run", "orders", "--to", "again", "--name", "x", "--key", "(",
    ];
    assert_eq!(world.run(&odd).code, 2);
}

#[test]
fn a_record_as_large_as_its_source_allows_is_copied() {
    let world = World::start();
    world.out(&[
        "topic",
        "create",
        "orders",
        "-c",
        "max.message.bytes=2000100",
    ]);
    let values = format!("first\n{}\nlast\n", "x".repeat(2_000_000));
    let produce = ["produce", "orders", "-X", "message.max.bytes=3000000"];
    world.feed(&produce, values.as_bytes()).refused(0, &[]);
    let copy = ["orders", "--to", "again", "--create-target", "--name", "x"];
    world.out(&[&["replay", "create"][..], &copy].concat());
    world.out(&["replay", "status", "x", "--follow"]);
    assert!(world.out(&["consume", "again", "--exit-at-end"]) == values);
}

const MINUTE: i64 = 60_000;
const HOUR: i64 = 60 * MINUTE;

/// Appends a record with each timestamp to `orders`.
fn produce_at(world: &World, times: &[i64]) {
    let line = |time| format!("{}\n", json!({"timestamp": time, "value": "v"}));
    let lines: String = times.iter().map(line).collect();
    let produced = world.feed(&["produce", "orders", "--format", "json"], lines.as_bytes());
    produced.refused(0, &[]);
}

/// Runs `klamm replay` from `orders` to `again`, with these further words.
fn replay(world: &World, action: &str, words: &str) -> super::CommandResult {
    let words = format!("replay {action} orders --to again --create-target --name x {words}");
    world.run(&Vec::from_iter(words.split_whitespace()))
}

fn copy_count(world: &World) -> usize {
    world
        .out(&["consume", "again", "--exit-at-end"])
        .lines()
        .count()
}

#[test]
fn copies_are_skipped_only_within_one_topic() {
    let world = World::start();
    world.out(&["topic", "create", "orders"]);
    produce_at(&world, &[now().millis()]);
    replay(&world, "run", "").refused(0, &[]);
    let copy_to = |target: &World| {
        let words = "replay run again --to again --create-target --name y --target-bootstrap";
        let words = format!("{words} {}", target.bootstrap());
        world.out(&Vec::from_iter(words.split(' ')));
    };
    copy_to(&world);
    assert_eq!(copy_count(&world), 1);
    let other = World::start();
    copy_to(&other);
    assert_eq!(copy_count(&other), 1);
}

#[test]
fn a_fast_clock_does_not_end_a_limited_search() {
    let world = World::start();
    world.out(&["topic", "create", "orders"]);
    let start = now().millis() - 3 * HOUR;
    let much_later = start + 2 * HOUR;
    produce_at(
        &world,
        &[
            start,
            start + 30 * MINUTE,
            start + 1,
            start + 2,
            much_later,
            much_later,
        ],
    );
    let window = format!("--from {start} --until {} --late-by 10m", start + MINUTE);
    replay(&world, "run", &window).refused(0, &[]);
    assert_eq!(copy_count(&world), 3);
    let counted = replay(&world, "run", &format!("{window} --dry-run -o json"));
    let counted: Value = serde_json::from_str(&counted.out).expect("a row");
    assert_eq!(counted["to"], 4, "the search is still limited");
}

#[test]
fn a_used_name_is_refused_if_continuing_would_skip_records() {
    let world = World::start();
    world.out(&["topic", "create", "orders"]);
    let start = now().millis() - 10 * HOUR;
    produce_at(&world, &[start, start + HOUR, start + 2 * HOUR]);
    let last_hour = format!("--from {}", start + 2 * HOUR);
    replay(&world, "run", &last_hour).refused(0, &[]);
    let all_hours = format!("--from {start}");
    replay(&world, "run", &all_hours).refused(1, &["a later --from", "another --name"]);
    replay(&world, "create", &all_hours).refused(0, &[]);
    let followed = world.run(&["replay", "status", "x", "--follow"]);
    followed.refused(1, &["a later --from"]);

    produce_at(&world, &[start + 3 * HOUR]);
    replay(&world, "run", &last_hour).refused(0, &[]);
    assert_eq!(copy_count(&world), 2);
    world.out(&["topic", "delete", "orders"]);
    world.out(&["topic", "create", "orders"]);
    produce_at(&world, &[start + 4 * HOUR]);
    replay(&world, "run", &last_hour).refused(1, &["another topic with the same name"]);
}

#[test]
fn a_window_that_has_partly_expired_is_copied_but_does_not_succeed() {
    const MISSING: &str = "expired or deleted in orders-0 before offset 2";
    let world = World::start();
    world.out(&["topic", "create", "orders", "-c", "retention.ms=-1"]);
    let start = now().millis() - 10 * HOUR;
    produce_at(
        &world,
        &[start, start + HOUR, start + 2 * HOUR, start + 3 * HOUR],
    );
    assert_eq!(world.broker.client().delete_records("orders", 2), (0, 2));

    let export = |words: &str| {
        let words = format!("replay export orders {words}");
        world.run(&Vec::from_iter(words.split_whitespace()))
    };
    export("").refused(0, &[]);
    export("--from-offset 0:2").refused(0, &[]);
    export("--from-offset 0:1").refused(4, &[MISSING]);
    export(&format!("--from {}", start + 3 * HOUR)).refused(0, &[]);
    let first_hour = format!("--from {start} --until {}", start + HOUR);
    export(&first_hour).refused(4, &[MISSING]);
    export(&format!("--until {}", start + HOUR)).refused(4, &[MISSING]);
    export(&format!("--until {}", start + 3 * HOUR)).refused(0, &[]);
    export("--until-offset 0:2").refused(4, &[MISSING]);
    replay(&world, "run", &format!("{first_hour} --dry-run")).refused(4, &[MISSING]);

    replay(&world, "run", &format!("--from {start}")).refused(4, &[MISSING]);
    assert_eq!(copy_count(&world), 2);
    replay(&world, "create", &format!("--from {start}")).refused(0, &[]);
    let followed = world.run(&["replay", "status", "x", "--follow"]);
    followed.refused(1, &["2 records copied", MISSING]);

    // Retention keeps a week, so a quiet partition had no record in the time before its first.
    world.out(&["config", "unset", "topic", "orders", "retention.ms"]);
    export(&format!("--from {}", start + 90 * MINUTE)).refused(0, &["before offset 2 are gone"]);
    world.out(&["replay", "cancel", "x"]);
    // The copies of `x` remember its gap, so this replay needs another name.
    let words = format!(
        "replay create orders --to again --name y --from {}",
        start + 90 * MINUTE
    );
    world.out(&Vec::from_iter(words.split(' ')));
    world.out(&["replay", "status", "y", "--follow"]);
    let reason = known(&world)["reason"].to_string();
    assert!(reason.contains("before offset 2 are gone"), "{reason}");
}

#[test]
fn a_record_that_fits_only_if_it_is_compressed_is_copied() {
    let world = World::start();
    world.out(&["topic", "create", "orders"]);
    let value = format!("{}\n", "x".repeat(2_000_000));
    let produce = [
        "produce",
        "orders",
        "--compression",
        "gzip",
        "-X",
        "message.max.bytes=3000000",
    ];
    world.feed(&produce, value.as_bytes()).refused(0, &[]);
    replay(&world, "run", "").refused(0, &[]);
    assert!(world.out(&["consume", "again", "--exit-at-end"]) == value);
}

#[test]
fn records_that_are_deleted_while_a_replay_is_interrupted_are_reported() {
    let world = World::start();
    world.out(&["topic", "create", "orders"]);
    let time = now().millis();
    produce_at(&world, &[time]);
    replay(&world, "run", "").refused(0, &[]);
    produce_at(&world, &[time, time]);
    assert_eq!(world.broker.client().delete_records("orders", 2), (0, 2));
    replay(&world, "run", "").refused(4, &["orders-0 before offset 2"]);
    assert_eq!(copy_count(&world), 2);
    // The last process may have been killed before its report.
    replay(&world, "run", "").refused(4, &["orders-0 before offset 2"]);
    replay(&world, "run", "--from-offset 0:2").refused(0, &[]);

    // Records that have their copies may go.
    for end in [3, 4] {
        assert_eq!(
            world.broker.client().delete_records("orders", end),
            (0, end)
        );
        produce_at(&world, &[time]);
        replay(&world, "run", "--from-offset 0:2").refused(0, &[]);
    }
}

#[test]
fn a_replay_that_has_begun_with_a_warning_reports_the_gap_later() {
    let world = World::start();
    world.out(&["topic", "create", "orders"]);
    let time = now().millis();
    produce_at(&world, &[time, time]);
    assert_eq!(world.broker.client().delete_records("orders", 1), (0, 1));
    let window = format!("--from {time}");
    replay(&world, "run", &window).refused(0, &["before offset 1 are gone"]);
    world.out(&["config", "set", "topic", "orders", "retention.ms=-1"]);
    replay(&world, "run", &window).refused(4, &["orders-0 before offset 1"]);
}

#[test]
fn records_that_are_deleted_ahead_of_a_running_replay_are_reported() {
    const COUNT: i64 = 200;
    let world = World::start();
    world.out(&["topic", "create", "orders", "again"]);
    let mut client = world.broker.client();
    for _ in 0..COUNT {
        let produced = client.produce("orders", &crate::requests::batch(&[&[b'x'; 2000]]));
        produced.expect("it is accepted");
    }
    // The client fetches one record ahead, and the rate would need 40 s for all.
    let slowly = "--rate 5 -X queued.min.messages=1 -X max.partition.fetch.bytes=1000";
    let words = format!("replay run orders --to again --name x {slowly}");
    let mut command = super::limited();
    command
        .args(words.split(' '))
        .env("KLAMM_BOOTSTRAP", world.bootstrap());
    std::thread::scope(|scope| {
        let running = scope.spawn(|| super::did(&mut command));
        wait_for_copies(&world, 1);
        assert_eq!(client.delete_records("orders", COUNT - 1), (0, COUNT - 1));
        let result = running.join().expect("it does not panic");
        result.refused(4, &["orders-0 before offset 199"]);
    });
}
