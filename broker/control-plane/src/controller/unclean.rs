//! Unclean elections, which only an operator orders. All reachable replicas report the records they
//! hold, one of them is chosen to continue alone, and the choice is written to the metadata. The
//! brokers carry it out as they apply that change.
//!
//! A reachable broker that cannot report, because it has just started or hangs, may hold more than
//! all others. So the election fails until that broker has reported or is lost.

use std::rc::Rc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use klamm_data_plane::peer::{Answer, Group, NoAnswer, Request};
use klamm_metadata::controller::{Contender, UncleanOutcome};
use klamm_metadata::{Decision, LogEnd, Refusal};
use klamm_model::BrokerId;
use klamm_partition::HoldingReport;
use klamm_protocol::ErrorCode;

use super::Controller;
use super::change;
use super::requests::refused;

/// How long a broker may take to report. One that hangs for longer counts as lost after a few
/// seconds.
const REPORT_TIMEOUT: Duration = Duration::from_secs(2);

/// Holds an unclean election, on the controller.
pub fn elect(
    controller: &Rc<Controller>,
    group: Group,
) -> LocalBoxFuture<'_, Result<Answer, ErrorCode>> {
    Box::pin(async move {
        let contenders = match contenders(controller, group).await {
            Ok(contenders) => contenders,
            Err(refusal) => return Ok(refuse(controller, group, &refusal)),
        };
        // Without a majority, the decision would be written but not committed. It could then take
        // effect after the lost brokers have returned, when it is no longer needed.
        if !controller.shard.reaches_metadata_majority() {
            return Err(ErrorCode::NotController);
        }
        let heard = controller
            .shard
            .peers
            .leader(group)
            .map(|leader| leader.epoch);
        let decided = change(controller, |decider| {
            let decided =
                decider.elect_uncleanly(group.topic_id, group.partition, &contenders, heard);
            Decision::of_either(decided)
        });
        Ok(match decided.await? {
            Ok(outcome) => {
                report(controller, group, &outcome);
                Answer::Done
            }
            Err(refusal) => refuse(controller, group, &refusal),
        })
    })
}

fn report(controller: &Controller, group: Group, outcome: &UncleanOutcome) {
    controller.shard.counters().unclean_elections.add(1);
    let LogEnd { offset, .. } = outcome.log_end;
    let given_up: Vec<_> = outcome.given_up.iter().map(|broker| broker.0).collect();
    tracing::error!(topic = topic_of(controller, group), partition = group.partition.0,
        survivor = outcome.survivor.0, ?given_up, from = %offset,
        "unclean election: one broker's replica continues alone, and the others are discarded; \
         records from this offset on may be lost");
}

fn refuse(controller: &Controller, group: Group, refusal: &Refusal) -> Answer {
    tracing::warn!(topic = topic_of(controller, group), partition = group.partition.0, %refusal,
        "an unclean election is refused");
    refused(refusal)
}

fn topic_of(controller: &Controller, group: Group) -> String {
    let image = controller.shard.image();
    let topic = image.topic_by_id(group.topic_id);
    topic.map_or_else(String::new, |topic| topic.name.to_string())
}

/// The reachable broker with the most complete log of a partition; `None` if a replica cannot report yet,
/// or the replicas can elect a leader by themselves.
pub fn best_broker(
    controller: &Rc<Controller>,
    group: Group,
) -> LocalBoxFuture<'_, Option<BrokerId>> {
    Box::pin(async move {
        let contenders = contenders(controller, group).await.ok()?;
        if Contender::can_elect(&Vec::from_iter(&contenders)) {
            return None;
        }
        let best = contenders.into_iter().max_by_key(Contender::rank)?;
        let image = controller.shard.image();
        let partition = image
            .topic_by_id(group.topic_id)?
            .partition(group.partition)?;
        partition.broker_of(best.replica)
    })
}

/// Collects the reports of all reachable replicas.
async fn contenders(controller: &Rc<Controller>, group: Group) -> Result<Vec<Contender>, Refusal> {
    let image = controller.shard.image();
    let topic = image.topic_by_id(group.topic_id);
    let partition = topic.and_then(|topic| topic.partition(group.partition));
    let brokers = partition.into_iter().flat_map(|found| found.broker_ids());
    let mut asking = tokio::task::JoinSet::new();
    for broker in brokers {
        let controller = controller.clone();
        asking.spawn_local(async move { report_from(&controller, broker, group).await });
    }
    let asked = asking.join_all().await.into_iter();
    asked.filter_map(Result::transpose).collect()
}

/// The report of the replica on one broker; `None` if it is lost.
async fn report_from(
    controller: &Rc<Controller>,
    broker: BrokerId,
    group: Group,
) -> Result<Option<Contender>, Refusal> {
    let request = Request::ReportLog(group);
    let answer = match broker == controller.shard.node_id {
        true => Ok(holding(controller, group)),
        false => {
            controller
                .shard
                .peers
                .ask(broker, &request, REPORT_TIMEOUT)
                .await
        }
    };
    let silent = |reason: &str| Refusal::ReplicaIsSilent {
        broker: broker.0,
        reason: reason.to_owned(),
    };
    let storage_error = ErrorCode::KafkaStorageError.code();
    match answer {
        Ok(Answer::LogReport(held)) => Ok(Some(contender(&held))),
        Ok(Answer::Refused { code, .. }) if code == storage_error => Ok(None),
        Ok(Answer::Refused { reason, .. }) => Err(silent(&reason)),
        Ok(_) => Err(silent("it sent an unexpected reply")),
        Err(NoAnswer::NotSent | NoAnswer::Disconnected) => Ok(None),
        Err(NoAnswer::TimedOut) => Err(silent("it does not answer")),
    }
}

/// The report of this broker's replica, or why there is none.
pub fn holding(controller: &Controller, group: Group) -> Answer {
    let Some(partition) = controller.shard.hosted(group) else {
        return Answer::Refused {
            code: ErrorCode::InvalidRequest.code(),
            reason: "the replica is not open".to_owned(),
        };
    };
    match partition.driver().holding() {
        Some(mut held) => {
            held.may_vote &= !controller.shard.electors.borrow().are_of_older_copy();
            Answer::LogReport(Box::new(held))
        }
        None => Answer::Refused {
            code: ErrorCode::KafkaStorageError.code(),
            reason: "the replica is offline".to_owned(),
        },
    }
}

fn contender(held: &HoldingReport) -> Contender {
    let members = &held.configuration.members;
    Contender {
        replica: held.replica.get(),
        unclean_elections: members.unclean_elections,
        log_end: LogEnd {
            term: held.last.term,
            index: held.last.index,
            offset: held.end_offset,
        },
        term: held.term,
        leads: held.leads,
        may_vote: held.may_vote,
        voters_since: held.configuration.since,
        voters: members
            .deciding()
            .map(|set| set.iter().map(|voter| voter.get()).collect())
            .collect(),
    }
}
