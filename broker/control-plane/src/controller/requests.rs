//! Requests of brokers to the controller: how they are sent, and how the controller handles them.

use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use klamm_coordinator::OFFSETS_TOPIC;
use klamm_coordinator::transactions::TRANSACTIONS_TOPIC;
use klamm_data_plane::peer::{Answer, Group, Request};
use klamm_data_plane::shard::lost_cluster;
use klamm_data_plane::tasks;
use klamm_metadata::controller::{NewTopic, ScramUpsertion};
use klamm_metadata::{Decision, MetadataRecord, Refusal, Registration};
use klamm_model::{BrokerId, Offset, ProducerId, TopicId, TopicName};
use klamm_protocol::ErrorCode;
use klamm_settings::LostClusterPolicy;
use tokio::time::Instant;

use super::Controller;
use super::change;
use super::internal_topics::{self, Extent};
use super::producer_ids::first_after_lost_cluster;
use super::removal::{Guard, unregister};

/// How long to look for a controller.
const CONTROLLER_TIMEOUT: Duration = Duration::from_secs(10);
/// The message for clients and operators if no broker can decide.
pub const NO_CONTROLLER: &str =
    "there is no controller: a majority of the brokers that vote on the metadata must be running";
/// The pause between two attempts, if nothing happens in the meantime.
const PAUSE: Duration = Duration::from_millis(50);

/// Sends a request to the current controller, which may be this broker.
///
/// # Errors
/// The controller's refusal, or that there is no controller.
pub fn ask(
    controller: &Rc<Controller>,
    request: Request,
) -> LocalBoxFuture<'_, Result<Answer, ControllerRefusal>> {
    Box::pin(
        async move { ask_with(controller, &request, || answer(controller, request.clone())).await },
    )
}

/// Like [`ask`], for a request that a higher layer handles. `answer_here` is called if this broker
/// is the controller.
pub async fn ask_with<F: Future<Output = Answer>>(
    controller: &Controller,
    request: &Request,
    answer_here: impl Fn() -> F,
) -> Result<Answer, ControllerRefusal> {
    let deadline = Instant::now() + CONTROLLER_TIMEOUT;
    while Instant::now() < deadline {
        let answered = match controller.shard.is_controller() {
            true => Some(answer_here().await),
            false => {
                let time_left = deadline.saturating_duration_since(Instant::now());
                controller
                    .shard
                    .peers
                    .ask_controller(request, time_left)
                    .await
                    .ok()
            }
        };
        match answered {
            Some(Answer::Refused { code, reason }) => {
                return Err(ControllerRefusal { code, reason });
            }
            Some(Answer::NotController { .. }) | None => {
                controller.shard.peers.wait_for_change(PAUSE).await
            }
            Some(answer) => return Ok(answer),
        }
    }
    Err(ControllerRefusal::no_controller())
}

/// Why the controller has refused a request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct ControllerRefusal {
    /// Kafka's error code.
    pub code: i16,
    /// The message for clients and operators.
    pub reason: String,
}

impl ControllerRefusal {
    fn no_controller() -> Self {
        Self {
            code: ErrorCode::NotController.code(),
            reason: NO_CONTROLLER.to_owned(),
        }
    }

    /// The refusal in an answer, if it is one.
    pub fn of(answer: Answer) -> Option<Self> {
        match answer {
            Answer::Refused { code, reason } => Some(Self { code, reason }),
            _ => None,
        }
    }

    /// Whether retrying is pointless.
    pub fn is_final(&self) -> bool {
        let transient = [
            ErrorCode::NotController,
            ErrorCode::RequestTimedOut,
            ErrorCode::KafkaStorageError,
            ErrorCode::UnknownServerError,
        ];
        transient.iter().all(|error| self.code != error.code())
    }

    /// The error code for clients.
    pub fn error(&self) -> ErrorCode {
        ErrorCode::from_code(self.code).unwrap_or(ErrorCode::UnknownServerError)
    }
}

