//! The header that identifies a message of the load, whatever its payload is.
//!
//! It contains the run, to distinguish messages of other runs in the same topic; the sequence
//! number, which determines when the message was due and reveals duplicates; and how late the
//! message was sent.

use std::time::Duration;

use rdkafka::message::{BorrowedMessage, Headers as _, Message as _};

use crate::clock;

/// Name of the header. It has only one letter, since every message contains it.
pub(super) const HEADER: &str = "k";

/// The contents of the header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Stamp {
    /// The run that the message belongs to.
    pub(super) run: u64,
    pub(super) sequence: u64,
    /// How much later than due the message was sent, in microseconds. Saturates after an hour.
    pub(super) late_us: u32,
}

const BYTES: usize = 20;

/// A unique number for a run. Another run that begins in the same millisecond must be in another
/// process, so the process id distinguishes them.
pub(super) fn new_run() -> u64 {
    clock::unix_ms() << 22 | u64::from(std::process::id() & 0x3f_ffff)
}

impl Stamp {
    pub(super) fn encode(self) -> [u8; BYTES] {
        let mut bytes = [0; BYTES];
        bytes[..8].copy_from_slice(&self.run.to_be_bytes());
        bytes[8..16].copy_from_slice(&self.sequence.to_be_bytes());
        bytes[16..].copy_from_slice(&self.late_us.to_be_bytes());
        bytes
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let bytes: &[u8; BYTES] = bytes.try_into().ok()?;
        let (run, rest) = bytes.split_first_chunk()?;
        let (sequence, late) = rest.split_first_chunk()?;
        Some(Self {
            run: u64::from_be_bytes(*run),
            sequence: u64::from_be_bytes(*sequence),
            late_us: u32::from_be_bytes(late.try_into().ok()?),
        })
    }

    /// The stamp of a message; `None` if no run has sent it.
    pub(super) fn of(message: &BorrowedMessage<'_>) -> Option<Self> {
        let headers = message.headers()?;
        let mut ours = headers.iter().filter(|header| header.key == HEADER);
        Self::decode(ours.next()?.value?)
    }

    pub(super) fn late(self) -> Duration {
        Duration::from_micros(self.late_us.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stamps_are_read_back_as_written() {
        let stamp = Stamp {
            run: 7,
            sequence: u64::MAX,
            late_us: 1_000,
        };
        assert_eq!(Stamp::decode(&stamp.encode()), Some(stamp));
        assert_eq!(Stamp::decode(&[0; BYTES - 1]), None);
        assert_eq!(Stamp::decode(&[0; BYTES + 1]), None);
    }
}
