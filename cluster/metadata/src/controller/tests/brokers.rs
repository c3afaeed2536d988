//! Tests registering and unregistering brokers.

use super::super::*;
use super::{World, disk, refused, registration, told};
use crate::image::{ConfigResource, ResourceKind};
use crate::record::{ListenerAddress, PeerAddress};
use klamm_model::TopicId;

fn without_number(number: u8) -> Registration {
    Registration {
        id: None,
        disks: vec![disk(number)],
        ..registration(1)
    }
}

#[test]
fn a_registration_is_stored_in_the_image() {
    let mut world = World::new();
    world.set_level(1);
    let peer = PeerAddress {
        host: "b2.internal".to_owned(),
        port: 9093,
    };
    let said = Registration {
        id: Some(BrokerId(2)),
        incarnation: TopicId::from_bytes([3; 16]),
        disks: vec![disk(3), disk(2)],
        peer: Some(peer.clone()),
        rack: Some("a".to_owned()),
        listeners: vec![],
        version: 1,
    };
    assert_eq!(world.register(said), Ok(BrokerId(2)));
    let known = world.image.broker(BrokerId(2)).expect("registered");
    assert_eq!(known.incarnation, Some(TopicId::from_bytes([3; 16])));
    assert_eq!(known.disks, [disk(2), disk(3)]);
    assert_eq!(known.peer, Some(peer));
    assert_eq!(known.rack.as_deref(), Some("a"));
    assert_eq!(known.version, 1);
}

#[test]
fn an_unchanged_registration_creates_no_record() {
    let mut world = World::new();
    let mut count = |registration: Registration| {
        world.with(|c| {
            let Decision { records, reply } = c.register_broker(registration).expect("the same");
            assert_eq!(reply, BrokerId(1));
            Decision {
                reply: records.len(),
                records,
            }
        })
    };
    let address = |port| Registration {
        listeners: vec![ListenerAddress {
            name: "P".into(),
            host: "h".into(),
            port,
        }],
        ..registration(1)
    };
    assert_eq!(count(registration(1)), 0);
    assert_eq!(count(address(1)), 1);
    assert_eq!(count(address(1)), 0);
    assert_eq!(count(address(2)), 1);
    let again = Registration {
        incarnation: TopicId::from_bytes([2; 16]),
        ..address(2)
    };
    assert_eq!(count(again), 1);
}

#[test]
fn a_new_id_is_above_all_that_were_ever_used() {
    let mut world = World::new();
    assert_eq!(world.register(without_number(2)), Ok(BrokerId(2)));
    assert_eq!(world.register(registration(7)), Ok(BrokerId(7)));
    assert_eq!(world.register(without_number(8)), Ok(BrokerId(8)));
    assert_eq!(world.unregister(8), Ok(()));
    assert_eq!(world.register(without_number(9)), Ok(BrokerId(9)));
    let last = Registration {
        id: Some(BrokerId(i32::MAX)),
        ..without_number(10)
    };
    assert!(world.register(last).is_ok());
    refused(
        world.register(without_number(11)),
        -1,
        "there are no broker ids left",
    );
    let mut empty = World::new();
    empty.image = MetadataImage::default();
    assert_eq!(empty.register(without_number(1)), Ok(BrokerId(1)));
    empty.image = MetadataImage::default();
    let zero = Registration {
        id: Some(BrokerId(0)),
        ..without_number(1)
    };
    assert_eq!(empty.register(zero), Ok(BrokerId(0)));
    assert_eq!(empty.register(without_number(2)), Ok(BrokerId(1)));
}

#[test]
fn an_id_belongs_to_its_disks() {
    let mut world = World::of_brokers(2);
    let with = |id, disks: &[u8]| Registration {
        disks: disks.iter().copied().map(disk).collect(),
        ..registration(id)
    };
    let other = |broker: i32, missing| {
        let disk = disk(missing);
        format!(
            "Broker {broker} is registered with directory {disk}, which this broker does not have. If that disk is \
             lost, start this one with empty disks and another node.id, also in controller.quorum.voters if that is set. \
             Then run `klamm cluster remove {broker} --dead`."
        )
    };
    refused(world.register(with(2, &[5])), 101, &other(2, 2));
    assert!(world.register(with(2, &[5, 2])).is_ok(), "one more");
    refused(world.register(with(2, &[2])), 101, &other(2, 5));
    refused(
        world.register(with(3, &[3, 5])),
        119,
        &format!("Broker 2 is already registered with directory {}", disk(5)),
    );
    refused(
        world.register(with(2, &[2, 5, 1])),
        119,
        &format!("Broker 1 is already registered with directory {}", disk(1)),
    );
    refused(
        world.register(with(3, &[])),
        119,
        "No directories specified in request",
    );
    refused(
        world.register(with(3, &[3, 3])),
        119,
        "Duplicate directory ID in request",
    );
    let zero = Registration {
        disks: vec![TopicId::ZERO],
        ..registration(3)
    };
    refused(
        world.register(zero),
        119,
        "Reserved directory ID in request",
    );
    refused(
        world.register(with(-1, &[3])),
        42,
        "Invalid negative broker ID.",
    );
}

