//! Closes the source's topics to producers, and opens them again.
//!
//! These are the requests to the source. `phases::fencing` decides when they are sent, and records their results.

mod comparing;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use futures_util::future::try_join_all;
use klamm_metadata::image::SUCCESSOR_SETTING;
use klamm_metadata::{Fence, FenceState, MirrorLink};
use klamm_mirror::acls::AclEntry;
use klamm_mirror::copying::SourceSettings;
use klamm_mirror::promotion::StepError;
use klamm_mirror_client::{Address, PartitionKey, SizeLimits, Source, SourceError, SourceTopic};
use klamm_model::Offset;
use tokio::sync::MutexGuard;

pub(super) use self::comparing::{reconcile, withdraw_forgotten_switches};
use super::{LinkedTopic, Mirror, topic_names};

/// Classifies an error of the source. A refusal aborts the command, unless Kafka's clients would retry it.
pub(super) fn step_error(error: &SourceError) -> StepError {
    match error {
        SourceError::Refused(code, _) if !code.is_retriable() => {
            StepError::Abort(error.to_string())
        }
        SourceError::Unsupported(_) | SourceError::OtherCluster(..) => {
            StepError::Abort(error.to_string())
        }
        _ => StepError::Retry(error.to_string()),
    }
}

/// The settings of all topics, according to `broker`, or to any broker if that is `None`.
pub(super) async fn settings(
    source: &Source,
    broker: Option<&Address>,
    topics: &[LinkedTopic],
) -> Result<BTreeMap<String, SourceSettings>, StepError> {
    let by_topic = source
        .settings(broker, &topic_names(topics))
        .await
        .map_err(|error| step_error(&error))?;
    by_topic
        .into_iter()
        .map(|(name, settings)| Ok((name, settings.map_err(|error| step_error(&error))?)))
        .collect()
}

/// Checks that the topics can have the fence. Returns the size limits that the fence will replace.
pub(super) async fn check_and_read_limits(
    source: &Source,
    fence: Fence,
    topics: &[LinkedTopic],
) -> Result<SizeLimits, StepError> {
    match fence {
        Fence::None | Fence::Switch => Ok(SizeLimits::new()),
        Fence::Acl => check_acls(source, topics).await.map(|()| SizeLimits::new()),
        Fence::Size => {
            let settings = settings(source, None, topics).await?;
            let limits = topics.iter().map(|linked| {
                let recorded = linked.link.size_before.as_deref();
                let limit = settings[&linked.name()].size_without_fence(recorded);
                (linked.name(), limit.map(str::to_owned))
            });
            Ok(limits.collect())
        }
    }
}

async fn check_acls(source: &Source, topics: &[LinkedTopic]) -> Result<(), StepError> {
    let acls = source
        .acls(None)
        .await
        .map_err(|error| step_error(&error))?
        .unwrap_or_default();
    for linked in topics {
        let name = linked.name();
        if !acls.iter().any(|acl| acl.covers_topic(&name)) {
            return Err(StepError::Abort(format!(
                "{name} has no ACLs at the source, and the first one could lock out its readers: use --fence size"
            )));
        }
        // Lifting the fence would remove an ACL that somebody else has created. During the command's check, the
        // link still names the previous command's fence. If that is `Fence::Acl`, the ACL counts as this mirror's.
        if linked.link.fence != Fence::Acl && acls.contains(&AclEntry::fence(&name)) {
            return Err(StepError::Abort(format!(
                "an ACL at the source already denies all writes to {name}: use --fence none"
            )));
        }
    }
    Ok(())
}

/// The value of [`SUCCESSOR_SETTING`]. Each command has its own, so that a stale answer about an earlier switch
/// cannot confirm this one.
fn successor_request(cluster_id: &str, link: &MirrorLink) -> String {
    format!("{cluster_id} {}", link.operation)
}

/// Whether a value of [`SUCCESSOR_SETTING`] comes from this cluster.
pub(super) fn is_request_of(request: &str, cluster_id: &str) -> bool {
    request.split(' ').next() == Some(cluster_id)
}

/// Waits until no other task changes fences, and checks that no later command has changed the topics. Otherwise
/// the fence of an old command could arrive after a new one has lifted it.
pub(super) async fn lock<'a>(
    mirror: &'a Mirror,
    topics: &[LinkedTopic],
) -> Result<MutexGuard<'a, ()>, StepError> {
    let guard = mirror.changing_fences.lock().await;
    let image = mirror.shard().image();
    let are_current = topics
        .iter()
        .all(|linked| image.link(linked.topic.id) == Some(&linked.link));
    if !are_current || !mirror.shard().is_controller() {
        return Err(StepError::Retry(
            "another command has changed the topics".to_owned(),
        ));
    }
    Ok(guard)
}

fn with_fence(topics: &[LinkedTopic], fence: Fence) -> impl Iterator<Item = &LinkedTopic> {
    topics
        .iter()
        .filter(move |linked| linked.link.fence == fence)
}

