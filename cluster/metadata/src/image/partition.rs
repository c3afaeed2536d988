//! The replicas of a partition, both current and planned.
//!
//! During a reassignment, `replicas` lists all replicas involved: first the target, in the
//! requested order, then those being removed.

use std::collections::BTreeSet;

use klamm_model::archive::ArchiveState;
use klamm_model::{BrokerId, LeaderEpoch, LogIndex, Offset, Term};

/// The assignment of a partition. Its leader and in-sync replicas are not part of the metadata; the
/// partition's Raft group knows them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionImage {
    /// The replicas, starting with the preferred leader. Never empty.
    pub replicas: Vec<ReplicaImage>,
    /// Brokers in `replicas` that the current reassignment adds.
    pub adding: Vec<BrokerId>,
    /// Brokers in `replicas` that are removed when the reassignment is complete. A broker is in
    /// both lists if it was being added by a reassignment that this one replaced.
    pub removing: Vec<BrokerId>,
    /// The highest replica id ever assigned in this partition.
    pub last_replica_id: u64,
    /// The last unclean election, if there was one.
    pub unclean_election: Option<UncleanElection>,
}

/// The result of an unclean election. A majority of the partition's replicas was given up, and one
/// of the remaining replicas leads with the log that it has. All others start from scratch, with
/// new replica ids.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UncleanElection {
    /// The number of the election within the partition, starting with 1.
    pub number: u64,
    /// The id of the replica that continues.
    pub survivor: u64,
    /// The end of its log at the time of the election.
    pub log_end: LogEnd,
    /// The first epoch in which it may lead.
    pub leader_epoch: LeaderEpoch,
    /// Set if no replica was lost, and the election only serves to cut the log.
    pub cut: Option<LogCut>,
}

/// The order for all replicas to remove their last records, although these are committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogCut {
    /// The first offset that is removed. A batch begins there.
    pub end: Offset,
    /// The state of the archive afterwards; `None` if the partition has never had one.
    pub archive: Option<ArchiveState>,
    /// Whether the survivor has led with its cut log. It must not continue alone a second time, as it would if it lost
    /// its files.
    pub is_done: bool,
}

impl UncleanElection {
    /// Whether the survivor may still have to continue alone.
    pub fn awaits_survivor(&self) -> bool {
        self.cut.is_none_or(|cut| !cut.is_done)
    }

    /// The same election, after its cut is [done](LogCut::is_done).
    #[must_use]
    pub fn with_cut_done(self) -> Self {
        let cut = self.cut.map(|cut| LogCut {
            is_done: true,
            ..cut
        });
        Self { cut, ..self }
    }
}

/// The end of a replica's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogEnd {
    /// The term of the last entry.
    pub term: Term,
    /// The log index of the last entry.
    pub index: LogIndex,
    /// The offset after the last record.
    pub offset: Offset,
}

/// A replica: one assignment of a partition to a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplicaImage {
    /// The broker that holds the replica.
    pub broker: BrokerId,
    /// The replica id, starting with 1. Ids are never reused within a partition. A broker that gets
    /// the partition again receives a new id, and is not mistaken for its former replica.
    pub id: u64,
}

/// The damage to a partition if a broker is removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// The last replica, and so all remaining records.
    LastReplica,
    /// The majority needed to elect a leader.
    Majority,
}

impl PartitionImage {
    /// A new partition on these brokers.
    pub fn of_brokers(brokers: impl IntoIterator<Item = BrokerId>) -> Self {
        let replicas: Vec<_> = (1..)
            .zip(brokers)
            .map(|(id, broker)| ReplicaImage { broker, id })
            .collect();
        Self {
            last_replica_id: replicas.len() as u64,
            replicas,
            adding: Vec::new(),
            removing: Vec::new(),
            unclean_election: None,
        }
    }

    /// The brokers of all replicas, starting with the preferred leader.
    pub fn broker_ids(&self) -> impl Iterator<Item = BrokerId> {
        self.replicas.iter().map(|replica| replica.broker)
    }

    /// The id of the replica on this broker.
    pub fn replica_on(&self, broker: BrokerId) -> Option<u64> {
        let of_broker = |replica: &&ReplicaImage| replica.broker == broker;
        self.replicas
            .iter()
            .find(of_broker)
            .map(|replica| replica.id)
    }

    /// The broker that holds this replica.
    pub fn broker_of(&self, replica: u64) -> Option<BrokerId> {
        let of_id = |candidate: &&ReplicaImage| candidate.id == replica;
        self.replicas
            .iter()
            .find(of_id)
            .map(|candidate| candidate.broker)
    }

    /// The broker that should lead when all replicas are alive.
    pub fn preferred_leader(&self) -> Option<BrokerId> {
        self.broker_ids().next()
    }

