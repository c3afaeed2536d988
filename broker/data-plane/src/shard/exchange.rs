//! Connects this broker's replicas with those on other brokers: passes messages between them, and
//! tells them about connections that are made and lost.

use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use klamm_metadata::RelayMode;
use klamm_model::raft::LogEntry;
use klamm_model::{Backoff, BrokerId};
use klamm_partition::EntryLoad;
use klamm_relay::{Event, SectionNumber};
use klamm_replication::{PeerMessage, ReplicaId, frame};
use klamm_storage::GroupId as Group;

use super::events::PartitionEvent;
use super::{Shard, in_sync};
use crate::partition::holders::METADATA_GROUP;
use crate::partition::{Partition, Work};
use crate::peer::incoming::IncomingConnection;
use crate::peer::link::{Link, MessageHandler};
use crate::peer::wire::{Address, GreetingAcceptance, Levels, Purpose, ReturnedCredit};
use crate::peer::{SUCCESSION_TIME, UnfitReplicas, Unfitness};
use crate::tasks;

/// Pause before connecting to a broker again. It doubles with each attempt, up to `RETRY_LONGEST`.
const RETRY_FIRST: Duration = Duration::from_millis(20);
const RETRY_LONGEST: Duration = Duration::from_secs(1);

impl Shard {
    /// The partition of a Raft group, if this broker holds a replica of it.
    pub fn hosted(&self, group: Group) -> Option<Rc<Partition>> {
        if group == METADATA_GROUP {
            return Some(self.metadata().clone());
        }
        let topics = self.topics.borrow();
        topics
            .by_id(group.topic_id)?
            .partition(group.partition.0)
            .cloned()
    }

    /// All partitions with a replica on that broker, and the replica's ID.
    fn shared_with(&self, broker: BrokerId) -> Vec<(Rc<Partition>, ReplicaId)> {
        let topics = self.topics.borrow();
        let all = topics.partitions().chain([self.metadata()]);
        all.filter_map(|partition| Some((partition.clone(), partition.replica_on(broker)?)))
            .collect()
    }

    /// The brokers that started so recently that clients may not have tried them again. The one
    /// that started first comes first.
    pub(crate) fn newcomers(&self) -> Vec<BrokerId> {
        let config = self.config();
        let within = config.cluster.as_ref().map(|cluster| cluster.settled_after);
        within.map_or(Vec::new(), |within| {
            self.peers.newcomers(within, self.clock.now())
        })
    }

    // ---- Connections ----

    /// Connects to a broker at this address, and stays connected to it.
    pub fn learn_broker(self: &Rc<Self>, broker: BrokerId, address: Address) {
        // A broker that does not know of the removal yet may still name the removed one.
        if self.image().is_removed(broker) {
            return;
        }
        if let Some(link) = self.peers.learn(broker, address, self.clock.now()) {
            tasks::spawn(self.clone().keep_connected(link));
        }
    }

    /// Connects to the controller that another broker has named.
    pub fn learn_controller(self: &Rc<Self>, welcome: &GreetingAcceptance) {
        if let Some((broker, address)) = &welcome.controller {
            self.learn_broker(*broker, address.clone());
        }
    }

    /// Keeps a connection to a broker until the link is closed.
    async fn keep_connected(self: Rc<Self>, link: Rc<Link>) {
        let mut backoff = Backoff::new(RETRY_FIRST, RETRY_LONGEST);
        while !link.is_closed() {
            let greeting = self.peers.greeting(Purpose::Link, Some(link.broker()));
            let encryption = self.peers.encryption();
            match link
                .connect(&greeting, encryption, &self.net.workers, self.clock)
                .await
            {
                Ok((connected, welcome)) => {
                    backoff.reset();
                    self.learn_controller(&welcome);
                    if welcome.level >= Levels::RELAY {
                        self.handle_relay_event(Event::Connected(link.broker()));
                    }
                    // Earlier messages are lost, so ask the replicas there again how much they
                    // have.
                    self.peers.link_is_up(&link);
                    self.note_restarted(link.broker());
                    self.compare_topics_with(link.broker());
                    link.serve(connected, &self, self.clock).await;
                    self.handle_relay_event(Event::Disconnected(link.broker()));
                    self.link_is_down(link.broker());
                }
                Err(error) => {
                    self.peers.note_refusal(&error);
                    self.review_lease();
                }
            }
            link.pause(backoff.next_pause()).await;
        }
    }

