//! Each plan is in its table once, whoever commits it, and whenever.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use klamm_lake::{LakeError, NewFile, Progress, TableMaintenance};
use klamm_model::{LeaderEpoch, Offset, PartitionIndex};
use klamm_table::{TableConfig, ValueFormat, redrive};
use klamm_tiering::{ObjectName, ObjectStore};

use crate::world::{HOUR, START, World, check_all, commits, offsets, run_maintenance};

const FIRST: PartitionIndex = PartitionIndex(0);

/// Lists plans up to `end` as a leader does. After a failure, and sometimes without one, another leader
/// takes over, and the commit of the previous one may still arrive.
async fn lead(world: &Arc<World>, partition: i32, end: i64) {
    let index = PartitionIndex(partition);
    let mut number = 0;
    let mut late = Vec::new();
    let mut pending: Option<ObjectName> = None;
    'leaders: for epoch in (0..).map(LeaderEpoch) {
        let lake = world.broker();
        let listed = lake.rows.current().await.unwrap().progress(index);
        if let Some(plan) = pending.filter(|plan| listed == Some(Progress::after(*plan)))
            && lake.complete_plan(index, plan).await.is_err()
        {
            continue;
        }
        let mut at = Progress {
            plan: number,
            epoch,
            end: listed.map_or(Offset::ZERO, |listed| listed.end),
        };
        if lake.reset(index, listed, at).await != Ok(true) {
            continue;
        }
        while at.end.get() < end {
            let (plan, files) = world.write(partition, at, 5).await;
            number = plan.plan();
            pending = Some(plan);
            if world.below(5) == 0 {
                let pause = Duration::from_millis(world.below(60));
                late.push(tokio::spawn(async move {
                    tokio::time::sleep(pause).await;
                    lake.list_plan(index, at, plan, files).await
                }));
                continue 'leaders;
            }
            if lake.list_plan(index, at, plan, files).await != Ok(true) {
                continue 'leaders;
            }
            at = Progress::after(plan);
        }
        break;
    }
    for commit in late {
        commit.await.unwrap().ok();
    }
}

#[tokio::test(start_paused = true)]
async fn paused_leaders_lost_responses_and_two_keepers_leave_each_record_once() {
    let mut merged = 0;
    for seed in 0..8 {
        println!("seed {seed}");
        let world = World::new(seed);
        let is_over = Cell::new(false);
        world.lost_percent.store(30, Ordering::Relaxed);
        let keep = async || {
            let lake = world.broker();
            let mut maintenance = TableMaintenance::default();
            let mut merged = 0;
            while !is_over.get() {
                merged += run_maintenance(&mut maintenance, &lake, 10_000)
                    .await
                    .map_or(0, |report| report.merged_files);
                tokio::time::sleep(Duration::from_millis(200)).await;
                world.pass(HOUR / 10);
            }
            merged
        };
        let write = async {
            tokio::join!(lead(&world, 0, 50), lead(&world, 1, 50));
            is_over.set(true);
        };
        let ((), one, other) = tokio::join!(write, keep(), keep());
        merged += one + other;
        for partition in [0, 1] {
            check_all(&world.broker(), partition, 0..50).await;
        }
    }
    assert!(merged > 0);
}

#[tokio::test(start_paused = true)]
async fn a_closed_plan_is_never_listed() {
    let world = World::new(0);
    let old = world.broker();
    let new = world.broker();
    let at = world.fill(&old, 0, 1).await;
    let (plan, files) = world.write(0, at, 5).await;
    assert_eq!(
        new.reset(
            FIRST,
            Some(at),
            Progress {
                plan: plan.plan(),
                ..at
            }
        )
        .await,
        Ok(true)
    );
    assert_eq!(old.list_plan(FIRST, at, plan, files).await, Ok(false));
    check_all(&new, 0, 0..5).await;
}

#[tokio::test(start_paused = true)]
async fn the_errors_of_a_listed_plan_follow_it() {
    let world = World::new(0);
    let lake = |world: &Arc<World>| world.broker();
    let at = world.fill(&lake(&world), 0, 1).await;
    let (plan, mut files) = world.write(0, at, 5).await;
    files.retain(|file: &NewFile| !file.has_errors());
    assert_eq!(
        lake(&world).list_plan(FIRST, at, plan, files).await,
        Ok(true)
    );
    for _ in 0..2 {
        lake(&world).complete_plan(FIRST, plan).await.unwrap();
    }
    check_all(&lake(&world), 0, 0..10).await;
}

#[tokio::test(start_paused = true)]
async fn rows_beyond_an_earlier_end_leave_merged_files_and_are_kept_aside() {
    let world = World::new(0);
    let lake = world.broker();
    let at = world.fill(&lake, 0, 6).await;
    world.fill(&lake, 1, 6).await;
    assert!(
        run_maintenance(&mut TableMaintenance::default(), &lake, 25_000)
            .await
            .unwrap()
            .merged_files
            > 6
    );
    let earlier = Progress {
        end: Offset::new(15),
        ..at
    };
    assert_eq!(
        lake.reset(FIRST, Some(earlier), START).await,
        Ok(false),
        "the caller is outdated"
    );
    assert_eq!(lake.reset(FIRST, Some(at), earlier).await, Ok(true));
    check_all(&lake, 0, 0..15).await;
    check_all(&lake, 1, 0..30).await;
    assert!(
        world
            .keys(".parquet")
            .await
            .iter()
            .any(|key| key.as_str().starts_with("lost/"))
    );
    world.fill(&lake, 0, 5).await;
    check_all(&lake, 0, 0..40).await;
}

