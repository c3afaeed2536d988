//! Bounds the memory of all records that have no outcome yet (`klamm.ingest.buffer.bytes`).

use std::any::Any;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use klamm_data_plane::counters::ingest::IngestCounters;
use tokio::sync::Semaphore;

use crate::refusal::Refusal;

/// The memory that a record needs besides its own bytes: its queue entry and its outcome.
pub(crate) const RECORD_OVERHEAD: usize = 512;

/// The memory budget of all devices. The buffer only counts bytes, and stores none.
pub(crate) struct Buffer {
    /// One permit for each free byte.
    free: Semaphore,
    capacity_bytes: usize,
    counters: Arc<IngestCounters>,
}

/// A reservation of bytes in the buffer. Dropping the lease frees them.
pub(crate) struct Lease {
    buffer: Rc<Buffer>,
    bytes: usize,
    /// The part of `bytes` that is not used yet.
    spare_bytes: usize,
    /// Another resource, released when this lease and all leases split from it are dropped.
    attachment: Option<Rc<dyn Any>>,
}

impl Buffer {
    pub(crate) fn new(capacity_bytes: usize, counters: Arc<IngestCounters>) -> Rc<Self> {
        Rc::new(Self {
            free: Semaphore::new(capacity_bytes),
            capacity_bytes,
            counters,
        })
    }

    /// An empty lease, which can [`grow`](Lease::grow).
    pub(crate) fn lease(self: &Rc<Self>) -> Lease {
        Lease {
            buffer: self.clone(),
            bytes: 0,
            spare_bytes: 0,
            attachment: None,
        }
    }

    /// Waits for room, in the order of the calls. `bytes` must be less than the whole buffer.
    pub(crate) async fn reserve(self: &Rc<Self>, bytes: usize) -> Lease {
        let permit = self.free.acquire_many(bytes as u32).await;
        permit.expect("the semaphore is never closed").forget();
        self.update_gauge();
        Lease {
            buffer: self.clone(),
            bytes,
            spare_bytes: 0,
            attachment: None,
        }
    }

    /// Like [`reserve`](Self::reserve), and guarantees that the lease can later grow by `spare_bytes`.
    pub(crate) async fn reserve_with_spare(
        self: &Rc<Self>,
        bytes: usize,
        spare_bytes: usize,
    ) -> Lease {
        let mut lease = self.reserve(bytes + spare_bytes).await;
        lease.spare_bytes = spare_bytes;
        lease
    }

    fn update_gauge(&self) {
        let used = self.capacity_bytes - self.free.available_permits();
        self.counters
            .buffered_bytes
            .store(used as u64, Ordering::Relaxed);
    }
}

impl Lease {
    /// Reserves more bytes, or fails at once. Holders of leases would deadlock if each waited for the others' bytes.
    pub(crate) fn grow(&mut self, bytes: usize) -> Result<(), Refusal> {
        let from_spare = bytes.min(self.spare_bytes);
        let from_buffer = bytes - from_spare;
        let wanted = u32::try_from(from_buffer).unwrap_or(u32::MAX);
        let permit = self.buffer.free.try_acquire_many(wanted).map_err(|_| {
            let text =
                "too many records are waiting to be written (klamm.ingest.buffer.bytes): try again";
            Refusal::Unavailable(text.to_owned())
        })?;
        permit.forget();
        self.spare_bytes -= from_spare;
        self.bytes += from_buffer;
        self.buffer.update_gauge();
        Ok(())
    }

    /// Keeps `resource` alive for as long as the leased bytes are reserved.
    pub(crate) fn with_attachment(mut self, resource: impl Any) -> Self {
        assert!(self.attachment.is_none(), "a lease has one attachment");
        self.attachment = Some(Rc::new(resource));
        self
    }

    /// Moves all bytes into a new lease, which shares the attachment. This lease is left empty.
    pub(crate) fn split_off_all(&mut self) -> Self {
        self.spare_bytes = 0;
        Self {
            buffer: self.buffer.clone(),
            bytes: std::mem::take(&mut self.bytes),
            spare_bytes: 0,
            attachment: self.attachment.clone(),
        }
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.buffer.free.add_permits(self.bytes);
        self.buffer.update_gauge();
    }
}
