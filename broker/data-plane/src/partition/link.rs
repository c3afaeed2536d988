//! The effects of a mirror on a partition of its topic, during the copying and after it.

use std::sync::Arc;

use klamm_metadata::MirrorLink;
use klamm_model::{LeaderEpoch, Offset};
use klamm_partition::{Intake, PartitionDriver};

use super::Partition;

impl Partition {
    /// The topic's link, if it is or was a mirror.
    pub fn link(&self) -> Option<Arc<MirrorLink>> {
        self.link.borrow().clone()
    }

    /// Changes the link, and with it the batches that the partition accepts.
    pub(crate) fn set_link(&self, link: Option<Arc<MirrorLink>>) {
        self.driver_mut()
            .set_intake(match link.as_ref().map(|link| link.phase) {
                Some(phase) if phase.is_mirror() => Intake::Mirror,
                Some(phase) if !phase.takes_writes() => Intake::Markers,
                _ => Intake::Own,
            });
        self.link.replace(link);
        self.forget_copied_producers();
    }

    /// Keeps the batches of this cluster's oldest producers from being compared with those of the source's
    /// producers with the same ids. Only a leader compares, so it is enough to do this after each election.
    pub(crate) fn forget_copied_producers(&self) {
        if let Some(link) = self.link()
            && let Some(end) = link
                .partition(self.id.partition)
                .and_then(|partition| partition.end)
        {
            self.driver_mut()
                .log_mut()
                .forget_copied_producers(link.shared_ids_end, end);
        }
    }

    /// Whether the record at this offset may have come from a mirror's source.
    pub fn is_copied_at(&self, offset: Offset) -> bool {
        let link = self.link.borrow();
        link.as_ref()
            .and_then(|link| link.partition(self.id.partition))
            .is_some_and(|partition| partition.end.is_none_or(|end| offset < end))
    }

    /// Whether retention and compaction have to wait for the topic's mirror.
    pub fn keeps_records(&self) -> bool {
        self.link().is_some_and(|link| link.phase.keeps_records())
    }

    /// Answers OffsetForLeaderEpoch, also for epochs of a mirror's source.
    pub fn epoch_end_offset(
        &self,
        driver: &PartitionDriver,
        epoch: LeaderEpoch,
    ) -> Option<(LeaderEpoch, Offset)> {
        let foreign = self
            .link()
            .and_then(|link| link.end_of_foreign_epoch(self.id.partition, epoch));
        foreign
            .map(|end| (epoch, end))
            .or_else(|| driver.log().epoch_end_offset(epoch))
    }
}
