//! The parts of an HTTP server that the admin port and the gateway share.
//!
//! Each port has its own thread, limits and routes. The crate logs nothing, so each port's lines
//! belong to its own logger.
#![forbid(unsafe_code)]

mod connection;
pub mod proxy;
pub mod response;
mod web_guard;

pub use self::connection::{
    AcceptedConnection, ConnectionError, NEEDS_HTTPS, Peer, Socket, accept,
};
pub use self::web_guard::{Rejection, WebGuard};
