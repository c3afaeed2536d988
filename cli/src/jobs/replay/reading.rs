//! The steps that copying, counting and exporting have in common.

use klamm_replay::{Gaps, ReadOutcome, Scan, Span, Window};
use pollster::block_on;

use super::client::{ConsumedRecord, ReplayClient};
use super::progress::Progress;
use crate::connection::Connection;
use crate::error::{CliError, PARTLY};
use crate::interrupt::Interrupt;
use crate::isolation;
use crate::output::note;

/// Prints the reasons why a window may lack selected records, and returns them as one text.
pub(super) fn warn_about(
    connection: &Connection,
    topic: &str,
    window: &Window<'_, ReplayClient>,
) -> Option<String> {
    let open_transaction = open_transaction_warning(connection, topic, &window.spans);
    let warnings = Vec::from_iter(open_transaction.into_iter().chain(window.warning()));
    for warning in &warnings {
        note(warning);
    }
    (!warnings.is_empty()).then(|| warnings.join("; "))
}

/// Returns a warning if one of the ranges ends early, at an open transaction.
fn open_transaction_warning(
    connection: &Connection,
    topic: &str,
    spans: &[Span],
) -> Option<String> {
    let partitions = Vec::from_iter(spans.iter().map(|span| (topic.to_owned(), span.partition)));
    let unstable = match isolation::unstable_offsets(connection, &partitions) {
        Ok(unstable) => unstable,
        Err(error) => return Some(format!("cannot check for open transactions: {error}")),
    };
    let mut ranges = spans.iter().zip(&partitions);
    let (span, _) = ranges.find(|(span, partition)| {
        unstable
            .get(partition)
            .is_some_and(|unstable| unstable.start == span.to)
    })?;
    Some(format!(
        "{topic}-{} has an open transaction at offset {}, and later records were not looked at",
        span.partition, span.to
    ))
}

/// Calls `handle` for each selected record, with the index of its partition in the window's spans.
pub(super) fn for_each_record(
    mut scan: Scan<'_, ReplayClient>,
    mut progress: Progress<'_>,
    interrupt: &Interrupt,
    mut handle: impl FnMut(usize, &ConsumedRecord<'_>) -> Result<(), CliError>,
) -> Result<Gaps, CliError> {
    block_on(async {
        while !interrupt.is_requested() {
            match scan.next().await? {
                ReadOutcome::Record(origin, record) => handle(origin.span_index, &record)?,
                ReadOutcome::Nothing => {}
                ReadOutcome::End => break,
            }
            progress.update(scan.passed())?;
        }
        progress.finish();
        Ok(scan.into_gaps())
    })
}

/// Fails if there are gaps, so that the exit code shows them.
pub(super) fn check_gaps(gaps: &Gaps, topic: &str) -> Result<(), CliError> {
    match gaps.describe(topic) {
        Some(sentence) => Err(CliError::rejected(PARTLY, sentence)),
        None => Ok(()),
    }
}
