//! One partition for one share group. A task loads its state, stores it after each change, and ends
//! locks. Changes during one store go into the next, so many members cost few writes.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::ops::Range;
use std::rc::Rc;

use bytes::Bytes;
use klamm_coordinator::share_partition::{
    AcknowledgeError, AcknowledgeType, AcquireRequest, AcquiredRange, SharePartition,
};
use klamm_coordinator::{GroupId, MemberId};
use klamm_data_plane::partition::{News, Partition, Waiter};
use klamm_data_plane::tasks;
use klamm_data_plane::wakeup::Wakeup;
use klamm_model::{LeaderEpoch, Offset};
use klamm_protocol::ErrorCode;
use tokio::sync::Notify;

use super::read::{self, Batch};
use super::{Failure, FetchWaiter, ShareQueues, ShareSettings, WRITE_TIMEOUT, dead_letters, store};

/// The records of a partition that this broker leads, for one group.
pub(crate) struct Queue {
    pub(super) sharing: Rc<ShareQueues>,
    pub(super) group: GroupId,
    pub(crate) partition: Rc<Partition>,
    pub(super) leader_epoch: LeaderEpoch,
    /// `None` until the state is loaded.
    records: RefCell<Option<SharePartition>>,
    /// Why the queue has ended.
    end: Cell<Option<ErrorCode>>,
    /// The number of the last store that somebody waits for, and of the last one that has succeeded.
    wanted: Cell<u64>,
    stored: Cell<u64>,
    /// Notified after each store, and at the end.
    progress: Notify,
    /// Wakes the task.
    work: Wakeup,
    /// The number of sessions that have the partition.
    users: Cell<usize>,
    /// The fetches that wait for records. One is woken at a time, and wakes the next.
    waiting_fetches: RefCell<VecDeque<Rc<FetchWaiter>>>,
    is_writing_dead_letters: Cell<bool>,
}

/// Records that a member has received.
#[derive(Default)]
pub(crate) struct Delivery {
    /// The batches that contain them.
    pub(crate) pieces: Vec<Bytes>,
    pub(crate) acquired: Vec<AcquiredRange>,
    pub(crate) is_archived: bool,
}

impl Delivery {
    pub(crate) fn bytes(&self) -> usize {
        self.pieces.iter().map(Bytes::len).sum()
    }

    pub(crate) fn records(&self) -> i64 {
        self.acquired
            .iter()
            .map(|one| one.offsets.end.since(one.offsets.start))
            .sum()
    }
}

impl Queue {
    pub(super) fn open(
        sharing: Rc<ShareQueues>,
        group: GroupId,
        partition: Rc<Partition>,
    ) -> Rc<Self> {
        let leader_epoch = partition.driver().leader_epoch();
        let queue = Rc::new(Self {
            sharing,
            group,
            partition,
            leader_epoch,
            records: RefCell::default(),
            end: Cell::new(None),
            wanted: Cell::new(0),
            stored: Cell::new(0),
            progress: Notify::new(),
            work: Wakeup::default(),
            users: Cell::new(0),
            waiting_fetches: RefCell::default(),
            is_writing_dead_letters: Cell::new(false),
        });
        queue.partition.add_waiter(queue.clone());
        tasks::spawn(queue.clone().run());
        queue
    }

    /// Checks that the queue is still the valid one.
    pub(crate) fn check(&self) -> Result<(), ErrorCode> {
        let driver = self.partition.driver();
        let leads = driver.is_leader() && driver.leader_epoch() == self.leader_epoch;
        match self.end.get() {
            Some(error) => Err(error),
            None if leads && !self.partition.is_deleted() => Ok(()),
            None => Err(ErrorCode::NotLeaderOrFollower),
        }
    }

    /// Adds a session, and returns the store that it has to wait for. That one finds out whether an
    /// administrator has replaced the state while the group was empty.
    pub(super) fn enter(&self) -> u64 {
        self.users.set(self.users.get() + 1);
        self.request_store()
    }

    pub(super) fn leave(&self) {
        self.users.set(self.users.get() - 1);
        self.work.set();
    }

    pub(super) fn has_stored(&self, number: u64) -> bool {
        self.stored.get() >= number
    }

    /// Waits for the store with this number.
    pub(crate) async fn stored(&self, number: u64) -> Result<(), ErrorCode> {
        let waiting = async {
            while !self.has_stored(number) {
                self.check()?;
                self.progress.notified().await;
            }
            Ok(())
        };
        let timed = tokio::time::timeout(WRITE_TIMEOUT, waiting).await;
        timed.unwrap_or(Err(ErrorCode::RequestTimedOut))
    }

