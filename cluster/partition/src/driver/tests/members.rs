//! Changes of the members of a partition's group.

use klamm_replication::PeerMessage;

use super::group::{Group, id};
use super::*;

fn voters(ids: &[u64]) -> Members {
    Members::of_voters(ids.iter().filter_map(|id| ReplicaId::new(*id)))
}

fn learner() -> ReplicaId {
    ReplicaId::new(2).unwrap()
}

/// The reported changes of members.
fn changes(outcomes: &[Outcome]) -> Vec<String> {
    let changes = outcomes.iter().filter_map(|outcome| match outcome {
        Outcome::MembersChanged { members } => Some(members.to_string()),
        _ => None,
    });
    changes.collect()
}

#[test]
fn the_first_members_are_stored_in_the_log_and_not_replaced_later() {
    let fixture = Fixture::new();
    let config = LogConfig::default();
    let driver = fixture.driver_of(0, config.clone(), voters(&[1, 2, 3]));
    assert_eq!(driver.members(), &voters(&[1, 2, 3]));
    drop(driver);
    let driver = fixture.driver_of(0, config.clone(), voters(&[1]));
    assert_eq!(driver.members(), &voters(&[1, 2, 3]));
    // A replica that joins learns the members from its leader, and does not assume any.
    let driver = fixture.driver_of(1, config.clone(), Members::default());
    assert!(driver.members().voters.is_empty());
    drop(driver);
    let driver = fixture.driver_of(1, config, voters(&[1, 2]));
    assert_eq!(driver.members(), &voters(&[1, 2]));
}

#[test]
fn a_lone_leader_that_gets_a_learner_sends_entries_and_has_deadlines() {
    let fixture = Fixture::new();
    let mut driver = fixture.leader(LogConfig::default());
    driver.stage(batch(2), AppendOrigin::Client).unwrap();
    turn(&mut driver);
    flush(&mut driver);
    assert!(driver.take_outgoing().is_empty());
    let wanted = voters(&[1]).with_learners([learner()]);
    assert!(driver.can_change_members());
    driver.change_members(NOW, wanted.clone(), &mut Vec::new());
    assert!(!driver.can_change_members() && driver.awaits_journal());
    let outcomes = fixture.sync_journal(&mut driver);
    assert_eq!(changes(&outcomes), ["1+2"]);
    assert_eq!(driver.members(), &wanted);
    assert_eq!(
        driver.next_deadline(),
        Some(NOW + Duration::from_millis(50))
    );
    let outgoing = driver.take_outgoing();
    assert_eq!(outgoing.len(), 1);
    assert_eq!(outgoing[0].envelope.to, learner());
    // Entries from before the leader had followers are read from the log.
    assert_eq!(outgoing[0].entries.len(), 1);
    let followers: Vec<_> = driver.followers().collect();
    assert_eq!(followers, [(learner(), LogIndex::ZERO)]);
    assert_eq!(driver.responsive_voters(NOW, Duration::from_secs(1)), 1);
    // The journal records that the change is committed, although nothing waits for that.
    assert!(driver.awaits_journal());
    fixture.sync_journal(&mut driver);
    assert!(!driver.awaits_journal());
    let change = driver.log().metas().last().unwrap().index;
    assert_eq!(driver.log().hard_state().commit, change);
}

#[test]
fn a_change_of_members_is_logged_before_batches_that_are_still_staged() {
    let fixture = Fixture::new();
    let mut driver = fixture.leader(LogConfig::default());
    driver.stage(batch(2), AppendOrigin::Client).unwrap();
    let wanted = voters(&[1]).with_learners([learner()]);
    driver.change_members(NOW, wanted, &mut Vec::new());
    driver.stage(batch(3), AppendOrigin::Client).unwrap();
    turn(&mut driver);
    fixture.sync_journal(&mut driver);
    turn(&mut driver);
    assert_eq!(driver.log_end_offset(), Offset::new(5));
    // A no-op, a change of members and two batches.
    assert_eq!(driver.log().last_index(), LogIndex(4));
}

#[test]
fn in_a_new_group_the_preferred_replica_stands_for_election_immediately() {
    let fixture = Fixture::new();
    let name = TopicPartition {
        topic: TopicName::new("topic").unwrap(),
        partition: PartitionIndex(0),
    };
    let id = TopicId::from_bytes([2; 16]);
    let log = fixture
        .dir
        .open_log(&name, id, LogConfig::default(), WALL)
        .unwrap();
    let params = DriverParams {
        replica: ReplicaId::new(1).unwrap(),
        members: voters(&[1, 2, 3]),
        seed: 0,
        life: 0,
        recovering: false,
        preferred: true,
        message_bytes: PartitionDriver::MESSAGE_BYTES,
        copy_from: CopyFrom::USUAL,
    };
    let mut driver = PartitionDriver::open(params, log).unwrap();
    driver.start(NOW, &mut Vec::new());
    let asked = driver.take_outgoing().into_iter().map(|out| out.envelope);
    let asks =
        |message: &PeerMessage| matches!(message, PeerMessage::VoteRequest { pre: true, .. });
    assert_eq!(asked.filter(|envelope| asks(&envelope.message)).count(), 2);
}

#[test]
fn a_silent_learner_has_not_caught_up_however_short_the_log_is() {
    let mut group = Group::of_voters(2);
    group.produce(0, 3);
    let nobody = id(7);
    let wanted = voters(&[1, 2]).with_learners([nobody]);
    group.change_members(0, wanted);
    let leader = group.driver(0);
    assert!(leader.members().all().any(|member| member == nobody));
    assert!(leader.has_caught_up(id(1)));
    assert!(!leader.has_caught_up(nobody));
}

/// Whether a new learner is told to copy a log with this many committed bytes, while a producer
/// keeps its last record uncommitted.
fn learner_copies(committed_bytes: u64) -> bool {
    let mut group = Group::new(&[LogConfig::default(), LogConfig::default()]);
    while group.driver(0).log().size_bytes() < committed_bytes {
        let leader = group.driver(0);
        leader.stage(batch(1_000), AppendOrigin::Client).unwrap();
        group.exchange();
    }
    let (fixture, leader) = &mut group.nodes[0];
    let wanted = voters(&[1]).with_learners([learner()]);
    leader.change_members(NOW, wanted, &mut Vec::new());
    fixture.sync_journal(leader);
    leader.stage(batch(1), AppendOrigin::Client).unwrap();
    turn(leader);
    assert!(leader.committed_offset() < leader.log_end_offset());
    // The learner rejects the first message, and so tells that its log is empty.
    for at in [0, 1] {
        let messages = group.driver(at).take_outgoing();
        group.deliver(messages);
        let (fixture, driver) = &mut group.nodes[1];
        while driver.awaits_journal() {
            fixture.sync_journal(driver);
        }
    }
    let sent = group.driver(0).take_outgoing();
    let first = sent.first().expect("the leader goes back to the start");
    matches!(first.envelope.message, PeerMessage::TakeCopy { .. })
}

#[test]
fn a_learner_copies_a_growing_log_unless_it_fits_into_one_message() {
    let message_bytes = PartitionDriver::MESSAGE_BYTES as u64;
    assert!(!learner_copies(message_bytes / 2));
    assert!(learner_copies(2 * message_bytes));
}
