//! Assigns producer ids. They come from the controller in blocks, so that no id is assigned twice,
//! even after a crash. While there can be no controller, a broker takes a random block far above those.

use std::cell::{Cell, RefCell};
use std::ops::Range;
use std::rc::Rc;

use futures_util::future::LocalBoxFuture;
use klamm_data_plane::entropy;
use klamm_data_plane::shard::lost_cluster;
use klamm_metadata::image::OWN_PRODUCER_IDS_FROM;
use klamm_model::{ProducerId, Timestamp};
use tokio::sync::Mutex;

use super::Controller;
use super::requests;

/// The unused ids of this broker's block.
#[derive(Debug, Default)]
pub struct ProducerIds {
    rest: RefCell<Range<i64>>,
    refilling: Mutex<()>,
    /// The number of failed requests for a block.
    failures: Cell<u64>,
}

impl ProducerIds {
    /// Returns the next id. Requests a new block from the controller when the old one is used up;
    /// `None` if there is none at the moment.
    pub fn next<'a>(
        &'a self,
        controller: &'a Rc<Controller>,
    ) -> LocalBoxFuture<'a, Option<ProducerId>> {
        Box::pin(async move {
            // Since the first mirror, ids come from a range that no other cluster uses.
            let is_shared = self.rest.borrow().start < OWN_PRODUCER_IDS_FROM.0;
            if is_shared && controller.shard.image().next_producer_id() >= OWN_PRODUCER_IDS_FROM {
                self.rest.take();
            }
            if let Some(id) = self.take() {
                return Some(id);
            }
            // Concurrent calls wait for the same block, or fail together: one attempt after the other
            // would take longer than clients wait.
            let failures = self.failures.get();
            let _refilling = self.refilling.lock().await;
            if let Some(id) = self.take() {
                return Some(id);
            }
            if self.failures.get() > failures {
                return None;
            }
            let shard = &controller.shard;
            let is_cut_off =
                || !shard.reaches_metadata_majority() && !lost_cluster::is_awaited(shard);
            let block = match controller.can_be_asked() || !is_cut_off() {
                true => requests::take_producer_ids(controller).await,
                false => None,
            };
            match block.or_else(|| is_cut_off().then(|| random_block(entropy::seed()))) {
                Some(block) => drop(self.rest.replace(block)),
                None => self.failures.set(failures + 1),
            }
            self.take()
        })
    }

    fn take(&self) -> Option<ProducerId> {
        self.rest.borrow_mut().next().map(ProducerId)
    }
}

/// How many ids to skip after metadata changes were lost. The lost changes cannot have assigned more ids than this.
pub const PRODUCER_IDS_SKIPPED: i64 = 1 << 32;

/// One of the 2^52 blocks in the upper half of all ids, which no controller reaches. Among ten thousand
/// such blocks, two are the same with a chance of one in 90 million.
fn random_block(random: u64) -> Range<i64> {
    const IDS: i64 = 1 << 10;
    let start = (1 << 62) + (random >> 12) as i64 * IDS;
    start..start + (IDS - 1)
}

/// The first producer id of a cluster that starts in place of a lost one. Producers of the lost
/// cluster may still be running, and two producers with the same id would lose records. The time
/// shows which ids are free even if the archive cannot be read: a cluster that started earlier has
/// only lower ones, unless it has assigned a million per second ever since.
pub(crate) fn first_after_lost_cluster(now: Timestamp) -> ProducerId {
    const IDS_PER_SECOND: i64 = 1 << 20;
    let seconds = (now.millis() / 1000).max(1);
    ProducerId(seconds.saturating_mul(IDS_PER_SECOND))
}
