//! Compacts the logs of topics with `cleanup.policy=compact`, the dirtiest first.
//!
//! `log.cleaner.threads` threads of the lowest priority do the work. The data plane only selects
//! the logs, and replaces the original segments with each finished copy. Corresponds to Kafka's
//! `LogCleaner` and `LogCleanerManager`.
//!
//! The crate `klamm-storage` decides which records are kept, and how a copy replaces the originals.

mod pace;
mod turns;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use klamm_data_plane::background::Background;
use klamm_data_plane::entropy;
use klamm_data_plane::partition::{Partition, WHOLE_LOG};
use klamm_data_plane::shard::Shard;
use klamm_data_plane::shard::confirmation::confirm_metadata;
use klamm_data_plane::tasks;
use klamm_metadata::TopicConfig;
use klamm_model::{Offset, TopicPartition};
use klamm_storage::{
    AppendError, CleanableRange, CleanedGroup, CleanerConfig, Compaction, CompactionError,
    CompactionRule,
};
use tokio::sync::Notify;

use pace::{StopFlag, Throttle};
use turns::Turns;

/// The scheduler of compactions, with its threads.
pub struct Cleaner {
    shard: Rc<Shard>,
    threads: Background,
    stop_flag: StopFlag,
    hash_seed: u128,
    /// Logs that are being compacted, and those whose compaction failed a moment ago.
    busy: RefCell<BTreeSet<TopicPartition>>,
    /// Logs whose keys did not fit into memory, each with the end that its first pass should have
    /// reached. They stay due until then, however low their dirty ratio has become.
    unfinished: RefCell<BTreeMap<TopicPartition, Offset>>,
    turns: RefCell<Turns>,
    /// Notified when a log is no longer busy.
    freed: Notify,
}

/// The result of a compaction.
enum CompactionResult {
    /// The compaction is complete.
    Complete,
    /// The log was changed or closed, its settings have changed or are not confirmed, or the process is stopping.
    Abandoned,
}

impl Cleaner {
    /// `threads` must not be used for anything else.
    pub fn new(shard: Rc<Shard>, threads: Background) -> Self {
        Self {
            shard,
            threads,
            stop_flag: StopFlag::default(),
            hash_seed: u128::from_ne_bytes(entropy::random_bytes()),
            busy: RefCell::default(),
            unfinished: RefCell::default(),
            turns: RefCell::default(),
            freed: Notify::new(),
        }
    }

    /// Whether a log is being compacted, or its compaction failed a moment ago.
    pub(crate) fn is_busy(&self, partition: &TopicPartition) -> bool {
        self.busy.borrow().contains(partition)
    }

    /// Makes all running compactions end soon.
    pub fn stop(&self) {
        self.stop_flag.set();
    }
}

/// Starts the task that selects logs. It ends with the runtime.
pub fn start(cleaner: &Rc<Cleaner>) {
    if cleaner.shard.config().cleaner.enabled {
        tasks::spawn(schedule(cleaner.clone()));
    }
}

/// Keeps up to `log.cleaner.threads` compactions running. Changes of the setting take effect at
/// once.
async fn schedule(cleaner: Rc<Cleaner>) {
    loop {
        let settings = cleaner.shard.config().cleaner.clone();
        let is_free = cleaner.busy.borrow().len() < settings.threads;
        if let Some(due) = is_free.then(|| next_due(&cleaner)).flatten() {
            let id = due.0.id().clone();
            cleaner.busy.borrow_mut().insert(id.clone());
            tasks::spawn(clean_one(cleaner.clone(), id, due));
            continue;
        }
        tokio::select! {
            biased;
            () = cleaner.freed.notified() => {}
            () = tokio::time::sleep(settings.backoff) => {}
        }
    }
}

async fn clean_one(
    cleaner: Rc<Cleaner>,
    id: TopicPartition,
    (partition, cleanable, rule): DueCompaction,
) {
    let ended = clean(&cleaner, &partition, &cleanable, &rule).await;
    let is_done = report(&partition, ended);
    // Release the partition before the pause, so that closing it does not have to wait.
    drop(partition);
    cleaner.turns.borrow_mut().note(&id, is_done);
    if !is_done {
        tokio::time::sleep(cleaner.shard.config().cleaner.backoff).await;
    }
    cleaner.busy.borrow_mut().remove(&id);
    cleaner.freed.notify_one();
}

/// A log to compact, and how.
type DueCompaction = (Rc<Partition>, CleanableRange, CompactionRule);

