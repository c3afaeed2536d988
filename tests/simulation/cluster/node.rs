//! A broker of the cluster: a disk and, while the process runs, a log directory and a driver.

use std::path::Path;
use std::sync::Arc;

use klamm_model::raft::MetaKind;
use klamm_model::record_batch::RecordBatch;
use klamm_model::{
    BrokerId, Offset, PartitionIndex, Timestamp, TopicId, TopicName, TopicPartition,
};
use klamm_partition::{CacheBudget, CopyFrom, DriverParams, PartitionDriver};
use klamm_replication::{Members, ReplicaId};
use klamm_storage::log_dir::{LogDirIdentity, LogDirOptions};
use klamm_storage::{AppendTicket, Crash, Disk, LogConfig, LogDir, MemDisk, SyncTicket};

use super::copying::CopyInProgress;

pub(super) struct Node {
    pub(super) id: ReplicaId,
    pub(super) disk: MemDisk,
    pub(super) process: Option<Process>,
    /// The group's initial members; empty for a replica that joins later.
    pub(super) first: Members,
    /// The configurations in the log of the last process.
    left: Vec<Members>,
    /// Whether the broker may lack unsynced data after a power loss.
    pub(super) recovering: bool,
    /// Whether the disk is full.
    pub(super) is_full: bool,
}

/// One run of the broker's process.
pub(super) struct Process {
    // The fields are dropped in this order: the log before its directory.
    pub(super) driver: PartitionDriver,
    pub(super) write: Option<AppendTicket>,
    pub(super) flush: Option<SyncTicket>,
    pub(super) dir: LogDir,
    pub(super) copying: Option<CopyInProgress>,
    /// Whether the replica has caught up.
    pub(super) has_recovered: bool,
}

impl Node {
    pub(super) fn new(id: ReplicaId, first: Members, seed: u64) -> Self {
        Self {
            id,
            disk: MemDisk::new(seed),
            process: None,
            left: vec![first.clone()],
            first,
            recovering: false,
            is_full: false,
        }
    }

    pub(super) fn start(
        &mut self,
        disk: Arc<dyn Disk>,
        config: &LogConfig,
        barred: bool,
        preferred: bool,
        seed: u64,
    ) {
        let options = LogDirOptions {
            identity: LogDirIdentity {
                cluster_id: "simulation".to_owned(),
                node_id: BrokerId(i32::try_from(self.id.get()).expect("few nodes")),
                directory_id: TopicId::from_bytes([1; 16]),
            },
            ballast_bytes: 0,
            mappings_max: 4,
        };
        let dir = LogDir::open(disk, Path::new("/data"), options).expect("a log directory");
        if !barred {
            dir.recovery_finished().expect("the disk works");
        }
        let recovering = dir.boot().recovering;
        assert_eq!(
            recovering, self.recovering,
            "the directory knows its losses"
        );
        let driver = self.open(&dir, config, recovering, preferred, seed);
        self.process = Some(Process {
            driver,
            write: None,
            flush: None,
            dir,
            copying: None,
            has_recovered: false,
        });
    }

    /// Opens the partition's driver with its log in the directory.
    pub(super) fn open(
        &self,
        dir: &LogDir,
        config: &LogConfig,
        recovering: bool,
        preferred: bool,
        seed: u64,
    ) -> PartitionDriver {
        let name = partition();
        let topic_id = TOPIC_ID;
        let log = dir
            .open_log(&name, topic_id, config.clone(), Timestamp(0))
            .expect("a log");
        let params = DriverParams {
            replica: self.id,
            members: self.first.clone(),
            seed,
            life: seed,
            recovering,
            preferred,
            message_bytes: 600, // a few batches
            copy_from: CopyFrom {
                voter_bytes: 6_000, // two to four segments
                learner_bytes: 3_000,
            },
        };
        let mut driver = PartitionDriver::open(params, log).expect("a consistent state");
        driver.set_cache_budget(CacheBudget {
            bytes_max: 2_000, // often used up
            ..CacheBudget::default()
        });
        driver
    }

