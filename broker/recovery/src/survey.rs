//! Determines which state can be restored from an archive, without changing the archive.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use klamm_admin_api::recovery::DeletedTopic;
use klamm_archive::completeness::{Moment, complete_until};
use klamm_metadata::topic_config::Configs;
use klamm_metadata::{MirrorLink, TopicConfig};
use klamm_model::{LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicId, TopicName};
use klamm_storage::GroupId;
use klamm_tiering::tasks::spawn_in;
use klamm_tiering::{
    ArchiveOwner, Document, ObjectKey, ObjectStore, PLACEHOLDER_OFFSETS_MAX, PartitionArchive,
    StoreError, Survivor, founder_of_archive, layout,
};
use serde_json::{Map, Value};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

use super::documents::{self, VERSION};
use super::history::{History, Position};
use super::rows::{UnfinishedFiles, find_rows};
use super::{DeletedTopicSelector, RecoveryError};
use super::{deleted, gaps, offsets, push};

/// Maximum number of partitions to look up in the store at the same time.
pub(super) const CONCURRENT_LOOKUPS_MAX: usize = 32;

/// Everything that can be restored from an archive.
pub(super) struct Survey {
    /// When the topics were listed, in ms since 1970.
    pub(super) written: i64,
    pub(super) topics: Vec<SurveyedTopic>,
    /// The cluster-wide settings, as [`settings::to_json`](super::settings::to_json) saved them.
    pub(super) settings: Value,
    /// The offsets with which the groups continue.
    pub(super) groups: Map<String, Value>,
    /// The names in `groups` that belong to share groups.
    pub(super) share_groups: BTreeSet<String>,
    /// How the offsets in `groups` were chosen, for the report.
    pub(super) positions: BTreeMap<String, Position>,
    /// The time up to which all archived topics are complete; `None` if there are none.
    pub(super) safe_until: Option<i64>,
    /// The next free producer id when the topics were listed, or 0 if unknown.
    pub(super) next_producer_id: i64,
    /// Warnings for the operator about state that cannot be restored as it was.
    pub(super) warnings: Vec<String>,
}

/// A topic as it was when it was listed.
pub(super) struct SurveyedTopic {
    pub(super) name: TopicName,
    pub(super) id: TopicId,
    pub(super) replicas: usize,
    pub(super) configs: Configs,
    pub(super) is_archived: bool,
    pub(super) partitions: Vec<SurveyedPartition>,
    /// The link of a topic that follows a source.
    pub(super) link: Option<MirrorLink>,
    /// `Some` if another cluster has created the topic.
    pub(super) identity: Option<TopicId>,
    /// When the topic was deleted; `None` if it was not.
    pub(super) deleted: Option<Timestamp>,
    /// The new `retention.ms`, if it was [raised](super::retention).
    pub(super) extended_retention_ms: Option<i64>,
    /// Plans of the topic's table that were being written when the cluster was lost.
    pub(super) unfinished: UnfinishedFiles,
}

/// The recoverable state of a partition.
#[derive(Clone, Debug)]
pub(super) struct SurveyedPartition {
    /// The archived records; `None` if there never were any.
    pub(super) records: Option<Survivor>,
    /// The rows of the partition's table, if it has one.
    pub(super) rows: Option<TableProgress>,
    /// The offset at which the log continues. It lies beyond the archive's end if the table, a group or the
    /// saved progress shows that lost records had those offsets.
    pub(super) next_offset: Offset,
    /// Everything that was written before this time is archived, if that is known.
    pub(super) complete_until: Option<Timestamp>,
}

/// Progress of the partition's table.
#[derive(Clone, Copy, Debug)]
pub(super) struct TableProgress {
    pub(super) end: Offset,
    pub(super) plans: u64,
    pub(super) epoch: LeaderEpoch,
}

impl SurveyedPartition {
    pub(super) const EMPTY: Self = Self {
        records: None,
        rows: None,
        next_offset: Offset::ZERO,
        complete_until: None,
    };

    /// The first offset that can be read.
    pub(super) fn start(&self) -> Offset {
        let records = self.records.as_ref();
        records.map_or(self.next_offset, |records| records.range.start)
    }

    /// End of the archived records.
    pub(super) fn end(&self) -> Offset {
        let records = self.records.as_ref();
        records.map_or(self.next_offset, |records| records.range.end)
    }

