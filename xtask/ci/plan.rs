//! Chooses the tasks of a run, and their order.

use std::cmp::Reverse;
use std::time::Duration;

use crate::arguments::Request;
use crate::ledger::State;
use crate::status::Status;
use crate::step::{Load, Scope, Step};
use crate::steps::STEPS;
use crate::task::Task;

/// A task of a run.
#[derive(Clone, Copy)]
pub(crate) struct PlannedTask {
    pub(crate) task: Task,
    /// How long it will probably take.
    pub(crate) run_time: Duration,
}

/// The order of tasks: the smallest value starts first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    /// Only a full run, which may not get to all tasks, has this field and the next.
    state: Option<State>,
    /// The day of the last result, since 1970. A finer unit would override the other fields.
    day: Option<u64>,
    /// Tasks that run alone stay together, because the machine idles before each group of them.
    is_alone: bool,
    /// Long tasks come first, so that short ones can fill the gaps at the end.
    run_time: Reverse<Duration>,
}

/// The tasks of a run, in the order in which they should start.
pub(crate) fn tasks(request: &Request, status: &Status) -> Vec<PlannedTask> {
    let is_wanted = |step: &&Step| match (request.named.as_slice(), request.is_full) {
        ([], true) => step.scope.is_in_full_run(),
        ([], false) => step.scope == Scope::Quick,
        (named, _) => named.iter().any(|named| named.name == step.name),
    };
    let planned = |task| PlannedTask {
        task,
        run_time: status.run_time(task),
    };
    let wanted = STEPS.iter().filter(is_wanted).flat_map(Task::all_of);
    let mut wanted = Vec::from_iter(wanted.map(planned));
    if request.is_full {
        // Nothing is compiled or installed for a task that cannot fit.
        let limit = request.time_limit.unwrap_or(Duration::MAX);
        wanted.retain(|planned| {
            status.assess(planned.task).state.is_due() && planned.run_time < limit
        });
    }
    let mut needed_names = Vec::from_iter(wanted.iter().map(|planned| planned.task.step.name));
    // A step depends only on earlier ones.
    for step in STEPS.iter().rev() {
        if needed_names.contains(&step.name) {
            needed_names.extend(step.dependencies());
        }
    }
    wanted.retain(|planned| planned.task.step.scope != Scope::Needed);
    wanted.sort_by_cached_key(|planned| rank(*planned, request, status));
    let is_needed = |step: &&Step| step.scope == Scope::Needed && needed_names.contains(&step.name);
    let needed = STEPS.iter().filter(is_needed).flat_map(Task::all_of);
    needed.map(planned).chain(wanted).collect()
}

fn rank(planned: PlannedTask, request: &Request, status: &Status) -> Rank {
    const DAY_SECONDS: u64 = 24 * 60 * 60;
    let assessment = request.is_full.then(|| status.assess(planned.task));
    let entry = assessment.as_ref().and_then(|assessment| assessment.entry);
    Rank {
        state: assessment.map(|assessment| assessment.state),
        day: entry.map(|entry| entry.time.as_secs() / DAY_SECONDS),
        is_alone: planned.task.step.load == Load::Alone,
        run_time: Reverse(planned.run_time),
    }
}

#[cfg(test)]
mod tests {
    use klamm_xtask::Sources;

    use super::*;
    use crate::arguments::tests::request;
    use crate::inputs::Inputs;
    use crate::ledger::Entry;
    use crate::ledger::tests::{entry, ledger};
    use crate::outcome::Verdict::{self, Failed, Passed};
    use crate::steps::find;

    fn no_sources() -> Sources {
        Sources::read(tempfile::TempDir::new().unwrap().path()).unwrap()
    }

    /// A result of a step's first part with the current inputs.
    fn result(name: &str, verdict: Verdict) -> Entry {
        let task = Task::all_of(find(name).unwrap()).next().unwrap();
        entry(&task.key(), Inputs::of(task, &no_sources(), ""), verdict)
    }

    fn labels(line: &str, entries: &[Entry]) -> Vec<String> {
        let status = Status {
            ledger: ledger(entries.to_vec()),
            sources: &no_sources(),
            compiler: "",
        };
        let tasks = tasks(&request(line), &status);
        tasks.iter().map(|planned| planned.task.label()).collect()
    }

    #[test]
    fn named_steps_run_after_what_they_need() {
        assert_eq!(labels("fmt", &[]), ["fmt"]);
        assert_eq!(labels("build", &[]), ["build"]);
        assert_eq!(labels("tidy", &[]), ["prerequisites", "build", "tidy"]);
    }

    #[test]
    fn the_quick_run_repeats_current_steps_and_needs_no_release_build() {
        let quick = labels("", &[result("fmt", Passed)]);
        let has = |label: &str| quick.contains(&label.to_owned());
        assert!(has("fmt") && !has("release") && !has("console") && !has("sizes"));
    }

    #[test]
    fn the_full_run_continues_with_the_parts_that_are_not_current() {
        let full = labels("--full", &[result("mirror", Passed)]);
        let has = |label: &str| full.contains(&label.to_owned());
        assert!(has("fmt") && has("mirror/2") && !has("mirror/1") && !has("dist-build"));
        assert!(labels("--full tidy", &[result("tidy", Passed)]).is_empty());
    }

    #[test]
    fn failed_tasks_come_first_then_new_ones_then_affected_ones_then_the_oldest() {
        let stale = |name, days_ago: u64| {
            let mut entry = result(name, Passed);
            entry.inputs.all += 1;
            entry.time -= Duration::from_secs(days_ago * 24 * 60 * 60);
            entry
        };
        let mut affected = stale("licences", 0);
        affected.inputs.watched += 1;
        let entries = [
            stale("fmt", 1),
            stale("python", 2),
            affected,
            result("tidy", Failed),
        ];
        let order = labels("--full fmt python licences tidy unit", &entries);
        assert_eq!(order[2..], ["tidy", "unit", "licences", "python", "fmt"]);
    }

    #[test]
    fn nothing_is_prepared_for_a_task_that_cannot_fit() {
        assert!(labels("--full --for 5m soak", &[]).is_empty());
    }
}
