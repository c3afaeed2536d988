//! Ends a transaction in all of its partitions, wherever their leaders are.

use std::rc::Rc;
use std::time::Duration;

use klamm_coordinator::transactions::{
    Event, MarkerId, Markers, TransactionCoordinator, TransactionResult, TransactionVersion,
};
use klamm_data_plane::peer::{Answer, Group, Mark, Request};
use klamm_data_plane::shard::Shard;
use klamm_data_plane::tasks;
use klamm_model::record_batch::Marker;
use klamm_model::{Backoff, BrokerId, Instant, ProducerEpoch, ProducerId, TopicPartition};
use klamm_protocol::ErrorCode;
use klamm_storage::MarkerEpoch;

use super::Context;
use crate::controller::catching_up::catch_up;
use crate::coordinator::served_log::CoordinatorHandle;

/// Starts to write the markers of a transaction.
pub(super) fn begin(
    context: &Context,
    coordinator: CoordinatorHandle<TransactionCoordinator>,
    markers: Markers,
) {
    let transaction = Rc::new(Transaction {
        id: markers.id,
        coordinator,
        decided: context.controller.shard.clock.now(),
    });
    for partition in markers.partitions {
        let marking = MarkerTask {
            context: context.clone(),
            transaction: transaction.clone(),
            producer: (markers.producer.id, markers.producer.epoch),
            marker: Marker {
                aborts: markers.result == TransactionResult::Abort,
                coordinator_epoch: markers.coordinator_epoch,
            },
            epoch: match markers.version {
                TransactionVersion::V1 => MarkerEpoch::Kept,
                TransactionVersion::V2 => MarkerEpoch::Increased,
            },
        };
        tasks::spawn(marking.mark(partition));
    }
}

/// The pause before the first repetition. It doubles with each one.
const PAUSE: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// A transaction whose partitions are being marked.
struct Transaction {
    id: MarkerId,
    coordinator: CoordinatorHandle<TransactionCoordinator>,
    decided: Instant,
}

/// One partition that needs a marker.
struct MarkerTask {
    context: Context,
    transaction: Rc<Transaction>,
    producer: (ProducerId, ProducerEpoch),
    marker: Marker,
    epoch: MarkerEpoch,
}

impl MarkerTask {
    /// Tries until the marker is written, or not needed.
    async fn mark(self, id: TopicPartition) {
        let shard = &self.context.controller.shard;
        let mut backoff = Backoff::new(PAUSE, PAUSE_MAX);
        while self.transaction.coordinator.is_active() {
            match self.attempt(shard, &id).await {
                Ok(()) => break,
                // A later transaction of this producer has ended here, so this one has, too.
                Err(
                    error @ (ErrorCode::InvalidProducerEpoch
                    | ErrorCode::TransactionCoordinatorFenced),
                ) => {
                    tracing::error!(partition = %id, error = error.name(),
                        "a marker was refused: a later one is there already");
                    break;
                }
                Err(_) => {
                    shard.peers.wait_for_change(backoff.next_pause()).await;
                }
            }
        }
        if Rc::strong_count(&self.transaction) == 1 {
            let took = shard.clock.now().since(self.transaction.decided);
            shard.counters().marking_times.observe_time(took);
        }
        self.transaction.coordinator.handle(Event::Marked {
            transaction: self.transaction.id,
            partitions: vec![id],
        });
    }

    /// Writes the marker if this broker leads the partition; otherwise asks the leader to do so.
    async fn attempt(&self, shard: &Shard, id: &TopicPartition) -> Result<(), ErrorCode> {
        let topic_id = || {
            let image = shard.image();
            image.topic(id.topic.as_str()).map(|topic| topic.id)
        };
        let known = match topic_id() {
            // This broker may not have heard of a new topic yet, whose transaction would never end.
            None if !catch_up(&self.context.controller).await => {
                return Err(ErrorCode::UnknownTopicOrPartition);
            }
            None => topic_id(),
            known => known,
        };
        let Some(topic_id) = known else {
            return Ok(()); // The topic was deleted.
        };
        let mark = Mark {
            group: Group {
                topic_id,
                partition: id.partition,
            },
            producer: self.producer,
            marker: self.marker,
            epoch: self.epoch,
        };
        let leader = shard.peers.leader(mark.group).map(|leader| leader.broker);
        match leader.filter(|leader| *leader != shard.node_id) {
            Some(leader) => ask(shard, leader, mark).await,
            None => self.context.markers.write_for(&mark).await,
        }
    }
}

async fn ask(shard: &Shard, leader: BrokerId, mark: Mark) -> Result<(), ErrorCode> {
    match shard
        .peers
        .ask(leader, &Request::Mark(mark), super::PEER_TIMEOUT)
        .await
    {
        Ok(Answer::Done) => Ok(()),
        Ok(Answer::Refused { code, .. }) => {
            Err(ErrorCode::from_code(code).unwrap_or(ErrorCode::UnknownServerError))
        }
        _ => Err(ErrorCode::NotLeaderOrFollower),
    }
}
