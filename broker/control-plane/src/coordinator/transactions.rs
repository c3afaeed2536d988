//! Transactions, whose state is in `__transaction_state`.

mod enlisting;
mod markers;
mod marking;
pub mod settling;

use std::rc::Rc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use klamm_coordinator::transactions::{
    Config, Durability, Effect, Enlist, Event, Loader, Producer, Reply, Request, SettleRequest,
    TRANSACTIONS_TOPIC, TransactionCoordinator, TransactionError, TransactionState,
    TransactionVersion,
};
use klamm_coordinator::{CurrentTime, GroupCoordinator, transactions};
use klamm_data_plane::partition::AckWhen;
use klamm_data_plane::peer::{self, Group};
use klamm_data_plane::shard::Shard;
use klamm_data_plane::shard::lost_cluster;
use klamm_data_plane::tasks;
use klamm_model::record_batch::RecordBatch;
use klamm_model::{BrokerId, Instant, LeaderEpoch, Timestamp, TopicName, TopicPartition};
use klamm_settings::TransactionsConfig;
use tokio::sync::oneshot;

use super::load::{INFLATED_BYTES_MAX, LoadError, Replay};
use super::machine::{Input, Machine, Output, Unavailability};
use super::served_log::{CoordinatorHandle, now};
use super::served_topic::{ServedTopic, place_of};
use crate::controller::Controller;

pub use self::enlisting::{Enlistments, Resume, error_of};
use self::markers::Markers;
use self::settling::TransactionWatch;

/// How long to wait for another broker that adds a partition to a transaction, or writes a marker. It may have to wait
/// for several fsyncs of slow disks. Both requests can be repeated.
const PEER_TIMEOUT: Duration = Duration::from_secs(30);

/// The coordinators of transactions on this broker.
pub struct Transactions {
    shard: Rc<Shard>,
    pub(super) served: ServedTopic<TransactionCoordinator>,
    pub(crate) enlisting: Rc<Enlistments>,
    /// Writes markers to the partitions that this broker leads.
    pub markers: Rc<Markers>,
    controller: Rc<Controller>,
    settling: TransactionWatch,
}

/// The broker's services that the coordinators' effects need.
#[derive(Clone)]
pub(super) struct Context {
    controller: Rc<Controller>,
    markers: Rc<Markers>,
}

/// An effect that only coordinators of transactions have.
pub(super) enum TransactionEffect {
    WantProducerIds { count: usize },
    Mark(transactions::Markers),
}

impl Transactions {
    pub(super) fn new(
        controller: &Rc<Controller>,
        groups: Rc<ServedTopic<GroupCoordinator>>,
    ) -> Self {
        let shard = controller.shard.clone();
        let enlisting = Rc::new(Enlistments::default());
        let markers = Rc::new(Markers {
            shard: shard.clone(),
            enlisting: enlisting.clone(),
            groups,
        });
        let context = Context {
            controller: controller.clone(),
            markers: markers.clone(),
        };
        Self {
            served: ServedTopic::new(TRANSACTIONS_TOPIC, shard.clone(), context),
            shard,
            enlisting,
            markers,
            controller: controller.clone(),
            settling: TransactionWatch::default(),
        }
    }

    /// Hands a request to the coordinator of its transactional id. `respond` is called once, now or
    /// later.
    pub fn request(&self, request: Request, respond: impl FnOnce(Reply) + 'static) {
        self.hand_over(request, Box::new(respond));
    }

    /// Not generic, because each caller's crate would compile the coordinator's whole `ServedLog` again.
    fn hand_over(&self, request: Request, respond: Box<dyn FnOnce(Reply)>) {
        if request.transactional_id().is_empty() {
            return respond(request.refused(TransactionError::InvalidRequest));
        }
        if lost_cluster::is_awaited(&self.shard) {
            return respond(request.refused(TransactionError::CoordinatorNotAvailable));
        }
        match self.served.find(request.transactional_id()) {
            Some(served) => served.request(request, respond),
            None => respond(request.refused(TransactionError::NotCoordinator)),
        }
    }

    /// The other broker that coordinates a transactional id; `None` if it is this one, or unknown.
    fn remote_coordinator(&self, transactional_id: &str) -> Option<BrokerId> {
        let (topic_id, partition) = place_of(&self.shard, TRANSACTIONS_TOPIC, transactional_id)?;
        let group = Group {
            topic_id,
            partition,
        };
        let leader = self.shard.peers.leader(group)?.broker;
        (leader != self.shard.node_id).then_some(leader)
    }

