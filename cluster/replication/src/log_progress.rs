//! Tracks up to which entry a log is complete. Entries arrive in two ways: batches through the
//! segments, entries without records through the journal.

use std::collections::VecDeque;

use klamm_model::LogIndex;

/// The kind of an entry, which determines the file that it is written to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Batch,
    Meta,
}

/// The last entry up to which all entries have arrived. Its memory depends on how often the kind of
/// entry changes, not on the number of entries.
#[derive(Debug)]
pub(crate) struct LogProgress {
    reached: LogIndex,
    /// The expected entries, grouped by kind. Each run begins after the previous one.
    runs: VecDeque<Run>,
    /// All batches up to this entry have arrived.
    batches: LogIndex,
    /// All entries without records up to this entry have arrived.
    metas: LogIndex,
}

#[derive(Debug)]
struct Run {
    kind: Kind,
    last: LogIndex,
}

impl LogProgress {
    /// The state of a log that is complete up to `last`.
    pub(crate) fn new(last: LogIndex) -> Self {
        Self {
            reached: last,
            runs: VecDeque::new(),
            batches: last,
            metas: last,
        }
    }

    /// The last entry up to which all have arrived.
    pub(crate) fn reached(&self) -> LogIndex {
        self.reached
    }

    /// Announces the next entry.
    pub(crate) fn expect(&mut self, kind: Kind, index: LogIndex) {
        match self.runs.back_mut() {
            Some(run) if run.kind == kind => run.last = index,
            _ => self.runs.push_back(Run { kind, last: index }),
        }
    }

    /// Called when all entries of a kind have arrived up to `through`.
    pub(crate) fn arrived(&mut self, kind: Kind, through: LogIndex) {
        let mark = match kind {
            Kind::Batch => &mut self.batches,
            Kind::Meta => &mut self.metas,
        };
        *mark = through.max(*mark);
        while let Some(run) = self.runs.front() {
            let mark = match run.kind {
                Kind::Batch => self.batches,
                Kind::Meta => self.metas,
            };
            self.reached = self.reached.max(mark.min(run.last));
            if mark < run.last {
                break;
            }
            self.runs.pop_front();
        }
    }

    /// Called when the log is truncated to `last`. Later entries are no longer expected.
    pub(crate) fn truncate(&mut self, last: LogIndex) {
        while let Some(run) = self.runs.pop_back() {
            let before = self.runs.back().map_or(self.reached, |run| run.last);
            if before < last {
                let last = last.min(run.last);
                self.runs.push_back(Run { last, ..run });
                break;
            }
        }
        for mark in [&mut self.reached, &mut self.batches, &mut self.metas] {
            *mark = last.min(*mark);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Expects #4 as a batch, #5 as an entry without records, #6 and #7 as batches.
    fn expecting() -> LogProgress {
        let mut progress = LogProgress::new(LogIndex(3));
        for (index, kind) in [
            (4, Kind::Batch),
            (5, Kind::Meta),
            (6, Kind::Batch),
            (7, Kind::Batch),
        ] {
            progress.expect(kind, LogIndex(index));
        }
        progress
    }

    #[test]
    fn a_missing_entry_holds_back_all_later_ones() {
        let mut progress = expecting();
        progress.arrived(Kind::Batch, LogIndex(6));
        assert_eq!(progress.reached(), LogIndex(4));
        progress.arrived(Kind::Meta, LogIndex(5));
        assert_eq!(progress.reached(), LogIndex(6));
        progress.arrived(Kind::Batch, LogIndex(7));
        assert_eq!(progress.reached(), LogIndex(7));
    }

    #[test]
    fn a_replacement_of_a_truncated_entry_is_expected_again() {
        let mut progress = expecting();
        progress.arrived(Kind::Batch, LogIndex(7));
        progress.truncate(LogIndex(5));
        progress.arrived(Kind::Meta, LogIndex(5));
        assert_eq!(progress.reached(), LogIndex(5));
        progress.expect(Kind::Batch, LogIndex(6));
        assert_eq!(progress.reached(), LogIndex(5));
        progress.arrived(Kind::Batch, LogIndex(6));
        progress.truncate(LogIndex(2));
        assert_eq!(progress.reached(), LogIndex(2));
    }
}
