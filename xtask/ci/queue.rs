//! Decides which task starts next, so that the cores are busy but no test starves. It starts nothing itself.

use std::time::Duration;

use crate::plan::PlannedTask;
use crate::step::{Load, Scope};
use crate::task::Task;

/// The load that the running tasks may have for each core. Their loads are averages, so with 1 the cores would often
/// idle. It must stay below 2, or two compilers would run at once.
const LOAD_PER_CORE: f64 = 1.5;

/// The tasks that have not ended.
pub(crate) struct Queue {
    machine_cores: f64,
    /// In the order of the plan.
    waiting: Vec<PlannedTask>,
    running: Vec<Task>,
}

impl Queue {
    pub(crate) fn new(tasks: Vec<PlannedTask>, machine_cores: f64) -> Self {
        Self {
            machine_cores,
            waiting: tasks,
            running: Vec::new(),
        }
    }

    /// Takes the first task that can start now, and that will end in the remaining time.
    pub(crate) fn start_next(&mut self, remaining_time: Duration) -> Option<Task> {
        if self
            .running
            .iter()
            .any(|task| task.step.load == Load::Alone)
        {
            return None;
        }
        let cores = |task: &Task| task.cores(self.machine_cores);
        let load: f64 = self.running.iter().map(cores).sum();
        for (at, PlannedTask { task, run_time }) in self.waiting.iter().enumerate() {
            if *run_time >= remaining_time || self.waits_for_another(*task) {
                continue;
            }
            let is_alone = task.step.load == Load::Alone;
            let has_room = load + cores(task) <= self.machine_cores * LOAD_PER_CORE;
            if self.running.is_empty() || (has_room && !is_alone) {
                let task = self.waiting.remove(at).task;
                self.running.push(task);
                return Some(task);
            }
            // Smaller tasks may overtake one that has no room, and can keep it waiting until they have all ended. That
            // would be too late for a task that others need, and a task that runs alone would lose its rank.
            if is_alone || task.step.scope == Scope::Needed {
                return None;
            }
        }
        None
    }

    pub(crate) fn end(&mut self, ended: Task) {
        self.running.retain(|task| task.key() != ended.key());
    }

    /// Whether no task is running.
    pub(crate) fn is_idle(&self) -> bool {
        self.running.is_empty()
    }

    fn waits_for_another(&self, task: Task) -> bool {
        let dependencies = task.step.dependencies();
        let waiting = self.waiting.iter().map(|planned| &planned.task);
        let mut others = waiting.chain(&self.running);
        others.any(|other| dependencies.contains(&other.step.name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::step::{Step, Work, step};

    const fn named(name: &'static str) -> Step {
        step(name, Scope::Quick, Work::Check(""))
    }

    const BUILD: Step = named("build").compiles();
    const LINT: Step = named("lint").compiles();
    const TEST: Step = named("test").after(&["build"]);
    const BUSY: Step = named("busy").takes(200, 240).parts(&["a", "b", "c"]);
    const WAITING: Step = named("waiting")
        .takes(700, 7)
        .parts(&["a", "b", "c", "d", "e", "f", "g"]);
    const SMALL: Step = named("small");
    const MEASURING: Step = named("measuring").alone();

    /// Runs steps on two cores. All tasks of a round end together, and a `|` separates the rounds.
    fn check(steps: &'static [Step], remaining_seconds: u64, expected: &str) {
        let planned = |task: Task| PlannedTask {
            task,
            run_time: task.usual_run_time(),
        };
        let tasks = steps.iter().flat_map(Task::all_of).map(planned);
        let mut queue = Queue::new(tasks.collect(), 2.0);
        let mut rounds = Vec::new();
        loop {
            let next = || queue.start_next(Duration::from_secs(remaining_seconds));
            let started = Vec::from_iter(std::iter::from_fn(next));
            if queue.is_idle() {
                break;
            }
            started.iter().for_each(|task| queue.end(*task));
            rounds.push(Vec::from_iter(started.iter().map(|task| task.step.name)).join(" "));
        }
        assert_eq!(rounds.join(" | "), expected);
    }

    #[test]
    fn tasks_overlap_up_to_the_limit_of_the_load() {
        check(&[BUSY], 999, "busy busy | busy");
        check(
            &[WAITING],
            999,
            "waiting waiting waiting waiting waiting waiting | waiting",
        );
        check(&[BUILD, LINT], 999, "build | lint");
    }

    #[test]
    fn a_task_waits_for_the_steps_that_it_needs() {
        check(&[BUILD, TEST], 999, "build | test");
    }

    #[test]
    fn a_task_that_runs_alone_is_neither_joined_nor_overtaken() {
        check(&[TEST, MEASURING, LINT], 999, "test | measuring | lint");
    }

    #[test]
    fn a_task_without_room_is_overtaken_unless_others_need_it() {
        const RELEASE: Step = step("release", Scope::Needed, Work::Check("")).compiles();
        check(&[BUILD, LINT, SMALL], 999, "build small | lint");
        check(&[BUILD, RELEASE, SMALL], 999, "build | release small");
    }

    #[test]
    fn a_task_that_would_end_too_late_is_left_out() {
        check(&[WAITING, BUSY], 99, "busy busy | busy");
    }
}
