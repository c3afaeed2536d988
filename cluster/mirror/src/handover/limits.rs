//! Keeps copied offsets within the records that both sides share.
//!
//! While a group's home is the source, its offsets may be ahead of the copy: lowering them would repeat records
//! after an orderly move. But an offset beyond the end of a promotion belongs to another record here.

use std::collections::BTreeSet;

use klamm_metadata::GroupHome;
use klamm_model::PartitionIndex;

use super::{
    Handover, MirroredGroup, Offsets, PartitionSet, Position, Trigger, is_followed_by_source,
    is_forced, positions,
};
use crate::report::Reports;

impl MirroredGroup<'_> {
    /// The topics on which [`fit_into_copy`](Self::fit_into_copy) needs reports.
    pub fn topics_to_check(&self, handover: &Handover) -> Vec<String> {
        let topics = handover
            .unchecked
            .keys()
            .chain(handover.delete.iter().map(|(topic, _)| topic));
        Vec::from_iter(BTreeSet::from_iter(
            topics.filter(|topic| self.is_mirror(topic)).cloned(),
        ))
    }

    /// Checks the offsets that clients are about to use against the start and the end of the copy.
    ///
    /// Normally, a client waits until the copy has the records at its offsets. If an operator or a forced promotion
    /// moves the group, each offset is replaced with the nearest one within the copy instead.
    pub fn fit_into_copy(
        &self,
        mut handover: Handover,
        trigger: Trigger,
        reports: &Reports,
    ) -> Handover {
        // Deleting a topic at the source deletes its offsets there, too, but the copy has to keep them. The reports
        // are newer than the source's answer, so they show such a topic as failing.
        handover.delete.retain(|(topic, index)| {
            reports
                .leader(topic, *index)
                .is_some_and(|leader| leader.problem.is_none() && leader.complete_at.is_some())
        });
        let may_wait = self.home() == Some(GroupHome::Here) && !self.here.has_members
            || trigger == Trigger::JoinOrCommit && !self.reads_forced_topic();
        let unchecked = std::mem::take(&mut handover.unchecked);
        let mut commit = handover.commit.clone();
        for position in positions(&unchecked) {
            if handover
                .delete
                .contains(&(position.topic.to_owned(), position.partition))
            {
                continue;
            }
            let Some(NearestOffset { offset, shortfall }) = self.nearest_offset(position, reports)
            else {
                let reason = format!(
                    "{}-{} has no leader that answers",
                    position.topic, position.partition
                );
                return self.postpone(handover, reason);
            };
            if may_wait && let Some(reason) = shortfall {
                return self.postpone(handover, reason);
            }
            let leader = reports.leader(position.topic, position.partition);
            let copy_end = leader
                .filter(|_| self.is_mirror(position.topic))
                .map(|leader| leader.end);
            if offset != position.offset {
                Position { offset, ..position }.insert_into(&mut commit);
            } else if let Some(metadata) = &copy_end.and_then(|end| position.metadata_before(end)) {
                Position {
                    metadata,
                    ..position
                }
                .insert_into(&mut commit);
            }
        }
        Handover { commit, ..handover }
    }

    /// Replaces a decision whose offsets clients cannot use yet with one that does not move the group here.
    fn postpone(&self, handover: Handover, reason: String) -> Handover {
        match self.home() {
            Some(GroupHome::Here) => Handover {
                waits_for: self.here.has_members.then_some(reason),
                ..Handover::with_home(GroupHome::Here)
            },
            Some(GroupHome::Source) | None => Handover {
                waits_for: Some(reason),
                ..Handover::keep_copying(handover.commit)
            },
        }
    }

    /// The offset within the copy that is nearest to `position`; `None` if the end of the copy is not known.
    fn nearest_offset(&self, position: Position<'_>, reports: &Reports) -> Option<NearestOffset> {
        let Position {
            topic,
            partition,
            offset,
            ..
        } = position;
        // Below the start, a consumer with `auto.offset.reset=latest` would skip the whole copy.
        let start = self.start_of_copy(position);
        if !self.is_mirror(topic) {
            return Some(NearestOffset {
                offset: offset.max(start),
                shortfall: None,
            });
        }
        let leader = reports.leader(topic, partition)?;
        let shortfall = if offset > leader.end {
            Some(format!(
                "the copy of {topic}-{partition} has not reached the group's offset {offset}"
            ))
        } else if offset < start
            && leader
                .source_start
                .is_none_or(|source_start| source_start < start)
        {
            Some(format!(
                "the copy of {topic}-{partition} begins at {start}, after the group's offset {offset}"
            ))
        } else {
            None
        };
        Some(NearestOffset {
            offset: offset.min(leader.end).max(start),
            shortfall,
        })
    }

    /// The partitions in which these offsets are older than the first record of the copy.
    pub fn before_start(&self, offsets: &Offsets) -> PartitionSet {
        let older =
            positions(offsets).filter(|position| position.offset < self.start_of_copy(*position));
        older
            .map(|position| (position.topic.to_owned(), position.partition))
            .collect()
    }

    fn start_of_copy(&self, position: Position<'_>) -> i64 {
        let linked = self
            .link(position.topic)
            .and_then(|link| link.partition(PartitionIndex(position.partition)));
        linked.map_or(0, |linked| linked.start.get())
    }

    /// The offset from which each side has its own records; `None` while one of them follows the other.
    pub(super) fn shared_end(&self, position: Position<'_>) -> Option<i64> {
        let link = self.link(position.topic)?;
        let end = link.partition(PartitionIndex(position.partition))?.end?;
        (!link.phase.is_mirror() && !is_followed_by_source(link)).then_some(end.get())
    }

    /// The positions that are left without the group's progress beyond the ends of forced partitions, if it has any.
    pub(super) fn beyond_forced_ends(&self) -> Offsets {
        let mut lowered = Offsets::new();
        for position in positions(&self.here.offsets) {
            let end = self
                .shared_end(position)
                .filter(|_| self.link(position.topic).is_some_and(is_forced));
            if let Some(offset) = end.filter(|end| *end < position.offset) {
                Position { offset, ..position }.insert_into(&mut lowered);
            } else if let Some(metadata) = &end.and_then(|end| position.metadata_before(end)) {
                Position {
                    metadata,
                    ..position
                }
                .insert_into(&mut lowered);
            }
        }
        lowered
    }
}

struct NearestOffset {
    offset: i64,
    /// Describes the records that the copy lacks for this group, although the source has them.
    shortfall: Option<String>,
}
