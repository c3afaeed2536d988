//! A topic with Debezium's events, and a model of its current table.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use klamm_lake::{
    CurrentSettings, CurrentStatus, Host, Lake, MaintenanceSettings, Progress, Rebuild,
    RebuildOptions, Side, Table, TableMaintenance, data_prefix,
};
use klamm_model::record_batch::BatchBuilder;
use klamm_model::{Offset, PartitionIndex, Timestamp};
use klamm_table::{
    CurrentRules, Edition, KeyFormat, PartitionScheme, Prefix, RowRules, SchemaChanged,
    TableBuilder, TableConfig, TableFile, TablePlan, TableSchema, ValueFormat,
};
use klamm_tiering::ObjectName;
use parquet::file::reader::SerializedFileReader;
use parquet::record::Field;
use parquet::record::reader::RowIter;
use serde_json::json;
use tokio::sync::Semaphore;

use crate::erasure::{Offsets, erase};
use crate::world::{HOUR, START, TOPIC_ID, World, topic};

pub(crate) const DAY: Duration = Duration::from_secs(24 * 3600);
pub(crate) const DAY_MS: i64 = DAY.as_millis() as i64;
const UNCHANGED: &str = "__debezium_unavailable_value";

#[derive(Clone, Debug)]
pub(crate) struct Event {
    pub(crate) key: u64,
    pub(crate) action: Action,
    pub(crate) at: Timestamp,
}

#[derive(Clone, Debug)]
pub(crate) enum Action {
    /// The large values are `None` if the event leaves them out.
    Put(Row),
    Delete,
    Tombstone,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Row {
    pub(crate) number: i64,
    pub(crate) notes: Option<String>,
    /// A list with this text twice.
    pub(crate) tags: Option<String>,
}

pub(crate) struct Topic {
    pub(crate) world: Arc<World>,
    pub(crate) lake: Arc<Lake>,
    /// The events of each partition; `None` for an erased one.
    pub(crate) logs: [Vec<Option<Event>>; 2],
    positions: [Progress; 2],
    schema: TableSchema,
    pub(crate) settings: MaintenanceSettings,
    next_number: i64,
}

impl Topic {
    pub(crate) async fn new(seed: u64) -> Self {
        let world = World::new(seed);
        let lake = world.broker();
        for partition in [0, 1] {
            world.fill(&lake, partition, 0).await;
        }
        let settings = MaintenanceSettings {
            file_bytes: Some(100_000),
            retention: None,
            current: Some(CurrentSettings {
                rules: rules(),
                file_bytes: 30_000,
                key_bytes: 1 << 20,
            }),
            delete_delay: HOUR,
            earlier_roots: Vec::new(),
            merge_permits: Arc::new(Semaphore::new(2)),
        };
        let schema = TableSchema::default().with_rules(RowRules::Lenient(Edition::Level22));
        Self {
            world,
            lake,
            logs: [Vec::new(), Vec::new()],
            positions: [START; 2],
            schema,
            settings,
            next_number: 0,
        }
    }

    /// An event with all values, each of which no other event has.
    pub(crate) fn put(&mut self, key: u64) -> Event {
        self.next_number += 1;
        let number = self.next_number;
        let row = Row {
            number,
            notes: Some(format!("notes-{number}-")),
            tags: Some(format!("tag-{number}-")),
        };
        self.event(key, Action::Put(row))
    }

    /// An event that leaves both large values out.
    pub(crate) fn update(&mut self, key: u64) -> Event {
        self.next_number += 1;
        self.event(
            key,
            Action::Put(Row {
                number: self.next_number,
                notes: None,
                tags: None,
            }),
        )
    }

    pub(crate) fn event(&self, key: u64, action: Action) -> Event {
        Event {
            key,
            action,
            at: self.world.now(),
        }
    }

    /// A random event for one of a few keys, which all belong to this partition.
    pub(crate) fn any_event(&mut self, partition: usize) -> Event {
        let key = self.world.below(10) * 2 + partition as u64;
        let mut event = self.put(key);
        match (self.world.below(8), &mut event.action) {
            (0, action) => *action = Action::Delete,
            (1, action) => *action = Action::Tombstone,
            (2, Action::Put(row)) => row.notes = None,
            (3, Action::Put(row)) => row.tags = None,
            (4, _) => event = self.update(key),
            _ => {}
        }
        event
    }

