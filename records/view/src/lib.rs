//! The text forms that the command line and the HTTP API share, so that both give the same result
//! for the same input. Pure.
//!
//! Start with [`record`]: a record as a line of JSON, in both directions. [`time`] parses and
//! formats times, [`partitioner`] finds the partition of a key, and [`search`] has the events of a
//! search.
//!
//! The crate depends on no other crate of Klamm, because the command line is an ordinary client.
#![forbid(unsafe_code)]

pub mod record;

pub mod assignment;
pub mod group;
pub mod json;
pub mod lag;
pub mod partitioner;
pub mod search;
pub mod time;
pub mod timestamp_unit;
