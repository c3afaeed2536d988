//! Other engines change the metadata of a table. `tests/archive` lets real ones change its files, too.

use std::sync::Arc;

use bytes::Bytes;
use klamm_lake::{Lake, LakeError, Side, Table, TableMaintenance};
use klamm_tiering::{ObjectKey, ObjectStore};
use serde_json::Value;

use crate::world::{World, check_all, metadata, run_maintenance};

/// Writes the next metadata of the table of rows, as an engine does before its commit. Returns its name.
pub(crate) async fn prepare(world: &World, lake: &Lake, edit: impl FnOnce(&mut Value)) -> String {
    prepare_in(world, &lake.rows, edit).await
}

async fn prepare_in(world: &World, table: &Table, edit: impl FnOnce(&mut Value)) -> String {
    let version = table.current().await.unwrap();
    let (folder, name) = version
        .location()
        .trim_start_matches("s3://bucket/")
        .rsplit_once('/')
        .unwrap();
    let next = format!("{:05}-of-engine", name[..5].parse::<u32>().unwrap() + 1);
    let mut json = metadata(table).await;
    json["metadata-log"] =
        serde_json::json!([{"metadata-file": version.location(), "timestamp-ms": 0}]);
    edit(&mut json);
    let key = ObjectKey::new(&format!("{folder}/{next}.metadata.json")).unwrap();
    world
        .put_if_absent(&key, Arc::new(Bytes::from(json.to_string())))
        .await
        .unwrap();
    next
}

pub(crate) async fn change(world: &World, lake: &Lake, edit: impl FnOnce(&mut Value)) {
    change_in(world, lake, Side::Rows, edit).await;
}

pub(crate) async fn change_in(
    world: &World,
    lake: &Lake,
    side: Side,
    edit: impl FnOnce(&mut Value),
) {
    let next = prepare_in(world, lake.table(side), edit).await;
    let hint = world
        .keys(&format!("{}/metadata/version-hint.text", side.name()))
        .await
        .pop_first()
        .unwrap();
    let tag = world.head(&hint).await.unwrap().tag;
    world.put_if_match(&hint, &tag, next.into()).await.unwrap();
}

pub(crate) async fn snapshot_id(lake: &Lake) -> Value {
    metadata(&lake.rows).await["current-snapshot-id"].take()
}

/// Makes a snapshot the current one, and expires all others.
pub(crate) fn keep_only(json: &mut Value, id: Value) {
    json["snapshots"]
        .as_array_mut()
        .unwrap()
        .retain(|snapshot| snapshot["snapshot-id"] == id);
    json["current-snapshot-id"] = id;
}

#[tokio::test(start_paused = true)]
async fn later_rows_return_once_after_a_rollback_and_after_it_is_undone() {
    let world = World::new(0);
    let lake = world.broker();
    world.fill(&lake, 0, 2).await;
    let early = snapshot_id(&lake).await;
    world.fill(&lake, 0, 10).await;
    assert!(
        run_maintenance(&mut TableMaintenance::default(), &lake, 25_000)
            .await
            .unwrap()
            .merged_files
            > 2
    );
    let late = snapshot_id(&lake).await;

    change(&world, &lake, |json| json["current-snapshot-id"] = early).await;
    world.fill(&lake, 0, 1).await;
    check_all(&lake, 0, 0..65).await;

    change(&world, &lake, |json| json["current-snapshot-id"] = late).await;
    run_maintenance(&mut TableMaintenance::default(), &lake, 1 << 20)
        .await
        .unwrap();
    check_all(&lake, 0, 0..65).await;
}

