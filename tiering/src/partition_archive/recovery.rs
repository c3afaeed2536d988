//! Recovers a partition's state from its archive alone, after all brokers are lost.

use std::ops::Range;

use klamm_model::{LeaderEpoch, Offset, Timestamp};
use klamm_storage::GroupId;

use super::requests::{FoundHead, create, index_of, list, read_head};
use super::{ArchiveError, PartitionArchive};
use crate::layout::{self, ObjectName};
use crate::manifest::ArchiveOwner;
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
        let after = end.map(|end| layout::before_objects_from(owner.group, end));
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
        let newest = match names.last() {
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
        }))
    }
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
        self.range.end = end;
        self.plans = name.plan();
        Ok(())
    }
}
