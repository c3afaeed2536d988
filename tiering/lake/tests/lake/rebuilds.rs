//! A rebuild leaves each record once, loses none that the archive lacks, and brings back none that was erased.

use std::ops::Range;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use klamm_lake::{Lake, LakeError, Progress, Rebuild, RebuildOptions, TableMaintenance};
use klamm_model::{LeaderEpoch, Offset, PartitionIndex};
use klamm_tiering::{ObjectName, ObjectStore};
use tokio::time::timeout;

use crate::engines::{change, keep_only, snapshot_id};
use crate::erasure::{Offsets, erase};
use crate::world::{World, check_all, run_maintenance};

const FIRST: PartitionIndex = PartitionIndex(0);

/// Builds the files of a partition that is at this position, and whose archive begins at `start`.
async fn prepare(
    world: &Arc<World>,
    at: Progress,
    start: i64,
    options: RebuildOptions,
) -> Result<Rebuild, LakeError> {
    prepare_with_gap(world, at, 0..start, options).await
}

/// The same, for an archive that lacks the offsets of `gap`.
async fn prepare_with_gap(
    world: &Arc<World>,
    at: Progress,
    gap: Range<i64>,
    options: RebuildOptions,
) -> Result<Rebuild, LakeError> {
    let lake = world.broker();
    let mut rebuild = Rebuild::begin(lake.clone(), options, [(FIRST, at)].into()).await?;
    let gap_start = Offset::new(gap.start);
    let mut next = Offset::ZERO;
    loop {
        if next == gap_start {
            next = Offset::new(gap.end);
        }
        let Some(order) = rebuild.order(FIRST, next) else {
            return Ok(rebuild);
        };
        let mut end = next.plus(8);
        if next < gap_start {
            end = end.min(gap_start);
        }
        let range = ObjectName::new(next, end, LeaderEpoch(0), 0).unwrap();
        let files = world.build(FIRST, range, true);
        next = rebuild.add(FIRST, order.write(&lake, files, end).await?);
    }
}

async fn trouble(lake: &Lake) -> Option<LakeError> {
    run_maintenance(&mut TableMaintenance::default(), lake, 1 << 20)
        .await
        .unwrap()
        .damage
}

#[tokio::test(start_paused = true)]
async fn repeating_it_after_lost_responses_leaves_each_record_once() {
    for seed in 0..6 {
        let world = World::new(seed);
        let lake = world.broker();
        let mut at = world.fill(&lake, 0, 6).await;
        world.fill(&lake, 1, 6).await;
        run_maintenance(&mut TableMaintenance::default(), &lake, 25_000)
            .await
            .unwrap();
        let mut is_done = false;
        while !is_done {
            let rebuild = prepare(&world, at, 12, RebuildOptions::default())
                .await
                .unwrap();
            at = world.fill(&lake, 0, 1).await;
            world.lost_percent.store(50, Ordering::Relaxed);
            is_done = rebuild.finish(&[]).await.is_ok();
            world.lost_percent.store(0, Ordering::Relaxed);
            check_all(&lake, 0, 0..at.end.get()).await;
        }
        check_all(&lake, 1, 0..30).await;
        assert_eq!(trouble(&lake).await, None);
    }
}

#[tokio::test(start_paused = true)]
async fn a_dry_run_tells_which_rows_return_and_which_the_archive_lacks() {
    let world = World::new(0);
    let lake = world.broker();
    world.fill(&lake, 0, 2).await;
    let early = snapshot_id(&lake).await;
    let at = world.fill(&lake, 0, 2).await;
    change(&world, &lake, |json| keep_only(json, early)).await;

    let before = world.keys("").await;
    let dry_run = RebuildOptions {
        is_dry_run: true,
        ..RebuildOptions::default()
    };
    let told = prepare(&world, at, 3, dry_run)
        .await
        .unwrap()
        .finish(&[])
        .await
        .unwrap();
    assert_eq!(world.keys("").await, before);
    assert_eq!(told.partitions[&FIRST].kept.range, Some(0..=2));
    assert_eq!(told.partitions[&FIRST].returning.range, Some(10..=18));

    let rebuild = prepare(&world, at, 3, RebuildOptions::default())
        .await
        .unwrap();
    assert_eq!(rebuild.finish(&[]).await, Ok(told));
    check_all(&lake, 0, 0..20).await;
    assert_eq!(trouble(&lake).await, None);
}

#[tokio::test(start_paused = true)]
async fn a_record_that_is_erased_meanwhile_does_not_return() {
    let world = World::new(0);
    let lake = world.broker();
    let at = world.fill(&lake, 0, 2).await;
    let rebuild = prepare(&world, at, 0, RebuildOptions::default())
        .await
        .unwrap();
    erase(&world, &lake, Offsets(vec![0])).await;
    assert_eq!(
        rebuild.finish(&[]).await,
        Err(LakeError::RebuildInterrupted)
    );
    check_all(&lake, 0, 1..10).await;
}

