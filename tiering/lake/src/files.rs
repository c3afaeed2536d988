//! Reads and writes the files of one table in the archive.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use klamm_model::Timestamp;
use klamm_tiering::tasks::spawn_in;
use klamm_tiering::{
    DeletionReason, ListedObject, ObjectKey, ObjectStore, StoreError, delete_object, list_each,
};
use parquet::errors::ParquetError;
use parquet::file::metadata::ParquetMetaData;
use tokio::task::JoinSet;

use crate::error::LakeError;
use crate::folder::Folder;
use crate::format::data_file::{NewFile, parse_footer};
use crate::format::manifest::{self, Entry, Status};
use crate::format::manifest_list::{self, ManifestFile};
use crate::format::metadata::{Document, Metadata};
use crate::format::snapshot::Snapshot;

/// The largest file that is read.
pub(crate) const BYTES_MAX: u64 = 4 << 30;
/// The end of a Parquet file that is read in the hope that it has the whole footer.
const FOOTER_BYTES: u64 = 64 << 10;
/// Requests that one operation sends at the same time.
pub(crate) const CONCURRENT_REQUESTS_MAX: usize = 16;
/// The first bytes of a metadata file that an engine has compressed.
const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];

/// The clock and the random numbers of the broker.
pub trait Host: Send + Sync {
    /// The current time.
    fn now(&self) -> Timestamp;
    /// A number that no other call on any broker returns.
    fn random(&self) -> u128;
}

/// Access to the archive for one table.
#[derive(Clone)]
pub(crate) struct Files {
    pub(crate) store: Arc<dyn ObjectStore>,
    pub(crate) folder: Folder,
    pub(crate) host: Arc<dyn Host>,
}

impl Files {
    pub(crate) async fn get(&self, key: &ObjectKey) -> Result<Bytes, StoreError> {
        self.store.get_range(key, 0..BYTES_MAX).await
    }

    /// Like [`get`](Self::get), for an object that may not exist.
    pub(crate) async fn get_if_exists(&self, key: &ObjectKey) -> Result<Option<Bytes>, StoreError> {
        match self.get(key).await {
            Err(StoreError::NotFound(_)) => Ok(None),
            read => read.map(Some),
        }
    }

    /// Like [`get`](Self::get), for a file that a table refers to.
    pub(crate) async fn get_listed(&self, key: &ObjectKey) -> Result<Bytes, LakeError> {
        self.get_listed_range(key, 0..BYTES_MAX).await
    }

    pub(crate) async fn get_listed_range(
        &self,
        key: &ObjectKey,
        range: Range<u64>,
    ) -> Result<Bytes, LakeError> {
        match self.store.get_range(key, range).await {
            Err(StoreError::NotFound(_)) => Err(LakeError::damaged(key)("it is missing")),
            read => Ok(read?),
        }
    }

