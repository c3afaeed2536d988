//! The old primary's part of a planned switch between two Klamm clusters that mirror each other.
//!
//! The *successor* is the cluster that takes over; here, it is the mirror's source. It runs an ordinary
//! [promotion](super::promoting) with [`Fence::Switch`]. The two communicate only through topic settings:
//!
//! 1. The successor sets [`SUCCESSOR_SETTING`] on the topic here.
//! 2. This cluster stops taking writes: the phase `Yielding`.
//! 3. When the logs are final, the phase becomes `Yielded`. The topic's settings then name the successor as its origin.
//! 4. The successor sees that, copies the last records, and promotes its topic.
//! 5. This cluster sees the promotion, and starts to follow. If a forced promotion has left records behind, the topic stops.
//!
//! Unless an operator overrides the switch, at most one side is writable. Before step 3, this cluster may cancel,
//! because the successor cannot have promoted. After it, only the successor may: it removes the setting once it has
//! given up its promotion. That is why `Yielded` has no deadline. A successor whose link no longer knows the request
//! [withdraws it, too](fences::withdraw_forgotten_switches).

use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;

use klamm_data_plane::entropy;
use klamm_metadata::controller::LinkChange;
use klamm_metadata::image::SUCCESSOR_SETTING;
use klamm_metadata::{
    CommandOutcome, Fence, FenceState, LinkedPartition, MetadataImage, MirrorLink, MirrorPhase,
    ResourceKind, TopicImage,
};
use klamm_mirror::first_names;
use klamm_mirror::promotion::{StepError, check_ready_to_yield, leader_reports};
use klamm_mirror::report::ReportKind;
use klamm_mirror_client::Source;
use klamm_model::{Offset, Term, TopicId};

use super::{SOURCE_TIMEOUT, Step, become_copy, retry_after};
use crate::{LinkedTopic, Mirror, fences, rules, topic_names};

/// How long `Yielding` may wait for open transactions and other brokers. The successor normally gives up earlier.
const YIELD_MS: i64 = 60_000;

const DIVERGED: &str = "diverged: the other cluster was promoted by force, and lacks records of this one; keep them with \
    `promote --force --fence none`, or save them and follow again with `resync`";

fn is_requested_by(image: &MetadataImage, topic: &str, cluster_id: &str) -> bool {
    let successor = image
        .configs(ResourceKind::Topic, topic)
        .get(SUCCESSOR_SETTING);
    successor.is_some_and(|value| fences::is_request_of(value, cluster_id))
}

/// The change that gives a topic of this cluster a new link to `mirror`. From an earlier link, it keeps the epochs
/// and producer ids that describe the records in the log.
pub(crate) fn adopt_topic(
    mirror: &Mirror,
    image: &MetadataImage,
    topic: &TopicImage,
    edit: impl FnOnce(&mut MirrorLink),
) -> LinkChange {
    let old = image.link(topic.id).cloned();
    let origin = mirror.compiled().definition.cluster_id.clone();
    let mut link = MirrorLink::new(
        &mirror.name,
        TopicId::ZERO,
        origin,
        mirror.shard().clock.wall(),
    );
    if let Some(old) = &old {
        link.partitions.clone_from(&old.partitions);
        link.shared_ids_end = old.shared_ids_end;
    }
    link.partitions.resize(
        topic.partitions.len(),
        LinkedPartition {
            start: Offset::ZERO,
            term: Term::ZERO,
            end: None,
        },
    );
    edit(&mut link);
    LinkChange {
        topic: topic.id,
        old,
        new: Some(Arc::new(link)),
    }
}

/// Step 2: stops the writes to the topics that the mirror's source has asked to take over.
pub(super) async fn begin_requested_switches(mirror: &Rc<Mirror>) {
    let requested = requested_topics(mirror, &mirror.shard().image());
    if let Ok(source) = mirror.source()
        && !requested.is_empty()
        && let Err(error) = begin_switch(mirror, &source, &requested).await
    {
        tracing::warn!(mirror = mirror.name, %error, "a switch cannot begin at the moment");
    }
}

