//! Reads a few columns of many files. Of a large file, only the bytes of these columns are fetched.

use std::sync::Arc;

use bytes::Bytes;
use klamm_tiering::{ObjectKey, StoreError};

use super::Table;
use super::reading::run_blocking;
use crate::error::LakeError;
use crate::files::{Files, read_footer};
use crate::format::data_file::parse_footer;
use crate::format::name_mapping::NameMapping;
use crate::rewrite::{ColumnChunks, ScannedRow};
use crate::version::{LiveFile, Version};

/// About this many bytes are fetched at a time. Smaller files are fetched whole, which takes one request.
const FETCHED_BYTES: u64 = 4 << 20;

/// Receives the rows of a scan on a blocking thread, in their order.
pub(crate) trait RowVisitor: Send + 'static {
    /// `file` is an index into the scanned files. Deleted rows are included.
    fn visit(&mut self, file: usize, row: &ScannedRow<'_>);
}

/// Row groups of one file, with their bytes.
struct FetchedGroups {
    file: usize,
    key: ObjectKey,
    groups: Vec<ColumnChunks>,
    /// Parts of the file, each with its start.
    parts: Vec<(u64, Bytes)>,
}

impl Table {
    /// Passes the columns with these ids of all rows to a visitor, and returns the visitor.
    pub(crate) async fn scan_columns<V: RowVisitor>(
        &self,
        version: &Version,
        files: &[LiveFile],
        ids: &[i32],
        mut visitor: V,
    ) -> Result<V, LakeError> {
        let mapping = version.metadata.name_mapping();
        let ids: Arc<[i32]> = ids.into();
        for batch in batches(files.iter().enumerate(), |(_, file)| file.file().bytes) {
            if let [(index, file)] = batch[..]
                && file.file().bytes > FETCHED_BYTES
            {
                visitor = self
                    .scan_large(index, file, &mapping, &ids, visitor)
                    .await?;
                continue;
            }
            let keys: Result<Vec<_>, LakeError> = batch
                .iter()
                .map(|(index, file)| Ok((*index, self.key_of(file)?)))
                .collect();
            let fetched = self.files.map_concurrently(keys?, |files, (index, key)| {
                fetch_whole(files, index, key, mapping.clone(), ids.clone())
            });
            visitor = visit(fetched.await?, visitor).await?;
        }
        Ok(visitor)
    }

    async fn scan_large<V: RowVisitor>(
        &self,
        index: usize,
        file: &LiveFile,
        mapping: &NameMapping,
        ids: &[i32],
        mut visitor: V,
    ) -> Result<V, LakeError> {
        let key = self.key_of(file)?;
        let footer = match read_footer(&*self.files.store, &key, file.file().bytes).await {
            Err(LakeError::Store(StoreError::NotFound(_))) => {
                return Err(LakeError::damaged(&key)("it is missing"));
            }
            read => read?,
        };
        let groups = ColumnChunks::of_footer(&footer, mapping, ids);
        for batch in batches(groups, |group| {
            group
                .ranges()
                .iter()
                .map(|range| range.end - range.start)
                .sum()
        }) {
            let fetched = self.files.map_concurrently(batch, |files, group| {
                fetch_group(files, index, key.clone(), group)
            });
            visitor = visit(fetched.await?, visitor).await?;
        }
        Ok(visitor)
    }
}

/// Splits items into runs of at most [`FETCHED_BYTES`]. A larger item is alone in its run.
fn batches<T>(items: impl IntoIterator<Item = T>, size_of: impl Fn(&T) -> u64) -> Vec<Vec<T>> {
    let mut batches: Vec<Vec<T>> = Vec::new();
    let mut bytes = 0_u64;
    for item in items {
        bytes = bytes.saturating_add(size_of(&item));
        match batches.last_mut() {
            Some(last) if bytes <= FETCHED_BYTES => last.push(item),
            _ => {
                bytes = size_of(&item);
                batches.push(vec![item]);
            }
        }
    }
    batches
}

async fn fetch_whole(
    files: Files,
    file: usize,
    key: ObjectKey,
    mapping: NameMapping,
    ids: Arc<[i32]>,
) -> Result<FetchedGroups, LakeError> {
    let content = files.get_listed(&key).await?;
    let name = key.clone();
    let parsing = run_blocking(&name, move || {
        if !klamm_table::is_whole(&content) {
            return Err(LakeError::damaged(&key)("its checksum is wrong"));
        }
        let footer =
            parse_footer(&content, content.len() as u64).map_err(LakeError::damaged(&key))?;
        Ok(FetchedGroups {
            file,
            key,
            groups: ColumnChunks::of_footer(&footer, &mapping, &ids),
            parts: vec![(0, content)],
        })
    });
    parsing.await
}

async fn fetch_group(
    files: Files,
    file: usize,
    key: ObjectKey,
    group: ColumnChunks,
) -> Result<FetchedGroups, LakeError> {
    let mut parts = Vec::new();
    for range in group.ranges() {
        parts.push((range.start, files.get_listed_range(&key, range).await?));
    }
    Ok(FetchedGroups {
        file,
        key,
        groups: vec![group],
        parts,
    })
}

async fn visit<V: RowVisitor>(all: Vec<FetchedGroups>, mut visitor: V) -> Result<V, LakeError> {
    for FetchedGroups {
        file,
        key,
        groups,
        parts,
    } in all
    {
        let damaged = LakeError::damaged(&key);
        let visiting = run_blocking(&key, move || {
            let scanned = groups
                .iter()
                .try_for_each(|group| group.scan(&parts, |row| visitor.visit(file, row)));
            scanned.map(|()| visitor).map_err(damaged)
        });
        visitor = visiting.await?;
    }
    Ok(visitor)
}
