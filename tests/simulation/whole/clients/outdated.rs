//! A consumer that takes over a partition at an offset of the new leader, but still knows the old one.

use std::rc::Rc;

use kafka_protocol::messages::OffsetForLeaderEpochRequest;
use kafka_protocol::messages::offset_for_leader_epoch_request::{
    OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use klamm_protocol::ErrorCode;
use klamm_simulation::history::event::Partition;

use super::super::standing::leads;
use super::super::world::World;
use super::reading::Isolation;
use super::{Client, Leader, error, topic_name};

const EPOCH_VERSION: i16 = 3;
/// An offset that only the new leader could have.
const FAR_OFFSET: i64 = 1 << 40;

pub(in super::super) struct OutdatedConsumer {
    client: Client,
    partition: Partition,
    leader: Leader,
}

/// Such a consumer for each partition of a topic that a broker leads. The broker is about to be isolated.
pub(in super::super) fn consumers_of(
    world: &Rc<World>,
    place: usize,
    topic: &str,
) -> Vec<OutdatedConsumer> {
    let led = world.replicas().filter(|(at, replica)| {
        *at == place && replica.id().topic.as_str() == topic && leads(replica)
    });
    led.map(|(_, replica)| OutdatedConsumer {
        client: Client::new(world, "outdated"),
        partition: Partition::new(topic, replica.id().partition.0),
        leader: Leader {
            place,
            epoch: replica.driver().leader_epoch().0,
        },
    })
    .collect()
}

impl OutdatedConsumer {
    /// If the old leader denied the position, the consumer would apply `auto.offset.reset`.
    pub(in super::super) async fn ask_old_leader(self) {
        let Self {
            mut client,
            partition,
            leader,
        } = self;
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
}
