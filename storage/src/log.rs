//! One partition's log on disk: its segments and their metadata.
//!
//! A [`Log`] is plain data for one thread. It holds both kinds of Raft entries: those with records
//! (batches in `.log` files) and those without (in the [`Journal`]). For each segment it knows the
//! first offset and the first log index. Slow operations are returned as tickets: [`AppendTicket`],
//! [`SyncTicket`], [`PrepareTicket`], [`DeleteTicket`], [`PopulateTicket`].
//!
//! Errors:
//! - A full disk, or a lack of file descriptors, is [`AppendError::NoSpace`]. Nothing has changed,
//!   and a later attempt may succeed.
//! - Any other failed write, and every failed fsync, takes the log offline until it is reopened.
//! - Damaged bytes are [`ReadError::Corrupt`], and record bytes that the disk fails to read are
//!   [`ReadError::Unreadable`]. Only the reader that hits them is affected. A [`LogCheck`] finds both
//!   before readers do, and a [`PatchTicket`] overwrites damaged bytes with intact ones.

mod aborted;
mod append;
mod check;
mod close;
mod compact;
mod copy;
mod cursors;
mod cut;
mod derived;
mod entries;
mod export;
mod files;
mod finish;
mod indexes;
mod lookup;
mod losses;
mod open;
mod plan;
mod populate;
mod read;
mod recover;
mod removal;
mod repair;
mod sending;
mod snapshots;
mod spare;
mod swap;
mod sync;
mod tail;
mod types;
mod verify;
mod write;
mod writeback;

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use klamm_model::raft::{HardState, MetaEntry, MetaKind};
use klamm_model::record_batch::BatchHeader;
use klamm_model::{
    Instant, LeaderEpoch, LogIndex, Offset, ProducerId, Term, Timestamp, TopicId, TopicPartition,
};

use crate::disk::{self, Disk, DiskCalls, DiskError};
use crate::journal::{GroupId, GroupState, Journal};
use crate::log_dir::IncompleteLogs;
use crate::segment::mappings::Mappings;
use crate::segment::{Segment, Spare};
use crate::{LeaderEpochs, ProducerState};

pub use check::{CheckDone, CheckTicket, LogCheck};
pub use compact::{CleanableRange, CompactionRule};
pub use copy::{ManifestTicket, PartRead, PartTicket};
pub use cut::CutOutcome;
pub use export::{Export, ExportError, ExportReader, ExportTicket};
pub use files::LogFiles;
pub(crate) use files::SegmentFiles;
pub(crate) use finish::epochs_of;
pub(crate) use open::{OpenLog, parse_name};
pub use populate::{Attempt, PopulateDone, PopulateTicket};
pub(crate) use read::has_expected_epoch;
pub use removal::DeleteTicket;
pub use repair::{PatchDone, PatchError, PatchTicket};
pub use sending::FileRange;
pub use spare::{PrepareDone, PrepareTicket};
pub use swap::{SwapDone, SwapTicket};
pub use sync::{SyncDone, SyncTicket, SyncedEnd};
pub(crate) use tail::AppendedBytes;
pub use types::{
    AppendError, AppendOutcome, AppendRefused, Damage, EntryInfo, LogConfig, OfflineError,
    OpenLogError, ReadError, ReadResult, TimestampOffset,
};
pub use write::{AppendDone, AppendTicket};
pub use writeback::WritebackTicket;