async fn begin_switch(
    mirror: &Mirror,
    source: &Source,
    requested: &[Arc<TopicImage>],
) -> Result<(), StepError> {
    let requested = BTreeSet::from_iter(requested.iter().map(|topic| topic.id));

    // The new links will not know the fences of an earlier failover. An ACL among them would close the successor.
    let mut linked = mirror.topics(&mirror.shard().image());
    linked.retain(|linked| requested.contains(&linked.topic.id));
    if linked.iter().any(|linked| linked.link.fence == Fence::Acl) {
        tracing::debug!("a switch is requested while a link still has an ACL fence");
    }
    let lifting = fences::lift_forgotten_acls(mirror, source, &linked);
    let _fence_lock = retry_after(SOURCE_TIMEOUT, lifting).await?;

    let operation = entropy::seed();
    let deadline = mirror.shard().clock.wall().plus_millis(YIELD_MS);
    let start_yielding = |link: &mut MirrorLink| {
        link.phase = MirrorPhase::Yielding;
        link.operation = operation;
        link.deadline = deadline;
    };
    let changed = mirror.context.change(|decider| {
        // Requests may have changed meanwhile. A new one waits for the next call, which lifts its fence first.
        let mut topics = requested_topics(mirror, decider.image);
        topics.retain(|topic| requested.contains(&topic.id));
        let changes: Vec<_> = topics
            .iter()
            .map(|topic| adopt_topic(mirror, decider.image, topic, start_yielding))
            .collect();
        let mut decision = decider.replace_links(&changes)?;
        let edit = mirror.decide_edit(decider, |definition| {
            definition.is_standby = true;
            // The source has copied these topics again, so their other fences are gone, too.
            for topic in &topics {
                definition.fences.remove(topic.name.as_str());
            }
        })?;
        decision.records.extend(edit.records);
        Ok(decision)
    });
    Ok(changed.await?)
}

/// The writable topics that the mirror's source has asked to take over.
fn requested_topics(mirror: &Mirror, image: &MetadataImage) -> Vec<Arc<TopicImage>> {
    let successor_id = &mirror.compiled().definition.cluster_id;
    image
        .configured(ResourceKind::Topic)
        .filter(|name| is_requested_by(image, name, successor_id))
        .filter(|name| {
            image
                .link_of(name)
                .is_none_or(|link| link.phase == MirrorPhase::Promoted)
        })
        .filter_map(|name| image.topic(name).cloned())
        .collect()
}

