//! Finds the fences whose state at the source differs from the metadata.

use std::collections::BTreeMap;
use std::time::Duration;

use klamm_metadata::image::SUCCESSOR_SETTING;
use klamm_metadata::{CommandOutcome, Fence, FenceState, MirrorLink, MirrorPhase};
use klamm_mirror::copying::SourceSettings;
use klamm_mirror::first_names;
use klamm_mirror_client::Source;

use super::{confirm_at_all_brokers, is_request_of};
use crate::{LinkedTopic, Mirror, MirrorError, topic_names, with_timeout};

/// How long after its deadline the request of a failed promotion may still reach the source.
const LATE_FENCE_MS: i64 = 2 * 60 * 1_000;
/// How long the removal of a request may hold other changes of fences back.
const WITHDRAWAL_TIMEOUT: Duration = Duration::from_secs(10);

/// Corrects the links in two cases:
/// - The fence of a failed promotion has reached the source late, after it was lifted. It is lifted again.
/// - Somebody else has lifted a promoted topic's fence. It is forgotten, and the operator is warned. Setting it again would
///   undo an `unfence` that was given at the source, which is how a team returns while this cluster is down.
///
/// `is_fenced` says whether the source has just shown a fence of this kind for a topic.
pub(crate) async fn reconcile(
    mirror: &Mirror,
    source: &Source,
    fence: Fence,
    topics: &[LinkedTopic],
    is_fenced: impl Fn(&str) -> bool,
) -> Result<(), MirrorError> {
    let context = &mirror.context;
    let now = context.shard.clock.wall();
    let has_just_failed = |link: &MirrorLink| {
        link.note.has_failed_promotion() && now < link.deadline.plus_millis(LATE_FENCE_MS)
    };
    let mut lifted = Vec::new();
    let mut late = Vec::new();
    for linked in topics.iter().filter(|linked| linked.link.fence == fence) {
        let link = &linked.link;
        match (
            link.phase,
            link.fence_state,
            is_fenced(linked.topic.name.as_str()),
        ) {
            (MirrorPhase::Promoted, FenceState::Set, false) => lifted.push(linked.clone()),
            (MirrorPhase::Following, FenceState::Absent, true) if has_just_failed(link) => {
                late.push(linked.clone())
            }
            _ => {}
        }
    }
    // `is_fenced` may be older than the links, so all brokers of the source are asked again.
    let cluster_id = context.shard.cluster_id();
    let is_confirmed = async |topics: &[LinkedTopic], state| {
        !topics.is_empty()
            && confirm_at_all_brokers(source, &cluster_id, topics, state)
                .await
                .is_ok()
    };
    if is_confirmed(&late, FenceState::Set).await {
        // For a topic that follows, this state makes `phases` lift the fence.
        context
            .update_links(&late, |_, link| link.fence_state = FenceState::Unknown)
            .await?;
    }
    if is_confirmed(&lifted, FenceState::Absent).await {
        source.remove_size_backups(&topic_names(&lifted)).await?;
        let noted = context.update_links(&lifted, |_, link| {
            link.fence = Fence::None;
            link.fence_state = FenceState::Absent;
            link.note = CommandOutcome::FenceRemoved.into();
        });
        noted.await?;
        tracing::warn!(
            mirror = mirror.name,
            topics = first_names(topic_names(&lifted)),
            "{}",
            CommandOutcome::FenceRemoved
        );
    }
    Ok(())
}

/// Opens the topics that the source has yielded to this cluster, although nothing here is going to promote them.
///
/// A forced promotion forgets the request of an unfinished switch, and the source may see that request only after a
/// `resync` here. Both sides would then wait for each other, and neither would take writes.
pub(crate) async fn withdraw_forgotten_switches(
    mirror: &Mirror,
    source: &Source,
    described: &BTreeMap<String, SourceSettings>,
) -> Result<(), MirrorError> {
    let cluster_id = mirror.shard().cluster_id();
    let has_yielded = |settings: &SourceSettings| {
        let request = settings.get(SUCCESSOR_SETTING);
        settings.follows(&cluster_id)
            && request.is_some_and(|request| is_request_of(request, &cluster_id))
    };
    let is_forgotten = |name: &str| {
        let image = mirror.shard().image();
        match image.link_of(name) {
            Some(link) => {
                matches!(link.phase, MirrorPhase::Following | MirrorPhase::Stopped)
                    && link.fence_state == FenceState::Absent
            }
            None => image.topic(name).is_none(),
        }
    };
    let mut forgotten = Vec::new();
    for (name, settings) in described {
        if has_yielded(settings) && is_forgotten(name) {
            forgotten.push(name.clone());
        }
    }
    if forgotten.is_empty() {
        return Ok(());
    }
    // A new switch records its fence, and then takes this lock to send its request. So this never removes that request.
    let _fence_lock = mirror.changing_fences.lock().await;
    forgotten.retain(|name| is_forgotten(name));
    if forgotten.is_empty() || !mirror.shard().is_controller() {
        return Ok(());
    }
    let removals = Vec::from_iter(forgotten.iter().map(|name| (name.clone(), None)));
    let removing = source.configure(SUCCESSOR_SETTING, &removals);
    with_timeout(WITHDRAWAL_TIMEOUT, removing).await?;
    tracing::info!(
        mirror = mirror.name,
        topics = first_names(forgotten),
        "the request of an abandoned switch is withdrawn"
    );
    Ok(())
}
