//! Decides unclean elections: if a majority of a partition's voters is lost, one replica is told to
//! continue alone.
//!
//! This happens only on request. Records that the lost voters had acknowledged and the survivor
//! lacks are given up. Therefore the request is refused if the replicas can elect a leader by
//! themselves.
//!
//! A *cut* is an unclean election in a healthy group, whose replicas all remove their last records first.

use klamm_model::{BrokerId, LeaderEpoch, LogIndex, PartitionIndex, Term, TopicId};

use super::{Controller, Decision};
use crate::image::{
    LOG_CUTS_LEVEL, LogCut, LogEnd, PartitionImage, TopicImage, UNCLEAN_ELECTIONS_LEVEL,
    UncleanElection,
};
use crate::record::MetadataRecord;
use crate::refusal::Refusal;

/// The state of a reachable replica, as reported by its broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Contender {
    /// The replica id.
    pub replica: u64,
    /// The number of unclean elections that its log has been through.
    pub unclean_elections: u64,
    /// The end of its log.
    pub log_end: LogEnd,
    /// The latest term that it knows.
    pub term: Term,
    /// Whether it is the leader.
    pub leads: bool,
    /// Whether it takes part in elections. It does not if it may have lost records that it had
    /// acknowledged.
    pub may_vote: bool,
    /// The log index of the configuration that defines these voters, as far as the replica knows.
    pub voters_since: LogIndex,
    /// The sets of voters, each of which needs a majority; empty if the replica does not know them.
    pub voters: Vec<Vec<u64>>,
}

impl Contender {
    /// Orders replicas by how complete their logs are. A log that ends in a later term contains
    /// everything that was committed before. If two logs end in the same term, the longer one
    /// contains the shorter one. Among equal logs, the lowest replica id wins.
    #[must_use]
    pub fn rank(&self) -> impl Ord + use<> {
        let LogEnd { term, index, .. } = self.log_end;
        (term, index, std::cmp::Reverse(self.replica))
    }

    /// Whether the replicas can elect a leader without help: either a majority of the voters takes part
    /// in elections, or all voters are reachable and can compare their logs.
    pub fn can_elect(contenders: &[&Self]) -> bool {
        let configuration =
            |contender: &&&Self| (contender.unclean_elections, contender.voters_since);
        let Some(latest) = contenders.iter().max_by_key(configuration) else {
            return false;
        };
        let find = |voter: &u64| {
            contenders
                .iter()
                .find(|contender| contender.replica == *voter)
        };
        let sets = || latest.voters.iter();
        let have_majority = sets().all(|set| {
            let voting = set
                .iter()
                .filter_map(find)
                .filter(|contender| contender.may_vote);
            voting.count() > set.len() / 2
        });
        let are_all_here = sets().flatten().all(|voter| find(voter).is_some());
        !latest.voters.is_empty() && (have_majority || are_all_here)
    }
}

/// The result of an unclean election.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UncleanOutcome {
    /// The broker whose replica continues.
    pub survivor: BrokerId,
    /// The end of its log. Later records are given up.
    pub log_end: LogEnd,
    /// The brokers whose replicas were given up.
    pub given_up: Vec<BrokerId>,
}

/// A leader's proposal to cut the log of its partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CutProposal {
    /// The leader's replica id.
    pub replica: u64,
    /// The number of unclean elections that its log has been through.
    pub unclean_elections: u64,
    /// The end of its log.
    pub log_end: LogEnd,
    /// What remains of the log and the archive.
    pub cut: LogCut,
}

/// How many leader epochs to skip. The lost voters may have elected leaders in epochs that the
/// remaining brokers do not know, but consumers do. Epochs are 31-bit numbers, so there are plenty.
const EPOCHS_AHEAD: i32 = 1_000;