/// Selects one of the logs that are due.
fn next_due(cleaner: &Cleaner) -> Option<DueCompaction> {
    let busy = cleaner.busy.borrow();
    let topics = cleaner.shard.topics.borrow();
    let unfinished = cleaner.unfinished.borrow();
    let due = topics
        .partitions()
        .filter(|partition| !busy.contains(partition.id()) && !partition.keeps_records())
        // Skip partitions that move to another log directory: segments copied already would have to
        // be copied again.
        .filter(|partition| cleaner.shard.log_dirs.moves().of(partition.id()).is_none())
        .filter_map(|partition| {
            let rule = rule_of(&partition.config())?;
            let cleanable = cleanable(cleaner, partition, &rule)?;
            let goal = unfinished.get(partition.id());
            let needs_pass = goal.is_some_and(|goal| cleanable.first_dirty < *goal);
            (needs_pass || cleanable.is_due(&rule)).then(|| (partition.clone(), cleanable, rule))
        });
    let mut due: Vec<DueCompaction> = due.collect();
    let ratios = due
        .iter()
        .map(|(partition, cleanable, _)| (partition.id(), cleanable.dirty_ratio()));
    let ratios: Vec<_> = ratios.collect();
    let next = cleaner.turns.borrow_mut().next(&ratios)?;
    Some(due.swap_remove(next))
}

/// `None` for a topic that is not compacted.
fn rule_of(config: &TopicConfig) -> Option<CompactionRule> {
    let signed = |number: u64| i64::try_from(number).unwrap_or(i64::MAX);
    config.cleanup_policy.compact.then(|| CompactionRule {
        delete_retention_ms: signed(config.delete_retention_ms),
        min_compaction_lag_ms: signed(config.min_compaction_lag_ms),
        max_compaction_lag_ms: signed(config.max_compaction_lag_ms),
        min_cleanable_dirty_ratio: config.min_cleanable_dirty_ratio,
    })
}

/// Returns the part of a log that can be compacted. Entries that a leader may still truncate and
/// open transactions are excluded, and so are records that the archive or the table has yet to get.
fn cleanable(
    cleaner: &Cleaner,
    partition: &Partition,
    rule: &CompactionRule,
) -> Option<CleanableRange> {
    let mut driver = partition.driver_mut();
    let mut bound = driver.decided_offset();
    let state = driver.archive();
    let has_table = partition.config().table.is_enabled;
    if driver.log().config().keeps_until_archived {
        bound = bound.min(state.map_or(Offset::ZERO, |state| state.end()));
    }
    if has_table {
        bound = bound.min(state.map_or(Offset::ZERO, |state| state.table_end()));
    }
    // An offline log has already been reported.
    let now = cleaner.shard.checked_wall();
    driver.log_mut().cleanable(rule, now, bound).ok()?
}

async fn clean(
    cleaner: &Rc<Cleaner>,
    partition: &Rc<Partition>,
    cleanable: &CleanableRange,
    rule: &CompactionRule,
) -> Result<CompactionResult, CleanError> {
    // Without this check, a broker that is cut off would read the whole log again and again, for nothing.
    let config = partition.config();
    if rule_of(&config).as_ref() != Some(rule) || !still_applies(cleaner, partition, &config).await
    {
        return Ok(CompactionResult::Abandoned);
    }
    let _work = partition.begin_work();
    let (mut compaction, mut throttle) = begin(cleaner, partition, cleanable, rule)?;
    loop {
        let (after, result) = next_group(cleaner, compaction, throttle).await;
        (compaction, throttle) = after;
        let Some(group) = result? else {
            break;
        };
        // The swap cannot be undone, and making the copy may have taken minutes.
        if !still_applies(cleaner, partition, &config).await {
            tracing::info!(partition = %partition.id(),
                "compaction stopped: the topic is no longer compacted in the same way, or that cannot be confirmed");
            cleaner.threads.run(move || compaction.discard(group)).await;
            return Ok(CompactionResult::Abandoned);
        }
        if !install(cleaner, partition, group).await? {
            return Ok(CompactionResult::Abandoned);
        }
    }
    finish(cleaner, partition, &compaction);
    note_pass(cleaner, partition.id(), cleanable, compaction.cleaned_to());
    Ok(CompactionResult::Complete)
}

/// Whether the cluster's current settings remove the same records as `begun`, with which a compaction began.
async fn still_applies(cleaner: &Cleaner, partition: &Partition, begun: &TopicConfig) -> bool {
    confirm_metadata(&cleaner.shard).await
        && !partition.is_deleted()
        && !partition.keeps_records()
        && partition.config().compacts_like(begun)
}

type RunningCompaction = (Compaction, Throttle);

fn begin(
    cleaner: &Cleaner,
    partition: &Partition,
    cleanable: &CleanableRange,
    rule: &CompactionRule,
) -> Result<RunningCompaction, AppendError> {
    let settings = cleaner.shard.config().cleaner.clone();
    let config = CleanerConfig {
        dedupe_buffer_bytes: settings.dedupe_buffer_bytes / settings.threads.max(1),
        load_factor: settings.load_factor,
        io_buffer_bytes: settings.io_buffer_bytes / settings.threads.max(1),
        hash_seed: cleaner.hash_seed,
    };
    let now = cleaner.shard.checked_wall();
    let mut driver = partition.driver_mut();
    let compaction = driver
        .log_mut()
        .begin_compaction(cleanable, rule, &config, now)?;
    let rate = settings.io_max_bytes_per_second / settings.threads.max(1) as f64;
    let throttle = Throttle::new(cleaner.shard.clock, rate, cleaner.stop_flag.clone());
    Ok((compaction, throttle))
}

