//! A forced election, on the broker that continues with its metadata after the majority of the voters is
//! lost for good. An operator orders it; see `operations::forcing`.
//!
//! 1. The broker journals a configuration with itself as the only voter, and the other reachable brokers
//!    as learners.
//! 2. Before any other change, it removes the brokers that are in neither role. Their logs may hold
//!    committed changes that the new history lacks, so they must never take part again.
//!
//! The second step follows from the log alone, so it also happens after a crash in between.

use std::rc::Rc;

use klamm_data_plane::partition::holders::metadata_replica;
use klamm_data_plane::peer::Answer;
use klamm_metadata::MetadataRecord;
use klamm_model::{BrokerId, LeaderEpoch, ProducerId};
use klamm_partition::unclean::is_just_forced;
use klamm_protocol::ErrorCode;

use super::{Controller, PRODUCER_IDS_SKIPPED, commit};

/// Carries out the first step, unless a majority of the voters is reachable after all.
pub(crate) async fn continue_alone(controller: &Rc<Controller>, followers: &[BrokerId]) -> Answer {
    let shard = &controller.shard;
    let refused = |reason: String| Answer::Refused {
        code: ErrorCode::ElectionNotNeeded.code(),
        reason,
    };
    if shard.reaches_metadata_majority() {
        return refused("it reaches a majority of the voters".to_owned());
    }
    if let Err(error) = shard.continue_metadata_alone(followers).await {
        return refused(error.to_string());
    }
    tracing::error!(offset = %controller.partition.driver().log_end_offset(),
        "forced election: this broker continues with its metadata; changes that only lost brokers had are given up");
    Answer::Done
}

/// Whether the second step is still to come. Until then, the members must stay as they are.
pub(crate) fn is_unfinished(controller: &Controller) -> bool {
    let driver = controller.partition.driver();
    driver.members().unclean_elections > 0 && is_just_forced(driver.log())
}

/// Whether this broker's image has the results of both steps of this many forced elections.
pub(crate) fn is_applied(controller: &Controller, elections: u64) -> bool {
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
    let (image, members) = (
        controller.shard.image(),
        controller.partition.driver().members().clone(),
    );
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
