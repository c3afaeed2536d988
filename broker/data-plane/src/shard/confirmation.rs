//! Confirms that this broker's metadata is current, before it does something that cannot be undone.
//!
//! A broker that is cut off from the controller keeps its old settings, and may still lead partitions. If it applied
//! a retention limit that an operator has lifted since, it would delete records that must stay. So the order is:
//!
//! 1. Decide what is due.
//! 2. Call [`confirm_metadata`].
//! 3. Act only on what is still due under the settings in force.
//!
//! Every committed change is in the logs of a majority of the voters. So a broker that has applied all that some
//! majority holds has missed nothing. That needs no controller, and works with brokers of all versions.

use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use futures_util::stream::{FuturesUnordered, StreamExt};
use klamm_partition::HoldingReport;

use super::Shard;
use crate::partition::holders::{METADATA_GROUP, broker_of_metadata_replica};
use crate::peer::{Answer, Request};

/// How long the voters may take to answer, and this broker to apply what they hold.
const TIMEOUT: Duration = Duration::from_secs(15);
/// How often to check whether it has.
const PAUSE: Duration = Duration::from_millis(20);

/// Returns whether this broker's image has every change that was committed before the call.
pub fn confirm_metadata(shard: &Shard) -> LocalBoxFuture<'_, bool> {
    Box::pin(async move {
        let is_confirmed = tokio::time::timeout(TIMEOUT, ask_voters(shard)).await == Ok(true);
        if !is_confirmed && let Some(times) = shard.unconfirmed.count(shard.clock.now()) {
            tracing::warn!(
                times,
                "retention and compaction wait: a majority of the metadata's voters does not confirm this broker's settings"
            );
        }
        is_confirmed
    })
}

async fn ask_voters(shard: &Shard) -> bool {
    let members = shard.metadata().driver().members().clone();
    let request = Request::ReportLog(METADATA_GROUP);
    let mut asking: FuturesUnordered<_> = members
        .all_voters()
        .filter_map(broker_of_metadata_replica)
        .filter(|broker| *broker != shard.node_id)
        .map(|broker| shard.peers.ask(broker, &request, TIMEOUT))
        .collect();
    let mut reports = Vec::from_iter(shard.metadata().driver().holding());
    loop {
        // A replica that may not vote may have lost changes.
        reports.retain(|report| report.may_vote);
        let report_of = |voter| reports.iter().find(|report| report.replica == voter);
        if members
            .have_majority(|voter| report_of(voter).is_some_and(|report| is_applied(shard, report)))
        {
            return true;
        }
        if asking.is_empty() && !members.have_majority(|voter| report_of(voter).is_some()) {
            return false;
        }
        tokio::select! {
            biased;
            Some(answer) = asking.next() => {
                if let Ok(Answer::LogReport(report)) = answer {
                    reports.push(*report);
                }
            }
            () = tokio::time::sleep(PAUSE) => {}
        }
    }
}

/// Whether the image has all that a voter holds. Indexes are compared as well as offsets, because a change of the
/// voters has no offset. The voter's last records may have been replaced, so its offsets may never be reached.
fn is_applied(shard: &Shard, report: &HoldingReport) -> bool {
    let driver = shard.metadata().driver();
    driver.committed_index() >= report.last.index
        && shard.image_end.get() >= report.end_offset.min(driver.committed_offset())
}
