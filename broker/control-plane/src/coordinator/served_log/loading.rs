//! Reads the log, and starts the coordinator.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use klamm_data_plane::partition::{News, Waiter};
use klamm_data_plane::shard::Shard;
use klamm_model::LeaderEpoch;
use klamm_storage::ReadError;
use tokio::sync::Notify;

use super::{Acks, ActiveCoordinator, Machine, Progress, ServedLog, State};

/// How long to wait for a repair before damaged records are read again.
const REPAIR_PAUSE: Duration = Duration::from_millis(200);

/// Wakes the task that reads the log.
#[derive(Default)]
pub(super) struct LoadWaker(pub(super) Notify);

impl Waiter for LoadWaker {
    fn woken(self: Rc<Self>, _news: News) {
        self.0.notify_one();
    }
}

impl<M: Machine> ServedLog<M> {
    /// Loads the coordinator again after it has resigned because of a failed append, or after its
    /// log could not be read. Each request tries this.
    pub(super) fn load_if_inactive(&self) {
        if matches!(*self.state.borrow(), State::Following | State::Broken) {
            self.load();
        }
    }

    /// Starts to load the coordinator if this broker leads the partition. It becomes active once
    /// the whole log has been read.
    pub(super) fn load(&self) {
        if !self.leads() || self.closed.get() {
            return;
        }
        let was_broken = matches!(*self.state.borrow(), State::Broken);
        let epoch = self.partition.driver().leader_epoch();
        self.state.replace(State::Loading(epoch));
        if was_broken {
            self.progress
                .replace(Some(Progress::start(&self.partition)));
        }
        if !self.serve_if_read() {
            self.load_waker.0.notify_one();
        }
    }

    /// Reads the log, on its own task, on leaders and followers.
    pub(super) async fn read_log(self: Rc<Self>) {
        while !self.closed.get() {
            let Some(mut progress) = self.next_to_read() else {
                // The last records may have become visible.
                if !self.serve_if_read() {
                    self.load_waker.0.notified().await;
                }
                continue;
            };
            let restart_count = self.restart_count.get();
            let read = self.read_piece(&mut progress).await;
            if self.restart_count.get() != restart_count {
                continue;
            }
            match read {
                Ok(()) => {
                    self.progress.replace(Some(progress));
                    self.serve_if_read();
                }
                Err(error) => {
                    tracing::error!(partition = %self.partition.id(), %error, "{} cannot be loaded", M::SUBJECT);
                    self.state.replace(State::Broken);
                }
            }
            tokio::task::yield_now().await;
        }
    }

    /// Takes the progress if there is more to read.
    fn next_to_read(&self) -> Option<Progress<M::Loader>> {
        let end = {
            let driver = self.partition.driver();
            match *self.state.borrow() {
                State::Following => driver.high_watermark(),
                State::Loading(_) => driver.log_end_offset(),
                State::Serving(_) | State::Broken => return None,
            }
        };
        let mut progress = self.progress.take()?;
        progress.extend_to(end);
        if progress.is_done() {
            self.progress.replace(Some(progress));
            return None;
        }
        Some(progress)
    }

    /// Activates the coordinator if this broker leads the partition, has read the whole log, and a
    /// majority has all of it. Otherwise, another leader could discard records on which the first
    /// replies are based. Returns whether the coordinator is active now.
    fn serve_if_read(&self) -> bool {
        let State::Loading(epoch) = *self.state.borrow() else {
            return false;
        };
        if !self.leads() || self.partition.driver().leader_epoch() != epoch {
            return false;
        }
        let (end, visible) = {
            let driver = self.partition.driver();
            // A coordinator that has resigned in this epoch may have left records that still wait for the disk.
            (driver.staged_offset(), driver.high_watermark())
        };
        if visible < end {
            if visible >= self.partition.driver().log_end_offset() {
                tracing::trace!(partition = %self.partition.id(), "a coordinator waits for unwritten records");
            }
            return false;
        }
        let is_read = |progress: &mut Progress<M::Loader>| {
            progress.extend_to(end);
            progress.is_done()
        };
        let read = self.progress.borrow_mut().take_if(is_read);
        match (self.shard.upgrade(), read) {
            (Some(shard), Some(progress)) => {
                self.serve(&shard, progress.into_loader(), epoch);
                true
            }
            _ => false,
        }
    }

    async fn read_piece(&self, progress: &mut Progress<M::Loader>) -> Result<(), ReadError> {
        let ticket = match progress.advance(&self.partition) {
            Err(ReadError::Corrupt(_)) => {
                tokio::time::sleep(REPAIR_PAUSE).await;
                return Ok(());
            }
            advanced => advanced?,
        };
        let (Some(ticket), Some(shard)) = (ticket, self.shard.upgrade()) else {
            return Ok(());
        };
        let populated = shard.background.populate(ticket).await;
        self.partition.driver_mut().log_mut().populated(populated)
    }

    fn serve(&self, shard: &Shard, loader: M::Loader, epoch: LeaderEpoch) {
        let mut effects = Vec::new();
        let coordinator = M::begin(loader, &self.context, shard, epoch, &mut effects);
        let acks = Rc::new(Acks {
            owner: self.weak_self.clone(),
            offsets: RefCell::default(),
        });
        let serving = ActiveCoordinator {
            coordinator,
            epoch,
            acks,
        };
        self.state.replace(State::Serving(Box::new(serving)));
        self.perform(shard, effects);
        self.handle_all(shard);
    }
}
