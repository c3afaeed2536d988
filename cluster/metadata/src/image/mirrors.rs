//! Mirrors, their topics, and their groups.

use std::sync::Arc;

use klamm_model::{
    LeaderEpoch, Offset, PartitionIndex, Principal, ProducerId, Term, Timestamp, TopicId,
};
use rpds::RedBlackTreeMapSync;

use super::{CommandOutcome, LinkNote, MetadataImage, OpenSource};
use crate::acl::{Acl, Host, Operation, PatternType, Permission, ResourceType};
use crate::record::MetadataRecord;

/// The read-only topic setting with the ids of the clusters that a topic is copied from, nearest first.
pub const ORIGIN_SETTING: &str = "klamm.mirror.origin";

/// The read-only topic setting with the [identity](MetadataImage::identity_of) of a topic, if that is not its id.
pub const IDENTITY_SETTING: &str = "klamm.topic.identity";

/// The read-only setting of a topic that `resync` is about to cut or delete. It has the id of the cluster whose copy stays.
pub const RESYNC_SETTING: &str = "klamm.mirror.resync";

/// With the number of a partition, this names a read-only setting of a promoted topic. Its value has the id of the source's
/// topic, a space, and the offset of the promotion. It is shown only to clients that ask for it by name.
pub const PROMOTION_SETTING_PREFIX: &str = "klamm.mirror.promotion.";

/// The topic setting with which another cluster asks to take over a topic.
pub const SUCCESSOR_SETTING: &str = "klamm.mirror.successor";

/// The settings that a mirror topic takes from its source. Replication, flushing and the archive are left to
/// each cluster.
pub const COPIED_SETTINGS: [&str; 17] = [
    "cleanup.policy",
    "compression.gzip.level",
    "compression.lz4.level",
    "compression.type",
    "compression.zstd.level",
    "delete.retention.ms",
    "max.compaction.lag.ms",
    "max.message.bytes",
    "message.timestamp.after.max.ms",
    "message.timestamp.before.max.ms",
    "message.timestamp.type",
    "min.cleanable.dirty.ratio",
    "min.compaction.lag.ms",
    "retention.bytes",
    "retention.ms",
    "segment.bytes",
    "segment.ms",
];

/// A cluster with a mirror assigns producer ids from here on, far above those of Kafka.
pub const OWN_PRODUCER_IDS_FROM: ProducerId = ProducerId(1 << 52);

/// How a topic is related to the topic of the same name in a mirror's source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MirrorLink {
    /// The name of the mirror; empty once that is deleted.
    pub mirror: String,
    /// The id of the source's topic; zero if the source has no ids.
    pub source_id: TopicId,
    /// The value of [`ORIGIN_SETTING`] while the source is the topic's home.
    pub origin: String,
    /// The topic's phase, which determines whether the source or this cluster accepts writes.
    pub phase: MirrorPhase,
    /// Identifies the operator's last command. Topics that it has named change their phases together.
    pub operation: u64,
    /// When the command times out, in phases that make producers wait.
    pub deadline: Timestamp,
    /// Why the topic is stopped, or why the last command has failed.
    pub note: LinkNote,
    /// How the source is closed to producers.
    pub fence: Fence,
    /// Whether the source has the fence.
    pub fence_state: FenceState,
    /// The source topic's own `max.message.bytes` before [`Fence::Size`].
    pub size_before: Option<String>,
    /// Whether the promotion was forced, without involving the source.
    pub is_forced: bool,
    /// Whether records get different offsets when they are copied back to the source.
    pub translates: bool,
    /// Whether the operator accepts missing records, until the topic has caught up.
    pub accepts_gap: bool,
    /// A time at which the topic had all records, or at which the first copy began.
    pub complete_at: Timestamp,
    /// This cluster has assigned the producer ids below this value. The source may have assigned the same ids.
    pub shared_ids_end: ProducerId,
    /// The partitions, in order.
    pub partitions: Vec<LinkedPartition>,
}

/// A partition of a [`MirrorLink`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LinkedPartition {
    /// The first offset of its log.
    pub start: Offset,
    /// The term before that of its first leader, above all epochs of the source; zero if the partition did
    /// not begin as a mirror.
    pub term: Term,
    /// The offset at which it was promoted.
    pub end: Option<Offset>,
}

/// The phases of a [`MirrorLink`]. The numbers are written to its records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MirrorPhase {
    /// Records are copied from the source.
    Following = 0,
    /// Nothing is copied until an operator acts.
    Stopped = 1,
    /// Producers wait while the source is fenced, and its last records are copied.
    Promoting = 2,
    /// Producers wait while open transactions are aborted. The source is not asked.
    Forcing = 3,
    /// Producers write here.
    Promoted = 4,
    /// Producers write here, and the records are copied to the source.
    CopyingBack = 5,
    /// Producers wait while the last records are copied to the source.
    Reverting = 6,
    /// Producers wait until all leaders have stopped writing, because the source wants to take over.
    Yielding = 7,
    /// Producers wait until the source has taken over.
    Yielded = 8,
    /// The records that the source lacks are saved in another topic. Then the logs are cut, or the topic is deleted.
    Saving = 9,
    /// The replicas remove the saved records from their logs, and the groups' offsets in the topic are deleted.
    Cutting = 10,
}