    /// Sends a request to the coordinators on another broker.
    async fn ask(&self, broker: BrokerId, request: &peer::Request) -> Result<(), TransactionError> {
        match self.shard.peers.ask(broker, request, PEER_TIMEOUT).await {
            Ok(peer::Answer::Done) => Ok(()),
            Ok(peer::Answer::Refused { code, .. }) => Err(TransactionError::from_code(code)),
            _ => Err(TransactionError::NotCoordinator),
        }
    }

    /// Adds a partition that another broker leads to a transaction.
    pub fn enlist_for(
        &self,
        asked: peer::Enlist,
    ) -> LocalBoxFuture<'_, Result<(), TransactionError>> {
        Box::pin(async move {
            let topic = TopicName::new(&asked.topic);
            let topic = topic.map_err(|_| TransactionError::UnknownTopicOrPartition)?;
            let request = Request::Enlist(Enlist {
                transactional_id: asked.transactional_id,
                producer: Producer {
                    id: asked.producer.0,
                    epoch: asked.producer.1,
                },
                partitions: vec![TopicPartition::new(topic, asked.partition)],
                verify_only: asked.verify_only,
                version: match asked.verify_only {
                    true => TransactionVersion::V1,
                    false => TransactionVersion::V2,
                },
            });
            let (sender, receiver) = oneshot::channel();
            self.request(request, |reply| {
                sender.send(enlisting::error_of(reply)).ok();
            });
            match receiver.await {
                Ok(None) => Ok(()),
                Ok(Some(error)) => Err(error),
                Err(_) => Err(TransactionError::NotCoordinator),
            }
        })
    }

    /// Ends a transaction in a partition that has lost its marker. Refused with
    /// TRANSACTIONAL_ID_NOT_FOUND if none of the given coordinators knows the producer.
    pub fn settle_for(
        &self,
        asked: peer::SettleRequest,
    ) -> LocalBoxFuture<'_, Result<(), TransactionError>> {
        Box::pin(async move {
            let topic = TopicName::new(&asked.topic);
            let topic = topic.map_err(|_| TransactionError::UnknownTopicOrPartition)?;
            let (producer_id, epoch) = asked.producer;
            for index in asked.coordinators {
                let served = self.served.at(index);
                let served = served.ok_or(TransactionError::NotCoordinator)?;
                let owner =
                    served.read(|coordinator| coordinator.owner(producer_id).map(str::to_owned));
                let Some(transactional_id) = owner? else {
                    continue;
                };
                let request = Request::Settle(SettleRequest {
                    transactional_id,
                    producer: Producer {
                        id: producer_id,
                        epoch,
                    },
                    partition: TopicPartition::new(topic, asked.partition),
                });
                let (sender, receiver) = oneshot::channel();
                let respond = move |reply| drop(sender.send(reply));
                served.request(request, Box::new(respond));
                return match receiver.await {
                    Ok(Reply::Settle(settled)) => settled,
                    _ => Err(TransactionError::NotCoordinator),
                };
            }
            Err(TransactionError::TransactionalIdNotFound)
        })
    }

    /// Calls `read` with the coordinator of a transactional id.
    pub fn read<T>(
        &self,
        transactional_id: &str,
        read: impl FnOnce(&TransactionCoordinator) -> T,
    ) -> Result<T, TransactionError> {
        let served = self.served.find(transactional_id);
        let served = served.ok_or(TransactionError::NotCoordinator)?;
        served.read(read).map_err(TransactionError::from)
    }

    /// Calls `visit` with the state and the start of each transaction that this broker coordinates.
    /// Other tasks run in between.
    pub async fn for_each(&self, mut visit: impl FnMut(TransactionState, Option<Timestamp>)) {
        for served in self.served.all() {
            served.peek(|coordinator| {
                let states = coordinator.states();
                states.for_each(|(state, started)| visit(state, started));
            });
            tokio::task::yield_now().await;
        }
    }

    /// Calls `read` with all coordinators on this broker. One that is still loading causes an error.
    pub fn read_all<T>(
        &self,
        read: impl Fn(&TransactionCoordinator) -> T,
    ) -> Result<Vec<T>, TransactionError> {
        let read = self
            .served
            .all()
            .into_iter()
            .map(|served| served.read(&read));
        let active = read.filter(|read| !matches!(read, Err(Unavailability::Elsewhere)));
        Ok(active.collect::<Result<_, _>>()?)
    }
}

