//! The table at the end of a run.

use std::time::Duration;

use crate::outcome::Outcome;
use crate::run::TaskResult;
use crate::step::{Load, Scope, Step};
use crate::steps::STEPS;
use crate::tally::Tally;

/// A step is named if it needs this multiple of its usual CPU time.
const BUDGET_FACTOR: f64 = 1.25;
/// Small steps vary by more than that, so they may also exceed their budget by this time.
const BUDGET_SLACK: Duration = Duration::from_secs(10);

/// Prints a line for each step with its tasks added up, and then the total, which it returns.
pub(crate) fn print(mut results: Vec<TaskResult>, run_time: Duration) -> Tally {
    let cpu_time: Duration = results.iter().map(|result| result.outcome.cpu_time).sum();
    println!(
        "\nsummary, {} s and {} CPU s in all; steps overlap:",
        run_time.as_secs(),
        cpu_time.as_secs()
    );
    println!("{:30} {:>9} {:>7} {:>7}", "", "compile", "run", "CPU");
    let mut total = Tally::default();
    for step in STEPS {
        let mut outcome = Outcome::default();
        let mut part_count = 0;
        for result in results.extract_if(.., |result| result.task.step.name == step.name) {
            outcome += result.outcome;
            part_count += 1;
        }
        if outcome.tally.is_empty() {
            continue;
        }
        // The parts of a slice fail for the same reason if their step cannot run.
        outcome.notes.dedup();
        if part_count < step.parts.len() {
            let note = format!("only {part_count} of its {} parts ran", step.parts.len());
            outcome.notes.push(note);
        } else if exceeds_budget(step, outcome.cpu_time) {
            let note = format!("exceeds its budget of {} CPU s", step.cpu_time.as_secs());
            outcome.notes.push(note);
        }
        print_step(step, &outcome);
        total += outcome.tally;
    }
    println!("\n{total}");
    total
}

fn print_step(step: &Step, outcome: &Outcome) {
    println!(
        "  {:<7} {:<21}{:>7} s {:>5} s {:>5} s  {}",
        outcome.verdict().label(),
        step.name,
        outcome.compile_time.as_secs(),
        outcome.run_time.as_secs(),
        outcome.cpu_time.as_secs(),
        outcome.tally
    );
    for note in &outcome.notes {
        println!("          {note}");
    }
}

/// Steps that compile or install have no budget, since their work depends on what the cache has.
fn exceeds_budget(step: &Step, cpu_time: Duration) -> bool {
    let has_budget = step.scope != Scope::Needed && step.load != Load::Compiler;
    let limit = step.cpu_time.mul_f64(BUDGET_FACTOR);
    has_budget && cpu_time > limit.max(step.cpu_time + BUDGET_SLACK)
}

#[test]
fn a_step_may_exceed_its_budget_by_a_quarter() {
    let step = crate::step::step("", Scope::Quick, crate::step::Work::Check("")).takes(50, 100);
    assert!(!exceeds_budget(&step, Duration::from_secs(125)));
    assert!(exceeds_budget(&step, Duration::from_secs(126)));
    assert!(!exceeds_budget(&step.compiles(), Duration::from_secs(126)));
}
