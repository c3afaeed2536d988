//! A simulation in which one disk is full twice. The second time, another broker is killed meanwhile.

use std::rc::Rc;
use std::time::Duration;

use klamm_storage::Crash;
use tokio::time::sleep;

use super::settle::{ELECTION, RunResult};
use super::world::World;

/// Time until all topics and leaders exist.
const BEGINNING: Duration = Duration::from_secs(5);
/// Time until other brokers lead the partitions of a broker with a full disk: a second until the next
/// check of the disk, and an election.
const HANDING_OVER: Duration = Duration::from_millis(1_500);
/// How long the disk stays full.
const FULL: Duration = Duration::from_secs(3);
/// Time until a broker whose disk has room again can lead: it has caught up, and the others know.
const RETURN: Duration = Duration::from_millis(2_500);

impl World {
    pub(super) async fn run_with_a_full_disk(self: Rc<Self>) -> RunResult {
        // A broker with a wrong clock counts as no better leader than one with a full disk.
        self.set_clocks_right();
        self.begin_quietly(BEGINNING).await;
        let full = self.leads_most();
        let led = self.led_by(full);
        self.check_full(full).await;
        self.hosts[full].disk.set_capacity(None);
        sleep(RETURN).await;
        for group in &led {
            self.have_lead(*group, full);
        }
        let leads_again = |world: &Self| {
            led.iter()
                .all(|partition| world.leader_of(*partition) == Some(full))
        };
        let leads_again = self.wait_for(HANDING_OVER, leads_again).await;
        assert!(leads_again, "it has room and does not lead");
        self.check_full(full).await;
        // Without another broker, its vote is needed.
        let killed = self.leads_most();
        self.stop(killed, Crash::Kill);
        self.note(format!("{}: killed", killed + 1));
        let is_led = self.wait_for(ELECTION, Self::is_led).await;
        assert!(is_led, "no election beside a broker with a full disk");
        self.settle().await
    }

    /// Fills a disk, and checks that other brokers lead until it has room again.
    async fn check_full(&self, full: usize) {
        self.fill_disk(full);
        let is_relieved = |world: &Self| world.led_by(full).is_empty() && world.is_led();
        let is_relieved = self.wait_for(HANDING_OVER, is_relieved).await;
        assert!(is_relieved, "a broker with a full disk leads");
        let leads = self
            .wait_for(FULL, |world| !world.led_by(full).is_empty())
            .await;
        assert!(!leads, "a broker with a full disk leads again");
    }
}