    /// Call when the connection to or from a broker is lost. Partitions that it led elect other
    /// leaders.
    fn link_is_down(self: &Rc<Self>, broker: BrokerId) {
        self.peers.link_is_down(broker, self.clock.now());
        self.elect_without_broker(broker);
        // Requests that wait for that broker's replicas are answered now, not after the next check.
        in_sync::review(self);
        self.peers.flush();
    }

    /// Call when a broker has connected to this one. `address` is where it listens.
    pub fn incoming_link(
        self: &Rc<Self>,
        broker: BrokerId,
        incoming: &Rc<IncomingConnection>,
        address: Address,
    ) {
        if self.peers.incoming_link(broker, incoming) {
            self.note_restarted(broker);
        }
        self.learn_broker(broker, address);
        self.peers.connect_now(broker);
    }

    /// Call when a connection that a broker made has ended.
    pub fn incoming_link_ended(self: &Rc<Self>, broker: BrokerId, ended: &Rc<IncomingConnection>) {
        if self.peers.incoming_link_ended(broker, ended) {
            self.link_is_down(broker);
        }
    }

    /// Makes the partitions that a broker leads elect other leaders.
    pub fn elect_without_broker(self: &Rc<Self>, broker: BrokerId) {
        self.elect_without(self.shared_with(broker));
    }

    /// Makes partitions elect other leaders if these replicas on other brokers lead them.
    fn elect_without(self: &Rc<Self>, gone: Vec<(Rc<Partition>, ReplicaId)>) {
        let newcomers = self.newcomers();
        for (partition, replica) in gone {
            let now = self.clock.now();
            let behind = self.last_candidates(&newcomers, &partition);
            partition.drive(|driver, outcomes| {
                driver.peer_unreachable(now, replica, behind, outcomes);
            });
            self.handle_pending(&partition);
        }
        self.peers.flush();
    }

    /// The replicas that let all others stand for election first, in this order: those on
    /// newcomers, then those that should not lead because of their duty, or because of their disk.
    fn last_candidates(&self, newcomers: &[BrokerId], partition: &Partition) -> Vec<ReplicaId> {
        let group = partition.group();
        let unfit = self.peers.unfit_for(group);
        let image = self.image();
        let relieved = image.duties().filter(|(_, duty)| !duty.leads());
        let relieved = relieved.map(|(broker, _)| broker);
        let mut last: Vec<_> = relieved.filter(|id| !unfit.contains(id)).collect();
        last.extend(unfit);
        let newcomers = newcomers.iter().filter(|broker| !last.contains(broker));
        let behind = newcomers.chain(&last).copied();
        behind
            .filter_map(|broker| partition.replica_on(broker))
            .collect()
    }

    fn note_restarted(self: &Rc<Self>, broker: BrokerId) {
        for (partition, replica) in self.shared_with(broker) {
            let now = self.clock.now();
            partition.drive(|driver, outcomes| driver.peer_restarted(now, replica, outcomes));
            self.handle_pending(&partition);
        }
        self.peers.flush();
    }

    // ---- Messages ----

    /// Handles a message from another broker's replica.
    pub fn take_message(self: &Rc<Self>, from: BrokerId, group: Group, mut bytes: Bytes) {
        let Some(partition) = self.hosted(group) else {
            return;
        };
        // Entries may wait for long, and each slice would keep a whole receive buffer alive.
        if self.disks.is_any_stuck() {
            bytes = Bytes::copy_from_slice(&bytes);
        }
        let (envelope, entries) = match frame::decode(bytes) {
            Ok(message) => message,
            Err(error) => {
                tracing::error!(partition = %partition.id(), broker = from.0, %error,
                    "cannot decode a message from another broker");
                return;
            }
        };
        // Ignore messages if the metadata does not place the sender on that broker, or the
        // recipient on this one. The metadata here may be outdated, but lost messages are sent
        // again.
        let is_known = partition.broker_of(envelope.from) == Some(from)
            && partition.replica_on(self.node_id) == Some(envelope.to);
        if !is_known || self.is_excluded_vote(from, group, &envelope.message) {
            return;
        }
        let has_entries = !entries.is_empty();
        // Entries without records are small, and may delete records or move the replica away.
        let has_records = entries
            .iter()
            .any(|entry| matches!(entry, LogEntry::Records(_)));
        if has_records && !self.has_room_for_entries(&partition)
            || self.could_block_on(&partition, &entries)
        {
            return;
        }
        let now = self.clock.now();
        partition.drive(|driver, outcomes| driver.received(now, envelope, entries, outcomes));
        if has_entries {
            partition.count_unwritten();
        }
        self.handle_pending(&partition);
    }

