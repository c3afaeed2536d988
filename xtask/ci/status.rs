//! What the ledger knows about the current sources: the output of `cargo ci --status`.

use std::collections::BTreeMap;
use std::time::Duration;

use klamm_xtask::Sources;

use crate::inputs::Inputs;
use crate::ledger::{self, Assessment, Ledger, State};
use crate::step::{Scope, Step};
use crate::steps::STEPS;
use crate::task::{Task, machine_cores};

/// A ledger, held against one state of the sources.
pub(crate) struct Status<'a> {
    pub(crate) ledger: Ledger,
    pub(crate) sources: &'a Sources,
    pub(crate) compiler: &'a str,
}

impl Status<'_> {
    pub(crate) fn assess(&self, task: Task) -> Assessment<'_> {
        let inputs = Inputs::of(task, self.sources, self.compiler);
        self.ledger.assess(&task.key(), inputs)
    }

    /// How long the task will probably take.
    pub(crate) fn run_time(&self, task: Task) -> Duration {
        let last = self.ledger.run_time(&task.key());
        last.unwrap_or_else(|| task.usual_run_time())
    }

    /// Whether every step of the full run is current.
    pub(crate) fn has_passed(&self) -> bool {
        full_run().all(|step| self.state_of(step) == State::Current)
    }

    /// A line for each step that a release needs, and the conclusion.
    pub(crate) fn table(&self) -> String {
        let heading = format!(
            "{:<21}{:<12}{:>7}{:>9}  to do",
            "step", "state", "age", "run"
        );
        let for_release = STEPS.iter().filter(|step| step.scope == Scope::Release);
        let steps = full_run().chain(for_release);
        let lines = Vec::from_iter(steps.flat_map(|step| self.lines_of(step)));
        format!("{heading}\n{}\n\n{}\n", lines.join("\n"), self.conclusion())
    }

    /// One sentence about the full run.
    pub(crate) fn conclusion(&self) -> String {
        if self.has_passed() {
            return "the full run has passed: all of its steps are current".to_owned();
        }
        let mut counts = BTreeMap::<State, usize>::new();
        for step in full_run() {
            *counts.entry(self.state_of(step)).or_default() += 1;
        }
        let counts = counts
            .iter()
            .map(|(state, count)| format!("{count} {state}"));
        format!(
            "the full run has NOT passed yet; its steps: {}; about {} to do, without compiling",
            Vec::from_iter(counts).join(", "),
            rounded(self.time_needed())
        )
    }

    fn lines_of(&self, step: &'static Step) -> Vec<String> {
        let tasks = Vec::from_iter(Task::all_of(step));
        let assessments = Vec::from_iter(tasks.iter().map(|task| self.assess(*task)));
        let entries = assessments.iter().filter_map(|assessment| assessment.entry);
        let age = match entries.map(|entry| entry.time).min() {
            Some(oldest) => rounded(ledger::now().saturating_sub(oldest)),
            None => String::new(),
        };
        let due = assessments
            .iter()
            .filter(|assessment| assessment.state.is_due());
        let to_do = match due.count() {
            0 => String::new(),
            _ if step.scope == Scope::Release => format!("cargo ci {}", step.name),
            count if count == tasks.len() => "all".to_owned(),
            count => format!("{count} of {} parts", tasks.len()),
        };
        let run_time = rounded(tasks.iter().map(|task| self.run_time(*task)).sum());
        let state = self.state_of(step);
        let line = format!("{:<21}{state:<12}{age:>7}{run_time:>9}  {to_do}", step.name);
        let mut lines = vec![line.trim_end().to_owned()];
        for (task, assessment) in tasks.iter().zip(&assessments) {
            if let Some(entry) = assessment.entry.filter(|entry| !entry.note.is_empty()) {
                let label = task.label();
                lines.push(format!(
                    "    {label} at {}, SEED={}: {}",
                    entry.commit, entry.seed, entry.note
                ));
            }
        }
        lines
    }

    /// The most urgent state among a step's tasks.
    fn state_of(&self, step: &'static Step) -> State {
        let states = Task::all_of(step).map(|task| self.assess(task).state);
        states.min().expect("a step has at least one part")
    }

    /// An estimate that assumes that tasks overlap until the cores are busy.
    fn time_needed(&self) -> Duration {
        let cores = machine_cores();
        let tasks = full_run().flat_map(Task::all_of);
        let due = tasks.filter(|task| self.assess(*task).state.is_due());
        due.map(|task| self.run_time(task).mul_f64(task.cores(cores) / cores))
            .sum()
    }
}

fn full_run() -> impl Iterator<Item = &'static Step> {
    STEPS.iter().filter(|step| step.scope.is_in_full_run())
}

fn rounded(duration: Duration) -> String {
    const MINUTE: u64 = 60;
    const HOUR: u64 = 60 * MINUTE;
    const DAY: u64 = 24 * HOUR;
    match duration.as_secs() {
        seconds if seconds < 2 * MINUTE => format!("{seconds} s"),
        seconds if seconds < 5 * HOUR => format!("{} min", seconds / MINUTE),
        seconds if seconds < 3 * DAY => format!("{} h", seconds / HOUR),
        seconds => format!("{} days", seconds / DAY),
    }
}

#[test]
fn only_a_complete_ledger_says_that_the_full_run_has_passed() {
    use crate::ledger::tests::{entry, ledger};
    use crate::outcome::Verdict::{Failed, Passed};

    let checkout = tempfile::TempDir::new().unwrap();
    let sources = &Sources::read(checkout.path()).unwrap();
    let result = |task: Task, verdict| entry(&task.key(), Inputs::of(task, sources, ""), verdict);
    let conclusion = |entries| {
        let status = Status {
            ledger: ledger(entries),
            sources,
            compiler: "",
        };
        status.conclusion()
    };
    let tasks = Vec::from_iter(full_run().flat_map(Task::all_of));
    let all = Vec::from_iter(tasks.iter().map(|task| result(*task, Passed)));
    assert!(conclusion(all.clone()).starts_with("the full run has passed"));
    assert!(conclusion(all[1..].to_vec()).contains("NOT passed yet; its steps: 1 never run"));
    let with_failure = [&[result(tasks[0], Failed)], &all[..]].concat();
    assert!(conclusion(with_failure).contains("NOT passed yet; its steps: 1 UNRELIABLE"));
}
