//! Decides when the offsets of a group are copied, and when the group moves between the clusters.
//!
//! A group has one *home*, which the metadata records:
//!
//! | home | offsets here | members that want to join here |
//! |---|---|---|
//! | none | the group's own; it is not known to read a mirror topic at the source | are admitted |
//! | the source | a copy, which is overwritten in each round | wait until the group is empty at the source |
//! | here | the group's own | are admitted |
//!
//! A decision has two parts. [`MirroredGroup::decide_without_source`] or [`MirroredGroup::decide`] proposes a
//! [`Handover`]. [`MirroredGroup::fit_into_copy`] then checks its offsets against the partitions' logs.
//!
//! Invariant: no group skips a record that this cluster has. So a group starts here only with offsets that lie
//! within the copy.

mod history;
mod limits;
mod resyncing;

use std::collections::{BTreeMap, BTreeSet};

use klamm_metadata::{Fence, GroupHome, MetadataImage, MirrorLink, MirrorPhase};
use klamm_model::PartitionIndex;
use serde::{Deserialize, Serialize};

pub use self::history::{History, LastChange};
pub use self::resyncing::{LoweredOffsets, has_other_progress, is_of_promoted_copy};

/// The offset and the metadata of each partition, by topic.
pub type Offsets = BTreeMap<String, BTreeMap<i32, (i64, String)>>;

/// Partitions, each as its topic and number.
pub type PartitionSet = BTreeSet<(String, i32)>;

/// One element of [`Offsets`].
#[derive(Clone, Copy, Debug)]
struct Position<'a> {
    topic: &'a str,
    partition: i32,
    offset: i64,
    metadata: &'a str,
}

impl Position<'_> {
    /// The offset of the same partition in other offsets.
    fn offset_in(&self, offsets: &Offsets) -> Option<i64> {
        Some(offsets.get(self.topic)?.get(&self.partition)?.0)
    }

    /// The metadata of a subscription lists the records after its offset that it has finished. Returns it without those from
    /// `end` on, where this cluster may have other records; `None` if there are none.
    fn metadata_before(&self, end: i64) -> Option<String> {
        let commit = klamm_push::Commit {
            offset: self.offset,
            metadata: self.metadata.to_owned(),
        };
        commit.metadata_before(end)
    }

    fn insert_into(self, offsets: &mut Offsets) {
        let partitions = offsets.entry(self.topic.to_owned()).or_default();
        partitions.insert(self.partition, (self.offset, self.metadata.to_owned()));
    }
}

fn positions(offsets: &Offsets) -> impl Iterator<Item = Position<'_>> {
    offsets.iter().flat_map(|(topic, partitions)| {
        partitions
            .iter()
            .map(|(partition, (offset, metadata))| Position {
                topic,
                partition: *partition,
                offset: *offset,
                metadata,
            })
    })
}

/// Whether the source keeps a copy of this cluster's topic. That begins with a switch to this cluster, and lasts while a switch
/// back waits for open transactions.
pub fn is_followed_by_source(link: &MirrorLink) -> bool {
    let has_taken_over = link.fence == Fence::Switch && !link.phase.is_mirror();
    has_taken_over || link.phase == MirrorPhase::Yielding
}

/// How a group stores its progress.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum OffsetKind {
    /// Classic, consumer and streams groups commit offsets.
    #[default]
    Committed,
    /// A share group has a start offset, before which all records are done. Later ones are delivered again.
    ShareStart,
}

/// A group in one cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupSide {
    /// The client id and host of each member that is known.
    pub clients: BTreeSet<String>,
    /// Whether the group has members.
    pub has_members: bool,
    /// The topics that are assigned to its members.
    pub assigned: BTreeSet<String>,
    /// How it stores its offsets.
    pub kind: OffsetKind,
    /// Its offsets.
    pub offsets: Offsets,
    /// For a share group: the assumed start offsets in partitions for which the source has not stored one yet.
    pub waiting_at: Offsets,
}

