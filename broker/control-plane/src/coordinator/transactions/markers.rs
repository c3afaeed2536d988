//! Writes markers into partitions that this broker leads.

use std::cell::Cell;
use std::rc::Rc;

use futures_util::future::LocalBoxFuture;
use klamm_coordinator::{Event, GroupCoordinator};
use klamm_data_plane::partition::acks::AckTarget;
use klamm_data_plane::partition::{AckWhen, Partition, errors};
use klamm_data_plane::peer::Mark;
use klamm_data_plane::shard::Shard;
use klamm_model::record_batch::Marker;
use klamm_model::{Offset, ProducerEpoch, ProducerId};
use klamm_partition::{AppendOrigin, StagedBatch};
use klamm_protocol::ErrorCode;
use klamm_storage::MarkerEpoch;
use tokio::sync::oneshot;

use super::enlisting::Enlistments;
use crate::coordinator::served_log::ServedLog;
use crate::coordinator::served_topic::ServedTopic;

/// The writer of transaction markers.
pub struct Markers {
    pub(super) shard: Rc<Shard>,
    pub(super) enlisting: Rc<Enlistments>,
    pub(super) groups: Rc<ServedTopic<GroupCoordinator>>,
}

impl Markers {
    /// Ends a transaction in a partition for its coordinator, on this broker or another.
    pub fn write_for<'a>(&'a self, mark: &'a Mark) -> LocalBoxFuture<'a, Result<(), ErrorCode>> {
        Box::pin(async move {
            let partition = self.shard.hosted(mark.group);
            let partition = partition.ok_or(ErrorCode::NotLeaderOrFollower)?;
            self.write(&partition, mark.producer, mark.marker, mark.epoch)
                .await
        })
    }

    /// Ends a producer's transaction in a partition, and waits until the marker is visible.
    pub fn write<'a>(
        &'a self,
        partition: &'a Rc<Partition>,
        (id, producer_epoch): (ProducerId, ProducerEpoch),
        marker: Marker,
        epoch: MarkerEpoch,
    ) -> LocalBoxFuture<'a, Result<(), ErrorCode>> {
        Box::pin(async move {
            self.enlisting.marked(partition.id(), id);
            let (sender, receiver) = oneshot::channel();
            let written = Rc::new(PendingMarker {
                groups: self.groups.on(partition),
                producer_id: id,
                commits: !marker.aborts,
                offset: Cell::new(Offset::ZERO),
                sender: Cell::new(Some(sender)),
            });
            let batch = marker.batch(id, producer_epoch, self.shard.clock.wall());
            let origin = AppendOrigin::Marker(epoch);
            let target: (Rc<dyn AckTarget>, usize) = (written.clone(), 0);
            let staged = self
                .shard
                .append(partition, batch, origin, AckWhen::Visible, Some(target))
                .map_err(|error| errors::of_stage(&error))?;
            let (StagedBatch::Appended { base_offset, .. }
            | StagedBatch::Duplicate { base_offset, .. }) = staged;
            written.offset.set(base_offset);
            receiver.await.unwrap_or(Err(ErrorCode::UnknownServerError))
        })
    }
}

/// A marker that is not visible yet.
struct PendingMarker {
    /// The coordinator of groups whose offsets may belong to the transaction.
    groups: Option<Rc<ServedLog<GroupCoordinator>>>,
    producer_id: ProducerId,
    commits: bool,
    offset: Cell<Offset>,
    sender: Cell<Option<oneshot::Sender<Result<(), ErrorCode>>>>,
}

impl AckTarget for PendingMarker {
    /// The coordinator is told here and not by the task that waits, because it needs markers and its
    /// own records in the order of the log.
    fn acknowledged(self: Rc<Self>, _part: usize, result: Result<(), ErrorCode>) {
        if let (Ok(()), Some(groups)) = (result, &self.groups) {
            groups.handle(Event::TransactionEnded {
                producer_id: self.producer_id,
                commits: self.commits,
                offset: self.offset.get(),
            });
        }
        if let Some(sender) = self.sender.take() {
            sender.send(result).ok();
        }
    }
}