#[tokio::test(start_paused = true)]
async fn files_in_folders_are_listed_where_they_are() {
    let world = World::new(0);
    let lake = world.broker();
    let mut from = None;
    for number in 1..=3 {
        let plan = ObjectName::new(
            Offset::new(number * 10 - 10),
            Offset::new(number * 10),
            LeaderEpoch(0),
            number as u64,
        )
        .unwrap();
        let files = world.build(FIRST, plan, false);
        world.put(&files).await;
        let keys: Vec<_> = files.into_iter().map(|file| file.key).collect();
        for _ in 0..2 {
            assert_eq!(lake.import(FIRST, from, plan, keys.clone()).await, Ok(true));
        }
        from = Some(Progress::after(plan));
    }
    check_all(&lake, 0, 0..30).await;
    assert!(
        world
            .keys(".parquet")
            .await
            .iter()
            .all(|key| !key.as_str().starts_with("iceberg/"))
    );
}

#[tokio::test(start_paused = true)]
async fn a_switch_from_folders_completes_an_interrupted_redrive() {
    let world = World::new(0);
    let lake = world.broker();
    let range = ObjectName::new(Offset::ZERO, Offset::new(20), LeaderEpoch(0), 1).unwrap();
    // The plan's own rows are left out, because their values have another type.
    let mut files = Vec::from_iter(world.build(FIRST, range, false).pop());
    let errors = &files[0].content;
    let config = TableConfig {
        value: ValueFormat::Raw,
        ..TableConfig::default()
    };
    // Of the errors 9 and 19, only the first becomes a row. Its file of errors is never replaced.
    let skipped = BTreeSet::from([Offset::new(19)]);
    let plan = world.plan(FIRST, range);
    let redriven = redrive(errors, (&plan, 1), &config, &skipped, |_| Ok::<_, ()>(None));
    files.extend(redriven.unwrap().files);
    world.put(&files).await;

    let keys = files.into_iter().map(|file| file.key).collect();
    assert_eq!(lake.import(FIRST, None, range, keys).await, Ok(true));
    assert_eq!(offsets(&lake.rows, 0).await, [9]);
    assert_eq!(offsets(&lake.errors, 0).await, [19]);
}

#[tokio::test(start_paused = true)]
async fn a_redrive_whose_second_commit_fails_is_completed_by_the_keeper() {
    let mut interrupted = 0;
    for seed in 0..12 {
        let world = World::new(seed);
        let lake = world.broker();
        world.fill(&lake, 0, 2).await;
        let version = lake.errors.current().await.unwrap();
        let file = lake
            .errors
            .select(&version, |_| true)
            .await
            .unwrap()
            .remove(0);
        // Any file of rows will do.
        let rows = world.build(
            FIRST,
            ObjectName::new(Offset::new(20), Offset::new(21), LeaderEpoch(0), 1).unwrap(),
            true,
        );
        world.lost_percent.store(60, Ordering::Relaxed);
        interrupted += usize::from(
            lake.redrive(FIRST, &version, file, rows, None)
                .await
                .is_err(),
        );
        world.lost_percent.store(0, Ordering::Relaxed);
        for _ in 0..2 {
            run_maintenance(&mut TableMaintenance::default(), &world.broker(), 1 << 20)
                .await
                .unwrap();
        }
        assert_eq!(
            offsets(&lake.rows, 0).await,
            [0, 1, 2, 3, 4, 5, 6, 7, 8, 20]
        );
        assert_eq!(offsets(&lake.errors, 0).await, [0; 0]);
    }
    assert!(interrupted > 0);
}

#[tokio::test(start_paused = true)]
async fn a_dropped_table_is_not_replaced_by_an_empty_one() {
    let world = World::new(0);
    let lake = world.broker();
    world.fill(&lake, 0, 2).await;
    for hint in world.keys("version-hint.text").await {
        world.delete(&hint).await.unwrap();
    }
    assert_eq!(lake.rows.current().await.err(), Some(LakeError::Dropped));
    lake.rows.register_again(None).await.unwrap();
    lake.errors.register_again(None).await.unwrap();
    check_all(&world.broker(), 0, 0..10).await;
}

#[tokio::test(start_paused = true)]
async fn six_brokers_share_one_commit_and_do_not_wait_for_ever_for_a_seventh() {
    let world = World::new(0);
    let committer = world.broker();
    for partition in 0..6 {
        world.fill(&committer, partition, 1).await;
    }
    let before = [
        commits(&committer.rows).await,
        commits(&committer.errors).await,
    ];
    committer
        .rows
        .announce(PartitionIndex(6), Duration::from_millis(700))
        .await;
    let mut leaders = tokio::task::JoinSet::new();
    for partition in 0..6 {
        let lake = world.broker_with(Some(&committer));
        let world = world.clone();
        leaders.spawn(async move {
            let index = PartitionIndex(partition);
            lake.rows.announce(index, Duration::from_millis(700)).await;
            tokio::time::sleep(Duration::from_millis(world.below(500))).await;
            let at = lake.rows.current().await.unwrap().progress(index).unwrap();
            let (plan, files) = world.write(partition, at, 5).await;
            assert_eq!(lake.list_plan(index, at, plan, files).await, Ok(true));
            check_all(&lake, partition, 0..10).await;
        });
    }
    leaders.join_all().await;
    assert_eq!(
        [
            commits(&committer.rows).await,
            commits(&committer.errors).await
        ],
        before.map(|count| count + 1)
    );
}
