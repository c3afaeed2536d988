//! Clients of outside services, and the interfaces through which the binary provides them.

pub(crate) mod blocking_schemas;
pub(crate) mod bucket;
pub(crate) mod glue;
pub mod http_client;
pub(crate) mod registry;
