//! Tests who may write the manifest, and how replaced leaders find out.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use klamm_model::{LeaderEpoch, Offset};
use klamm_tiering::layout::{head_key, mark_key};
use klamm_tiering::{
    ArchiveMarkError, ManifestHead, ObjectStore, PublishError, archive_mark, claim_archive,
    founder_of_archive, give_back_archive, raise_generation, take_over_archive,
};
use tokio::task::JoinSet;

use crate::world::{GROUP, World, block_on};

async fn head(world: &World) -> ManifestHead {
    let bytes = world.store.get_range(&head_key(GROUP), 0..u64::MAX).await;
    ManifestHead::decode(&bytes.unwrap()).unwrap()
}

fn superseded(epoch: i32, sequence: u64) -> Result<(), PublishError> {
    let epoch = LeaderEpoch(epoch);
    Err(PublishError::Superseded { epoch, sequence })
}

#[test]
fn a_replaced_leader_finds_out() {
    for world in [World::new(), World::in_directory()] {
        block_on(async {
            let objects = world.small(&[0, 10, 20], 1).await;
            let old = world.archive_of(&objects[..1]);
            old.publish(LeaderEpoch(1)).await.unwrap();
            let new = world.load(0..10).await.unwrap();
            new.add(objects[1].clone(), &[]).unwrap();
            new.publish(LeaderEpoch(2)).await.unwrap();
            assert_eq!(old.publish(LeaderEpoch(1)).await, superseded(2, 2));
            assert_eq!(old.publish(LeaderEpoch(1)).await, superseded(2, 2));
            new.publish(LeaderEpoch(2)).await.unwrap();
            let head = head(&world).await;
            assert_eq!((head.sequence, head.end), (3, Offset::new(20)));
            assert_eq!(head.recent, objects);
        });
    }
}

#[test]
fn a_new_leader_continues_despite_writes_of_the_old_one() {
    block_on(async {
        let world = World::new();
        let objects = world.small(&[0, 10, 20], 1).await;
        let old = world.archive_of(&objects[..1]);
        let new = world.archive_of(&objects);
        old.publish(LeaderEpoch(1)).await.unwrap();
        old.publish(LeaderEpoch(1)).await.unwrap();
        new.publish(LeaderEpoch(2)).await.unwrap();
        let head = head(&world).await;
        assert_eq!((head.sequence, head.leader_epoch), (3, LeaderEpoch(2)));
    });
}

#[test]
fn the_later_of_two_concurrent_leaders_wins() {
    let world = World::in_directory();
    block_on(async {
        let objects = world.small(&[0, 10, 20], 1).await;
        let old = Arc::new(world.archive_of(&objects[..1]));
        let new = Arc::new(world.archive_of(&objects));
        let mut racing = JoinSet::new();
        for (archive, epoch) in [(old, 1), (new, 2)] {
            racing.spawn(async move {
                let mut outcomes = Vec::new();
                while outcomes.len() < 20 {
                    match archive.publish(LeaderEpoch(epoch)).await {
                        Err(PublishError::Busy) => {}
                        outcome => outcomes.push(outcome),
                    }
                }
                (epoch, outcomes)
            });
        }
        for (epoch, outcomes) in racing.join_all().await {
            let is_fine = |outcome: &Result<(), PublishError>| match outcome {
                Ok(()) => true,
                Err(PublishError::Superseded { .. }) => epoch == 1,
                Err(_) => false,
            };
            assert!(outcomes.iter().all(is_fine), "{epoch}: {outcomes:?}");
        }
        let head = head(&world).await;
        assert_eq!(
            (head.leader_epoch, head.end),
            (LeaderEpoch(2), Offset::new(20))
        );
        assert!(head.sequence >= 20);
    });
}

#[test]
fn only_one_of_two_writers_in_the_same_epoch_succeeds() {
    block_on(async {
        let world = World::new();
        let objects = world.small(&[0, 10, 20], 1).await;
        world
            .archive_of(&objects)
            .publish(LeaderEpoch(3))
            .await
            .unwrap();
        let other = world.archive_of(&objects[..1]);
        for _ in 0..2 {
            assert_eq!(other.publish(LeaderEpoch(3)).await, superseded(3, 1));
        }
        assert_eq!(head(&world).await.end, Offset::new(20));
        other.publish(LeaderEpoch(4)).await.unwrap();
    });
}

#[test]
fn a_head_whose_response_was_lost_is_recognised() {
    block_on(async {
        let world = World::new();
        let objects = world.small(&[0, 10, 20, 30], 1).await;
        let archive = world.archive_of(&objects[..1]);
        for object in &objects[1..] {
            world.store.unanswered.store(1, Ordering::Relaxed);
            assert!(archive.publish(LeaderEpoch(1)).await.is_err());
            world.store.failing.store(1, Ordering::Relaxed);
            assert!(archive.publish(LeaderEpoch(1)).await.is_err());
            archive.add(object.clone(), &[]).unwrap();
        }
        archive.publish(LeaderEpoch(1)).await.unwrap();
        assert_eq!(head(&world).await.end, Offset::new(30));
    });
}

