//! OffsetForLeaderEpoch: the end offset of a leader epoch, so that consumers notice truncated
//! records (KIP-320).

use klamm_data_plane::shard::Shard;
use klamm_metadata::acl::{Operation, Resource};
use klamm_model::LeaderEpoch;
use klamm_protocol::ErrorCode;
use klamm_protocol::messages::offset_for_leader_epoch_request::{
    OffsetForLeaderEpochRequest, OffsetForLeaderPartition,
};
use klamm_protocol::messages::offset_for_leader_epoch_response::{
    EpochEndOffset, OffsetForLeaderEpochResponse, OffsetForLeaderTopicResult,
};

use super::{leader_epoch, lookup};
use crate::handler::call::Call;

pub(crate) fn handle(call: Call, request: OffsetForLeaderEpochRequest) {
    let rights = &call.rights;
    // Brokers may ask for all topics, consumers for those that they may describe.
    let is_broker = rights.shows(Operation::ClusterAction, Resource::CLUSTER);
    let topics = request.topics.iter().map(|topic| {
        let permitted = match is_broker {
            true => Ok(()),
            false => rights.check(Operation::Describe, Resource::topic(&topic.topic)),
        };
        let partitions = topic.partitions.iter().map(|wanted| {
            let response = EpochEndOffset::default().with_partition(wanted.partition);
            match permitted.and_then(|()| find(&call.broker.shard, &topic.topic, wanted)) {
                Ok(Some((epoch, end_offset))) => response
                    .with_leader_epoch(epoch)
                    .with_end_offset(end_offset),
                Ok(None) => response,
                Err(error) => response.with_error_code(error.code()),
            }
        });
        OffsetForLeaderTopicResult::default()
            .with_topic(topic.topic.clone())
            .with_partitions(partitions.collect())
    });
    let response = OffsetForLeaderEpochResponse::default().with_topics(topics.collect());
    call.reply(response);
}

fn find(
    shard: &Shard,
    topic: &str,
    wanted: &OffsetForLeaderPartition,
) -> Result<Option<(i32, i64)>, ErrorCode> {
    let partition = lookup::by_name(shard, topic, wanted.partition)?;
    let driver = partition.driver();
    if !driver.is_leader() {
        return Err(ErrorCode::NotLeaderOrFollower);
    }
    leader_epoch::check(wanted.current_leader_epoch, driver.leader_epoch())?;
    let asked = LeaderEpoch(wanted.leader_epoch);
    let ended = partition.epoch_end_offset(&driver, asked);
    // The epoch may belong to a newer leader. Reporting it as unknown would reset the consumer's position.
    if ended.is_none() && driver.may_be_replaced(shard.clock.now()) {
        return Err(ErrorCode::NotLeaderOrFollower);
    }
    Ok(ended.map(|(epoch, end)| (epoch.0, end.get())))
}
