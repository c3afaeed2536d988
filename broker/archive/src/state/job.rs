//! A job that takes longer than a request: one request starts it, others ask for its status.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;

use klamm_admin_api::job::{JobState, JobStatus};
use klamm_admin_api::to_json;
use klamm_data_plane::tasks;
use serde_json::Value;

/// Finished runs to remember.
const RUNS_MAX: usize = 100;

/// Runs of one kind of job, in the order in which they started.
#[derive(Debug, Default)]
pub struct Job {
    runs: RefCell<VecDeque<Run>>,
    /// Number of runs so far.
    count: Cell<u64>,
}

#[derive(Debug)]
struct Run {
    number: u64,
    state: State,
}

#[derive(Debug)]
enum State {
    Running,
    Done(Value),
    Failed(String),
}

/// Why a job was not started.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JobStartError {
    /// Only the controller runs this job, and this broker is not the controller.
    #[error("this broker is not the controller, and reaches none: see `klamm cluster status`")]
    NotController,
    /// The topic does not exist. An empty result would look like success.
    #[error("there is no topic {0}")]
    NoTopic(String),
    /// An earlier run has not ended yet.
    #[error("it is already running")]
    UnderWay,
}

/// Starts `work` and returns its status. Fails if the job is already running.
pub fn begin<T: 'static, E: std::fmt::Display>(
    owner: &Rc<T>,
    job: fn(&T) -> &Job,
    work: impl Future<Output = Result<Value, E>> + 'static,
) -> Result<Value, JobStartError> {
    if job(owner).is_running() {
        return Err(JobStartError::UnderWay);
    }
    Ok(begin_another(owner, job, work))
}

/// Starts `work` even if the job is already running, and returns its status.
pub fn begin_another<T: 'static, E: std::fmt::Display>(
    owner: &Rc<T>,
    job: fn(&T) -> &Job,
    work: impl Future<Output = Result<Value, E>> + 'static,
) -> Value {
    let number = job(owner).add();
    let ended = owner.clone();
    tasks::spawn(async move {
        let state = match work.await {
            Ok(report) => State::Done(report),
            Err(error) => State::Failed(error.to_string()),
        };
        job(&ended).end(number, state);
    });
    job(owner).state(Some(number))
}

impl Job {
    fn is_running(&self) -> bool {
        let runs = self.runs.borrow();
        runs.iter().any(|run| matches!(run.state, State::Running))
    }

    fn add(&self) -> u64 {
        let number = self.count.get() + 1;
        self.count.set(number);
        self.runs.borrow_mut().push_back(Run {
            number,
            state: State::Running,
        });
        number
    }

    fn end(&self, number: u64, state: State) {
        let mut runs = self.runs.borrow_mut();
        if let Some(run) = runs.iter_mut().find(|run| run.number == number) {
            run.state = state;
        }
        let is_over =
            |run: Option<&Run>| run.is_some_and(|run| !matches!(run.state, State::Running));
        while runs.len() > RUNS_MAX && is_over(runs.front()) {
            runs.pop_front();
        }
    }

    /// Status of a run, or of the last one, as JSON.
    pub fn state(&self, number: Option<u64>) -> Value {
        let runs = self.runs.borrow();
        let run = match number {
            Some(number) => runs.iter().find(|run| run.number == number),
            None => runs.back(),
        };
        let (state, report, reason) = match run.map(|run| &run.state) {
            None => (JobState::None, None, None),
            Some(State::Running) => (JobState::Running, None, None),
            Some(State::Done(report)) => (JobState::Done, Some(report.clone()), None),
            Some(State::Failed(reason)) => (JobState::Failed, None, Some(reason.clone())),
        };
        to_json(&JobStatus {
            state,
            job: run.map(|run| run.number),
            report,
            reason,
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_run_has_a_state_of_its_own_and_old_ones_are_forgotten() {
        let job = Job::default();
        assert_eq!(job.state(None), json!({ "state": "none" }));
        let first = job.add();
        let second = job.add();
        job.end(second, State::Failed("no".to_owned()));
        assert!(job.is_running());
        assert_eq!(job.state(Some(first))["state"], "running");
        assert_eq!(job.state(None)["reason"], "no");
        job.end(first, State::Done(json!(7)));
        assert!(!job.is_running());
        let done = json!({ "state": "done", "report": 7, "job": first });
        assert_eq!(job.state(Some(first)), done);
        for _ in 0..RUNS_MAX {
            job.end(job.add(), State::Done(Value::Null));
        }
        assert_eq!(job.state(Some(first)), json!({ "state": "none" }));
        assert_eq!(job.runs.borrow().len(), RUNS_MAX);
    }
}
