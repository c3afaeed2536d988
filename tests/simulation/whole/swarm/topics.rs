//! Kafka's requests that change topics, and the check that their responses are true.
//!
//! A response is judged only if no other command for the same name can have taken effect meanwhile.

use std::time::Duration;

use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::delete_records_request::{
    DeleteRecordsPartition, DeleteRecordsTopic,
};
use kafka_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use kafka_protocol::messages::{
    CreatePartitionsRequest, CreateTopicsRequest, DeleteRecordsRequest, DeleteTopicsRequest,
    ElectLeadersRequest, IncrementalAlterConfigsRequest,
};
use kafka_protocol::protocol::Request;
use klamm_metadata::{Duty, ResourceKind};
use klamm_model::TopicId;
use klamm_protocol::ErrorCode;
use tokio::time::{Instant, sleep};

use super::super::clients::{Client, error, text, topic_name};
use super::super::copying::{LOG_DIRS, moving_to};
use super::super::standing::METADATA;
use super::Swarm;
use super::model::Target;
use super::plan::{Feature, Step};
use super::workload::locate;

/// The timeout in the requests.
const TIMEOUT_MS: i32 = 10_000;
/// A working broker responds within this time, as long as a majority works.
const RESPONSE_TIME: Duration = Duration::from_secs(25);
/// Time until all brokers of a calm cluster know a change.
const SPREADING: Duration = Duration::from_secs(2);
/// A request with an unknown result has taken effect, if it ever does, when the faults have ended for this time.
const LATENESS: Duration = Duration::from_secs(60);

/// The commands that may change one thing.
#[derive(Default)]
pub(super) struct Commands {
    begun: u64,
    running: usize,
    /// Whether a command has ended with an unknown result. It may take effect at any later time.
    has_lost_one: bool,
}

/// One of [`Commands`].
pub(super) struct Attempt {
    number: u64,
    was_alone: bool,
}

impl Commands {
    pub(super) fn begin(&mut self) -> Attempt {
        self.begun += 1;
        self.running += 1;
        Attempt {
            number: self.begun,
            was_alone: self.running == 1 && !self.has_lost_one,
        }
    }

    /// Ends a command whose result is known. Returns whether no other one can have had an effect meanwhile.
    pub(super) fn end(&mut self, attempt: &Attempt) -> bool {
        self.running -= 1;
        self.is_alone(attempt)
    }

    pub(super) fn lose(&mut self) {
        self.running -= 1;
        self.has_lost_one = true;
    }

    fn is_alone(&self, attempt: &Attempt) -> bool {
        attempt.was_alone && attempt.number == self.begun
    }
}

/// A topic in the newest metadata.
#[derive(Debug, PartialEq)]
struct TopicState {
    id: TopicId,
    partitions: i32,
    replicas: usize,
    settings: std::collections::BTreeMap<String, String>,
}

impl TopicState {
    fn has_settings_of(&self, step: &Step) -> bool {
        let mut wanted = step.settings();
        wanted.all(|(name, value)| {
            self.settings
                .get(name)
                .is_some_and(|actual| actual == value)
        })
    }
}

/// What a command should do.
struct Expectation<'a> {
    /// Whether a topic in this state is a reason to refuse the command.
    may_refuse: &'a dyn Fn(Option<&TopicState>) -> bool,
    /// Whether a topic in this state shows the command's effect.
    is_done: &'a dyn Fn(Option<&TopicState>) -> bool,
}

/// Whether a request with this result may still take effect.
fn is_unknown(result: Option<ErrorCode>) -> bool {
    result.is_none_or(|error| error.is_retriable() && error != ErrorCode::UnknownTopicOrPartition)
}

