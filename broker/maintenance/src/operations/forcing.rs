//! `klamm cluster force-election`: continues a cluster that has lost the majority of its metadata voters,
//! and the partitions that have lost theirs. Any broker carries it out, and it can be repeated.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use klamm_control_plane::controller::{Controller, forced, requests, unclean};
use klamm_data_plane::opening::topic_config;
use klamm_data_plane::peer::{Answer, Group, Request};
use klamm_data_plane::shard::Shard;
use klamm_data_plane::tasks;
use klamm_model::BrokerId;
use klamm_operations::{
    Code, ForcedElection, MetadataCopy, PartitionKey, Query, Rejection, Response,
};
use klamm_recovery::{Recovery, old_replicas};
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::{Operations, reports, snapshot};

/// How long the response waits for the elections of partitions. They continue afterwards.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(4);

/// How long the elections are retried. Replicas of the newest topics may not be open yet.
const ELECTIONS_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// Carries out the command, and returns the status of the cluster.
pub fn force_election<'a>(
    operations: &'a Rc<Operations>,
    recovery: &'a Rc<Recovery>,
    accepts_loss: bool,
) -> LocalBoxFuture<'a, Response> {
    Box::pin(async move {
        match execute(operations, recovery, accepts_loss).await {
            Ok(()) => operations.answer(Query::Status).await,
            Err(rejection) => rejection.into(),
        }
    })
}

async fn execute(
    operations: &Rc<Operations>,
    recovery: &Rc<Recovery>,
    accepts_loss: bool,
) -> Result<(), Rejection> {
    // 1. Choose the survivor. The snapshot comes before the requests: a broker that restarts while it is
    //    asked then counts as silent, which rejects the command, and not as lost, which would remove it.
    let snapshot = snapshot::take(operations, reports::Reports::new()).await;
    let copies = metadata_copies(operations).await;
    let election = ForcedElection::decide(&snapshot, &copies, accepts_loss)?;
    if !accepts_loss {
        // Without `accepts_loss`, `decide` succeeds only if there is nothing to do.
        return Ok(());
    }

    // 2. Make the survivor the only voter on the metadata. A repeated command finds a majority, and skips
    //    this.
    let mut election_count = operations
        .shard
        .metadata()
        .driver()
        .members()
        .unclean_elections;
    if let Some(survivor) = election.survivor {
        let others = copies
            .iter()
            .map(|copy| copy.broker)
            .filter(|id| *id != survivor);
        order_continue_alone(operations, survivor, others.collect()).await?;
        election_count += 1;
    }

    // 3. Elect the partitions' leaders, which needs the new controller. The task continues after the response.
    let electing = elect_partitions(operations.clone(), recovery.clone(), election_count);
    let (sender, outcome) = oneshot::channel();
    tasks::spawn(async move { drop(sender.send(electing.await)) });
    match tokio::time::timeout(RESPONSE_TIMEOUT, outcome).await {
        Ok(Ok(elected)) => elected,
        _ => Ok(()),
    }
}

/// Describes the metadata logs of the brokers that answer.
async fn metadata_copies(operations: &Rc<Operations>) -> Vec<MetadataCopy> {
    let reports = forced::replica_reports(&operations.controller).await;
    let has_answered = |broker| reports.contains_key(&broker);
    let copies = reports.iter().map(|(broker, replica)| MetadataCopy {
        broker: *broker,
        last: (replica.last.term, replica.last.index),
        has_majority: forced::can_have_controller(
            &replica.configuration.members,
            has_answered,
            &reports,
        ),
    });
    copies.collect()
}

async fn order_continue_alone(
    operations: &Operations,
    survivor: BrokerId,
    followers: Vec<BrokerId>,
) -> Result<(), Rejection> {
    /// The survivor closes and reopens its metadata log, and then writes to it.
    const TIMEOUT: Duration = Duration::from_secs(60);
    let shard = &operations.shard;
    let answer = match survivor == shard.node_id {
        true => Ok(forced::continue_alone(&operations.controller, &followers).await),
        false => {
            shard
                .peers
                .ask(survivor, &Request::ContinueAlone(followers), TIMEOUT)
                .await
        }
    };
    let reason = match answer {
        Ok(Answer::Done) => return Ok(()),
        Ok(Answer::Refused { reason, .. }) => reason,
        _ => "it does not answer".to_owned(),
    };
    let text = format!(
        "broker {} has not confirmed the election: {reason}",
        survivor.0
    );
    Err(Rejection::new(Code::NoController, text))
}

