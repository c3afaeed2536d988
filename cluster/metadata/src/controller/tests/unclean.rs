//! Tests unclean elections: which replica survives, and which requests are refused.

use klamm_model::{LeaderEpoch, LogIndex, Offset, Term};

use super::*;
use crate::image::{LogEnd, UNCLEAN_ELECTIONS_LEVEL};

/// A replica of a partition on brokers 1, 2 and 3, whose log has one entry after the no-op of term
/// 4.
fn contender(replica: u64) -> Contender {
    Contender {
        replica,
        unclean_elections: 0,
        log_end: log_end(4, 9),
        term: Term::new(4),
        leads: false,
        may_vote: true,
        voters_since: LogIndex::ZERO,
        voters: vec![vec![1, 2, 3]],
    }
}

fn log_end(term: u64, index: u64) -> LogEnd {
    LogEnd {
        term: Term::new(term),
        index: LogIndex(index),
        offset: Offset::new(index as i64 - 2),
    }
}

/// A cluster of three brokers of the current version, with the topic `t`.
fn world() -> (World, TopicId) {
    let mut world = World::of_brokers(3);
    let by_hand = NewTopic {
        assignments: vec![(0, [1, 2, 3].map(BrokerId).to_vec())],
        ..NewTopic::with_defaults("t")
    };
    let created = world.create(by_hand).expect("free");
    (world, created.id)
}

impl World {
    fn elect_uncleanly(
        &mut self,
        topic: TopicId,
        contenders: &[Contender],
    ) -> Result<UncleanOutcome, Refusal> {
        let heard = Some(LeaderEpoch(6));
        let index = PartitionIndex(0);
        self.with_either(|c| c.elect_uncleanly(topic, index, contenders, heard))
    }

    fn partition(&self, topic: TopicId) -> PartitionImage {
        let topic = self.image.topic_by_id(topic).expect("it exists");
        topic.partitions[0].clone()
    }
}

#[test]
fn the_last_replica_survives_and_the_others_start_from_scratch() {
    let (mut world, topic) = world();
    let outcome = world.elect_uncleanly(topic, &[contender(3)]);
    let outcome = outcome.expect("two of three are lost");
    assert_eq!(outcome.survivor, BrokerId(3));
    assert_eq!(outcome.given_up, [1, 2].map(BrokerId));
    let partition = world.partition(topic);
    let replicas: Vec<_> = partition
        .replicas
        .iter()
        .map(|replica| replica.id)
        .collect();
    assert_eq!(replicas, [4, 5, 3]);
    let election = partition.unclean_election.expect("there was one");
    assert_eq!((election.number, election.survivor), (1, 3));
    assert_eq!(election.log_end, log_end(4, 9));
    assert_eq!(
        election.leader_epoch,
        LeaderEpoch(1_006),
        "above what was heard"
    );
}

#[test]
fn the_replica_with_the_most_complete_log_survives() {
    let check = |ends: &[(u64, u64, u64)], survivor| {
        let (mut world, topic) = world();
        let five = |contender: Contender| Contender {
            voters: vec![vec![1, 2, 3, 8, 9]],
            ..contender
        };
        let contenders: Vec<_> = ends
            .iter()
            .map(|(replica, term, index)| Contender {
                log_end: log_end(*term, *index),
                ..five(contender(*replica))
            })
            .collect();
        let outcome = world.elect_uncleanly(topic, &contenders);
        assert_eq!(outcome.expect("two of five").survivor, BrokerId(survivor));
    };
    check(&[(1, 4, 9), (2, 4, 10)], 2);
    check(&[(1, 5, 9), (2, 4, 10)], 1);
    check(&[(2, 4, 9), (1, 4, 9)], 1);
}

#[test]
fn elections_are_refused_if_the_replicas_can_elect_a_leader() {
    let (mut world, topic) = world();
    let text = "Leader election not needed for topic partition.";
    let leads = Contender {
        leads: true,
        ..contender(1)
    };
    refused(world.elect_uncleanly(topic, &[leads]), 84, text);
    let text = "Enough of the partition's replicas are reachable to elect a leader by themselves in a moment, without losing records.";
    let majority = [contender(1), contender(3)];
    refused(world.elect_uncleanly(topic, &majority), 83, text);
    let text = "No replica that could lead the partition is reachable.";
    refused(world.elect_uncleanly(topic, &[]), 83, text);
    refused(world.elect_uncleanly(topic, &[contender(7)]), 83, text);
    let nothing = TopicId::from_bytes([9; 16]);
    let unknown = world.elect_uncleanly(nothing, &[contender(1)]);
    refused(unknown, 100, "This server does not host this topic ID.");
    assert_eq!(world.partition(topic).unclean_election, None);
}