    /// Whether a reassignment is in progress.
    pub fn is_reassigning(&self) -> bool {
        !self.adding.is_empty() || !self.removing.is_empty()
    }

    /// The replicas after the reassignment: all but those being removed.
    pub fn target(&self) -> impl Iterator<Item = ReplicaImage> {
        let stays = |replica: &ReplicaImage| !self.removing.contains(&replica.broker);
        self.replicas.iter().copied().filter(stays)
    }

    /// The replicas before the reassignment: all but those being added.
    pub fn original(&self) -> impl Iterator<Item = ReplicaImage> {
        let was = |replica: &ReplicaImage| !self.adding.contains(&replica.broker);
        self.replicas.iter().copied().filter(was)
    }

    /// The brokers that clients are told of, which always include the `leader`.
    ///
    /// While a move keeps the replication factor, these are as many as before. Terraform fails on a topic whose partitions
    /// have different numbers of replicas, and unlike Kafka, Klamm starts moves by itself.
    pub fn brokers_for_clients(&self, leader: BrokerId) -> Vec<BrokerId> {
        let factor = self.target().count();
        if !self.is_reassigning() || self.original().count() != factor {
            return self.broker_ids().collect();
        }
        let mut brokers = Vec::from_iter(self.original().map(|replica| replica.broker));
        if self.replica_on(leader).is_some() && !brokers.contains(&leader) {
            // Replicas that are being removed come last.
            brokers.pop();
            brokers.insert(0, leader);
        }
        brokers
    }

    /// The damage if a broker never returns; `None` if the partition keeps a majority. `is_left`
    /// tells which other brokers can be relied on. During a reassignment, the group may consist of
    /// the replicas before it or of those after it, so both need a majority.
    pub fn loss_of(&self, broker: BrokerId, is_left: impl Fn(BrokerId) -> bool) -> Option<Loss> {
        self.replica_on(broker)?;
        let is_left = |replica: &ReplicaImage| replica.broker != broker && is_left(replica.broker);
        if !self.replicas.iter().any(is_left) {
            return Some(Loss::LastReplica);
        }
        let keeps_majority = |replicas: Vec<ReplicaImage>| {
            let left = replicas.iter().filter(|replica| is_left(replica)).count();
            left > replicas.len() / 2
        };
        // The broker was being added by a reassignment that was cancelled or replaced. The group
        // may still depend on it.
        let is_leaving = self.adding.contains(&broker) && self.removing.contains(&broker);
        let keeps = !is_leaving
            && keeps_majority(self.original().collect())
            && keeps_majority(self.target().collect());
        (!keeps).then_some(Loss::Majority)
    }

    /// The partition with a reassignment to `brokers`. It replaces any reassignment in progress,
    /// and starts from the replicas before that one. Brokers that hold a replica keep its id;
    /// others get a new one. A broker that the replaced reassignment was adding may already be a
    /// member of the group. It therefore stays listed, in both `adding` and `removing`, until the
    /// group has removed it.
    ///
    /// This follows KIP-455. The controller of Kafka 4 instead starts from all replicas of the
    /// replaced reassignment, so cancelling no longer leads back to the original replicas.
    #[must_use]
    pub fn reassigned_to(&self, brokers: &[BrokerId]) -> Self {
        let original: Vec<_> = self.original().map(|replica| replica.broker).collect();
        let without = |all: &[BrokerId], excluded: &[BrokerId]| -> Vec<BrokerId> {
            let rest = all.iter().filter(|broker| !excluded.contains(broker));
            rest.copied().collect()
        };
        let given_up = without(&self.adding, brokers);
        let mut adding = without(brokers, &original);
        let mut removing = without(&original, brokers);
        adding.extend(&given_up);
        removing.extend(&given_up);
        let mut last_replica_id = self.last_replica_id;
        let mut replica = |broker: BrokerId| {
            let id = self.replica_on(broker).unwrap_or_else(|| {
                last_replica_id += 1;
                last_replica_id
            });
            ReplicaImage { broker, id }
        };
        let replicas = brokers.iter().chain(&removing).copied();
        Self {
            replicas: replicas.map(&mut replica).collect(),
            adding,
            removing,
            last_replica_id,
            unclean_election: self.unclean_election,
        }
    }

    /// The partition with a reassignment back to its original replicas.
    #[must_use]
    pub fn called_off(&self) -> Self {
        let original: Vec<_> = self.original().map(|replica| replica.broker).collect();
        self.reassigned_to(&original)
    }

    /// The partition after the reassignment is complete.
    #[must_use]
    pub fn completed(&self) -> Self {
        self.settled_with(self.target().collect())
    }

