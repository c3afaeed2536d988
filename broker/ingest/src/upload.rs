//! Collects a body or packet while it arrives, which takes minutes over a slow link.
//!
//! Invariant: incomplete uploads hold at most half of the buffer, and never wait for more of it. So slow senders
//! cannot keep complete messages from getting memory. An upload that does not fit is moved to the spool, a
//! temporary file, and is loaded again when it is complete.

mod spool;

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{Mutex, Semaphore};
use tokio::time::{Instant, timeout};

pub(crate) use self::spool::Spool;
use self::spool::SpoolEntry;
use crate::buffer::{Buffer, Lease};
use crate::refusal::Refusal;

/// How long a sender may pause, or fall behind the lowest rate.
const STALL_TIME: Duration = Duration::from_secs(30);
/// The time that each received byte adds to the deadline. This makes the lowest allowed rate 8 kbit/s.
const TIME_PER_BYTE: Duration = Duration::from_millis(1);
/// An upload counts as slow after this time. Slow uploads move to the spool sooner, to leave memory for fast ones.
const SLOW_AFTER: Duration = Duration::from_secs(1);
/// Limits the bytes that are loaded from the spool and not yet written, because the records of other devices queue
/// behind them.
const LOADED_BYTES_MAX: usize = 2 << 20;
/// Extra bytes that a loaded upload reserves, enough for the overhead of a few thousand records.
const SPARE_BYTES_MAX: usize = 2 << 20;
/// After this wait, an upload is loaded in spite of [`LOADED_BYTES_MAX`]. The uploads before it may be stuck on a
/// partition without a leader.
const LOAD_WAIT_MAX: Duration = Duration::from_millis(100);

/// The state that all uploads share.
pub(crate) struct Uploads {
    buffer: Rc<Buffer>,
    buffer_bytes: usize,
    spool: Spool,
    /// The part of the buffer that incomplete uploads hold.
    bytes_in_memory: Cell<usize>,
    /// Lets one upload at a time wait for `load_permits`, so that their timeouts do not expire together.
    load_queue: Mutex<()>,
    /// One permit for each byte of [`LOADED_BYTES_MAX`].
    load_permits: Arc<Semaphore>,
}

/// The part of a body or packet that has arrived.
pub(crate) struct Upload {
    uploads: Rc<Uploads>,
    /// The announced size, or else the largest that is allowed.
    bytes_max: usize,
    received_bytes: usize,
    began_at: Instant,
    pub(crate) deadline: Deadline,
    /// Empty once the upload is in the spool.
    in_memory: Vec<u8>,
    lease: Lease,
    in_spool: Option<SpoolEntry>,
}

/// A complete body or packet, with its part of the buffer.
pub(crate) struct LeasedBytes {
    pub(crate) bytes: Bytes,
    pub(crate) lease: Lease,
}

/// The time at which an upload fails, unless more bytes arrive.
#[derive(Clone, Copy)]
pub(crate) struct Deadline(pub(crate) Instant);

impl Deadline {
    pub(crate) fn start() -> Self {
        Self(Instant::now() + STALL_TIME)
    }

    /// Credits the sender for bytes that have arrived. A fast start cannot earn more than [`STALL_TIME`].
    pub(crate) fn extend(&mut self, arrived_bytes: usize) {
        let earned = self.0 + TIME_PER_BYTE * arrived_bytes as u32;
        self.0 = earned.min(Instant::now() + STALL_TIME);
    }
}

impl Uploads {
    pub(crate) fn new(buffer: Rc<Buffer>, buffer_bytes: usize, spool: Spool) -> Rc<Self> {
        Rc::new(Self {
            buffer,
            buffer_bytes,
            spool,
            bytes_in_memory: Cell::new(0),
            load_queue: Mutex::default(),
            load_permits: Arc::new(Semaphore::new(LOADED_BYTES_MAX)),
        })
    }

    pub(crate) fn begin(self: &Rc<Self>, bytes_max: usize) -> Upload {
        assert!(
            bytes_max <= self.buffer_bytes / 2,
            "a larger upload could wait for the buffer forever"
        );
        Upload {
            uploads: self.clone(),
            bytes_max,
            received_bytes: 0,
            began_at: Instant::now(),
            deadline: Deadline::start(),
            in_memory: Vec::new(),
            lease: self.buffer.lease(),
            in_spool: None,
        }
    }

    /// Waits until a complete upload may be loaded from the spool, and reserves its memory.
    async fn reserve_for_loading(&self, bytes: usize) -> Lease {
        let _queue_guard = self.load_queue.lock().await;
        let load_permits = self
            .load_permits
            .clone()
            .acquire_many_owned(bytes.min(LOADED_BYTES_MAX) as u32);
        let permit = timeout(LOAD_WAIT_MAX, load_permits).await;
        // Reserve the records' overhead in advance. The next upload in the queue takes every byte that becomes
        // free, so this lease could not grow later.
        let spare_bytes = bytes.min(SPARE_BYTES_MAX);
        self.buffer
            .reserve_with_spare(bytes, spare_bytes)
            .await
            .with_attachment(permit)
    }
}

impl Upload {
    /// How many more bytes may be appended.
    pub(crate) fn remaining_bytes(&self) -> usize {
        self.bytes_max - self.received_bytes
    }

