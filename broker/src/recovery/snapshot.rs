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

use bytes::Bytes;
use klamm_archive::completeness::Moment;
use klamm_archive::table::record_prefixes;
use klamm_archive::{Archiver, OpenArchive, worker};
use klamm_coordinator::GroupOffsets;
use klamm_coordinator::request::OffsetFetch;
use klamm_data_plane::opening::topic_config;
use klamm_data_plane::tasks;
use klamm_metadata::{MetadataImage, ResourceKind, TopicImage};
use klamm_model::{Instant, Timestamp, TopicId, TopicPartition};
use klamm_tiering::{ObjectKey, ObjectStore, StoreError, layout};
use serde_json::{Map, Value, json};
use tokio::sync::Mutex;

use super::history::History;
use super::{Recovery, RecoveryError};
use super::{claim, deleted, mirrors, settings};
use crate::coordinator::{offsets_partition, topic_ids};

/// Version of the objects written by this module.
pub(super) const VERSION: u64 = 1;

/// Maximum number of bytes to read from the list of topics.
pub(super) const TOPICS_BYTES_MAX: u64 = 256 << 20;

/// Maximum number of attempts to replace an object while other brokers replace it, too.
const TRIES: usize = 3;

/// How often to check for changed topics. Groups change constantly, so they are written less often.
const TOPICS_INTERVAL: Duration = Duration::from_secs(10);

/// How often to remove deleted topics whose retention time is over, unless that time is shorter
/// than this interval.
const SWEEP_INTERVAL: Duration = Duration::from_secs(60 * 60);

/// The content that was written last, and when.
#[derive(Default)]
pub(super) struct Snapshots {
    is_writing: Cell<bool>,
    /// The last image that was searched for archived topics.
    checked: Cell<Weak<MetadataImage>>,
    topics_at: Cell<Option<Instant>>,
    groups_at: Cell<Option<Instant>>,
    swept_at: Cell<Option<Instant>>,
    topics: RefCell<Value>,
    groups: RefCell<Value>,
    /// `None` until it has been read from the archive.
    history: RefCell<Option<History>>,
    /// Topics that were deleted since the list of topics was last written.
    deleted: RefCell<Vec<Value>>,
    /// Held while deleted topics are noted, removed or restored.
    pub(super) deleted_turn: Mutex<()>,
}

/// How often to check whether anything has to be written.
pub(crate) const INTERVAL: Duration = Duration::from_secs(1);

/// Writes what has changed, if it is due.
pub(crate) fn tend(recovery: &Rc<Recovery>) {
    if super::awaits_order(recovery) {
        return;
    }
    if let Some(archive) = recovery.archiver.opened() {
        write_when_due(recovery, &archive);
        return;
    }
    // The archive may be a new one when it is open again.
    recovery.snapshots.topics.take();
    recovery.snapshots.groups.take();
    if recovery.archiver.place.is_some() && needs_archive(recovery) {
        recovery.archiver.open_when_needed();
    }
}

/// Whether the cluster has archived topics. Then this broker needs the archive even without a replica of
/// them: it may be the controller, or coordinate groups.
fn needs_archive(recovery: &Recovery) -> bool {
    let image = recovery.shard.image();
    let checked = recovery.snapshots.checked.replace(Arc::downgrade(&image));
    !checked.ptr_eq(&Arc::downgrade(&image))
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
    if is_due(&snapshots.topics_at, now, interval) && !snapshots.is_writing.replace(true) {
        tasks::spawn(write(recovery.clone(), archive.clone()));
    }
}

/// Whether `interval` has passed since `last`, which becomes `now` if so.
fn is_due(last: &Cell<Option<Instant>>, now: Instant, interval: Duration) -> bool {
    let is_due = last.get().is_none_or(|last| now.since(last) >= interval);
    if is_due {
        last.set(Some(now));
    }
    is_due
}

async fn write(recovery: Rc<Recovery>, archive: Rc<OpenArchive>) {
    let snapshots = &recovery.snapshots;
    claim::renew(&recovery, &archive).await;
    let turn = snapshots.deleted_turn.lock().await;
    let mut written = write_topics(&recovery, &archive).await;
    drop(turn);
    let interval = recovery.shard.config().archive.interval;
    if is_due(&snapshots.groups_at, recovery.shard.clock.now(), interval) {
        // Progress that is noted after the offsets were read shows when these are safe.
        let groups = groups(&recovery);
        let at = recovery.shard.checked_wall();
        let mut noted = write_progress(&recovery, &archive).await;
        if let Some(groups) = groups {
            noted = noted.and(write_groups(&recovery, &archive, groups, at).await);
        }
        written = written.and(noted.map_err(RecoveryError::from));
    }
    if let Err(error) = written {
        tracing::warn!(%error, "the list of topics and consumer groups cannot be written to the archive at the moment: a recovery would restore an older state");
    }
    snapshots.is_writing.set(false);
}

