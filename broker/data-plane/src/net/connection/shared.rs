//! What all connections of a shard share: limits, buffers, and the queue of responses to write.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use klamm_model::Principal;

use super::{Connection, ConnectionConfig, Sender};
use crate::channel::ReceiveBuffers;
use crate::counters::Refusal;
use crate::counters::meter::Meter;
use crate::log_limit::LogLimit;
use crate::net::address_rates::AddressRates;
use crate::net::budget::RequestBudget;
use crate::net::handshakes::HandshakeError;
use crate::net::quota::ConnectionQuota;
use crate::net::unread::{self, UnreadReplies};
use crate::net::watchdog::Watchdog;
use crate::workers::Workers;

/// Maximum time for closing all connections.
const CLOSING_TIME: Duration = Duration::from_secs(1);

/// State that all connections share.
#[derive(Debug)]
pub struct NetShared {
    pub(crate) config: ConnectionConfig,
    /// Limits the memory for requests.
    pub budget: RequestBudget,
    /// Limits the memory for responses that clients do not read.
    pub unread: UnreadReplies,
    /// Limits the number of connections.
    pub quota: ConnectionQuota,
    /// Limits the new connections of each address.
    pub address_rates: AddressRates,
    /// The threads for work that grows with bytes.
    pub workers: Rc<Workers>,
    /// The buffers for large requests, and for large messages of other brokers.
    pub buffers: Rc<ReceiveBuffers>,
    /// Disconnects clients while the data plane is stuck.
    pub watchdog: Arc<Watchdog>,
    pub(crate) meter: Meter,
    open: RefCell<Vec<Weak<Connection>>>,
    /// Number of connections whose sockets are not closed yet.
    pub(super) serving: Cell<usize>,
    /// Number of connections since the start.
    pub(super) served: Cell<u64>,
    flush_queue: RefCell<Vec<Rc<Connection>>>,
    batching: Cell<bool>,
    /// The buffer for the next connection that reads. Idle connections have none.
    pub(super) spare_buffer: RefCell<BytesMut>,
    pub(super) muted: Cell<usize>,
    failed_handshakes: LogLimit,
}

impl NetShared {
    /// Creates the state of a broker that has no connections yet.
    pub fn new(
        config: ConnectionConfig,
        budget: RequestBudget,
        buffers: ReceiveBuffers,
        unread: UnreadReplies,
        quota: ConnectionQuota,
        meter: Meter,
    ) -> Self {
        Self {
            config,
            buffers: Rc::new(buffers),
            budget,
            unread,
            quota,
            address_rates: AddressRates::default(),
            workers: Rc::default(),
            watchdog: Arc::default(),
            meter,
            open: RefCell::default(),
            serving: Cell::new(0),
            served: Cell::new(0),
            flush_queue: RefCell::default(),
            batching: Cell::new(false),
            spare_buffer: RefCell::default(),
            muted: Cell::new(0),
            failed_handshakes: LogLimit::default(),
        }
    }

    /// Number of connections that are muted because their clients are throttled.
    pub fn muted(&self) -> usize {
        self.muted.get()
    }

    /// Counts a failed TLS handshake, and logs some of them.
    pub(crate) fn report_handshake(&self, client: SocketAddr, error: &HandshakeError) {
        self.meter.counters().refused(Refusal::Handshake);
        if let Some(times) = self.failed_handshakes.count(self.meter.clock().now()) {
            tracing::warn!(%client, %error, times, "connection closed: no TLS handshake");
        }
    }

    /// Runs `work` and sends its responses together, with one write per connection at the end.
    pub fn batch<T>(&self, work: impl FnOnce() -> T) -> T {
        let outer = self.batching.replace(true);
        let result = work();
        self.batching.set(outer);
        if !outer {
            self.flush_all();
        }
        result
    }

    fn flush_all(&self) {
        let mut queue = self.flush_queue.take();
        for connection in queue.drain(..) {
            connection.queued_for_flush.set(false);
            connection.flush();
        }
        // Reuses the allocation. Nothing can have been queued meanwhile.
        self.flush_queue.replace(queue);
    }

    /// Closes every connection when the process stops, and waits until the sockets are closed. The
    /// logs are synced after that, which may block this thread, and clients should not have to wait
    /// for it.
    pub async fn close_all(&self) {
        for connection in self.open.take().iter().filter_map(Weak::upgrade) {
            connection.close();
        }
        let closed = async {
            while self.serving.get() > 0 {
                tokio::task::yield_now().await;
            }
        };
        // A connection that was just accepted may be missed.
        tokio::time::timeout(CLOSING_TIME, closed).await.ok();
    }

    /// Ends the sessions of all clients that have logged in as a user. Their next requests are refused.
    pub fn end_sessions(&self, user: &Principal) {
        let now = self.meter.clock().now();
        for connection in self.open.borrow().iter().filter_map(Weak::upgrade) {
            connection.authentication.end_login_of(user, now);
        }
    }

    /// Has the zone of each client determined again, after racks or networks have changed.
    pub fn forget_client_zones(&self) {
        for connection in self.open.borrow().iter().filter_map(Weak::upgrade) {
            if connection.sender == Sender::Client {
                connection.zone.forget();
            }
        }
    }

    /// A few values of `client.rack` of the connected consumers that are no broker's rack.
    pub fn unmatched_client_racks(&self) -> Vec<String> {
        const RACKS_MAX: usize = 5;
        let open = self.open.borrow();
        let racks = open
            .iter()
            .filter_map(|connection| connection.upgrade()?.zone.unmatched_rack());
        BTreeSet::from_iter(racks)
            .into_iter()
            .take(RACKS_MAX)
            .collect()
    }

    pub(super) fn opened(&self, connection: &Rc<Connection>) {
        self.serving.set(self.serving.get() + 1);
        let mut open = self.open.borrow_mut();
        if open.len() == open.capacity() {
            // Remove closed connections before the list would grow, which keeps the average cost
            // constant.
            open.retain(|connection| connection.strong_count() > 0);
        }
        open.push(Rc::downgrade(connection));
    }

    /// Closes the connections with the most unread data for the longest time, until the total is
    /// within the limit.
    pub(super) fn close_unread(&self) {
        let now = self.meter.clock().now();
        while self.unread.is_exceeded() {
            let open = self.open.borrow();
            let holding = open.iter().filter_map(Weak::upgrade);
            let holding = holding.filter(|connection| connection.held_bytes.get() > 0);
            let worst = holding.max_by_key(|connection| {
                let stalled_for = now.since(connection.last_progress.get());
                unread::burden(connection.held_bytes.get(), stalled_for)
            });
            drop(open);
            let Some(worst) = worst else {
                return;
            };
            self.meter.counters().refused(Refusal::Unread);
            if let Some(times) = self.unread.closed.count(now) {
                tracing::warn!(client = %worst.peer, bytes = worst.held_bytes.get(), times,
                    "connection closed: the client does not read its responses, and all unread responses exceed klamm.queued.max.response.bytes");
            }
            worst.outbox.borrow_mut().discard_all();
            worst.close();
        }
    }

    pub(super) fn flush_soon(&self, connection: &Rc<Connection>) {
        if !connection.queued_for_flush.replace(true) {
            self.flush_queue.borrow_mut().push(connection.clone());
        }
        if !self.batching.get() {
            self.flush_all();
        }
    }
}
