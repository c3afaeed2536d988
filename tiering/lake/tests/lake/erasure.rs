//! Erased rows are in no file afterwards, and all others stay.

use std::cell::Cell;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use klamm_lake::{
    Deletes, KeyLocations, Lake, LakeError, Progress, RecordId, RowFilter, RowSearch,
    TableMaintenance,
};
use klamm_model::{LeaderEpoch, Offset, PartitionIndex};
use klamm_table::{PlanNote, is_whole};
use klamm_tiering::{ObjectKey, ObjectName, ObjectStore};

use crate::engines::{change, snapshot_id};
use crate::world::{HOUR, START, TOPIC_ID, World, check_all, commits, run_maintenance};

/// The keys of the offsets 3 and 19, which is an error.
struct Keys;

impl RowFilter for Keys {
    fn selects(&self, _: RecordId, key: Option<&[u8]>) -> bool {
        self.has_key(key)
    }

    fn selects_foreign(&self, _: Option<RecordId>, _: Option<&[u8]>) -> bool {
        false
    }

    fn may_select(&self, _: RangeInclusive<i64>, _: RangeInclusive<i64>) -> bool {
        true
    }

    fn may_select_by_offset(&self, _: RangeInclusive<i64>, _: RangeInclusive<i64>) -> bool {
        false
    }

    fn has_key(&self, key: Option<&[u8]>) -> bool {
        matches!(key, Some(b"k3" | b"k19"))
    }

    fn needs_keys(&self) -> bool {
        true
    }
}

/// Offsets in partition 0.
pub(crate) struct Offsets(pub(crate) Vec<i64>);

impl RowFilter for Offsets {
    fn selects(&self, record: RecordId, _: Option<&[u8]>) -> bool {
        record.partition.0 == 0 && self.0.contains(&record.offset.get())
    }

    fn selects_foreign(&self, _: Option<RecordId>, _: Option<&[u8]>) -> bool {
        false
    }

    fn may_select(&self, partitions: RangeInclusive<i64>, offsets: RangeInclusive<i64>) -> bool {
        partitions.contains(&0) && self.0.iter().any(|offset| offsets.contains(offset))
    }

    fn may_select_by_offset(
        &self,
        partitions: RangeInclusive<i64>,
        offsets: RangeInclusive<i64>,
    ) -> bool {
        self.may_select(partitions, offsets)
    }

    fn has_key(&self, _: Option<&[u8]>) -> bool {
        false
    }

    fn needs_keys(&self) -> bool {
        false
    }
}

/// The selection of the broker that leads one partition: [`Keys`], and some [`Offsets`].
struct LedPartition {
    partition: i32,
    offsets: Offsets,
}

impl RowFilter for LedPartition {
    fn selects(&self, record: RecordId, key: Option<&[u8]>) -> bool {
        record.partition.0 == self.partition && self.has_key(key)
            || self.offsets.selects(record, key)
    }

    fn selects_foreign(&self, _: Option<RecordId>, _: Option<&[u8]>) -> bool {
        false
    }

    fn may_select(&self, partitions: RangeInclusive<i64>, _: RangeInclusive<i64>) -> bool {
        partitions.contains(&self.partition.into())
    }

    fn may_select_by_offset(
        &self,
        partitions: RangeInclusive<i64>,
        offsets: RangeInclusive<i64>,
    ) -> bool {
        self.offsets.may_select(partitions, offsets)
    }

    fn has_key(&self, key: Option<&[u8]>) -> bool {
        Keys.has_key(key)
    }

    fn needs_keys(&self) -> bool {
        true
    }
}

async fn search(
    world: &Arc<World>,
    lake: Option<&Arc<Lake>>,
    filter: impl RowFilter + 'static,
) -> RowSearch {
    let mut search = RowSearch::new(
        world.clone(),
        TOPIC_ID,
        &[String::new()],
        lake.cloned(),
        Arc::new(filter),
    );
    search.search().await.unwrap();
    assert_eq!(search.unresolved.first(), None);
    search
}