/// Writes the current topics, and the deleted ones. The caller holds the lock for deleted topics.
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
        recovery.archiver.is_list_newer.set(false);
        return Ok(());
    }
    if recovery.controller.lag() > 0 {
        return Ok(());
    }
    let now = recovery.shard.checked_wall();
    if *snapshots.topics.borrow() != list(recovery) || !snapshots.deleted.borrow().is_empty() {
        replace_list(recovery, archive, now).await?;
    }
    let interval = recovery
        .shard
        .config()
        .archive
        .deleted_retention
        .min(SWEEP_INTERVAL);
    match is_due(&snapshots.swept_at, recovery.shard.clock.now(), interval) {
        true => Ok(deleted::sweep(recovery, archive, now).await?),
        false => Ok(()),
    }
}

/// The content of the list of topics.
fn list(recovery: &Recovery) -> Value {
    json!({
        "topics": topics(recovery),
        "settings": settings::written(&recovery.shard),
        "next_producer_id": recovery.shard.image().next_producer_id().0,
    })
}

/// Replaces the list of topics, and marks those as deleted that it no longer has.
async fn replace_list(
    recovery: &Rc<Recovery>,
    archive: &OpenArchive,
    now: Timestamp,
) -> Result<(), RecoveryError> {
    let snapshots = &recovery.snapshots;
    let key = layout::topics_key();
    let before = written_before(&recovery.archiver, &archive.store, key.clone()).await?;
    let content = list(recovery);
    let is_changed = ["topics", "settings"]
        .iter()
        .any(|part| before[part] != content[part]);
    let generation = claim::succeed_list(recovery, archive, &before, is_changed).await?;
    let count = snapshots.deleted.borrow().len();
    let mut known = snapshots.deleted.borrow().clone();
    known.extend(before["topics"].as_array().into_iter().flatten().cloned());
    deleted::note(recovery, archive, known, now).await?;
    snapshots.deleted.borrow_mut().drain(..count);
    let listed = content["topics"].as_array().map_or(&[][..], Vec::as_slice);
    record_earlier_prefixes(archive, &before["topics"], listed).await?;
    let mut whole = content.clone();
    whole["cluster_id"] = recovery.shard.cluster_id().into();
    whole["generation"] = generation.into();
    replace(archive, key, whole, &RefCell::default(), now).await?;
    snapshots.topics.replace(content);
    Ok(())
}

/// Records the prefixes that tables had when the topics were last listed, if they have changed. The
/// brokers record new ones themselves, but earlier versions did not.
async fn record_earlier_prefixes(
    archive: &OpenArchive,
    before: &Value,
    now: &[Value],
) -> Result<(), StoreError> {
    let now = now.iter().map(|topic| (topic["id"].as_str(), topic));
    let now: BTreeMap<_, _> = now.collect();
    for topic in before.as_array().into_iter().flatten() {
        let id = topic["id"].as_str();
        let (Some(topic_id), Some(now)) = (id.and_then(TopicId::parse), now.get(&id)) else {
            continue;
        };
        let prefixes = ["klamm.table.prefix", "klamm.table.error.prefix"];
        let of = |topic: &Value| {
            prefixes.map(|name| topic["configs"][name].as_str().unwrap_or("").to_owned())
        };
        let earlier = of(topic);
        if earlier != of(now) {
            let store = archive.store.clone();
            let recording =
                archive.run(async move { record_prefixes(&*store, topic_id, &earlier).await });
            recording.await?;
        }
    }
    Ok(())
}

/// Reads an object that an earlier process wrote; null if there is none.
pub(super) async fn written_before(
    archiver: &Archiver,
    store: &Arc<dyn ObjectStore>,
    key: ObjectKey,
) -> Result<Value, StoreError> {
    let store = store.clone();
    let read = archiver.run(async move { store.get_range(&key, 0..TOPICS_BYTES_MAX).await });
    match read.await {
        Ok(bytes) => Ok(serde_json::from_slice(&bytes).unwrap_or_default()),
        Err(StoreError::NotFound(_)) => Ok(Value::Null),
        Err(error) => Err(error),
    }
}

async fn write_groups(
    recovery: &Rc<Recovery>,
    archive: &Rc<OpenArchive>,
    groups: CoordinatedGroups,
    at: Timestamp,
) -> Result<(), StoreError> {
    let snapshots = &recovery.snapshots;
    // After a recovery, the offsets of the lost cluster may still be needed.
    if groups.offsets.is_empty() && snapshots.groups.borrow().is_null() {
        return Ok(());
    }
    let key = layout::groups_key(recovery.shard.node_id);
    let mut history = match snapshots.history.take() {
        Some(history) => history,
        None => {
            History::read(&written_before(&recovery.archiver, &archive.store, key.clone()).await?)
        }
    };
    let is_coordinated = |group: &str| {
        let partition = offsets_partition(&recovery.shard, group);
        partition.is_some_and(|partition| groups.partitions.contains(&partition))
    };
    history.note(&groups.offsets, is_coordinated, at.millis());
    let content = history.object_with(&groups.offsets);
    snapshots.history.replace(Some(history));
    replace(archive, key, content, &snapshots.groups, at).await
}

