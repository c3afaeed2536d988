//! The sending end of all lanes of a broker. They share their objects, so the number of writes depends neither on
//! partitions nor on receivers.

mod events;
mod lane;
#[cfg(test)]
mod properties;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use klamm_model::{Backoff, BrokerId, Instant};

pub use self::events::{Effect, Event, Fallback};
use self::lane::{Failure, Lane, PROBE_INTERVAL, Slot};
use crate::{Flush, FrameBuffer, Frames, ObjectNumber, SectionPlace};

/// See [`Limits::object_bytes_max`].
const OBJECT_BYTES_MAX: usize = 8 << 20;
/// Objects are so small that at least this many fit into the buffer.
const OBJECTS_IN_BUFFER_MIN: usize = 4;

/// The first and the longest pause after frames were collected in vain.
const PAUSE_FIRST: Duration = Duration::from_secs(2);
const PAUSE_LONGEST: Duration = Duration::from_secs(30);

const LATE: Failure<'_> = Failure {
    cause: Fallback::Late,
    reason: "writing and reading an object takes longer than klamm.relay.timeout.ms allows",
};
const BUFFER_FULL: Failure<'_> = Failure {
    cause: Fallback::BufferFull,
    reason: "more records are in transit than fit into klamm.relay.buffer.bytes, or into a quarter of queued.max.request.bytes",
};

/// The settings of a [`Sender`].
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// How long frames are collected for one object.
    pub window: Duration,
    /// How long a frame may stay unconfirmed. Longer than the window.
    pub timeout: Duration,
    /// Smaller objects cost more than they save.
    pub object_bytes_min: usize,
    /// The limit for the frames in all lanes, and also for the objects that are being written.
    pub buffer_bytes: usize,
}

impl Limits {
    /// The size at which an object is written before its window has ended.
    pub fn object_bytes_max(&self) -> usize {
        OBJECT_BYTES_MAX.min(self.buffer_bytes / OBJECTS_IN_BUFFER_MIN)
    }
}

/// The way that a frame takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use = "a frame that has not entered the lane has to be sent"]
pub enum Path {
    /// The frame is in the lane.
    Lane,
    /// The caller sends the frame over the connection, after the effects.
    Connection,
}

/// Collects frames into objects, and sends them over the connections if the store fails.
///
/// # Example
///
/// The lanes to brokers 2 and 3 work, and the store is slow for broker 3.
///
/// | time in ms | input | effects |
/// |---:|---|---|
/// | 0 to 250 | [`offer`](Self::offer) frames for both | |
/// | 250 | `Tick` | `Write` an object with two sections |
/// | 300 | `Written` | `Announce` to 2 and to 3 |
/// | 350 | `Receipt` from 2 | `Delivered` |
/// | 1000 | `Tick` | `Send` the section to 3, `Delete` the object |
///
/// # Invariants
///
/// - Within the timeout, each frame of a lane is confirmed or sent over the connection, unless that has ended.
/// - [`Path::Connection`] is returned only if a barrier has followed all earlier frames of the lane.
/// - Each object is deleted once, after its write has ended. An earlier deletion could overtake the write.
#[derive(Debug)]
pub struct Sender {
    limits: Limits,
    lanes: BTreeMap<BrokerId, Lane>,
    load: Load,
    /// Whether an object has been written since the load became high.
    has_paid_off: bool,
    /// Until this time, the load counts as low.
    paused_until: Instant,
    pauses: Backoff,
    next_object: ObjectNumber,
    /// The objects that are being written, with their sizes.
    writing: BTreeMap<ObjectNumber, usize>,
    /// The objects whose writes have ended, and which are not deleted yet.
    stored: BTreeSet<ObjectNumber>,
}

/// Whether the broker has enough frames to pay for objects.
#[derive(Debug)]
enum Load {
    /// Frames take the connection, and are only counted.
    Low { window_end: Instant, bytes: usize },
    /// Frames are collected. A window begins with its first frame.
    High { window_end: Option<Instant> },
}

impl Load {
    const IDLE: Self = Self::Low {
        window_end: Instant::START,
        bytes: 0,
    };
}

impl Sender {
    /// A sender without connections.
    pub fn new(limits: Limits) -> Self {
        assert!(
            limits.window < limits.timeout,
            "the timeout includes the window"
        );
        Self {
            limits,
            lanes: BTreeMap::new(),
            load: Load::IDLE,
            has_paid_off: false,
            paused_until: Instant::START,
            pauses: Backoff::new(PAUSE_FIRST, PAUSE_LONGEST),
            next_object: ObjectNumber::default(),
            writing: BTreeMap::new(),
            stored: BTreeSet::new(),
        }
    }