impl GroupSide {
    /// The topics that the group reads.
    pub fn topics(&self) -> BTreeSet<&str> {
        self.offsets
            .keys()
            .chain(&self.assigned)
            .map(String::as_str)
            .collect()
    }
}

/// The event that causes a decision about a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trigger {
    /// A periodic round runs, or a client reads the offsets.
    Routine,
    /// A member wants to join, or a client without membership commits.
    JoinOrCommit,
    /// An operator moves the group.
    Take,
}

/// A decision about a group. The default changes no offsets, and forgets the group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Handover {
    /// The offsets to commit in this cluster.
    pub commit: Offsets,
    /// The copied offsets that clients may use from now on.
    /// They have yet to be [checked](MirroredGroup::fit_into_copy).
    pub unchecked: Offsets,
    /// The partitions whose copied offsets are deleted, because the source has deleted them.
    pub delete: PartitionSet,
    /// The home afterwards; `None` if the mirror does not know the group.
    pub home: Option<GroupHome>,
    /// Why the client has to wait.
    pub waits_for: Option<String>,
}

/// One group of one mirror.
#[derive(Clone, Copy, Debug)]
pub struct MirroredGroup<'a> {
    /// The metadata of this cluster.
    pub image: &'a MetadataImage,
    /// The name of the mirror.
    pub mirror: &'a str,
    /// The id of the group.
    pub id: &'a str,
    /// Its state in this cluster.
    pub here: &'a GroupSide,
    /// The mirror's partitions that are failing or stopped. The source may have other records at their offsets.
    pub failing: &'a PartitionSet,
    /// Where the group has last committed, if it has moved here.
    pub last_change: LastChange,
    /// Whether this cluster is a standby, and the group has not committed on either side for a while.
    pub is_idle_on_standby: bool,
}

/// How the source's offsets of a group differ from those here.
#[derive(Default)]
struct Differences {
    /// The source's offsets that can be copied.
    changed: Offsets,
    /// The part of `changed` for which there is no offset here.
    missing: Offsets,
    /// Whether an offset here is higher, or missing at the source.
    is_ahead_here: bool,
    /// A failing partition whose offset is left out.
    left_out: Option<String>,
}

