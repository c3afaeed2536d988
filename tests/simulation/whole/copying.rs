//! A simulation in which a follower is down while retention removes the entries that it lacks. It gets
//! a copy of the log, which then moves to its other log directory.

use std::rc::Rc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use kafka_protocol::messages::AlterReplicaLogDirsRequest;
use kafka_protocol::messages::alter_replica_log_dirs_request::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic,
};
use klamm_broker::server::SimulatedBroker;
use klamm_data_plane::peer::wire::ForwardedClient;
use klamm_data_plane::peer::{AdminRequest, Group};
use klamm_model::{PartitionIndex, Principal};
use klamm_storage::Crash;
use tokio::time::sleep;

use super::clients::{Client, admin, topic_name};
use super::rules::{DATA, place_of};
use super::world::World;

pub(super) const LOG_DIRS: [&str; 2] = ["/data", "/other"];
/// Time until all topics and leaders exist.
const BEGINNING: Duration = Duration::from_secs(3);
/// Time in which the clients fill several segments.
const WRITING: Duration = Duration::from_secs(8);
const PATIENCE: Duration = Duration::from_secs(10);

impl World {
    pub(super) async fn run_with_a_follower_that_needs_a_copy(self: Rc<Self>) {
        self.begin_quietly(BEGINNING).await;
        let image = self.operator.image();
        let topic = image.topic(DATA).expect("it was created");
        let group = Group {
            topic_id: topic.id,
            partition: PartitionIndex(0),
        };
        let shard = |place: usize| {
            self.hosts[place]
                .broker()
                .map(|broker| broker.shard().clone())
        };
        let replica = |place| shard(place)?.hosted(group);
        let end_of = |place| replica(place).map(|replica| replica.driver().log_end_offset());
        let leader = self.leader_of(group).expect("it has one");
        let mut holders = topic.partitions[0].broker_ids().map(place_of);
        let follower = holders.find(|place| *place != leader).expect("it has two");
        let old_end = end_of(follower);
        self.stop(follower, Crash::Kill);
        sleep(WRITING).await;
        self.abort_clients();
        admin::configure(&self, DATA, "retention.bytes", 1).await;
        let start = || replica(leader).map(|replica| replica.driver().log_start_offset());
        let is_behind = self.wait_for(PATIENCE, |_| start() > old_end).await;
        assert!(is_behind, "retention has removed nothing");

        self.start(follower);
        let has_all = self.wait_for(PATIENCE, |_| end_of(follower) == end_of(leader));
        assert!(has_all.await, "the follower does not catch up");
        let shard = shard(follower).expect("it runs");
        assert!(shard.counters().moved_bytes.load(Ordering::Relaxed) > 0);

        let id = replica(follower).expect("it is open").id().clone();
        let to = 1 - shard.log_dirs.number_of(&id);
        let mut client = Client::new(&self, "mover");
        client
            .call(follower, 2, &moving_to(DATA, 0, LOG_DIRS[to]))
            .await;
        let has_moved =
            |_: &Self| shard.log_dirs.number_of(&id) == to && end_of(follower) == end_of(leader);
        assert!(self.wait_for(PATIENCE, has_moved).await, "it does not move");

        let asked = self.at_broker(follower, async |broker: SimulatedBroker| {
            broker.ask_admin(get("/cluster/brokers")).await
        });
        let response = asked.await.flatten().expect("it runs");
        assert_eq!(response.status, 200, "{response:?}");
    }
}

pub(super) fn moving_to(
    topic: &str,
    partition: i32,
    path: &'static str,
) -> AlterReplicaLogDirsRequest {
    let topic = AlterReplicaLogDirTopic::default()
        .with_name(topic_name(topic))
        .with_partitions(vec![partition]);
    let dir = AlterReplicaLogDir::default()
        .with_path(path.into())
        .with_topics(vec![topic]);
    AlterReplicaLogDirsRequest::default().with_dirs(vec![dir])
}

fn get(target: &str) -> AdminRequest {
    AdminRequest {
        client: ForwardedClient {
            principal: Principal::anonymous(),
            by_token: false,
            address: ([127, 0, 0, 1], 1).into(),
        },
        method: "GET".to_owned(),
        target: target.to_owned(),
        body: Default::default(),
    }
}
