//! Opens the object store, and makes sure that it holds this cluster's archive.

pub(crate) mod connecting;
mod counting_store;
pub mod location;
pub(crate) mod open_error;
pub mod opening;
