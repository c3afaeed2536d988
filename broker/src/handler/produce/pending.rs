//! A produce request that waits for its batches to be acknowledged.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use klamm_data_plane::net::connection::Hold;
use klamm_data_plane::partition::acks::AckTarget;
use klamm_data_plane::purgatory::{DelayedRequest, Ticket};
use klamm_data_plane::tasks;
use klamm_model::{Offset, PartitionIndex, Timestamp, TopicId};
use klamm_protocol::ErrorCode;
use klamm_protocol::messages::{ProduceRequest, ProduceResponse, ProducedPartition, ProducedTopic};

use crate::handler::call::Call;
use crate::handler::cluster::LeaderHints;
use crate::handler::succession;

/// The timeout of requests that get no response. Beside a hanging disk, they would otherwise keep their share of the
/// memory for requests for good.
const SILENT_TIMEOUT: Duration = Duration::from_secs(30);

/// The response for one partition.
#[derive(Clone, Debug)]
pub(super) struct PartitionReply {
    pub(super) error: ErrorCode,
    pub(super) base_offset: Option<Offset>,
    pub(super) log_append_time: Timestamp,
    pub(super) log_start_offset: Option<Offset>,
    pub(super) message: Option<String>,
    /// Position and error text of each invalid record.
    pub(super) record_errors: Vec<(i32, String)>,
}

impl PartitionReply {
    pub(super) fn error(error: ErrorCode) -> Self {
        Self {
            error,
            base_offset: None,
            log_append_time: Timestamp::NONE,
            log_start_offset: None,
            message: None,
            record_errors: Vec::new(),
        }
    }
}

struct Part {
    index: i32,
    reply: Option<PartitionReply>,
    done: bool,
}

impl Part {
    fn into_response(self) -> ProducedPartition {
        let timed_out = || PartitionReply::error(ErrorCode::RequestTimedOut);
        let reply = self.reply.unwrap_or_else(timed_out);
        let offset = |offset: Option<Offset>| offset.map_or(-1, Offset::get);
        ProducedPartition {
            index: self.index,
            error: reply.error,
            base_offset: offset(reply.base_offset.filter(|_| reply.error.is_none())),
            log_append_time_ms: reply.log_append_time.millis(),
            log_start_offset: offset(reply.log_start_offset),
            record_errors: reply.record_errors,
            message: reply.message,
            current_leader: None,
        }
    }
}

/// A Produce request whose response is incomplete. A *part* is one partition of the request. Parts are numbered across all
/// topics, in the order of the request.
pub(super) struct PendingProduce {
    /// `acks=0`: the producer wants no response. Its batches still count as in flight until they
    /// are written.
    is_silent: bool,
    topics: RefCell<Vec<ProducedTopic>>,
    parts: RefCell<Vec<Part>>,
    waiting: Cell<usize>,
    call: RefCell<Option<Call>>,
    ticket: Cell<Option<Ticket>>,
    /// Keeps the later requests of the connection waiting until this one is answered.
    hold: Cell<Option<Hold>>,
}

impl PendingProduce {
    pub(super) fn new(request: &ProduceRequest) -> Rc<Self> {
        let topics = request.topics.iter().map(|topic| ProducedTopic {
            name: topic.name.clone(),
            topic_id: topic.topic_id,
            partition_count: topic.partitions.len(),
        });
        let mut parts = Vec::with_capacity(request.partition_count());
        for topic in &request.topics {
            parts.extend(topic.partitions.iter().map(|partition| Part {
                index: partition.index,
                reply: None,
                done: false,
            }));
        }
        Rc::new(Self {
            is_silent: request.acks == 0,
            topics: RefCell::new(topics.collect()),
            waiting: Cell::new(parts.len()),
            parts: RefCell::new(parts),
            call: RefCell::new(None),
            ticket: Cell::new(None),
            hold: Cell::new(None),
        })
    }

    /// Stores the reply for a part whose batch was staged. It is sent once the batch is
    /// acknowledged.
    pub(super) fn staged(&self, part: usize, reply: PartitionReply) {
        // A batch that has waited for its coordinator may be staged after the client's timeout.
        if let Some(part) = self
            .parts
            .borrow_mut()
            .get_mut(part)
            .filter(|part| !part.done)
        {
            part.reply = Some(reply);
        }
    }

    /// Finishes a part whose batch was refused.
    pub(super) fn refused(&self, part: usize, reply: PartitionReply) {
        self.finish(part, |slot| *slot = Some(reply));
    }

    /// Like [`refused`](Self::refused), after other parts may be done: sends the response if this was
    /// the last one.
    pub(super) fn finish_late(self: Rc<Self>, part: usize, reply: PartitionReply) {
        self.refused(part, reply);
        if self.waiting.get() == 0 {
            self.answer();
        }
    }

    /// Whether any part has failed so far.
    fn has_error(&self) -> bool {
        let parts = self.parts.borrow();
        parts.iter().any(|part| {
            part.reply
                .as_ref()
                .is_some_and(|reply| !reply.error.is_none())
        })
    }

