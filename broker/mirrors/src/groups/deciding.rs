//! Makes one decision about a group, and carries it out.

use std::rc::Rc;
use std::sync::Arc;

use klamm_coordinator::GroupError;
use klamm_metadata::{GroupHome, MetadataImage};
use klamm_mirror::handover::{
    GroupSide, Handover, LastChange, MirroredGroup, PartitionSet, Trigger,
};
use klamm_mirror::report::ReportKind;
use klamm_model::Instant;

use super::{HandoverError, local};
use crate::{Mirror, reports};

/// The source's answer about a group, and the partitions that were failing at about that time.
pub(super) struct SourceAnswer<'a> {
    pub(super) group: Result<GroupSide, String>,
    pub(super) asked_at: Instant,
    pub(super) failing: &'a PartitionSet,
}

/// A decision, with the metadata on which it is based.
struct GroupDecision {
    handover: Handover,
    image: Arc<MetadataImage>,
}

/// Returns `None` without changing anything if the decision needs an `answer` and has none, or if a routine
/// decision has an outdated one.
pub(super) async fn decide_and_apply(
    mirror: &Rc<Mirror>,
    id: &str,
    trigger: Trigger,
    answer: Option<&SourceAnswer<'_>>,
) -> Result<Option<Handover>, HandoverError> {
    let _decision_lock = mirror.groups.decision_lock.lock().await;
    let mut here = local::read(&mirror.context, id)?;
    if let Some(answer) = answer {
        let is_newest = observe(mirror, id, &here, answer);
        if !is_newest && trigger == Trigger::Routine {
            return Ok(None);
        }
    }

    let source_kind = answer
        .and_then(|answer| answer.group.as_ref().ok())
        .filter(|source| !source.topics().is_empty())
        .map(|source| source.kind);
    let is_copy = !here.has_members
        && mirror.shard().image().home_of(&mirror.name, id) == Some(GroupHome::Source);
    if is_copy && source_kind.is_some_and(|kind| kind != here.kind) {
        // The source has given the id to a group of another type, whose members could not join the old copy.
        local::delete_group(&mirror.context, id)
            .await
            .map_err(|error| HandoverError::OtherType {
                group: id.to_owned(),
                error,
            })?;
        here = GroupSide::default();
    }

    let Some(GroupDecision { handover, image }) = decide(mirror, id, trigger, &here, answer).await
    else {
        return Ok(None);
    };
    if here.offsets.is_empty()
        && let Some(kind) = source_kind
    {
        here.kind = kind;
    }
    apply(
        mirror,
        id,
        image.home_of(&mirror.name, id),
        &here,
        &handover,
    )
    .await?;
    Ok(Some(handover))
}

/// Returns `None` if the decision needs the source's answer, and there is none.
async fn decide(
    mirror: &Rc<Mirror>,
    id: &str,
    trigger: Trigger,
    here: &GroupSide,
    answer: Option<&SourceAnswer<'_>>,
) -> Option<GroupDecision> {
    let source = answer.map(|answer| answer.group.as_ref().map_err(String::as_str));
    let none_failing = PartitionSet::new();
    let mut reports = None;
    // This runs at most twice. A topic may be promoted by force while reports are gathered, so the decision is then
    // made again with the current metadata.
    loop {
        let image = mirror.shard().image();
        let group = MirroredGroup {
            image: &image,
            mirror: &mirror.name,
            id,
            here,
            failing: answer.map_or(&none_failing, |answer| answer.failing),
            last_change: last_change(mirror, id),
            is_idle_on_standby: is_idle_on_standby(mirror, id),
        };
        let has_effect = |handover: &Handover| {
            handover.home == Some(GroupHome::Here) || !handover.commit.is_empty()
        };
        let proposal = match group.decide_without_source(trigger).filter(has_effect) {
            Some(proposal) => proposal,
            None => group.decide(source?, trigger),
        };
        let topics = group.topics_to_check(&proposal);
        if reports.is_none() && !topics.is_empty() {
            reports = Some(reports::gather(mirror, &topics, ReportKind::Current).await);
            continue;
        }
        let handover = group.fit_into_copy(proposal, trigger, &reports.unwrap_or_default());
        note_decision(
            mirror,
            &group,
            source.and_then(Result::ok),
            &handover,
            trigger,
        );
        return Some(GroupDecision { handover, image });
    }
}