#[tokio::test(start_paused = true)]
async fn missing_files_are_given_up_only_on_request() {
    for ending in [".parquet", ".avro", ".metadata.json", "version-hint.text"] {
        let world = World::new(0);
        let at = world.fill(&world.broker(), 0, 4).await;
        for key in world.keys(ending).await {
            world.delete(&key).await.unwrap();
        }
        let run = async |accepts_loss| {
            let options = RebuildOptions {
                accepts_loss,
                ..RebuildOptions::default()
            };
            prepare(&world, at, 0, options).await?.finish(&[]).await
        };
        assert!(
            matches!(run(false).await, Err(LakeError::LossNotAccepted(_))),
            "{ending}"
        );
        assert!(!run(true).await.unwrap().losses.is_empty());
        let lake = world.broker();
        world.fill(&lake, 0, 2).await;
        check_all(&lake, 0, 0..30).await;
        assert_eq!(trouble(&lake).await, None);
    }
}

#[tokio::test(start_paused = true)]
async fn rolled_back_rows_that_the_archive_lacks_are_given_up_only_on_request() {
    let world = World::new(0);
    let lake = world.broker();
    world.fill(&lake, 0, 2).await;
    let early = snapshot_id(&lake).await;
    let at = world.fill(&lake, 0, 2).await;
    change(&world, &lake, |json| keep_only(json, early)).await;
    let archive_start = 14;
    let run = async |options| {
        prepare(&world, at, archive_start, options)
            .await?
            .finish(&[])
            .await
    };

    let Err(LakeError::LossNotAccepted(loss)) = run(RebuildOptions::default()).await else {
        panic!("the rebuild has not refused");
    };
    assert!(
        loss.contains("up to 4 rows of partition 0, with offsets 10 to 13"),
        "{loss}"
    );
    assert!(matches!(
        trouble(&lake).await,
        Some(LakeError::Incomplete(_))
    ));

    let dry_run = RebuildOptions {
        is_dry_run: true,
        ..RebuildOptions::default()
    };
    assert_eq!(run(dry_run).await.unwrap().losses, [loss]);

    let accepting = RebuildOptions {
        accepts_loss: true,
        ..RebuildOptions::default()
    };
    run(accepting).await.unwrap();
    check_all(&lake, 0, (0..10).chain(archive_start..20)).await;
    assert_eq!(trouble(&lake).await, None);
}

#[tokio::test(start_paused = true)]
async fn rolled_back_rows_whose_records_are_compacted_are_given_up_only_on_request() {
    let world = World::new(0);
    let lake = world.broker();
    world.fill(&lake, 0, 2).await;
    let early = snapshot_id(&lake).await;
    let at = world.fill(&lake, 0, 2).await;
    change(&world, &lake, |json| keep_only(json, early)).await;

    let options = RebuildOptions {
        is_compacted: true,
        ..RebuildOptions::default()
    };
    let rebuild = prepare_with_gap(&world, at, 7..13, options).await.unwrap();
    let Err(LakeError::LossNotAccepted(loss)) = rebuild.finish(&[]).await else {
        panic!("the rebuild has not refused");
    };
    assert!(
        loss.contains("up to 3 rows of partition 0, with offsets 10 to 12"),
        "{loss}"
    );
}

/// The rollback comes one request later in each round, until the rebuild is faster.
#[tokio::test(start_paused = true)]
async fn a_rollback_during_a_rebuild_is_not_forgotten() {
    const LATENCY_MS: u64 = 100;
    // An earlier rollback, which concerns only another partition, gives the table the same reason.
    for was_rolled_back_before in [false, true] {
        for requests in 0.. {
            let world = World::new(0);
            let lake = world.broker();
            world.fill(&lake, 0, 2).await;
            let early = snapshot_id(&lake).await;
            if was_rolled_back_before {
                world.fill(&lake, 1, 1).await;
                change(&world, &lake, |json| keep_only(json, early.clone())).await;
            }
            let at = world.fill(&lake, 0, 2).await;
            let rebuild = prepare(&world, at, 14, RebuildOptions::default())
                .await
                .unwrap();

            world.latency_ms.store(LATENCY_MS, Ordering::Relaxed);
            let mut finish = pin!(rebuild.finish(&[]));
            let delay = Duration::from_millis(requests * LATENCY_MS);
            if let Ok(finished) = timeout(delay, &mut finish).await {
                finished.unwrap();
                break;
            }
            change(&world, &lake, |json| keep_only(json, early)).await;
            let finished = finish.await;

            // The offsets 10 to 13 are now only in unused files.
            assert!(
                matches!(trouble(&lake).await, Some(LakeError::Incomplete(_))),
                "after {requests} requests, it ends with {finished:?}"
            );
        }
    }
}
