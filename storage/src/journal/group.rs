//! The state of one group: the result of applying its records in order.

use std::collections::BTreeMap;

use bytes::Bytes;
use klamm_model::raft::{HardState, MetaEntry, MetaKind};
use klamm_model::{LogIndex, Offset, Term, TopicName};

use super::GroupId;
use super::record::Record;
use crate::EpochEntry;

/// The start of a log, after retention, DeleteRecords or compaction removed its beginning. Raft's
/// snapshot point.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Anchor {
    /// The first log index from which on no entry is missing.
    pub first_index: LogIndex,
    /// Term of the entry before it.
    pub prev_term: Term,
    /// Base offset of the first existing segment.
    pub first_offset: Offset,
    /// First offset that clients may read: at or after `first_offset`.
    pub log_start_offset: Offset,
    /// The compacted part of the log; `None` if nothing was compacted.
    pub compacted: Option<CompactedPart>,
    /// The group's members before the first membership entry that still exists, as encoded by the
    /// consensus core. Empty if it never recorded any.
    pub members: Bytes,
}

/// The compacted part of a log. Batches may be missing in it, and its entries are no longer
/// available to Raft.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CompactedPart {
    /// Base offset of the first segment after it. [`Anchor::first_index`] is the first entry with
    /// records in that segment.
    pub end_offset: Offset,
    /// The leader epochs of its batches.
    pub epochs: Vec<EpochEntry>,
}

impl Anchor {
    /// The first offset from which on no batch is missing.
    pub fn whole_from(&self) -> Offset {
        let compacted = self.compacted.as_ref();
        compacted.map_or(self.first_offset, |compacted| compacted.end_offset)
    }
}

/// A log that was copied from another replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CopiedLog {
    /// The name of the topic, and so of the directory that the copy will get.
    pub topic: TopicName,
    /// The offset after the last entry.
    pub end_offset: Offset,
    /// Index of the last entry, which is committed.
    pub last_index: LogIndex,
    /// Term of the last entry.
    pub last_term: Term,
    /// The start of the log.
    pub anchor: Anchor,
    /// The entries without records, by index. Includes membership changes from before the anchor.
    pub metas: Vec<MetaEntry>,
    /// Log index of the first entry of each segment, by base offset.
    pub segments: BTreeMap<Offset, LogIndex>,
}

/// The remaining steps of installing a copy as a partition's log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CopyState {
    /// The copy's directory must still be renamed to that of the partition, which belongs to this
    /// topic.
    Unplaced(TopicName),
    /// The directory is renamed, but the checkpoints may still describe the replaced log. A new log begins
    /// in this state too if they may describe a deleted one.
    Placed,
}

/// The state of one group in the journal.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupState {
    /// Term, vote and the last known commit.
    pub hard_state: HardState,
    /// Entries without records, by index.
    pub metas: Vec<MetaEntry>,
    /// Log index of the first entry of each segment, by base offset.
    pub segments: BTreeMap<Offset, LogIndex>,
    /// The start of the log; `None` if it is the very first entry.
    pub anchor: Option<Anchor>,
    /// End offset and next index at the last clean close, if the log was not truncated since.
    pub closed_at: Option<(Offset, LogIndex)>,
    /// The lowest end to which the log was truncated since its last recovery point checkpoint. A
    /// checkpoint beyond it is outdated.
    pub cut_to: Option<(Offset, LogIndex)>,
    /// The remaining steps, if the log is a copy that is being installed.
    pub copy: Option<CopyState>,
}

impl GroupState {
    /// The first log index of the log.
    pub fn first_index(&self) -> LogIndex {
        self.anchor
            .as_ref()
            .map_or(LogIndex(1), |anchor| anchor.first_index)
    }

    /// The first offset from which on no batch is missing.
    pub fn whole_from(&self) -> Offset {
        self.anchor
            .as_ref()
            .map_or(Offset::ZERO, Anchor::whole_from)
    }

    /// Whether the group has no state except the [mark of a new log](CopyState::Placed).
    pub(crate) fn is_new(&self) -> bool {
        let marked = Self {
            copy: Some(CopyState::Placed),
            ..Self::default()
        };
        *self == marked || *self == Self::default()
    }

    pub(super) fn apply(&mut self, record: &Record) {
        match record {
            Record::HardState { hard_state, .. } => self.hard_state = *hard_state,
            Record::Meta { entry, .. } => {
                // An entry replaces all entries from its index on, as in any Raft log.
                while self
                    .metas
                    .last()
                    .is_some_and(|last| last.index >= entry.index)
                {
                    self.metas.pop();
                }
                self.metas.push(entry.clone());
            }
            Record::TruncateFrom {
                index, end_offset, ..
            } => {
                self.metas.retain(|meta| meta.index < *index);
                self.segments.retain(|_, base_index| *base_index < *index);
                self.closed_at = None;
                let cut = (*end_offset, *index);
                self.cut_to = Some(self.cut_to.map_or(cut, |lowest| lowest.min(cut)));
            }
            Record::Checkpointed { .. } => {
                self.cut_to = None;
                self.copy = self.copy.take().filter(|copy| *copy != CopyState::Placed);
            }
            Record::Segment {
                base_offset,
                base_index,
                ..
            } => {
                drop(self.segments.split_off(base_offset));
                self.segments.insert(*base_offset, *base_index);
            }
            Record::Anchor { anchor, .. } => {
                self.forget_metas_before(anchor.first_index);
                self.segments.retain(|base, _| *base >= anchor.whole_from());
                self.anchor = Some(anchor.clone());
            }
            Record::ClosedAt {
                end_offset,
                next_index,
                ..
            } => self.closed_at = Some((*end_offset, *next_index)),
            Record::DropGroup { .. } => *self = Self::default(),
            Record::Copied { copied, .. } => self.become_copy(copied),
            Record::CopyPlaced { .. } => self.copy = Some(CopyState::Placed),
        }
    }

