//! The requests on one link that wait for their answers.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use tokio::sync::oneshot;

use super::request::Answer;

/// Why a request to another broker has no answer. Unless it was not sent, it may have been carried out, or may
/// still be.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoAnswer {
    /// There is no connection to the broker.
    #[error("it is not connected")]
    NotSent,
    /// The connection has ended after the request was sent.
    #[error("the connection to it was lost")]
    Disconnected,
    /// The time is up.
    #[error("it does not respond")]
    TimedOut,
}

/// The callers that wait, by the numbers of their requests.
#[derive(Debug, Default)]
pub(super) struct PendingRequests {
    callers: RefCell<BTreeMap<u64, oneshot::Sender<Answer>>>,
    next_number: Cell<u64>,
}

/// One request. Dropping it ends the wait, so that a broker that never answers costs no memory.
pub(super) struct PendingRequest<'a> {
    all: &'a PendingRequests,
    pub(super) number: u64,
    answer: oneshot::Receiver<Answer>,
}

impl PendingRequests {
    /// Gives the next request its number.
    pub(super) fn begin(&self) -> PendingRequest<'_> {
        let number = self.next_number.get();
        self.next_number.set(number + 1);
        let (sender, answer) = oneshot::channel();
        self.callers.borrow_mut().insert(number, sender);
        PendingRequest {
            all: self,
            number,
            answer,
        }
    }

    /// Passes an answer on, unless its caller has stopped waiting.
    pub(super) fn pass_on(&self, number: u64, answer: Answer) {
        if let Some(caller) = self.callers.borrow_mut().remove(&number) {
            caller.send(answer).ok();
        }
    }

    /// Call when the connection has ended.
    pub(super) fn fail_all(&self) {
        self.callers.take();
    }
}

impl PendingRequest<'_> {
    pub(super) async fn answer(mut self, timeout: Duration) -> Result<Answer, NoAnswer> {
        match tokio::time::timeout(timeout, &mut self.answer).await {
            Ok(answer) => answer.map_err(|_| NoAnswer::Disconnected),
            Err(_) => Err(NoAnswer::TimedOut),
        }
    }
}

impl Drop for PendingRequest<'_> {
    fn drop(&mut self) {
        self.all.callers.borrow_mut().remove(&self.number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_request_without_an_answer_says_why_and_leaves_nothing_behind() {
        let all = PendingRequests::default();
        assert_eq!(
            all.begin().answer(Duration::ZERO).await,
            Err(NoAnswer::TimedOut)
        );
        assert!(all.callers.borrow().is_empty());

        let answered = all.begin();
        let lost = all.begin();
        all.pass_on(answered.number, Answer::Done);
        all.fail_all();
        assert_eq!(answered.answer(Duration::ZERO).await, Ok(Answer::Done));
        assert_eq!(
            lost.answer(Duration::ZERO).await,
            Err(NoAnswer::Disconnected)
        );
    }
}
