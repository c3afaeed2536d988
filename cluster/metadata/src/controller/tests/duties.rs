//! Tests what the duties of brokers change.

use super::*;
use crate::image::{BalanceMode, DUTIES_LEVEL, Duty, DutyOrder};

fn order(world: &mut World, id: i32, duty: Duty) {
    let order = DutyOrder {
        duty,
        since: klamm_model::Timestamp(0),
        reason: String::new(),
    };
    let id = BrokerId(id);
    let record = MetadataRecord::BrokerDuty { id, order };
    world.image.apply(&record).expect("it is registered");
}

fn topic(name: &str, replication_factor: i16) -> NewTopic {
    NewTopic {
        num_partitions: 6,
        replication_factor,
        ..NewTopic::with_defaults(name)
    }
}

#[test]
fn a_broker_that_is_avoided_gets_new_replicas_only_if_the_others_are_too_few() {
    let mut world = World::of_brokers(4);
    order(&mut world, 2, Duty::Follows);
    order(&mut world, 3, Duty::NothingNew);
    let mut holders = |name, replication_factor| {
        world
            .create(topic(name, replication_factor))
            .expect("it fits");
        let partitions = world.image.topic(name).expect("created").partitions.iter();
        let ids = partitions
            .flat_map(PartitionImage::broker_ids)
            .map(|id| id.0);
        Vec::from_iter(ids.collect::<std::collections::BTreeSet<_>>())
    };
    assert_eq!(holders("two", 2), [1, 4]);
    assert_eq!(holders("three", 3), [1, 3, 4]);
    assert_eq!(holders("four", 4), [1, 2, 3, 4]);
}

#[test]
fn a_draining_broker_gets_no_new_replicas() {
    for duty in &[Duty::Drains, Duty::Leaves] {
        let mut world = World::of_brokers(3);
        order(&mut world, 2, *duty);
        world.create(topic("two", 2)).expect("two are left");
        let mut partitions = world.image.topic("two").expect("created").partitions.iter();
        assert!(partitions.all(|partition| partition.replica_on(BrokerId(2)).is_none()));
        let refusal = world.create(topic("three", 3)).expect_err("one is missing");
        assert_eq!(refusal, Refusal::TooFewOpen { asked: 3, open: 2 });
        order(&mut world, 2, Duty::Full);
        world.create(topic("three", 3)).expect("all are back");
    }
}

#[test]
fn a_duty_survives_a_restart_and_ends_with_the_broker() {
    let mut world = World::of_brokers(3);
    order(&mut world, 2, Duty::Leaves);
    world.start(Registration {
        incarnation: TopicId::from_bytes([2; 16]),
        ..registration(2)
    });
    assert_eq!(world.image.duty(BrokerId(2)), Duty::Leaves);
    world.unregister(2).expect("it is empty");
    assert_eq!(world.image.duties().count(), 0);
    assert_eq!(world.image.open_broker_count(), 2);
}

#[test]
fn the_preferred_leader_is_the_first_replica_that_may_lead() {
    let mut world = World::of_brokers(3);
    let partition = PartitionImage::of_brokers([1, 2].map(BrokerId));
    let mut check = |id, duty, expected| {
        order(&mut world, id, duty);
        let preferred = world.image.preferred_leader(&partition);
        assert_eq!(preferred, Some(BrokerId(expected)));
    };
    check(1, Duty::NothingNew, 1);
    check(1, Duty::Follows, 2);
    check(2, Duty::Drains, 1);
}

#[test]
fn an_upgrade_does_not_start_to_balance() {
    let mode_after = |levels: &[u16]| {
        let mut world = World::new();
        world.image = MetadataImage::default();
        levels.iter().for_each(|level| world.set_level(*level));
        world.image.default_balance_mode()
    };
    assert_eq!(mode_after(&[DUTIES_LEVEL]), BalanceMode::On);
    assert_eq!(mode_after(&[5, DUTIES_LEVEL]), BalanceMode::Repair);
}