#[test]
fn the_only_broker_may_give_up_disks_but_not_all() {
    let mut world = World::new();
    let with = |disks: &[u8]| Registration {
        disks: disks.iter().copied().map(disk).collect(),
        ..registration(1)
    };
    assert!(world.register(with(&[1, 2, 3])).is_ok());
    assert!(world.register(with(&[1, 4])).is_ok());
    assert_eq!(told(world.register(with(&[2]))).0, 101);
}

#[test]
fn a_broker_without_known_disks_registers_them() {
    let mut world = World::new();
    world.image = MetadataImage::default();
    let old = MetadataRecord::RegisterBroker {
        id: BrokerId(1),
        incarnation: None,
        disks: vec![],
        peer: None,
        rack: None,
        listeners: vec![],
        version: 0,
    };
    world.image.apply(&old).expect("fits");
    assert_eq!(world.register(registration(1)), Ok(BrokerId(1)));
    let known = world.image.broker(BrokerId(1)).expect("registered");
    assert_eq!(known.disks, [disk(1)]);
}

#[test]
fn a_broker_that_is_too_old_for_the_cluster_is_refused() {
    let mut world = World::new();
    world.set_level(0);
    let old = Registration {
        version: 0,
        ..registration(2)
    };
    assert!(
        world.register(old.clone()).is_ok(),
        "nothing is finalized yet"
    );
    world.with(|c| Decision {
        records: c.finalize_features().into_iter().collect(),
        reply: (),
    });
    let text = format!(
        "Unable to register because the broker does not support finalized version \
         {KLAMM_VERSION_LEVEL} of klamm.version. The broker wants a version between 1 and 0, inclusive."
    );
    refused(world.register(old), 35, &text);
    let name = KLAMM_VERSION.to_owned();
    let taken_back = MetadataRecord::Feature { name, level: 0 };
    world.image.apply(&taken_back).expect("always fits");
    assert_eq!(world.image.feature(KLAMM_VERSION), None);
}

#[test]
fn an_unregistered_broker_cannot_return() {
    let mut world = World::of_brokers(3);
    let key = "max.connections".to_owned();
    let value = Some("7".to_owned());
    let resource = ConfigResource::new(ResourceKind::Broker, "2");
    let config = MetadataRecord::Config {
        resource,
        key,
        value,
    };
    world.image.apply(&config).expect("always fits");
    assert!(world.create(on("t", &[2, 3, 1])).is_ok());

    assert_eq!(world.unregister(2), Ok(()));
    assert!(world.image.broker(BrokerId(2)).is_none());
    assert!(world.image.is_removed(BrokerId(2)) && !world.image.is_removed(BrokerId(3)));
    assert!(world.image.configs(ResourceKind::Broker, "2").is_empty());
    let replicas = world.image.topic("t").expect("it exists").partitions[0].broker_ids();
    let replicas: Vec<_> = replicas.collect();
    assert_eq!(
        replicas,
        [BrokerId(2), BrokerId(3), BrokerId(1)],
        "until it is reassigned"
    );

    refused(
        world.unregister(2),
        102,
        "Broker ID 2 is not currently registered",
    );
    refused(
        world.unregister(9),
        102,
        "Broker ID 9 is not currently registered",
    );
    refused(
        world.register(registration(2)),
        101,
        "Broker 2 was unregistered, and its id is never reused: start this broker with empty disks \
         and another node.id.",
    );
    let image = world.image.clone();
    let record = MetadataRecord::RegisterBroker {
        id: BrokerId(2),
        incarnation: None,
        disks: vec![],
        peer: None,
        rack: None,
        listeners: vec![],
        version: 0,
    };
    assert!(world.image.apply(&record).is_err());
    assert_eq!(world.image, image);
    delete(&mut world, "t");
    assert_eq!(world.unregister(3), Ok(()));
    refused(
        world.unregister(1),
        42,
        "Broker 1 is the only broker, and cannot be unregistered.",
    );
}

/// A topic with one partition on these brokers.
fn on(name: &str, brokers: &[i32]) -> NewTopic {
    NewTopic {
        assignments: vec![(0, brokers.iter().copied().map(BrokerId).collect())],
        ..NewTopic::with_defaults(name)
    }
}

fn delete(world: &mut World, name: &str) {
    let topic = TopicRef {
        name: Some(name.to_owned()),
        id: TopicId::ZERO,
    };
    let deleted = world.with(|c| c.delete_topics(&[topic], |_| DeletionRights::ALL));
    assert_eq!(deleted[0].outcome, Ok(()));
}

