//! A sender and two receivers, with a store that delays and loses objects, and streams that change their way at random.

use std::collections::VecDeque;

use bytes::Bytes;
use klamm_replication::frame::Sink;
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};

use super::tests::{LIMITS, at, places};
use super::*;
use crate::{Pointer, Receiver, SectionNumber};

const RECEIVERS: usize = 2;
/// Each stream stands for the appends to one follower.
const STREAMS: usize = 6;
/// A frame consists of its stream, its position there, and padding.
const FRAME_BYTES: usize = 20;
const BUSY_MS: u64 = 30_000;
const DELAY_MAX_MS: u64 = 2_000;

#[derive(Default)]
struct Stream {
    is_relayed: bool,
    last_relayed: Option<Instant>,
    sent: u32,
    received: u32,
    /// When each frame was sent that has not arrived.
    in_transit: VecDeque<u64>,
}

/// A request to the store that ends later.
enum Request {
    Write(ObjectNumber, Vec<Frames>),
    Read(BrokerId, Pointer),
}

struct World {
    random: ChaCha8Rng,
    now: u64,
    /// One of so many requests fails, and one of so many is slow.
    faults_one_in: u64,
    obeys_barriers: bool,
    sender: Sender,
    receivers: [Receiver; RECEIVERS],
    streams: [Stream; STREAMS],
    requests: BTreeMap<u64, Vec<Request>>,
    objects: BTreeMap<ObjectNumber, Vec<Frames>>,
    delivered_bytes: usize,
}

impl World {
    fn run(seed: u64, obeys_barriers: bool) -> Self {
        let mut world = Self {
            random: ChaCha8Rng::seed_from_u64(seed),
            now: 0,
            faults_one_in: [3, 20, 1_000][seed as usize % 3],
            obeys_barriers,
            sender: Sender::new(LIMITS),
            receivers: Default::default(),
            streams: Default::default(),
            requests: BTreeMap::new(),
            objects: BTreeMap::new(),
            delivered_bytes: 0,
        };
        (0..RECEIVERS).for_each(|to| world.handle(Event::Connected(BrokerId(to as i32))));
        let mut frames_one_in = 1;
        while world.now < BUSY_MS + 3 * DELAY_MAX_MS {
            world.now += 1;
            if world.one_in(1_000) {
                frames_one_in = [1, 5, 100][world.below(3) as usize];
            }
            if world.now < BUSY_MS && world.one_in(frames_one_in) {
                world.send();
            }
            world.advance();
        }
        world
    }

    fn below(&mut self, bound: u64) -> u64 {
        self.random.next_u64() % bound
    }

    fn one_in(&mut self, times: u64) -> bool {
        self.below(times) == 0
    }

    fn send(&mut self) {
        let index = self.below(STREAMS as u64) as usize;
        let to = BrokerId((index % RECEIVERS) as i32);
        if self.one_in(200) {
            self.streams[index].is_relayed ^= true;
            if let Some(through) = self.streams[index].last_relayed.take() {
                self.handle(Event::Flush(Flush { to, through }));
            }
        }
        let now = at(self.now);
        let stream = &mut self.streams[index];
        let mut frame = [u8::MAX; FRAME_BYTES];
        frame[0] = index as u8;
        frame[1..5].copy_from_slice(&stream.sent.to_be_bytes());
        stream.sent += 1;
        stream.in_transit.push_back(self.now);
        let mut effects = Vec::new();
        let write = |out: &mut FrameBuffer| out.put_slice(&frame);
        let path = match stream.is_relayed {
            true => self.sender.offer(now, to, FRAME_BYTES, write, &mut effects),
            false => Path::Connection,
        };
        self.perform(effects);
        match path {
            Path::Lane => self.streams[index].last_relayed = Some(now),
            Path::Connection => self.receive(&frame),
        }
    }

