//! Copies the offsets of the groups that this broker coordinates, and moves the groups here.
//!
//! While a group's *home* is the source, [`run`] copies its offsets in rounds. The group moves when a client first
//! wants to join or commit here:
//!
//! 1. The request waits in [`Mirrors::admission`], before the coordinator sees it. A member that joined at once
//!    would start at old offsets, and read the same records as the members at the source.
//! 2. The source is asked for the group's members, and then for its offsets. If there are members, the client has
//!    to wait. If there are none, the offsets are final.
//! 3. The partitions' leaders confirm that the copy has reached those offsets. Otherwise a failover could give them
//!    to other records, which the group would skip.
//! 4. The offsets are committed here.
//! 5. The controller records this cluster as the home, which ends the copying. After a crash before this step, the
//!    home is still the source, and all steps are repeated.
//! 6. The request goes on to the coordinator.
//!
//! The first member of a group also waits while a `resync` is running for a topic in which the group has offsets.
//!
//! The command `take` and a failover do not wait in steps 2 and 3. They move the offsets into the copy instead.
//! [`klamm_mirror::handover`] has the rules, and [`deciding`] carries out steps 3 to 5.

mod deciding;
mod error;
mod local;
mod resyncing;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::{FutureExt, LocalBoxFuture, ready, try_join_all};
use futures_util::{StreamExt, stream};
use klamm_control_plane::controller::internal_topics::ensure_offsets_topic;
use klamm_control_plane::coordinator::place_of;
use klamm_coordinator::{GroupError, OFFSETS_TOPIC};
use klamm_data_plane::shard::Shard;
use klamm_metadata::GroupHome;
use klamm_mirror::handover::{
    GroupSide, Handover, History, PartitionSet, Trigger, is_followed_by_source,
};
use klamm_mirror::report::{GroupReport, Question};
use klamm_mirror_client::{GroupList, ListedGroup, Source, SourceError};
use klamm_model::{BrokerId, Instant};
use klamm_storage::GroupId;
use tokio::sync::Mutex;

use self::deciding::{SourceAnswer, decide_and_apply};
pub(super) use self::error::HandoverError;
pub(super) use self::local::offsets_in;
use self::resyncing::awaits_resync;
pub(super) use self::resyncing::{delete_offsets, return_groups};
use super::rounds::Rounds;
use super::source::RequestError;
use super::{Mirror, Mirrors, reports, wait_for_wakeup, with_timeout};

/// How often offsets are copied.
const INTERVAL: Duration = Duration::from_secs(5);
/// How long the source may take to describe a group, or to list all.
const SOURCE_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a request waits for its group to move. Then the client gets a retriable error.
const JOIN_WAIT_MAX: Duration = Duration::from_secs(2);
/// How often the source is asked during that time.
const JOIN_POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long one coordinator of the source may take to list its groups. Those of the others are copied anyway.
pub(super) const LIST_TIMEOUT: Duration = Duration::from_millis(1_500);
/// How long a report waits for a round.
const REFRESH_TIMEOUT: Duration = Duration::from_millis(3_500);
/// How long a coordinator may take to move a group.
const TAKE_TIMEOUT: Duration = Duration::from_secs(6);
/// The most groups for which requests to the source run at the same time.
pub(super) const CONCURRENT_GROUPS_MAX: usize = 16;
/// The most entries of [`Groups::unmirrored`].
const UNMIRRORED_MAX: usize = 10_000;

