//! Selects and runs the tests, with the options and the output of Rust's own runner.
//!
//! Rust's runner cannot skip a test that has started, and only a running test knows whether the
//! machine has what it [needs](crate::needs). Output is not captured.

use std::panic::catch_unwind;
use std::process::ExitCode;
use std::time::Instant;

use parking_lot::Mutex;

use crate::needs;

const USAGE: &str = "usage: cargo test --workspace --test process -- \
    [--list] [--all] [--exact] [--test-threads N] [--skip FILTER]… [FILTER]…";
const SUITES: [&str; 4] = ["binary", "cluster", "tables", "wire"];
/// Tests that install programs or need the whole machine. They run only if a filter begins with
/// their entry, or with `--all`.
const ON_REQUEST: [&str; 6] = [
    "binary::cluster::costs",
    "binary::cluster::soak",
    "binary::memory::full_size",
    "cluster",
    "cluster::upgrade",
    "tables",
];
/// Tests mostly wait for brokers, so more of them run at a time than there are cores.
const THREADS_PER_CORE: usize = 3;
/// Beyond this number, tests slow each other down on the disk.
const THREADS_MAX: usize = 16;

/// A function with the attribute `#[test]`.
pub(crate) struct Test {
    pub(crate) path: &'static str,
    pub(crate) run: fn(),
}

inventory::collect!(Test);

impl Test {
    fn name(&self) -> &'static str {
        self.path.trim_start_matches("process::")
    }
}

enum Verdict {
    Passed,
    Failed,
    Skipped(String),
}

/// Runs the tests that the command line selects.
pub(crate) fn run() -> ExitCode {
    let Some(options) = Options::parse(std::env::args().skip(1)) else {
        println!("{USAGE}");
        return ExitCode::from(2);
    };
    let mut tests: Vec<_> = inventory::iter::<Test>.into_iter().collect();
    let known = tests.len();
    tests.retain(|test| options.selects(test.name()));
    tests.sort_by_key(|test| test.path);
    if options.list {
        for test in tests {
            println!("{}: test", test.name());
        }
        return ExitCode::SUCCESS;
    }
    println!("\nrunning {} tests", tests.len());
    let started = Instant::now();
    let verdicts = run_all(&tests, options.threads.unwrap_or_else(default_threads));
    let mut passed = 0;
    let mut failed = 0;
    let mut skipped = 0;
    println!();
    for (name, verdict) in verdicts {
        match verdict {
            Verdict::Passed => passed += 1,
            Verdict::Skipped(_) => skipped += 1,
            Verdict::Failed => {
                failed += 1;
                println!("failed: {name}");
            }
        }
    }
    if options.filters.is_empty() {
        println!("run only if named: {}", ON_REQUEST.join(", "));
    }
    println!(
        "test result: {}. {passed} passed; {failed} failed; {skipped} ignored; {} filtered out; \
         finished in {:.2}s\n",
        if failed == 0 { "ok" } else { "FAILED" },
        known - tests.len(),
        started.elapsed().as_secs_f64()
    );
    ExitCode::from(u8::from(failed > 0))
}

fn default_threads() -> usize {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    (THREADS_PER_CORE * cores).min(THREADS_MAX)
}

fn run_all(tests: &[&Test], threads: usize) -> Vec<(&'static str, Verdict)> {
    let report_panic = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        if needs::is_failing() {
            report_panic(panic);
        }
    }));
    let queue = Mutex::new(tests.iter());
    let next = || queue.lock().next();
    let work = || Vec::from_iter(std::iter::from_fn(next).map(|test| (test.name(), run_one(test))));
    std::thread::scope(|scope| {
        let workers: Vec<_> = (0..threads).map(|_| scope.spawn(work)).collect();
        let verdicts = workers.into_iter().map(|worker| worker.join());
        verdicts
            .flat_map(|verdicts| verdicts.expect("tests panic on their own threads"))
            .collect()
    })
}

