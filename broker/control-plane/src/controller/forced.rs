//! A forced election, on the broker that continues with its metadata after the majority of the voters is
//! lost for good. An operator orders it; see `operations::forcing`.
//!
//! 1. The broker journals a configuration with itself as the only voter, and the other reachable brokers
//!    as learners.
//! 2. Before any other change, it removes the brokers that are in neither role. Their logs may hold
//!    committed changes that the new history lacks, so they must never take part again.
//!
//! The second step follows from the log alone, so it also happens after a crash in between.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use klamm_data_plane::partition::holders::{
    METADATA_GROUP, broker_of_metadata_replica, metadata_replica,
};
use klamm_data_plane::peer::{Answer, Request};
use klamm_metadata::MetadataRecord;
use klamm_model::{BrokerId, LeaderEpoch, ProducerId};
use klamm_partition::HoldingReport;
use klamm_partition::unclean::is_just_forced;
use klamm_protocol::ErrorCode;
use klamm_replication::Members;

use super::{Controller, PRODUCER_IDS_SKIPPED, commit, unclean};

/// How long a broker may take to describe its metadata log.
const REPORT_TIMEOUT: Duration = Duration::from_secs(2);

/// The states of the metadata's replicas on the brokers that answer, including this one.
pub fn replica_reports(
    controller: &Controller,
) -> LocalBoxFuture<'_, BTreeMap<BrokerId, HoldingReport>> {
    Box::pin(async move {
        let shard = &controller.shard;
        let request = Request::ReportLog(METADATA_GROUP);
        let asking = shard
            .peers
            .ask_each(shard.peers.alive(), &request, REPORT_TIMEOUT);
        let mut answers = asking.await;
        answers.insert(shard.node_id, unclean::holding(controller, METADATA_GROUP));
        let reports = answers
            .into_iter()
            .filter_map(|(broker, answer)| match answer {
                Answer::LogReport(report) => Some((broker, *report)),
                _ => None,
            });
        reports.collect()
    })
}

/// Returns `true` if these members can have a controller with the voters that `is_present`. A voter that
/// may have lost entries counts only if all are present.
pub fn can_have_controller(
    members: &Members,
    is_present: impl Fn(BrokerId) -> bool,
    reports: &BTreeMap<BrokerId, HoldingReport>,
) -> bool {
    let present_on = |voter| broker_of_metadata_replica(voter).filter(|broker| is_present(*broker));
    let may_vote = |broker| reports.get(&broker).is_none_or(|report| report.may_vote);
    let has_majority = members.have_majority(|voter| present_on(voter).is_some());
    let are_all_present = members
        .all_voters()
        .all(|voter| present_on(voter).is_some());
    has_majority
        && (are_all_present
            || reports.values().any(|report| report.leads)
            || members.have_majority(|voter| present_on(voter).is_some_and(may_vote)))
}

/// Like [`can_have_controller`], with the voters that this broker knows and reaches.
pub fn expects_controller(controller: &Controller) -> LocalBoxFuture<'_, bool> {
    Box::pin(async move {
        let shard = &controller.shard;
        let is_reached = |broker| shard.peers.is_reached_both_ways(broker);
        let are_all_reached = shard.metadata_voters().into_iter().all(is_reached);
        let reports = match shard.reaches_metadata_majority() && !are_all_reached {
            true => replica_reports(controller).await,
            false => BTreeMap::new(),
        };
        can_have_controller(
            controller.partition.driver().members(),
            is_reached,
            &reports,
        )
    })
}

/// Carries out the first step, unless the voters can elect a controller after all.
pub fn continue_alone<'a>(
    controller: &'a Rc<Controller>,
    followers: &'a [BrokerId],
) -> LocalBoxFuture<'a, Answer> {
    Box::pin(async move {
        let shard = &controller.shard;
        let refused = |reason: String| Answer::Refused {
            code: ErrorCode::ElectionNotNeeded.code(),
            reason,
        };
        if expects_controller(controller).await {
            return refused("it reaches a majority of the voters".to_owned());
        }
        if let Err(error) = shard.continue_metadata_alone(followers).await {
            return refused(error.to_string());
        }
        tracing::error!(offset = %controller.partition.driver().log_end_offset(),
            "forced election: this broker continues with its metadata; changes that only lost brokers had are given up");
        Answer::Done
    })
}

/// Whether the second step is still to come. Until then, the members must stay as they are.
pub fn is_unfinished(controller: &Controller) -> bool {
    let driver = controller.partition.driver();
    driver.members().unclean_elections > 0 && is_just_forced(driver.log())
}

/// Whether this broker's image has the results of both steps of this many forced elections.
pub fn is_applied(controller: &Controller, elections: u64) -> bool {
    let driver = controller.partition.driver();
    driver.members().unclean_elections >= elections
        && !is_unfinished(controller)
        && controller.applied_offset() >= driver.log_end_offset()
}

/// Carries out the second step if it is due. The caller holds the lock for changes.
pub(super) async fn remove_lost_brokers(
    controller: &Controller,
    epoch: LeaderEpoch,
) -> Result<(), ErrorCode> {
    if !is_unfinished(controller) {
        return Ok(());
    }
    let image = controller.shard.image();
    let members = controller.partition.driver().members().clone();
    let registered = image.brokers().map(|broker| broker.id);
    let lost = registered.filter(|id| members.all().all(|member| member != metadata_replica(*id)));
    let mut records: Vec<_> = lost
        .map(|id| MetadataRecord::UnregisterBroker { id })
        .collect();
    let next = image.next_producer_id();
    // The lost changes may have given out further producer ids.
    records.push(MetadataRecord::ProducerIds {
        next: ProducerId(next.0.saturating_add(PRODUCER_IDS_SKIPPED)),
    });
    let last = commit(controller, &records, epoch).await?;
    controller.applied(last.plus(1)).await;
    Ok(())
}
