//! What commands change, and why they are rejected.

use klamm_metadata::{DUTIES_LEVEL, Duty};

use super::*;

fn duty(id: i32, duty: &str) -> Value {
    json!({"command": "duty", "broker": id, "duty": duty})
}

fn remove(id: i32, dead: bool, accept_loss: bool) -> Value {
    json!({"command": "remove", "broker": id, "dead": dead, "accept_loss": accept_loss})
}

/// Brokers in these racks, with one partition of 100 GB on the first three.
fn world(racks: &str) -> World {
    let mut world = World::of(racks);
    world.add("orders", &[1, 2, 3], 100 * GB);
    world
}

#[test]
fn a_drain_is_accepted_before_during_and_after_its_work() {
    let mut world = world("----");
    let records = |world: &mut World| world.command(duty(3, "leaves")).unwrap().records.len();
    assert_eq!(records(&mut world), 1);
    world.round();
    assert_eq!(records(&mut world), 0);
    world.settle();
    assert!(world.image.is_removed(BrokerId(3)));
    assert_eq!(world.targets("orders"), [[1, 2, 4]]);
    assert_eq!(records(&mut world), 0);
    assert_eq!(
        world.command(remove(3, false, false)),
        Ok(CommandDecision::default())
    );
    assert_eq!(
        world.ask(Query::Broker(BrokerId(3))).body,
        removed_broker(BrokerId(3))
    );
    world.check_rejected(
        duty(3, "full"),
        &[Code::BrokerRemoved],
        "empty data directory",
    );
}

#[test]
fn drains_are_checked_together() {
    let mut world = world("----");
    world.set_duty(4, "drains");
    let advice = "only 2 brokers would be left for the replicas of orders; add a broker, or `klamm reassign orders --factor 2`, after which it stops while either broker is down";
    world.check_rejected(duty(3, "drains"), &[Code::TooFewBrokers], advice);
    world.set_duty(4, "nothing_new");
    world.check_rejected(duty(3, "drains"), &[Code::TooFewBrokers], advice);
    world.set_duty(4, "full");
    world.set_duty(3, "drains");
    world.check_rejected(duty(4, "drains"), &[Code::TooFewBrokers], advice);
    world.check_rejected(
        duty(9, "drains"),
        &[Code::UnknownBroker],
        "has brokers 1, 2, 3 and 4",
    );
}

#[test]
fn a_drain_needs_a_rack_room_and_reports() {
    let mut world = world("abca");
    world.check_rejected(
        duty(3, "drains"),
        &[Code::FewerRacks],
        "add a broker in rack c",
    );
    world.machine(4).other_bytes = 701 * GB;
    world.check_rejected(duty(1, "drains"), &[Code::NoRoom], "no room for 100000 MB");
    world.machine(4).other_bytes = 700 * GB;
    for condition in [None, Some(Condition::Starting)] {
        world.machine(2).condition = condition;
        world.check_rejected(
            duty(1, "drains"),
            &[Code::NotReported],
            "broker 2 has not reported",
        );
    }
    world.machine(2).condition = Some(Condition::Ready);
    let mut anyway = duty(3, "drains");
    anyway["fewer_racks"] = true.into();
    world.command(anyway).unwrap();
    world.settle();
    assert_eq!(world.targets("orders"), [[1, 2, 4]]);
}

#[test]
fn the_metadata_keeps_a_majority() {
    let mut alone = World::of("-");
    alone.check_rejected(duty(1, "drains"), &[Code::VoteNeeded], "is the last one");
    alone.check_rejected(
        remove(1, false, false),
        &[Code::VoteNeeded],
        "is the last one",
    );
    let mut world = World::of("----");
    world.stop(3);
    world.stop(4);
    world.check_rejected(
        duty(1, "leaves"),
        &[Code::VoteNeeded],
        "start brokers 3 and 4 first",
    );
    world.command(remove(4, false, false)).unwrap();
}

#[test]
fn undraining_cancels_unfinished_moves_and_keeps_finished_ones() {
    let mut world = world("----");
    world.set_duty(3, "drains");
    world.settle();
    world.add("later", &[1, 2, 3], GB);
    world.round();
    assert_eq!(world.targets("later"), [[1, 2, 4]]);
    world.set_duty(3, "full");
    world.settle();
    assert_eq!(world.image.duty(BrokerId(3)), Duty::Full);
    assert_eq!(world.targets("orders"), [[1, 2, 4]]);
    assert_eq!(world.targets("later"), [[1, 2, 3]]);
}

