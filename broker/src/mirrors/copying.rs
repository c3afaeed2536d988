//! Copies topics and their settings from the source, on the controller.

mod creating;
mod watching;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use klamm_metadata::controller::Decision;
use klamm_metadata::{Fence, FenceState, MirrorPhase, TopicConfig};
use klamm_mirror::copying::SourceSettings;
use klamm_mirror::some_of;
use klamm_model::Instant;
use klamm_source::{PartitionKey, Source, SourceTopic};
use tokio::sync::Notify;

pub(super) use self::creating::new_topic;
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
const SOURCE_TIME: Duration = Duration::from_secs(10);
/// The topics that are created by one change.
const TOPICS_AT_ONCE: usize = 50;
/// The known topics whose settings one round reads again. Describing a topic costs the source as much as
/// fetching dozens of idle partitions.
const DESCRIBED_MAX: usize = 200;

#[derive(Default)]
pub(super) struct TopicCopier {
    pub(super) rounds: Rounds,
    /// By the name of each selected topic of the source; `None` before this controller's first round.
    descriptions: RefCell<Option<BTreeMap<String, TopicSummary>>>,
    /// Wakes those who wait for the first descriptions.
    described: Notify,
    /// The topics whose settings the next round reads in any case.
    urgent: RefCell<BTreeSet<String>>,
    /// The topics that the last round has set out to create.
    pub(super) new_topics: RefCell<Vec<String>>,
    /// By promoted topic, the offsets that the source has added since.
    pub(super) late_records: RefCell<BTreeMap<String, i64>>,
    source_tails: RefCell<BTreeMap<PartitionKey, watching::SourceTail>>,
}

/// What is remembered of a topic's settings at the source.
#[derive(Clone, Copy)]
struct TopicSummary {
    read_at: Instant,
    /// Whether the source copies the topic from this cluster.
    follows_here: bool,
    is_fenced: bool,
}

impl TopicCopier {
    /// Copies the settings and partitions of these topics now, or gives up waiting after `limit`.
    pub(super) async fn refresh(&self, topics: Vec<String>, limit: Duration) {
        self.urgent.borrow_mut().extend(topics);
        self.rounds.request(limit).await;
    }

    /// Whether the source is known to copy any topic from this cluster.
    pub(super) fn is_followed(&self) -> bool {
        self.descriptions
            .borrow()
            .iter()
            .flatten()
            .any(|(_, description)| description.follows_here)
    }

