//! A simulation in which a majority forms that lacks acknowledged records: one replica was cut off, one
//! has lost them with its power, and the leader is down. They must wait for the leader.

use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use klamm_data_plane::peer::Group;
use klamm_model::PartitionIndex;
use klamm_storage::log_dir::LogDirOptions;
use klamm_storage::{Crash, LogDir};
use tokio::time::sleep;

use super::rules::{DATA, Sabotage};
use super::settle::RunResult;
use super::world::World;

/// Time until all topics and leaders exist, and clients use them.
const BEGINNING: Duration = Duration::from_secs(3);
/// Time in which the others would elect a leader.
const LEADER_AWAY: Duration = Duration::from_secs(5);

impl World {
    pub(super) async fn run_with_a_majority_that_lacks_records(self: Rc<Self>) -> RunResult {
        self.begin_quietly(BEGINNING).await;
        let group = Group {
            topic_id: self.operator.image().topic(DATA).expect("it is led").id,
            partition: PartitionIndex(0),
        };
        let leader = self.leader_of(group).expect("it is led");
        let replicas = self
            .replicas()
            .filter(|(place, replica)| replica.group() == group && *place != leader);
        let [behind, lossy] = replicas.map(|(place, _)| place).collect::<Vec<_>>()[..] else {
            panic!("a partition has three replicas");
        };
        self.network.isolated.set(Some(behind));
        let end = self.oracle.borrow().end_of(group);
        self.wait_for(LEADER_AWAY, |world| {
            world.oracle.borrow().end_of(group) > end
        })
        .await;
        self.stop(leader, Crash::Kill);
        self.stop(lossy, Crash::PowerLoss);
        if self.rules.sabotage == Some(Sabotage::NoVoteBar) {
            self.lift_vote_bar(lossy);
        }
        self.network.heal();
        self.start(lossy);
        sleep(LEADER_AWAY).await;
        self.settle().await
    }

    fn lift_vote_bar(&self, place: usize) {
        let disk = self.hosts[place].disk.clone();
        let identity = LogDir::identity_of(&disk, Path::new("/data"));
        let options = LogDirOptions {
            identity: identity.ok().flatten().expect("the broker has run"),
            ballast_bytes: 0,
            mappings_max: 16,
        };
        let dir = LogDir::open(Arc::new(disk), Path::new("/data"), options);
        dir.expect("the disk works")
            .recovery_finished()
            .expect("the disk works");
    }
}