fn size_limits(topics: &[LinkedTopic]) -> SizeLimits {
    with_fence(topics, Fence::Size)
        .map(|linked| (linked.name(), linked.link.size_before.clone()))
        .collect()
}

fn fence_acls(topics: &[LinkedTopic]) -> Vec<AclEntry> {
    with_fence(topics, Fence::Acl)
        .map(|linked| AclEntry::fence(linked.topic.name.as_str()))
        .collect()
}

/// Sets the fence of each topic. This is idempotent. The caller holds the [`lock`].
pub(super) async fn set(
    source: &Source,
    cluster_id: &str,
    topics: &[LinkedTopic],
) -> Result<(), StepError> {
    let successors = with_fence(topics, Fence::Switch).map(|linked| {
        (
            linked.name(),
            Some(successor_request(cluster_id, &linked.link)),
        )
    });
    let setting = async {
        source.set_size_fences(&size_limits(topics)).await?;
        source
            .configure(SUCCESSOR_SETTING, &Vec::from_iter(successors))
            .await?;
        source.add_acls(&fence_acls(topics)).await
    };
    setting.await.map_err(|error| step_error(&error))
}

/// Lifts the fence of each topic. This is idempotent. The caller holds the [`lock`].
pub(super) async fn lift(
    source: &Source,
    cluster_id: &str,
    topics: &[LinkedTopic],
) -> Result<(), StepError> {
    let successors = with_fence(topics, Fence::Switch).map(|linked| (linked.name(), None));
    let lifting = async {
        source.lift_size_fences(&size_limits(topics)).await?;
        source
            .configure(SUCCESSOR_SETTING, &Vec::from_iter(successors))
            .await?;
        source.remove_acls(&fence_acls(topics)).await
    };
    match lifting.await.map_err(|error| step_error(&error)) {
        // A user who may not lift a fence was usually not allowed to set it either. So the refusal is ignored if no
        // broker shows the fence.
        Err(refusal @ StepError::Abort(_)) => {
            confirm_at_all_brokers(source, cluster_id, topics, FenceState::Absent)
                .await
                .map_err(|_| refusal)
        }
        lifted => lifted,
    }
}

/// Lifts the ACL fences of topics whose links are about to forget their fence. Other fences end when the source's topic is
/// replaced or begins to follow, but an ACL that has arrived late would stay for ever.
///
/// Returns the [`lock`]. Hold it until the links have changed, or another task could set the fences again.
pub(super) async fn lift_forgotten_acls<'a>(
    mirror: &'a Mirror,
    source: &Source,
    topics: &[LinkedTopic],
) -> Result<MutexGuard<'a, ()>, StepError> {
    let fence_lock = lock(mirror, topics).await?;
    let mut fenced = Vec::from_iter(with_fence(topics, Fence::Acl).cloned());
    fenced.retain(|linked| linked.link.fence_state != FenceState::Absent);
    if !fenced.is_empty() {
        tracing::debug!("ACL fences are lifted before they are forgotten");
        lift(source, &mirror.shard().cluster_id(), &fenced).await?;
    }
    Ok(fence_lock)
}

/// A topic of the source, with its name.
struct NamedTopic {
    name: String,
    topic: Rc<SourceTopic>,
}

async fn source_topics(
    source: &Source,
    topics: &[LinkedTopic],
) -> Result<Vec<NamedTopic>, StepError> {
    let names = topic_names(topics);
    let metadata = source.metadata(Some(&names)).await;
    let mut metadata = metadata.map_err(|error| step_error(&error))?;
    let found = names
        .into_iter()
        .map(|name| match metadata.topics.remove(&name) {
            Some(Ok(topic)) => Ok(NamedTopic { name, topic }),
            Some(Err(error)) => Err(step_error(&error)),
            None => Err(StepError::Abort(format!("the source has no topic {name}"))),
        });
    found.collect()
}

/// The leaders of all partitions. Fails if one has none.
fn leaders_of(topics: &[NamedTopic]) -> Result<BTreeSet<Address>, StepError> {
    let mut leaders = BTreeSet::new();
    for NamedTopic { name, topic } in topics {
        for route in &topic.leaders {
            let route = route.as_ref().ok_or_else(|| {
                StepError::Retry(format!("a partition of {name} has no leader at the source"))
            })?;
            leaders.insert(route.address.clone());
        }
    }
    Ok(leaders)
}

/// The settings of all topics according to each of their leaders at the source. Ask them before a step that cannot be
/// undone: a broker without a replica may answer from metadata of any age.
pub(super) async fn settings_at_leaders(
    source: &Source,
    topics: &[LinkedTopic],
) -> Result<Vec<SourceSettings>, StepError> {
    let leaders = leaders_of(&source_topics(source, topics).await?)?;
    let answers = leaders
        .iter()
        .map(|leader| settings(source, Some(leader), topics));
    let answers = try_join_all(answers).await?;
    Ok(answers
        .into_iter()
        .flat_map(BTreeMap::into_values)
        .collect())
}

