//! Checks whether a history is consistent with a log that never loses, repeats, reorders or invents
//! records.
//!
//! The anomalies are named as in Jepsen's Kafka workload where possible. Every rule scans the
//! [`Facts`]. In the tests, one anomaly at a time is added to a valid history, and the checker must
//! find it.

mod consumers;
mod facts;
#[cfg(test)]
mod planted;
mod producers;
mod records;
mod transactions;

use std::fmt;

use facts::Facts;

use crate::history::History;

/// A kind of anomaly.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// An acknowledged record was missing for a reader that read past it.
    LostWrite,
    /// An acknowledged record does not exist at the end.
    Unseen,
    /// A record that was read does not exist at the end.
    Vanished,
    /// A record was read although its send had definitely failed.
    AbortedRead,
    /// A record was read that nobody sent.
    Phantom,
    /// A record was read from the wrong partition, or with the wrong content.
    WrongDelivery,
    /// A record exists at two offsets, although producers are idempotent.
    Duplicate,
    /// Two different records were seen at the same offset.
    InconsistentOffsets,
    /// A producer's later record got a lower offset.
    NonmonotonicSend,
    /// An acknowledgement contains an impossible offset.
    SpuriousOffset,
    /// An offset between others has no record.
    Gap,
    /// A record's leader epoch is lower than that of an earlier record.
    EpochRegression,
    /// A consumer got a record from before the last one.
    NonmonotonicPoll,
    /// A consumer did not get a record between two others.
    PollSkip,
    /// A consumer was told a lower high watermark than before.
    WatermarkRegression,
    /// A group's committed offset decreased.
    CommitRegression,
    /// Two members of the same generation had the same partition.
    TwoOwners,
    /// A reader of committed records got one whose transaction was not committed.
    UncommittedRead,
    /// A reader of committed records got a part of a transaction.
    FracturedRead,
    /// Records of a committed transaction are missing for a reader of committed records.
    LostTransaction,
    /// Committed transactions have read each other's records, directly or through others (G1c).
    CircularRead,
    /// An input was processed by two committed transactions, or by none before the next one.
    NotExactlyOnce,
    /// A producer committed a transaction after another one had taken over its transactional id.
    ZombieCommit,
    /// A client or a send never ended.
    Stuck,
    /// A partition was written to but never read to its end, so it cannot be checked.
    Undrained,
}

/// An anomaly that was found in a history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Anomaly {
    /// The kind of anomaly.
    pub kind: Kind,
    /// The records, partitions and clients involved.
    pub detail: String,
}

impl Anomaly {
    fn new(kind: Kind, detail: impl fmt::Display) -> Self {
        let detail = detail.to_string();
        Self { kind, detail }
    }
}

impl fmt::Display for Anomaly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}: {}", self.kind, self.detail)
    }
}

/// Finds all anomalies in a history, ordered by rule.
pub fn check(history: &History) -> Vec<Anomaly> {
    let facts = Facts::of(history);
    let rules = [
        producers::check(&facts),
        records::check(&facts),
        consumers::check(history, &facts),
        transactions::check(&facts),
    ];
    rules.into_iter().flatten().collect()
}
