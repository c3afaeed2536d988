//! Finds what another cluster, or a later run of this one, has added to a partition's archive.
//!
//! These objects have to go before the partition's own group archives again. They may have the offsets of its next
//! records, and a higher epoch, so that a listing would prefer them.

use std::ops::Range;

use bytes::{Bytes, BytesMut};
use klamm_model::{LeaderEpoch, Offset};

use super::requests::{FoundHead, create, list, read_head};
use super::{ArchiveError, PartitionArchive, RewriteError};
use crate::archived_object::ArchivedObject;
use crate::deletion::{DeletionReason, delete_objects};
use crate::layout::{self, ArchiveKey, ObjectName};
use crate::listing::list_keys;
use crate::object_store::{ObjectKey, StoreError};
use crate::placeholder::placeholder;
use crate::segment_index::{INTERVAL_BYTES, SegmentIndexBuilder};

/// The objects in a partition's archive that its group does not know.
#[derive(Debug, Default)]
pub struct ForeignObjects {
    /// Their keys, in a safe order for deleting. The manifest's head comes last: if the deletion is interrupted, it shows
    /// the next leader that the archive still differs from the disks.
    pub keys: Vec<ObjectKey>,
    /// The start of the archive according to a foreign manifest. Earlier objects may have been deleted.
    pub start: Option<Offset>,
    /// Those that also have the only copy of some of the group's own records, because a compaction has joined them.
    mixed: Vec<ArchivedObject>,
}

impl PartitionArchive {
    /// Finds the objects beyond the group's `range`, revisions with a later epoch than `epoch`, and a manifest that may
    /// list them. They are foreign only if the leader of that epoch is still the leader afterwards, and has changed
    /// nothing meanwhile.
    ///
    /// # Errors
    /// The store does not answer, or the manifest has a newer version.
    pub async fn find_foreign(
        &self,
        range: Range<Offset>,
        epoch: LeaderEpoch,
    ) -> Result<ForeignObjects, ArchiveError> {
        let store = &*self.store;
        let group = self.group();
        let end = range.end;
        let mut foreign = ForeignObjects::default();
        if let FoundHead::Read { head, .. } = read_head(store, &self.owner).await?
            && (head.end > end || head.leader_epoch > epoch)
        {
            foreign.start = Some(head.start.min(end));
        }
        let start = foreign
            .start
            .map_or(range.start, |start| start.max(range.start));

        // A foreign compaction has removed the records that its own have replaced. So the group's objects are preferred,
        // as long as all of them exist.
        let listed = list(store, group, None, Offset::new(i64::MAX)).await?;
        let is_own = |name: &ObjectName| name.end() <= end && name.epoch() <= epoch;
        let has_all_own = listed.only(is_own).chain(start..end).is_ok();
        let is_discarded = |name: &ObjectName| name.end() > end || has_all_own && !is_own(name);
        let discarded = Vec::from_iter(listed.all().map(|(name, _)| name).filter(is_discarded));
        if !has_all_own {
            let mixed = listed
                .complete_objects()
                .filter(|(name, _)| name.base() < end && end < name.end());
            foreign
                .mixed
                .extend(mixed.map(|(name, bytes)| ArchivedObject {
                    name,
                    bytes,
                    details: None,
                }));
        }

        // The manifest is written again from a listing, unless it has only the group's own objects.
        let is_manifest_foreign =
            foreign.start.is_some() || discarded.iter().any(|name| name.base() < end);
        let is_foreign_part = |key: &ObjectKey| {
            is_manifest_foreign
                || matches!(ArchiveKey::parse(key), Some(ArchiveKey::SealedList(_, list)) if list.end > end)
        };
        for name in discarded {
            foreign.keys.extend([
                layout::index_key(group, &name),
                layout::log_key(group, &name),
            ]);
        }
        let mut manifest = list_keys(store, &layout::manifest_prefix(group), |_| true).await?;
        manifest.retain(is_foreign_part);
        manifest.sort_by_key(|key| *key == layout::head_key(group));
        foreign.keys.extend(manifest);
        Ok(foreign)
    }

    /// Deletes foreign objects. The group's own records in them, which end at `end`, get new objects first.
    ///
    /// # Errors
    /// The store fails, or an object is damaged. The call can be repeated.
    pub async fn discard_foreign(
        &self,
        foreign: ForeignObjects,
        end: Offset,
    ) -> Result<(), RewriteError> {
        for object in &foreign.mixed {
            self.copy_beginning(object, end).await?;
        }
        Ok(delete_objects(&*self.store, &foreign.keys, DeletionReason::GivenUp).await?)
    }

    /// Writes the batches of an object below `end` as an object of their own, with the same rank.
    async fn copy_beginning(
        &self,
        object: &ArchivedObject,
        end: Offset,
    ) -> Result<(), RewriteError> {
        let group = self.group();
        let original = object.name;
        let name = ObjectName::new(original.base(), end, original.epoch(), original.plan());
        let name = name.expect("the object begins before the end");
        let mut content = BytesMut::new();
        let mut builder = SegmentIndexBuilder::new(name.base(), INTERVAL_BYTES, &[]);
        let mut input = self.batches(original, object.bytes);
        while let Some(batches) = input.next().await? {
            for batch in batches.iter().filter(|batch| batch.next_offset() <= end) {
                let added = builder.add(batch.header());
                added.map_err(|_| RewriteError::Damaged(layout::log_key(group, &original)))?;
                content.extend_from_slice(&batch.to_bytes());
            }
        }
        let original_index = self.index(object).await?;
        let (content, index) = if content.is_empty() {
            placeholder(&name, original_index.facts().max_timestamp, &[])
        } else {
            let mut aborted = original_index.all_aborted().to_vec();
            aborted.retain(|transaction| transaction.first_offset < end);
            (content.freeze(), builder.finish(end, aborted, Bytes::new()))
        };
        for (key, body) in [
            (layout::log_key(group, &name), content),
            (layout::index_key(group, &name), index.encode()),
        ] {
            match create(&*self.store, &key, body).await {
                // An earlier attempt has written the same object.
                Ok(_) | Err(StoreError::ConditionFailed(_)) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }
}
