//! A store, a clock, and brokers that share them.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use klamm_lake::{
    Catalog, CommitterAnswer, CommitterLink, Deletes, Host, Lake, LakeConfig, LakeError,
    MaintenanceReport, MaintenanceSettings, NewFile, Progress, Side, Table, TableMaintenance,
    data_prefix,
};
use klamm_model::record_batch::BatchBuilder;
use klamm_model::{LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicId, TopicName};
use klamm_table::{
    PartitionScheme, Prefix, TableBuilder, TableConfig, TableFile, TablePlan, TableSchema,
};
use klamm_tiering::{
    Completion, ListedObject, ObjectBody, ObjectHead, ObjectKey, ObjectName, ObjectStore,
    ObjectTag, StoreError, list_keys,
};
use parking_lot::Mutex;
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};
use serde_json::Value;
use tokio::sync::Semaphore;

use crate::memory_store::MemoryStore;

const ARCHIVE: &str = "s3://bucket";
pub(crate) const TOPIC_ID: TopicId = TopicId::from_bytes([7; 16]);
pub(crate) const HOUR: Duration = Duration::from_secs(3600);
pub(crate) const START: Progress = Progress {
    plan: 0,
    epoch: LeaderEpoch(0),
    end: Offset::ZERO,
};

/// The store and the clock of all brokers.
#[derive(Debug)]
pub(crate) struct World {
    store: MemoryStore,
    random: Mutex<ChaCha8Rng>,
    millis: AtomicI64,
    /// Of 100 swaps of a table's metadata, this many take effect but get no response.
    pub(crate) lost_percent: AtomicU64,
    /// The additional time of each request.
    pub(crate) latency_ms: AtomicU64,
    /// The objects that were read.
    pub(crate) read: Mutex<BTreeSet<ObjectKey>>,
}

impl World {
    pub(crate) fn new(seed: u64) -> Arc<Self> {
        Arc::new(Self {
            store: MemoryStore::default(),
            random: Mutex::new(ChaCha8Rng::seed_from_u64(seed)),
            // 2026-12-29T10:00:00Z
            millis: AtomicI64::new(1_798_538_400_000),
            lost_percent: AtomicU64::new(0),
            latency_ms: AtomicU64::new(0),
            read: Mutex::default(),
        })
    }

    /// The tables as a broker sees them that has just started.
    pub(crate) fn broker(self: &Arc<Self>) -> Arc<Lake> {
        self.broker_with(None)
    }

    /// The same, for a broker that knows the committer.
    pub(crate) fn broker_with(self: &Arc<Self>, committer: Option<&Arc<Lake>>) -> Arc<Lake> {
        self.lake(ARCHIVE, Catalog::Store, committer)
    }

    /// The same, for tables in another catalogue than the archive.
    pub(crate) fn broker_in(self: &Arc<Self>, catalog: Catalog) -> Arc<Lake> {
        self.lake(ARCHIVE, catalog, None)
    }

    /// The same, for a broker that knows the store under another name, as if it were a copy.
    pub(crate) fn broker_at(self: &Arc<Self>, archive: &str) -> Arc<Lake> {
        self.lake(archive, Catalog::Store, None)
    }

    fn lake(
        self: &Arc<Self>,
        archive: &str,
        catalog: Catalog,
        committer: Option<&Arc<Lake>>,
    ) -> Arc<Lake> {
        Lake::new(LakeConfig {
            store: self.clone(),
            archive: archive.to_owned(),
            topic: topic(),
            topic_id: TOPIC_ID,
            catalog,
            has_partition_fields: false,
            host: self.clone(),
            committer: committer.map(|lake| Arc::new(Link(lake.clone())) as _),
        })
        .into()
    }

    pub(crate) fn pass(&self, time: Duration) {
        self.millis
            .fetch_add(time.as_millis() as i64, Ordering::Relaxed);
    }

    pub(crate) fn below(&self, limit: u64) -> u64 {
        self.random.lock().next_u64() % limit
    }

    pub(crate) fn plan(&self, partition: PartitionIndex, range: ObjectName) -> TablePlan {
        TablePlan {
            topic: topic(),
            topic_id: TOPIC_ID,
            partition,
            range,
            at: self.now(),
            schema: TableSchema::default(),
            aborted: Vec::new(),
        }
    }

