//! One partition for one share group. Requests change its records in memory. A task loads the state, stores it
//! after changes, and expires locks.
//!
//! Only one store runs at a time. All changes during that store go into the next, so many members cost few writes.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;

use bytes::Bytes;
use klamm_coordinator::share_partition::{
    AcknowledgeError, Acknowledgement, AcquireRequest, AcquiredRange, SharePartition,
    SharePartitionState,
};
use klamm_coordinator::{GroupId, MemberId};
use klamm_data_plane::partition::{News, Partition, Waiter};
use klamm_data_plane::tasks;
use klamm_data_plane::wakeup::Wakeup;
use klamm_model::{Instant, LeaderEpoch, Offset};
use klamm_protocol::ErrorCode;
use tokio::sync::Notify;

use super::read::{self, Batch, ReadRequest};
use super::{
    FetchWaiter, ShareError, ShareQueues, ShareSettings, WRITE_TIMEOUT, dead_letters, store,
};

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
    /// Invariant: `last_stored ≤ last_requested`.
    last_requested: Cell<StoreNumber>,
    last_stored: Cell<StoreNumber>,
    /// Notified after each store, and when the queue ends.
    store_ended: Notify,
    task_wakeup: Wakeup,
    /// The number of sessions that have the partition.
    session_count: Cell<usize>,
    /// The fetches that wait for records. One is woken at a time, and wakes the next.
    waiting_fetches: RefCell<VecDeque<Rc<FetchWaiter>>>,
    is_writing_dead_letters: Cell<bool>,
}

/// A ticket with which a caller waits for the store that it has requested. One store serves all requests that were
/// made before it began. The number is local to the queue, and unrelated to the state's sequence.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct StoreNumber(u64);