#[test]
fn replicas_that_may_not_vote_count_only_if_all_are_reachable() {
    let barred = |replica| Contender {
        may_vote: false,
        ..contender(replica)
    };
    let (mut world, topic) = world();
    let all = [barred(1), barred(2), contender(3)];
    assert_eq!(
        world.elect_uncleanly(topic, &all),
        Err(Refusal::CleanElectionPossible)
    );
    let longer = Contender {
        log_end: log_end(4, 12),
        ..barred(2)
    };
    let outcome = world.elect_uncleanly(topic, &[longer, contender(3)]);
    assert_eq!(outcome.expect("one never returns").survivor, BrokerId(2));
}

#[test]
fn a_joint_configuration_needs_both_majorities_and_the_latest_one_counts() {
    let (mut world, topic) = world();
    let joint = |replica| Contender {
        voters_since: LogIndex(5),
        voters: vec![vec![1, 2, 3], vec![1, 8, 9]],
        ..contender(replica)
    };
    let outcome = world.elect_uncleanly(topic, &[contender(1), joint(2)]);
    assert_eq!(outcome.expect("one of 1, 8, 9").survivor, BrokerId(1));
}

#[test]
fn a_second_election_considers_only_replicas_that_went_through_the_first() {
    let (mut world, topic) = world();
    let first = world.elect_uncleanly(topic, &[contender(3)]);
    assert!(first.is_ok());
    // A second request arrives at the same time.
    let again = world.elect_uncleanly(topic, &[contender(3)]);
    assert_eq!(again, Err(Refusal::CleanElectionPossible));
    // A replica with its old id was given up, and is ignored.
    let gone = world.elect_uncleanly(topic, &[contender(1)]);
    assert_eq!(gone, Err(Refusal::NoReplicaReached));
    let anew = Contender {
        log_end: log_end(1_007, 20),
        unclean_elections: 1,
        voters_since: LogIndex(12),
        voters: vec![vec![3, 4]],
        ..contender(4)
    };
    let second = world.elect_uncleanly(topic, &[anew]);
    assert_eq!(second.expect("one of two").survivor, BrokerId(1));
    assert_eq!(world.partition(topic).unclean_elections(), 2);
}

#[test]
fn unclean_elections_need_their_level() {
    let (mut world, topic) = world();
    world.check_needs_level(UNCLEAN_ELECTIONS_LEVEL, |world| {
        told(world.elect_uncleanly(topic, &[contender(3)])).0
    });
}

#[test]
fn a_cut_is_ordered_once_for_each_proposal_and_completed_once() {
    let (mut world, topic) = world();
    let cut = crate::LogCut {
        end: Offset::new(5),
        archive: None,
        is_done: false,
    };
    let proposal = CutProposal {
        replica: 2,
        unclean_elections: 0,
        log_end: log_end(4, 9),
        cut,
    };
    let order = |world: &mut World| {
        world.with_either(|decider| {
            let records = vec![decider.cut_log(topic, PartitionIndex(0), &proposal)?];
            Ok(Decision { records, reply: () })
        })
    };
    assert_eq!(order(&mut world), Ok(()));
    let election = world.partition(topic).unclean_election.unwrap();
    assert_eq!((election.survivor, election.cut), (2, Some(cut)));
    assert_eq!(election.leader_epoch, LeaderEpoch(1_004));
    assert!(election.awaits_survivor());
    assert_eq!(order(&mut world), Err(Refusal::MirrorChanged));

    let completion = |world: &World| complete_cuts(world.image.topic_by_id(topic).unwrap());
    for record in completion(&world) {
        world.image.apply(&record).unwrap();
    }
    let election = world.partition(topic).unclean_election.unwrap();
    assert!(!election.awaits_survivor());
    assert_eq!(completion(&world), []);
}
