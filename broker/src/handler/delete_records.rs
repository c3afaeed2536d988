//! DeleteRecords: deletes records from the start of partitions by raising their log start offset
//! (KIP-107).

use std::rc::Rc;
use std::time::Duration;

use klamm_archive::deleting::delete_before;
use klamm_data_plane::tasks;
use klamm_metadata::MirrorPhase;
use klamm_metadata::acl::{Operation, Resource};
use klamm_model::Offset;
use klamm_protocol::ErrorCode;
use klamm_protocol::messages::TopicName;
use klamm_protocol::messages::delete_records_request::{
    DeleteRecordsPartition, DeleteRecordsRequest,
};
use klamm_protocol::messages::delete_records_response::{
    DeleteRecordsPartitionResult, DeleteRecordsResponse, DeleteRecordsTopicResult,
};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

use super::lookup;
use crate::broker::Broker;
use crate::handler::call::Call;

/// The shortest time to wait, whatever the client's timeout is. With Kafka, a request with a timeout
/// of 0 succeeds if the followers have nothing to do.
const PATIENCE_MIN: Duration = Duration::from_secs(1);
/// Stands for the partition's high watermark.
const HIGH_WATERMARK: i64 = -1;

pub(crate) fn handle(call: Call, request: DeleteRecordsRequest) {
    let patience = Duration::from_millis(u64::try_from(request.timeout_ms).unwrap_or(0));
    let deadline = Instant::now() + patience.max(PATIENCE_MIN);
    // All partitions at once: one that cannot delete must not use up the time of the others.
    let topics = request.topics.into_iter().map(|topic| {
        let resource = Resource::topic(&topic.name);
        let permitted = call.rights.check(Operation::Delete, resource);
        let deletions = topic.partitions.into_iter().map(|wanted| {
            let index = wanted.partition_index;
            let started =
                permitted.map(|()| start(call.broker.clone(), topic.name.clone(), wanted));
            (index, started)
        });
        let deletions: Vec<_> = deletions.collect();
        (topic.name, deletions)
    });
    let topics: Vec<_> = topics.collect();
    call.reply_later(async move {
        let mut response = DeleteRecordsResponse::default();
        for (name, deletions) in topics {
            let mut result = DeleteRecordsTopicResult::default().with_name(name);
            for (index, deletion) in deletions {
                let deleted = match deletion {
                    Ok(deletion) => end(deletion, deadline).await,
                    Err(error) => Err(error),
                };
                let partition = DeleteRecordsPartitionResult::default().with_partition_index(index);
                result.partitions.push(match deleted {
                    Ok(start) => partition.with_low_watermark(start.get()),
                    Err(error) => partition
                        .with_low_watermark(-1)
                        .with_error_code(error.code()),
                });
            }
            response.topics.push(result);
        }
        response
    });
}

/// Starts to delete records of a partition. This continues after the client has stopped waiting.
fn start(
    broker: Rc<Broker>,
    topic: TopicName,
    wanted: DeleteRecordsPartition,
) -> oneshot::Receiver<Result<Offset, ErrorCode>> {
    let (sender, receiver) = oneshot::channel();
    tasks::spawn(async move {
        // The receiver is gone if the client has stopped waiting.
        let _ = sender.send(delete(&broker, &topic, &wanted).await);
    });
    receiver
}

/// Waits for the result of a deletion until the client's time is up.
async fn end(
    deletion: oneshot::Receiver<Result<Offset, ErrorCode>>,
    deadline: Instant,
) -> Result<Offset, ErrorCode> {
    match timeout_at(deadline, deletion).await {
        Ok(deleted) => deleted.expect("a panic ends the process"),
        Err(_) => Err(ErrorCode::RequestTimedOut),
    }
}

/// Deletes the records before an offset, if clients may delete them. Returns the new log start
/// offset.
async fn delete(
    broker: &Broker,
    topic: &str,
    wanted: &DeleteRecordsPartition,
) -> Result<Offset, ErrorCode> {
    let partition = lookup::by_name(&broker.shard, topic, wanted.partition_index)?;
    if partition.id().topic.is_internal() {
        return Err(ErrorCode::InvalidTopicException);
    }
    let is_mirrored = partition
        .link()
        .is_some_and(|link| link.phase != MirrorPhase::Promoted);
    if partition.config().cleanup_policy.is_compact_only() || is_mirrored {
        return Err(ErrorCode::PolicyViolation);
    }
    let before = {
        let driver = partition.driver();
        if !driver.is_leader() {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        let high_watermark = driver.high_watermark();
        let before = match wanted.offset {
            HIGH_WATERMARK => high_watermark,
            offset => Offset::checked(offset).ok_or(ErrorCode::OffsetOutOfRange)?,
        };
        // Another leader may have shown more records. A success would leave them, and an offset that is out of range is
        // final for clients.
        let needs_true_end = wanted.offset == HIGH_WATERMARK || before > high_watermark;
        let may_lack_records =
            driver.is_high_watermark_behind() || driver.may_be_replaced(broker.shard.clock.now());
        if needs_true_end && may_lack_records {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        if before > high_watermark {
            return Err(ErrorCode::OffsetOutOfRange);
        }
        before
    };
    delete_before(&broker.archiver, &partition, before).await
}
