//! Logs an ERROR when partitions have no leader or the metadata cannot change: one line when the
//! outage begins, one per minute while it lasts, and one when it has ended.

use std::rc::Rc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use klamm_data_plane::log_limit::LogLimit;
use klamm_model::Instant;
use klamm_operations::{Code, Reason, words};

use super::reports::Reports;
use super::{Operations, snapshot};

const INTERVAL: Duration = Duration::from_secs(1);
/// Shorter outages are not logged: they are normal during elections, and while a whole cluster starts.
const LOG_AFTER: Duration = Duration::from_secs(4);
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// Watches the cluster until the process ends.
pub fn watch(operations: Rc<Operations>) -> LocalBoxFuture<'static, ()> {
    Box::pin(async move {
        let shard = &operations.shard;
        let mut outages = [
            Outage::new(Code::NoLeader, "all partitions have leaders again"),
            Outage::new(Code::NoController, "the metadata can change again"),
        ];
        loop {
            tokio::time::sleep(INTERVAL).await;
            // Skip the snapshot in a healthy cluster. A reachable broker logs its own failed replicas.
            let image = shard.image();
            let are_all_alive = image
                .brokers()
                .all(|broker| shard.peers.is_alive(broker.id));
            if are_all_alive && outages.iter().all(|outage| outage.state.is_none()) {
                continue;
            }
            let snapshot = snapshot::take(&operations, Reports::new()).await;
            let checking = move || klamm_operations::outages(&snapshot);
            let reasons = shard.background.run(checking).await;
            for outage in &mut outages {
                outage.update(shard.clock.now(), &reasons);
            }
        }
    })
}

/// One kind of outage.
struct Outage {
    code: Code,
    /// The log message for the end of the outage.
    end_message: &'static str,
    state: Option<OngoingOutage>,
}

struct OngoingOutage {
    since: Instant,
    log_limit: LogLimit,
    is_logged: bool,
}

impl Outage {
    fn new(code: Code, end_message: &'static str) -> Self {
        let state = None;
        Self {
            code,
            end_message,
            state,
        }
    }

    fn update(&mut self, now: Instant, reasons: &[Reason]) {
        let Some(reason) = reasons.iter().find(|reason| reason.code == self.code) else {
            if let Some(ongoing) = self.state.take().filter(|ongoing| ongoing.is_logged) {
                let after = words::time(now.since(ongoing.since));
                tracing::info!(after, "{}", self.end_message);
            }
            return;
        };
        let ongoing = self.state.get_or_insert_with(|| OngoingOutage {
            since: now,
            log_limit: LogLimit::once_per(LOG_INTERVAL),
            is_logged: false,
        });
        if now.since(ongoing.since) >= LOG_AFTER && ongoing.log_limit.count(now).is_some() {
            tracing::error!("{}", reason.text);
            ongoing.is_logged = true;
        }
    }
}
