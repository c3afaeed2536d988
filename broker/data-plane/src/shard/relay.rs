//! Drives the relay, which carries appends to followers in other racks through an object store.
//!
//! The crate `klamm-relay` makes the decisions. This file performs the effects of its sender. [`routing`] offers the
//! messages of leaders to it, and [`receiving`] is the other end. No task runs before a partition uses the relay.

mod receiving;
mod routing;
mod store;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use bytes::Bytes;
use klamm_metadata::RelayMode;
use klamm_model::{BrokerId, Instant, Offset};
use klamm_relay::{Effect, Event, Limits, Sender};
use klamm_settings::RelayConfig;

pub use self::receiving::IncomingLane;
use self::routing::RoutingState;
pub use self::store::{RelayStore, StoreFuture};
use super::Shard;
use crate::partition::Partition;
use crate::peer::wire;
use crate::tasks;
use crate::wakeup::Wakeup;

/// The relay's state for the whole broker.
pub(super) struct Relay {
    limits: Limits,
    store: Rc<dyn RelayStore>,
    sender: RefCell<Sender>,
    routing: RoutingState,
    is_started: Cell<bool>,
    /// The deadline for which the sender's timer is set.
    deadline: Cell<Option<Instant>>,
    deadline_changed: Wakeup,
    /// The sender's memory, as it is charged to the budget for requests.
    sending_bytes: Cell<usize>,
    /// The memory of all incoming lanes.
    receiving_bytes: Cell<usize>,
}

impl Relay {
    pub(super) fn new(config: &RelayConfig, store: Rc<dyn RelayStore>) -> Self {
        let limits = Limits {
            window: config.window,
            timeout: config.timeout,
            object_bytes_min: config.object_bytes_min,
            buffer_bytes: config.buffer_bytes,
        };
        Self {
            limits,
            store,
            sender: RefCell::new(Sender::new(limits)),
            routing: RoutingState::default(),
            is_started: Cell::new(false),
            deadline: Cell::new(None),
            deadline_changed: Wakeup::default(),
            sending_bytes: Cell::new(0),
            receiving_bytes: Cell::new(0),
        }
    }
}

impl Shard {
    /// The brokers to which this one sends directly because the relay keeps failing, each with the last failure.
    pub fn relay_suspensions(&self) -> BTreeMap<BrokerId, String> {
        self.relay.sender.borrow().suspensions(self.clock.now())
    }

    /// The times and sizes with which this broker's relay works.
    pub fn relay_limits(&self) -> Limits {
        self.relay.limits
    }

    /// The memory of the frames that this broker sends and receives through the relay.
    pub fn relay_memory_bytes(&self) -> usize {
        self.relay.sending_bytes.get() + self.relay.receiving_bytes.get()
    }

    /// Called when a consumer asks a follower here for an offset beyond its log. Returns whether the consumer should
    /// wait, because the offset may be on its way through the relay.
    pub fn may_be_in_relay(&self, partition: &Partition, offset: Offset) -> bool {
        let mut awaited = partition.relay.awaited_offsets.borrow_mut();
        partition.relay_mode() != RelayMode::None
            && awaited.may_arrive(self.clock.now(), offset, self.relay.limits.timeout)
    }

    /// Starts the relay's tasks, unless they run.
    fn start_relay(self: &Rc<Self>) {
        if !self.relay.is_started.replace(true) {
            self.relay.store.clone().start();
            tasks::spawn(self.clone().tick_relay());
            tasks::spawn(self.clone().watch_direct_followers());
        }
    }

    async fn tick_relay(self: Rc<Self>) {
        loop {
            let deadline = self.relay.deadline.get();
            tokio::select! {
                biased;
                () = self.relay.deadline_changed.wait() => {}
                () = tokio::time::sleep_until(self.clock.at(deadline.unwrap_or_default())), if deadline.is_some() => {
                    self.handle_relay_event(Event::Tick);
                    self.peers.flush();
                }
            }
        }
    }

    /// Passes an event to the sender. The caller flushes the connections.
    pub(super) fn handle_relay_event(self: &Rc<Self>, event: Event) {
        let now = self.clock.now();
        self.drive_sender(|sender, effects| sender.handle(now, event, effects));
    }

    /// Runs `work` on the sender, and performs the resulting effects.
    fn drive_sender<T>(
        self: &Rc<Self>,
        work: impl FnOnce(&mut Sender, &mut Vec<Effect>) -> T,
    ) -> T {
        let relay = &self.relay;
        let mut sender = relay.sender.borrow_mut();
        let mut effects = Vec::new();
        let result = work(&mut sender, &mut effects);
        for effect in effects {
            self.perform_relay_effect(effect);
        }
        let deadline = sender.next_deadline();
        if relay.deadline.replace(deadline) != deadline {
            relay.deadline_changed.set();
        }
        self.charge_relay_memory(&relay.sending_bytes, sender.memory_bytes());
        result
    }

    /// Changes the amount of memory that is `charged` to the budget for requests.
    fn charge_relay_memory(&self, charged: &Cell<usize>, bytes: usize) {
        let before = charged.replace(bytes);
        self.net.budget.charge(bytes.saturating_sub(before));
        self.net.budget.release(before.saturating_sub(bytes));
    }

    fn perform_relay_effect(self: &Rc<Self>, effect: Effect) {
        let send = |to: BrokerId, head: Bytes, rest: &[Bytes]| {
            if let Some(link) = self.peers.link(to) {
                link.send_frame(&head, rest);
            }
        };
        match effect {
            Effect::Write { object, sections } => {
                let writing = self.relay.store.clone().write(object, sections);
                let shard = self.clone();
                tasks::spawn(async move {
                    let result = writing.await;
                    shard.handle_relay_event(Event::Written { object, result });
                    shard.peers.flush();
                });
            }
            Effect::Delete(object) => self.relay.store.clone().delete(object),
            Effect::Announce { to, pointer } => send(to, wire::pointer(&pointer), &[]),
            Effect::Send {
                to,
                section,
                frames,
                cause,
            } => {
                let fallbacks = self.counters().relay.fallbacks(cause);
                fallbacks.sections.add(1);
                fallbacks.bytes.add(frames.size_bytes() as u64);
                send(
                    to,
                    wire::section_head(section, frames.size_bytes()),
                    frames.chunks(),
                );
            }
            Effect::Barrier(to) => send(to, wire::barrier(), &[]),
            Effect::Delivered { to, bytes } => {
                if let Some(link) = self.peers.link(to) {
                    link.count_relayed(bytes);
                }
            }
            Effect::Suspended { to, reason } => {
                tracing::warn!(
                    broker = to.0,
                    reason,
                    "the relay to a broker fails, so records are sent to it directly"
                );
            }
            Effect::Resumed(to) => {
                tracing::info!(broker = to.0, "the relay to a broker works again")
            }
        }
    }
}
