//! Confirms that this broker's view is current, before it acts on it or blames others.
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
use klamm_model::LeaderEpoch;
use klamm_partition::HoldingReport;

use super::Shard;
use crate::partition::Partition;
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

/// Returns whether this broker has led the partition in `epoch` until the call. A leader that was cut off or paused
/// does not know of its successor at once. Nothing is written, so this also works with full disks.
pub fn confirm_leadership<'a>(
    shard: &'a Shard,
    partition: &'a Partition,
    epoch: LeaderEpoch,
) -> LocalBoxFuture<'a, bool> {
    Box::pin(async move {
        let members = partition.driver().members().clone();
        let mut asking = ask_for_reports(shard, partition);
        let mut reports = Vec::from_iter(partition.driver().holding());
        // A successor has the votes of a majority, so each majority has a replica in its term.
        let knows_no_successor = |reports: &[HoldingReport], voter| {
            let report = reports.iter().find(|report| report.replica == voter);
            report.is_some_and(|report| report.term.leader_epoch() <= epoch)
        };
        while !members.have_majority(|voter| knows_no_successor(&reports, voter)) {
            match asking.next().await {
                Some(report) => reports.extend(report),
                None => return false,
            }
        }
        let driver = partition.driver();
        driver.is_leader() && driver.leader_epoch() == epoch
    })
}

/// Asks the partition's other voters what they hold. Each request ends with `None` if it gets no report.
fn ask_for_reports<'a>(
    shard: &'a Shard,
    partition: &Partition,
) -> FuturesUnordered<impl Future<Output = Option<HoldingReport>> + use<'a>> {
    let group = partition.group();
    let ask = move |broker| async move {
        let request = Request::ReportLog(group);
        match shard.peers.ask(broker, &request, TIMEOUT).await {
            Ok(Answer::LogReport(report)) => Some(*report),
            Ok(_) | Err(_) => None,
        }
    };
    let driver = partition.driver();
    let voters = driver.members().all_voters();
    voters
        .filter_map(|voter| partition.broker_of(voter))
        .filter(|broker| *broker != shard.node_id)
        .map(ask)
        .collect()
}

async fn ask_voters(shard: &Shard) -> bool {
    let members = shard.metadata().driver().members().clone();
    let mut asking = ask_for_reports(shard, shard.metadata());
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
            Some(report) = asking.next() => reports.extend(report),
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
