//! The network between nodes. It delays, reorders and loses messages, and tells nodes when a
//! connection is lost or new.
//!
//! A connection belongs to one life of each of its two nodes. Messages from or to an earlier life
//! are dropped, and the first message of a new life announces it. Other messages are lost without
//! notice.

use std::fmt;

use crate::random::Random;

/// A connection counts as lost after this many ticks without a message.
const SILENCE_TICKS: u32 = 30;

/// Ticks within which a group replaces a leader that has ended.
///
/// Followers miss it after [`SILENCE_TICKS`]. Two that then stand in the same tick vote for
/// themselves, and each waits for an election timeout of 20 to 39 ticks. One time in 20, both draw
/// the same timeout and collide again. This is enough for six collisions in a row.
pub const SUCCESSION_TICKS: usize = 300;

/// One in this many messages is lost.
const LOST_ONE_IN: u64 = 40;

/// The simulated connections and the messages in flight.
#[derive(Debug)]
pub struct Network<T> {
    nodes: Vec<Node>,
    /// Messages in flight.
    packets: Vec<Packet<T>>,
    isolated: Option<usize>,
    /// Messages from the first to the second node are dropped.
    one_way: Option<(usize, usize)>,
}

#[derive(Clone, Debug)]
struct Node {
    /// The number of the node's current process.
    life: u64,
    runs: bool,
    /// The node is alive, but sends nothing.
    is_halted: bool,
    /// The last life of each other node that this node knows.
    known_lives: Vec<u64>,
    /// For how many ticks no message could arrive from each other node.
    silent: Vec<u32>,
}

/// A message in flight.
#[derive(Clone, Debug)]
pub struct Packet<T> {
    /// The sender.
    pub from: usize,
    /// The recipient.
    pub to: usize,
    /// The content.
    pub message: T,
    /// The lives of sender and recipient to which the connection belongs.
    lives: (u64, u64),
}

/// The consequences of a message's arrival, in order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Arrival {
    /// Pairs of nodes. The first node learns that the second has a new life.
    pub greetings: Vec<(usize, usize)>,
    /// Whether the recipient gets the message.
    pub is_heard: bool,
}

/// Something that a node learns about another one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum News {
    /// No message from the node has arrived for too long.
    Lost {
        /// The node that learns it.
        at: usize,
        /// The node that it is about.
        of: usize,
    },
    /// Messages arrive again, or for the first time in this life.
    Anew {
        /// The node that learns it.
        at: usize,
        /// The node that it is about.
        of: usize,
    },
}

impl<T> Network<T> {
    /// A network between this many nodes, none of which is running.
    pub fn new(nodes: usize) -> Self {
        let node = Node {
            life: 0,
            runs: false,
            is_halted: false,
            known_lives: vec![0; nodes],
            silent: vec![0; nodes],
        };
        Self {
            nodes: vec![node; nodes],
            packets: Vec::new(),
            isolated: None,
            one_way: None,
        }
    }

    /// Starts a new life of a node.
    pub fn started(&mut self, at: usize) {
        self.nodes[at].life += 1;
        self.nodes[at].runs = true;
    }

    /// Ends a node's life.
    pub fn stopped(&mut self, at: usize) {
        self.nodes[at].runs = false;
    }

    /// Suspends or resumes a node.
    pub fn halt(&mut self, at: usize, is_halted: bool) {
        self.nodes[at].is_halted = is_halted;
    }

    /// The number of a node's current life.
    pub fn life(&self, at: usize) -> u64 {
        self.nodes[at].life
    }

    /// Whether a node knows the current or last life of another one.
    pub fn knows_life(&self, at: usize, of: usize) -> bool {
        self.nodes[at].known_lives[of] == self.nodes[of].life
    }

    // ---- Messages ----

    /// A message from the sender's current life, for the connection that it knows.
    pub fn packet(&self, from: usize, to: usize, message: T) -> Packet<T> {
        let sender = &self.nodes[from];
        Packet {
            from,
            to,
            message,
            lives: (sender.life, sender.known_lives[to]),
        }
    }

    /// Sends a message.
    pub fn send(&mut self, from: usize, to: usize, message: T) {
        let packet = self.packet(from, to, message);
        self.packets.push(packet);
    }

    /// Takes the next message to arrive, usually the oldest; `None` if there is none, or if it is
    /// lost.
    pub fn next(&mut self, random: &mut Random) -> Option<Packet<T>> {
        if self.packets.is_empty() {
            return None;
        }
        let at = match random.one_in(4) {
            true => random.place(&self.packets),
            false => 0,
        };
        let packet = self.packets.remove(at);
        (!random.one_in(LOST_ONE_IN)).then_some(packet)
    }

    /// Takes all messages in flight.
    pub fn take_all(&mut self) -> Vec<Packet<T>> {
        std::mem::take(&mut self.packets)
    }

