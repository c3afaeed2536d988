//! Counts the work of other threads on a partition's files. They may be closed, moved or replaced only
//! when there is none.

use std::rc::Rc;
use std::time::Duration;

use super::Partition;

/// Work that uses a partition's files. Dropping this ends it.
pub struct Work(Rc<Partition>);

impl Work {
    pub(crate) fn partition(&self) -> &Rc<Partition> {
        &self.0
    }
}

impl Drop for Work {
    fn drop(&mut self) {
        self.0.works.set(self.0.works.get() - 1);
        self.0.stirred.notify_waiters();
    }
}

impl Partition {
    /// Registers work on another thread that uses the partition's files, until the result is
    /// dropped.
    pub fn begin_work(self: &Rc<Self>) -> Work {
        self.works.set(self.works.get() + 1);
        Work(self.clone())
    }

    /// Starts `work` on a thread of the partition's log directory, before the future is awaited. It
    /// counts as [work](Self::begin_work) until the future has ended.
    pub fn run_in_background<T, W>(self: &Rc<Self>, work: W) -> impl Future<Output = T> + use<T, W>
    where
        T: Send + 'static,
        W: FnOnce() -> T + Send + 'static,
    {
        let registered = self.begin_work();
        let running = self.writer().background().start_work(work);
        async move {
            let result = running.await;
            drop(registered);
            result
        }
    }

    /// Waits for `time`, or until the partition is closed or its archive state or log start offset has changed.
    pub async fn linger(&self, time: Duration) {
        let stirred = self.stirred.notified();
        if !self.is_deleted() {
            tokio::time::timeout(time, stirred).await.ok();
        }
    }

    /// Whether no other thread works for the partition at the moment.
    pub(crate) fn is_quiet(&self) -> bool {
        let driver = self.driver();
        let needs_journal = driver.awaits_journal() || self.is_in_journal_sync.get();
        self.works.get() == 0 && !driver.is_writing() && !needs_journal
    }

    /// Waits until nothing uses the files of a closed partition.
    pub async fn at_rest(&self) {
        loop {
            let stirred = self.stirred.notified();
            if self.works.get() == 0 && !self.driver().is_writing() {
                return;
            }
            stirred.await;
        }
    }
}
