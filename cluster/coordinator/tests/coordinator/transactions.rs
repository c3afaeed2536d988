//! Tests of the transaction coordinator.

mod kafka;
mod limits;
mod properties;
mod script;
mod show;
mod tables;
mod world;