#[test]
fn a_deleted_head_is_written_again() {
    block_on(async {
        let world = World::new();
        let objects = world.small(&[0, 10], 1).await;
        let archive = world.archive_of(&objects);
        archive.publish(LeaderEpoch(1)).await.unwrap();
        world.store.delete(&head_key(GROUP)).await.unwrap();
        archive.publish(LeaderEpoch(1)).await.unwrap();
        assert_eq!(head(&world).await.sequence, 2);
    });
}

#[test]
fn epochs_of_the_records_are_published_and_read_back() {
    block_on(async {
        let world = World::new();
        let mut objects = world.small(&[0, 10], 1).await;
        objects.extend(world.small(&[10, 20], 4).await);
        let archive = world.archive_of(&[]);
        for object in &objects {
            let index = archive.index(object).await.unwrap();
            archive.add(object.clone(), index.epochs()).unwrap();
        }
        archive.publish(LeaderEpoch(4)).await.unwrap();
        let told = |archive: &klamm_tiering::PartitionArchive| {
            let epochs = archive.epochs();
            let told = epochs
                .iter()
                .map(|entry| (entry.epoch.0, entry.start_offset.get()));
            told.collect::<Vec<_>>()
        };
        assert_eq!(told(&world.load(0..20).await.unwrap()), [(1, 0), (4, 10)]);
        assert_eq!(told(&world.load(12..20).await.unwrap()), [(4, 10)]);
    });
}

const NOW: klamm_model::Timestamp = klamm_model::Timestamp(1_800_000_000_000);

#[test]
fn a_location_belongs_to_one_cluster() {
    block_on(async {
        let world = World::new();
        let claim = async |cluster_id| claim_archive(&*world.store, cluster_id).await;
        assert_eq!(claim("one").await, Ok("one".to_owned()));
        assert_eq!(claim("one").await, Ok("one".to_owned()));
        let cluster_id = "one".to_owned();
        let refused = claim("another").await;
        assert_eq!(refused, Err(ArchiveMarkError::OtherCluster { cluster_id }));
        take_over_archive(&*world.store, "another", NOW)
            .await
            .unwrap();
        let founder = "one".to_owned();
        assert_eq!(
            claim("another").await,
            Ok(founder.clone()),
            "manifests name it"
        );
        assert_eq!(founder_of_archive(&*world.store).await, Ok(founder));
        assert!(claim("one").await.is_err(), "it finds out");
        give_back_archive(&*world.store, "one", NOW).await.unwrap();
        assert!(claim("one").await.is_err(), "only the owner gives it back");
        give_back_archive(&*world.store, "another", NOW)
            .await
            .unwrap();
        assert_eq!(claim("one").await, Ok("one".to_owned()));
        give_back_archive(&*world.store, "one", NOW).await.unwrap();
        assert_eq!(claim("one").await, Ok("one".to_owned()), "it was its own");
        world.replace(&mark_key(), "{\"version\":2}").await;
        assert_eq!(
            claim("one").await,
            Err(ArchiveMarkError::Newer { version: 2 })
        );
        world.replace(&mark_key(), "{}").await;
        assert_eq!(claim("one").await, Err(ArchiveMarkError::Unreadable));
    });
}

#[test]
fn an_unfinished_recovery_is_remembered_through_later_takeovers() {
    block_on(async {
        let world = World::new();
        let store = &*world.store;
        claim_archive(store, "lost").await.unwrap();
        let first = take_over_archive(store, "first", NOW).await.unwrap();
        assert_eq!(take_over_archive(store, "first", NOW).await, Ok(first));
        let second = take_over_archive(store, "second", NOW).await.unwrap();
        assert!(0 < first && first < second);

        give_back_archive(store, "second", NOW).await.unwrap();
        let mark = archive_mark(store).await.unwrap().unwrap();
        assert_eq!(mark.cluster_id, "first");
        assert_eq!(mark.recovery_generation("first"), first);
        assert_eq!(mark.recovery_generation("lost"), 0);
        let owners = mark.takeovers.iter().map(|takeover| takeover.to.as_str());
        assert_eq!(Vec::from_iter(owners), ["first", "second", "first"]);
    });
}

#[test]
fn two_tasks_raise_the_generation_at_once() {
    for (first, second) in [(1, 2), (2, 1)] {
        block_on(async {
            let world = World::new();
            let store = &*world.store;
            claim_archive(store, "one").await.unwrap();
            // Both learn the mark's tag before either can replace it.
            store.set_open(false);
            let (first, second, ()) = tokio::join!(
                biased;
                raise_generation(store, "one", first),
                raise_generation(store, "one", second),
                async { store.set_open(true) },
            );
            assert_eq!((first, second), (Ok(()), Ok(())));
            assert_eq!(archive_mark(store).await.unwrap().unwrap().generation, 2);
        });
    }
}
