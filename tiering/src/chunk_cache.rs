//! Caches parts of archived objects on the local disk.
//!
//! Objects are read in aligned chunks. Each chunk takes one request, however many readers need it.
//! Chunks are stored in files, and the least recently used ones are removed first. The cache may be
//! lost at any time: if the disk reports an error or a checksum does not match, the chunk counts as
//! missing and is read from the store.

mod chunk;
mod files;

use std::io;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::{Bytes, BytesMut};
use parking_lot::{Mutex, MutexGuard};
use tokio::runtime::Handle;
use tokio::sync::Semaphore;

use crate::lru::Lru;
use crate::object_store::{ObjectKey, ObjectStore, StoreError};
use crate::single_flight::{Flight, InFlightGuard, SingleFlight};
use crate::tasks;
use chunk::CachedChunk;
use files::Files;

/// The settings of the cache.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChunkCacheConfig {
    /// A directory for the cache alone. It is created if it does not exist, and otherwise cleared.
    pub directory: PathBuf,
    /// The maximum size on disk in bytes. 0 disables the cache, so that objects are read exactly as
    /// requested.
    pub bytes_max: u64,
    /// Size of a chunk in bytes, at least 1.
    pub chunk_bytes: u64,
    /// Maximum number of concurrent requests to the store, at least 1. Each holds a chunk in memory.
    pub fetches_max: usize,
}

impl ChunkCacheConfig {
    /// The default size of a chunk. Smaller chunks would need more requests, and one of this size
    /// arrives within a tenth of a second at 100 MB/s.
    pub const CHUNK_BYTES: u64 = 8 << 20;
}

/// Statistics of the cache since its start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ChunkCacheStats {
    /// Number of reads from the disk.
    pub hits: u64,
    /// Number of requests to the store.
    pub fetches: u64,
    /// Current size on disk in bytes.
    pub bytes: u64,
}

/// A chunk, identified by its object and its number.
type ChunkId = (ObjectKey, u64);

type ChunkResult = Result<Bytes, StoreError>;

/// A cache of chunks of archived objects, on the local disk.
#[derive(Debug)]
pub(crate) struct ChunkCache {
    store: Arc<dyn ObjectStore>,
    runtime: Handle,
    chunk_bytes: u64,
    disk: Arc<Disk>,
    flights: Arc<SingleFlight<ChunkId, Bytes, StoreError>>,
    fetch_permits: Arc<Semaphore>,
    /// Number of requests that must remain available when reading ahead.
    fetches_reserved: usize,
    hits: AtomicU64,
    fetches: Arc<AtomicU64>,
}

/// The part of the cache that tasks need after their caller has gone.
#[derive(Debug)]
struct Disk {
    runtime: Handle,
    /// `None` if the cache has no directory.
    files: Option<Arc<Files>>,
    chunks: Mutex<Lru<ChunkId, CachedChunk>>,
    next_file: AtomicU64,
    has_logged_error: AtomicBool,
}

/// An archived object to read from.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ObjectRef<'a> {
    pub(crate) key: &'a ObjectKey,
    pub(crate) bytes: u64,
}

impl ChunkCache {
    /// Opens the cache, which blocks this thread for disk access. Tasks run on `runtime`.
    pub(crate) fn open(
        store: Arc<dyn ObjectStore>,
        config: &ChunkCacheConfig,
        runtime: Handle,
    ) -> Self {
        let is_enabled = config.bytes_max > 0;
        let files = is_enabled
            .then(|| Files::open(&config.directory))
            .transpose();
        let disk = Disk {
            runtime: runtime.clone(),
            has_logged_error: AtomicBool::new(false),
            chunks: Mutex::new(Lru::new(config.bytes_max)),
            next_file: AtomicU64::new(0),
            files: None,
        };
        let files = files.unwrap_or_else(|error| {
            disk.log_first_error(&error);
            None
        });
        let files = files.map(Arc::new);
        Self {
            store,
            runtime,
            chunk_bytes: config.chunk_bytes.max(1),
            disk: Arc::new(Disk { files, ..disk }),
            flights: Arc::new(SingleFlight::new()),
            fetch_permits: Arc::new(Semaphore::new(config.fetches_max)),
            fetches_reserved: config.fetches_max / 2,
            hits: AtomicU64::new(0),
            fetches: Arc::default(),
        }
    }

    /// Changes the maximum size on disk. 0 disables the cache until the next change.
    pub(crate) fn set_bytes_max(&self, bytes_max: u64) {
        let evicted = self.disk.chunks().set_bytes_max(bytes_max);
        self.disk.remove(evicted);
    }

