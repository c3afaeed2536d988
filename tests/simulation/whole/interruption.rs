//! Interrupts a long command at one of its effects. An *effect* is a write to the archive, or a change of the metadata.

use std::cell::RefCell;

use tokio::sync::oneshot;

/// What happens right after the effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Interruption {
    /// The broker that has caused the effect is killed.
    Kill,
    KillAll,
    /// The store's response is lost. Changes of the metadata do not count as effects then.
    LostResponse,
}

struct Countdown {
    interruption: Interruption,
    effects_left: u64,
    /// Gets the place of the broker that has caused the effect.
    sender: oneshot::Sender<usize>,
}

thread_local! {
    // Like the archive, which the brokers reach without the world.
    static PENDING: RefCell<Option<Countdown>> = const { RefCell::new(None) };
}

/// Plans an interruption after this number of effects. The caller kills the brokers when the receiver gets a place.
pub(super) fn plan(interruption: Interruption, effects: u64) -> oneshot::Receiver<usize> {
    assert!(effects > 0, "the first effect has the number 1");
    let (sender, receiver) = oneshot::channel();
    PENDING.set(Some(Countdown {
        interruption,
        effects_left: effects,
        sender,
    }));
    receiver
}

pub(super) fn is_pending() -> bool {
    PENDING.with_borrow(Option::is_some)
}

pub(super) fn cancel() {
    PENDING.set(None);
}

/// Counts a broker's write to the archive, and returns the interruption if it is due.
pub(super) fn note_write(place: usize) -> Option<Interruption> {
    let due = PENDING.with_borrow_mut(|pending| {
        pending.take_if(|pending| {
            pending.effects_left -= 1;
            pending.effects_left == 0
        })
    })?;
    due.sender.send(place).expect("the command's task waits");
    Some(due.interruption)
}

/// Counts a change of the metadata, which the broker at `place` is the first to apply.
pub(super) fn note_metadata_change(place: usize) {
    let is_for_store = |pending: &Countdown| pending.interruption == Interruption::LostResponse;
    if !PENDING.with_borrow(|pending| pending.as_ref().is_some_and(is_for_store)) {
        note_write(place);
    }
}