/// Changes a group's offsets and its home.
///
/// The two are stored in different logs, so a crash can separate them. In either direction, the home is the source
/// while the offsets change. The next decision then simply copies them again.
async fn apply(
    mirror: &Rc<Mirror>,
    id: &str,
    home_before: Option<GroupHome>,
    here: &GroupSide,
    handover: &Handover,
) -> Result<(), HandoverError> {
    assert!(
        handover.unchecked.is_empty(),
        "`fit_into_copy` checks all offsets"
    );
    let context = &mirror.context;
    let is_moving = handover.home != home_before;
    // The source becomes the home before the first offset is copied. Otherwise the copies would count as the
    // group's own progress after a crash.
    if is_moving && handover.home == Some(GroupHome::Source) {
        reports::record_home(mirror, id, handover.home).await?;
        // Until the home changed, clients could commit here without admission. If one did, the group runs here, and
        // its offsets must not be overwritten.
        if local::read(context, id)?.offsets != here.offsets {
            return Ok(reports::record_home(mirror, id, Some(GroupHome::Here)).await?);
        }
    }
    let changing = async {
        local::delete(context, id, here, &handover.delete).await?;
        local::commit(context, id, here, &handover.commit).await
    };
    changing.await.map_err(|error| match error {
        GroupError::OffsetMetadataTooLarge => HandoverError::MetadataTooLarge(id.to_owned()),
        error => HandoverError::NotCommitted {
            group: id.to_owned(),
            error,
        },
    })?;
    // The source stays the home until the final offsets are committed. Otherwise members would be admitted with old
    // offsets.
    if is_moving && handover.home != Some(GroupHome::Source) {
        reports::record_home(mirror, id, handover.home).await?;
        tracing::info!(
            mirror = mirror.name,
            group = id,
            has_moved = handover.home.is_some(),
            "the group's offsets are no longer copied"
        );
    }
    Ok(())
}

/// Adds an answer to the group's history and report. Returns `false` and ignores the answer if a newer one has been
/// seen, because its old offsets would look like a commit at the source.
fn observe(mirror: &Mirror, id: &str, here: &GroupSide, answer: &SourceAnswer<'_>) -> bool {
    let Ok(source) = &answer.group else {
        return true;
    };
    let mut known = mirror.groups.known.borrow_mut();
    let known = known.entry(id.to_owned()).or_default();
    if answer.asked_at < known.asked_at {
        return false;
    }
    let now = Some(mirror.shard().clock.wall().millis());
    known.asked_at = answer.asked_at;
    known.report.topics = source.topics().into_iter().map(str::to_owned).collect();
    known.report.is_active_at_source = source.has_members;
    known.report.copied_at = now;
    if known
        .history
        .observe(&here.offsets, &source.offsets, answer.asked_at)
    {
        known.report.changed_at = now;
    }
    true
}

fn last_change(mirror: &Mirror, id: &str) -> LastChange {
    // A new coordinator has seen no change. A standby then trusts its primary, as a new standby would.
    let assumed = match mirror.compiled().definition.is_standby {
        true => LastChange::AtSource,
        false => LastChange::Here,
    };
    let known = mirror.groups.known.borrow();
    known
        .get(id)
        .and_then(|known| known.history.last_change)
        .unwrap_or(assumed)
}

fn is_idle_on_standby(mirror: &Mirror, id: &str) -> bool {
    let known = mirror.groups.known.borrow();
    mirror.compiled().definition.is_standby
        && known
            .get(id)
            .is_some_and(|known| known.history.is_idle(known.asked_at))
}

/// Updates the group's report and history with a decision.
fn note_decision(
    mirror: &Mirror,
    group: &MirroredGroup<'_>,
    source: Option<&GroupSide>,
    handover: &Handover,
    trigger: Trigger,
) {
    let mut known = mirror.groups.known.borrow_mut();
    let Some(home) = handover.home else {
        known.remove(group.id);
        return;
    };
    let known = known.entry(group.id.to_owned()).or_default();
    if trigger != Trigger::Routine || home == GroupHome::Here {
        known.report.waits_for.clone_from(&handover.waits_for);
    }
    known.report.before_start = match home {
        GroupHome::Source => group.before_start(&source.unwrap_or(group.here).offsets),
        GroupHome::Here => PartitionSet::new(),
    };
    if home == GroupHome::Here && group.image.home_of(group.mirror, group.id) != handover.home {
        known.history.note_arrival();
    }
}
