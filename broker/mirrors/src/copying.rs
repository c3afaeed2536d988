//! Copies topics and their settings from the source, on the controller.

mod creating;
mod new_standby;
mod watching;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use klamm_metadata::controller::Decision;
use klamm_metadata::{
    Fence, FenceState, MetadataImage, MirrorLink, MirrorPhase, ResourceKind, TopicConfig,
};
use klamm_mirror::copying::SourceSettings;
use klamm_mirror::{first_names, uncopied};
use klamm_mirror_client::{PartitionKey, Source, SourceTopic};
use klamm_model::{Instant, Limit, TopicId};
use tokio::sync::Notify;

pub(super) use self::creating::new_topic;
pub(super) use self::new_standby::compare_source_copy;
use super::rounds::Rounds;
use super::{
    CompiledDefinition, LinkedTopic, Mirror, MirrorError, fences, rules, wait_for_wakeup,
    with_timeout,
};

/// How often topics and settings are compared. Each round makes the source list all its partitions, so it is rarer
/// for many of them.
const INTERVAL_MIN: Duration = Duration::from_secs(5);
const INTERVAL_MAX: Duration = Duration::from_secs(15);
const INTERVAL_PER_PARTITION: Duration = Duration::from_millis(3);
/// How long the source may take to list its topics.
const SOURCE_TIMEOUT: Duration = Duration::from_secs(10);
/// The topics that are created by one change.
const TOPICS_AT_ONCE: Limit<usize> = Limit::new(50, 1);
/// The known topics whose settings one round reads again. Describing a topic costs the source as much as
/// fetching dozens of idle partitions.
const DESCRIBED_MAX: usize = 200;

#[derive(Default)]
pub(super) struct TopicCopier {
    pub(super) rounds: Rounds,
    /// A summary of each selected topic of the source, by name; `None` before this controller's first round.
    summaries: RefCell<Option<BTreeMap<String, TopicSummary>>>,
    /// Wakes the tasks that wait for the first summaries.
    described: Notify,
    /// The topics whose settings the next round reads in any case.
    urgent: RefCell<BTreeSet<String>>,
    /// The topics that the last round has set out to create.
    pub(super) new_topics: RefCell<Vec<String>>,
    /// For each promoted topic, the number of offsets that the source has added since the promotion.
    pub(super) late_records: RefCell<BTreeMap<String, i64>>,
    source_tails: RefCell<BTreeMap<PartitionKey, watching::SourceTail>>,
}

/// The facts from a topic's settings at the source that are kept between rounds.
#[derive(Clone)]
struct TopicSummary {
    /// The summary says nothing about a later topic with the same name.
    source_id: TopicId,
    read_at: Instant,
    /// Whether the source copies the topic from this cluster.
    follows_here: bool,
    is_fenced: bool,
    is_at_klamm: bool,
    /// Whether a `resync` at the source is about to cut or replace the topic there.
    is_being_resynced: bool,
    /// The settings that the topic lacks here, if the source is a Klamm cluster.
    uncopied_settings: Vec<String>,
}

impl TopicSummary {
    /// Whether the mirror watches this topic of the source for the link with the same name.
    fn belongs_to(&self, link: &MirrorLink) -> bool {
        let is_same_topic = link.source_id.is_zero() || link.source_id == self.source_id;
        // A forgotten producer may have created a promoted topic again, without its fence. A `resync` does that, too, but
        // its topic takes no writes.
        let may_take_writes = link.phase == MirrorPhase::Promoted && !self.is_being_resynced;
        is_same_topic || may_take_writes
    }
}

impl TopicCopier {
    /// Copies the settings and partitions of these topics now, or gives up waiting after `limit`.
    pub(super) async fn refresh(&self, topics: Vec<String>, limit: Duration) {
        self.urgent.borrow_mut().extend(topics);
        self.rounds.request(limit).await;
    }

    /// Whether the source is known to copy any topic from this cluster.
    pub(super) fn is_followed(&self) -> bool {
        self.summaries
            .borrow()
            .iter()
            .flatten()
            .any(|(_, summary)| summary.follows_here)
    }