/// Runs a test on a new thread: panics then carry the test's name, and its processes end with it.
fn run_one(test: &Test) -> Verdict {
    let name = test.name();
    let run = test.run;
    let started = Instant::now();
    let thread = std::thread::Builder::new()
        .name(name.to_owned())
        .spawn(move || match (catch_unwind(run), needs::skip_reason()) {
            (_, Some(reason)) => Verdict::Skipped(reason),
            (Ok(()), None) => Verdict::Passed,
            (Err(_), None) => Verdict::Failed,
        });
    let thread = thread.expect("a thread can be started");
    let verdict = thread.join().unwrap_or(Verdict::Failed);
    let seconds = started.elapsed().as_secs_f64();
    match &verdict {
        Verdict::Passed => println!("test {name} ... ok ({seconds:.1} s)"),
        Verdict::Failed => println!("test {name} ... FAILED"),
        Verdict::Skipped(reason) => println!("test {name} ... skipped ({reason})"),
    }
    verdict
}

#[derive(Default)]
struct Options {
    filters: Vec<String>,
    skips: Vec<String>,
    all: bool,
    exact: bool,
    list: bool,
    threads: Option<usize>,
}

impl Options {
    fn parse(mut arguments: impl Iterator<Item = String>) -> Option<Self> {
        let mut options = Self::default();
        while let Some(argument) = arguments.next() {
            let (name, attached) = match argument.split_once('=') {
                Some((name, value)) => (name, Some(value.to_owned())),
                None => (argument.as_str(), None),
            };
            let value = || attached.or_else(|| arguments.next());
            match name {
                "--all" => options.all = true,
                "--exact" => options.exact = true,
                "--list" => options.list = true,
                "--skip" => options.skips.push(value()?),
                "--test-threads" => {
                    options.threads = Some(value()?.parse().ok().filter(|count| *count > 0)?);
                }
                // Cargo and editors pass these to all test programs.
                "--nocapture" | "--no-capture" | "--show-output" | "--include-ignored"
                | "--quiet" | "-q" => {}
                "--color" | "--format" => drop(value()?),
                _ if name.starts_with('-') => return None,
                _ => options.filters.push(argument),
            }
        }
        Some(options)
    }

    fn selects(&self, name: &str) -> bool {
        let matches = |filter: &&String| {
            let first = filter.split("::").next().unwrap_or_default();
            if self.exact {
                name == *filter
            } else if SUITES.contains(&first) {
                // `cluster` does not mean `binary::cluster`.
                name.starts_with(*filter)
            } else {
                name.contains(*filter)
            }
        };
        let mut filters = self.filters.iter().filter(matches);
        let on_request = ON_REQUEST.iter().rfind(|entry| name.starts_with(*entry));
        let is_wanted = match on_request.filter(|_| !self.all) {
            Some(entry) => filters.any(|filter| filter.starts_with(entry)),
            None => self.filters.is_empty() || filters.next().is_some(),
        };
        is_wanted && !self.skips.iter().any(|skip| matches(&skip))
    }
}

#[test]
fn long_tests_run_only_if_they_are_named() {
    const NAMES: [&str; 4] = [
        "binary::cluster::a",
        "cluster::storms::b",
        "cluster::upgrade::c",
        "wire::a",
    ];
    let check = |line: &str, expected: &[usize]| {
        let options = Options::parse(line.split_whitespace().map(str::to_owned)).unwrap();
        let selected = (0..NAMES.len()).filter(|at| options.selects(NAMES[*at]));
        assert_eq!(selected.collect::<Vec<_>>(), expected, "{line}");
    };
    check("", &[0, 3]);
    check("::", &[0, 3]);
    check("--all", &[0, 1, 2, 3]);
    check("--skip=wire --test-threads 2", &[0]);
    check("cluster", &[1]);
    check("cluster::upgrade wire", &[2, 3]);
    check("--exact cluster::storms", &[]);
    check("--exact cluster::storms::b", &[1]);
}
