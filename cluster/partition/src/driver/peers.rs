//! Messages for the other replicas of the group, with their entries.
//!
//! The latest entries are kept in memory, so that they can be sent while they are still being
//! written. For followers that are further behind, entries are read from the log.

use std::collections::VecDeque;

use bytes::Bytes;
use klamm_model::raft::{DataEntry, LogEntry, Placement};
use klamm_model::record_batch::RecordBatch;
use klamm_model::{LogIndex, Offset};
use klamm_replication::{EntryId, Envelope, Members, PeerMessage, ReplicaId};
use klamm_storage::{EntryInfo, Log, ReadError};

use super::CopyFrom;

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
    /// `None` if the group has no other replica.
    recent: Option<RecentEntries>,
    message_bytes: usize,
    copy_from: CopyFrom,
    outgoing: Vec<OutgoingMessage>,
    /// Messages that carried fewer entries than the replica intended: the receiver, and the last
    /// entry sent. Not reported to the replica yet.
    cuts: Vec<(ReplicaId, LogIndex)>,
}

impl SendQueue {
    /// For a replica without a group. The parameters are those of
    /// [`DriverParams`](super::DriverParams).
    pub(super) fn new(message_bytes: usize, copy_from: CopyFrom) -> Self {
        Self {
            recent: None,
            message_bytes,
            copy_from,
            outgoing: Vec::new(),
            cuts: Vec::new(),
        }
    }

    /// Begins to keep entries in memory if the group has other replicas than `own`, and stops if it
    /// has none.
    pub(super) fn members_changed(&mut self, own: ReplicaId, members: &Members) {
        if members.all().eq([own]) {
            self.recent = None;
        } else if self.recent.is_none() {
            self.recent = Some(RecentEntries::new(self.message_bytes));
        }
    }

    /// Keeps the next entries of the log in memory for other replicas, if there are any. Entries up
    /// to `written` are in the log already.
    pub(super) fn remember(&mut self, entries: impl Iterator<Item = LogEntry>, written: LogIndex) {
        if let Some(recent) = &mut self.recent {
            entries.for_each(|entry| recent.push(entry, written));
        }
    }

    /// Fills in where segments begin, for entries that arrived without this information. All
    /// entries must be in the log.
    pub(super) fn settle(&mut self, log: &Log) {
        if let Some(recent) = &mut self.recent {
            recent.settle(log);
        }
    }

    /// Forgets the entries from `from` on.
    pub(super) fn truncate(&mut self, from: LogIndex) {
        if let Some(recent) = &mut self.recent {
            recent.truncate(from);
        }
    }

    /// Index of the first entry in memory.
    pub(super) fn first_in_memory(&self) -> Option<LogIndex> {
        self.recent.as_ref()?.first()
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
        let Some(recent) = &self.recent else {
            return;
        };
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
        match with_entries(envelope, recent, log) {
            Ok((outgoing, cut)) => {
                self.outgoing.push(outgoing);
                self.cuts.extend(cut.map(|through| (to, through)));
            }
            Err(error) => {
                let partition = log.topic_partition();
                tracing::warn!(%partition, %error, "entries for a follower cannot be read");
            }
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

/// The latest entries of the log, some of which may not be written yet.
#[derive(Debug)]
struct RecentEntries {
    entries: VecDeque<LogEntry>,
    bytes: usize,
    /// Maximum size of the entries in one message, unless the first batch alone is larger.
    message_bytes: usize,
}

impl RecentEntries {
    /// Written entries are kept for this number of full messages.
    const KEPT_MESSAGES: usize = 4;
    /// Maximum number of written entries to keep, if they are small.
    const KEPT_ENTRIES: usize = 4_096;

    fn new(message_bytes: usize) -> Self {
        Self {
            entries: VecDeque::new(),
            bytes: 0,
            message_bytes,
        }
    }

    /// Adds the next entry of the log. Entries up to `written` may be dropped.
    fn push(&mut self, entry: LogEntry, written: LogIndex) {
        self.bytes += entry.size_bytes();
        self.entries.push_back(entry);
        let is_spare = |entry: &mut LogEntry| entry.index() <= written;
        let kept_bytes = Self::KEPT_MESSAGES * self.message_bytes;
        while self.bytes > kept_bytes || self.entries.len() > Self::KEPT_ENTRIES {
            let Some(oldest) = self.entries.pop_front_if(is_spare) else {
                return;
            };
            self.bytes -= oldest.size_bytes();
        }
    }

    /// Fills in where segments begin, for entries that arrived without this information. All
    /// entries must be in the log.
    fn settle(&mut self, log: &Log) {
        for entry in &mut self.entries {
            if let LogEntry::Records(entry) = entry
                && entry.placement == Placement::Undecided
            {
                entry.placement = log.placement_at(entry.batch.base_offset());
            }
        }
    }

    /// Index of the first entry in memory.
    fn first(&self) -> Option<LogIndex> {
        self.entries.front().map(LogEntry::index)
    }

    /// Removes the entries from `from` on.
    fn truncate(&mut self, from: LogIndex) {
        while let Some(last) = self.entries.pop_back_if(|last| last.index() >= from) {
            self.bytes -= last.size_bytes();
        }
    }

    /// Returns up to `count` entries from `first` on, as many as fit into a message; `None` if the
    /// first one is not in memory.
    fn from(&self, first: LogIndex, count: usize) -> Option<Vec<LogEntry>> {
        let oldest = self.entries.front()?.index();
        let at = usize::try_from(first.0.checked_sub(oldest.0)?).ok()?;
        let mut bytes = 0;
        let fits = |entry: &&LogEntry| {
            let is_first = bytes == 0;
            bytes += entry.size_bytes();
            is_first || bytes <= self.message_bytes
        };
        let wanted = self.entries.iter().skip(at).take(count);
        let entries: Vec<_> = wanted.take_while(fits).cloned().collect();
        (!entries.is_empty()).then_some(entries)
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
        entries = match recent.from(first, wanted) {
            Some(entries) => entries,
            None => from_log(log, first, wanted, recent.message_bytes)?,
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
