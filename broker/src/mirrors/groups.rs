//! Copies the offsets of the groups that this broker coordinates, and admits their members once they have
//! stopped at the source.

mod deciding;
mod local;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::try_join_all;
use futures_util::{StreamExt, stream};
use klamm_coordinator::{GroupError, OFFSETS_TOPIC};
use klamm_data_plane::shard::Shard;
use klamm_metadata::{Fence, GroupHome};
use klamm_mirror::handover::{GroupSide, History, PartitionSet, Trigger};
use klamm_mirror::report::{GroupReport, Question};
use klamm_model::{BrokerId, Instant};
use klamm_source::{GroupList, ListedGroup, SourceError};
use klamm_storage::GroupId;
use tokio::sync::Mutex;

use self::deciding::{SourceAnswer, decide};
pub(super) use self::local::offsets_in;
use super::rounds::Rounds;
use super::{Mirror, Mirrors, reports, wait_for_wakeup, with_timeout};
use crate::controller::internal_topics::ensure_offsets_topic;
use crate::coordinator::place_of;

/// How often offsets are copied.
const INTERVAL: Duration = Duration::from_secs(5);
/// How long the source may take to describe a group, or to list all.
const SOURCE_TIME: Duration = Duration::from_secs(3);
/// How long a member waits for the group to become empty before it has to ask again, and how often the
/// source is asked meanwhile.
const JOIN_TIME: (Duration, Duration) = (Duration::from_secs(2), Duration::from_millis(200));
/// How long one coordinator of the source may take to list its groups. Those of the others are copied anyway.
pub(super) const LIST_TIME: Duration = Duration::from_millis(1_500);
/// How long a report waits for a round.
const REFRESH_TIME: Duration = Duration::from_millis(3_500);
/// How long a coordinator may take to move a group.
const TAKE_TIME: Duration = Duration::from_secs(6);
/// The groups that are asked about at the same time.
pub(super) const AT_ONCE: usize = 16;
/// The most groups that are remembered as unknown to the source.
const STRANGERS_MAX: usize = 10_000;

#[derive(Default)]
pub(super) struct Groups {
    pub(super) rounds: Rounds,
    /// Whether any round has ended.
    has_copied: Cell<bool>,
    known: RefCell<BTreeMap<String, KnownGroup>>,
    /// Groups that the source did not have since the last round.
    strangers: RefCell<BTreeSet<String>>,
    /// Why the last round has failed.
    pub(super) problem: RefCell<Option<String>>,
    /// Held from a decision until it is carried out, so that old offsets cannot overwrite the final ones.
    deciding: Mutex<()>,
}

#[derive(Default)]
struct KnownGroup {
    report: GroupReport,
    history: History,
    /// When the source was asked for the newest answer that a decision has used.
    asked_at: Instant,
}

impl Mirrors {
    /// The work that has to precede a request about a group; `None` if there is none. After an error, the
    /// client asks again.
    pub(crate) fn admission(
        &self,
        group: &str,
        purpose: Purpose,
    ) -> Option<impl Future<Output = Result<(), GroupError>> + use<>> {
        let running = self.running.borrow();
        let concerned: Vec<_> = running
            .values()
            .filter(|mirror| is_concerned(mirror, group, purpose))
            .cloned()
            .collect();
        (!concerned.is_empty()).then(|| {
            let group = group.to_owned();
            async move {
                for mirror in concerned {
                    admit(&mirror, &group, purpose).await?;
                }
                Ok(())
            }
        })
    }
}

/// What a client wants of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    Join,
    Commit,
    Read,
}

fn is_concerned(mirror: &Mirror, group: &str, purpose: Purpose) -> bool {
    let image = mirror.shard().image();
    let has_mirror_topic = || {
        image
            .links()
            .any(|(_, link)| link.mirror == mirror.name && link.phase.is_mirror())
    };
    let is_empty = || {
        mirror
            .context
            .coordinators
            .read(group, |groups| !groups.has_members(group))
            == Ok(true)
    };
    match image.home_of(&mirror.name, group) {
        Some(GroupHome::Here) => purpose == Purpose::Read && lacks_offsets(mirror, group),
        Some(GroupHome::Source) => is_empty(),
        None => {
            is_empty()
                && mirror.compiled().selector.has_group(group)
                && !mirror.groups.strangers.borrow().contains(group)
                && has_mirror_topic()
        }
    }
}

