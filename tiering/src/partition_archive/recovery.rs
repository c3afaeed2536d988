//! Recovers a partition's state from its archive alone, after all brokers are lost.

use std::ops::Range;
use std::sync::Arc;

use klamm_model::{LeaderEpoch, Offset, Timestamp};
use klamm_storage::GroupId;

use super::requests::{FoundHead, create, index_of, list, read_head};
use super::{ArchiveError, PartitionArchive, PublishError};
use crate::archived_object::ArchivedObject;
use crate::chain::ObjectList;
use crate::layout::{self, ObjectName};
use crate::manifest::{ArchiveOwner, ManifestHead};
use crate::object_store::{ObjectStore, StoreError};
use crate::placeholder::placeholder;

/// The recovered state of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Survivor {
    /// The offsets that can be read; empty if all records have expired.
    pub range: Range<Offset>,
    /// The latest known leader epoch.
    pub epoch: LeaderEpoch,
    /// The highest plan number of all objects, including incomplete ones, whose names must not be
    /// used again.
    pub plans: u64,
    /// The latest timestamp in the last object, if known. Later records are lost.
    pub newest: Timestamp,
    /// `Some` if the manifest names recent objects that do not exist, as in a copy of the archive that lags. These are the
    /// offsets that no other object has either.
    pub gaps: Option<Vec<Range<Offset>>>,
}

impl PartitionArchive {
    /// Reads the manifest, and searches for newer objects that it does not contain yet. These are
    /// complete, and their records were committed. `None` if there is no archive.
    pub async fn survivor(
        store: &dyn ObjectStore,
        owner: &ArchiveOwner,
    ) -> Result<Option<Survivor>, ArchiveError> {
        let head = match read_head(store, owner).await? {
            FoundHead::Read { head, .. } => Some(head),
            FoundHead::Missing | FoundHead::Damaged(..) => None,
        };
        let end = head.as_ref().map(|head| head.end);
        let checked_from = head.as_deref().map(start_of_newest_objects);
        let after = checked_from.map(|from| layout::before_objects_from(owner.group, from));
        let listed = list(store, owner.group, after, Offset::new(i64::MAX)).await?;
        let Some(from) = end.or_else(|| listed.start()) else {
            return Ok(None);
        };
        let recent = head.iter().flat_map(|head| &head.recent);
        let mut names: Vec<ObjectName> = recent.map(|object| object.name).collect();
        names.extend(listed.follow(from));
        let start = head.as_ref().map_or(from, |head| head.start);
        let end = names.last().map_or(from, ObjectName::end);
        let start = start.min(end);
        let is_whole = head
            .as_deref()
            .is_none_or(|head| has_newest_objects(head, &listed));
        let gaps = match is_whole {
            true => None,
            false => Some(list(store, owner.group, None, end).await?.gaps(start..end)),
        };
        let newest = match names.iter().rfind(|name| listed.has(name)) {
            Some(last) => {
                let index = index_of(store, owner.group, last).await?;
                index.facts().max_timestamp
            }
            None => Timestamp::NONE,
        };
        let plans = names.iter().map(ObjectName::plan).max();
        let epochs = names.iter().map(ObjectName::epoch);
        let known = head.as_ref().map(|head| head.leader_epoch);
        Ok(Some(Survivor {
            range: start..end,
            epoch: epochs.chain(known).max().unwrap_or(LeaderEpoch::UNKNOWN),
            plans: listed.last_plan().max(plans.unwrap_or(0)),
            newest,
            gaps,
        }))
    }
}

/// Where the objects begin that a recovery checks. Listing all would take long, and a copy lacks only the newest.
fn start_of_newest_objects(head: &ManifestHead) -> Offset {
    let last_sealed = head.sealed.last().map(|list| list.range.start);
    let first_recent = head.recent.first().map(ArchivedObject::base);
    last_sealed.or(first_recent).unwrap_or(head.end)
}

fn has_newest_objects(head: &ManifestHead, listed: &ObjectList) -> bool {
    let from = start_of_newest_objects(head).max(head.start);
    let mut recent = head.recent.iter().filter(|object| object.end() > from);
    recent.all(|object| listed.has(&object.name)) && listed.chain(from..head.end).is_ok()
}

impl Survivor {
    /// Extends the archive to `end` with an object that contains no records. The lost records had
    /// these offsets, which consumers or tables may know, so new records must not reuse them. This
    /// is safe to repeat.
    ///
    /// # Errors
    /// The store refuses the object. Nothing has changed in this case.
    ///
    /// # Panics
    /// `end` is more than [`PLACEHOLDER_OFFSETS_MAX`](crate::PLACEHOLDER_OFFSETS_MAX) offsets away.
    pub async fn extend_to(
        &mut self,
        store: &dyn ObjectStore,
        group: GroupId,
        end: Offset,
    ) -> Result<(), StoreError> {
        let name = ObjectName::new(self.range.end, end, self.epoch, self.plans + 1);
        let Some(name) = name else {
            return Ok(());
        };
        self.write_placeholder(store, group, name).await?;
        self.range.end = end;
        self.plans = name.plan();
        Ok(())
    }

    /// Fills the [`gaps`](Self::gaps) with objects that contain no records, and makes the manifest agree with the objects
    /// that exist. This is safe to repeat.
    ///
    /// # Errors
    /// The store fails.
    pub async fn fill_gaps(
        &self,
        store: Arc<dyn ObjectStore>,
        owner: ArchiveOwner,
    ) -> Result<(), PublishError> {
        let Some(gaps) = &self.gaps else {
            return Ok(());
        };
        let listed = list(&*store, owner.group, None, self.range.end).await?;
        for gap in gaps {
            // With the lowest possible rank, a listing prefers the real object if that is restored later.
            let before = listed
                .complete_objects()
                .rfind(|(name, _)| name.end() == gap.start);
            let epoch = before.map_or(LeaderEpoch(0), |(name, _)| name.epoch());
            let name = ObjectName::new(gap.start, gap.end, epoch, 0).expect("a gap is not empty");
            let written = self.write_placeholder(&*store, owner.group, name).await;
            written.map_err(ArchiveError::from)?;
        }
        let archive = PartitionArchive::load(store, owner, self.range.clone()).await?;
        // Unused objects stay until the next revision.
        archive.adopt(self.epoch, Vec::new()).await.map(drop)
    }

    async fn write_placeholder(
        &self,
        store: &dyn ObjectStore,
        group: GroupId,
        name: ObjectName,
    ) -> Result<(), StoreError> {
        let (records, index) = placeholder(&name, self.newest, &[]);
        for (key, body) in [
            (layout::log_key(group, &name), records),
            (layout::index_key(group, &name), index.encode()),
        ] {
            match create(store, &key, body).await {
                // An earlier attempt has written the same object.
                Ok(_) | Err(StoreError::ConditionFailed(_)) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}
