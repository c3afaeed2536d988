//! Writes the state that a recovery needs in addition to the archived records.
//!
//! The controller writes the list of topics, with their settings and the next producer id, whenever
//! it changes. Each broker writes the committed offsets of the groups that it coordinates, and for
//! the partitions that it leads, the time up to which they are archived.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::{Arc, Weak};
use std::time::Duration;

use klamm_archive::completeness::Moment;
use klamm_archive::table::record_prefixes;
use klamm_archive::{ListTrouble, OpenArchive, worker};
use klamm_control_plane::coordinator::{offsets_partition, topic_ids};
use klamm_coordinator::GroupOffsets;
use klamm_coordinator::request::OffsetFetch;
use klamm_data_plane::opening::topic_config;
use klamm_data_plane::tasks;
use klamm_metadata::{MetadataImage, ResourceKind, TopicImage};
use klamm_model::{Instant, Timestamp, TopicId, TopicPartition};
use klamm_tiering::{Document, ObjectKey, StoreError, layout};
use serde_json::{Map, Value, json};
use tokio::sync::Mutex;

use super::history::History;
use super::offsets::{self, GroupKind};
use super::{Recovery, RecoveryError};
use super::{claim, deleted, documents, mirrors, settings};

/// How often to check for changed topics. Groups change constantly, so they are written less often.
const TOPICS_INTERVAL: Duration = Duration::from_secs(10);

/// How often to remove deleted topics whose retention time is over, unless that time is shorter
/// than this interval.
const SWEEP_INTERVAL: Duration = Duration::from_secs(60 * 60);

/// The state of the snapshot writer on this broker.
#[derive(Default)]
pub(super) struct Snapshots {
    is_writing: Cell<bool>,
    /// The last image that was searched for archived topics.
    last_checked_image: Cell<Weak<MetadataImage>>,
    topics_checked_at: Cell<Option<Instant>>,
    groups_checked_at: Cell<Option<Instant>>,
    swept_at: Cell<Option<Instant>>,
    /// The topic list as this broker last wrote it. Null forces the next write.
    topics: RefCell<Value>,
    /// The object with this broker's groups as it was last written; null before the first write.
    groups: RefCell<Value>,
    /// `None` until it has been read from the archive.
    history: RefCell<Option<History>>,
    /// Topics that were deleted since the list of topics was last written.
    deleted: RefCell<Vec<Value>>,
    /// Whether the operator has declared the disks right, so that a damaged topic list may be replaced once.
    pub(super) replaces_damaged_list: Cell<bool>,
    /// Held while deletion markers are written, and while deleted topics are removed or restored.
    pub(super) deletion_lock: Mutex<()>,
}

/// How often to check whether anything has to be written.
pub const INTERVAL: Duration = Duration::from_secs(1);

/// Starts to write the snapshots if they are due, or opens the archive if this broker needs it.
pub fn tick(recovery: &Rc<Recovery>) {
    if super::has_unrecovered_cluster(recovery) || recovery.shard.config().archive.is_drill() {
        return;
    }
    if let Some(archive) = recovery.archiver.opened() {
        write_when_due(recovery, &archive);
        return;
    }
    // The archive may be a new one when it is open again, so forget what was written to the old one.
    recovery.snapshots.topics.take();
    recovery.snapshots.groups.take();
    if recovery.archiver.place.is_some() && needs_archive(recovery) {
        recovery.archiver.open_when_needed();
    }
}

/// Makes this broker write its snapshots again at once. Call it on an order to keep the disks: another cluster or run may
/// have replaced them without this broker noticing.
pub fn write_again(recovery: &Recovery) {
    let snapshots = &recovery.snapshots;
    snapshots.topics.take();
    snapshots.groups.take();
    snapshots.topics_checked_at.take();
    snapshots.groups_checked_at.take();
}

