//! Copies the offsets of the groups that this broker coordinates, and admits their members once they have
//! stopped at the source.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use futures_util::{StreamExt, stream};
use klamm_coordinator::request::{CommitPartition, CommitTopic, OffsetCommit, OffsetFetch};
use klamm_coordinator::{GroupCoordinator, GroupError, OFFSETS_TOPIC, Reply, Request};
use klamm_data_plane::shard::Shard;
use klamm_data_plane::wakeup::Wakeup;
use klamm_metadata::GroupHome;
use klamm_mirror::handover::{Group, GroupSide, Handover, Occasion, Offsets};
use klamm_mirror::report::{GroupOffsets, GroupReport};
use klamm_model::BrokerId;
use klamm_source::ListedGroup;
use klamm_storage::GroupId;
use tokio::sync::{Mutex, oneshot};

use super::{Context, Mirror, Mirrors, pause, reports, within};
use crate::controller::internal_topics::ensure_offsets_topic;
use crate::coordinator::{place_of, topic_ids};

/// How often offsets are copied.
const INTERVAL: Duration = Duration::from_secs(5);
/// How long the source may take to describe a group, or to list all.
const SOURCE_TIME: Duration = Duration::from_secs(3);
/// How long a member waits for the group to become empty before it has to ask again, and how often the
/// source is asked meanwhile.
const JOIN_TIME: (Duration, Duration) = (Duration::from_secs(2), Duration::from_millis(200));
/// The groups that are asked about at the same time.
pub(super) const AT_ONCE: usize = 8;
/// The most groups that are remembered as unknown to the source.
const STRANGERS_MAX: usize = 10_000;

#[derive(Default)]
pub(super) struct Groups {
    pub(super) wanted: Wakeup,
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
    offsets: Option<Offsets>,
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
            .filter(|mirror| is_concerned(mirror, group))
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

fn is_concerned(mirror: &Mirror, group: &str) -> bool {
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
        Some(GroupHome::Here) => false,
        Some(GroupHome::Source) => is_empty(),
        None => {
            is_empty()
                && mirror.plan().selector.has_group(group)
                && !mirror.groups.strangers.borrow().contains(group)
                && has_mirror_topic()
        }
    }
}

