//! A resolved fetch request: its partitions and offsets, and its limits for bytes and time.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use klamm_archive::reading::ArchivedBatches;
use klamm_data_plane::counters::zones::{TrafficClass, Transfer};
use klamm_data_plane::partition::Partition;
use klamm_data_plane::peer::Group;
use klamm_data_plane::shard::Shard;
use klamm_metadata::acl::{Operation, Resource};
use klamm_model::PartitionIndex;
use klamm_protocol::ErrorCode;
use klamm_protocol::fetch_session::FetchContext;
use klamm_protocol::messages::{
    FetchPartition, FetchRequest, FetchResponse, FetchTopic, FetchablePartition, FetchableTopic,
};
use klamm_storage::PopulateDone;

use super::converting;
use super::nearby::{self, NearbyReplica};
use super::read::PlanReadResult;
use crate::broker::Broker;
use crate::handler::call::Call;
use crate::handler::cluster::{LeaderHints, Origin};
use crate::handler::{lookup, succession};

/// The first version in which requests name topics by id only (KIP-516).
const TOPIC_IDS_FROM: i16 = 13;
/// The first version whose responses name the current leader (KIP-951).
const LEADER_HINTS_FROM: i16 = 16;
/// The first version in which a consumer names its rack, and may read from followers (KIP-392).
const RACK_FROM: i16 = 11;
const READ_COMMITTED: i8 = 1;
/// Errors for a client that asks the wrong broker, or knows an old leader.
const MISLED: [ErrorCode; 2] = [ErrorCode::NotLeaderOrFollower, ErrorCode::FencedLeaderEpoch];

/// The partitions, offsets and limits of one Fetch request.
pub(super) struct Plan {
    pub(super) partitions: Vec<PlannedPartition>,
    pub(super) bytes_min: usize,
    pub(super) bytes_max: usize,
    pub(super) wait: Duration,
    pub(super) read_committed: bool,
    pub(super) version: i16,
    /// Whether the consumer may read from followers (KIP-392).
    pub(super) may_follow: bool,
    /// The request, if its consumer needs an old record format.
    pub(super) old_request: Option<Box<FetchRequest>>,
    pub(super) shard: Rc<Shard>,
    origin: Origin,
    traffic_class: TrafficClass,
    context: FetchContext,
}

/// One partition of a plan.
pub(super) struct PlannedPartition {
    /// Index of the partition's topic in the request.
    nth_topic: usize,
    pub(super) index: i32,
    pub(super) partition: Result<Rc<Partition>, ErrorCode>,
    pub(super) fetch_offset: i64,
    pub(super) current_leader_epoch: i32,
    pub(super) last_fetched_epoch: i32,
    pub(super) bytes_max: usize,
    /// The replica in the consumer's rack that it should read from instead.
    pub(super) nearby: Option<NearbyReplica>,
    /// Set when the requested records cannot be read from disk.
    pub(super) unreadable: Cell<bool>,
    /// The archive's result: records, nothing for now, or an error. `None` if the archive was not
    /// asked.
    pub(super) archived: RefCell<Option<Result<Option<ArchivedBatches>, ErrorCode>>>,
}

impl Plan {
    /// Resolves the partitions of a request or of its fetch session.
    pub(super) fn new(call: &Call, request: &FetchRequest, context: FetchContext) -> Self {
        let shard = &call.broker.shard;
        let quota_max = call.fetch_bytes_max().unwrap_or(usize::MAX);
        let bytes_max = count(request.max_bytes)
            .min(shard.config().fetch.max_bytes)
            .min(quota_max);
        let topics = context.topics().iter();
        let mut partitions = Vec::with_capacity(topics.map(|topic| topic.partitions.len()).sum());
        let admitted = check_is_consumer(call, request);
        for topic in context.topics().iter().enumerate() {
            add_topic(&mut partitions, call, request, topic, admitted);
        }
        let mut wait = Duration::from_millis(count(request.max_wait_ms) as u64)
            .min(shard.config().fetch.max_wait);
        if !request.rack_id.is_empty() && partitions.iter().any(|planned| planned.nearby.is_some())
        {
            wait = wait.min(nearby::WAIT_MAX);
        }
        Self {
            partitions,
            bytes_min: count(request.min_bytes).min(bytes_max),
            bytes_max,
            wait,
            read_committed: request.isolation_level == READ_COMMITTED,
            version: call.version(),
            may_follow: call.version() >= RACK_FROM,
            old_request: None,
            shard: shard.clone(),
            origin: call.origin(),
            traffic_class: shard.traffic_class(
                call.slot.connection(),
                Transfer::Fetch,
                &request.rack_id,
            ),
            context,
        }
    }