#[derive(Default)]
pub(super) struct Groups {
    pub(super) rounds: Rounds,
    /// Whether any round has ended.
    has_copied: Cell<bool>,
    known: RefCell<BTreeMap<String, KnownGroup>>,
    /// The groups that clients have used since the last round, and that were not found to read a mirror topic at
    /// the source. Their next requests need not wait for the source.
    unmirrored: RefCell<BTreeSet<String>>,
    /// Why the last round could not list the groups of the source.
    list_error: RefCell<Option<RequestError>>,
    /// What the last round could not copy.
    pub(super) problem: RefCell<Option<String>>,
    /// Held from a decision until it is carried out, so that old offsets cannot overwrite the final ones.
    decision_lock: Mutex<()>,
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
    pub fn admission(
        &self,
        group: &str,
        purpose: Purpose,
    ) -> Option<LocalBoxFuture<'static, Result<(), GroupError>>> {
        let running = self.running.borrow();
        if purpose == Purpose::Join && running.values().any(|mirror| awaits_resync(mirror, group)) {
            tracing::debug!(
                group,
                "a member waits until a resync has deleted its offsets"
            );
            return Some(ready(Err(GroupError::CoordinatorLoadInProgress)).boxed_local());
        }
        let concerned: Vec<_> = running
            .values()
            .filter(|mirror| needs_decision(mirror, group, purpose))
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
            .boxed_local()
        })
    }
}

/// The kind of request that a client has sent for a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// A member joins the group.
    Join,
    /// The client commits offsets.
    Commit,
    /// The client reads committed offsets.
    Read,
}

/// Whether clients may use a group in this cluster.
enum Admission {
    Granted,
    Postponed { reason: String },
}

impl From<Handover> for Admission {
    fn from(handover: Handover) -> Self {
        match handover.waits_for {
            Some(reason) => Self::Postponed { reason },
            None => Self::Granted,
        }
    }
}