    pub(crate) fn stats(&self) -> ChunkCacheStats {
        ChunkCacheStats {
            hits: self.hits.load(Ordering::Relaxed),
            fetches: self.fetches.load(Ordering::Relaxed),
            bytes: self.disk.chunks().bytes(),
        }
    }

    fn is_enabled(&self) -> bool {
        self.disk.files.is_some() && self.disk.chunks().bytes_max() > 0
    }

    /// Reads the bytes in `range`; fewer if the object in the store is shorter.
    pub(crate) async fn read(&self, object: ObjectRef<'_>, range: Range<u64>) -> ChunkResult {
        if !self.is_enabled() {
            return self.read_uncached(object, range).await;
        }
        let mut chunks = self.chunks_of(&range);
        if let (Some(only), None) = (chunks.next(), chunks.next()) {
            return self.piece(object, only, &range).await;
        }
        // Request all missing chunks at once.
        let flights: Vec<_> = self
            .chunks_of(&range)
            .map(|chunk| (!self.is_cached(object, chunk)).then(|| self.fetch(object, chunk)))
            .collect();
        let mut bytes = BytesMut::new();
        for (chunk, flight) in self.chunks_of(&range).zip(flights) {
            let piece = match flight {
                Some(flight) => part_of(&await_chunk(flight).await?, self.part(chunk, &range)),
                None => self.piece(object, chunk, &range).await?,
            };
            bytes.extend_from_slice(&piece);
        }
        Ok(bytes.freeze())
    }

    async fn read_uncached(&self, object: ObjectRef<'_>, range: Range<u64>) -> ChunkResult {
        let _permit = self.fetch_permits.acquire().await;
        self.fetches.fetch_add(1, Ordering::Relaxed);
        self.store.get_range(object.key, range).await
    }

    /// Starts fetching the missing chunks of `range`, unless other readers need the store more
    /// urgently.
    pub(crate) fn read_ahead(&self, object: ObjectRef<'_>, range: &Range<u64>) {
        if !self.is_enabled() {
            return;
        }
        for chunk in self.chunks_of(range) {
            let has_spare_permits = self.fetch_permits.available_permits() > self.fetches_reserved;
            if has_spare_permits && !self.is_cached(object, chunk) {
                drop(self.fetch(object, chunk));
            }
        }
    }

    /// Removes the chunks of `range`, so that they are read from the store again.
    pub(crate) fn forget(&self, object: ObjectRef<'_>, range: &Range<u64>) {
        for chunk in self.chunks_of(range) {
            let id = (object.key.clone(), chunk);
            self.flights.forget(&id);
            self.disk.forget(&id);
        }
    }

    /// The bytes of `range` that are in this chunk.
    async fn piece(&self, object: ObjectRef<'_>, chunk: u64, range: &Range<u64>) -> ChunkResult {
        let part = self.part(chunk, range);
        let id = (object.key.clone(), chunk);
        if let Some(bytes) = self.disk.read(&id, part.clone()).await {
            self.hits.fetch_add(1, Ordering::Relaxed);
            return Ok(bytes);
        }
        let bytes = await_chunk(self.fetch(object, chunk)).await?;
        Ok(part_of(&bytes, part))
    }

    /// The position of `range` within a chunk.
    fn part(&self, chunk: u64, range: &Range<u64>) -> Range<usize> {
        let start = chunk * self.chunk_bytes;
        let from = range.start.saturating_sub(start);
        let to = range.end.saturating_sub(start).min(self.chunk_bytes);
        from as usize..to as usize
    }

    fn is_cached(&self, object: ObjectRef<'_>, chunk: u64) -> bool {
        self.disk.chunks().contains(&(object.key.clone(), chunk))
    }

    fn fetch(&self, object: ObjectRef<'_>, chunk: u64) -> Flight<Bytes, StoreError> {
        let start = chunk * self.chunk_bytes;
        let range = start..(start + self.chunk_bytes).min(object.bytes);
        let length = range.end.saturating_sub(range.start);
        let id = (object.key.clone(), chunk);
        let work = || {
            let store = self.store.clone();
            let fetch_permits = self.fetch_permits.clone();
            let disk = self.disk.clone();
            let fetches = self.fetches.clone();
            let id = id.clone();
            async move {
                // Another task may have fetched the chunk after we checked for it.
                if let Some(bytes) = disk.read(&id, 0..length as usize).await {
                    return Ok(bytes);
                }
                let _permit = fetch_permits.acquire_owned().await;
                fetches.fetch_add(1, Ordering::Relaxed);
                store.get_range(&id.0, range).await
            }
        };
        let disk = self.disk.clone();
        let cache_id = id.clone();
        let cache_chunk = move |bytes: Bytes, guard| async move {
            if bytes.len() as u64 == length {
                disk.cache_chunk(cache_id, bytes, &guard).await;
            }
        };
        self.flights.join(&self.runtime, &id, work, cache_chunk)
    }

