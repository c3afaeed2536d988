//! The old primary's steps of a planned switch. Its successor asks with a topic setting.
//!
//! The topic stops taking writes, and then names the successor as its origin. The successor promotes its copy
//! only when it sees that, and removes the setting only once it has given up. So there is never more than one
//! writable side.

use std::rc::Rc;
use std::sync::Arc;

use klamm_data_plane::entropy;
use klamm_metadata::controller::{Decision, LinkChange};
use klamm_metadata::image::{ConfigResource, SUCCESSOR_SETTING};
use klamm_metadata::{
    Fence, FenceState, LinkedPartition, MetadataImage, MetadataRecord, MirrorLink, MirrorPhase,
    ResourceKind, TopicImage,
};
use klamm_mirror::promotion::{StepError, check_ready_to_yield};
use klamm_mirror::report::ReportKind;
use klamm_model::{Offset, Term, Timestamp, TopicId};

use super::Step;
use crate::mirrors::{LinkedTopic, Mirror, fences, rules};

/// How long open transactions and other brokers may take. The successor gives up earlier.
const YIELD_MS: i64 = 60_000;

fn is_asked(image: &MetadataImage, topic: &str, cluster_id: &str) -> bool {
    let successor = image
        .configs(ResourceKind::Topic, topic)
        .get(SUCCESSOR_SETTING);
    successor.is_some_and(|value| value.split(' ').next() == Some(cluster_id))
}

/// The change that makes a topic of this cluster follow a mirror's source soon.
pub(in crate::mirrors) fn adopt_topic(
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

/// Stops the writes to the topics that the mirror's source has asked for.
pub(super) async fn begin(mirror: &Rc<Mirror>) {
    let asked = |image: &MetadataImage| {
        let names = image
            .configured(ResourceKind::Topic)
            .filter(|name| is_asked(image, name, &mirror.compiled().definition.cluster_id));
        let own = names.filter(|name| {
            image
                .link_of(name)
                .is_none_or(|link| link.phase == MirrorPhase::Promoted)
        });
        own.filter_map(|name| image.topic(name).cloned())
            .collect::<Vec<_>>()
    };
    if mirror.source().is_err() || asked(&mirror.shard().image()).is_empty() {
        return;
    }
    let (operation, deadline) = (
        entropy::seed(),
        Timestamp(mirror.shard().clock.wall().millis() + YIELD_MS),
    );
    let started_at = mirror.context.change(|decider| {
        let yielding = |link: &mut MirrorLink| {
            (link.phase, link.operation, link.deadline) =
                (MirrorPhase::Yielding, operation, deadline)
        };
        let changes: Vec<_> = asked(decider.image)
            .iter()
            .map(|topic| adopt_topic(mirror, decider.image, topic, yielding))
            .collect();
        let image = decider.image;
        let mut decision = decider.replace_links(&changes)?;
        decision.records.extend(
            mirror
                .decide_edit(decider, |definition| {
                    definition.is_standby = true;
                    // The source has copied these topics again, without the fences of a failover.
                    for topic in asked(image) {
                        definition.fences.remove(topic.name.as_str());
                    }
                })?
                .records,
        );
        Ok(decision)
    });
    if let Err(error) = started_at.await {
        tracing::warn!(mirror = mirror.name, %error, "a switch cannot begin at the moment");
    }
}

impl Step<'_> {
    fn withdrawn(&self, image: &MetadataImage) -> Vec<LinkedTopic> {
        let cluster_id = &self.mirror.compiled().definition.cluster_id;
        self.topics
            .iter()
            .filter(|linked| !is_asked(image, linked.topic.name.as_str(), cluster_id))
            .cloned()
            .collect()
    }

    /// Changes the links of topics, and ends the successor's request. With `is_withdrawn`, only if it has.
    async fn end(
        &self,
        is_withdrawn: bool,
        edit: impl Fn(&mut MirrorLink),
    ) -> Result<(), StepError> {
        let ended = self.mirror.context.change(|decider| {
            let topics = if is_withdrawn {
                self.withdrawn(decider.image)
            } else {
                self.topics.to_vec()
            };
            let Decision { mut records, reply } = decider.replace_links(&Vec::from_iter(
                topics.iter().map(|linked| linked.link_change(&edit)),
            ))?;
            records.extend(topics.iter().filter(|_| !is_withdrawn).map(|linked| {
                MetadataRecord::Config {
                    resource: ConfigResource::new(ResourceKind::Topic, linked.topic.name.as_str()),
                    key: SUCCESSOR_SETTING.to_owned(),
                    value: None,
                }
            }));
            Ok(Decision { records, reply })
        });
        Ok(ended.await?)
    }

    /// Lets producers write here again. Only before the topics are yielded.
    pub(super) async fn take_back(&self, note: &str) -> Result<(), StepError> {
        self.end(false, |link| own_again(link, note)).await
    }

    async fn check_request(&self) -> Result<bool, StepError> {
        let is_withdrawn = !self.withdrawn(&self.mirror.shard().image()).is_empty();
        if is_withdrawn {
            self.end(true, |link| {
                own_again(link, "the other cluster has given up the switch")
            })
            .await?;
        }
        Ok(!is_withdrawn)
    }

    pub(super) async fn close(&self) -> Result<(), StepError> {
        if !self.check_request().await? {
            return Ok(());
        }
        let reports = self.reports(ReportKind::FinalEnds).await;
        self.topics
            .iter()
            .try_for_each(|linked| check_ready_to_yield(&linked.topic, &reports))?;
        // This notes which ACLs the successor has, so that it can revoke them as soon as it has taken over.
        rules::copy_now(self.mirror)
            .await
            .map_err(StepError::Retry)?;
        self.update_links(|_, link| link.phase = MirrorPhase::Yielded)
            .await
    }

    pub(super) async fn await_successor(&self) -> Result<(), StepError> {
        if !self.check_request().await? {
            return Ok(());
        }
        let settings = self
            .at_source(async |source| fences::settings(source, None, self.topics).await)
            .await?;
        if settings
            .values()
            .any(|linked| linked.follows(&self.mirror.shard().cluster_id()))
        {
            return Err(StepError::Retry(
                "the other cluster has not promoted its topics yet".to_owned(),
            ));
        }
        self.end(false, |link| {
            link.phase = MirrorPhase::Following;
            link.partitions
                .iter_mut()
                .for_each(|partition| partition.end = None);
        })
        .await?;
        self.log("topics follow the cluster that has taken them over");
        Ok(())
    }
}

fn own_again(link: &mut MirrorLink, note: &str) {
    (link.phase, link.note) = (MirrorPhase::Promoted, note.to_owned());
    // The other cluster still follows this one, as after a switch to here.
    link.fence = Fence::Switch;
    link.fence_state = FenceState::Set;
}