    /// The topics that the source copies from this cluster; `None` if it cannot be asked.
    pub(super) async fn followed_topics(&self) -> Option<BTreeSet<String>> {
        if self.descriptions.borrow().is_none() {
            // Not until the end of the round, which waits for the ACLs of new topics.
            self.rounds.wanted.set();
            tokio::time::timeout(SOURCE_TIME, self.described.notified())
                .await
                .ok();
        }
        let descriptions = self.descriptions.borrow();
        let followed = descriptions
            .as_ref()?
            .iter()
            .filter(|(_, description)| description.follows_here);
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
                mirror.copier.descriptions.take();
                return Ok(());
            }
            let source = &*mirror.source()?;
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
struct FoundTopic {
    name: String,
    topic: Rc<SourceTopic>,
    settings: SourceSettings,
}

type SourceTopics = BTreeMap<String, Rc<SourceTopic>>;

/// The source's topics, by what a round does with them.
#[derive(Default)]
struct SortedTopics {
    new: Vec<FoundTopic>,
    linked: Vec<LinkedTopic>,
    /// Those of the linked ones whose settings were read.
    described: Vec<(LinkedTopic, FoundTopic)>,
}

impl Round<'_> {
    async fn run(&mut self) -> Result<(), MirrorError> {
        self.seal_again().await?;
        let topics = self.selected_topics().await?;
        let settings = self.read_settings(&topics).await?;
        let sorted = self.sort(topics.clone(), settings);
        self.mirror
            .copier
            .new_topics
            .replace(sorted.new.iter().map(|found| found.name.clone()).collect());
        if !sorted.new.is_empty() {
            if self.mirror.shard().authorizer().is_some() {
                // Until a topic has its ACLs, a wildcard or an open default would let denied users read it.
                rules::copy_now(self.mirror)
                    .await
                    .map_err(MirrorError::Source)?;
            }
            let beginning = self.beginning().await?;
            // The first batch of a tiered topic may be slow to read. Other topics do not wait for that.
            let (tiered, local): (Vec<_>, Vec<_>) = sorted
                .new
                .into_iter()
                .partition(|found| found.settings.get("remote.storage.enable") == Some("true"));
            for new in local
                .chunks(TOPICS_AT_ONCE)
                .chain(tiered.chunks(TOPICS_AT_ONCE))
            {
                self.create(new, beginning.as_ref()).await?;
            }
        }
        let mut described = Vec::new();
        let mut fenced = BTreeSet::new();
        let mut outdated = Vec::new();
        for (linked, found) in sorted.described {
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
        // The fence of format version 11 keeps markers out. This starts the step that sets it again.
        self.mirror
            .context
            .update_links(&outdated, |_, link| link.fence_state = FenceState::Unknown)
            .await?;
        self.count_late_records(&sorted.linked, &topics).await;
        self.note_complete().await
    }

    fn defaults(&self) -> TopicConfig {
        TopicConfig::clone(&self.mirror.shard().config().topic_defaults)
    }

    /// After a rotation of the cluster's secret, the old one will be removed.
    async fn seal_again(&self) -> Result<(), MirrorError> {
        let context = &self.mirror.context;
        let old = &self.compiled.definition.sealed;
        let secrets = context.secrets_of(&self.compiled.definition);
        let new = secrets
            .and_then(|secrets| context.seal(&secrets))
            .map_err(MirrorError::Conflict)?;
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
        let metadata = with_timeout(SOURCE_TIME, self.source.metadata(None))
            .await
            .map_err(MirrorError::Source)?;
        let image = self.mirror.shard().image();
        let mut selected = SourceTopics::new();
        for (name, topic) in metadata.topics {
            let is_linked = image
                .link_of(&name)
                .is_some_and(|link| link.mirror == self.mirror.name);
            match topic {
                _ if !is_linked && !self.compiled.selector.has_topic(&name) => {}
                Ok(topic) => drop(selected.insert(name, topic)),
                Err(error) => self.problems.push(format!("topic {name}: {error}")),
            }
        }
        Ok(selected)
    }

    /// Reads the settings of the topics that are new or have changed, and of those that have waited longest.
    async fn read_settings(
        &mut self,
        topics: &SourceTopics,
    ) -> Result<BTreeMap<String, SourceSettings>, MirrorError> {
        let shard = self.mirror.shard();
        let copier = &self.mirror.copier;
        let image = shard.image();
        let urgent = copier.urgent.take();
        let mut descriptions = copier.descriptions.borrow().clone().unwrap_or_default();
        descriptions.retain(|name, _| topics.contains_key(name));
        let mut names = Vec::new();
        let mut unchanged = Vec::new();
        for (name, topic) in topics {
            let following = image.link_of(name).filter(|link| link.phase.fetches());
            let is_unchanged = |known: &&TopicSummary| match following {
                Some(link) => !known.follows_here && link.partitions.len() >= topic.leaders.len(),
                None => image.topic(name).is_some() || known.follows_here || known.is_fenced,
            };
            match descriptions.get(name).filter(is_unchanged) {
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
        let mut read = BTreeMap::new();
        for (name, settings) in self.source.settings(None, &names).await? {
            match settings {
                Ok(settings) => {
                    let description = TopicSummary {
                        read_at: shard.clock.now(),
                        follows_here: settings.follows(&shard.cluster_id()),
                        is_fenced: settings.has_size_fence(),
                    };
                    descriptions.insert(name.clone(), description);
                    read.insert(name, settings);
                }
                Err(error) => {
                    descriptions.remove(&name);
                    self.problems.push(format!("topic {name}: {error}"));
                }
            }
        }
        copier.descriptions.replace(Some(descriptions));
        copier.described.notify_waiters();
        Ok(read)
    }

    fn sort(
        &mut self,
        topics: SourceTopics,
        mut settings: BTreeMap<String, SourceSettings>,
    ) -> SortedTopics {
        let image = self.mirror.shard().image();
        let descriptions = self.mirror.copier.descriptions.borrow();
        let mut sorted = SortedTopics::default();
        let mut taken = Vec::new();
        let mut fenced = Vec::new();
        for (name, topic) in topics {
            let description = descriptions.as_ref().and_then(|all| all.get(&name));
            let Some(description) = description.filter(|description| !description.follows_here)
            else {
                continue;
            };
            let source_id = topic.id;
            let found = settings
                .remove_entry(&name)
                .map(|(name, settings)| FoundTopic {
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
                (Some(topic), Some(link))
                    if link.source_id.is_zero() || link.source_id == source_id =>
                {
                    let linked = LinkedTopic {
                        topic: topic.clone(),
                        link: link.clone(),
                    };
                    sorted
                        .described
                        .extend(found.map(|found| (linked.clone(), found)));
                    sorted.linked.push(linked);
                }
                // The source has created it again. Its partitions report that.
                (Some(_), Some(_)) => {}
                (Some(_), None) => taken.push(name),
                // It was promoted, and then deleted here.
                (None, _) if description.is_fenced => fenced.push(name),
                (None, _) => sorted.new.extend(found),
            }
        }
        if !fenced.is_empty() {
            self.problems.push(format!(
                "topics are not mirrored, because their max.message.bytes at the source is a fence; see `unfence`, \
                or use --exclude: {}",
 some_of(fenced)));
        }
        if !taken.is_empty() {
            self.problems.push(format!(
                "topics are not mirrored, because they exist here; `resync` replaces them, \
                and --exclude leaves them alone: {}",
                some_of(taken)
            ));
        }
        sorted
    }

    async fn update(
        &mut self,
        one: &LinkedTopic,
        at_source: &SourceTopic,
        settings: &SourceSettings,
    ) -> Result<(), MirrorError> {
        let (context, name, known) = (&self.mirror.context, one.name(), one.link.partitions.len());
        if settings.has_size_fence() && one.link.fence_state == FenceState::Absent {
            self.problems.push(format!(
                "topic {name}: the source is fenced, and takes no writes: see `klamm mirror unfence`"
            ));
        }
        let changes = settings.changes(&self.defaults(), &self.compiled.definition.settings);
        let image = context.shard.image();
        let current = image.configs(klamm_metadata::ResourceKind::Topic, &name);
        if changes
            .iter()
            .any(|(key, value)| current.get(key) != value.as_ref())
        {
            context
                .change(|decider| {
                    Ok(Decision {
                        records: decider.configure_mirror_topic(&name, &one.link, &changes)?,
                        reply: (),
                    })
                })
                .await?;
        }
        let origin = settings.origin(&self.compiled.definition.cluster_id);
        if at_source.leaders.len() > known {
            let added = self.partitions(&name, at_source, known, None).await?;
            context
                .change(|decider| {
                    decider
                        .grow_mirror_topic(&one.link_change(|link| link.partitions.extend(added)))
                })
                .await?;
        } else if origin != one.link.origin || at_source.id != one.link.source_id {
            context
                .update_links(std::slice::from_ref(one), |_, link| {
                    (link.origin, link.source_id) = (origin.clone(), at_source.id)
                })
                .await?;
        }
        Ok(())
    }
}