    fn settled_with(&self, replicas: Vec<ReplicaImage>) -> Self {
        Self {
            replicas,
            adding: Vec::new(),
            removing: Vec::new(),
            last_replica_id: self.last_replica_id,
            unclean_election: self.unclean_election,
        }
    }

    /// The number of unclean elections so far.
    pub fn unclean_elections(&self) -> u64 {
        self.unclean_election.map_or(0, |election| election.number)
    }

    /// The partition after an unclean election won by `survivor`. The brokers stay the same, but
    /// all other replicas get new ids, so that messages from the old replicas are ignored.
    #[must_use]
    pub fn after_unclean_election(
        &self,
        survivor: u64,
        log_end: LogEnd,
        leader_epoch: LeaderEpoch,
    ) -> Self {
        let mut after = self.clone();
        for replica in &mut after.replicas {
            if replica.id != survivor {
                after.last_replica_id += 1;
                replica.id = after.last_replica_id;
            }
        }
        after.unclean_election = Some(UncleanElection {
            number: self.unclean_elections() + 1,
            survivor,
            log_end,
            leader_epoch,
            cut: None,
        });
        after
    }

    /// Whether the assignment is consistent:
    /// - No broker and no replica id occurs twice, and all replica ids have been assigned.
    /// - `adding` and `removing` contain only brokers of this partition, and leave replicas both
    ///   before and after the reassignment.
    /// - The survivor of an unclean election is a known replica id.
    pub(crate) fn is_sound(&self) -> bool {
        let ids: BTreeSet<_> = self.replicas.iter().map(|replica| replica.id).collect();
        let brokers: BTreeSet<_> = self.broker_ids().collect();
        let once = |listed: &[BrokerId]| {
            let mut seen = BTreeSet::new();
            let mut listed = listed.iter().copied();
            listed.all(|broker| brokers.contains(&broker) && seen.insert(broker))
        };
        let changes_once = once(&self.adding) && once(&self.removing);
        let first_and_last = ids.first().zip(ids.last());
        let are_given_out =
            first_and_last.is_some_and(|(first, last)| *first > 0 && *last <= self.last_replica_id);
        ids.len() == self.replicas.len()
            && brokers.len() == self.replicas.len()
            && changes_once
            && are_given_out
            && self.adding.len() < brokers.len()
            && self.removing.len() < brokers.len()
            && self.unclean_election.is_none_or(|election| {
                election.number > 0 && (1..=self.last_replica_id).contains(&election.survivor)
            })
    }

