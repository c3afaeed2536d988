//! The latest entries of a log, in memory for as long as somebody needs them.
//!
//! A batch is a slice of the buffer into which its connection was read, so a few bytes can keep
//! megabytes alive. Therefore an entry has two stages:
//!
//! 1. Until it is written, it is *shared* with the write, which keeps the buffer alive anyway.
//! 2. Then it is dropped, unless a reader may still want it: a follower that is a little behind, or a
//!    consumer at the end of the log. For them it is *copied*, and the copy counts against the
//!    broker's [`CacheBudget`].
//!
//! Readers that find an entry missing read it from the log, so a copy may be dropped at any time. But
//! the log's last page is locked whenever the kernel writes it to the disk, and a reader would wait.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use klamm_model::raft::{LogEntry, Placement};
use klamm_model::{Instant, LogIndex, Offset, RecordBatch};
use klamm_storage::Log;

/// The memory for copies of recent entries, which all partitions of a broker share. The default
/// allows no copies.
#[derive(Clone, Debug, Default)]
pub struct CacheBudget {
    /// The size of all copies. Only the partitions' thread changes it; any thread may read it.
    pub used_bytes: Arc<AtomicUsize>,
    /// The limit for `used_bytes`.
    pub bytes_max: usize,
}

impl CacheBudget {
    fn free_bytes(&self) -> usize {
        let used = self.used_bytes.load(Ordering::Relaxed);
        self.bytes_max.saturating_sub(used)
    }

    /// Whether partitions have to make do with their newest copies, so that all get some.
    fn is_scarce(&self) -> bool {
        self.free_bytes() < self.bytes_max / 2
    }

    fn charge(&self, bytes: usize) {
        self.used_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    fn refund(&self, bytes: usize) {
        let used = self.used_bytes.fetch_sub(bytes, Ordering::Relaxed);
        assert!(bytes <= used, "only charged bytes are refunded");
    }
}

/// Consecutive whole batches for a consumer, from memory.
#[derive(Debug)]
pub struct RecentBatches {
    /// The batches, as the log has them.
    pub batches: Vec<Bytes>,
    /// From the first offset of the first batch up to the offset at which to continue.
    pub offsets: Range<Offset>,
}

/// Consecutive entries up to the end of the log: first the copies, then the shared ones.
#[derive(Debug)]
pub(super) struct RecentEntries {
    entries: VecDeque<LogEntry>,
    /// The allocations of the first entries, which are copies. Empty for an entry without records.
    copies: VecDeque<Bytes>,
    /// What the copies are charged.
    copied_bytes: usize,
    /// The limit for `copied_bytes`, so that one partition cannot take the whole budget.
    copied_bytes_max: usize,
    expiry: Option<Expiry>,
    /// Whether a consumer has reached the end of the log lately.
    has_consumers: bool,
    /// Whether one has done so since the last expiry.
    was_consumed: bool,
    budget: CacheBudget,
}

/// The next time at which copies are dropped.
#[derive(Clone, Copy, Debug)]
struct Expiry {
    at: Instant,
    /// The newest copy at the previous expiry. Later ones stay for another period.
    through: LogIndex,
}

/// How long copies wait at least for their reader, which may be down.
const COPIES_AGE: Duration = Duration::from_secs(1);
/// How far consumers may be behind the end of the log and still find copies.
const CONSUMER_BYTES_MAX: usize = 128 << 10;
/// Larger writes are not copied for consumers, because sending them from their file costs less.
const CONSUMER_WRITE_BYTES_MAX: usize = 64 << 10;
/// The places that an empty queue keeps for the next entries.
const IDLE_CAPACITY: usize = 16;

impl RecentEntries {
    pub(super) fn new(copied_bytes_max: usize) -> Self {
        Self {
            entries: VecDeque::new(),
            copies: VecDeque::new(),
            copied_bytes: 0,
            copied_bytes_max,
            expiry: None,
            has_consumers: false,
            was_consumed: false,
            budget: CacheBudget::default(),
        }
    }

    pub(super) fn set_budget(&mut self, budget: CacheBudget) {
        assert!(
            self.copies.is_empty(),
            "copies are refunded to their own budget"
        );
        self.budget = budget;
    }

