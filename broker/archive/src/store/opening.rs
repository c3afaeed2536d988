//! Opens the archive that the settings name, and checks that it works and belongs to this cluster.
//!
//! Opening is retried until it succeeds: the store may be unavailable for a while, or a person may
//! correct the settings.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use klamm_data_plane::tasks;
use klamm_model::Backoff;
use klamm_settings::{ArchivePlace, BrokerConfig};
use klamm_storage::{Disk, FileDisk};
use klamm_tiering::{
    ArchiveReader, ArchiveReaderConfig, ChunkCacheConfig, ObjectStore, OwnedStore, ReadAheadLimits,
    claim_archive, probe,
};

pub use super::connecting::{described, open_store, open_without_probe};
use super::location;
pub use super::open_error::OpenError;
use super::open_error::WrongLocation;
use crate::state::{Archiver, OpenArchive};

/// Pause before the first retry; doubles after each failure.
const RETRY_AFTER: Duration = Duration::from_secs(1);
/// Longest pause between two attempts.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(30);

/// Directory for cached chunks of the archive, in the first log directory.
pub(crate) const CACHE_DIRECTORY: &str = "archive-cache";
const CACHE_BYTES_MAX: u64 = 10 << 30;
const CACHE_SHARE_OF_DISK: u64 = 10;

impl Archiver {
    /// Opens the archive in the background, unless it is open. Until then, records stay on the
    /// disk.
    pub fn open_when_needed(self: &Rc<Self>) {
        let Some(place) = self.place.clone() else {
            let reason = "klamm.archive.url is not set on this broker".to_owned();
            if self.trouble.replace(Some(reason)).is_none() {
                tracing::error!(
                    "this broker leads topics that should be archived, but klamm.archive.url is \
                     not set: their records will fill its disk"
                );
            }
            return;
        };
        if self.opened().is_none() && !self.is_opening.replace(true) {
            tasks::spawn(open(self.clone(), place));
        }
    }

    /// Stops using the archive, until it can be opened again.
    pub(crate) fn close(self: &Rc<Self>, error: &OpenError) {
        if self.opened.take().is_some() {
            self.lakes.clear();
            self.report(error);
            self.open_when_needed();
        }
    }

    fn report(&self, error: &OpenError) {
        let reason = error.to_string();
        if self.trouble.replace(Some(reason.clone())) != Some(reason.clone()) {
            let archive = self.place.as_ref().map(described);
            tracing::error!(archive, "cannot open the archive: {reason}");
        }
    }
}

/// How often to check that the location is still the cluster's archive.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);

/// Stops using an archive that is no longer mounted, or that another cluster has taken over.
pub(crate) fn check_when_due(archiver: &Rc<Archiver>, archive: &Rc<OpenArchive>) {
    let checked = &archiver.checked_at;
    let now = archiver.shard.clock.now();
    if checked
        .get()
        .is_some_and(|last| now.since(last) < CHECK_INTERVAL)
    {
        return;
    }
    checked.set(Some(now));
    let archiver = archiver.clone();
    let archive = archive.clone();
    // The writers report a store that does not answer.
    tasks::spawn(async move { drop(confirm_location(&archiver, &archive).await) });
}

/// How long the controller may take to start a new archive before other brokers report its absence.
const FOUNDING_TIME: Duration = Duration::from_secs(5);
const FOUNDING_PAUSE: Duration = Duration::from_millis(250);

async fn open(archiver: Rc<Archiver>, place: ArchivePlace) {
    let clock = archiver.shard.clock;
    let mut backoff = Backoff::new(RETRY_AFTER, RETRY_AFTER_MAX);
    let founded_by = clock.now() + FOUNDING_TIME;
    let opened = loop {
        match open_once(&archiver, &place).await {
            Ok(opened) => break opened,
            Err(OpenError::Location(WrongLocation::NotStarted)) if clock.now() < founded_by => {
                tokio::time::sleep(FOUNDING_PAUSE).await;
            }
            Err(error) => {
                archiver.report(&error);
                #[expect(clippy::unused_result_ok, reason = "either event ends the pause")]
                tokio::time::timeout(backoff.next_pause(), archiver.reopening.notified())
                    .await
                    .ok();
            }
        }
    };
    tracing::info!("archive: {}", described(&place));
    archiver.trouble.take();
    archiver.opened.replace(Some(Rc::new(opened)));
    archiver.is_opening.set(false);
    archiver.apply_disk_pressure(&archiver.shard.config().archive);
}

/// A store that has passed the checks.
struct CheckedStore {
    store: Arc<dyn ObjectStore>,
    /// The cluster that is named in its manifests.
    founder: String,
}

/// Checks that the location is another cluster's archive. Sends only reads.
async fn check_for_drill(archiver: &Archiver) -> Result<CheckedStore, OpenError> {
    let store = archiver.connect().await?;
    let store = store.ok_or(WrongLocation::NothingToDrill)?;
    let mark = archiver.read_mark(&store).await?;
    let mark = mark.filter(|mark| mark.cluster_id != archiver.shard.cluster_id());
    let founder = mark.ok_or(WrongLocation::NothingToDrill)?.founder;
    Ok(CheckedStore { store, founder })
}