    /// Whether a message belongs to an election with a broker that is not one of the
    /// [electors](Self::electors).
    fn is_excluded_vote(&self, from: BrokerId, group: Group, message: &PeerMessage) -> bool {
        let is_vote = matches!(
            message,
            PeerMessage::VoteRequest { .. } | PeerMessage::VoteResponse { .. }
        );
        is_vote && !self.electors.borrow().include(from, group)
    }

    /// Replaces the list of a broker's replicas that should not lead, as that broker has reported
    /// it. Partitions led by replicas that have just gone offline elect other leaders immediately.
    pub fn update_unfit(self: &Rc<Self>, broker: BrokerId, replicas: UnfitReplicas) {
        let offline = replicas
            .iter()
            .filter(|(_, why)| **why == Unfitness::Offline);
        let offline: Vec<_> = offline.map(|(group, _)| *group).collect();
        let before = self.peers.update_unfit(broker, replicas);
        let gone = offline.into_iter().filter_map(|group| {
            let is_news = before.get(&group) != Some(&Unfitness::Offline);
            let partition = self.hosted(group).filter(|_| is_news)?;
            let replica = partition.replica_on(broker)?;
            Some((partition, replica))
        });
        let gone: Vec<_> = gone.collect();
        if !gone.is_empty() {
            self.peers.expect_leaders(self.clock.now(), SUCCESSION_TIME);
            self.elect_without(gone);
        }
    }

    /// Sends the pending messages of a partition's replica. If there is more to do, includes the
    /// partition in the next turn.
    pub fn handle_pending(self: &Rc<Self>, partition: &Rc<Partition>) {
        self.send_outgoing(partition);
        if let Some(from) = partition.take_copy_wanted() {
            self.report(PartitionEvent::CopyWanted(partition.clone(), from));
        }
        self.resume_ticking(partition);
        if partition.wants_turn() {
            self.touch(partition);
        }
    }

    /// Queues the messages of a partition's replica; [`Peers::flush`] writes them.
    ///
    /// [`Peers::flush`]: crate::peer::Peers::flush
    pub(crate) fn send_outgoing(self: &Rc<Self>, partition: &Rc<Partition>) {
        if partition.relay_mode() == RelayMode::None {
            let outgoing = partition.driver_mut().take_outgoing();
            for mut message in outgoing {
                if let Some(broker) = partition.broker_of(message.envelope.to) {
                    self.send_directly(partition, broker, &mut message);
                }
            }
        } else {
            self.send_with_relay(partition);
        }
        while let Some(load) = partition.driver_mut().take_load() {
            tasks::spawn(self.clone().load_entries(partition.begin_work(), load));
        }
    }

    /// Loads old entries for a follower, and then lets the replica send them. `work` keeps the partition's
    /// driver from being replaced meanwhile: another driver would not expect the result.
    async fn load_entries(self: Rc<Self>, work: Work, load: EntryLoad) {
        let done = self.background.populate(load.ticket).await;
        let partition = work.partition();
        if partition.is_deleted() {
            return;
        }
        let now = self.clock.now();
        partition
            .drive(|driver, outcomes| driver.entries_loaded(now, load.follower, done, outcomes));
        self.handle_pending(partition);
        self.peers.flush();
    }
}

impl MessageHandler for Rc<Shard> {
    fn take_message(&self, from: BrokerId, group: Group, envelope: Bytes) {
        Shard::take_message(self, from, group, envelope);
    }

    fn take_receipt(&self, from: BrokerId, section: SectionNumber, result: Result<(), String>) {
        self.handle_relay_event(Event::Receipt {
            from,
            section,
            result,
        });
    }

    fn take_credit(&self, from: BrokerId, returned: ReturnedCredit) {
        self.spend_credit(from, returned);
    }

    fn messages_taken(&self) {
        self.peers.flush();
    }
}