    /// Whether the source is known to copy this topic from this cluster.
    fn is_topic_followed(&self, topic: &str) -> bool {
        let summaries = self.summaries.borrow();
        let summary = summaries.as_ref().and_then(|all| all.get(topic));
        summary.is_some_and(|summary| summary.follows_here)
    }

    /// The topics whose settings the source shows, if it is a Klamm cluster.
    pub(super) fn described_klamm_topics(&self) -> BTreeSet<String> {
        let summaries = self.summaries.borrow();
        let at_klamm = summaries
            .iter()
            .flatten()
            .filter(|(_, summary)| summary.is_at_klamm);
        at_klamm.map(|(name, _)| name.clone()).collect()
    }

    /// Describes the settings that the topics which follow this mirror lack.
    pub(super) fn uncopied_settings(&self, image: &MetadataImage, mirror: &str) -> Vec<String> {
        let summaries = self.summaries.borrow();
        let followed = summaries.iter().flatten().filter(|(name, _)| {
            let link = image.link_of(name);
            link.is_some_and(|link| link.mirror == mirror && link.phase.fetches())
        });
        uncopied::topics(
            followed.map(|(name, summary)| (name.as_str(), &summary.uncopied_settings[..])),
        )
    }

    /// The topics that the source copies from this cluster; `None` if it cannot be asked.
    pub(super) async fn followed_topics(&self) -> Option<BTreeSet<String>> {
        if self.summaries.borrow().is_none() {
            // Waiting for the whole round would block both tasks: the round waits for the ACLs of new topics, and
            // the task that copies ACLs is the caller.
            self.rounds.wanted.set();
            tokio::time::timeout(SOURCE_TIMEOUT, self.described.notified())
                .await
                .ok();
        }
        let summaries = self.summaries.borrow();
        let followed = summaries
            .as_ref()?
            .iter()
            .filter(|(_, summary)| summary.follows_here);
        Some(followed.map(|(name, _)| name.clone()).collect())
    }
}

/// Copies while this broker is the controller, until the mirror is deleted.
pub(super) async fn run(mirror: Rc<Mirror>) {
    let rounds = &mirror.copier.rounds;
    while !mirror.is_deleted.get() {
        let compiled = &*mirror.compiled();
        let copied = rounds.run(&mirror.name, async |problems| {
            if !mirror.shard().is_controller() || compiled.definition.is_paused {
                mirror.copier.summaries.take();
                return Ok(());
            }
            let source = &*mirror.source().map_err(|error| error.to_string())?;
            let mut round = Round {
                mirror: &mirror,
                compiled,
                source,
                problems,
            };
            round.run().await.map_err(|error| error.to_string())
        });
        // The status shows a failure, and the next round tries again.
        copied.await.ok();
        wait_for_wakeup(&rounds.wanted, interval(&mirror)).await;
    }
}

fn interval(mirror: &Mirror) -> Duration {
    let topics = mirror.topics(&mirror.shard().image());
    let partitions: usize = topics
        .iter()
        .map(|linked| linked.topic.partitions.len())
        .sum();
    INTERVAL_PER_PARTITION
        .mul_f64(partitions as f64)
        .clamp(INTERVAL_MIN, INTERVAL_MAX)
}

struct Round<'a> {
    mirror: &'a Rc<Mirror>,
    compiled: &'a CompiledDefinition,
    source: &'a Source,
    problems: &'a mut Vec<String>,
}

/// A topic of the source whose settings were just read.
struct DescribedTopic {
    name: String,
    topic: Rc<SourceTopic>,
    settings: SourceSettings,
}

type SourceTopics = BTreeMap<String, Rc<SourceTopic>>;

/// The source's topics, by what a round does with them.
#[derive(Default)]
struct ClassifiedTopics {
    new: Vec<DescribedTopic>,
    linked: Vec<LinkedTopic>,
    /// The linked topics whose settings this round has read.
    described: Vec<(LinkedTopic, DescribedTopic)>,
}