/// The work that a queue's task has at one moment.
struct PendingWork {
    /// The state to store, if a store is due.
    snapshot: Option<SharePartitionState>,
    /// The last request that `snapshot` serves.
    requested: StoreNumber,
    next_expiry: Option<Instant>,
    has_pending_dead_letters: bool,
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
            .map(|range| range.offsets.end.since(range.offsets.start))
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
            last_requested: Cell::default(),
            last_stored: Cell::default(),
            store_ended: Notify::new(),
            task_wakeup: Wakeup::default(),
            session_count: Cell::new(0),
            waiting_fetches: RefCell::default(),
            is_writing_dead_letters: Cell::new(false),
        });
        queue.partition.add_waiter(queue.clone());
        tasks::spawn(queue.clone().run());
        queue
    }

    /// Checks that the queue has not ended, and that this broker still leads the partition in the same epoch.
    /// After any change of epoch, another leader may have changed the stored state.
    pub(crate) fn check(&self) -> Result<(), ErrorCode> {
        let driver = self.partition.driver();
        let leads = driver.is_leader() && driver.leader_epoch() == self.leader_epoch;
        match self.end.get() {
            Some(error) => Err(error),
            None if leads && !self.partition.is_deleted() => Ok(()),
            None => Err(ErrorCode::NotLeaderOrFollower),
        }
    }

    /// Adds a session, and returns the store that the session has to wait for before it gets records.
    ///
    /// An administrator may have replaced the state while the group was empty, and nobody tells this queue. The
    /// coordinator then refuses the store, which ends the queue before it hands out the wrong records.
    pub(super) fn enter(&self) -> StoreNumber {
        self.session_count.set(self.session_count.get() + 1);
        self.request_store()
    }

    pub(super) fn leave(&self) {
        self.session_count.set(self.session_count.get() - 1);
        self.task_wakeup.set();
    }

    pub(super) fn has_stored(&self, number: StoreNumber) -> bool {
        self.last_stored.get() >= number
    }

    /// Waits until the coordinator has all changes from before the request with this number.
    ///
    /// After an error, the outcome is unknown, and nothing is undone: the store may still succeed. If it does
    /// not, the next queue loads the older state, and delivers the records again.
    pub(crate) async fn wait_until_stored(&self, number: StoreNumber) -> Result<(), ErrorCode> {
        let waiting = async {
            while !self.has_stored(number) {
                self.check()?;
                self.store_ended.notified().await;
            }
            Ok(())
        };
        let timed = tokio::time::timeout(WRITE_TIMEOUT, waiting).await;
        timed.unwrap_or(Err(ErrorCode::RequestTimedOut))
    }

    /// Applies a member's acknowledgements in memory. Returns the store that the response has to wait for.
    ///
    /// Other members can get released records before that store. A failover would make them available too.
    pub(crate) fn acknowledge(
        &self,
        member: &MemberId,
        acknowledgements: &[Acknowledgement],
        settings: &ShareSettings,
    ) -> Result<StoreNumber, ShareError> {
        let now = self.sharing.shard.clock.now();
        let applied = self
            .change(|records| records.acknowledge(member, acknowledgements, &settings.rules, now))
            .ok_or_else(Self::not_acquired)?;
        if let Err(error) = applied {
            let code = match error {
                AcknowledgeError::BeyondEnd(_) => ErrorCode::InvalidRequest,
                AcknowledgeError::NotAcquired(_) => ErrorCode::InvalidRecordState,
            };
            return Err(ShareError::new(code, error.to_string()));
        }
        // A store is needed even if nothing has changed: a repeated acknowledgement may concern records that
        // are finished only in memory.
        Ok(self.request_store())
    }

    /// The error for acknowledgements of a partition without a loaded queue, and therefore without locks.
    pub(crate) fn not_acquired() -> ShareError {
        let message = "the member has no records of this partition: their locks have expired, or the leader has changed; they are delivered again";
        ShareError::new(ErrorCode::InvalidRecordState, message)
    }

    /// Reads and locks records for a member, in at most `bytes_max` unless the first batch is larger.
    pub(crate) async fn deliver(
        &self,
        request: AcquireRequest<'_>,
        bytes_max: usize,
        settings: &ShareSettings,
        is_session_open: impl Fn() -> bool,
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

            // 1. Read before locking, because only the log knows which offsets have records, and where batches end.
            let offsets = from..from.plus(request.records.clamp(1, i32::MAX.into()));
            let read_request = ReadRequest {
                offsets,
                bytes_max,
                reads_committed: settings.reads_committed,
            };
            let found = read::batches(self, read_request).await?;

            // 2. Check again, because the read may have waited for a disk. A closed session has released its
            //    records already, so new locks would stay until they expire.
            self.check()?;
            if found.end == from || !is_session_open() {
                return Ok(Delivery::default());
            }

            // 3. Lock the records that are still available. Other members may have taken some during the read.
            let spans: Vec<_> = found
                .batches
                .iter()
                .map(|batch| batch.span.clone())
                .collect();
            let now = self.sharing.shard.clock.now();
            let acquired = self.change(|records| {
                records.acquire(request, from..found.end, &spans, &settings.rules, now)
            });
            if let Some(acquired) = acquired.filter(|acquired| !acquired.is_empty()) {
                let pieces = batches_containing(found.batches, &acquired);
                let is_archived = found.is_archived;
                return Ok(Delivery {
                    pieces,
                    acquired,
                    is_archived,
                });
            }
        }
    }

    /// Registers a fetch to be woken when records are available.
    pub(crate) fn start_waiting(&self, waiter: &Rc<FetchWaiter>) {
        let mut waiting_fetches = self.waiting_fetches.borrow_mut();
        if !waiting_fetches
            .iter()
            .any(|other| Rc::ptr_eq(other, waiter))
        {
            waiting_fetches.push_back(waiter.clone());
        }
    }

    /// Removes a fetch, and wakes the next one if records are left.
    pub(crate) fn stop_waiting(&self, waiter: &Rc<FetchWaiter>, settings: &ShareSettings) {
        self.waiting_fetches
            .borrow_mut()
            .retain(|other| !Rc::ptr_eq(other, waiter));
        self.wake_one(settings);
    }

    pub(super) fn acquired(&self) -> i64 {
        self.records
            .borrow()
            .as_ref()
            .map_or(0, SharePartition::acquired)
    }

    /// Lets the caller read or change the records, and wakes the task to store any changes. Returns `None` if the
    /// state is not loaded yet.
    pub(super) fn change<T>(&self, change: impl FnOnce(&mut SharePartition) -> T) -> Option<T> {
        self.task_wakeup.set();
        self.records.borrow_mut().as_mut().map(change)
    }

    fn request_store(&self) -> StoreNumber {
        let number = StoreNumber(self.last_requested.get().0 + 1);
        self.last_requested.set(number);
        self.task_wakeup.set();
        number
    }

    /// The offset of the next record that a member could get.
    fn next_offset(&self, settings: &ShareSettings) -> Option<Offset> {
        let mut records = self.records.borrow_mut();
        let driver = self.partition.driver();
        let records = records.as_mut()?;
        let mut next = records.next_offset(&settings.rules)?;
        if next < driver.earliest_offset() && !driver.may_be_archived(next) {
            records.skip_to(driver.earliest_offset());
            self.task_wakeup.set();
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
                .for_each(|waiter| waiter.wake());
        }
    }

    /// The queue's task. When it ends, it unregisters the queue, and wakes all requests so that they see the error.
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
        // A new queue may have replaced this one already.
        if queues
            .get(&key)
            .is_some_and(|queue| Rc::ptr_eq(queue, &self))
        {
            queues.remove(&key);
        }
        self.store_ended.notify_waiters();
        self.waiting_fetches
            .take()
            .iter()
            .for_each(|waiter| waiter.wake());
    }

    /// Loads the state and keeps it stored. Returns when no session, lock or dead letter needs the queue.
    async fn serve(self: &Rc<Self>) -> Result<(), ErrorCode> {
        let loaded = self.load().await?;
        let mut stored_version = 0;
        loop {
            self.check()?;
            let settings = self.sharing.settings(&self.group);
            let now = self.sharing.shard.clock.now();

            // 1. Expire locks first, so that the snapshot has their delivery counts.
            self.expire_locks(now, &settings);
            let work = self.pending_work(&loaded, stored_version);

            // 2. Start the work that does not depend on the store. Dead letters have their own task, so that a
            //    broken dead-letter topic does not hold up acknowledgements.
            self.wake_one(&settings);
            if work.has_pending_dead_letters && !self.is_writing_dead_letters.replace(true) {
                tasks::spawn(self.clone().write_dead_letters());
            }

            // 3. Store the snapshot, or wait for more work. A refused store ends the queue, because its copy of
            //    the state is outdated.
            if let Some(snapshot) = work.snapshot {
                stored_version = snapshot.sequence;
                store::save(self, snapshot).await?;
                // Requests that have arrived during the store are not in its snapshot, and wait for the next.
                self.confirm_up_to(work.requested);
            } else if let Some(expiry) = work.next_expiry {
                tokio::time::timeout(expiry.since(now), self.task_wakeup.wait())
                    .await
                    .ok();
            } else if self.session_count.get() == 0 && !work.has_pending_dead_letters {
                return Ok(());
            } else {
                self.task_wakeup.wait().await;
            }
        }
    }

    /// Loads the records. Returns the loaded state, whose generation all stores of this queue have.
    async fn load(&self) -> Result<SharePartitionState, ErrorCode> {
        let loaded = store::load(self).await?;
        let start = match loaded.start {
            Some(start) => start,
            None => read::first_offset(self).await?,
        };
        self.records
            .replace(Some(SharePartition::new(&loaded, start)));
        Ok(loaded)
    }

    fn expire_locks(&self, now: Instant, settings: &ShareSettings) {
        let mut records = self.records.borrow_mut();
        let records = records.as_mut().expect("the state is loaded");
        let expired = records.expire(now, &settings.rules);
        self.sharing
            .shard
            .counters()
            .expired_locks
            .add(expired.unsigned_abs());
    }

    fn pending_work(&self, loaded: &SharePartitionState, stored_version: i64) -> PendingWork {
        let records = self.records.borrow();
        let records = records.as_ref().expect("the state is loaded");
        let requested = self.last_requested.get();
        let is_store_due = records.version() > stored_version || !self.has_stored(requested);
        PendingWork {
            snapshot: is_store_due.then(|| records.snapshot(loaded)),
            requested,
            next_expiry: records.next_deadline(),
            has_pending_dead_letters: records.next_dead_letters().is_some(),
        }
    }

    /// Wakes the acknowledgements and the new sessions that have waited for a store.
    fn confirm_up_to(&self, number: StoreNumber) {
        assert!(self.last_stored.get() <= number, "stores end in order");
        self.last_stored.set(number);
        self.store_ended.notify_waiters();
        for waiter in self.waiting_fetches.borrow().iter() {
            if waiter.awaits_first_store() {
                waiter.wake();
            }
        }
    }

    async fn write_dead_letters(self: Rc<Self>) {
        dead_letters::write_all(&self).await;
        self.is_writing_dead_letters.set(false);
        self.task_wakeup.set();
    }
}

impl Waiter for Queue {
    fn woken(self: Rc<Self>, news: News) {
        if news == News::Other {
            self.task_wakeup.set();
        }
        if !self.waiting_fetches.borrow().is_empty() && self.check().is_ok() {
            self.wake_one(&self.sharing.settings(&self.group));
        }
    }
}

/// The bytes of the batches that have acquired records. Both lists are sorted.
fn batches_containing(batches: Vec<Batch>, acquired: &[AcquiredRange]) -> Vec<Bytes> {
    let is_needed = |batch: &Batch| {
        let offsets = &batch.span.offsets;
        let first = acquired.partition_point(|range| range.offsets.end <= offsets.start);
        acquired
            .get(first)
            .is_some_and(|range| range.offsets.start < offsets.end)
    };
    batches
        .into_iter()
        .filter(is_needed)
        .map(|batch| batch.bytes)
        .collect()
}
