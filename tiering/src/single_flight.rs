//! Combines concurrent requests for the same work, so that it is done only once.
//!
//! The work runs as a separate task. If a caller goes away, the others still get the result, and it
//! is cached for the next one.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use tokio::runtime::Handle;
use tokio::sync::RwLock;

use crate::tasks;

/// Work in progress, by key.
pub(crate) struct SingleFlight<K, T, E> {
    running: Mutex<FlightTable<K, T, E>>,
}

#[derive(Debug)]
struct FlightTable<K, T, E> {
    next: u64,
    flights: BTreeMap<K, (u64, Outcome<T, E>)>,
}

/// The work holds this lock until it has stored its result. Unlike a `watch` channel, a lock wakes its waiters in a fixed
/// order, which a simulation needs.
type Outcome<T, E> = Arc<RwLock<Option<Result<T, E>>>>;

/// A result to wait for.
#[derive(Debug)]
pub(crate) struct Flight<T, E>(Outcome<T, E>);

impl<K, T, E> SingleFlight<K, T, E>
where
    K: Ord + Clone + Send + 'static,
    T: Clone + Send + Sync + 'static,
    E: Clone + Send + Sync + 'static,
{
    pub(crate) fn new() -> Self {
        let running = FlightTable {
            next: 0,
            flights: BTreeMap::new(),
        };
        Self {
            running: Mutex::new(running),
        }
    }

    /// Joins the work in progress for this key, or starts it. The result is available when `work`
    /// is done. Until `cache`, which stores the result, is done too, new callers get the same
    /// result. After an error, the next caller starts the work again.
    pub(crate) fn join<Work, Cache>(
        self: &Arc<Self>,
        runtime: &Handle,
        key: &K,
        work: impl FnOnce() -> Work,
        cache: impl FnOnce(T, InFlightGuard<K, T, E>) -> Cache + Send + 'static,
    ) -> Flight<T, E>
    where
        Work: Future<Output = Result<T, E>> + Send + 'static,
        Cache: Future<Output = ()> + Send + 'static,
    {
        let mut running = self.lock();
        if let Some((_, flight)) = running.flights.get(key) {
            return Flight(flight.clone());
        }
        let flight = Outcome::default();
        let mut result = flight.clone().try_write_owned().expect("the lock is new");
        running.next += 1;
        let number = running.next;
        running
            .flights
            .insert(key.clone(), (number, flight.clone()));
        drop(running);
        let guard = InFlightGuard {
            flights: self.clone(),
            key: key.clone(),
            number,
        };
        let work = work();
        tasks::spawn(
            runtime,
            Box::pin(async move {
                let guard = guard;
                match work.await {
                    Ok(outcome) => {
                        *result = Some(Ok(outcome.clone()));
                        drop(result);
                        cache(outcome, guard).await;
                    }
                    Err(error) => {
                        drop(guard);
                        *result = Some(Err(error));
                    }
                }
            }),
        );
        Flight(flight)
    }

    /// Removes the work in progress for this key: new callers do not join it, and its result is not
    /// cached.
    pub(crate) fn forget(&self, key: &K) {
        self.lock().flights.remove(key);
    }
}

impl<K, T, E> SingleFlight<K, T, E> {
    fn lock(&self) -> MutexGuard<'_, FlightTable<K, T, E>> {
        self.running.lock()
    }
}

/// Removes the work from the list when it is dropped, even after a panic or when the runtime ends.
pub(crate) struct InFlightGuard<K: Ord, T, E> {
    flights: Arc<SingleFlight<K, T, E>>,
    key: K,
    number: u64,
}

impl<K: Ord, T, E> InFlightGuard<K, T, E> {
    /// Whether the work was not removed with [`SingleFlight::forget`].
    pub(crate) fn is_current(&self) -> bool {
        self.is_in(&self.flights.lock())
    }

    fn is_in(&self, running: &FlightTable<K, T, E>) -> bool {
        let flight = running.flights.get(&self.key);
        flight.is_some_and(|(number, _)| *number == self.number)
    }
}

impl<K: Ord, T, E> Drop for InFlightGuard<K, T, E> {
    fn drop(&mut self) {
        let mut running = self.flights.lock();
        if self.is_in(&running) {
            running.flights.remove(&self.key);
        }
    }
}

impl<T: Clone, E: Clone> Flight<T, E> {
    /// The result; `None` if the work was cancelled, for example because the runtime has stopped.
    pub(crate) async fn outcome(self) -> Option<Result<T, E>> {
        self.0.read().await.clone()
    }
}

impl<K, T, E> fmt::Debug for SingleFlight<K, T, E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let running = self.lock().flights.len();
        f.debug_struct("SingleFlight")
            .field("running", &running)
            .finish()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use tokio::sync::Notify;

    use super::*;

    fn block_on(test: impl Future<Output = ()>) {
        let runtime = tokio::runtime::Builder::new_current_thread().build();
        runtime.unwrap().block_on(test);
    }

    type Flights = SingleFlight<u8, usize, ()>;

    #[test]
    fn concurrent_callers_get_the_same_result() {
        block_on(async {
            let flights = Arc::new(Flights::new());
            let count = Arc::new(AtomicUsize::new(0));
            let go = Arc::new(Notify::new());
            let join = || {
                let count = count.clone();
                let go = go.clone();
                let work = move || async move {
                    go.notified().await;
                    Ok(count.fetch_add(1, Ordering::Relaxed))
                };
                flights.join(&Handle::current(), &1, work, |_, _| async {})
            };
            let one = join();
            let another = join();
            let abandoned = join();
            drop(abandoned);
            go.notify_one();
            let outcomes = (one.outcome().await, another.outcome().await);
            assert_eq!(outcomes, (Some(Ok(0)), Some(Ok(0))));
            tokio::task::yield_now().await;
            go.notify_one();
            assert_eq!(join().outcome().await, Some(Ok(1)), "a new one afterwards");
        });
    }

    #[test]
    fn failed_work_is_not_joined_and_a_panic_leaves_nobody_waiting() {
        block_on(async {
            let flights = Arc::new(Flights::new());
            let runtime = Handle::current();
            let flight = flights.join(&runtime, &1, || async { Err(()) }, |_, _| async {});
            assert_eq!(flight.outcome().await, Some(Err(())));
            let panics = || async { panic!("on purpose") };
            let flight = flights.join(&runtime, &1, panics, |_, _| async {});
            assert_eq!(flight.outcome().await, None);
            let flight = flights.join(&runtime, &1, || async { Ok(7) }, |_, _| async {});
            assert_eq!(flight.outcome().await, Some(Ok(7)));
        });
    }

    #[test]
    fn forgotten_work_is_neither_joined_nor_expected() {
        block_on(async {
            let flights = Arc::new(Flights::new());
            let runtime = Handle::current();
            let (tell, told) = tokio::sync::oneshot::channel();
            let then = |_, landing: InFlightGuard<_, _, _>| async move {
                tell.send(landing.is_current()).unwrap();
            };
            let first = flights.join(&runtime, &1, || async { Ok(1) }, then);
            flights.forget(&1);
            let second = flights.join(&runtime, &1, || async { Ok(2) }, |_, _| async {});
            assert_eq!(first.outcome().await, Some(Ok(1)));
            assert_eq!(second.outcome().await, Some(Ok(2)));
            assert_eq!(told.await, Ok(false));
        });
    }
}
