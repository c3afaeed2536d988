//! When the supervisor starts moves, and which.

use super::*;

const SECOND: Duration = Duration::from_secs(1);

/// Brokers in these racks, with partitions of 1 GB on the first three.
fn world(racks: &str, partitions: usize) -> World {
    let mut world = World::of(racks);
    for at in 0..partitions {
        let mut replicas = [1, 2, 3];
        replicas.rotate_left(at % 3);
        world.add("t", &replicas, GB);
    }
    world
}

fn repairing(racks: &str, partitions: usize) -> World {
    let mut world = world(racks, partitions);
    world.rules.mode = BalanceMode::Repair;
    world
}

#[test]
fn a_lost_broker_is_replaced_within_its_rack_after_the_limit() {
    let mut world = repairing("abcabc", 6);
    world.stop(3);
    world.pass(15 * MINUTE - SECOND);
    assert_eq!(world.settle(), 0);
    world.pass(SECOND);
    let mut off = world.clone();
    off.rules.mode = BalanceMode::Off;
    assert_eq!(off.settle(), 0);
    assert_eq!(world.settle(), 6 * GB);
    assert_eq!((world.count_on(3), world.count_on(6)), (0, 6));
    assert!(
        world.image.broker(BrokerId(3)).is_some(),
        "only operators remove brokers"
    );
}

#[test]
fn a_repair_uses_another_rack_if_it_must_and_a_later_move_corrects_that() {
    let mut world = repairing("abca", 3);
    world.stop(3);
    world.pass(15 * MINUTE);
    world.settle();
    assert_eq!((world.count_on(3), world.count_on(4)), (0, 3));
    world.join('c');
    world.settle();
    assert_eq!((world.count_on(2), world.count_on(5)), (3, 3));
}

#[test]
fn nothing_is_rebuilt_during_the_outage_of_a_zone_or_the_network() {
    for (racks, away) in [("abcabc", [3, 6]), ("-----", [3, 5])] {
        let mut world = repairing(racks, 3);
        away.into_iter().for_each(|id| world.stop(id));
        world.pass(60 * MINUTE);
        assert_eq!(world.settle(), 0, "{racks}");
    }
}

#[test]
fn a_draining_broker_that_dies_is_replaced_at_once_and_then_removed() {
    let mut world = repairing("----", 3);
    world.set_duty(3, "leaves");
    world.stop(3);
    assert_eq!(world.round().started, [Goal::Repair].into());
    world.settle();
    assert!(world.image.is_removed(BrokerId(3)));
}

#[test]
fn a_repair_is_cancelled_if_the_broker_returns_early() {
    for (copied_percent, expected) in [(49, [1, 2, 3]), (50, [1, 2, 4])] {
        let mut world = repairing("----", 1);
        world.stop(3);
        world.pass(15 * MINUTE);
        world.round();
        world.copied_percent = copied_percent;
        world.machine(3).away_since = None;
        world.round();
        assert_eq!(world.targets("t"), [expected]);
    }
}

#[test]
fn a_receiver_that_stays_away_is_replaced() {
    let mut world = repairing("-----", 1);
    world.set_duty(3, "drains");
    world.round();
    assert_eq!(world.targets("t"), [[1, 2, 4]]);
    world.stop(4);
    world.round();
    world.pass(MINUTE - SECOND);
    assert_eq!(world.round().moves.stuck_for, MINUTE - SECOND);
    world.pass(SECOND);
    world.settle();
    assert_eq!(world.targets("t"), [[1, 2, 5]]);
    assert_eq!(world.round().moves, MoveCounts::default());
}

#[test]
fn a_drain_waits_for_the_right_rack() {
    let mut world = repairing("abcca", 1);
    world.set_duty(3, "drains");
    world.stop(4);
    assert_eq!((world.settle(), world.round().moves.waiting), (0, 1));
    world.machine(4).away_since = None;
    world.settle();
    assert_eq!(world.targets("t"), [[1, 2, 4]]);
}

