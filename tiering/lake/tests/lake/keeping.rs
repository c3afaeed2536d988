//! Maintenance merges and deletes files, and never one that a reader or a commit can still need.

use klamm_lake::{Deletes, LakeError, Progress, TableMaintenance};
use klamm_model::PartitionIndex;
use klamm_tiering::ObjectStore;

use crate::world::{HOUR, World, check_all, run_maintenance};

const LARGE: u64 = 128 << 20;

#[tokio::test(start_paused = true)]
async fn files_and_metadata_stop_growing() {
    let world = World::new(0);
    let lake = world.broker();
    let mut maintenance = TableMaintenance::default();
    let mut sizes = Vec::new();
    for _ in 0..6 {
        world.fill(&lake, 0, 40).await;
        world.pass(HOUR);
        run_maintenance(&mut maintenance, &lake, LARGE)
            .await
            .unwrap();
        let version = lake.rows.current().await.unwrap();
        sizes.push(version.metadata_text().len());
        assert!(version.file_count() < 64);
    }
    assert!(
        sizes[5] < sizes[3] + 1000 && sizes[5] < 100_000,
        "{sizes:?}"
    );
    check_all(&lake, 0, 0..1200).await;
    assert!(world.keys(".metadata.json").await.len() < 150);
}

#[tokio::test(start_paused = true)]
async fn a_reader_has_an_hour_after_its_snapshot_has_expired() {
    let world = World::new(0);
    let lake = world.broker();
    let mut maintenance = TableMaintenance::default();
    world.fill(&lake, 0, 64).await;
    let version = lake.rows.current().await.unwrap();
    let read = lake.rows.select(&version, |_| true).await.unwrap();
    assert_eq!(
        run_maintenance(&mut maintenance, &lake, LARGE)
            .await
            .unwrap()
            .merged_files,
        64
    );
    world.pass(2 * HOUR);
    world.fill(&lake, 0, 100).await;
    let mut are_there = Vec::new();
    for _ in 0..3 {
        world.pass(HOUR / 2);
        run_maintenance(&mut maintenance, &lake, LARGE)
            .await
            .unwrap();
        are_there.push(
            lake.rows
                .records(&version, &Deletes::default(), &read[0])
                .await
                .is_ok(),
        );
    }
    assert_eq!(are_there, [true, true, false]);
    check_all(&lake, 0, 0..820).await;
}

#[tokio::test(start_paused = true)]
async fn the_files_of_a_plan_are_deleted_only_when_it_can_no_longer_be_listed() {
    let world = World::new(0);
    let lake = world.broker();
    let mut maintenance = TableMaintenance::default();
    let at = world.fill(&lake, 0, 1).await;
    let before = world.keys(".parquet").await;
    let (plan, _) = world.write(0, at, 5).await;
    let mut sweep = async || {
        for _ in 0..4 {
            world.pass(HOUR);
            run_maintenance(&mut maintenance, &lake, LARGE)
                .await
                .unwrap();
        }
        world.keys(".parquet").await
    };
    assert_eq!(sweep().await.len(), before.len() + 2);
    let closed = Progress {
        plan: plan.plan() + 1,
        ..at
    };
    assert_eq!(
        lake.reset(PartitionIndex(0), Some(at), closed).await,
        Ok(true)
    );
    assert_eq!(sweep().await, before);
}

#[tokio::test(start_paused = true)]
async fn a_day_that_is_over_becomes_one_file() {
    let world = World::new(0);
    let lake = world.broker();
    let mut maintenance = TableMaintenance::default();
    for partition in 0..3 {
        world.fill(&lake, partition, 4).await;
    }
    for _ in 0..16 {
        run_maintenance(&mut maintenance, &lake, LARGE)
            .await
            .unwrap();
        world.pass(HOUR);
    }
    assert_eq!(lake.rows.current().await.unwrap().file_count(), 1);
    check_all(&lake, 2, 0..20).await;
}

#[tokio::test(start_paused = true)]
async fn a_damaged_file_is_reported_and_the_others_are_merged() {
    let world = World::new(0);
    let lake = world.broker();
    let mut maintenance = TableMaintenance::default();
    world.fill(&lake, 0, 65).await;
    let key = world.keys(".parquet").await.pop_last().unwrap();
    let mut content = world.get_range(&key, 0..u64::MAX).await.unwrap().to_vec();
    content[10] ^= 1;
    world
        .put_if_match(&key, &world.head(&key).await.unwrap().tag, content.into())
        .await
        .unwrap();
    assert_eq!(
        run_maintenance(&mut maintenance, &lake, LARGE)
            .await
            .unwrap()
            .merged_files,
        0
    );
    let report = run_maintenance(&mut maintenance, &lake, LARGE)
        .await
        .unwrap();
    assert_eq!(report.merged_files, 64);
    assert!(matches!(report.damage, Some(LakeError::Damaged { key: named, .. }) if named == key));
}