    /// Adds events to the history, as one plan.
    pub(crate) async fn append(&mut self, partition: usize, events: Vec<Event>) {
        let from = self.positions[partition];
        let plan = ObjectName::new(
            from.end,
            from.end.plus(events.len() as i64),
            from.epoch,
            from.plan + 1,
        )
        .unwrap();
        self.logs[partition].extend(events.into_iter().map(Some));
        let built = self.build(partition, plan);
        let files = self.world.put(&built).await;
        assert_eq!(
            self.lake
                .list_plan(PartitionIndex(partition as i32), from, plan, files)
                .await,
            Ok(true)
        );
        self.positions[partition] = Progress::after(plan);
    }

    /// Gives up the end of a partition, as after an unclean election.
    pub(crate) async fn cut(&mut self, partition: usize, end: usize) {
        let from = self.positions[partition];
        let to = Progress {
            end: Offset::new(end as i64),
            ..from
        };
        assert_eq!(
            self.lake
                .reset(PartitionIndex(partition as i32), Some(from), to)
                .await,
            Ok(true)
        );
        self.positions[partition] = to;
        self.logs[partition].truncate(end);
    }

    /// Erases a record of partition 0.
    pub(crate) async fn erase(&mut self, offset: usize) {
        self.logs[0][offset] = None;
        erase(&self.world, &self.lake, Offsets(vec![offset as i64])).await;
    }

    /// Converts all events again.
    pub(crate) async fn rebuild(
        &mut self,
        options: RebuildOptions,
    ) -> Result<(), klamm_lake::LakeError> {
        let positions = (0..).map(PartitionIndex).zip(self.positions).collect();
        let mut rebuild = Rebuild::begin(
            self.lake.clone(),
            RebuildOptions {
                has_current: true,
                ..options
            },
            positions,
        )
        .await?;
        for partition in [0, 1] {
            let index = PartitionIndex(partition as i32);
            if let Some(order) = rebuild.order(index, Offset::ZERO) {
                let Progress { end, epoch, .. } = self.positions[partition];
                let files = self.build(
                    partition,
                    ObjectName::new(Offset::ZERO, end, epoch, 0).unwrap(),
                );
                rebuild.add(index, order.write(&self.lake, files, end).await?);
            }
        }
        rebuild.finish(&[]).await.map(drop)
    }

    fn build(&mut self, partition: usize, range: ObjectName) -> Vec<TableFile> {
        let prefix = |side| Prefix::of_rows(&data_prefix(&topic(), TOPIC_ID, side)).ok();
        let config = TableConfig {
            value: ValueFormat::ConnectJson,
            key: KeyFormat::Text,
            has_debezium_events: true,
            prefix: prefix(Side::Rows),
            errors_prefix: prefix(Side::Errors),
            partitioning: Some(PartitionScheme::default()),
            ..TableConfig::default()
        };
        loop {
            let plan = TablePlan {
                schema: self.schema.clone(),
                ..self.world.plan(PartitionIndex(partition as i32), range)
            };
            let mut builder = TableBuilder::new(plan, config.clone());
            for offset in range.base().get()..range.end().get() {
                if let Some(event) = &self.logs[partition][offset as usize] {
                    let mut batch = BatchBuilder::new();
                    let value = encode(&event.action);
                    batch.append(
                        event.at,
                        Some(event.key.to_string().as_bytes()),
                        value.as_ref().map(String::as_bytes),
                        &[],
                    );
                    let mut batch = batch.build();
                    batch.stamp(Offset::new(offset), range.epoch());
                    builder.add(&batch).unwrap();
                }
            }
            match builder.finish() {
                Ok(files) => return files.rows,
                Err(SchemaChanged(schema)) => self.schema = schema,
            }
        }
    }

    /// Lets two new brokers run one round of maintenance at the same time, while responses get lost.
    pub(crate) async fn race(&self) {
        let run = async || {
            drop(
                TableMaintenance::default()
                    .run(&self.world.broker(), &self.settings)
                    .await,
            )
        };
        self.world.lost_percent.store(30, Ordering::Relaxed);
        tokio::join!(run(), run());
        self.world.lost_percent.store(0, Ordering::Relaxed);
    }

