//! Compares Klamm with Apache Kafka: both get the same seeded sequences of requests, and their
//! responses have to be equal.
//!
//! A [sequence](sequences) is a function that acts as one or more clients. It runs once against each
//! cluster, and leaves a [transcript] without names, ids and times that differ between runs. The
//! [verdict] compares two transcripts, and [`intended`] lists what may differ.
//!
//! The machine's speed must not decide the result. A sequence is therefore repeated if its
//! transcripts differ in a way that load can cause, and only then.

mod cluster;
mod consumer;
mod intended;
mod producer;
mod records;
mod request;
mod sequences;
mod session;
mod transcript;
mod verdict;

use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant};

use klamm_protocol::APIS;
use klamm_simulation::Seeds;
use klamm_test_support::run_seed;
use parking_lot::Mutex;

use self::sequences::{SEQUENCES, Sequence};
use self::session::Session;
use self::transcript::Transcript;
use self::verdict::Verdict;
use crate::args::{Args, Target};
use crate::broker::{Broker, Setup};
use crate::install::Part;
use crate::permissions::connection::Schemas;
use crate::places::RunnerPaths;
use crate::report::Report;
use crate::security::Protocol;

/// The name for filters.
pub(crate) const NAME: &str = "comparison";
pub(crate) const ABOUT: &str = "the responses to seeded sequences of requests equal Apache Kafka's";
pub(crate) const PARTS: [Part; 2] = crate::permissions::PARTS;

/// The variables do not begin with `KLAMM_`, because brokers would take them for settings.
const SEEDS: Seeds = Seeds {
    one: "COMPARISON_SEED",
    many: "COMPARISON_SEEDS",
    ordinary: 3,
};

/// Number of sequences that run at the same time. They mostly wait.
const WORKERS: usize = 6;
/// How often a sequence runs at most, if load may have caused its differences.
const ATTEMPTS_MAX: usize = 8;

/// Settings for all clusters.
const SETTINGS: [&str; 15] = [
    "auto.create.topics.enable=false",
    "transaction.state.log.num.partitions=6",
    // Assignments and heartbeat intervals would depend on the time, and on other groups.
    "group.consumer.assignment.interval.ms=0",
    "group.consumer.heartbeat.interval.ms=5000",
    "group.share.assignment.interval.ms=0",
    "group.streams.assignment.interval.ms=0",
    "group.streams.heartbeat.interval.ms=5000",
    "group.streams.initial.rebalance.delay.ms=0",
    "share.coordinator.state.topic.num.partitions=1",
    // Kafka's cleaner would otherwise take a quarter of its heap.
    "log.cleaner.dedupe.buffer.size=4194304",
    // Kafka deletes the segments below the log start with its next check, at an arbitrary step.
    "log.initial.task.delay.ms=86400000",
    "log.retention.check.interval.ms=86400000",
    // These only make Kafka answer sooner.
    "transaction.abort.timed.out.transaction.cleanup.interval.ms=200",
    "group.coordinator.append.linger.ms=0",
    "controller.quorum.append.linger.ms=0",
];

/// A running cluster.
struct Side {
    name: &'static str,
    broker: Broker,
}

/// Kafka, and the clusters that are compared with it.
struct Sides {
    schemas: Schemas,
    kafka: Side,
    tested: Vec<Side>,
}

/// The result of one sequence with one seed against one tested cluster.
struct Outcome {
    sequence: &'static str,
    seed: u64,
    side: &'static str,
    verdict: Verdict,
    attempts: usize,
    took: Duration,
}

pub(crate) fn run(args: &Args, places: &RunnerPaths, report: &mut Report) {
    let dir = places.run.join(NAME);
    let failures = report.failures();
    let started = Instant::now();
    match Sides::start(args, places, &dir) {
        Ok(mut sides) => {
            compare(args, &sides, report);
            for side in &mut sides.tested {
                let name = format!("{NAME}/{}/stops", side.name);
                let stopping = Instant::now();
                let stopped = side.broker.stop();
                report.case(&name, stopping.elapsed(), stopped);
            }
        }
        Err(message) => report.case(&format!("{NAME}/start"), started.elapsed(), Err(message)),
    }
    places.leave(&dir, report.failures() > failures || args.keep);
}

/// Runs the selected sequences, and reports a case for each of them and each tested cluster.
fn compare(args: &Args, sides: &Sides, report: &mut Report) {
    let filter = args.check_filter(NAME).unwrap_or_default();
    let is_selected = |sequence: &&Sequence| sequence.name.contains(&filter);
    let sequences: Vec<_> = SEQUENCES.iter().filter(is_selected).collect();
    if sequences.is_empty() || SEEDS.asked().is_empty() {
        let outcome = Err("no sequence or no seed is selected".to_owned());
        return report.case(&format!("{NAME}/{filter}"), Duration::ZERO, outcome);
    }
    let outcomes = sides.outcomes(&sequences);
    for side in &sides.tested {
        for sequence in &sequences {
            let is_of_case =
                |outcome: &&Outcome| (outcome.sequence, outcome.side) == (sequence.name, side.name);
            let outcomes: Vec<_> = outcomes.iter().filter(is_of_case).collect();
            let took = outcomes.iter().map(|outcome| outcome.took).sum();
            let name = format!("{NAME}/{}/{}", side.name, sequence.name);
            report.case(&name, took, summary(&outcomes));
        }
    }
    let steps: usize = outcomes
        .iter()
        .map(|outcome| outcome.verdict.compared)
        .sum();
    let repeated = outcomes
        .iter()
        .filter(|outcome| outcome.attempts > 1)
        .count();
    println!("    {steps} responses were compared, and {repeated} runs repeated");
    let has_all_seeds = !SEEDS.is_one() && SEEDS.asked().end >= SEEDS.ordinary;
    if args.target == Target::Klamm && filter.is_empty() && has_all_seeds {
        let occurred = outcomes
            .iter()
            .flat_map(|outcome| &outcome.verdict.intended);
        let outcome = intended::check(&occurred.copied().collect());
        report.case(&format!("{NAME}/intended"), Duration::ZERO, outcome);
    }
}

