//! Whether commands read the records of open transactions, and what they miss otherwise.

use std::collections::BTreeMap;
use std::ops::Range;

use clap::ValueEnum;

use crate::cluster::{Cluster, END, Partition};
use crate::connection::Connection;
use crate::error::CliError;
use crate::output::note;

/// The client property.
pub(crate) const PROPERTY: &str = "isolation.level";

/// Kafka's isolation level.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
#[value(rename_all = "snake_case")]
pub(crate) enum Isolation {
    ReadCommitted,
    ReadUncommitted,
}

impl Isolation {
    /// The same connection with this level.
    pub(crate) fn apply(self, connection: &Connection) -> Connection {
        let level = match self {
            Self::ReadCommitted => "read_committed",
            Self::ReadUncommitted => "read_uncommitted",
        };
        connection.with_overrides(None, &[(PROPERTY.to_owned(), level.to_owned())])
    }
}

/// The offsets from the oldest open transaction to the end, in the partitions that have one.
pub(crate) fn unstable_offsets(
    connection: &Connection,
    partitions: &[Partition],
) -> Result<BTreeMap<Partition, Range<i64>>, CliError> {
    if partitions.is_empty() {
        return Ok(BTreeMap::new());
    }
    let ends = |isolation: Isolation| {
        Cluster::connect(&isolation.apply(connection))?.known_offsets(partitions, END)
    };
    // Read the high watermarks first. Otherwise records that arrive between the two requests would look like an
    // open transaction.
    let high_watermarks = ends(Isolation::ReadUncommitted)?;
    let stable = ends(Isolation::ReadCommitted)?;
    let ranges = partitions
        .iter()
        .zip(stable.into_iter().zip(high_watermarks));
    let ranges =
        ranges.filter_map(|(partition, (stable, end))| Some((partition.clone(), stable?..end?)));
    Ok(ranges.filter(|(_, range)| !range.is_empty()).collect())
}

/// Warns about the offsets that open transactions hide from readers of committed records. `effect` says what that
/// means for the command.
pub(crate) fn note_open_transactions(
    connection: &Connection,
    partitions: &[Partition],
    effect: &str,
) {
    let unstable = match unstable_offsets(connection, partitions) {
        Ok(unstable) => unstable,
        Err(error) => return note(&format!("cannot check for open transactions: {error}")),
    };
    for ((topic, partition), Range { start, end }) in unstable {
        note(&format!(
            "{topic}-{partition}: offsets {start} to {} wait behind an open transaction; {effect}",
            end - 1
        ));
    }
}
