//! Faults of the link from one broker to another. All connections in that direction share the link.

use std::cell::{RefCell, RefMut};
use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

/// A narrow link serves its connections in turns of this size.
const TURN_BYTES: usize = 16 << 10;

/// A fault with a strength, which ends by itself.
#[derive(Clone, Copy, Debug)]
pub(super) struct TimedFault<T> {
    pub(super) value: T,
    pub(super) until: Instant,
}

impl<T> TimedFault<T> {
    /// The strength of a fault, if there is one at the moment.
    pub(super) fn current(fault: Option<Self>) -> Option<T> {
        let fault = fault.filter(|fault| fault.until > Instant::now());
        fault.map(|fault| fault.value)
    }
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Link {
    pub(super) cut: Option<TimedFault<()>>,
    /// A firewall refuses connections.
    pub(super) rejection: Option<TimedFault<()>>,
    pub(super) delay: Option<TimedFault<Duration>>,
    pub(super) bytes_per_second: Option<TimedFault<u64>>,
    busy_until: Option<Instant>,
}

/// The links, by the places of sender and receiver.
#[derive(Default)]
pub(super) struct Links(RefCell<BTreeMap<[usize; 2], Link>>);

impl Links {
    pub(super) fn get(&self, from: usize, to: usize) -> Link {
        let links = self.0.borrow();
        links.get(&[from, to]).copied().unwrap_or_default()
    }

    pub(super) fn get_mut(&self, from: usize, to: usize) -> RefMut<'_, Link> {
        RefMut::map(self.0.borrow_mut(), |links| {
            links.entry([from, to]).or_default()
        })
    }

    pub(super) fn heal(&self) {
        self.0.take();
    }

    /// Waits until a link has carried some of these bytes, and returns their number.
    pub(super) async fn carry(&self, from: usize, to: usize, bytes: usize) -> usize {
        let link = self.get(from, to);
        let Some(rate) = TimedFault::current(link.bytes_per_second) else {
            return bytes;
        };
        let carried = bytes.min(TURN_BYTES);
        let now = Instant::now();
        let begin = link.busy_until.map_or(now, |busy| busy.max(now));
        let end = begin + Duration::from_micros(carried as u64 * 1_000_000 / rate);
        self.get_mut(from, to).busy_until = Some(end);
        // Timers round up to a millisecond, which would limit a connection to 1,000 small writes a second.
        if end > now + Duration::from_millis(2) {
            sleep_until(end - Duration::from_millis(1)).await;
        }
        carried
    }
}