    /// Offers a frame of `size_bytes` for the lane to a broker. `write` is called if the frame enters the lane.
    pub fn offer(
        &mut self,
        now: Instant,
        to: BrokerId,
        size_bytes: usize,
        write: impl FnOnce(&mut FrameBuffer),
        effects: &mut Vec<Effect>,
    ) -> Path {
        let Some(lane) = self.lanes.get_mut(&to) else {
            return Path::Connection;
        };
        lane.last_offer = now;
        if !lane.is_working() {
            lane.note_bypass(now, size_bytes, self.limits.window);
            if lane.is_probe_due(now) {
                self.probe(now, to, effects);
            }
            return Path::Connection;
        }
        if let Load::Low { window_end, bytes } = &mut self.load {
            if *window_end <= now {
                *window_end = now + self.limits.window;
                *bytes = 0;
            }
            *bytes += size_bytes;
            if *bytes < self.limits.object_bytes_min || now < self.paused_until {
                return Path::Connection;
            }
        }
        write(lane.buffer(now));
        let window_end = self.window_end().or(Some(now + self.limits.window));
        self.load = Load::High { window_end };
        if self.open_bytes() >= self.limits.object_bytes_max() {
            self.end_window(now, effects);
            self.delete_unneeded(effects);
        }
        Path::Lane
    }

    /// Processes an event, and adds the resulting actions to `effects`.
    pub fn handle(&mut self, now: Instant, event: Event, effects: &mut Vec<Effect>) {
        match event {
            Event::Connected(to) => drop(self.lanes.insert(to, Lane::new(to, now))),
            Event::Disconnected(to) => drop(self.lanes.remove(&to)),
            Event::Written { object, result } => self.written(now, object, result, effects),
            Event::Receipt {
                from,
                section,
                result,
            } => match (self.lanes.get_mut(&from), &result) {
                (Some(lane), Ok(())) => lane.confirm(section, effects),
                (Some(lane), Err(reason)) => {
                    let cause = Fallback::ReadFailed;
                    lane.fail(now, section, Failure { cause, reason }, effects);
                }
                (None, _) => {}
            },
            Event::Flush(Flush { to, through }) => {
                if let Some(lane) = self.lanes.get_mut(&to) {
                    lane.flush(through, Fallback::RouteChanged, effects);
                }
            }
            Event::Tick => self.tick(now, effects),
        }
        self.delete_unneeded(effects);
    }

    /// When the next [`Event::Tick`] is due; `None` while all lanes are empty.
    pub fn next_deadline(&self) -> Option<Instant> {
        let oldest = self.lanes.values().filter_map(Lane::oldest);
        let timeouts = oldest.map(|begun| begun + self.limits.timeout);
        timeouts.chain(self.window_end()).min()
    }

    /// Whether there is a connection to this broker, and the broker understands the relay.
    pub fn has_lane(&self, to: BrokerId) -> bool {
        self.lanes.contains_key(&to)
    }

    /// The lanes that are suspended although partitions want to use them, each with its last failure.
    pub fn suspensions(&self, now: Instant) -> BTreeMap<BrokerId, String> {
        let wanted = self
            .lanes
            .iter()
            .filter(|(_, lane)| now < lane.last_offer + PROBE_INTERVAL);
        wanted
            .filter_map(|(to, lane)| Some((*to, lane.suspension()?.to_owned())))
            .collect()
    }

    /// The memory of the frames in all lanes, and of the objects that are being written.
    pub fn memory_bytes(&self) -> usize {
        self.open_bytes() + self.bytes_in_transit() + self.writing_bytes()
    }

    fn window_end(&self) -> Option<Instant> {
        match self.load {
            Load::Low { .. } => None,
            Load::High { window_end } => window_end,
        }
    }

    fn open_bytes(&self) -> usize {
        self.lanes.values().map(Lane::open_bytes).sum()
    }

    fn bytes_in_transit(&self) -> usize {
        self.lanes.values().map(Lane::bytes_in_transit).sum()
    }

    fn writing_bytes(&self) -> usize {
        self.writing.values().sum()
    }

    fn tick(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        if self.window_end().is_some_and(|end| end <= now) {
            self.end_window(now, effects);
        }
        for lane in self.lanes.values_mut() {
            while lane
                .oldest()
                .is_some_and(|begun| begun + self.limits.timeout <= now)
            {
                lane.fail_oldest(now, LATE, effects);
            }
        }
    }

