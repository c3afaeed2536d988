//! The group agrees on what is archived, and no record leaves a disk before that.

use klamm_model::archive::ArchiveState;
use klamm_replication::PeerMessage;

use super::group::{Group, id, voters};
use super::*;

/// Segments of a few batches, none of which retention keeps.
fn config() -> LogConfig {
    LogConfig {
        segment_bytes: 1_000,
        retention_bytes: 0,
        keeps_until_archived: true,
        ..LogConfig::default()
    }
}

fn led(configs: &[LogConfig]) -> Group {
    let mut group = Group::new(configs);
    group.format = klamm_replication::frame::Format::Three;
    group
}

fn at(offset: i64) -> Offset {
    Offset::new(offset)
}

fn archive(group: &mut Group, end: Offset) {
    let leader = group.driver(0);
    leader.plan_archive(NOW, end, &mut Vec::new());
    group.exchange();
    group.driver(0).archive_planned(NOW, &mut Vec::new());
    group.exchange();
}

#[test]
fn all_replicas_learn_of_a_plan_and_of_its_completion() {
    let mut group = led(&[config(), config()]);
    group.change_members(0, voters(&[0]).with_learners([id(1)]));
    group.produce(0, 30);
    assert_eq!(group.driver(0).archive(), None);
    let closed = group.driver(0).log().closed_segment_end(at(0), at(30));
    let end = closed.expect("some segments are closed");
    group.driver(0).plan_archive(NOW, end, &mut Vec::new());
    assert!(!group.driver(0).can_change_archive(), "a change is pending");
    group.exchange();
    group.announce();
    let planned = group.driver(0).archive().unwrap();
    assert_eq!(planned.plan().map(|plan| plan.end), Some(end));
    assert_eq!(group.driver(1).archive(), Some(planned));
    group.driver(0).archive_planned(NOW, &mut Vec::new());
    group.exchange();
    group.announce();
    let archived = ArchiveState::beginning_at(at(0)).planned(planned.plan().unwrap());
    assert_eq!(group.driver(1).archive(), Some(archived.object_written()));
}

#[test]
fn retention_keeps_records_until_they_are_archived() {
    let mut group = led(&[config()]);
    group.produce(0, 30);
    assert!(expire(group.driver(0), WALL).is_none());
    let closed = group.driver(0).log().closed_segment_end(at(0), at(30));
    let end = closed.expect("some segments are closed");
    archive(&mut group, end);
    let dropped = expire(group.driver(0), WALL);
    dropped.unwrap().run().unwrap();
    let driver = group.driver(0);
    assert_eq!(driver.log_start_offset(), end);
    assert_eq!(driver.earliest_offset(), at(0), "from the archive");
    assert!(expire(driver, WALL).is_none());
}

#[test]
fn the_archive_state_survives_a_restart_although_its_entries_were_deleted() {
    let mut group = led(&[config()]);
    group.produce(0, 30);
    archive(&mut group, at(10));
    group.produce(0, 30);
    archive(&mut group, at(50));
    let known = group.driver(0).archive();
    let dropped = expire(group.driver(0), WALL);
    dropped.unwrap().run().unwrap();
    let (fixture, driver) = group.nodes.remove(0);
    drop(driver);
    fixture.disk.restart(Crash::Kill);
    let fixture = Fixture::on(fixture.disk);
    let driver = fixture.driver(0, config());
    assert!(driver.log_start_offset() > at(40));
    assert_eq!(driver.archive(), known);
}

#[test]
fn deleted_records_also_leave_the_archive() {
    let mut group = led(&[config()]);
    group.produce(0, 30);
    archive(&mut group, at(20));
    group.driver(0).shorten_archive(NOW, at(5), &mut Vec::new());
    group.exchange();
    assert_eq!(
        group.driver(0).archive().map(|state| state.start()),
        Some(at(5))
    );
    assert_eq!(
        group.driver(0).earliest_offset(),
        at(0),
        "they are still on the disk"
    );
}

#[test]
fn a_change_of_the_archive_state_is_synced_immediately() {
    let mut group = led(&[config(), config(), config()]);
    group.change_members(0, voters(&[0, 1, 2]));
    group.produce(0, 30);
    let leader = group.driver(0);
    leader.stage(batch(1), AppendOrigin::Client).unwrap();
    turn(leader);
    let due = leader.sync_deadline(NOW);
    assert!(due > Some(NOW), "nothing waits for the fsync: {due:?}");
    leader.plan_archive(NOW, at(10), &mut Vec::new());
    assert_eq!(leader.sync_deadline(NOW), Some(NOW));
    let (fixture, leader) = &mut group.nodes[0];
    fixture.sync_journal(leader);
    let sent = leader.take_outgoing();
    let flushes = sent.iter().filter(
        |outgoing| matches!(outgoing.envelope.message, PeerMessage::Append { flush, .. } if flush),
    );
    assert_eq!(flushes.count(), 2, "{sent:?}");
}

