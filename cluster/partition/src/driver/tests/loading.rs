//! Followers that need entries which are not in memory.

use super::group::{Group, id};
use super::*;

/// Three voters. The third one lacks records, which are only on the leader's disk.
fn group_with_cold_log() -> Group {
    let mut group = Group::of_voters(3);
    let third = group.nodes.pop().unwrap();
    group.produce(0, 50);
    group.nodes.push(third);
    evict(&group.nodes[0].0);
    group.driver(0).peer_restarted(NOW, id(2), &mut Vec::new());
    group.driver(0).announce(NOW, &mut Vec::new());
    group.exchange();
    group
}

fn evict(fixture: &Fixture) {
    (0..8).for_each(|_| fixture.dir.age_writes());
    fixture.disk.evict();
}

/// Runs the leader's tickets until it has none, and returns their number.
fn load_all(group: &mut Group, after_each: impl Fn(&Fixture)) -> usize {
    let mut tickets = 0;
    while let Some(EntryLoad { follower, ticket }) = group.driver(0).take_load() {
        tickets += 1;
        let done = ticket.run();
        after_each(&group.nodes[0].0);
        group
            .driver(0)
            .entries_loaded(NOW, follower, done, &mut Vec::new());
        group.exchange();
    }
    tickets
}

#[test]
fn the_leader_goes_on_while_entries_are_loaded_for_a_follower() {
    let mut group = group_with_cold_log();
    let before = group.driver(0).high_watermark();
    group.produce(0, 300);
    assert!(group.driver(0).high_watermark() > before);
    assert_eq!(group.driver(2).log_end_offset(), Offset::ZERO);
    let tickets = load_all(&mut group, |_| {});
    assert!((1..=3).contains(&tickets), "{tickets}");
    assert_eq!(group.segments(2), group.segments(0));
}

#[test]
fn a_follower_catches_up_although_loaded_entries_never_stay_in_memory() {
    let mut group = group_with_cold_log();
    assert!(load_all(&mut group, evict) > 3);
    assert_eq!(group.segments(2), group.segments(0));
}