/// Whether the cluster has archived topics. Then this broker needs the archive even without a replica of
/// them: it may be the controller, or coordinate groups.
///
/// Each metadata image is searched only once. Further calls with the same image return `false`.
fn needs_archive(recovery: &Recovery) -> bool {
    let image = recovery.shard.image();
    let last_checked_image = recovery
        .snapshots
        .last_checked_image
        .replace(Arc::downgrade(&image));
    !last_checked_image.ptr_eq(&Arc::downgrade(&image))
        && image
            .topics()
            .any(|topic| is_archived(recovery, &image, topic))
}

fn is_archived(recovery: &Recovery, image: &MetadataImage, topic: &TopicImage) -> bool {
    let config = topic_config(&recovery.shard.config(), image, topic.name.as_str());
    config.remote.is_enabled
}

fn write_when_due(recovery: &Rc<Recovery>, archive: &Rc<OpenArchive>) {
    let snapshots = &recovery.snapshots;
    let now = recovery.shard.clock.now();
    let interval = recovery
        .shard
        .config()
        .archive
        .interval
        .min(TOPICS_INTERVAL);
    if start_if_due(&snapshots.topics_checked_at, now, interval)
        && !snapshots.is_writing.replace(true)
    {
        tasks::spawn(write(recovery.clone(), archive.clone()));
    }
}

/// Returns whether `interval` has passed since `last`. If so, the next interval starts at `now`.
fn start_if_due(last: &Cell<Option<Instant>>, now: Instant, interval: Duration) -> bool {
    let is_due = last.get().is_none_or(|last| now.since(last) >= interval);
    if is_due {
        last.set(Some(now));
    }
    is_due
}

async fn write(recovery: Rc<Recovery>, archive: Rc<OpenArchive>) {
    let snapshots = &recovery.snapshots;
    claim::renew(&recovery, &archive).await;
    let deletion_lock = snapshots.deletion_lock.lock().await;
    let mut result = write_topics(&recovery, &archive).await;
    drop(deletion_lock);
    let interval = recovery.shard.config().archive.interval;
    if start_if_due(
        &snapshots.groups_checked_at,
        recovery.shard.clock.now(),
        interval,
    ) {
        // Read the offsets before the progress. A recovery uses offsets only if all partitions are known to
        // be archived up to the time of the read, and only progress from after the read can show that.
        let groups = coordinated_groups(&recovery);
        let read_at = recovery.shard.checked_wall();
        let mut groups_result = write_progress(&recovery, &archive).await;
        if let Some(groups) = groups {
            groups_result =
                groups_result.and(write_groups(&recovery, &archive, groups, read_at).await);
        }
        result = result.and(groups_result.map_err(RecoveryError::from));
    }
    if let Err(error) = result {
        tracing::warn!(%error, "the list of topics and consumer groups cannot be written to the archive at the moment: a recovery would restore an older state");
    }
    snapshots.is_writing.set(false);
}

/// Waits until the metadata image is up to date, and writes the topic list and the deletion markers. The
/// caller holds [`Snapshots::deletion_lock`].
pub(super) async fn write_topics_now(
    recovery: &Rc<Recovery>,
    archive: &Rc<OpenArchive>,
) -> Result<(), RecoveryError> {
    while recovery.shard.is_controller() && recovery.controller.lag() > 0 {
        recovery.controller.advanced().await;
    }
    write_topics(recovery, archive).await
}

/// Writes the topics if this is the controller and its image is up to date.
async fn write_topics(
    recovery: &Rc<Recovery>,
    archive: &Rc<OpenArchive>,
) -> Result<(), RecoveryError> {
    let snapshots = &recovery.snapshots;
    if !recovery.shard.is_controller() {
        // The new controller writes them.
        snapshots.topics.take();
        snapshots.deleted.take();
        recovery.archiver.list_trouble.take();
        return Ok(());
    }
    // An outdated image may lack topics, which would then be marked as deleted.
    if recovery.controller.lag() > 0 {
        return Ok(());
    }
    let now = recovery.shard.checked_wall();
    if *snapshots.topics.borrow() != topic_list(recovery) || !snapshots.deleted.borrow().is_empty()
    {
        replace_list(recovery, archive, now).await?;
    }
    let interval = recovery
        .shard
        .config()
        .archive
        .deleted_retention
        .min(SWEEP_INTERVAL);
    match start_if_due(&snapshots.swept_at, recovery.shard.clock.now(), interval) {
        true => Ok(deleted::sweep(recovery, archive, now).await?),
        false => Ok(()),
    }
}