/// Holds an unclean election for each partition that has lost its majority. First waits until this broker
/// has applied the metadata's forced election with the number `election_count`.
async fn elect_partitions(
    operations: Rc<Operations>,
    recovery: Rc<Recovery>,
    election_count: u64,
) -> Result<(), Rejection> {
    let controller = &operations.controller;
    let deadline = Instant::now() + ELECTIONS_TIMEOUT;
    // The ids are not needed. Like any metadata change, this request waits for the new controller and for
    // the removal of the lost brokers.
    requests::take_producer_ids(controller).await;
    // After a crash, this broker learns only from the new controller that the end of its metadata log is
    // committed. Topics in that part would otherwise be missed below.
    while !forced::is_applied(controller, election_count) && Instant::now() < deadline {
        tokio::time::sleep(RETRY_PAUSE).await;
    }
    let mut handled = BTreeSet::new();
    let mut outcome = Ok(());
    loop {
        let snapshot = snapshot::take(&operations, reports::Reports::new()).await;
        let mut waiting = ForcedElection::partitions(&snapshot);
        waiting.retain(|key| !handled.contains(key));
        if waiting.is_empty() || Instant::now() >= deadline {
            return outcome;
        }
        for (broker, groups) in by_best_broker(controller, waiting).await {
            let (archived, mut ready): (Vec<_>, Vec<_>) = groups
                .into_iter()
                .partition(|group| can_continue_from_archive(&operations.shard, *group));
            // The archive may have records that the survivor lacks, and an election would give them up. So
            // the survivor first skips to the archive's end. If that fails, these partitions get no
            // election.
            match skip_to_archive_end(&recovery, broker, &archived).await {
                Ok(()) => ready.extend(archived),
                Err(rejection) => {
                    handled.extend(
                        archived
                            .iter()
                            .map(|group| (group.topic_id, group.partition)),
                    );
                    outcome = Err(rejection);
                }
            }
            for group in ready {
                // The controller logs refusals, and the status names the partitions without a leader.
                if requests::ask(controller, Request::ElectUncleanly(group))
                    .await
                    .is_ok()
                {
                    handled.insert((group.topic_id, group.partition));
                }
            }
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}

/// Groups partitions by the broker that has most of their records. Leaves out those with a replica that
/// cannot report yet, and those that need no help.
async fn by_best_broker(
    controller: &Rc<Controller>,
    partitions: Vec<PartitionKey>,
) -> BTreeMap<BrokerId, Vec<Group>> {
    let mut brokers: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (topic_id, partition) in partitions {
        let group = Group {
            topic_id,
            partition,
        };
        if let Some(broker) = unclean::best_broker(controller, group).await {
            brokers.entry(broker).or_default().push(group);
        }
    }
    brokers
}

/// Whether a partition's next leader may continue at the end of the archive. It must not after an earlier
/// unclean election, because the archive may still have the records that were given up then.
fn can_continue_from_archive(shard: &Shard, group: Group) -> bool {
    let config = shard.config();
    let image = shard.image();
    image.topic_by_id(group.topic_id).is_some_and(|topic| {
        let partition = topic.partition(group.partition);
        topic_config(&config, &image, topic.name.as_str())
            .remote
            .is_enabled
            && partition.is_some_and(|partition| partition.unclean_election.is_none())
    })
}

async fn skip_to_archive_end(
    recovery: &Rc<Recovery>,
    broker: BrokerId,
    groups: &[Group],
) -> Result<(), Rejection> {
    if groups.is_empty() {
        return Ok(());
    }
    let Err(reason) = old_replicas::order_skip(recovery, broker, groups.to_vec()).await else {
        return Ok(());
    };
    let text = format!(
        "archived partitions have no leader yet, because broker {} cannot compare them with the archive: \
         {reason}; repeat the command, or give up archived records with an unclean election",
        broker.0
    );
    tracing::error!("{text}");
    Err(Rejection::new(Code::DataLoss, text))
}
