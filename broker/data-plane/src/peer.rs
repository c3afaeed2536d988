//! Connections to the other brokers of the cluster, and what they report about themselves.
//!
//! Each broker connects to every other one and sends over its own connection ([`link`]). It
//! receives over the connections that the others make ([`incoming`]), and only [`replies`] go the other
//! way. [`Peers`] also remembers what the others have reported: which partitions they lead (`leaders`), and which of their replicas
//! should not lead (`fitness`). With a secret, all connections are encrypted ([`encryption`]).
//!
//! This module does not interpret the messages: `shard::exchange` handles those between replicas,
//! and `peer_port` in the broker crate answers requests.

pub(crate) mod credit;
pub mod encryption;
mod fitness;
mod greetings;
pub mod incoming;
mod leaders;
pub mod link;
mod pending;
pub mod replies;
mod request;
mod send_buffer;
pub mod socket;
mod unregistered;
pub mod wire;

use std::cell::{Cell, RefCell};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use klamm_metadata::MetadataImage;
use klamm_model::{BrokerId, Instant, TopicId};
use klamm_partition::OutgoingMessage;
use tokio::sync::Notify;

use self::encryption::Encryption;
use self::fitness::Fitness;
use self::incoming::IncomingConnection;
use self::leaders::Leaders;
use self::link::Link;
use self::socket::LinkError;
use self::unregistered::Exclusion;
use self::wire::{Greeting, Purpose};
use crate::partition::holders::METADATA_GROUP;

pub(crate) use self::fitness::{UnfitReplicas, Unfitness};
pub use self::leaders::Leader;
pub use self::link::LinkState;
pub use self::pending::NoAnswer;
pub use self::request::{
    AdminRequest, AdminResponse, Answer, Enlist, Mark, Request, SchemasChunk, SchemasRequest,
    SettleRequest, ShareState,
};
pub use self::unregistered::already_running;
pub use self::wire::{Address, Group, LeaderAnnouncement};

/// How long to expect a new leader after one was lost. Elections take tens of milliseconds.
pub(crate) const SUCCESSION_TIME: Duration = Duration::from_secs(1);
/// How long to expect the first leaders after a broker has started. If the whole cluster starts, no
/// replica has heard from a leader lately, and elections begin only after a timeout.
pub const FIRST_SUCCESSION_TIME: Duration = Duration::from_secs(3);

/// How this broker introduces itself to others.
#[derive(Clone, Debug)]
pub struct Introduction {
    /// The ID of the cluster to which the broker belongs.
    pub cluster_id: String,
    /// The broker's ID in that cluster.
    pub broker: BrokerId,
    /// Identifies this run of the broker.
    pub incarnation: TopicId,
    /// Where the broker listens for others; `None` if it is a cluster of its own.
    pub address: Option<Address>,
}

/// The connections to the other brokers, and what these have reported.
#[derive(Debug)]
pub struct Peers {
    own: Introduction,
    encryption: Rc<Encryption>,
    links: RefCell<BTreeMap<BrokerId, Rc<Link>>>,
    incoming: RefCell<BTreeMap<BrokerId, Rc<IncomingConnection>>>,
    leaders: RefCell<Leaders>,
    fitness: Fitness,
    /// The brokers that are no longer reachable, and since when.
    lost: RefCell<BTreeMap<BrokerId, Instant>>,
    unregistered: Exclusion,
    /// Until this time, partitions without a leader may get one at any moment.
    leaders_expected_until: Cell<Instant>,
    /// Notified when a leader becomes known, or a connection is made or lost.
    changed: Notify,
}

impl Peers {
    /// Creates an instance that knows no other broker yet.
    pub fn new(own: Introduction, encryption: Rc<Encryption>) -> Self {
        Self {
            own,
            encryption,
            links: RefCell::default(),
            incoming: RefCell::default(),
            leaders: RefCell::default(),
            fitness: Fitness::default(),
            lost: RefCell::default(),
            unregistered: Exclusion::default(),
            leaders_expected_until: Cell::new(Instant::START),
            changed: Notify::new(),
        }
    }

    /// How this broker introduces itself to others.
    pub fn own(&self) -> &Introduction {
        &self.own
    }

    /// Protects the connections to other brokers.
    pub fn encryption(&self) -> &Rc<Encryption> {
        &self.encryption
    }

