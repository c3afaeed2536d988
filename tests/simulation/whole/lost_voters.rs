//! A simulation in which the majority of the metadata's voters is lost, and an operator forces an election
//! while the remaining brokers crash. The old voters return afterwards, and must leave without a trace.

use std::rc::Rc;
use std::time::Duration;

use klamm_broker::server::SimulatedBroker;
use tokio::time::sleep;

use super::host::Service;
use super::rules::{broker_id, place_of};
use super::settle::ELECTION;
use super::standing::METADATA;
use super::world::World;

const BEGINNING: Duration = Duration::from_secs(4);
/// Time until the last records are fsynced everywhere, and brokers have noticed each other's loss.
const REST: Duration = Duration::from_secs(6);
/// How often the operator repeats the command.
const ORDERS_MAX: usize = 10;

impl World {
    pub(super) async fn run_with_lost_voters(self: Rc<Self>) {
        self.begin_quietly(BEGINNING).await;
        self.abort_clients();
        sleep(REST).await;
        let topics: Vec<_> = self
            .operator
            .image()
            .topics()
            .map(|topic| topic.id)
            .collect();
        let controller = self
            .leader_of(METADATA)
            .and_then(|place| self.hosts[place].broker());
        let voters = controller.expect("there is one").shard().metadata_voters();
        let mut lost: Vec<_> = voters.into_iter().map(place_of).collect();
        let spared = self.random().place(&lost);
        lost.remove(spared);
        lost.iter().for_each(|place| self.retire(*place));
        if self.one_in(2) {
            self.restart(self.any_broker());
        }
        sleep(REST).await;
        for order in 0.. {
            assert!(order < ORDERS_MAX, "not every group has a leader");
            let forced = self.at_broker(self.any_broker(), async |broker: SimulatedBroker| {
                broker.force_election().await
            });
            if order < 2 {
                let place = self.any_broker();
                self.after(self.millis(0, 150), move |world| world.restart(place));
            }
            self.note(format!(
                "forced: {:?}",
                forced.await.map(|response| response.verdict)
            ));
            sleep(REST).await;
            if self.is_led() {
                break;
            }
        }
        let image = self.operator.image();
        assert!(image.topics().map(|topic| topic.id).eq(topics));
        let removed = (0..self.hosts.len()).filter(|place| image.is_removed(broker_id(*place)));
        assert!(
            removed.eq(lost.iter().copied()),
            "{lost:?} are removed, and no others"
        );
        for place in &lost {
            self.hosts[*place].service.set(Service::InUse);
            self.start(*place);
        }
        let have_left = |world: &Self| lost.iter().all(|place| !world.is_in_use(*place));
        assert!(self.wait_for(ELECTION, have_left).await, "old voters run");
        let agree = |world: &Self| {
            world
                .brokers()
                .all(|(_, broker)| broker.shard().image() == world.operator.image())
        };
        assert!(self.wait_for(ELECTION, agree).await, "images differ");
        // A partition may be on its way back to its preferred leader.
        let is_led = self.wait_for(ELECTION, Self::is_led).await;
        assert!(is_led, "not every group has a leader");
    }
}