impl Swarm {
    pub(super) async fn create(&self, step: &Step) {
        let settings = step.settings().map(|(name, value)| {
            CreatableTopicConfig::default()
                .with_name(text(name))
                .with_value(Some(text(value)))
        });
        let topic = CreatableTopic::default()
            .with_name(topic_name(step.text("topic")))
            .with_num_partitions(step.number("partitions"))
            .with_replication_factor(step.number("replicas"))
            .with_configs(settings.collect());
        let request = CreateTopicsRequest::default()
            .with_topics(vec![topic])
            .with_validate_only(step.is("dry", "yes"))
            .with_timeout_ms(TIMEOUT_MS);
        let expectation = Expectation {
            may_refuse: &|topic| {
                topic.is_some()
                    || self.lacks_brokers(step.number("replicas"))
                    || self.lacks_feature(step)
            },
            is_done: &|topic| {
                topic.is_some_and(|topic| {
                    topic.partitions == step.number::<i32>("partitions")
                        && topic.has_settings_of(step)
                })
            },
        };
        let sending = async { Some(self.ask_any(5, &request).await?.topics[0].error_code) };
        self.change(step, sending, expectation).await;
    }

    pub(super) async fn delete(&self, step: &Step) {
        let name = step.text("topic");
        let request = DeleteTopicsRequest::default()
            .with_topic_names(vec![topic_name(name)])
            .with_timeout_ms(TIMEOUT_MS);
        let expectation = Expectation {
            may_refuse: &|topic| topic.is_none(),
            is_done: &|topic| topic.is_none(),
        };
        let model = &self.world.model;
        let deletion = model.borrow_mut().begin_deletion(name, Target::Topic);
        let sending = async {
            // If the request succeeds, it has deleted this topic, or a later one with its name.
            let before = self.state_of(name);
            let response = self.ask_any(5, &request).await;
            let code = response.map(|response| response.responses[0].error_code);
            self.end_deletion(deletion, code.map(error));
            if let (Some(topic), Some(0)) = (before, code) {
                model
                    .borrow_mut()
                    .confirm_deletion(topic.id, self.world.wall());
            }
            code
        };
        self.change(step, sending, expectation).await;
    }

    pub(super) async fn configure(&self, step: &Step) {
        const TOPIC: i8 = 2;
        let settings = step.settings().map(|(name, value)| {
            AlterableConfig::default()
                .with_name(text(name))
                .with_value(Some(text(value)))
        });
        let resource = AlterConfigsResource::default()
            .with_resource_type(TOPIC)
            .with_resource_name(text(step.text("topic")))
            .with_configs(settings.collect());
        let request = IncrementalAlterConfigsRequest::default()
            .with_resources(vec![resource])
            .with_validate_only(step.is("dry", "yes"));
        let expectation = Expectation {
            may_refuse: &|topic| topic.is_none() || self.lacks_feature(step),
            is_done: &|topic| topic.is_some_and(|topic| topic.has_settings_of(step)),
        };
        let sending = async { Some(self.ask_any(1, &request).await?.responses[0].error_code) };
        self.change(step, sending, expectation).await;
    }

    pub(super) async fn grow(&self, step: &Step) {
        let count = step.number("partitions");
        let topic = CreatePartitionsTopic::default()
            .with_name(topic_name(step.text("topic")))
            .with_count(count)
            .with_assignments(None);
        let request = CreatePartitionsRequest::default()
            .with_topics(vec![topic])
            .with_validate_only(step.is("dry", "yes"))
            .with_timeout_ms(TIMEOUT_MS);
        let expectation = Expectation {
            may_refuse: &|topic| {
                topic.is_none_or(|topic| {
                    topic.partitions >= count || self.lacks_brokers(topic.replicas)
                }) || self.world.reassigns()
            },
            is_done: &|topic| topic.is_some_and(|topic| topic.partitions == count),
        };
        let sending = async { Some(self.ask_any(2, &request).await?.results[0].error_code) };
        self.change(step, sending, expectation).await;
    }

