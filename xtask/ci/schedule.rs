//! Runs the lanes side by side, and each step after those that it depends on.

use std::sync::OnceLock;
use std::time::Instant;

use crate::arguments::Plan;
use crate::job::Job;
use crate::outcome::Outcome;
use crate::packages;
use crate::step::{Lane, Step};
use crate::steps::PREREQUISITES;

struct Schedule<'a> {
    plan: &'a Plan,
    /// The result of each step of the plan, once it has finished.
    outcomes: Vec<OnceLock<Outcome>>,
}

/// Runs all steps of the plan, and returns their results in its order.
pub(crate) fn run(plan: &Plan) -> Vec<Outcome> {
    let outcomes = plan.steps.iter().map(|_| OnceLock::new()).collect();
    let schedule = Schedule { plan, outcomes };
    if plan.install {
        // The other packages are installed while the tests are compiled.
        packages::install(packages::TOOLCHAIN.iter());
    }
    std::thread::scope(|scope| {
        for lane in [Lane::Main, Lane::Side, Lane::Background] {
            let schedule = &schedule;
            scope.spawn(move || schedule.run_lane(lane));
        }
    });
    schedule.run_lane(Lane::Alone);
    let outcomes = schedule.outcomes.into_iter().map(OnceLock::into_inner);
    outcomes
        .map(|outcome| outcome.expect("all lanes have finished"))
        .collect()
}

impl Schedule<'_> {
    fn run_lane(&self, lane: Lane) {
        let steps = self.plan.steps.iter().zip(&self.outcomes);
        for (step, slot) in steps.filter(|(step, _)| step.lane == lane) {
            let mut outcome = self.obstacle(step).unwrap_or_else(|| self.run_step(step));
            if self.plan.install && !step.has_exclusions {
                outcome.forbid_skips();
            }
            let seconds = (outcome.compile_time + outcome.run_time).as_secs();
            println!("{} = {} in {seconds} s", step.name, outcome.tally);
            slot.get_or_init(|| outcome);
        }
    }

    fn run_step(&self, step: &'static Step) -> Outcome {
        println!("{}: {}", step.name, step.what);
        let started = Instant::now();
        // After a panic, other lanes would wait for this step forever.
        let job = Job {
            step,
            plan: self.plan,
        };
        let mut outcome = std::panic::catch_unwind(|| job.perform())
            .unwrap_or_else(|_| Outcome::failed("panicked".to_owned()));
        outcome.run_time = started.elapsed().saturating_sub(outcome.compile_time);
        outcome
    }

    /// Waits for the step's dependencies. Returns its result if it cannot run.
    fn obstacle(&self, step: &Step) -> Option<Outcome> {
        if step.packages().next().is_some() {
            self.wait_for(PREREQUISITES);
        }
        let missing = packages::missing(step.needs.iter()).join(" ");
        if !missing.is_empty() {
            let name = step.name;
            return Some(Outcome::skipped(format!(
                "needs {missing}: install that, or run `cargo ci --install {name}` as root"
            )));
        }
        step.after.iter().find_map(|name| {
            let tally = self.wait_for(name).tally;
            if tally.failed > 0 {
                return Some(Outcome::failed(format!("not run, because {name} failed")));
            }
            (tally.skipped > 0).then(|| Outcome::skipped(format!("needs the step {name}")))
        })
    }

    fn wait_for(&self, name: &str) -> &Outcome {
        let at = self.plan.steps.iter().position(|step| step.name == name);
        self.outcomes[at.expect("a plan contains the dependencies of its steps")].wait()
    }
}
