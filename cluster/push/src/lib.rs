//! The decisions of push delivery (`docs/development/design/push.md`). Pure.
//!
//! Start with [`Dispatcher`], which says which records are sent next and what a failure means.
//! [`Progress`] is what a partition commits. A [`Definition`] is a stored subscription, and
//! [`AllowList`] says which [`Destination`] may be called.
//!
//! Not here: Kafka clients, HTTP, and the contents of records.
#![forbid(unsafe_code)]

mod dispatcher;
mod pacer;
mod progress;

mod allow_list;
mod credentials;
mod definition;
mod destination;
mod masking;

pub use allow_list::{AllowList, Denial, RequestTarget};
pub use credentials::{Credentials, OAuthClient, StoredCredentials};
pub use definition::{
    Definition, Format, GROUP_PREFIX, OFFERS_RESOURCE, Options, Order, Subscription, WorkerConfig,
    check_name, new_secret,
};
pub use destination::Destination;
pub use dispatcher::{
    AssignedPartition, CALL_BYTES_MAX, Call, CallEffects, CallId, CallOutcome, DeadLetter,
    Dispatcher, IncomingRecord, NextCall, SourcePartition,
};
pub use masking::{MASK, masked, secrets_in};
pub use progress::{Commit, Progress};