    /// The partitions that this broker has.
    pub(super) fn hosted(&self) -> impl Iterator<Item = &Rc<Partition>> {
        self.partitions
            .iter()
            .filter_map(|planned| planned.partition.as_ref().ok())
    }

    /// The expected number of partitions in the response. An incremental one usually holds only a
    /// few that have changed.
    pub(super) fn answer_capacity(&self) -> usize {
        const INCREMENT: usize = 16;
        match self.context.is_incremental() {
            true => self.partitions.len().min(INCREMENT),
            false => self.partitions.len(),
        }
    }

    /// Whether the response has to include this partition, because the client does not know its
    /// state yet.
    pub(super) fn has_changes(&self, nth: usize, told: &FetchablePartition) -> bool {
        self.context.has_changes(nth, told)
    }

    /// The error code for a topic that does not exist.
    pub(super) fn unknown_topic(&self) -> ErrorCode {
        if self.version >= TOPIC_IDS_FROM {
            ErrorCode::UnknownTopicId
        } else {
            ErrorCode::UnknownTopicOrPartition
        }
    }

    /// Whether a refused partition will soon have a leader that the response can name.
    pub(super) fn awaits_successor(&self, planned: &PlannedPartition, error: ErrorCode) -> bool {
        let is_misled = MISLED.contains(&error);
        let partition = planned.partition.as_ref().ok();
        is_misled && partition.is_some_and(|partition| self.is_succession_open(partition))
    }

    /// Whether any partition on this broker is between two leaders.
    pub(super) fn has_open_succession(&self) -> bool {
        succession::is_open(&self.shard)
            && self
                .hosted()
                .any(|partition| self.is_succession_open(partition))
    }

    fn is_succession_open(&self, partition: &Partition) -> bool {
        let Group {
            topic_id,
            partition,
        } = partition.group();
        succession::is_open_for(&self.shard, topic_id, partition)
    }

    /// How many bytes from the archive a response may have, unless its first records are larger. These bytes use
    /// memory until the client has received them. The limit keeps a client that is reading from being mistaken for
    /// a stalled one.
    pub(super) fn archived_bytes_max(&self) -> usize {
        self.shard.config().network.queued_max_response_bytes / 8
    }

    /// Whether there is enough in `result` to respond without waiting.
    pub(super) fn is_satisfied(&self, result: &PlanReadResult) -> bool {
        result.available_bytes >= self.bytes_min
            || result.urgent
            || self.partitions.iter().all(PlannedPartition::is_set_aside)
    }
}

impl Plan {
    /// Responds with the records that were found, or with none if the client is throttled.
    pub(super) fn answer(&self, mut call: Call, mut result: PlanReadResult) {
        if let Some(request) = &self.old_request {
            return converting::answer(self, request, call, result);
        }
        let response = if call.withholds(result.bytes) {
            self.throttled_response(&call.broker)
        } else {
            call.note_sources(std::mem::take(&mut result.sources));
            self.response(&call.broker, result)
        };
        call.reply(response);
    }

    pub(super) fn throttled_response(&self, broker: &Broker) -> FetchResponse {
        broker.fetch_sessions.borrow().throttled(&self.context)
    }

    /// The response with everything that was found.
    pub(super) fn response(&self, broker: &Broker, result: PlanReadResult) -> FetchResponse {
        let shard = &broker.shard;
        let mut response = FetchResponse::default();
        let mut hints = LeaderHints::default();
        let mut last_topic = None;
        let mut left = result.partitions.len();
        for (nth, found) in result.partitions {
            let planned = &self.partitions[nth];
            if let (Ok(partition), 1..) = (&planned.partition, found.bytes) {
                let bytes = found.bytes as u64;
                partition.traffic().fetched.add(found.records, bytes);
                partition.load().add_out(bytes);
                shard.count_client_bytes(partition, self.traffic_class, bytes);
                shard.counters().fetched.add(found.records, bytes);
            }
            let mut found = found.partition;
            self.hint_at_leader(shard, planned, &mut found, &mut hints);
            let topics = &mut response.topics;
            match topics.last_mut() {
                Some(last) if last_topic == Some(planned.nth_topic) => last.partitions.push(found),
                _ => {
                    let topic = &self.context.topics()[planned.nth_topic];
                    let mut partitions = Vec::with_capacity(left.min(topic.partitions.len()));
                    partitions.push(found);
                    topics.push(FetchableTopic {
                        name: topic.name.clone(),
                        topic_id: topic.topic_id,
                        partitions,
                    });
                }
            }
            last_topic = Some(planned.nth_topic);
            left -= 1;
        }
        response.node_endpoints = hints.into_endpoints();
        broker
            .fetch_sessions
            .borrow_mut()
            .finish(shard.clock.now(), &self.context, &mut response);
        response
    }

