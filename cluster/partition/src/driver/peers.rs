//! Messages for the other replicas of the group, with their entries.
//!
//! Entries are sent from [memory](super::recent) while they are still being written. For followers
//! that are further behind, they are read from the log.

use std::collections::VecDeque;

use bytes::Bytes;
use klamm_model::raft::{DataEntry, LogEntry};
use klamm_model::record_batch::RecordBatch;
use klamm_model::{LogIndex, Offset};
use klamm_replication::{EntryId, Envelope, Event, Members, PeerMessage, ReplicaId};
use klamm_storage::{Attempt, EntryInfo, Log};

use super::CopyFrom;
use super::loading::Loads;
use super::recent::RecentEntries;

/// A message for another replica, with the entries of a [`PeerMessage::Append`].
#[derive(Clone, Debug)]
pub struct OutgoingMessage {
    /// The message.
    pub envelope: Envelope,
    /// Exactly as many entries as the message announces.
    pub entries: Vec<LogEntry>,
}

/// The messages for other replicas, and the entries that they may need.
#[derive(Debug)]
pub(super) struct SendQueue {
    /// Whether the group has other replicas. If not, entries are kept only for consumers.
    has_peers: bool,
    pub(super) recent: RecentEntries,
    near_end: NearEnd,
    /// For each follower, the entry after those in its latest append.
    next_to_send: Vec<SendPosition>,
    message_bytes: usize,
    copy_from: CopyFrom,
    outgoing: Vec<OutgoingMessage>,
    pub(super) loads: Loads,
    /// Events that tell the replica about messages that were not sent as it intended.
    reports: Vec<Event>,
}

#[derive(Debug)]
struct SendPosition {
    follower: ReplicaId,
    next: LogIndex,
}

/// A follower is near the end of the log if it lacks about this number of full messages. Copies of
/// as many entries may wait for it in memory.
const NEAR_MESSAGES: usize = 4;

impl SendQueue {
    /// For a replica without a group. The parameters are those of
    /// [`DriverParams`](super::DriverParams).
    pub(super) fn new(message_bytes: usize, copy_from: CopyFrom) -> Self {
        Self {
            has_peers: false,
            recent: RecentEntries::new(NEAR_MESSAGES * message_bytes),
            near_end: NearEnd::default(),
            next_to_send: Vec::new(),
            message_bytes,
            copy_from,
            outgoing: Vec::new(),
            loads: Loads::default(),
            reports: Vec::new(),
        }
    }

    /// Begins to keep entries in memory if the group has other replicas than `own`, and stops if it
    /// has none.
    pub(super) fn members_changed(&mut self, own: ReplicaId, members: &Members) {
        self.has_peers = !members.all().eq([own]);
        self.next_to_send.clear();
        if !self.has_peers {
            self.truncate(LogIndex::ZERO);
        }
    }

    /// Keeps the next entries of the log in memory for other replicas and consumers, if there are any.
    pub(super) fn remember(&mut self, entries: impl Iterator<Item = LogEntry>) {
        if !self.has_peers && !self.recent.wants_entries() {
            return;
        }
        for entry in entries {
            if self.has_peers {
                self.near_end.add(&entry, self.message_bytes);
            }
            self.recent.push(entry);
        }
    }

    /// Drops the entries up to `written`, which must be in the log, and keeps copies of those that a
    /// reader is about to get.
    pub(super) fn release(&mut self, written: LogIndex) {
        let Some(first) = self.recent.first() else {
            return;
        };
        // A follower that needs an earlier entry reads the log, and may do so for long.
        let positions = self.next_to_send.iter().map(|position| position.next);
        let needed_from = positions.filter(|next| *next >= first).min();
        self.recent
            .release(written, needed_from.unwrap_or(written.next()));
    }

    /// Forgets the entries from `from` on.
    pub(super) fn truncate(&mut self, from: LogIndex) {
        self.recent.truncate(from);
        self.near_end.truncate(from);
    }

    /// The first entry that is near the end of the log; `None` if none was appended since the log was
    /// opened.
    pub(super) fn first_near_end(&self) -> Option<LogIndex> {
        self.near_end.starts.front().copied()
    }

    /// Adds a message, with its entries, to the outgoing ones. If the entries cannot be read, the
    /// message is dropped, as if it had been lost in the network.
    pub(super) fn send(
        &mut self,
        mut envelope: Envelope,
        log: &mut Log,
        members: &Members,
        committed: Offset,
    ) {
        if !self.has_peers {
            return;
        }
        let to = envelope.to;
        refer_to_copy(&mut envelope, log, || {
            match members.learners.contains(&to) {
                // Under load, the last segment is never committed to its end, so this has to estimate.
                true => {
                    let size = log
                        .size_bytes()
                        .saturating_sub(log.size_bytes_after(committed));
                    size >= self.copy_from.learner_bytes
                }
                false => log.size_bytes_before(committed) >= self.copy_from.voter_bytes,
            }
        });
        let mut entries = Vec::new();
        if let PeerMessage::Append {
            previous, count, ..
        } = &mut envelope.message
            && *count > 0
        {
            let first = previous.index.next();
            let Some(found) = self.entries_for(to, log, first, *count as usize, committed) else {
                return;
            };
            entries = found;
            let through = LogIndex(previous.index.0 + entries.len() as u64);
            if !entries.is_empty() {
                self.note_sent(to, through);
            }
            if entries.len() < *count as usize {
                *count = u32::try_from(entries.len()).expect("not more than were wanted");
                self.reports.push(Event::SentThrough { to, through });
            }
        }
        self.outgoing.push(OutgoingMessage { envelope, entries });
    }

