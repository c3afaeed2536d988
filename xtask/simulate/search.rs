//! Runs new seeds for a time, and sums up their failures and marks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use crate::arguments::{Arguments, Subject};
use crate::program::{Program, Report};
use crate::{Verdict, marks};

/// One of this many seeds runs twice, and has to give the same trace.
const TWICE_ONE_IN: u64 = 50;
/// How often the progress is printed.
const HEARTBEAT: Duration = Duration::from_secs(60);
/// The number of seeds that the summary names for each assertion.
const SEEDS_SHOWN: usize = 8;

#[derive(Default)]
struct Findings {
    /// The number of seeds of each scenario.
    runs: BTreeMap<String, u64>,
    failures: BTreeMap<String, FailedSeeds>,
    marks: BTreeSet<String>,
}

/// The seeds in which one assertion has failed.
struct FailedSeeds {
    /// Repeats the first one.
    command: String,
    seeds: Vec<u64>,
}

pub(crate) fn search(
    program: &Program,
    arguments: &Arguments,
    time: Duration,
    first_seed: u64,
) -> Result<Verdict, String> {
    println!("seeds from {first_seed}, {} at a time", arguments.jobs);
    let begun = Instant::now();
    let next_seed = &AtomicU64::new(first_seed);
    let mut findings = Findings::default();
    std::thread::scope(|scope| {
        let (sender, reports) = mpsc::sync_channel(arguments.jobs);
        for _ in 0..arguments.jobs {
            let sender = sender.clone();
            scope.spawn(move || {
                while begun.elapsed() < time {
                    let seed = next_seed.fetch_add(1, Ordering::Relaxed);
                    let mut request = arguments.request(&Subject::Seed(seed));
                    request.extend(
                        seed.is_multiple_of(TWICE_ONE_IN)
                            .then(|| "twice".to_owned()),
                    );
                    if sender.send((seed, program.run(&request))).is_err() {
                        return;
                    }
                }
            });
        }
        drop(sender);
        let mut printed = begun;
        for (seed, report) in reports {
            findings.add(arguments, seed, report?);
            if printed.elapsed() > HEARTBEAT {
                printed = Instant::now();
                println!("{}", findings.progress(begun.elapsed()));
            }
        }
        Ok::<(), String>(())
    })?;
    marks::print_unreached(&findings.marks)?;
    findings.print(begun.elapsed());
    Ok(if findings.failures.is_empty() {
        Verdict::Passed
    } else {
        Verdict::Failed
    })
}

impl Findings {
    fn add(&mut self, arguments: &Arguments, seed: u64, report: Report) {
        self.marks.extend(report.marks);
        if let Some(failure) = report.failure {
            let selection = match arguments.has_all_features {
                true => "--all-features".to_owned(),
                false => format!("--scenario {}", report.scenario),
            };
            // Each failure is printed at once, because a long search may be stopped before its summary.
            let command = format!("cargo simulate {selection} --seed {seed}");
            let beginning = Vec::from_iter(failure.output.lines().take(2)).join("\n");
            println!("\n{beginning}\n    {command}\n");
            let failed = self
                .failures
                .entry(failure.assertion)
                .or_insert(FailedSeeds {
                    command,
                    seeds: Vec::new(),
                });
            failed.seeds.push(seed);
        }
        *self.runs.entry(report.scenario).or_default() += 1;
    }

    fn progress(&self, elapsed: Duration) -> String {
        let runs: u64 = self.runs.values().sum();
        let failed: usize = self
            .failures
            .values()
            .map(|failed| failed.seeds.len())
            .sum();
        let rate = runs as f64 * 3_600.0 / elapsed.as_secs_f64();
        format!(
            "{runs} seeds in {} s, {rate:.0} an hour; {failed} failed",
            elapsed.as_secs()
        )
    }

    fn print(&self, elapsed: Duration) {
        for (assertion, failed) in &self.failures {
            let seeds = Vec::from_iter(failed.seeds.iter().take(SEEDS_SHOWN).map(u64::to_string));
            println!("\nFAILED {} times: {assertion}", failed.seeds.len());
            println!("    {}\n    seeds: {}", failed.command, seeds.join(" "));
        }
        let runs = Vec::from_iter(
            self.runs
                .iter()
                .map(|(name, count)| format!("{count} {name}")),
        );
        println!("\n{}\n{}", runs.join(", "), self.progress(elapsed));
    }
}
