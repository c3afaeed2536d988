//! Tests the archive of a partition, with reliable and unreliable stores.
#![forbid(unsafe_code)]
#![expect(clippy::unwrap_used, reason = "a test may panic")]
#![expect(clippy::disallowed_methods, reason = "tests delete objects directly")]

mod caching;
mod damage;
mod faulty_store;
mod loading;
mod memory_store;
mod publishing;
mod readers;
mod reading;
mod retention;
mod revising;
mod surviving;
mod world;
