//! The keys of all objects in an archive.
//!
//! ```text
//! klamm.json                                                          layout version, cluster id
//! log/<h4>/<topic id>/<partition>/<base>-<end>-<epoch>-<plan>.log     batches, byte for byte
//! log/<h4>/<topic id>/<partition>/<base>-<end>-<epoch>-<plan>.idx     index of these batches
//! manifest/<topic id>/<partition>/head.json                           the objects of the archive
//! manifest/<topic id>/<partition>/<base>-<end>.json                   a sealed list of older objects
//! schemas/<topic id>/<version>.json                                   the columns of a topic's table
//! schemas/counts/<topic id>/<partition>.json                          the numbers of rows and errors in that table
//! schemas/iceberg/<topic id>/<rows or errors>                         the catalogue of an Iceberg table; `klamm-lake` has its other keys
//! lost/<key>                                                          a table's file that a recovery has moved away
//! lost/<topic id>/<partition>/<base>-<end>-<epoch>-<plan>.json        number of files of a plan that a recovery has found incomplete
//! deleted/<topic id>.json                                             a deleted topic whose archive is kept for a while
//! cluster/topics.json                                                 all topics with their settings
//! cluster/groups-<broker>.json                                        committed offsets of the groups that this broker coordinates
//! cluster/prefixes/<topic id>/<checksum>.json                         a current or former prefix of the topic's table
//! cluster/progress-<broker>.json                                      how far the partitions that this broker leads are archived
//! cluster/token-<random id>                                           exists for a moment while a broker opens the archive
//! ```
//! Numbers in names have 20 digits, so that listings are sorted by offset. `h4` is the lower half
//! of the CRC-32 of topic id (16 bytes) and partition (i32, big-endian), as four hexadecimal
//! digits. It distributes the load, since stores partition it by prefix. All keys are relative to
//! the prefix configured for the store.

use std::fmt;
use std::ops::Range;

use klamm_model::{BrokerId, LeaderEpoch, Offset, PartitionIndex, TopicId};
use klamm_storage::GroupId;

use crate::checksum::Crc64Nvme;
use crate::object_store::{InvalidObjectKey, ObjectKey};

/// The layout version that this program writes, and the newest one that it can read.
pub const LAYOUT_VERSION: u64 = 1;

/// Number of digits of numbers in names.
const DIGITS: usize = 20;

/// The name of an archived object: its offsets, and the plan that it was written for.
///
/// It contains at least one offset, and its epoch is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ObjectName {
    base: Offset,
    end: Offset,
    epoch: LeaderEpoch,
    plan: u64,
}

/// A parsed key of an archive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ArchiveKey {
    /// The batches of an object.
    Log(GroupId, ObjectName),
    /// The index of an object.
    Index(GroupId, ObjectName),
    /// The head of a manifest.
    Head(GroupId),
    /// A sealed list, with the offsets of its objects.
    SealedList(GroupId, Range<Offset>),
    /// `klamm.json`.
    Mark,
}

impl ObjectName {
    /// The name of the object with the offsets `base..end`; `None` if that range is empty or the
    /// epoch is unknown.
    pub fn new(base: Offset, end: Offset, epoch: LeaderEpoch, plan: u64) -> Option<Self> {
        let is_possible = base < end && epoch.0 >= 0;
        is_possible.then_some(Self {
            base,
            end,
            epoch,
            plan,
        })
    }

    /// The first offset.
    pub fn base(&self) -> Offset {
        self.base
    }

    /// The offset after the last one.
    pub fn end(&self) -> Offset {
        self.end
    }

    /// The leader epoch in which the object was planned.
    pub fn epoch(&self) -> LeaderEpoch {
        self.epoch
    }

    /// The number of the plan.
    pub fn plan(&self) -> u64 {
        self.plan
    }

    /// Whether the object contains this offset.
    pub fn contains(&self, offset: Offset) -> bool {
        (self.base..self.end).contains(&offset)
    }

    /// Parses the output of [`Display`](fmt::Display); `None` for anything else.
    pub fn parse(text: &str) -> Option<Self> {
        let mut parts = text.split('-');
        let base = take_offset(&mut parts)?;
        let end = take_offset(&mut parts)?;
        let epoch = i32::try_from(take_number(&mut parts)?).ok()?;
        let plan = take_number(&mut parts)?;
        match parts.next() {
            None => Self::new(base, end, LeaderEpoch(epoch), plan),
            Some(_) => None,
        }
    }
}

