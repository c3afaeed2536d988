//! A partition gets a new leader at the end of a revert. That leader's export outlasts the revert.

use std::rc::Rc;
use std::time::Duration;

use klamm_data_plane::peer::Group;
use klamm_metadata::MirrorPhase;
use klamm_model::PartitionIndex;
use klamm_simulation::history::event::Partition;
use tokio::time::sleep;

use super::super::broker_log;
use super::super::clients::producer;
use super::super::rules::place_of;
use super::super::world::World;
use super::source::TOPIC;
use super::{MirrorRun, PATIENCE};

const MARK: &str = "an export has failed after the end of its command";
/// Longer than an export waits for the source to stop growing.
const EXPORT_TIME: Duration = Duration::from_secs(8);

impl World {
    /// Returns whether the run has met this case.
    pub(in super::super) async fn run_with_an_export_that_outlasts_its_revert(
        self: Rc<Self>,
    ) -> bool {
        self.set_clocks_right();
        let run = MirrorRun::begin(&self, false).await;
        let produce = async |client| producer::run(client, 1, Partition::new(TOPIC, 0)).await;
        self.start_client("producer", produce);
        let has_failed_late = || {
            broker_log::reached()
                .values()
                .any(|message| message == MARK)
        };
        // The handover has to fall between the leader's last report and the end of the revert.
        let mut delays = (0..400).step_by(10).map(Duration::from_millis);
        while !has_failed_late() {
            let Some(delay) = delays.next() else {
                return false;
            };
            run.promote().await;
            run.command("revert").await;
            let is_ending = || run.phase() != Some(MirrorPhase::CopyingBack);
            let deadline = self.elapsed() + PATIENCE;
            while !is_ending() && self.elapsed() < deadline {
                sleep(Duration::from_millis(1)).await;
            }
            sleep(delay).await;
            self.move_first_leadership();
            sleep(EXPORT_TIME).await;
            // The source's own producer may return whenever the fence is lifted, and then no revert succeeds.
            if run.phase() == Some(MirrorPhase::Promoted) {
                return false;
            }
        }
        // A stopped partition would refuse this.
        run.promote().await;
        true
    }

    fn move_first_leadership(&self) {
        let image = self.operator.image();
        let topic = image.topic(TOPIC).expect("it was created");
        let group = Group {
            topic_id: topic.id,
            partition: PartitionIndex(0),
        };
        let mut holders = topic.partitions[0].broker_ids().map(place_of);
        let follower = holders.find(|place| Some(*place) != self.leader_of(group));
        self.have_lead(group, follower.expect("it has two"));
    }
}
