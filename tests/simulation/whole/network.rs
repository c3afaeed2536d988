//! TCP between the machines and their clients.
//!
//! Each direction of a connection delivers its bytes in order, after a random time. Across a cut it
//! keeps trying, and is reset when that has lasted too long. Cuts affect only connections between
//! brokers, so clients can still reach a leader that is isolated.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, IoSlice};
use std::net::{Shutdown, SocketAddr};
use std::rc::{Rc, Weak};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use bytes::{Buf, BytesMut};
use klamm_data_plane::channel::{Listener, Stream};
use klamm_data_plane::simulation::SimulatedSocket;
use klamm_storage::Crash;
use tokio::io::ReadBuf;
use tokio::sync::{Mutex, mpsc};
use tokio::time::{Instant, sleep, sleep_until};

use super::links::{Links, TimedFault};
use super::regions::{DISTANCE, Region};
use super::relaying::count_rejections;
use super::world::World;
use crate::heap::uncounted;

pub(super) const CLIENT_PORT: u16 = 9092;
pub(super) const PEER_PORT: u16 = 9192;

/// The place of a server that is not part of the cluster. Like clients, it is never cut off.
pub(super) const OUTSIDE: usize = 50;
/// The time after which lost data is sent again.
pub(super) const RETRANSMISSION: Duration = Duration::from_millis(200);
/// How long data may be undeliverable before the connection is reset, as brokers set it.
const UNDELIVERED_MAX: Duration = Duration::from_secs(5);

/// The connections that a listener has not accepted yet.
type Backlog = mpsc::UnboundedSender<(Stream, SocketAddr)>;
/// The bytes of one write, and when they were sent.
type SentBytes = (Instant, Vec<u8>);

/// The listeners, connections and cuts of a simulation.
#[derive(Default)]
pub(super) struct Network {
    listeners: RefCell<BTreeMap<(usize, u16), Backlog>>,
    connections: RefCell<Vec<Weak<[End; 2]>>>,
    pub(super) isolated: Cell<Option<usize>>,
    /// No data gets from the first to the second machine.
    pub(super) one_way: Cell<Option<(usize, usize)>>,
    pub(super) links: Links,
    /// How many appends followers have rejected, in simulations with a relay.
    pub(super) rejected_appends: Cell<u64>,
}

/// Where one end of a connection is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Endpoint {
    pub(super) region: Region,
    /// `None` for a client.
    pub(super) machine: Option<usize>,
}

/// The receiving side of one end of a connection.
#[derive(Debug, Default)]
struct End {
    at: Endpoint,
    arrived: RefCell<BytesMut>,
    /// Whether the other end has closed its direction.
    has_ended: Cell<bool>,
    is_reset: Cell<bool>,
    /// Whether the process at this end has closed the socket, or has been killed.
    is_closed: Cell<bool>,
    /// Whether the machine has lost power, so that the other end hears nothing at all.
    has_vanished: Cell<bool>,
    reader: RefCell<Option<Waker>>,
}

impl End {
    fn wake(&self) {
        if let Some(reader) = self.reader.take() {
            reader.wake();
        }
    }
}

fn reset(ends: &[End; 2]) {
    for end in ends {
        end.is_reset.set(true);
        end.wake();
    }
}

/// One end of a connection.
#[derive(Debug)]
pub(super) struct Socket {
    ends: Rc<[End; 2]>,
    side: usize,
    /// `None` once this direction is closed.
    sent: RefCell<Option<mpsc::UnboundedSender<SentBytes>>>,
}

impl Network {
    pub(super) fn listen(&self, place: usize, port: u16) -> Listener {
        let (sender, connections) = mpsc::unbounded_channel();
        self.listeners.borrow_mut().insert((place, port), sender);
        Listener::Simulated(Mutex::new(connections))
    }

    pub(super) fn heal(&self) {
        self.isolated.set(None);
        self.one_way.set(None);
    }

    fn is_cut(&self, from: Option<usize>, to: Option<usize>) -> bool {
        let Some((from, to)) = from
            .zip(to)
            .filter(|(from, to)| from != to && ![*from, *to].contains(&OUTSIDE))
        else {
            return false;
        };
        let is_isolated = |place| self.isolated.get() == Some(place);
        is_isolated(from)
            || is_isolated(to)
            || self.one_way.get() == Some((from, to))
            || TimedFault::current(self.links.get(from, to).cut).is_some()
    }
}

impl World {
    fn endpoint(&self, place: usize) -> Endpoint {
        Endpoint {
            region: self.rules.region,
            machine: Some(place),
        }
    }

    /// The two ends of each connection whose socket a broker has not closed.
    pub(super) fn open_sockets(&self, place: usize) -> Vec<[Endpoint; 2]> {
        let is_open = |end: &End| end.at == self.endpoint(place) && !end.is_closed.get();
        let all = self.connections_of(place).into_iter();
        let open = all.filter(|ends| ends.iter().any(is_open));
        open.map(|ends| ends.each_ref().map(|end| end.at)).collect()
    }