#[test]
fn only_empty_or_dead_brokers_are_removed() {
    let mut world = world("---");
    let drain = "`klamm cluster drain 3 --remove`";
    world.check_rejected(remove(3, false, false), &[Code::HoldsReplicas], drain);
    world.check_rejected(remove(3, true, false), &[Code::BrokerRuns], drain);
    world.stop(3);
    world.check_rejected(
        remove(3, false, false),
        &[Code::HoldsReplicas],
        "remove 3 --dead",
    );
    world.check_rejected(
        remove(3, true, false),
        &[Code::TooFewBrokers],
        "add a broker",
    );
    world.join('-');
    world.rules.mode = BalanceMode::Off;
    world.command(remove(3, true, false)).unwrap();
    assert_eq!(
        world.ask(Query::Broker(BrokerId(3))).body["replicas_left"],
        1
    );
    world.settle();
    assert_eq!(world.targets("orders"), [[1, 2, 4]]);
}

#[test]
fn a_majority_is_given_up_only_on_request_and_a_last_replica_never() {
    let mut world = World::of("------");
    let key = world.add("orders", &[4, 5, 1], GB);
    world.add("solo", &[6], GB);
    (4..=6).for_each(|id| world.stop(id));
    world.check_rejected(
        remove(6, true, true),
        &[Code::DataLoss],
        "replica of solo-0",
    );
    world.check_rejected(remove(5, true, false), &[Code::DataLoss], "--accept-loss");
    let removal = world
        .command(remove(5, true, true))
        .unwrap()
        .removal
        .unwrap();
    assert_eq!(removal.elections, [key]);
}

#[test]
fn a_dead_broker_that_a_reassignment_waits_for_leaves_without_a_loss() {
    let mut world = world("-----");
    world.set_duty(1, "drains");
    world.round();
    world.stop(3);
    let mut snapshot = world.snapshot();
    // The group has already replaced broker 1 with broker 4.
    for leadership in snapshot.leaders.values_mut() {
        leadership.leader = BrokerId(2);
        leadership.in_sync = ids(&[2, 4]);
    }
    let command = Command::parse(remove(3, true, false)).unwrap();
    let Rejection(reasons) = command.decide(&snapshot).unwrap_err();
    assert!(reasons[0].text.contains("drain 3 --remove"), "{reasons:?}");
    world.set_duty(3, "leaves");
    world.settle();
    assert_eq!(world.targets("orders"), [[4, 2, 5]]);
}

#[test]
fn new_records_wait_until_the_level_is_finalized() {
    let mut world = world("----");
    world.set_level(DUTIES_LEVEL - 1);
    world.register(4, '-', DUTIES_LEVEL - 1);
    world.stop(4);
    let finalize = || json!({"command": "finalize"});
    world.check_rejected(
        finalize(),
        &[Code::BrokerOutdated],
        "broker 4 runs a version",
    );
    world.check_rejected(
        duty(3, "drains"),
        &[Code::NotFinalized],
        "version --finalize",
    );
    // Otherwise an old broker that is lost would block the upgrade forever.
    world.command(remove(4, true, false)).unwrap();
    assert_eq!(world.command(finalize()).unwrap().records.len(), 1);
    assert_eq!(world.command(finalize()).unwrap().records.len(), 0);
    assert_eq!(world.image.level(), KLAMM_VERSION_LEVEL);
}

#[test]
fn a_topic_is_placed_with_as_few_copies_as_possible() {
    let mut world = World::of("abcabc");
    for _ in 0..6 {
        world.add("t", &[1], GB);
    }
    let mut place = |fields: Value| {
        let mut request = fields;
        request["command"] = "reassign".into();
        request["topic"] = "t".into();
        world.command(request.clone()).unwrap();
        assert_eq!(
            world.command(request).unwrap().records,
            [],
            "it is idempotent"
        );
        let copied = world.complete() / GB;
        let counts: Vec<_> = (1..=6).map(|id| world.count_on(id)).collect();
        let racks = world
            .all()
            .map(|(_, one)| world.racks_of(one.broker_ids()).len());
        (copied, counts, racks.min().unwrap())
    };
    assert_eq!(
        place(json!({"to": [1, 2, 3]})),
        (4, vec![2, 2, 2, 0, 0, 0], 1)
    );
    let (copied, _, racks) = place(json!({"factor": 3}));
    assert_eq!((copied, racks), (12, 3));
    assert_eq!(place(json!({"to": [4, 5, 6]})).1, [0, 0, 0, 6, 6, 6]);
    assert_eq!(place(json!({"factor": 2})), (0, vec![0, 0, 0, 4, 4, 4], 2));
}