impl MirroredGroup<'_> {
    /// The decision that needs no source, if there is one: the group runs here already, or one of its topics
    /// was promoted by force.
    pub fn decide_without_source(&self, trigger: Trigger) -> Option<Handover> {
        if self.home() != Some(GroupHome::Source) {
            return None;
        }
        if self.here.has_members {
            return Some(Handover::with_home(GroupHome::Here));
        }
        if !self.reads_forced_topic() {
            return None;
        }
        let commit = self.beyond_forced_ends();
        // The group's other topics may be forced later, and offsets are lowered only while its home is the source.
        // So it does not move before a client or an operator needs that.
        Some(match trigger == Trigger::Routine && self.needs_source() {
            true => Handover::keep_copying(commit),
            false => self.move_here(commit),
        })
    }

    /// Decides with the group's state at the source. If the source could not be asked, `source` has the reason.
    pub fn decide(&self, source: Result<&GroupSide, &str>, trigger: Trigger) -> Handover {
        let source = match source {
            Ok(source) => source,
            Err(reason) => return self.decide_with_unreachable_source(reason, trigger),
        };
        let differences = self.differences(source);
        let topics = source.topics();
        let reads_mirror = topics.iter().any(|topic| self.is_mirror(topic));
        // A group is not forgotten while it has offsets in a mirror topic: without a home, the copies would count
        // as its own progress.
        let is_gone = topics.is_empty()
            && !source.has_members
            && !self.here.offsets.keys().any(|topic| self.is_mirror(topic));
        let has_own_progress =
            || self.here.has_members || differences.is_ahead_here || self.has_read_after_force();
        let handover = match (self.home(), trigger) {
            (None | Some(GroupHome::Here), Trigger::Routine)
                if !reads_mirror && self.has_moved_to_standby(source, &differences) =>
            {
                Handover::keep_copying(differences.changed)
            }
            (None, Trigger::Routine | Trigger::JoinOrCommit) if !reads_mirror => {
                Handover::default()
            }
            // The group ran here before the mirror found it. Copying would overwrite its offsets.
            (None, _) if has_own_progress() => Handover::with_home(GroupHome::Here),
            (Some(_), Trigger::Routine) if is_gone => Handover::default(),
            (Some(GroupHome::Here), Trigger::Routine) if reads_mirror => {
                self.decide_after_move(source, differences)
            }
            (Some(GroupHome::Here), _) => Handover::with_home(GroupHome::Here),
            (None | Some(GroupHome::Source), _) => {
                self.decide_before_move(source, differences, trigger)
            }
        };
        Handover {
            delete: self.deleted_at_source(source),
            ..handover
        }
    }

    /// Decides about a group whose offsets are copied from the source.
    fn decide_before_move(
        &self,
        source: &GroupSide,
        differences: Differences,
        trigger: Trigger,
    ) -> Handover {
        match trigger {
            Trigger::Routine => Handover::keep_copying(differences.changed),
            Trigger::Take => self.move_here(differences.changed),
            Trigger::JoinOrCommit => match self.reason_to_wait(source, &differences) {
                None => self.move_here(differences.changed),
                Some(reason) => Handover {
                    waits_for: Some(reason),
                    ..Handover::keep_copying(differences.changed)
                },
            },
        }
    }

    /// Decides about a group that has moved here, and that the source still knows as a reader of a mirror topic.
    fn decide_after_move(&self, source: &GroupSide, differences: Differences) -> Handover {
        if !self.here.has_members {
            return self.decide_return(source, differences);
        }
        // While a group has members, the coordinator accepts missing offsets only if they are committed ones.
        match self.here.kind {
            OffsetKind::Committed => Handover::stay_and_add(differences.missing),
            OffsetKind::ShareStart => Handover::with_home(GroupHome::Here),
        }
    }

    /// Whether the group now reads this cluster's topics from the copies that the source keeps since a switch.
    ///
    /// Only members there show that. Higher offsets could be the source's copy of those from before a rewind here.
    fn has_moved_to_standby(&self, source: &GroupSide, differences: &Differences) -> bool {
        let is_followed = |topic: &String| self.link(topic).is_some_and(is_followed_by_source);
        source.has_members
            && !self.here.has_members
            && !differences.is_ahead_here
            && !self.has_read_after_force()
            && source.offsets.keys().any(is_followed)
    }

    /// The partitions whose copied offsets the source has deleted.
    ///
    /// Operators delete offsets so that a group reads a topic again, and the copy has to follow. But after a
    /// promotion they only clean up the source, so the offsets here stay.
    fn deleted_at_source(&self, source: &GroupSide) -> PartitionSet {
        let deleted = positions(&self.here.offsets).filter(|ours| {
            let is_waiting =
                source.kind == OffsetKind::ShareStart && source.assigned.contains(ours.topic);
            self.home() == Some(GroupHome::Source)
                && self
                    .link(ours.topic)
                    .is_some_and(|link| link.phase == MirrorPhase::Following)
                && ours.offset_in(&source.offsets).is_none()
                && !is_waiting
        });
        let deleted = deleted.map(|ours| (ours.topic.to_owned(), ours.partition));
        // A failing partition's topic may be deleted at the source, together with its offsets. The copy of the
        // topic stays, so its offsets must stay, too.
        deleted
            .filter(|partition| !self.failing.contains(partition))
            .collect()
    }

    /// Keeps clients waiting if the group may still run at the source, since it would then run on both sides.
    fn decide_with_unreachable_source(&self, reason: &str, trigger: Trigger) -> Handover {
        match (self.home(), trigger) {
            (Some(GroupHome::Source), Trigger::JoinOrCommit) if self.needs_source() => Handover {
                waits_for: Some(format!("the source cannot be asked: {reason}")),
                ..Handover::with_home(GroupHome::Source)
            },
            (Some(GroupHome::Source), Trigger::JoinOrCommit | Trigger::Take) => {
                self.move_here(Offsets::new())
            }
            (home, _) => Handover {
                home,
                ..Handover::default()
            },
        }
    }

    /// The reason why the group cannot move here yet, if there is one.
    fn reason_to_wait(&self, source: &GroupSide, differences: &Differences) -> Option<String> {
        if source.has_members {
            return Some("the group has members at the source".to_owned());
        }
        if let Some(topic) = source
            .topics()
            .into_iter()
            .find(|topic| self.image.topic(topic).is_none())
        {
            return Some(format!("the group reads {topic}, which is not mirrored"));
        }
        // The source's offsets in such a topic are not copied yet.
        let is_resynced = |topic: &&str| {
            self.link(topic)
                .is_some_and(|link| link.phase.is_resyncing())
        };
        if let Some(topic) = source.topics().into_iter().find(is_resynced) {
            return Some(format!("the group reads {topic}, which is being resynced"));
        }
        let partition = differences.left_out.as_ref()?;
        Some(format!(
            "the group reads {partition}, which is not being copied"
        ))
    }

    /// Decides whether a group that has moved here, and has no members, returns to the source. It returns only if
    /// none of its progress here is lost.
    fn decide_return(&self, source: &GroupSide, differences: Differences) -> Handover {
        let Differences {
            changed,
            missing,
            is_ahead_here,
            ..
        } = differences;
        let runs_at_source = match self.last_change {
            LastChange::OnlyAtSource => true,
            LastChange::AtSource => !is_ahead_here,
            // Higher offsets at the source alone prove nothing: an operator may have rewound the group here.
            LastChange::Here => !is_ahead_here && (source.has_members || !missing.is_empty()),
        };
        // The primary has all of the group's progress, so returning loses nothing. A later rewind there is then
        // copied, even if no coordinator sees it happen.
        let is_same_on_both_sides = self.is_idle_on_standby
            && positions(&self.here.offsets)
                .all(|ours| ours.offset_in(&source.offsets) == Some(ours.offset));
        if (is_same_on_both_sides || runs_at_source && !changed.is_empty())
            && !self.has_read_after_force()
        {
            return Handover::keep_copying(changed);
        }
        Handover::stay_and_add(missing)
    }

    /// The group moves here, with the offsets that were copied earlier and those in `commit`.
    fn move_here(&self, commit: Offsets) -> Handover {
        let mut unchecked = self.here.offsets.clone();
        unchecked.retain(|topic, _| self.link(topic).is_some());
        positions(&commit).for_each(|position| position.insert_into(&mut unchecked));
        Handover {
            commit,
            unchecked,
            ..Handover::with_home(GroupHome::Here)
        }
    }

    fn home(&self) -> Option<GroupHome> {
        self.image.home_of(self.mirror, self.id)
    }

    fn link(&self, topic: &str) -> Option<&MirrorLink> {
        let link = self.image.link_of(topic).map(AsRef::as_ref);
        link.filter(|link| link.mirror == self.mirror)
    }

    fn is_mirror(&self, topic: &str) -> bool {
        self.link(topic).is_some_and(|link| link.phase.is_mirror())
    }

    /// Whether the group may still be reading at the source. A promotion has checked that it does not.
    fn needs_source(&self) -> bool {
        match self.here.offsets.is_empty() {
            true => self
                .image
                .links()
                .any(|(_, link)| link.mirror == self.mirror && link.phase.is_mirror()),
            false => self.here.offsets.keys().any(|topic| self.is_mirror(topic)),
        }
    }

    fn differences(&self, source: &GroupSide) -> Differences {
        // Such an offset would be deleted if the source became the group's home.
        let is_only_here = |ours: Position<'_>| {
            self.is_mirror(ours.topic) && ours.offset_in(&source.offsets).is_none()
        };
        let mut differences = Differences {
            is_ahead_here: positions(&self.here.offsets).any(is_only_here),
            ..Differences::default()
        };
        // `waiting_at` advances with the partition's end. Only its first value is copied, because the group may not
        // have finished the records after that.
        let waiting =
            positions(&source.waiting_at).filter(|end| end.offset_in(&self.here.offsets).is_none());
        for theirs in positions(&source.offsets).chain(waiting) {
            if self.can_copy(theirs) {
                self.compare(theirs, &mut differences);
            }
        }
        differences
    }

    /// Whether the source's offsets in this partition refer to the same records here.
    fn can_copy(&self, position: Position<'_>) -> bool {
        let Some(link) = self.link(position.topic) else {
            return false;
        };
        let is_translated = link.phase == MirrorPhase::Stopped && link.translates;
        let has_diverged = is_forced(link) || is_translated || link.phase.is_resyncing();
        !has_diverged && link.partition(PartitionIndex(position.partition)).is_some()
    }

    /// Compares one offset of the source with the offset here, and adds the result to `differences`.
    fn compare(&self, theirs: Position<'_>, differences: &mut Differences) {
        let shared_end = self.shared_end(theirs);
        let shortened = shared_end.and_then(|end| theirs.metadata_before(end));
        let mut theirs = Position {
            metadata: shortened.as_deref().unwrap_or(theirs.metadata),
            ..theirs
        };
        let ours = self
            .here
            .offsets
            .get(theirs.topic)
            .and_then(|offsets| offsets.get(&theirs.partition));
        // Beyond a promotion, each side has its own records. Progress through the source's must not skip those here.
        if let Some(end) = shared_end {
            theirs.offset = theirs
                .offset
                .min(ours.map_or(end, |(offset, _)| end.max(*offset)));
        }
        match ours {
            None => theirs.insert_into(&mut differences.missing),
            Some((offset, metadata)) if *offset == theirs.offset && metadata == theirs.metadata => {
                return;
            }
            Some((offset, _))
                if *offset < theirs.offset
                    && self
                        .failing
                        .contains(&(theirs.topic.to_owned(), theirs.partition)) =>
            {
                differences.left_out = Some(format!("{}-{}", theirs.topic, theirs.partition));
                return;
            }
            Some((offset, _)) => differences.is_ahead_here |= *offset > theirs.offset,
        }
        theirs.insert_into(&mut differences.changed);
    }

    fn reads_forced_topic(&self) -> bool {
        self.here
            .offsets
            .keys()
            .any(|topic| self.link(topic).is_some_and(is_forced))
    }

    /// Whether the group has read beyond a forced promotion, given that its offsets here are its own. Its home must
    /// then not become the source, which would lower those offsets.
    fn has_read_after_force(&self) -> bool {
        !self.beyond_forced_ends().is_empty()
    }
}

impl Handover {
    fn with_home(home: GroupHome) -> Self {
        Self {
            home: Some(home),
            ..Self::default()
        }
    }

    /// Keeps the group here, and adds the offsets that it lacks. Without them, it would start a newly mirrored
    /// topic as `auto.offset.reset` says, and could skip the backlog.
    fn stay_and_add(missing: Offsets) -> Self {
        Self {
            commit: missing.clone(),
            unchecked: missing,
            ..Self::with_home(GroupHome::Here)
        }
    }

    fn keep_copying(commit: Offsets) -> Self {
        Self {
            commit,
            ..Self::with_home(GroupHome::Source)
        }
    }
}

fn is_forced(link: &MirrorLink) -> bool {
    link.is_forced && !link.phase.is_mirror()
}

#[cfg(test)]
mod tests;