    pub(super) async fn delete_records(&self, step: &Step) {
        const HIGH_WATERMARK: i64 = -1;
        let name = step.text("topic");
        let partition = step.number("partition");
        let mut client = Client::new(&self.world, "operator");
        let located = locate(&mut client, name).await;
        let Some(leader) = located
            .into_iter()
            .find(|leader| leader.group.partition.0 == partition)
        else {
            return;
        };
        let model = &self.world.model;
        let end = model.borrow().end_of(leader.group);
        let acknowledged_end = model.borrow().acknowledged_end(leader.group);
        let offset =
            (!step.is("percent", "all")).then(|| end * step.number::<i64>("percent") / 100);
        let wanted = DeleteRecordsPartition::default()
            .with_partition_index(partition)
            .with_offset(offset.unwrap_or(HIGH_WATERMARK));
        let topic = DeleteRecordsTopic::default()
            .with_name(topic_name(name))
            .with_partitions(vec![wanted]);
        let request = DeleteRecordsRequest::default()
            .with_topics(vec![topic])
            .with_timeout_ms(TIMEOUT_MS);
        let before = offset.unwrap_or(i64::MAX);
        let deletion = model
            .borrow_mut()
            .begin_deletion(name, Target::Records { partition, before });
        let begun = Instant::now();
        // Before an upgrade is finalized, it has to reach each follower that still counts as in sync.
        let needs_only_majority = self.world.is_finalized_at(leader.place);
        let response = self.ask(leader.place, 2, &request).await;
        let result = response.map(|mut response| response.topics.remove(0).partitions.remove(0));
        let error = result.as_ref().map(|result| error(result.error_code));
        self.end_deletion(deletion, error);
        self.world.note(format!("operator: {step}: {error:?}"));
        let has_waited = begun.elapsed() >= Duration::from_millis(TIMEOUT_MS as u64);
        let could_succeed = match needs_only_majority {
            true => self.troubles.works_with_majority_since(leader.place, begun),
            false => self.troubles.is_calm_since(begun),
        };
        assert!(
            !has_waited || !could_succeed,
            "DeleteRecords times out although a majority works: {step}"
        );
        // The request names the topic, so it may have reached a later one with that name.
        let is_same_topic = self
            .state_of(name)
            .is_some_and(|topic| topic.id == leader.group.topic_id);
        if let (Some(result), Some(ErrorCode::None), true) = (result, error, is_same_topic) {
            let start = result.low_watermark;
            assert!(
                start >= offset.unwrap_or(acknowledged_end),
                "DeleteRecords succeeds without its effect: {step}"
            );
            let epoch = self.world.oracle.borrow().latest_epoch(leader.group);
            model.borrow_mut().tell_start(leader.group, epoch, start);
            tracing::debug!("a client is told that records are deleted");
        }
    }

    pub(super) async fn elect_leaders(&self, _: &Step) {
        let request = ElectLeadersRequest::default()
            .with_topic_partitions(None)
            .with_timeout_ms(TIMEOUT_MS);
        self.ask_any(2, &request).await;
    }

    /// Asks a broker to move its replica to its other log directory.
    pub(super) async fn move_directory(&self, step: &Step) {
        let place = step.place("broker");
        let name = step.text("topic");
        let index = step.number("partition");
        let mut replicas = self.world.replicas();
        let found = replicas.find(|(at, replica)| {
            *at == place && replica.id().topic.as_str() == name && replica.id().partition.0 == index
        });
        let broker = self.world.hosts[place].broker();
        let Some(((_, replica), broker)) = found.zip(broker) else {
            return;
        };
        let other = 1 - broker.shard().log_dirs.number_of(replica.id());
        // A broker that ends must not be kept alive by this command.
        drop((replicas, replica, broker));
        self.ask(place, 2, &moving_to(name, index, LOG_DIRS[other]))
            .await;
    }

    pub(super) fn end_deletion(&self, deletion: usize, result: Option<ErrorCode>) {
        let open_for = match is_unknown(result) {
            true => self.end() - Instant::now() + LATENESS,
            false => Duration::ZERO,
        };
        let until = self.world.wall().plus_millis(open_for.as_millis() as i64);
        self.world.model.borrow_mut().end_deletion(deletion, until);
    }

