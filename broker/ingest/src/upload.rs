//! Collects a body or packet while it arrives, which takes minutes over a slow link.
//!
//! Invariant: incomplete uploads hold at most half of the buffer, and never wait for more of it. So complete
//! messages always find room. What does not fit waits in the spool, a temporary file.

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
/// The lowest rate is 8 kbit/s.
const BYTE_TIME: Duration = Duration::from_millis(1);
/// An upload that has lasted longer leaves most of the memory to quicker ones.
const QUICK_TIME: Duration = Duration::from_secs(1);
/// The size of the uploads that are on their way from the spool to their logs. Other records queue behind them.
const LOADED_BYTES_MAX: usize = 2 << 20;
/// Room for the overhead of a few thousand records, which an upload gets when it is loaded.
const SPARE_BYTES_MAX: usize = 2 << 20;
/// After this time, one more is loaded anyway. The others may be for a partition without a leader.
const LOAD_PATIENCE: Duration = Duration::from_millis(100);

/// What all uploads share.
pub(crate) struct Uploads {
    buffer: Rc<Buffer>,
    buffer_bytes: usize,
    spool: Spool,
    /// The part of the buffer that incomplete uploads hold.
    bytes_in_memory: Cell<usize>,
    next_to_load: Mutex<()>,
    loaded: Arc<Semaphore>,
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

/// When a sender is dropped, unless more of its bytes arrive.
#[derive(Clone, Copy)]
pub(crate) struct Deadline(pub(crate) Instant);

impl Deadline {
    pub(crate) fn start() -> Self {
        Self(Instant::now() + STALL_TIME)
    }

    pub(crate) fn extend(&mut self, arrived_bytes: usize) {
        self.0 = Self::start()
            .0
            .min(self.0 + BYTE_TIME * arrived_bytes as u32);
    }
}

impl Uploads {
    pub(crate) fn new(buffer: Rc<Buffer>, buffer_bytes: usize, spool: Spool) -> Rc<Self> {
        Rc::new(Self {
            buffer,
            buffer_bytes,
            spool,
            bytes_in_memory: Cell::new(0),
            next_to_load: Mutex::default(),
            loaded: Arc::new(Semaphore::new(LOADED_BYTES_MAX)),
        })
    }

    pub(crate) fn begin(self: &Rc<Self>, bytes_max: usize) -> Upload {
        assert!(
            bytes_max <= self.buffer_bytes / 2,
            "it could wait for the buffer forever"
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

    /// Waits for the turn of a complete upload in the spool, and for its part of the buffer.
    async fn room_to_load(&self, bytes: usize) -> Lease {
        let _turn = self.next_to_load.lock().await;
        let loaded = self
            .loaded
            .clone()
            .acquire_many_owned(bytes.min(LOADED_BYTES_MAX) as u32);
        let permit = timeout(LOAD_PATIENCE, loaded).await;
        // The next upload takes all that becomes free, so this one would find no room for its records later.
        let spare_bytes = bytes.min(SPARE_BYTES_MAX);
        self.buffer
            .reserve_with_spare(bytes, spare_bytes)
            .await
            .with_attachment(permit)
    }
}

impl Upload {
    /// How many more bytes it takes.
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
        let share = if self.began_at.elapsed() < QUICK_TIME {
            half
        } else {
            half / 4
        };
        if self.keep_in_memory(&chunk, share) {
            return Ok(());
        }
        match self.uploads.spool.admit(self.bytes_max).await {
            Ok(entry) => self.move_to(entry, chunk).await,
            Err(_) if self.keep_in_memory(&chunk, half) => Ok(()),
            Err(refusal) => Err(refusal),
        }
    }

    /// Returns whether the chunk fits, if all uploads together may have `share` bytes.
    fn keep_in_memory(&mut self, chunk: &[u8], share: usize) -> bool {
        let total = self.uploads.bytes_in_memory.get() + chunk.len();
        let is_complete = self.remaining_bytes() == 0;
        if total > share && !is_complete || self.lease.grow(chunk.len()).is_err() {
            return false;
        }
        self.uploads.bytes_in_memory.set(total);
        self.in_memory.extend_from_slice(chunk);
        true
    }

    async fn move_to(&mut self, entry: SpoolEntry, chunk: Bytes) -> Result<(), Refusal> {
        // A copy, because the bytes have to count as in memory until they are written.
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

    /// All bytes that have arrived.
    pub(crate) async fn finish(mut self) -> Result<LeasedBytes, Refusal> {
        let Some(entry) = self.in_spool.take() else {
            return Ok(self.take_memory());
        };
        let lease = self.uploads.room_to_load(self.received_bytes).await;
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