/// The content of the list of topics.
fn topic_list(recovery: &Recovery) -> Value {
    json!({
        "topics": topic_entries(recovery),
        "settings": settings::to_json(&recovery.shard),
        "next_producer_id": recovery.shard.image().next_producer_id().0,
    })
}

/// Replaces the topic list in the archive, and writes a deletion marker for each topic that leaves it.
async fn replace_list(
    recovery: &Rc<Recovery>,
    archive: &OpenArchive,
    now: Timestamp,
) -> Result<(), RecoveryError> {
    let snapshots = &recovery.snapshots;
    let old_list = read_replaceable_list(recovery, archive).await?;
    let content = topic_list(recovery);
    let is_changed = ["topics", "settings"]
        .iter()
        .any(|part| old_list[part] != content[part]);

    // 1. Check the generation before anything is written. Topics that only a newer list has were not
    //    deleted: this cluster is a backup or a copy that never had them.
    claim::check_list_not_newer(recovery, &old_list).await?;
    if is_changed {
        claim::raise_for_changed_list(recovery, archive).await?;
    }
    let generation = recovery.shard.image().archive_generation();

    // 2. Save the deleted topics and earlier table prefixes, for which the old list may be the only record.
    //    Topics that are deleted during the write stay queued for the next round.
    let deleted_count = snapshots.deleted.borrow().len();
    let mut candidates = snapshots.deleted.borrow().clone();
    candidates.extend(old_list["topics"].as_array().into_iter().flatten().cloned());
    deleted::write_markers(recovery, archive, candidates, now).await?;
    snapshots.deleted.borrow_mut().drain(..deleted_count);
    let listed = content["topics"].as_array().map_or(&[][..], Vec::as_slice);
    record_earlier_prefixes(archive, &old_list["topics"], listed).await?;

    // 3. Replace the list.
    let mut new_list = content.clone();
    new_list["cluster_id"] = recovery.shard.cluster_id().into();
    new_list["generation"] = generation.into();
    documents::write_with_time(archive, layout::topics_key(), new_list, now).await?;
    snapshots.topics.replace(content);
    snapshots.replaces_damaged_list.set(false);
    Ok(())
}

/// Reads the topic list that is about to be replaced; null if there is none.
async fn read_replaceable_list(
    recovery: &Recovery,
    archive: &OpenArchive,
) -> Result<Value, RecoveryError> {
    let reading = documents::read_topic_list(archive.store.clone());
    match archive.run(reading).await? {
        Document::Found(list) => Ok(list),
        Document::Absent => Ok(Value::Null),
        Document::Damaged if recovery.snapshots.replaces_damaged_list.get() => Ok(Value::Null),
        // Its generation is unknown, so these disks may be a backup that lacks some of its topics.
        Document::Damaged => {
            let trouble = ListTrouble::Damaged;
            recovery.archiver.list_trouble.set(Some(trouble));
            Err(trouble.into())
        }
    }
}

/// Records the prefixes that tables had when the topics were last listed, if they have changed. The
/// brokers record new ones themselves, but earlier versions did not.
async fn record_earlier_prefixes(
    archive: &OpenArchive,
    old_topics: &Value,
    current_topics: &[Value],
) -> Result<(), StoreError> {
    let current_topics = current_topics
        .iter()
        .map(|topic| (topic["id"].as_str(), topic));
    let current_topics: BTreeMap<_, _> = current_topics.collect();
    for topic in old_topics.as_array().into_iter().flatten() {
        let id = topic["id"].as_str();
        let (Some(topic_id), Some(current)) =
            (id.and_then(TopicId::parse), current_topics.get(&id))
        else {
            continue;
        };
        let prefixes = ["klamm.table.prefix", "klamm.table.error.prefix"];
        let prefixes_of = |topic: &Value| {
            prefixes.map(|name| topic["configs"][name].as_str().unwrap_or("").to_owned())
        };
        let earlier = prefixes_of(topic);
        if earlier != prefixes_of(current) {
            let store = archive.store.clone();
            let recording =
                archive.run(async move { record_prefixes(&*store, topic_id, &earlier).await });
            recording.await?;
        }
    }
    Ok(())
}

