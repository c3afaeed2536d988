//! Each way in which a group changes its home.

use klamm_metadata::GroupHome::{Here, Source};
use klamm_metadata::{MetadataRecord, MirrorPhase};

use super::Occasion::{Routine, Take, Use};
use super::*;
use crate::testing::image;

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

/// The offset that is committed, the new home, and whether the client waits.
type Outcome = (Option<i64>, Option<GroupHome>, bool);

fn check_in(
    mut image: MetadataImage,
    home: Option<GroupHome>,
    here: GroupSide,
    source: Option<GroupSide>,
    occasion: Occasion,
) -> Outcome {
    image
        .apply(&MetadataRecord::MirrorGroup {
            mirror: "old".to_owned(),
            group: "g".to_owned(),
            home,
        })
        .unwrap();
    let group = Group {
        image: &image,
        mirror: "old",
        id: "g",
        here: &here,
    };
    let decided = group
        .decide_alone()
        .unwrap_or_else(|| group.decide(source.as_ref().ok_or("down"), occasion));
    (
        decided.commit.get("orders").map(|offsets| offsets[&0].0),
        decided.home,
        decided.waits_for.is_some(),
    )
}

fn check(
    home: Option<GroupHome>,
    here: GroupSide,
    source: Option<GroupSide>,
    occasion: Occasion,
) -> Outcome {
    check_in(
        image(MirrorPhase::Following, false),
        home,
        here,
        source,
        occasion,
    )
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
        check(Some(Source), idle(20), Some(active(30)), Use),
        (Some(30), Some(Source), true)
    );
    assert_eq!(
        check(Some(Source), idle(20), None, Use),
        (None, Some(Source), true)
    );
    assert_eq!(
        check(Some(Source), idle(20), Some(idle(30)), Use),
        (Some(30), Some(Here), false)
    );
    assert_eq!(
        check(Some(Source), idle(20), Some(active(30)), Take),
        (Some(30), Some(Here), false)
    );
}

#[test]
fn groups_of_other_topics_are_left_alone_or_wait() {
    let other = side(false, "other", Some(1));
    assert_eq!(
        check(None, GroupSide::default(), Some(other.clone()), Routine),
        (None, None, false)
    );
    assert_eq!(
        check(Some(Source), idle(20), Some(other), Use),
        (None, Some(Source), true)
    );
    assert_eq!(
        check(Some(Source), idle(20), Some(GroupSide::default()), Routine),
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
    let promoted = |is_forced| image(MirrorPhase::Promoted, is_forced);
    assert_eq!(
        check_in(promoted(false), Some(Source), idle(90), None, Use),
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
