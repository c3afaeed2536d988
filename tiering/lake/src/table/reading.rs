//! Opens the data files of a table, without the rows that engines have deleted by position.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use klamm_tiering::ObjectKey;
use roaring::RoaringTreemap;

use super::deletes::EntryId;
use super::{Deletes, Table};
use crate::error::LakeError;
use crate::files::Files;
use crate::format::data_file::{Content, DataFile};
use crate::format::deletion_vector;
use crate::format::name_mapping::NameMapping;
use crate::format::position_deletes::DeletedRows;
use crate::format::schema::Field;
use crate::rewrite::{Input, RecordId, Rewriter};
use crate::version::{LiveFile, Version};

impl Table {
    /// The records that are rows in a file, in its order.
    ///
    /// # Errors
    /// The file is missing or damaged, or has another size than the table says.
    pub async fn records(
        &self,
        version: &Version,
        deletes: &Deletes,
        file: &LiveFile,
    ) -> Result<Vec<RecordId>, LakeError> {
        let listed_bytes = file.file().bytes;
        let read = self.with_input(version, deletes, file, move |input| {
            // Klamm could read the file, but engines look for its footer at the listed size.
            if input.size_bytes() != listed_bytes {
                return Err(LakeError::damaged(&input.key)(
                    "it has changed since the table listed it",
                ));
            }
            let mut records = Vec::new();
            input.scan(|row| {
                records.extend(row.record.filter(|_| !input.dropped.contains(row.position)))
            })?;
            Ok(records)
        });
        read.await
    }

    /// The rows of a file that no engine has deleted, as a file with the table's columns. `None` if there
    /// are none.
    ///
    /// # Errors
    /// The file cannot be read or rewritten.
    pub async fn rows_of(
        &self,
        version: &Version,
        file: &LiveFile,
    ) -> Result<Option<Bytes>, LakeError> {
        let deletes = self.deletes(version).await?;
        if deletes.have_equality_for(file) {
            return Err(LakeError::Unsupported("equality deletes".to_owned()));
        }
        let rewriter = rewriter_for(&version.metadata.columns)?;
        self.with_input(version, &deletes, file, |input| rewriter.convert(input))
            .await
    }

    /// Opens a file, and runs work on it that may take long.
    pub(crate) async fn with_input<T: Send + 'static>(
        &self,
        version: &Version,
        deletes: &Deletes,
        file: &LiveFile,
        work: impl FnOnce(Input) -> Result<T, LakeError> + Send + 'static,
    ) -> Result<T, LakeError> {
        let input = self
            .open(version, deletes, std::slice::from_ref(file))
            .await?
            .remove(0);
        run_blocking(&input.key.clone(), move || work(input)).await
    }

    pub(crate) async fn open(
        &self,
        version: &Version,
        deletes: &Deletes,
        files: &[LiveFile],
    ) -> Result<Vec<Input>, LakeError> {
        let mapping = version.metadata.name_mapping();
        let keys: Vec<_> = files
            .iter()
            .map(|file| self.key_of(file))
            .collect::<Result<_, _>>()?;
        let mut inputs = self
            .files
            .map_concurrently(keys, |files, key| open(files, key, mapping.clone()))
            .await?;

        let deleted = self.deleted_positions(deletes, files).await?;
        for ((input, file), dropped) in inputs.iter_mut().zip(files).zip(deleted) {
            input.set_partition(&file.file().partition_values);
            input.dropped = dropped;
        }
        Ok(inputs)
    }

    /// The positions of the deleted rows in each of these files.
    pub(crate) async fn deleted_positions(
        &self,
        deletes: &Deletes,
        files: &[LiveFile],
    ) -> Result<Vec<RoaringTreemap>, LakeError> {
        let uri_of = |live: &LiveFile| live.file().path.clone().into_bytes();
        let uris = Arc::new(BTreeSet::from_iter(files.iter().map(uri_of)));
        let applying = files
            .iter()
            .flat_map(|file| deletes.of(file))
            .map(LiveFile::file);
        let mut applying =
            BTreeMap::from_iter(applying.map(|file| (EntryId::of(file), file.clone())));
        applying.retain(|_, file| file.content == Content::PositionDeletes);
        let read = self
            .files
            .map_concurrently(applying.into_values(), |files, file| {
                read_deletes(files, file, uris.clone())
            });
        let mut deleted = DeletedRows::new();
        for (uri, positions) in read.await?.into_iter().flatten() {
            *deleted.entry(uri).or_default() |= positions;
        }
        Ok(files
            .iter()
            .map(|file| deleted.get(&uri_of(file)).cloned().unwrap_or_default())
            .collect())
    }

    pub(crate) fn key_of(&self, file: &LiveFile) -> Result<ObjectKey, LakeError> {
        self.files.folder.key_of(&file.file().path)
    }
}

/// The positions that a delete file has for the data files with these URIs.
async fn read_deletes(
    files: Files,
    file: DataFile,
    uris: Arc<BTreeSet<Vec<u8>>>,
) -> Result<DeletedRows, LakeError> {
    let key = files.folder.key_of(&file.path)?;
    let details = file.details;
    if let (Some(uri), Some(start), Some(bytes)) = (
        details.referenced_file,
        details.content_offset,
        details.content_bytes,
    ) {
        let range = start.unsigned_abs()..start.saturating_add(bytes).unsigned_abs();
        let vector = deletion_vector::read(&files.get_listed_range(&key, range).await?);
        let vector = vector
            .ok_or("a deletion vector is damaged")
            .map_err(LakeError::damaged(&key))?;
        return Ok([(uri.into_bytes(), vector)].into());
    }
    let input = open(files, key.clone(), NameMapping::default()).await?;
    let read = run_blocking(&key, move || {
        let mut deleted = DeletedRows::new();
        input.deletes(|uri, position| match deleted.get_mut(uri) {
            Some(positions) => positions.extend([position]),
            None if uris.contains(uri) => deleted.extend([(uri.to_vec(), [position].into())]),
            None => {}
        })?;
        Ok(deleted)
    });
    read.await
}

/// Starts a file with the columns of a table.
pub(crate) fn rewriter_for(columns: &[Field]) -> Result<Rewriter, LakeError> {
    Rewriter::new(columns).map_err(|error| LakeError::Unsupported(format!("this schema ({error})")))
}

pub(super) async fn open(
    files: Files,
    key: ObjectKey,
    mapping: NameMapping,
) -> Result<Input, LakeError> {
    let content = files.get_listed(&key).await?;
    run_blocking(&key.clone(), move || Input::open(key, content, &mapping)).await
}

/// Runs work on a Parquet file on a blocking thread. A panic counts as damage, because the Parquet reader panics on
/// some damaged files.
pub(crate) async fn run_blocking<T: Send + 'static>(
    key: &ObjectKey,
    work: impl FnOnce() -> Result<T, LakeError> + Send + 'static,
) -> Result<T, LakeError> {
    klamm_tiering::tasks::run_blocking(work)
        .await
        .map_err(LakeError::damaged(key))?
}
