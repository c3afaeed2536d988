//! The quotas of one client, with the sensors that measure its use.

use std::cell::RefCell;
use std::rc::Rc;

use klamm_metadata::client_quota::QuotaScope;
use klamm_metadata::{ClientQuotas, QuotaKey};

use super::sensors::{NAMES_BYTES_MAX, Sensor, SensorLookup};

/// A client with its resolved quotas.
#[derive(Debug)]
pub struct QuotaClient {
    generation: u64,
    user: Box<str>,
    client_id: Box<str>,
    quotas: [Option<Quota>; QuotaKey::ALL.len()],
    /// Whether this can be cached until something changes.
    is_lasting: bool,
}

/// A limit with its sensor.
#[derive(Debug)]
pub(super) struct Quota {
    /// Amount per second, in the unit of the quota's key.
    pub(super) limit: f64,
    pub(super) sensor: Rc<Sensor>,
}

/// Caches the resolved client of a connection.
#[derive(Debug, Default)]
pub struct CachedClient(RefCell<Option<Rc<QuotaClient>>>);

impl QuotaClient {
    /// Resolves the quotas of a client. `sensor` returns the sensor that all clients under the same
    /// quota share.
    pub(super) fn resolve(
        generation: u64,
        quotas: &ClientQuotas,
        (user, client_id): (&str, &str),
        mut sensor: impl FnMut(QuotaKey, QuotaScope) -> SensorLookup,
    ) -> Self {
        // Long names are not cached, to bound the memory of connections.
        let mut is_lasting = user.len() + client_id.len() <= NAMES_BYTES_MAX;
        let quotas = QuotaKey::ALL.map(|key| {
            let (shared_by, limit) = quotas.resolve(key, user, client_id)?;
            let SensorLookup { sensor, is_own } = sensor(key, shared_by);
            is_lasting &= is_own;
            Some(Quota {
                limit: limit.get(),
                sensor,
            })
        });
        Self {
            generation,
            user: user.into(),
            client_id: client_id.into(),
            quotas,
            is_lasting,
        }
    }

    pub(super) fn quota(&self, key: QuotaKey) -> Option<&Quota> {
        self.quotas[key.index()].as_ref()
    }

    fn is_current(&self, generation: u64, user: &str, client_id: &str) -> bool {
        self.generation == generation
            && *self.client_id == *client_id
            && *self.user == *user
            && !self.quotas.iter().flatten().any(|q| q.sensor.is_retired())
    }
}

impl CachedClient {
    /// Returns the cached client if its names and quotas have not changed.
    pub(super) fn get(
        &self,
        generation: u64,
        user: &str,
        client_id: &str,
    ) -> Option<Rc<QuotaClient>> {
        let cached = self.0.borrow();
        let client = cached.as_ref()?;
        client
            .is_current(generation, user, client_id)
            .then(|| client.clone())
    }

    pub(super) fn put(&self, client: &Rc<QuotaClient>) {
        self.0.replace(client.is_lasting.then(|| client.clone()));
    }
}
