//! Each way in which a group changes its home.

use klamm_metadata::GroupHome::{Here, Source};
use klamm_metadata::{MetadataRecord, MirrorPhase};

use super::Trigger::{JoinOrCommit, Routine, Take};
use super::*;
use crate::testing::{image, reports};

fn side(has_members: bool, topic: &str, offset: Option<i64>) -> GroupSide {
    let offsets = offset.map(|offset| {
        (
            topic.to_owned(),
            BTreeMap::from([(0, (offset, String::new()))]),
        )
    });
    GroupSide {
        has_members,
        offsets: offsets.into_iter().collect(),
        ..GroupSide::default()
    }
}

fn idle(offset: i64) -> GroupSide {
    side(false, "orders", Some(offset))
}

fn active(offset: i64) -> GroupSide {
    side(true, "orders", Some(offset))
}

const DELETED: i64 = -1;

/// The offset that is committed, the new home, and whether the client waits.
type Outcome = (Option<i64>, Option<GroupHome>, bool);

/// The state of this cluster. The copy of `orders` ends at offset 100.
struct Situation {
    image: MetadataImage,
    failing: PartitionSet,
    last_change: LastChange,
    is_idle_on_standby: bool,
}

fn situation(phase: MirrorPhase, is_forced: bool) -> Situation {
    Situation {
        image: image(phase, is_forced),
        failing: PartitionSet::new(),
        last_change: LastChange::Here,
        is_idle_on_standby: false,
    }
}

fn following() -> Situation {
    situation(MirrorPhase::Following, false)
}

fn check_in(
    Situation {
        mut image,
        failing,
        last_change,
        is_idle_on_standby,
    }: Situation,
    home: Option<GroupHome>,
    here: GroupSide,
    source: Option<GroupSide>,
    trigger: Trigger,
) -> Outcome {
    image
        .apply(&MetadataRecord::MirrorGroup {
            mirror: "old".to_owned(),
            group: "g".to_owned(),
            home,
        })
        .unwrap();
    let group = MirroredGroup {
        image: &image,
        mirror: "old",
        id: "g",
        here: &here,
        failing: &failing,
        is_idle_on_standby,
        last_change,
    };
    let decided = group
        .decide_without_source(trigger)
        .unwrap_or_else(|| group.decide(source.as_ref().ok_or("down"), trigger));
    let decided = group.fit_into_copy(
        decided,
        trigger,
        &reports(|report| report.source_start = Some(0)),
    );
    (
        decided
            .commit
            .get("orders")
            .map(|offsets| offsets[&0].0)
            .or((!decided.delete.is_empty()).then_some(DELETED)),
        decided.home,
        decided.waits_for.is_some(),
    )
}

fn check(
    home: Option<GroupHome>,
    here: GroupSide,
    source: Option<GroupSide>,
    trigger: Trigger,
) -> Outcome {
    check_in(following(), home, here, source, trigger)
}

#[test]
fn offsets_follow_the_source_until_the_group_is_empty_there_and_used_here() {
    assert_eq!(
        check(None, GroupSide::default(), Some(active(500)), Routine),
        (Some(500), Some(Source), false)
    );
    assert_eq!(
        check(Some(Source), idle(500), Some(idle(20)), Routine),
        (Some(20), Some(Source), false)
    );
    assert_eq!(
        check(Some(Source), idle(20), Some(idle(20)), Routine),
        (None, Some(Source), false)
    );
    assert_eq!(
        check(Some(Source), idle(20), Some(active(30)), JoinOrCommit),
        (Some(30), Some(Source), true)
    );
    assert_eq!(
        check(Some(Source), idle(20), None, JoinOrCommit),
        (None, Some(Source), true)
    );
    assert_eq!(
        check(Some(Source), idle(20), Some(idle(30)), JoinOrCommit),
        (Some(30), Some(Here), false)
    );
    assert_eq!(
        check(Some(Source), idle(20), Some(active(30)), Take),
        (Some(30), Some(Here), false)
    );
}

#[test]
fn groups_of_other_topics_are_left_alone_or_wait() {
    let mut other = side(false, "other", Some(1));
    assert_eq!(
        check(None, GroupSide::default(), Some(other.clone()), Routine),
        (None, None, false)
    );
    other.offsets.extend(idle(20).offsets);
    assert_eq!(
        check(Some(Source), idle(20), Some(other), JoinOrCommit),
        (None, Some(Source), true)
    );
    assert_eq!(
        check(
            Some(Source),
            GroupSide::default(),
            Some(GroupSide::default()),
            Routine
        ),
        (None, None, false)
    );
}

#[test]
fn progress_in_this_cluster_is_never_overwritten() {
    assert_eq!(
        check(None, idle(40), Some(active(30)), Routine),
        (None, Some(Here), false)
    );
    assert_eq!(
        check(None, active(20), Some(active(30)), Routine),
        (None, Some(Here), false)
    );
    assert_eq!(
        check(Some(Here), idle(40), Some(active(30)), Routine),
        (None, Some(Here), false)
    );
    assert_eq!(
        check(Some(Here), active(20), Some(active(30)), Routine),
        (None, Some(Here), false)
    );
    assert_eq!(
        check(Some(Here), idle(40), Some(active(50)), Routine),
        (Some(50), Some(Source), false)
    );
}

