//! Bounds the memory of all records that have no outcome yet (`klamm.ingest.buffer.bytes`).

use std::any::Any;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use klamm_data_plane::counters::ingest::IngestCounters;
use tokio::sync::Semaphore;

use crate::refusal::Refusal;

/// The memory of a record besides its bytes: its place in the queue, and its outcome.
pub(crate) const RECORD_OVERHEAD: usize = 512;

/// The bytes that are still free.
pub(crate) struct Buffer {
    free: Semaphore,
    bytes: usize,
    counters: Arc<IngestCounters>,
}

/// A part of the buffer, until it is dropped.
pub(crate) struct Lease {
    buffer: Rc<Buffer>,
    bytes: usize,
    /// The part of `bytes` that is not used yet.
    spare_bytes: usize,
    /// A further resource, which is released with this lease and all its parts.
    attachment: Option<Rc<dyn Any>>,
}

impl Buffer {
    pub(crate) fn new(bytes: usize, counters: Arc<IngestCounters>) -> Rc<Self> {
        Rc::new(Self {
            free: Semaphore::new(bytes),
            bytes,
            counters,
        })
    }

    /// A lease of no bytes.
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
        permit.expect("it is never closed").forget();
        self.report();
        Lease {
            buffer: self.clone(),
            bytes,
            spare_bytes: 0,
            attachment: None,
        }
    }

    /// Like [`reserve`](Self::reserve), for a lease that is sure to be able to grow by `spare_bytes`.
    pub(crate) async fn reserve_with_spare(
        self: &Rc<Self>,
        bytes: usize,
        spare_bytes: usize,
    ) -> Lease {
        let mut lease = self.reserve(bytes + spare_bytes).await;
        lease.spare_bytes = spare_bytes;
        lease
    }

    fn report(&self) {
        let used = self.bytes - self.free.available_permits();
        self.counters
            .buffered_bytes
            .store(used as u64, Ordering::Relaxed);
    }
}

impl Lease {
    /// Takes more bytes if they are free. Waiting could block all holders of leases forever.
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
        self.buffer.report();
        Ok(())
    }

    /// Keeps `resource` for as long as this lease or a part of it exists.
    pub(crate) fn with_attachment(mut self, resource: impl Any) -> Self {
        assert!(self.attachment.is_none(), "a lease has one attachment");
        self.attachment = Some(Rc::new(resource));
        self
    }

    /// Moves up to `bytes` into a lease of their own.
    pub(crate) fn split(&mut self, bytes: usize) -> Self {
        let bytes = bytes.min(self.bytes);
        self.bytes -= bytes;
        self.spare_bytes = self.spare_bytes.min(self.bytes);
        Self {
            buffer: self.buffer.clone(),
            bytes,
            spare_bytes: 0,
            attachment: self.attachment.clone(),
        }
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.buffer.free.add_permits(self.bytes);
        self.buffer.report();
    }
}
