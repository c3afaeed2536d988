//! The archive: leaders copy records into object storage, retention deletes them there, and
//! consumers read them.
//!
//! All partitions share one object store ([`Archiver`]), which is opened when the first of them
//! needs it. The content of a partition's archive is agreed on in the partition's group
//! ([`agreement`]). [`next`] decides the leader's next step, and [`worker`] takes it: [`copying`]
//! writes an object, [`table`] writes the same records as Parquet, [`removing`] deletes expired
//! objects. [`compaction`] and [`erasure`] replace objects with smaller ones. [`reading`] and [`lookup`] serve
//! consumers, and [`pressure`] handles disks that are nearly full. [`location`] and [`reconciling`] check that
//! archive and disks belong together.
//!
//! The store's futures run on low-priority threads of their own. The data plane only waits for
//! their results, and never for long.
#![forbid(unsafe_code)]

mod agreement;
mod bill;
mod compaction;
pub mod completeness;
mod copying;
mod counting_store;
pub mod deleting;
pub mod erasure;
pub mod http_client;
pub mod job;
pub(crate) mod local_state;
pub mod location;
pub mod lookup;
pub mod next;
pub mod opening;
pub mod pressure;
pub mod reading;
pub mod reconciling;
mod removing;
mod revising;
pub mod status;
mod step_error;
pub mod table;
pub(crate) mod task_status;
pub mod verification;
pub mod worker;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use klamm_admin_api::job::PartitionResult;
use klamm_data_plane::background::Background;
use klamm_data_plane::partition::Partition;
use klamm_data_plane::shard::Shard;
use klamm_data_plane::tasks;
use klamm_data_plane::throttle::Throttle;
use klamm_model::{Instant, Offset, PartitionIndex};
use klamm_settings::{ArchiveConfig, ArchivePlace, MemoryBudget};
use klamm_storage::{ExportError, ExportReader, GroupId};
use klamm_tiering::{ArchiveReader, ObjectStore};
use tokio::runtime::Handle;
use tokio::sync::{Notify, Semaphore};

use crate::http_client::{CatalogConnector, WebClient};

use bill::HourlySamples;
use job::Job;
use local_state::ArchivedPartition;
pub use opening::{BucketOpener, OpeningBucket};
use pressure::Pressures;
use table::Registry;
use table::iceberg::Lakes;

/// The folders in the first log directory that hold only copies of what the archive has.
pub const TEMPORARY_DIRECTORIES: [&str; 2] = [opening::CACHE_DIRECTORY, verification::DIRECTORY];

/// The archive of this broker: its store, threads, caches and rate limits.
pub struct Archiver {
    /// The shard whose partitions are archived.
    pub shard: Rc<Shard>,
    /// Location of the archive; `None` if `klamm.archive.url` is not set.
    pub place: Option<ArchivePlace>,
    /// Opens the archive if it is in a bucket.
    pub open_bucket: BucketOpener,
    /// Runs the store's futures.
    pub runtime: Handle,
    opened: RefCell<Option<Rc<OpenArchive>>>,
    is_opening: Cell<bool>,
    /// Notified when the next attempt to open the archive should not wait.
    reopening: Notify,
    /// The last order to let the archive follow the disks.
    keep_disks_order: Cell<Option<reconciling::KeepDisksOrder>>,
    /// Whether this broker is the controller, and has found a later list of topics than its own.
    pub is_list_newer: Cell<bool>,
    /// Why the last attempt to open the archive failed.
    pub trouble: RefCell<Option<String>>,
    /// Local state of the archived partitions that have a replica here.
    partitions: RefCell<BTreeMap<GroupId, Rc<ArchivedPartition>>>,
    /// Limits the objects that are written at once. Each needs a thread to read and check it, and memory for its parts.
    upload_permits: Semaphore,
    /// Limits the table plans that are written at once. Each needs memory for its records and their files.
    table_permits: Semaphore,
    /// Shared state of the Iceberg tables and catalogues of all topics.
    lakes: Lakes,
    /// The schema registry.
    pub registry: Arc<Registry>,
    throttle: Arc<Throttle>,
    read_throttle: Throttle,
    request_samples: HourlySamples,
    pressures: Pressures,
    /// When we last checked that the archive still belongs to this cluster.
    checked_at: Cell<Option<Instant>>,
    /// Runs that verify the archive of a topic.
    pub verification: Job,
    /// Runs that retry the errors of a topic's table.
    pub redriving: Job,
    /// Runs that find or erase records.
    pub erasure: Job,
    /// Runs that rebuild an Iceberg table.
    pub rebuild: Job,
    /// One compaction at a time, because each needs memory for the keys of its partition.
    compaction_permits: Semaphore,
}

/// An archive that belongs to this cluster and passed the checks.
pub struct OpenArchive {
    /// The object store. It counts its requests, because requests cost money.
    pub store: Arc<dyn ObjectStore>,
    reader: Arc<ArchiveReader>,
    /// Limit for the reader's cache on disk while the disk has room.
    cache_bytes_max: u64,
    /// Name of the cluster that the manifests belong to.
    pub founder: String,
    runtime: Handle,
    /// The threads of the same runtime that may wait for a disk.
    threads: Background,
}

