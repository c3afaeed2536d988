//! ElectLeaders (KIP-183, KIP-460): returns leadership to the preferred replicas, or orders an
//! unclean election.
//!
//! Preferred election: the partition's leader is asked to let the preferred replica stand for
//! election, and the response waits until that replica leads. A partition without a leader needs no
//! order: it elects one by itself as soon as a majority of its replicas is back. Unclean election:
//! for partitions whose majority will not come back. The controller chooses the replica that
//! continues, and the response waits until it leads.

use std::rc::Rc;
use std::time::Duration;

use klamm_control_plane::controller::{Controller, requests};
use klamm_data_plane::peer::{Answer, Group, Request};
use klamm_data_plane::shard::Shard;
use klamm_data_plane::shard::leaders::TopicLeaders;
use klamm_data_plane::tasks;
use klamm_metadata::controller::{Election, elect_leader};
use klamm_metadata::{Refusal, TopicImage};
use klamm_model::{BrokerId, LeaderEpoch, PartitionIndex};
use klamm_protocol::ErrorCode;
use klamm_protocol::messages::elect_leaders_request::ElectLeadersRequest;
use klamm_protocol::messages::elect_leaders_response::{
    ElectLeadersResponse, PartitionResult, ReplicaElectionResult,
};
use klamm_protocol::messages::{StrBytes, TopicName, text_of};
use tokio::time::{Instant, timeout_at};

use super::refusal;
use crate::broker::Broker;
use crate::handler::call::Call;

/// Election type: the preferred replica becomes leader.
const PREFERRED: i8 = 0;
/// Election type: any replica may become leader, even one that lacks records.
const UNCLEAN: i8 = 1;
/// How often to check for the new leader.
const PAUSE: Duration = Duration::from_millis(20);
/// The longest time that the response waits, whatever the client's timeout is.
const PATIENCE_MAX: Duration = Duration::from_secs(30);

pub(crate) fn handle(call: Call, request: &ElectLeadersRequest) {
    if !matches!(request.election_type, PREFERRED | UNCLEAN) {
        let refused = Refusal::UnknownElectionType(request.election_type);
        return call.reply(ElectLeadersResponse::default().with_error_code(refused.code()));
    }
    let mut elections = wanted(&call.broker.shard, request);
    let is_for_all = request.topic_partitions.is_none();
    let deadline = Instant::now() + patience(request.timeout_ms);
    let broker = call.broker.clone();
    call.reply_later(async move {
        for election in elections.iter_mut().flat_map(|topic| &mut topic.partitions) {
            election.order(&broker, deadline).await;
        }
        if is_for_all {
            leave_out_not_needed(&mut elections);
        }
        let mut results = Vec::new();
        for topic in elections {
            let mut partitions = Vec::new();
            for election in topic.partitions {
                partitions.push(election.result(&broker.shard, deadline).await);
            }
            results.push(
                ReplicaElectionResult::default()
                    .with_topic(TopicName(topic.name))
                    .with_partition_result(partitions),
            );
        }
        ElectLeadersResponse::default().with_replica_election_results(results)
    });
}

/// How long the response may wait. Clients stop waiting for it after the timeout that they send, so
/// it has to leave earlier: otherwise, one late partition would hide the results of all others.
fn patience(timeout_ms: i32) -> Duration {
    let timeout = Duration::from_millis(u64::try_from(timeout_ms).unwrap_or(0));
    PATIENCE_MAX.min(timeout * 3 / 4)
}

/// The elections of one topic.
struct TopicElections {
    name: StrBytes,
    partitions: Vec<PartitionElection>,
}

/// The election of one partition: what was ordered, or why it was refused.
struct PartitionElection {
    index: i32,
    decided: Result<Order, ElectionRefusal>,
}

/// The election that is ordered for one partition.
#[derive(Clone, Copy)]
enum Order {
    /// The leader hands over to another broker.
    HandOver {
        group: Group,
        leader: BrokerId,
        heir: BrokerId,
    },
    /// An unclean election: a replica becomes leader even if records are lost.
    Unclean {
        group: Group,
        /// The last known leader epoch; the election is over when a later one is seen.
        heard: Option<LeaderEpoch>,
    },
}

/// The error code and text for the client.
struct ElectionRefusal {
    code: i16,
    text: Option<StrBytes>,
}