    /// Whether this assignment can follow `before`: old replica ids still belong to the same
    /// brokers or are gone, and no unclean election is missing.
    pub(super) fn follows(&self, before: &Self) -> bool {
        let is_new_or_same = |replica: &ReplicaImage| {
            replica.id > before.last_replica_id
                || before.broker_of(replica.id) == Some(replica.broker)
        };
        let goes_on = match self.unclean_elections() == before.unclean_elections() {
            true => {
                let done = before.unclean_election.map(UncleanElection::with_cut_done);
                [before.unclean_election, done].contains(&self.unclean_election)
            }
            false => self.unclean_elections() > before.unclean_elections(),
        };
        self.last_replica_id >= before.last_replica_id
            && self.replicas.iter().all(is_new_or_same)
            && goes_on
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ids(brokers: &[i32]) -> Vec<BrokerId> {
        brokers.iter().copied().map(BrokerId).collect()
    }

    #[track_caller]
    fn check(image: &PartitionImage, replicas: &[(i32, u64)], adding: &[i32], removing: &[i32]) {
        let found: Vec<_> = image.replicas.iter().map(|r| (r.broker.0, r.id)).collect();
        assert_eq!(found, replicas);
        assert_eq!(
            (&image.adding, &image.removing),
            (&ids(adding), &ids(removing))
        );
        assert!(image.is_sound());
    }

    #[test]
    fn a_reassignment_lists_all_replicas_until_it_completes() {
        let before = PartitionImage::of_brokers(ids(&[1, 2, 3]));
        let moving = before.reassigned_to(&ids(&[4, 3, 5]));
        let all = [(4, 4), (3, 3), (5, 5), (1, 1), (2, 2)];
        check(&moving, &all, &[4, 5], &[1, 2]);
        check(&moving.completed(), &[(4, 4), (3, 3), (5, 5)], &[], &[]);
        let called_off = moving.called_off();
        let all = [(3, 3), (1, 1), (2, 2), (4, 4), (5, 5)];
        check(&called_off, &all, &[4, 5], &[4, 5]);
        check(&called_off.completed(), &[(3, 3), (1, 1), (2, 2)], &[], &[]);
        assert_eq!(called_off.completed().last_replica_id, 5);
        assert!(moving.is_reassigning() && !moving.completed().is_reassigning());
        assert_eq!(moving.replica_on(BrokerId(5)), Some(5));
        assert_eq!(moving.replica_on(BrokerId(9)), None);
        assert_eq!(moving.broker_of(4), Some(BrokerId(4)));
        assert_eq!(moving.broker_of(9), None);
        assert_eq!(moving.preferred_leader(), Some(BrokerId(4)));
    }

    #[test]
    fn a_second_reassignment_replaces_the_first_but_keeps_its_origin() {
        let before = PartitionImage::of_brokers(ids(&[1, 2]));
        let first = before.reassigned_to(&ids(&[3, 4]));
        let second = first.reassigned_to(&ids(&[4, 5]));
        let all = [(4, 4), (5, 5), (1, 1), (2, 2), (3, 3)];
        check(&second, &all, &[4, 5, 3], &[1, 2, 3]);
        check(&second.completed(), &[(4, 4), (5, 5)], &[], &[]);
        check(
            &second.called_off().completed(),
            &[(1, 1), (2, 2)],
            &[],
            &[],
        );
        let back = second.reassigned_to(&ids(&[2, 1]));
        check(&back.completed(), &[(2, 2), (1, 1)], &[], &[]);
        assert!(second.follows(&first) && back.follows(&second));
    }

    #[test]
    fn a_returning_broker_gets_a_new_replica_id() {
        let before = PartitionImage::of_brokers(ids(&[1, 2]));
        let without = before.reassigned_to(&ids(&[1])).completed();
        let with = without.reassigned_to(&ids(&[1, 2]));
        check(&with, &[(1, 1), (2, 3)], &[2], &[]);
        assert!(with.follows(&without));
        let mut again = with.clone();
        again.replicas[1].id = 2;
        assert!(again.is_sound() && !again.follows(&without));
        let mut forgotten = without.clone();
        forgotten.last_replica_id = 1;
        assert!(forgotten.is_sound() && !forgotten.follows(&without));
        let mut taken = before.clone();
        taken.replicas[0].broker = BrokerId(7);
        assert!(taken.is_sound() && !taken.follows(&before));
    }

    fn log_end(index: u64) -> LogEnd {
        LogEnd {
            term: Term::new(3),
            index: LogIndex(index),
            offset: Offset::new(5),
        }
    }

    #[test]
    fn an_unclean_election_gives_new_ids_to_all_but_the_survivor() {
        let before = PartitionImage::of_brokers(ids(&[1, 2, 3]));
        let epoch = LeaderEpoch(1_003);
        let after = before.after_unclean_election(2, log_end(9), epoch);
        check(&after, &[(1, 4), (2, 2), (3, 5)], &[], &[]);
        assert!(after.follows(&before) && !before.follows(&after));
        let first = UncleanElection {
            number: 1,
            survivor: 2,
            log_end: log_end(9),
            leader_epoch: epoch,
            cut: None,
        };
        assert_eq!(after.unclean_election, Some(first));
        let moved = after.reassigned_to(&ids(&[2, 4])).completed();
        assert_eq!(moved.unclean_election, Some(first));
        let again = moved.after_unclean_election(6, log_end(12), epoch);
        check(&again, &[(2, 7), (4, 6)], &[], &[]);
        assert_eq!(again.unclean_elections(), 2);
        let mut other = after.clone();
        other.unclean_election = Some(UncleanElection {
            survivor: 4,
            ..first
        });
        assert!(other.is_sound() && !other.follows(&after));
    }

    #[test]
    fn a_reassignment_continues_after_an_unclean_election() {
        let before = PartitionImage::of_brokers(ids(&[1, 2, 3]));
        let moving = before.reassigned_to(&ids(&[1, 2, 4]));
        let after = moving.after_unclean_election(1, log_end(9), LeaderEpoch(7));
        let all = [(1, 1), (2, 5), (4, 6), (3, 7)];
        check(&after, &all, &[4], &[3]);
        check(&after.completed(), &[(1, 1), (2, 5), (4, 6)], &[], &[]);
    }

    #[test]
    fn clients_see_as_many_replicas_during_a_move_as_before() {
        let before = PartitionImage::of_brokers(ids(&[1, 2, 3]));
        let check = |target: &[i32], leader| {
            let moving = before.reassigned_to(&ids(target));
            moving.brokers_for_clients(BrokerId(leader))
        };
        assert_eq!(check(&[1, 2, 4], 3), ids(&[1, 2, 3]));
        assert_eq!(check(&[1, 2, 4], -1), ids(&[1, 2, 3]));
        assert_eq!(check(&[4, 2, 3], 4), ids(&[4, 2, 3]));
        assert_eq!(check(&[1, 2, 3, 4], 1), ids(&[1, 2, 3, 4]));
    }
}
