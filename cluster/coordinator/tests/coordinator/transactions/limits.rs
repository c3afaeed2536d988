//! Tests of large numbers.

use std::time::Duration;

use klamm_coordinator::transactions::{
    Config, Enlist, Init, Producer, Reply, Request, TransactionError, TransactionVersion,
};
use klamm_coordinator::{Notice, TransactionalId};
use klamm_model::{PartitionIndex, TopicName, TopicPartition};

use super::world::{News, World};

#[test]
fn a_transaction_has_only_as_many_partitions_as_its_records_can_hold() {
    let mut world = World::new(Config::default());
    let producer = init(&mut world, "t").unwrap();
    let topic = TopicName::new("p").unwrap();
    let partitions = |count| {
        let partition = |index| TopicPartition::new(topic.clone(), PartitionIndex(index));
        (0..count).map(partition).collect()
    };
    for (count, error) in [
        (100_000, None),
        (200_000, Some(TransactionError::UnknownServerError)),
    ] {
        world.request(Request::Enlist(Enlist {
            transactional_id: "t".to_owned(),
            producer,
            partitions: partitions(count),
            verify_only: false,
            version: TransactionVersion::V2,
        }));
        let Some(News::Reply(_, Reply::Enlist(results))) = last_news(&mut world) else {
            panic!("there is a reply");
        };
        assert!(
            results.iter().all(|(_, actual)| *actual == error),
            "{count}"
        );
    }
    let description = world.coordinator.describe("t").unwrap();
    assert_eq!(description.partitions.len(), 100_000);
    let notice = Notice::TransactionTooLarge(TransactionalId::new("t"));
    assert_eq!(world.notices, [notice]);
}

/// Flink uses a new id for each checkpoint of each task.
#[test]
fn a_hundred_thousand_ids_are_far_from_the_limit() {
    let mut world = World::new(Config::default());
    for index in 0..=100_000 {
        assert!(init(&mut world, &index.to_string()).is_ok(), "{index}");
    }
    assert_eq!(world.notices, []);
}

#[test]
fn the_limit_of_ids_is_announced_and_refusals_are_reported_once_a_minute() {
    let max = 10;
    let mut world = World::new(Config {
        ids_max: max,
        ..Config::default()
    });
    for index in 0..20 {
        assert_eq!(init(&mut world, &index.to_string()).is_ok(), index < max);
    }
    world.advance(Duration::from_secs(60));
    assert!(init(&mut world, "later").is_err());
    let refused = |id| Notice::IdRefused {
        id: TransactionalId::new(id),
        max,
    };
    let warning = Notice::ManyIds { count: 8, max };
    assert_eq!(world.notices, [warning, refused("10"), refused("later")]);
}

#[test]
fn a_transactional_id_fits_into_a_key() {
    let mut world = World::new(Config::default());
    let longest = "x".repeat(i16::MAX as usize);
    assert!(init(&mut world, &longest).is_ok());
    let too_long = longest + "x";
    let error = TransactionError::InvalidRequest;
    assert_eq!(init(&mut world, &too_long), Err(error));
}

#[test]
fn thousands_of_ids_expire_together() {
    let config = Config {
        id_expiration: Duration::from_secs(60),
        ..Config::default()
    };
    let mut world = World::new(config);
    for index in 0..5_000 {
        assert!(init(&mut world, &index.to_string()).is_ok());
    }
    assert_eq!(world.coordinator.list().count(), 5_000);
    world.advance(Duration::from_secs(60));
    assert_eq!(world.coordinator.list().count(), 0);
}

fn init(world: &mut World, transactional_id: &str) -> Result<Producer, TransactionError> {
    world.request(Request::Init(Init {
        transactional_id: transactional_id.to_owned(),
        timeout_ms: 60_000,
        producer: Producer::NONE,
    }));
    match last_news(world) {
        Some(News::Reply(_, Reply::Init(result))) => result,
        other => panic!("not a reply: {other:?}"),
    }
}

fn last_news(world: &mut World) -> Option<News> {
    std::mem::take(&mut world.seen).pop().map(|seen| seen.news)
}
