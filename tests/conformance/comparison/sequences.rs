//! The table of all sequences.
//!
//! A sequence may depend on its session's random numbers and on responses that are compared, and on
//! nothing else. It waits for whatever a broker does after its response.

mod consumer_groups;
mod fetching;
mod groups;
mod logs;
mod producing;
mod share_groups;
mod streams_groups;
mod topics;
mod transactions;

use super::producer::Kind::{Idempotent, Protocol1, Protocol2};
use super::session::{Result, Session};

/// A function that acts as one or more clients.
pub(super) struct Sequence {
    pub(super) name: &'static str,
    pub(super) run: fn(&mut Session) -> Result,
}

#[rustfmt::skip]
pub(super) const SEQUENCES: &[Sequence] = &[
    sequence("plain-producer", producing::plain),
    sequence("idempotent-producers", producing::idempotent),
    sequence("refused-first-batch-idempotent", |s| producing::refused_first_batch(s, Idempotent)),
    sequence("refused-first-batch-protocol-1", |s| producing::refused_first_batch(s, Protocol1)),
    sequence("refused-first-batch-protocol-2", |s| producing::refused_first_batch(s, Protocol2)),
    sequence("mixed-transactions-protocol-1", |s| transactions::mixed(s, Protocol1)),
    sequence("mixed-transactions-protocol-2", |s| transactions::mixed(s, Protocol2)),
    sequence("busy-transactions-protocol-1", |s| transactions::busy(s, Protocol1)),
    sequence("busy-transactions-protocol-2", |s| transactions::busy(s, Protocol2)),
    sequence("fencing-protocol-1", |s| transactions::fencing(s, Protocol1)),
    sequence("fencing-protocol-2", |s| transactions::fencing(s, Protocol2)),
    sequence("transaction-timeout", transactions::timeout),
    sequence("fetch-limits", fetching::limits),
    sequence("waiting-fetches", fetching::waiting),
    sequence("fetch-sessions", fetching::sessions),
    sequence("compaction", logs::compaction),
    sequence("delete-records", logs::delete_records),
    sequence("offset-lookups", logs::offset_lookups),
    sequence("group-members", groups::members),
    sequence("group-offsets", groups::offsets),
    sequence("consumer-group-members", consumer_groups::members),
    sequence("consumer-group-refusals", consumer_groups::refusals),
    sequence("consumer-group-lost-response", consumer_groups::lost_response),
    sequence("consumer-group-migration", consumer_groups::migration),
    sequence("share-group-acknowledgements", share_groups::acknowledgements),
    sequence("share-group-refusals", share_groups::refusals),
    sequence("share-group-offsets", share_groups::offsets),
    sequence("streams-group-member", streams_groups::member),
    sequence("streams-group-refusals", streams_groups::refusals),
    sequence("recreated-topic", topics::recreated),
];

const fn sequence(name: &'static str, run: fn(&mut Session) -> Result) -> Sequence {
    Sequence { name, run }
}