/// The ways to close a source to producers. The numbers are written to records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fence {
    /// The source stays open.
    None = 0,
    /// A `max.message.bytes` that is too low for producers.
    Size = 1,
    /// An ACL that denies Write.
    Acl = 2,
    /// [`SUCCESSOR_SETTING`], which turns the topic of a Klamm cluster into a mirror.
    Switch = 3,
}

/// What is known about the fence at the source. The numbers are written to records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FenceState {
    /// The source does not have it.
    Absent = 0,
    /// The source may have it.
    Unknown = 1,
    /// The source has it.
    Set = 2,
}

/// Where the members of a mirrored group run. The numbers are written to records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GroupHome {
    /// At the source, whose offsets are copied.
    Source = 1,
    /// In this cluster.
    Here = 2,
}

impl MirrorPhase {
    /// All phases, in the order of their numbers.
    pub const ALL: [Self; 11] = [
        Self::Following,
        Self::Stopped,
        Self::Promoting,
        Self::Forcing,
        Self::Promoted,
        Self::CopyingBack,
        Self::Reverting,
        Self::Yielding,
        Self::Yielded,
        Self::Saving,
        Self::Cutting,
    ];

    /// Whether only the source's records may be appended.
    pub fn is_mirror(self) -> bool {
        matches!(
            self,
            Self::Following
                | Self::Stopped
                | Self::Promoting
                | Self::Forcing
                | Self::Yielded
                | Self::Cutting
        )
    }

    /// Whether records are fetched from the source.
    pub fn fetches(self) -> bool {
        matches!(self, Self::Following | Self::Promoting)
    }

    /// Whether producers' records are appended here.
    pub fn takes_writes(self) -> bool {
        matches!(self, Self::Promoted | Self::CopyingBack)
    }

    /// Whether producers wait for the next phase.
    pub fn holds_writes(self) -> bool {
        matches!(
            self,
            Self::Promoting | Self::Forcing | Self::Reverting | Self::Yielding | Self::Yielded
        )
    }

    /// Whether a `resync` is at work. The offsets of groups may then refer to records that the source lacks.
    pub fn is_resyncing(self) -> bool {
        matches!(self, Self::Saving | Self::Cutting)
    }

    /// Whether retention and compaction wait, because records are being copied elsewhere.
    pub fn keeps_records(self) -> bool {
        matches!(self, Self::CopyingBack | Self::Reverting | Self::Saving)
    }
}

impl MirrorLink {
    /// The link of a topic that follows its source, without partitions.
    pub fn new(mirror: &str, source_id: TopicId, origin: String, now: Timestamp) -> Self {
        Self {
            mirror: mirror.to_owned(),
            source_id,
            origin,
            phase: MirrorPhase::Following,
            operation: 0,
            deadline: now,
            note: LinkNote::default(),
            fence: Fence::None,
            fence_state: FenceState::Absent,
            size_before: None,
            is_forced: false,
            translates: false,
            accepts_gap: false,
            complete_at: now,
            shared_ids_end: ProducerId(0),
            partitions: Vec::new(),
        }
    }

    /// Records that the fence has reached `state`, which ends any problem with it.
    pub fn set_fence_state(&mut self, state: FenceState) {
        self.fence_state = state;
        self.note.fence_problem = None;
    }

    /// Records how a revert has ended without finishing. If there is no fence, no later step would say that the source
    /// stays open.
    pub fn note_unfinished_revert(&mut self, outcome: CommandOutcome) {
        self.note = outcome.into();
        self.note.open_source = (self.fence == Fence::None).then_some(OpenSource::HasNoFence);
    }

    /// `None` for a partition that was added after the promotion.
    pub fn partition(&self, index: PartitionIndex) -> Option<&LinkedPartition> {
        self.partitions.get(usize::try_from(index.0).ok()?)
    }

    /// The end of the source's records, if `epoch` is one of the source's. A consumer that has read further
    /// there continues at this offset. Until the promotion, there is no end.
    pub fn end_of_foreign_epoch(
        &self,
        index: PartitionIndex,
        epoch: LeaderEpoch,
    ) -> Option<Offset> {
        let partition = self.partition(index)?;
        let end = partition
            .end
            .or(self.phase.is_mirror().then_some(Offset::new(i64::MAX)));
        end.filter(|_| epoch.term().is_some_and(|term| term <= partition.term))
    }
}

/// The part of the image that is about mirrors.
#[derive(Clone, Debug, PartialEq, Default)]
pub(super) struct MirrorImage {
    definitions: RedBlackTreeMapSync<String, Arc<str>>,
    pub(super) links: RedBlackTreeMapSync<TopicId, Arc<MirrorLink>>,
    /// By topic id, for the topics that another cluster has created.
    pub(super) identities: RedBlackTreeMapSync<TopicId, TopicId>,
    /// By mirror and group.
    groups: RedBlackTreeMapSync<String, RedBlackTreeMapSync<String, GroupHome>>,
}

