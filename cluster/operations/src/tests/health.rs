//! What health checks find.

use klamm_metadata::{ConfigResource, DUTIES_LEVEL, ResourceKind};

use super::*;

/// Checks the status code of a health check, and that each reason contains its text.
#[track_caller]
fn check(world: &World, query: Query, status: u16, expected: &[(&str, &str)]) {
    let Response { verdict, body } = world.ask(query);
    let reasons = body["reasons"].as_array().unwrap();
    let codes: Vec<_> = reasons.iter().map(|reason| &reason["code"]).collect();
    let wanted: Vec<_> = expected.iter().map(|(code, _)| *code).collect();
    assert_eq!(
        (verdict as u16, json!(codes)),
        (status, json!(wanted)),
        "{body}"
    );
    for (reason, (_, text)) in reasons.iter().zip(expected) {
        assert!(reason["text"].as_str().unwrap().contains(text), "{reason}");
    }
    assert_eq!(body["well"], expected.is_empty());
}

fn before_stop(id: i32, accepts_pause: bool) -> Query {
    let broker = BrokerId(id);
    Query::BeforeStop {
        broker,
        accepts_pause,
    }
}

#[test]
fn each_problem_says_what_to_do() {
    let mut world = World::of("---");
    world.add("orders", &[1, 2, 3], GB);
    world.add("solo", &[3], GB);
    check(&world, Query::Health, 200, &[]);
    world.stop(3);
    world.pass(6 * MINUTE);
    world.machine(1).other_bytes = 920 * GB;
    let problems = [
        (
            "no_leader",
            "1 partition has no leader (solo-0): start broker 3",
        ),
        (
            "broker_away",
            "away for 6 min: no other broker can take its 2 replicas; start it, or add a broker",
        ),
        ("disk", "broker 1 is 92 % full"),
        ("under_replicated", "on broker 3 (orders-0)"),
    ];
    check(&world, Query::Health, 409, &problems);
    world.pass(9 * MINUTE);
    let [no_leader, _, disk, under_replicated] = problems;
    let stuck = [
        no_leader,
        ("broker_away", "no other broker can take its 2 replicas"),
        disk,
        under_replicated,
        (
            "moves_wait",
            "orders-0 cannot move: no other broker can take the replica",
        ),
        (
            "moves_wait",
            "solo-0 cannot move: the partition has no leader",
        ),
    ];
    check(&world, Query::Health, 409, &stuck);
}

#[test]
fn a_rebuild_is_promised_only_for_replicas_that_can_move() {
    let mut world = World::of("----");
    world.add("orders", &[1, 2, 3], GB);
    world.add("solo", &[3], GB);
    world.stop(3);
    let outlook = |world: &World| world.ask(Query::Health).body["reasons"][1]["text"].to_string();
    assert!(
        outlook(&world).contains("1 of its 2 replicas will be rebuilt on other brokers in 15 min")
    );
    world.pass(15 * MINUTE);
    assert!(outlook(&world).contains("rebuilding 1 of its 2 replicas"));
}

#[test]
fn a_leader_without_a_majority_is_none() {
    let mut world = World::of("----");
    world.add("pair", &[1, 4], GB);
    let leaders = world.snapshot().leaders;
    world.stop(4);
    let outages = outages(&Snapshot {
        leaders,
        ..world.snapshot()
    });
    assert!(
        outages[0]
            .text
            .contains("no leader (pair-0): start broker 4")
    );
}

#[test]
fn unknown_is_not_healthy() {
    let mut world = World::of("---");
    world.machine(2).condition = None;
    check(&world, Query::Health, 503, &[("not_reported", "broker 2")]);
    assert_eq!(world.ask(Query::Balance).verdict, Verdict::Unknown);
    assert_eq!(
        world.ask(Query::Status).body["brokers"][1]["bytes"],
        Value::Null
    );
    // That is normal during an upgrade.
    world.register(2, '-', DUTIES_LEVEL - 1);
    check(&world, Query::Health, 200, &[]);
    world.stop(2);
    world.stop(3);
    let outages = outages(&world.snapshot());
    assert!(
        outages[0]
            .text
            .contains("only 1 of 3 voters can be reached: start brokers 2 and 3")
    );
    assert_eq!(world.ask(Query::Health).verdict, Verdict::Unknown);
}