/// One partition on disk: a sequence of Raft entries, most of which are batches of records.
///
/// An entry has a *log index*, and a record has an *offset*. A batch takes one index and as many
/// offsets as it has records. An entry without records, such as the no-op that begins a term, takes
/// an index and no offset, so consumers never see it.
///
/// # Example
///
/// | index | term | entry | offsets | stored in |
/// |---:|---:|---|---|---|
/// | 1 | 1 | no-op | | journal |
/// | 2 | 1 | batch | 0, 1, 2 | `00000000000000000000.log` |
/// | 3 | 1 | batch | 3 | `00000000000000000000.log` |
/// | 4 | 2 | no-op | | journal |
/// | 5 | 2 | batch | 4, 5 | `00000000000000000004.log` |
///
/// Here [`log_end_offset`](Self::log_end_offset) is 6. A [`read`](Self::read) from offset 1 begins
/// with the whole batch of index 2. If the last sync came after index 3,
/// [`recovery_point`](Self::recovery_point) is 4, and a power failure may take the batch of index 5.
/// If a leader of term 3 has other entries from index 4 on, [`truncate_from`](Self::truncate_from)
/// removes the last two, and the next record gets offset 4 again.
///
/// # Invariants
///
/// - Appended entries continue the log: indexes and offsets have no gaps, and terms never decrease.
///   Only compaction leaves gaps.
/// - The leader epoch in a batch is its term, whose no-op was synced before the batch was written.
/// - One append is in progress at a time. Until it is done, the log has its old end.
/// - Records below the recovery point survive a power failure. Opening the log cuts a torn end only
///   above it.
/// - Indexes and the state of producers can be rebuilt from the batches and the journal.
/// - After a failed fsync the log is offline, because memory and disk may differ.
#[derive(Debug)]
pub struct Log {
    place: LogLocation,
    topic_partition: TopicPartition,
    config: LogConfig,
    /// Ordered by base offset; the last one is the active segment.
    segments: Vec<Segment>,
    log_start: Offset,
    /// The group's state in the journal, as of this log's last change to it.
    raft: GroupState,
    epochs: LeaderEpochs,
    /// Whether `epochs` have changed since their file was written.
    are_epochs_outdated: bool,
    producers: ProducerState,
    /// Offsets of the producer `.snapshot` files.
    snapshots: BTreeSet<Offset>,
    /// Bytes appended since the last producer snapshot.
    bytes_since_snapshot: u64,
    deferred_snapshot: Option<derived::DeferredSnapshot>,
    next_index: LogIndex,
    durable: sync::SyncState,
    spare: Option<Spare>,
    spare_wanted: bool,
    spares_made: u64,
    /// Whether an [`AppendTicket`] is outstanding.
    appending: bool,
    /// The planned segments of entries that are not appended yet, if any.
    placed: Option<plan::PlannedEnd>,
    /// Reused memory for the plan of the next append, which nearly always has one run.
    spare_runs: Vec<plan::Run>,
    /// The end of the compacted part.
    cleaned_to: Offset,
    /// Whether compaction hit damage. It is then not tried again.
    uncleanable: bool,
    /// The offsets of the segments that a compacted copy is replacing.
    swapping: Option<std::ops::Range<Offset>>,
    cursors: cursors::Cursors,
    open_indexes: indexes::OpenIndexes,
    tail: tail::Tail,
    just_loaded: Option<verify::JustLoaded>,
    losses: losses::Losses,
    known_damage: repair::KnownDamage,
    /// Number of times that the end of the log was truncated.
    truncations: u64,
    offline: Option<OfflineError>,
    closed: bool,
}

/// The location of a log, and what it shares with the other logs of its directory.
#[derive(Clone, Debug)]
pub(crate) struct LogLocation {
    pub(crate) disk: Arc<dyn Disk>,
    /// `disk` counts its own calls. Loading mapped pages does not go through it.
    pub(crate) calls: Arc<DiskCalls>,
    /// The permanent id of the log directory.
    pub(crate) directory_id: TopicId,
    pub(crate) directory: Arc<Path>,
    pub(crate) group: GroupId,
    pub(crate) journal: Arc<Journal>,
    pub(crate) incomplete: Arc<IncompleteLogs>,
    pub(crate) mappings: Arc<Mappings>,
    pub(crate) appended: AppendedBytes,
}

/// Kafka's file of leader epochs.
const EPOCHS_FILE: &str = "leader-epoch-checkpoint";

impl Log {
    /// The log's partition.
    pub fn topic_partition(&self) -> &TopicPartition {
        &self.topic_partition
    }

    /// The partition's Raft group.
    pub fn group(&self) -> GroupId {
        self.place.group
    }

    /// The journal that all logs of the directory share.
    pub fn journal(&self) -> &Arc<Journal> {
        &self.place.journal
    }

    /// The running calls to the disk, of all logs of the directory.
    pub fn disk_calls(&self) -> &Arc<DiskCalls> {
        &self.place.calls
    }

    /// The log's settings.
    pub fn config(&self) -> &LogConfig {
        &self.config
    }

    /// Changes the settings. They apply from the next append on.
    pub fn set_config(&mut self, config: LogConfig) {
        self.config = config;
    }