    /// Notes that a consumer has reached the end of the log, and will ask for the next entries.
    pub(super) fn note_consumer(&mut self) {
        self.has_consumers = true;
        self.was_consumed = true;
    }

    /// Whether the next entries have to be [pushed](Self::push) even if there are no followers: for
    /// consumers, or because those in memory must reach the end of the log.
    pub(super) fn wants_entries(&self) -> bool {
        self.has_consumers || !self.entries.is_empty()
    }

    /// Adds the next entry of the log, which is not written yet.
    pub(super) fn push(&mut self, entry: LogEntry) {
        self.entries.push_back(entry);
    }

    /// Index of the first entry in memory.
    pub(super) fn first(&self) -> Option<LogIndex> {
        self.entries.front().map(LogEntry::index)
    }

    /// Whether an entry up to `written` still shares its buffer.
    pub(super) fn shares_through(&self, written: LogIndex) -> bool {
        let first_shared = self.entries.get(self.copies.len());
        first_shared.is_some_and(|entry| entry.index() <= written)
    }

    /// Lets go of the buffers of all entries up to `written`, which must be in the log. Those that
    /// consumers may want, and those from `needed_from` on, are copied if there is room for all of them.
    pub(super) fn release(&mut self, written: LogIndex, needed_from: LogIndex) {
        let needed_from = needed_from.min(written.next());
        let new_bytes = self.shared_bytes_through(written);
        if self.has_consumers && new_bytes <= CONSUMER_WRITE_BYTES_MAX {
            self.make_room_for_consumers(new_bytes, needed_from);
            return self.copy_through(written, new_bytes);
        }
        self.drop_before(needed_from);
        self.copy_through(written, self.shared_bytes_through(written));
    }

    /// The memory that copies of the shared entries up to `written` would take.
    fn shared_bytes_through(&self, written: LogIndex) -> usize {
        let shared = self.entries.range(self.copies.len()..);
        let wanted = shared.take_while(|entry| entry.index() <= written);
        wanted.map(memory_bytes).sum()
    }

    /// Drops the oldest copies that only consumers could want, until `new_bytes` more fit.
    fn make_room_for_consumers(&mut self, new_bytes: usize, needed_from: LogIndex) {
        while !self.copies.is_empty()
            && self.entries[0].index() < needed_from
            && (self.copied_bytes + new_bytes > CONSUMER_BYTES_MAX || self.budget.is_scarce())
        {
            self.drop_first();
        }
    }

    /// Copies the shared entries up to `written`, which take `bytes`. Drops them if there is no room.
    fn copy_through(&mut self, written: LogIndex, bytes: usize) {
        if bytes == 0 {
            return;
        }
        let own_room = self.copied_bytes_max - self.copied_bytes;
        if bytes > own_room.min(self.budget.free_bytes()) {
            // The entries have no gaps, so the earlier copies have to go, too.
            return self.drop_before(written.next());
        }
        self.budget.charge(bytes);
        self.copied_bytes += bytes;
        while self.shares_through(written) {
            let copy = detach(&mut self.entries[self.copies.len()]);
            self.copies.push_back(copy);
        }
    }

    /// When [`expire`](Self::expire) has to be called; `None` if there are no copies.
    pub(super) fn next_expiry(&self) -> Option<Instant> {
        let due = self.expiry.map_or(Instant::START, |expiry| expiry.at);
        (!self.copies.is_empty()).then_some(due)
    }

    /// Drops copies whose reader does not come, and the space that a burst of entries has left.
    pub(super) fn expire(&mut self, now: Instant) {
        if let Some(expiry) = self.expiry.take_if(|expiry| expiry.at <= now) {
            while !self.copies.is_empty() && self.entries[0].index() <= expiry.through {
                self.drop_first();
            }
            self.has_consumers = std::mem::take(&mut self.was_consumed);
        }
        if let Some(last) = self.copies.len().checked_sub(1) {
            self.expiry.get_or_insert(Expiry {
                at: now + COPIES_AGE,
                through: self.entries[last].index(),
            });
        }
        if self.entries.is_empty() {
            self.entries.shrink_to(IDLE_CAPACITY);
            self.copies.shrink_to(IDLE_CAPACITY);
        }
    }

    fn drop_before(&mut self, end: LogIndex) {
        while self.first().is_some_and(|first| first < end) {
            self.drop_first();
        }
    }