/// Handles a broker's request, on the controller.
pub fn answer(controller: &Rc<Controller>, request: Request) -> LocalBoxFuture<'_, Answer> {
    Box::pin(async move {
        let answered = match request {
            Request::Admit { node_id } => admit(controller, node_id).await,
            Request::Register(MetadataRecord::ScramCredential {
                user,
                mechanism,
                credential: Some(credential),
            }) => {
                let credential = Ok((mechanism, credential));
                reset_password(controller, ScramUpsertion { user, credential }).await
            }
            Request::Register(record) => register(controller, record).await,
            Request::ProducerIds => allocate_producer_ids(controller).await,
            Request::CreateOnFirstUse(names) => create_on_first_use(controller, &names).await,
            Request::CreateTopic(topic) => create_if_missing(controller, topic).await,
            Request::Reassigned { group, members } => {
                super::completions::complete(controller, group, members).await
            }
            Request::Unregister(broker) => unregister(controller, broker, Guard::Majorities).await,
            Request::ElectUncleanly(group) => super::unclean::elect(controller, group).await,
            Request::AllowFounding { .. }
            | Request::HandOver { .. }
            | Request::SetLogStart { .. }
            | Request::MakeRoom { .. }
            | Request::ReportLog(_)
            | Request::Enlist(_)
            | Request::Mark(_)
            | Request::Settle(_)
            | Request::ShareState(_)
            | Request::Append(..)
            | Request::Mirror(_)
            | Request::DatePositions(_)
            | Request::MqttSessions(_)
            | Request::Schemas(_)
            | Request::RebuildTable(..)
            | Request::CommitTable(..)
            | Request::Report
            | Request::Admin(_)
            | Request::Operate(_)
            | Request::ReadClock
            | Request::ListLinks
            | Request::ReadBatches { .. }
            | Request::CheckLogs
            | Request::ProbeDisks
            | Request::CompareTopics(_)
            | Request::SuspectLog(_)
            | Request::ListStarts { .. }
            | Request::FindToken(_)
            | Request::MetadataStart
            | Request::ContinueAlone(_)
            | Request::SkipToArchiveEnd(_)
            | Request::AwaitKnown { .. } => Ok(Answer::Refused {
                code: ErrorCode::InvalidRequest.code(),
                reason: "the controller does not handle this request".to_owned(),
            }),
        };
        settled(answered)
    })
}

/// The answer to a request that the controller has handled, or has failed to.
pub fn settled(answered: Result<Answer, ErrorCode>) -> Answer {
    match answered {
        Ok(answer) => answer,
        Err(ErrorCode::NotController) => Answer::NotController { controller: None },
        Err(error) => Answer::Refused {
            code: error.code(),
            reason: error.message().to_owned(),
        },
    }
}

pub(super) fn refused(refusal: &Refusal) -> Answer {
    Answer::Refused {
        code: refusal.code(),
        reason: refusal.to_string(),
    }
}

/// Makes a change; a refusal becomes the reply.
pub(super) async fn decide(
    controller: &Rc<Controller>,
    decide: impl FnOnce(&mut klamm_metadata::Controller<'_>) -> Result<Decision<Answer>, Refusal>,
) -> Result<Answer, ErrorCode> {
    change(controller, |decider| {
        decide(decider).unwrap_or_else(|refusal| Decision {
            records: Vec::new(),
            reply: refused(&refusal),
        })
    })
    .await
}

async fn admit(
    controller: &Rc<Controller>,
    node_id: Option<BrokerId>,
) -> Result<Answer, ErrorCode> {
    // The founder writes the first users together with the id. If another broker could become the
    // controller before that, a crash would leave the cluster without them.
    if controller.shard.image().cluster_id().is_none() {
        return Err(ErrorCode::NotController);
    }
    let cluster_id = controller.shard.peers.own().cluster_id.clone();
    decide(controller, |decider| {
        let Decision { records, reply } = decider.admit_broker(node_id)?;
        Ok(Decision {
            records,
            reply: Answer::Admitted {
                cluster_id,
                broker: reply,
            },
        })
    })
    .await
}

async fn register(
    controller: &Rc<Controller>,
    record: MetadataRecord,
) -> Result<Answer, ErrorCode> {
    let MetadataRecord::RegisterBroker {
        id,
        incarnation,
        disks,
        peer,
        rack,
        listeners,
        version,
    } = record
    else {
        return Err(ErrorCode::InvalidRequest);
    };
    let registration = Registration {
        id: Some(id),
        incarnation: incarnation.unwrap_or(TopicId::ZERO),
        disks,
        peer,
        rack,
        listeners,
        version,
    };
    decide(controller, |decider| {
        let Decision { records, .. } = decider.register_broker(registration)?;
        Ok(Decision {
            records,
            reply: Answer::Done,
        })
    })
    .await
}

async fn reset_password(
    controller: &Rc<Controller>,
    upsertion: ScramUpsertion,
) -> Result<Answer, ErrorCode> {
    decide(controller, |decider| {
        let Decision { records, reply } = decider.alter_user_scram_credentials(&[], &[upsertion]);
        reply.into_iter().try_for_each(|(_, outcome)| outcome)?;
        Ok(Decision {
            records,
            reply: Answer::Done,
        })
    })
    .await
}

async fn allocate_producer_ids(controller: &Rc<Controller>) -> Result<Answer, ErrorCode> {
    if lost_cluster::is_awaited(&controller.shard) {
        return Err(ErrorCode::CoordinatorLoadInProgress);
    }
    if may_follow_lost_cluster(controller) {
        skip_used_producer_ids(controller).await?;
    }
    decide(controller, |decider| {
        let Decision {
            records,
            reply: Range { start, end },
        } = decider.allocate_producer_ids()?;
        Ok(Decision {
            records,
            reply: Answer::ProducerIds {
                start: start.0,
                end: end.0,
            },
        })
    })
    .await
}

/// Whether this cluster has no producers yet, and was told to start without checking the archive for
/// a lost cluster.
fn may_follow_lost_cluster(controller: &Controller) -> bool {
    let archive = &controller.shard.config().archive;
    let is_unchecked = archive.lost_cluster == LostClusterPolicy::Leave && archive.place.is_some();
    is_unchecked && controller.shard.image().next_producer_id() == ProducerId(0)
}

/// Ensures that new producers do not get the ids of producers of a lost cluster.
pub fn skip_used_producer_ids(
    controller: &Rc<Controller>,
) -> LocalBoxFuture<'_, Result<(), ErrorCode>> {
    Box::pin(async move {
        let first = first_after_lost_cluster(controller.shard.clock.wall());
        change(controller, |decider| Decision {
            records: Vec::from_iter(decider.skip_producer_ids(first)),
            reply: (),
        })
        .await
    })
}

