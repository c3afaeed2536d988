//! Prints a line for each test case, and the totals.

use std::io::Write;
use std::process::ExitCode;
use std::time::{Duration, Instant};

/// Counts test cases, and prints each one when it ends.
pub(crate) struct Report {
    passed: usize,
    failed: Vec<String>,
    skipped: usize,
    started: Instant,
}

impl Report {
    pub(crate) fn new() -> Self {
        Self {
            passed: 0,
            failed: Vec::new(),
            skipped: 0,
            started: Instant::now(),
        }
    }

    /// Combines the reports of all workers.
    pub(crate) fn all(reports: Vec<Self>) -> Self {
        let started = reports.iter().map(|report| report.started).min();
        Self {
            passed: reports.iter().map(|report| report.passed).sum(),
            skipped: reports.iter().map(|report| report.skipped).sum(),
            started: started.unwrap_or_else(Instant::now),
            failed: reports
                .into_iter()
                .flat_map(|report| report.failed)
                .collect(),
        }
    }

    pub(crate) fn case(&mut self, name: &str, took: Duration, outcome: Result<(), String>) {
        let seconds = took.as_secs_f64();
        // Locked, so that the lines of a failure stay together.
        let mut out = std::io::stdout().lock();
        let written = match outcome {
            Ok(()) => {
                self.passed += 1;
                writeln!(out, "{name} ... ok ({seconds:.1} s)")
            }
            Err(detail) => {
                self.failed.push(name.to_owned());
                let detail = detail.replace('\n', "\n    ");
                writeln!(out, "{name} ... FAILED ({seconds:.1} s)\n    {detail}")
            }
        };
        // Flushed so that it appears immediately, even through a pipe. If nobody reads it, the exit
        // code still tells the result.
        let _ = written.and_then(|()| out.flush());
    }

    pub(crate) fn skipped(&mut self, name: &str, reason: &str) {
        self.skipped += 1;
        println!("{name} ... skipped ({reason})");
    }

    pub(crate) fn failures(&self) -> usize {
        self.failed.len()
    }

    /// Repeats the names of failed cases. The last line is `N passed, N failed[, N skipped]`.
    pub(crate) fn finish(self) -> ExitCode {
        println!("\ntook {:.0} s", self.started.elapsed().as_secs_f64());
        for name in &self.failed {
            println!("failed: {name}");
        }
        let skipped = match self.skipped {
            0 => String::new(),
            count => format!(", {count} skipped"),
        };
        println!(
            "{} passed, {} failed{skipped}",
            self.passed,
            self.failed.len()
        );
        // A run without test cases counts as failed.
        if self.failed.is_empty() && self.passed > 0 {
            ExitCode::SUCCESS
        } else {
            ExitCode::FAILURE
        }
    }
}
