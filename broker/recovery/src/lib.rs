//! Restores state that exists only in the archive: a whole cluster that has lost its disks, or a
//! deleted topic.
//!
//! To make this possible, the controller and the coordinators regularly save topics, settings and groups in
//! the archive ([`snapshot`]). A recovery begins by reading them ([`mod@survey`]). It copies no records:
//! logs start empty at the end of the archive, and older records are read from there.
//!
//! Every recovery needs an operator's command, an [`Order`]:
//!
//! | situation | detected by | resolved by |
//! |---|---|---|
//! | a new cluster finds another cluster's archive | [`lost_cluster`] | [`recover_cluster`] or [`start_fresh`] |
//! | a test cluster only reads it | [`lost_cluster`] | [`recover_cluster`], as a [`drill`] |
//! | a single broker's disks are older than its archive | [`old_disks`] | [`old_disks::continue_from_archive`] |
//! | in a cluster, a partition's only replica is older | [`old_disks`] | [`old_replicas::recover_withheld`] |
//! | disks and archive differ, and the disks should win | the operator | [`claim::keep_disks`] |
//! | another cluster has taken the archive over by mistake | the operator | [`claim::keep_disks`] |
//! | a topic was deleted by mistake | the operator | [`undelete`] |
//!
//! These terms are used throughout:
//! - The *mark* is the object `klamm.json`, which names the cluster that owns the archive.
//! - The *topic list* is the object with all topics and cluster-wide settings.
//! - A *deletion marker* describes a deleted topic that can still be restored.
//! - A cluster has *begun* once it has topics or has assigned producer ids.
#![forbid(unsafe_code)]
#![deny(clippy::let_underscore_must_use, clippy::unused_result_ok)]

mod acls;
mod claim;
mod copied_tables;
mod deleted;
mod documents;
mod drill;
mod foreign_state;
mod gaps;
mod groups;
mod history;
pub mod lost_cluster;
mod mirrors;
mod offsets;
pub mod old_disks;
pub mod old_replicas;
mod owner;
mod push;
mod replicas;
mod report;
mod restore;
mod retention;
mod rows;
mod settings;
pub mod snapshot;
mod survey;
pub mod users;

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use klamm_admin_api::recovery::{ArchiveLocation, DeletedTopics, RecoveryReport};
use klamm_admin_api::to_json;
use klamm_archive::job::{self, Job, JobStartError};
use klamm_archive::opening::{OpenError, described};
use klamm_archive::table::TableError;
use klamm_archive::{Archiver, ListTrouble, OpenArchive};
use klamm_control_plane::controller::requests::skip_used_producer_ids;
use klamm_control_plane::controller::{Controller, PRODUCER_IDS_SKIPPED};
use klamm_control_plane::coordinator::Coordinators;
use klamm_coordinator::GroupError;
use klamm_data_plane::shard::Shard;
use klamm_data_plane::shard::lost_cluster::{self as waiting, RecoveryGuard, has_begun};
use klamm_metadata::Refusal;
use klamm_model::{BrokerId, ProducerId, Timestamp, TopicId};
use klamm_protocol::ErrorCode;
use klamm_storage::{CopyError, DiskError, OpenLogError};
use klamm_tiering::{
    ArchiveError, ArchiveMarkError, DeletionReason, ObjectStore, OwnedStore, PublishError,
    StoreError, delete_objects, layout,
};
use serde_json::Value;

pub use self::owner::IfOwnerRuns;
use self::report::report;
use self::restore::{RefusedTopic, Scope};
use self::rows::UnfinishedFiles;
use self::snapshot::Snapshots;
use self::survey::{Survey, deleted_topics, survey, survey_deleted};

/// The writer of recovery snapshots, and the recovery that is running, if any.
pub struct Recovery {
    shard: Rc<Shard>,
    controller: Rc<Controller>,
    archiver: Rc<Archiver>,
    coordinators: Rc<Coordinators>,
    snapshots: Snapshots,
    /// Whether this process has written its [`claim`] since it started.
    has_claimed: Cell<bool>,
    job: Job,
}