    /// The connections of a machine that are not reset.
    fn connections_of(&self, place: usize) -> Vec<Rc<[End; 2]>> {
        let mut all = self.network.connections.borrow_mut();
        all.retain(|ends| ends.upgrade().is_some_and(|ends| !ends[0].is_reset.get()));
        let all = all.iter().filter_map(Weak::upgrade);
        all.filter(|ends| ends.iter().any(|end| end.at == self.endpoint(place)))
            .collect()
    }

    fn is_cut(self: &Rc<Self>, from: Endpoint, to: Endpoint) -> bool {
        if from.region == to.region {
            return self.network.is_cut(from.machine, to.machine);
        }
        [from, to].iter().any(|end| {
            let place = end.machine.expect("clients stay in their region");
            self.in_region(end.region).is_cut_from_other_region(place)
        })
    }

    /// Connects a broker to another. Never completes across a cut.
    pub(super) async fn connect(
        self: Rc<Self>,
        from: usize,
        to: usize,
        port: u16,
    ) -> io::Result<Rc<dyn SimulatedSocket>> {
        sleep(2 * self.message_time()).await;
        let network = &self.network;
        while network.is_cut(Some(from), Some(to)) || network.is_cut(Some(to), Some(from)) {
            sleep(RETRANSMISSION).await;
        }
        if TimedFault::current(network.links.get(from, to).rejection).is_some() {
            return Err(io::ErrorKind::ConnectionRefused.into());
        }
        Ok(uncounted(|| self.open(Some(from), to, port))?)
    }

    fn message_time(&self) -> Duration {
        self.streams.network.about(self.pace.message_ms)
    }

    /// Opens a connection at once. `from` is `None` for a client.
    pub(super) fn open(
        self: &Rc<Self>,
        from: Option<usize>,
        to: usize,
        port: u16,
    ) -> io::Result<Rc<Socket>> {
        let origin = Endpoint {
            region: self.rules.region,
            machine: from,
        };
        self.open_from(origin, to, port)
    }

    /// Like [`open`](Self::open), from any region.
    pub(super) fn open_from(
        self: &Rc<Self>,
        from: Endpoint,
        to: usize,
        port: u16,
    ) -> io::Result<Rc<Socket>> {
        let listener = self.network.listeners.borrow().get(&(to, port)).cloned();
        let listener = listener.ok_or(io::ErrorKind::ConnectionRefused)?;
        let [own, other] = self.socket_pair(from, to);
        let host = from.region.address_of(from.machine.unwrap_or(99));
        let address = SocketAddr::new(host.into(), 1);
        let accepted = listener.send((Stream::Simulated(other), address));
        accepted.map_err(|_| io::ErrorKind::ConnectionRefused)?;
        Ok(own)
    }

    /// Both ends of a connection within a broker's process.
    pub(super) fn open_within(self: &Rc<Self>, place: usize) -> [Rc<Socket>; 2] {
        self.socket_pair(self.endpoint(place), place)
    }

    fn socket_pair(self: &Rc<Self>, from: Endpoint, to: usize) -> [Rc<Socket>; 2] {
        let ends = Rc::new([from, self.endpoint(to)].map(|at| End {
            at,
            ..End::default()
        }));
        // The faults of either cluster have to find the connection.
        for region in BTreeSet::from([from.region, self.rules.region]) {
            let connections = &self.in_region(region).network.connections;
            connections.borrow_mut().push(Rc::downgrade(&ends));
        }
        [0, 1].map(|side| {
            let (sent, queue) = mpsc::unbounded_channel();
            self.spawn(self.clone().deliver(ends.clone(), side, queue));
            Rc::new(Socket {
                ends: ends.clone(),
                side,
                sent: RefCell::new(Some(sent)),
            })
        })
    }

