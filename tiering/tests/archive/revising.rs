//! Replaced objects leave a whole archive at every step.

use std::sync::atomic::Ordering;

use klamm_model::record_batch::Compression;
use klamm_model::{LeaderEpoch, Offset, RecordBatch};
use klamm_tiering::layout::{head_key, log_key};
use klamm_tiering::{BatchFilter, ObjectStore, PartitionArchive, RewriteError};

use crate::world::{GROUP, World, batch, block_on};

const EPOCH: LeaderEpoch = LeaderEpoch(2);

/// Removes the batches that begin at odd multiples of ten.
struct Odd;

impl BatchFilter for Odd {
    const REMOVES_ABORTED: bool = false;

    fn filter(&mut self, batch: RecordBatch, is_last: bool) -> Option<RecordBatch> {
        match batch.base_offset().get() / 10 % 2 {
            0 => Some(batch),
            _ => is_last.then(|| batch.emptied()),
        }
    }
}

/// The first offsets of all batches with records.
async fn batches(archive: &PartitionArchive) -> Vec<i64> {
    let mut found = Vec::new();
    let mut at = archive.range().start;
    while let Some(object) = archive.find(at).await.unwrap() {
        let mut input = archive.batches(object.name, object.bytes);
        while let Some(batches) = input.next().await.unwrap() {
            let full = batches.iter().filter(|it| it.header().record_count() > 0);
            found.extend(full.map(|it| it.base_offset().get()));
        }
        at = object.end();
    }
    found
}

/// Rewrites some objects, and deletes what is unused afterwards.
async fn revise(
    world: &World,
    archive: &PartitionArchive,
    run: std::ops::Range<usize>,
    bytes_max: u64,
) {
    let revision = archive.survey(EPOCH).await.unwrap();
    let (_, written) = archive
        .rewrite(&revision, &revision.objects[run], bytes_max, Odd)
        .await
        .unwrap();
    for key in archive.adopt(EPOCH, written).await.unwrap() {
        world.store.delete(&key).await.unwrap();
    }
}

#[test]
fn objects_are_replaced_within_and_across_sealed_lists() {
    block_on(async {
        const COUNT: i64 = 2500;
        let world = World::new();
        let bounds: Vec<_> = (0..=COUNT).map(|nth| nth * 10).collect();
        let archive = world.archive_of(&world.small(&bounds, 1).await);
        archive.publish(EPOCH).await.unwrap();
        revise(&world, &archive, 1500..1502, u64::MAX).await;
        revise(&world, &archive, 900..1100, 5000).await;
        let is_gone = |nth: &i64| nth % 2 == 1 && ((900..1100).contains(nth) || *nth == 1501);
        let expected: Vec<_> = (0..COUNT)
            .filter(|nth| !is_gone(nth))
            .map(|nth| nth * 10)
            .collect();
        assert_eq!(batches(&archive).await, expected);
        let listings = world.store.listings.load(Ordering::Relaxed);
        assert_eq!(
            batches(&world.load(0..COUNT * 10).await.unwrap()).await,
            expected
        );
        assert_eq!(
            world.store.listings.load(Ordering::Relaxed),
            listings,
            "the manifest is complete"
        );
        assert_eq!(archive.survey(EPOCH).await.unwrap().unused, []);
    });
}

#[test]
fn a_revision_that_ends_before_its_last_object_has_no_effect() {
    block_on(async {
        let world = World::new();
        let all = [0, 10, 20, 30, 40].map(|offset| batch(offset, 10, 1, Compression::None, 1));
        let archive = world.archive_of(&[world.upload(&all, 1, Vec::new()).await]);
        let revision = archive.survey(EPOCH).await.unwrap();
        let (_, written) = archive
            .rewrite(&revision, &revision.objects, 1, Odd)
            .await
            .unwrap();
        assert_eq!(written.len(), 3);
        world
            .store
            .delete(&log_key(GROUP, &written[2].name))
            .await
            .unwrap();
        archive.adopt(EPOCH, Vec::new()).await.unwrap();
        assert_eq!(batches(&archive).await, [0, 10, 20, 30, 40]);
        revise(&world, &archive, 0..1, u64::MAX).await;
        assert_eq!(
            batches(&world.load(0..50).await.unwrap()).await,
            [0, 20, 40]
        );
        assert_eq!(archive.survey(EPOCH).await.unwrap().unused, []);
    });
}

#[test]
fn unchanged_and_damaged_objects_are_not_rewritten() {
    block_on(async {
        let world = World::new();
        let archive = world.archive_of(&world.small(&[0, 10, 20], 1).await);
        let revision = archive.survey(EPOCH).await.unwrap();
        let rewrite = async |run| {
            archive
                .rewrite(&revision, run, u64::MAX, Odd)
                .await
                .map(|(_, written)| written)
        };
        assert_eq!(rewrite(&revision.objects[..1]).await, Ok(Vec::new()));
        let key = log_key(GROUP, &revision.objects[0].name);
        world.store.flip(&key, 70, 1);
        assert_eq!(
            rewrite(&revision.objects[..]).await,
            Err(RewriteError::Damaged(key))
        );
    });
}

#[test]
fn the_own_records_outlast_a_foreign_revision_that_has_joined_them_with_others() {
    block_on(async {
        for are_originals_deleted in [true, false] {
            let world = World::new();
            let mut objects = world.small(&[0, 10, 20], 1).await;
            objects.extend(world.small(&[20, 30, 40], 2).await);
            let other = world.archive_of(&objects);
            let revision = other.survey(EPOCH).await.unwrap();
            let (_, joined) = other
                .rewrite(&revision, &revision.objects, u64::MAX, Odd)
                .await
                .unwrap();
            let originals = other.adopt(EPOCH, joined).await.unwrap();
            for key in originals.iter().filter(|_| are_originals_deleted) {
                world.store.delete(key).await.unwrap();
            }

            let end = Offset::new(20);
            let own = world.archive_of(&objects[..2]);
            let foreign = own
                .find_foreign(Offset::ZERO..end, LeaderEpoch(1))
                .await
                .unwrap();
            assert_eq!(foreign.keys.last(), Some(&head_key(GROUP)));
            own.discard_foreign(foreign, end).await.unwrap();
            let expected: &[i64] = if are_originals_deleted {
                &[0]
            } else {
                &[0, 10]
            };
            assert_eq!(batches(&world.load(0..20).await.unwrap()).await, expected);
            let left = own
                .find_foreign(Offset::ZERO..end, LeaderEpoch(1))
                .await
                .unwrap();
            assert_eq!(left.keys, []);
        }
    });
}