    /// Sends a request that changes a topic, and judges the error code of its response.
    async fn change(
        &self,
        step: &Step,
        sending: impl Future<Output = Option<i16>>,
        expectation: Expectation<'_>,
    ) {
        let name = step.text("topic");
        let commands = || {
            std::cell::RefMut::map(self.commands.borrow_mut(), |all| {
                all.entry(name.to_owned()).or_default()
            })
        };
        let attempt = commands().begin();
        let begun = Instant::now();
        let before = self.state_of(name);
        let had_excuse = (expectation.may_refuse)(before.as_ref());
        let result = sending.await.map(error);
        self.world.note(format!("operator: {step}: {result:?}"));
        if is_unknown(result) {
            return commands().lose();
        }
        if !commands().end(&attempt) {
            return;
        }
        let after = self.state_of(name);
        let is_calm = self.troubles.is_calm_since(begun);
        match result {
            _ if step.is("dry", "yes") => {
                assert_eq!(after, before, "a dry run changes a topic: {step}")
            }
            Some(ErrorCode::None) => {
                let is_done = (expectation.is_done)(after.as_ref());
                assert!(
                    is_done,
                    "a command succeeds without its effect: {step} leaves {after:?}"
                );
                sleep(SPREADING).await;
                let seen = locate(&mut Client::new(&self.world, "operator"), name).await;
                let is_judged = self.troubles.is_calm_since(begun) && commands().is_alone(&attempt);
                let is_seen = seen.iter().all(|leader| {
                    Some(leader.group.topic_id) == after.as_ref().map(|topic| topic.id)
                });
                assert!(
                    is_seen || !is_judged,
                    "a client does not see the effect of a command: {step}"
                );
            }
            // After a fault, a broker may have repeated the request, and met the effect of its first attempt.
            _ if !is_calm => {}
            _ => {
                assert_eq!(after, before, "a refused command changes a topic: {step}");
                let has_excuse = had_excuse || (expectation.may_refuse)(after.as_ref());
                // A current table needs a feature level that an upgraded cluster may not have yet.
                let is_too_new = self.plan.has(Feature::Released)
                    && step.is("klamm.table.current.enable", "true")
                    && result == Some(ErrorCode::UnsupportedVersion);
                assert!(
                    has_excuse || is_too_new,
                    "a command is refused without a reason: {step}: {result:?}"
                );
            }
        }
    }

    fn state_of(&self, name: &str) -> Option<TopicState> {
        let image = self.world.operator.image();
        let topic = image.topic(name)?;
        Some(TopicState {
            id: topic.id,
            partitions: topic.partitions.len() as i32,
            replicas: topic.replication_factor(),
            settings: image.configs(ResourceKind::Topic, name).clone(),
        })
    }

    /// Whether too few brokers take new replicas. A broker that only avoids leading takes them if no other can.
    fn lacks_brokers(&self, replicas: usize) -> bool {
        let image = self.world.operator.image();
        let takes_replicas = |id| matches!(image.duty(id), Duty::Full | Duty::Follows);
        image
            .brokers()
            .filter(|broker| takes_replicas(broker.id))
            .count()
            < replicas
    }

    /// Whether a step has a setting whose feature is off, as in a plan that has shrunk.
    fn lacks_feature(&self, step: &Step) -> bool {
        let lacks = |setting, feature| step.optional(setting).is_some() && !self.plan.has(feature);
        lacks("klamm.relay", Feature::Relay) || lacks("remote.storage.enable", Feature::Archive)
    }

    async fn ask_any<R: Request>(&self, version: i16, request: &R) -> Option<R::Response> {
        self.ask(self.world.any_broker(), version, request).await
    }

    /// Sends a request, and checks that a working broker does not leave it unanswered.
    async fn ask<R: Request>(
        &self,
        place: usize,
        version: i16,
        request: &R,
    ) -> Option<R::Response> {
        let mut client = Client::new(&self.world, "operator");
        let begun = Instant::now();
        let is_forwarded = self.world.leader_of(METADATA) != Some(place);
        client.send(place, version, request);
        let response = client.receive::<R>(place, version, RESPONSE_TIME).await;
        let troubles = &self.troubles;
        let excuses = [&troubles.impaired[place], &troubles.slowed, &troubles.stuck];
        // Without a majority, a request that names no timeout waits for the changes before it. So does each request
        // that is forwarded on the same connection.
        let may_wait = (R::KEY == IncrementalAlterConfigsRequest::KEY || is_forwarded)
            && troubles.majority_works_since() > Some(begun);
        assert!(
            begun.elapsed() < RESPONSE_TIME
                || may_wait
                || excuses.iter().any(|until| until.exceeds(begun)),
            "a working broker does not respond: {} at {}",
            std::any::type_name::<R>(),
            place + 1
        );
        response
    }
}
