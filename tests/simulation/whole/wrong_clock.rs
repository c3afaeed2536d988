//! A simulation in which a replica moves to a broker that has withdrawn because its clock is wrong.

use std::rc::Rc;
use std::time::Duration;

use klamm_data_plane::peer::Group;
use klamm_data_plane::shard::withdrawal::Cause;
use klamm_model::PartitionIndex;
use tokio::time::{Instant, sleep};

use super::clients::admin;
use super::rules::{DATA, broker_id, place_of};
use super::world::World;

/// Time until all topics and leaders exist.
const BEGINNING: Duration = Duration::from_secs(3);
/// Longer than the time between two comparisons of the clocks.
const PATIENCE: Duration = Duration::from_secs(20);
const HOUR_MS: i64 = 3_600_000;

impl World {
    pub(super) async fn run_with_a_move_to_a_wrong_clock(self: Rc<Self>) {
        self.set_clocks_right();
        self.begin_quietly(BEGINNING).await;
        self.abort_clients();
        let image = self.operator.image();
        let topic = image.topic(DATA).expect("it was created");
        let mut holders: Vec<_> = topic.partitions[0].broker_ids().map(place_of).collect();
        let mut others = self.in_use().into_iter();
        let added = others.find(|place| !holders.contains(place));
        let added = added.expect("there are four brokers");
        self.hosts[added].wall_error_ms.set(HOUR_MS);
        let broker = self.hosts[added].broker().expect("it runs");
        let has_withdrawn = |_: &Self| broker.shard().withdrawal_causes().contains(&Cause::Clock);
        assert!(self.wait_for(PATIENCE, has_withdrawn).await);

        // The new replica is the preferred leader, and cannot catch up before its broker has reviewed it.
        holders[0] = added;
        let group = Group {
            topic_id: topic.id,
            partition: PartitionIndex(0),
        };
        let stalls_until = Instant::now() + Duration::from_secs(3);
        let leader = self.leader_of(group).expect("it has one");
        admin::reassign(&self, (DATA, 0), &holders).await;
        self.hosts[leader].disk_stalls_until.set(stalls_until);
        let has_moved = |world: &Self| {
            let image = world.operator.image();
            let partition = &image.topic(DATA).expect("it exists").partitions[0];
            partition.broker_ids().any(|id| id == broker_id(added)) && !partition.is_reassigning()
        };
        let has_moved = self.wait_for(PATIENCE, has_moved).await;
        assert!(has_moved, "a reassignment does not end");
        sleep(PATIENCE).await;
        assert!(self.led_by(added).is_empty(), "it leads with a wrong clock");
    }
}