    /// Lets time pass, after which the system has taken all files out of memory.
    pub(super) fn evict_logs(&self) {
        if let Some(process) = &self.process {
            (0..8).for_each(|_| process.dir.age_writes());
            self.disk.evict();
        }
    }

    /// Begins to copy another replica's log.
    pub(super) fn wants_copy(&mut self, from: ReplicaId) {
        if let Some(process) = &mut self.process {
            process
                .copying
                .get_or_insert(CopyInProgress { from, copy: None });
        }
    }

    /// Records that the replica has caught up, as soon as the disk has space for it.
    pub(super) fn recovered(&mut self) {
        let Some(process) = &mut self.process else {
            return;
        };
        process.has_recovered = true;
        match process.dir.recovery_finished() {
            Ok(()) => self.recovering = false,
            Err(error) => assert!(self.is_full, "the disk works: {error}"),
        }
    }

    /// The configurations that may be in force according to the log, including the one that
    /// follows.
    pub(super) fn configurations(&self) -> Vec<Members> {
        let Some(process) = &self.process else {
            return self.left.clone();
        };
        let metas = process.driver.log().metas().iter();
        let changes = metas.filter_map(|meta| match &meta.kind {
            MetaKind::Membership(bytes) => Some(Members::decode(bytes).expect("members")),
            MetaKind::Noop | MetaKind::Archive(_) | MetaKind::LogStart(_) => None,
        });
        let mut all = vec![self.first.clone()];
        all.extend(changes);
        all.split_off(all.len().saturating_sub(2))
    }

    pub(super) fn crash(&mut self, crash: Crash) {
        self.left = self.configurations();
        self.process = None;
        self.disk.restart(crash);
        self.set_full(false);
    }

    /// Makes the disk full, or frees space on it.
    pub(super) fn set_full(&mut self, is_full: bool) {
        self.is_full = is_full;
        let used = self.disk.used_bytes();
        self.disk.set_capacity(is_full.then_some(used));
        let waits = |process: &Process| process.has_recovered && process.dir.boot().recovering;
        if !is_full && self.process.as_ref().is_some_and(waits) {
            self.recovered();
        }
    }
}

/// The partition, which has the same name on all brokers.
pub(super) fn partition() -> TopicPartition {
    TopicPartition {
        topic: TopicName::new("replicated").expect("a legal name"),
        partition: PartitionIndex(0),
    }
}

pub(super) const TOPIC_ID: TopicId = TopicId::from_bytes([2; 16]);

impl Process {
    /// Reads the last records as a consumer does. Those from memory must be what the log has.
    pub(super) fn check_recent_batches(&mut self, records_behind: i64, bytes_max: usize) {
        let driver = &mut self.driver;
        if driver.offline().is_some() {
            return;
        }
        driver.note_consumer_at_end();
        let end = driver.high_watermark();
        let from = Offset::new((end.get() - records_behind).max(driver.log_start_offset().get()));
        if from >= end || driver.log().is_compacted_at(from) {
            return;
        }
        let Some(recent) = driver.read_recent(from..end, bytes_max, true) else {
            return;
        };
        let read = driver.log_mut().read(from, end, bytes_max, true);
        let read = read.expect("records are read");
        assert_eq!(recent.offsets, read.base_offset..read.next_offset);
        assert_eq!(recent.batches.concat(), read.records);
    }

    /// All batches of the log up to `end`.
    pub(super) fn batches(&mut self, end: Offset) -> Vec<RecordBatch> {
        let log = self.driver.log_mut();
        let mut next = log.log_start_offset();
        let mut batches = Vec::new();
        while next < end {
            let read = log
                .read(next, end, 1 << 20, true)
                .expect("records are read");
            let mut bytes = read.records;
            assert!(!bytes.is_empty(), "nothing to read at {next} below {end}");
            while !bytes.is_empty() {
                batches.push(RecordBatch::parse(&mut bytes).expect("a whole batch"));
            }
            next = read.next_offset;
        }
        batches
    }
}