    /// Whether this broker is a cluster of its own, which no other broker can join.
    pub fn is_alone(&self) -> bool {
        self.own.address.is_none()
    }

    fn address(&self) -> Address {
        self.own.address.clone().unwrap_or_else(Address::nowhere)
    }

    // ---- Known and reachable brokers ----

    /// Notes where a broker listens. Returns a new link if there was none to this broker; the
    /// caller has to connect it.
    pub(crate) fn learn(
        &self,
        broker: BrokerId,
        address: Address,
        now: Instant,
    ) -> Option<Rc<Link>> {
        if broker == self.own.broker || self.own.address.is_none() {
            return None;
        }
        let mut links = self.links.borrow_mut();
        if let Some(link) = links.get(&broker) {
            link.set_address(address);
            return None;
        }
        let link = Rc::new(Link::new(broker, address, now));
        links.insert(broker, link.clone());
        Some(link)
    }

    /// Closes the connections to and from a broker that has left the cluster.
    pub fn forget(&self, broker: BrokerId) {
        if let Some(link) = self.links.borrow_mut().remove(&broker) {
            link.close();
        }
        if let Some(incoming) = self.incoming.borrow_mut().remove(&broker) {
            incoming.supersede();
        }
        self.lost.borrow_mut().remove(&broker);
        self.fitness.replace(broker, UnfitReplicas::new());
    }

    /// Forgets the brokers that left the cluster while this one was down.
    pub fn forget_removed(&self, image: &MetadataImage) {
        let links: Vec<_> = self.links.borrow().keys().copied().collect();
        for broker in links.into_iter().filter(|broker| image.is_removed(*broker)) {
            self.forget(broker);
        }
    }

    /// The reachable brokers, including this one.
    pub fn alive(&self) -> BTreeSet<BrokerId> {
        let links = self.links.borrow();
        let up = links.values().filter(|link| link.is_up());
        let own = std::iter::once(self.own.broker);
        own.chain(up.map(|link| link.broker())).collect()
    }

    /// Whether a broker is reachable: there is a connection to it, or it is this one.
    pub fn is_alive(&self, broker: BrokerId) -> bool {
        broker == self.own.broker || self.link(broker).is_some_and(|link| link.is_up())
    }

    /// The other brokers with a connection in each direction.
    pub fn connected(&self) -> BTreeSet<BrokerId> {
        let incoming = self.incoming.borrow();
        let senders = incoming.keys().copied();
        senders.filter(|broker| self.is_alive(*broker)).collect()
    }

    /// Whether a broker is unreachable without having closed or refused a connection. Then the network
    /// may be at fault.
    pub(crate) fn is_silent(&self, broker: BrokerId) -> bool {
        self.link(broker).is_some_and(|link| link.is_silent())
    }

    /// Whether a broker's process is known not to run, because the last attempt to connect was refused.
    pub(crate) fn is_down(&self, broker: BrokerId) -> bool {
        self.link(broker).is_some_and(|link| link.is_refused())
    }

    /// The state of the links to all other brokers.
    pub fn link_states(&self) -> Vec<(BrokerId, LinkState)> {
        let links = self.links.borrow();
        let states = links.iter().map(|(broker, link)| (*broker, link.state()));
        states.collect()
    }

    /// How long a broker has been unreachable; [`Duration::ZERO`] if it is reachable, or if there
    /// is no link to it.
    pub fn unreached_for(&self, broker: BrokerId, now: Instant) -> Duration {
        let link = self.link(broker);
        link.map_or(Duration::ZERO, |link| link.down_for(now))
    }

    /// Whether a broker has been reachable for at least `time` without interruption. This one
    /// always has.
    pub fn has_been_reached(&self, broker: BrokerId, time: Duration, now: Instant) -> bool {
        let lasts = |link: Rc<Link>| link.is_up() && link.up_for(now) >= time;
        broker == self.own.broker || self.link(broker).is_some_and(lasts)
    }

    /// The age of a broker's process; `None` if the broker is unreachable.
    pub fn process_age(&self, broker: BrokerId, now: Instant) -> Option<Duration> {
        match broker == self.own.broker {
            true => Some(now.since(Instant::START)),
            false => self.link(broker)?.process_up_for(now),
        }
    }

