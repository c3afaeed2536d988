//! Client processes that run for a long time, and that brokers can start and supervise.

pub(crate) mod replay;