impl Step<'_> {
    /// Step 3: lets the successor promote, once the logs here are final.
    pub(super) async fn yield_topics(&self) -> Result<(), StepError> {
        assert_eq!(self.link.phase, MirrorPhase::Yielding);
        if self.has_withdrawn_topics() {
            return self.cancel_withdrawn_switch().await;
        }
        // Open transactions have to end first: `Yielding` still accepts their markers, and `Yielded` does not.
        let reports = self.reports(ReportKind::FinalEnds).await;
        for linked in self.topics {
            check_ready_to_yield(&linked.topic, &reports)?;
        }
        // Record which ACLs both sides have. If the successor revokes one right after it has taken over, this
        // cluster then recognizes the removal.
        rules::copy_now(self.mirror)
            .await
            .map_err(StepError::Retry)?;
        self.update_links(|_, link| link.phase = MirrorPhase::Yielded)
            .await
    }

    /// Step 5: follows the successor, once its topics have stopped naming this cluster as their origin.
    pub(super) async fn await_successor(&self) -> Result<(), StepError> {
        assert_eq!(self.link.phase, MirrorPhase::Yielded);
        if self.has_withdrawn_topics() {
            return self.cancel_withdrawn_switch().await;
        }
        let settings = self
            .at_source(async |source| fences::settings_at_leaders(source, self.topics).await)
            .await?;
        let cluster_id = self.mirror.shard().cluster_id();
        if settings
            .iter()
            .any(|settings| settings.follows(&cluster_id))
        {
            return Err(StepError::Retry(
                "the other cluster has not promoted its topics yet".to_owned(),
            ));
        }
        let diverged = self.topics_beyond_promotion().await?;
        if !diverged.is_empty() {
            // The next attempt lets the other topics follow.
            let step = self.with_topics(&diverged);
            step.finish_switch(|link| {
                become_copy(link, MirrorPhase::Stopped);
                link.note = CommandOutcome::Advice(DIVERGED.to_owned()).into();
            })
            .await?;
            tracing::warn!(
                mirror = self.mirror.name,
                topics = first_names(topic_names(&diverged)),
                "topics are stopped, because their successor was promoted without some of their records"
            );
            return Ok(());
        }
        self.finish_switch(|link| become_copy(link, MirrorPhase::Following))
            .await?;
        self.log("topics follow the cluster that has taken them over");
        Ok(())
    }

    /// The topics with records that the successor had not copied when it was promoted by force.
    ///
    /// Following would compare only the last batch. That can be equal although earlier ones differ, because a producer repeats
    /// its last batch at the successor.
    async fn topics_beyond_promotion(&self) -> Result<Vec<LinkedTopic>, StepError> {
        let promotions = self
            .at_source(async |source| fences::promotions_at_leader(source, self.topics).await)
            .await?;
        let reports = self.reports(ReportKind::Current).await;
        let mut diverged = Vec::new();
        for linked in self.topics {
            let leaders = leader_reports(&linked.topic, &reports)?;
            let has_later_records = leaders.iter().any(|leader| {
                let promotion = promotions.get(&(linked.name(), leader.partition));
                promotion.is_some_and(|promotion| promotion.get() < leader.end)
            });
            if has_later_records {
                diverged.push(linked.clone());
            }
        }
        Ok(diverged)
    }

    /// Lets producers write here again, without the successor's consent.
    pub(super) async fn cancel_switch(&self, note: &str) -> Result<(), StepError> {
        assert_eq!(
            self.link.phase,
            MirrorPhase::Yielding,
            "the successor may have promoted a yielded topic"
        );
        self.finish_switch(|link| make_writable_again(link, note))
            .await
    }

    /// Edits the links, and removes the successor's request in the same change. A request that stayed would start
    /// another switch.
    async fn finish_switch(&self, edit: impl Fn(&mut MirrorLink)) -> Result<(), StepError> {
        let finished = self.mirror.context.change(|decider| {
            let changes: Vec<_> = self
                .topics
                .iter()
                .map(|linked| linked.link_change(&edit))
                .collect();
            let mut decision = decider.replace_links(&changes)?;
            decision
                .records
                .extend(self.topics.iter().map(LinkedTopic::switch_request_removal));
            Ok(decision)
        });
        Ok(finished.await?)
    }

    /// Lets producers write again to the topics whose request the successor has withdrawn.
    async fn cancel_withdrawn_switch(&self) -> Result<(), StepError> {
        let reopen = |link: &mut MirrorLink| {
            make_writable_again(link, "the other cluster has given up the switch")
        };
        let cancelled = self.mirror.context.change(|decider| {
            // The requests are read within the change, because the successor may have asked again in the meantime.
            let withdrawn = self.withdrawn_topics(decider.image);
            let changes: Vec<_> = withdrawn
                .iter()
                .map(|linked| linked.link_change(reopen))
                .collect();
            decider.replace_links(&changes)
        });
        Ok(cancelled.await?)
    }

    fn has_withdrawn_topics(&self) -> bool {
        !self
            .withdrawn_topics(&self.mirror.shard().image())
            .is_empty()
    }

    fn withdrawn_topics(&self, image: &MetadataImage) -> Vec<&LinkedTopic> {
        let successor_id = &self.mirror.compiled().definition.cluster_id;
        self.topics
            .iter()
            .filter(|linked| !is_requested_by(image, linked.topic.name.as_str(), successor_id))
            .collect()
    }
}

fn make_writable_again(link: &mut MirrorLink, note: &str) {
    link.phase = MirrorPhase::Promoted;
    link.note = CommandOutcome::Advice(note.to_owned()).into();
    // The other cluster still follows this one, just as after a switch to this cluster.
    link.fence = Fence::Switch;
    link.fence_state = FenceState::Set;
}