/// Whether a group that has moved reads a mirror topic at the source in which it has no offset here.
fn lacks_offsets(mirror: &Mirror, group: &str) -> bool {
    let image = mirror.shard().image();
    let known = mirror.groups.known.borrow();
    let at_source = known
        .get(group)
        .into_iter()
        .flat_map(|known| &known.report.topics);
    let mirrored = Vec::from_iter(at_source.filter(|topic| {
        image
            .link_of(topic)
            .is_some_and(|link| link.phase.fetches())
    }));
    !mirrored.is_empty()
        && local::read(&mirror.context, group).is_ok_and(|here| {
            mirrored
                .iter()
                .any(|topic| !here.offsets.contains_key(*topic))
        })
}

async fn admit(mirror: &Rc<Mirror>, group: &str, purpose: Purpose) -> Result<(), GroupError> {
    let clock = mirror.shard().clock;
    let deadline = clock.now() + JOIN_TIME.0;
    let trigger = if purpose == Purpose::Read {
        Trigger::Routine
    } else {
        Trigger::JoinOrCommit
    };
    // Tools read the offsets of all groups, and should not wait for a source that is known to be down.
    let problem = mirror
        .groups
        .problem
        .borrow()
        .clone()
        .filter(|_| purpose == Purpose::Read);
    loop {
        let asking = async {
            problem
                .clone()
                .map_or(Ok(()), Err)
                .map(|()| at_source(mirror, group, None))?
                .await
        };
        match hand_over(mirror, group, trigger, None, asking).await {
            Ok(None) => return Ok(()),
            Ok(Some(_)) if purpose != Purpose::Commit && clock.now() < deadline => {
                tokio::time::sleep(JOIN_TIME.1).await
            }
            Ok(Some(_)) | Err(_) => return Err(GroupError::CoordinatorLoadInProgress),
        }
    }
}

/// The broker that coordinates a group.
pub(super) fn coordinator(shard: &Shard, group: &str) -> Option<BrokerId> {
    let (topic_id, partition) = place_of(shard, OFFSETS_TOPIC, group)?;
    Some(
        shard
            .peers
            .leader(GroupId {
                topic_id,
                partition,
            })?
            .broker,
    )
}

/// Has the coordinator of each group [`take`] it.
pub(super) async fn take_all(
    mirror: &Rc<Mirror>,
    groups: impl Iterator<Item = &str>,
) -> Result<(), String> {
    let each = groups.map(async |group| {
        let coordinator = coordinator(mirror.shard(), group)
            .ok_or_else(|| format!("{group} has no coordinator at the moment"))?;
        let taken = reports::ask::<()>(
            mirror,
            coordinator,
            Question::Take(group.to_owned()),
            TAKE_TIME,
        );
        taken
            .await
            .map_err(|reason| format!("{group} cannot move yet: {reason}"))
    });
    try_join_all(each).await.map(drop)
}

/// Moves a group here, whatever runs at the source.
pub(super) async fn take(mirror: &Rc<Mirror>, group: &str) -> Result<(), String> {
    let waits_for = hand_over(
        mirror,
        group,
        Trigger::Take,
        None,
        at_source(mirror, group, None),
    )
    .await?;
    waits_for.map_or(Ok(()), Err)
}

async fn at_source(
    mirror: &Mirror,
    group: &str,
    listed: Option<&ListedGroup>,
) -> Result<GroupSide, String> {
    let source = mirror.source()?;
    let asking = async {
        let mut found = source.group(group, listed).await?;
        // After a switch, a group may go on reading the source's copy. If that was promoted by force since, its
        // offsets belong to other records. Asking after the offsets leaves no moment in which that goes unseen.
        let image = mirror.shard().image();
        let is_switched = |topic: &&String| {
            image
                .link_of(topic)
                .is_some_and(|link| link.fence == Fence::Switch && !link.phase.is_mirror())
        };
        if image.home_of(&mirror.name, group) != Some(GroupHome::Here) {
            let switched = Vec::from_iter(found.offsets.keys().filter(is_switched).cloned());
            let settings = source.existing_settings(&switched).await?;
            for topic in switched {
                if !settings
                    .get(&topic)
                    .is_some_and(|settings| settings.follows(&mirror.shard().cluster_id()))
                {
                    found.offsets.remove(&topic);
                    found.assigned.insert(topic);
                }
            }
        }
        Ok::<_, SourceError>(found)
    };
    with_timeout(SOURCE_TIME, asking).await
}

