//! A run: starts the tasks that the queue releases, each on a thread, and records their results in the ledger.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::mpsc::sync_channel;
use std::time::{Duration, Instant};

use klamm_xtask::{Sources, git};

use crate::arguments::Request;
use crate::cache::{self, COMPILER};
use crate::inputs::{self, Inputs};
use crate::job::Job;
use crate::ledger::{self, Entry};
use crate::outcome::{Outcome, Verdict};
use crate::packages;
use crate::plan::PlannedTask;
use crate::queue::Queue;
use crate::step::Scope;
use crate::steps::PREREQUISITES;
use crate::task::{Task, machine_cores};

/// What all tasks of a run share.
pub(crate) struct Run<'a> {
    pub(crate) request: &'a Request,
    pub(crate) tasks: Vec<PlannedTask>,
    pub(crate) product_hash: u64,
    pub(crate) seed: u64,
    pub(crate) started: Instant,
    sources: &'a Sources,
    /// Read at the start, because the checkout may change during the run.
    commit: String,
}

/// A task that has ended.
pub(crate) struct TaskResult {
    pub(crate) task: Task,
    pub(crate) outcome: Outcome,
}

impl<'a> Run<'a> {
    pub(crate) fn new(request: &'a Request, tasks: Vec<PlannedTask>, sources: &'a Sources) -> Self {
        let product_hash = inputs::product_hash(sources);
        Self {
            request,
            tasks,
            product_hash,
            seed: inputs::seed(product_hash),
            started: Instant::now(),
            sources,
            commit: git(cache::checkout(), "rev-parse --short HEAD").unwrap_or_default(),
        }
    }

    /// Runs the tasks, as far as the time allows.
    pub(crate) fn perform(&self) -> Vec<TaskResult> {
        println!("SEED={}", self.seed);
        if self.request.install {
            // The other packages are installed while the tests are compiled.
            packages::install(packages::TOOLCHAIN.iter());
        }
        let mut queue = Queue::new(self.tasks.clone(), machine_cores());
        let mut results = Vec::new();
        let (sender, ended) = sync_channel(self.tasks.len());
        std::thread::scope(|scope| {
            loop {
                while let Some(task) = queue.start_next(self.remaining_time()) {
                    let obstacle = obstacle(task, &results);
                    let sender = sender.clone();
                    scope.spawn(move || {
                        let outcome = obstacle.unwrap_or_else(|| self.perform_task(task));
                        sender.send(TaskResult { task, outcome }).ok();
                    });
                }
                if queue.is_idle() {
                    break;
                }
                let mut result = ended.recv().expect("this thread has a sender, too");
                let task = result.task;
                if self.request.install && !task.step.has_exclusions {
                    result.outcome.forbid_skips();
                }
                let outcome = &result.outcome;
                let seconds = (outcome.compile_time + outcome.run_time).as_secs();
                println!("{} = {} in {seconds} s", task.label(), outcome.tally);
                queue.end(task);
                results.push(result);
            }
        });
        results
    }

    /// The time until the end of a slice.
    pub(crate) fn remaining_time(&self) -> Duration {
        let limit = self.request.time_limit.unwrap_or(Duration::MAX);
        limit.saturating_sub(self.started.elapsed())
    }

    fn perform_task(&self, task: Task) -> Outcome {
        println!("{}: {}", task.label(), task.step.what);
        let started = Instant::now();
        let job = Job { task, run: self };
        // After a panic, the run would wait for this task forever.
        let mut outcome = catch_unwind(AssertUnwindSafe(|| job.perform()))
            .unwrap_or_else(|_| Outcome::failed("panicked".to_owned()));
        outcome.run_time = started.elapsed().saturating_sub(outcome.compile_time);
        // A task without any result was interrupted by the end of the slice.
        let is_recorded = task.step.scope != Scope::Needed && !outcome.tally.is_empty();
        if is_recorded && inputs::overriding_variable().is_none() {
            let entry = self.entry(task, &outcome);
            if let Err(error) = entry.append_to(&cache::ledger_path()) {
                outcome += Outcome::failed(format!("the ledger cannot be written: {error}"));
            }
        }
        outcome
    }

    fn entry(&self, task: Task, outcome: &Outcome) -> Entry {
        let verdict = match outcome.verdict() {
            Verdict::Skipped if task.step.has_exclusions && outcome.tally.passed > 0 => {
                Verdict::Passed
            }
            verdict => verdict,
        };
        let note = outcome.notes.first().filter(|_| verdict != Verdict::Passed);
        Entry {
            time: ledger::now(),
            key: task.key(),
            inputs: Inputs::of(task, self.sources, &COMPILER),
            commit: self.commit.clone(),
            seed: self.seed,
            verdict,
            run_time: outcome.run_time,
            cpu_time: outcome.cpu_time,
            note: note.cloned().unwrap_or_default(),
        }
    }
}

/// The result of a task that cannot run, because a step that it needs has not passed.
fn obstacle(task: Task, results: &[TaskResult]) -> Option<Outcome> {
    let dependencies = task.step.dependencies();
    results.iter().find_map(|result| {
        let name = result.task.step.name;
        // A failed download may concern only another step.
        if name == PREREQUISITES || !dependencies.contains(&name) {
            return None;
        }
        match result.outcome.verdict() {
            Verdict::Passed => None,
            Verdict::Failed => Some(Outcome::failed(format!("not run, because {name} failed"))),
            Verdict::Skipped => Some(Outcome::skipped(format!("needs the step {name}"))),
        }
    })
}