    /// Carries the data that one side sends, and then the end of its direction.
    async fn deliver(
        self: Rc<Self>,
        ends: Rc<[End; 2]>,
        side: usize,
        mut queue: mpsc::UnboundedReceiver<SentBytes>,
    ) {
        let from = &ends[side];
        let to = &ends[1 - side];
        let is_in_region = from.at.region == to.at.region;
        let link = from.at.machine.zip(to.at.machine).filter(|_| is_in_region);
        while !to.has_ended.get() {
            let next = queue.recv().await;
            let is_reply_to_broker = side == 1 && link.is_some();
            if let Some((_, bytes)) = next
                .as_ref()
                .filter(|_| self.rules.has_relay && is_reply_to_broker)
            {
                self.network
                    .rejected_appends
                    .update(|count| count + count_rejections(bytes));
            }
            let sent_at = next.as_ref().map_or_else(Instant::now, |(at, _)| *at);
            let is_lost =
                !self.is_healed.get() && self.streams.network.below(self.pace.lost_one_in) == 0;
            let links = &self.network.links;
            let delay = link.and_then(|(from, to)| TimedFault::current(links.get(from, to).delay));
            let time = self.message_time()
                + delay.unwrap_or_default()
                + DISTANCE * u32::from(!is_in_region)
                + RETRANSMISSION * u32::from(is_lost);
            sleep_until(sent_at + time).await;
            while self.is_cut(from.at, to.at) || from.has_vanished.get() || to.has_vanished.get() {
                if sent_at.elapsed() > UNDELIVERED_MAX {
                    return reset(&ends);
                }
                sleep(RETRANSMISSION).await;
            }
            match next {
                _ if to.is_reset.get() => return,
                // The sender learns of it, but what it was sent before can still be read.
                Some(_) if to.is_closed.get() => from.is_closed.set(true),
                Some((_, bytes)) => {
                    let mut rest = &bytes[..];
                    while !rest.is_empty() && !to.is_reset.get() {
                        let length = match link {
                            Some((from, to)) => links.carry(from, to, rest.len()).await,
                            None => rest.len(),
                        };
                        to.arrived.borrow_mut().extend_from_slice(&rest[..length]);
                        rest = &rest[length..];
                        to.wake();
                    }
                }
                None => to.has_ended.set(true),
            }
            to.wake();
        }
    }

    /// Ends the listeners and connections of a process.
    pub(super) fn disconnect(self: &Rc<Self>, place: usize, crash: Crash) {
        let mut listeners = self.network.listeners.borrow_mut();
        listeners.retain(|(at, _), _| *at != place);
        for ends in self.connections_of(place) {
            for end in ends.iter().filter(|end| end.at == self.endpoint(place)) {
                end.is_closed.set(true);
                end.has_vanished.set(crash == Crash::PowerLoss);
            }
            // The other end is told by the rebooted machine, or by its own timeout.
            let time = match crash {
                Crash::Kill => self.message_time() + RETRANSMISSION,
                Crash::PowerLoss => self.millis(500, 5_000),
            };
            self.after(time, move |_| reset(&ends));
        }
    }

    /// Resets about half of a machine's connections. Data that is under way is lost.
    pub(super) fn reset_some_connections(&self, place: usize) {
        let all = self.connections_of(place).into_iter();
        all.filter(|_| self.one_in(2)).for_each(|ends| reset(&ends));
    }

    pub(super) fn reset_connections(&self, place: usize) {
        self.connections_of(place)
            .iter()
            .for_each(|ends| reset(ends));
    }

    pub(super) fn reset_connections_between(&self, one: usize, other: usize) {
        let all = self.connections_of(one).into_iter();
        all.filter(|ends| ends.iter().any(|end| end.at == self.endpoint(other)))
            .for_each(|ends| reset(&ends));
    }

    /// Resets a machine's connections with other brokers.
    pub(super) fn reset_peer_connections(&self, place: usize) {
        let all = self.connections_of(place).into_iter();
        all.filter(|ends| ends[0].at.machine.is_some())
            .for_each(|ends| reset(&ends));
    }
}

impl SimulatedSocket for Socket {
    fn poll_readable(&self, context: &mut Context<'_>) -> Poll<()> {
        let end = &self.ends[self.side];
        if !end.arrived.borrow().is_empty() || end.has_ended.get() || end.is_reset.get() {
            return Poll::Ready(());
        }
        end.reader.replace(Some(context.waker().clone()));
        Poll::Pending
    }

    fn read(&self, out: &mut ReadBuf<'_>) -> io::Result<()> {
        let end = &self.ends[self.side];
        if end.is_reset.get() {
            return Err(io::ErrorKind::ConnectionReset.into());
        }
        let mut arrived = end.arrived.borrow_mut();
        let length = arrived.len().min(out.remaining());
        out.put_slice(&arrived[..length]);
        arrived.advance(length);
        Ok(())
    }

    fn write(&self, pieces: &[IoSlice<'_>]) -> io::Result<usize> {
        let end = &self.ends[self.side];
        let length = pieces.iter().map(|piece| piece.len()).sum();
        let mut bytes = uncounted(|| Vec::with_capacity(length));
        pieces
            .iter()
            .for_each(|piece| bytes.extend_from_slice(piece));
        let sent = self.sent.borrow();
        let sent = sent
            .as_ref()
            .filter(|_| !end.is_closed.get() && !end.is_reset.get());
        match sent.map(|sent| uncounted(|| sent.send((Instant::now(), bytes)))) {
            Some(Ok(())) => Ok(length),
            _ => Err(io::ErrorKind::BrokenPipe.into()),
        }
    }

    fn shut_down(&self, how: Shutdown) {
        self.sent.take();
        if how == Shutdown::Both {
            self.ends[self.side].is_closed.set(true);
        }
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        self.shut_down(Shutdown::Both);
    }
}
