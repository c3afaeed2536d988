//! The latest entries of a log, in memory for as long as somebody needs them.
//!
//! A batch is a slice of the buffer into which its connection was read, so a few bytes can keep
//! megabytes alive. Therefore an entry has two stages:
//!
//! 1. Until it is written, it is *shared* with the write, which keeps the buffer alive anyway.
//! 2. Then it is dropped, unless a reader has yet to get it. For that reader it is *copied*, and the
//!    copy counts against the broker's [`CacheBudget`].
//!
//! Readers that find an entry missing read it from the log, so a copy may be dropped at any time.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use klamm_model::raft::{LogEntry, Placement};
use klamm_model::{Instant, LogIndex, RecordBatch};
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

    fn charge(&self, bytes: usize) {
        self.used_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    fn refund(&self, bytes: usize) {
        let used = self.used_bytes.fetch_sub(bytes, Ordering::Relaxed);
        assert!(bytes <= used, "only charged bytes are refunded");
    }
}

/// Consecutive entries up to the end of the log: first the copies, then the shared ones.
#[derive(Debug)]
pub(super) struct RecentEntries {
    entries: VecDeque<LogEntry>,
    /// Number of entries at the front that are copies.
    copies: usize,
    /// What the copies are charged.
    copied_bytes: usize,
    /// The limit for `copied_bytes`, so that one partition cannot take the whole budget.
    copied_bytes_max: usize,
    /// The first tick since which there have always been copies.
    copies_since: Option<Instant>,
    budget: CacheBudget,
}

/// How long copies wait for their reader, which may be down. This is shorter than the time after
/// which an idle replica sleeps and gets no more ticks.
const COPIES_AGE_MAX: Duration = Duration::from_secs(1);
/// The places that an empty queue keeps for the next entries.
const IDLE_CAPACITY: usize = 16;

impl RecentEntries {
    pub(super) fn new(copied_bytes_max: usize) -> Self {
        Self {
            entries: VecDeque::new(),
            copies: 0,
            copied_bytes: 0,
            copied_bytes_max,
            copies_since: None,
            budget: CacheBudget::default(),
        }
    }

    pub(super) fn set_budget(&mut self, budget: CacheBudget) {
        assert_eq!(self.copies, 0, "copies are refunded to their own budget");
        self.budget = budget;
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
        let first_shared = self.entries.get(self.copies);
        first_shared.is_some_and(|entry| entry.index() <= written)
    }

    /// Lets go of the buffers of all entries up to `written`, which must be in the log. Those from
    /// `needed_from` on are copied if there is room for all of them.
    pub(super) fn release(&mut self, written: LogIndex, needed_from: LogIndex) {
        self.drop_before(needed_from.min(written.next()));
        if !self.shares_through(written) {
            return;
        }
        let shared = self.entries.range(self.copies..);
        let wanted = shared.take_while(|entry| entry.index() <= written);
        let wanted_bytes: usize = wanted.map(memory_bytes).sum();
        let own_room = self.copied_bytes_max - self.copied_bytes;
        if wanted_bytes > own_room.min(self.budget.free_bytes()) {
            // The entries have no gaps, so the earlier copies have to go, too.
            return self.drop_before(written.next());
        }
        self.budget.charge(wanted_bytes);
        self.copied_bytes += wanted_bytes;
        while self.shares_through(written) {
            detach(&mut self.entries[self.copies]);
            self.copies += 1;
        }
    }

    /// Drops copies whose reader does not come, and the space that a burst of entries has left.
    pub(super) fn expire(&mut self, now: Instant) {
        if self.copies > 0 {
            let since = *self.copies_since.get_or_insert(now);
            if now.since(since) >= COPIES_AGE_MAX {
                let last_copy = self.entries[self.copies - 1].index();
                self.drop_before(last_copy.next());
            }
        }
        if self.entries.is_empty() {
            self.entries.shrink_to(IDLE_CAPACITY);
        }
    }

    fn drop_before(&mut self, end: LogIndex) {
        while let Some(entry) = self.entries.pop_front_if(|entry| entry.index() < end) {
            if self.copies > 0 {
                self.forget_copy(&entry);
            }
        }
    }

    /// Removes the entries from `from` on.
    pub(super) fn truncate(&mut self, from: LogIndex) {
        while let Some(entry) = self.entries.pop_back_if(|entry| entry.index() >= from) {
            if self.entries.len() < self.copies {
                self.forget_copy(&entry);
            }
        }
    }

    fn forget_copy(&mut self, copy: &LogEntry) {
        let bytes = memory_bytes(copy);
        self.budget.refund(bytes);
        self.copied_bytes -= bytes;
        self.copies -= 1;
        if self.copies == 0 {
            assert_eq!(self.copied_bytes, 0, "each copy is refunded once");
            self.copies_since = None;
        }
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

/// The memory of a copy: its batch, and its place in the queue.
fn memory_bytes(entry: &LogEntry) -> usize {
    entry.size_bytes() + size_of::<LogEntry>()
}

/// Moves the entry's batch into an allocation of its own. Entries without records have one already.
fn detach(entry: &mut LogEntry) {
    if let LogEntry::Records(entry) = entry {
        let copy = RecordBatch::parse_trusted(&mut entry.batch.to_bytes());
        entry.batch = copy.expect("it is a copy of a valid batch");
    }
}