#[test]
fn a_move_is_stuck_only_while_its_receiver_copies_nothing() {
    let mut world = repairing("----", 1);
    world.set_duty(3, "drains");
    world.round();
    world.round();
    world.pass(20 * MINUTE);
    world.machine(4).moved_bytes += 1;
    assert_eq!(world.round().moves.stuck_for, Duration::ZERO);
    world.pass(MINUTE);
    assert_eq!(world.round().moves.stuck_for, MINUTE);
}

#[test]
fn nothing_moves_until_all_brokers_have_reported() {
    let mut world = repairing("----", 1);
    world.set_duty(3, "drains");
    world.machine(1).condition = None;
    let round = world.round();
    assert_eq!((round.records.len(), round.moves.waiting), (0, 1));
}

#[test]
fn the_most_endangered_and_the_small_partitions_move_first() {
    let mut world = repairing("----", 0);
    world.add("large", &[1, 2, 3], 9 * GB);
    world.add("small", &[1, 2, 3], 2 * GB);
    world.add("__consumer_offsets", &[1, 2, 3], 3 * GB);
    world.add("single", &[3], 4 * GB);
    [1, 2]
        .into_iter()
        .for_each(|id| world.set_duty(id, "nothing_new"));
    world.set_duty(3, "drains");
    let starts = world.round().records.into_iter().map(|record| {
        let MetadataRecord::Partition { topic, .. } = record else {
            panic!("{record:?}");
        };
        world.image.topic_by_id(topic).unwrap().name.to_string()
    });
    let starts: Vec<_> = starts.collect();
    assert_eq!(starts, ["single", "__consumer_offsets", "small", "large"]);
}

#[test]
fn moves_with_a_rate_limit_start_a_few_at_a_time_unless_they_are_repairs() {
    let mut world = repairing("----", 10);
    world.rules.move_rate = Some(GB);
    world.set_duty(3, "drains");
    let mut repair = world.clone();
    assert_eq!([(); 4].map(|()| world.round().records.len()), [4, 4, 2, 0]);
    repair.stop(3);
    assert_eq!(repair.round().records.len(), 10);
}

#[test]
fn a_receiver_gets_a_limited_number_of_moves_at_a_time() {
    let mut world = repairing("----", 100);
    world.set_duty(3, "drains");
    assert_eq!(world.round().records.len(), 32);
    let round = world.round();
    assert_eq!(
        (
            round.records.len(),
            round.moves.running,
            round.moves.waiting
        ),
        (0, 32, 68)
    );
}

#[test]
fn a_full_disk_gives_up_the_smallest_replica_that_is_enough() {
    let mut world = repairing("----", 0);
    for size in [10, 70, 200, 400] {
        world.add("t", &[1, 2], size * GB);
    }
    world.machine(1).other_bytes = 120 * GB;
    assert_eq!(world.settle(), 0, "80 % is the limit");
    world.machine(1).other_bytes = 130 * GB;
    assert_eq!(world.settle(), 70 * GB);
    assert_eq!(world.count_on(1), 3);
}

#[test]
fn files_that_are_about_to_be_deleted_count_as_free() {
    let mut world = repairing("----", 3);
    world.machine(1).other_bytes = 900 * GB;
    let mut snapshot = world.snapshot();
    if let Some(Presence::Reached { report, .. }) = snapshot.brokers.get_mut(&BrokerId(1)) {
        report.as_mut().unwrap().deleted_bytes = 200 * GB;
    }
    assert_eq!(
        Supervisor::default().round(world.now, &snapshot).records,
        []
    );
    assert_eq!(world.round().started, [Goal::Disk].into());
}