/// Writes the time up to which each partition led here is archived. Writes even if nothing has
/// changed, because the object also shows that the broker is alive.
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
        let (topic, index) = (partition.topic_id().to_string(), partition.id().partition.0);
        (!moments.is_empty()).then(|| json!([topic, index, moments]))
    });
    let progress: Vec<_> = progress.collect();
    if progress.is_empty() {
        return Ok(());
    }
    let key = layout::progress_key(recovery.shard.node_id);
    let progress = json!({ "partitions": progress });
    let last = RefCell::default();
    replace(archive, key, progress, &last, recovery.shard.checked_wall()).await
}

/// Each topic with its settings, except those that brokers create for themselves.
fn topics(recovery: &Recovery) -> Vec<Value> {
    let image = recovery.shard.image();
    let all = image.topics().filter(|topic| !topic.name.is_internal());
    all.map(|topic| written(&image, topic)).collect()
}

fn written(image: &MetadataImage, topic: &TopicImage) -> Value {
    let first = topic.partitions.first();
    let mut written = json!({
        "name": topic.name.as_str(),
        "id": topic.id.to_string(),
        "partitions": topic.partitions.len(),
        "replicas": first.map_or(0, |first| first.target().count()),
        "configs": image.configs(ResourceKind::Topic, topic.name.as_str()),
    });
    if let Some(link) = image
        .link(topic.id)
        .and_then(|link| mirrors::written_link(link))
    {
        written["mirror"] = link;
    }
    written
}

/// Remembers a deleted topic, because the list of topics may not contain it yet. `before` is the
/// last image with the topic.
pub(crate) fn topic_deleted(recovery: &Recovery, before: &MetadataImage, topic: &TopicImage) {
    let archive = &recovery.archiver;
    let is_known = archive.opened().is_some()
        || archive.place.is_some() && is_archived(recovery, before, topic);
    if recovery.shard.is_controller() && is_known {
        let mut written = written(before, topic);
        written["deleted"] = recovery.shard.checked_wall().millis().into();
        recovery.snapshots.deleted.borrow_mut().push(written);
    }
}

/// Marks the offsets of a share group, as their fourth element.
pub(super) const SHARE: &str = "share";

/// The groups of this broker at one moment.
struct CoordinatedGroups {
    /// Committed offsets by group, and the first unfinished records of share groups.
    offsets: Map<String, Value>,
    /// The partitions of the offsets topic from which they were read.
    partitions: BTreeSet<TopicPartition>,
}

/// `None` while some coordinator is loading.
fn groups(recovery: &Recovery) -> Option<CoordinatedGroups> {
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
    let (committed, shared): (Vec<_>, Vec<_>) = read.ok()?.into_iter().unzip();
    let mut written = Map::new();
    for GroupOffsets {
        group,
        topic,
        offsets,
    } in shared.into_iter().flatten()
    {
        let offsets = offsets
            .into_iter()
            .map(|(partition, start)| json!([topic, partition, start, SHARE]));
        if let Value::Array(all) = written.entry(group).or_insert(json!([])) {
            all.extend(offsets);
        }
    }
    for (group, topics) in committed.into_iter().flatten() {
        let offsets = topics.iter().flat_map(|topic| {
            let partitions = topic.partitions.iter();
            partitions.filter_map(|(partition, offset)| {
                Some(json!([
                    topic.name,
                    partition,
                    offset.as_ref().ok()?.as_ref()?.offset
                ]))
            })
        });
        let offsets: Vec<_> = offsets.collect();
        if !offsets.is_empty() {
            written.insert(group, offsets.into());
        }
    }
    Some(CoordinatedGroups {
        offsets: written,
        partitions: recovery.coordinators.active_partitions(),
    })
}

/// Replaces an object, unless its content is the same as last time.
async fn replace(
    archive: &OpenArchive,
    key: ObjectKey,
    content: Value,
    last: &RefCell<Value>,
    now: Timestamp,
) -> Result<(), StoreError> {
    if *last.borrow() == content {
        return Ok(());
    }
    let mut whole = content.clone();
    whole["version"] = VERSION.into();
    whole["written"] = now.millis().into();
    let (store, body) = (archive.store.clone(), Bytes::from(format!("{whole}\n")));
    archive
        .run(async move { put(&*store, &key, body).await })
        .await?;
    last.replace(content);
    Ok(())
}

/// Replaces an object, whatever its content is.
pub(super) async fn put(
    store: &dyn ObjectStore,
    key: &ObjectKey,
    body: Bytes,
) -> Result<(), StoreError> {
    let mut tries = 0;
    loop {
        let written = match store.head(key).await {
            Ok(there) => store.put_if_match(key, &there.tag, body.clone()).await,
            Err(StoreError::NotFound(_)) => store.put_if_absent(key, Arc::new(body.clone())).await,
            Err(error) => Err(error),
        };
        tries += 1;
        match written {
            Err(StoreError::ConditionFailed(_)) if tries < TRIES => {}
            written => return written.map(drop),
        }
    }
}