    /// The reachable brokers, including this one, whose processes started less than `within` ago.
    /// The one that started first comes first.
    pub(crate) fn newcomers(&self, within: Duration, now: Instant) -> Vec<BrokerId> {
        let links = self.links.borrow();
        let others = links.values().filter_map(|link| {
            let up_for = link.process_up_for(now)?;
            Some((up_for, link.broker()))
        });
        let own = (now.since(Instant::START), self.own.broker);
        let mut all: Vec<_> = others.chain([own]).collect();
        all.retain(|(up_for, _)| *up_for < within);
        all.sort_unstable_by_key(|(up_for, broker)| (Reverse(*up_for), *broker));
        all.into_iter().map(|(_, broker)| broker).collect()
    }

    /// Whether a broker is reachable, or was less than `within` ago. A broker that this process has
    /// never reached counts as lost when the process started.
    pub fn was_reached(&self, broker: BrokerId, within: Duration, now: Instant) -> bool {
        let lost = self.lost.borrow().get(&broker).copied();
        self.is_alive(broker) || now < lost.unwrap_or(Instant::START) + within
    }

    /// Whether a broker is reachable according to the connections in both directions: one may
    /// notice a loss before the other.
    pub fn is_reached_both_ways(&self, broker: BrokerId) -> bool {
        self.is_alive(broker) && !self.lost.borrow().contains_key(&broker)
    }

    /// The link to another broker, whether it is connected or not.
    pub(crate) fn link(&self, broker: BrokerId) -> Option<Rc<Link>> {
        self.links.borrow().get(&broker).cloned()
    }

    /// Writes queued messages, as far as the sockets accept them without waiting.
    pub fn flush(&self) {
        for link in self.links.borrow().values() {
            link.flush();
        }
        let incoming = self.incoming.borrow();
        for replies in incoming.values().flat_map(|connection| &connection.replies) {
            replies.flush();
        }
    }

    /// Queues a message for a replica on another broker. Without a connection, it is dropped.
    pub(crate) fn send(&self, to: BrokerId, group: Group, message: &OutgoingMessage) {
        let links = self.links.borrow();
        let Some(link) = links.get(&to) else {
            return;
        };
        let incoming = self.incoming.borrow();
        let is_reply = message.envelope.message.is_reply_to_leader();
        match incoming
            .get(&to)
            .and_then(|incoming| incoming.replies.as_ref())
        {
            Some(replies) if is_reply => link.send_reply(replies, group, message),
            _ => link.send_message(group, message),
        }
    }

    /// Queues the credit that other brokers have asked for. `limit_bytes` is for all of them together.
    pub(crate) fn return_credit(&self, limit_bytes: u64) {
        let incoming = self.incoming.borrow();
        for connection in incoming.values() {
            connection.return_credit(limit_bytes / incoming.len() as u64);
        }
    }

    /// Call about once a second.
    pub(crate) fn review_credit(&self, now: Instant) {
        for link in self.links.borrow().values() {
            if let Some(mut credit) = link.credit() {
                credit.review(now);
            }
        }
    }

    // ---- Connections made and lost ----

    /// Call when a connection to a broker has been made. Tells the broker which partitions this one
    /// leads, and which replicas here should not lead.
    pub(crate) fn link_is_up(&self, link: &Link) {
        let led = self.leaders.borrow().led_by(self.own.broker);
        link.send_leaders(&led);
        link.send_unfit(&self.fitness.of(self.own.broker));
        self.lost.borrow_mut().remove(&link.broker());
        self.drop_older_than(link);
        self.changed.notify_waiters();
    }

    /// Drops the incoming connection of an earlier process, whose messages must not put replicas to
    /// sleep.
    fn drop_older_than(&self, link: &Link) {
        let mut all = self.incoming.borrow_mut();
        let is_older =
            |incoming: &Rc<IncomingConnection>| Some(incoming.incarnation) != link.incarnation();
        if let Some(incoming) = all
            .get(&link.broker())
            .filter(|incoming| is_older(incoming))
        {
            incoming.supersede();
            all.remove(&link.broker());
        }
    }

    /// Call when the connection to or from a broker is lost. Other brokers will lead in its place.
    pub(crate) fn link_is_down(&self, broker: BrokerId, now: Instant) {
        self.lost.borrow_mut().entry(broker).or_insert(now);
        self.expect_leaders(now, SUCCESSION_TIME);
        self.changed.notify_waiters();
    }