    /// Applies a member's verdicts. Returns the store that has them.
    pub(crate) fn acknowledge(
        &self,
        member: &MemberId,
        acknowledgements: &[(Range<Offset>, AcknowledgeType)],
        settings: &ShareSettings,
    ) -> Result<u64, Failure> {
        let now = self.sharing.shard.clock.now();
        let applied = self.change(|records| {
            records.acknowledge(member, acknowledgements, (&settings.rules, now))
        });
        match applied {
            Some(Ok(())) => Ok(self.request_store()),
            Some(Err(error @ AcknowledgeError::BeyondEnd(_))) => {
                Err((ErrorCode::InvalidRequest, Some(error.to_string())))
            }
            Some(Err(error)) => Err((ErrorCode::InvalidRecordState, Some(error.to_string()))),
            None => Err(Self::not_acquired()),
        }
    }

    /// The error for acknowledgements of a partition that nobody has records of.
    pub(crate) fn not_acquired() -> Failure {
        let message = "the member has no records of this partition: their locks have expired, or the leader has changed; they are delivered again";
        (ErrorCode::InvalidRecordState, Some(message.to_owned()))
    }

    /// Locks records for a member, in at most `bytes` unless the first batch is larger. `may_take` is
    /// asked after the read, which may have waited for a disk.
    pub(crate) async fn deliver(
        &self,
        (request, bytes): (AcquireRequest<'_>, usize),
        settings: &ShareSettings,
        may_take: impl Fn() -> bool,
    ) -> Result<Delivery, ErrorCode> {
        let mut tried = None;
        loop {
            self.check()?;
            let Some(from) = self
                .next_offset(settings)
                .filter(|from| tried != Some(*from))
            else {
                return Ok(Delivery::default());
            };
            // Only skipped records were found so far, and there may be millions of them.
            if tried.replace(from).is_some() {
                tokio::task::yield_now().await;
            }
            let offsets = from..from.plus(request.records.clamp(1, i32::MAX.into()));
            let found = read::batches(self, (offsets, bytes), settings.reads_committed).await?;
            self.check()?;
            if found.end == from || !may_take() {
                return Ok(Delivery::default());
            }
            let spans: Vec<_> = found
                .batches
                .iter()
                .map(|batch| batch.span.clone())
                .collect();
            let at = (&settings.rules, self.sharing.shard.clock.now());
            let acquired =
                self.change(|records| records.acquire(request, (from..found.end, &spans), at));
            if let Some(acquired) = acquired.filter(|acquired| !acquired.is_empty()) {
                let pieces = containing(found.batches, &acquired);
                let is_archived = found.is_archived;
                return Ok(Delivery {
                    pieces,
                    acquired,
                    is_archived,
                });
            }
        }
    }

    /// Wakes a fetch when there is something for it, until it [stops](Self::stop_waiting).
    pub(crate) fn wait(&self, wait: &Rc<FetchWaiter>) {
        let mut waiting_fetches = self.waiting_fetches.borrow_mut();
        if !waiting_fetches.iter().any(|other| Rc::ptr_eq(other, wait)) {
            waiting_fetches.push_back(wait.clone());
        }
    }

    pub(crate) fn stop_waiting(&self, wait: &Rc<FetchWaiter>, settings: &ShareSettings) {
        self.waiting_fetches
            .borrow_mut()
            .retain(|other| !Rc::ptr_eq(other, wait));
        self.wake_one(settings);
    }

    pub(super) fn acquired(&self) -> i64 {
        self.records
            .borrow()
            .as_ref()
            .map_or(0, SharePartition::acquired)
    }

    /// Calls `change` once the state is loaded. The task looks at the result.
    pub(super) fn change<T>(&self, change: impl FnOnce(&mut SharePartition) -> T) -> Option<T> {
        self.work.set();
        self.records.borrow_mut().as_mut().map(change)
    }

    fn request_store(&self) -> u64 {
        self.wanted.set(self.wanted.get() + 1);
        self.work.set();
        self.wanted.get()
    }

    /// The offset of the next record that a member could get.
    fn next_offset(&self, settings: &ShareSettings) -> Option<Offset> {
        let (mut records, driver) = (self.records.borrow_mut(), self.partition.driver());
        let records = records.as_mut()?;
        let mut next = records.next_offset(&settings.rules)?;
        if next < driver.earliest_offset() && !driver.may_be_archived(next) {
            records.skip_to(driver.earliest_offset());
            self.work.set();
            next = records.next_offset(&settings.rules)?;
        }
        Some(next).filter(|next| *next < read::end_of(&driver, settings.reads_committed))
    }

    fn wake_one(&self, settings: &ShareSettings) {
        if !self.waiting_fetches.borrow().is_empty() && self.next_offset(settings).is_some() {
            self.waiting_fetches
                .borrow_mut()
                .pop_front()
                .iter()
                .for_each(|wait| wait.wake());
        }
    }

    async fn run(self: Rc<Self>) {
        let end = self.serve().await.err();
        self.end
            .set(Some(end.unwrap_or(ErrorCode::NotLeaderOrFollower)));
        let waiter: Rc<dyn Waiter> = self.clone();
        self.partition.remove_waiter(&waiter);
        let key = (
            self.group.clone(),
            (self.partition.topic_id(), self.partition.id().partition.0),
        );
        let mut queues = self.sharing.queues.borrow_mut();
        if queues
            .get(&key)
            .is_some_and(|queue| Rc::ptr_eq(queue, &self))
        {
            queues.remove(&key);
        }
        self.progress.notify_waiters();
        self.waiting_fetches
            .take()
            .iter()
            .for_each(|wait| wait.wake());
    }

    /// Returns when nobody needs the queue any more.
    async fn serve(self: &Rc<Self>) -> Result<(), ErrorCode> {
        let loaded = store::exchange(self, None).await?.unwrap_or_default();
        let start = match loaded.start {
            Some(start) => start,
            None => read::first_offset(self).await?,
        };
        self.records
            .replace(Some(SharePartition::new(&loaded, start)));
        let (shard, mut version) = (&self.sharing.shard, 0);
        loop {
            self.check()?;
            let (settings, now, wanted) = (
                self.sharing.settings(&self.group),
                shard.clock.now(),
                self.wanted.get(),
            );
            let (state, deadline, has_dead_letters) = {
                let mut records = self.records.borrow_mut();
                let records = records.as_mut().expect("the state is loaded");
                let expired = records.expire(now, &settings.rules);
                shard.counters().expired_locks.add(expired.unsigned_abs());
                let is_due = records.version() > version || !self.has_stored(wanted);
                (
                    is_due.then(|| records.snapshot(&loaded)),
                    records.next_deadline(),
                    records.next_dead_letters().is_some(),
                )
            };
            self.wake_one(&settings);
            if has_dead_letters && !self.is_writing_dead_letters.replace(true) {
                tasks::spawn(self.clone().write_dead_letters());
            }
            match (state, deadline) {
                (Some(state), _) => {
                    version = state.sequence;
                    store::exchange(self, Some(state)).await?;
                    self.stored.set(wanted);
                    self.progress.notify_waiters();
                    self.waiting_fetches
                        .borrow()
                        .iter()
                        .filter(|wait| wait.awaits_first_store())
                        .for_each(|wait| wait.wake());
                }
                (None, Some(deadline)) => {
                    drop(tokio::time::timeout(deadline.since(now), self.work.wait()).await)
                }
                (None, None) if self.users.get() == 0 && !has_dead_letters => return Ok(()),
                (None, None) => self.work.wait().await,
            }
        }
    }

    async fn write_dead_letters(self: Rc<Self>) {
        dead_letters::write_all(&self).await;
        self.is_writing_dead_letters.set(false);
        self.work.set();
    }
}

impl Waiter for Queue {
    fn woken(self: Rc<Self>, news: News) {
        if news == News::Other {
            self.work.set();
        }
        if !self.waiting_fetches.borrow().is_empty() && self.check().is_ok() {
            self.wake_one(&self.sharing.settings(&self.group));
        }
    }
}

/// The bytes of the batches that have acquired records. Both lists are sorted.
fn containing(batches: Vec<Batch>, acquired: &[AcquiredRange]) -> Vec<Bytes> {
    let is_needed = |batch: &Batch| {
        let offsets = &batch.span.offsets;
        let first = acquired.partition_point(|one| one.offsets.end <= offsets.start);
        acquired
            .get(first)
            .is_some_and(|one| one.offsets.start < offsets.end)
    };
    batches
        .into_iter()
        .filter(is_needed)
        .map(|batch| batch.bytes)
        .collect()
}
