//! A consumer that takes over a partition at an offset of the new leader, but still knows the old one.

use std::rc::Rc;
use std::time::Duration;

use kafka_protocol::messages::OffsetForLeaderEpochRequest;
use kafka_protocol::messages::offset_for_leader_epoch_request::{
    OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use klamm_protocol::ErrorCode;
use klamm_simulation::history::event::Partition;

use super::super::standing::METADATA;
use super::super::world::World;
use super::reading::Isolation;
use super::{Client, Leader, error, topic_name};

const EPOCH_VERSION: i16 = 3;
const ELECTION_LIMIT: Duration = Duration::from_secs(10);
/// An offset that only the new leader could have.
const FAR_OFFSET: i64 = 1 << 40;

/// Starts such a consumer for each partition that a broker leads. The broker is about to be isolated.
pub(in super::super) fn start_for_leader(world: &Rc<World>, place: usize) {
    for (at, replica) in world.replicas() {
        let group = replica.group();
        if at != place || group == METADATA || world.leader_of(group) != Some(place) {
            continue;
        }
        let partition = Partition::new(replica.id().topic.as_str(), replica.id().partition.0);
        let epoch = replica.driver().leader_epoch().0;
        let client = Client::new(world, "outdated");
        world.spawn(async move {
            let is_replaced = |world: &World| world.leader_of(group).is_some_and(|at| at != place);
            assert!(client.world.wait_for(ELECTION_LIMIT, is_replaced).await);
            ask_old_leader(client, partition, Leader { place, epoch }).await;
        });
    }
}

/// If the old leader denied the position, the consumer would apply `auto.offset.reset`.
async fn ask_old_leader(mut client: Client, partition: Partition, leader: Leader) {
    let wanted = OffsetForLeaderPartition::default()
        .with_partition(partition.index)
        .with_current_leader_epoch(leader.epoch)
        .with_leader_epoch(leader.epoch + 1);
    let topic = OffsetForLeaderTopic::default()
        .with_topic(topic_name(&partition.topic))
        .with_partitions(vec![wanted]);
    let request = OffsetForLeaderEpochRequest::default().with_topics(vec![topic]);
    if let Some(response) = client.call(leader.place, EPOCH_VERSION, &request).await {
        let code = response.topics[0].partitions[0].error_code;
        assert_eq!(error(code), ErrorCode::NotLeaderOrFollower, "{partition}");
    }

    client.leaders.insert(partition.clone(), leader);
    client.has_doubts = false;
    let mut position = FAR_OFFSET;
    // Panics if the position is out of range. An error or an empty response is fine.
    let isolation = Isolation::Uncommitted;
    client.poll(&partition, &mut position, isolation).await;
}
