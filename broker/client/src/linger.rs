//! Lets the producer's thread sleep while records wait for their batch.
//!
//! Thousands of devices would wake the thread for each message, which costs more than handling it. But
//! until the linger has passed, no message can be sent anyway. So the thread sleeps instead of watching its
//! sockets, and then reads all messages that have arrived.

use std::sync::Arc;
use std::time::Duration;

use klamm_data_plane::clock::Clock;
use klamm_model::Instant;
use parking_lot::Mutex;

/// The runtime's timer for the next batch may fire up to a millisecond late. Meanwhile the thread sleeps in steps
/// of this length.
const SLEEP_MIN: Duration = Duration::from_micros(250);
/// Limits the delay for everything else on the thread, such as logins, however long the linger is.
const SLEEP_MAX: Duration = Duration::from_millis(1);

/// The time of the next batch, while records wait for it and no response is expected.
#[derive(Clone, Debug, Default)]
pub struct Linger(Arc<Mutex<Option<Instant>>>);

impl Linger {
    pub(crate) fn set(&self, next_batch: Option<Instant>) {
        *self.0.lock() = next_batch;
    }

    /// Call when the thread has nothing to do, before it waits for its sockets.
    #[expect(
        clippy::disallowed_methods,
        reason = "the thread is idle, and sleeps on purpose"
    )]
    pub fn sleep(&self, clock: Clock) {
        let next_batch = *self.0.lock();
        if let Some(next_batch) = next_batch {
            std::thread::sleep(next_batch.since(clock.now()).clamp(SLEEP_MIN, SLEEP_MAX));
        }
    }
}
