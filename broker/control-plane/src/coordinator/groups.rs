//! Consumer groups and committed offsets, whose state is in `__consumer_offsets`.

use std::rc::Rc;
use std::time::Duration;

use klamm_coordinator::transactions::Producer;
use klamm_coordinator::{
    Assignor, Config, ConsumerConfig, CurrentTime, Effect, Event, GroupCoordinator, GroupError,
    Loader, MigrationPolicy, RecordOrigin, Reply, Request, TargetJob,
};
use klamm_data_plane::entropy;
use klamm_data_plane::partition::AckWhen;
use klamm_data_plane::shard::Shard;
use klamm_model::record_batch::Marker;
use klamm_model::{Instant, LeaderEpoch, RecordBatch};
use klamm_settings::{BrokerConfig, ConsumerGroupConfig};

use super::catalog::Catalogs;
use super::load::{INFLATED_BYTES_MAX, LoadError, Replay};
use super::machine::{Input, Machine, Output, Unavailability};
use super::served_log::{CoordinatorHandle, now};

impl Machine for GroupCoordinator {
    const SUBJECT: &'static str = "groups";

    type Loader = Loader;
    type Request = Request;
    type Reply = Reply;
    type Event = Event;
    type Effect = Effect;
    type Special = TargetJob;
    type Context = Rc<Catalogs>;

    fn begin(
        loader: Loader,
        catalogs: &Rc<Catalogs>,
        shard: &Shard,
        _epoch: LeaderEpoch,
        effects: &mut Vec<Effect>,
    ) -> Self {
        let config = config_of(&shard.config());
        let catalog = catalogs.current(shard);
        loader.finish(
            config,
            catalog,
            entropy::random_bytes(),
            now(shard),
            effects,
        )
    }

    fn handle(&mut self, now: CurrentTime, event: Event, effects: &mut Vec<Effect>) {
        Self::handle(self, now, event, effects);
    }

    fn next_deadline(&self) -> Option<Instant> {
        Self::next_deadline(self)
    }

    fn output(effect: Effect) -> Output<Reply, TargetJob> {
        match effect {
            Effect::Reply { token, reply } => Output::Reply { token, reply },
            Effect::Notice(notice) => Output::Notice(notice),
            Effect::Compute(job) => Output::Special(job),
            Effect::Append {
                append_id,
                records,
                producer,
            } => Output::Append {
                append_id,
                records,
                producer,
                when: AckWhen::Visible,
            },
        }
    }

    fn perform(_: &Rc<Catalogs>, coordinator: CoordinatorHandle<Self>, job: TargetJob) {
        coordinator.compute(move || Event::Computed(job.run()));
    }

    fn refusal(request: &Request, reason: Unavailability) -> Reply {
        request.refused(reason.into())
    }

    /// `offsets.commit.timeout.ms`, for requests that wait only for the log.
    fn time_limit(request: &Request, shard: &Shard) -> Option<(Duration, Reply)> {
        match request {
            Request::OffsetCommit(_)
            | Request::TxnOffsetCommit(_)
            | Request::OffsetDelete(_)
            | Request::Share { .. }
            | Request::DeleteGroup { .. } => {
                let reply = request.refused(GroupError::CoordinatorNotAvailable);
                Some((shard.config().offsets.commit_timeout, reply))
            }
            Request::Join(_)
            | Request::Sync(_)
            | Request::Heartbeat(_)
            | Request::Leave(_)
            | Request::ConsumerHeartbeat(_)
            | Request::ShareHeartbeat(_)
            | Request::StreamsHeartbeat(_) => None,
        }
    }
}

impl From<Input<Request>> for Event {
    fn from(input: Input<Request>) -> Self {
        match input {
            Input::Request { token, request } => Self::Request { token, request },
            Input::Appended { append_id, result } => Self::Appended { append_id, result },
            Input::DeadlineReached => Self::DeadlineReached,
            Input::Resigned => Self::Resigned,
        }
    }
}

impl From<Unavailability> for GroupError {
    fn from(reason: Unavailability) -> Self {
        match reason {
            Unavailability::Loading => Self::CoordinatorLoadInProgress,
            Unavailability::Elsewhere => Self::NotCoordinator,
        }
    }
}

impl Replay for Loader {
    fn replay(&mut self, batch: &RecordBatch) -> Result<(), LoadError> {
        let header = batch.header();
        let producer = Producer {
            id: header.producer_id(),
            epoch: header.producer_epoch(),
        };
        if header.is_control() {
            if let Some(marker) = Marker::read(batch) {
                self.end_transaction(producer.id, !marker.aborts, header.base_offset());
            }
            return Ok(());
        }
        let producer = header.is_transactional().then_some(producer);
        for record in batch.records(INFLATED_BYTES_MAX)? {
            let record = record?;
            let origin = RecordOrigin {
                offset: record.offset,
                timestamp: record.timestamp,
                producer,
            };
            Self::replay(self, origin, record.key.as_deref(), record.value.as_deref())?;
        }
        Ok(())
    }
}

fn config_of(config: &BrokerConfig) -> Config {
    let millis = |duration: Duration| i32::try_from(duration.as_millis()).unwrap_or(i32::MAX);
    Config {
        session_timeout_min_ms: millis(config.groups.min_session_timeout),
        session_timeout_max_ms: millis(config.groups.max_session_timeout),
        initial_rebalance_delay: config.groups.initial_rebalance_delay,
        group_max_size: config.groups.max_size,
        offset_metadata_max: config.offsets.metadata_max_bytes,
        offsets_retention: config.offsets.retention,
        offsets_retention_check_interval: config.offsets.retention_check_interval,
        share_max_size: config.groups.share.max_size,
        streams_max_size: config.groups.streams_max_size,
        consumer: consumer_config_of(&config.groups.consumer),
    }
}

fn consumer_config_of(config: &ConsumerGroupConfig) -> ConsumerConfig {
    let assignors = config.assignors.iter().map(|name| match *name {
        "range" => Assignor::Range,
        _ => Assignor::Uniform,
    });
    ConsumerConfig {
        max_size: config.max_size,
        assignors: assignors.collect(),
        migration: match config.migration_policy.as_str() {
            "upgrade" => MigrationPolicy::Upgrade,
            "downgrade" => MigrationPolicy::Downgrade,
            "disabled" => MigrationPolicy::Disabled,
            _ => MigrationPolicy::Bidirectional,
        },
        regex_refresh_interval: config.regex_refresh_interval,
    }
}
