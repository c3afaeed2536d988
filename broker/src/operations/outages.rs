//! Logs an ERROR when partitions have no leader or the metadata cannot change: one line when the
//! outage begins, one per minute while it lasts, and one when it has ended.

use std::rc::Rc;
use std::time::Duration;

use klamm_data_plane::log_limit::LogLimit;
use klamm_model::Instant;
use klamm_operations::{Code, Reason, words};

use super::reports::Reports;
use super::{Operations, snapshot};

const INTERVAL: Duration = Duration::from_secs(1);
/// Shorter outages are elections, or the start of a whole cluster.
const PATIENCE: Duration = Duration::from_secs(4);
const REPETITION: Duration = Duration::from_secs(60);

/// Watches the cluster until the process ends.
pub(crate) async fn watch(operations: Rc<Operations>) {
    let shard = &operations.shard;
    let mut outages = [
        Outage::of(Code::NoLeader, "all partitions have leaders again"),
        Outage::of(Code::NoController, "the metadata can change again"),
    ];
    loop {
        tokio::time::sleep(INTERVAL).await;
        // A healthy cluster costs nothing. Replicas that fail on a reachable broker are logged there.
        let image = shard.image();
        let is_whole = image.brokers().all(|one| shard.peers.is_alive(one.id));
        if is_whole && outages.iter().all(|outage| outage.state.is_none()) {
            continue;
        }
        let snapshot = snapshot::take(&operations, Reports::new()).await;
        let checking = move || klamm_operations::outages(&snapshot);
        let reasons = shard.background.run(checking).await;
        for outage in &mut outages {
            outage.update(shard.clock.now(), &reasons);
        }
    }
}

/// One kind of outage.
struct Outage {
    code: Code,
    /// The line for its end.
    ended: &'static str,
    state: Option<OngoingOutage>,
}

struct OngoingOutage {
    since: Instant,
    lines: LogLimit,
    is_logged: bool,
}

impl Outage {
    fn of(code: Code, ended: &'static str) -> Self {
        let state = None;
        Self { code, ended, state }
    }

    fn update(&mut self, now: Instant, reasons: &[Reason]) {
        let Some(reason) = reasons.iter().find(|reason| reason.code == self.code) else {
            if let Some(ongoing) = self.state.take().filter(|ongoing| ongoing.is_logged) {
                let after = words::time(now.since(ongoing.since));
                tracing::info!(after, "{}", self.ended);
            }
            return;
        };
        let ongoing = self.state.get_or_insert_with(|| OngoingOutage {
            since: now,
            lines: LogLimit::once_per(REPETITION),
            is_logged: false,
        });
        if now.since(ongoing.since) >= PATIENCE && ongoing.lines.count(now).is_some() {
            tracing::error!("{}", reason.text);
            ongoing.is_logged = true;
        }
    }
}
