//! The check that a current table ends with the last row of each key in its history.
//!
//! A verification has compared the history with the archive before, and the scanners have judged the archive.

use std::collections::BTreeMap;
use std::sync::Arc;

use klamm_lake::{Catalog, Host, Lake, LakeConfig, LakeError, Table};
use klamm_model::Timestamp;
use parquet::file::reader::SerializedFileReader;
use parquet::record::Field;
use parquet::record::reader::RowIter;
use tokio::time::{Instant, sleep};

use super::super::mounts;
use super::Swarm;
use super::ending::{PATIENCE, PAUSE};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Row {
    partition: i32,
    offset: i64,
    is_tombstone: bool,
}

/// The rows of each key, in the order of their partitions and offsets.
type RowsByKey = BTreeMap<Vec<u8>, Vec<Row>>;

/// The clock and the random numbers of a program that never writes to a table.
struct Reader;

impl Host for Reader {
    fn now(&self) -> Timestamp {
        Timestamp(0)
    }

    fn random(&self) -> u128 {
        0
    }
}

impl Swarm {
    /// Call when the topic's history is complete.
    pub(super) async fn check_current_table(&self, name: &str) {
        let mut replicas = self.world.replicas().map(|(_, replica)| replica);
        let found = replicas.find(|replica| {
            let config = replica.config();
            let has_table = config.remote.is_enabled && config.table.is_enabled;
            replica.id().topic.as_str() == name && has_table && config.table.has_current
        });
        let Some(replica) = found else {
            return;
        };
        let config = || LakeConfig {
            store: Arc::new(mounts::outside()),
            archive: mounts::url(0),
            topic: replica.id().topic.clone(),
            topic_id: replica.group().topic_id,
            catalog: Catalog::Store,
            has_partition_fields: false,
            host: Arc::new(Reader),
            committer: None,
        };
        let deadline = Instant::now() + PATIENCE;
        loop {
            let difference = match find_difference(&Lake::new(config())).await {
                Ok(None) => break,
                Ok(Some(difference)) => difference,
                // A merge may have replaced a file in the meantime.
                Err(error) => error.to_string(),
            };
            assert!(
                Instant::now() < deadline,
                "a current table differs from its history: {name}: {difference}"
            );
            sleep(PAUSE).await;
        }
        tracing::debug!("a current table has the last row of each key");
    }
}

async fn find_difference(lake: &Lake) -> Result<Option<String>, LakeError> {
    if !lake.has_current().await? {
        return Ok(Some("it does not exist".to_owned()));
    }
    let history = read(&lake.rows).await?;
    let mut current = read(&lake.current_rows).await?;
    for (key, changes) in history {
        let rows = current.remove(&key).unwrap_or_default();
        if !is_outcome(&rows, &changes) {
            return Ok(Some(format!("{key:?} has {rows:?} after {changes:?}")));
        }
    }
    let unknown = current.pop_first();
    Ok(unknown.map(|(key, rows)| format!("{key:?} has {rows:?} without a history")))
}

/// Whether the changes of one key can leave these rows. The writers spread a key over all partitions, and their clocks differ.
/// So the outcome is only certain if all changes are in one partition.
fn is_outcome(rows: &[Row], changes: &[Row]) -> bool {
    let last = changes.last().expect("a listed key has a row");
    let candidates = match changes[0].partition == last.partition {
        true => std::slice::from_ref(last),
        false => changes,
    };
    match rows {
        [] => candidates.iter().any(|change| change.is_tombstone),
        [row] => !row.is_tombstone && candidates.contains(row),
        _ => false,
    }
}

async fn read(table: &Table) -> Result<RowsByKey, LakeError> {
    let version = table.current().await?;
    let mut by_key = RowsByKey::new();
    for file in table.select(&version, |_| true).await? {
        let Some(content) = table.rows_of(&version, &file).await? else {
            continue;
        };
        let reader = SerializedFileReader::new(content).expect("a Parquet file");
        for row in RowIter::from_file_into(Box::new(reader)) {
            let columns = BTreeMap::from_iter(row.expect("a readable row").into_columns());
            // Rows from before the current table was enabled may lack a key.
            let Field::Bytes(key) = &columns["kafka_key"] else {
                continue;
            };
            let (&Field::Int(partition), &Field::Long(offset)) =
                (&columns["kafka_partition"], &columns["kafka_offset"])
            else {
                panic!("a row has no place in its topic: {columns:?}");
            };
            by_key.entry(key.data().to_vec()).or_default().push(Row {
                partition,
                offset,
                is_tombstone: columns["kafka_value_null"] == Field::Bool(true),
            });
        }
    }
    for rows in by_key.values_mut() {
        rows.sort();
    }
    Ok(by_key)
}