    /// The first offset that clients may read.
    pub fn log_start_offset(&self) -> Offset {
        self.log_start
    }

    /// The offset that the next record will get.
    pub fn log_end_offset(&self) -> Offset {
        self.active().end_offset()
    }

    /// Log index of the first existing Raft entry.
    pub fn first_index(&self) -> LogIndex {
        self.raft.first_index()
    }

    /// Term of the entry before [`first_index`](Self::first_index); zero if there was none.
    pub fn prev_term(&self) -> Term {
        let anchor = self.raft.anchor.as_ref();
        anchor.map_or(Term::ZERO, |anchor| anchor.prev_term)
    }

    /// Log index of the last Raft entry, with or without records; `first_index - 1` if the log has
    /// no entry.
    pub fn last_index(&self) -> LogIndex {
        LogIndex(self.next_index.0 - 1)
    }

    /// Term of the last entry; [`prev_term`](Self::prev_term) if the log has no entry.
    pub fn last_term(&self) -> Term {
        // Not searched in the entries without records, because every append needs it, and an
        // archived topic has thousands of them.
        let latest = self.epochs.latest().and_then(LeaderEpoch::term);
        latest.unwrap_or(Term::ZERO)
    }

    /// Term of an existing entry, or of the one before the first.
    pub fn term_at(&self, index: LogIndex) -> Term {
        // An entry has the term of the last no-op before it, because each term begins with a no-op.
        let noops = self.raft.metas.iter().rev().filter(|meta| is_noop(meta));
        let mut begun = noops.skip_while(|meta| meta.index > index);
        begun.next().map_or(self.prev_term(), |noop| noop.term)
    }

    /// The offset before which everything is durable.
    pub fn recovery_point(&self) -> Offset {
        self.durable.synced().offset
    }

    /// The last durable entry. For entries without records, this also requires that the journal is
    /// synced.
    pub fn synced_index(&self) -> LogIndex {
        self.durable.synced().index
    }

    /// Total size of all segments, without their indexes.
    pub fn size_bytes(&self) -> u64 {
        self.segments.iter().map(Segment::length).sum()
    }

    /// Total size of the segments that end at or before `bound`, without their indexes.
    pub fn size_bytes_before(&self, bound: Offset) -> u64 {
        let segments = self.segments.iter();
        let before = segments.take_while(|segment| segment.end_offset() <= bound);
        before.map(Segment::length).sum()
    }

    /// Total size of the segments that begin at or after `offset`, without their indexes.
    pub fn size_bytes_from(&self, offset: Offset) -> u64 {
        let segments = self.segments.iter().rev();
        let from = segments.take_while(|segment| segment.base_offset() >= offset);
        from.map(Segment::length).sum()
    }

    /// Approximate size of the records from `offset` on. Assumes that all records of a segment are
    /// equally large.
    pub fn size_bytes_after(&self, offset: Offset) -> u64 {
        let segments = self.segments.iter().rev();
        let after = segments.take_while(|segment| segment.end_offset() > offset);
        let part = |segment: &Segment| {
            let base = segment.base_offset();
            let end = segment.end_offset();
            let records = end.since(base.max(offset)) as f64 / end.since(base) as f64;
            (segment.length() as f64 * records) as u64
        };
        after.map(part).sum()
    }

    /// Number of segments; at least one.
    pub fn segment_count(&self) -> usize {
        self.segments.len()
    }

    /// Why the log is offline, if it is.
    pub fn offline(&self) -> Option<&OfflineError> {
        self.offline.as_ref()
    }

    /// Takes the log offline because of a failure seen elsewhere on its disk.
    pub fn set_offline(&mut self, cause: DiskError) {
        self.offline.get_or_insert(OfflineError { cause });
    }

    /// Takes the log offline because another log is about to replace its directory. Anyone who
    /// still holds this log will get an error.
    pub fn retire(&mut self) {
        let path = self.place.directory.to_path_buf();
        self.set_offline(DiskError::NotFound { path });
    }

    /// The group's members before the first membership change in [`metas`](Self::metas), as encoded
    /// by the consensus core. Empty if it never recorded any. `metas` keeps all membership changes,
    /// including those from before [`first_index`](Self::first_index).
    pub fn anchored_members(&self) -> Bytes {
        let anchor = self.raft.anchor.as_ref();
        anchor.map_or_else(Bytes::new, |anchor| anchor.members.clone())
    }

