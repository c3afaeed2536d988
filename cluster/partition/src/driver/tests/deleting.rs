//! Tests the deletion of records through the log.

use klamm_model::Offset;

use super::group::{Group, id, voters};
use super::*;

fn propose(group: &mut Group, leader: usize, before: i64) {
    let driver = group.driver(leader);
    driver.propose_log_start(NOW, WALL, Offset::new(before), &mut Vec::new());
}

fn start(group: &mut Group, at: usize) -> i64 {
    group.driver(at).log_start_offset().get()
}

#[test]
fn records_are_deleted_only_when_a_majority_has_the_entry() {
    let mut group = Group::of_voters(3);
    group.produce(0, 10);
    propose(&mut group, 0, 4);
    turn(group.driver(0));
    assert_eq!(start(&mut group, 0), 0);
    group.exchange();
    group.announce();
    assert_eq!([0, 1, 2].map(|at| start(&mut group, at)), [4; 3]);
    assert!(group.driver(0).knows_log_start(id(2)));
}

#[test]
fn a_follower_deletes_nothing_by_itself() {
    let mut group = Group::of_voters(3);
    group.produce(0, 10);
    propose(&mut group, 1, 4);
    group.exchange();
    group.announce();
    assert_eq!([0, 1, 2].map(|at| start(&mut group, at)), [0; 3]);
}

#[test]
fn a_new_leader_knows_a_deletion_of_which_it_missed_the_commit() {
    let mut group = Group::of_voters(3);
    group.produce(0, 10);
    propose(&mut group, 0, 4);
    group.exchange();
    assert_eq!([0, 1].map(|at| start(&mut group, at)), [4, 0]);
    group.elect(1, 0);
    assert_eq!(start(&mut group, 1), 4);
}

#[test]
fn a_new_leader_that_cannot_commit_leads_without_the_deleted_records() {
    let mut group = Group::of_voters(3);
    group.produce(0, 10);
    propose(&mut group, 0, 4);
    group.exchange();
    group.loses_entries = true;
    group.elect(1, 0);
    assert_eq!(group.driver(1).agreed_log_start(), Offset::ZERO);
    assert_eq!(start(&mut group, 1), 4);
}

#[test]
fn a_new_leader_knows_that_its_start_is_behind_until_the_deleted_records_are_visible() {
    let mut group = Group::of_voters(3);
    group.produce(0, 6);
    let (fixture, leader) = &mut group.nodes[0];
    leader.stage(batch(4), AppendOrigin::Client).unwrap();
    turn(leader);
    leader.propose_log_start(NOW, WALL, Offset::new(10), &mut Vec::new());
    turn(leader);
    fixture.sync_journal(leader);
    let mut messages = leader.take_outgoing();
    messages.retain(|message| message.envelope.to == id(1));
    group.deliver(messages);
    group.isolated = Some(id(0));
    group.loses_entries = true;
    group.elect(1, 0);
    assert!(start(&mut group, 1) < 10);
    assert!(group.driver(1).is_log_start_behind());
    group.loses_entries = false;
    for ticks in 1..100 {
        let now = NOW + Duration::from_secs(60) + Duration::from_millis(50) * ticks;
        group.driver(1).tick(now, &mut Vec::new());
        group.exchange();
    }
    assert_eq!(start(&mut group, 1), 10);
    assert!(!group.driver(1).is_log_start_behind());
}

#[test]
fn a_new_replica_that_gets_single_entries_deletes_the_same_records() {
    let mut group = Group::new(&[LogConfig::default(), LogConfig::default()]);
    group.produce(0, 10);
    propose(&mut group, 0, 4);
    group.exchange();
    group.change_members(0, voters(&[0]).with_learners([id(1)]));
    group.announce();
    assert_eq!(start(&mut group, 1), 4);
}

#[test]
fn replicas_have_the_same_segments_after_all_records_were_deleted() {
    let mut group = Group::of_voters(3);
    group.produce(0, 10);
    propose(&mut group, 0, 10);
    group.produce(0, 2);
    group.announce();
    for at in 0..3 {
        let dropped = group.driver(at).drop_deleted_segments(WALL).unwrap();
        dropped.unwrap().run().unwrap();
        assert_eq!(group.segments(at), group.segments(0));
    }
    assert_eq!(group.segments(0)[0].0, "00000000000000000010.log");
}
