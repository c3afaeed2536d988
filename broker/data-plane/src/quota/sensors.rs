//! Sensors measure what clients use. All clients under the same quota share a sensor.
//!
//! Clients choose their client ids, so the number of sensors has to be bounded. A sensor that
//! contains nothing can be removed without any effect; this happens when there is no room for a new
//! one. If there is still no room, the remaining clients share one common sensor. So a client that
//! invents names gains at most the limit of one quota, and uses no memory.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use klamm_metadata::QuotaKey;
use klamm_metadata::client_quota::QuotaScope;
use klamm_model::Instant;

use super::usage::Usage;

/// Maximum number of sensors. Each takes about 100 bytes plus its names.
pub(super) const SENSORS_MAX: usize = 10_000;
/// Clients whose user name and client id together are longer use the common sensor.
pub(super) const NAMES_BYTES_MAX: usize = 1_024;
/// Sensors that were not used for this time are removed in any case, as in Kafka
/// (`INACTIVE_SENSOR_EXPIRATION_TIME_SECONDS`).
const EXPIRATION: Duration = Duration::from_secs(3_600);
/// Minimum time between two searches for sensors to remove.
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);

/// Measures the use of one quota.
#[derive(Debug, Default)]
pub(crate) struct Sensor {
    usage: RefCell<Usage>,
    last_used: Cell<Instant>,
    /// Whether the sensor was removed from the table. Its users have to look up another one.
    is_retired: Cell<bool>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Name {
    key: QuotaKey,
    user: Box<str>,
    client_id: Box<str>,
}

/// A bounded table of sensors.
#[derive(Debug)]
pub(super) struct Sensors {
    by_name: BTreeMap<Name, Rc<Sensor>>,
    /// Common sensors for clients without room in the table, one for each kind of quota.
    common: [Rc<Sensor>; QuotaKey::ALL.len()],
    swept: Instant,
}

/// Result of looking up a sensor.
pub(super) struct SensorLookup {
    pub(super) sensor: Rc<Sensor>,
    /// Whether the sensor may be cached until it is retired. A common sensor is looked up again
    /// each time.
    pub(super) is_own: bool,
}

impl Sensor {
    /// Adds an amount, and returns how much has not drained yet. See [`Usage`].
    pub(super) fn record(&self, limit: f64, amount: f64, now: Instant) -> f64 {
        self.last_used.set(now);
        let mut usage = self.usage.borrow_mut();
        usage.record(limit, amount, now);
        usage.amount(now)
    }

    /// The amount that has not drained yet.
    pub(super) fn amount(&self, now: Instant) -> f64 {
        self.usage.borrow().amount(now)
    }

    /// Forgets everything above `most`.
    pub(super) fn reduce_to(&self, most: f64) {
        self.usage.borrow_mut().reduce_to(most);
    }

    pub(super) fn is_retired(&self) -> bool {
        self.is_retired.get()
    }
}

impl Default for Sensors {
    fn default() -> Self {
        Self {
            by_name: BTreeMap::new(),
            common: QuotaKey::ALL.map(|_| Rc::default()),
            swept: Instant::START,
        }
    }
}

impl Sensors {
    pub(super) fn len(&self) -> usize {
        self.by_name.len()
    }

    /// Returns the sensor for the clients that share a quota of this kind.
    pub(super) fn find(
        &mut self,
        key: QuotaKey,
        shared_by: QuotaScope,
        (user, client_id): (&str, &str),
        now: Instant,
    ) -> SensorLookup {
        let (user, client_id) = match shared_by {
            QuotaScope::UserAndClientId => (user, client_id),
            QuotaScope::User => (user, ""),
            QuotaScope::ClientId => ("", client_id),
        };
        if user.len() + client_id.len() > NAMES_BYTES_MAX {
            return self.common(key);
        }
        let name = Name {
            key,
            user: user.into(),
            client_id: client_id.into(),
        };
        if let Some(sensor) = self.by_name.get(&name) {
            sensor.last_used.set(now);
            return SensorLookup::own(sensor.clone());
        }
        self.sweep(now);
        if self.by_name.len() >= SENSORS_MAX {
            return self.common(key);
        }
        let sensor = Rc::new(Sensor::default());
        sensor.last_used.set(now);
        self.by_name.insert(name, sensor.clone());
        SensorLookup::own(sensor)
    }

    fn common(&self, key: QuotaKey) -> SensorLookup {
        SensorLookup {
            sensor: self.common[key.index()].clone(),
            is_own: false,
        }
    }

    /// Removes expired sensors and, if there is no room, those that contain nothing.
    fn sweep(&mut self, now: Instant) {
        if now.since(self.swept) < SWEEP_INTERVAL {
            return;
        }
        self.swept = now;
        let is_full = self.by_name.len() >= SENSORS_MAX;
        self.by_name.retain(|_, sensor| {
            let is_recent = now.since(sensor.last_used.get()) < EXPIRATION;
            let stays = is_recent && !(is_full && sensor.amount(now) == 0.0);
            sensor.is_retired.set(!stays);
            stays
        });
    }
}

impl SensorLookup {
    fn own(sensor: Rc<Sensor>) -> Self {
        Self {
            sensor,
            is_own: true,
        }
    }
}