    /// Call when a broker has connected. The new connection replaces its earlier one. Returns
    /// `false` if this broker is already connected to the same process.
    pub(crate) fn incoming_link(
        &self,
        broker: BrokerId,
        incoming: &Rc<IncomingConnection>,
    ) -> bool {
        let before = self.incoming.borrow_mut().insert(broker, incoming.clone());
        // The broker sends its list of unfit replicas again, unless its version does not know that
        // message.
        self.fitness.replace(broker, UnfitReplicas::new());
        // It also sends the partitions that it leads. After a restart, the earlier ones are missing.
        self.leaders.borrow_mut().note_resigned_all(broker);
        if self.is_alive(broker) {
            self.lost.borrow_mut().remove(&broker);
        }
        if let Some(before) = before {
            before.supersede();
        }
        let link = self.link(broker);
        let reached = link.as_ref().and_then(|link| link.incarnation());
        let is_other_process = reached != Some(incoming.incarnation);
        if let Some(link) = link.filter(|_| is_other_process && reached.is_some()) {
            // Replies of the earlier process must not count any more: its power may have failed since.
            link.reset(LinkError::ClosedHere("the other broker has restarted"));
        }
        is_other_process
    }

    /// Call when a connection that a broker made has ended. Returns `false` if a newer one has
    /// replaced it.
    pub(crate) fn incoming_link_ended(
        &self,
        broker: BrokerId,
        ended: &Rc<IncomingConnection>,
    ) -> bool {
        ended.end();
        let mut all = self.incoming.borrow_mut();
        let is_current = all
            .get(&broker)
            .is_some_and(|incoming| Rc::ptr_eq(incoming, ended));
        if is_current {
            all.remove(&broker);
        }
        is_current
    }

    /// Connects to a broker immediately if there is no connection.
    pub(crate) fn connect_now(&self, broker: BrokerId) {
        if let Some(link) = self.link(broker) {
            link.wake();
        }
    }

    /// Replaces the connection to a broker that has been silent for too long, even if the
    /// connection still looks alive.
    pub fn reset_link(&self, broker: BrokerId) {
        if let Some(link) = self.link(broker) {
            link.reset(LinkError::Silent);
        }
    }

    // ---- Leaders ----

    /// Call when a broker or a leadership is lost: new leaders are expected within `time`.
    pub fn expect_leaders(&self, now: Instant, time: Duration) {
        let until = self.leaders_expected_until.get();
        self.leaders_expected_until.set(until.max(now + time));
    }

    /// Whether new leaders are still expected, according to
    /// [`expect_leaders`](Self::expect_leaders).
    pub fn expects_leaders(&self, now: Instant) -> bool {
        now < self.leaders_expected_until.get()
    }

    /// The leader of a partition, as far as this broker knows.
    pub fn leader(&self, group: Group) -> Option<Leader> {
        self.leaders.borrow().of(group)
    }

    /// Whether the [last known leader](Self::leader) of a partition no longer leads it.
    pub fn has_resigned(&self, group: Group) -> bool {
        self.leaders.borrow().has_resigned(group)
    }

    /// The broker that leads the metadata, as far as this broker knows.
    pub fn controller(&self) -> Option<BrokerId> {
        self.leader(METADATA_GROUP).map(|leader| leader.broker)
    }

    /// The controller, and where it listens for other brokers. `None` if either is unknown.
    pub fn controller_and_address(&self) -> Option<(BrokerId, Address)> {
        let controller = self.controller()?;
        let address = match self.link(controller) {
            Some(link) => link.address(),
            None if controller == self.own.broker => self.address(),
            None => return None,
        };
        Some((controller, address))
    }

    /// The brokers with in-sync replicas of a partition, as its leader last reported. Some of them
    /// may be unreachable. `None` if no leader is known.
    pub fn in_sync(&self, group: Group) -> Option<Rc<[BrokerId]>> {
        self.leaders.borrow().in_sync(group)
    }

    /// Notes that this broker leads partitions, or that their in-sync replicas have changed. The
    /// next [`flush`](Self::flush) tells all other brokers.
    pub(crate) fn lead(&self, mut led: Vec<LeaderAnnouncement>) {
        led.retain(|led| self.note_leader(self.own.broker, led));
        if led.is_empty() {
            return;
        }
        for link in self.links.borrow().values() {
            link.send_leaders(&led);
        }
    }

