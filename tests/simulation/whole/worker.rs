//! The entry of `cargo simulate`, which starts this test program once for each run.
//!
//! `KLAMM_SIMULATE` describes the run, with one word in each line:
//!
//! | word | meaning |
//! |---|---|
//! | `seed=7` | The seed. It also selects the scenario, unless one is named. |
//! | `scenario=swarm` | The scenario. |
//! | `all-features` | The swarm, with all features and actions. |
//! | `plan=PATH` | The swarm, with the plan in this file. |
//! | `twice` | Runs twice, and compares the traces. |
//! | `trace` | Prints the trace. |
//!
//! The program's answers are the lines that begin with `@`.
#![expect(
    clippy::disallowed_methods,
    reason = "it reads a variable, and plans from files"
)]

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::path::Path;

use klamm_simulation::Trace;

use super::scenarios::{STANDBY, SWARM, Scenario};
use super::swarm::drawing::{self, Selection};
use super::swarm::plan::Plan;
use super::{broker_log, swarm};

/// Number of trace lines to print if a kept plan fails.
const LINES_SHOWN: usize = 80;
/// Number of timings within which a kept plan has to reach its marks. Some cases are races.
const TIMINGS_MAX: u64 = 20;

struct Request(String);

impl Request {
    fn has(&self, word: &str) -> bool {
        self.0.lines().any(|line| line == word)
    }

    fn value(&self, name: &str) -> Option<&str> {
        self.0
            .lines()
            .find_map(|line| line.strip_prefix(name)?.strip_prefix('='))
    }

    fn seed(&self) -> u64 {
        self.value("seed")
            .map_or(0, |seed| seed.parse().expect("a number"))
    }

    fn scenario(&self) -> &'static Scenario {
        match self.value("scenario") {
            _ if self.has("all-features") || self.value("plan").is_some() => Scenario::named(SWARM),
            Some(name) => Scenario::named(name),
            None => Scenario::of(self.seed()),
        }
    }

    /// `None` for the scenarios that have no plans.
    fn plan(&self) -> Option<Plan> {
        if let Some(path) = self.value("plan") {
            return Some(read_plan(Path::new(path)));
        }
        let selection = match self.scenario().name {
            _ if self.has("all-features") => Selection::All,
            SWARM => Selection::Random,
            STANDBY => Selection::Standby,
            _ => return None,
        };
        Some(drawing::draw(self.seed(), selection))
    }

    fn run(&self, trace: &Trace) {
        match self.plan() {
            Some(plan) => swarm::run(&plan, trace),
            None => (self.scenario().run)(self.seed(), trace),
        };
    }
}

fn read_plan(path: &Path) -> Plan {
    let text = std::fs::read_to_string(path);
    Plan::parse(
        &text.unwrap_or_else(|error| panic!("a plan cannot be read: {}: {error}", path.display())),
    )
}

#[test]
fn a_run_gives_the_same_trace_twice() {
    let ordinary = || "scenario=swarm\nseed=2\ntwice".to_owned();
    let request = Request(std::env::var("KLAMM_SIMULATE").unwrap_or_else(|_| ordinary()));
    println!("\n@scenario {}", request.scenario().name);
    for line in request
        .plan()
        .map(|plan| plan.to_string())
        .unwrap_or_default()
        .lines()
    {
        println!("@plan {line}");
    }
    let trace = Trace::default();
    let result = catch_unwind(AssertUnwindSafe(|| request.run(&trace)));
    for (mark, message) in broker_log::reached() {
        println!(
            "@mark {}:{} {}",
            mark.file,
            mark.line,
            message.escape_debug()
        );
    }
    if request.has("trace") {
        trace
            .lines()
            .iter()
            .for_each(|line| println!("@trace {line}"));
    }
    result.unwrap_or_else(|panic| resume_unwind(panic));
    if request.has("twice") {
        let second = Trace::default();
        request.run(&second);
        let [first, second] = [trace, second].map(|trace| trace.lines());
        let difference = first
            .iter()
            .zip(&second)
            .find(|(first, second)| first != second);
        assert!(first == second, "two runs differ: {difference:?}");
    }
}

// Without optimisation, the kept plans take long. So they are four tests, which can run side by side.

#[test]
fn kept_plans_with_a_standby_reach_their_marks_in_the_first_half() {
    check_kept_plans(has_standby, Half::First);
}

#[test]
fn kept_plans_with_a_standby_reach_their_marks_in_the_second_half() {
    check_kept_plans(has_standby, Half::Second);
}

#[test]
fn kept_plans_without_a_standby_reach_their_marks_in_the_first_half() {
    check_kept_plans(|path| !has_standby(path), Half::First);
}

#[test]
fn kept_plans_without_a_standby_reach_their_marks_in_the_second_half() {
    check_kept_plans(|path| !has_standby(path), Half::Second);
}

/// Every other plan, in the order of their names.
#[derive(Clone, Copy)]
enum Half {
    First = 0,
    Second = 1,
}

fn has_standby(path: &Path) -> bool {
    let text = std::fs::read_to_string(path).expect("the plan can be read");
    text.lines().any(|line| line == "feature standby")
}

fn check_kept_plans(is_selected: fn(&Path) -> bool, half: Half) {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("simulation/plans");
    let entries = std::fs::read_dir(folder).expect("the folder exists");
    let paths = entries.map(|entry| entry.expect("the folder can be read").path());
    let mut selected = Vec::from_iter(paths.filter(|path| is_selected(path)));
    selected.sort();
    for path in selected.into_iter().skip(half as usize).step_by(2) {
        let mut plan = read_plan(&path);
        assert!(!plan.marks.is_empty(), "{} names no mark", path.display());
        let mut timings = plan.timing..plan.timing + TIMINGS_MAX;
        let meets_its_case = timings.any(|timing| {
            plan.timing = timing;
            reaches_its_marks(&plan, &path)
        });
        assert!(
            meets_its_case,
            "{} no longer reaches its marks",
            path.display()
        );
    }
}

fn reaches_its_marks(plan: &Plan, path: &Path) -> bool {
    let trace = Trace::default();
    if let Err(panic) = catch_unwind(AssertUnwindSafe(|| swarm::run(plan, &trace))) {
        eprintln!("{}", trace.tail(LINES_SHOWN));
        eprintln!(
            "a plan failed: give it the timing {}, and run cargo simulate --plan {}",
            plan.timing,
            path.display()
        );
        resume_unwind(panic);
    }
    let reached = broker_log::reached();
    let is_reached = |mark: &String| reached.values().any(|message| message.contains(mark));
    plan.marks.iter().all(is_reached)
}
