//! One Iceberg table: finds or creates it in its catalogue, and commits changes.
//!
//! A commit whose outcome is unknown is never undone. Reading the table shows whether it has succeeded.

mod append;
mod column_scan;
mod deletes;
mod foreign_files;
mod importing;
mod manifests;
mod merge;
mod reading;
mod registration;
mod relocation;
mod replace;
mod rollback;
mod snapshot;
mod truncate;

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use klamm_tiering::{DeletionReason, ObjectKey};
use parking_lot::Mutex;

pub(crate) use self::append::{Append, Condition};
pub(crate) use self::column_scan::RowVisitor;
pub use self::deletes::Deletes;
pub(crate) use self::merge::row_groups;
pub(crate) use self::reading::{rewriter_for, run_blocking};
pub use self::registration::Registration;
pub(crate) use self::replace::Replacement;
use self::snapshot::PreparedCommit;
pub(crate) use self::snapshot::{Change, Effect};
use crate::catalog::{Catalog, CatalogEntry, CommittedMetadata, Lookup};
use crate::committer::{Committer, LockName, Round, SharedLock};
use crate::error::LakeError;
use crate::files::{CONCURRENT_REQUESTS_MAX, Files};
use crate::format::data_file::NewFile;
use crate::format::manifest_list::ManifestFile;
use crate::format::metadata::Update;
use crate::format::metrics::MetricsLimits;
use crate::version::{GENERATION_PROPERTY, LiveFile, Version};

/// Attempts at one commit.
const ATTEMPTS_MAX: u32 = 12;
/// Retries of one commit after the catalogue has not answered.
const UNANSWERED_MAX: u32 = 3;
/// The longest pause after the first attempt. It grows by this much with each one.
const PAUSE: Duration = Duration::from_millis(40);
/// Number of replaced metadata files that are kept for readers which have just asked the catalogue. Older ones are
/// deleted without the delete delay, because each can have megabytes.
const SUPERSEDED_KEPT: usize = 100;
/// Number of replaced metadata files to remember. The garbage collector finds any others.
const SUPERSEDED_MAX: usize = 1000;

/// A table. All its operations may run concurrently, on any number of brokers.
pub struct Table {
    pub(crate) files: Files,
    catalog: Arc<Catalog>,
    /// The table's name in the catalogue, unless another topic's table has taken it.
    name: String,
    /// Whether a new table has no partition fields. The first files may bring some.
    begins_unpartitioned: bool,
    /// The version that was read or committed last. It saves reading the same files again.
    cached: Mutex<Option<Arc<Version>>>,
    /// The metadata files that this broker's commits have replaced, the oldest first.
    superseded: Mutex<VecDeque<ObjectKey>>,
    committer: Committer,
    /// Held during a commit, so that commits do not compete.
    pub(crate) commits: SharedLock,
    pub(crate) round: Round,
    /// The appends that the next commit on this broker includes.
    pending_appends: Mutex<Vec<append::PendingAppend>>,
}

impl Table {
    pub(crate) fn new(
        files: Files,
        catalog: Arc<Catalog>,
        name: String,
        committer: Committer,
        begins_unpartitioned: bool,
    ) -> Self {
        Self {
            commits: SharedLock::new(LockName::Commits(files.folder.side), committer.clone()),
            committer,
            files,
            catalog,
            name,
            begins_unpartitioned,
            cached: Mutex::default(),
            superseded: Mutex::default(),
            round: Round::default(),
            pending_appends: Mutex::default(),
        }
    }

    /// The current version. Creates the table if it has never existed.
    ///
    /// # Errors
    /// The catalogue or the store fails, or the table is not in this catalogue.
    pub async fn current(&self) -> Result<Arc<Version>, LakeError> {
        let cached = self.cached.lock().clone();
        let found = match &cached {
            Some(cached) => {
                self.catalog
                    .find(&self.files, cached.name().to_owned())
                    .await?
            }
            None => Lookup::Nothing,
        };
        let CatalogEntry { pointer, metadata } = match found {
            Lookup::Own(entry) => entry,
            _ => self.find_or_create().await?,
        };
        let version = match cached.filter(|cached| cached.location() == pointer.location) {
            Some(cached) => Version {
                pointer,
                ..(*cached).clone()
            },
            None => {
                let metadata = match metadata {
                    Some(metadata) => metadata,
                    None => self.files.metadata(&pointer.location).await?,
                };
                let manifests = match metadata.snapshot() {
                    Some(snapshot) => self.files.manifests(snapshot).await?,
                    None => Vec::new(),
                };
                Version::new(pointer, Arc::new(metadata), manifests.into())?
            }
        };
        Ok(self.cached.lock().insert(Arc::new(version)).clone())
    }