/// Fails with the differences of all seeds, and the steps that led to those of the first one.
fn summary(outcomes: &[&Outcome]) -> Result<(), String> {
    let failed = outcomes.iter().filter_map(|outcome| {
        let failure = outcome.verdict.failure.as_ref()?;
        Some((outcome, failure))
    });
    let texts = failed.enumerate().map(|(nth, (outcome, failure))| {
        let seed = outcome.seed;
        let variable = SEEDS.one;
        let sequence = outcome.sequence;
        let steps = if nth == 0 { &*failure.steps } else { "" };
        let differences = &failure.differences;
        format!("seed {seed} ({variable}={seed} with {NAME}/{sequence}):\n{steps}{differences}")
    });
    match texts.collect::<Vec<_>>().as_slice() {
        [] => Ok(()),
        texts => Err(texts.join("\n")),
    }
}

impl Sides {
    fn start(args: &Args, places: &RunnerPaths, dir: &Path) -> Result<Self, String> {
        let start = |name, target, brokers| {
            let dir = dir.join(name);
            std::fs::create_dir_all(&dir).map_err(|error| error.to_string())?;
            let args = Args {
                target,
                brokers,
                security: Protocol::Plaintext,
                ..args.clone()
            };
            let setup = Setup {
                settings: &SETTINGS,
                ..Setup::PLAIN
            };
            Broker::start(&args, places, &dir, setup).map(|broker| Side { name, broker })
        };
        let apis = APIS.iter().map(|api| (api.key.code(), api.key.name()));
        Ok(Self {
            schemas: Schemas::load(&places.cache.join("schemas/common/message"), apis)?,
            kafka: start("kafka", Target::Kafka, 1)?,
            tested: match args.target {
                Target::Kafka => vec![start("second-kafka", Target::Kafka, 1)?],
                Target::Klamm => vec![
                    start("one-broker", Target::Klamm, 1)?,
                    start("three-brokers", Target::Klamm, 3)?,
                ],
            },
        })
    }

    /// Runs each sequence with each seed. The outcomes are in the order of their seeds.
    fn outcomes(&self, sequences: &[&'static Sequence]) -> Vec<Outcome> {
        let with_seed = |seed| sequences.iter().map(move |sequence| (*sequence, seed));
        // The fixed seeds show every intended difference. One more varies with the product.
        let varying = run_seed().filter(|seed| !SEEDS.is_one() && !SEEDS.asked().contains(seed));
        let jobs = Mutex::new(SEEDS.asked().chain(varying).flat_map(with_seed));
        let next = || jobs.lock().next();
        let work = || {
            let jobs = std::iter::from_fn(next);
            let outcomes = jobs.flat_map(|(sequence, seed)| self.compare(sequence, seed));
            outcomes.collect::<Vec<_>>()
        };
        let mut outcomes: Vec<_> = std::thread::scope(|scope| {
            let workers: Vec<_> = (0..WORKERS).map(|_| scope.spawn(work)).collect();
            let workers = workers.into_iter().map(|worker| worker.join());
            let outcomes = workers.flat_map(|all| all.expect("problems are in the transcripts"));
            outcomes.collect()
        });
        outcomes.sort_by_key(|outcome| outcome.seed);
        outcomes
    }

    /// Compares each tested cluster with Kafka.
    fn compare(&self, sequence: &'static Sequence, seed: u64) -> Vec<Outcome> {
        let run = |side: &Side, patient: &BTreeSet<usize>| -> Transcript {
            let port = side.broker.plaintext_port();
            Session::run(&self.schemas, port, sequence, seed, patient)
        };
        let mut patient = BTreeSet::new();
        let mut kafka = run(&self.kafka, &patient);
        let outcome = |side: &Side| {
            let started = Instant::now();
            let mut verdict = Verdict::of(&kafka, &run(side, &patient));
            let mut attempts = 1;
            while verdict.may_be_load && attempts < ATTEMPTS_MAX {
                attempts += 1;
                patient.extend(verdict.doubtful_wait);
                kafka = run(&self.kafka, &patient);
                verdict = Verdict::of(&kafka, &run(side, &patient));
            }
            Outcome {
                sequence: sequence.name,
                seed,
                side: side.name,
                verdict,
                attempts,
                took: started.elapsed(),
            }
        };
        self.tested.iter().map(outcome).collect()
    }
}