impl fmt::Display for ObjectName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let base = self.base.get();
        let end = self.end.get();
        let epoch = self.epoch.0;
        let plan = self.plan;
        write!(f, "{base:020}-{end:020}-{epoch:020}-{plan:020}")
    }
}

/// The key of an object's batches.
pub fn log_key(group: GroupId, name: &ObjectName) -> ObjectKey {
    known_valid_key(&format!("{}{name}.log", objects_prefix(group)))
}

/// The key of an object's index.
pub fn index_key(group: GroupId, name: &ObjectName) -> ObjectKey {
    known_valid_key(&format!("{}{name}.idx", objects_prefix(group)))
}

/// The key of the head of a partition's manifest.
pub fn head_key(group: GroupId) -> ObjectKey {
    known_valid_key(&format!("{}head.json", manifest_prefix(group)))
}

/// The key of the sealed list with the objects of `range`.
pub fn sealed_key(group: GroupId, range: &Range<Offset>) -> ObjectKey {
    let base = range.start.get();
    let end = range.end.get();
    let prefix = manifest_prefix(group);
    known_valid_key(&format!("{prefix}{base:020}-{end:020}.json"))
}

/// The key of one version of the columns of a topic's table.
pub fn schema_key(topic_id: TopicId, version: u32) -> ObjectKey {
    known_valid_key(&format!("{}{version:020}.json", schemas_prefix(topic_id)))
}

/// The prefix of all [`schema_key`]s of a topic, and of no other keys.
pub fn schemas_prefix(topic_id: TopicId) -> String {
    format!("schemas/{topic_id}/")
}

/// The key of a partition's row and error counts. It is in a folder that table prefixes may not use.
pub fn counts_key(topic_id: TopicId, partition: PartitionIndex) -> ObjectKey {
    known_valid_key(&format!("schemas/counts/{topic_id}/{}.json", partition.0))
}

/// The key of a topic's deletion marker.
pub fn deleted_key(topic_id: TopicId) -> ObjectKey {
    known_valid_key(&format!("{DELETED_PREFIX}{topic_id}.json"))
}

/// The prefix of all [`deleted_key`]s, and of no other keys.
pub const DELETED_PREFIX: &str = "deleted/";

/// The key of the list of the cluster's topics.
pub fn topics_key() -> ObjectKey {
    known_valid_key("cluster/topics.json")
}

/// The key of the committed offsets of a broker's groups.
pub fn groups_key(broker: BrokerId) -> ObjectKey {
    known_valid_key(&format!("{GROUPS_PREFIX}{}.json", broker.0))
}

/// The prefix of all [`groups_key`]s, and of no other keys.
pub const GROUPS_PREFIX: &str = "cluster/groups-";

/// The key of the note about a prefix of a topic's table.
pub fn prefix_key(topic_id: TopicId, note: &[u8]) -> ObjectKey {
    let checksum = Crc64Nvme::of(note).0;
    known_valid_key(&format!("{}{checksum:016x}.json", prefixes_of(topic_id)))
}

/// The prefix of all [`prefix_key`]s of a topic, and of no other keys.
pub fn prefixes_of(topic_id: TopicId) -> String {
    format!("cluster/prefixes/{topic_id}/")
}

/// The key to which a recovery moves a table's file.
///
/// # Errors
/// The new key would be too long.
pub fn lost_key(file: &ObjectKey) -> Result<ObjectKey, InvalidObjectKey> {
    ObjectKey::new(&format!("{LOST_PREFIX}{file}"))
}

/// The key of a recovery's note about a plan of a table whose other files will never exist.
pub fn cut_plan_key(group: GroupId, plan: &ObjectName) -> ObjectKey {
    let topic_id = group.topic_id;
    let partition = group.partition.0;
    known_valid_key(&format!("{LOST_PREFIX}{topic_id}/{partition}/{plan}.json"))
}

/// Whether a recovery has moved this file out of its table.
pub fn is_lost(key: &ObjectKey) -> bool {
    key.as_str().starts_with(LOST_PREFIX)
}