async fn write_groups(
    recovery: &Rc<Recovery>,
    archive: &Rc<OpenArchive>,
    groups: CoordinatedGroups,
    at: Timestamp,
) -> Result<(), StoreError> {
    let snapshots = &recovery.snapshots;
    // Do not start with an empty object: it would replace offsets of a lost cluster that may still be needed.
    if groups.offsets.is_empty() && snapshots.groups.borrow().is_null() {
        return Ok(());
    }
    let key = layout::groups_key(recovery.shard.node_id);
    let mut history = match snapshots.history.take() {
        Some(history) => history,
        None => read_history(archive, key.clone()).await?,
    };
    let is_coordinated = |group: &str| {
        let partition = offsets_partition(&recovery.shard, group);
        partition.is_some_and(|partition| groups.partitions.contains(&partition))
    };
    history.record(&groups.offsets, is_coordinated, at.millis());
    let mut content = history.object_with(&groups.offsets);
    content["cluster_id"] = recovery.shard.cluster_id().into();
    snapshots.history.replace(Some(history));
    if *snapshots.groups.borrow() != content {
        documents::write_with_time(archive, key, content.clone(), at).await?;
        snapshots.groups.replace(content);
    }
    Ok(())
}

async fn read_history(archive: &OpenArchive, key: ObjectKey) -> Result<History, StoreError> {
    let store = archive.store.clone();
    archive
        .run(async move {
            Ok(match documents::read(&*store, &key).await? {
                Document::Found(object) => History::read(&object),
                Document::Absent => History::default(),
                Document::Damaged => {
                    tracing::warn!(%key, "the saved offsets of groups are damaged, and are replaced: a recovery may let \
                        these groups repeat more work");
                    History::default()
                }
            })
        })
        .await
}

/// Writes the time up to which each partition led here is archived. Writes even if nothing has
/// changed, because the object also shows that the archive's [owner](super::owner) is running.
///
/// Each partition is written as `[topic id, partition, [[time, log end offset], ...]]`.
async fn write_progress(
    recovery: &Rc<Recovery>,
    archive: &Rc<OpenArchive>,
) -> Result<(), StoreError> {
    let partitions = recovery.shard.partitions().into_iter();
    let led = partitions.filter(|partition| partition.driver().is_leader());
    let progress = led.filter_map(|partition| {
        worker::note_end(&recovery.archiver, &partition);
        let moments = recovery
            .archiver
            .partition(&partition)
            .local()
            .moments
            .all();
        let moments = moments
            .iter()
            .map(|Moment { at, end }| json!([at.millis(), end.get()]));
        let moments: Vec<_> = moments.collect();
        let topic = partition.topic_id().to_string();
        let index = partition.id().partition.0;
        (!moments.is_empty()).then(|| json!([topic, index, moments]))
    });
    let progress: Vec<_> = progress.collect();
    if progress.is_empty() {
        return Ok(());
    }
    let key = layout::progress_key(recovery.shard.node_id);
    let interval = recovery.shard.config().archive.interval;
    let progress = json!({
        "partitions": progress,
        "cluster_id": recovery.shard.cluster_id(),
        "interval_ms": u64::try_from(interval.as_millis()).unwrap_or(u64::MAX),
    });
    documents::write_with_time(archive, key, progress, recovery.shard.checked_wall()).await
}