pub(crate) async fn erase(world: &Arc<World>, lake: &Arc<Lake>, filter: impl RowFilter + 'static) {
    let mut search = search(world, Some(lake), filter).await;
    search.erase().await.unwrap();
    assert_eq!(search.unresolved.first(), None);
}

#[tokio::test(start_paused = true)]
async fn rows_leave_all_snapshots_although_a_merge_copies_them() {
    for seed in 0..10 {
        let world = World::new(seed);
        let lake = world.broker();
        world.fill(&lake, 0, 8).await;
        let mut found = search(&world, Some(&lake), Keys).await;
        assert_eq!(found.found.len(), 2);
        let merge = async {
            tokio::time::sleep(std::time::Duration::from_millis(seed * 8)).await;
            run_maintenance(&mut TableMaintenance::default(), &world.broker(), 12_000).await
        };
        let (erased, merged) = tokio::join!(found.erase(), merge);
        erased.unwrap();
        // Without a committer, the erasure may delete a file that a merge is about to read.
        merged.ok();
        check_all(&lake, 0, (0..40).filter(|offset| ![3, 19].contains(offset))).await;
        // A merge that has failed may have written its file after the last search.
        erase(&world, &lake, Keys).await;
        assert_eq!(
            search(&world, None, Keys).await.found.len(),
            0,
            "seed {seed}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn small_files_share_commits() {
    let world = World::new(0);
    let lake = world.broker();
    world.fill(&lake, 0, 40).await;
    let sequence = async || commits(&lake.rows).await;
    let before = sequence().await;
    erase(&world, &lake, Offsets((0..200).step_by(5).collect())).await;
    check_all(&lake, 0, (0..200).filter(|offset| offset % 5 != 0)).await;
    assert_eq!(
        sequence().await - before,
        4,
        "the first is a fence, and the last ends the history"
    );
}

#[tokio::test(start_paused = true)]
async fn files_in_folders_keep_their_names_and_their_plans() {
    let world = World::new(0);
    let plan = ObjectName::new(Offset::new(15), Offset::new(20), LeaderEpoch(0), 1).unwrap();
    let files = world.build(PartitionIndex(0), plan, false);
    world.put(&files).await;
    search(&world, None, Keys).await.erase().await.unwrap();
    assert_eq!(search(&world, None, Keys).await.found.len(), 0);
    for file in files {
        let content = world.get_range(&file.key, 0..u64::MAX).await.unwrap();
        assert!(is_whole(&content));
        assert_eq!(
            PlanNote::of_file(&content),
            PlanNote::of_file(&file.content)
        );
    }
}

#[tokio::test(start_paused = true)]
async fn files_that_a_switch_to_iceberg_has_not_listed_keep_their_other_rows() {
    let world = World::new(0);
    let lake = world.broker();
    let partition = PartitionIndex(0);
    let write_to_folders = async |base: i64, number| {
        let offsets = Offset::new(base)..Offset::new(base + 10);
        let plan = ObjectName::new(offsets.start, offsets.end, LeaderEpoch(0), number).unwrap();
        let files = world.build(partition, plan, false);
        world.put(&files).await;
        (plan, Vec::from_iter(files.into_iter().map(|file| file.key)))
    };
    let (listed, listed_keys) = write_to_folders(0, 1).await;
    let (unlisted, unlisted_keys) = write_to_folders(10, 2).await;
    let imported = lake.import(partition, None, listed, listed_keys).await;
    assert_eq!(imported, Ok(true));

    erase(&world, &lake, Offsets(vec![3, 13, 19])).await;
    let from = Some(Progress::after(listed));
    let imported = lake.import(partition, from, unlisted, unlisted_keys).await;
    assert_eq!(imported, Ok(true));
    let others = (0..20).filter(|offset| ![3, 13, 19].contains(offset));
    check_all(&lake, 0, others).await;
}

#[tokio::test(start_paused = true)]
async fn a_listed_file_that_was_rewritten_under_its_own_key_counts_as_damaged() {
    let world = World::new(0);
    let lake = world.broker();
    world.fill(&lake, 0, 1).await;
    search(&world, None, Keys).await.erase().await.unwrap();
    let version = lake.rows.current().await.unwrap();
    let files = lake.rows.select(&version, |_| true).await.unwrap();
    let deletes = Deletes::default();
    let read = lake.rows.records(&version, &deletes, &files[0]).await;
    assert!(matches!(read, Err(LakeError::Damaged { .. })), "{read:?}");
}

#[tokio::test(start_paused = true)]
async fn an_erasure_by_offset_reads_only_the_files_that_can_have_it() {
    let world = World::new(0);
    let lake = world.broker();
    world.fill(&lake, 0, 20).await;
    world.fill(&lake, 1, 5).await;
    world.read.lock().clear();
    erase(&world, &lake, Offsets(vec![50])).await;
    let mut read = world.read.lock().clone();
    read.retain(|key| key.as_str().ends_with(".parquet"));
    assert_eq!(read.len(), 1, "{read:?}");
    check_all(&lake, 0, (0..100).filter(|offset| *offset != 50)).await;
}

#[tokio::test(start_paused = true)]
async fn manifests_that_describe_an_erased_file_are_deleted_whoever_wrote_them() {
    let world = World::new(0);
    let lake = world.broker();
    world.fill(&lake, 0, 1).await;
    for key in world.keys(".avro").await {
        let foreign =
            ObjectKey::new(&key.as_str().replace("/metadata/s", "/metadata/engine")).unwrap();
        let content = world.get_range(&key, 0..u64::MAX).await.unwrap();
        world
            .put_if_absent(&foreign, Arc::new(content))
            .await
            .unwrap();
    }
    let mut describing = world.keys(".avro").await;
    // The first snapshot is empty.
    describing.retain(|key| !key.as_str().contains("/engine1-"));
    erase(&world, &lake, Keys).await;
    assert_eq!(&world.keys(".avro").await & &describing, [].into());
}

#[tokio::test(start_paused = true)]
async fn a_slow_store_and_a_busy_committer_do_not_starve_an_erasure() {
    let world = World::new(0);
    let committer = world.broker();
    world.fill(&committer, 0, 8).await;
    world.latency_ms.store(500, Ordering::Relaxed);
    let is_erased = Cell::new(false);
    let write = async |partition| {
        let mut plans = 0;
        while !is_erased.get() {
            world.fill(&committer, partition, 2).await;
            plans += 2;
            assert!(plans < 100, "the erasure does not end");
        }
    };
    let erasure = async {
        erase(
            &world,
            &world.broker_with(Some(&committer)),
            Offsets(vec![3]),
        )
        .await;
        is_erased.set(true);
    };
    tokio::join!(write(1), write(2), erasure);
    check_all(&committer, 0, (0..40).filter(|offset| *offset != 3)).await;
}

#[tokio::test(start_paused = true)]
async fn a_file_that_an_engine_may_still_commit_is_named_and_not_deleted() {
    let world = World::new(0);
    let lake = world.broker();
    world.fill(&lake, 0, 1).await;
    let own = world.keys(".parquet").await.pop_first().unwrap();
    let foreign = ObjectKey::new(&own.as_str().replace("/p0-", "/engine-")).unwrap();
    let content = world.get_range(&own, 0..u64::MAX).await.unwrap();
    world
        .put_if_absent(&foreign, Arc::new(content))
        .await
        .unwrap();
    let mut search = search(&world, Some(&lake), Keys).await;
    search.erase().await.unwrap();
    assert!(
        search
            .unresolved
            .first()
            .unwrap()
            .ends_with(foreign.as_str())
    );
    assert!(world.head(&foreign).await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn a_file_that_a_tag_has_kept_is_deleted_although_no_later_search_finds_it() {
    let world = World::new(0);
    let lake = world.broker();
    world.fill(&lake, 0, 1).await;
    let file = world.keys(".parquet").await.pop_first().unwrap();
    let id = snapshot_id(&lake).await;
    change(&world, &lake, |json| {
        json["refs"]["audit"]["snapshot-id"] = id
    })
    .await;
    let mut first = search(&world, Some(&lake), Keys).await;
    first.erase().await.unwrap();
    assert!(first.unresolved.first().unwrap().ends_with(file.as_str()));

    change(&world, &lake, |json| json["refs"] = serde_json::json!({})).await;
    search(&world, Some(&lake), Offsets(Vec::new()))
        .await
        .purge_leftovers()
        .await
        .unwrap();
    assert!(world.head(&file).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn a_search_reads_small_files_concurrently() {
    let world = World::new(0);
    let lake = world.broker();
    world.fill(&lake, 0, 40).await;
    let files = world.keys(".parquet").await.len() as u64;
    // The clock is virtual, so its seconds count the requests that have waited for each other.
    world.latency_ms.store(1000, Ordering::Relaxed);
    let started = tokio::time::Instant::now();
    assert_eq!(search(&world, None, Keys).await.found.len(), 2);
    let round_trips = started.elapsed().as_secs();
    assert!(round_trips < files / 4, "{round_trips} for {files} files");
}

#[tokio::test(start_paused = true)]
async fn a_damaged_list_of_kept_files_is_reported() {
    let world = World::new(0);
    let lake = world.broker();
    world.fill(&lake, 0, 1).await;
    erase(&world, &lake, Keys).await;
    let note = world.keys(".pending").await.pop_first().unwrap();
    let tag = world.head(&note).await.unwrap().tag;
    world.put_if_match(&note, &tag, "[".into()).await.unwrap();
    let repeated = search(&world, Some(&lake), Keys)
        .await
        .purge_leftovers()
        .await;
    assert_eq!(repeated, Err(LakeError::DamagedErasureList(note)));
}

#[tokio::test(start_paused = true)]
async fn a_merged_file_is_read_again_only_by_a_broker_that_may_have_rows_in_it() {
    let world = World::new(0);
    let lake = world.broker();
    // Only partition 1 has the offset 3, and so its key.
    world.fill(&lake, 1, 3).await;
    let (plan, files) = world.write(0, START, 2).await;
    lake.reset(PartitionIndex(0), None, START).await.unwrap();
    lake.list_plan(PartitionIndex(0), START, plan, files)
        .await
        .unwrap();
    let mut maintenance = TableMaintenance::default();
    for _ in 0..4 {
        world.pass(24 * HOUR);
        run_maintenance(&mut maintenance, &lake, 1 << 20)
            .await
            .unwrap();
    }
    let search_with = async |partition, offsets, known: &KeyLocations| {
        let filter = LedPartition {
            partition,
            offsets: Offsets(offsets),
        };
        let roots = [String::new()];
        let mut search = RowSearch::new(
            world.clone(),
            TOPIC_ID,
            &roots,
            Some(lake.clone()),
            Arc::new(filter),
        );
        search.key_locations = known.clone();
        world.read.lock().clear();
        search.search().await.unwrap();
        search
    };
    let is_merged = |key: &ObjectKey| key.as_str().contains("/r0-");
    let has_read_merged_file = || world.read.lock().iter().any(is_merged);

    let known = search_with(0, Vec::new(), &KeyLocations::new())
        .await
        .key_locations;
    assert!(has_read_merged_file());
    assert!(
        known.values().flatten().eq([&PartitionIndex(1)]),
        "{known:?}"
    );

    assert_eq!(search_with(0, Vec::new(), &known).await.found.len(), 0);
    assert!(!has_read_merged_file());
    let by_key = search_with(1, Vec::new(), &known).await;
    assert!(by_key.found.keys().any(is_merged));
    let by_offset = search_with(0, vec![1], &known).await;
    assert!(by_offset.found.keys().any(is_merged));
}