/// Creates those topics that do not exist yet. Kafka's internal topics get their own settings, all
/// others the broker's defaults.
async fn create_on_first_use(
    controller: &Rc<Controller>,
    names: &[String],
) -> Result<Answer, ErrorCode> {
    if lost_cluster::is_awaited(&controller.shard) {
        return Ok(Answer::Created(Vec::new()));
    }
    await_founders(controller).await;
    let config = controller.shard.config();
    let brokers = controller
        .shard
        .image()
        .open_broker_count()
        .max(config.founders());
    let extent = Extent {
        brokers,
        partitions_affordable: controller.shard.partitions_affordable,
    };
    let topics: Vec<_> = names
        .iter()
        .map(|name| match name.as_str() {
            OFFSETS_TOPIC => internal_topics::offsets_topic(&config.offsets, extent),
            TRANSACTIONS_TOPIC => internal_topics::transactions_topic(&config.transactions, extent),
            other => NewTopic::with_defaults(other),
        })
        .collect();
    let decided = change(controller, |decider| decider.create_topics(&topics, false));
    let outcomes = decided.await?;
    super::warnings::of_two_replicas(&outcomes);
    for (topic, outcome) in outcomes {
        // As with Kafka, clients only learn that the topic does not exist.
        if let Err(refusal) = outcome
            && !matches!(refusal, Refusal::TopicExists(_))
            && let Some(times) = controller.not_created.count(controller.shard.clock.now())
        {
            tracing::warn!(topic, times, %refusal, "topic was not created on first use");
        }
    }
    let image = controller.shard.image();
    let existing = names.iter().filter(|name| image.topic(name).is_some());
    Ok(Answer::Created(existing.cloned().collect()))
}

async fn create_if_missing(
    controller: &Rc<Controller>,
    topic: NewTopic,
) -> Result<Answer, ErrorCode> {
    let outcomes =
        super::change_topics(controller, |decider| decider.create_topics(&[topic], false)).await?;
    super::warnings::of_two_replicas(&outcomes);
    Ok(
        match outcomes
            .iter()
            .find_map(|(_, outcome)| outcome.as_ref().err())
        {
            None | Some(Refusal::TopicExists(_)) => Answer::Done,
            Some(refusal) => refused(refusal),
        },
    )
}

/// How long after its start a controller waits for the other founders of its cluster.
const FOUNDING_TIME: Duration = Duration::from_secs(10);

/// Waits until all brokers that form a new cluster have registered. Before, topics would get too few
/// replicas or none at all, although the other brokers are running.
pub fn await_founders(controller: &Controller) -> LocalBoxFuture<'_, ()> {
    Box::pin(async move {
        let shard = &controller.shard;
        let founders = shard.config().founders();
        let end = controller.started + FOUNDING_TIME;
        while shard.image().broker_count() < founders && shard.clock.now() < end {
            shard.peers.wait_for_change(PAUSE).await;
        }
    })
}

// ---- Requests of this broker ----

/// Requests a block of producer ids that no other broker gets.
pub fn take_producer_ids(controller: &Rc<Controller>) -> LocalBoxFuture<'_, Option<Range<i64>>> {
    Box::pin(async move {
        match ask(controller, Request::ProducerIds).await {
            Ok(Answer::ProducerIds { start, end }) => Some(start..end),
            Ok(_) => None,
            Err(refused) => {
                tracing::error!(%refused, "cannot allocate a producer id");
                None
            }
        }
    })
}