impl Archiver {
    /// Creates the archiver without opening the archive; see [`Self::open_when_needed`]. The table
    /// writer fetches schemas through `http_client`.
    pub fn new(
        shard: Rc<Shard>,
        open_bucket: BucketOpener,
        (http_client, connect_catalog): (WebClient, CatalogConnector),
        runtime: Handle,
    ) -> Self {
        let clock = shard.clock;
        let memory = shard.config().memory;
        let config = &shard.config().archive;
        let registry = Registry::new(config.registry.clone(), http_client, runtime.clone());
        Self {
            shard,
            place: config.place.clone(),
            partitions: RefCell::default(),
            open_bucket,
            runtime,
            opened: RefCell::default(),
            is_opening: Cell::new(false),
            reopening: Notify::new(),
            keep_disks_order: Cell::default(),
            is_list_newer: Cell::new(false),
            trouble: RefCell::default(),
            upload_permits: Semaphore::new(memory.archive_uploads()),
            table_permits: Semaphore::new(MemoryBudget::TABLE_WRITERS),
            lakes: Lakes::new(connect_catalog),
            registry: Arc::new(registry),
            throttle: Arc::new(Throttle::new(clock)),
            read_throttle: Throttle::new(clock),
            request_samples: HourlySamples::default(),
            pressures: Pressures::default(),
            checked_at: Cell::default(),
            verification: Job::default(),
            redriving: Job::default(),
            erasure: Job::default(),
            rebuild: Job::default(),
            compaction_permits: Semaphore::new(1),
        }
    }

    fn memory(&self) -> MemoryBudget {
        self.shard.config().memory
    }

    /// Returns a partition with its local archive state, which is kept until the partition is
    /// closed.
    pub fn partition(&self, partition: &Rc<Partition>) -> Rc<ArchivedPartition> {
        let mut partitions = self.partitions.borrow_mut();
        match partitions.get(&partition.group()) {
            Some(existing) if existing.is_of(partition) => existing.clone(),
            _ => {
                let new = Rc::new(ArchivedPartition::new(partition.clone()));
                if !partition.is_deleted() {
                    partitions.insert(partition.group(), new.clone());
                }
                new
            }
        }
    }

    /// Drops the local archive state of a partition that is out of service.
    pub fn forget(&self, partition: &Rc<Partition>) {
        let mut partitions = self.partitions.borrow_mut();
        if let Entry::Occupied(entry) = partitions.entry(partition.group())
            && entry.get().is_of(partition)
        {
            entry.remove();
        }
    }

    /// Returns the archive if it is open.
    pub fn opened(&self) -> Option<Rc<OpenArchive>> {
        self.opened.borrow().clone()
    }

    /// Opens the archive, and waits a few seconds for that. A broker without archived partitions may not have it open.
    async fn await_opened(self: &Rc<Self>) -> Option<Rc<OpenArchive>> {
        const TIMEOUT: Duration = Duration::from_secs(5);
        self.open_when_needed();
        let deadline = self.shard.clock.now() + TIMEOUT;
        while self.place.is_some() && self.opened().is_none() && self.shard.clock.now() < deadline {
            tokio::time::sleep(TIMEOUT / 100).await;
        }
        self.opened()
    }

    /// Runs a future on the store's threads. Dropping the returned future cancels it.
    pub async fn run<T: Send + 'static>(
        &self,
        future: impl Future<Output = T> + Send + 'static,
    ) -> T {
        tasks::run_on(&self.runtime, future).await
    }

    /// Sets how many bytes per second may be written to the archive and read from it.
    pub fn set_rates(&self, config: &ArchiveConfig) {
        let is_tight = self.pressures.is_any();
        let copied = config.copied_bytes_per_second.filter(|_| !is_tight);
        self.throttle.set_rate(copied);
        self.read_throttle.set_rate(config.read_bytes_per_second);
    }

    /// Adapts to full disks: while one has too little room, records are copied without a rate
    /// limit, and records read from the archive are not cached.
    fn apply_disk_pressure(&self, config: &ArchiveConfig) {
        self.set_rates(config);
        if let Some(archive) = self.opened() {
            let cached = match self.pressures.is_any() {
                true => 0,
                false => archive.cache_bytes_max,
            };
            archive.reader.set_cache_bytes_max(cached);
        }
    }
}

/// Partitions of a topic that are led here when the iterator reaches them. Each broker handles its
/// own.
fn led_partitions(archiver: &Archiver, topic: &str) -> impl Iterator<Item = Rc<ArchivedPartition>> {
    let partitions = archiver.shard.partitions().into_iter();
    partitions
        .filter(move |partition| {
            partition.id().topic.as_str() == topic && partition.driver().is_leader()
        })
        .map(|partition| archiver.partition(&partition))
}

/// The report of a job on the partitions of a topic that are led here.
fn report_on_led<T>(
    archiver: &Archiver,
    topic: &str,
    results: Vec<(PartitionIndex, T)>,
) -> Vec<PartitionResult<T>> {
    let image = archiver.shard.image();
    let partitions = image.topic(topic).map(|topic| topic.partitions.len());
    let row = |(PartitionIndex(partition), result)| PartitionResult {
        partition,
        partitions,
        result,
    };
    results.into_iter().map(row).collect()
}

impl OpenArchive {
    /// Runs a future of the store on the store's threads. Dropping the returned future cancels it.
    pub async fn run<T: Send + 'static>(
        &self,
        future: impl Future<Output = T> + Send + 'static,
    ) -> T {
        tasks::run_on(&self.runtime, future).await
    }

    /// Exports records of the log for the archive. Their files are open, so the log may delete them
    /// meanwhile.
    async fn export(
        &self,
        partition: &Rc<Partition>,
        range: Range<Offset>,
    ) -> Result<ExportReader, ExportError> {
        let ticket = partition.driver_mut().log_mut().begin_export(range)?;
        let work = partition.begin_work();
        let opened = self.run_blocking(move || ticket.open()).await;
        drop(work);
        opened
    }

    /// Runs work that waits for a disk.
    async fn run_blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        self.threads.run(work).await
    }
}
