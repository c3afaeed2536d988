//! Client quotas: records what clients use, and computes how long they have to wait (KIP-13,
//! KIP-124, KIP-219). Pure: callers pass the time, and carry out the decisions.
//!
//! The metadata defines the quotas and whom they apply to (`klamm_metadata::client_quota`). Each
//! connection resolves its client to quotas once (`client`). Usage is recorded in sensors
//! (`sensors`), which all clients under the same quota share, as leaky buckets (`usage`). A client that exceeds a quota gets its response at once, with the throttle time in it,
//! and its connection is muted for that time (`net::connection`).
//!
//! Without any quota, a request costs only one branch: nothing is resolved, recorded or timed.

pub(crate) mod client;
mod sensors;
mod usage;

#[cfg(test)]
mod allocations;
#[cfg(test)]
mod tests;

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use klamm_metadata::{ClientQuotas, QuotaKey};
use klamm_model::Instant;

pub use self::client::CachedClient;
use self::client::{Quota, QuotaClient};
use self::sensors::Sensors;
pub use self::usage::Window;
use self::usage::throttle_time;

/// Converts seconds of the thread's time to the unit of `request_percentage`.
const PERCENT: f64 = 100.0;

/// The usage and the limits of all clients. Kafka's `QuotaFactory.QuotaManagers`.
#[derive(Debug)]
pub struct QuotaManager {
    window: Window,
    has_quotas: Cell<bool>,
    /// Counts changes of the quotas. Clients that were resolved before a change are resolved again.
    generation: Cell<u64>,
    sensors: RefCell<Sensors>,
    /// The request that the thread is working on.
    running: RefCell<Option<RunningRequest>>,
    serials: Cell<u64>,
}

/// A request that the thread is working on, from taking the request until handing it on.
#[derive(Debug)]
struct RunningRequest {
    serial: u64,
    client: Rc<QuotaClient>,
    /// Time before this is already recorded.
    since: Instant,
}

/// A request that is subject to quotas, until its response is sent.
#[derive(Debug)]
pub struct MeteredRequest {
    client: Rc<QuotaClient>,
    serial: u64,
}

/// How long a client is throttled, and by which quota.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Throttle {
    /// The exceeded quota.
    pub key: QuotaKey,
    /// Whole milliseconds, at least one.
    pub time: Duration,
}

/// Decision about a fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FetchVerdict {
    /// How long the client is throttled; `None` if it is within its quotas.
    pub throttle: Option<Throttle>,
    /// Whether the response has to leave out the records. The client is not charged for them then.
    pub is_withheld: bool,
}

impl QuotaManager {
    /// Creates a manager with the current quotas.
    pub fn new(window: Window, quotas: &ClientQuotas) -> Self {
        Self {
            window,
            has_quotas: Cell::new(!quotas.is_empty()),
            generation: Cell::new(0),
            sensors: RefCell::default(),
            running: RefCell::default(),
            serials: Cell::new(0),
        }
    }

    /// Called when the quotas have changed. Recorded usage is kept, unless no quota is left.
    pub fn changed(&self, quotas: &ClientQuotas) {
        self.generation.set(self.generation.get() + 1);
        self.has_quotas.set(!quotas.is_empty());
        if quotas.is_empty() {
            self.sensors.take();
        }
    }

    /// Whether any quota is set. Without one, requests are not metered.
    pub fn has_quotas(&self) -> bool {
        self.has_quotas.get()
    }

    /// How usage is measured.
    pub fn window(&self) -> Window {
        self.window
    }

    /// Number of sensors.
    pub fn sensor_count(&self) -> usize {
        self.sensors.borrow().len()
    }

    // ---- Requests, and the time they take ----

    /// Called when the thread takes a request of this client, at `begun`.
    pub fn begin(&self, client: Rc<QuotaClient>, begun: Instant) -> MeteredRequest {
        let serial = self.serials.get();
        self.serials.set(serial + 1);
        self.running.replace(Some(RunningRequest {
            serial,
            client: client.clone(),
            since: begun,
        }));
        MeteredRequest { client, serial }
    }

    /// Called when the thread moves on to other work. Records the remaining time of the request.
    pub fn end(&self, now: Instant) {
        if let Some(running) = self.running.take() {
            let spent = now.since(running.since);
            self.note_time(&running.client, spent, now);
        }
    }

    /// Excludes the request from `request_percentage`.
    pub fn exempt(&self, metered: &MeteredRequest) {
        let mut running = self.running.borrow_mut();
        if is_running(&running, metered) {
            running.take();
        }
    }

    /// Records time that was spent on a response after its throttle time was computed.
    pub fn sent(&self, metered: &MeteredRequest, decided: Instant, now: Instant) {
        // While the thread still works on the request, `end` will record the time.
        if !is_running(&self.running.borrow(), metered) {
            self.note_time(&metered.client, now.since(decided), now);
        }
    }

    /// Records time that a worker has spent on a request.
    pub fn worked(&self, metered: &MeteredRequest, spent: Duration, now: Instant) {
        self.note_time(&metered.client, spent, now);
    }