#[test]
fn after_a_promotion_the_source_is_not_needed() {
    let promoted = |is_forced| situation(MirrorPhase::Promoted, is_forced);
    assert_eq!(
        check_in(promoted(false), Some(Source), idle(90), None, JoinOrCommit),
        (None, Some(Here), false)
    );
    assert_eq!(
        check_in(
            promoted(true),
            Some(Source),
            idle(120),
            Some(active(130)),
            Routine
        ),
        (Some(100), Some(Here), false)
    );
    assert_eq!(
        check_in(
            promoted(true),
            Some(Here),
            idle(100),
            Some(active(130)),
            Routine
        ),
        (None, Some(Here), false)
    );
}

#[test]
fn offsets_that_the_source_deletes_are_deleted_while_their_topic_follows() {
    let check = |situation| {
        check_in(
            situation,
            Some(Source),
            idle(20),
            Some(GroupSide::default()),
            Routine,
        )
        .0
    };
    assert_eq!(check(following()), Some(DELETED));
    assert_eq!(
        check(Situation {
            failing: [("orders".to_owned(), 0)].into(),
            ..following()
        }),
        None
    );
    assert_eq!(check(situation(MirrorPhase::Promoted, false)), None);
}

#[test]
fn a_group_that_rests_on_a_standby_returns_once_the_primary_has_its_offsets() {
    let check = |here| {
        check_in(
            Situation {
                is_idle_on_standby: true,
                ..following()
            },
            Some(Here),
            idle(here),
            Some(idle(20)),
            Routine,
        )
        .1
    };
    assert_eq!(
        [10, 20, 30].map(check),
        [Some(Here), Some(Source), Some(Here)]
    );
}

#[test]
fn a_group_never_starts_beyond_the_end_of_the_copy() {
    assert_eq!(
        check(Some(Source), idle(20), Some(idle(130)), JoinOrCommit),
        (Some(130), Some(Source), true)
    );
    assert_eq!(
        check(Some(Source), idle(20), Some(idle(130)), Take),
        (Some(100), Some(Here), false)
    );
    assert_eq!(
        check(Some(Source), idle(130), None, Take),
        (Some(100), Some(Here), false)
    );
    let promoted = situation(MirrorPhase::Promoted, false);
    assert_eq!(
        check_in(
            promoted,
            Some(Source),
            idle(90),
            Some(idle(130)),
            JoinOrCommit
        ),
        (Some(100), Some(Here), false)
    );
}

#[test]
fn a_group_with_unread_records_before_the_copy_waits_until_it_is_taken() {
    let check = |trigger| {
        let mut situation = following();
        let mut link = MirrorLink::clone(situation.image.link_of("orders").unwrap());
        link.partitions[0].start = klamm_model::Offset::new(50);
        let id = situation.image.topic("orders").unwrap().id;
        situation
            .image
            .apply(&MetadataRecord::link(id, Some(&link.into())))
            .unwrap();
        check_in(situation, Some(Source), idle(10), Some(idle(10)), trigger)
    };
    assert_eq!(check(JoinOrCommit), (None, Some(Source), true));
    assert_eq!(check(Take), (Some(50), Some(Here), false));
}

#[test]
fn offsets_do_not_advance_in_a_partition_that_may_have_diverged() {
    let check = |offset, trigger| {
        let failing = PartitionSet::from([("orders".to_owned(), 0)]);
        check_in(
            Situation {
                failing,
                ..following()
            },
            Some(Source),
            idle(20),
            Some(idle(offset)),
            trigger,
        )
    };
    assert_eq!(check(90, Routine), (None, Some(Source), false));
    assert_eq!(check(90, JoinOrCommit), (None, Some(Source), true));
    assert_eq!(check(10, Routine), (Some(10), Some(Source), false));
}

#[test]
fn a_group_without_members_returns_when_it_commits_at_the_source() {
    // Each pair has the offset here, and that at the source.
    let home_after = |seen: &[(i64, i64)]| {
        let mut history = History::default();
        history.note_arrival();
        for (here, source) in seen {
            history.observe(
                &idle(*here).offsets,
                &idle(*source).offsets,
                klamm_model::Instant::START,
            );
        }
        let (here, source) = seen[seen.len() - 1];
        let situation = Situation {
            last_change: history.last_change.unwrap(),
            ..following()
        };
        check_in(
            situation,
            Some(Here),
            idle(here),
            Some(idle(source)),
            Routine,
        )
        .1
    };
    assert_eq!(home_after(&[(20, 10), (20, 30)]), Some(Source));
    assert_eq!(
        home_after(&[(20, 20), (20, 5)]),
        Some(Source),
        "a rewind at the source"
    );
    assert_eq!(
        home_after(&[(20, 20), (5, 20)]),
        Some(Here),
        "a rewind here"
    );
    assert_eq!(
        home_after(&[(20, 10), (5, 20)]),
        Some(Here),
        "a rewind that the source has yet to copy"
    );
    assert_eq!(
        home_after(&[(50, 10), (50, 20)]),
        Some(Here),
        "a forgotten consumer"
    );
}

