//! Makes one decision about a group, and carries it out.

use std::rc::Rc;

use klamm_coordinator::GroupError;
use klamm_metadata::GroupHome;
use klamm_mirror::handover::{
    GroupSide, Handover, LastChange, MirroredGroup, PartitionSet, Trigger,
};
use klamm_mirror::report::ReportKind;
use klamm_model::Instant;

use super::local;
use crate::mirrors::{Mirror, reports};

/// What the source has said about a group.
pub(super) struct SourceAnswer<'a> {
    pub(super) group: Result<GroupSide, String>,
    pub(super) asked_at: Instant,
    pub(super) failing: &'a PartitionSet,
}

/// `None` if the decision needs an answer, or a newer one than this has already been used.
pub(super) async fn decide(
    mirror: &Rc<Mirror>,
    id: &str,
    trigger: Trigger,
    answer: Option<&SourceAnswer<'_>>,
) -> Result<Option<Handover>, String> {
    let _deciding = mirror.groups.deciding.lock().await;
    let context = &mirror.context;
    let mut here = local::read(context, id)?;
    if let Some(answer) = answer
        && !observe(mirror, id, &here, answer)
        && trigger == Trigger::Routine
    {
        return Ok(None);
    }
    let source = answer.map(|answer| answer.group.as_ref().map_err(String::as_str));
    let at_source = source
        .and_then(Result::ok)
        .filter(|source| !source.topics().is_empty());
    let is_copy = !here.has_members
        && mirror.shard().image().home_of(&mirror.name, id) == Some(GroupHome::Source);
    if is_copy && at_source.is_some_and(|source| source.kind != here.kind) {
        // The source has given the id to a group of another type, whose members could not join the old copy.
        local::delete_group(context, id)
            .await
            .map_err(|error| format!("{id} cannot change its type: {error}"))?;
        here = GroupSide::default();
    }
    let none_failing = PartitionSet::new();
    let mut reports = None;
    let (image, handover) = loop {
        // Reports take time, in which a topic may be forced. So the decision is made again with them.
        let image = mirror.shard().image();
        let group = MirroredGroup {
            image: &image,
            mirror: &mirror.name,
            id,
            here: &here,
            failing: answer.map_or(&none_failing, |answer| answer.failing),
            last_change: last_change(mirror, id),
            is_idle_on_standby: is_idle_on_standby(mirror, id),
        };
        let handover = match (group.decide_without_source(trigger), source) {
            (Some(alone), _) if alone.home == Some(GroupHome::Here) || !alone.commit.is_empty() => {
                alone
            }
            (_, Some(source)) => group.decide(source, trigger),
            (_, None) => return Ok(None),
        };
        let topics = group.topics_to_check(&handover);
        if reports.is_none() && !topics.is_empty() {
            reports = Some(reports::gather(mirror, &topics, ReportKind::Current).await);
            continue;
        }
        let handover = group.fit_into_copy(handover, trigger, &reports.unwrap_or_default());
        note_decision(
            mirror,
            &group,
            source.and_then(Result::ok),
            &handover,
            trigger,
        );
        break (image, handover);
    };
    let kind = at_source
        .filter(|_| here.offsets.is_empty())
        .unwrap_or(&here)
        .kind;
    carry_out(
        mirror,
        id,
        image.home_of(&mirror.name, id),
        &GroupSide { kind, ..here },
        &handover,
    )
    .await?;
    Ok(Some(handover))
}

async fn carry_out(
    mirror: &Rc<Mirror>,
    id: &str,
    home_before: Option<GroupHome>,
    here: &GroupSide,
    handover: &Handover,
) -> Result<(), String> {
    let context = &mirror.context;
    // After a crash between the steps, the group's home must be the source: then they are repeated.
    let is_moving = handover.home != home_before;
    if is_moving && handover.home == Some(GroupHome::Source) {
        reports::record_home(mirror, id, handover.home).await?;
        // Until now, clients have committed here without asking.
        if local::read(context, id)?.offsets != here.offsets {
            return reports::record_home(mirror, id, Some(GroupHome::Here)).await;
        }
    }
    let changing = async {
        local::delete(context, id, here, &handover.delete).await?;
        local::commit(context, id, here, &handover.commit).await
    };
    changing.await.map_err(|error| match error {
        GroupError::OffsetMetadataTooLarge => {
            format!("the offsets of {id} lack their metadata: raise offset.metadata.max.bytes")
        }
        error => format!("the offsets of {id} cannot be committed: {error}"),
    })?;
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

/// Notes an answer, and returns whether it is the newest. An older one would look like a commit at the source.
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