impl Controller<'_> {
    /// ElectLeaders of type UNCLEAN for one partition: among the reachable replicas, the one with
    /// the most complete log continues alone. `heard` is the latest leader epoch known to any
    /// broker.
    ///
    /// # Errors
    /// There is no such partition, it has a leader, a majority of its voters is reachable, no
    /// replica is reachable, or `klamm.version` is too low for unclean elections.
    pub fn elect_uncleanly(
        &self,
        topic: TopicId,
        index: PartitionIndex,
        contenders: &[Contender],
        heard: Option<LeaderEpoch>,
    ) -> Result<Decision<UncleanOutcome>, Refusal> {
        let found = self.image.topic_by_id(topic);
        let partition = found.and_then(|topic| topic.partition(index));
        let partition = partition.ok_or(Refusal::UnknownTopicId)?;
        let contenders = present(partition, contenders);
        if contenders.iter().any(|contender| contender.leads) {
            return Err(Refusal::ElectionNotNeeded);
        }
        if Contender::can_elect(&contenders) || goes_on_already(partition, &contenders) {
            return Err(Refusal::CleanElectionPossible);
        }
        let best = contenders.iter().max_by_key(|contender| contender.rank());
        let best = best.ok_or(Refusal::NoReplicaReached)?;
        let survivor = partition.broker_of(best.replica);
        let survivor = survivor.ok_or(Refusal::NoReplicaReached)?;
        self.image
            .require_level(UNCLEAN_ELECTIONS_LEVEL, "An unclean election")?;
        let known = contenders
            .iter()
            .map(|contender| contender.term.leader_epoch());
        let latest = known.chain(heard).max().map_or(0, |epoch| epoch.0);
        let leader_epoch = LeaderEpoch(latest.saturating_add(EPOCHS_AHEAD));
        let after = partition.after_unclean_election(best.replica, best.log_end, leader_epoch);
        let records = vec![MetadataRecord::partition(topic, index, after)];
        let others = partition.broker_ids().filter(|broker| *broker != survivor);
        let reply = UncleanOutcome {
            survivor,
            log_end: best.log_end,
            given_up: others.collect(),
        };
        Ok(Decision { records, reply })
    }

    /// The record that makes all replicas of a partition cut their logs. The leader that has proposed it continues alone,
    /// until the others have joined again. The caller ensures that the partition takes no writes.
    ///
    /// # Errors
    /// The partition's replicas have changed since the proposal, or `klamm.version` is too low.
    pub fn cut_log(
        &self,
        topic: TopicId,
        index: PartitionIndex,
        proposal: &CutProposal,
    ) -> Result<MetadataRecord, Refusal> {
        self.image.require_level(LOG_CUTS_LEVEL, "Cutting a log")?;
        let found = self.image.topic_by_id(topic);
        let partition = found.and_then(|topic| topic.partition(index));
        let partition = partition.ok_or(Refusal::UnknownTopicId)?;
        let is_current = partition.broker_of(proposal.replica).is_some()
            && partition.unclean_elections() == proposal.unclean_elections;
        if !is_current {
            return Err(Refusal::MirrorChanged);
        }
        let last_epoch = proposal.log_end.term.leader_epoch();
        let leader_epoch = LeaderEpoch(last_epoch.0.saturating_add(EPOCHS_AHEAD));
        let mut after =
            partition.after_unclean_election(proposal.replica, proposal.log_end, leader_epoch);
        if let Some(election) = &mut after.unclean_election {
            election.cut = Some(proposal.cut);
        }
        Ok(MetadataRecord::partition(topic, index, after))
    }
}

/// The records that mark the cuts of a topic's partitions as [done](LogCut::is_done).
pub fn complete_cuts(topic: &TopicImage) -> Vec<MetadataRecord> {
    let partitions = topic.partition_indexes().zip(&topic.partitions);
    let records = partitions.filter_map(|(index, partition)| {
        let after = PartitionImage {
            unclean_election: partition
                .unclean_election
                .map(UncleanElection::with_cut_done),
            ..partition.clone()
        };
        (after != *partition).then(|| MetadataRecord::partition(topic.id, index, after))
    });
    records.collect()
}

/// The contenders that are current replicas of the partition, and whose logs may continue.
fn present<'a>(partition: &PartitionImage, contenders: &'a [Contender]) -> Vec<&'a Contender> {
    let needed = partition.unclean_elections();
    let is_present = |contender: &&Contender| {
        partition.broker_of(contender.replica).is_some()
            && contender.unclean_elections + 1 >= needed
    };
    contenders.iter().filter(is_present).collect()
}

/// Whether the previous unclean election has a survivor that has not yet started to lead.
fn goes_on_already(partition: &PartitionImage, contenders: &[&Contender]) -> bool {
    let is_about_to = |election: UncleanElection| {
        let survivor = |contender: &&&Contender| contender.replica == election.survivor;
        let survivor = contenders.iter().find(survivor);
        survivor.is_some_and(|contender| contender.unclean_elections < election.number)
    };
    let election = partition.unclean_election;
    election.is_some_and(|election| election.awaits_survivor() && is_about_to(election))
}
