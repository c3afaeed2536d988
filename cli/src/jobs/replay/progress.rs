//! Shows the progress of a replay: as a bar for people, or as lines of JSON for the broker that
//! started this process.

use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};
use klamm_admin_api::replay::ReplayProgress;
use klamm_admin_api::to_json;
use klamm_model::wording::counted;

use super::source::Span;
use super::target::Target;
use crate::clock::Deadline;
use crate::error::CliError;
use crate::output::{Output, Printer};

/// Interval between two lines.
const INTERVAL: Duration = Duration::from_secs(1);

/// How far a replay is, and where that is shown.
pub(super) struct Progress<'a> {
    /// Number of offsets in the whole replay.
    all: u64,
    /// Number of offsets that earlier processes had finished.
    before: u64,
    shown: ProgressDisplay<'a>,
}

enum ProgressDisplay<'a> {
    Bar(ProgressBar),
    Lines { next: Deadline, target: &'a Target },
}

impl<'a> Progress<'a> {
    /// The progress of a replay over `whole`, of which `left` remains. With `told`, lines
    /// report the copies in that target, instead of a bar.
    pub(super) fn new(whole: &[Span], left: &[Span], told: Option<&'a Target>) -> Self {
        let (all, left) = (length(whole), length(left));
        Self {
            all,
            before: all.saturating_sub(left),
            shown: match told {
                Some(target) => ProgressDisplay::Lines {
                    target,
                    next: Deadline::after(Duration::ZERO),
                },
                None => ProgressDisplay::Bar(bar(all)),
            },
        }
    }

    /// Updates the progress: this process has passed `passed` offsets.
    pub(super) fn at(&mut self, passed: u64) -> Result<(), CliError> {
        let position = self.before + passed;
        match &mut self.shown {
            ProgressDisplay::Bar(bar) => bar.set_position(position),
            ProgressDisplay::Lines { next, target } if next.has_passed() => {
                *next = Deadline::after(INTERVAL);
                let line = ReplayProgress {
                    position: Some(position),
                    end: Some(self.all),
                    ..copies(target)
                };
                Printer::new(Output::Json).say(&to_json(&line), "")?;
            }
            ProgressDisplay::Lines { .. } => {}
        }
        Ok(())
    }

    pub(super) fn finish(self) {
        if let ProgressDisplay::Bar(bar) = self.shown {
            bar.finish_and_clear();
        }
    }
}

/// The number of copies, as the broker shows it.
pub(super) fn copies(target: &Target) -> ReplayProgress {
    let (copied, is_lower_bound) = target.copied();
    ReplayProgress {
        copied: Some(copied),
        is_lower_bound,
        ..ReplayProgress::default()
    }
}

/// `1400 records`, or `at least 1400 records`; `None` without a number of copies.
pub(super) fn records(progress: &ReplayProgress) -> Option<String> {
    let doubt = if progress.is_lower_bound {
        "at least "
    } else {
        ""
    };
    Some(format!("{doubt}{}", counted(progress.copied?, "record")))
}

fn length(spans: &[Span]) -> u64 {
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
