//! The driver of a partition: connects its replica to its log.
//!
//! It performs the replica's effects on the log in order, and tells the replica when they are done.
//!
//! In each turn, the caller [stages](PartitionDriver::stage) all batches that are ready, then calls
//! [`turn`](PartitionDriver::turn), which proposes them together. Writes and fsyncs are returned as
//! tickets, which may run on any thread. A partition has one write in progress at a time; entries
//! that arrive meanwhile go into the next. All partitions of a log directory share the journal's
//! fsync:
//!
//! ```text
//! for driver in touched {
//!     driver.turn(now, wall, outcomes)
//!     while let Some(ticket) = driver.begin_write(now, wall, outcomes) {
//!         driver.write_finished(now, ticket.run(), outcomes)
//!     }
//! }
//! if any driver.awaits_journal() {
//!     let result = journal.sync();
//!     for driver in those { driver.journal_synced(now, &result, outcomes) }
//! }
//! ```

mod appending;
mod archive;
mod effects;
mod group;
mod guarded;
mod loading;
mod opening;
mod peers;
mod recent;
mod retention;
mod staging;
mod steps;
mod syncing;
mod times;
mod types;
mod watermarks;
mod writes;

use std::ops::Range;

use klamm_model::archive::ArchiveState;
use klamm_model::{Instant, LeaderEpoch, LogIndex, Offset, Timestamp};
use klamm_replication::{Effect, Event, Members, Replica, ReplicaId};
use klamm_storage::{AppendError, Log, LogConfig};

use guarded::GuardedReplica;
pub use loading::EntryLoad;
pub(crate) use opening::restored;
use opening::visible_when;
pub use opening::{CopyFrom, DriverParams};
pub use peers::OutgoingMessage;
use peers::SendQueue;
pub use recent::{CacheBudget, RecentBatches};
use staging::StagingArea;
use steps::Steps;
pub use times::{ByTime, LookupError};
pub use types::{
    AppendOrigin, HoldingReport, Intake, OfflineReason, OpenError, Outcome, StageError, StagedBatch,
};
use watermarks::Watermarks;
use writes::Writes;

/// The replica and the log of one partition. The caller passes in events and the time, and collects
/// [`Outcome`]s.
///
/// # Example
///
/// A partition with one replica ends at offset 10. Two producers send three and two records.
///
/// | call | result | end of the log |
/// |---|---|---:|
/// | [`stage`](Self::stage) the first batch | offsets 10 to 12 | 10 |
/// | `stage` the second batch | offsets 13 and 14 | 10 |
/// | `stage` a retry of the first, by an idempotent producer | offsets 10 to 12 again | 10 |
/// | [`turn`](Self::turn) | one proposal with both batches | 10 |
/// | [`begin_write`](Self::begin_write) | one ticket, which writes both | 10 |
/// | [`write_finished`](Self::write_finished) | [`Outcome::HighWatermarkMoved`] to 15 | 15 |
///
/// With three replicas, the high watermark also waits until a follower has written the batches.
///
/// # Invariants
///
/// - A batch is checked, and disk space reserved for it, before it is proposed to Raft, so that a
///   full disk only causes an error for the client. After that, a failed write takes the partition
///   offline. Entries from another leader have no space reserved: if the disk is full, they wait
///   until there is room.
/// - The log knows only what is written. [`StagingArea`] and [`Writes`] know the entries that are
///   still to be written.
/// - A staged batch is appended at the offsets that `stage` returned, or not at all.
/// - A panic in the replica stops this partition and nothing else.
#[derive(Debug)]
pub struct PartitionDriver {
    log: Log,
    replica: GuardedReplica,
    staging: StagingArea,
    intake: Intake,
    /// Whether somebody waits for an fsync of staged batches.
    sync_staged: bool,
    steps: Steps,
    writes: Writes,
    id: ReplicaId,
    members: Members,
    /// The state of the archive; `None` if nothing was ever archived.
    archive: Option<ArchiveState>,
    sending: SendQueue,
    /// The first entry of the log that the replica was told.
    first_index: LogIndex,
    /// The last entry that has to be fsynced as soon as possible.
    flush_wanted: LogIndex,
    watermarks: Watermarks,
    epoch: LeaderEpoch,
    /// Start offset of the last epoch that this replica led.
    epoch_start: Offset,
    /// The highest log start offset that was in the log when this replica last began to lead.
    inherited_start: Offset,
    /// The same for the archive, until the group agrees on its next state.
    inherited_archive_start: Offset,
    /// The last epoch that this replica led.
    led: LeaderEpoch,
    /// Wall-clock time of the last turn.
    wall: Timestamp,
    offline: Option<OfflineReason>,
    /// See [`needs_copy`](Self::needs_copy).
    needs_copy: bool,
    effects: Vec<Effect>,
}

