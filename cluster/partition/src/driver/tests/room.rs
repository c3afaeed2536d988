//! Followers with full disks: no space is reserved for entries from a leader.

use super::group::{Group, config, id, voters};
use super::*;

/// A follower that lacks its last segment because its disk is full.
fn with_a_full_follower() -> Group {
    let mut group = Group::new(&[config(1_000), config(1_000)]);
    group.change_members(0, voters(&[0]).with_learners([id(1)]));
    group.produce(0, 3);
    let disk = &group.nodes[1].0.disk;
    disk.set_capacity(Some(disk.used_bytes()));
    group.produce(0, 30);
    assert!(group.driver(1).log_end_offset() < Offset::new(33));
    group
}

fn make_room(group: &mut Group) {
    group.nodes[1].0.disk.set_capacity(None);
    let due = NOW + Duration::from_secs(2);
    for at in [1, 0] {
        group.driver(at).tick(due, &mut Vec::new());
        group.exchange();
    }
}

#[test]
fn a_follower_with_a_full_disk_lags_until_there_is_space() {
    let mut group = with_a_full_follower();
    assert!(group.driver(1).offline().is_none());
    let due = group.driver(1).next_deadline();
    assert!(due.is_some_and(|due| due <= NOW + Duration::from_secs(1)));
    make_room(&mut group);
    assert_eq!(group.driver(1).log_end_offset(), Offset::new(33));
    assert_eq!(group.segments(1), group.segments(0));
}

#[test]
fn a_log_can_be_closed_while_entries_wait_for_space() {
    let mut group = with_a_full_follower();
    assert!(!group.driver(1).is_writing());
    group.nodes[1].0.disk.set_capacity(None);
    group.driver(1).close().unwrap();
}

#[test]
fn entries_refused_repeatedly_are_written_in_their_order_later() {
    let mut group = with_a_full_follower();
    let end = group.driver(1).log_end_offset();
    let due = NOW + Duration::from_secs(2);
    group.driver(1).tick(due, &mut Vec::new());
    assert!(group.driver(1).is_writing(), "the write is retried");
    group.exchange();
    assert_eq!(group.driver(1).log_end_offset(), end);
    make_room(&mut group);
    assert_eq!(group.segments(1), group.segments(0));
}

/// The second vote comes after a no-op, which cannot be written before the records that wait.
#[test]
fn a_follower_that_waits_for_room_still_votes() {
    let mut group = Group::of_voters(3);
    for at in 0..3 {
        let driver = group.driver(at);
        driver.set_config(NOW, config(1_000), &mut Vec::new());
    }
    let disk = &group.nodes[1].0.disk;
    disk.set_capacity(Some(disk.used_bytes()));
    group.produce(0, 30);
    assert!(group.driver(1).awaits_room());
    group.driver(0).stop();
    group.elect(2, 0);
    let (fixture, driver) = &mut group.nodes[2];
    driver.close().unwrap();
    *driver = fixture.driver_as(id(2), 0, config(1_000), Members::default());
    driver.start(NOW, &mut Vec::new());
    group.elect(2, 2);
    assert!(group.driver(1).awaits_room());
}
