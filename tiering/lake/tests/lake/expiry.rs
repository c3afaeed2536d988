//! Rows leave their table once their whole day is older than the retention. The current table keeps its rows.

use klamm_lake::{Host, RebuildOptions, TableMaintenance};

use crate::changes::{Action, DAY, DAY_MS, Event, Topic, rows};
use crate::world::{HOUR, World, check_all, commits, metadata};

async fn history(topic: &Topic) -> Vec<i64> {
    rows(&topic.lake.rows)
        .await
        .into_iter()
        .map(|(_, row)| row.number)
        .collect()
}

fn days_later(event: Event, days: i64) -> Event {
    Event {
        at: event.at.plus_millis(days * DAY_MS),
        ..event
    }
}

#[tokio::test(start_paused = true)]
async fn rows_and_errors_stay_until_their_whole_day_is_too_old() {
    let mut settings = Topic::new(0).await.settings;
    settings.current = None;
    settings.retention = Some(DAY);
    // It is 10:00.
    let world = World::new(0);
    let lake = world.broker();
    let mut maintenance = TableMaintenance::default();
    world.fill(&lake, 0, 2).await;
    world.pass(DAY);
    world.fill(&lake, 0, 2).await;
    for (hours, first_offset) in [(13, 0), (1, 10), (24, 20)] {
        world.pass(hours * HOUR);
        while maintenance.run(&lake, &settings).await.unwrap().has_more {}
        check_all(&lake, 0, first_offset..20).await;
    }
    let last = metadata(&lake.rows).await["snapshots"]
        .as_array_mut()
        .unwrap()
        .pop()
        .unwrap();
    assert_eq!(last["summary"]["operation"], "delete");
    let expired_through = lake
        .rows
        .current()
        .await
        .unwrap()
        .expired_through()
        .unwrap();
    assert_eq!(expired_through, world.now().plus_millis(-DAY_MS - 1));
}

#[tokio::test(start_paused = true)]
async fn a_file_with_many_days_keeps_its_later_rows() {
    let mut topic = Topic::new(0).await;
    topic.settings.current = None;
    topic.settings.retention = Some(50 * DAY);
    let events = Vec::from_iter((0..100).map(|age| days_later(topic.put(age as u64), -age)));
    topic.append(0, events).await;
    assert!(
        topic
            .world
            .keys(".parquet")
            .await
            .iter()
            .any(|key| key.as_str().contains("/mixed/"))
    );
    topic.settle().await;
    assert_eq!(history(&topic).await, Vec::from_iter(1..=51));
    let before = commits(&topic.lake.rows).await;
    topic.settle().await;
    assert_eq!(commits(&topic.lake.rows).await, before);
}

#[tokio::test(start_paused = true)]
async fn rows_reach_the_current_table_before_they_expire_and_stay_there() {
    let mut topic = Topic::new(0).await;
    topic.settings.retention = Some(DAY);
    topic.settings.current.as_mut().unwrap().key_bytes = 0;
    let late = Vec::from_iter((0..10).map(|key| days_later(topic.put(key * 2), -5)));
    topic.append(0, late).await;
    assert!(!topic.check().await.has_missed_rows);
    assert!(history(&topic).await.is_empty());

    // The erasure starts a repair.
    let later = vec![topic.update(0), topic.put(100)];
    topic.append(0, later).await;
    topic.check().await;
    topic.erase(11).await;
    assert_eq!(topic.check().await.rows, 10);
}

#[tokio::test(start_paused = true)]
async fn a_delete_outlasts_the_row_that_it_deletes() {
    let mut topic = Topic::new(0).await;
    topic.settings.retention = Some(DAY);
    let delete = days_later(topic.event(0, Action::Tombstone), -5);
    let events = vec![
        topic.put(0),
        days_later(topic.put(2), -5),
        delete,
        topic.put(4),
    ];
    topic.append(0, events).await;
    topic.check().await;
    assert_eq!(history(&topic).await, [0, 1, 3]);
    topic.erase(3).await;
    assert_eq!(topic.check().await.rows, 1);

    topic.world.pass(2 * DAY);
    topic.check().await;
    assert!(history(&topic).await.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_current_table_says_that_it_has_missed_rows_until_a_rebuild() {
    let mut topic = Topic::new(0).await;
    topic.settings.retention = Some(DAY);
    let current = topic.settings.current.take();
    let events = vec![days_later(topic.put(0), -5), topic.put(2)];
    topic.append(0, events).await;
    topic.settle().await;
    topic.settings.current = current;
    let status = topic.settle().await.unwrap();
    assert_eq!((status.rows, status.has_missed_rows), (1, true));

    topic.rebuild(RebuildOptions::default()).await.unwrap();
    assert!(!topic.check().await.has_missed_rows);
    assert_eq!(history(&topic).await, [2]);
}