    /// End of the archived records; 0 if there never were any.
    pub(super) fn archived_end(&self) -> Offset {
        let records = self.records.as_ref();
        records.map_or(Offset::ZERO, |records| records.range.end)
    }

    /// The offsets within the archive whose objects are missing.
    pub(super) fn gaps(&self) -> &[Range<Offset>] {
        let gaps = self
            .records
            .as_ref()
            .and_then(|records| records.gaps.as_deref());
        gaps.unwrap_or_default()
    }

    /// Whether the archive has any record from `offset` on.
    pub(super) fn has_records_from(&self, offset: Offset) -> bool {
        let records = self.records.as_ref();
        records.is_some_and(|records| records.range.end > records.range.start.max(offset))
    }

    /// Makes the log continue at `offset`, if that is later.
    pub(super) fn skip_to(&mut self, offset: Offset) {
        // One placeholder has to cover the skipped offsets. A larger jump cannot be a real record's offset.
        if offset.since(self.archived_end()) <= PLACEHOLDER_OFFSETS_MAX {
            self.next_offset = self.next_offset.max(offset);
        }
    }
}

impl SurveyedTopic {
    /// A mirror topic skips no offsets for lost records, because its source still has them.
    fn continue_mirror(&mut self) {
        for (partition, linked) in self
            .partitions
            .iter_mut()
            .zip(self.link.iter().flat_map(|link| &link.partitions))
        {
            partition.next_offset = partition
                .records
                .as_ref()
                .map_or(linked.start, |records| records.range.end);
        }
    }

    fn has_records(&self) -> bool {
        let mut partitions = self.partitions.iter();
        partitions.any(|partition| partition.has_records_from(Offset::ZERO))
    }

    /// Describes a deleted topic. `retention` is how long archives of deleted topics are kept.
    pub(super) fn report(&self, retention: Duration) -> DeletedTopic {
        let found = self
            .partitions
            .iter()
            .filter_map(|found| found.records.as_ref());
        let records = found
            .clone()
            .map(|records| records.range.end.since(records.range.start));
        let newest = found.map(|records| records.newest.millis()).max();
        let retention = i64::try_from(retention.as_millis()).unwrap_or(i64::MAX);
        let deleted = self.deleted.map(Timestamp::millis);
        DeletedTopic {
            topic: self.name.to_string(),
            id: self.id.to_string(),
            deleted,
            kept_until: deleted.map(|deleted| deleted.saturating_add(retention)),
            partitions: self.partitions.len(),
            records: records.sum(),
            newest: newest.filter(|newest| *newest >= 0),
        }
    }
}

/// Surveys a whole cluster. `defaults` are the values of settings that a topic does not have
/// itself.
pub(super) async fn survey(
    store: Arc<dyn ObjectStore>,
    defaults: Arc<TopicConfig>,
) -> Result<Survey, RecoveryError> {
    // 1. Read the topic list, and find the end of each partition's archive.
    let founder = founder_of_archive(&*store).await?;
    let mut topic_list = read_topic_list(store.clone()).await?;
    let entries = topic_list["topics"].as_array().into_iter().flatten();
    let topics: Option<Vec<_>> = entries.map(|entry| parse_topic(entry, &defaults)).collect();
    let mut topics = topics.ok_or_else(damaged_topic_list)?;
    let mut warnings = gaps::add_unlisted_partitions(&*store, &mut topics).await?;
    find_records(&store, &founder, &mut topics).await?;

    // 2. Read the group offsets and the progress that each broker has saved.
    let groups = read_all(&*store, layout::GROUPS_PREFIX).await?;
    let progress = read_all(&*store, layout::PROGRESS_PREFIX).await?;
    let lost_groups = groups.damaged.iter().map(|key| {
        format!(
            "{key} is damaged: groups that only this object had start where auto.offset.reset says"
        )
    });
    let lost_progress = progress.damaged.iter().map(|key| {
        format!("{key} is damaged: groups may repeat more work, and new records may get the offsets of lost ones")
    });
    warnings.extend(lost_groups.chain(lost_progress));
    warnings.extend(gaps::warnings(&topics));
    let topic_ids = topics
        .iter()
        .flat_map(|topic| [Some(topic.id), topic.identity]);
    let topic_ids = topic_ids.flatten().map(|id| id.to_string()).collect();
    let mut saved = SavedGroups {
        subscription_starts: push::subscription_starts(
            &topic_list["settings"]["pushes"],
            &topic_ids,
        ),
        ..SavedGroups::of(groups.objects)
    };
    saved.retain_topics(&topic_ids);

    // 3. Skip the offsets that lost records are known to have had. A new record below a committed offset,
    //    or below the start of a subscription, would never be delivered.
    skip_committed_offsets(&saved.subscription_starts, &mut topics);
    skip_committed_offsets(&saved.latest, &mut topics);
    let safe_until = apply_progress(&progress, &mut topics, &defaults);
    topics.iter_mut().for_each(SurveyedTopic::continue_mirror);
    warnings.extend(find_rows(&store, &mut topics, &defaults).await?);

    // 4. Choose the groups' offsets. This comes last, because a partition without archived records starts
    //    at the offset that step 3 has found.
    let positions = saved.positions(&topics, safe_until);
    let groups = positions
        .iter()
        .map(|(group, position)| (group.clone(), position.offsets.clone()));
    Ok(Survey {
        written: topic_list["written"].as_i64().unwrap_or(0),
        topics,
        settings: topic_list["settings"].take(),
        groups: groups.collect(),
        share_groups: (saved.latest.iter())
            .filter(|(_, saved)| offsets::is_share_group(saved))
            .map(|(group, _)| group.clone())
            .collect(),
        positions,
        safe_until,
        next_producer_id: topic_list["next_producer_id"].as_i64().unwrap_or(0).max(0),
        warnings,
    })
}