async fn admit(mirror: &Rc<Mirror>, group: &str, purpose: Purpose) -> Result<(), GroupError> {
    let clock = mirror.shard().clock;
    let deadline = clock.now() + JOIN_TIME.0;
    let occasion = if purpose == Purpose::Read {
        Occasion::Routine
    } else {
        Occasion::Use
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
        match hand_over(mirror, group, occasion, asking).await {
            Ok(None) => return Ok(()),
            Ok(Some(_)) if purpose == Purpose::Join && clock.now() < deadline => {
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

/// Moves a group here, whatever runs at the source.
pub(super) async fn take(mirror: &Rc<Mirror>, group: &str) -> Result<(), String> {
    hand_over(
        mirror,
        group,
        Occasion::Take,
        at_source(mirror, group, None),
    )
    .await
    .map(drop)
}

async fn at_source(
    mirror: &Mirror,
    group: &str,
    listed: Option<&ListedGroup>,
) -> Result<GroupSide, String> {
    within(SOURCE_TIME, mirror.source()?.group(group, listed)).await
}

/// Decides about a group, and carries that out. Returns why its clients have to wait.
async fn hand_over(
    mirror: &Rc<Mirror>,
    id: &str,
    occasion: Occasion,
    asking: impl Future<Output = Result<GroupSide, String>>,
) -> Result<Option<String>, String> {
    if decide(mirror, id, |group| group.decide_alone())
        .await?
        .is_some()
    {
        return Ok(None);
    }
    let source = asking.await;
    let decided = decide(mirror, id, |group| {
        Some(group.decide(source.as_ref().map_err(String::as_str), occasion))
    })
    .await;
    let Handover {
        home, waits_for, ..
    } = decided?.unwrap_or_default();
    let mut known = mirror.groups.known.borrow_mut();
    if home.is_none() {
        known.remove(id);
        let mut strangers = mirror.groups.strangers.borrow_mut();
        if occasion == Occasion::Use && strangers.len() < STRANGERS_MAX {
            strangers.insert(id.to_owned());
        }
        return Ok(None);
    }
    let KnownGroup { report, offsets } = known.entry(id.to_owned()).or_default();
    if occasion != Occasion::Routine || home == Some(GroupHome::Here) {
        report.waits_for.clone_from(&waits_for);
    }
    if let Ok(source) = source {
        let now = Some(mirror.shard().clock.wall().millis());
        (report.topics, report.is_active_at_source) = (
            source.topics().into_iter().map(str::to_owned).collect(),
            source.has_members,
        );
        report.changed_at = now
            .filter(|_| {
                offsets
                    .as_ref()
                    .is_some_and(|before| *before != source.offsets)
            })
            .or(report.changed_at);
        (report.copied_at, *offsets) = (now, Some(source.offsets));
    }
    Ok(waits_for)
}

async fn decide(
    mirror: &Rc<Mirror>,
    id: &str,
    decision: impl FnOnce(Group<'_>) -> Option<Handover>,
) -> Result<Option<Handover>, String> {
    let _deciding = mirror.groups.deciding.lock().await;
    let (image, context) = (mirror.shard().image(), &mirror.context);
    let here = context
        .coordinators
        .read(id, |groups| side_of(context, groups, id))
        .map_err(|error| error.to_string())?;
    let Some(handover) = decision(Group {
        image: &image,
        mirror: &mirror.name,
        id,
        here: &here,
    }) else {
        return Ok(None);
    };
    // After a crash between the two steps, the group's home must be the source: then they are repeated.
    let is_moving = handover.home != image.home_of(&mirror.name, id);
    if is_moving && handover.home == Some(GroupHome::Source) {
        reports::record_home(mirror, id, handover.home).await?;
    }
    commit(context, id, &handover.commit)
        .await
        .map_err(|error| format!("the offsets of {id} cannot be committed: {error}"))?;
    if is_moving && handover.home != Some(GroupHome::Source) {
        reports::record_home(mirror, id, handover.home).await?;
        tracing::info!(
            mirror = mirror.name,
            group = id,
            has_moved = handover.home.is_some(),
            "the group's offsets are no longer copied"
        );
    }
    Ok(Some(handover))
}

fn side_of(context: &Context, groups: &GroupCoordinator, id: &str) -> GroupSide {
    let fetch = OffsetFetch {
        group_id: id.to_owned(),
        member: None,
        topics: None,
        require_stable: false,
    };
    let topics = groups
        .fetch_offsets(&fetch, topic_ids(&context.shard))
        .into_iter()
        .map(|topic| {
            let offsets = topic.partitions.into_iter().filter_map(|(index, found)| {
                found.ok()?.map(|one| (index, (one.offset, one.metadata)))
            });
            (topic.name, offsets.collect())
        });
    GroupSide {
        has_members: groups.has_members(id),
        offsets: topics.collect(),
        ..GroupSide::default()
    }
}

async fn commit(context: &Context, id: &str, offsets: &Offsets) -> Result<(), GroupError> {
    if offsets.is_empty() {
        return Ok(());
    }
    let id_of = topic_ids(&context.shard);
    let topics = offsets.iter().map(|(name, offsets)| {
        // The source's epochs mean nothing here.
        let partitions = offsets
            .iter()
            .map(|(partition, (offset, metadata))| CommitPartition {
                partition: *partition,
                offset: *offset,
                leader_epoch: -1,
                metadata: Some(metadata.clone()),
            });
        CommitTopic {
            name: name.clone(),
            topic_id: id_of(name),
            partitions: partitions.collect(),
        }
    });
    let (sender, reply) = oneshot::channel();
    let request = Request::OffsetCommit(OffsetCommit::anonymous(id, topics.collect()));
    context
        .coordinators
        .request(request, move |reply| drop(sender.send(reply)));
    let Ok(Reply::OffsetCommit(topics)) = reply.await else {
        return Err(GroupError::UnknownServerError);
    };
    topics?
        .iter()
        .flat_map(|topic| &topic.partitions)
        .find_map(|(_, error)| *error)
        .map_or(Ok(()), Err)
}

/// Copies offsets until the mirror is deleted.
pub(super) async fn run(mirror: Rc<Mirror>) {
    while !mirror.is_deleted.get() {
        copy_all(&mirror).await;
        pause(&mirror.groups.wanted, INTERVAL).await;
    }
}

/// Decides about all groups that the source or the metadata knows.
pub(super) async fn copy_all(mirror: &Rc<Mirror>) {
    let (context, plan, image) = (&mirror.context, mirror.plan(), mirror.shard().image());
    let is_here = |id: &str| context.coordinators.read(id, |_| ()).is_ok();
    let mut ids = BTreeSet::from_iter(image.mirrored_groups(&mirror.name).map(|(id, _)| id));
    for id in ids.iter().filter(|id| is_here(id)) {
        // A failure is found again below.
        decide(mirror, id, |group| group.decide_alone()).await.ok();
    }
    let listed = async { within(SOURCE_TIME, mirror.source()?.groups()).await }.await;
    mirror.groups.strangers.take();
    let mut listed = match listed {
        Ok(listed) => listed,
        Err(problem) => return drop(mirror.groups.problem.replace(Some(problem))),
    };
    listed.retain(|group| plan.selector.has_group(&group.id) && group.kind != "share");
    if !listed.is_empty() && image.topic(OFFSETS_TOPIC).is_none() {
        ensure_offsets_topic(&context.controller).await;
    }
    let listed = BTreeMap::from_iter(listed.iter().map(|group| (group.id.as_str(), group)));
    ids.extend(listed.keys());
    let problem = RefCell::new(None);
    let copying = stream::iter(ids.into_iter().filter(|id| is_here(id))).for_each_concurrent(
        AT_ONCE,
        async |id| {
            let asking = async {
                let found = at_source(mirror, id, listed.get(id).copied()).await;
                found.inspect_err(|reason| {
                    drop(problem.replace(Some(format!("group {id}: {reason}"))))
                })
            };
            if let Err(reason) = hand_over(mirror, id, Occasion::Routine, asking).await {
                problem.replace(Some(reason));
            }
        },
    );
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

/// The offsets in these topics, of all groups that this broker coordinates.
pub(super) fn offsets_in(
    context: &Context,
    topics: &[String],
) -> Result<Vec<GroupOffsets>, GroupError> {
    let all = context.coordinators.read_all(|groups| {
        let each = groups
            .list_groups(&[], &[])
            .into_iter()
            .filter_map(|listed| {
                let GroupSide {
                    has_members,
                    mut offsets,
                    ..
                } = side_of(context, groups, &listed.group_id);
                offsets.retain(|topic, _| topics.contains(topic));
                (!offsets.is_empty()).then_some(GroupOffsets {
                    group: listed.group_id,
                    has_members,
                    offsets,
                })
            });
        each.collect::<Vec<_>>()
    });
    Ok(all?.into_iter().flatten().collect())
}
