//! A follower refuses a producer's batch, and then becomes the leader. Its log does not show whether another
//! broker has forwarded that batch meanwhile.

use std::rc::Rc;
use std::time::Duration;

use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{ProduceRequest, TopicName};
use klamm_data_plane::peer::Group;
use klamm_model::record_batch::BatchBuilder;
use klamm_model::{PartitionIndex, ProducerEpoch, ProducerId};
use klamm_protocol::ErrorCode;
use tokio::time::sleep;

use super::super::clients::{Client, error};
use super::super::host::WALL;
use super::super::rules::place_of;
use super::super::world::World;
use super::source::TOPIC;
use super::{MirrorRun, PATIENCE};

/// Time until replicas have caught up, and a new leader forwards.
const SETTLING: Duration = Duration::from_secs(3);
/// Longer than a refusal holds back the batches behind it.
const FORGETTING: Duration = Duration::from_secs(31);

impl World {
    pub(in super::super) async fn run_with_a_batch_that_a_follower_refuses(self: Rc<Self>) {
        self.set_clocks_right();
        MirrorRun::begin(&self, false).await;
        sleep(SETTLING).await;
        let image = self.operator.image();
        let topic = image.topic(TOPIC).expect("it was created");
        let group = Group {
            topic_id: topic.id,
            partition: PartitionIndex(0),
        };
        let leader = self.leader_of(group).expect("it has one");
        let mut holders = topic.partitions[0].broker_ids().map(place_of);
        let follower = holders.find(|place| *place != leader).expect("it has two");
        let mut client = Client::new(&self, "producer");
        let mut produce = async |producer, sequence| {
            let response = client
                .call(follower, 12, &request(producer, sequence))
                .await;
            error(response.expect("it runs").responses[0].partition_responses[0].error_code)
        };
        let retrying = ProducerId(i64::MAX - 1);
        let continuing = ProducerId(i64::MAX - 2);
        for producer in [retrying, continuing] {
            assert_eq!(produce(producer, 0).await, ErrorCode::NotLeaderOrFollower);
        }
        self.have_lead(group, follower);
        let leads = |world: &Self| world.leader_of(group) == Some(follower);
        assert!(self.wait_for(PATIENCE, leads).await);
        sleep(SETTLING).await;

        assert_eq!(produce(retrying, 1).await, ErrorCode::NotEnoughReplicas);
        assert_eq!(produce(retrying, 0).await, ErrorCode::None);
        assert_eq!(produce(retrying, 1).await, ErrorCode::None);
        sleep(FORGETTING).await;
        assert_eq!(produce(continuing, 1).await, ErrorCode::None);
    }
}

fn request(producer: ProducerId, sequence: i32) -> ProduceRequest {
    let mut batch = BatchBuilder::new().producer(producer, ProducerEpoch(0), sequence);
    batch.append(WALL, None, Some(b"value"), &[]);
    let partition = PartitionProduceData::default().with_records(Some(batch.build().to_bytes()));
    let topic = TopicProduceData::default()
        .with_name(TopicName(TOPIC.into()))
        .with_partition_data(vec![partition]);
    ProduceRequest::default()
        .with_acks(-1)
        .with_timeout_ms(1_000)
        .with_topic_data(vec![topic])
}
