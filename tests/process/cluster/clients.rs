//! Clients that record their operations and the responses.

pub(crate) mod own;
pub(crate) mod real;
