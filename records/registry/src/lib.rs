//! The state and the decisions of a schema registry, in the records of Confluent's topic `_schemas`. Pure.
//!
//! Not here: the log, HTTP and permissions; and the rules of each language, which are in `klamm-languages`.
#![forbid(unsafe_code)]

mod config;
mod contract;
mod definition;
mod error;
mod names;
mod record;

pub use config::{Config, Level, Mode};
pub use contract::{Contract, Metadata, Rule, RuleSet};
pub use definition::{Definition, Guid, Reference};
pub use error::Refusal;
pub use names::{ContextId, Id, Subject, SubjectVersion, Version};
pub use record::{Record, SkippedRecord};
