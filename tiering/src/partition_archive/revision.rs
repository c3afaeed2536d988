//! Replaces archived objects with others that have the same offsets and fewer records.
//!
//! The new objects have a higher plan number, so a listing prefers them as soon as all of them exist. The
//! listing decides: the manifest follows it, and only objects that it would never choose are deleted. So a
//! revision that is interrupted at any point leaves a whole archive, and the next one completes it.

use std::collections::{BTreeMap, BTreeSet};

use klamm_model::{LeaderEpoch, Offset};

use super::requests::{hole_error, list, list_of};
use super::{ArchiveError, PartitionArchive, PublishError};
use crate::archived_object::ArchivedObject;
use crate::deletion::{DeletionReason, delete_objects};
use crate::layout::{self, ObjectName};
use crate::object_store::ObjectKey;

/// The objects of a partition according to a listing. One leader makes one revision at a time.
#[derive(Clone, Debug)]
pub struct Revision {
    /// The objects that form the archive, in order.
    pub objects: Vec<ArchivedObject>,
    /// All other objects up to its end: replaced or expired ones, and those of abandoned plans. With the size
    /// of their batches, if that file exists.
    pub unused: Vec<(ObjectName, Option<u64>)>,
    /// The epoch and plan number with which new objects outrank all of these.
    pub(super) rank: ObjectRank,
    /// The end of the archive.
    end: Offset,
}

/// The parts of an object's name that decide which of two objects with the same offsets counts.
#[derive(Clone, Copy, Debug)]
pub(super) struct ObjectRank {
    pub(super) epoch: LeaderEpoch,
    pub(super) plan: u64,
}

impl PartitionArchive {
    /// Lists the objects for the leader of `epoch`. Changes nothing.
    ///
    /// # Errors
    /// The store does not answer, or objects are missing.
    pub async fn survey(&self, epoch: LeaderEpoch) -> Result<Revision, ArchiveError> {
        let range = self.range();
        let group = self.group();
        let listed = list(&*self.store, group, None, range.end).await?;
        let objects = listed
            .chain(range.clone())
            .map_err(|hole| hole_error(group, hole))?;
        let used: BTreeSet<_> = objects.iter().map(|object| object.name).collect();
        let unused = listed
            .all()
            .filter(|(name, _)| name.end() <= range.end && !used.contains(name));
        let epoch = listed
            .all()
            .map(|(name, _)| name.epoch())
            .fold(epoch, LeaderEpoch::max);
        Ok(Revision {
            unused: unused.collect(),
            objects,
            rank: ObjectRank {
                epoch,
                plan: listed.last_plan() + 1,
            },
            end: range.end,
        })
    }

    /// Adopts the objects that a listing shows, and publishes them. `written` are new ones, with their details.
    ///
    /// Returns the keys of the unused objects. They may be deleted once the group has confirmed that this
    /// broker is still its leader: a later leader could have loaded the previous manifest otherwise.
    ///
    /// # Errors
    /// As for [`publish`](Self::publish).
    pub async fn adopt(
        &self,
        epoch: LeaderEpoch,
        written: Vec<ArchivedObject>,
    ) -> Result<Vec<ObjectKey>, PublishError> {
        // 1. List the objects, which decides what the archive consists of. The lock keeps `publish` from
        //    sealing a list of replaced objects meanwhile.
        let publish_lock = self.published.lock().await;
        let Revision {
            mut objects,
            unused,
            end,
            ..
        } = self.survey(epoch).await?;
        let (sealed, recent) = self.parts();
        let used: BTreeSet<_> = objects.iter().map(|object| object.name).collect();
        let mut details: BTreeMap<_, _> = recent
            .into_iter()
            .chain(written)
            .map(|object| (object.name, object.details))
            .collect();

        // 2. Find the first sealed list that names a replaced object. It is dropped together with all later
        //    lists, because sealed lists have to precede the recent objects without a gap.
        let mut stale_lists = Vec::new();
        let mut kept_end = None;
        for summary in sealed {
            let list = list_of(&*self.store, &self.owner, &summary).await?;
            let start = objects.first().map_or(end, ArchivedObject::base);
            // Compare the size, too: for an unreadable list, `list_of` returns a listing, whose names are
            // current.
            let is_current = list
                .iter()
                .all(|object| object.end() <= start || used.contains(&object.name))
                && list.iter().map(|object| object.bytes).sum::<u64>() == summary.bytes;
            if is_current && stale_lists.is_empty() {
                kept_end = Some(summary.range.end);
                continue;
            }
            details.extend(
                list.iter()
                    .filter(|object| object.details.is_some())
                    .map(|object| (object.name, object.details.clone())),
            );
            stale_lists.push(layout::sealed_key(self.group(), &summary.range));
        }

        // 3. Delete these lists before publishing, because new lists may need the same keys. A reader that
        //    misses a list falls back to a listing.
        delete_objects(&*self.store, &stale_lists, DeletionReason::Replaced).await?;

        // 4. Update the view and the manifest. Only then may the caller delete the unused objects.
        objects.retain(|object| Some(object.base()) >= kept_end);
        for object in &mut objects {
            object.details = details.remove(&object.name).flatten();
        }
        self.view.lock().replace(objects, end);
        drop(publish_lock);
        self.publish(epoch).await?;
        let group = self.group();
        let keys = unused
            .iter()
            .flat_map(|(name, _)| [layout::index_key(group, name), layout::log_key(group, name)]);
        Ok(keys.collect())
    }
}