    /// Passes on the open sections of all lanes.
    fn end_window(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        self.load = Load::High { window_end: None };
        let size_bytes = self.open_bytes();
        if size_bytes == 0 || size_bytes < self.limits.object_bytes_min {
            self.end_small_window(now, effects);
        } else if self.writing_bytes() + size_bytes > self.limits.buffer_bytes {
            // Writes that hang keep their memory, although their sections have long taken the connection.
            for lane in self.lanes.values_mut() {
                lane.send_open(Fallback::BufferFull, effects);
            }
        } else {
            self.write_open_sections(now, effects);
            self.has_paid_off = true;
            self.pauses.reset();
        }
        self.make_room(now, effects);
    }

    fn end_small_window(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        let has_frames = self.open_bytes() > 0;
        for lane in self.lanes.values_mut() {
            lane.send_open(Fallback::TooSmall, effects);
        }
        // Producers may only be waiting for an earlier object. A flush would send that one a second time.
        if self.bytes_in_transit() > 0 {
            return;
        }
        for lane in self.lanes.values_mut() {
            lane.flush(now, Fallback::TooSmall, effects);
        }
        self.load = Load::IDLE;
        // A producer with few bytes in flight is fast only as long as it need not wait. Without a pause, it would wait
        // for one window after the other, and never fill one.
        if !std::mem::take(&mut self.has_paid_off) && has_frames {
            self.paused_until = now + self.pauses.next_pause();
        }
    }

    fn write_open_sections(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        let object = self.next_object;
        let filled = self.lanes.values_mut().filter(|lane| lane.open_bytes() > 0);
        let cut =
            |(position, lane): (usize, &mut Lane)| lane.cut(now, Some(Slot { object, position }));
        let sections = filled.enumerate().map(cut).collect();
        self.write_next_object(sections, effects);
    }

    /// Tests the store with a section that no record waits for. It has the size of a real one, and as
    /// little time. Otherwise a store that is too slow would pass each probe, and then delay producers again.
    fn probe(&mut self, now: Instant, to: BrokerId, effects: &mut Vec<Effect>) {
        let room = self
            .limits
            .buffer_bytes
            .saturating_sub(self.writing_bytes());
        let lane = self.lanes.get_mut(&to).expect("its probe is due");
        let begun = Instant::after_start(now.since_start().saturating_sub(self.limits.window));
        lane.cut(
            begun,
            Some(Slot {
                object: self.next_object,
                position: 0,
            }),
        );
        let padding = Frames::padding(lane.take_probe_bytes().min(room));
        self.write_next_object(vec![padding], effects);
    }

    fn write_next_object(&mut self, sections: Vec<Frames>, effects: &mut Vec<Effect>) {
        let object = self.next_object;
        self.next_object.0 += 1;
        self.writing
            .insert(object, sections.iter().map(Frames::size_bytes).sum());
        effects.push(Effect::Write { object, sections });
    }

    /// Sends the oldest sections over their connections until the next object fits into the buffer.
    fn make_room(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        while self.bytes_in_transit() + self.limits.object_bytes_max() > self.limits.buffer_bytes {
            let filled = self
                .lanes
                .values_mut()
                .filter(|lane| lane.bytes_in_transit() > 0);
            let oldest = filled.min_by_key(|lane| lane.oldest());
            oldest
                .expect("an object alone fits")
                .fail_oldest(now, BUFFER_FULL, effects);
        }
    }

    fn written(
        &mut self,
        now: Instant,
        object: ObjectNumber,
        result: Result<Vec<SectionPlace>, String>,
        effects: &mut Vec<Effect>,
    ) {
        self.writing.remove(&object).expect("each write ends once");
        // A write that has failed may have taken effect all the same.
        self.stored.insert(object);
        for lane in self.lanes.values_mut() {
            match (lane.awaited_in(object), &result) {
                (Some(section), Ok(places)) => lane.announce(section, places, effects),
                (Some(section), Err(reason)) => {
                    let cause = Fallback::WriteFailed;
                    lane.fail(now, section, Failure { cause, reason }, effects);
                }
                (None, _) => {}
            }
        }
    }

    fn delete_unneeded(&mut self, effects: &mut Vec<Effect>) {
        let lanes = &self.lanes;
        let is_unneeded = |object: &ObjectNumber| {
            lanes
                .values()
                .all(|lane| lane.awaited_in(*object).is_none())
        };
        effects.extend(self.stored.extract_if(.., is_unneeded).map(Effect::Delete));
    }
}