/// Whether a request has to wait for a decision of this mirror about its group.
fn needs_decision(mirror: &Mirror, group: &str, purpose: Purpose) -> bool {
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
                && !mirror.groups.unmirrored.borrow().contains(group)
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

/// Repeats the decision until the client is admitted, or has to retry its request.
async fn admit(mirror: &Rc<Mirror>, group: &str, purpose: Purpose) -> Result<(), GroupError> {
    let clock = mirror.shard().clock;
    let deadline = clock.now() + JOIN_WAIT_MAX;
    let trigger = if purpose == Purpose::Read {
        Trigger::Routine
    } else {
        Trigger::JoinOrCommit
    };
    // Tools read the offsets of all groups, and should not wait for a source that is known to be down.
    let problem = mirror
        .groups
        .list_error
        .borrow()
        .clone()
        .filter(|_| purpose == Purpose::Read);
    loop {
        let read_source = async {
            match &problem {
                Some(problem) => Err(problem.clone()),
                None => read_at_source(mirror, group, None).await,
            }
        };
        match hand_over(mirror, group, trigger, None, read_source).await {
            Ok(Admission::Granted) => return Ok(()),
            Ok(Admission::Postponed { .. })
                if purpose != Purpose::Commit && clock.now() < deadline =>
            {
                tokio::time::sleep(JOIN_POLL_INTERVAL).await
            }
            Ok(Admission::Postponed { .. }) | Err(_) => {
                return Err(GroupError::CoordinatorLoadInProgress);
            }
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
) -> Result<(), HandoverError> {
    let requests = groups.map(async |group| {
        let coordinator = coordinator(mirror.shard(), group)
            .ok_or_else(|| HandoverError::NoCoordinator(group.to_owned()))?;
        let taken = reports::ask::<()>(
            mirror,
            coordinator,
            Question::Take(group.to_owned()),
            TAKE_TIMEOUT,
        );
        taken.await.map_err(|error| HandoverError::NotTaken {
            group: group.to_owned(),
            error,
        })
    });
    try_join_all(requests).await.map(drop)
}

/// Moves a group here, even if it has members at the source.
pub(super) async fn take(mirror: &Rc<Mirror>, group: &str) -> Result<(), HandoverError> {
    let read_source = read_at_source(mirror, group, None);
    match hand_over(mirror, group, Trigger::Take, None, read_source).await? {
        Admission::Granted => Ok(()),
        Admission::Postponed { reason } => Err(HandoverError::Postponed(reason)),
    }
}

async fn read_at_source(
    mirror: &Mirror,
    id: &str,
    listed: Option<&ListedGroup>,
) -> Result<GroupSide, RequestError> {
    let source = mirror.source()?;
    with_timeout(SOURCE_TIMEOUT, async {
        let mut group = source.group(id, listed).await?;
        // With members at the source, even a group that has moved here may take the source's offsets again.
        let has_moved = mirror.shard().image().home_of(&mirror.name, id) == Some(GroupHome::Here);
        if !has_moved || group.has_members {
            group = without_diverged_offsets(mirror, &source, id, listed, group).await?;
        }
        Ok::<_, SourceError>(group)
    })
    .await
}

/// Drops a group's offsets in the switched topics that the source does not follow.
///
/// After a switch, a group may go on reading the source's copy. If that copy is promoted by force or resynced, its offsets
/// may refer to other records. So the source has to follow both before and after the offsets are read: in between, a
/// promotion can begin, or a resync can delete them and end.
async fn without_diverged_offsets(
    mirror: &Mirror,
    source: &Source,
    id: &str,
    listed: Option<&ListedGroup>,
    mut group: GroupSide,
) -> Result<GroupSide, SourceError> {
    let image = mirror.shard().image();
    let switched_topics = |group: &GroupSide| {
        let is_switched = |topic: &&String| {
            let link = image.link_of(topic);
            link.is_some_and(|link| is_followed_by_source(link))
        };
        Vec::from_iter(group.offsets.keys().filter(is_switched).cloned())
    };
    let mut followed = followed_topics(mirror, source, &switched_topics(&group)).await?;
    if !followed.is_empty() {
        group = source.group(id, listed).await?;
        followed = followed_topics(mirror, source, &followed).await?;
    }
    for topic in switched_topics(&group) {
        if !followed.contains(&topic) {
            group.offsets.remove(&topic);
            group.assigned.insert(topic);
        }
    }
    Ok(group)
}

/// Those of these topics that the source copies from this cluster, and is not resyncing.
async fn followed_topics(
    mirror: &Mirror,
    source: &Source,
    topics: &[String],
) -> Result<Vec<String>, SourceError> {
    let cluster_id = mirror.shard().cluster_id();
    let settings = source.existing_settings(topics).await?.into_iter();
    let followed = settings
        .filter(|(_, settings)| settings.follows(&cluster_id) && !settings.is_being_resynced());
    Ok(followed.map(|(topic, _)| topic).collect())
}

/// Decides about a group, and carries the decision out.
///
/// `read_source` is awaited only if the decision needs the source. A round over all groups passes the `failing`
/// partitions, so that the leaders are asked for them only once.
async fn hand_over(
    mirror: &Rc<Mirror>,
    id: &str,
    trigger: Trigger,
    failing: Option<&PartitionSet>,
    read_source: impl Future<Output = Result<GroupSide, RequestError>>,
) -> Result<Admission, HandoverError> {
    // Try without the source first: after a failover, clients must not wait for a source that is probably lost.
    if let Some(handover) = decide_and_apply(mirror, id, trigger, None).await?
        && (handover.home == Some(GroupHome::Here) || trigger != Trigger::Routine)
    {
        return Ok(handover.into());
    }
    let asked_at = mirror.shard().clock.now();
    let group = read_source.await.map_err(|error| error.to_string());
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
    let Some(handover) = decide_and_apply(mirror, id, trigger, Some(&answer)).await? else {
        return Ok(Admission::Granted);
    };
    let mut unmirrored = mirror.groups.unmirrored.borrow_mut();
    if handover.home.is_none()
        && trigger == Trigger::JoinOrCommit
        && unmirrored.len() < UNMIRRORED_MAX
    {
        unmirrored.insert(id.to_owned());
    }
    Ok(handover.into())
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

/// Waits for a new round, but only for a limited time: with many groups or a distant source, a command has to use
/// the previous round. Returns a problem if there has been none.
pub(super) async fn refresh(mirror: &Mirror) -> Option<String> {
    mirror.groups.rounds.request(REFRESH_TIMEOUT).await;
    (!mirror.groups.has_copied.get())
        .then(|| "they are still being read for the first time".to_owned())
}

/// Decides about all groups that the source or the metadata knows.
async fn copy_all(mirror: &Rc<Mirror>) {
    let context = &mirror.context;
    let compiled = mirror.compiled();
    let image = mirror.shard().image();
    let is_coordinated_here = |id: &str| context.coordinators.read(id, |_| ()).is_ok();
    let mut ids = BTreeSet::from_iter(image.mirrored_groups(&mirror.name).map(|(id, _)| id));
    for id in ids.iter().filter(|id| is_coordinated_here(id)) {
        // Decisions that need no source come first, because the round ends early if the source is lost. Errors are
        // ignored here, since each group is decided again below.
        decide_and_apply(mirror, id, Trigger::Routine, None)
            .await
            .ok();
    }
    let listed = async {
        with_timeout(
            SOURCE_TIMEOUT,
            mirror.source()?.reachable_groups(LIST_TIMEOUT),
        )
        .await
    }
    .await;
    mirror.groups.unmirrored.take();
    mirror
        .groups
        .list_error
        .replace(listed.as_ref().err().cloned());
    let GroupList {
        groups: mut listed,
        failure,
    } = match listed {
        Ok(listed) => listed,
        Err(problem) => {
            mirror.groups.problem.replace(Some(problem.to_string()));
            return;
        }
    };
    listed.retain(|group| compiled.selector.has_group(&group.id));
    if !listed.is_empty() && image.topic(OFFSETS_TOPIC).is_none() {
        ensure_offsets_topic(&context.controller).await;
    }
    let listed = BTreeMap::from_iter(listed.iter().map(|group| (group.id.as_str(), group)));
    ids.extend(listed.keys());
    ids.retain(|id| is_coordinated_here(id));
    let copy_problem = copy_groups(mirror, ids, &listed).await;
    let list_problem = failure.map(|error| error.to_string());
    mirror.groups.problem.replace(copy_problem.or(list_problem));
}

/// Decides about each group. A failure does not hold up the others; the last one is returned.
async fn copy_groups(
    mirror: &Rc<Mirror>,
    ids: BTreeSet<&str>,
    listed: &BTreeMap<&str, &ListedGroup>,
) -> Option<String> {
    if ids.is_empty() {
        return None;
    }
    let failing = reports::failing_partitions(mirror).await;
    let problem = RefCell::new(None);
    let copying = stream::iter(ids).for_each_concurrent(CONCURRENT_GROUPS_MAX, async |id| {
        let read_source = async {
            let group = read_at_source(mirror, id, listed.get(id).copied()).await;
            if let Err(reason) = &group {
                problem.replace(Some(format!("group {id}: {reason}")));
            }
            group
        };
        if let Err(reason) =
            hand_over(mirror, id, Trigger::Routine, Some(&failing), read_source).await
        {
            problem.replace(Some(reason.to_string()));
        }
    });
    copying.await;
    problem.take()
}

/// Reports on the mirror's groups that this broker coordinates, and forgets the others.
pub(super) fn reports(mirror: &Mirror) -> Vec<GroupReport> {
    let mut known = mirror.groups.known.borrow_mut();
    let mut reports = Vec::new();
    known.retain(|id, group| {
        let has_members = mirror
            .context
            .coordinators
            .read(id, |groups| groups.has_members(id));
        reports.extend(has_members.map(|is_active_here| GroupReport {
            group: id.clone(),
            is_active_here,
            ..group.report.clone()
        }));
        has_members.is_ok()
    });
    reports
}
