//! Client sockets: accepts connections, reads requests, and writes responses in request order.
//!
//! This module only knows frames, not their content. The broker passes a
//! [`FrameHandler`](connection::FrameHandler) that handles the requests.

pub mod address_rates;
pub mod budget;
pub(crate) mod client;
pub mod connection;
pub(crate) mod deadlines;
pub mod handshakes;
pub mod listener;
pub mod order;
pub(crate) mod outbox;
pub mod quota;
pub mod session;
pub mod unread;
pub mod watchdog;
pub mod zone;

pub use connection::ReplySlot;
