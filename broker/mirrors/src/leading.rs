//! The partitions of a mirror that this broker leads, and the tasks that work on them.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use klamm_control_plane::controller::catching_up::catch_up;
use klamm_data_plane::partition::Partition;
use klamm_data_plane::partition::acks::AckTarget;
use klamm_data_plane::peer::Group;
use klamm_data_plane::tasks;
use klamm_data_plane::wakeup::Wakeup;
use klamm_metadata::MirrorPhase;
use klamm_mirror::following::OpenTransaction;
use klamm_mirror::translation::Translation;
use klamm_mirror::{Progress, WriterTracker};
use klamm_mirror_client::{PartitionKey, SourceError};
use klamm_model::record_batch::BatchHeader;
use klamm_model::{Backoff, Instant, LeaderEpoch, Offset};
use klamm_protocol::ErrorCode;

use super::fetching::{self, Fetchers};
use super::reading::ReadError;
use super::{Mirror, exporting, wait_for_wakeup};

/// The first pause after a failure. It doubles up to [`RETRY_MAX`].
const RETRY_MIN: Duration = Duration::from_millis(25);
const RETRY_MAX: Duration = Duration::from_secs(2);
/// The longest sleep of the task.
const SLEEP_MAX: Duration = Duration::from_secs(5);
/// A partition is failing after this time without progress. It is longer than the slowest read.
const STALL_TIME: Duration = Duration::from_secs(25);

#[derive(Default)]
pub(super) struct LedPartitions {
    pub(super) changed: Wakeup,
    led: RefCell<BTreeMap<Group, Rc<LedPartition>>>,
    pub(super) fetchers: Fetchers,
}

/// A partition that this broker leads. Each leader epoch gets a new one, so no state survives an election.
pub(super) struct LedPartition {
    pub(super) partition: Rc<Partition>,
    pub(super) key: PartitionKey,
    pub(super) epoch: LeaderEpoch,
    /// Whether this broker has read the newest metadata since the election. A leader with an old phase
    /// would copy records after the promotion.
    pub(super) has_fresh_metadata: Cell<bool>,
    /// Whether a task fetches or exports.
    pub(super) is_busy: Cell<bool>,
    /// Bytes that are staged, and not replicated yet.
    pub(super) unacknowledged_bytes: Cell<usize>,
    pub(super) state: RefCell<LedState>,
}

#[derive(Default)]
pub(super) struct LedState {
    pub(super) progress: Progress,
    pub(super) writers: WriterTracker,
    pub(super) problem: Option<String>,
    /// The link's operation id at the time of a fatal error. Any later command changes the id, and so makes the
    /// partition try again.
    stopped_in: Option<u64>,
    pub(super) failures: u32,
    retry_at: Option<Instant>,
    /// How often in a row the next batch was damaged.
    pub(super) damaged_fetches: u32,
    /// The last batch that was staged.
    pub(super) last_staged: Option<BatchHeader>,
    /// Whether this log is known to be a prefix of the source's.
    pub(super) is_confirmed: bool,
    /// When the fetcher last got records, or learned that there are none. `None` while there is no fetcher.
    pub(super) progress_at: Option<Instant>,
    /// The cause to report if `progress_at` is long ago.
    pub(super) stall: StallCause,
    /// When the log start last followed the source's.
    pub(super) trimmed_at: Option<Instant>,
    pub(super) aborted: Vec<OpenTransaction>,
    pub(super) exported: Option<ExportProgress>,
    /// The end of the records that the source has too, according to the last resync.
    pub(super) shared_end: Option<Offset>,
    /// Where the last resync would cut the log; `None` if it cannot keep it.
    pub(super) kept_end: Option<Offset>,
    /// Where the source has the records that `revert --translate` has exported.
    pub(super) translation: Translation,
    /// Whether the partition has stopped with [`CopyError::ForeignWrites`].
    pub(super) has_met_foreign_writes: bool,
}

/// The offset up to which one command has exported a partition.
#[derive(Clone, Copy)]
pub(super) struct ExportProgress {
    pub(super) operation: u64,
    pub(super) end: Offset,
}

/// Why a partition makes no progress, although no request fails.
#[derive(Clone, Copy, Default)]
pub(super) enum StallCause {
    /// The partition has moved to another fetcher, which has not requested it yet.
    #[default]
    Queue,
    /// The replicas or the disk in this cluster are behind.
    Replicas,
    /// The source sends no records from this offset on.
    NoRecords(Offset),
    /// A quota at the source leaves its responses empty.
    Quota,
}

