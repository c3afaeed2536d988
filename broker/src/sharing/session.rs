//! The partitions that one member reads from this broker. Its requests name only the changes.
//!
//! A session ends with its connection, and the member's records are available again at once.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fmt;
use std::rc::{Rc, Weak};

use klamm_coordinator::record::modern::Partition as PartitionKey;
use klamm_coordinator::{GroupId, MemberId};
use klamm_data_plane::net::connection::{Connection, ParkedRequest};
use klamm_data_plane::partition::Partition;
use klamm_data_plane::wakeup::Wakeup;
use klamm_protocol::ErrorCode;

use super::{Queue, ShareQueues, StoreNumber};

/// The epoch of the request that opens a session.
pub(crate) const OPENING_EPOCH: i32 = 0;
/// The epoch of the request that closes it.
pub(crate) const CLOSING_EPOCH: i32 = -1;

/// Limit for the partitions of a session. A client may name ones that do not exist.
const PARTITIONS_MAX: usize = 100_000;

/// The session of one member.
pub(crate) struct Session {
    sharing: Rc<ShareQueues>,
    pub(crate) group: GroupId,
    pub(crate) member: MemberId,
    connection: Weak<Connection>,
    /// The epoch of the next request; `None` once the session is closed.
    epoch: Cell<Option<i32>>,
    /// A partition has no handle until a fetch finds that this broker leads it.
    partitions: RefCell<BTreeMap<PartitionKey, Option<QueueHandle>>>,
    /// The waiter of the latest fetch.
    waiter: RefCell<Rc<FetchWaiter>>,
}

/// Keeps a queue open for a session.
struct QueueHandle {
    queue: Rc<Queue>,
    /// The store after which the session may take records.
    first_store: StoreNumber,
}

impl Drop for QueueHandle {
    fn drop(&mut self) {
        self.queue.leave();
    }
}

/// A fetch that may wait for records.
#[derive(Default)]
pub(crate) struct FetchWaiter {
    wakeup: Wakeup,
    is_cancelled: Cell<bool>,
    awaits_first_store: Cell<bool>,
}

impl FetchWaiter {
    pub(crate) async fn woken(&self) {
        self.wakeup.wait().await;
    }

    /// Whether the member has sent another request, or is gone.
    pub(crate) fn is_cancelled(&self) -> bool {
        self.is_cancelled.get()
    }

    pub(super) fn wake(&self) {
        self.wakeup.set();
    }

    /// Whether the fetch has skipped a queue because the session's [first store](Queue::enter) had not ended.
    pub(super) fn awaits_first_store(&self) -> bool {
        self.awaits_first_store.get()
    }
}

impl ShareQueues {
    /// Opens a session, in place of the member's old one.
    pub(crate) fn open_session(
        self: &Rc<Self>,
        (group, member): (GroupId, MemberId),
        connection: &Rc<Connection>,
    ) -> Result<Rc<Session>, ErrorCode> {
        let key = (group.clone(), member.clone());
        let old = self.sessions.borrow().get(&key).cloned();
        if let Some(old) = old {
            old.close();
        }
        if self.sessions.borrow().len() >= self.shard.config().groups.share.max_sessions {
            return Err(ErrorCode::ShareSessionLimitReached);
        }
        let session = Rc::new(Session {
            sharing: self.clone(),
            group,
            member,
            connection: Rc::downgrade(connection),
            epoch: Cell::new(Some(OPENING_EPOCH + 1)),
            partitions: RefCell::default(),
            waiter: RefCell::default(),
        });
        connection.park(session.clone());
        self.sessions.borrow_mut().insert(key, session.clone());
        Ok(session)
    }