/// Reads the ids and names of the topics that the archive lists.
pub(super) async fn listed_topics(
    store: Arc<dyn ObjectStore>,
) -> Result<BTreeMap<TopicId, TopicName>, RecoveryError> {
    let topic_list = read_topic_list(store).await?;
    let listed = topic_list["topics"].as_array().into_iter().flatten();
    let topics = listed.filter_map(|topic| {
        let name = TopicName::new(topic["name"].as_str()?).ok()?;
        Some((TopicId::parse(topic["id"].as_str()?)?, name))
    });
    Ok(topics.collect())
}

/// Lists the deleted topics that can be restored, the last deleted first, optionally only those
/// with a given name.
pub(super) async fn deleted_topics(
    store: &Arc<dyn ObjectStore>,
    founder: &str,
    name: Option<String>,
    defaults: &TopicConfig,
) -> Result<Vec<SurveyedTopic>, RecoveryError> {
    let markers = deleted::markers(&**store).await?.into_iter();
    let markers = markers.map(|(_, marker)| marker);
    let named = markers.filter(|marker| {
        name.as_ref()
            .is_none_or(|name| marker["name"] == name.as_str())
    });
    let mut topics: Vec<_> = named
        .filter_map(|marker| parse_topic(&marker, defaults))
        .collect();
    topics.sort_by_key(|topic| Reverse(topic.deleted));
    find_records(store, founder, &mut topics).await?;
    Ok(topics)
}

/// Finds the deleted topic that `selector` selects. If it contains only a name, this is the last
/// deleted topic that has records.
pub(super) async fn survey_deleted(
    store: &Arc<dyn ObjectStore>,
    founder: &str,
    selector: &DeletedTopicSelector,
    defaults: &TopicConfig,
) -> Result<Survey, RecoveryError> {
    let mut topics = deleted_topics(store, founder, Some(selector.topic.clone()), defaults).await?;
    let chosen = match (selector.id, selector.at) {
        (Some(id), _) => topics.iter().position(|topic| topic.id == id),
        // The first topic that was deleted after that time.
        (None, Some(at)) => topics.iter().rposition(|topic| topic.deleted >= Some(at)),
        (None, None) => {
            let with_records = topics.iter().position(SurveyedTopic::has_records);
            with_records.or((!topics.is_empty()).then_some(0))
        }
    };
    let chosen = chosen.ok_or_else(|| RecoveryError::NotDeleted(selector.topic.clone()))?;
    let mut topic = SurveyedTopic {
        link: None,
        ..topics.swap_remove(chosen)
    };
    let warnings = find_rows(store, std::slice::from_mut(&mut topic), defaults).await?;
    Ok(Survey {
        written: topic.deleted.map_or(0, Timestamp::millis),
        topics: vec![topic],
        settings: Value::Null,
        groups: Map::new(),
        share_groups: BTreeSet::new(),
        positions: BTreeMap::new(),
        safe_until: None,
        next_producer_id: 0,
        warnings,
    })
}