    /// Adds the next bytes. If this fails or is cancelled, the upload has to be dropped.
    pub(crate) async fn append(&mut self, chunk: Bytes) -> Result<(), Refusal> {
        assert!(chunk.len() <= self.remaining_bytes());
        self.received_bytes += chunk.len();
        self.deadline.extend(chunk.len());
        if let Some(entry) = &self.in_spool {
            return entry.append(chunk).await;
        }
        let half = self.uploads.buffer_bytes / 2;
        let memory_limit = if self.began_at.elapsed() < SLOW_AFTER {
            half
        } else {
            half / 4
        };
        if self.try_append_in_memory(&chunk, memory_limit) {
            return Ok(());
        }
        match self.uploads.spool.admit(self.bytes_max).await {
            Ok(entry) => self.move_to_spool(entry, chunk).await,
            // If the spool is unavailable, a slow upload may use as much memory as a fast one.
            Err(_) if self.try_append_in_memory(&chunk, half) => Ok(()),
            Err(refusal) => Err(refusal),
        }
    }

    /// Appends the chunk if the buffer has room, and all incomplete uploads together stay within `memory_limit`.
    /// That limit does not apply to a chunk that completes the upload. Returns whether the chunk was appended.
    fn try_append_in_memory(&mut self, chunk: &[u8], memory_limit: usize) -> bool {
        let total = self.uploads.bytes_in_memory.get() + chunk.len();
        let is_complete = self.remaining_bytes() == 0;
        let exceeds_limit = total > memory_limit && !is_complete;
        if exceeds_limit || self.lease.grow(chunk.len()).is_err() {
            return false;
        }
        self.uploads.bytes_in_memory.set(total);
        self.in_memory.extend_from_slice(chunk);
        true
    }

    async fn move_to_spool(&mut self, entry: SpoolEntry, chunk: Bytes) -> Result<(), Refusal> {
        // Write a copy, and release the memory afterwards: the bytes must stay counted until they are in the file.
        entry
            .append([&self.in_memory[..], &chunk].concat().into())
            .await?;
        drop(self.take_memory());
        self.in_spool = Some(entry);
        Ok(())
    }

    fn take_memory(&mut self) -> LeasedBytes {
        self.uploads
            .bytes_in_memory
            .update(|total| total - self.in_memory.len());
        LeasedBytes {
            bytes: std::mem::take(&mut self.in_memory).into(),
            lease: self.lease.split_off_all(),
        }
    }

    /// Returns all bytes that have arrived. If they are in the spool, this waits for memory and loads them.
    pub(crate) async fn finish(mut self) -> Result<LeasedBytes, Refusal> {
        let Some(entry) = self.in_spool.take() else {
            return Ok(self.take_memory());
        };
        let lease = self.uploads.reserve_for_loading(self.received_bytes).await;
        let bytes = entry.read().await?;
        assert_eq!(bytes.len(), self.received_bytes);
        Ok(LeasedBytes { bytes, lease })
    }
}

impl Drop for Upload {
    fn drop(&mut self) {
        drop(self.take_memory());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BUFFER_BYTES: usize = 1 << 20;
    const CHUNK_BYTES: usize = 10_000;

    fn uploads(spool_bytes: usize) -> Rc<Uploads> {
        let spool = Spool::start(std::env::temp_dir(), spool_bytes).unwrap();
        Uploads::new(
            Buffer::new(BUFFER_BYTES, Arc::default()),
            BUFFER_BYTES,
            spool,
        )
    }

    fn chunk(upload: u8, number: u8) -> Bytes {
        [upload, number].repeat(CHUNK_BYTES / 2).into()
    }

    #[tokio::test]
    async fn uploads_beyond_the_buffer_arrive_unchanged_and_leave_half_of_it_free() {
        let uploads = uploads(8 << 20);
        // The second time, the spool has room only if it was given back.
        for _ in 0..2 {
            let mut all: Vec<_> = (0..20).map(|_| uploads.begin(31 * CHUNK_BYTES)).collect();
            for number in 0..30 {
                for (name, upload) in (0..).zip(&mut all) {
                    upload.append(chunk(name, number)).await.unwrap();
                    uploads.buffer.lease().grow(BUFFER_BYTES / 2).unwrap();
                }
            }
            all.truncate(15);
            for (name, upload) in (0..).zip(all) {
                let expected: Bytes = (0..30).flat_map(|number| chunk(name, number)).collect();
                assert!(upload.finish().await.unwrap().bytes == expected);
            }
            uploads.buffer.lease().grow(BUFFER_BYTES).unwrap();
        }
    }

    #[tokio::test]
    async fn without_room_in_the_spool_only_incomplete_uploads_are_refused() {
        let uploads = uploads(0);
        let mut first = uploads.begin(BUFFER_BYTES / 2);
        first
            .append(vec![0; BUFFER_BYTES / 2 - 1].into())
            .await
            .unwrap();
        assert!(
            uploads
                .begin(2 * CHUNK_BYTES)
                .append(chunk(0, 0))
                .await
                .unwrap_err()
                .is_temporary()
        );
        uploads
            .begin(CHUNK_BYTES)
            .append(chunk(0, 0))
            .await
            .unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_sender_that_stops_or_trickles_misses_its_deadline() {
        for (bytes_per_second, expected) in [(0, 30), (500, 59), (1_000, 600), (32_000, 600)] {
            let mut deadline = Deadline::start();
            // A quick start earns no time.
            deadline.extend(1 << 20);
            let mut seconds = 0;
            while seconds < 600 {
                tokio::time::advance(Duration::from_secs(1)).await;
                seconds += 1;
                if deadline.0 <= Instant::now() {
                    break;
                }
                deadline.extend(bytes_per_second);
            }
            assert_eq!(seconds, expected, "{bytes_per_second}");
        }
    }
}