#[tokio::test(start_paused = true)]
async fn no_abandoned_snapshot_stays_that_has_added_a_file_which_is_listed_again() {
    let world = World::new(0);
    let lake = world.broker();
    world.fill(&lake, 0, 1).await;
    let early = snapshot_id(&lake).await;
    world.fill(&lake, 0, 1).await;
    let abandoned = snapshot_id(&lake).await;
    change(&world, &lake, |json| json["current-snapshot-id"] = early).await;
    let report = run_maintenance(&mut TableMaintenance::default(), &lake, 1 << 20)
        .await
        .unwrap();
    assert_eq!(report.damage, None);
    check_all(&lake, 0, 0..10).await;
    let snapshots = metadata(&lake.rows).await["snapshots"].take();
    assert!(
        snapshots
            .as_array()
            .unwrap()
            .iter()
            .all(|snapshot| snapshot["snapshot-id"] != abandoned)
    );
}

#[tokio::test(start_paused = true)]
async fn later_rows_return_although_the_snapshots_between_have_expired() {
    let world = World::new(0);
    let lake = world.broker();
    world.fill(&lake, 0, 2).await;
    let early = snapshot_id(&lake).await;
    world.fill(&lake, 0, 3).await;
    world.fill(&lake, 1, 1).await;
    let last = snapshot_id(&lake).await;
    let edit = |json: &mut Value| {
        let snapshots = json["snapshots"].as_array_mut().unwrap();
        snapshots.retain(|snapshot| [&early, &last].contains(&&snapshot["snapshot-id"]));
        json["current-snapshot-id"] = early;
    };
    change(&world, &lake, edit).await;
    world.fill(&lake, 0, 1).await;
    check_all(&lake, 0, 0..30).await;
    check_all(&lake, 1, 0..5).await;
}

#[tokio::test(start_paused = true)]
async fn a_rollback_whose_later_snapshots_have_expired_is_reported() {
    let is_reported = async |rolls_back: bool, commits_again: bool| {
        let world = World::new(0);
        let lake = world.broker();
        world.fill(&lake, 0, 2).await;
        let early = snapshot_id(&lake).await;
        world.fill(&lake, 0, 2).await;
        let kept = if rolls_back {
            early
        } else {
            snapshot_id(&lake).await
        };
        let edit = |json: &mut Value| {
            keep_only(json, kept);
            if commits_again {
                json["snapshots"][0]["snapshot-id"] = 1.into();
                json["snapshots"][0]["sequence-number"] = 99.into();
                json["current-snapshot-id"] = 1.into();
                json["last-sequence-number"] = 99.into();
            }
        };
        change(&world, &lake, edit).await;
        world.fill(&lake, 0, 1).await;
        let report = run_maintenance(&mut TableMaintenance::default(), &lake, 1 << 20)
            .await
            .unwrap();
        matches!(report.damage, Some(LakeError::Incomplete(_)))
    };
    assert!(is_reported(true, false).await);
    assert!(is_reported(true, true).await);
    assert!(!is_reported(false, true).await);
}

#[tokio::test(start_paused = true)]
async fn in_format_3_each_row_gets_an_id() {
    let world = World::new(0);
    let lake = world.broker();
    world.fill(&lake, 0, 2).await;
    change(&world, &lake, |json| json["format-version"] = 3.into()).await;
    world.fill(&lake, 0, 2).await;
    check_all(&lake, 0, 0..20).await;
    assert_eq!(metadata(&lake.rows).await["next-row-id"], 18);
}

#[tokio::test(start_paused = true)]
async fn a_failed_commit_and_a_table_without_its_files_are_not_registered() {
    let world = World::new(0);
    let lake = world.broker();
    world.fill(&lake, 0, 1).await;
    let early = snapshot_id(&lake).await;
    world.fill(&lake, 0, 3).await;
    prepare(&world, &lake, |json| keep_only(json, early)).await;
    let hint = world
        .keys("rows/metadata/version-hint.text")
        .await
        .pop_first()
        .unwrap();
    world.delete(&hint).await.unwrap();
    assert_eq!(
        lake.rows.register_again(None).await.unwrap().ignored.len(),
        1
    );
    check_all(&lake, 0, 0..20).await;

    world.delete(&hint).await.unwrap();
    world
        .delete(world.keys(".parquet").await.last().unwrap())
        .await
        .unwrap();
    assert!(matches!(
        lake.rows.register_again(None).await,
        Err(LakeError::Damaged { .. })
    ));
}