#[test]
fn a_reassignment_is_rejected_as_a_whole() {
    let mut world = world("-----");
    world.add("orders", &[1, 2, 3], GB);
    world.set_duty(5, "nothing_new");
    let file = |topic: &str, replicas: &[i32]| {
        let valid = json!({"topic": "orders", "partition": 0, "replicas": [1, 2, 4]});
        let other = json!({"topic": topic, "partition": 1, "replicas": replicas});
        json!({"command": "reassign", "version": 1, "partitions": [valid, other]})
    };
    let invalid = [Code::InvalidAssignment];
    world.check_rejected(file("orders", &[1, 9]), &invalid, "no such broker");
    world.check_rejected(file("orders", &[1, 5]), &invalid, "klamm cluster undrain 5");
    world.check_rejected(file("other", &[1]), &[Code::UnknownTopic], "other-1");
    let place = |to: &[i32]| json!({"command": "reassign", "topic": "orders", "to": to});
    world.check_rejected(place(&[1, 2, 2]), &[Code::TooFewBrokers], "lower --factor");
    world.check_rejected(place(&[1, 2, 5]), &[Code::NoRoom], "duty `full`");
    world.command(file("orders", &[2, 1])).unwrap();
    assert_eq!(world.targets("orders"), [vec![1, 2, 4], vec![2, 1]]);
    let cancel = || json!({"command": "cancel", "topic": "orders"});
    assert_eq!(world.command(cancel()).unwrap().records.len(), 2);
    assert_eq!(world.command(cancel()).unwrap().records.len(), 0);
    world.complete();
    assert_eq!(world.targets("orders"), [[1, 2, 3], [2, 1, 3]]);
}

#[test]
fn malformed_commands_name_the_field() {
    let mut world = world("---");
    let mut check = |request, text| world.check_rejected(request, &[Code::Malformed], text);
    check(json!([]), "must be a JSON object");
    check(duty(1, "drain"), "the duties are full, nothing_new");
    check(duty(-1, "full"), "`broker` must be");
    check(json!({"command": "duty", "broker": 1}), "`duty` is missing");
    check(
        json!({"command": "balance", "dry_run": true}),
        "\"dry_run\" is not expected",
    );
    check(remove(1, false, true), "add dead=true");
    let mut long = duty(1, "follows");
    long["reason"] = "x".repeat(257).into();
    check(long, "at most 256 bytes");
    check(
        json!({"command": "reassign", "topic": "orders"}),
        "`factor`",
    );
    check(
        json!({"command": "reassign", "from_factor": 3, "factor": 2}),
        "only adds replicas",
    );
    check(
        json!({"command": "reassign", "topic": "orders", "factor": 0}),
        "a number from 1",
    );
    let one = |dirs| json!({"topic": "t", "partition": 0, "replicas": [1], "log_dirs": [dirs]});
    let file = |partitions| json!({"command": "reassign", "partitions": partitions});
    check(file(json!([])), "the plan lists no partitions");
    check(file(json!([one("any"), one("any")])), "t-0 is listed twice");
    check(
        file(json!([one("/data")])),
        "use kafka-reassign-partitions.sh",
    );
}

#[test]
fn a_decision_expires_when_its_partition_or_a_duty_changes() {
    let mut world = world("-----");
    world.add("other", &[1, 2, 3], GB);
    let snapshot = world.snapshot();
    let move_to = |topic, to: [i32; 3]| json!({"command": "reassign", "topic": topic, "to": to});
    let record = &world
        .clone()
        .command(move_to("orders", [1, 2, 4]))
        .unwrap()
        .records[0];
    let is_valid_after = |request| {
        let mut later = world.clone();
        later.command(request).unwrap();
        snapshot.is_valid_for(&later.image, record)
    };
    assert!(is_valid_after(move_to("other", [1, 2, 5])));
    assert!(!is_valid_after(move_to("orders", [1, 2, 5])));
    assert!(!is_valid_after(duty(4, "drains")));
    assert!(!is_valid_after(remove(4, false, false)));
}

#[test]
fn one_command_gives_all_partitions_with_two_replicas_a_third() {
    let raise = || json!({"command": "reassign", "from_factor": 2, "factor": 3});
    let mut world = World::of("-----");
    for topic in ["a", "b", "c"] {
        world.add(topic, &[1, 2], GB);
    }
    world.add("c", &[1], GB);
    world.add("orders", &[1, 2, 3], GB);
    world.command(raise()).unwrap();
    assert_eq!(world.targets("a"), [[1, 2, 3]]);
    assert_eq!(world.targets("b"), [[1, 2, 4]]);
    assert_eq!(world.targets("c"), [vec![1, 2, 5], vec![1]]);
    assert_eq!(world.targets("orders"), [[1, 2, 3]]);
    assert_eq!(world.command(raise()).unwrap().records, []);

    // Each copy would fit by itself.
    let mut world = World::of("---");
    world.add("a", &[1, 2], 450 * GB);
    world.add("b", &[1, 2], 450 * GB);
    assert_eq!(world.command(raise()).unwrap_err()[0].0, Code::NoRoom);

    let mut world = World::of("--");
    world.add("a", &[1, 2], GB);
    assert_eq!(
        world.command(raise()).unwrap_err()[0].0,
        Code::TooFewBrokers
    );
}
