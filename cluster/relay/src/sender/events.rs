//! The input and output of the [`Sender`](super::Sender).

use klamm_model::BrokerId;

use crate::{Flush, Frames, ObjectNumber, Pointer, SectionNumber, SectionPlace};

/// Something that has happened to a connection, an object or a follower.
#[derive(Debug)]
pub enum Event {
    /// There is a new connection to a broker that understands the relay.
    Connected(BrokerId),
    /// The connection to a broker has ended. The frames in its lane are lost with it, as Raft expects of any network.
    Disconnected(BrokerId),
    /// An [`Effect::Write`] has finished.
    Written {
        /// The object.
        object: ObjectNumber,
        /// The place of each section, or the store's error.
        result: Result<Vec<SectionPlace>, String>,
    },
    /// A receiver has answered an [`Effect::Announce`].
    Receipt {
        /// The receiver.
        from: BrokerId,
        /// The section.
        section: SectionNumber,
        /// The reason, if the receiver could not read the section.
        result: Result<(), String>,
    },
    /// A follower leaves the lane. Its next append takes the connection, and must not overtake its earlier ones.
    Flush(Flush),
    /// The time of [`Sender::next_deadline`](super::Sender::next_deadline) has come.
    Tick,
}

/// An action for the driver. Those for one connection have to be performed in order.
#[derive(Debug, PartialEq, Eq)]
pub enum Effect {
    /// Encrypt the sections, and write them as one object. Answer with [`Event::Written`], however long it takes.
    Write {
        /// The object.
        object: ObjectNumber,
        /// The content.
        sections: Vec<Frames>,
    },
    /// Delete an object, which may not exist.
    Delete(ObjectNumber),
    /// Tell a broker where to read a section.
    Announce {
        /// The receiver.
        to: BrokerId,
        /// The place of the section.
        pointer: Pointer,
    },
    /// Send a section over the connection.
    Send {
        /// The receiver.
        to: BrokerId,
        /// The section.
        section: SectionNumber,
        /// The content.
        frames: Frames,
        /// Why the section does not go through the store.
        cause: Fallback,
    },
    /// Tell a broker to handle the sections that it has, before the next frame on the connection.
    Barrier(BrokerId),
    /// Count bytes that have reached a broker through the store.
    Delivered {
        /// The receiver.
        to: BrokerId,
        /// The size of the section.
        bytes: usize,
    },
    /// Report that a lane has stopped using the store.
    Suspended {
        /// The receiver.
        to: BrokerId,
        /// The last failure.
        reason: String,
    },
    /// Report that a suspended lane uses the store again.
    Resumed(BrokerId),
}

/// Why a section is sent over the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fallback {
    /// The object could not be written.
    WriteFailed,
    /// The receiver could not read or decrypt the section.
    ReadFailed,
    /// The receiver has not confirmed the section in time.
    Late,
    /// Too many bytes were in transit.
    BufferFull,
    /// A follower has left the lane.
    RouteChanged,
    /// The window had too few bytes to pay for an object.
    TooSmall,
}

impl Fallback {
    /// All causes, in declaration order.
    pub const ALL: [Self; 6] = [
        Self::WriteFailed,
        Self::ReadFailed,
        Self::Late,
        Self::BufferFull,
        Self::RouteChanged,
        Self::TooSmall,
    ];

    /// The name in metrics.
    pub fn label(self) -> &'static str {
        match self {
            Self::WriteFailed => "write_failed",
            Self::ReadFailed => "read_failed",
            Self::Late => "late",
            Self::BufferFull => "buffer_full",
            Self::RouteChanged => "route_changed",
            Self::TooSmall => "too_small",
        }
    }
}