/// Decides about a group, and carries that out. Returns why its clients have to wait. A round over all groups
/// asks only once which partitions are `failing`.
async fn hand_over(
    mirror: &Rc<Mirror>,
    id: &str,
    trigger: Trigger,
    failing: Option<&PartitionSet>,
    asking: impl Future<Output = Result<GroupSide, String>>,
) -> Result<Option<String>, String> {
    // After a forced promotion, nobody waits for a source that is probably lost.
    if let Some(alone) = decide(mirror, id, trigger, None).await?
        && (alone.home == Some(GroupHome::Here) || trigger != Trigger::Routine)
    {
        return Ok(alone.waits_for);
    }
    let asked_at = mirror.shard().clock.now();
    let group = asking.await;
    let failing = match (failing, &group) {
        (Some(failing), _) => failing,
        (None, Ok(group)) if !group.offsets.is_empty() => {
            &reports::failing_partitions(mirror).await
        }
        (None, _) => &PartitionSet::new(),
    };
    let answer = SourceAnswer {
        group,
        asked_at,
        failing,
    };
    let Some(handover) = decide(mirror, id, trigger, Some(&answer)).await? else {
        return Ok(None);
    };
    let mut strangers = mirror.groups.strangers.borrow_mut();
    if handover.home.is_none()
        && trigger == Trigger::JoinOrCommit
        && strangers.len() < STRANGERS_MAX
    {
        strangers.insert(id.to_owned());
    }
    Ok(handover.waits_for)
}

/// Copies offsets until the mirror is deleted.
pub(super) async fn run(mirror: Rc<Mirror>) {
    while !mirror.is_deleted.get() {
        let rounds = &mirror.groups.rounds;
        let copied = rounds.run(&mirror.name, async |_| {
            copy_all(&mirror).await;
            mirror.groups.has_copied.set(true);
            Ok(())
        });
        copied.await.ok();
        wait_for_wakeup(&rounds.wanted, INTERVAL).await;
    }
}

/// Waits for a new round. With many groups or a distant source, that takes too long for a command, and the last
/// one has to do. Returns why groups may be unknown.
pub(super) async fn refresh(mirror: &Mirror) -> Option<String> {
    mirror.groups.rounds.request(REFRESH_TIME).await;
    (!mirror.groups.has_copied.get())
        .then(|| "they are still being read for the first time".to_owned())
}

/// Decides about all groups that the source or the metadata knows.
async fn copy_all(mirror: &Rc<Mirror>) {
    let (context, compiled, image) = (&mirror.context, mirror.compiled(), mirror.shard().image());
    let is_here = |id: &str| context.coordinators.read(id, |_| ()).is_ok();
    let mut ids = BTreeSet::from_iter(image.mirrored_groups(&mirror.name).map(|(id, _)| id));
    for id in ids.iter().filter(|id| is_here(id)) {
        // A failure is found again below.
        decide(mirror, id, Trigger::Routine, None).await.ok();
    }
    let listed =
        async { with_timeout(SOURCE_TIME, mirror.source()?.reachable_groups(LIST_TIME)).await }
            .await;
    mirror.groups.strangers.take();
    let GroupList {
        groups: mut listed,
        failure,
    } = match listed {
        Ok(listed) => listed,
        Err(problem) => return drop(mirror.groups.problem.replace(Some(problem))),
    };
    listed.retain(|group| compiled.selector.has_group(&group.id));
    if !listed.is_empty() && image.topic(OFFSETS_TOPIC).is_none() {
        ensure_offsets_topic(&context.controller).await;
    }
    let listed = BTreeMap::from_iter(listed.iter().map(|group| (group.id.as_str(), group)));
    ids.extend(listed.keys());
    ids.retain(|id| is_here(id));
    let failing = match ids.is_empty() {
        true => PartitionSet::new(),
        false => reports::failing_partitions(mirror).await,
    };
    let problem = RefCell::new(failure.map(|error| error.to_string()));
    let copying = stream::iter(ids).for_each_concurrent(AT_ONCE, async |id| {
        let asking = async {
            let found = at_source(mirror, id, listed.get(id).copied()).await;
            found.inspect_err(|reason| drop(problem.replace(Some(format!("group {id}: {reason}")))))
        };
        if let Err(reason) = hand_over(mirror, id, Trigger::Routine, Some(&failing), asking).await {
            problem.replace(Some(reason));
        }
    });
    copying.await;
    mirror.groups.problem.replace(problem.take());
}

/// The groups of the mirror that this broker coordinates.
pub(super) fn reports(mirror: &Mirror) -> Vec<GroupReport> {
    let mut known = mirror.groups.known.borrow_mut();
    let mut reports = Vec::new();
    known.retain(|id, one| {
        let has_members = mirror
            .context
            .coordinators
            .read(id, |groups| groups.has_members(id));
        reports.extend(has_members.map(|is_active_here| GroupReport {
            group: id.clone(),
            is_active_here,
            ..one.report.clone()
        }));
        has_members.is_ok()
    });
    reports
}