#[test]
fn a_broker_may_stop_if_everything_continues_without_it() {
    let mut world = World::of("-----");
    world.add("orders", &[1, 4, 5], GB);
    check(&world, before_stop(1, false), 200, &[]);
    world.stop(5);
    check(
        &world,
        before_stop(1, true),
        409,
        &[("replica_needed", "orders-0")],
    );
    check(&world, before_stop(2, false), 200, &[]);
    check(&world, before_stop(5, false), 200, &[]);
    world.stop(3);
    check(
        &world,
        before_stop(2, true),
        409,
        &[("vote_needed", "majority")],
    );
}

#[test]
fn a_partition_that_is_electing_a_leader_needs_all_its_replicas() {
    let mut world = World::of("----");
    let key = world.add("orders", &[1, 2, 4], GB);
    world.stop(4);
    let mut snapshot = world.snapshot();
    snapshot.leaders.remove(&key);
    assert_eq!(
        before_stop(1, true).answer(&snapshot).verdict,
        Verdict::Rejected
    );
}

#[test]
fn a_broker_waits_for_the_one_that_was_restarted_before_it() {
    let mut world = World::of("---");
    world.machine(2).started = world.now;
    for (condition, text) in [
        (Condition::Stopping, "broker 2 is stopping"),
        (Condition::CatchingUp, "broker 2 is catching up"),
        (Condition::Ready, "broker 2 has just started"),
    ] {
        world.machine(2).condition = Some(condition);
        check(
            &world,
            before_stop(1, true),
            409,
            &[("broker_not_ready", text)],
        );
        check(&world, before_stop(2, false), 200, &[]);
    }
    world.pass(Duration::from_secs(13));
    check(&world, before_stop(1, false), 200, &[]);
}

#[test]
fn partitions_that_always_stop_with_a_broker_need_consent() {
    let mut world = World::of("---");
    world.add("one", &[1], GB);
    world.add("two", &[1, 2], GB);
    world.add("strict", &[1, 2, 3], GB);
    world.apply(&MetadataRecord::Config {
        resource: ConfigResource::new(ResourceKind::Topic, "strict"),
        key: "min.insync.replicas".to_owned(),
        value: Some("3".to_owned()),
    });
    let paused = ("pause", "one-0, strict-0 and two-0 would pause");
    check(&world, before_stop(1, false), 409, &[paused]);
    check(&world, before_stop(1, true), 200, &[]);
    check(
        &World::of("-"),
        before_stop(1, false),
        409,
        &[("pause", "the metadata")],
    );
}

#[test]
fn a_drain_shows_what_is_left() {
    let mut world = World::of("----");
    world.rules.move_rate = Some(GB);
    world.add("orders", &[1, 2, 3], 100 * GB);
    world.add("orders", &[1, 2, 3], 200 * GB);
    world.set_duty(3, "drains");
    let left = |world: &World| {
        let broker = world.ask(Query::Broker(BrokerId(3))).body;
        ["replicas_left", "bytes_left", "seconds_left"].map(|field| broker[field].as_u64())
    };
    assert_eq!(left(&world), [Some(2), Some(300 * GB), Some(300)]);
    world.round();
    world.copied_percent = 50;
    assert_eq!(left(&world), [Some(2), Some(150 * GB), Some(150)]);
    check(&world, Query::Health, 200, &[]);
    world.stop(4);
    assert_eq!(left(&world)[2], None);
}

#[test]
fn three_brokers_with_a_single_voter_are_not_healthy_yet() {
    let reasons = |world: World| {
        let snapshot = Snapshot {
            voters: vec![BrokerId(1)],
            ..world.snapshot()
        };
        Query::Health.answer(&snapshot).body["reasons"].clone()
    };
    assert_eq!(reasons(World::of("---"))[0]["code"], "vote_needed");
    assert_eq!(reasons(World::of("--")), json!([]));
}

#[test]
fn a_removal_is_not_advised_while_the_metadata_cannot_change() {
    let mut world = World::of("---");
    world.add("orders", &[1, 2, 3], GB);
    world.stop(2);
    world.stop(3);
    world.pass(MINUTE);
    let said = world.ask(Query::Health).body.to_string();
    assert!(said.contains("force-election"), "{said}");
    assert!(!said.contains("cluster remove"), "{said}");
}