impl PartitionDriver {
    /// Starts the replica. One without peers elects itself, and leads after the journal's next
    /// fsync.
    pub fn start(&mut self, now: Instant, outcomes: &mut Vec<Outcome>) {
        self.step(now, Event::Start, outcomes);
    }

    // ---- The end ----

    /// Stops the partition because its log is about to be deleted or replaced. The results of tickets
    /// that are in progress are ignored. Before a replacement they must have ended, because they use the
    /// log's paths.
    pub fn retire(&mut self) {
        self.stop();
        self.log.retire();
    }

    /// Stops the replica. The log stays as it is and can still be read. No ticket may be in
    /// progress.
    pub fn stop(&mut self) {
        self.replica.stop();
        self.offline = Some(OfflineReason::Replaced);
    }

    /// Stops the partition and closes its log, so that it can be opened as another replica's or
    /// with other members. No ticket may be in progress.
    ///
    /// # Errors
    /// The log could not be synced. Opening it recovers it as after a crash.
    pub fn close(&mut self) -> Result<(), AppendError> {
        self.replica.stop();
        self.offline.get_or_insert(OfflineReason::Replaced);
        let closed = self.log.close();
        self.log.retire();
        closed
    }

    // ---- Time and settings ----

    /// Whether the replica is idle, with its next deadline minutes away.
    pub fn is_asleep(&self) -> bool {
        self.replica.get().is_some_and(Replica::is_asleep)
    }

    /// When [`tick`](Self::tick) is due; `None` for an idle leader without followers.
    pub fn next_deadline(&self) -> Option<Instant> {
        let replica = self.replica.get()?;
        let deadlines = [
            replica.next_deadline(),
            self.steps.retry_at(),
            self.writes.retry_at(),
            self.sending.recent.next_expiry(),
        ];
        deadlines.into_iter().flatten().min()
    }

    /// Call at [`next_deadline`](Self::next_deadline).
    pub fn tick(&mut self, now: Instant, outcomes: &mut Vec<Outcome>) {
        self.writes.retry(now);
        self.step(now, Event::Tick, outcomes);
        self.release_entries();
        self.sending.recent.expire(now);
    }

    /// Reports that the disk has room again, and retries the writes that wait for it.
    pub fn room_was_made(&mut self, now: Instant, outcomes: &mut Vec<Outcome>) {
        self.writes.retry_now();
        self.step(now, Event::Tick, outcomes);
    }

    /// Lets the partition keep written entries in memory for readers that are a little behind.
    /// Without a budget, they are read from the log. Call it once, before the first batch.
    pub fn set_cache_budget(&mut self, budget: CacheBudget) {
        self.sending.recent.set_budget(budget);
    }

    /// Applies changed settings of the topic.
    pub fn set_config(&mut self, now: Instant, config: LogConfig, outcomes: &mut Vec<Outcome>) {
        let rule = visible_when(&config);
        self.log.set_config(config);
        self.step(now, Event::VisibleWhen(rule), outcomes);
    }

    // ---- Consumers at the end of the log ----

    /// Notes that a consumer has read all that it may. The next batches are then kept in memory.
    pub fn note_consumer_at_end(&mut self) {
        self.sending.recent.note_consumer();
    }

    /// Returns the same batches as [`Log::read`] does from a segment that is not compacted, without
    /// touching the log's files. `None` if they are not in memory.
    pub fn read_recent(
        &self,
        offsets: Range<Offset>,
        bytes_max: usize,
        at_least_one: bool,
    ) -> Option<RecentBatches> {
        let end = offsets.end.min(self.log.segment_end(offsets.start));
        let recent = &self.sending.recent;
        recent.read_batches(offsets.start..end, bytes_max, at_least_one)
    }

    // ---- What is known ----

    /// Whether this replica leads, so that batches may be staged.
    pub fn is_leader(&self) -> bool {
        self.replica.get().is_some_and(Replica::is_leading)
    }

    /// See [`Replica::is_transferring_leadership`].
    pub fn is_transferring_leadership(&self) -> bool {
        self.replica
            .get()
            .is_some_and(Replica::is_transferring_leadership)
    }

    /// Whether this replica leads or knows the leader.
    pub fn knows_leader(&self) -> bool {
        self.replica.get().is_some_and(Replica::knows_leader)
    }

    /// Whether this replica abstains from elections because acknowledged entries may be missing
    /// from its log.
    pub fn is_recovering(&self) -> bool {
        self.replica.get().is_some_and(Replica::is_recovering)
    }