/// Checks that the location works, and is this cluster's archive. The controller starts one if there is none.
async fn check_for_writing(
    archiver: &Archiver,
    place: &ArchivePlace,
) -> Result<CheckedStore, OpenError> {
    let shard = &archiver.shard;
    let (store, mark) = match archiver.connect().await? {
        Some(store) => (Some(store.clone()), archiver.read_mark(&store).await?),
        None => (None, None),
    };
    let (store, founder) = match location::check_mark(shard, mark) {
        Ok(mark) => {
            let store = store.expect("the mark was read from it");
            let probed = store.clone();
            archiver.run(async move { probe(&*probed).await }).await?;
            (store, mark.founder)
        }
        Err(OpenError::Location(WrongLocation::NotStarted)) if shard.is_controller() => {
            start_archive(archiver, place).await?
        }
        Err(error) => return Err(error),
    };
    location::check_shared(archiver, &store).await?;
    let queried_store = store.clone();
    let querying = archiver.run(async move { queried_store.warnings().await });
    for warning in querying.await? {
        tracing::warn!("archive: {warning}");
    }
    Ok(CheckedStore { store, founder })
}

async fn open_once(archiver: &Archiver, place: &ArchivePlace) -> Result<OpenArchive, OpenError> {
    let shard = &archiver.shard;
    let CheckedStore { store, founder } = match shard.config().archive.is_drill() {
        true => check_for_drill(archiver).await?,
        false => check_for_writing(archiver, place).await?,
    };
    // In a drill, the mark names another cluster, so this store refuses every change.
    let owned_store = Arc::new(OwnedStore::new(store, shard.cluster_id()));
    let store: Arc<dyn ObjectStore> = owned_store.clone();
    let settings = shard.config();
    let place = place.clone();
    let read = store.clone();
    let runtime = archiver.runtime.clone();
    let opening = shard.background.run(move || {
        let config = reader_config(&settings, &place);
        (
            ArchiveReader::open(read, &config, runtime),
            config.cache.bytes_max,
        )
    });
    let (reader, cache_bytes_max) = opening.await;
    Ok(OpenArchive {
        store,
        owned_store,
        cache_bytes_max,
        reader: Arc::new(reader),
        founder,
        runtime: archiver.runtime.clone(),
        threads: archiver.blocking_threads(),
    })
}

/// Marks a location as this cluster's archive, unless it has a mark. Returns the store, and the cluster
/// that is named in its manifests.
///
/// # Errors
/// The store is unfit, does not answer, or holds another cluster's archive.
pub async fn start_archive(
    archiver: &Archiver,
    place: &ArchivePlace,
) -> Result<(Arc<dyn ObjectStore>, String), OpenError> {
    let requests = archiver.shard.counters().archive_requests.clone();
    let opening = open_store(place.clone(), archiver.open_bucket, requests);
    let cluster_id = archiver.shard.cluster_id();
    let claiming = archiver.run(async move {
        let store = opening.await?;
        let founder = claim_archive(&*store, &cluster_id).await?;
        Ok((store, founder))
    });
    claiming.await
}

fn reader_config(config: &BrokerConfig, place: &ArchivePlace) -> ArchiveReaderConfig {
    let log_dir = &config.identity.log_dirs[0];
    let bytes_max = config.archive.cache_bytes.unwrap_or_else(|| match place {
        // A directory is on a disk already, so caching it gains nothing.
        ArchivePlace::Directory(_) => 0,
        ArchivePlace::Bucket(_) => {
            let space = FileDisk::default().space(log_dir);
            let free = space.map_or(0, |space| space.available_bytes);
            (free / CACHE_SHARE_OF_DISK).min(CACHE_BYTES_MAX)
        }
    });
    let fetches_max = config.memory.archive_downloads();
    // Half of the requests are for records that a consumer waits for.
    let ahead_bytes_max = fetches_max as u64 / 2 * ChunkCacheConfig::CHUNK_BYTES;
    let usual = ReadAheadLimits::default();
    ArchiveReaderConfig {
        cache: ChunkCacheConfig {
            directory: log_dir.join(CACHE_DIRECTORY),
            bytes_max,
            chunk_bytes: ChunkCacheConfig::CHUNK_BYTES,
            fetches_max,
        },
        index_bytes_max: config.memory.archive_index_bytes() as u64,
        read_ahead: ReadAheadLimits {
            bytes_max: usual.bytes_max.min(ahead_bytes_max),
            ..usual
        },
    }
}

/// Checks that an open archive still belongs to the cluster. Otherwise closes it, and keeps trying to reopen it.
pub(crate) async fn confirm_location(
    archiver: &Rc<Archiver>,
    archive: &OpenArchive,
) -> Result<(), OpenError> {
    if archiver.shard.config().archive.is_drill() {
        return Err(WrongLocation::Drill.into());
    }
    let store = archive.owned_store.clone();
    let mark = archive.run(async move { store.read_mark().await }).await?;
    let checked = location::check_mark(&archiver.shard, mark);
    checked.map(drop).inspect_err(|error| archiver.close(error))
}