impl Recovery {
    /// Starts nothing: [`snapshot::tick`] writes the snapshots, and [`begin`] carries out orders.
    pub fn new(
        shard: Rc<Shard>,
        controller: Rc<Controller>,
        archiver: Rc<Archiver>,
        coordinators: Rc<Coordinators>,
    ) -> Self {
        Self {
            shard,
            controller,
            archiver,
            coordinators,
            snapshots: Snapshots::default(),
            has_claimed: Cell::new(false),
            job: Job::default(),
        }
    }
}

/// How long a fresh start waits for an archive that an interrupted recovery may have taken over.
const UNDO_TIMEOUT: Duration = Duration::from_secs(5);

/// How long to wait for this cluster's archive.
const OPEN_TIMEOUT: Duration = Duration::from_secs(30);
const OPEN_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Why a recovery failed.
#[derive(Debug, thiserror::Error)]
enum RecoveryError {
    #[error(transparent)]
    Publish(#[from] PublishError),
    #[error("the topic {0} exists: delete it first")]
    Exists(String),
    #[error("the archive has no deleted topic {0}")]
    NotDeleted(String),
    #[error(
        "only a new cluster can be recovered, and this one has topics: if it is not recovered already, \
         start brokers with empty disks"
    )]
    NotEmpty,
    #[error(
        "only a new cluster can be recovered, and this one runs with its archive: an interrupted recovery that got this far \
         completes by itself, as `klamm cluster status` shows; to go back to what the archive has, \
         stop all brokers, and start them with empty disks"
    )]
    OwnArchive,
    #[error("{}", waiting::ADVICE)]
    NotRecovered,
    #[error("the offsets of groups cannot be saved, so repeat the command: {0}")]
    Offsets(GroupError),
    #[error("broker {} has not continued from the archive: {reason}", .broker.0)]
    SkipFailed { broker: BrokerId, reason: String },
    #[error(
        "the archive is newer than the disks: first run `klamm recover`, or `klamm recover --keep-disks`"
    )]
    OldDisks,
    #[error(
        "this cluster is new, so its disks have nothing to keep: use `klamm recover`, or `klamm recover --start-fresh`"
    )]
    NoDisks,
    #[error(
        "the archive has records or partitions that the disks lack: --accept-loss gives them up partitions={0}"
    )]
    WouldLose(usize),
    #[error(transparent)]
    List(#[from] ListTrouble),
    #[error(transparent)]
    OwnerRuns(#[from] owner::RunningOwner),
    #[error(
        "cluster {0} has taken this cluster's archive over: --accept-loss takes it back, and gives up the records that \
         the other cluster has added to the topics of this one"
    )]
    TakenOver(String),
    #[error("the old log cannot be set aside: {0}")]
    Disk(#[from] DiskError),
    #[error("klamm.archive.url is not set on this broker")]
    NoArchive,
    #[error("the archive has no usable list of topics: {0}")]
    Snapshot(String),
    #[error(
        "the archive's manifest names objects of {0} that do not exist: check the mount, or restore them"
    )]
    MissingEnd(String),
    #[error("the archive cannot be used: {0}")]
    Open(String),
    #[error(transparent)]
    Mark(#[from] ArchiveMarkError),
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    #[error(transparent)]
    Table(#[from] TableError),
    #[error("a log cannot be created: {0}")]
    Log(#[from] CopyError),
    #[error("files of an interrupted recovery cannot be removed: {0}")]
    Files(#[from] OpenLogError),
    #[error("topics and settings cannot be written: {}", .0.message())]
    Metadata(ErrorCode),
    #[error(transparent)]
    Refused(#[from] Refusal),
}

impl From<OpenError> for RecoveryError {
    fn from(error: OpenError) -> Self {
        Self::Open(error.to_string())
    }
}

impl From<StoreError> for RecoveryError {
    fn from(error: StoreError) -> Self {
        Self::Archive(error.into())
    }
}

/// An operator's command concerning a lost cluster or deleted topics.
#[derive(Clone, Debug)]
pub enum Order {
    /// Restore everything that the archive contains, or only report it.
    Cluster {
        /// Whether to change nothing.
        dry_run: bool,
        /// What to do if the archive's cluster may still be running.
        if_owner_runs: IfOwnerRuns,
    },
    /// Start an empty cluster and ignore the archive's content.
    StartFresh,
    /// Treat the disks as right wherever they differ from the archive.
    KeepDisks {
        /// Whether to give up records and partitions that only the archive has.
        accepts_loss: bool,
        /// What to do if another cluster has taken the archive over, and may still be running.
        if_owner_runs: IfOwnerRuns,
    },
    /// List the deleted topics that can be restored, optionally only those with a given name.
    ListDeleted {
        /// The name; `None` lists all topics.
        topic: Option<String>,
    },
    /// Restore a deleted topic.
    Undelete(DeletedTopicSelector),
}

/// Selects one of the deleted topics with the same name.
#[derive(Clone, Debug)]
pub struct DeletedTopicSelector {
    /// The name of the topics.
    pub topic: String,
    /// Selects the topic with this id.
    pub id: Option<TopicId>,
    /// Selects the topic that existed at this time.
    pub at: Option<Timestamp>,
}

/// Starts to carry out an order, and returns its status. Only the controller does this. Several
/// topics can be restored at the same time, but only one cluster recovery can run.
pub fn begin(recovery: &Rc<Recovery>, order: Order) -> Result<Value, JobStartError> {
    if !recovery.shard.is_controller() {
        return Err(JobStartError::NotController);
    }
    let is_exclusive = matches!(
        order,
        Order::Cluster { .. } | Order::StartFresh | Order::KeepDisks { .. }
    );
    let task_recovery = recovery.clone();
    let work = async move {
        let result = execute(&task_recovery, order).await;
        result.inspect_err(|error| tracing::warn!(%error, "nothing was restored from the archive"))
    };
    if is_exclusive {
        job::begin(recovery, |recovery| &recovery.job, work)
    } else {
        Ok(job::begin_another(recovery, |recovery| &recovery.job, work))
    }
}

async fn execute(recovery: &Rc<Recovery>, order: Order) -> Result<Value, RecoveryError> {
    Ok(match order {
        Order::Cluster { dry_run, .. } if old_disks::is_awaiting_order(recovery) => {
            to_json(&old_disks::continue_from_archive(recovery, dry_run).await?)
        }
        Order::KeepDisks {
            accepts_loss,
            if_owner_runs,
        } => to_json(&claim::keep_disks(recovery, accepts_loss, if_owner_runs).await?),
        Order::Cluster { dry_run, .. } if has_topics(recovery) => {
            match recovery.archiver.opened() {
                Some(_) => to_json(&old_replicas::recover_withheld(recovery, dry_run).await?),
                None => return Err(RecoveryError::NotEmpty),
            }
        }
        Order::Cluster { dry_run: true, .. } => to_json(&preview_cluster(recovery).await?),
        Order::Cluster { if_owner_runs, .. } => {
            to_json(&recover_cluster(recovery, if_owner_runs).await?)
        }
        Order::StartFresh => to_json(&start_fresh(recovery).await?),
        Order::ListDeleted { topic } => to_json(&list_deleted(recovery, topic).await?),
        Order::Undelete(selector) => to_json(&undelete(recovery, selector).await?),
    })
}

/// The status of the order with this number, or of the last order. If the cluster is waiting for an order,
/// the status also gives the reason.
pub fn state(recovery: &Recovery, number: Option<u64>) -> Value {
    let mut state = recovery.job.state(number);
    let obstacle = lost_cluster::report(recovery);
    if !obstacle.is_null() {
        state["lost_cluster"] = obstacle;
    }
    state
}

/// Reports what [`recover_cluster`] would restore. Only reads the archive.
async fn preview_cluster(recovery: &Rc<Recovery>) -> Result<RecoveryReport, RecoveryError> {
    let store = connect_store(recovery).await?;
    let mut survey = survey_cluster(recovery, &store).await?;
    if recovery.shard.config().archive.is_drill() {
        drill::prepare(&mut survey);
        return Ok(cluster_report(recovery, &survey, &[], &[]));
    }
    let running_owner = owner::find_running(recovery, &store).await?;
    survey
        .warnings
        .extend(running_owner.map(|owner| owner.to_string()));
    Ok(cluster_report(recovery, &survey, &[], &[]))
}

async fn survey_cluster(
    recovery: &Recovery,
    store: &Arc<dyn ObjectStore>,
) -> Result<Survey, RecoveryError> {
    let defaults = recovery.shard.config().topic_defaults.clone();
    recovery.archiver.run(survey(store.clone(), defaults)).await
}

/// Restores a lost cluster into this one, which has no topics.
///
/// Step 7 is the commit point. Until then the cluster has not begun, so clients keep waiting and an
/// interrupted recovery can be repeated, also by another controller. Everything that must not be left out
/// therefore comes before that step or is part of it.
async fn recover_cluster(
    recovery: &Rc<Recovery>,
    if_owner_runs: IfOwnerRuns,
) -> Result<RecoveryReport, RecoveryError> {
    // 1. Hold clients off.
    let clients_wait = RecoveryGuard::begin(&recovery.shard);

    // 2. Read the archive, and take it over unless this is a drill.
    let store = connect_store(recovery).await?;
    let AcquiredArchive { survey, generation } = match recovery.shard.config().archive.is_drill() {
        true => borrow_archive(recovery, &store).await?,
        false => acquire_archive(recovery, &store, if_owner_runs).await?,
    };

    // 3. Restore the cluster-wide settings. ACLs have to be in force when the topics appear, and step 7 links a
    //    topic to its mirror only if that mirror exists.
    settings::restore(recovery, &survey.settings)
        .await
        .map_err(RecoveryError::Metadata)?;

    // 4. Wait for brokers that are still starting. Step 7 assigns replicas to live brokers only.
    replicas::await_brokers(recovery, &survey.topics).await;

    // 5. Commit and sync the groups' offsets, so that no consumer finds its topic without them.
    let groups = groups::restore(recovery, &survey).await?;

    // 6. Restore the push subscriptions, which continue at the offsets of step 5. They cannot start too early,
    //    because no subscription runs without its topic.
    push::restore(recovery, &survey.settings["pushes"])
        .await
        .map_err(RecoveryError::Metadata)?;

    // 7. Create the topics. The same metadata change claims the archive. It also skips the producer ids that the lost
    //    cluster may have assigned since it wrote the topic list, because those producers may still be running.
    let next_producer_id = ProducerId(survey.next_producer_id.saturating_add(PRODUCER_IDS_SKIPPED));
    let scope = Scope::Cluster {
        next_producer_id,
        generation,
    };
    let refused = restore::restore_topics(recovery, &store, &survey.topics, scope).await?;
    drop(clients_wait);

    // 8. If the archive is a copy, give its Iceberg tables the new URIs.
    let mut report = cluster_report(recovery, &survey, &refused, &groups);
    report
        .warnings
        .extend(copied_tables::register(recovery).await);

    // 9. The leaders add the other replicas on their own. This wait only serves the report.
    report
        .warnings
        .extend(replicas::await_copies(recovery, &survey.topics).await);
    tracing::info!(
        topics = survey.topics.len(),
        groups = groups.len(),
        "the cluster continues with its archive"
    );
    Ok(report)
}

/// An archive whose topics can be created.
struct AcquiredArchive {
    survey: Survey,
    /// The generation that finishes the recovery; 0 in a drill.
    generation: u64,
}

async fn borrow_archive(
    recovery: &Recovery,
    store: &Arc<dyn ObjectStore>,
) -> Result<AcquiredArchive, RecoveryError> {
    let mut survey = survey_cluster(recovery, store).await?;
    drill::prepare(&mut survey);
    Ok(AcquiredArchive {
        survey,
        generation: 0,
    })
}

async fn acquire_archive(
    recovery: &Recovery,
    store: &Arc<dyn ObjectStore>,
    if_owner_runs: IfOwnerRuns,
) -> Result<AcquiredArchive, RecoveryError> {
    // 1. Read the archive, once its owner is silent. If it cannot be restored, it is not taken over either.
    owner::await_silence(recovery, store, if_owner_runs).await?;
    let mut survey = survey_cluster(recovery, store).await?;

    // 2. Take it over before anything else in it changes. The mark then keeps this cluster from using the archive until it
    //    has created the topics.
    let generation = owner::take_over(recovery).await?;
    if if_owner_runs == IfOwnerRuns::Force {
        // The owner may have archived more records since step 1, whose offsets must not be used again.
        survey = survey_cluster(recovery, store).await?;
    }

    // 3. Clean up the table files of interrupted plans, before new leaders write their rows again.
    let unfinished = UnfinishedFiles::of(&survey.topics);
    let cleaned = store.clone();
    let cleaning = async move { unfinished.clean_up(&*cleaned).await };
    recovery.archiver.run(cleaning).await?;

    // 4. Fill the gaps of a copy that lacks some objects.
    gaps::fill(recovery, store, &survey.topics).await?;
    Ok(AcquiredArchive { survey, generation })
}

/// Like [`report()`], but also says whether users and push subscriptions can be restored.
fn cluster_report(
    recovery: &Recovery,
    survey: &Survey,
    refused: &[RefusedTopic],
    restored_groups: &[String],
) -> RecoveryReport {
    let shard = &recovery.shard;
    let mut report = report(survey, refused, restored_groups);
    report.users = Some(users::state(shard, &survey.settings));
    report
        .warnings
        .extend(push::warnings(shard, &survey.settings["pushes"]));
    report
}

/// Whether the archive holds a lost cluster that has not been recovered yet.
///
/// After a recovery by an earlier release was interrupted, this cluster owns the archive and can open it. It still must
/// not write the topic list, because it would replace the lost cluster's topics with an empty list.
fn has_unrecovered_cluster(recovery: &Recovery) -> bool {
    let obstacle = waiting::obstacle(&recovery.shard);
    matches!(obstacle, Some(waiting::Obstacle::Found(_)))
}

fn has_topics(recovery: &Recovery) -> bool {
    let image = recovery.shard.image();
    image.topics().any(|topic| !topic.name.is_internal())
}

/// Starts an empty cluster. The archive's content stays as it is.
async fn start_fresh(recovery: &Rc<Recovery>) -> Result<ArchiveLocation, RecoveryError> {
    let archive = recovery.archiver.place.as_ref().map(described);
    let report = ArchiveLocation { archive };
    if old_disks::is_awaiting_order(recovery) {
        return Err(RecoveryError::OldDisks);
    }
    if has_begun(&recovery.shard.image()) {
        return Ok(report);
    }
    // The undo is best effort: a fresh start is also the way out if the archive is unreachable. Without the undo, the
    // mark still keeps this cluster from using the archive.
    match tokio::time::timeout(UNDO_TIMEOUT, owner::undo_interrupted(recovery)).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => {
            tracing::warn!(%error, "the archive was not checked for an interrupted recovery")
        }
        Err(_) => tracing::warn!(
            "the archive was not checked for an interrupted recovery: it does not answer"
        ),
    }
    // After this change the cluster has begun, so clients stop waiting.
    skip_used_producer_ids(&recovery.controller)
        .await
        .map_err(RecoveryError::Metadata)?;
    tracing::info!("the cluster starts empty, and leaves the archive unchanged");
    Ok(report)
}

/// Connects to the store without changing it. Writes to it fail unless this cluster owns the archive.
async fn connect_store(recovery: &Recovery) -> Result<Arc<dyn ObjectStore>, RecoveryError> {
    let archiver = &recovery.archiver;
    archiver.place.as_ref().ok_or(RecoveryError::NoArchive)?;
    let no_directory = || RecoveryError::Open("its directory does not exist".to_owned());
    let store = archiver.connect().await?.ok_or_else(no_directory)?;
    Ok(Arc::new(OwnedStore::new(
        store,
        recovery.shard.cluster_id(),
    )))
}

/// Opens this cluster's archive, and brings its deletion markers up to date, so that a topic that was
/// deleted a moment ago can be found. The caller holds [`Snapshots::deletion_lock`].
async fn archive_with_markers(recovery: &Rc<Recovery>) -> Result<Rc<OpenArchive>, RecoveryError> {
    if recovery.archiver.place.is_none() {
        return Err(RecoveryError::NoArchive);
    }
    if old_disks::is_awaiting_order(recovery) {
        return Err(RecoveryError::OldDisks);
    }
    if has_unrecovered_cluster(recovery) {
        return Err(RecoveryError::NotRecovered);
    }
    let archive = await_open_archive(recovery).await?;
    snapshot::write_topics_now(recovery, &archive).await?;
    Ok(archive)
}

async fn await_open_archive(recovery: &Recovery) -> Result<Rc<OpenArchive>, RecoveryError> {
    recovery.archiver.open_when_needed();
    let deadline = recovery.shard.clock.now() + OPEN_TIMEOUT;
    loop {
        if let Some(archive) = recovery.archiver.opened() {
            return Ok(archive);
        }
        let open_error = recovery.archiver.trouble.borrow().clone();
        if open_error.is_some() || recovery.shard.clock.now() > deadline {
            let reason = open_error.unwrap_or_else(|| "it does not answer".to_owned());
            return Err(RecoveryError::Open(reason));
        }
        tokio::time::sleep(OPEN_POLL_INTERVAL).await;
    }
}

async fn list_deleted(
    recovery: &Rc<Recovery>,
    topic: Option<String>,
) -> Result<DeletedTopics, RecoveryError> {
    let _deletion_lock = recovery.snapshots.deletion_lock.lock().await;
    let archive = archive_with_markers(recovery).await?;
    let store = archive.store.clone();
    let founder = archive.founder.clone();
    let retention = recovery.shard.config().archive.deleted_retention;
    let defaults = recovery.shard.config().topic_defaults.clone();
    let lookup =
        archive.run(async move { deleted_topics(&store, &founder, topic, &defaults).await });
    let deleted = lookup.await?;
    let deleted = deleted
        .iter()
        .map(|topic| topic.report(retention))
        .collect();
    Ok(DeletedTopics { deleted })
}

/// Restores a deleted topic from its archive, with its old id.
async fn undelete(
    recovery: &Rc<Recovery>,
    selector: DeletedTopicSelector,
) -> Result<RecoveryReport, RecoveryError> {
    // The lock keeps the sweep from removing the topic's archive while it is being restored.
    let _deletion_lock = recovery.snapshots.deletion_lock.lock().await;
    if recovery.shard.image().topic(&selector.topic).is_some() {
        return Err(RecoveryError::Exists(selector.topic));
    }

    // 1. Find the topic, and clean up the table files that were being written when it was deleted.
    let archive = archive_with_markers(recovery).await?;
    let store = archive.store.clone();
    let founder = archive.founder.clone();
    let defaults = recovery.shard.config().topic_defaults.clone();
    let lookup = archive.run(async move {
        let survey = survey_deleted(&store, &founder, &selector, &defaults).await?;
        UnfinishedFiles::of(&survey.topics)
            .clean_up(&*store)
            .await?;
        Ok::<_, RecoveryError>(survey)
    });
    let mut survey = lookup.await?;
    survey.warnings.extend(gaps::warnings(&survey.topics));
    gaps::fill(recovery, &archive.store, &survey.topics).await?;

    // 2. Create the topic. Its retention is raised first, or its records could expire at once.
    for topic in &mut survey.topics {
        let config = recovery.shard.config();
        retention::extend(topic, &config.topic_defaults, recovery.shard.clock.wall());
    }
    let refused =
        restore::restore_topics(recovery, &archive.store, &survey.topics, Scope::Topics).await?;
    if refused.is_empty() {
        // 3. List the topic again, and only then remove its deletion marker. With neither of them, the
        //    records could not be found after the loss of this cluster, or after another deletion.
        snapshot::write_topics_now(recovery, &archive).await?;
        let topics = survey.topics.iter();
        let keys: Vec<_> = topics.map(|topic| layout::deleted_key(topic.id)).collect();
        let store = archive.store.clone();
        let removing = archive.run(async move {
            delete_objects(&*store, &keys, DeletionReason::TopicRestored).await
        });
        removing.await?;
    }
    Ok(report(&survey, &refused, &[]))
}