async fn read_topic_list(store: Arc<dyn ObjectStore>) -> Result<Value, RecoveryError> {
    match documents::read_topic_list(store).await? {
        Document::Found(list) => check_version(&layout::topics_key(), list),
        Document::Absent => Err(StoreError::NotFound(layout::topics_key()).into()),
        Document::Damaged => Err(damaged_topic_list()),
    }
}

fn damaged_topic_list() -> RecoveryError {
    RecoveryError::Snapshot(format!("{} is damaged", layout::topics_key()))
}

/// The objects of one kind that the brokers have written, one each.
struct BrokerObjects {
    objects: Vec<Value>,
    damaged: Vec<ObjectKey>,
}

/// Reads the objects with a prefix. Damaged ones are only listed, because they must not prevent the
/// recovery of intact records.
async fn read_all(store: &dyn ObjectStore, prefix: &str) -> Result<BrokerObjects, RecoveryError> {
    let documents = documents::read_all(store, prefix).await?;
    let found = documents.found.into_iter();
    let objects = found.map(|(key, object)| check_version(&key, object));
    Ok(BrokerObjects {
        objects: objects.collect::<Result<_, _>>()?,
        damaged: documents.damaged,
    })
}

fn check_version(key: &ObjectKey, value: Value) -> Result<Value, RecoveryError> {
    match value["version"].as_u64() {
        Some(VERSION) => Ok(value),
        version => {
            let version = version.unwrap_or(0);
            let reason = format!("{key} has version {version}, but this broker supports {VERSION}");
            Err(RecoveryError::Snapshot(reason))
        }
    }
}

/// Parses an entry of the topic list, or a deletion marker. The partitions are filled in later.
fn parse_topic(value: &Value, defaults: &TopicConfig) -> Option<SurveyedTopic> {
    let configs = value["configs"].as_object()?.iter();
    let configs = configs.map(|(key, value)| Some((key.clone(), value.as_str()?.to_owned())));
    let configs: Configs = configs.collect::<Option<_>>()?;
    let count = usize::try_from(value["partitions"].as_u64()?).ok()?;
    Some(SurveyedTopic {
        name: TopicName::new(value["name"].as_str()?).ok()?,
        id: TopicId::parse(value["id"].as_str()?)?,
        replicas: usize::try_from(value["replicas"].as_u64()?).ok()?,
        is_archived: defaults.with(&configs).remote.is_enabled,
        configs,
        partitions: vec![SurveyedPartition::EMPTY; count],
        link: super::mirrors::parse_link(&value["mirror"])
            .filter(|link| link.partitions.len() == count),
        identity: value["identity"].as_str().and_then(TopicId::parse),
        deleted: value["deleted"].as_i64().map(Timestamp),
        extended_retention_ms: None,
        unfinished: UnfinishedFiles::default(),
    })
}

/// Finds the archived records of each partition.
async fn find_records(
    store: &Arc<dyn ObjectStore>,
    founder: &str,
    topics: &mut [SurveyedTopic],
) -> Result<(), RecoveryError> {
    let permits = Arc::new(Semaphore::new(CONCURRENT_LOOKUPS_MAX));
    let mut lookups = JoinSet::new();
    for (number, topic) in topics.iter().enumerate() {
        for index in 0..topic.partitions.len() {
            let owner = ArchiveOwner {
                cluster_id: founder.to_owned(),
                topic: topic.name.clone(),
                group: GroupId {
                    topic_id: topic.id,
                    partition: PartitionIndex(i32::try_from(index).unwrap_or(i32::MAX)),
                },
            };
            let store = store.clone();
            let permits = permits.clone();
            spawn_in(&mut lookups, async move {
                let _permit = permits.acquire().await;
                let found = PartitionArchive::survivor(&*store, &owner).await;
                (number, index, found)
            });
        }
    }
    while let Some(joined) = lookups.join_next().await {
        let (number, index, found) = joined.expect("nothing there panics");
        let partition = &mut topics[number].partitions[index];
        partition.records = found?;
        partition.next_offset = partition.end();
        if let Some(records) = &partition.records {
            partition.skip_to(records.transactions_end);
        }
    }
    Ok(())
}

