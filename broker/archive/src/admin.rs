//! The requests of operators that concern both the archived objects and the tables.

pub mod erasure;
pub mod status;
pub mod verification;