    /// Commits a change, and retries if another writer was faster.
    ///
    /// Each attempt calls `decide` with the current version. It returns the change, or `None` if the change is not
    /// needed or not allowed in that version.
    ///
    /// Returns `true` if the catalogue has confirmed the commit. `false` does not prove that nothing was committed:
    /// an earlier attempt may have succeeded without a response.
    pub(crate) async fn commit(
        &self,
        decide: impl FnMut(&Version) -> Option<Change>,
    ) -> Result<bool, LakeError> {
        let _commit_lock = self.commits.lock(&*self.files.host).await;
        self.commit_locked(decide).await
    }

    /// Like [`commit`](Self::commit), for a caller that holds the commit lock.
    async fn commit_locked(
        &self,
        mut decide: impl FnMut(&Version) -> Option<Change>,
    ) -> Result<bool, LakeError> {
        let mut unanswered = 0;
        for attempt in 1..=ATTEMPTS_MAX {
            // 1. Read the table for each attempt. This shows the commits of other writers, and also whether an
            //    unanswered attempt has succeeded.
            let base = self.current().await?;

            // 2. Decide on the change. If an engine has rolled the table back, commit the repair first: any other
            //    commit would overwrite the property by which the rollback is detected.
            let repair = self.rollback_repair(&base).await?;
            let is_repair = repair.is_some();
            let Some(change) = repair.or_else(|| decide(&base)) else {
                return Ok(false);
            };

            // 3. Write the manifests, which have to exist before a reader can see the snapshot. If the attempt
            //    fails, nothing refers to them, and the garbage collector deletes them.
            let Some(PreparedCommit { update, manifests }) =
                snapshot::write(self, &base, change).await?
            else {
                return Ok(false);
            };

            // 4. Compare and swap in the catalogue. This one step changes files and properties together.
            match self.try_commit(&base, &update, manifests).await {
                Ok(true) if !is_repair => return Ok(true),
                // Another writer was faster, or only the repair is committed so far.
                Ok(_) => {}
                // The commit may have succeeded, so its files must not be deleted.
                Err(LakeError::Unavailable(_)) if unanswered < UNANSWERED_MAX => unanswered += 1,
                // Some REST catalogues report a conflict with 400 instead of 409, so the status alone does not tell.
                Err(refusal @ LakeError::Refused { .. }) => {
                    if self.current().await?.location() == base.location() {
                        return Err(refusal);
                    }
                }
                Err(error) => return Err(error),
            }
            // A random pause keeps competing writers from colliding again.
            let per_mille = (self.files.host.random() % 1000) as u32;
            tokio::time::sleep(PAUSE * attempt * per_mille / 1000).await;
        }
        Err(LakeError::Contended)
    }

    /// Makes one attempt at a commit. Returns `false` if the table has changed since `base`.
    async fn try_commit(
        &self,
        base: &Version,
        update: &Update,
        manifests: Vec<ManifestFile>,
    ) -> Result<bool, LakeError> {
        let committed = self
            .catalog
            .commit(&self.files, &base.pointer, &base.metadata, update);
        let Some(CommittedMetadata { location, metadata }) = committed.await? else {
            return Ok(false);
        };
        self.note_superseded(base);
        // Cache the new version. A REST catalogue may answer with a later one, which has other manifests.
        if metadata
            .snapshot()
            .is_some_and(|snapshot| snapshot.id == update.snapshot.numbers.id)
        {
            let mut pointer = base.pointer.clone();
            pointer.location = location;
            let version = Version::new(pointer, Arc::new(metadata), manifests.into())?;
            self.cached.lock().replace(Arc::new(version));
        }
        Ok(true)
    }

    /// See [`Version::generation`]. Does nothing if the table has reached it.
    pub(crate) async fn raise_generation(&self, next: u64) -> Result<(), LakeError> {
        let change = Change::default().with_property(GENERATION_PROPERTY, next);
        self.commit(|base| (base.generation() < next).then(|| change.clone()))
            .await
            .map(drop)
    }

