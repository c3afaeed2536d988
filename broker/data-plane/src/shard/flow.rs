//! Flow control between replicas.
//!
//! A leader sends appends only as far as its [credit](crate::peer::credit) goes. A follower returns credit while its
//! disks keep up, which slows the leaders down to their speed. A disk that is full or hangs must not stop the
//! replicas on other disks, so it holds no credit back. Its replicas drop further appends instead, as a network may, and
//! catch up later.
//!
//! A leader's batches count against the memory for requests, but stay in memory after their requests have timed out. So
//! a leader [refuses](Shard::has_room_for_batches) further ones while its disk is that far behind.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;

use klamm_model::BrokerId;
use klamm_model::raft::LogEntry;
use klamm_partition::OutgoingMessage;
use klamm_replication::PeerMessage;

use super::Shard;
use crate::partition::Partition;
use crate::partition::holders::METADATA_GROUP;
use crate::peer::Unfitness;
use crate::peer::incoming::IncomingConnection;
use crate::peer::wire::ReturnedCredit;

/// The receiving side. Of its memory, a half is for the credit of all leaders, and a quarter for entries that wait for a
/// disk when credit is returned. The rest is for batches that exceed their leader's credit.
pub(super) struct Flow {
    /// The limit for entries that followers have received and not written.
    unwritten_bytes_max: u64,
    /// Whether a leader waits for its credit.
    owes_credit: Cell<bool>,
    /// Whether a producer's request has timed out since the last tick.
    has_timed_out: Cell<bool>,
    /// The unwritten bytes, as they are charged to the budget for requests.
    charged_bytes: Cell<usize>,
}

impl Flow {
    pub(super) fn new(unwritten_bytes_max: usize) -> Self {
        Self {
            unwritten_bytes_max: unwritten_bytes_max as u64,
            owes_credit: Cell::new(false),
            has_timed_out: Cell::new(false),
            charged_bytes: Cell::new(0),
        }
    }
}

// ---- Leaders ----

impl Shard {
    /// Whether a leader may keep more batches in memory. Requests that are still waiting cannot reach this limit alone:
    /// [unwritten entries](Self::charge_unwritten_entries) leave them only half of their memory.
    #[inline]
    pub fn has_room_for_batches(&self, partition: &Partition) -> bool {
        let of_requests = self.net.budget.limit_bytes() as u64;
        partition.writer().unwritten().bytes() <= of_requests.max(4 * self.flow.unwritten_bytes_max)
    }

    /// Call when a producer's request times out. Its batches no longer count as a request, but may still be in memory.
    pub fn note_produce_timeout(&self) {
        self.flow.has_timed_out.set(true);
    }

    /// Queues a message for the connection to a broker. An append is cut to the credit, and the replica sends the rest
    /// when it has its turn.
    pub(super) fn send_directly(
        &self,
        partition: &Partition,
        to: BrokerId,
        message: &mut OutgoingMessage,
    ) {
        let group = partition.group();
        // Every broker waits for the metadata, and it is small.
        let (
            PeerMessage::Append {
                previous, count, ..
            },
            false,
        ) = (&mut message.envelope.message, group == METADATA_GROUP)
        else {
            return self.peers.send(to, group, message);
        };
        let Some(link) = self.peers.link(to) else {
            return;
        };
        let Some(mut credit) = link.credit() else {
            return link.send_message(group, message);
        };
        // Even an empty append must not overtake the entries that wait: the follower would reject it.
        let may_send = !credit.is_waiting(group);
        let allowance = if may_send && *count > 0 {
            credit.allowance(group)
        } else {
            0
        };
        let mut bytes = 0;
        let fitting = message.entries.iter().take_while(|entry| {
            let fits = bytes < allowance;
            bytes += if fits { cost_bytes(entry) } else { 0 };
            fits
        });
        let fitting = fitting.count();
        let question = credit.note_sent(group, bytes, || self.clock.now());
        let is_complete = may_send && fitting == message.entries.len();
        if !is_complete {
            credit.wait(group, self.clock.now());
        }
        drop(credit);
        if !is_complete {
            let first_held = message
                .entries
                .get(fitting)
                .map_or(previous.index.next(), LogEntry::index);
            let follower = message.envelope.to;
            let now = self.clock.now();
            partition
                .drive(|driver, outcomes| driver.hold_back(now, follower, first_held, outcomes));
            *count = u32::try_from(fitting).expect("not more than before");
            message.entries.truncate(fitting);
        }
        if is_complete || fitting > 0 {
            link.send_message(group, message);
        }
        if let Some(sent_bytes) = question {
            link.ask_for_credit(sent_bytes);
        }
    }

