//! Sends the messages of partitions that use the relay: appends for relayed followers into the lanes, and all others
//! over the connections.

use std::cell::RefCell;
use std::rc::Rc;

use klamm_metadata::RelayMode;
use klamm_model::{BrokerId, Instant};
use klamm_partition::OutgoingMessage;
use klamm_relay::{
    Event, Flush, Follower, FrameBuffer, GroupView, Location, Observation, Path, SilenceWatch,
};
use klamm_replication::{PeerMessage, frame};

use crate::counters::zones::Locality;
use crate::partition::Partition;
use crate::peer::wire::{self, Levels};
use crate::shard::Shard;
use crate::wakeup::Wakeup;

/// The state that the routes of all partitions share.
#[derive(Default)]
pub(super) struct RoutingState {
    /// The partitions that have a spare follower, and may be waiting for a direct one.
    watched: RefCell<Vec<Rc<Partition>>>,
    watched_changed: Wakeup,
    /// Reused memory.
    followers: RefCell<Vec<Follower>>,
}

impl Shard {
    /// Queues the messages of a partition whose topic uses the relay.
    pub(in crate::shard) fn send_with_relay(self: &Rc<Self>, partition: &Rc<Partition>) {
        let now = self.clock.now();
        // An append that enters a lane can make the replica send the next one. This ends with the follower's
        // backlog, which is small: only followers that keep up are relayed.
        loop {
            self.review_routes(partition, now);
            let mut outgoing = partition.driver_mut().take_outgoing();
            let mut has_relayed = false;
            for message in &mut outgoing {
                has_relayed |= self.route_message(partition, message, now) == Path::Lane;
            }
            if !has_relayed {
                return;
            }
            self.watch_if_spare(partition);
        }
    }

    fn route_message(
        self: &Rc<Self>,
        partition: &Partition,
        message: &mut OutgoingMessage,
        now: Instant,
    ) -> Path {
        let follower = message.envelope.to;
        let Some(broker) = partition.broker_of(follower) else {
            return Path::Connection;
        };
        // Empty appends keep their order, too. A follower rejects one that overtakes others, and the leader would
        // send everything again. Heartbeats and votes never wait for the store.
        let is_ordered = matches!(
            message.envelope.message,
            PeerMessage::Append { .. } | PeerMessage::TakeCopy { .. }
        );
        let path = match is_ordered && partition.is_relayed(follower) {
            true => self.offer_to_lane(partition, broker, message, now),
            false => Path::Connection,
        };
        if path == Path::Connection {
            self.send_directly(partition, broker, message);
            return path;
        }
        partition
            .relay
            .routes
            .borrow_mut()
            .note_relayed(now, follower);
        if let Some(last) = message.entries.last() {
            partition
                .drive(|driver, outcomes| driver.relayed(now, follower, last.index(), outcomes));
        }
        path
    }

    fn offer_to_lane(
        self: &Rc<Self>,
        partition: &Partition,
        to: BrokerId,
        message: &OutgoingMessage,
        now: Instant,
    ) -> Path {
        let format = Levels::format(Levels::RELAY);
        let size_bytes = frame::size_bytes(&message.envelope, &message.entries, format);
        let write =
            |out: &mut FrameBuffer| wire::put_message(out, partition.group(), message, size_bytes);
        self.drive_sender(|sender, effects| sender.offer(now, to, size_bytes, write, effects))
    }

    /// Decides on the way to each follower, and flushes the lanes that followers leave.
    pub(in crate::shard) fn review_routes(self: &Rc<Self>, partition: &Partition, now: Instant) {
        let uses_relay = partition.relay_mode() != RelayMode::None;
        if uses_relay {
            self.start_relay();
        }
        let flushes = match uses_relay && partition.driver().is_leader() {
            true => self.review_as_leader(partition, now),
            false => partition.relay.routes.borrow_mut().clear(),
        };
        for flush in flushes {
            self.handle_relay_event(Event::Flush(flush));
        }
    }

    fn review_as_leader(&self, partition: &Partition, now: Instant) -> Vec<Flush> {
        let driver = partition.driver();
        let members = driver.members();
        let mut followers = self.relay.routing.followers.borrow_mut();
        followers.clear();
        for (replica, written) in driver.followers() {
            if let Some(broker) = partition.broker_of(replica)
                && members.voters.contains(&replica)
            {
                followers.push(Follower {
                    replica,
                    broker,
                    location: self.location_of(broker),
                    is_steady: driver.streams_to(replica)
                        && partition.is_in_sync(broker)
                        && self.peers.is_reached_both_ways(broker),
                    written,
                });
            }
        }
        let view = GroupView {
            mode: partition.relay_mode(),
            epoch: driver.leader_epoch(),
            is_changing: driver.is_transferring_leadership() || members.is_joint(),
            end: driver.log().last_index(),
            followers_needed: partition.replicas_needed(members.voters.len()) - 1,
            followers: &followers,
            timeout: self.relay.limits.timeout,
        };
        partition.relay.routes.borrow_mut().review(now, &view)
    }

    fn location_of(&self, broker: BrokerId) -> Location {
        let has_lane = self.relay.sender.borrow().has_lane(broker);
        match has_lane && self.locality_of(broker) == Locality::Other {
            true => Location::OtherRack,
            false => Location::DirectOnly,
        }
    }

    // ---- Silent followers ----

    fn watch_if_spare(&self, partition: &Rc<Partition>) {
        let state = &partition.relay;
        if state.routes.borrow().has_spare() && !state.is_watched.replace(true) {
            let mut watched = self.relay.routing.watched.borrow_mut();
            if watched.is_empty() {
                self.relay.routing.watched_changed.set();
            }
            watched.push(partition.clone());
        }
    }

    /// Lets spare followers stand in for direct ones that are silent. Runs until the process ends.
    pub(super) async fn watch_direct_followers(self: Rc<Self>) {
        let routing = &self.relay.routing;
        let mut watch = SilenceWatch::default();
        loop {
            while routing.watched.borrow().is_empty() {
                routing.watched_changed.wait().await;
            }
            tokio::time::sleep(SilenceWatch::INTERVAL).await;
            let now = self.clock.now();
            let silent = watch.check(now, &self.observe_direct_followers());
            if silent.is_empty() {
                continue;
            }
            // All partitions swap together, because the next swap is not allowed for a while.
            for partition in self.partitions() {
                partition.relay.routes.borrow_mut().replace(&silent);
                self.review_routes(&partition, now);
            }
            self.peers.flush();
        }
    }

    /// Looks at the watched partitions, and stops watching those that wait for no follower.
    fn observe_direct_followers(&self) -> Observation {
        let mut observation = Observation::default();
        self.relay.routing.watched.borrow_mut().retain(|partition| {
            let mut routes = partition.relay.routes.borrow_mut();
            let is_waiting = !partition.is_deleted()
                && routes.has_spare()
                && routes.observe(partition.driver().log().last_index(), &mut observation);
            partition.relay.is_watched.set(is_waiting);
            is_waiting
        });
        observation
    }
}