/// The partitions that prevent unregistering a broker: those that would lose their last replica,
/// and those that would lose their majority.
fn costs(world: &mut World, id: i32, in_sync: &[i32]) -> (Vec<String>, Vec<String>) {
    let image = world.image.clone();
    let is_in_sync = |_, _, broker: BrokerId| in_sync.contains(&broker.0);
    let outcome = world.with_either(|c| c.unregister_broker(BrokerId(id), is_in_sync));
    let names =
        |list: &[klamm_model::TopicPartition]| list.iter().map(ToString::to_string).collect();
    match outcome {
        Ok(()) => {
            world.image = image;
            (vec![], vec![])
        }
        Err(Refusal::BrokerIsNeeded { needed, .. }) => {
            assert_eq!(world.image, image, "nothing has changed");
            (names(&needed.last), names(&needed.majority))
        }
        Err(other) => panic!("{other}"),
    }
}

#[test]
fn a_broker_needed_by_partitions_cannot_be_unregistered() {
    let mut world = World::of_brokers(4);
    for topic in [
        on("alone", &[3]),
        on("pair", &[3, 4]),
        on("three", &[1, 2, 3]),
    ] {
        assert!(world.create(topic).is_ok());
    }
    let all = [1, 2, 3, 4];
    let text = |list: &[&str]| list.iter().map(ToString::to_string).collect::<Vec<_>>();
    let none = (vec![], vec![]);
    assert_eq!(costs(&mut world, 1, &all), none);
    let of_third = (text(&["alone-0"]), text(&["pair-0"]));
    assert_eq!(costs(&mut world, 3, &all), of_third);
    assert_eq!(costs(&mut world, 3, &all), of_third, "however often");
    assert_eq!(costs(&mut world, 4, &all), (vec![], text(&["pair-0"])));
    // It does not matter whether the broker itself is alive, only whether the others are.
    world.alive.remove(&BrokerId(1));
    assert_eq!(costs(&mut world, 1, &all), none);
    assert_eq!(costs(&mut world, 2, &all), (vec![], text(&["three-0"])));
    world.alive.insert(BrokerId(1));
    // This is the state after an unclean election, while the other replicas are still being filled.
    assert_eq!(costs(&mut world, 2, &[2]), (text(&["three-0"]), vec![]));
    assert_eq!(costs(&mut world, 2, &[2, 1]), (vec![], text(&["three-0"])));
    let refusal = told(world.unregister(3));
    assert_eq!(refusal.0, 83);
    assert!(
        refusal.1.contains("lose their last replica: alone-0. "),
        "{}",
        refusal.1
    );
    assert!(
        refusal.1.contains("lose their majority: pair-0. "),
        "{}",
        refusal.1
    );
}

#[test]
fn a_broker_needed_by_a_reassignment_cannot_be_unregistered() {
    let mut world = World::of_brokers(4);
    assert!(world.create(on("t", &[1])).is_ok());
    let move_to = |world: &mut World, replicas: Option<&[i32]>| {
        let replicas = replicas.map(|ids| ids.iter().copied().map(BrokerId).collect());
        let request = Reassignment {
            topic: "t".to_owned(),
            partition: 0,
            replicas,
        };
        assert_eq!(world.with(|c| c.reassign_all(&[request], true)), [Ok(())]);
    };
    let majority = (vec![], vec!["t-0".to_owned()]);
    let all = [1, 2, 3, 4];
    move_to(&mut world, Some(&[2]));
    assert_eq!(costs(&mut world, 1, &all), majority);
    assert_eq!(costs(&mut world, 2, &all), majority);
    assert_eq!(costs(&mut world, 3, &all), (vec![], vec![]));
    move_to(&mut world, None);
    assert_eq!(
        costs(&mut world, 2, &all),
        majority,
        "it may be the only member of the group"
    );
    let done = |c: &mut Controller<'_>| {
        let topic = c.image.topic("t").expect("it exists").id;
        c.complete_reassignment(topic, klamm_model::PartitionIndex(0), &[1])
    };
    assert!(world.with(done));
    assert_eq!(costs(&mut world, 2, &all), (vec![], vec![]));
}

#[test]
fn a_broker_without_data_gets_a_unique_id() {
    let mut world = World::new();
    let mut admit = |wanted: Option<i32>| {
        world.with_either(|decider| decider.admit_broker(wanted.map(BrokerId)))
    };
    let first = admit(None).expect("there are numbers");
    let second = admit(None).expect("there are numbers");
    assert_eq!(second.0, first.0 + 1, "also before either has registered");
    assert_eq!(
        admit(Some(40)),
        Ok(BrokerId(40)),
        "the settings contain this id"
    );
    assert_eq!(admit(None), Ok(BrokerId(41)), "40 may register later");
    let refused = admit(Some(1)).map(drop);
    assert_eq!(told(refused).0, 101, "a broker with data has this id");
}