impl Round<'_> {
    async fn run(&mut self) -> Result<(), MirrorError> {
        self.reencrypt_secrets().await?;
        let topics = self.selected_topics().await?;
        let settings = self.read_settings(&topics).await?;
        let withdrawing = fences::withdraw_forgotten_switches(self.mirror, self.source, &settings);
        if let Err(error) = withdrawing.await {
            self.problems
                .push(format!("an abandoned switch is not withdrawn: {error}"));
        }
        let classified = self.classify(topics.clone(), settings);
        self.mirror.copier.new_topics.replace(
            classified
                .new
                .iter()
                .map(|found| found.name.clone())
                .collect(),
        );
        if !classified.new.is_empty() {
            self.create_new_topics(classified.new).await?;
        }

        self.update_described_topics(classified.described).await?;
        self.count_late_records(&classified.linked, &topics).await;
        self.note_new_standbys(&topics).await?;
        self.record_complete_times().await
    }

    async fn create_new_topics(&mut self, topics: Vec<DescribedTopic>) -> Result<(), MirrorError> {
        if self.mirror.shard().authorizer().is_some() {
            // Until a topic has its ACLs, a wildcard or an open default would let denied users read it.
            rules::copy_now(self.mirror)
                .await
                .map_err(MirrorError::Source)?;
        }
        let copy_start = self.copy_start().await?;
        // The first batch of a tiered topic may be slow to read. Other topics do not wait for that.
        let (tiered, local): (Vec<_>, Vec<_>) = topics
            .into_iter()
            .partition(|found| found.settings.get("remote.storage.enable") == Some("true"));
        for new in local
            .chunks(TOPICS_AT_ONCE.get())
            .chain(tiered.chunks(TOPICS_AT_ONCE.get()))
        {
            self.create(new, copy_start.as_ref()).await?;
        }
        Ok(())
    }

    /// Updates the topics that follow, and compares the size fences of all with their links.
    async fn update_described_topics(
        &mut self,
        topics: Vec<(LinkedTopic, DescribedTopic)>,
    ) -> Result<(), MirrorError> {
        let mut described = Vec::new();
        let mut fenced = BTreeSet::new();
        let mut outdated = Vec::new();
        for (linked, found) in topics {
            if linked.link.phase == MirrorPhase::Following
                && let Err(error) = self.update(&linked, &found.topic, &found.settings).await
            {
                self.problems.push(format!("topic {}: {error}", found.name));
            }
            let is_set = linked.link.phase == MirrorPhase::Promoted
                && linked.link.fence == Fence::Size
                && linked.link.fence_state == FenceState::Set;
            if is_set && found.settings.has_size_fence() && !found.settings.has_current_size_fence()
            {
                outdated.push(linked.clone());
            }
            fenced.extend(found.settings.has_size_fence().then_some(found.name));
            described.push(linked);
        }
        fences::reconcile(self.mirror, self.source, Fence::Size, &described, |topic| {
            fenced.contains(topic)
        })
        .await?;
        // Format version 11 set a limit of 0, which also refuses markers. This state makes `phases` set the fence
        // again.
        self.mirror
            .context
            .update_links(&outdated, |_, link| link.fence_state = FenceState::Unknown)
            .await?;
        Ok(())
    }

    fn defaults(&self) -> TopicConfig {
        TopicConfig::clone(&self.mirror.shard().config().topic_defaults)
    }

    /// Encrypts the source's login with the cluster's current secret, so that an old secret can be removed after a
    /// rotation.
    async fn reencrypt_secrets(&self) -> Result<(), MirrorError> {
        let context = &self.mirror.context;
        let old = &self.compiled.definition.sealed;
        let secrets = context.secrets_of(&self.compiled.definition);
        let new = secrets.and_then(|secrets| context.seal(&secrets))?;
        if new == *old {
            return Ok(());
        }
        self.mirror
            .edit(|definition| {
                if definition.sealed == *old {
                    definition.sealed = new;
                }
            })
            .await
    }

    async fn selected_topics(&mut self) -> Result<SourceTopics, MirrorError> {
        let metadata = with_timeout(SOURCE_TIMEOUT, self.source.metadata(None)).await?;
        let image = self.mirror.shard().image();
        let mut selected = SourceTopics::new();
        for (name, topic) in metadata.topics {
            let is_linked = image
                .link_of(&name)
                .is_some_and(|link| link.mirror == self.mirror.name);
            match topic {
                _ if !is_linked && !self.compiled.selector.has_topic(&name) => {}
                Ok(topic) => {
                    selected.insert(name, topic);
                }
                Err(error) => self.problems.push(format!("topic {name}: {error}")),
            }
        }
        Ok(selected)
    }

    /// Reads the settings of the topics that are due, and updates their summaries.
    async fn read_settings(
        &mut self,
        topics: &SourceTopics,
    ) -> Result<BTreeMap<String, SourceSettings>, MirrorError> {
        let shard = self.mirror.shard();
        let copier = &self.mirror.copier;
        let mut summaries = copier.summaries.borrow().clone().unwrap_or_default();
        summaries.retain(|name, summary| {
            let topic = topics.get(name);
            topic.is_some_and(|topic| topic.id == summary.source_id)
        });
        let names = self.topics_to_describe(topics, &summaries);
        let mut read = BTreeMap::new();
        let mut described = self.source.settings(None, &names).await?;
        if described
            .values()
            .flatten()
            .any(SourceSettings::needs_broker_defaults)
            && let Some(broker) = self.source.any_broker_settings().await?
        {
            for settings in described.values_mut().flatten() {
                settings.add_broker_defaults(&broker);
            }
        }
        let image = shard.image();
        let defaults = self.defaults();
        for (name, settings) in described {
            match settings {
                Ok(settings) => {
                    let own = image.configs(ResourceKind::Topic, &name);
                    let summary = TopicSummary {
                        source_id: topics[&name].id,
                        read_at: shard.clock.now(),
                        follows_here: settings.follows(&shard.cluster_id()),
                        is_fenced: settings.has_size_fence(),
                        is_at_klamm: settings.is_klamm(),
                        is_being_resynced: settings.is_being_resynced(),
                        uncopied_settings: match settings.is_klamm() {
                            true => uncopied::topic_settings(&settings, own, &defaults),
                            false => Vec::new(),
                        },
                    };
                    summaries.insert(name.clone(), summary);
                    read.insert(name, settings);
                }
                Err(error) => {
                    summaries.remove(&name);
                    self.problems.push(format!("topic {name}: {error}"));
                }
            }
        }
        copier.summaries.replace(Some(summaries));
        copier.described.notify_waiters();
        Ok(read)
    }

    /// The topics that are new, changed or urgent, and those of the others whose settings were read longest ago.
    fn topics_to_describe(
        &self,
        topics: &SourceTopics,
        summaries: &BTreeMap<String, TopicSummary>,
    ) -> Vec<String> {
        let image = self.mirror.shard().image();
        let urgent = self.mirror.copier.urgent.take();
        let mut names = Vec::new();
        let mut unchanged = Vec::new();
        for (name, topic) in topics {
            let following = image.link_of(name).filter(|link| link.phase.fetches());
            let is_unchanged = |known: &&TopicSummary| match following {
                Some(link) => !known.follows_here && link.partitions.len() >= topic.leaders.len(),
                None => image.topic(name).is_some() || known.follows_here || known.is_fenced,
            };
            match summaries.get(name).filter(is_unchanged) {
                Some(known) if !urgent.contains(name) => unchanged.push((known.read_at, name)),
                _ => names.push(name.clone()),
            }
        }
        unchanged.sort_unstable();
        names.extend(
            unchanged
                .into_iter()
                .take(DESCRIBED_MAX)
                .map(|(_, name)| name.clone()),
        );
        names
    }

    fn classify(
        &mut self,
        topics: SourceTopics,
        mut settings: BTreeMap<String, SourceSettings>,
    ) -> ClassifiedTopics {
        let image = self.mirror.shard().image();
        let summaries = self.mirror.copier.summaries.borrow();
        let mut classified = ClassifiedTopics::default();
        let mut existing = Vec::new();
        let mut fenced = Vec::new();
        for (name, topic) in topics {
            let summary = summaries.as_ref().and_then(|all| all.get(&name));
            let Some(summary) = summary.filter(|summary| !summary.follows_here) else {
                continue;
            };
            let found = settings
                .remove_entry(&name)
                .map(|(name, settings)| DescribedTopic {
                    name,
                    topic,
                    settings,
                });
            match (
                image.topic(&name),
                image
                    .link_of(&name)
                    .filter(|link| link.mirror == self.mirror.name),
            ) {
                (Some(topic), Some(link)) if summary.belongs_to(link) => {
                    let linked = LinkedTopic {
                        topic: topic.clone(),
                        link: link.clone(),
                    };
                    classified
                        .described
                        .extend(found.map(|found| (linked.clone(), found)));
                    classified.linked.push(linked);
                }
                // The source has deleted the topic and created it again. The partitions' leaders report that.
                (Some(_), Some(_)) => {}
                (Some(_), None) => existing.push(name),
                // The topic was promoted, and then deleted here.
                (None, _) if summary.is_fenced => fenced.push(name),
                (None, _) => classified.new.extend(found),
            }
        }
        self.report_unmirrored(fenced, existing);
        classified
    }

    fn report_unmirrored(&mut self, fenced: Vec<String>, existing: Vec<String>) {
        if !fenced.is_empty() {
            self.problems.push(format!(
                "topics are not mirrored, because their max.message.bytes at the source is a \
                 fence; see `unfence`, or use --exclude: {}",
                first_names(fenced)
            ));
        }
        if !existing.is_empty() {
            self.problems.push(format!(
                "topics are not mirrored, because they exist here; `resync` replaces them, \
                 and --exclude leaves them alone: {}",
                first_names(existing)
            ));
        }
    }

    /// Copies the settings, new partitions and origin of a topic that follows.
    async fn update(
        &mut self,
        linked: &LinkedTopic,
        at_source: &SourceTopic,
        settings: &SourceSettings,
    ) -> Result<(), MirrorError> {
        let context = &self.mirror.context;
        let name = linked.name();
        let partition_count = linked.link.partitions.len();
        if settings.has_size_fence() && linked.link.fence_state == FenceState::Absent {
            self.problems.push(format!(
                "topic {name}: the source is fenced, and takes no writes: see `klamm mirror unfence`"
            ));
        }
        self.copy_settings(linked, settings).await?;
        if let Some(identity) = settings.identity(at_source.id) {
            self.copy_identity(linked, identity).await?;
        }
        let origin = settings.origin(&self.compiled.definition.cluster_id);
        if at_source.leaders.len() > partition_count {
            let added = self
                .linked_partitions(&name, at_source, partition_count, None)
                .await?;
            context
                .change(|decider| {
                    decider.grow_mirror_topic(
                        &linked.link_change(|link| link.partitions.extend(added)),
                    )
                })
                .await?;
        } else if origin != linked.link.origin || at_source.id != linked.link.source_id {
            context
                .update_links(std::slice::from_ref(linked), |_, link| {
                    link.origin = origin.clone();
                    link.source_id = at_source.id;
                })
                .await?;
        }
        Ok(())
    }

    /// For a topic that was mirrored before its cluster had identities.
    async fn copy_identity(
        &self,
        linked: &LinkedTopic,
        identity: TopicId,
    ) -> Result<(), MirrorError> {
        let id = linked.topic.id;
        if self
            .mirror
            .shard()
            .image()
            .identity_record(id, identity)
            .is_none()
        {
            return Ok(());
        }
        let copied = self.mirror.context.change(|decider| {
            let record = decider.image.identity_record(id, identity);
            let record = record.filter(|_| decider.image.topic_by_id(id).is_some());
            Ok(Decision {
                records: Vec::from_iter(record),
                reply: (),
            })
        });
        copied.await
    }

    async fn copy_settings(
        &self,
        linked: &LinkedTopic,
        settings: &SourceSettings,
    ) -> Result<(), MirrorError> {
        let context = &self.mirror.context;
        let name = linked.name();
        let image = context.shard.image();
        let overrides = &self.compiled.definition.settings;
        let changes = settings.changes(&self.defaults(), overrides, image.level());
        let current = image.configs(klamm_metadata::ResourceKind::Topic, &name);
        if changes
            .iter()
            .any(|(key, value)| current.get(key) != value.as_ref())
        {
            context
                .change(|decider| {
                    Ok(Decision {
                        records: decider.configure_mirror_topic(&name, &linked.link, &changes)?,
                        reply: (),
                    })
                })
                .await?;
        }
        Ok(())
    }
}
