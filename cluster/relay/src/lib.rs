//! The decisions of the relay, which carries Raft's appends to other racks through an object store.
//!
//! Each connection to another broker has a *lane*: a second ordered stream of frames, cut into numbered
//! *sections*. An object is only a message in transit. The sender keeps each section until the receiver has it, and
//! can always send it over the connection instead.
//!
//! | type | one for each | decides |
//! |---|---|---|
//! | [`Routes`] | partition that this broker leads | which followers use the lane |
//! | [`SilenceWatch`] | broker | when a direct follower has kept producers waiting for too long |
//! | [`Sender`] | broker | when objects are written and deleted, and when sections take the connection |
//! | [`Receiver`] | incoming connection | which section is handled next |
//! | [`AwaitedOffsets`] | partition that this broker follows | whether a consumer's offset may still be in transit |
//!
//! Not here: sockets, the store, encryption, and clocks.
#![forbid(unsafe_code)]

mod awaited_offsets;
mod frames;
mod receiver;
mod routes;
mod section;
mod sender;
mod silence;

pub use awaited_offsets::AwaitedOffsets;
pub use frames::{FrameBuffer, Frames};
pub use receiver::Receiver;
pub use routes::{Flush, Follower, GroupView, Location, Routes};
pub use section::{ObjectNumber, Pointer, SectionKey, SectionNumber, SectionPlace};
pub use sender::{Effect, Event, Fallback, Limits, Path, Sender};
pub use silence::{Observation, SilenceWatch};
