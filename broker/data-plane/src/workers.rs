//! Threads on the other cores, for work that grows with bytes: encryption, checksums, codecs, and
//! large copies to and from sockets.
//!
//! Workers get plain data and return plain data. They decide nothing, and never wait for the network.
//! Handing over costs both threads some microseconds, so small work stays on the data plane.

use std::cell::RefCell;
use std::rc::Rc;

use tokio::runtime::Runtime;

use crate::background::{Background, Priority};

/// The workers of one data plane, or of one copy of a log. Their threads start when there is work, and end when they are idle.
#[derive(Debug, Default)]
pub struct Workers {
    /// `None` without workers.
    pool: RefCell<Option<Rc<Pool>>>,
}

#[derive(Debug)]
struct Pool {
    threads: usize,
    background: Background,
    /// `None` only while the pool is dropped.
    runtime: Option<Runtime>,
}

impl Pool {
    fn start(name: &'static str, threads: usize, priority: Priority) -> Rc<Self> {
        let started = match priority {
            Priority::Normal => Background::start(name, threads),
            Priority::Low => Background::start_idle(name, threads),
        };
        let (runtime, background) = started.expect("a runtime without IO needs no resources");
        Rc::new(Self {
            threads,
            background,
            runtime: Some(runtime),
        })
    }
}

impl Drop for Pool {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

impl Workers {
    /// One worker for one long job. Its steps may also wait for a disk, because no other job waits for it.
    pub fn single(name: &'static str, priority: Priority) -> Self {
        Self {
            pool: RefCell::new(Some(Pool::start(name, 1, priority))),
        }
    }

    /// Sets the number of workers. Work that has been started finishes on the previous ones.
    pub fn resize(&self, threads: usize) {
        let mut pool = self.pool.borrow_mut();
        if pool.as_ref().map_or(0, |pool| pool.threads) == threads {
            return;
        }
        *pool = (threads > 0).then(|| Pool::start("klamm-worker", threads, Priority::Normal));
    }

    /// Whether there are any workers.
    pub fn exist(&self) -> bool {
        self.pool.borrow().is_some()
    }

    /// Starts `work` on a worker, before the future is awaited. Without workers, it is done at once.
    pub fn start<T, W>(&self, work: W) -> impl Future<Output = T> + use<T, W>
    where
        T: Send + 'static,
        W: FnOnce() -> T + Send + 'static,
    {
        let started = match self.pool.borrow().clone() {
            Some(pool) => Ok((pool.background.start_work(work), pool)),
            None => Err(work()),
        };
        async move {
            match started {
                // The pool lives until its work is done, even if it has been replaced.
                Ok((running, _pool)) => running.await,
                Err(done) => done,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::thread;

    use super::*;

    #[test]
    fn work_that_waits_for_a_worker_is_done_although_the_workers_are_replaced() {
        let runtime = tokio::runtime::Builder::new_current_thread().build();
        runtime.expect("a runtime starts").block_on(async {
            let workers = Workers::default();
            workers.resize(1);
            let (release, released) = mpsc::channel();
            let first = workers.start(move || released.recv());
            let queued = workers.start(|| thread::current().id());
            workers.resize(0);
            let inline = workers.start(|| thread::current().id());
            release.send(()).expect("the first one waits");
            assert_eq!(first.await, Ok(()));
            assert_ne!(queued.await, thread::current().id());
            assert_eq!(inline.await, thread::current().id());
        });
    }
}