    fn note_superseded(&self, version: &Version) {
        // A REST catalogue writes the metadata itself, and deletes it as the table's properties say.
        let is_own = !matches!(*self.catalog, Catalog::Rest(_));
        let mut superseded = self.superseded.lock();
        if is_own && superseded.len() < SUPERSEDED_MAX {
            superseded.extend(self.files.folder.key_of(version.location()));
        }
    }

    /// Deletes the metadata files that were replaced many commits before a version.
    pub(crate) async fn delete_superseded(&self, version: &Version) -> Result<(), LakeError> {
        if !version.metadata.allows_deleting() {
            return Ok(());
        }
        let due = {
            let mut superseded = self.superseded.lock();
            let surplus = superseded.len().saturating_sub(SUPERSEDED_KEPT);
            superseded.drain(..surplus).collect()
        };
        self.files.delete_all(due, DeletionReason::Replaced).await
    }

    /// Describes files in the archive from their footers.
    ///
    /// # Errors
    /// One of them cannot be read.
    pub(crate) async fn describe(&self, keys: Vec<ObjectKey>) -> Result<Vec<NewFile>, LakeError> {
        self.files
            .map_concurrently(keys, |files, key| async move { files.describe(key).await })
            .await
    }

    /// The data files of a version that `is_wanted` selects.
    ///
    /// # Errors
    /// A manifest cannot be read.
    pub async fn select(
        &self,
        version: &Version,
        is_wanted: impl Fn(&LiveFile) -> bool,
    ) -> Result<Vec<LiveFile>, LakeError> {
        self.select_after(version, i64::MIN, is_wanted).await
    }

    /// Like [`select`](Self::select), among the files whose rows have a higher sequence number. Older manifests are not read.
    pub(crate) async fn select_after(
        &self,
        version: &Version,
        sequence: i64,
        is_wanted: impl Fn(&LiveFile) -> bool,
    ) -> Result<Vec<LiveFile>, LakeError> {
        let is_wanted = |file: &LiveFile| file.entry.sequence > sequence && is_wanted(file);
        let mut selected = Vec::new();
        for manifest in version
            .manifests
            .iter()
            .filter(|manifest| !manifest.has_deletes && manifest.sequence > sequence)
        {
            selected.extend(
                self.live_files(version, manifest)
                    .await?
                    .into_iter()
                    .filter(&is_wanted),
            );
        }
        Ok(selected)
    }

    /// Calls `each` for every file that is in use: the files of all snapshots, and the recent metadata files.
    pub(crate) async fn visit_used(
        &self,
        version: &Version,
        mut each: impl FnMut(ObjectKey),
    ) -> Result<(), LakeError> {
        let files = &self.files;
        let metadata = &version.metadata;
        let mut add = |uri: &str| files.folder.key_of(uri).into_iter().for_each(&mut each);
        metadata
            .previous_files()
            .chain(metadata.statistics_files())
            .chain([version.location()])
            .for_each(&mut add);
        // Most manifests are in many snapshots.
        let mut read = BTreeSet::new();
        for snapshots in metadata.snapshots().chunks(CONCURRENT_REQUESTS_MAX) {
            snapshots
                .iter()
                .for_each(|snapshot| add(&snapshot.manifest_list));
            let lists = files.map_concurrently(snapshots.to_vec(), |files, snapshot| async move {
                files.manifests(&snapshot).await
            });
            let mut manifests = lists.await?.concat();
            manifests.retain(|manifest| read.insert(manifest.path.clone()));
            manifests.iter().for_each(|manifest| add(&manifest.path));
            let paths = files.map_concurrently(manifests, |files, manifest| {
                let metadata = metadata.clone();
                async move {
                    let entries = files.entries(&manifest, &metadata).await?;
                    Ok(Vec::from_iter(
                        entries.into_iter().map(|entry| entry.file.path),
                    ))
                }
            });
            paths.await?.iter().flatten().for_each(|path| add(path));
        }
        Ok(())
    }

    pub(crate) async fn live_files(
        &self,
        version: &Version,
        manifest_file: &ManifestFile,
    ) -> Result<Vec<LiveFile>, LakeError> {
        let covers_offsets_and_keys = MetricsLimits::covers_offsets_and_keys(&version.metadata);
        let manifest = Arc::<str>::from(&*manifest_file.path);
        let entries = self.files.entries(manifest_file, &version.metadata).await?;
        Ok(entries
            .into_iter()
            .map(|entry| LiveFile::new(entry, manifest.clone(), covers_offsets_and_keys))
            .collect())
    }
}
