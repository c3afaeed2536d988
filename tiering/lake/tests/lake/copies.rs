//! Tables continue in a copy of their archive, which may lack some of the newest objects.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use klamm_lake::{Lake, LakeError, Progress, Side, TableMaintenance};
use klamm_model::PartitionIndex;
use klamm_tiering::ObjectStore;
use serde_json::json;

use crate::engines::{change, snapshot_id};
use crate::world::{HOUR, World, check_all, metadata, offsets, run_maintenance};

const COPY: &str = "s3://replica/klamm";
const PARTITION: PartitionIndex = PartitionIndex(0);

async fn relocated(world: &Arc<World>, archive: &str) -> Arc<Lake> {
    let lake = world.broker_at(archive);
    for table in Side::OF_RECORDS.map(|side| lake.table(side)) {
        assert_eq!(table.is_copy().await, Ok(true));
        assert!(table.register_again(None).await.unwrap().is_relocated);
        assert_eq!(table.is_copy().await, Ok(false));
        assert!(!table.register_again(None).await.unwrap().is_relocated);
    }
    lake
}

async fn append(world: &World, lake: &Lake, from: Progress) -> Progress {
    let (plan, files) = world.write(0, from, 10).await;
    assert_eq!(lake.list_plan(PARTITION, from, plan, files).await, Ok(true));
    Progress::after(plan)
}

async fn collect_garbage(world: &World, lake: &Lake) {
    let mut maintenance = TableMaintenance::default();
    for _ in 0..6 {
        world.pass(2 * HOUR);
        run_maintenance(&mut maintenance, lake, 1 << 20)
            .await
            .unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_table_continues_in_a_copy_and_in_a_copy_of_that() {
    let world = World::new(0);
    let mut end = world.fill(&world.broker(), 0, 4).await;
    let refusal = world.broker_at(COPY).rows.current().await.unwrap_err();
    assert!(matches!(refusal, LakeError::OutsideArchive(_)), "{refusal}");

    for archive in [COPY, "s3://replica", "file:///archive"] {
        let lake = relocated(&world, archive).await;
        let version = lake.rows.current().await.unwrap();
        assert_eq!(version.incompleteness(), None);
        assert!(!version.is_shared());
        assert!(!version.metadata_text().contains("s3://bucket"));
        end = append(&world, &lake, end).await;
        collect_garbage(&world, &lake).await;
        check_all(&lake, 0, 0..end.end.get()).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_tag_keeps_its_rows() {
    let world = World::new(0);
    let original = world.broker();
    let tagged_end = world.fill(&original, 0, 2).await;
    let tagged = snapshot_id(&original).await;
    let tag = json!({"type": "tag", "snapshot-id": tagged});
    change(&world, &original, |json| json["refs"]["audit"] = tag).await;
    let tagged_files = world.keys(".parquet").await;
    append(&world, &original, tagged_end).await;

    let lake = relocated(&world, COPY).await;
    collect_garbage(&world, &lake).await;
    let json = metadata(&lake.rows).await;
    let snapshots = json["snapshots"].as_array().unwrap();
    let kept = snapshots
        .iter()
        .find(|snapshot| snapshot["snapshot-id"] == tagged);
    assert!(
        kept.unwrap()["manifest-list"]
            .as_str()
            .unwrap()
            .starts_with(COPY)
    );
    let remaining = world.keys(".parquet").await;
    let mut removed = tagged_files.difference(&remaining);
    assert!(removed.all(|key| key.as_str().contains("/errors/")));
}

#[tokio::test(start_paused = true)]
async fn a_relocation_whose_response_is_lost_can_be_repeated() {
    let world = World::new(0);
    world.fill(&world.broker(), 0, 4).await;
    let lake = world.broker_at(COPY);
    world.lost_percent.store(100, Ordering::Relaxed);
    assert!(lake.rows.register_again(None).await.is_err());
    world.lost_percent.store(0, Ordering::Relaxed);
    for side in Side::OF_RECORDS {
        lake.table(side).register_again(None).await.unwrap();
    }
    check_all(&lake, 0, 0..20).await;
}

#[tokio::test(start_paused = true)]
async fn a_relocation_that_has_not_replaced_the_hint_is_finished() {
    let world = World::new(0);
    world.fill(&world.broker(), 0, 4).await;
    let hint = world
        .keys("rows/metadata/version-hint.text")
        .await
        .pop_first()
        .unwrap();
    let old_hint = world.get_range(&hint, 0..1000).await.unwrap();
    world
        .broker_at(COPY)
        .rows
        .register_again(None)
        .await
        .unwrap();
    let tag = world.head(&hint).await.unwrap().tag;
    world.put_if_match(&hint, &tag, old_hint).await.unwrap();

    check_all(&*relocated(&world, COPY).await, 0, 0..20).await;
}

#[tokio::test(start_paused = true)]
async fn a_copy_that_lacks_any_of_the_newest_objects_has_the_rows_up_to_its_position() {
    let mut positions = std::collections::BTreeSet::new();
    for seed in 0..60 {
        let world = World::new(seed);
        let original = world.broker();
        let mut end = world.fill(&original, 0, 4).await;
        let replicated = world.keys("").await;
        let hint = world
            .keys("rows/metadata/version-hint.text")
            .await
            .pop_first()
            .unwrap();
        let old_hint = world.get_range(&hint, 0..1000).await.unwrap();
        for _ in 0..3 {
            end = append(&world, &original, end).await;
        }
        for key in world.keys("").await.difference(&replicated) {
            if world.below(6) == 0 {
                world.delete(key).await.unwrap();
            }
        }
        let is_hint_stale = world.below(3) == 0;
        if is_hint_stale {
            let tag = world.head(&hint).await.unwrap().tag;
            world.put_if_match(&hint, &tag, old_hint).await.unwrap();
        }

        let lake = relocated(&world, COPY).await;
        let version = lake.rows.current().await.unwrap();
        let position = version.progress(PARTITION).unwrap().end;
        let rows = Vec::from_iter((0..position.get()).filter(|offset| offset % 10 != 9));
        assert_eq!(offsets(&lake.rows, 0).await, rows, "seed {seed}");
        // With a stale hint, the copy may have no trace of the last commit.
        let is_marked = version.incompleteness().is_some();
        assert!(
            is_hint_stale || is_marked == (position < end.end),
            "seed {seed}"
        );
        positions.insert(position.get());
    }
    assert_eq!(Vec::from_iter(positions), [20, 30, 40, 50]);
}

#[tokio::test(start_paused = true)]
async fn a_copy_that_lacks_an_old_file_keeps_the_other_rows_and_says_so() {
    let world = World::new(0);
    let original = world.broker();
    world.fill(&original, 0, 1).await;
    let files = world.keys(".parquet").await;
    let first = files.iter().find(|key| key.as_str().contains("/rows/"));
    // The versions from before this file are gone, so no version is complete without it.
    let early_versions = world.keys(".metadata.json").await;
    world.fill(&original, 0, 3).await;
    for key in early_versions.iter().chain(first) {
        if key.as_str().contains("/rows/") {
            world.delete(key).await.unwrap();
        }
    }

    let lake = relocated(&world, COPY).await;
    assert!(
        lake.rows
            .current()
            .await
            .unwrap()
            .incompleteness()
            .is_some()
    );
    let rows = Vec::from_iter((5..20).filter(|offset| offset % 10 != 9));
    assert_eq!(offsets(&lake.rows, 0).await, rows);
}
