//! Runs functions of the admin port and the gateway on the data plane, and returns their results to
//! the threads that have asked.

use std::rc::Rc;

use klamm_data_plane::tasks;
use tokio::sync::{mpsc, oneshot};

use super::Broker;

/// Why a question gets no answer.
pub(crate) const STOPPING: &str = "this broker is stopping";

/// A function that runs on the data plane.
pub(crate) type Question = Box<dyn FnOnce(Rc<Broker>) + Send>;

/// Sends questions to the data plane.
#[derive(Clone)]
pub(crate) struct DataPlaneHandle(mpsc::Sender<Question>);

impl DataPlaneHandle {
    /// Creates the sender, and the receiver for [`answer`].
    pub(crate) fn new() -> (Self, mpsc::Receiver<Question>) {
        let (sender, receiver) = mpsc::channel(1);
        (Self(sender), receiver)
    }

    /// Runs `find` on the data plane; `None` if that has stopped.
    pub(crate) async fn ask<T, F>(
        &self,
        find: impl FnOnce(Rc<Broker>) -> F + Send + 'static,
    ) -> Option<T>
    where
        T: Send + 'static,
        F: Future<Output = T> + 'static,
    {
        let (sender, answer) = oneshot::channel();
        let question = move |broker| {
            tasks::spawn(async move {
                // The asking side may have given up.
                sender.send(find(broker).await).ok();
            });
        };
        self.0.send(Box::new(question)).await.ok()?;
        answer.await.ok()
    }

    /// Like [`ask`](Self::ask), but cancels `find` when nobody waits for its result any more. So
    /// strangers cannot queue more work than the port has connections.
    pub(crate) async fn ask_while_connected<T, F>(
        &self,
        find: impl FnOnce(Rc<Broker>) -> F + Send + 'static,
    ) -> Option<T>
    where
        T: Send + 'static,
        F: Future<Output = T> + 'static,
    {
        let (mut sender, answer) = oneshot::channel();
        let question = move |broker| {
            tasks::spawn(async move {
                tokio::select! {
                    biased;
                    found = find(broker) => drop(sender.send(found)),
                    () = sender.closed() => {}
                }
            });
        };
        self.0.send(Box::new(question)).await.ok()?;
        answer.await.ok()
    }
}

/// Answers questions until all senders are gone.
pub(crate) async fn answer(broker: Rc<Broker>, mut questions: mpsc::Receiver<Question>) {
    while let Some(question) = questions.recv().await {
        question(broker.clone());
    }
}