/// The offsets that brokers have saved.
#[derive(Default)]
struct SavedGroups {
    /// The last offsets of each group.
    latest: Map<String, Value>,
    /// The offsets at which the groups of push subscriptions have begun, in the order of the partitions.
    subscription_starts: Map<String, Value>,
    history: History,
    /// The time of the last offsets, for groups whose broker was of a version that kept no history.
    without_history: BTreeMap<String, i64>,
}

impl SavedGroups {
    /// Combines the objects of all brokers. If two have offsets of the same group, the later ones count.
    fn of(mut objects: Vec<Value>) -> Self {
        objects.sort_by_key(|object| object["written"].as_i64());
        let mut saved = Self::default();
        let mut listed_at = BTreeMap::new();
        for object in &objects {
            saved.history.merge(History::read(object));
            let written = object["written"].as_i64();
            for (group, offsets) in object["groups"].as_object().into_iter().flatten() {
                saved.latest.insert(group.clone(), offsets.clone());
                listed_at.insert(group.as_str(), written.unwrap_or(0));
                match written.filter(|_| object["history"].is_null()) {
                    Some(at) => saved.without_history.insert(group.clone(), at),
                    None => saved.without_history.remove(group),
                };
            }
        }
        // After a group has moved, its old coordinator may write before the new one does. The
        // offsets are then only in the history.
        for (group, sample) in saved.history.newest() {
            if listed_at.get(group).is_some_and(|at| *at >= sample.at) {
                continue;
            }
            saved.without_history.remove(group);
            match sample.offsets.as_array().is_none_or(Vec::is_empty) {
                true => saved.latest.remove(group),
                false => saved
                    .latest
                    .insert(group.to_owned(), sample.offsets.clone()),
            };
        }
        saved
    }

    /// Removes the offsets of topics that have none of these ids, and the groups that have no others. Groups are saved
    /// less often than topics, so a topic may have been deleted and created again since.
    fn retain_topics(&mut self, topic_ids: &BTreeSet<String>) {
        self.history.retain_topics(topic_ids);
        self.latest.retain(|_, saved| {
            offsets::retain_topics(saved, topic_ids);
            offsets::parse(saved).next().is_some()
        });
    }

    /// Chooses the offsets at which each group continues.
    fn positions(
        &self,
        topics: &[SurveyedTopic],
        safe_until: Option<i64>,
    ) -> BTreeMap<String, Position> {
        let topics: BTreeMap<_, _> = topics
            .iter()
            .map(|topic| (topic.name.as_str(), topic))
            .collect();
        let log_start = |topic: &str, index: u64| {
            let partition = topics
                .get(topic)
                .and_then(|topic| topic.partitions.get(index as usize));
            partition.map_or(i64::MAX, |partition| partition.start().get())
        };
        let positions = self.latest.iter().map(|(group, latest)| {
            // A group without a history has only its last offsets, so it gets these even if they are too new.
            let until = self.without_history.get(group).copied().or(safe_until);
            let start = |topic: &str, index: u64| {
                let subscription_start = self.subscription_start(group, topic, index);
                log_start(topic, index).max(subscription_start.unwrap_or(0))
            };
            let position = self
                .history
                .position(group, latest, until.unwrap_or(i64::MAX), start);
            (group.clone(), position)
        });
        positions.collect()
    }

    /// The offset at which the push subscription with this group started in a partition. Going back further
    /// would deliver records from before the subscription.
    fn subscription_start(&self, group: &str, topic: &str, index: u64) -> Option<i64> {
        let entry =
            offsets::SavedOffset::parse(&self.subscription_starts.get(group)?[index as usize])?;
        (entry.topic == topic).then_some(entry.offset)
    }
}

/// Moves logs beyond the offsets that consumers committed: the lost records there were read, so no
/// other records may get their offsets.
fn skip_committed_offsets(groups: &Map<String, Value>, topics: &mut [SurveyedTopic]) {
    let by_name = topics.iter_mut();
    let mut by_name: BTreeMap<String, &mut SurveyedTopic> = by_name
        .map(|topic| (topic.name.as_str().to_owned(), topic))
        .collect();
    for committed in groups.values().flat_map(offsets::parse) {
        if let Some(topic) = by_name.get_mut(committed.topic)
            && let Some(partition) = topic.partitions.get_mut(committed.partition as usize)
            && let Some(offset) = Offset::checked(committed.offset)
        {
            partition.skip_to(offset);
        }
    }
}

