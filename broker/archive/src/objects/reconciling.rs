//! Compares what a partition's group regards as archived with what the archive has.
//!
//! A leader does this before it writes or deletes anything, in the archive or on the disks. If the two
//! differ, it changes neither, until the archive is complete again or an operator lets the disks win.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use klamm_data_plane::partition::Partition;
use klamm_data_plane::shard::confirmation::confirm_leadership;
use klamm_model::archive::ArchiveState;
use klamm_model::{Instant, LeaderEpoch};
use klamm_partition::PartitionDriver;
use klamm_tiering::{ArchiveError, PartitionArchive};

use super::agreement::{agree, agree_on_start};
use super::step_error::{Difference, StepError};
use crate::state::archiver::KeepDisksOrder;
use crate::state::{ArchivedPartition, Archiver, OpenArchive};

/// How long an order to keep the disks lasts: until every leader has looked at its partitions.
const ORDER_TIME: Duration = Duration::from_secs(600);

/// Whether an unclean election has given up what the leader of `epoch` had archived beyond the log.
pub fn is_given_up(driver: &PartitionDriver, epoch: LeaderEpoch) -> bool {
    driver.members().unclean_elections > 0 && epoch < driver.leader_epoch()
}

impl Archiver {
    /// Whether retention may delete records from this replica's disk. Followers of an archived partition
    /// do not look at the archive, so they only delete what their leader has deleted.
    pub fn may_delete_locally(&self, partition: &Rc<Partition>) -> bool {
        let driver = partition.driver();
        let is_checked =
            || self.partition(partition).local().reconciled_in.get() == Some(driver.leader_epoch());
        !driver.log().config().keeps_until_archived
            || self.opened().is_some() && driver.is_leader() && is_checked()
    }

    /// Carries out an operator's order to let the archive follow the disks. Partitions that would lose
    /// records take part only with `accepts_loss`.
    pub fn keep_disks(&self, accepts_loss: bool) {
        self.keep_disks_order.set(Some(KeepDisksOrder {
            until: self.shard.clock.now() + ORDER_TIME,
            accepts_loss,
        }));
        for partition in self.partitions.borrow().values() {
            partition.local().unload();
            partition.local().log.retry_now();
            partition.local().counts.stored.take();
        }
        self.reopening.notify_one();
    }

    /// The end of the current order, if that accepts losses. It identifies the order.
    pub(crate) fn order_to_discard(&self) -> Option<Instant> {
        let order = self.current_order().filter(|order| order.accepts_loss);
        order.map(|order| order.until)
    }

    fn current_order(&self) -> Option<KeepDisksOrder> {
        let order = self.keep_disks_order.get();
        order.filter(|order| self.shard.clock.now() < order.until)
    }
}

/// Returns the objects of a partition that is led here, if they match `state`. `None` if the difference
/// was just resolved, or may be the work of a successor: the caller has to begin again.
pub(crate) async fn matching_objects(
    archiver: &Rc<Archiver>,
    archive: &OpenArchive,
    partition: &Rc<ArchivedPartition>,
    state: ArchiveState,
) -> Result<Option<Arc<PartitionArchive>>, StepError> {
    let local = partition.local();
    let epoch = partition.driver().leader_epoch();
    let difference = match partition.archived_objects(archive, state.end()).await {
        // An order is forgotten in a restart. Archiving must not continue then, because a later recovery would take the
        // other cluster's objects for the newest.
        Ok(objects) if objects.has_manifest_of_recovered_cluster(epoch) => {
            Difference::UnfinishedUndo
        }
        Ok(objects) => match objects.extended_to() {
            Some((end, writer_epoch)) if !is_given_up(&partition.driver(), writer_epoch) => {
                Difference::Newer(end)
            }
            _ => {
                local.reconciled_in.set(Some(epoch));
                local.differs_from_disks.set(false);
                return Ok(Some(objects));
            }
        },
        Err(ArchiveError::Hole { from, to, .. }) if to >= state.end() => {
            match partition.driver().log_start_offset().min(state.end()) {
                on_disk if from < on_disk => Difference::Lost { from, to: on_disk },
                _ => Difference::Older(from),
            }
        }
        Err(error) => return Err(error.into()),
    };
    local.unload();
    // The errors advise an operator to give up the disks or the archive, so they must not be a mistake.
    if !confirm_leadership(&archiver.shard, partition, epoch).await {
        tracing::debug!(partition = %partition.id(), ?difference, "the archive differs, but another broker may lead");
        return Ok(None);
    }
    local.differs_from_disks.set(true);
    let rewind_to = match (&difference, archiver.current_order()) {
        // The records that seem to be missing may be in an object that also has foreign ones.
        _ if has_foreign_objects_to_discard(archiver, partition) => return Err(difference.into()),
        (Difference::Older(end), Some(_)) => *end,
        (Difference::Lost { from, .. }, Some(order)) if order.accepts_loss => *from,
        // A newer archive is left to `discard_foreign_objects`.
        _ => return Err(difference.into()),
    };
    tracing::warn!(partition = %partition.id(), ?difference, "the archive follows the disks, as ordered");
    agree(archiver, partition, |driver, now, outcomes| {
        driver.rewind_archive(now, rewind_to, outcomes)
    })
    .await;
    Ok(None)
}

