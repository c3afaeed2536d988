//! The parts of an HTTP server that the admin port, the gateway and the ports for devices share.
//!
//! A port passes each connection to [`accept`] and [`serve`]. It checks each request with a
//! [`WebGuard`], finds its route with a [`Router`], and reads its [`Parameters`].
//!
//! Each port has its own thread, limits and routes. The crate logs nothing, so each port's lines
//! belong to its own logger.
#![forbid(unsafe_code)]

mod connection;
pub mod login;
pub mod proxy;
mod query;
pub mod response;
mod router;
mod web_guard;

pub use self::connection::{
    AcceptedConnection, ConnectionError, NEEDS_HTTPS, Peer, Socket, accept, accept_offering, serve,
};
pub use self::query::{ParameterError, Parameters, number};
pub use self::router::{NoRoute, Router, Segments};
pub use self::web_guard::{Rejection, WebGuard};
