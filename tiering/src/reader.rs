//! Reads records from an archive.
//!
//! The index says where to start, the chunk cache provides the bytes, and complete batches are
//! returned unchanged, after each was checked. If a batch is damaged, its chunk is read from the
//! store again, since the damage may have happened on the local disk or in transit.

mod indexes;
mod time;
mod walk;

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use klamm_model::record_batch::BatchHeader;
use klamm_model::{Offset, Timestamp};
use klamm_storage::{GroupId, TimestampOffset};
use parking_lot::Mutex;
use tokio::runtime::Handle;

use crate::archived_object::ArchivedObject;
use crate::chunk_cache::{ChunkCache, ChunkCacheConfig, ChunkCacheStats, ObjectRef};
use crate::layout;
use crate::object_store::{ObjectKey, ObjectStore, StoreError};
use crate::partition_archive::ArchiveError;
use crate::read_ahead::{ReadAheadLimits, Readers};
use crate::segment_index::{AbortedSearch, INTERVAL_BYTES, SegmentIndex, SegmentIndexError};
use crate::tasks;
use indexes::Indexes;
use walk::{BatchRun, ReadRequest, WalkResult, Window};

/// The settings for reading archives.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ArchiveReaderConfig {
    /// The settings of the cache on disk.
    pub cache: ChunkCacheConfig,
    /// The maximum size of cached indexes in memory, in bytes.
    pub index_bytes_max: u64,
    /// The limits for reading ahead.
    pub read_ahead: ReadAheadLimits,
}

/// Reads the archives of all partitions in a store.
#[derive(Debug)]
pub struct ArchiveReader {
    cache: ChunkCache,
    indexes: Indexes,
    readers: Mutex<Readers>,
    runtime: Handle,
}

/// Complete batches of one object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ArchivedRecords {
    /// The bytes of the batches. Empty if the object has no batch at the requested offsets, which
    /// is possible in compacted logs.
    pub records: Bytes,
    /// The first offset of the first batch. It may be below the requested offset.
    pub base_offset: Offset,
    /// The offset at which to continue reading, in this object or at its end.
    pub next_offset: Offset,
}

/// The reason why records of an archive cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ArchiveReadError {
    /// An object does not exist: it was just deleted, or is lost.
    #[error("an object of the archive is missing key={key}")]
    Missing {
        /// The key of the object.
        key: ObjectKey,
    },
    /// The store does not answer. Retry later.
    #[error("the archive is not available: {reason}")]
    Unavailable {
        /// The available details.
        reason: String,
    },
    /// The credentials or permissions are wrong. An operator must fix it.
    #[error("access to the archive is denied: {reason}")]
    Denied {
        /// The store's explanation, with the object.
        reason: String,
    },
    /// An object is damaged, even when it is read again from the store.
    #[error("an object of the archive is damaged key={key} position={position}")]
    Corrupt {
        /// The key of the object.
        key: ObjectKey,
        /// The position of the damage, in bytes.
        position: u64,
    },
    /// The object was written by a newer version of Klamm.
    #[error("an object of the archive has a newer version version={version} key={key}")]
    Newer {
        /// The key of the object.
        key: ObjectKey,
        /// The version of the object.
        version: u8,
    },
}

/// Limit for a single read. The limits for clients are defined elsewhere, and are lower.
const READ_BYTES_MAX: usize = 64 << 20;

/// Number of bytes to search at once for a timestamp.
const SEARCH_BYTES: usize = 1 << 20;

impl ArchiveReader {
    /// A reader for this store. Tasks and disk access run on `runtime`, but this call itself blocks
    /// while it clears the cache directory.
    pub fn open(
        store: Arc<dyn ObjectStore>,
        config: &ArchiveReaderConfig,
        runtime: Handle,
    ) -> Self {
        Self {
            cache: ChunkCache::open(store.clone(), &config.cache, runtime.clone()),
            indexes: Indexes::new(store, config.index_bytes_max, runtime.clone()),
            readers: Mutex::new(Readers::new(config.read_ahead)),
            runtime,
        }
    }

    /// Changes the maximum size of the cache on disk. 0 disables it until the next change.
    pub fn set_cache_bytes_max(&self, bytes_max: u64) {
        self.cache.set_bytes_max(bytes_max);
    }