    /// Sends the response once all parts are done or the client's timeout has passed.
    pub(super) fn await_acknowledgement(self: Rc<Self>, call: Call, timeout_ms: i32) {
        let shard = call.broker.shard.clone();
        let arrived = call.arrived();
        // Otherwise a few producers whose batches wait for a slow link could take the memory that all clients share.
        if shard.net.budget.is_half_used() {
            tracing::debug!("a producer gets one request at a time");
            self.hold.set(Some(call.slot.connection().hold()));
        }
        self.call.replace(Some(call));
        if self.waiting.get() == 0 {
            return self.answer();
        }
        let timeout = match self.is_silent {
            true => SILENT_TIMEOUT,
            false => Duration::from_millis(u64::try_from(timeout_ms).unwrap_or(0)),
        };
        let deadline = arrived + timeout;
        self.ticket
            .set(Some(shard.purgatory.insert(deadline, self.clone())));
    }

    fn finish(&self, part: usize, change: impl FnOnce(&mut Option<PartitionReply>)) {
        let mut parts = self.parts.borrow_mut();
        // No parts are left once the response was sent because of a timeout.
        if let Some(part) = parts.get_mut(part).filter(|part| !part.done) {
            part.done = true;
            change(&mut part.reply);
            self.waiting.set(self.waiting.get() - 1);
        }
    }

    fn answer(self: Rc<Self>) {
        let Some(call) = self.call.take() else { return };
        drop(self.hold.take());
        if let Some(ticket) = self.ticket.take() {
            call.broker.shard.purgatory.remove(ticket);
        }
        if self.is_silent {
            return self.finish_without_reply(call);
        }
        if !self.is_succession_open(&call) {
            let response = self.response(&call);
            return call.reply(response);
        }
        tasks::spawn(async move {
            succession::ended(|| self.is_succession_open(&call)).await;
            let response = self.response(&call);
            call.reply(response);
        });
    }

    /// Whether a part was refused because this broker does not lead the partition, and its next
    /// leader will soon be known.
    fn is_succession_open(&self, call: &Call) -> bool {
        if !succession::is_open(&call.broker.shard) {
            return false;
        }
        let parts = self.parts.borrow();
        let mut parts = parts.iter();
        self.topics.borrow().iter().any(|topic| {
            let mut of_topic = parts.by_ref().take(topic.partition_count);
            let id = id_of(topic, call);
            let is_open = of_topic.any(|part| {
                let reply = part.reply.as_ref();
                let is_in_vain =
                    reply.is_some_and(|reply| reply.error == ErrorCode::NotLeaderOrFollower);
                let index = PartitionIndex(part.index);
                is_in_vain
                    && id.is_some_and(|id| succession::is_open_for(&call.broker.shard, id, index))
            });
            of_topic.for_each(drop);
            is_open
        })
    }

    /// A producer that wants no response learns of an error by losing its connection. It then looks
    /// for the leader again.
    fn finish_without_reply(&self, call: Call) {
        if self.has_error() {
            call.close();
        } else {
            call.reply_nothing();
        }
    }

    fn response(&self, call: &Call) -> ProduceResponse {
        let parts = self.parts.take().into_iter();
        let mut response = ProduceResponse {
            topics: self.topics.take(),
            partitions: parts.map(Part::into_response).collect(),
            ..ProduceResponse::default()
        };
        let is_misled =
            |partition: &ProducedPartition| partition.error == ErrorCode::NotLeaderOrFollower;
        if call.version() >= ProduceResponse::LEADER_HINTS_FROM
            && response.partitions.iter().any(is_misled)
        {
            hint_at_leaders(call, &mut response);
        }
        response
    }
}

/// Names the current leaders to a producer that has reached the wrong broker (KIP-951).
fn hint_at_leaders(call: &Call, response: &mut ProduceResponse) {
    let mut hints = LeaderHints::default();
    let mut partitions = response.partitions.iter_mut();
    for topic in &response.topics {
        let id = id_of(topic, call);
        for partition in partitions.by_ref().take(topic.partition_count) {
            let Some(id) = id.filter(|_| partition.error == ErrorCode::NotLeaderOrFollower) else {
                continue;
            };
            let index = PartitionIndex(partition.index);
            partition.current_leader = hints.add(&call.broker.shard, call.origin(), id, index);
        }
    }
    response.node_endpoints = hints.into_endpoints();
}

fn id_of(topic: &ProducedTopic, call: &Call) -> Option<TopicId> {
    match topic.topic_id.is_zero() {
        true => Some(call.broker.shard.image().topic(&topic.name)?.id),
        false => Some(topic.topic_id),
    }
}

impl AckTarget for PendingProduce {
    fn acknowledged(self: Rc<Self>, part: usize, result: Result<(), ErrorCode>) {
        self.finish(part, |reply| {
            if let Err(error) = result {
                *reply = Some(PartitionReply::error(error));
            }
        });
        if self.waiting.get() == 0 {
            self.answer();
        }
    }
}

impl DelayedRequest for PendingProduce {
    fn expire(self: Rc<Self>) {
        self.ticket.set(None);
        if let Some(call) = &*self.call.borrow() {
            call.broker.shard.note_produce_timeout();
        }
        let waiting: Vec<usize> = {
            let parts = self.parts.borrow();
            (0..parts.len()).filter(|part| !parts[*part].done).collect()
        };
        for part in waiting {
            let timed_out = PartitionReply::error(ErrorCode::RequestTimedOut);
            self.finish(part, |reply| *reply = Some(timed_out));
        }
        self.answer();
    }
}
