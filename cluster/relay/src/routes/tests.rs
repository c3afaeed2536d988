//! Scripts for the routes of a partition. Times are in milliseconds, and followers have the ids from 2 on.

use super::*;

fn at(millis: u64) -> Instant {
    Instant::after_start(Duration::from_millis(millis))
}

struct Group {
    routes: Routes,
    view: GroupView<'static>,
    followers: Vec<Follower>,
    /// The brokers whose lanes the last review has flushed.
    flushed: Vec<i32>,
}

impl Group {
    /// A group whose term began at 0, and whose followers are in other racks and have everything.
    fn new(mode: RelayMode, followers: i32) -> Self {
        let follower = |id: i32| Follower {
            replica: ReplicaId::new(id as u64).unwrap(),
            broker: BrokerId(id),
            location: Location::OtherRack,
            is_steady: true,
            written: LogIndex(1),
        };
        let mut group = Self {
            routes: Routes::default(),
            view: GroupView {
                mode,
                epoch: LeaderEpoch(1),
                is_changing: false,
                end: LogIndex(1),
                followers_needed: (followers as usize).div_ceil(2),
                followers: &[],
                timeout: Duration::from_secs(1),
            },
            followers: (2..2 + followers).map(follower).collect(),
            flushed: Vec::new(),
        };
        assert_eq!(group.relayed(0), NOBODY);
        group
    }

    fn follower(&mut self, id: usize) -> &mut Follower {
        &mut self.followers[id - 2]
    }

    /// Reviews the routes, and returns the relayed followers. Each of them gets an append.
    fn relayed(&mut self, now: u64) -> Vec<i32> {
        let view = GroupView {
            followers: &self.followers,
            ..self.view
        };
        let flushes = self.routes.review(at(now), &view);
        self.flushed = flushes.iter().map(|flush| flush.to.0).collect();
        self.flushed.sort_unstable();
        let mut relayed = self.followers.clone();
        relayed.retain(|follower| self.routes.is_relayed(follower.replica));
        relayed
            .iter()
            .for_each(|follower| self.routes.note_relayed(at(now), follower.replica));
        relayed.iter().map(|follower| follower.broker.0).collect()
    }
}

const NOBODY: [i32; 0] = [];

#[test]
fn spare_keeps_the_first_candidates_direct_and_all_keeps_nobody() {
    assert_eq!(Group::new(RelayMode::Spare, 1).relayed(1_000), NOBODY);
    assert_eq!(Group::new(RelayMode::Spare, 2).relayed(1_000), [3]);
    assert_eq!(Group::new(RelayMode::Spare, 4).relayed(1_000), [4, 5]);
    assert_eq!(Group::new(RelayMode::All, 2).relayed(1_000), [2, 3]);
}

#[test]
fn a_follower_in_the_leaders_rack_is_direct_and_makes_the_other_one_spare() {
    for mode in [RelayMode::Spare, RelayMode::All] {
        let mut group = Group::new(mode, 2);
        group.follower(3).location = Location::DirectOnly;
        assert_eq!(group.relayed(1_000), [2]);
    }
}

#[test]
fn the_start_of_a_term_and_a_handover_are_direct() {
    let mut group = Group::new(RelayMode::All, 2);
    assert_eq!(group.relayed(999), NOBODY);
    assert_eq!(group.relayed(1_000), [2, 3]);
    group.view.is_changing = true;
    assert_eq!(group.relayed(1_001), NOBODY);
    assert_eq!(group.flushed, [2, 3]);
    group.view.is_changing = false;
    assert_eq!(group.relayed(1_002), [2, 3]);
    group.view.epoch = LeaderEpoch(3);
    assert_eq!(group.relayed(5_000), NOBODY);
    assert_eq!(group.flushed, [2, 3]);
}

#[test]
fn a_follower_that_is_no_longer_a_voter_is_flushed() {
    let mut group = Group::new(RelayMode::All, 2);
    group.relayed(1_000);
    group.followers.pop();
    assert_eq!(group.relayed(1_001), [2]);
    assert_eq!(group.flushed, [3]);
}

#[test]
fn the_spare_stands_in_for_a_lost_follower_and_keeps_that_role() {
    let mut group = Group::new(RelayMode::Spare, 2);
    group.relayed(1_000);
    group.follower(2).is_steady = false;
    assert_eq!(group.relayed(1_001), NOBODY);
    assert_eq!(group.flushed, [3]);
    group.follower(2).is_steady = true;
    assert_eq!(group.relayed(2_000), [2]);
}

#[test]
fn the_followers_swap_their_roles_if_the_direct_one_is_silent() {
    let mut group = Group::new(RelayMode::Spare, 2);
    group.relayed(1_000);
    let mut observation = Observation::default();
    assert!(group.routes.has_spare() && !group.routes.observe(LogIndex(1), &mut observation));
    assert!(group.routes.observe(LogIndex(2), &mut observation));
    assert_eq!(observation.awaited, [BrokerId(2)].into());
    group.routes.replace(&[BrokerId(2)]);
    assert_eq!(group.relayed(1_020), [2]);
    assert_eq!(group.flushed, [3]);
}

#[test]
fn a_follower_that_falls_behind_is_direct_until_it_keeps_up() {
    let mut group = Group::new(RelayMode::All, 1);
    group.relayed(1_000);
    let mut check = |now, end, written| {
        group.view.end = LogIndex(end);
        group.follower(2).written = LogIndex(written);
        group.relayed(now)
    };
    assert_eq!(check(1_000, 10, 1), [2]);
    assert_eq!(check(2_400, 20, 10), [2], "the relay may take a second");
    assert_eq!(check(4_000, 30, 15), NOBODY);
    assert_eq!(check(4_600, 40, 20), NOBODY);
    assert_eq!(check(4_700, 50, 40), [2]);
}