    // ---- Raft state in the journal ----

    /// Term, vote and the last known commit.
    pub fn hard_state(&self) -> HardState {
        self.raft.hard_state
    }

    /// Records term, vote and commit. Durable once the journal is synced.
    pub fn save_hard_state(&mut self, hard_state: HardState) -> Result<(), AppendError> {
        self.online()?;
        let saved = self
            .place
            .journal
            .save_hard_state(self.place.group, hard_state);
        self.check_journaled(saved)?;
        self.raft.hard_state = hard_state;
        Ok(())
    }

    /// The entries without records, by index. Includes all membership changes, even from before
    /// [`first_index`](Self::first_index).
    pub fn metas(&self) -> &[MetaEntry] {
        &self.raft.metas
    }

    /// Syncs the journal, which covers this log and all others of the directory. Blocks on the
    /// disk.
    pub fn sync_journal(&mut self) -> Result<(), AppendError> {
        self.online()?;
        let synced = self.place.journal.sync();
        self.check_journaled(synced)
    }

    /// Appends an entry without records. The journal must be synced before a batch of its term is
    /// appended. Panics if the entry does not follow the last one.
    pub fn append_meta(&mut self, entry: &MetaEntry) -> Result<(), AppendError> {
        self.online()?;
        assert!(
            !self.appending,
            "an append is finished before the next entry"
        );
        assert_eq!(entry.index, self.next_index, "entries follow each other");
        assert_eq!(
            entry.at_offset,
            self.log_end_offset(),
            "an entry without records stands at the end"
        );
        assert!(
            entry.term > self.last_term() || (entry.term == self.last_term() && !is_noop(entry)),
            "a term begins with one no-op term={} last={}",
            entry.term.get(),
            self.last_term().get()
        );
        let appended = self.place.journal.append_meta(self.place.group, entry);
        self.check_journaled(appended)?;
        self.raft.metas.push(entry.clone());
        self.next_index = entry.index.next();
        if is_noop(entry)
            && self
                .epochs
                .assign(entry.term.leader_epoch(), entry.at_offset)
        {
            self.are_epochs_outdated = true;
        }
        Ok(())
    }

    // ---- Producers, epochs, and unsynced records ----

    /// The end of what consumers of committed records may read (exclusive). With the commit offset
    /// as `bound`, the end of the records whose transactions have a final result.
    pub fn last_stable_offset(&self, bound: Offset) -> Offset {
        let unstable = self.producers.first_unstable_offset(bound);
        // Records of an open transaction may have been deleted.
        let unstable = unstable.map(|unstable| unstable.max(self.log_start));
        unstable.map_or(bound, |unstable| unstable.min(bound))
    }

    /// Tells the log that records below this offset are fsynced by a majority.
    pub fn committed(&mut self, commit_offset: Offset) {
        self.producers.committed(commit_offset);
    }

    /// The state of idempotent producers.
    pub fn producers(&self) -> &ProducerState {
        &self.producers
    }

    /// See [`ProducerState::note_refused`].
    pub fn note_refused(&mut self, header: &BatchHeader, now: Timestamp) {
        self.producers.note_refused(header, now);
    }

    /// See [`ProducerState::note_accepted`].
    pub fn note_accepted(&mut self, producer_id: ProducerId) {
        self.producers.note_accepted(producer_id);
    }

    /// See [`ProducerState::forget_copied`].
    pub fn forget_copied_producers(&mut self, ids_end: ProducerId, end: Offset) {
        self.producers.forget_copied(ids_end, end);
    }

    /// Forgets producers that have been idle for `producer.id.expiration.ms`.
    pub fn expire_producers(&mut self, now: Timestamp) -> usize {
        self.producers
            .expire(now, self.config.producer_id_expiration_ms)
    }

    /// The start offset of each leader epoch.
    pub fn leader_epochs(&self) -> &LeaderEpochs {
        &self.epochs
    }

    /// Returns a ticket that writes Kafka's file of leader epochs, if they have changed. Only Kafka's tools
    /// read the file, so an election does not wait for it. The ticket has to end before the log is closed.
    pub fn begin_writing_epochs(&mut self) -> Option<EpochsTicket> {
        let is_due = std::mem::take(&mut self.are_epochs_outdated) && self.offline.is_none();
        is_due.then(|| EpochsTicket {
            place: self.place.clone(),
            epochs: self.epochs.clone(),
        })
    }

