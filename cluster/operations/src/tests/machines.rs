//! Several brokers on one machine.

use klamm_metadata::record::ListenerAddress;

use super::*;

/// Brokers without racks on these machines, with partitions of 1 GB on the first three.
fn world(machines: &str, partitions: usize) -> World {
    let mut world = World::of(&"-".repeat(machines.len()));
    world.put_on(machines);
    world.rules.mode = BalanceMode::Repair;
    for _ in 0..partitions {
        world.add("t", &[1, 2, 3], GB);
    }
    world
}

/// The machines of the replicas of each partition, sorted.
fn machines_of(world: &World) -> BTreeSet<String> {
    let machine = |id| world.image.broker(id).and_then(|one| one.site().machine);
    let sorted = world.all().map(|(_, partition)| {
        let mut machines: Vec<_> = partition.broker_ids().filter_map(machine).collect();
        machines.sort_unstable();
        machines.concat()
    });
    sorted.collect()
}

fn check_machines(world: &World, expected: &str) {
    assert_eq!(machines_of(world), BTreeSet::from([expected.to_owned()]));
}

#[test]
fn replicas_leave_a_crowded_machine_as_far_as_there_are_others() {
    for (machines, expected, copies) in [
        ("xxxyz", "xyz", 2),
        ("xxyyzz", "xyz", 1),
        ("xxxyy", "xxy", 1),
        ("xxyy", "xxy", 0),
        ("xxxx", "xxx", 0),
    ] {
        let mut world = world(machines, 6);
        assert_eq!(world.settle(), copies * 6 * GB, "{machines}");
        check_machines(&world, expected);
    }
}

#[test]
fn a_replica_does_not_give_up_its_rack_for_another_machine() {
    let mut world = World::of("abca");
    world.put_on("xyyz");
    world.rules.mode = BalanceMode::Repair;
    world.add("t", &[1, 2, 3], GB);
    assert_eq!(world.settle(), 0);
}

#[test]
fn a_drain_waits_for_the_broker_on_the_right_machine() {
    let mut world = world("xyzxz", 4);
    world.set_duty(3, "drains");
    world.stop(5);
    assert_eq!(world.settle(), 0);
    world.machine(5).away_since = None;
    assert_eq!(world.settle(), 4 * GB);
    check_machines(&world, "xyz");
}

#[test]
fn balancing_shares_replicas_among_the_brokers_of_each_machine() {
    let mut world = world("xyzxxy", 60);
    world.command(json!({"command": "balance"})).unwrap();
    world.settle();
    check_machines(&world, "xyz");
    for (broker, fair) in (1..).zip([20, 30, 60, 20, 20, 30]) {
        assert!(world.count_on(broker).abs_diff(fair) <= 2, "{broker}");
    }
}

#[test]
fn groups_that_depend_on_one_of_several_machines_are_a_note() {
    let notes = |machines| world(machines, 1).ask(Query::Status).body["notes"].clone();
    let note = |advice| {
        let text = format!(
            "the metadata and 1 partition (t-0) would stop if one machine failed (x): {advice}"
        );
        json!([{"code": "shared_machine", "text": text, "since": null}])
    };
    assert_eq!(notes("xxy"), note("add a third machine"));
    let balance = "`klamm cluster balance` spreads replicas, if racks and disks allow it";
    assert_eq!(notes("xxyz"), note(balance));
    assert_eq!(notes("xyzx"), json!([]));
    assert_eq!(notes("xxx"), json!([]));
}

#[test]
fn the_status_names_the_machine_of_each_broker() {
    let status = world("xxy", 1).ask(Query::Status).body;
    let machines = [0, 1, 2].map(|at| &status["brokers"][at]["machine"]);
    assert_eq!(machines, ["x", "x", "y"]);
}

#[test]
fn a_shared_client_address_is_a_problem_unless_the_brokers_have_others() {
    let mut world = World::of("---");
    let mut advertise = |id, ports: &[u16]| {
        let listener = |port: &u16| ListenerAddress {
            name: format!("PORT_{port}"),
            host: "x".to_owned(),
            port: *port,
        };
        world.apply(&MetadataRecord::RegisterBroker {
            id: BrokerId(id),
            incarnation: None,
            disks: Vec::new(),
            peer: None,
            rack: None,
            listeners: ports.iter().map(listener).collect(),
            version: KLAMM_VERSION_LEVEL,
        });
        let status = world.ask(Query::Status).body;
        json!([status["reasons"], status["notes"]])
    };
    let text = "brokers 1 and 2 tell clients to connect to x:9092: give each its own address in advertised.listeners";
    let shared = json!([{"code": "shared_address", "text": text, "since": null}]);
    assert_eq!(advertise(1, &[9092, 9093]), json!([[], []]));
    assert_eq!(advertise(2, &[9092, 9094]), json!([[], shared]));
    assert_eq!(advertise(2, &[9092]), json!([shared, []]));

    // A broker may take over the address of one that is gone.
    world.stop(1);
    assert!(!world.ask(Query::Status).body.to_string().contains(text));
}
