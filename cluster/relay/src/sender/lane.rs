//! The sending end of one lane: its sections in transit, and whether the store works for its receiver.

use std::collections::VecDeque;
use std::time::Duration;

use klamm_model::{BrokerId, Instant};

use super::{Effect, Fallback};
use crate::{FrameBuffer, Frames, ObjectNumber, Pointer, SectionNumber, SectionPlace};

/// After so many failed sections in a row, a lane is suspended.
const FAILURES_MAX: u32 = 3;
/// How often a suspended lane tries the store.
pub(super) const PROBE_INTERVAL: Duration = Duration::from_secs(10);

/// The lane to one broker. It lasts as long as the connection.
#[derive(Debug)]
pub(super) struct Lane {
    to: BrokerId,
    state: State,
    failures_in_row: u32,
    /// The size of the largest section among these failures.
    failed_bytes: usize,
    bypassed: BypassedLoad,
    /// The frames of the next section.
    open: FrameBuffer,
    /// When the first of these frames was added.
    open_since: Option<Instant>,
    next_section: SectionNumber,
    /// The oldest section that the receiver may lack, and all later ones.
    in_transit: VecDeque<Section>,
    /// Whether the receiver may have sections that it has not handled yet.
    needs_barrier: bool,
    /// When a partition last wanted to use the lane.
    pub(super) last_offer: Instant,
}

/// Frames enter only a working lane. In the other states, a section without frames tests the store: a *probe*. So no
/// record waits for a store that is not known to work.
#[derive(Debug, PartialEq, Eq)]
enum State {
    Untested,
    Working,
    Suspended { next_probe: Instant, reason: String },
}

/// The frames that have taken the connection since the last probe, because the lane does not work.
#[derive(Debug, Default)]
struct BypassedLoad {
    window_end: Instant,
    window_bytes: usize,
    /// The most bytes in one window.
    peak_bytes: usize,
}

#[derive(Debug)]
struct Section {
    number: SectionNumber,
    begun: Instant,
    size_bytes: usize,
    slot: Option<Slot>,
    /// `None` once the section is confirmed, or sent over the connection.
    frames: Option<Frames>,
}

/// A section's object, and its position among the sections there.
#[derive(Clone, Copy, Debug)]
pub(super) struct Slot {
    pub(super) object: ObjectNumber,
    pub(super) position: usize,
}

/// Why a section has not arrived through the store.
#[derive(Clone, Copy, Debug)]
pub(super) struct Failure<'a> {
    pub(super) cause: Fallback,
    pub(super) reason: &'a str,
}

impl Lane {
    pub(super) fn new(to: BrokerId, now: Instant) -> Self {
        Self {
            to,
            state: State::Untested,
            failures_in_row: 0,
            failed_bytes: 0,
            bypassed: BypassedLoad::default(),
            open: FrameBuffer::default(),
            open_since: None,
            next_section: SectionNumber::default(),
            in_transit: VecDeque::new(),
            needs_barrier: false,
            last_offer: now,
        }
    }

    // ---- State ----

    pub(super) fn is_working(&self) -> bool {
        self.state == State::Working
    }

    /// The last failure, if the lane is suspended.
    pub(super) fn suspension(&self) -> Option<&str> {
        match &self.state {
            State::Suspended { reason, .. } => Some(reason),
            State::Untested | State::Working => None,
        }
    }

    pub(super) fn is_probe_due(&self, now: Instant) -> bool {
        self.in_transit.is_empty()
            && match self.state {
                State::Untested => true,
                State::Working => false,
                State::Suspended { next_probe, .. } => next_probe <= now,
            }
    }

    /// Called for each frame that takes the connection because the lane does not work.
    pub(super) fn note_bypass(&mut self, now: Instant, size_bytes: usize, window: Duration) {
        let load = &mut self.bypassed;
        if load.window_end <= now {
            load.window_end = now + window;
            load.window_bytes = 0;
        }
        load.window_bytes += size_bytes;
        load.peak_bytes = load.peak_bytes.max(load.window_bytes);
    }

    /// The size of the next probe: that of the failed sections, unless the load has become smaller. Otherwise a single
    /// burst that was too large for the store would suspend the lane for good.
    pub(super) fn take_probe_bytes(&mut self) -> usize {
        self.failed_bytes
            .min(std::mem::take(&mut self.bypassed).peak_bytes)
    }

    pub(super) fn open_bytes(&self) -> usize {
        self.open.size_bytes()
    }

    /// Confirmed sections count while an earlier one is missing, because the receiver has to keep them so long.
    pub(super) fn bytes_in_transit(&self) -> usize {
        self.in_transit
            .iter()
            .map(|section| section.size_bytes)
            .sum()
    }

    /// When the oldest section in transit got its first frame.
    pub(super) fn oldest(&self) -> Option<Instant> {
        self.in_transit.front().map(|section| section.begun)
    }

    /// The section in this object, if the receiver still has to read it.
    pub(super) fn awaited_in(&self, object: ObjectNumber) -> Option<SectionNumber> {
        let mut awaited = self
            .in_transit
            .iter()
            .filter(|section| section.frames.is_some());
        let found = awaited.find(|section| section.slot.is_some_and(|slot| slot.object == object));
        found.map(|section| section.number)
    }