    /// The files of a plan. Each record has the key `k<offset>`, and every tenth is an error.
    pub(crate) fn build(
        &self,
        partition: PartitionIndex,
        range: ObjectName,
        in_lake: bool,
    ) -> Vec<TableFile> {
        let prefix = |side| {
            Prefix::of_rows(&data_prefix(&topic(), TOPIC_ID, side))
                .ok()
                .filter(|_| in_lake)
        };
        let config = TableConfig {
            prefix: prefix(Side::Rows),
            errors_prefix: prefix(Side::Errors),
            partitioning: in_lake.then(PartitionScheme::default),
            ..TableConfig::default()
        };
        let at = self.now();
        let mut builder = TableBuilder::new(self.plan(partition, range), config);
        let mut batch = BatchBuilder::new();
        for offset in range.base().get()..range.end().get() {
            let value = if offset % 10 == 9 { "{" } else { "{}" };
            batch.append(
                at,
                Some(format!("k{offset}").as_bytes()),
                Some(value.as_bytes()),
                &[],
            );
        }
        let mut batch = batch.build();
        batch.stamp(range.base(), range.epoch());
        builder.add(&batch).unwrap();
        let files = builder.finish().unwrap();
        [files.rows, files.errors].concat()
    }

    pub(crate) async fn put(&self, files: &[TableFile]) -> Vec<NewFile> {
        for file in files {
            self.put_if_absent(&file.key, Arc::new(file.content.clone()))
                .await
                .unwrap();
        }
        files
            .iter()
            .map(|file| NewFile::of(file.key.clone(), &file.content).unwrap())
            .collect()
    }

    /// Writes the files of the next plan after `from`.
    pub(crate) async fn write(
        &self,
        partition: i32,
        from: Progress,
        records: i64,
    ) -> (ObjectName, Vec<NewFile>) {
        let plan =
            ObjectName::new(from.end, from.end.plus(records), from.epoch, from.plan + 1).unwrap();
        (
            plan,
            self.put(&self.build(PartitionIndex(partition), plan, true))
                .await,
        )
    }

    /// Writes and lists some plans of five records each.
    pub(crate) async fn fill(&self, lake: &Lake, partition: i32, plans: usize) -> Progress {
        let index = PartitionIndex(partition);
        let mut at = lake
            .rows
            .current()
            .await
            .unwrap()
            .progress(index)
            .unwrap_or(START);
        assert_eq!(lake.reset(index, None, at).await, Ok(true));
        for _ in 0..plans {
            let (plan, files) = self.write(partition, at, 5).await;
            assert_eq!(lake.list_plan(index, at, plan, files).await, Ok(true));
            at = Progress::after(plan);
        }
        at
    }

    pub(crate) async fn keys(&self, ending: &str) -> BTreeSet<ObjectKey> {
        let all = list_keys(&self.store, "", |_| true).await.unwrap();
        all.into_iter()
            .filter(|key| key.as_str().ends_with(ending))
            .collect()
    }

    /// Lets other tasks run before and after a request.
    fn slowly<'a, T: Send + 'a>(&'a self, request: Completion<'a, T>) -> Completion<'a, T> {
        Box::pin(async move {
            let latency = self.latency_ms.load(Ordering::Relaxed);
            tokio::time::sleep(Duration::from_millis(latency + self.below(3))).await;
            let result = request.await;
            tokio::time::sleep(Duration::from_millis(self.below(3))).await;
            result
        })
    }
}

pub(crate) fn topic() -> TopicName {
    TopicName::new("orders").unwrap()
}

/// One round of maintenance that merges into files of this size, and deletes after an hour.
pub(crate) async fn run_maintenance(
    maintenance: &mut TableMaintenance,
    lake: &Lake,
    file_bytes: u64,
) -> Result<MaintenanceReport, LakeError> {
    let settings = MaintenanceSettings {
        file_bytes: Some(file_bytes),
        retention: None,
        current: None,
        delete_delay: HOUR,
        earlier_roots: vec!["tables/".to_owned(), "errors/".to_owned()],
        merge_permits: Arc::new(Semaphore::new(1)),
    };
    maintenance.run(lake, &settings).await
}