/// Collects the log ends that all brokers have saved, by topic id and partition.
fn parse_progress(progress: &BrokerObjects) -> BTreeMap<(String, u64), Vec<Moment>> {
    let mut moments: BTreeMap<(String, u64), Vec<Moment>> = BTreeMap::new();
    for value in &progress.objects {
        for partition in value["partitions"].as_array().into_iter().flatten() {
            let (Some(topic), Some(index)) = (partition[0].as_str(), partition[1].as_u64()) else {
                continue;
            };
            let saved = partition[2].as_array().into_iter().flatten();
            let saved = saved.filter_map(|moment| {
                Some(Moment {
                    at: Timestamp(moment[0].as_i64()?),
                    end: Offset::checked(moment[1].as_i64()?)?,
                })
            });
            let known = moments.entry((topic.to_owned(), index)).or_default();
            known.extend(saved);
        }
    }
    moments
}

/// Moves each archived partition beyond the last known end of its log, and sets the time up to which it
/// is completely archived. Returns the earliest of these times, which is [`Survey::safe_until`].
///
/// Archives of earlier versions contain no progress.
fn apply_progress(
    progress: &BrokerObjects,
    topics: &mut [SurveyedTopic],
    defaults: &TopicConfig,
) -> Option<i64> {
    let mut moments = parse_progress(progress);
    let mut times = Vec::new();
    for topic in topics.iter_mut().filter(|topic| topic.is_archived) {
        let id = topic.id.to_string();
        for (index, partition) in (0..).zip(&mut topic.partitions) {
            let known = moments.remove(&(id.clone(), index)).unwrap_or_default();
            // Consumers may have read all records that existed then.
            if let Some(end) = known.iter().map(|moment| moment.end).max() {
                partition.skip_to(end);
            }
            let first_gap = partition.gaps().first().map(|gap| gap.start);
            partition.complete_until =
                complete_until(&known, first_gap.unwrap_or(partition.archived_end()));
            // A partition without progress is newer than the saved progress, and can be ignored. But if an
            // object is damaged, its progress may have been there, and ignoring it could let groups skip
            // work.
            let has_existed = !known.is_empty() || !progress.damaged.is_empty();
            if has_existed && !defaults.with(&topic.configs).remote.copy_disabled {
                let whole = partition.records.as_ref().filter(|_| first_gap.is_none());
                let newest = whole.map(|records| records.newest);
                times.push(
                    partition
                        .complete_until
                        .or(newest)
                        .map_or(0, Timestamp::millis),
                );
            }
        }
    }
    times.into_iter().min()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// What a broker finds when it saves its groups.
    #[derive(Clone, Copy, Debug)]
    enum Group {
        At(i64),
        Elsewhere,
        Deleted,
    }

    /// Lets two brokers save a group in this order, and checks the offset that a recovery finds.
    fn check(saves: &[(usize, Group)], expected: Option<i64>) {
        let mut objects = vec![Value::Null; 2];
        for (now, (broker, group)) in (1..).zip(saves) {
            let mut groups = Map::new();
            if let Group::At(offset) = group {
                groups.insert("app".to_owned(), json!([["in", 0, offset]]));
            }
            let mut history = History::read(&objects[*broker]);
            history.record(&groups, |_| !matches!(group, Group::Elsewhere), now);
            objects[*broker] = history.object_with(&groups);
            objects[*broker]["written"] = now.into();
        }
        let positions = SavedGroups::of(objects).positions(&[], None);
        let found = positions.get("app").map(|position| &position.offsets);
        let expected = expected.map(|offset| json!([["in", 0, offset]]));
        assert_eq!(found, expected.as_ref(), "{saves:?}");
    }

    #[test]
    fn a_group_is_found_while_it_moves_but_not_after_it_was_deleted() {
        use Group::{At, Deleted, Elsewhere};
        check(&[(0, At(40)), (0, Elsewhere)], Some(40));
        check(&[(0, At(40)), (1, At(50)), (0, Elsewhere)], Some(50));
        check(&[(0, At(40)), (1, At(50)), (1, Elsewhere)], Some(50));
        check(&[(0, At(40)), (1, At(50)), (0, At(40))], Some(40));
        check(&[(0, At(40)), (0, Deleted)], None);
        check(&[(0, At(40)), (1, At(50)), (1, Deleted)], None);
        check(&[(0, At(40)), (0, Deleted), (0, At(7))], Some(7));
    }
}
