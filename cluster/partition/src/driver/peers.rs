//! Messages for the other replicas of the group, with their entries.
//!
//! Entries are sent from [memory](super::recent) while they are still being written. For followers
//! that are further behind, they are read from the log.

use std::collections::VecDeque;

use bytes::Bytes;
use klamm_model::raft::{DataEntry, LogEntry};
use klamm_model::record_batch::RecordBatch;
use klamm_model::{Instant, LogIndex, Offset};
use klamm_replication::{EntryId, Envelope, Members, PeerMessage, ReplicaId};
use klamm_storage::{EntryInfo, Log, ReadError};

use super::CopyFrom;
use super::recent::{CacheBudget, RecentEntries};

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
    /// Whether the group has other replicas. If not, no entries are kept.
    has_peers: bool,
    recent: RecentEntries,
    near_end: NearEnd,
    /// For each follower, the entry after those in its latest append.
    next_to_send: Vec<SendPosition>,
    message_bytes: usize,
    copy_from: CopyFrom,
    outgoing: Vec<OutgoingMessage>,
    /// Messages that carried fewer entries than the replica intended: the receiver, and the last
    /// entry sent. Not reported to the replica yet.
    cuts: Vec<(ReplicaId, LogIndex)>,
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
            cuts: Vec::new(),
        }
    }

    pub(super) fn set_budget(&mut self, budget: CacheBudget) {
        self.recent.set_budget(budget);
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

    /// Keeps the next entries of the log in memory for other replicas, if there are any.
    pub(super) fn remember(&mut self, entries: impl Iterator<Item = LogEntry>) {
        if !self.has_peers {
            return;
        }
        for entry in entries {
            self.near_end.add(&entry, self.message_bytes);
            self.recent.push(entry);
        }
    }

    /// Whether [`release`](Self::release) would free the buffer of an entry.
    pub(super) fn shares_through(&self, written: LogIndex) -> bool {
        self.recent.shares_through(written)
    }

    /// Drops the entries up to `written`, which must be in the log, and keeps copies of those that a
    /// follower is about to get.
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

    /// Drops copies that have waited for too long.
    pub(super) fn expire(&mut self, now: Instant) {
        self.recent.expire(now);
    }

    /// Fills in where segments begin, for entries that arrived without this information. All
    /// entries must be in the log.
    pub(super) fn settle(&mut self, log: &Log) {
        self.recent.settle(log);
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
        match with_entries(envelope, &self.recent, log, self.message_bytes) {
            Ok((outgoing, cut)) => {
                if let Some(last) = outgoing.entries.last() {
                    self.note_sent(to, last.index());
                }
                self.outgoing.push(outgoing);
                self.cuts.extend(cut.map(|through| (to, through)));
            }
            Err(error) => {
                let partition = log.topic_partition();
                tracing::warn!(%partition, %error, "entries for a follower cannot be read");
            }
        }
    }

    fn note_sent(&mut self, follower: ReplicaId, through: LogIndex) {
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

    /// Takes the messages that carried fewer entries than the replica intended: the receiver, and
    /// the last entry sent.
    pub(super) fn take_cuts(&mut self) -> Vec<(ReplicaId, LogIndex)> {
        std::mem::take(&mut self.cuts)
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

/// Adds the entries to a message. Entries that do not fit are left out and the message's count is
/// reduced. In this case, the last entry of the message is returned too.
fn with_entries(
    mut envelope: Envelope,
    recent: &RecentEntries,
    log: &mut Log,
    message_bytes: usize,
) -> Result<(OutgoingMessage, Option<LogIndex>), ReadError> {
    let PeerMessage::Append {
        previous, count, ..
    } = &mut envelope.message
    else {
        let entries = Vec::new();
        return Ok((OutgoingMessage { envelope, entries }, None));
    };
    let first = previous.index.next();
    let wanted = *count as usize;
    let mut entries = Vec::new();
    if wanted > 0 {
        entries = match recent.read(first, wanted, message_bytes) {
            Some(entries) => entries,
            None => from_log(log, first, wanted, message_bytes)?,
        };
    }
    *count = u32::try_from(entries.len()).expect("not more than were wanted");
    let through = LogIndex(previous.index.0 + entries.len() as u64);
    let cut = (entries.len() < wanted).then_some(through);
    Ok((OutgoingMessage { envelope, entries }, cut))
}

/// Reads written entries from the log, up to the first damaged one.
fn from_log(
    log: &mut Log,
    first: LogIndex,
    count: usize,
    message_bytes: usize,
) -> Result<Vec<LogEntry>, ReadError> {
    let mut entries = Vec::new();
    let mut next = first;
    for (info, bytes) in log.read_entries(first, count, message_bytes)? {
        let entry = entry(log, &info, bytes).filter(|_| info.index == next);
        let Some(entry) = entry else {
            break;
        };
        next = next.next();
        entries.push(entry);
    }
    Ok(entries)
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