pub(crate) async fn metadata(table: &Table) -> Value {
    serde_json::from_str(&table.current().await.unwrap().metadata_text()).unwrap()
}

/// Number of commits so far.
pub(crate) async fn commits(table: &Table) -> i64 {
    metadata(table).await["last-sequence-number"]
        .as_i64()
        .unwrap()
}

/// The offsets of a partition's rows, in order. Reads all files.
pub(crate) async fn offsets(table: &Table, partition: i32) -> Vec<i64> {
    let version = table.current().await.unwrap();
    let mut offsets = Vec::new();
    for file in table.select(&version, |_| true).await.unwrap() {
        let records = table
            .records(&version, &Deletes::default(), &file)
            .await
            .unwrap();
        offsets.extend(
            records
                .iter()
                .filter(|record| record.partition.0 == partition)
                .map(|record| record.offset.get()),
        );
    }
    offsets.sort_unstable();
    offsets
}

/// Checks that each of these offsets is a row or an error once, and that there are no others.
pub(crate) async fn check_all(lake: &Lake, partition: i32, expected: impl Iterator<Item = i64>) {
    let (errors, rows): (Vec<_>, Vec<_>) = expected.partition(|offset| offset % 10 == 9);
    assert_eq!(offsets(&lake.rows, partition).await, rows);
    assert_eq!(offsets(&lake.errors, partition).await, errors);
}

struct Link(Arc<Lake>);

impl CommitterLink for Link {
    fn ask(&self, query: Bytes) -> CommitterAnswer<'_> {
        Box::pin(async move {
            Some(
                self.0
                    .answer(&query)
                    .await
                    .expect("both have the same version"),
            )
        })
    }
}

impl Host for World {
    fn now(&self) -> Timestamp {
        Timestamp(self.millis.load(Ordering::Relaxed))
    }

    fn random(&self) -> u128 {
        u128::from(self.below(u64::MAX)) << 64 | u128::from(self.below(u64::MAX))
    }
}

impl ObjectStore for World {
    fn put_if_absent<'a>(
        &'a self,
        key: &'a ObjectKey,
        body: Arc<dyn ObjectBody>,
    ) -> Completion<'a, ObjectTag> {
        self.slowly(self.store.put_if_absent(key, body))
    }

    fn put_if_match<'a>(
        &'a self,
        key: &'a ObjectKey,
        tag: &'a ObjectTag,
        body: Bytes,
    ) -> Completion<'a, ObjectTag> {
        Box::pin(async move {
            let tag = self.slowly(self.store.put_if_match(key, tag, body)).await?;
            match (
                self.below(100) < self.lost_percent.load(Ordering::Relaxed),
                self.below(2),
            ) {
                (false, _) => Ok(tag),
                // The SDK has tried again.
                (true, 0) => Err(StoreError::ConditionFailed(key.clone())),
                (true, _) => Err(StoreError::Unavailable {
                    reason: "no response".to_owned(),
                }),
            }
        })
    }

    fn get_range<'a>(&'a self, key: &'a ObjectKey, range: Range<u64>) -> Completion<'a, Bytes> {
        self.read.lock().insert(key.clone());
        self.slowly(self.store.get_range(key, range))
    }

    fn head<'a>(&'a self, key: &'a ObjectKey) -> Completion<'a, ObjectHead> {
        self.slowly(self.store.head(key))
    }

    fn list<'a>(
        &'a self,
        prefix: &'a str,
        after: Option<&'a ObjectKey>,
        count_max: usize,
    ) -> Completion<'a, Vec<ListedObject>> {
        self.slowly(self.store.list(prefix, after, count_max))
    }

    fn delete<'a>(&'a self, key: &'a ObjectKey) -> Completion<'a, ()> {
        self.slowly(self.store.delete(key))
    }

    fn abort_stale<'a>(&'a self, prefix: &'a str, older_than: Duration) -> Completion<'a, usize> {
        self.store.abort_stale(prefix, older_than)
    }
}