#[test]
fn a_drain_that_waits_only_for_its_vote_is_explained() {
    let mut world = World::of("----");
    let voters = world.snapshot().voters;
    world.set_duty(3, "leaves");
    let snapshot = Snapshot {
        voters,
        ..world.snapshot()
    };
    assert_eq!(
        Query::Status.answer(&snapshot).body["notes"][0]["code"],
        "vote_needed"
    );
    assert_eq!(
        Supervisor::default().round(world.now, &snapshot).removable,
        []
    );
}

#[test]
fn imbalances_that_no_move_removes_are_explained() {
    let mut world = World::of("abca");
    let key = world.add("orders", &[1, 2, 3], GB);
    world.partitions.insert(key, (GB, 50_000_000));
    let hints = world.ask(Query::Balance).body["hints"].to_string();
    assert!(hints.contains("relieves only its own rack"), "{hints}");
    assert!(
        hints.contains("orders-0 has 100 % of the cluster's traffic"),
        "{hints}"
    );
}

#[test]
fn brokers_whose_disks_prevent_balancing_are_named() {
    let mut world = World::of("aaaa");
    for (broker, percent) in [(2, 74), (3, 76), (4, 79)] {
        world.machine(broker).other_bytes = 10 * percent * GB;
    }
    let hint = "balancing moves nothing to brokers 3 and 4, whose disks are more than 75 % full";
    assert_eq!(world.ask(Query::Balance).body["hints"][0], hint);
}

#[test]
fn topics_with_two_replicas_are_a_note_and_no_problem() {
    let check = |racks, advice| {
        let mut world = World::of(racks);
        world.add("single", &[1], GB);
        let status = |world: &World| Query::Status.answer(&world.snapshot()).body;
        assert_eq!(status(&world)["notes"], json!([]));
        for topic in ["__consumer_offsets", "mirrored", "mirrored"] {
            world.add(topic, &[1, 2], GB);
        }
        let text = format!(
            "2 topics with two replicas stop while either broker is down (mirrored and __consumer_offsets): {advice} `klamm reassign --from-factor 2 --factor 3`"
        );
        let note = json!({"code": "two_replicas", "text": text, "since": null});
        assert_eq!(status(&world)["notes"], json!([note]));
        assert_eq!(status(&world)["well"], true);
    };
    check("---", "run");
    check("--", "add a third broker, then run");
}

#[test]
fn equal_alarms_of_brokers_are_merged_and_replace_the_advice_to_wait() {
    let mut world = World::of("---");
    let alarm = |code, is_problem, text: &str| Alarm {
        code,
        is_problem,
        text: text.to_owned(),
    };
    for id in [1, 3] {
        world.machine(id).condition = Some(Condition::Starting);
        world.machine(id).alarms = vec![alarm(Code::Recovery, true, "clients wait")];
    }
    world.machine(2).alarms = vec![alarm(Code::Clock, false, "ahead")];
    let problem = ("recovery", "brokers 1 and 3: clients wait");
    check(&world, Query::Health, 409, &[problem]);
    let note = json!({"code": "clock", "text": "broker 2: ahead", "since": null});
    assert_eq!(world.ask(Query::Status).body["notes"], json!([note]));
}

fn problem(code: Code, text: &str) -> Vec<Alarm> {
    vec![Alarm {
        code,
        is_problem: true,
        text: text.to_owned(),
    }]
}

#[test]
fn a_withdrawn_broker_may_stop_but_no_other() {
    let mut world = World::of("---");
    world.add("orders", &[1, 2, 3], GB);
    world.machine(2).alarms = problem(Code::DiskHangs, "the disk hangs");
    let hangs = ("disk_hangs", "broker 2: the disk hangs");
    check(&world, Query::Health, 409, &[hangs]);
    check(&world, before_stop(1, false), 409, &[hangs]);
    check(&world, before_stop(2, false), 200, &[]);
    let status = world.ask(Query::Status).body;
    assert_eq!(status["brokers"][1]["state"], "withdrawn");
}

#[test]
fn a_broker_behind_a_broken_link_is_neither_away_nor_lost() {
    let mut world = World::of("----");
    world.add("solo", &[2], GB);
    world.stop(2);
    world.machine(2).is_cut_off = true;
    world.machine(1).alarms = problem(Code::Network, "the link to broker 2 is broken");
    world.pass(20 * MINUTE);
    check(&world, Query::Health, 409, &[("network", "the link")]);
}
