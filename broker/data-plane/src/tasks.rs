//! Starts tasks on the data plane, and waits for work on other threads.
//!
//! Futures and their results are boxed before tokio gets them. Otherwise it would compile its whole
//! task machinery again for each of them, and take minutes longer to build the broker. No task
//! is started for an ordinary Produce or Fetch request.

use std::any::Any;
use std::pin::Pin;

use tokio::runtime::Handle;
use tokio::task::JoinHandle;

use crate::simulation;

/// Starts a task on this thread. A panic in it ends the process: it is a bug in Klamm, the state
/// may be inconsistent, and acknowledged records are on the disk. (Panics of replicas are caught
/// earlier.)
pub fn spawn(future: impl Future<Output = ()> + 'static) -> JoinHandle<()> {
    spawn_boxed(Box::pin(future))
}

#[inline(never)]
fn spawn_boxed(future: Pin<Box<dyn Future<Output = ()>>>) -> JoinHandle<()> {
    let future = match simulation::machine() {
        None => future,
        Some(machine) => {
            let token = machine.task_token();
            Box::pin(async move {
                future.await;
                drop(token);
            })
        }
    };
    tokio::task::spawn_local(abort_on_panic(future))
}

/// The result of a task on another thread.
pub(crate) type BoxedResult = Box<dyn Any + Send>;

/// Runs a future on another runtime, and waits for it. The future is cancelled if the caller is,
/// and a panic in it is passed on to the caller.
pub async fn run_on<T: Send + 'static>(
    runtime: &Handle,
    future: impl Future<Output = T> + Send + 'static,
) -> T {
    let boxed = Box::pin(async move { Box::new(future.await) as BoxedResult });
    unbox(spawn_boxed_on(runtime, boxed).ended().await)
}

#[inline(never)]
fn spawn_boxed_on(
    runtime: &Handle,
    future: Pin<Box<dyn Future<Output = BoxedResult> + Send>>,
) -> AbortOnDrop<BoxedResult> {
    match simulation::machine() {
        None => AbortOnDrop(runtime.spawn(future)),
        // Outside the broker's `LocalSet`, the task would run while the broker is suspended, and would
        // see the real wall clock.
        Some(_) => AbortOnDrop(tokio::task::spawn_local(future)),
    }
}

pub(crate) fn unbox<T: 'static>(result: BoxedResult) -> T {
    *result.downcast().expect("the task has boxed this type")
}

/// Waits for a task. A panic in it is passed on to the caller.
pub(crate) async fn join<T>(task: &mut JoinHandle<T>) -> T {
    match task.await {
        Ok(result) => result,
        Err(error) => match error.try_into_panic() {
            Ok(panic) => std::panic::resume_unwind(panic),
            Err(_) => std::future::pending().await, // the process is ending
        },
    }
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
        join(&mut self.0).await
    }
}

impl<T> Drop for AbortOnDrop<T> {
    fn drop(&mut self) {
        self.0.abort();
    }
}
