//! Starts the tasks and the blocking work of the archive and its tables.
//!
//! A simulation has one thread, and suspends or kills a broker through its `LocalSet`. So there, blocking work
//! runs inline, and tasks belong to the `LocalSet` of their caller.

use std::cell::Cell;
use std::marker::PhantomData;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;

use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::task::JoinSet;

thread_local! {
    static SIMULATIONS: Cell<usize> = const { Cell::new(0) };
}

/// While this exists, its thread runs a simulation.
#[derive(Debug)]
pub struct SimulationGuard(PhantomData<*const ()>);

impl SimulationGuard {
    /// Marks the calling thread.
    pub fn begin() -> Self {
        SIMULATIONS.set(SIMULATIONS.get() + 1);
        Self(PhantomData)
    }
}

impl Drop for SimulationGuard {
    fn drop(&mut self) {
        SIMULATIONS.set(SIMULATIONS.get() - 1);
    }
}

fn is_simulated() -> bool {
    SIMULATIONS.get() > 0
}

/// Blocking work has no result.
#[derive(Debug, thiserror::Error)]
#[error("the work has panicked, or the process is ending")]
pub struct UnfinishedWork;

/// Starts work that waits for a disk or takes long, on a blocking thread of the current runtime. The work
/// continues if the future is dropped.
pub fn run_blocking<T, W>(work: W) -> impl Future<Output = Result<T, UnfinishedWork>> + use<T, W>
where
    T: Send + 'static,
    W: FnOnce() -> T + Send + 'static,
{
    run_blocking_on(&Handle::current(), work)
}

/// Like [`run_blocking`], on the given runtime.
pub(crate) fn run_blocking_on<T, W>(
    runtime: &Handle,
    work: W,
) -> impl Future<Output = Result<T, UnfinishedWork>> + use<T, W>
where
    T: Send + 'static,
    W: FnOnce() -> T + Send + 'static,
{
    let (sender, result) = oneshot::channel();
    // The caller may have stopped waiting.
    start_blocking(runtime, Box::new(move || drop(sender.send(work()))));
    async { result.await.map_err(|_| UnfinishedWork) }
}

/// Starts blocking work whose end nobody waits for.
#[expect(
    clippy::disallowed_methods,
    reason = "the one place that starts the archive's blocking work"
)]
pub(crate) fn start_blocking(runtime: &Handle, work: Box<dyn FnOnce() + Send>) {
    match is_simulated() {
        // As on a thread, a panic ends only the work.
        true => drop(catch_unwind(AssertUnwindSafe(work))),
        false => drop(runtime.spawn_blocking(work)),
    }
}

/// Starts a task whose end nobody waits for.
pub fn spawn(runtime: &Handle, task: Pin<Box<dyn Future<Output = ()> + Send>>) {
    match is_simulated() {
        true => drop(tokio::task::spawn_local(task)),
        false => drop(runtime.spawn(task)),
    }
}

/// Starts a task of a set, on the current runtime.
pub fn spawn_in<T: Send + 'static>(
    set: &mut JoinSet<T>,
    task: impl Future<Output = T> + Send + 'static,
) {
    match is_simulated() {
        true => set.spawn_local(task),
        false => set.spawn(task),
    };
}

#[cfg(test)]
mod tests {
    use std::thread;

    use tokio::task::LocalSet;

    use super::*;

    #[test]
    fn a_simulation_runs_work_inline_and_its_tasks_end_with_their_local_set() {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .build()
            .unwrap();
        let is_inline = async || {
            run_blocking(|| thread::current().id()).await.unwrap() == thread::current().id()
        };
        assert!(!runtime.block_on(is_inline()));
        let _simulated = SimulationGuard::begin();
        assert!(runtime.block_on(is_inline()));

        let (sender, mut receiver) = oneshot::channel::<()>();
        let task = Box::pin(async move {
            let _sender = sender;
            std::future::pending().await
        });
        LocalSet::new().block_on(&runtime, async { spawn(runtime.handle(), task) });
        assert_eq!(
            receiver.try_recv(),
            Err(oneshot::error::TryRecvError::Closed)
        );
    }
}
