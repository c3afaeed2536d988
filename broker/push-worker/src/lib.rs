//! The process that delivers records to web services and Lambda functions for a broker
//! (`docs/development/design/push.md`). It is an ordinary Kafka client.
//!
//! Start with [`Worker`], then `subscription`. They reach Kafka, the endpoints and the clock only through a [`Host`].
//! The host of the real process is in `process`, and the simulation has another one. The decisions about order and
//! retries are in the crate `klamm-push`.
#![forbid(unsafe_code)]

#[cfg(feature = "process")]
mod process;

mod worker;

mod subscription;

mod dead_letters;
mod endpoint;
mod member;

mod host;
mod record;

pub use host::{
    Consumer, Event, Exchange, GroupOffset, Host, Producer, RequestError, StartedConsumer,
    Transport,
};
pub use member::{Member, ReadAction};
#[cfg(feature = "process")]
pub use process::run;
pub use record::{NewRecord, Record};
pub use worker::{Reports, Worker};
