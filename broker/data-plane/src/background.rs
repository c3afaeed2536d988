//! Threads for blocking work: fsyncs, deleting files, reading cold data, and writes that would hold
//! up the data plane.

use std::sync::Arc;

use futures_util::future::join_all;
use klamm_storage::{DiskCalls, PopulateDone, PopulateTicket};
use tokio::runtime::{Handle, Runtime};
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;

use crate::simulation;
use crate::tasks::{self, BoxedResult};

/// How often data is populated for one read. If the data is still cold after that, or cold again,
/// the machine is short of memory, and the reader blocks on the disk.
pub const POPULATE_ROUNDS_MAX: usize = 16;

/// Priority (`nice`) of low-priority threads: they get about a tenth of the CPU time of others. The
/// lowest priority would be harmful: every page fault takes the lock of the process's mappings, and
/// a thread that is interrupted while it holds the lock would block page faults of the data plane
/// for hundreds of milliseconds.
const NICE: i32 = 10;

/// The priority of threads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Priority {
    /// That of the data plane.
    Normal,
    /// For work that no client waits for.
    Low,
}

/// Lowers the priority of the calling thread.
pub fn lower_priority() {
    // On Linux, this affects only the calling thread. If it is refused, the thread keeps the normal
    // priority.
    rustix::process::setpriority_process(None, NICE).ok();
}

/// A pool of threads. They start when there is work, and end after being idle for a while.
#[derive(Debug)]
pub struct Background {
    name: &'static str,
    handle: Handle,
    /// Allows half of the threads to populate data. Producers wait for fsyncs, which must not queue
    /// behind consumers of old records, or behind reads from a slowly failing disk.
    populating: Semaphore,
    populating_max: usize,
}

impl Background {
    /// Creates a pool of at most `threads_max` threads. They end when the returned runtime is
    /// dropped.
    pub fn start(name: &'static str, threads_max: usize) -> std::io::Result<(Runtime, Self)> {
        Self::start_with(name, threads_max, || {})
    }

    /// Like [`start`](Self::start), with threads of lower priority.
    pub fn start_idle(name: &'static str, threads_max: usize) -> std::io::Result<(Runtime, Self)> {
        Self::start_with(name, threads_max, lower_priority)
    }

    fn start_with(
        name: &'static str,
        threads_max: usize,
        on_start: impl Fn() + Send + Sync + 'static,
    ) -> std::io::Result<(Runtime, Self)> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .max_blocking_threads(threads_max)
            .thread_name(name)
            .on_thread_start(on_start)
            .build()?;
        let background = Self::on(runtime.handle().clone(), name, threads_max);
        Ok((runtime, background))
    }

    /// Uses the blocking threads of an existing runtime.
    pub fn on(handle: Handle, name: &'static str, threads_max: usize) -> Self {
        let populating_max = threads_max.div_ceil(2);
        Self {
            name,
            handle,
            populating: Semaphore::new(populating_max),
            populating_max,
        }
    }

    /// Runs `work` on a background thread. A panic there is passed on to the caller.
    pub async fn run<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        self.start_work(work).await
    }

    /// Loads the cold data of several reads into memory, and returns the results in the same order. The
    /// caller passes them on to the logs.
    pub async fn populate_all(&self, tickets: Vec<PopulateTicket>) -> Vec<PopulateDone> {
        // One job for each thread: a handover for each ticket would cost the data plane more than the reads.
        let per_job = tickets.len().div_ceil(self.populating_max);
        let mut tickets = tickets.into_iter().peekable();
        let mut jobs = Vec::new();
        while tickets.peek().is_some() {
            let job: Vec<_> = tickets.by_ref().take(per_job).collect();
            let run_all = move || job.into_iter().map(PopulateTicket::run).collect::<Vec<_>>();
            jobs.push(self.run_populating(run_all));
        }
        join_all(jobs).await.into_iter().flatten().collect()
    }

    /// Loads the cold data of a read into memory. The caller passes the result on to the log.
    pub async fn populate(&self, ticket: PopulateTicket) -> PopulateDone {
        self.run_populating(move || ticket.run()).await
    }

    async fn run_populating<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        let _permit = self.populating.acquire().await;
        self.run(work).await
    }

    /// Like [`run`](Self::run), but `work` starts before the future is awaited, so that several can
    /// run at the same time.
    pub fn start_work<T, W>(&self, work: W) -> impl Future<Output = T> + use<T, W>
    where
        T: Send + 'static,
        W: FnOnce() -> T + Send + 'static,
    {
        let mut task = self.start_boxed(Box::new(move || Box::new(work())), None);
        async move { tasks::unbox(tasks::join(&mut task).await) }
    }

    /// Like [`start_work`](Self::start_work), for an fsync that partitions wait for. If it
    /// takes more than a few seconds, its disk counts as hanging. Waiting for a free thread does not
    /// count, because thousands of new partitions can cause that on a good disk.
    pub(crate) fn start_disk_work<T, W>(
        &self,
        calls: Arc<DiskCalls>,
        work: W,
    ) -> impl Future<Output = T> + use<T, W>
    where
        T: Send + 'static,
        W: FnOnce() -> T + Send + 'static,
    {
        let mut task = self.start_boxed(Box::new(move || Box::new(work())), Some(calls));
        async move { tasks::unbox(tasks::join(&mut task).await) }
    }

    /// Not generic, for the reason that [`tasks`] gives.
    #[expect(
        clippy::disallowed_methods,
        reason = "a simulation takes the other branch"
    )]
    fn start_boxed(
        &self,
        work: Box<dyn FnOnce() -> BoxedResult + Send>,
        calls: Option<Arc<DiskCalls>>,
    ) -> JoinHandle<BoxedResult> {
        match simulation::machine() {
            None => self.handle.spawn_blocking(move || {
                let _call = calls.as_deref().map(DiskCalls::begin_short);
                work()
            }),
            Some(machine) => {
                let time = machine.background_time(self.name);
                tokio::task::spawn_local(async move {
                    let _call = calls.as_deref().map(DiskCalls::begin_short);
                    tokio::time::sleep(time).await;
                    work()
                })
            }
        }
    }
}
