//! The state of a task that compares both sides at intervals, and at once when a command asks for it.

use std::cell::RefCell;
use std::time::Duration;

use klamm_data_plane::wakeup::Wakeup;
use tokio::sync::oneshot;

/// The most problems that one round reports.
const PROBLEMS_MAX: usize = 20;

#[derive(Default)]
pub(super) struct Rounds {
    pub(super) wanted: Wakeup,
    /// The commands that wait for a round that has not begun yet.
    waiting: RefCell<Vec<oneshot::Sender<Result<(), String>>>>,
    problems: RefCell<Vec<String>>,
}

impl Rounds {
    /// Asks for a round that starts after this call, and waits for its result. Returns `None` after `limit`.
    pub(super) async fn request(&self, limit: Duration) -> Option<Result<(), String>> {
        let (sender, ended) = oneshot::channel();
        self.waiting.borrow_mut().push(sender);
        self.wanted.set();
        tokio::time::timeout(limit, ended).await.ok()?.ok()
    }

    /// Runs one round. `round` adds a problem for each item that it cannot copy, and fails if it cannot continue.
    pub(super) async fn run(
        &self,
        mirror: &str,
        round: impl AsyncFnOnce(&mut Vec<String>) -> Result<(), String>,
    ) -> Result<(), String> {
        let waiting = self.waiting.take();
        let mut problems = Vec::new();
        let result = round(&mut problems).await;
        problems.truncate(PROBLEMS_MAX);
        problems.extend(result.clone().err());
        let before = self.problems.replace(problems.clone());
        for problem in problems.iter().filter(|problem| !before.contains(problem)) {
            tracing::warn!(mirror, problem, "a mirror cannot copy everything");
        }
        for command in waiting {
            command.send(result.clone()).ok();
        }
        result
    }

    /// The problems of the last round.
    pub(super) fn problems(&self) -> Vec<String> {
        self.problems.borrow().clone()
    }
}