/// Creates a topic that a group needs, unless it exists.
pub fn create_topic(
    controller: &Rc<Controller>,
    topic: NewTopic,
) -> LocalBoxFuture<'_, Result<(), ControllerRefusal>> {
    Box::pin(async move { ask(controller, Request::CreateTopic(topic)).await.map(drop) })
}

/// How long a response waits for new topics. Responses to later requests of the connection, such as
/// fetches, wait behind it.
const CREATION_TIME: Duration = Duration::from_secs(3);

/// Requests the creation of those topics that do not exist yet, and waits a moment for their leaders.
/// Continues if it takes longer, so that the client finds the topics when it retries.
pub fn auto_create(controller: &Rc<Controller>, names: Vec<TopicName>) -> LocalBoxFuture<'_, ()> {
    Box::pin(async move {
        let controller = controller.clone();
        let creating = tasks::spawn(async move { create_and_wait(&controller, &names).await });
        tokio::time::timeout(CREATION_TIME, creating).await.ok();
    })
}

/// Does nothing while there is no controller.
async fn create_and_wait(controller: &Rc<Controller>, names: &[TopicName]) {
    if lost_cluster::is_awaited(&controller.shard) || !controller.can_be_asked() {
        return;
    }
    let request = names.iter().map(|name| name.as_str().to_owned()).collect();
    match ask(controller, Request::CreateOnFirstUse(request)).await {
        Ok(Answer::Created(names)) => await_leaders(controller, &names).await,
        Ok(_) => {}
        Err(refused) => tracing::warn!(%refused, "topics cannot be created on first use"),
    }
}

/// How long the creation of a topic waits until all its partitions have leaders.
const ELECTION_TIME: Duration = Duration::from_secs(2);

/// How long a change waits until all reachable brokers know it.
const PROPAGATION_TIMEOUT: Duration = Duration::from_millis(500);

/// Waits until all reachable brokers know the metadata below `offset`, so that a client can ask any
/// of them next and find the change.
pub(super) async fn await_spread(controller: &Rc<Controller>, offset: Offset) {
    let partition = controller.shard.metadata();
    let now = controller.shard.clock.now();
    partition.drive(|driver, outcomes| driver.announce(now, outcomes));
    controller.shard.handle_pending(partition);
    controller.shard.peers.flush();
    let request = Request::AwaitKnown {
        offset: offset.get(),
        topics: Vec::new(),
    };
    let peers = &controller.shard.peers;
    // Slower brokers learn of the change later.
    peers
        .ask_each(peers.alive(), &request, PROPAGATION_TIMEOUT)
        .await;
}

/// Waits until this broker knows the metadata below `offset`, and the leaders of the topics.
pub fn await_known<'a>(
    controller: &'a Rc<Controller>,
    offset: i64,
    topics: &'a [String],
) -> LocalBoxFuture<'a, ()> {
    Box::pin(async move {
        if let Some(offset) = Offset::checked(offset) {
            let applied = controller.applied(offset);
            tokio::time::timeout(ELECTION_TIME, applied).await.ok();
        }
        await_leaders_here(controller, topics).await;
    })
}

/// Waits until all reachable brokers know leaders for all partitions of these topics. The wait is
/// short; it exists because some clients give up on a partition without a leader.
pub fn await_leaders<'a>(
    controller: &'a Rc<Controller>,
    names: &'a [String],
) -> LocalBoxFuture<'a, ()> {
    Box::pin(async move {
        await_leaders_here(controller, names).await;
        let request = Request::AwaitKnown {
            offset: 0,
            topics: names.to_vec(),
        };
        let peers = &controller.shard.peers;
        peers
            .ask_each(peers.alive(), &request, PROPAGATION_TIMEOUT)
            .await;
    })
}

async fn await_leaders_here(controller: &Rc<Controller>, names: &[String]) {
    let deadline = Instant::now() + ELECTION_TIME;
    while Instant::now() < deadline && !names.iter().all(|name| is_led(controller, name)) {
        controller.shard.peers.wait_for_change(PAUSE).await;
    }
}

fn is_led(controller: &Controller, name: &str) -> bool {
    let image = controller.shard.image();
    let Some(topic) = image.topic(name) else {
        return false;
    };
    let led = |partition| {
        let group = Group {
            topic_id: topic.id,
            partition,
        };
        controller.shard.peers.leader(group).is_some()
    };
    topic.partition_indexes().all(led)
}
