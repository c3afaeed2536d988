//! WriteTxnMarkers: ends transactions in partitions that this broker leads. Klamm's coordinators
//! write their markers directly; administrators use this to end a transaction that has none
//! (`kafka-transactions.sh abort`).

use klamm_data_plane::tasks;
use klamm_metadata::acl::{Operation, Resource};
use klamm_model::record_batch::Marker;
use klamm_model::{ProducerEpoch, ProducerId};
use klamm_protocol::messages::write_txn_markers_response::{
    WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult,
    WriteTxnMarkersResponse,
};
use klamm_protocol::messages::{TopicName, WritableMarker, WriteTxnMarkersRequest};
use klamm_protocol::{ErrorCode, RefusableRequest as _};
use klamm_storage::MarkerEpoch;

use super::lookup;
use crate::handler::call::Call;

/// The first `transaction.version` with a new epoch for each transaction (KIP-890).
const NEW_EPOCH_FROM: i8 = 2;

pub(crate) fn handle(call: Call, request: WriteTxnMarkersRequest) {
    // Brokers have the first permission, administrators the second.
    let may_write = call.rights.holds_on_cluster(Operation::ClusterAction)
        || call.rights.allow(Operation::Alter, Resource::CLUSTER);
    if !may_write {
        let code = ErrorCode::ClusterAuthorizationFailed.code();
        return call.reply(request.refuse(code, None));
    }
    tasks::spawn(async move {
        let mut markers = Vec::new();
        for marker in request.markers {
            markers.push(write(&call, marker).await);
        }
        call.reply(WriteTxnMarkersResponse::default().with_markers(markers));
    });
}

async fn write(call: &Call, marker: WritableMarker) -> WritableTxnMarkerResult {
    let producer = (
        ProducerId(marker.producer_id),
        ProducerEpoch(marker.producer_epoch),
    );
    let end = Marker {
        aborts: !marker.commits,
        coordinator_epoch: marker.coordinator_epoch,
    };
    let epoch = match marker.transaction_version >= NEW_EPOCH_FROM {
        true => MarkerEpoch::Increased,
        false => MarkerEpoch::Kept,
    };
    let mut topics = Vec::new();
    for (name, indexes) in marker.topics {
        let mut partitions = Vec::new();
        for index in indexes {
            let written = match lookup::by_name(&call.broker.shard, &name, index) {
                Ok(partition) => {
                    let markers = &call.broker.coordinators.transactions.markers;
                    markers.write(&partition, producer, end, epoch).await
                }
                Err(error) => Err(error),
            };
            let code = written.err().unwrap_or(ErrorCode::None).code();
            let result = WritableTxnMarkerPartitionResult::default().with_partition_index(index);
            partitions.push(result.with_error_code(code));
        }
        let result = WritableTxnMarkerTopicResult::default().with_name(TopicName(name));
        topics.push(result.with_partitions(partitions));
    }
    WritableTxnMarkerResult::default()
        .with_producer_id(marker.producer_id.into())
        .with_topics(topics)
}