/// The prefix of all [`lost_key`]s and [`cut_plan_key`]s.
pub const LOST_PREFIX: &str = "lost/";

/// The key of an object by which two brokers find out whether they have the same location.
pub fn token_key(token: TopicId) -> ObjectKey {
    known_valid_key(&format!("cluster/token-{token}"))
}

/// The key of a broker's note about how far its partitions are archived.
pub fn progress_key(broker: BrokerId) -> ObjectKey {
    known_valid_key(&format!("{PROGRESS_PREFIX}{}.json", broker.0))
}

/// The prefix of all [`progress_key`]s, and of no other keys.
pub const PROGRESS_PREFIX: &str = "cluster/progress-";

/// The key of the mark that identifies an archive, its cluster and its version.
pub fn mark_key() -> ObjectKey {
    known_valid_key(MARK)
}

/// The common prefix of all object keys of a partition, which no other keys have.
pub fn objects_prefix(group: GroupId) -> String {
    let h4 = prefix_hash(group);
    format!("log/{h4:04x}/{}/{}/", group.topic_id, group.partition.0)
}

/// The common prefix of all manifest keys of a partition, which no other keys have.
pub fn manifest_prefix(group: GroupId) -> String {
    format!(
        "{MANIFESTS_PREFIX}{}/{}/",
        group.topic_id, group.partition.0
    )
}

/// The common prefix of the manifests of all partitions.
pub const MANIFESTS_PREFIX: &str = "manifest/";

/// A key that sorts directly before all objects of the partition that start at `offset` or later.
pub(crate) fn before_objects_from(group: GroupId, offset: Offset) -> ObjectKey {
    // It is a prefix of every name that starts with the same number, and so sorts before them.
    let prefix = objects_prefix(group);
    known_valid_key(&format!("{prefix}{:020}", offset.get()))
}

const MARK: &str = "klamm.json";

impl ArchiveKey {
    /// Parses a key; `None` if it does not belong to this layout.
    pub fn parse(key: &ObjectKey) -> Option<Self> {
        let parts: Vec<_> = key.as_str().split('/').collect();
        match parts[..] {
            [MARK] => Some(Self::Mark),
            ["log", h4, topic, partition, file] => {
                let group = parse_group(topic, partition)?;
                let has_right_hash = h4 == format!("{:04x}", prefix_hash(group));
                has_right_hash.then(|| Self::parse_object(group, file))?
            }
            ["manifest", topic, partition, file] => {
                Self::parse_manifest(parse_group(topic, partition)?, file)
            }
            _ => None,
        }
    }

    fn parse_object(group: GroupId, file: &str) -> Option<Self> {
        let (name, ending) = file.split_once('.')?;
        let name = ObjectName::parse(name)?;
        match ending {
            "log" => Some(Self::Log(group, name)),
            "idx" => Some(Self::Index(group, name)),
            _ => None,
        }
    }

    fn parse_manifest(group: GroupId, file: &str) -> Option<Self> {
        if file == "head.json" {
            return Some(Self::Head(group));
        }
        let mut parts = file.strip_suffix(".json")?.split('-');
        let base = take_offset(&mut parts)?;
        let end = take_offset(&mut parts)?;
        let is_list = parts.next().is_none() && base < end;
        is_list.then_some(Self::SealedList(group, base..end))
    }
}

fn prefix_hash(group: GroupId) -> u16 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(group.topic_id.as_bytes());
    hasher.update(&group.partition.0.to_be_bytes());
    // Keep the lower half.
    hasher.finalize() as u16
}

fn parse_group(topic_id: &str, partition: &str) -> Option<GroupId> {
    let topic_id = TopicId::parse(topic_id)?;
    let index: i32 = partition.parse().ok()?;
    let is_canonical = index >= 0 && partition == index.to_string();
    is_canonical.then_some(GroupId {
        topic_id,
        partition: PartitionIndex(index),
    })
}

fn take_number<'a>(parts: &mut impl Iterator<Item = &'a str>) -> Option<u64> {
    let part = parts.next()?;
    let is_number = part.len() == DIGITS && part.bytes().all(|byte| byte.is_ascii_digit());
    is_number.then(|| part.parse().ok())?
}