    /// Names the current leader to a client that asks the wrong broker, or knows an old epoch
    /// (KIP-951).
    fn hint_at_leader(
        &self,
        shard: &Shard,
        planned: &PlannedPartition,
        found: &mut FetchablePartition,
        hints: &mut LeaderHints,
    ) {
        let misled = MISLED.map(ErrorCode::code);
        if self.version < LEADER_HINTS_FROM || !misled.contains(&found.error_code) {
            return;
        }
        let topic = &self.context.topics()[planned.nth_topic];
        let index = PartitionIndex(planned.index);
        found.current_leader = hints.add(shard, self.origin, topic.topic_id, index);
    }
}

/// Refuses Kafka's followers, since none replicates from this cluster. Only followers send a replica
/// id.
fn check_is_consumer(call: &Call, request: &FetchRequest) -> Result<(), ErrorCode> {
    if request.replica_id < 0 {
        return Ok(());
    }
    let rights = &call.rights;
    match rights.allow(Operation::ClusterAction, Resource::CLUSTER) {
        true => Err(ErrorCode::NotLeaderOrFollower),
        false => Err(ErrorCode::TopicAuthorizationFailed),
    }
}

/// Plans all partitions of one topic. The topic is looked up only once: a consumer may request a
/// thousand of its partitions. Permissions are checked in every fetch of a session, so revoking one
/// ends a consumer's access with its next fetch.
fn add_topic(
    planned: &mut Vec<PlannedPartition>,
    call: &Call,
    request: &FetchRequest,
    (nth, topic): (usize, &FetchTopic),
    admitted: Result<(), ErrorCode>,
) {
    let shard = &call.broker.shard;
    let by_id = call.version() >= TOPIC_IDS_FROM;
    let by_rack = !request.rack_id.is_empty() && shard.config().fetch.rack_aware;
    let permitted = admitted.and_then(|()| {
        let id = by_id.then_some(topic.topic_id);
        lookup::check_permission(call, Operation::Read, id, &topic.name)
    });
    let topics = shard.topics.borrow();
    let found = match by_id {
        true => topics.by_id(topic.topic_id),
        false => topics.by_name(&topic.name),
    };
    for partition in &topic.partitions {
        let index = partition.partition;
        let hosted = permitted.and_then(|()| match found {
            Some(found) => lookup::of_topic(shard, found, index),
            None if by_id => lookup::by_id(shard, topic.topic_id, index),
            None => lookup::by_name(shard, &topic.name, index),
        });
        let nearby = match &hosted {
            Ok(hosted) if by_rack => {
                nearby::replica(shard, hosted, &request.rack_id, partition.fetch_offset)
            }
            _ => None,
        };
        planned.push(PlannedPartition::new(nth, partition, hosted, nearby));
    }
}

impl PlannedPartition {
    fn new(
        nth_topic: usize,
        partition: &FetchPartition,
        hosted: Result<Rc<Partition>, ErrorCode>,
        nearby: Option<NearbyReplica>,
    ) -> Self {
        Self {
            nth_topic,
            index: partition.partition,
            partition: hosted,
            nearby,
            fetch_offset: partition.fetch_offset,
            current_leader_epoch: partition.current_leader_epoch,
            last_fetched_epoch: partition.last_fetched_epoch,
            bytes_max: count(partition.partition_max_bytes),
            unreadable: Cell::new(false),
            archived: RefCell::default(),
        }
    }

    /// Whether the partition did not exist, or was forbidden, when the request arrived. As in Kafka,
    /// its error does not end the wait for the others: a consumer that keeps asking for it would never
    /// pause.
    pub(super) fn is_set_aside(&self) -> bool {
        matches!(
            self.partition,
            Err(ErrorCode::UnknownTopicOrPartition
                | ErrorCode::UnknownTopicId
                | ErrorCode::TopicAuthorizationFailed)
        )
    }

    /// Stores the result of loading records into memory: they are there now, or cannot be read.
    pub(super) fn populated(&self, populated: PopulateDone) {
        let Ok(partition) = &self.partition else {
            return;
        };
        let told = partition.driver_mut().log_mut().populated(populated);
        if let Err(error) = told {
            tracing::error!(partition = %partition.id(), %error,
                "a consumer requested records that cannot be read from the disk");
            self.unreadable.set(true);
        }
    }
}

/// A client's number of bytes or milliseconds; negative ones count as 0.
fn count(number: i32) -> usize {
    usize::try_from(number).unwrap_or(0)
}
