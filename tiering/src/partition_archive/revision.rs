//! Replaces archived objects with others that have the same offsets and fewer records.
//!
//! The new objects have a higher plan number, so a listing prefers them as soon as all of them exist. The
//! listing decides: the manifest follows it, and only objects that it would never choose are deleted. So a
//! revision that is interrupted at any point leaves a whole archive, and the next one completes it.

use std::collections::{BTreeMap, BTreeSet};

use klamm_model::{LeaderEpoch, Offset};

use super::requests::{list, list_of, of_hole};
use super::{ArchiveError, PartitionArchive, PublishError};
use crate::archived_object::ArchivedObject;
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
    pub(super) rank: (LeaderEpoch, u64),
    /// The end of the archive.
    end: Offset,
}

impl PartitionArchive {
    /// Lists the objects for the leader of `epoch`. Changes nothing.
    ///
    /// # Errors
    /// The store does not answer, or objects are missing.
    pub async fn survey(&self, epoch: LeaderEpoch) -> Result<Revision, ArchiveError> {
        let (range, group) = (self.range(), self.group());
        let listed = list(&*self.store, group, None, range.end).await?;
        let objects = listed
            .chain(range.clone())
            .map_err(|hole| of_hole(group, hole))?;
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
            rank: (epoch, listed.last_plan() + 1),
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
        // No list is sealed meanwhile.
        let turn = self.published.lock().await;
        let Revision {
            mut objects,
            unused,
            end,
            ..
        } = self.survey(epoch).await?;
        let (sealed, recent) = self.parts();
        let used: BTreeSet<_> = objects.iter().map(|object| object.name).collect();
        let mut known: BTreeMap<_, _> = recent
            .into_iter()
            .chain(written)
            .map(|it| (it.name, it.details))
            .collect();
        let (mut stale, mut kept_end) = (Vec::new(), None);
        for named in sealed {
            let list = list_of(&*self.store, &self.owner, &named).await?;
            let start = objects.first().map_or(end, ArchivedObject::base);
            // An unreadable list is replaced by a listing, and so seems to be current.
            let is_current = list
                .iter()
                .all(|it| it.end() <= start || used.contains(&it.name))
                && list.iter().map(|it| it.bytes).sum::<u64>() == named.bytes;
            if is_current && stale.is_empty() {
                kept_end = Some(named.range.end);
                continue;
            }
            known.extend(
                list.iter()
                    .filter(|it| it.details.is_some())
                    .map(|it| (it.name, it.details.clone())),
            );
            stale.push(layout::sealed_key(self.group(), &named.range));
        }
        // New lists may need the same keys. Readers that miss a list use a listing.
        for key in &stale {
            self.store.delete(key).await?;
        }
        objects.retain(|object| Some(object.base()) >= kept_end);
        for object in &mut objects {
            object.details = known.remove(&object.name).flatten();
        }
        self.view.lock().replace(objects, end);
        drop(turn);
        self.publish(epoch).await?;
        let group = self.group();
        let keys = unused
            .iter()
            .flat_map(|(name, _)| [layout::index_key(group, name), layout::log_key(group, name)]);
        Ok(keys.collect())
    }
}
