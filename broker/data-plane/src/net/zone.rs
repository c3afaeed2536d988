//! Remembers in which zone the client of a connection is, so that requests need no lookup.

use std::cell::{Cell, RefCell};

use crate::counters::zones::{Locality, TrafficClass, Transfer};

/// Clients choose the name, so its length is bounded.
const RACK_CHARS_MAX: usize = 64;

/// The zone of one connection.
#[derive(Debug, Default)]
pub struct ClientZone {
    /// By [`Transfer`], because only a fetch names a rack. `None` until the first such request.
    classes: [Cell<Option<TrafficClass>>; Transfer::ALL.len()],
    /// The client's `client.rack`, if it is no broker's rack.
    unmatched_rack: RefCell<Option<String>>,
}

impl ClientZone {
    /// The class of the connection's records, if it has been determined.
    #[inline]
    pub fn class(&self, transfer: Transfer) -> Option<TrafficClass> {
        self.classes[transfer as usize].get()
    }

    /// The zone of a connection from a broker.
    pub(crate) fn of_broker(locality: Locality) -> Self {
        let transfer = Transfer::Forwarded;
        Self {
            classes: Transfer::ALL.map(|_| Cell::new(Some(TrafficClass { transfer, locality }))),
            unmatched_rack: RefCell::default(),
        }
    }

    pub(crate) fn remember(&self, class: TrafficClass) {
        self.classes[class.transfer as usize].set(Some(class));
    }

    pub(crate) fn note_unmatched_rack(&self, rack: &str) {
        self.unmatched_rack
            .replace(Some(rack.chars().take(RACK_CHARS_MAX).collect()));
    }

    pub(crate) fn unmatched_rack(&self) -> Option<String> {
        self.unmatched_rack.borrow().clone()
    }

    /// Lets the next request determine the zone again.
    pub(crate) fn forget(&self) {
        self.classes.iter().for_each(|class| class.set(None));
        self.unmatched_rack.take();
    }
}