    /// Up to `count` entries for one message; `None` if it cannot be sent now.
    fn entries_for(
        &mut self,
        to: ReplicaId,
        log: &mut Log,
        first: LogIndex,
        count: usize,
        committed: Offset,
    ) -> Option<Vec<LogEntry>> {
        if let Some(entries) = self.recent.read(first, count, self.message_bytes) {
            return Some(entries);
        }
        let attempt = match self.loads.is_given_up(to) {
            true => log
                .read_entries(first, count, self.message_bytes)
                .map(Attempt::Done),
            false => log.try_read_entries(first, count, self.message_bytes),
        };
        match attempt {
            Ok(Attempt::Done(read)) => {
                self.loads.note_read(to);
                Some(entries_of(log, first, read, committed))
            }
            Ok(Attempt::Cold(ticket)) => {
                self.loads.begin(to, ticket);
                self.reports.push(Event::NotSent { to, first });
                None
            }
            Err(error) => {
                let partition = log.topic_partition();
                tracing::warn!(%partition, %error, "entries for a follower cannot be read");
                self.loads.note_read(to);
                None
            }
        }
    }

    /// Records the last entry that a follower was sent, so that later ones stay in memory for it.
    pub(super) fn note_sent(&mut self, follower: ReplicaId, through: LogIndex) {
        let next = through.next();
        let mut positions = self.next_to_send.iter_mut();
        match positions.find(|position| position.follower == follower) {
            Some(position) => position.next = next,
            None => self.next_to_send.push(SendPosition { follower, next }),
        }
    }

    /// Takes the outgoing messages, in order.
    pub(super) fn take_outgoing(&mut self) -> Vec<OutgoingMessage> {
        std::mem::take(&mut self.outgoing)
    }

    /// Takes the events for messages that were not sent as the replica intended, in order.
    pub(super) fn take_reports(&mut self) -> Vec<Event> {
        std::mem::take(&mut self.reports)
    }
}

/// The last entries of the log, divided into runs of about one full message.
#[derive(Debug, Default)]
struct NearEnd {
    /// The first entry of each run. The last run is still growing.
    starts: VecDeque<LogIndex>,
    last_run_bytes: usize,
}

impl NearEnd {
    fn add(&mut self, entry: &LogEntry, message_bytes: usize) {
        if self.starts.is_empty() || self.last_run_bytes >= message_bytes {
            if self.starts.len() > NEAR_MESSAGES {
                self.starts.pop_front();
            }
            self.starts.push_back(entry.index());
            self.last_run_bytes = 0;
        }
        self.last_run_bytes += entry.size_bytes();
    }

    fn truncate(&mut self, from: LogIndex) {
        self.starts.retain(|start| *start < from);
    }
}

/// Replaces an append by the advice to copy the log, if the follower is empty and the log is large,
/// or if the entries that the follower lacks were just removed.
///
/// `is_large` counts only committed records, because no others can be copied. If there are few of
/// them, entries have to be sent instead: perhaps no more records are committed because this very
/// follower lacks them.
fn refer_to_copy(envelope: &mut Envelope, log: &Log, is_large: impl FnOnce() -> bool) {
    let PeerMessage::Append { previous, .. } = &envelope.message else {
        return;
    };
    let first = log.first_index();
    let has_nothing = previous.index == LogIndex::ZERO;
    let index = match previous.index.next() < first {
        true => LogIndex(first.0 - 1),
        false if has_nothing && is_large() => first,
        false => return,
    };
    let term = log.term_at(index);
    let unless = EntryId { index, term };
    envelope.message = PeerMessage::TakeCopy { unless };
}

/// The entries that were read from the log, up to the first damaged one.
fn entries_of(
    log: &Log,
    first: LogIndex,
    read: Vec<(EntryInfo, Bytes)>,
    committed: Offset,
) -> Vec<LogEntry> {
    let mut entries = Vec::new();
    let mut next = first;
    for (info, mut bytes) in read {
        // The message may wait for a slow connection until a new leader has truncated this log. A slice
        // of the mapping would then have other content, or raise SIGBUS. Committed entries stay.
        if info.next_offset > committed {
            bytes = Bytes::copy_from_slice(&bytes);
        }
        let entry = entry(log, &info, bytes).filter(|_| info.index == next);
        let Some(entry) = entry else {
            break;
        };
        next = next.next();
        entries.push(entry);
    }
    entries
}

fn entry(log: &Log, info: &EntryInfo, mut bytes: Bytes) -> Option<LogEntry> {
    let EntryInfo { index, term, .. } = *info;
    let metas = log.metas();
    if let Ok(at) = metas.binary_search_by_key(&index, |meta| meta.index) {
        return Some(LogEntry::Meta(metas[at].clone()));
    }
    let batch = RecordBatch::parse_trusted(&mut bytes).ok()?;
    let placement = log.placement_at(batch.base_offset());
    Some(LogEntry::Records(DataEntry {
        index,
        term,
        batch,
        placement,
    }))
}
