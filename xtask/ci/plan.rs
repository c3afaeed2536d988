//! Chooses the tasks of a run, and their order.

use std::cmp::Reverse;
use std::time::Duration;

use crate::arguments::Request;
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
    /// Tasks that run alone stay together, because the machine idles before each group of them.
    is_alone: bool,
    /// Long tasks come first, so that short ones can fill the gaps at the end.
    run_time: Reverse<Duration>,
}

/// The tasks of a run, in the order in which they should start.
pub(crate) fn tasks(request: &Request) -> Vec<PlannedTask> {
    let is_wanted = |step: &&Step| match (request.named.as_slice(), request.is_full) {
        ([], true) => step.scope.is_in_full_run(),
        ([], false) => step.scope == Scope::Quick,
        (named, _) => named.iter().any(|named| named.name == step.name),
    };
    let planned = |task| PlannedTask {
        task,
        run_time: Task::usual_run_time(task),
    };
    let wanted = STEPS.iter().filter(is_wanted).flat_map(Task::all_of);
    let mut wanted = Vec::from_iter(wanted.map(planned));
    let mut needed_names = Vec::from_iter(wanted.iter().map(|planned| planned.task.step.name));
    // A step depends only on earlier ones.
    for step in STEPS.iter().rev() {
        if needed_names.contains(&step.name) {
            needed_names.extend(step.dependencies());
        }
    }
    wanted.retain(|planned| planned.task.step.scope != Scope::Needed);
    wanted.sort_by_cached_key(|planned| rank(*planned));
    let is_needed = |step: &&Step| step.scope == Scope::Needed && needed_names.contains(&step.name);
    let needed = STEPS.iter().filter(is_needed).flat_map(Task::all_of);
    needed.map(planned).chain(wanted).collect()
}

fn rank(planned: PlannedTask) -> Rank {
    Rank {
        is_alone: planned.task.step.load == Load::Alone,
        run_time: Reverse(planned.run_time),
    }
}

#[test]
fn named_steps_run_after_what_they_need() {
    let tasks = tasks(&crate::arguments::tests::request("tidy"));
    let labels = Vec::from_iter(tasks.iter().map(|planned| planned.task.label()));
    assert_eq!(labels, ["prerequisites", "build", "tidy"]);
}
