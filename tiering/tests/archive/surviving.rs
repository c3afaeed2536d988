//! Tests what can be recovered from an archive alone.

use std::sync::Arc;

use bytes::Bytes;
use klamm_model::record_batch::Compression;
use klamm_model::{LeaderEpoch, Offset, ProducerId, RecordBatch};
use klamm_storage::AbortedTransaction;
use klamm_tiering::layout::{index_key, log_key};
use klamm_tiering::{ObjectName, ObjectStore, PartitionArchive};

use crate::loading::bounds;
use crate::readers::{NO_READ_AHEAD, reader};
use crate::world::{GROUP, World, batch, block_on, owner};

const EPOCH: LeaderEpoch = LeaderEpoch(1);

#[test]
fn an_empty_object_fills_the_offsets_of_lost_records() {
    block_on(async {
        let world = World::new();
        let store = &*world.store;
        let objects = world.small(&[0, 10, 20], 1).await;
        world.archive_of(&objects).publish(EPOCH).await.unwrap();
        let owner = owner();
        let survivor = || PartitionArchive::survivor(store, &owner);
        let mut found = survivor().await.unwrap().unwrap();
        found
            .extend_to(store, GROUP, Offset::new(20))
            .await
            .unwrap();
        assert_eq!(found, survivor().await.unwrap().unwrap(), "nothing is lost");

        let mut again = found.clone();
        for survivor in [&mut found, &mut again] {
            let extended = survivor.extend_to(store, GROUP, Offset::new(500));
            extended.await.unwrap();
        }
        assert_eq!(found, again);
        assert_eq!(found.range, Offset::ZERO..Offset::new(500));
        assert_eq!(
            found.newest,
            objects[1].details.as_ref().unwrap().max_timestamp
        );
        assert_eq!(Some(found), survivor().await.unwrap());

        let archive = world.load(0..500).await.unwrap();
        assert_eq!(bounds(&archive).await, [0, 10, 20, 500]);
        let reader = reader(&world, 0, NO_READ_AHEAD);
        for from in [20, 321, 499] {
            let from = Offset::new(from);
            let object = archive.find(from).await.unwrap().unwrap();
            let mut read = reader.read(GROUP, &object, from, 1000).await.unwrap();
            let batch = RecordBatch::parse(&mut read.records).unwrap();
            assert_eq!(batch.header().record_count(), 0);
            assert_eq!(read.next_offset, Offset::new(500));
        }
    });
}

#[test]
fn a_placeholder_never_gets_the_name_of_an_incomplete_object() {
    block_on(async {
        let world = World::new();
        let store = &*world.store;
        let objects = world.small(&[0, 10, 20], 1).await;
        world.archive_of(&objects).publish(EPOCH).await.unwrap();
        let owner = owner();
        let found = PartitionArchive::survivor(store, &owner).await;
        let before = found.unwrap().unwrap();
        // The cluster was lost before the index of the last object was written.
        let base = Offset::new(20);
        let end = Offset::new(30);
        let name = ObjectName::new(base, end, before.epoch, before.plans + 1).unwrap();
        let records = Arc::new(Bytes::from_static(b"records"));
        let key = log_key(GROUP, &name);
        store.put_if_absent(&key, records).await.unwrap();

        let found = PartitionArchive::survivor(store, &owner).await;
        let mut found = found.unwrap().unwrap();
        found.extend_to(store, GROUP, end).await.unwrap();
        let archive = world.load(0..30).await.unwrap();
        let object = archive.find(Offset::new(25)).await.unwrap().unwrap();
        let reader = reader(&world, 0, NO_READ_AHEAD);
        let read = reader.read(GROUP, &object, Offset::new(25), 1000).await;
        assert_eq!(read.unwrap().next_offset, end);
    });
}

#[test]
fn an_archive_whose_records_have_expired_still_has_an_end() {
    block_on(async {
        let world = World::new();
        let objects = world.small(&[0, 10, 20], 1).await;
        let archive = world.archive_of(&objects);
        archive.remove_below(Offset::new(20)).await.unwrap();
        archive.publish(EPOCH).await.unwrap();
        let found = PartitionArchive::survivor(&*world.store, &owner()).await;
        let found = found.unwrap().unwrap();
        assert_eq!(found.range, Offset::new(20)..Offset::new(20));
        assert_eq!(found.epoch, EPOCH);
    });
}

#[test]
fn a_copy_that_lacks_any_of_its_newest_objects_can_be_read_after_its_gaps_are_filled() {
    block_on(async {
        const BOUNDS: [i64; 5] = [0, 10, 20, 30, 40];
        // Each bit stands for one object. If the manifest is old, nothing shows that the last one has existed.
        let with_new_manifest = (1..16).map(|lacking| (lacking, 4));
        let with_old_manifest = (1..8).map(|lacking| (lacking, 1));
        for (lacking, published) in with_new_manifest.chain(with_old_manifest) {
            let world = World::new();
            let objects = world.small(&BOUNDS, 1).await;
            let archive = world.archive_of(&objects[..published]);
            archive.publish(EPOCH).await.unwrap();
            let lost = objects
                .iter()
                .enumerate()
                .filter(|(nth, _)| lacking >> nth & 1 == 1);
            let mut lost_offsets = 0;
            for (nth, object) in lost {
                let key_of = [log_key, index_key][nth % 2];
                world
                    .store
                    .delete(&key_of(GROUP, &object.name))
                    .await
                    .unwrap();
                lost_offsets += 10;
            }
            let survivor = async || {
                PartitionArchive::survivor(&*world.store, &owner())
                    .await
                    .unwrap()
                    .unwrap()
            };
            let found = survivor().await;
            let gaps = found.gaps.iter().flatten();
            assert_eq!(
                gaps.map(|gap| gap.end.since(gap.start)).sum::<i64>(),
                lost_offsets
            );
            found.fill_gaps(world.store.clone(), owner()).await.unwrap();
            assert_eq!(survivor().await.gaps, None);

            let archive = world.load(0..40).await.unwrap();
            let reader = reader(&world, 0, NO_READ_AHEAD);
            for from in BOUNDS[..4].iter().copied().map(Offset::new) {
                let object = archive.find(from).await.unwrap().unwrap();
                let read = reader.read(GROUP, &object, from, 1000).await.unwrap();
                assert!(read.next_offset > from);
            }
        }
    });
}

#[test]
fn the_offset_of_a_lost_abort_marker_is_known() {
    block_on(async {
        let world = World::new();
        let aborted = AbortedTransaction {
            producer_id: ProducerId(7),
            first_offset: Offset::ZERO,
            last_offset: Offset::new(12),
            last_stable_offset: Offset::new(13),
        };
        let records = batch(0, 10, 1, Compression::None, 1);
        world.upload(&[records], 1, vec![aborted]).await;
        let found = PartitionArchive::survivor(&*world.store, &owner()).await;
        assert_eq!(found.unwrap().unwrap().transactions_end, Offset::new(13));
    });
}