#[test]
fn a_share_group_without_offsets_starts_where_it_was_first_seen_waiting() {
    let waiting = |end| GroupSide {
        has_members: true,
        assigned: ["orders".to_owned()].into(),
        kind: OffsetKind::ShareStart,
        waiting_at: idle(end).offsets,
        ..GroupSide::default()
    };
    assert_eq!(
        check(None, GroupSide::default(), Some(waiting(70)), Routine),
        (Some(70), Some(Source), false)
    );
    assert_eq!(
        check(Some(Source), idle(70), Some(waiting(90)), Routine),
        (None, Some(Source), false)
    );
}

#[test]
fn an_offset_that_only_this_cluster_has_keeps_its_group_here() {
    let mut here = idle(20);
    here.offsets
        .get_mut("orders")
        .unwrap()
        .insert(1, (5, String::new()));
    assert_eq!(
        check(None, here.clone(), Some(idle(20)), Routine),
        (None, Some(Here), false)
    );
    assert_eq!(
        check(Some(Here), here, Some(active(30)), Routine),
        (None, Some(Here), false)
    );
}

#[test]
fn a_group_that_runs_on_the_standby_is_copied_although_it_has_not_committed_there_before_the_switch()
 {
    let check_with_home = |home, here, source| {
        let mut switched = situation(MirrorPhase::Promoted, false);
        let id = switched.image.topic("orders").unwrap().id;
        let mut link = MirrorLink::clone(switched.image.link(id).unwrap());
        link.fence = Fence::Switch;
        let record = MetadataRecord::link(id, Some(&link.into()));
        switched.image.apply(&record).unwrap();
        check_in(switched, home, here, Some(source), Routine)
    };
    // The group has begun here, so the mirror does not know it yet.
    assert_eq!(
        check_with_home(None, idle(20), active(500)),
        (Some(500), Some(Source), false)
    );
    let check_after_switch = |here, source| check_with_home(Some(Here), here, source);
    let stays = (None, Some(Here), false);
    assert_eq!(
        check_after_switch(idle(20), active(500)),
        (Some(500), Some(Source), false)
    );
    assert_eq!(
        check_after_switch(idle(20), active(20)),
        (None, Some(Source), false)
    );
    // The standby's offset may be a copy from before a rewind.
    assert_eq!(check_after_switch(idle(20), idle(500)), stays);
    assert_eq!(check_after_switch(idle(20), active(10)), stays);
    assert_eq!(check_after_switch(active(20), active(500)), stays);
}

#[test]
fn a_group_whose_offsets_a_cut_has_deleted_waits_for_those_of_the_source() {
    let cutting = situation(MirrorPhase::Cutting, false);
    let here = GroupSide::default();
    assert_eq!(
        check_in(cutting, Some(Source), here, Some(idle(7)), JoinOrCommit),
        (None, Some(Source), true)
    );
}

#[test]
fn a_subscription_forgets_what_it_has_finished_beyond_a_forced_promotion() {
    let mut image = image(MirrorPhase::Promoted, true);
    let home = MetadataRecord::MirrorGroup {
        mirror: "old".to_owned(),
        group: "g".to_owned(),
        home: Some(Source),
    };
    image.apply(&home).unwrap();
    let check = |runs: &str, expected: Option<&str>| {
        let metadata = |runs: &str| format!("klamm.push/7/90/{runs}/9@id");
        let mut here = idle(90);
        here.offsets = Offsets::from([("orders".to_owned(), [(0, (90, metadata(runs)))].into())]);
        let group = MirroredGroup {
            image: &image,
            mirror: "old",
            id: "g",
            here: &here,
            failing: &PartitionSet::new(),
            is_idle_on_standby: false,
            last_change: LastChange::Here,
        };
        let commit = group.decide_without_source(JoinOrCommit).unwrap().commit;
        let committed = commit.get("orders").map(|offsets| offsets[&0].clone());
        assert_eq!(
            committed,
            expected.map(|runs| (90, metadata(runs))),
            "{runs}"
        );
    };
    // The promotion was at offset 100.
    check("1,9", None);
    check("1,2,3,20,5,5", Some("1,2,3,4"));
    check("10,1", Some(""));
}

#[test]
fn a_group_that_moves_to_the_successor_is_copied_while_a_switch_waits() {
    let yielding = situation(MirrorPhase::Yielding, false);
    assert_eq!(
        check_in(yielding, Some(Here), idle(40), Some(active(60)), Routine),
        (Some(60), Some(Source), false)
    );
}
