//! Compares what a partition's group regards as archived with what the archive has.
//!
//! A leader does this before it writes or deletes anything, in the archive or on the disks. If the two
//! differ, it changes neither, until the archive is complete again or an operator lets the disks win.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use klamm_data_plane::partition::Partition;
use klamm_model::LeaderEpoch;
use klamm_model::archive::ArchiveState;
use klamm_partition::PartitionDriver;
use klamm_tiering::{ArchiveError, DeletionReason, PartitionArchive, delete_object, layout};

use super::agreement::agree;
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
        }
        self.reopening.notify_one();
    }
}

/// Returns the objects of a partition that is led here, if they match `state`. `None` if the difference
/// was just resolved: the caller has to begin again.
pub(crate) async fn matching_objects(
    archiver: &Rc<Archiver>,
    archive: &OpenArchive,
    partition: &Rc<ArchivedPartition>,
    state: ArchiveState,
) -> Result<Option<Arc<PartitionArchive>>, StepError> {
    let local = partition.local();
    let epoch = partition.driver().leader_epoch();
    let difference = match partition.archived_objects(archive, state.end()).await {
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
    local.differs_from_disks.set(true);
    let is_ordered = archiver.keep_disks_order.get().is_some_and(|order| {
        archiver.shard.clock.now() < order.until
            && (order.accepts_loss || matches!(difference, Difference::Older(_)))
    });
    if !is_ordered {
        return Err(difference.into());
    }
    tracing::warn!(partition = %partition.id(), ?difference, "the archive follows the disks, as ordered");
    match difference {
        Difference::Older(end) | Difference::Lost { from: end, .. } => {
            agree(archiver, partition, |driver, now, outcomes| {
                driver.rewind_archive(now, end, outcomes)
            })
            .await;
        }
        Difference::Newer(_) => {
            let store = archive.store.clone();
            let key = layout::head_key(partition.group());
            let deleted = archive
                .run(async move { delete_object(&*store, &key, DeletionReason::GivenUp).await });
            deleted.await.map_err(ArchiveError::from)?;
        }
    }
    Ok(None)
}