/// The entries of the topic list: all topics except the internal ones.
fn topic_entries(recovery: &Recovery) -> Vec<Value> {
    let image = recovery.shard.image();
    let all = image.topics().filter(|topic| !topic.name.is_internal());
    all.map(|topic| topic_entry(&image, topic)).collect()
}

fn topic_entry(image: &MetadataImage, topic: &TopicImage) -> Value {
    let first = topic.partitions.first();
    let mut entry = json!({
        "name": topic.name.as_str(),
        "id": topic.id.to_string(),
        "partitions": topic.partitions.len(),
        "replicas": first.map_or(0, |first| first.target().count()),
        "configs": image.configs(ResourceKind::Topic, topic.name.as_str()),
    });
    if let Some(link) = image
        .link(topic.id)
        .and_then(|link| mirrors::link_to_json(link))
    {
        entry["mirror"] = link;
    }
    let identity = image.identity_of(topic.id);
    if identity != topic.id {
        entry["identity"] = identity.to_string().into();
    }
    entry
}

/// Remembers a deleted topic, because the list of topics may not contain it yet. `before` is the
/// last image with the topic.
pub fn topic_deleted(recovery: &Recovery, before: &MetadataImage, topic: &TopicImage) {
    let archiver = &recovery.archiver;
    let needs_marker = archiver.opened().is_some()
        || archiver.place.is_some() && is_archived(recovery, before, topic);
    if recovery.shard.is_controller() && needs_marker {
        let mut entry = topic_entry(before, topic);
        entry["deleted"] = recovery.shard.checked_wall().millis().into();
        recovery.snapshots.deleted.borrow_mut().push(entry);
    }
}

/// The groups of this broker at one moment.
struct CoordinatedGroups {
    /// Committed offsets by group, and the first unfinished records of share groups.
    offsets: Map<String, Value>,
    /// The partitions of the offsets topic from which they were read.
    partitions: BTreeSet<TopicPartition>,
}

/// Reads the offsets of the groups that this broker coordinates; `None` while a coordinator is loading.
fn coordinated_groups(recovery: &Recovery) -> Option<CoordinatedGroups> {
    let id_of = topic_ids(&recovery.shard);
    let read = recovery.coordinators.read_all(|coordinator| {
        let groups = coordinator.list_groups(&[], &[]).into_iter();
        let groups = groups.map(|group| {
            let fetch = OffsetFetch {
                require_stable: false,
                group_id: group.group_id.clone(),
                member: None,
                topics: None,
            };
            (group.group_id, coordinator.fetch_offsets(&fetch, &id_of))
        });
        (
            groups.collect::<Vec<_>>(),
            coordinator.share_offsets(|state| state.start),
        )
    });
    let (committed, share_offsets): (Vec<_>, Vec<_>) = read.ok()?.into_iter().unzip();
    let mut by_group = Map::new();
    for GroupOffsets {
        group,
        topic,
        offsets,
    } in share_offsets.into_iter().flatten()
    {
        let offsets = offsets.into_iter().map(|(partition, start)| {
            offsets::entry(GroupKind::Share, &topic, id_of(&topic), partition, start)
        });
        if let Value::Array(entries) = by_group.entry(group).or_insert(json!([])) {
            entries.extend(offsets);
        }
    }
    for (group, topics) in committed.into_iter().flatten() {
        let offsets = topics.iter().flat_map(|topic| {
            let partitions = topic.partitions.iter();
            partitions.filter_map(|(partition, offset)| {
                let offset = offset.as_ref().ok()?.as_ref()?.offset;
                let id = id_of(&topic.name);
                Some(offsets::entry(
                    GroupKind::Consumer,
                    &topic.name,
                    id,
                    *partition,
                    offset,
                ))
            })
        });
        let offsets: Vec<_> = offsets.collect();
        if !offsets.is_empty() {
            by_group.insert(group, offsets.into());
        }
    }
    Some(CoordinatedGroups {
        offsets: by_group,
        partitions: recovery.coordinators.active_partitions(),
    })
}
