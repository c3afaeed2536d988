//! The size fence: a `max.message.bytes` so low that the source refuses its producers.
//!
//! Invariant: the source keeps working, or is fenced on the operator's order, and `klamm mirror unfence`
//! undoes everything that a fence has changed there.

use klamm_metadata::{Fence, FenceState, MirrorLink};
use serde::{Deserialize, Serialize};

use crate::copying::SourceSettings;

/// The setting that serves as a fence.
pub const SIZE_SETTING: &str = "max.message.bytes";

/// The size of a transaction marker, and so the fence at Kafka. Kafka applies the limit to markers, too, and
/// never sends a refused one again: its `read_committed` consumers would stop there forever.
///
/// A batch with one record of up to 10 bytes is no larger, and passes.
pub const MARKER_BYTES: usize = 78;

/// The setting in which the source keeps a topic's own limit while the fence replaces it. With that, the fence
/// can be lifted while this cluster is down.
///
/// Kafka has no setting for notes. This one is a list of `PARTITION:BROKER`, in which an entry for a partition
/// that does not exist has no effect. It needs the same permission as the fence.
pub const BACKUP_SETTING: &str = "follower.replication.throttled.replicas";
const BACKUP_PREFIX: &str = "2147483647:";

/// A fence that a mirror may have set. The definition keeps it, because the topic's link ends when the topic is
/// deleted here, or goes to a standby.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RecordedFence {
    /// The size fence, with the limit to restore; `None` if the topic used the broker's default.
    Size(Option<String>),
    /// An ACL that denies Write.
    Acl,
}

impl RecordedFence {
    /// The fence that the source of this link may have.
    pub fn of(link: &MirrorLink) -> Option<Self> {
        match link.fence {
            _ if link.fence_state == FenceState::Absent => None,
            Fence::Size => Some(Self::Size(link.size_before.clone())),
            Fence::Acl => Some(Self::Acl),
            Fence::None | Fence::Switch => None,
        }
    }
}

/// Whether a value of [`SIZE_SETTING`] is a fence. Both values count at any source, because a fence that a broker
/// with format version 11 has left behind is 0 even at Kafka.
pub fn is_size_fence(limit: &str) -> bool {
    matches!(limit.parse(), Ok(0 | MARKER_BYTES))
}

/// Replaces the backup in a value of [`BACKUP_SETTING`] with `limit`, and keeps the other entries. Returns `None`
/// if no entry is left.
pub fn with_backup(list: &str, limit: Option<&str>) -> Option<String> {
    let others = list
        .split(',')
        .filter(|entry| !entry.is_empty() && !entry.starts_with(BACKUP_PREFIX));
    let mut entries: Vec<_> = others.map(str::to_owned).collect();
    entries.extend(limit.map(|limit| format!("{BACKUP_PREFIX}{limit}")));
    (!entries.is_empty()).then(|| entries.join(","))
}

impl SourceSettings {
    /// Whether the topic refuses its producers because of its size limit.
    pub fn has_size_fence(&self) -> bool {
        self.get(SIZE_SETTING).is_some_and(is_size_fence)
    }

    /// The limit that fences this topic. A Klamm source exempts markers from the limit, so 0 is safe there.
    pub fn size_fence(&self) -> usize {
        if self.is_klamm() { 0 } else { MARKER_BYTES }
    }

    /// Whether the topic has exactly the fence that this version sets.
    pub fn has_current_size_fence(&self) -> bool {
        self.get(SIZE_SETTING) == Some(&self.size_fence().to_string())
    }

    /// The limit in [`BACKUP_SETTING`].
    pub fn size_backup(&self) -> Option<&str> {
        let mut entries = self.get(BACKUP_SETTING)?.split(',');
        entries.find_map(|entry| entry.strip_prefix(BACKUP_PREFIX))
    }

    /// The topic's own limit without the fence; `None` if it has the broker's. `recorded` is the result from
    /// an earlier attempt.
    pub fn size_without_fence<'a>(&'a self, recorded: Option<&'a str>) -> Option<&'a str> {
        // A broker may still show the last attempt's fence. Restoring that would close the source for good.
        if self.has_size_fence() {
            return self
                .size_backup()
                .or(recorded)
                .filter(|limit| !is_size_fence(limit));
        }
        self.get(SIZE_SETTING)
            .filter(|_| self.own.contains(SIZE_SETTING))
    }
}

#[cfg(test)]
mod tests {
    use klamm_model::record_batch::Marker;
    use klamm_model::{ProducerEpoch, ProducerId, Timestamp};

    use super::*;

    fn own(pairs: &[(&str, &str)]) -> SourceSettings {
        let values = pairs
            .iter()
            .map(|(name, value)| (name.to_string(), value.to_string()));
        SourceSettings {
            own: values.clone().map(|(name, _)| name).collect(),
            values: values.collect(),
            ..SourceSettings::default()
        }
    }

    #[test]
    fn the_fence_at_kafka_is_the_size_of_a_marker() {
        let marker = Marker {
            aborts: true,
            coordinator_epoch: i32::MAX,
        };
        let batch = marker.batch(ProducerId(1 << 60), ProducerEpoch(9), Timestamp(1 << 50));
        assert_eq!(own(&[]).size_fence(), batch.header().size_bytes());
    }

    #[test]
    fn a_backup_leaves_the_other_entries_as_they_were() {
        for original in ["", "0:1,1:2"] {
            let list = with_backup(original, Some("5000")).unwrap();
            let fenced = own(&[(SIZE_SETTING, "78"), (BACKUP_SETTING, &list)]);
            assert_eq!(fenced.size_without_fence(None), Some("5000"));
            assert_eq!(with_backup(&list, None).unwrap_or_default(), original);
        }
    }

    #[test]
    fn a_fence_is_never_taken_for_the_topics_own_limit() {
        for fence in ["0", "78"] {
            let fenced = own(&[(SIZE_SETTING, fence)]);
            assert_eq!(fenced.size_without_fence(None), None);
            assert_eq!(fenced.size_without_fence(Some("0")), None);
            assert_eq!(fenced.size_without_fence(Some("5000")), Some("5000"));
        }
        assert_eq!(
            own(&[(SIZE_SETTING, "900")]).size_without_fence(Some("5000")),
            Some("900")
        );
    }
}