    /// Runs the maintenance until it has nothing to do.
    pub(crate) async fn settle(&self) -> Option<CurrentStatus> {
        let mut maintenance = TableMaintenance::default();
        for _ in 0..500 {
            let report = maintenance.run(&self.lake, &self.settings).await.unwrap();
            assert_eq!(report.damage, None);
            if !report.has_more && report.current.iter().all(|status| status.is_caught_up) {
                return report.current;
            }
        }
        panic!("the maintenance does not end");
    }

    /// Checks that the current table ends up as the model does.
    pub(crate) async fn check(&self) -> CurrentStatus {
        let status = self.settle().await.unwrap();
        let expected = self.expected();
        assert_eq!(
            rows(&self.lake.current_rows).await,
            Vec::from_iter(expected.clone())
        );
        let unfilled = expected
            .values()
            .filter(|row| row.notes.is_none() || row.tags.is_none());
        assert_eq!(
            (status.rows, status.unfilled_rows),
            (expected.len() as u64, unfilled.count() as u64)
        );
        status
    }

    fn expected(&self) -> BTreeMap<u64, Row> {
        let mut events = Vec::from_iter(self.logs.iter().flatten().flatten());
        // Only a test with the same key in both partitions has to sort them.
        if self.logs[1]
            .iter()
            .flatten()
            .any(|event| event.key % 2 == 0)
        {
            events.sort_by_key(|event| event.at);
        }
        let mut table: BTreeMap<u64, Row> = BTreeMap::new();
        for event in events {
            let previous = table.remove(&event.key);
            if let Action::Put(mut row) = event.action.clone() {
                if let Some(previous) = previous {
                    row.notes = row.notes.or(previous.notes);
                    row.tags = row.tags.or(previous.tags);
                }
                table.insert(event.key, row);
            }
        }
        table
    }
}

pub(crate) fn rules() -> CurrentRules {
    CurrentRules::parse("", "", false).unwrap()
}

fn encode(action: &Action) -> Option<String> {
    let text = |name: &str| json!({"field": name, "type": "string"});
    let fields = json!([{"field": "number", "type": "int64"}, text("notes"), {"field": "tags", "type": "array", "items": text("")}]);
    let row = |name: &str| json!({"field": name, "type": "struct", "fields": fields});
    let schema = json!({"type": "struct", "fields": [row("before"), row("after"), text("source"), text("op")]});
    let payload = match action {
        Action::Tombstone => return None,
        Action::Delete => json!({"op": "d"}),
        Action::Put(Row {
            number,
            notes,
            tags,
        }) => {
            let tags = tags
                .as_deref()
                .map_or(vec![UNCHANGED], |tag| vec![tag, tag]);
            json!({"op": "u", "after": {"number": number, "notes": notes.as_deref().unwrap_or(UNCHANGED), "tags": tags}})
        }
    };
    Some(json!({"schema": schema, "payload": payload}).to_string())
}

pub(crate) fn parquet_rows(content: bytes::Bytes) -> RowIter<'static> {
    RowIter::from_file_into(Box::new(SerializedFileReader::new(content).unwrap()))
}

/// The keys and rows of a table, sorted by key. A delete has the number 0.
pub(crate) async fn rows(table: &Table) -> Vec<(u64, Row)> {
    let version = table.current().await.unwrap();
    let mut rows = Vec::new();
    for file in table.select(&version, |_| true).await.unwrap() {
        let content = table.rows_of(&version, &file).await.unwrap();
        for row in content.into_iter().flat_map(parquet_rows) {
            let columns = BTreeMap::from_iter(row.unwrap().into_columns());
            let text = |field: Option<&Field>| match field? {
                Field::Str(text) => Some(text.clone()),
                _ => None,
            };
            let tags = match columns.get("tags") {
                Some(Field::ListInternal(list)) => {
                    assert_eq!(list.elements(), vec![list.elements()[0].clone(); 2]);
                    text(list.elements().first())
                }
                _ => None,
            };
            let number = if let Some(Field::Long(number)) = columns.get("number") {
                *number
            } else {
                0
            };
            let key = text(columns.get("kafka_key")).unwrap().parse().unwrap();
            rows.push((
                key,
                Row {
                    number,
                    notes: text(columns.get("notes")),
                    tags,
                },
            ));
        }
    }
    rows.sort_by_key(|(key, row)| (*key, row.number));
    rows
}
