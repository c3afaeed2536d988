//! A simulation in which brokers have the wrong location as their archive: an empty one, another
//! cluster's, or an older copy. In the end all records have left the disks, and clients must find each of
//! them in the cluster's own archive.

use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use klamm_tiering::layout;
use tokio::time::sleep;

use super::mounts::{self, Location};
use super::settle::RunResult;
use super::standing::METADATA;
use super::world::World;

/// Time until clients have written something, and it is archived.
const BEGINNING: Duration = Duration::from_secs(4);
/// Records stay on the disks for this long after the beginning. Brokers restart only before that, because
/// the simulation cannot copy logs.
pub(super) const LOCAL_RETENTION: Duration = Duration::from_secs(20);
const RESTARTS_END: Duration = Duration::from_secs(14);
const FAULTS_END: Duration = Duration::from_secs(24);
/// Time until every broker has opened the archive again, and all records have left the disks.
const CATCHING_UP: Duration = Duration::from_secs(60);

impl World {
    pub(super) async fn run_with_wrong_archives(self: Rc<Self>) -> RunResult {
        mounts::reset(0);
        self.set_clocks_right();
        self.begin_quietly(BEGINNING).await;
        let older = mounts::copy();
        sleep(Duration::from_secs(1)).await;
        while self.elapsed() < FAULTS_END {
            self.mount_wrongly(&older).await;
        }
        self.clients.are_ending.set(true);
        let has_left = |world: &Self| {
            let mut archived = world.replicas().filter(|(_, replica)| {
                replica.group() != METADATA && replica.config().remote.is_enabled
            });
            archived.all(|(_, replica)| {
                replica.driver().log_start_offset() == replica.driver().log_end_offset()
            })
        };
        assert!(
            self.wait_for(CATCHING_UP, has_left).await,
            "records stay on the disks"
        );
        self.settle().await
    }

    /// Gives one broker or all of them a wrong location for a while.
    async fn mount_wrongly(self: &Rc<Self>, older: &Location) {
        let restarts = self.elapsed() < RESTARTS_END;
        let foreign = Bytes::from_static(br#"{"version":1,"cluster_id":"other"}"#);
        // A running broker cannot tell a copy from the original, nor can all brokers together.
        let (kind, location) = match self.below(if restarts { 3 } else { 2 }) {
            0 => ("empty locations", Location::new()),
            1 => (
                "foreign archives",
                Location::from([(layout::mark_key(), foreign)]),
            ),
            _ => ("older copies", older.clone()),
        };
        let is_copy = location.len() > 1;
        let places = match !is_copy && self.one_in(4) {
            true => self.in_use(),
            false => vec![self.any_broker()],
        };
        self.count(kind);
        self.note(format!("{kind} at the places {places:?}"));
        for place in &places {
            mounts::mount(*place, Some(location.clone()));
            if is_copy || restarts && self.one_in(2) {
                self.restart(*place);
            }
        }
        // A restarted broker leads only if it is asked to.
        sleep(Duration::from_millis(800)).await;
        self.groups()
            .into_iter()
            .for_each(|group| self.have_lead(group, places[0]));
        sleep(self.millis(1_500, 3_000)).await;
        places.iter().for_each(|place| mounts::mount(*place, None));
        sleep(self.millis(500, 1_500)).await;
    }
}