    /// Statistics of the cache.
    pub fn cache_stats(&self) -> ChunkCacheStats {
        self.cache.stats()
    }

    /// Reads batches of an object, starting with the one that contains `offset`: up to `bytes_max`
    /// bytes, but at least one batch. The future may be dropped; data already requested from the
    /// store is cached for the next reader.
    ///
    /// # Panics
    /// The object must contain `offset`.
    pub async fn read(
        &self,
        group: GroupId,
        object: &ArchivedObject,
        offset: Offset,
        bytes_max: usize,
    ) -> Result<ArchivedRecords, ArchiveReadError> {
        assert!(
            object.name.contains(offset),
            "the object contains the requested offset"
        );
        let index = self.index(group, object).await?;
        let key = layout::log_key(group, &object.name);
        let object_ref = ObjectRef {
            key: &key,
            bytes: object.bytes,
        };
        let read = ObjectRead {
            cache: &self.cache,
            index: &index,
            object: object_ref,
        };
        let request = ReadRequest {
            from: offset,
            bytes_max: bytes_max.min(READ_BYTES_MAX),
        };
        let Some(found) = read.find(request).await? else {
            return Ok(ArchivedRecords {
                records: Bytes::new(),
                base_offset: object.end(),
                next_offset: object.end(),
            });
        };
        let position = found.at.position;
        let records = found.into_records(object);
        let end = position + records.records.len() as u64;
        self.read_ahead(
            group,
            object_ref,
            (offset, records.next_offset),
            position..end,
        );
        Ok(records)
    }

    /// Starts fetching the data that this reader will probably need next.
    fn read_ahead(
        &self,
        group: GroupId,
        object: ObjectRef<'_>,
        offsets: (Offset, Offset),
        bytes: Range<u64>,
    ) {
        let mut readers = self.readers.lock();
        let ahead = readers.record_read(group, offsets, &bytes, object.bytes);
        drop(readers);
        if let Some(ahead) = ahead {
            self.cache.read_ahead(object, &ahead);
        }
    }

    /// The first record of an object at or above `from` with a timestamp of at least `timestamp`;
    /// `None` if there is none.
    pub async fn offset_for_timestamp(
        &self,
        group: GroupId,
        object: &ArchivedObject,
        timestamp: Timestamp,
        from: Offset,
    ) -> Result<Option<TimestampOffset>, ArchiveReadError> {
        let index = self.index(group, object).await?;
        let Some(entry) = index.position_of_time(timestamp) else {
            return Ok(None);
        };
        let mut next = entry.offset.max(from);
        while object.name.contains(next) {
            let read = self.read(group, object, next, SEARCH_BYTES).await?;
            let search = move || time::first_record(read.records, timestamp, from);
            // Decompression takes time, so it runs on another thread.
            let found = tasks::run_blocking_on(&self.runtime, search).await;
            let found = found.map_err(|error| ArchiveReadError::Unavailable {
                reason: error.to_string(),
            })?;
            if found.is_some() {
                return Ok(found);
            }
            next = read.next_offset;
        }
        Ok(None)
    }

    /// The aborted transactions that end in this object and matter to a reader of `range`. Until
    /// the search is complete, the following objects must be searched, too, and finally the local
    /// log.
    pub async fn aborted_transactions(
        &self,
        group: GroupId,
        object: &ArchivedObject,
        range: &Range<Offset>,
    ) -> Result<AbortedSearch, ArchiveReadError> {
        Ok(self.index(group, object).await?.aborted(range))
    }

    /// The index of an object, which is cached in memory.
    pub async fn index(
        &self,
        group: GroupId,
        object: &ArchivedObject,
    ) -> Result<Arc<SegmentIndex>, ArchiveReadError> {
        let key = || layout::index_key(group, &object.name);
        let fetched = self.indexes.get(group, object.name).await;
        let index = fetched.ok_or_else(|| ArchiveReadError::Unavailable {
            reason: "the task that read it was cancelled".to_owned(),
        })?;
        let index = index.map_err(|error| from_index_error(error, key))?;
        match index.facts().bytes == object.bytes {
            true => Ok(index),
            false => Err(ArchiveReadError::Corrupt {
                key: key(),
                position: 0,
            }),
        }
    }
}

/// A read from one object.
struct ObjectRead<'a> {
    cache: &'a ChunkCache,
    index: &'a SegmentIndex,
    object: ObjectRef<'a>,
}