    /// Answers OffsetForLeaderEpoch; `None` where Kafka answers "undefined".
    pub fn epoch_end_offset(&self, epoch: LeaderEpoch) -> Option<(LeaderEpoch, Offset)> {
        self.epochs.end_offset_of(epoch, self.log_end_offset())
    }

    /// Whether a [`SyncTicket`] is outstanding.
    pub fn is_syncing(&self) -> bool {
        self.durable.is_syncing()
    }

    /// Number of appended records that no started sync covers.
    pub fn unsynced_records(&self) -> u64 {
        self.durable.unsynced_records()
    }

    /// When the next sync is due according to `flush.ms` and `flush.messages`; `None` if there is
    /// nothing to sync. Must be called after each turn in which something was appended, because the
    /// first call after an append starts the `flush.ms` period. Logs have different phases within that
    /// period, so that their syncs do not all begin at once.
    pub fn sync_deadline(&mut self, now: Instant) -> Option<Instant> {
        let phase = sync::phase_of(self.place.group);
        self.durable.deadline(now, &self.config, phase)
    }

    // ---- Helpers for the submodules ----

    fn active(&self) -> &Segment {
        self.segments.last().expect("a log has a segment")
    }

    fn active_mut(&mut self) -> &mut Segment {
        self.segments.last_mut().expect("a log has a segment")
    }

    fn disk(&self) -> Arc<dyn Disk> {
        Arc::clone(&self.place.disk)
    }

    fn online(&self) -> Result<(), OfflineError> {
        assert!(!self.closed, "a closed log is not used");
        match &self.offline {
            Some(offline) => Err(offline.clone()),
            None => Ok(()),
        }
    }

    /// Passes a result on. Any error except a refusal takes the log offline.
    fn check_journaled(
        &mut self,
        result: Result<(), crate::JournalError>,
    ) -> Result<(), AppendError> {
        result.map_err(|error| self.remember_offline(error.into()))
    }

    fn remember_offline(&mut self, error: AppendError) -> AppendError {
        if let AppendError::Offline(offline) = &error {
            self.offline.get_or_insert(offline.clone());
        }
        error
    }

    fn go_offline(&mut self, cause: DiskError) -> OfflineError {
        self.offline.get_or_insert(OfflineError { cause }).clone()
    }

    /// Like [`go_offline`](Self::go_offline), but for reads: if only a file descriptor was missing,
    /// the log stays online and the read can be repeated.
    fn unreadable(&mut self, cause: DiskError) -> OfflineError {
        match cause.is_no_files() {
            true => OfflineError { cause },
            false => self.go_offline(cause),
        }
    }

    /// The next entry with records after `index`.
    fn next_data_index(&self, index: LogIndex) -> LogIndex {
        next_data_index(&self.raft.metas, index)
    }
}

pub(crate) fn is_noop(meta: &MetaEntry) -> bool {
    meta.kind == MetaKind::Noop
}

fn next_data_index(metas: &[MetaEntry], index: LogIndex) -> LogIndex {
    let mut next = index.next();
    let at = metas.partition_point(|meta| meta.index < next);
    for meta in &metas[at..] {
        if meta.index != next {
            break;
        }
        next = next.next();
    }
    next
}

/// Writes Kafka's file of leader epochs, on any thread. It is not synced, because the journal is
/// authoritative.
#[derive(Debug)]
#[must_use = "nothing is written until the ticket runs"]
pub struct EpochsTicket {
    place: LogLocation,
    epochs: LeaderEpochs,
}

impl EpochsTicket {
    /// Writes the file. Blocks on the disk.
    pub fn run(self) -> Result<(), DiskError> {
        write_epochs(&self.place, &self.epochs)
    }
}

fn write_epochs(place: &LogLocation, epochs: &LeaderEpochs) -> Result<(), DiskError> {
    let path = place.directory.join(EPOCHS_FILE);
    let beside = disk::temporary_name(&path);
    let text = epochs.encode();
    let file = place.disk.open(&beside, disk::OpenMode::Truncate)?;
    file.write_at(&mut [std::io::IoSlice::new(text.as_bytes())], 0)?;
    place.disk.rename(&beside, &path)
}

#[cfg(test)]
mod tests;