impl From<Refusal> for ElectionRefusal {
    fn from(refusal: Refusal) -> Self {
        let (code, text) = refusal::told(&refusal);
        Self { code, text }
    }
}

impl From<ErrorCode> for ElectionRefusal {
    fn from(error: ErrorCode) -> Self {
        Self {
            code: error.code(),
            text: Some(text_of(error.message())),
        }
    }
}

fn wanted(shard: &Rc<Shard>, request: &ElectLeadersRequest) -> Vec<TopicElections> {
    let kind = request.election_type;
    if let Some(topics) = &request.topic_partitions {
        let of_topic = |topic: &_| {
            let klamm_protocol::messages::elect_leaders_request::TopicPartitions {
                topic,
                partitions,
                ..
            } = topic;
            of_topic(shard, topic, partitions, kind)
        };
        return topics.iter().map(of_topic).collect();
    }
    let image = shard.image();
    let all = image.topics().map(|topic| {
        let partitions = topic.partition_indexes().map(|index| index.0);
        let partitions: Vec<_> = match kind {
            UNCLEAN => partitions
                .filter(|index| may_be_needed(shard, topic, *index))
                .collect(),
            _ => partitions.collect(),
        };
        of_topic(shard, topic.name.as_str(), &partitions, kind)
    });
    all.collect()
}

/// Removes partitions that need no election. The response omits them if the request is for all
/// partitions.
fn leave_out_not_needed(elections: &mut Vec<TopicElections>) {
    let not_needed = ErrorCode::ElectionNotNeeded.code();
    let is_needed = |election: &PartitionElection| {
        let refused = election.decided.as_ref().err();
        refused.is_none_or(|refused| refused.code != not_needed)
    };
    for topic in elections.iter_mut() {
        topic.partitions.retain(is_needed);
    }
    elections.retain(|topic| !topic.partitions.is_empty());
}

fn of_topic(shard: &Rc<Shard>, name: &str, partitions: &[i32], kind: i8) -> TopicElections {
    let partitions = partitions.iter().map(|index| PartitionElection {
        index: *index,
        decided: decide(shard, name, *index, kind),
    });
    TopicElections {
        name: text_of(name),
        partitions: partitions.collect(),
    }
}

/// Whether a partition may be unable to elect a leader, because no majority of its brokers is
/// reached. The last known leader is no proof: it may be reachable and no longer lead.
fn may_be_needed(shard: &Rc<Shard>, topic: &TopicImage, index: i32) -> bool {
    let partition = topic.partition(PartitionIndex(index));
    partition.is_some_and(|partition| {
        let reached = partition.broker_ids();
        let reached = reached.filter(|broker| shard.peers.is_alive(*broker));
        reached.count() <= partition.replicas.len() / 2
    })
}

fn decide(shard: &Rc<Shard>, name: &str, index: i32, kind: i8) -> Result<Order, ElectionRefusal> {
    match kind {
        UNCLEAN => Ok(decide_unclean(shard, name, index)?),
        _ => Ok(decide_preferred(shard, name, index)?),
    }
}

/// Checks only that the partition exists. The controller decides whether it needs a leader: the
/// last known one may be reachable and no longer lead.
fn decide_unclean(shard: &Rc<Shard>, name: &str, index: i32) -> Result<Order, Refusal> {
    let image = shard.image();
    match elect_leader(&image, name, index, None) {
        Ok(_) | Err(Refusal::NoLeader) => {}
        Err(refusal) => return Err(refusal),
    }
    let topic = image.topic(name).ok_or(Refusal::UnknownTopic)?;
    let group = Group {
        topic_id: topic.id,
        partition: PartitionIndex(index),
    };
    let heard = shard.peers.leader(group).map(|leader| leader.epoch);
    Ok(Order::Unclean { group, heard })
}

fn decide_preferred(shard: &Rc<Shard>, name: &str, index: i32) -> Result<Order, Refusal> {
    let image = shard.image();
    let topic = image.topic(name);
    let leader = topic.zip(usize::try_from(index).ok());
    let leader = leader.map(|(topic, index)| TopicLeaders::of(shard, topic).partition(index));
    let leader = leader.filter(|state| state.leader >= 0);
    let leader = leader.map(|state| BrokerId(state.leader));
    let Election::HandOver(heir) = elect_leader(&image, name, index, leader)?;
    let (Some(topic), Some(leader)) = (topic, leader) else {
        return Err(Refusal::NoLeader);
    };
    Ok(Order::HandOver {
        group: Group {
            topic_id: topic.id,
            partition: PartitionIndex(index),
        },
        leader,
        heir,
    })
}

