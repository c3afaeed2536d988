//! Starts tasks on the data plane, and waits for work on other threads.

use tokio::task::JoinHandle;

use crate::simulation;

/// Starts a task on this thread. A panic in it ends the process: it is a bug in Klamm, the state
/// may be inconsistent, and acknowledged records are on the disk. (Panics of replicas are caught
/// earlier.)
pub fn spawn(future: impl Future<Output = ()> + 'static) -> JoinHandle<()> {
    tokio::task::spawn_local(abort_on_panic(future))
}

/// Like [`spawn`], for a future that other code runs as a task: a panic in it ends the process.
pub async fn abort_on_panic<T>(future: impl Future<Output = T>) -> T {
    let guard = AbortOnPanic;
    let result = future.await;
    drop(guard);
    result
}

struct AbortOnPanic;

impl Drop for AbortOnPanic {
    fn drop(&mut self) {
        if std::thread::panicking() {
            if let Some(machine) = simulation::machine() {
                return machine.task_panicked();
            }
            tracing::error!("a task has panicked, the message is above; the process ends");
            std::process::abort();
        }
    }
}

/// A task on any thread that is cancelled when this is dropped.
pub struct AbortOnDrop<T>(pub JoinHandle<T>);

impl<T> AbortOnDrop<T> {
    /// Waits for the task. A panic in it is passed on to the caller.
    pub async fn ended(mut self) -> T {
        match (&mut self.0).await {
            Ok(result) => result,
            Err(error) => match error.try_into_panic() {
                Ok(panic) => std::panic::resume_unwind(panic),
                Err(_) => std::future::pending().await, // the process is ending
            },
        }
    }
}

impl<T> Drop for AbortOnDrop<T> {
    fn drop(&mut self) {
        self.0.abort();
    }
}