/// The [`promotions`] according to a leader, whose metadata is recent.
pub(super) async fn promotions_at_leader(
    source: &Source,
    topics: &[LinkedTopic],
) -> Result<BTreeMap<PartitionKey, Offset>, StepError> {
    let leaders = leaders_of(&source_topics(source, topics).await?)?;
    let Some(leader) = leaders.first() else {
        return Ok(BTreeMap::new());
    };
    promotions(source, Some(leader), topics).await
}

/// The offsets at which the source has promoted its copies of the partitions, according to `broker`, or to any broker if
/// that is `None`.
pub(super) async fn promotions(
    source: &Source,
    broker: Option<&Address>,
    topics: &[LinkedTopic],
) -> Result<BTreeMap<PartitionKey, Offset>, StepError> {
    let mut own = BTreeMap::new();
    for linked in topics {
        for index in linked.topic.partition_indexes() {
            own.insert((linked.name(), index.0), linked.topic.id);
        }
    }
    let promotions = source.promotions(broker, &own).await;
    promotions.map_err(|error| step_error(&error))
}

/// Checks that both sides have the same number of partitions, and that each has a leader at the source. Returns
/// those leaders.
pub(super) async fn check_partitions(
    source: &Source,
    topics: &[LinkedTopic],
) -> Result<BTreeSet<Address>, StepError> {
    let at_source = source_topics(source, topics).await?;
    for (linked, NamedTopic { name, topic }) in topics.iter().zip(&at_source) {
        if topic.leaders.len() != linked.topic.partitions.len() {
            return Err(StepError::Abort(format!(
                "{name} has {} partitions at the source, and {} here, but both sides need the same number",
                topic.leaders.len(),
                linked.topic.partitions.len()
            )));
        }
    }
    leaders_of(&at_source)
}

/// Checks the topics' [partitions](check_partitions), and that each leader at the source shows the `expected` state
/// of the fence.
pub(super) async fn confirm_at_leaders(
    source: &Source,
    cluster_id: &str,
    topics: &[LinkedTopic],
    expected: FenceState,
) -> Result<(), StepError> {
    confirm_at(
        source,
        &check_partitions(source, topics).await?,
        cluster_id,
        topics,
        expected,
    )
    .await
}

/// Checks that every live broker of the source shows the `expected` state of the fence. This also works for topics
/// whose partitions differ, or have no leader.
pub(super) async fn confirm_at_all_brokers(
    source: &Source,
    cluster_id: &str,
    topics: &[LinkedTopic],
    expected: FenceState,
) -> Result<(), StepError> {
    let metadata = source
        .metadata(Some(&[]))
        .await
        .map_err(|error| step_error(&error))?;
    confirm_at(
        source,
        &metadata.brokers.into_values().collect(),
        cluster_id,
        topics,
        expected,
    )
    .await
}

async fn confirm_at(
    source: &Source,
    brokers: &BTreeSet<Address>,
    cluster_id: &str,
    topics: &[LinkedTopic],
    expected: FenceState,
) -> Result<(), StepError> {
    let confirmations = brokers
        .iter()
        .map(|broker| confirm_at_broker(source, broker, cluster_id, topics, expected));
    try_join_all(confirmations).await.map(drop)
}

async fn confirm_at_broker(
    source: &Source,
    broker: &Address,
    cluster_id: &str,
    topics: &[LinkedTopic],
    expected: FenceState,
) -> Result<(), StepError> {
    assert_ne!(expected, FenceState::Unknown);
    let settings = settings(source, Some(broker), topics).await?;
    let mut acls = Vec::new();
    if topics.iter().any(|linked| linked.link.fence == Fence::Acl) {
        let listed = source.acls(Some(broker)).await;
        acls = listed
            .map_err(|error| step_error(&error))?
            .unwrap_or_default();
    }
    for linked in topics {
        let name = linked.name();
        let settings = &settings[&name];
        let has_fence = match linked.link.fence {
            Fence::None => continue,
            Fence::Size => settings.has_size_fence(),
            Fence::Acl => acls.contains(&AclEntry::fence(&name)),
            // The request alone stops no writes. The source shows that it has yielded by naming this cluster as its
            // origin.
            Fence::Switch => {
                let request = successor_request(cluster_id, &linked.link);
                settings.follows(cluster_id) && settings.get(SUCCESSOR_SETTING) == Some(&request)
            }
        };
        if has_fence != (expected == FenceState::Set) {
            return Err(StepError::Retry(match linked.link.fence {
                Fence::Switch => format!(
                    "the source has not yielded {name}; it needs a mirror of this cluster, \
                     and all its brokers"
                ),
                _ => format!("{broker} has not applied the change of {name}"),
            }));
        }
    }
    Ok(())
}