    /// Writes a file whose name is random. If it exists, the response to the first attempt was lost.
    pub(crate) async fn put(&self, key: &ObjectKey, content: Bytes) -> Result<(), StoreError> {
        match self.store.put_if_absent(key, Arc::new(content)).await {
            Ok(_) | Err(StoreError::ConditionFailed(_)) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Writes a small object that may exist. Fails if another writer changes it at the same time.
    pub(crate) async fn overwrite(
        &self,
        key: &ObjectKey,
        content: Bytes,
    ) -> Result<(), StoreError> {
        match self.store.head(key).await {
            Err(StoreError::NotFound(_)) => self
                .store
                .put_if_absent(key, Arc::new(content))
                .await
                .map(drop),
            head => self
                .store
                .put_if_match(key, &head?.tag, content)
                .await
                .map(drop),
        }
    }

    /// Passes each object with this prefix to `each`.
    pub(crate) async fn list(
        &self,
        prefix: &str,
        each: impl FnMut(ListedObject),
    ) -> Result<(), StoreError> {
        list_each(&*self.store, prefix, each).await
    }

    /// Like the function [`map_concurrently`], for work that needs these files.
    pub(crate) async fn map_concurrently<I, T: Send + 'static, F>(
        &self,
        items: impl IntoIterator<Item = I>,
        work: impl Fn(Self, I) -> F,
    ) -> Result<Vec<T>, LakeError>
    where
        F: Future<Output = Result<T, LakeError>> + Send + 'static,
    {
        map_concurrently(items, |item| work(self.clone(), item)).await
    }

    /// Deletes objects concurrently.
    pub(crate) async fn delete_all(
        &self,
        keys: Vec<ObjectKey>,
        reason: DeletionReason,
    ) -> Result<(), LakeError> {
        let delete =
            |files: Self, key| async move { Ok(delete_object(&*files.store, &key, reason).await?) };
        self.map_concurrently(keys, delete).await.map(drop)
    }

    pub(crate) async fn metadata(&self, uri: &str) -> Result<Metadata, LakeError> {
        let key = self.folder.key_of(uri)?;
        let content = self.get_listed(&key).await?;
        let json = match content.starts_with(&GZIP_MAGIC) {
            true => serde_json::from_reader(flate2::read::GzDecoder::new(&content[..])),
            false => serde_json::from_slice(&content),
        };
        Metadata::parse(Document::new(json.map_err(LakeError::damaged(&key))?))
    }

    /// Writes a version of the metadata, and returns its URI.
    pub(crate) async fn put_metadata(
        &self,
        version: u64,
        metadata: &Metadata,
    ) -> Result<String, LakeError> {
        let key = self.folder.metadata_key(version, self.host.random());
        self.put(&key, metadata.to_text().into()).await?;
        Ok(self.folder.uri(&key))
    }

    /// The manifests of a snapshot.
    pub(crate) async fn manifests(
        &self,
        snapshot: &Snapshot,
    ) -> Result<Vec<ManifestFile>, LakeError> {
        let key = self.folder.key_of(&snapshot.manifest_list)?;
        manifest_list::read(&self.get_listed(&key).await?).map_err(LakeError::damaged(&key))
    }

    /// The files of a manifest that are part of the table.
    pub(crate) async fn entries(
        &self,
        manifest: &ManifestFile,
        metadata: &Metadata,
    ) -> Result<Vec<Entry>, LakeError> {
        if manifest.live_files() == 0 {
            return Ok(Vec::new());
        }
        let key = self.folder.key_of(&manifest.path)?;
        let spec = metadata
            .spec(manifest.spec_id)
            .ok_or("the table lacks its partition spec")
            .map_err(LakeError::damaged(&key))?;
        let mut entries = manifest::read(&self.get_listed(&key).await?, manifest, spec)
            .map_err(LakeError::damaged(&key))?;
        entries.retain(|entry| entry.status != Status::Deleted);
        Ok(entries)
    }

    /// Describes a file from its footer.
    pub(crate) async fn describe(&self, key: ObjectKey) -> Result<NewFile, LakeError> {
        let size = self.store.head(&key).await?.size_bytes;
        let footer = read_footer(&*self.store, &key, size).await?;
        NewFile::of_footer(key, &footer, size)
    }
}

/// Runs `work` for each item, several at a time. Returns the results in the order of the items.
pub(crate) async fn map_concurrently<I, T: Send + 'static, F>(
    items: impl IntoIterator<Item = I>,
    work: impl Fn(I) -> F,
) -> Result<Vec<T>, LakeError>
where
    F: Future<Output = Result<T, LakeError>> + Send + 'static,
{
    let mut running = JoinSet::new();
    let mut results = Vec::new();
    let mut items = items.into_iter().enumerate();
    loop {
        for (index, item) in items.by_ref().take(CONCURRENT_REQUESTS_MAX - running.len()) {
            let work = work(item);
            spawn_in(&mut running, async move { (index, work.await) });
        }
        let Some(done) = running.join_next().await else {
            results.sort_by_key(|(index, _)| *index);
            return Ok(results.into_iter().map(|(_, result)| result).collect());
        };
        let (index, result) = done.expect("the work does not panic, and is not cancelled");
        results.push((index, result?));
    }
}

/// Reads the footer of a Parquet file of this size.
pub(crate) async fn read_footer(
    store: &dyn ObjectStore,
    key: &ObjectKey,
    size: u64,
) -> Result<ParquetMetaData, LakeError> {
    let mut tail = FOOTER_BYTES;
    loop {
        let content = store
            .get_range(key, size.saturating_sub(tail)..size)
            .await?;
        match parse_footer(&content, size) {
            Err(ParquetError::NeedMoreData(more)) if more as u64 > tail => tail = more as u64,
            parsed => return parsed.map_err(LakeError::damaged(key)),
        }
    }
}