    /// The latest leader epoch that this replica knows.
    pub fn leader_epoch(&self) -> LeaderEpoch {
        match self.replica.get() {
            Some(replica) if !self.is_leader() => replica.term().leader_epoch(),
            _ => self.epoch,
        }
    }

    /// Whether the high watermark may be lower than what a previous leader has shown. That is so
    /// until a majority holds all entries from before this leader's epoch.
    pub fn is_high_watermark_behind(&self) -> bool {
        self.watermarks.visible.offset < self.epoch_start
    }

    /// The start offset of the last epoch that this replica led.
    pub fn epoch_start(&self) -> Offset {
        self.epoch_start
    }

    /// Consumers read below this offset.
    pub fn high_watermark(&self) -> Offset {
        self.watermarks.visible.offset
    }

    /// The last entry, counting staged batches.
    pub fn staged_index(&self) -> LogIndex {
        self.staging.end_index()
    }

    /// The offset after the last staged record.
    pub fn staged_offset(&self) -> Offset {
        self.staging.end_offset()
    }

    /// The last entry that consumers may read.
    pub fn visible_index(&self) -> LogIndex {
        self.watermarks.visible.index
    }

    /// Records below this offset are fsynced by a majority. Retention stays below it.
    pub fn committed_offset(&self) -> Offset {
        self.watermarks.commit.offset
    }

    /// Like [`committed_offset`](Self::committed_offset), but after a start, it includes the checkpoint. A
    /// replica knows no commit until a leader tells it.
    pub fn known_committed_offset(&self) -> Offset {
        let checkpointed = self.log().checkpointed_high_watermark();
        self.committed_offset()
            .max(checkpointed)
            .min(self.log_end_offset())
    }

    /// Below this offset, records are committed, and the results of their transactions are final.
    /// Compaction, the archive and tables stay below it.
    pub fn decided_offset(&self) -> Offset {
        self.log.last_stable_offset(self.committed_offset())
    }

    /// The last entry that is fsynced by a majority.
    pub fn committed_index(&self) -> LogIndex {
        self.watermarks.commit.index
    }

    /// The offset after the last record up to an entry; `None` if the entry is no longer in the
    /// log, or cannot be read.
    pub fn offset_behind(&mut self, index: LogIndex) -> Option<Offset> {
        if index >= self.log.last_index() {
            return Some(self.log.log_end_offset());
        }
        let entries = self.log.entries(index, 1).ok()?;
        let entry = entries.first().filter(|entry| entry.index == index)?;
        Some(entry.next_offset)
    }

    /// The offset after the last written record.
    pub fn log_end_offset(&self) -> Offset {
        self.log.log_end_offset()
    }

    /// The first offset in the log.
    pub fn log_start_offset(&self) -> Offset {
        self.log.log_start_offset()
    }

    /// Consumers with `read_committed` read below this offset.
    pub fn last_stable_offset(&self) -> Offset {
        self.log.last_stable_offset(self.high_watermark())
    }

    /// Whether writes wait for room on a full disk, so that this replica falls behind.
    pub fn awaits_room(&self) -> bool {
        self.steps.retry_at().is_some() || self.writes.retry_at().is_some()
    }

    /// Whether received entries wait for room on a full disk.
    pub fn has_unwritten_entries(&self) -> bool {
        self.offline.is_none() && self.writes.retry_at().is_some()
    }

    /// Whether a write to the log or the journal found the disk full since the last call. Batches
    /// refused by [`stage`](Self::stage) do not count.
    pub fn take_refused(&mut self) -> bool {
        // Not `||`: both flags must be cleared.
        self.writes.take_refused() | self.steps.take_refused()
    }

    /// Whether the journal waits for room on a full disk. This replica takes no part in elections
    /// until it can be written.
    pub fn awaits_journal_room(&self) -> bool {
        self.steps.retry_at().is_some()
    }

    /// Whether the log has failed and the next [`turn`](Self::turn) will take the partition
    /// offline. Until then the replica may still lead, but accepts nothing.
    pub fn is_failing(&self) -> bool {
        self.offline.is_none() && self.log.offline().is_some()
    }

    /// Why the partition is offline, if it is.
    pub fn offline(&self) -> Option<&OfflineReason> {
        self.offline.as_ref()
    }

    /// The log.
    pub fn log(&self) -> &Log {
        &self.log
    }

    /// The log, for reads, compaction and checkpoints. Not for appending.
    pub fn log_mut(&mut self) -> &mut Log {
        &mut self.log
    }
}

#[cfg(test)]
mod tests;
