//! Creates mirror topics, and finds the offsets at which their partitions begin.

use std::collections::BTreeMap;

use futures_util::{StreamExt, stream};
use klamm_data_plane::shard::Shard;
use klamm_metadata::{LinkedPartition, MirrorLink, NewTopic};
use klamm_mirror::following::first_term;
use klamm_model::{Offset, Timestamp};
use klamm_source::{Landmark, PartitionKey, SourceError, SourceTopic};

use super::{FoundTopic, Round};
use crate::mirrors::MirrorError;

/// The first batches that are read at the same time.
const READS_AT_ONCE: usize = 8;
/// The fewest replicas of a topic that is replicated at its source.
const REPLICAS: i16 = 3;

/// The topic that mirrors one of the source.
pub(in crate::mirrors) fn new_topic(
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

/// Where the copy of a topic begins, with `--since`.
pub(super) struct CopyStart {
    time: Timestamp,
    /// The lowest offset of any group in each partition. Unread records are copied, however old they are.
    first_unread: BTreeMap<PartitionKey, Offset>,
}

impl Round<'_> {
    /// `None` without `--since`.
    pub(super) async fn beginning(&self) -> Result<Option<CopyStart>, SourceError> {
        let Some(since) = self.compiled.definition.since else {
            return Ok(None);
        };
        let mut listed = self.source.groups().await?;
        listed.retain(|group| self.compiled.selector.has_group(&group.id));
        let asking = listed
            .iter()
            .map(|group| self.source.group(&group.id, Some(group)));
        let mut answers = stream::iter(asking).buffered(READS_AT_ONCE);
        let mut first_unread = BTreeMap::new();
        while let Some(group) = answers.next().await {
            // A group that cannot be read now must not hold up all topics. It becomes an obstacle later.
            for (topic, offsets) in group.unwrap_or_default().offsets {
                for (index, (offset, _)) in offsets {
                    let offset = Offset::checked(offset).unwrap_or_default();
                    let lowest = first_unread.entry((topic.clone(), index)).or_insert(offset);
                    *lowest = offset.min(*lowest);
                }
            }
        }
        Ok(Some(CopyStart {
            time: Timestamp(since),
            first_unread,
        }))
    }

    pub(super) async fn create(
        &mut self,
        topics: &[FoundTopic],
        beginning: Option<&CopyStart>,
    ) -> Result<(), MirrorError> {
        let (definition, defaults, now) = (
            &self.compiled.definition,
            self.defaults(),
            self.mirror.shard().clock.wall(),
        );
        let mut new = Vec::new();
        for FoundTopic {
            name,
            topic,
            settings,
        } in topics
        {
            // A compacted topic would lack the keys that were not written since.
            let beginning = beginning.filter(|_| {
                !settings
                    .get("cleanup.policy")
                    .is_some_and(|policy| policy.contains("compact"))
            });
            let partitions = match self.partitions(name, topic, 0, beginning).await {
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
            let edited = self.mirror.decide_edit(decider, |definition| {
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
    pub(super) async fn partitions(
        &self,
        name: &str,
        topic: &SourceTopic,
        first: usize,
        beginning: Option<&CopyStart>,
    ) -> Result<Vec<LinkedPartition>, MirrorError> {
        let keys: Vec<PartitionKey> = (0..)
            .zip(&topic.leaders)
            .skip(first)
            .map(|(index, _)| (name.to_owned(), index))
            .collect();
        // The end first: a record that arrives between the two lookups must not be skipped.
        let ends = self.source.offsets(&keys, Landmark::End).await;
        let mut starts = self.source.offsets(&keys, Landmark::Start).await;
        if let Some(beginning) = beginning {
            let by_time = self
                .source
                .offsets(&keys, Landmark::Time(beginning.time))
                .await;
            for (at, by_time) in by_time.into_iter().enumerate() {
                let by_time = by_time?.or(ends[at].clone()?).unwrap_or_default();
                let unread = beginning.first_unread.get(&keys[at]).copied();
                let log_start = starts[at].clone()?.unwrap_or_default();
                starts[at] = Ok(Some(unread.unwrap_or(by_time).min(by_time).max(log_start)));
            }
        }
        let each = keys
            .iter()
            .zip(&topic.leaders[first..])
            .zip(starts.into_iter().zip(ends))
            .map(async |((key, route), (start, end))| {
                let end = end?.unwrap_or_default();
                let term = route
                    .as_ref()
                    .and_then(|route| first_term(route.epoch))
                    .ok_or_else(|| {
                        MirrorError::Source(
                            "a partition has no leader, or its epoch is too high".to_owned(),
                        )
                    })?;
                Ok::<_, MirrorError>(LinkedPartition {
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
        let found = self.source.read_batch(key, start).await?;
        match found.batches.first() {
            Some(first) => Ok(first.base_offset().min(start)),
            // The fetcher reports the damage.
            None if found.damage.is_some() => Ok(start),
            // A guess could begin within a batch, which would look like a diverged source.
            None => Err(SourceError::NoRecords(start)),
        }
    }
}
