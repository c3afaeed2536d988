//! A consumer that takes over a partition at an offset of the new leader, but still knows the old one.

use std::rc::Rc;
use std::time::Duration;

use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::offset_for_leader_epoch_request::{
    OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use kafka_protocol::messages::{ListOffsetsRequest, OffsetForLeaderEpochRequest};
use klamm_data_plane::peer::Group;
use klamm_protocol::ErrorCode;
use klamm_simulation::history::event::Partition;
use tokio::time::sleep;

use super::super::standing::leads;
use super::super::world::World;
use super::reading::Isolation;
use super::{Client, Leader, error, topic_name};

const EPOCH_VERSION: i16 = 3;
const OFFSETS_VERSION: i16 = 5;
const LATEST: i64 = -1;
/// The time in which the others replace an isolated leader.
const ELECTION_TIME: Duration = Duration::from_secs(3);
/// A leader doubts itself after the shortest election timeout, but the timers of its followers have begun a little earlier.
const TIMER_TOLERANCE: Duration = Duration::from_millis(200);
/// An offset that only the new leader could have.
const FAR_OFFSET: i64 = 1 << 40;

pub(in super::super) struct OutdatedConsumer {
    client: Client,
    partition: Partition,
    group: Group,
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
        group: replica.group(),
        leader: Leader {
            place,
            epoch: replica.driver().leader_epoch().0,
        },
    })
    .collect()
}

impl OutdatedConsumer {
    /// Once another broker leads, the old leader must not report its end. A replay would stop there.
    pub(in super::super) async fn ask_for_end(mut self) {
        let world = self.client.world.clone();
        let is_replaced = |world: &World| {
            let leader = world.leader_of(self.group);
            leader.is_some_and(|place| place != self.leader.place)
        };
        if !world.wait_for(ELECTION_TIME, is_replaced).await {
            return;
        }
        sleep(TIMER_TOLERANCE).await;
        let wanted = ListOffsetsPartition::default()
            .with_partition_index(self.partition.index)
            .with_timestamp(LATEST);
        let topic = ListOffsetsTopic::default()
            .with_name(topic_name(&self.partition.topic))
            .with_partitions(vec![wanted]);
        let request = ListOffsetsRequest::default()
            .with_replica_id((-1).into())
            .with_topics(vec![topic]);
        let place = self.leader.place;
        if let Some(response) = self.client.call(place, OFFSETS_VERSION, &request).await {
            assert!(
                response.topics[0].partitions[0].error_code != 0 || !is_replaced(&world),
                "a replaced leader reports its end: {}",
                self.partition
            );
        }
    }

    /// If the old leader denied the position, the consumer would apply `auto.offset.reset`.
    pub(in super::super) async fn ask_old_leader(self) {
        let Self {
            mut client,
            partition,
            leader,
            ..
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