impl MirrorImage {
    pub(super) fn define(&mut self, name: &str, definition: Option<&str>) {
        match definition {
            Some(definition) => self
                .definitions
                .insert_mut(name.to_owned(), definition.into()),
            None => {
                self.definitions.remove_mut(name);
                self.groups.remove_mut(name);
            }
        }
    }

    pub(super) fn set_home(&mut self, mirror: &str, group: &str, home: Option<GroupHome>) {
        let mut groups = self.groups.get(mirror).cloned().unwrap_or_default();
        match home {
            Some(home) => groups.insert_mut(group.to_owned(), home),
            None => drop(groups.remove_mut(group)),
        }
        match groups.is_empty() {
            true => drop(self.groups.remove_mut(mirror)),
            false => self.groups.insert_mut(mirror.to_owned(), groups),
        }
    }

    /// The records that build this part from an empty one.
    pub(super) fn records(&self) -> impl Iterator<Item = MetadataRecord> {
        let definitions =
            self.definitions
                .iter()
                .map(|(name, definition)| MetadataRecord::Mirror {
                    name: name.clone(),
                    definition: Some(definition.to_string()),
                });
        let links = self
            .links
            .iter()
            .map(|(id, link)| MetadataRecord::link(*id, Some(link)));
        let groups = self.groups.iter().flat_map(|(mirror, groups)| {
            groups
                .iter()
                .map(|(group, home)| MetadataRecord::MirrorGroup {
                    mirror: mirror.clone(),
                    group: group.clone(),
                    home: Some(*home),
                })
        });
        let identities = self
            .identities
            .iter()
            .map(|(&topic, &identity)| MetadataRecord::TopicIdentity { topic, identity });
        definitions.chain(links).chain(groups).chain(identities)
    }
}

impl MetadataImage {
    /// The name and the definition of each mirror, sorted by name.
    pub fn mirrors(&self) -> impl Iterator<Item = (&str, &Arc<str>)> {
        let all = self.mirrors.definitions.iter();
        all.map(|(name, definition)| (name.as_str(), definition))
    }

    /// The definition of a mirror.
    pub fn mirror(&self, name: &str) -> Option<&Arc<str>> {
        self.mirrors.definitions.get(name)
    }

    /// The links of all topics that are or were mirrors.
    pub fn links(&self) -> impl Iterator<Item = (TopicId, &Arc<MirrorLink>)> {
        self.mirrors.links.iter().map(|(id, link)| (*id, link))
    }

    /// The link of a topic.
    pub fn link(&self, topic: TopicId) -> Option<&Arc<MirrorLink>> {
        self.mirrors.links.get(&topic)
    }

    /// The link of the topic with this name.
    pub fn link_of(&self, topic: &str) -> Option<&Arc<MirrorLink>> {
        self.link(self.topic(topic)?.id)
    }

    /// The id that a topic has in the Klamm cluster that created it. All its copies have the same identity, whereas each has
    /// an id of its own.
    pub fn identity_of(&self, topic: TopicId) -> TopicId {
        *self.mirrors.identities.get(&topic).unwrap_or(&topic)
    }

    /// The record that gives a topic the identity of its source; `None` if none is needed, or the level is too low.
    ///
    /// An identity is taken only once, because commits and the ids of pushed records contain it.
    pub fn identity_record(&self, topic: TopicId, identity: TopicId) -> Option<MetadataRecord> {
        let is_new = self.identity_of(topic) == topic && identity != topic && !identity.is_zero();
        (is_new && self.level() >= super::IDENTITIES_LEVEL)
            .then_some(MetadataRecord::TopicIdentity { topic, identity })
    }

    /// The groups of a mirror, sorted by id.
    pub fn mirrored_groups(&self, mirror: &str) -> impl Iterator<Item = (&str, GroupHome)> {
        let groups = self.mirrors.groups.get(mirror).into_iter().flatten();
        groups.map(|(group, home)| (group.as_str(), *home))
    }

    /// `None` if the mirror does not know the group.
    pub fn home_of(&self, mirror: &str, group: &str) -> Option<GroupHome> {
        self.mirrors.groups.get(mirror)?.get(group).copied()
    }

    /// Whether a topic has the ACL with which another cluster closes it: [`Fence::Acl`].
    pub fn has_acl_fence(&self, topic: &str) -> bool {
        self.acls().contains(&Acl {
            resource_type: ResourceType::Topic,
            pattern_type: PatternType::Literal,
            name: topic.to_owned(),
            principal: Principal::user("*"),
            host: Host::parse("*").expect("this stands for all hosts"),
            operation: Operation::Write,
            permission: Permission::Deny,
        })
    }

    /// The end of the producer ids that were assigned below [`OWN_PRODUCER_IDS_FROM`].
    pub fn shared_producer_ids_end(&self) -> ProducerId {
        ProducerId(self.shared_producer_ids_end)
    }
}
