//! The current table has the last value of each key, whatever happens to its history and its brokers.

use std::time::Duration;

use klamm_lake::{LakeError, RebuildOptions, Side, TableMaintenance};
use klamm_table::CurrentRules;
use klamm_tiering::ObjectStore;

use crate::changes::{Action, DAY, Topic, rows};
use crate::engines::change_in;
use crate::world::{HOUR, commits, metadata};

#[tokio::test(start_paused = true)]
async fn it_equals_its_model_through_races_cuts_erasures_and_rebuilds() {
    for seed in 0..8 {
        let mut topic = Topic::new(seed).await;
        // With the smallest, a round takes three keys and fills one row.
        topic.settings.current.as_mut().unwrap().key_bytes =
            [0, 300, 5000, 1 << 20][seed as usize % 4];
        for _ in 0..30 {
            let partition = topic.world.below(2) as usize;
            let length = topic.logs[partition].len();
            let any_offset = topic.world.below(length.max(1) as u64) as usize;
            match topic.world.below(16) {
                0 => {
                    topic
                        .cut(partition, any_offset.max(length.saturating_sub(8)))
                        .await
                }
                1 if partition == 0 && length > 0 => topic.erase(any_offset).await,
                2 => topic.rebuild(RebuildOptions::default()).await.unwrap(),
                3 => topic.world.pass(HOUR),
                4 => {
                    topic.check().await;
                }
                5..9 => topic.race().await,
                _ => {
                    let events = Vec::from_iter(
                        (0..=topic.world.below(6)).map(|_| topic.any_event(partition)),
                    );
                    topic.append(partition, events).await;
                }
            }
        }
        assert!(!topic.check().await.has_missed_rows, "seed {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn rounds_leave_few_files_and_an_idle_table_gets_no_commits() {
    let mut topic = Topic::new(0).await;
    let all = Vec::from_iter((0..100).map(|key| topic.put(key * 2)));
    topic.append(0, all).await;
    for round in 0..30 {
        let event = topic.put(round * 2);
        topic.append(0, vec![event]).await;
        topic.settle().await;
    }
    topic.check().await;
    let table = &topic.lake.current_rows;
    let summary = metadata(table).await["snapshots"]
        .as_array_mut()
        .unwrap()
        .pop()
        .unwrap()["summary"]
        .take();
    let count = |name: &str| summary[name].as_str().unwrap().parse::<u64>().unwrap();
    assert!(
        count("total-data-files") < 12 && count("total-delete-files") <= 1,
        "{summary}"
    );
    assert_eq!(
        count("total-records") - count("total-position-deletes"),
        100
    );
    assert!(count("total-position-deletes") < 20, "{summary}");

    let before = commits(table).await;
    topic.settle().await;
    assert_eq!(commits(table).await, before);

    // Only the last 100 snapshots keep replaced files.
    let files = topic.world.keys(".parquet").await.len();
    change_in(&topic.world, &topic.lake, Side::Current, |json| {
        json["properties"]["history.expire.min-snapshots-to-keep"] = "1".into()
    })
    .await;
    let mut maintenance = TableMaintenance::default();
    for _ in 0..6 {
        topic.world.pass(2 * HOUR);
        let event = topic.put(0);
        topic.append(0, vec![event]).await;
        maintenance.run(&topic.lake, &topic.settings).await.unwrap();
    }
    assert!(topic.world.keys(".parquet").await.len() < files - 30);
    topic.check().await;
}

#[tokio::test(start_paused = true)]
async fn the_later_record_wins_if_a_key_has_moved_to_another_partition() {
    let mut topic = Topic::new(0).await;
    let earlier = vec![topic.put(0), topic.put(2)];
    topic.world.pass(Duration::from_secs(1));
    let later = vec![topic.put(0), topic.event(2, Action::Tombstone)];
    topic.append(1, later).await;
    topic.append(0, earlier).await;
    assert_eq!(topic.check().await.rows, 1);
}

#[tokio::test(start_paused = true)]
async fn a_delete_in_the_new_partition_of_a_key_outlasts_late_rows_of_the_old_one() {
    for seed in 0..6 {
        let mut topic = Topic::new(seed).await;
        let mut waiting = [Vec::new(), Vec::new()];
        for number in 0..60 {
            topic.world.pass(Duration::from_millis(1));
            waiting[number / 30].push(topic.any_event(0));
        }
        while waiting.iter().any(|events| !events.is_empty()) {
            let partition = topic.world.below(2) as usize;
            let count = waiting[partition].len().min(6);
            if count > 0 {
                let events = Vec::from_iter(waiting[partition].drain(..count));
                topic.append(partition, events).await;
                topic.settle().await;
            }
        }
        topic.check().await;
    }
}

async fn has_text(topic: &Topic, text: &str) -> bool {
    for key in topic.world.keys(".parquet").await {
        let content = topic
            .world
            .get_range(&key, 0..u64::from(u32::MAX))
            .await
            .unwrap();
        if crate::changes::parquet_rows(content).any(|row| row.unwrap().to_string().contains(text))
        {
            return true;
        }
    }
    false
}

#[tokio::test(start_paused = true)]
async fn an_erased_value_also_leaves_the_row_that_has_copied_it() {
    for has_expired in [false, true] {
        let mut topic = Topic::new(0).await;
        topic.settings.retention = has_expired.then_some(DAY);
        let first = vec![topic.put(0), topic.put(2)];
        topic.append(0, first).await;
        topic.settle().await;
        topic.world.pass(3 * DAY);
        let update = topic.update(0);
        topic.append(0, vec![update]).await;
        assert_eq!(topic.check().await.unfilled_rows, 0);

        // The table stays when its setting is turned off.
        let current = topic.settings.current.take();
        topic.erase(0).await;
        assert!(!has_text(&topic, "notes-1-").await && has_text(&topic, "notes-2-").await);
        topic.settings.current = current;
        assert_eq!(topic.check().await.unfilled_rows, 1);
    }
}

#[tokio::test(start_paused = true)]
async fn it_is_repaired_after_an_engine_has_rolled_it_back() {
    let mut topic = Topic::new(0).await;
    let first = vec![topic.put(0), topic.put(2)];
    topic.append(0, first).await;
    topic.check().await;
    let early = metadata(&topic.lake.current_rows).await["current-snapshot-id"].take();
    let second = vec![
        topic.put(4),
        topic.event(2, Action::Delete),
        topic.update(0),
    ];
    topic.append(0, second).await;
    topic.check().await;
    change_in(&topic.world, &topic.lake, Side::Current, |json| {
        json["current-snapshot-id"] = early
    })
    .await;
    topic.check().await;
}

#[tokio::test(start_paused = true)]
async fn other_rules_fill_it_again_and_a_missing_column_is_reported() {
    let mut topic = Topic::new(0).await;
    let events = vec![
        topic.put(0),
        topic.put(0),
        topic.event(0, Action::Tombstone),
    ];
    topic.append(0, events).await;
    assert_eq!(topic.check().await.rows, 0);

    topic.settings.current.as_mut().unwrap().rules =
        CurrentRules::parse("number", "notes=notes-2-", false).unwrap();
    let status = topic.settle().await.unwrap();
    assert_eq!((status.rows, status.skipped_rows), (1, 1));
    assert_eq!(rows(&topic.lake.current_rows).await[0].1.number, 1);

    topic.settings.current.as_mut().unwrap().rules = CurrentRules::parse("id", "", false).unwrap();
    let report = TableMaintenance::default()
        .run(&topic.lake, &topic.settings)
        .await
        .unwrap();
    assert_eq!(
        report.damage,
        Some(LakeError::UnknownColumn("id".to_owned()))
    );
    assert_eq!(
        rows(&topic.lake.current_rows).await.len(),
        1,
        "a mistake in the settings removes nothing"
    );
}

#[tokio::test(start_paused = true)]
async fn a_rebuild_replaces_a_damaged_table_if_the_loss_is_accepted() {
    let mut topic = Topic::new(0).await;
    let events = vec![topic.put(0), topic.put(2)];
    topic.append(0, events).await;
    topic.check().await;
    let files = topic.world.keys(".parquet").await;
    topic
        .world
        .delete(
            files
                .iter()
                .find(|key| key.as_str().contains("/current/"))
                .unwrap(),
        )
        .await
        .unwrap();
    assert!(matches!(
        topic.lake.find_damage_of_current().await,
        Ok(Some(LakeError::Damaged { .. }))
    ));
    assert!(matches!(
        topic.rebuild(RebuildOptions::default()).await,
        Err(LakeError::LossNotAccepted(_))
    ));
    topic
        .rebuild(RebuildOptions {
            accepts_loss: true,
            ..RebuildOptions::default()
        })
        .await
        .unwrap();
    assert_eq!(topic.check().await.rows, 2);
}