fn take_offset<'a>(parts: &mut impl Iterator<Item = &'a str>) -> Option<Offset> {
    Offset::checked(i64::try_from(take_number(parts)?).ok()?)
}

fn known_valid_key(key: &str) -> ObjectKey {
    ObjectKey::new(key).expect("made of short parts that are not empty")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn group(partition: i32) -> GroupId {
        GroupId {
            topic_id: TopicId::from_bytes([0xab; 16]),
            partition: PartitionIndex(partition),
        }
    }

    fn name(base: i64, end: i64) -> ObjectName {
        ObjectName::new(Offset::new(base), Offset::new(end), LeaderEpoch(3), 7).unwrap()
    }

    #[test]
    fn keys_are_as_documented() {
        let log = log_key(group(2), &name(5, 90));
        let h4 = format!("{:04x}", prefix_hash(group(2)));
        let expected = format!(
            "log/{h4}/q6urq6urq6urq6urq6urqw/2/00000000000000000005-00000000000000000090-\
             00000000000000000003-00000000000000000007.log"
        );
        assert_eq!(log.as_str(), expected);
        assert_eq!(
            sealed_key(group(2), &(Offset::ZERO..Offset::new(5))).as_str(),
            "manifest/q6urq6urq6urq6urq6urqw/2/00000000000000000000-00000000000000000005.json"
        );
        // With a different distribution, existing objects would not be found.
        assert_eq!(h4, H4_OF_PARTITION_2);
    }

    const H4_OF_PARTITION_2: &str = "dfd1";

    #[test]
    fn an_object_needs_an_offset_and_a_known_epoch() {
        let new = |base, end, epoch| {
            ObjectName::new(Offset::new(base), Offset::new(end), LeaderEpoch(epoch), 0)
        };
        assert!(new(1, 2, 0).is_some());
        assert!(new(2, 2, 0).is_none() && new(3, 2, 0).is_none() && new(1, 2, -1).is_none());
    }

    #[test]
    fn objects_sort_after_the_marker_of_their_first_offset() {
        let mark = before_objects_from(group(0), Offset::new(10));
        assert!(log_key(group(0), &name(9, 99)) < mark);
        assert!(log_key(group(0), &name(10, 11)) > mark);
    }

    proptest! {
        #[test]
        fn keys_are_read_back(
            topic: [u8; 16], partition in 0..=i32::MAX, base in 0..i64::MAX,
            length in 1..=i64::MAX, epoch in 0..=i32::MAX, plan: u64,
        ) {
            let group = GroupId {
                topic_id: TopicId::from_bytes(topic),
                partition: PartitionIndex(partition),
            };
            let (base, end) = (Offset::new(base), Offset::new(base.saturating_add(length)));
            let name = ObjectName::new(base, end, LeaderEpoch(epoch), plan).unwrap();
            let check = |key: &ObjectKey, expected| {
                assert_eq!(ArchiveKey::parse(key), Some(expected), "{key}");
            };
            check(&log_key(group, &name), ArchiveKey::Log(group, name));
            check(&index_key(group, &name), ArchiveKey::Index(group, name));
            check(&head_key(group), ArchiveKey::Head(group));
            let range = base..end;
            check(&sealed_key(group, &range), ArchiveKey::SealedList(group, range));
            check(&mark_key(), ArchiveKey::Mark);
        }

        #[test]
        fn a_changed_key_is_refused_or_a_different_key(
            at: proptest::sample::Index, other in "[-/.0-9a-zA-Z_]",
        ) {
            let key = log_key(group(2), &name(5, 90));
            let at = at.index(key.as_str().len());
            let mut changed = key.as_str().to_owned();
            changed.replace_range(at..=at, &other);
            let Ok(changed) = ObjectKey::new(&changed) else {
                return Ok(());
            };
            if let Some(ArchiveKey::Log(group, name)) = ArchiveKey::parse(&changed) {
                prop_assert_eq!(log_key(group, &name), changed);
            }
        }

        #[test]
        fn arbitrary_text_never_panics(text in "(log|manifest)?[-/.0-9a-z]{0,120}") {
            if let Ok(key) = ObjectKey::new(&text) {
                let _ = ArchiveKey::parse(&key);
            }
        }
    }
}