impl LedState {
    /// Why nothing is copied: the last error, or the cause of a long time without progress.
    pub(super) fn problem(&self, now: Instant) -> Option<String> {
        let is_stalled = self
            .progress_at
            .is_some_and(|at| now.since(at) > STALL_TIME);
        let stall = is_stalled.then(|| match self.stall {
            StallCause::Queue => {
                "it waits behind other backlogs: see klamm.mirror.bytes.per.second".to_owned()
            }
            StallCause::Replicas => {
                "the replicas here take no more records: see `klamm cluster status`".to_owned()
            }
            StallCause::NoRecords(offset) => SourceError::NoRecords(offset).to_string(),
            StallCause::Quota => SourceError::Throttled.to_string(),
        });
        self.problem.clone().or(stall)
    }
}

/// Why fetching or exporting a partition has failed.
pub(super) enum CopyError {
    /// The partition is retried after a backoff.
    Retriable {
        /// The label in the metric of errors.
        kind: &'static str,
        reason: String,
    },
    /// The partition stops until an operator's next command.
    Fatal(String),
    /// A revert has found another producer's records at the source. The partition stops, as after `Fatal`.
    ForeignWrites,
}

impl From<SourceError> for CopyError {
    fn from(error: SourceError) -> Self {
        Self::Retriable {
            kind: error.kind(),
            reason: error.to_string(),
        }
    }
}

impl From<ReadError> for CopyError {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Source(error) => error.into(),
            error => Self::local(error),
        }
    }
}

impl From<klamm_mirror::following::StopReason> for CopyError {
    fn from(stop: klamm_mirror::following::StopReason) -> Self {
        Self::Fatal(stop.to_string())
    }
}

impl CopyError {
    /// A retriable error that does not come straight from a request to the source.
    pub(super) fn local(reason: impl ToString) -> Self {
        Self::Retriable {
            kind: "local",
            reason: reason.to_string(),
        }
    }
}

impl LedPartition {
    fn new(partition: &Rc<Partition>, topic: String) -> Self {
        Self {
            partition: partition.clone(),
            key: (topic, partition.id().partition.0),
            epoch: partition.driver().leader_epoch(),
            has_fresh_metadata: Cell::new(false),
            is_busy: Cell::new(false),
            unacknowledged_bytes: Cell::new(0),
            state: RefCell::default(),
        }
    }

    pub(super) fn topic(&self) -> &str {
        &self.key.0
    }

    pub(super) fn index(&self) -> i32 {
        self.key.1
    }

    pub(super) fn is_leading(&self) -> bool {
        let driver = self.partition.driver();
        !self.partition.is_deleted() && driver.is_leader() && driver.leader_epoch() == self.epoch
    }

    /// The topic's phase; `None` once this leadership has ended.
    pub(super) fn phase(&self) -> Option<MirrorPhase> {
        self.partition
            .link()
            .map(|link| link.phase)
            .filter(|_| self.is_leading())
    }

    fn operation(&self) -> Option<u64> {
        self.partition.link().map(|link| link.operation)
    }

    /// The offset up to which the current command has exported the records.
    pub(super) fn exported(&self) -> Option<Offset> {
        let exported = self.state.borrow().exported?;
        (Some(exported.operation) == self.operation()).then_some(exported.end)
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.state
            .borrow()
            .stopped_in
            .is_some_and(|stopped| Some(stopped) == self.operation())
    }

    /// The transactions without a marker, in the log as it is written.
    pub(super) fn open_transactions(&self) -> Vec<OpenTransaction> {
        let driver = self.partition.driver();
        let producers = driver.log().producers();
        let open = producers.open_transactions().filter_map(|(first, id)| {
            let entry = producers.get(id)?;
            Some(OpenTransaction {
                producer_id: id,
                producer_epoch: entry.epoch(),
                coordinator_epoch: entry.coordinator_epoch().max(0),
                first,
            })
        });
        open.collect()
    }

    /// Notes that the partition makes progress.
    pub(super) fn clear_problem(&self, mirror: &Mirror) {
        let mut state = self.state.borrow_mut();
        if state.problem.take().is_some() && std::mem::take(&mut state.failures) > UNLOGGED_FAILURES
        {
            tracing::info!(mirror = mirror.name, partition = %self.partition.id(), "the partition is copied again");
        }
        state.failures = 0;
        state.stopped_in = None;
    }

    /// Ends a task's work on the partition. [`run`] starts another task when one is due.
    pub(super) fn release(&self, mirror: &Mirror, error: Option<CopyError>) {
        self.is_busy.set(false);
        mirror.leading.changed.set();
        let mut state = self.state.borrow_mut();
        let partition = self.partition.id();
        state.is_confirmed = false;
        state.progress_at = None;
        state.has_met_foreign_writes = matches!(error, Some(CopyError::ForeignWrites));
        match error {
            None => {}
            Some(CopyError::Retriable { kind, reason }) => {
                *mirror.counts.borrow_mut().errors.entry(kind).or_default() += 1;
                if state.failures == UNLOGGED_FAILURES {
                    tracing::warn!(mirror = mirror.name, %partition, reason,
                        "a partition cannot be copied at the moment");
                }
                state.retry_at = Some(
                    mirror.shard().clock.now()
                        + Backoff::new(RETRY_MIN, RETRY_MAX).pause_after(state.failures),
                );
                state.failures = state.failures.saturating_add(1);
                state.problem = Some(reason);
            }
            Some(CopyError::Fatal(reason)) => self.stop(mirror, &mut state, reason),
            Some(CopyError::ForeignWrites) => {
                let reason = "somebody else has written to the source since the promotion; `resync` saves the records \
        here, and follows the source again";
                self.stop(mirror, &mut state, reason.to_owned());
            }
        }
    }

