//! Shows the progress of a replay: as a bar for people, or as lines of JSON for the broker that
//! started this process.

use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};
use klamm_admin_api::replay::ReplayProgress;
use klamm_admin_api::to_json;
use klamm_model::wording::counted;
use klamm_replay::Span;

use super::target::Target;
use crate::clock::Deadline;
use crate::error::CliError;
use crate::output::{Output, Printer};

/// Interval between two lines.
const INTERVAL: Duration = Duration::from_secs(1);

/// How far a replay is, and where that is shown.
pub(super) struct Progress<'a> {
    /// Number of offsets in the whole replay.
    total: u64,
    /// Number of offsets that earlier processes had finished.
    done_before: u64,
    display: ProgressDisplay<'a>,
}

enum ProgressDisplay<'a> {
    Bar(ProgressBar),
    Lines {
        next_line: Deadline,
        target: &'a Target,
    },
}

impl<'a> Progress<'a> {
    /// Shows a progress bar for a replay of `whole`. Earlier processes have copied all but `remaining`.
    pub(super) fn with_bar(whole: &[Span], remaining: &[Span]) -> Self {
        Self::new(
            whole,
            remaining,
            ProgressDisplay::Bar(bar(offset_count(whole))),
        )
    }

    /// Prints lines of JSON for the broker instead. They include the number of copies in `target`.
    pub(super) fn for_broker(whole: &[Span], remaining: &[Span], target: &'a Target) -> Self {
        let next_line = Deadline::after(Duration::ZERO);
        Self::new(
            whole,
            remaining,
            ProgressDisplay::Lines { next_line, target },
        )
    }

    fn new(whole: &[Span], remaining: &[Span], display: ProgressDisplay<'a>) -> Self {
        let total = offset_count(whole);
        Self {
            total,
            done_before: total.saturating_sub(offset_count(remaining)),
            display,
        }
    }

    /// Updates the progress: this process has passed `passed` offsets.
    pub(super) fn update(&mut self, passed: u64) -> Result<(), CliError> {
        let position = self.done_before + passed;
        match &mut self.display {
            ProgressDisplay::Bar(bar) => bar.set_position(position),
            ProgressDisplay::Lines { next_line, target } if next_line.has_passed() => {
                *next_line = Deadline::after(INTERVAL);
                let line = ReplayProgress {
                    position: Some(position),
                    end: Some(self.total),
                    ..target.copy_count()
                };
                Printer::new(Output::Json).say(&to_json(&line), "")?;
            }
            ProgressDisplay::Lines { .. } => {}
        }
        Ok(())
    }

    pub(super) fn finish(self) {
        if let ProgressDisplay::Bar(bar) = self.display {
            bar.finish_and_clear();
        }
    }
}

/// `1400 records`, or `at least 1400 records`; `None` without a number of copies.
pub(super) fn describe_copies(progress: &ReplayProgress) -> Option<String> {
    let qualifier = if progress.is_lower_bound {
        "at least "
    } else {
        ""
    };
    Some(format!(
        "{qualifier}{}",
        counted(progress.copied?, "record")
    ))
}

fn offset_count(spans: &[Span]) -> u64 {
    let lengths = spans.iter().map(|span| span.to.saturating_sub(span.from));
    lengths
        .map(|length| u64::try_from(length).unwrap_or(0))
        .sum()
}

/// A progress bar with the estimated remaining time. It is shown only on a terminal.
pub(super) fn bar(end: u64) -> ProgressBar {
    let bar = ProgressBar::new(end);
    // The bar is only cosmetic, so an invalid template is not an error.
    if let Ok(style) =
        ProgressStyle::with_template("{bar:30} {percent}%  {pos}/{len} offsets checked  {eta} left")
    {
        bar.set_style(style);
    }
    bar
}
