//! The replica's changes to the log and the journal, performed in its order. Entries without
//! records are written after the batches before them, and a truncation is complete before new
//! entries take the place of the old ones.
//!
//! Only terms and votes do not wait. Otherwise a replica could take no part in elections while a
//! full disk keeps its log from being written.
//!
//! Journal records are written immediately. They become durable with the fsync that the shard
//! performs for all its partitions together.

use std::collections::VecDeque;
use std::time::Duration;

use klamm_model::raft::{DataEntry, HardState, MetaEntry};
use klamm_model::{Instant, LogIndex, Offset};
use klamm_replication::JournalTicket;
use klamm_storage::{AppendError, Log};

use super::writes::Writes;

/// Steps that are still waiting, and the journal records that are not durable yet.
#[derive(Debug, Default)]
pub(super) struct Steps {
    waiting: VecDeque<Step>,
    /// The size of the batches in these steps.
    waiting_bytes: u64,
    /// The term and vote to write next.
    vote: Option<(JournalTicket, HardState)>,
    unsynced: Option<JournalTicket>,
    /// Whether the journal contains an unsynced record that nothing waits for.
    unsynced_hint: bool,
    retry_at: Option<Instant>,
    was_refused: bool,
}

/// One change to the log or the journal.
#[derive(Debug)]
pub(super) enum Step {
    Append(Vec<DataEntry>),
    Journal {
        ticket: JournalTicket,
        metas: VecDeque<MetaEntry>,
    },
    Truncate {
        from: LogIndex,
        end: Offset,
        /// Whether the records were visible, so that they are copied to a file first.
        keeps_records: bool,
    },
    /// Record that the log is committed up to this entry.
    Committed(LogIndex),
}

/// How long to wait for room on a full disk.
pub(super) const ROOM_RETRY: Duration = Duration::from_secs(1);

impl Steps {
    /// Adds a step after all others.
    pub(super) fn push(&mut self, step: Step, writes: &mut Writes) {
        match step {
            Step::Append(entries) if self.waiting.is_empty() => writes.push(entries),
            step => {
                if let Step::Append(entries) = &step {
                    self.waiting_bytes += DataEntry::size_bytes_of(entries);
                }
                self.waiting.push_back(step);
            }
        }
    }

    /// Sets the term and vote to write before all steps.
    pub(super) fn vote(&mut self, ticket: JournalTicket, hard_state: HardState) {
        self.vote = Some((ticket.without_entries(), hard_state));
    }

    /// Performs as many steps as possible. If the disk is full, the rest is retried later.
    pub(super) fn advance(
        &mut self,
        now: Instant,
        log: &mut Log,
        writes: &mut Writes,
    ) -> Result<(), AppendError> {
        self.retry_at = None;
        let saved = self.save_vote(log, writes);
        match saved.and_then(|()| self.take_all(log, writes)) {
            Err(AppendError::NoSpace(error)) => {
                tracing::debug!(partition = %log.topic_partition(), %error, "the journal is waiting for disk space");
                self.retry_at = Some(now + ROOM_RETRY);
                self.was_refused = true;
                Ok(())
            }
            done => done,
        }
    }

    fn save_vote(&mut self, log: &mut Log, writes: &Writes) -> Result<(), AppendError> {
        let Some((ticket, mut hard_state)) = self.vote else {
            return Ok(());
        };
        if !self.are_done() || !writes.are_done() {
            // The log may still contain other entries up to the commit, which have to be truncated.
            hard_state.commit = log.hard_state().commit;
        }
        log.save_hard_state(hard_state)?;
        self.vote = None;
        self.journaled(ticket);
        Ok(())
    }

    fn take_all(&mut self, log: &mut Log, writes: &mut Writes) -> Result<(), AppendError> {
        while let Some(next) = self.waiting.front_mut() {
            match next {
                Step::Append(entries) => {
                    self.waiting_bytes -= DataEntry::size_bytes_of(entries);
                    writes.push(std::mem::take(entries));
                }
                // The journal and truncations depend on the end of the log, so all writes must be
                // done first.
                _ if !writes.are_done() => break,
                Step::Journal { ticket, metas } => {
                    while let Some(meta) = metas.front() {
                        log.append_meta(meta)?;
                        metas.pop_front();
                    }
                    let ticket = *ticket;
                    self.journaled(ticket);
                }
                Step::Committed(commit) => {
                    let hard_state = log.hard_state();
                    let commit = hard_state.commit.max(*commit);
                    log.save_hard_state(HardState {
                        commit,
                        ..hard_state
                    })?;
                    self.unsynced_hint = true;
                }
                Step::Truncate {
                    from,
                    end,
                    keeps_records,
                } => {
                    if *keeps_records {
                        log.keep_records(*end);
                    }
                    log.truncate_from(*from)?;
                    assert_eq!(log.log_end_offset(), *end, "replicas agree on what stays");
                }
            }
            self.waiting.pop_front();
        }
        Ok(())
    }

    fn journaled(&mut self, ticket: JournalTicket) {
        self.unsynced = Some(self.unsynced.map_or(ticket, |before| before.and(ticket)));
    }

    /// The size of the batches that wait for earlier steps.
    pub(super) fn bytes(&self) -> u64 {
        self.waiting_bytes
    }

    /// Whether no step is waiting.
    pub(super) fn are_done(&self) -> bool {
        self.waiting.is_empty()
    }

    /// When to retry after the disk was full.
    pub(super) fn retry_at(&self) -> Option<Instant> {
        self.retry_at
    }

    /// Whether the disk was full since the last call.
    pub(super) fn take_refused(&mut self) -> bool {
        std::mem::take(&mut self.was_refused)
    }

    /// Whether the journal contains records that no fsync has covered yet.
    pub(super) fn is_unsynced(&self) -> bool {
        self.unsynced.is_some() || self.unsynced_hint
    }

    /// Called when an fsync starts. Returns what it covers.
    pub(super) fn take_unsynced(&mut self) -> Option<JournalTicket> {
        self.unsynced_hint = false;
        self.unsynced.take()
    }
}
