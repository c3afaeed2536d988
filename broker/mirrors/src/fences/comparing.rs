//! Finds the fences whose state at the source differs from the metadata.

use klamm_metadata::{CommandOutcome, Fence, FenceState, MirrorLink, MirrorPhase};
use klamm_mirror::first_names;
use klamm_mirror_client::Source;

use super::confirm_at_all_brokers;
use crate::{LinkedTopic, Mirror, MirrorError, topic_names};

/// How long after its deadline the request of a failed promotion may still reach the source.
const LATE_FENCE_MS: i64 = 2 * 60 * 1_000;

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
