//! Holds entries until they can be written, in order. A batch is written only after the no-op of
//! its term is durable; otherwise a crash could leave a batch whose term is unknown.

use std::collections::VecDeque;

use klamm_model::LogIndex;
use klamm_model::raft::{DataEntry, LogEntry, MetaEntry};

use crate::{Effect, JournalTicket};

/// The entries that are not released to the driver yet, and the journal record that they wait for.
#[derive(Debug)]
pub(crate) struct WriteQueue {
    waiting: VecDeque<Run>,
    /// The journal record being written, and its last entry.
    in_journal: Option<(JournalTicket, LogIndex)>,
    /// The last entry released to the driver.
    released: LogIndex,
    /// The size of the waiting batches.
    bytes: u64,
}

/// Consecutive entries of the same kind.
#[derive(Debug)]
enum Run {
    Batches(Vec<DataEntry>),
    Metas(Vec<MetaEntry>),
}

impl WriteQueue {
    pub(crate) fn new(last: LogIndex) -> Self {
        Self {
            waiting: VecDeque::new(),
            in_journal: None,
            released: last,
            bytes: 0,
        }
    }

    /// Appends entries with records.
    pub(crate) fn push_batches(&mut self, entries: Vec<DataEntry>) {
        self.bytes += DataEntry::size_bytes_of(&entries);
        match self.waiting.back_mut() {
            Some(Run::Batches(batches)) => batches.extend(entries),
            _ if entries.is_empty() => {}
            _ => self.waiting.push_back(Run::Batches(entries)),
        }
    }

    /// Appends an entry.
    pub(crate) fn push(&mut self, entry: LogEntry) {
        self.bytes += entry.size_bytes() as u64;
        match (entry, self.waiting.back_mut()) {
            (LogEntry::Records(entry), Some(Run::Batches(batches))) => batches.push(entry),
            (LogEntry::Records(entry), _) => {
                self.waiting.push_back(Run::Batches(vec![entry]));
            }
            (LogEntry::Meta(entry), Some(Run::Metas(metas))) => metas.push(entry),
            (LogEntry::Meta(entry), _) => self.waiting.push_back(Run::Metas(vec![entry])),
        }
    }

    /// The entries without records that can be written to the journal now. The caller then reports
    /// their ticket with [`journaled`](Self::journaled).
    pub(crate) fn take_metas(&mut self) -> Vec<MetaEntry> {
        if self.in_journal.is_some() {
            return Vec::new();
        }
        match self
            .waiting
            .pop_front_if(|run| matches!(run, Run::Metas(_)))
        {
            Some(Run::Metas(metas)) => metas,
            _ => Vec::new(),
        }
    }

    /// Called when the entries from [`take_metas`](Self::take_metas) are passed on to the journal.
    pub(crate) fn journaled(&mut self, ticket: JournalTicket, last: LogIndex) {
        self.in_journal = Some((ticket, last));
        self.released = last;
    }

    /// Called when the journal is durable up to a ticket. Returns the last entry that became
    /// durable with it.
    pub(crate) fn journal_synced(&mut self, ticket: JournalTicket) -> Option<LogIndex> {
        let (_, last) = self.in_journal.take_if(|(own, _)| ticket.covers(*own))?;
        Some(last)
    }

    /// Releases the batches that no longer have to wait.
    pub(crate) fn release_batches(&mut self, effects: &mut Vec<Effect>) {
        if self.in_journal.is_some() {
            return;
        }
        let batches = self
            .waiting
            .pop_front_if(|run| matches!(run, Run::Batches(_)));
        if let Some(Run::Batches(entries)) = batches {
            self.bytes -= DataEntry::size_bytes_of(&entries);
            self.released = entries.last().map_or(self.released, |entry| entry.index);
            effects.extend(Effect::append(entries));
        }
    }

    /// The size of the batches that are not released yet.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The last entry released to the driver.
    pub(crate) fn released(&self) -> LogIndex {
        self.released
    }

    /// Removes the entries after `last`. Returns whether some of them had been released.
    pub(crate) fn truncate(&mut self, last: LogIndex) -> bool {
        self.bytes = 0;
        for run in &mut self.waiting {
            match run {
                Run::Batches(entries) => {
                    entries.retain(|entry| entry.index <= last);
                    self.bytes += DataEntry::size_bytes_of(entries);
                }
                Run::Metas(entries) => entries.retain(|entry| entry.index <= last),
            }
        }
        self.waiting.retain(|run| match run {
            Run::Batches(entries) => !entries.is_empty(),
            Run::Metas(entries) => !entries.is_empty(),
        });
        let released = self.released > last;
        self.released = last.min(self.released);
        if let Some((_, in_journal)) = &mut self.in_journal {
            *in_journal = last.min(*in_journal);
        }
        released
    }
}
