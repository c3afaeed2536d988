//! Finds what another cluster, or a later run of this one, has added to a partition's archive.
//!
//! These objects have to go before the partition's own group archives again. They may have the offsets of its next
//! records, and a higher epoch, so that a listing would prefer them.

use klamm_model::{LeaderEpoch, Offset};

use super::requests::{FoundHead, read_head};
use super::{ArchiveError, PartitionArchive};
use crate::layout::{self, ArchiveKey};
use crate::listing::list_keys;
use crate::manifest::ArchiveOwner;
use crate::object_store::{ObjectKey, ObjectStore};

/// The objects in a partition's archive that its group does not know.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct ForeignObjects {
    /// Their keys, in a safe order for deleting: the manifest first.
    pub keys: Vec<ObjectKey>,
    /// The start of the archive according to a foreign manifest. Earlier objects may have been deleted.
    pub start: Option<Offset>,
}

impl PartitionArchive {
    /// Finds the objects from `end` on, and a manifest that lists them or has a later epoch than `epoch`. They are
    /// foreign only if the leader of that epoch is still the leader afterwards, and has archived nothing meanwhile.
    ///
    /// # Errors
    /// The store does not answer, or the manifest has a newer version.
    pub async fn find_foreign(
        store: &dyn ObjectStore,
        owner: &ArchiveOwner,
        end: Offset,
        epoch: LeaderEpoch,
    ) -> Result<ForeignObjects, ArchiveError> {
        let group = owner.group;
        let mut foreign = ForeignObjects::default();
        if let FoundHead::Read { head, .. } = read_head(store, owner).await?
            && (head.end > end || head.leader_epoch > epoch)
        {
            foreign.keys.push(layout::head_key(group));
            foreign.start = Some(head.start.min(end));
        }
        let is_beyond = |key: &ObjectKey| match ArchiveKey::parse(key) {
            Some(ArchiveKey::SealedList(_, range)) => range.end > end,
            // A revision that begins earlier may be the only copy of the group's own records.
            Some(ArchiveKey::Log(_, name) | ArchiveKey::Index(_, name)) => name.base() >= end,
            Some(ArchiveKey::Head(_) | ArchiveKey::Mark) | None => false,
        };
        for prefix in [
            layout::manifest_prefix(group),
            layout::objects_prefix(group),
        ] {
            let keys = list_keys(store, &prefix, |_| true).await?;
            foreign.keys.extend(keys.into_iter().filter(is_beyond));
        }
        Ok(foreign)
    }
}
