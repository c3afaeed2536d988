//! An Iceberg table after a day in which six partitions flush every second. The clock is simulated, and the
//! files, commits, merges and deletions are real.

use std::error::Error;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use futures_util::future::try_join_all;
use klamm_lake::{
    Catalog, Host, Lake, LakeConfig, MaintenanceSettings, NewFile, Progress, Side,
    TableMaintenance, data_prefix,
};
use klamm_model::record_batch::BatchBuilder;
use klamm_model::{LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicId, TopicName};
use klamm_table::{PartitionScheme, Prefix, TableBuilder, TableConfig, TablePlan, TableSchema};
use klamm_tiering::{DirStore, ObjectName, ObjectStore, list_keys};
use tokio::sync::Semaphore;

use crate::MeasurementResult;

const PARTITIONS: i32 = 6;
/// Records of each partition in a second.
const RECORDS: i64 = 10;
const DAY_SECONDS: i64 = 24 * 60 * 60;
/// How often a broker maintains a table.
const KEEPER_SECONDS: i64 = 5;
const TOPIC_ID: TopicId = TopicId::from_bytes([7; 16]);
/// In memory, because a million files would measure the disk's fsync.
const FOLDER: &str = "/dev/shm/klamm-bench-day";

type Failure = Box<dyn Error>;

#[derive(Default)]
struct Clock {
    seconds: AtomicI64,
    names: AtomicU64,
}

struct Day {
    topic: TopicName,
    store: Arc<DirStore>,
    clock: Arc<Clock>,
    lake: Lake,
}

pub(crate) fn measure() -> MeasurementResult {
    let _ = std::fs::remove_dir_all(FOLDER);
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .build();
    let result = runtime
        .map_err(Failure::from)
        .and_then(|runtime| runtime.block_on(async { Day::begin()?.pass().await }));
    let _ = std::fs::remove_dir_all(FOLDER);
    result.map_err(|error| error.to_string())
}

impl Day {
    fn begin() -> Result<Self, Failure> {
        let topic = TopicName::new("t")?;
        let clock = Arc::new(Clock::default());
        let store = Arc::new(DirStore::open(Path::new(FOLDER))?);
        let lake = Lake::new(LakeConfig {
            store: store.clone(),
            archive: "s3://a-bucket-with-a-usual-name/klamm".to_owned(),
            topic: topic.clone(),
            topic_id: TOPIC_ID,
            catalog: Catalog::Store,
            has_partition_fields: false,
            committer: None,
            host: clock.clone(),
        });
        Ok(Self {
            topic,
            store,
            clock,
            lake,
        })
    }

    async fn pass(&self) -> Result<(), Failure> {
        let settings = MaintenanceSettings {
            file_bytes: Some(128 << 20),
            retention: None,
            current: None,
            // With the default of an hour, replaced files would take gigabytes of memory.
            delete_delay: Duration::from_secs(300),
            earlier_roots: Vec::new(),
            merge_permits: Arc::new(Semaphore::new(1)),
        };
        for partition in (0..PARTITIONS).map(PartitionIndex) {
            self.lake.reset(partition, None, position(0)).await?;
        }
        let mut maintenance = TableMaintenance::default();
        let mut most = 0;
        let mut merged_bytes = 0;
        for second in 0..DAY_SECONDS {
            self.clock.seconds.store(second, Ordering::Relaxed);
            let written = try_join_all(
                (0..PARTITIONS).map(|index| self.write(PartitionIndex(index), second)),
            )
            .await?;
            let list = |(partition, plan, files)| {
                self.lake
                    .list_plan(partition, position(second), plan, files)
            };
            try_join_all(written.into_iter().map(list)).await?;
            let mut has_work = second % KEEPER_SECONDS == 0;
            while has_work {
                let report = maintenance.run(&self.lake, &settings).await?;
                most = most.max(report.live_files);
                merged_bytes += report.merged_bytes;
                has_work = report.merged_files > 0;
            }
            if [10_000, DAY_SECONDS].contains(&(second + 1)) {
                self.report(second + 1, most, merged_bytes).await?;
            }
        }
        Ok(())
    }

    async fn write(
        &self,
        partition: PartitionIndex,
        second: i64,
    ) -> Result<(PartitionIndex, ObjectName, Vec<NewFile>), Failure> {
        let from = position(second);
        let to = position(second + 1);
        let at = self.clock.now();
        let range = ObjectName::new(from.end, to.end, to.epoch, to.plan).ok_or("an empty plan")?;
        let prefix = Prefix::of_rows(&data_prefix(&self.topic, TOPIC_ID, Side::Rows))?;
        let config = TableConfig {
            prefix: Some(prefix),
            partitioning: Some(PartitionScheme::default()),
            ..TableConfig::default()
        };
        let topic = self.topic.clone();
        let schema = TableSchema::default();
        let aborted = Vec::new();
        let plan = TablePlan {
            topic,
            topic_id: TOPIC_ID,
            partition,
            range,
            at,
            schema,
            aborted,
        };
        let mut builder = TableBuilder::new(plan, config);
        let mut batch = BatchBuilder::new();
        for offset in from.end.get()..to.end.get() {
            let value = format!(
                r#"{{"device": "meter-{}", "reading": {}}}"#,
                offset % 500,
                self.clock.random() % 100_000
            );
            batch.append(at, None, Some(value.as_bytes()), &[]);
        }
        let mut batch = batch.build();
        batch.stamp(from.end, from.epoch);
        builder.add(&batch)?;
        let mut files = Vec::new();
        for file in builder.finish()?.rows {
            self.store
                .put_if_absent(&file.key, Arc::new(file.content.clone()))
                .await?;
            files.push(NewFile::of(file.key, &file.content)?);
        }
        Ok((partition, range, files))
    }

    async fn report(&self, seconds: i64, most: u64, merged_bytes: u64) -> Result<(), Failure> {
        let version = self.lake.rows.current().await?;
        let objects = list_keys(&*self.store, "", |_| true).await?.len();
        println!(
            "  after {seconds} flushes of {PARTITIONS} files: {} live files, {most} at most; {} KB of metadata; \
             {objects} objects; {} MB were merged",
            version.file_count(),
            version.metadata_text().len() / 1000,
            merged_bytes / 1_000_000,
        );
        Ok(())
    }
}

/// The position of each partition after this many flushes.
fn position(flushes: i64) -> Progress {
    Progress {
        plan: flushes.unsigned_abs(),
        epoch: LeaderEpoch(0),
        end: Offset::ZERO.plus(flushes * RECORDS),
    }
}

impl Host for Clock {
    fn now(&self) -> Timestamp {
        // The first day of 2027.
        Timestamp((1_798_761_600 + self.seconds.load(Ordering::Relaxed)) * 1000)
    }

    fn random(&self) -> u128 {
        let number = u128::from(self.names.fetch_add(1, Ordering::Relaxed) + 1);
        number.wrapping_mul(0x9E37_79B9_7F4A_7C15_F39C_C060_5CED_C835)
    }
}