    /// Finds the session of a later request. Each request must have the next epoch, so a repeated or overtaken
    /// one is refused before it changes anything. Only the closing request is exempt.
    pub(crate) fn continue_session(
        &self,
        key: &(GroupId, MemberId),
        epoch: i32,
    ) -> Result<Rc<Session>, ErrorCode> {
        let session = self.sessions.borrow().get(key).cloned();
        let session = session.ok_or(ErrorCode::ShareSessionNotFound)?;
        if epoch != CLOSING_EPOCH && session.epoch.get() != Some(epoch) {
            return Err(ErrorCode::InvalidShareSessionEpoch);
        }
        session
            .epoch
            .set(Some(epoch.checked_add(1).unwrap_or(OPENING_EPOCH + 1)));
        // Responses leave a connection in order, so a fetch that still waits would hold up this request's response.
        session.cancel_wait();
        Ok(session)
    }
}

impl Session {
    /// Adds and removes partitions. Returns those that are new.
    pub(crate) fn update(
        &self,
        named: impl Iterator<Item = PartitionKey>,
        forgotten: impl Iterator<Item = PartitionKey>,
    ) -> Vec<PartitionKey> {
        let mut partitions = self.partitions.borrow_mut();
        let mut added = Vec::new();
        for key in named {
            if partitions.len() < PARTITIONS_MAX && !partitions.contains_key(&key) {
                partitions.insert(key, None);
                added.push(key);
            }
        }
        forgotten.for_each(|key| drop(partitions.remove(&key)));
        added
    }

    pub(crate) fn is_open(&self) -> bool {
        self.epoch.get().is_some()
    }

    /// The partitions. Another one comes first each time, so that none starves.
    pub(crate) fn partitions(&self) -> Vec<PartitionKey> {
        let mut keys = Vec::from_iter(self.partitions.borrow().keys().copied());
        let epoch = self.epoch.get().unwrap_or(0).unsigned_abs() as usize;
        let first = epoch.checked_rem(keys.len()).unwrap_or(0);
        keys.rotate_left(first);
        keys
    }

    /// The queue of one of the session's partitions, which this broker leads.
    pub(crate) fn queue(&self, partition: Rc<Partition>) -> Rc<Queue> {
        let key = (partition.topic_id(), partition.id().partition.0);
        let mut partitions = self.partitions.borrow_mut();
        let handle = partitions.entry(key).or_default();
        handle.take_if(|handle| handle.queue.check().is_err());
        let handle = handle.get_or_insert_with(|| {
            let queue = self.sharing.open_queue(&self.group, partition);
            QueueHandle {
                first_store: queue.enter(),
                queue,
            }
        });
        handle.queue.clone()
    }

    /// Begins the wait of a fetch.
    pub(crate) fn begin_wait(&self) -> Rc<FetchWaiter> {
        self.waiter.replace(Rc::default());
        self.waiter.borrow().clone()
    }

    /// Whether the session may take records of a partition. If not, its queue wakes `waiter` later.
    pub(crate) fn is_ready(&self, key: PartitionKey, waiter: &FetchWaiter) -> bool {
        let partitions = self.partitions.borrow();
        let handle = partitions.get(&key).and_then(Option::as_ref);
        let is_ready = handle.is_some_and(|handle| handle.queue.has_stored(handle.first_store));
        waiter
            .awaits_first_store
            .set(waiter.awaits_first_store() || !is_ready);
        is_ready
    }

    /// Ends the session, and releases the member's records.
    pub(crate) fn close(self: &Rc<Self>) {
        if self.epoch.take().is_none() {
            return;
        }
        let sharing = &self.sharing;
        sharing
            .sessions
            .borrow_mut()
            .remove(&(self.group.clone(), self.member.clone()));
        if let Some(connection) = self.connection.upgrade() {
            connection.unpark(&(self.clone() as Rc<dyn ParkedRequest>));
        }
        self.cancel_wait();
        let rules = sharing.settings(&self.group).rules;
        // The member may also have locks in partitions that it has removed from the session.
        for queue in sharing.queues_of(&self.group) {
            queue.change(|records| records.release_member(&self.member, &rules));
        }
        self.partitions.take();
    }

    fn cancel_wait(&self) {
        let waiter = self.waiter.borrow();
        waiter.is_cancelled.set(true);
        waiter.wake();
    }
}

impl ParkedRequest for Session {
    fn abandoned(self: Rc<Self>) {
        self.close();
    }
}

impl fmt::Debug for Session {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "share session of {}", self.member)
    }
}
