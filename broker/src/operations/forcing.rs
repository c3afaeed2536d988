//! `klamm cluster force-election`: continues a cluster that has lost the majority of its metadata voters,
//! and the partitions that have lost theirs. Any broker carries it out, and it can be repeated.

use std::rc::Rc;
use std::time::Duration;

use klamm_data_plane::partition::holders::{METADATA_GROUP, broker_of_metadata_replica};
use klamm_data_plane::peer::{Answer, Group, Request};
use klamm_data_plane::tasks;
use klamm_model::BrokerId;
use klamm_operations::{
    Code, ForcedElection, MetadataCopy, PartitionKey, Query, Rejection, Response,
};
use tokio::task::JoinSet;

use super::{Operations, reports, snapshot};
use crate::controller::{forced, holding, requests};

/// How long a broker may take to describe its metadata log.
const REPORT_TIMEOUT: Duration = Duration::from_secs(2);
/// How long the response waits for the elections of partitions. They continue afterwards.
const ELECTIONS_TIME: Duration = Duration::from_secs(4);

/// Carries out the command, and returns the status of the cluster.
pub(crate) async fn force_election(operations: &Rc<Operations>, accepts_loss: bool) -> Response {
    match carry_out(operations, accepts_loss).await {
        Ok(()) => operations.answer(Query::Status).await,
        Err(rejection) => rejection.into(),
    }
}

async fn carry_out(operations: &Rc<Operations>, accepts_loss: bool) -> Result<(), Rejection> {
    let copies = copies(operations).await;
    let snapshot = snapshot::take(operations, reports::Reports::new()).await;
    let election = ForcedElection::decide(&snapshot, &copies, accepts_loss)?;
    if let Some(survivor) = election.survivor {
        let others = copies
            .iter()
            .map(|copy| copy.broker)
            .filter(|id| *id != survivor);
        order(operations, survivor, others.collect()).await?;
    }
    let electing = tasks::spawn(elect(operations.clone(), election.partitions));
    tokio::time::timeout(ELECTIONS_TIME, electing).await.ok();
    Ok(())
}

/// Describes the metadata logs of the brokers that answer.
async fn copies(operations: &Rc<Operations>) -> Vec<MetadataCopy> {
    let shard = &operations.shard;
    let mut asking = JoinSet::new();
    for broker in shard.peers.alive() {
        let controller = operations.controller.clone();
        asking.spawn_local(async move {
            let request = Request::ReportLog(METADATA_GROUP);
            let answer = match broker == controller.shard.node_id {
                true => holding(&controller, METADATA_GROUP),
                false => {
                    let asked = controller.shard.peers.ask(broker, &request);
                    tokio::time::timeout(REPORT_TIMEOUT, asked).await.ok()??
                }
            };
            match answer {
                Answer::LogReport(held) => Some((broker, held)),
                _ => None,
            }
        });
    }
    let logs: Vec<_> = asking.join_all().await.into_iter().flatten().collect();
    let has_answered = |voter| {
        logs.iter()
            .any(|(id, _)| Some(*id) == broker_of_metadata_replica(voter))
    };
    let copies = logs.iter().map(|(broker, held)| MetadataCopy {
        broker: *broker,
        last: (held.last.term, held.last.index),
        has_majority: held.configuration.members.have_majority(has_answered),
    });
    copies.collect()
}

async fn order(
    operations: &Operations,
    survivor: BrokerId,
    followers: Vec<BrokerId>,
) -> Result<(), Rejection> {
    let shard = &operations.shard;
    let answer = match survivor == shard.node_id {
        true => Some(forced::continue_alone(&operations.controller, &followers).await),
        false => {
            shard
                .peers
                .ask(survivor, &Request::ContinueAlone(followers))
                .await
        }
    };
    let reason = match answer {
        Some(Answer::Done) => return Ok(()),
        Some(Answer::Refused { reason, .. }) => reason,
        _ => "it does not answer".to_owned(),
    };
    let text = format!(
        "broker {} has not confirmed the election: {reason}",
        survivor.0
    );
    Err(Rejection::new(Code::NoController, text))
}

async fn elect(operations: Rc<Operations>, partitions: Vec<PartitionKey>) {
    let controller = &operations.controller;
    // Any change waits for the new controller, and for the removal of the lost brokers.
    requests::take_producer_ids(controller).await;
    for (topic_id, partition) in partitions {
        let request = Request::ElectUncleanly(Group {
            topic_id,
            partition,
        });
        // The controller logs refusals, and the status names the partitions that still have no leader.
        requests::ask(controller, request).await.ok();
    }
}