#[test]
fn a_new_broker_gets_its_share_after_the_delay() {
    let mut world = world("---", 60);
    world.join('-');
    world.round();
    world.pass(10 * MINUTE - SECOND);
    assert_eq!(world.settle(), 0);
    world.pass(SECOND);
    for (mode, level) in [(BalanceMode::Repair, 10), (BalanceMode::On, 9)] {
        let mut other = world.clone();
        other.rules.mode = mode;
        other.set_level(level);
        assert_eq!(other.round().records, [], "{mode:?} at {level}");
    }
    world.round();
    // Balancing is in the metadata, so a new controller continues it.
    world.supervisor = Supervisor::default();
    assert_eq!(world.settle(), 43 * GB);
    assert!(!world.image.is_balancing());
    let leads = |id| world.targets("t").iter().filter(|one| one[0] == id).count();
    assert_eq!([1, 2, 3, 4].map(leads), [15; 4]);
}

#[test]
fn balancing_respects_duties_and_what_an_operator_has_placed() {
    let mut world = world("-----", 60);
    world.rules.balance_after = Duration::ZERO;
    world.set_duty(5, "nothing_new");
    let placed = json!({"command": "reassign", "topic": "t", "to": [1, 2, 3]});
    world.command(placed).unwrap();
    world.pass(59 * MINUTE);
    assert_eq!(world.settle(), 0);
    world.pass(MINUTE);
    world.settle();
    assert_eq!((world.count_on(4), world.count_on(5)), (43, 0));
}

#[test]
fn balancing_gives_way_to_a_drain() {
    let mut world = world("-----", 60);
    world.command(json!({"command": "balance"})).unwrap();
    world.add("other", &[5], GB);
    world.set_duty(5, "drains");
    assert_eq!(world.round().started, [Goal::Drain].into());
    assert_eq!(world.round().started, [Goal::Balance].into());
    world.command(json!({"command": "stop_balancing"})).unwrap();
    world.complete();
    assert_eq!(world.settle(), 0);
}

#[test]
fn the_count_of_a_large_balancing_is_complete_and_falls_with_each_move() {
    let mut world = world("---", 0);
    for at in 0..1_800 {
        let mut replicas = [1, 2, 3];
        replicas.rotate_left(at % 3);
        world.add(&format!("t{}", at % 60), &replicas, 0);
    }
    world.join('-');
    world.command(json!({"command": "balance"})).unwrap();
    let left = |world: &World| {
        let plan = world.ask(Query::Balance).body;
        plan["replicas_left"].as_u64().unwrap() as usize
    };
    let all = left(&world);
    assert!((1_283..=1_350).contains(&all), "{all}");
    while world.image.is_balancing() {
        world.round();
        world.complete();
        assert_eq!(left(&world) + world.count_on(4), all);
    }
}

#[test]
fn small_idle_partitions_move_in_large_numbers_beside_the_others() {
    let mut world = repairing("----", 10);
    for _ in 0..300 {
        world.add("empty", &[1, 2, 3], 0);
    }
    let busy = world.add("busy", &[1, 2, 3], 0);
    world.partitions.insert(busy, (0, 1_000));
    world.rules.move_rate = Some(GB);
    world.set_duty(3, "drains");
    let starts = [(); 4].map(|()| world.round().records.len());
    assert_eq!(starts, [96 + 4, 96 + 4, 64 + 3, 0]);
}

#[test]
fn only_a_repair_exceeds_a_brokers_limit_of_replicas() {
    let mut world = repairing("----", 5);
    world.machine(4).replicas_max = Some(3);
    let drain = json!({"command": "duty", "broker": 3, "duty": "drains"});
    world.check_rejected(drain, &[Code::NoRoom], "open files");
    world.machine(4).replicas_max = None;
    world.set_duty(3, "drains");
    world.machine(4).replicas_max = Some(3);
    world.settle();
    assert_eq!((world.count_on(4), world.round().moves.waiting), (3, 2));
    world.stop(3);
    world.settle();
    assert_eq!(world.count_on(4), 5);
}
