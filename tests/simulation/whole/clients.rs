//! Simulated clients. They speak Kafka's protocol, time out, search for leaders, retry, and record in
//! the history what they do and which answers they get.

pub(super) mod admin;
pub(super) mod connection;
pub(super) mod consumer;
pub(super) mod keyed;
pub(super) mod member;
pub(super) mod offsets;
pub(super) mod outdated;
pub(super) mod permissions;
pub(super) mod producer;
pub(super) mod reader;
pub(super) mod reading;
pub(super) mod sharer;
pub(super) mod transactional;
mod writing;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use kafka_protocol::messages::{MetadataRequest, TopicName};
use kafka_protocol::protocol::{Request, StrBytes};
use klamm_model::BrokerId;
use klamm_protocol::ErrorCode;
use klamm_simulation::history::event::{Event, Partition};
use tokio::task::AbortHandle;
use tokio::time::{sleep, timeout};

use self::connection::Connection;
use self::permissions::ExpectedAcls;
use super::rules::place_of;
use super::world::World;

/// How long a client waits for a response.
const CALL_TIMEOUT: Duration = Duration::from_millis(1_500);
/// How long a client waits before it retries.
const PAUSE: Duration = Duration::from_millis(100);

/// The clients of a simulation.
#[derive(Default)]
pub(super) struct Clients {
    running: RefCell<BTreeMap<String, AbortHandle>>,
    /// Whether clients should finish what they have begun, and stop.
    pub(super) are_ending: Cell<bool>,
    /// Whether no client reassigns partitions.
    pub(super) keeps_replicas: Cell<bool>,
    pub(super) acls: RefCell<ExpectedAcls>,
    accepted: RefCell<sharer::Acceptances>,
}

impl Clients {
    pub(super) fn running(&self) -> Vec<String> {
        self.running.borrow().keys().cloned().collect()
    }
}

impl World {
    pub(super) fn start_client(
        self: &Rc<Self>,
        name: &str,
        run: impl AsyncFnOnce(Client) + 'static,
    ) {
        let world = self.clone();
        let client = name.to_owned();
        self.record(Event::Started {
            client: client.clone(),
        });
        let task = self.spawn(async move {
            run(Client::new(&world, &client)).await;
            world.clients.running.borrow_mut().remove(&client);
            world.record(Event::Stopped { client });
        });
        self.clients
            .running
            .borrow_mut()
            .insert(name.to_owned(), task);
    }

    /// Ends all clients in the middle of what they do.
    pub(super) fn abort_clients(&self) {
        for (client, task) in self.clients.running.take() {
            task.abort();
            self.record(Event::Stopped { client });
        }
    }
}

/// The connections of one client, and its knowledge about leaders, which may be outdated.
pub(super) struct Client {
    pub(super) world: Rc<World>,
    name: String,
    connections: BTreeMap<usize, Connection>,
    /// The leaders with the highest epochs that the client has heard of.
    leaders: BTreeMap<Partition, Leader>,
    /// Whether a request has failed since the client last asked for the leaders.
    has_doubts: bool,
}

#[derive(Clone, Copy, Debug)]
struct Leader {
    place: usize,
    epoch: i32,
}

impl Client {
    pub(super) fn new(world: &Rc<World>, name: &str) -> Self {
        Self {
            world: world.clone(),
            name: name.to_owned(),
            connections: BTreeMap::new(),
            leaders: BTreeMap::new(),
            has_doubts: true,
        }
    }

    pub(super) fn is_ending(&self) -> bool {
        self.world.clients.are_ending.get()
    }

    pub(super) fn note(&self, line: impl std::fmt::Display) {
        self.world.note(format!("{}: {line}", self.name));
    }

    /// Sends a request without waiting for earlier responses.
    pub(super) fn send<R: Request>(&mut self, place: usize, version: i16, request: &R) {
        let connection = self.connections.entry(place);
        let connection = connection.or_insert_with(|| Connection::open(&self.world, place));
        connection.send(version, request);
    }

    /// The next response of a broker; `None` if it takes too long or the connection has ended. The
    /// responses to all later requests are then lost, too.
    pub(super) async fn receive<R: Request>(
        &mut self,
        place: usize,
        version: i16,
        limit: Duration,
    ) -> Option<R::Response> {
        let connection = self.connections.get_mut(&place)?;
        let response = timeout(limit, connection.receive::<R>(version)).await;
        let response = response.ok().flatten();
        if response.is_none() {
            self.note(format!("no response from {}", place + 1));
            self.connections.remove(&place);
            self.has_doubts = true;
        }
        response
    }

    pub(super) async fn call<R: Request>(
        &mut self,
        place: usize,
        version: i16,
        request: &R,
    ) -> Option<R::Response> {
        self.send(place, version, request);
        self.receive::<R>(place, version, CALL_TIMEOUT).await
    }

    pub(super) async fn call_any<R: Request>(
        &mut self,
        version: i16,
        request: &R,
    ) -> Option<R::Response> {
        self.call(self.world.any_broker(), version, request).await
    }

    /// The leader of a partition. After a failure, the client asks any broker first.
    async fn leader(&mut self, partition: &Partition) -> Option<Leader> {
        if self.has_doubts || !self.leaders.contains_key(partition) {
            let all = MetadataRequest::default().with_topics(None);
            let metadata = self.call_any(9, &all).await?;
            self.has_doubts = false;
            for topic in metadata.topics {
                let name = topic.name.expect("topics have names");
                for known in topic
                    .partitions
                    .iter()
                    .filter(|partition| partition.leader_id.0 >= 0)
                {
                    let new = Leader {
                        place: place_of(BrokerId(known.leader_id.0)),
                        epoch: known.leader_epoch,
                    };
                    let partition = Partition::new(&name, known.partition_index);
                    let old = self.leaders.entry(partition).or_insert(new);
                    if old.epoch <= new.epoch {
                        *old = new;
                    }
                }
            }
        }
        self.leaders.get(partition).copied()
    }

    /// The leader of the only partition of a coordinators' topic.
    pub(super) async fn coordinator(&mut self, topic: &str) -> Option<usize> {
        Some(self.leader(&Partition::new(topic, 0)).await?.place)
    }

    /// Pauses before a retry, which begins with a search for the leaders.
    pub(super) async fn back_off(&mut self) {
        self.has_doubts = true;
        sleep(PAUSE).await;
    }
}

pub(super) fn error(code: i16) -> ErrorCode {
    ErrorCode::from_code(code).expect("brokers send only known codes")
}

pub(super) fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

pub(super) fn topic_name(name: &str) -> TopicName {
    TopicName(text(name))
}