/// Whether a broker can lead a partition, and is in sync with the current leader. A leader that
/// hands over to a replica that lags refuses producers for a second, and then continues to lead.
fn can_take_over(shard: &Shard, group: Group, heir: BrokerId) -> bool {
    let in_sync = shard.peers.in_sync(group);
    shard.peers.can_lead(heir, group) && in_sync.is_none_or(|in_sync| in_sync.contains(&heir))
}

/// Asks the leader to hand over to `heir`.
fn hand_over(shard: &Rc<Shard>, group: Group, leader: BrokerId, heir: BrokerId) {
    if !can_take_over(shard, group, heir) {
        return;
    }
    if leader == shard.node_id {
        shard.hand_over(group, heir);
    } else {
        // Nobody waits for the reply: the new leader shows whether this succeeded.
        let shard = shard.clone();
        let request = Request::HandOver { group, to: heir };
        tasks::spawn(async move { drop(shard.peers.ask(leader, &request, Duration::ZERO).await) });
    }
}

/// Asks the controller for an unclean election.
async fn elect_uncleanly(controller: &Rc<Controller>, group: Group) -> Result<(), ElectionRefusal> {
    match requests::ask(controller, Request::ElectUncleanly(group)).await {
        Ok(Answer::Done) => Ok(()),
        Ok(_) => Err(ErrorCode::UnknownServerError.into()),
        Err(refused) => Err(ElectionRefusal {
            // After NOT_CONTROLLER, clients silently retry until their timeout.
            code: match refused.error() {
                ErrorCode::NotController => ErrorCode::EligibleLeadersNotAvailable.code(),
                _ => refused.code,
            },
            text: Some(text_of(&refused.reason)),
        }),
    }
}

impl PartitionElection {
    async fn order(&mut self, broker: &Broker, deadline: Instant) {
        match self.decided {
            Ok(Order::HandOver {
                group,
                leader,
                heir,
            }) => hand_over(&broker.shard, group, leader, heir),
            Ok(Order::Unclean { group, .. }) => {
                let asking = elect_uncleanly(&broker.controller, group);
                // The election counts as failed if the controller does not respond in time.
                if let Ok(Err(refused)) = timeout_at(deadline, asking).await {
                    self.decided = Err(refused);
                }
            }
            Err(_) => {}
        }
    }

    async fn result(self, shard: &Rc<Shard>, deadline: Instant) -> PartitionResult {
        let outcome = match self.decided {
            Ok(order) if order.is_carried_out(shard, deadline).await => Ok(()),
            Ok(Order::HandOver { .. }) => Err(ErrorCode::PreferredLeaderNotAvailable.into()),
            Ok(Order::Unclean { .. }) => Err(ErrorCode::RequestTimedOut.into()),
            Err(refused) => Err(refused),
        };
        let result = PartitionResult::default()
            .with_partition_id(self.index)
            .with_error_message(None);
        match outcome {
            Ok(()) => result,
            Err(ElectionRefusal { code, text }) => {
                result.with_error_code(code).with_error_message(text)
            }
        }
    }
}

impl Order {
    /// Waits until the ordered leader is in place; `false` if that is no longer possible or takes
    /// too long.
    async fn is_carried_out(&self, shard: &Rc<Shard>, deadline: Instant) -> bool {
        let leads = || match *self {
            Self::HandOver { group, heir, .. } => {
                let leader = shard.peers.leader(group);
                leader.is_some_and(|leader| leader.broker == heir)
            }
            Self::Unclean { group, heard } => {
                let leader = shard.peers.leader(group);
                leader.is_some_and(|leader| Some(leader.epoch) > heard)
            }
        };
        let is_possible = || match *self {
            Self::HandOver { group, heir, .. } => can_take_over(shard, group, heir),
            Self::Unclean { .. } => true,
        };
        while !leads() {
            if Instant::now() >= deadline || !is_possible() {
                return false;
            }
            shard.peers.wait_for_change(PAUSE).await;
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_response_leaves_before_the_client_stops_waiting() {
        let check = |timeout_ms, expected| {
            assert_eq!(patience(timeout_ms), Duration::from_millis(expected));
        };
        check(30_000, 22_500);
        check(i32::MAX, 30_000);
        check(-1, 0);
    }
}