    /// Called when the request is about to be answered. Records the time spent on it so far, and
    /// returns the resulting throttle. Like Kafka's `ClientRequestQuotaManager`, limits the
    /// throttle to one sample of the window.
    pub fn answering(&self, metered: &MeteredRequest, now: Instant) -> Option<Throttle> {
        let mut running = self.running.borrow_mut();
        let spent = match &mut *running {
            Some(running) if running.serial == metered.serial => {
                let spent = now.since(running.since);
                running.since = now;
                spent
            }
            // The time until the request was handed on is already recorded.
            _ => Duration::ZERO,
        };
        let throttle = self.note_time(&metered.client, spent, now)?;
        Some(Throttle {
            time: throttle.time.min(self.window.length),
            ..throttle
        })
    }

    /// Clients cannot know how long a request will take. So what exceeds the limit of a whole window
    /// is forgotten, as in Kafka.
    fn note_time(&self, client: &QuotaClient, spent: Duration, now: Instant) -> Option<Throttle> {
        let key = QuotaKey::RequestPercentage;
        let throttle = self.charge(client, key, spent.as_secs_f64() * PERCENT, now)?;
        let Quota { limit, sensor } = client.quota(key)?;
        let remembered = self.window.burst() + self.window.length * self.window.samples;
        sensor.reduce_to(limit * remembered.as_secs_f64());
        Some(throttle)
    }

    // ---- Bytes ----

    /// Records bytes that the client has produced, and returns the resulting throttle.
    pub fn produced(
        &self,
        metered: &MeteredRequest,
        bytes: usize,
        now: Instant,
    ) -> Option<Throttle> {
        self.produced_by(&metered.client, bytes, now)
    }

    /// Like [`produced`](Self::produced), for bytes that have not come in a Kafka request.
    pub fn produced_by(
        &self,
        client: &QuotaClient,
        bytes: usize,
        now: Instant,
    ) -> Option<Throttle> {
        self.charge(client, QuotaKey::ProducerByteRate, bytes as f64, now)
    }

    /// Records the bytes that a fetch is about to return. `answering` is the throttle for the
    /// request's time. A throttled client receives no records and has to fetch again, as with
    /// Kafka.
    ///
    /// A single response may exceed what the quota ever allows, because the first batch is returned
    /// whatever its size. A client that is not ahead of its limit at all gets it anyway, and is
    /// throttled afterwards. (With Kafka, the client would request it forever.)
    pub fn fetching(
        &self,
        metered: &MeteredRequest,
        bytes: usize,
        answering: Option<Throttle>,
        now: Instant,
    ) -> FetchVerdict {
        let key = QuotaKey::ConsumerByteRate;
        let bytes = bytes as f64;
        let fetching = metered.client.quota(key).and_then(|quota| {
            let burst = quota.limit * self.window.burst().as_secs_f64();
            let amount = quota.sensor.amount(now) + bytes.min(burst);
            self.throttle(key, quota.limit, amount)
        });
        let withheld_for = longer(fetching, answering);
        FetchVerdict {
            throttle: match withheld_for {
                None => self.charge(&metered.client, key, bytes, now),
                throttle => throttle,
            },
            is_withheld: withheld_for.is_some(),
        }
    }

    /// Counts records that a client gets in any case, and returns how long it has to pause afterwards.
    pub fn fetched(
        &self,
        metered: &MeteredRequest,
        bytes: usize,
        now: Instant,
    ) -> Option<Throttle> {
        self.charge(
            &metered.client,
            QuotaKey::ConsumerByteRate,
            bytes as f64,
            now,
        )
    }

    /// Bytes that a fetch may return without exceeding the quota on its own
    /// (`maxValueInQuotaWindow`); `None` means no limit.
    pub fn fetch_bytes_max(&self, metered: &MeteredRequest) -> Option<usize> {
        let quota = metered.client.quota(QuotaKey::ConsumerByteRate)?;
        let bytes = quota.limit * self.window.burst().as_secs_f64();
        // The cast saturates.
        Some(bytes as usize)
    }

    fn charge(
        &self,
        client: &QuotaClient,
        key: QuotaKey,
        amount: f64,
        now: Instant,
    ) -> Option<Throttle> {
        let Quota { limit, sensor } = client.quota(key)?;
        let amount = sensor.record(*limit, amount, now);
        self.throttle(key, *limit, amount)
    }

    fn throttle(&self, key: QuotaKey, limit: f64, amount: f64) -> Option<Throttle> {
        let time = throttle_time(self.window, limit, amount);
        (!time.is_zero()).then_some(Throttle { key, time })
    }

    // ---- Clients ----

    /// Returns the quotas of a client, from its connection's cache if they have not changed.
    pub fn client(
        &self,
        cached: &CachedClient,
        quotas: &ClientQuotas,
        (user, client_id): (&str, &str),
        now: Instant,
    ) -> Rc<QuotaClient> {
        let generation = self.generation.get();
        if let Some(client) = cached.get(generation, user, client_id) {
            return client;
        }
        let mut sensors = self.sensors.borrow_mut();
        let client =
            QuotaClient::resolve(generation, quotas, (user, client_id), |key, shared_by| {
                sensors.find(key, shared_by, (user, client_id), now)
            });
        let client = Rc::new(client);
        cached.put(&client);
        client
    }
}

fn is_running(running: &Option<RunningRequest>, metered: &MeteredRequest) -> bool {
    let serial = running.as_ref().map(|running| running.serial);
    serial == Some(metered.serial)
}

/// Returns the longer of two throttles; the second if they are equal.
pub fn longer(one: Option<Throttle>, other: Option<Throttle>) -> Option<Throttle> {
    match (one, other) {
        (Some(one), Some(other)) if one.time > other.time => Some(one),
        (one, other) => other.or(one),
    }
}