/// Whether [`discard_foreign_objects`] has yet to carry out the current order.
pub(crate) fn has_foreign_objects_to_discard(
    archiver: &Archiver,
    partition: &ArchivedPartition,
) -> bool {
    let order = archiver.order_to_discard();
    order.is_some() && partition.local().discarded_for.get() != order
}

/// Deletes what another cluster or a later run has added to the archive, once for each order that accepts this loss.
/// Returns `false` if the caller has to begin again.
///
/// Only the task that writes the partition's objects may call this. The object that it is writing lies beyond the
/// archive's end, too.
pub(crate) async fn discard_foreign_objects(
    archiver: &Rc<Archiver>,
    archive: &OpenArchive,
    partition: &Rc<ArchivedPartition>,
) -> Result<bool, StepError> {
    if !has_foreign_objects_to_discard(archiver, partition) {
        return Ok(true);
    }
    let local = partition.local();
    let order = archiver.order_to_discard();
    let _revising = local.revising.lock().await;
    let archived_end = || {
        let driver = partition.driver();
        let end = driver.archive().map(|state| state.end());
        end.unwrap_or(driver.log_start_offset())
    };

    // 1. Find the objects.
    let end = archived_end();
    let epoch = partition.driver().leader_epoch();
    let known_start = || partition.driver().archive().map(|state| state.start());
    let range = known_start().unwrap_or(end)..end;
    // The objects cannot be loaded while some are foreign.
    let objects = Arc::new(PartitionArchive::empty(
        archive.store.clone(),
        partition.owner(archive),
        end,
    ));
    let searched = objects.clone();
    let finding = async move { searched.find_foreign(range, epoch).await };
    let foreign = archive.run(finding).await?;

    if !foreign.keys.is_empty() {
        // 2. Have the group confirm that this broker still leads. Otherwise they may be the objects of its successor.
        //    The confirmation also gives the current plan a new name, so that it cannot adopt one of them.
        let confirming = agree(archiver, partition, |driver, now, outcomes| {
            driver.confirm_archive(now, outcomes)
        });
        let is_confirmed = confirming.await;
        if !is_confirmed || partition.driver().leader_epoch() != epoch || archived_end() != end {
            return Ok(false);
        }

        // 3. Follow the other writer's retention. Without its manifest, the missing objects would look like damage.
        if let Some(start) = foreign.start.filter(|start| Some(*start) > known_start())
            && !agree_on_start(archiver, partition, start).await
        {
            return Ok(false);
        }

        // 4. Delete them.
        tracing::warn!(partition = %partition.id(), from = %end, objects = foreign.keys.len(),
            "the archive gives up what another cluster or run has added, as ordered");
        let deleted = archive
            .run(async move { objects.discard_foreign(foreign, end).await })
            .await;
        local.unload();
        deleted?;
    }
    local.discarded_for.set(order);
    Ok(true)
}
