//! Finds out whether the disks of other brokers are quicker than one that hangs here.
//!
//! Disks often become slow together, but their brokers notice it at different moments. A leader that handed over to a
//! broker that only has not noticed yet would cause a long election for nothing. So it asks for a trial fsync first.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::join_all;
use klamm_model::BrokerId;
use klamm_protocol::ErrorCode;

use super::Shard;
use crate::peer::{Answer, Request};
use crate::tasks;

/// Half of the time after which a disk counts as hanging.
const TIMEOUT_MIN: Duration = Duration::from_secs(2);
const TIMEOUT_MAX: Duration = Duration::from_secs(10);
/// Even a slow disk is better than one that does not respond at all, so a probe may take this fraction of the time that
/// the disk here has taken so far.
const SPEEDUP_MIN: u32 = 3;

/// The probes that this broker asks for, and those that it makes.
#[derive(Default)]
pub(super) struct DiskProbes {
    /// The brokers whose disks have passed the last probe.
    quick: RefCell<BTreeSet<BrokerId>>,
    /// Whether a probe of this broker's disks is running.
    is_running: Cell<bool>,
}

impl DiskProbes {
    /// Whether a broker's disks were quick a moment ago. Only known while a disk hangs here.
    pub(super) fn is_quick(&self, broker: BrokerId) -> bool {
        self.quick.borrow().contains(&broker)
    }
}

/// Probes the disks of the other brokers, if a disk hangs here and there is a leadership to hand over.
pub(super) async fn probe_others(shard: &Shard) {
    let leads = || {
        shard
            .all_partitions()
            .iter()
            .any(|partition| partition.driver().is_elected())
    };
    let mut quick = BTreeSet::new();
    if shard.disks.hanging().next().is_some() && leads() {
        let peers = &shard.peers;
        let timeout = (shard.disks.longest_wait() / SPEEDUP_MIN).clamp(TIMEOUT_MIN, TIMEOUT_MAX);
        let answers = peers
            .ask_each(peers.alive(), &Request::ProbeDisks, timeout)
            .await;
        // An older broker cannot tell, and is trusted as before.
        let passed = answers
            .into_iter()
            .filter(|(_, answer)| *answer == Answer::Done || answer.is_unsupported());
        quick.extend(passed.map(|(broker, _)| broker));
    }
    shard.disk_probes.quick.replace(quick);
}

/// Keeps a disk busy that has hung. Without leaders it may be idle, and would then seem to have recovered.
pub(super) fn probe_own(shard: &Rc<Shard>) {
    if shard.disks.hanging().next().is_some() && !shard.disk_probes.is_running.get() {
        let shard = shard.clone();
        tasks::spawn(async move { drop(answer(&shard).await) });
    }
}

/// The answer to [`Request::ProbeDisks`].
pub async fn answer(shard: &Shard) -> Answer {
    // Each probe of a hanging disk would block another thread.
    if shard.disk_probes.is_running.replace(true) {
        return Answer::Refused {
            code: ErrorCode::RequestTimedOut.code(),
            reason: "an earlier probe has not ended".to_owned(),
        };
    }
    probe(shard).await;
    shard.disk_probes.is_running.set(false);
    Answer::Done
}

/// Waits for a trial fsync on each disk of this broker.
pub(super) async fn probe(shard: &Shard) {
    let dirs = shard.log_dirs.shared().into_iter().enumerate();
    let probes = dirs.map(|(number, dir)| {
        let threads = shard.log_dirs.background(number);
        // Only the time counts. Full and failed disks are reported elsewhere.
        threads.start_disk_work(dir.calls().clone(), move || drop(dir.probe()))
    });
    join_all(probes).await;
}