    fn section_mut(&mut self, number: SectionNumber) -> Option<&mut Section> {
        self.in_transit
            .iter_mut()
            .find(|section| section.number == number)
    }

    // ---- Through the store ----

    /// The buffer for a frame.
    pub(super) fn buffer(&mut self, now: Instant) -> &mut FrameBuffer {
        assert!(self.is_working(), "frames enter only a working lane");
        self.open_since.get_or_insert(now);
        self.needs_barrier = true;
        &mut self.open
    }

    /// Ends the open section, and returns its frames. `slot` is `None` if it is not written to the store.
    pub(super) fn cut(&mut self, now: Instant, slot: Option<Slot>) -> Frames {
        let frames = self.open.take();
        self.in_transit.push_back(Section {
            number: self.next_section,
            begun: self.open_since.take().unwrap_or(now),
            size_bytes: frames.size_bytes(),
            slot,
            frames: Some(frames.clone()),
        });
        self.next_section.0 += 1;
        frames
    }

    /// Called when the object of an [awaited](Self::awaited_in) section has been written.
    pub(super) fn announce(
        &mut self,
        section: SectionNumber,
        places: &[SectionPlace],
        effects: &mut Vec<Effect>,
    ) {
        let slot = self.section_mut(section).and_then(|section| section.slot);
        let Slot { object, position } = slot.expect("an awaited section has an object");
        let pointer = Pointer {
            section,
            object,
            place: places[position].clone(),
        };
        effects.push(Effect::Announce {
            to: self.to,
            pointer,
        });
    }

    /// Called when the receiver has read a section. That proves nothing if the section was already late.
    pub(super) fn confirm(&mut self, section: SectionNumber, effects: &mut Vec<Effect>) {
        let Some(frames) = self.release(section) else {
            return;
        };
        effects.push(Effect::Delivered {
            to: self.to,
            bytes: frames.size_bytes(),
        });
        if self.suspension().is_some() {
            effects.push(Effect::Resumed(self.to));
        }
        self.state = State::Working;
        self.failures_in_row = 0;
        self.failed_bytes = 0;
    }

    /// Stops keeping a section, and returns its frames; `None` if it was released before.
    fn release(&mut self, section: SectionNumber) -> Option<Frames> {
        let frames = self.section_mut(section)?.frames.take();
        while self
            .in_transit
            .pop_front_if(|oldest| oldest.frames.is_none())
            .is_some()
        {}
        frames
    }

    // ---- Over the connection ----

    /// Sends a section over the connection. Returns `false` if the receiver does not need it.
    fn send(&mut self, section: SectionNumber, cause: Fallback, effects: &mut Vec<Effect>) -> bool {
        let Some(frames) = self.release(section) else {
            return false;
        };
        effects.push(Effect::Send {
            to: self.to,
            section,
            frames,
            cause,
        });
        true
    }

    /// Sends the open section over the connection, if it has frames. Its number keeps it behind earlier ones.
    pub(super) fn send_open(&mut self, cause: Fallback, effects: &mut Vec<Effect>) {
        if let Some(begun) = self.open_since {
            let section = self.next_section;
            self.cut(begun, None);
            self.send(section, cause, effects);
        }
    }

    /// Makes sure that no later frame on the connection overtakes those that had entered the lane by `through`.
    pub(super) fn flush(&mut self, through: Instant, cause: Fallback, effects: &mut Vec<Effect>) {
        if !self.needs_barrier {
            return;
        }
        while let Some(oldest) = self
            .in_transit
            .front()
            .filter(|oldest| oldest.begun <= through)
        {
            self.send(oldest.number, cause, effects);
        }
        if self.open_since.is_some_and(|begun| begun <= through) {
            self.send_open(cause, effects);
        }
        // Even if nothing was sent: the receiver confirms a section before it has handled the frames.
        effects.push(Effect::Barrier(self.to));
        self.needs_barrier = self.open_since.is_some() || !self.in_transit.is_empty();
    }

    /// Sends a section over the connection because of a failure, and suspends the lane after too many.
    pub(super) fn fail(
        &mut self,
        now: Instant,
        section: SectionNumber,
        failure: Failure<'_>,
        effects: &mut Vec<Effect>,
    ) {
        let size_bytes = self
            .section_mut(section)
            .map_or(0, |section| section.size_bytes);
        if !self.send(section, failure.cause, effects) {
            return;
        }
        self.failed_bytes = self.failed_bytes.max(size_bytes);
        self.failures_in_row = FAILURES_MAX.min(self.failures_in_row + 1);
        if self.failures_in_row < FAILURES_MAX {
            return;
        }
        // The next frames take the connection.
        self.flush(now, failure.cause, effects);
        if self.suspension().is_none() {
            let reason = failure.reason.to_owned();
            effects.push(Effect::Suspended {
                to: self.to,
                reason,
            });
        }
        self.state = State::Suspended {
            next_probe: now + PROBE_INTERVAL,
            reason: failure.reason.to_owned(),
        };
    }

    /// Like [`fail`](Self::fail), for the oldest section in transit.
    pub(super) fn fail_oldest(
        &mut self,
        now: Instant,
        failure: Failure<'_>,
        effects: &mut Vec<Effect>,
    ) {
        let oldest = self.in_transit.front().expect("a section is in transit");
        self.fail(now, oldest.number, failure, effects);
    }
}