    /// Lets a millisecond pass.
    fn advance(&mut self) {
        for request in self.requests.remove(&self.now).unwrap_or_default() {
            self.finish(request);
        }
        if self
            .sender
            .next_deadline()
            .is_some_and(|deadline| deadline <= at(self.now))
        {
            self.handle(Event::Tick);
        }
        // Receivers confirm sections at once, but take their time to handle them.
        if self.now.is_multiple_of(50) {
            (0..RECEIVERS).for_each(|receiver| self.drain(receiver));
            let oldest = self
                .streams
                .iter()
                .filter_map(|stream| stream.in_transit.front())
                .min();
            assert!(
                oldest.is_none_or(|sent| at(self.now) < at(*sent) + LIMITS.timeout),
                "a frame is late"
            );
        }
        assert!(self.sender.memory_bytes() <= 2 * LIMITS.buffer_bytes);
        assert!(
            self.receivers
                .iter()
                .all(|receiver| receiver.size_bytes() <= 2 * LIMITS.buffer_bytes)
        );
    }

    fn handle(&mut self, event: Event) {
        let mut effects = Vec::new();
        self.sender.handle(at(self.now), event, &mut effects);
        self.perform(effects);
    }

    fn perform(&mut self, effects: Vec<Effect>) {
        for effect in effects {
            match effect {
                Effect::Write { object, sections } => self.begin(Request::Write(object, sections)),
                Effect::Announce { to, pointer } => self.begin(Request::Read(to, pointer)),
                Effect::Delete(object) => {
                    assert!(self.objects.remove(&object).is_some(), "deleted too early")
                }
                Effect::Send {
                    to,
                    section,
                    frames,
                    ..
                } => self.insert(to, section, &frames),
                Effect::Barrier(to) if self.obeys_barriers => self.drain(to.0 as usize),
                Effect::Delivered { bytes, .. } => self.delivered_bytes += bytes,
                Effect::Barrier(_) | Effect::Suspended { .. } | Effect::Resumed(_) => {}
            }
        }
    }

    fn begin(&mut self, request: Request) {
        let delay_max = if self.one_in(self.faults_one_in) {
            DELAY_MAX_MS
        } else {
            100
        };
        let due = self.now + 1 + self.below(delay_max);
        self.requests.entry(due).or_default().push(request);
    }

    fn finish(&mut self, request: Request) {
        let succeeds = !self.one_in(self.faults_one_in);
        match request {
            Request::Write(object, sections) => {
                let result = succeeds
                    .then(|| places(sections.len()))
                    .ok_or_else(String::new);
                self.objects.insert(object, sections);
                self.handle(Event::Written { object, result });
            }
            Request::Read(
                from,
                Pointer {
                    section,
                    object,
                    place,
                },
            ) => {
                let sections = self.objects.get(&object).filter(|_| succeeds);
                let frames = sections.map(|sections| sections[place.range.start as usize].clone());
                let result = frames
                    .map(|frames| self.insert(from, section, &frames))
                    .ok_or_else(String::new);
                self.handle(Event::Receipt {
                    from,
                    section,
                    result,
                });
            }
        }
    }

    fn insert(&mut self, to: BrokerId, section: SectionNumber, frames: &Frames) {
        self.receivers[to.0 as usize].insert(section, Bytes::from(frames.chunks().concat()));
    }

    fn drain(&mut self, receiver: usize) {
        while let Some(section) = self.receivers[receiver].pop() {
            section
                .chunks(FRAME_BYTES)
                .for_each(|frame| self.receive(frame));
        }
    }

    fn receive(&mut self, frame: &[u8]) {
        let stream = &mut self.streams[usize::from(frame[0])];
        assert_eq!(
            frame[1..5],
            stream.received.to_be_bytes(),
            "a frame is out of order"
        );
        stream.received += 1;
        stream.in_transit.pop_front();
    }
}

#[test]
fn each_frame_arrives_once_in_order_and_in_time_and_no_object_is_left() {
    let mut relaying_runs = 0;
    for seed in 0..150 {
        println!("seed {seed}");
        let world = World::run(seed, true);
        assert!(
            world
                .streams
                .iter()
                .all(|stream| stream.received == stream.sent)
        );
        assert!(world.objects.is_empty() && world.requests.is_empty());
        assert_eq!(world.sender.memory_bytes(), 0);
        assert_eq!(world.sender.next_deadline(), None);
        relaying_runs += usize::from(world.delivered_bytes > 10_000);
    }
    assert!(relaying_runs > 75, "{relaying_runs}");
}

#[test]
#[should_panic = "a frame is out of order"]
fn a_receiver_that_ignores_barriers_is_noticed() {
    World::run(2, false);
}
