//! Creates mirror topics, and finds the offsets at which their partitions begin.

use std::collections::BTreeMap;

use futures_util::{StreamExt, stream};
use klamm_data_plane::shard::Shard;
use klamm_metadata::{LinkedPartition, MetadataRecord, MirrorLink, NewTopic, TopicConfig};
use klamm_mirror::following::first_term;
use klamm_mirror_client::{PartitionKey, SourceError, SourceTopic};
use klamm_model::{Offset, Timestamp};
use klamm_protocol::OffsetSpec;

use super::{DescribedTopic, Round};
use crate::MirrorError;

/// The first batches that are read at the same time.
const READS_AT_ONCE: usize = 8;
/// The fewest replicas of a topic that is replicated at its source.
const REPLICAS: i16 = 3;

/// The request that creates the mirror of a topic.
pub(crate) fn new_topic(
    shard: &Shard,
    name: &str,
    at_source: &SourceTopic,
    changes: impl IntoIterator<Item = (String, Option<String>)>,
) -> NewTopic {
    let configs = BTreeMap::from_iter(changes)
        .into_iter()
        .filter(|(_, value)| value.is_some());
    // The default is one replica, which must not replace a replicated topic.
    let needs_more = at_source.replicas > 1
        && shard.config().topics.default_replication_factor < REPLICAS
        && shard.image().open_broker_count() >= REPLICAS as usize;
    NewTopic {
        num_partitions: i32::try_from(at_source.leaders.len()).unwrap_or(i32::MAX),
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

/// The source's answer to ListOffsets for one partition.
type OffsetLookup = Result<Option<Offset>, SourceError>;

impl Round<'_> {
    /// Finds out where new copies begin; `None` without `--since`.
    pub(super) async fn copy_start(&self) -> Result<Option<CopyStart>, SourceError> {
        let Some(since) = self.compiled.definition.since else {
            return Ok(None);
        };
        let mut listed = self.source.groups().await?;
        listed.retain(|group| self.compiled.selector.has_group(&group.id));
        let requests = listed
            .iter()
            .map(|group| self.source.group(&group.id, Some(group)));
        let mut answers = stream::iter(requests).buffered(READS_AT_ONCE);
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
        topics: &[DescribedTopic],
        copy_start: Option<&CopyStart>,
    ) -> Result<(), MirrorError> {
        let defaults = self.defaults();
        let now = self.mirror.shard().clock.wall();
        let mut new = Vec::new();
        for described in topics {
            match self.new_link(described, copy_start, now).await {
                Ok(link) => new.push((self.creation_request(described, &defaults), link)),
                Err(error) => self
                    .problems
                    .push(format!("topic {}: {error}", described.name)),
            }
        }
        let created = self.mirror.context.change(|decider| {
            let mut decision = decider.create_mirror_topics(&new);
            // In the same change, because a subscription must never see the topic without its identity.
            let identities = decision.records.iter().filter_map(|record| {
                let MetadataRecord::Topic { name, id } = record else {
                    return None;
                };
                let described = topics.iter().find(|found| found.name == name.as_str())?;
                let identity = described.settings.identity(described.topic.id)?;
                decider.image.identity_record(*id, identity)
            });
            let identities = Vec::from_iter(identities);
            decision.records.extend(identities);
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

    async fn new_link(
        &self,
        described: &DescribedTopic,
        copy_start: Option<&CopyStart>,
        now: Timestamp,
    ) -> Result<MirrorLink, MirrorError> {
        let DescribedTopic {
            name,
            topic,
            settings,
        } = described;
        // A compacted topic ignores `--since`. It would lack the keys that were last written before that time.
        let copy_start = copy_start.filter(|_| !settings.is_compacted());
        let partitions = self.linked_partitions(name, topic, 0, copy_start).await?;
        let origin = settings.origin(&self.compiled.definition.cluster_id);
        Ok(MirrorLink {
            partitions,
            ..MirrorLink::new(&self.mirror.name, topic.id, origin, now)
        })
    }

    /// The topic to create. Copied settings override those that it had before a `resync`.
    fn creation_request(&self, described: &DescribedTopic, defaults: &TopicConfig) -> NewTopic {
        let definition = &self.compiled.definition;
        let before_resync = definition
            .resynced
            .get(&described.name)
            .into_iter()
            .flatten()
            .map(|(key, value)| (key.clone(), Some(value.clone())));
        let level = self.mirror.shard().image().level();
        let initial = described.settings.initial_settings().into_iter();
        let copied = described
            .settings
            .changes(defaults, &definition.settings, level);
        new_topic(
            self.mirror.shard(),
            &described.name,
            &described.topic,
            initial.chain(before_resync).chain(copied),
        )
    }

    /// The start offset and the first term of each partition, from number `first` on.
    pub(super) async fn linked_partitions(
        &self,
        name: &str,
        topic: &SourceTopic,
        first: usize,
        copy_start: Option<&CopyStart>,
    ) -> Result<Vec<LinkedPartition>, MirrorError> {
        let keys: Vec<PartitionKey> = (0..)
            .zip(&topic.leaders)
            .skip(first)
            .map(|(index, _)| (name.to_owned(), index))
            .collect();
        // A partition without recent records starts at its end. That end is read first, so that a record that
        // arrives between the lookups is not skipped.
        let ends = self.source.offsets(&keys, OffsetSpec::HighWatermark).await;
        let starts = self.start_offsets(&keys, &ends, copy_start).await?;
        let lookups = keys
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
                    start: self.batch_start(key, start?.unwrap_or(end), end).await?,
                    term,
                    end: None,
                })
            });
        stream::iter(lookups)
            .buffered(READS_AT_ONCE)
            .collect::<Vec<_>>()
            .await
            .into_iter()
            .collect()
    }

    /// The first offset to copy in each partition: its log start, or a later one with `--since`.
    async fn start_offsets(
        &self,
        keys: &[PartitionKey],
        ends: &[OffsetLookup],
        copy_start: Option<&CopyStart>,
    ) -> Result<Vec<OffsetLookup>, SourceError> {
        let mut starts = self.source.offsets(keys, OffsetSpec::LogStart).await;
        if let Some(copy_start) = copy_start {
            let by_time = self
                .source
                .offsets(keys, OffsetSpec::Time(copy_start.time.millis()))
                .await;
            for (position, by_time) in by_time.into_iter().enumerate() {
                let by_time = by_time?.or(ends[position].clone()?).unwrap_or_default();
                let unread = copy_start.first_unread.get(&keys[position]).copied();
                let log_start = starts[position].clone()?.unwrap_or_default();
                starts[position] = Ok(Some(unread.unwrap_or(by_time).min(by_time).max(log_start)));
            }
        }
        Ok(starts)
    }

    /// Batches are copied whole, so a log begins with the batch that contains `start`.
    async fn batch_start(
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