/// Creates the next copy on one of the cleaner's threads.
async fn next_group(
    cleaner: &Cleaner,
    mut compaction: Compaction,
    mut throttle: Throttle,
) -> (
    RunningCompaction,
    Result<Option<CleanedGroup>, CompactionError>,
) {
    let work = move || {
        let result = compaction.next_group(&mut throttle);
        ((compaction, throttle), result)
    };
    cleaner.threads.run(work).await
}

/// Replaces the originals with a copy. Returns `false` if the log has changed or is closed.
async fn install(
    cleaner: &Cleaner,
    partition: &Partition,
    group: CleanedGroup,
) -> Result<bool, AppendError> {
    if partition.is_deleted() || cleaner.stop_flag.is_set() {
        return Ok(false);
    }
    let ticket = partition.driver_mut().log_mut().begin_swap(group)?;
    let Some(ticket) = ticket else {
        return Ok(false);
    };
    let swapped = cleaner.threads.run(move || ticket.run()).await;
    let taken = partition.driver_mut().log_mut().swapped(swapped);
    match taken {
        // The log directory of the partition was deleted during the copy.
        Err(_) if partition.is_deleted() => Ok(false),
        taken => taken.map(|()| true),
    }
}

fn finish(cleaner: &Cleaner, partition: &Partition, compaction: &Compaction) {
    let stats = compaction.stats();
    let cleaned_to = compaction.cleaned_to();
    partition.driver_mut().log_mut().compacted(cleaned_to);
    let counters = cleaner.shard.counters();
    counters.compactions.add(1);
    counters.compacted_bytes_before.add(stats.bytes_before);
    counters.compacted_bytes_after.add(stats.bytes_after);
    tracing::info!(partition = %partition.id(), %cleaned_to,
        bytes_before = stats.bytes_before, bytes_after = stats.bytes_after,
        records_before = stats.records_before, records_after = stats.records_after,
        "log compacted");
}

/// Notes whether a log needs another pass, after one over `cleanable` has reached `cleaned_to`.
fn note_pass(
    cleaner: &Cleaner,
    id: &TopicPartition,
    cleanable: &CleanableRange,
    cleaned_to: Offset,
) {
    let mut unfinished = cleaner.unfinished.borrow_mut();
    let goal = unfinished.remove(id).unwrap_or(cleanable.end);
    // Only a full map ends a pass early. A pass without progress would be repeated for ever.
    let has_ended_early = cleanable.first_dirty < cleaned_to && cleaned_to < cleanable.end;
    if has_ended_early && cleaned_to < goal {
        unfinished.insert(id.clone(), goal);
    }
}

/// Why a compaction failed.
#[derive(Debug, thiserror::Error)]
enum CleanError {
    #[error(transparent)]
    Compaction(#[from] CompactionError),
    #[error(transparent)]
    Log(#[from] AppendError),
}

/// Logs a failure. Returns `true` if the next log can be compacted without a pause.
fn report(partition: &Partition, ended: Result<CompactionResult, CleanError>) -> bool {
    use CompactionError::{Damaged, Gone, Stopped, Unreadable, Unwritable};
    let id = partition.id();
    let error = match ended {
        Ok(CompactionResult::Complete) => return true,
        Ok(CompactionResult::Abandoned) | Err(CleanError::Compaction(Gone | Stopped)) => {
            return false;
        }
        Err(error) => error,
    };
    match &error {
        CleanError::Compaction(Unreadable(cause)) if cause.is_refusal() => {
            tracing::warn!(partition = %id, %error, "log cannot be compacted at the moment");
        }
        CleanError::Compaction(Damaged(_) | Unreadable(_)) => {
            // Every further attempt would read the log again up to the damage.
            partition.driver_mut().log_mut().set_uncleanable();
            partition.suspect_damage(WHOLE_LOG);
            tracing::error!(partition = %id, %error,
                "log cannot be compacted; the next attempt is after a repair or a restart");
        }
        CleanError::Compaction(Unwritable(cause)) if !cause.is_refusal() => {
            partition.driver_mut().log_mut().set_offline(cause.clone());
            tracing::error!(partition = %id, %error, "log cannot be compacted");
        }
        CleanError::Compaction(_) | CleanError::Log(AppendError::NoSpace(_)) => {
            tracing::warn!(partition = %id, %error, "log cannot be compacted at the moment");
        }
        CleanError::Log(AppendError::Offline(_)) => {
            tracing::error!(partition = %id, %error, "log cannot be compacted");
        }
    }
    false
}