    /// Takes credit that a broker has returned, and lets the partitions that wait for it send.
    pub(super) fn spend_credit(self: &Rc<Self>, from: BrokerId, returned: ReturnedCredit) {
        let Some(link) = self.peers.link(from) else {
            return;
        };
        let now = self.clock.now();
        if let Some(mut credit) = link.credit() {
            credit.returned(returned.sent_bytes, returned.limit_bytes_max, now);
        }
        let next_turn = || link.credit()?.next_turn(now);
        while let Some(group) = next_turn() {
            if let Some(partition) = self.hosted(group)
                && let Some(follower) = partition.replica_on(from)
            {
                partition.drive(|driver, outcomes| driver.send_again(now, follower, outcomes));
                self.handle_pending(&partition);
            }
        }
    }

    /// The brokers for which appends have been waiting for seconds, with the bytes per second that get there.
    pub fn saturated_links(&self) -> BTreeMap<BrokerId, u64> {
        let saturation = |broker| Some((broker, self.peers.link(broker)?.credit()?.saturation()?));
        self.peers
            .alive()
            .into_iter()
            .filter_map(saturation)
            .collect()
    }
}

/// An entry's size, and about that of its share of a message.
fn cost_bytes(entry: &LogEntry) -> u64 {
    entry.size_bytes() as u64 + 64
}

// ---- Followers ----

impl Shard {
    /// Whether a follower may keep more entries in memory.
    pub(super) fn has_room_for_entries(&self, partition: &Partition) -> bool {
        let share = self.flow.unwritten_bytes_max / self.log_dirs.iter().count() as u64;
        let unwritten = partition.writer().unwritten();
        let has_room = unwritten.follower_bytes < share || partition.group() == METADATA_GROUP;
        has_room && partition.driver().keeps_up()
    }

    /// Whether these entries may replace others on a disk that hangs. A truncation syncs the disk on this thread, so the
    /// whole broker would stop. A leader that has resigned because of its disk is likely to need one.
    #[inline]
    pub(super) fn could_block_on(&self, partition: &Partition, entries: &[LogEntry]) -> bool {
        let overlaps = |first: &LogEntry| first.index() <= partition.driver().last_accepted_index();
        entries.first().is_some_and(overlaps) && self.must_not_sync(partition)
    }

    /// A disk that is only slow is worth the wait if the group has no majority without it.
    fn must_not_sync(&self, partition: &Partition) -> bool {
        let Some(directory) = self.log_dirs.written_by(partition.writer()) else {
            return false;
        };
        let works = |broker: BrokerId| {
            broker != self.node_id
                && self.peers.is_alive(broker)
                && self.peers.unfit(broker, partition.group()).is_none()
        };
        let is_dispensable = || {
            let driver = partition.driver();
            driver
                .members()
                .have_majority(|voter| partition.broker_of(voter).is_some_and(works))
        };
        let hangs = self.disks.unfitness(directory) == Some(Unfitness::Hangs);
        let must_not = self.disks.is_unresponsive(directory) || hangs && is_dispensable();
        if must_not {
            tracing::debug!(partition = %partition.id(), "a truncation waits until the disk responds");
        }
        must_not
    }

    /// Call when a leader asks for its credit. It is returned after the next turn's writes, together with their replies.
    pub fn take_credit_question(&self, connection: &IncomingConnection, sent_bytes: u64) {
        connection.owe_credit(sent_bytes);
        self.flow.owes_credit.set(true);
        self.net.meter.want_turn();
    }

    /// Queues the credit that leaders wait for, unless working disks are behind. Returns whether it has.
    #[inline]
    pub(super) fn return_credit(&self) -> bool {
        self.flow.owes_credit.get() && self.return_owed_credit()
    }

    fn return_owed_credit(&self) -> bool {
        let working = self
            .log_dirs
            .writers()
            .enumerate()
            .filter(|(dir, _)| !self.disks.is_stuck(*dir));
        let behind_bytes: u64 = working
            .map(|(_, writer)| writer.unwritten().follower_bytes)
            .sum();
        if behind_bytes > self.flow.unwritten_bytes_max / 4 {
            return false;
        }
        self.flow.owes_credit.set(false);
        self.peers.return_credit(self.flow.unwritten_bytes_max / 2);
        true
    }

    /// Counts unwritten entries against the budget for requests. Entries that wait for less than a tick do not matter.
    pub(super) fn charge_unwritten_entries(&self) {
        if self.flow.has_timed_out.take() || self.disks.is_any_stuck() {
            // Otherwise only followers count them: a leader's batches count as the requests that wait for them.
            let topics = self.topics.borrow();
            topics
                .partitions()
                .for_each(|partition| partition.count_unwritten());
        }
        let bytes = self
            .log_dirs
            .writers()
            .map(|writer| writer.unwritten().bytes())
            .sum::<u64>() as usize;
        // More could stop the reading of all requests for as long as a disk hangs.
        let bytes = bytes.min(self.net.budget.limit_bytes().div_ceil(2));
        let before = self.flow.charged_bytes.replace(bytes);
        if bytes != before {
            self.net.budget.charge(bytes.saturating_sub(before));
            self.net.budget.release(before.saturating_sub(bytes));
        }
    }
}
