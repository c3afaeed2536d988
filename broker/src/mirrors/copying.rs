//! Copies topics, their settings, ACLs and quotas from the source, on the controller.

mod fences;
mod rules;
mod watching;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use futures_util::{StreamExt, stream};
use klamm_data_plane::shard::Shard;
use klamm_data_plane::wakeup::Wakeup;
use klamm_metadata::controller::Decision;
use klamm_metadata::{Fence, LinkedPartition, MirrorLink, MirrorPhase, NewTopic, TopicConfig};
use klamm_mirror::copying::SourceSettings;
use klamm_mirror::following::first_term;
use klamm_mirror::some_of;
use klamm_model::{Instant, Offset, Timestamp};
use klamm_source::{Landmark, Layout, PartitionKey, Source, SourceError, SourceTopic};

use super::{LinkedTopic, Mirror, Plan, pause, within};

/// How often topics and settings are compared.
const INTERVAL: Duration = Duration::from_secs(5);
/// The same for ACLs and quotas.
const RULES_INTERVAL: Duration = Duration::from_secs(30);
/// How long the source may take to list its topics.
const SOURCE_TIME: Duration = Duration::from_secs(10);
/// The topics that are created by one change, and the first batches that are read at the same time.
const TOPICS_AT_ONCE: usize = 50;
const READS_AT_ONCE: usize = 8;
/// The fewest replicas of a topic that is replicated at its source.
const REPLICAS: i16 = 3;

#[derive(Default)]
pub(super) struct Copier {
    pub(super) wanted: Wakeup,
    /// Of the last round for topics, and of that for ACLs and quotas.
    problems: RefCell<(Vec<String>, Vec<String>)>,
    /// By promoted topic, the offsets that the source has added since.
    pub(super) late_records: RefCell<BTreeMap<String, i64>>,
    source_tails: RefCell<BTreeMap<PartitionKey, watching::SourceTail>>,
}

impl Copier {
    pub(super) fn problems(&self) -> Vec<String> {
        let (of_topics, of_rules) = &*self.problems.borrow();
        of_topics.iter().chain(of_rules).cloned().collect()
    }
}

/// Copies while this broker is the controller, until the mirror is deleted.
pub(super) async fn run(mirror: Rc<Mirror>) {
    let mut rules_at: Option<(Instant, usize)> = None;
    while !mirror.is_deleted.get() {
        let (shard, plan) = (mirror.shard(), mirror.plan());
        let (before, mut problems) = (
            mirror.copier.problems(),
            mirror.copier.problems.borrow().clone(),
        );
        match &plan.source {
            _ if !shard.is_controller() || plan.definition.is_paused => {
                (problems, rules_at) = Default::default()
            }
            Err(reason) => problems = (vec![reason.clone()], Vec::new()),
            Ok(source) => {
                let mut round = Round {
                    mirror: &mirror,
                    plan: &plan,
                    source,
                    problems: Vec::new(),
                };
                let copied = round.copy_topics().await;
                problems.0 = round.end(copied);
                // New topics need their ACLs at once.
                let (now, topics) = (shard.clock.now(), mirror.topics(&shard.image()).len());
                if rules_at
                    .is_none_or(|(at, known)| now.since(at) >= RULES_INTERVAL || known != topics)
                {
                    let copied = round.copy_rules().await;
                    rules_at = copied.is_ok().then_some((now, topics));
                    problems.1 = round.end(copied);
                }
            }
        }
        mirror.copier.problems.replace(problems);
        for problem in mirror
            .copier
            .problems()
            .iter()
            .filter(|problem| !before.contains(problem))
        {
            tracing::warn!(
                mirror = mirror.name,
                problem,
                "a mirror cannot copy everything"
            );
        }
        pause(&mirror.copier.wanted, INTERVAL).await;
        if !Rc::ptr_eq(&plan, &mirror.plan()) {
            rules_at = None;
        }
    }
}

/// The topic that mirrors one of the source.
pub(super) fn new_topic(
    shard: &Shard,
    name: &str,
    of: &SourceTopic,
    changes: impl IntoIterator<Item = (String, Option<String>)>,
) -> NewTopic {
    let configs = BTreeMap::from_iter(changes)
        .into_iter()
        .filter(|(_, value)| value.is_some());
    // The default is one replica, which must not replace a replicated topic.
    let needs_more = of.replicas > 1
        && shard.config().topics.default_replication_factor < REPLICAS
        && shard.image().open_broker_count() >= REPLICAS as usize;
    NewTopic {
        num_partitions: i32::try_from(of.leaders.len()).unwrap_or(i32::MAX),
        replication_factor: if needs_more { REPLICAS } else { -1 },
        configs: configs.collect(),
        ..NewTopic::with_defaults(name)
    }
}