    fn stop(&self, mirror: &Mirror, state: &mut LedState, reason: String) {
        tracing::error!(mirror = mirror.name, partition = %self.partition.id(), reason,
            "a partition is no longer copied");
        state.stopped_in = self.operation();
        state.problem = Some(reason);
        state.damaged_fetches = 0;
    }
}

/// The failures in a row that are not logged. Each election at the source causes a few.
const UNLOGGED_FAILURES: u32 = 6;

impl AckTarget for LedPartition {
    fn acknowledged(self: Rc<Self>, bytes: usize, _: Result<(), ErrorCode>) {
        self.unacknowledged_bytes
            .set(self.unacknowledged_bytes.get() - bytes);
    }
}

impl LedPartitions {
    pub(super) fn get(&self, partition: &Partition) -> Option<Rc<LedPartition>> {
        self.led
            .borrow()
            .get(&partition.group())
            .filter(|led| led.is_leading())
            .cloned()
    }

    pub(super) fn all(&self) -> Vec<Rc<LedPartition>> {
        self.led
            .borrow()
            .values()
            .filter(|led| led.is_leading())
            .cloned()
            .collect()
    }
}

/// Brings the list of partitions up to date.
pub(super) fn refresh_partitions(mirror: &Mirror) {
    let mut before = mirror.leading.led.take();
    let mut led = BTreeMap::new();
    let topics = mirror.shard().topics.borrow();
    for linked in mirror.topics(&mirror.shard().image()) {
        for partition in topics
            .by_id(linked.topic.id)
            .into_iter()
            .flat_map(|topic| topic.partitions())
        {
            let entry = match before.remove(&partition.group()) {
                Some(known) if known.is_leading() => known,
                _ if partition.driver().is_leader() => {
                    Rc::new(LedPartition::new(partition, linked.name()))
                }
                _ => continue,
            };
            led.insert(partition.group(), entry);
        }
    }
    mirror.leading.led.replace(led);
}

/// Starts the work on each partition that needs some, until the mirror is deleted.
pub(super) async fn run(mirror: Rc<Mirror>) {
    while !mirror.is_deleted.get() {
        refresh_partitions(&mirror);
        let partitions = mirror.leading.all();
        let newly_led: Vec<_> = partitions
            .iter()
            .filter(|led| !led.has_fresh_metadata.get())
            .collect();
        let has_fresh_metadata = newly_led.is_empty() || catch_up(&mirror.context.controller).await;
        if has_fresh_metadata && !newly_led.is_empty() {
            newly_led
                .iter()
                .for_each(|led| led.has_fresh_metadata.set(true));
            mirror.context.changed.notify_waiters();
        }
        let sleep_time = start_due_tasks(&mirror, &partitions);
        wait_for_wakeup(
            &mirror.leading.changed,
            if has_fresh_metadata {
                sleep_time
            } else {
                sleep_time.min(RETRY_MIN * 4)
            },
        )
        .await;
    }
}

/// Starts to fetch or export the partitions that have no task. Returns the time until the next retry is due.
fn start_due_tasks(mirror: &Rc<Mirror>, partitions: &[Rc<LedPartition>]) -> Duration {
    let now = mirror.shard().clock.now();
    let source = mirror.source();
    let mut sleep_time = SLEEP_MAX;
    let mut to_fetch = Vec::new();
    for led in partitions
        .iter()
        .filter(|led| led.has_fresh_metadata.get() && !led.is_busy.get() && !led.is_stopped())
    {
        let fetches = led.phase().is_some_and(MirrorPhase::fetches);
        let retry_at = led.state.borrow().retry_at.filter(|at| *at > now);
        match (&source, retry_at) {
            _ if !fetches && !exporting::is_wanted(led) => led.state.borrow_mut().problem = None,
            (Err(reason), _) => led.state.borrow_mut().problem = Some(reason.to_string()),
            (Ok(_), Some(at)) => sleep_time = sleep_time.min(at.since(now)),
            (Ok(source), None) => {
                led.is_busy.set(true);
                if fetches {
                    to_fetch.push(led.clone());
                } else {
                    tasks::spawn(exporting::run(mirror.clone(), source.clone(), led.clone()));
                }
            }
        }
    }
    if let Ok(source) = source
        && !to_fetch.is_empty()
    {
        tasks::spawn(fetching::assign(mirror.clone(), source, to_fetch));
    }
    sleep_time
}
