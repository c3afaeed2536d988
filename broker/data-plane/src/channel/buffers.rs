//! Buffers for large frames, which all connections of a data plane share.
//!
//! Without them, each large frame gets a buffer that doubles until it fits. That copies its bytes
//! several times, and the kernel has to clear new pages. A frame's length is not trusted, but a false one
//! can only occupy one of these few buffers.

use std::cell::{Cell, RefCell};

use bytes::BytesMut;

/// The size of each buffer. Clients send requests of up to 1 MiB by default.
pub(super) const BUFFER_BYTES: usize = 2 << 20;

/// A few large buffers that are used again and again.
#[derive(Debug)]
pub struct ReceiveBuffers {
    /// The empty end of each buffer. It can reclaim the whole allocation once the connection and all
    /// frames have dropped their parts.
    ends: RefCell<Vec<BytesMut>>,
    count_max: usize,
    was_used: Cell<bool>,
}

impl ReceiveBuffers {
    /// Buffers of at most this size in all. They are allocated when they are needed.
    pub fn new(bytes_max: usize) -> Self {
        Self {
            ends: RefCell::default(),
            count_max: bytes_max / BUFFER_BYTES,
            was_used: Cell::new(false),
        }
    }

    /// An empty buffer; `None` if all are in use.
    pub(super) fn take(&self) -> Option<BytesMut> {
        self.was_used.set(true);
        let mut ends = self.ends.borrow_mut();
        let free = ends
            .iter_mut()
            .position(|end| end.try_reclaim(BUFFER_BYTES));
        let at = match free {
            Some(at) => at,
            None if ends.len() < self.count_max => {
                ends.push(BytesMut::with_capacity(BUFFER_BYTES));
                ends.len() - 1
            }
            None => return None,
        };
        let end = ends[at].split_off(BUFFER_BYTES);
        Some(std::mem::replace(&mut ends[at], end))
    }

    /// Frees the unused buffers if none was needed since the last call.
    pub fn free_idle(&self) {
        if !self.was_used.take() {
            let mut ends = self.ends.borrow_mut();
            ends.retain_mut(|end| !end.try_reclaim(BUFFER_BYTES));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_buffer_is_used_again_once_its_last_frame_is_dropped_and_freed_when_idle() {
        let buffers = ReceiveBuffers::new(2 * BUFFER_BYTES);
        let mut first = buffers.take().unwrap();
        let address = first.as_ptr();
        first.extend_from_slice(b"frame");
        let frame = first.split().freeze();
        drop(first);
        let second = buffers.take().unwrap();
        assert!(buffers.take().is_none(), "the frame keeps its buffer");
        drop(frame);
        let again = buffers.take().unwrap();
        assert_eq!(again.as_ptr(), address);
        assert_eq!(again.capacity(), BUFFER_BYTES);

        drop(second);
        let count_after_check = || {
            buffers.free_idle();
            buffers.ends.borrow().len()
        };
        assert_eq!(count_after_check(), 2);
        assert_eq!(count_after_check(), 1, "the one that is still in use");
    }
}