struct Round<'a> {
    mirror: &'a Rc<Mirror>,
    plan: &'a Plan,
    source: &'a Source,
    problems: Vec<String>,
}

/// Why a round has ended early.
type Failure = Box<dyn std::error::Error>;

impl Round<'_> {
    fn end(&mut self, result: Result<(), Failure>) -> Vec<String> {
        const SHOWN: usize = 20;
        self.problems.truncate(SHOWN);
        self.problems
            .extend(result.err().map(|error| error.to_string()));
        std::mem::take(&mut self.problems)
    }

    fn defaults(&self) -> TopicConfig {
        TopicConfig::clone(&self.mirror.shard().config().topic_defaults)
    }

    async fn copy_topics(&mut self) -> Result<(), Failure> {
        let context = &self.mirror.context;
        // After a rotation of the cluster's secret, the old one will be removed.
        let sealed = context.seal(&context.secrets_of(&self.plan.definition)?)?;
        if sealed != self.plan.definition.sealed {
            let old = &self.plan.definition.sealed;
            self.mirror
                .edit(|definition| {
                    definition.sealed = if definition.sealed == *old {
                        sealed
                    } else {
                        definition.sealed.take()
                    }
                })
                .await?;
        }
        let Layout { mut topics, .. } = within(SOURCE_TIME, self.source.layout(None)).await?;
        let image = self.mirror.shard().image();
        topics.retain(|name, _| {
            self.plan.selector.has_topic(name)
                || image
                    .link_of(name)
                    .is_some_and(|link| link.mirror == self.mirror.name)
        });
        let mut settings = self
            .source
            .settings(None, &Vec::from_iter(topics.keys().cloned()))
            .await?;
        let (mut new, mut linked, mut taken) = (Vec::new(), Vec::new(), Vec::new());
        for (name, topic) in topics {
            let link = image
                .link_of(&name)
                .filter(|link| link.mirror == self.mirror.name);
            match (
                topic.and_then(|topic| {
                    Ok((topic, settings.remove(&name).expect("each has a result")?))
                }),
                image.topic(&name),
                link,
            ) {
                (Err(error), ..) => self.problems.push(format!("topic {name}: {error}")),
                (Ok((_, settings)), ..) if settings.follows(&self.mirror.shard().cluster_id()) => {}
                (Ok((at_source, settings)), Some(topic), Some(link)) => {
                    if link.source_id.is_zero() || link.source_id == at_source.id {
                        linked.push((
                            LinkedTopic {
                                topic: topic.clone(),
                                link: link.clone(),
                            },
                            at_source,
                            settings,
                        ));
                    }
                }
                (Ok(_), Some(_), None) => taken.push(name),
                // It was promoted, and then deleted here.
                (Ok((_, settings)), None, _) if settings.has_size_fence() => {}
                (Ok((at_source, settings)), None, _) => new.push((name, at_source, settings)),
            }
        }
        if !taken.is_empty() {
            self.problems.push(format!(
                "topics are not mirrored, because they exist here; `resync` replaces them, \
                and --exclude leaves them alone: {}",
                some_of(taken)
            ));
        }
        for some in new.chunks(TOPICS_AT_ONCE) {
            self.create(some).await?;
        }
        for (one, at_source, settings) in linked
            .iter()
            .filter(|(one, ..)| one.link.phase == MirrorPhase::Following)
        {
            if let Err(error) = self.update(one, at_source, settings).await {
                self.problems
                    .push(format!("topic {}: {error}", one.topic.name));
            }
        }
        let fenced = linked
            .iter()
            .filter(|(.., settings)| settings.has_size_fence());
        let fenced = BTreeSet::from_iter(fenced.map(|(linked, ..)| linked.name()));
        self.compare_fences(
            Fence::Size,
            linked.iter().map(|(linked, ..)| linked),
            |name| fenced.contains(name),
        )
        .await?;
        self.count_late_records(linked.iter().map(|(one, ..)| one))
            .await;
        self.note_complete().await
    }

    async fn create(
        &mut self,
        topics: &[(String, Rc<SourceTopic>, SourceSettings)],
    ) -> Result<(), Failure> {
        let (definition, defaults, now) = (
            &self.plan.definition,
            self.defaults(),
            self.mirror.shard().clock.wall(),
        );
        let mut new = Vec::new();
        for (name, topic, settings) in topics {
            // A compacted topic would lack the keys that were not written since.
            let since = definition.since.filter(|_| {
                !settings
                    .get("cleanup.policy")
                    .is_some_and(|policy| policy.contains("compact"))
            });
            let partitions = match self.partitions(name, topic, 0, since).await {
                Ok(partitions) => partitions,
                Err(error) => {
                    self.problems.push(format!("topic {name}: {error}"));
                    continue;
                }
            };
            let kept = definition
                .resynced
                .get(name)
                .into_iter()
                .flatten()
                .map(|(key, value)| (key.clone(), Some(value.clone())));
            let link = MirrorLink::new(
                &self.mirror.name,
                topic.id,
                settings.origin(&definition.cluster_id),
                now,
            );
            new.push((
                new_topic(
                    self.mirror.shard(),
                    name,
                    topic,
                    kept.chain(settings.changes(&defaults, &definition.settings)),
                ),
                MirrorLink { partitions, ..link },
            ));
        }
        let created = self.mirror.context.change(|decider| {
            let mut decision = decider.create_mirror_topics(&new);
            let is_created = |name: &String| {
                new.iter().any(|(topic, _)| topic.name == *name)
                    && decision.reply.iter().all(|(refused, _)| refused != name)
            };
            let edited = self.mirror.edited(decider, |definition| {
                definition.resynced.retain(|name, _| !is_created(name))
            })?;
            decision.records.extend(edited.records);
            Ok(decision)
        });
        self.problems.extend(
            created
                .await?
                .into_iter()
                .map(|(name, refusal)| format!("topic {name}: {refusal}")),
        );
        Ok(())
    }

    /// Where the partitions from number `first` on begin.
    async fn partitions(
        &self,
        name: &str,
        topic: &SourceTopic,
        first: usize,
        since: Option<i64>,
    ) -> Result<Vec<LinkedPartition>, Failure> {
        let keys: Vec<PartitionKey> = (0..)
            .zip(&topic.leaders)
            .skip(first)
            .map(|(index, _)| (name.to_owned(), index))
            .collect();
        // The end first: a record that arrives between the two lookups must not be skipped.
        let ends = self.source.offsets(&keys, Landmark::End).await;
        let starts = self
            .source
            .offsets(
                &keys,
                since.map_or(Landmark::Start, |time| Landmark::Time(Timestamp(time))),
            )
            .await;
        let each = keys
            .iter()
            .zip(&topic.leaders[first..])
            .zip(starts.into_iter().zip(ends))
            .map(async |((key, route), (start, end))| {
                let end = end?.unwrap_or_default();
                let term = route
                    .as_ref()
                    .and_then(|route| first_term(route.epoch))
                    .ok_or("a partition has no leader, or its epoch is too high")?;
                Ok::<_, Failure>(LinkedPartition {
                    start: self.aligned(key, start?.unwrap_or(end), end).await?,
                    term,
                    end: None,
                })
            });
        stream::iter(each)
            .buffered(READS_AT_ONCE)
            .collect::<Vec<_>>()
            .await
            .into_iter()
            .collect()
    }

    /// Batches are copied whole, so a log begins with the batch that contains `start`.
    async fn aligned(
        &self,
        key: &PartitionKey,
        start: Offset,
        end: Offset,
    ) -> Result<Offset, SourceError> {
        if start == Offset::ZERO || start >= end {
            return Ok(start);
        }
        let found = self.source.read(key, start, 1, false).await?.found;
        match found.batches.first() {
            Some(first) => Ok(first.base_offset().min(start)),
            // The fetcher reports the damage.
            None if found.damage.is_some() => Ok(start),
            // A guess could begin within a batch, which would look like a diverged source.
            None => Err(SourceError::NoRecords(start)),
        }
    }

    async fn update(
        &mut self,
        one: &LinkedTopic,
        at_source: &SourceTopic,
        settings: &SourceSettings,
    ) -> Result<(), Failure> {
        let (context, name, known) = (&self.mirror.context, one.name(), one.link.partitions.len());
        if settings.has_size_fence() && one.link.fence_state == klamm_metadata::FenceState::Absent {
            self.problems.push(format!(
                "topic {name}: the source is fenced, and takes no writes: see `klamm mirror unfence`"
            ));
        }
        let changes = settings.changes(&self.defaults(), &self.plan.definition.settings);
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
        let origin = settings.origin(&self.plan.definition.cluster_id);
        if at_source.leaders.len() > known {
            let added = self.partitions(&name, at_source, known, None).await?;
            context
                .change(|decider| {
                    decider.grow_mirror_topic(&one.changed(|link| link.partitions.extend(added)))
                })
                .await?;
        } else if origin != one.link.origin || at_source.id != one.link.source_id {
            context
                .relink(std::slice::from_ref(one), |_, link| {
                    (link.origin, link.source_id) = (origin.clone(), at_source.id)
                })
                .await?;
        }
        Ok(())
    }
}