    /// Removes entries without records before `first_index`. Keeps all membership changes, since
    /// they are few and needed to compute the current members, the last archive state, and the last log start offset.
    fn forget_metas_before(&mut self, first_index: LogIndex) {
        let is_before = |meta: &MetaEntry| meta.index < first_index;
        let last_before = |is_wanted: fn(&MetaKind) -> bool| {
            let mut metas = self.metas.iter();
            let last = metas.rfind(|meta| is_before(meta) && is_wanted(&meta.kind));
            last.map(|meta| meta.index)
        };
        let last_archive = last_before(|kind| matches!(kind, MetaKind::Archive(_)));
        let last_start = last_before(|kind| matches!(kind, MetaKind::LogStart(_)));
        self.metas.retain(|meta| match meta.kind {
            _ if !is_before(meta) => true,
            MetaKind::Noop => false,
            MetaKind::Membership(_) => true,
            MetaKind::Archive(_) => Some(meta.index) == last_archive,
            MetaKind::LogStart(_) => Some(meta.index) == last_start,
        });
    }

    fn become_copy(&mut self, copied: &CopiedLog) {
        let before = self.hard_state;
        let is_newer = copied.last_term > before.term;
        *self = Self {
            hard_state: HardState {
                term: before.term.max(copied.last_term),
                // This replica cannot have voted in a term that it knows only from the copy.
                vote: if is_newer { 0 } else { before.vote },
                // Everything in the copy is committed, and it contains everything that was known to
                // be committed here.
                commit: copied.last_index,
            },
            metas: copied.metas.clone(),
            segments: copied.segments.clone(),
            anchor: Some(copied.anchor.clone()),
            closed_at: Some((copied.end_offset, copied.last_index.next())),
            cut_to: None,
            copy: Some(CopyState::Unplaced(copied.topic.clone())),
        };
    }

    /// The record of a copy whose directory has not been renamed. The group's state has not changed
    /// since.
    fn unplaced(&self) -> Option<CopiedLog> {
        let Some(CopyState::Unplaced(topic)) = &self.copy else {
            return None;
        };
        let anchor = self.anchor.clone()?;
        let noops = self.metas.iter().rev();
        let mut noops = noops.filter(|meta| meta.kind == MetaKind::Noop);
        Some(CopiedLog {
            topic: topic.clone(),
            end_offset: self.closed_at?.0,
            last_index: LogIndex(self.closed_at?.1.0 - 1),
            last_term: noops.next().map_or(anchor.prev_term, |noop| noop.term),
            anchor,
            metas: self.metas.clone(),
            segments: self.segments.clone(),
        })
    }

    /// The records that recreate this state from an empty one.
    pub(super) fn records(&self, group: GroupId) -> impl Iterator<Item = Record> + '_ {
        let hard_state = std::iter::once(Record::HardState {
            group,
            hard_state: self.hard_state,
        });
        let anchor = self.anchor.iter().map(move |anchor| Record::Anchor {
            group,
            anchor: anchor.clone(),
        });
        let metas = self.metas.iter().map(move |entry| Record::Meta {
            group,
            entry: entry.clone(),
        });
        let segments = self
            .segments
            .iter()
            .map(move |(base_offset, base_index)| Record::Segment {
                group,
                base_offset: *base_offset,
                base_index: *base_index,
            });
        let closed_at =
            self.closed_at
                .iter()
                .map(move |(end_offset, next_index)| Record::ClosedAt {
                    group,
                    end_offset: *end_offset,
                    next_index: *next_index,
                });
        let cut_to = self
            .cut_to
            .iter()
            .map(move |(end_offset, index)| Record::TruncateFrom {
                group,
                index: *index,
                end_offset: *end_offset,
            });
        let unplaced = self.unplaced().map(|copied| Record::Copied {
            group,
            copied: Box::new(copied),
        });
        let is_placed = self.copy == Some(CopyState::Placed);
        let placed = is_placed.then_some(Record::CopyPlaced { group });
        // The truncation goes first, so that it does not affect the records after it. The record of
        // an unplaced copy repeats the whole state.
        hard_state
            .chain(cut_to)
            .chain(anchor)
            .chain(metas)
            .chain(segments)
            .chain(closed_at)
            .chain(unplaced)
            .chain(placed)
    }
}