    fn chunks_of(&self, range: &Range<u64>) -> Range<u64> {
        match range.is_empty() {
            true => 0..0,
            false => range.start / self.chunk_bytes..(range.end - 1) / self.chunk_bytes + 1,
        }
    }
}

impl Disk {
    fn chunks(&self) -> MutexGuard<'_, Lru<ChunkId, CachedChunk>> {
        self.chunks.lock()
    }

    /// Reads a part of a chunk, if it is cached and its checksum matches.
    async fn read(&self, id: &ChunkId, part: Range<usize>) -> Option<Bytes> {
        let files = self.files.clone()?;
        let chunk = self.chunks().get(id)?.clone();
        let blocks = chunk.blocks_of(&part);
        let read = tasks::run_blocking_on(&self.runtime, move || {
            let bytes = files.read(chunk.file, blocks.clone())?;
            if !chunk.matches_checksums(blocks.start, &bytes) {
                let message = "the checksum of a cached chunk does not match";
                return Err(io::Error::new(io::ErrorKind::InvalidData, message));
            }
            let start = part.start - blocks.start;
            Ok(part_of(&bytes.into(), start..start + part.len()))
        });
        match read
            .await
            .unwrap_or_else(|error| Err(io::Error::other(error)))
        {
            Ok(bytes) => Some(bytes),
            Err(error) => {
                // If the file does not exist, the chunk was removed to make room for another one.
                if error.kind() != io::ErrorKind::NotFound {
                    self.log_first_error(&error);
                }
                self.forget(id);
                None
            }
        }
    }

    /// Stores a chunk, unless another reader has found in the meantime that it is damaged.
    async fn cache_chunk(
        &self,
        id: ChunkId,
        bytes: Bytes,
        guard: &InFlightGuard<ChunkId, Bytes, StoreError>,
    ) {
        let size = bytes.len() as u64;
        let Some(files) = self.files.clone() else {
            return;
        };
        let evicted = {
            let mut chunks = self.chunks();
            if size > chunks.bytes_max() || chunks.contains(&id) {
                return;
            }
            chunks.make_room(size)
        };
        self.remove(evicted);
        let number = self.next_file.fetch_add(1, Ordering::Relaxed);
        let written = tasks::run_blocking_on(&self.runtime, move || {
            files.write(number, &bytes)?;
            Ok(CachedChunk::new(number, &bytes))
        });
        match written
            .await
            .unwrap_or_else(|error| Err(io::Error::other(error)))
        {
            Ok(chunk) => {
                let mut chunks = self.chunks();
                // Check under the lock. `ChunkCache::forget` removes the flight first and the chunk second,
                // so either this check fails, or the chunk is inserted before that removal.
                let evicted = match guard.is_current() {
                    true => chunks.insert(id, chunk, size),
                    false => vec![chunk],
                };
                drop(chunks);
                self.remove(evicted);
            }
            Err(error) => self.log_first_error(&error),
        }
    }

    fn forget(&self, id: &ChunkId) {
        let evicted = self.chunks().remove(id);
        self.remove(evicted);
    }

    /// Removes files in the background.
    fn remove(&self, evicted: impl IntoIterator<Item = CachedChunk>) {
        let numbers: Vec<_> = evicted.into_iter().map(|chunk| chunk.file).collect();
        let Some(files) = self.files.clone().filter(|_| !numbers.is_empty()) else {
            return;
        };
        tasks::start_blocking(
            &self.runtime,
            Box::new(move || {
                for number in numbers {
                    #[expect(
                        clippy::let_underscore_must_use,
                        reason = "the next start removes the file"
                    )]
                    let _ = files.remove(number);
                }
            }),
        );
    }

    /// Logs the first disk error of the cache.
    fn log_first_error(&self, error: &io::Error) {
        if !self.has_logged_error.swap(true, Ordering::Relaxed) {
            tracing::warn!(%error,
                "the archive cache has failed, so objects are read from the store");
        }
    }
}

/// A part of the available bytes. Small parts are copied, so that they do not keep the rest in
/// memory.
fn part_of(bytes: &Bytes, part: Range<usize>) -> Bytes {
    let end = part.end.min(bytes.len());
    let start = part.start.min(end);
    match end - start < bytes.len() / 2 {
        true => Bytes::copy_from_slice(&bytes[start..end]),
        false => bytes.slice(start..end),
    }
}

async fn await_chunk(flight: Flight<Bytes, StoreError>) -> ChunkResult {
    let outcome = flight.outcome().await;
    outcome.unwrap_or_else(|| {
        let reason = "the task that read it was cancelled".to_owned();
        Err(StoreError::Unavailable { reason })
    })
}