    /// Saves a broker's report that it leads a partition. Returns `false` if that was known, or is
    /// outdated.
    pub fn note_leader(&self, broker: BrokerId, led: &LeaderAnnouncement) -> bool {
        let is_news = self.leaders.borrow_mut().note_leader(broker, led);
        if is_news {
            self.changed.notify_waiters();
        }
        is_news
    }

    /// Forgets the leaders of a deleted topic.
    pub fn forget_topic(&self, topic_id: TopicId) {
        self.leaders.borrow_mut().forget_topic(topic_id);
    }

    /// Ends all [waits for a change](Self::wait_for_change), because a broker has reported something else.
    pub(crate) fn note_change(&self) {
        self.changed.notify_waiters();
    }

    /// Waits until a leader becomes known, a connection is made or lost, or `limit` has passed.
    pub async fn wait_for_change(&self, limit: Duration) {
        tokio::time::timeout(limit, self.changed.notified())
            .await
            .ok();
    }

    /// Sends a request to the controller, and waits up to `timeout` for the answer.
    pub async fn ask_controller(
        &self,
        request: &Request,
        timeout: Duration,
    ) -> Result<Answer, NoAnswer> {
        let controller = self.controller().ok_or(NoAnswer::NotSent)?;
        self.ask(controller, request, timeout).await
    }

    /// Sends a request to another broker, and waits up to `timeout` for the answer. A working connection is no
    /// reason to wait longer: the other broker may itself be waiting for a disk that hangs.
    pub async fn ask(
        &self,
        broker: BrokerId,
        request: &Request,
        timeout: Duration,
    ) -> Result<Answer, NoAnswer> {
        let link = self.link(broker).ok_or(NoAnswer::NotSent)?;
        link.ask(request, timeout).await
    }

    /// Sends a request to several other brokers at once. Returns the answers that arrive in time.
    pub async fn ask_each(
        &self,
        brokers: impl IntoIterator<Item = BrokerId>,
        request: &Request,
        timeout: Duration,
    ) -> BTreeMap<BrokerId, Answer> {
        self.ask_listed(brokers.into_iter().collect(), request, timeout)
            .await
    }

    /// Not generic, because tokio's tasks would be compiled again for each caller.
    fn ask_listed<'a>(
        &'a self,
        brokers: Vec<BrokerId>,
        request: &'a Request,
        timeout: Duration,
    ) -> LocalBoxFuture<'a, BTreeMap<BrokerId, Answer>> {
        Box::pin(async move {
            let mut asking = tokio::task::JoinSet::new();
            for link in brokers.into_iter().filter_map(|broker| self.link(broker)) {
                let request = request.clone();
                asking.spawn_local(async move {
                    let answer = link.ask(&request, timeout).await;
                    Some((link.broker(), answer.ok()?))
                });
            }
            asking.join_all().await.into_iter().flatten().collect()
        })
    }

    /// Where the other brokers listen for this one, whether they are reachable or not.
    pub(crate) fn addresses(&self) -> Vec<Address> {
        let links = self.links.borrow();
        links.values().map(|link| link.address()).collect()
    }

    /// Where another broker listens, and the greeting for a further connection to it. `None` if the
    /// broker is unreachable.
    pub fn further_connection(
        &self,
        broker: BrokerId,
        purpose: Purpose,
    ) -> Option<(Address, Greeting)> {
        let link = self.link(broker).filter(|link| link.is_up())?;
        Some((link.address(), self.greeting(purpose, Some(broker))))
    }

    // ---- Removal from the cluster ----

    /// Call when a connection to another broker could not be made. If the other refused this broker
    /// for good, [`removed`](Self::removed) returns the reason.
    pub fn note_refusal(&self, error: &LinkError) {
        if let LinkError::Refused(refused) = error
            && refused.is_final()
        {
            self.unregistered.note(&refused.reason);
        }
    }

    /// Call when the metadata says that a broker was removed. Only matters if it is this one.
    pub fn note_removed(&self, broker: BrokerId) {
        if broker == self.own.broker {
            self.unregistered.note(&unregistered::removed(broker));
        }
    }

    /// Whether this broker knows that it no longer belongs to the cluster.
    pub fn is_removed(&self) -> bool {
        self.unregistered.is_noted()
    }

    /// Waits until this broker no longer belongs to the cluster, and returns the reason.
    pub async fn removed(&self) -> String {
        self.unregistered.noted().await
    }
}