    fn drop_first(&mut self) {
        let entry = self.entries.pop_front().expect("the caller has seen it");
        if self.copies.pop_front().is_some() {
            self.refund(&entry);
        }
    }

    /// Removes the entries from `from` on.
    pub(super) fn truncate(&mut self, from: LogIndex) {
        while let Some(entry) = self.entries.pop_back_if(|entry| entry.index() >= from) {
            if self.entries.len() < self.copies.len() {
                self.copies.pop_back();
                self.refund(&entry);
            }
        }
    }

    fn refund(&mut self, copy: &LogEntry) {
        let bytes = memory_bytes(copy);
        self.budget.refund(bytes);
        self.copied_bytes -= bytes;
        if self.copies.is_empty() {
            assert_eq!(self.copied_bytes, 0, "each copy is refunded once");
        }
    }

    /// Like [`Log::read`]; `None` unless all of these batches have copies.
    pub(super) fn read_batches(
        &self,
        offsets: Range<Offset>,
        bytes_max: usize,
        at_least_one: bool,
    ) -> Option<RecentBatches> {
        let batch_at = |at: usize| match &self.entries[at] {
            LogEntry::Records(entry) => Some((at, &entry.batch)),
            LogEntry::Meta(_) => None,
        };
        let copied = || (0..self.copies.len()).filter_map(batch_at);
        let (_, oldest) = copied().next()?;
        if offsets.start < oldest.base_offset() {
            return None;
        }
        // Backwards, because most consumers lack only the last batch.
        let (first_at, first) =
            copied().rfind(|(_, batch)| batch.base_offset() <= offsets.start)?;
        if first.last_offset() < offsets.start {
            return None;
        }
        let mut read = RecentBatches {
            batches: Vec::new(),
            offsets: offsets.start..offsets.start,
        };
        let mut bytes = 0;
        for (at, batch) in (first_at..self.copies.len()).filter_map(batch_at) {
            bytes += batch.size_bytes();
            let fits = bytes <= bytes_max || at_least_one && at == first_at;
            if !fits || batch.next_offset() > offsets.end {
                return Some(read);
            }
            read.batches.push(self.copies[at].clone());
            read.offsets = first.base_offset()..batch.next_offset();
        }
        // The log may have later batches that are still shared, because a change of the journal waits.
        (read.offsets.end == offsets.end).then_some(read)
    }

    /// Fills in where segments begin, for entries that arrived without this information. All
    /// entries must be in the log.
    pub(super) fn settle(&mut self, log: &Log) {
        for entry in &mut self.entries {
            if let LogEntry::Records(entry) = entry
                && entry.placement == Placement::Undecided
            {
                entry.placement = log.placement_at(entry.batch.base_offset());
            }
        }
    }

    /// Returns up to `count` entries from `first` on, with at most `bytes_max` unless the first batch
    /// alone is larger; `None` if the first entry is not in memory.
    pub(super) fn read(
        &self,
        first: LogIndex,
        count: usize,
        bytes_max: usize,
    ) -> Option<Vec<LogEntry>> {
        let at = usize::try_from(first.0.checked_sub(self.first()?.0)?).ok()?;
        let mut bytes = 0;
        let fits = |entry: &&LogEntry| {
            let is_first = bytes == 0;
            bytes += entry.size_bytes();
            is_first || bytes <= bytes_max
        };
        let wanted = self.entries.iter().skip(at).take(count);
        let entries: Vec<_> = wanted.take_while(fits).cloned().collect();
        (!entries.is_empty()).then_some(entries)
    }
}

impl Drop for RecentEntries {
    fn drop(&mut self) {
        self.budget.refund(self.copied_bytes);
    }
}

/// The memory of a copy: its batch, and its places in the queues.
fn memory_bytes(entry: &LogEntry) -> usize {
    entry.size_bytes() + size_of::<LogEntry>() + size_of::<Bytes>()
}

/// Moves the entry's batch into an allocation of its own, and returns that. Entries without records
/// have one already.
fn detach(entry: &mut LogEntry) -> Bytes {
    let LogEntry::Records(entry) = entry else {
        return Bytes::new();
    };
    let copy = entry.batch.to_bytes();
    let batch = RecordBatch::parse_trusted(&mut copy.clone());
    entry.batch = batch.expect("it is a copy of a valid batch");
    copy
}
