//! Decides when the offsets of a group are copied, and when the group moves.
//!
//! A group has one home. While that is the source, members that want to join here wait until the group is
//! empty there. Offsets are not capped at the mirror's end, because that would repeat records.

use std::collections::{BTreeMap, BTreeSet};

use klamm_metadata::{GroupHome, MetadataImage, MirrorLink};
use klamm_model::PartitionIndex;

/// The offset and the metadata of each partition, by topic.
pub type Offsets = BTreeMap<String, BTreeMap<i32, (i64, String)>>;

/// A group in one cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupSide {
    /// The client id and host of each member that is known.
    pub clients: BTreeSet<String>,
    /// Whether it has members.
    pub has_members: bool,
    /// The topics that are assigned to them.
    pub assigned: BTreeSet<String>,
    /// Its committed offsets.
    pub offsets: Offsets,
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

/// Why a group is looked at.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Occasion {
    /// Time has passed, or a client asks for the offsets.
    Routine,
    /// A member wants to join, or a client without membership commits.
    Use,
    /// An operator moves the group.
    Take,
}

/// What to do about a group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Handover {
    /// The offsets to commit here first.
    pub commit: Offsets,
    /// The home afterwards; `None` if the mirror does not know the group.
    pub home: Option<GroupHome>,
    /// Why the client has to wait.
    pub waits_for: Option<String>,
}

/// One group of one mirror.
#[derive(Clone, Copy, Debug)]
pub struct Group<'a> {
    /// The metadata of this cluster.
    pub image: &'a MetadataImage,
    /// The name of the mirror.
    pub mirror: &'a str,
    /// The id of the group.
    pub id: &'a str,
    /// Its state in this cluster.
    pub here: &'a GroupSide,
}

impl Group<'_> {
    /// The decision that needs no source, if there is one: the group runs here already, or one of its topics
    /// was promoted by force.
    pub fn decide_alone(&self) -> Option<Handover> {
        let is_forced = self
            .here
            .offsets
            .keys()
            .any(|topic| self.link(topic).is_some_and(is_forced));
        let is_mirrored = self.image.home_of(self.mirror, self.id) == Some(GroupHome::Source);
        (is_mirrored && (is_forced || self.here.has_members)).then(|| Handover {
            commit: if self.here.has_members {
                Offsets::new()
            } else {
                self.capped()
            },
            home: Some(GroupHome::Here),
            waits_for: None,
        })
    }

    /// The decision with the group's state at the source, or the reason why that is unknown.
    pub fn decide(&self, source: Result<&GroupSide, &str>, occasion: Occasion) -> Handover {
        let home = self.image.home_of(self.mirror, self.id);
        let staying = Handover {
            home,
            ..Handover::default()
        };
        let moved = Handover {
            home: Some(GroupHome::Here),
            ..Handover::default()
        };
        let source = match (source, occasion, home) {
            (Ok(source), ..) => source,
            (Err(_), Occasion::Take, _) => return moved,
            (Err(_), Occasion::Use, Some(GroupHome::Source)) if !self.needs_source() => {
                return moved;
            }
            (Err(reason), Occasion::Use, Some(GroupHome::Source)) => {
                return Handover {
                    waits_for: Some(format!("the source cannot be asked: {reason}")),
                    ..staying
                };
            }
            (Err(_), ..) => return staying,
        };
        let (commit, is_ahead_here, is_new_here) = self.differences(source);
        let topics = source.topics();
        let reads_mirror = topics.iter().any(|topic| self.is_mirror(topic));
        let copied = |home| Handover {
            commit: commit.clone(),
            home: Some(home),
            waits_for: None,
        };
        let waiting = |reason| Handover {
            waits_for: Some(reason),
            ..copied(GroupHome::Source)
        };
        let is_in_use_here = self.here.has_members || is_ahead_here;
        match (home, occasion) {
            (None, Occasion::Routine | Occasion::Use) if !reads_mirror => staying,
            (None, _) if is_in_use_here => moved,
            (None | Some(GroupHome::Source), Occasion::Take) => copied(GroupHome::Here),
            (Some(_), Occasion::Routine) if topics.is_empty() && !source.has_members => {
                Handover::default()
            }
            (None | Some(GroupHome::Source), Occasion::Routine) => copied(GroupHome::Source),
            (None | Some(GroupHome::Source), Occasion::Use) => match topics
                .iter()
                .find(|topic| self.image.topic(topic).is_none())
            {
                _ if source.has_members => {
                    waiting("the group has members at the source".to_owned())
                }
                Some(topic) => waiting(format!("the group reads {topic}, which is not mirrored")),
                None => copied(GroupHome::Here),
            },
            // A group returns only if none of its progress here is lost.
            (Some(GroupHome::Here), Occasion::Routine)
                if reads_mirror
                    && !is_in_use_here
                    && !commit.is_empty()
                    && (source.has_members || is_new_here) =>
            {
                copied(GroupHome::Source)
            }
            (Some(GroupHome::Here), _) => staying,
        }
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

    /// The source's offsets that differ from those here, whether one of those here is higher, and whether
    /// there are none here.
    fn differences(&self, source: &GroupSide) -> (Offsets, bool, bool) {
        let (mut differing, mut is_ahead, mut is_new) = (Offsets::new(), false, true);
        for (topic, offsets) in &source.offsets {
            let Some(link) = self
                .link(topic)
                .filter(|link| !is_forced(link) && !link.translates)
            else {
                continue;
            };
            for (index, theirs) in offsets {
                let ours = self
                    .here
                    .offsets
                    .get(topic)
                    .and_then(|offsets| offsets.get(index));
                is_ahead |= ours.is_some_and(|ours| ours.0 > theirs.0);
                is_new &= ours.is_none();
                if ours != Some(theirs) && link.partition(PartitionIndex(*index)).is_some() {
                    differing
                        .entry(topic.clone())
                        .or_default()
                        .insert(*index, theirs.clone());
                }
            }
        }
        (differing, is_ahead, is_new)
    }

    /// The offsets that are beyond the end of a forced promotion. Those offsets get new records.
    fn capped(&self) -> Offsets {
        let mut capped = Offsets::new();
        for (topic, offsets) in &self.here.offsets {
            for (index, (offset, metadata)) in offsets {
                let end = self
                    .link(topic)
                    .and_then(|link| link.partition(PartitionIndex(*index))?.end);
                if let Some(end) = end.filter(|end| end.get() < *offset) {
                    capped
                        .entry(topic.clone())
                        .or_default()
                        .insert(*index, (end.get(), metadata.clone()));
                }
            }
        }
        capped
    }
}

fn is_forced(link: &MirrorLink) -> bool {
    link.is_forced && !link.phase.is_mirror()
}

#[cfg(test)]
mod tests;
