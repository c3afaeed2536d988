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
    /// The offset after the archive's records, and after the markers of their aborted transactions, which may be lost. A
    /// new record with a lower offset would count as a part of such a transaction.
    pub transactions_end: Offset,
    /// Whether the partition has no manifest that shows where its archive begins.
    pub lacks_manifest: bool,
    /// `Some` if recent objects do not exist, as in a copy of the archive that lags. These are the offsets that no other
    /// object has either.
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
        let known = head.as_ref().map(|head| head.leader_epoch);
        names.extend(listed.follow_across_gaps(from, known.unwrap_or(LeaderEpoch::UNKNOWN)));
        let start = head.as_ref().map_or(from, |head| head.start);
        let end = names.last().map_or(from, ObjectName::end);
        let start = start.min(end);
        let has_named_objects = head
            .as_deref()
            .is_none_or(|head| has_newest_objects(head, &listed));
        let is_whole = has_named_objects && listed.chain(from..end).is_ok();
        let gaps = match is_whole {
            true => None,
            false => Some(list(store, owner.group, None, end).await?.gaps(start..end)),
        };
        let last_index = match names.iter().rfind(|name| listed.has(name)) {
            Some(last) => Some(index_of(store, owner.group, last).await?),
            None => None,
        };
        let newest = last_index
            .as_ref()
            .map_or(Timestamp::NONE, |index| index.facts().max_timestamp);
        let aborted = last_index.iter().flat_map(|index| index.all_aborted());
        let transactions_end = aborted
            .map(|transaction| transaction.last_offset.plus(1))
            .fold(end, Offset::max);
        let plans = names.iter().map(ObjectName::plan).max();
        let epochs = names.iter().map(ObjectName::epoch);
        Ok(Some(Survivor {
            range: start..end,
            epoch: epochs.chain(known).max().unwrap_or(LeaderEpoch::UNKNOWN),
            plans: listed.last_plan().max(plans.unwrap_or(0)),
            newest,
            transactions_end,
            lacks_manifest: head.is_none(),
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
        self.transactions_end = self.transactions_end.max(end);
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