    /// Delivers a message.
    pub fn arrive(&mut self, packet: &Packet<T>) -> Arrival {
        let from = packet.from;
        let to = packet.to;
        let (sent_in, for_life) = packet.lives;
        let receiver = &self.nodes[to];
        let mut arrival = Arrival::default();
        if !receiver.runs || sent_in < receiver.known_lives[from] || self.is_cut(from, to) {
            return arrival;
        }
        let life = receiver.life;
        if sent_in > receiver.known_lives[from] {
            self.nodes[to].known_lives[from] = sent_in;
            arrival.greetings.push((to, from));
        }
        arrival.is_heard = for_life == life;
        let sender = &mut self.nodes[from];
        if !arrival.is_heard && sender.life == sent_in && sender.known_lives[to] < life {
            // The connection is new, so the sender learns the recipient's current life.
            sender.known_lives[to] = life;
            arrival.greetings.push((from, to));
        }
        arrival
    }

    // ---- Connections ----

    /// Advances the time by a tick. Returns what nodes have learnt about each other.
    pub fn tick(&mut self) -> Vec<News> {
        let mut news = Vec::new();
        let nodes = self.nodes.len();
        for (at, peer) in (0..nodes).flat_map(|at| (0..nodes).map(move |peer| (at, peer))) {
            if self.nodes[at].is_halted {
                continue;
            }
            if at == peer || !self.nodes[at].runs {
                self.nodes[at].silent[peer] = 0;
                continue;
            }
            let before = self.nodes[at].silent[peer];
            let is_silent = !self.nodes[peer].runs || self.nodes[peer].is_halted;
            if is_silent || self.is_cut(peer, at) {
                self.nodes[at].silent[peer] = before + 1;
                if before + 1 == SILENCE_TICKS {
                    news.push(News::Lost { at, of: peer });
                }
                continue;
            }
            let life = self.nodes[peer].life;
            let node = &mut self.nodes[at];
            node.silent[peer] = 0;
            if before >= SILENCE_TICKS || node.known_lives[peer] < life {
                node.known_lives[peer] = life;
                news.push(News::Anew { at, of: peer });
            }
        }
        news
    }

    /// Whether messages between two nodes are dropped in this direction.
    pub fn is_cut(&self, from: usize, to: usize) -> bool {
        self.is_isolated(from) || self.is_isolated(to) || self.one_way == Some((from, to))
    }

    /// Whether a node is isolated from all others.
    pub fn is_isolated(&self, node: usize) -> bool {
        self.isolated == Some(node)
    }

    /// Randomly isolates a node, usually the leader, interrupts one direction between two nodes, or
    /// ends this.
    pub fn change_cuts(&mut self, random: &mut Random, node: usize, leader: Option<usize>) {
        self.isolated = match self.isolated {
            Some(node) if random.one_in(2) => Some(node),
            Some(_) => None,
            None if random.one_in(3) => Some(node),
            None => leader,
        };
        self.one_way = match (leader, self.isolated) {
            (Some(leader), None) if random.one_in(2) && leader != node => match random.one_in(2) {
                true => Some((leader, node)),
                false => Some((node, leader)),
            },
            _ => None,
        };
    }

    /// Isolates a node from all others.
    pub fn isolate(&mut self, node: usize) {
        self.isolated = Some(node);
    }

    /// Ends all interruptions.
    pub fn heal(&mut self) {
        self.isolated = None;
        self.one_way = None;
    }
}

/// Prints the interruptions.
impl<T> fmt::Display for Network<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            isolated, one_way, ..
        } = self;
        write!(f, "isolated: {isolated:?}, not heard: {one_way:?}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A network of running nodes that all know each other.
    fn started(nodes: usize) -> Network<&'static str> {
        let mut network = Network::new(nodes);
        (0..nodes).for_each(|node| network.started(node));
        assert_eq!(network.tick().len(), nodes * (nodes - 1));
        network
    }

    #[test]
    fn a_message_to_an_earlier_life_is_dropped_and_its_sender_learns_of_the_new_one() {
        let mut network = started(2);
        let old = network.packet(0, 1, "old");
        assert!(network.arrive(&old).is_heard);
        network.stopped(1);
        assert_eq!(network.arrive(&old), Arrival::default());
        network.started(1);
        let told = Arrival {
            greetings: vec![(0, 1)],
            is_heard: false,
        };
        assert_eq!(network.arrive(&old), told);
        assert!(network.arrive(&network.packet(0, 1, "new")).is_heard);
    }

    #[test]
    fn a_silent_node_is_reported_lost_once_and_new_when_it_is_heard_again() {
        let mut network = started(2);
        network.one_way = Some((1, 0));
        let lost = (0..2 * SILENCE_TICKS).flat_map(|_| network.tick());
        assert_eq!(lost.collect::<Vec<_>>(), [News::Lost { at: 0, of: 1 }]);
        network.heal();
        assert_eq!(network.tick(), [News::Anew { at: 0, of: 1 }]);
        assert_eq!(network.tick(), []);
    }
}
