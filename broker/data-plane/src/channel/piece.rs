//! A part of the data that waits for a socket.

use std::collections::VecDeque;

use bytes::{Buf, Bytes};
use klamm_storage::FileRange;

/// Bytes to send. If they are mapped from a file, the kernel can send them from there without a copy.
#[derive(Clone, Debug)]
pub struct Piece {
    pub(crate) bytes: Bytes,
    /// Boxed, because nearly all pieces have none.
    pub(super) file: Option<Box<FileRange>>,
}

impl Piece {
    /// From this size on, sending a piece from its file saves more than the further system call costs.
    pub const FILE_BYTES_MIN: usize = 64 << 10;

    /// Bytes that are also at this place of a file.
    pub fn of_file(bytes: Bytes, file: FileRange) -> Self {
        Self {
            bytes,
            file: Some(Box::new(file)),
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.bytes.len()
    }

    fn advance(&mut self, bytes: usize) {
        self.bytes.advance(bytes);
        if let Some(file) = &mut self.file {
            file.position += bytes as u64;
        }
    }
}

impl From<Bytes> for Piece {
    fn from(bytes: Bytes) -> Self {
        Self { bytes, file: None }
    }
}

/// Removes the first `bytes` of a queue after they have been written.
pub(crate) fn remove_front(queue: &mut VecDeque<Piece>, mut bytes: usize) {
    while bytes > 0 {
        let first = queue.front_mut().expect("only queued bytes are written");
        if first.len() > bytes {
            return first.advance(bytes);
        }
        bytes -= first.len();
        queue.pop_front();
    }
}
