//! HTTP itself: connections and responses. The admin port uses [`accept`] and [`WebGuard`], too.

mod connection;
pub(crate) mod proxy;
pub(crate) mod response;
mod web_guard;

pub use self::connection::{
    AcceptedConnection, ConnectionError, NEEDS_HTTPS, Peer, Socket, accept,
};
pub use self::web_guard::{Rejection, WebGuard};
