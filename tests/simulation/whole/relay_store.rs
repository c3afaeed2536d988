//! The object store of the relay, which delays, refuses, loses and damages objects.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use klamm_simulation::Random;
use klamm_tiering::{
    Completion, ListedObject, ObjectBody, ObjectHead, ObjectKey, ObjectStore, ObjectTag, StoreError,
};
use tokio::time::{Instant, sleep};

use super::host;
use crate::heap::uncounted;

/// The bucket in `klamm.relay.url`.
pub(super) const BUCKET: &str = "relay";

/// The lowest `klamm.relay.timeout.ms` of any simulation.
pub(super) const TIMEOUT_MIN_MS: u64 = 400;

const USUAL_DELAY_MS: u64 = 30;
const SLOW_DELAY_MS: u64 = 2_000;

/// How the store behaves at the moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Condition {
    Good,
    /// Each kind of fault hits one of so many requests.
    Flaky {
        one_in: u64,
    },
    Down,
}

struct State {
    random: Random,
    condition: Condition,
    objects: BTreeMap<ObjectKey, Bytes>,
    origins: BTreeMap<ObjectKey, Origin>,
    read_bytes: u64,
}

/// The broker that has written an object, and the time of its request.
struct Origin {
    writer: Option<usize>,
    at: Instant,
}

thread_local! {
    // Brokers open their store through a plain function, and each simulation has a thread.
    static STATE: RefCell<State> = RefCell::new(State::new(0));
}

impl State {
    fn new(seed: u64) -> Self {
        Self {
            random: Random::new(seed),
            condition: Condition::Good,
            objects: BTreeMap::new(),
            origins: BTreeMap::new(),
            read_bytes: 0,
        }
    }

    fn has_fault(&mut self) -> bool {
        matches!(self.condition, Condition::Flaky { one_in } if self.random.one_in(one_in))
    }
}

/// Empties the store for a new simulation.
pub(super) fn reset(seed: u64) {
    STATE.set(State::new(seed));
}

pub(super) fn set_condition(condition: Condition) {
    STATE.with_borrow_mut(|state| state.condition = condition);
}

pub(super) fn object_count() -> usize {
    STATE.with_borrow(|state| state.objects.len())
}

/// The bytes that brokers have read so far.
pub(super) fn read_bytes() -> u64 {
    STATE.with_borrow(|state| state.read_bytes)
}

#[derive(Debug)]
pub(super) struct RelayStore;

/// One direction of a request.
async fn travel() -> Result<(), StoreError> {
    let delay_ms = STATE.with_borrow_mut(|state| {
        let delay_max = if state.has_fault() {
            SLOW_DELAY_MS
        } else {
            USUAL_DELAY_MS
        };
        state.random.below(delay_max)
    });
    sleep(Duration::from_millis(delay_ms)).await;
    match STATE.with_borrow_mut(|state| state.condition == Condition::Down || state.has_fault()) {
        true => Err(StoreError::Unavailable {
            reason: "a simulated fault".to_owned(),
        }),
        false => Ok(()),
    }
}

/// A request may fail before or after it has taken effect.
fn request<'a, T: Send + 'a>(
    work: impl FnOnce(&mut State) -> Result<T, StoreError> + Send + 'a,
) -> Completion<'a, T> {
    Box::pin(async move {
        travel().await?;
        let result = uncounted(|| STATE.with_borrow_mut(work));
        travel().await?;
        result
    })
}

impl ObjectStore for RelayStore {
    fn put_if_absent<'a>(
        &'a self,
        key: &'a ObjectKey,
        body: Arc<dyn ObjectBody>,
    ) -> Completion<'a, ObjectTag> {
        let origin = Origin {
            writer: host::caller(),
            at: Instant::now(),
        };
        request(move |state| {
            state.origins.insert(key.clone(), origin);
            let mut bytes = body
                .read(0..body.size_bytes())
                .expect("it is in memory")
                .to_vec();
            if state.has_fault() {
                let position = state.random.place(&bytes);
                bytes[position] ^= 1;
            }
            if state.has_fault() {
                bytes.truncate(state.random.place(&bytes));
            }
            let is_lost = state.has_fault();
            if !is_lost {
                assert!(
                    state.objects.insert(key.clone(), bytes.into()).is_none(),
                    "{key} is used twice"
                );
            }
            Ok(ObjectTag(String::new()))
        })
    }

    fn get_range<'a>(&'a self, key: &'a ObjectKey, range: Range<u64>) -> Completion<'a, Bytes> {
        request(move |state| {
            let object = state
                .objects
                .get(key)
                .ok_or_else(|| StoreError::NotFound(key.clone()))?;
            let [start, end] =
                [range.start, range.end].map(|position| object.len().min(position as usize));
            state.read_bytes += (end - start) as u64;
            Ok(object.slice(start..end))
        })
    }

    fn list<'a>(
        &'a self,
        prefix: &'a str,
        after: Option<&'a ObjectKey>,
        count_max: usize,
    ) -> Completion<'a, Vec<ListedObject>> {
        request(move |state| {
            Ok(super::mounts::list(
                &state.objects,
                prefix,
                after,
                count_max,
            ))
        })
    }

    fn delete<'a>(&'a self, key: &'a ObjectKey) -> Completion<'a, ()> {
        let deleter = host::caller();
        request(move |state| {
            state.objects.remove(key);
            // Only the writer knows whether receivers still need an object. Others have to wait for the timeout.
            if let Some(origin) = state.origins.remove(key) {
                let is_useless = origin.at.elapsed() >= Duration::from_millis(TIMEOUT_MIN_MS);
                assert!(
                    origin.writer == deleter || is_useless,
                    "an object is deleted while it may be needed: {key}"
                );
            }
            Ok(())
        })
    }

    fn put_if_match<'a>(
        &'a self,
        _: &'a ObjectKey,
        _: &'a ObjectTag,
        _: Bytes,
    ) -> Completion<'a, ObjectTag> {
        unreachable!("the relay replaces no objects")
    }

    fn head<'a>(&'a self, _: &'a ObjectKey) -> Completion<'a, ObjectHead> {
        unreachable!("the relay knows its objects")
    }

    fn abort_stale<'a>(&'a self, _: &'a str, _: Duration) -> Completion<'a, usize> {
        unreachable!("the relay leaves that to a lifecycle rule")
    }
}