impl Machine for TransactionCoordinator {
    const SUBJECT: &'static str = "transactions";

    type Loader = Loader;
    type Request = Request;
    type Reply = Reply;
    type Event = Event;
    type Effect = Effect;
    type Special = TransactionEffect;
    type Context = Context;

    fn begin(
        loader: Loader,
        _: &Context,
        shard: &Shard,
        epoch: LeaderEpoch,
        effects: &mut Vec<Effect>,
    ) -> Self {
        let config = config_of(&shard.config().transactions);
        loader.finish(config, epoch.0, now(shard), effects)
    }

    fn handle(&mut self, now: CurrentTime, event: Event, effects: &mut Vec<Effect>) {
        Self::handle(self, now, event, effects);
    }

    fn next_deadline(&self) -> Option<Instant> {
        Self::next_deadline(self)
    }

    fn output(effect: Effect) -> Output<Reply, TransactionEffect> {
        match effect {
            Effect::Reply { token, reply } => Output::Reply { token, reply },
            Effect::Notice(notice) => Output::Notice(notice),
            Effect::Append {
                append_id,
                records,
                when,
            } => Output::Append {
                append_id,
                records,
                producer: None,
                when: match when {
                    Durability::Visible => AckWhen::Visible,
                    Durability::Synced => AckWhen::Synced,
                },
            },
            Effect::WantProducerIds { count } => {
                Output::Special(TransactionEffect::WantProducerIds { count })
            }
            Effect::Mark(markers) => Output::Special(TransactionEffect::Mark(markers)),
        }
    }

    fn perform(context: &Context, coordinator: CoordinatorHandle<Self>, effect: TransactionEffect) {
        match effect {
            TransactionEffect::WantProducerIds { count } => {
                tasks::spawn(take_producer_ids(
                    context.controller.clone(),
                    coordinator,
                    count,
                ));
            }
            TransactionEffect::Mark(markers) => marking::begin(context, coordinator, markers),
        }
    }

    fn refusal(request: &Request, reason: Unavailability) -> Reply {
        request.refused(reason.into())
    }

    /// The coordinator limits this itself.
    fn time_limit(_request: &Request, _shard: &Shard) -> Option<(Duration, Reply)> {
        None
    }
}

fn config_of(config: &TransactionsConfig) -> Config {
    Config {
        transaction_max_timeout_ms: i32::try_from(config.max_timeout.as_millis())
            .unwrap_or(i32::MAX),
        id_expiration: config.id_expiration,
        ids_max: config.ids_max,
        enlist_wait: config.enlist_wait,
        ..Config::default()
    }
}

/// Takes producer ids from this broker's block, and waits for the first.
async fn take_producer_ids(
    controller: Rc<Controller>,
    coordinator: CoordinatorHandle<TransactionCoordinator>,
    count: usize,
) {
    const PAUSE: Duration = Duration::from_millis(50);
    let mut ids = Vec::new();
    while ids.len() < count && coordinator.is_active() {
        match controller.producer_ids.next(&controller).await {
            Some(id) => ids.push(id),
            None if !ids.is_empty() => break,
            None => controller.shard.peers.wait_for_change(PAUSE).await,
        }
    }
    coordinator.handle(Event::ProducerIds(ids));
}

impl From<Input<Request>> for Event {
    fn from(input: Input<Request>) -> Self {
        match input {
            Input::Request { token, request } => Self::Request { token, request },
            Input::Appended { append_id, result } => Self::Appended {
                append_id,
                result: result.map(|_| ()),
            },
            Input::DeadlineReached => Self::DeadlineReached,
            Input::Resigned => Self::Resigned,
        }
    }
}

impl From<Unavailability> for TransactionError {
    fn from(reason: Unavailability) -> Self {
        match reason {
            Unavailability::Loading => Self::CoordinatorLoadInProgress,
            Unavailability::Elsewhere => Self::NotCoordinator,
        }
    }
}

impl Replay for Loader {
    fn replay(&mut self, batch: &RecordBatch) -> Result<(), LoadError> {
        for record in batch.records(INFLATED_BYTES_MAX)? {
            let record = record?;
            Self::replay(self, record.key.as_deref(), record.value.as_deref())?;
        }
        Ok(())
    }
}