/// The second entry waits until the first is in the journal, but has its position in the log before
/// that.
#[test]
fn batches_get_the_announced_index_while_two_entries_without_records_are_pending() {
    let mut group = led(&[config()]);
    group.produce(0, 30);
    let leader = group.driver(0);
    leader.plan_archive(NOW, at(10), &mut Vec::new());
    let members = voters(&[0]).with_learners([id(1)]);
    leader.change_members(NOW, members, &mut Vec::new());
    let staged = leader.stage(batch(1), AppendOrigin::Client).unwrap();
    group.exchange();
    let last = group.driver(0).log().last_index();
    assert!(matches!(staged, StagedBatch::Appended { index, .. } if index == last));
    group.produce(0, 1);
}

/// The new leader knows the log start offset from the previous leader, but not yet that the group
/// has agreed on what was archived.
#[test]
fn a_new_leader_does_not_report_archived_records_as_deleted() {
    let mut group = Group::of_voters(3);
    group.format = klamm_replication::frame::Format::Three;
    for (_, driver) in &mut group.nodes {
        driver.set_config(NOW, config(), &mut Vec::new());
    }
    group.produce(0, 30);
    group.announce();
    let closed = group.driver(0).log().closed_segment_end(at(0), at(30));
    let end = closed.expect("some segments are closed");
    archive(&mut group, end);
    let heir = group.driver(1);
    let dropped = heir.delete_records(end, WALL).unwrap();
    dropped.unwrap().run().unwrap();
    let heir = heir.replica_id();
    let leader = group.driver(0);
    leader.transfer_leadership(NOW, heir, &mut Vec::new());
    for _ in 0..10 {
        let mut messages = Vec::new();
        for (fixture, driver) in &mut group.nodes {
            fixture.sync_journal(driver);
            messages.extend(driver.take_outgoing());
        }
        if group.driver(1).is_leader() {
            break;
        }
        group.deliver(messages);
    }
    let heir = group.driver(1);
    assert!(heir.is_leader() && !heir.can_change_archive());
    assert!(heir.may_be_archived(at(0)));
}

/// Archives `objects` objects of one record each, while retention keeps all records on the disks. Returns the
/// most entries without records that a replica has held.
fn most_metas(objects: i64, objects_per_segment: i64) -> usize {
    let config = LogConfig {
        keeps_until_archived: true,
        ..LogConfig::default()
    };
    let mut group = led(&[config.clone(), config]);
    group.change_members(0, voters(&[0]).with_learners([id(1)]));
    let mut most = 0;
    for object in 1..=objects {
        group.produce(0, 1);
        archive(&mut group, at(object));
        if object % objects_per_segment == 0 {
            group.driver(0).end_segment(WALL).unwrap();
        }
        for replica in 0..2 {
            let driver = group.driver(replica);
            driver.forget_old_entries().unwrap();
            most = most.max(driver.log().metas().len());
        }
    }
    group.announce();
    for replica in 0..2 {
        let driver = group.driver(replica);
        assert_eq!(driver.archive().map(|state| state.end()), Some(at(objects)));
        let first = driver.log_mut().read(at(0), at(1), 1, true).unwrap();
        assert_eq!(first.next_offset, at(1), "the records stay");
    }
    most
}

/// `KLAMM_ARCHIVED_OBJECTS=105120` is a year with one object in five minutes.
#[test]
#[expect(clippy::disallowed_methods, reason = "reads the number of objects")]
fn the_entries_of_archived_objects_do_not_pile_up() {
    let objects = std::env::var("KLAMM_ARCHIVED_OBJECTS");
    let most = most_metas(objects.map_or(1_500, |count| count.parse().unwrap()), 100);
    assert!(most <= 1_024 + 2 * 100 + 4, "{most}");
}

#[test]
fn a_new_leader_that_cannot_commit_offers_no_archived_records_that_are_deleted() {
    let mut group = Group::of_voters(3);
    group.format = klamm_replication::frame::Format::Three;
    group.produce(0, 10);
    archive(&mut group, at(10));
    group
        .driver(0)
        .propose_log_start(NOW, WALL, at(8), &mut Vec::new());
    group.exchange();
    group.announce();
    group.driver(0).shorten_archive(NOW, at(4), &mut Vec::new());
    group.exchange();
    group.loses_entries = true;
    group.elect(1, 0);
    let leader = group.driver(1);
    assert_eq!(leader.archive().map(|state| state.start()), Some(at(0)));
    assert_eq!(leader.earliest_offset(), at(4));
    assert!(!leader.may_be_archived(at(3)) && leader.may_be_archived(at(4)));
}