impl ObjectRead<'_> {
    /// Finds the requested batches; `None` if the object has none.
    async fn find(&self, request: ReadRequest) -> Result<Option<BatchRun>, ArchiveReadError> {
        let mut at = self.index.position_of(request.from);
        let mut bytes = INTERVAL_BYTES + request.bytes_max as u64;
        let mut has_refetched = false;
        let mut is_dense = self.index.has_all_records();
        loop {
            let range = at.position..(at.position + bytes).min(self.object.bytes);
            let window = self.cache.read(self.object, range.clone()).await;
            let window = window.map_err(from_store_error)?;
            let is_short = (window.len() as u64) < range.end - range.start;
            let walked = Window {
                index: self.index,
                is_dense,
                at,
                bytes: &window,
            };
            match walked.walk(request) {
                WalkResult::Found(found) => return Ok(Some(found)),
                WalkResult::Nothing => return Ok(None),
                WalkResult::Earlier(next) if !is_short => at = next,
                WalkResult::Incomplete(next, needed) if !is_short => {
                    at = next;
                    bytes = needed.max(bytes);
                }
                // The records below the base offset have hidden that a compaction has removed just as many.
                WalkResult::Corrupt(_) if is_dense && self.begins_within_batch().await? => {
                    is_dense = false;
                }
                // The batch is valid as far as it goes, but the object ends too early.
                WalkResult::Earlier(next) | WalkResult::Incomplete(next, _) if has_refetched => {
                    return Err(self.corrupt(next.position));
                }
                WalkResult::Corrupt(position) if has_refetched => {
                    return Err(self.corrupt(position));
                }
                WalkResult::Earlier(_) | WalkResult::Incomplete(..) | WalkResult::Corrupt(_) => {
                    has_refetched = true;
                    self.cache.forget(self.object, &range);
                }
            }
        }
    }

    /// Returns `true` if the first batch starts below the object's base offset. DeleteRecords can cause this, because
    /// batches are archived whole.
    async fn begins_within_batch(&self) -> Result<bool, ArchiveReadError> {
        let range = 0..self.object.bytes.min(BatchHeader::SIZE_BYTES as u64);
        let bytes = self.cache.read(self.object, range).await;
        let first = BatchHeader::peek(&bytes.map_err(from_store_error)?);
        Ok(first.is_ok_and(|first| first.base_offset() < self.index.facts().base))
    }

    fn corrupt(&self, position: u64) -> ArchiveReadError {
        ArchiveReadError::Corrupt {
            key: self.object.key.clone(),
            position,
        }
    }
}

impl BatchRun {
    fn into_records(self, object: &ArchivedObject) -> ArchivedRecords {
        let end = self.at.position + self.records.len() as u64;
        // There may be offsets after the last batch whose records were removed by compaction.
        let is_last = end == object.bytes;
        ArchivedRecords {
            records: self.records,
            base_offset: self.at.offset,
            next_offset: if is_last {
                object.end()
            } else {
                self.next_offset
            },
        }
    }
}

fn from_store_error(error: StoreError) -> ArchiveReadError {
    match error {
        StoreError::NotFound(key) => ArchiveReadError::Missing { key },
        StoreError::Denied { reason } => ArchiveReadError::Denied { reason },
        // `Unreadable` cannot happen, since nothing is written here.
        StoreError::Unavailable { reason } | StoreError::Unreadable { reason } => {
            ArchiveReadError::Unavailable { reason }
        }
        // Reads have no conditions, so this is a fault of the store.
        StoreError::ConditionFailed(key) => ArchiveReadError::Unavailable {
            reason: format!("the store refused an unconditional read key={key}"),
        },
    }
}

fn from_index_error(error: ArchiveError, key: impl Fn() -> ObjectKey) -> ArchiveReadError {
    match error {
        ArchiveError::Store(error) => from_store_error(error),
        ArchiveError::Index {
            key,
            error: SegmentIndexError::Newer(version),
        } => ArchiveReadError::Newer { key, version },
        ArchiveError::Index { key, .. } => ArchiveReadError::Corrupt { key, position: 0 },
        ArchiveError::Hole { .. } | ArchiveError::Manifest { .. } => ArchiveReadError::Corrupt {
            key: key(),
            position: 0,
        },
    }
}
