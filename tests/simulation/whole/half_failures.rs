//! Simulations in which one fault lasts for half a minute, while all brokers keep running.
//!
//! Two oracles judge them by what clients experience:
//!
//! - While a majority with working disks is connected, clients make progress.
//! - While clients are stalled, or the fault lasts, `klamm cluster health` passes on no broker.

use std::rc::Rc;
use std::time::Duration;

use klamm_operations::{Query, Verdict};
use klamm_simulation::history::event::Event;
use tokio::time::{Instant, sleep};

use super::clients::outdated;
use super::settle::RunResult;
use super::world::World;

/// Time until all topics and leaders exist.
const BEGINNING: Duration = Duration::from_secs(5);
/// Time from the beginning of a fault until clients make progress again.
const WITHDRAWAL: Duration = Duration::from_secs(10);
/// Clients have to make progress within each period of this length.
const PERIOD: Duration = Duration::from_secs(5);
const PERIODS: u32 = 4;
/// Time from the end of a fault until the cluster is healthy. A disk has to respond for ten seconds.
const RETURN: Duration = Duration::from_secs(20);
const HOUR_MS: i64 = 3_600_000;

/// A fault that leaves all processes running.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum HalfFailure {
    /// Calls to one broker's disk do not return.
    DiskHangs,
    /// Calls to all disks do not return. Clients may stall, and no broker is better than another.
    AllDisksHang,
    /// One broker reaches no other, but clients reach it.
    Isolation,
    /// Nothing gets from one broker to one other.
    CutLink,
    /// One broker's clock is two hours behind.
    SlowClock,
}

impl HalfFailure {
    pub(super) const ALL: [Self; 5] = [
        Self::DiskHangs,
        Self::AllDisksHang,
        Self::Isolation,
        Self::CutLink,
        Self::SlowClock,
    ];
}

impl World {
    pub(super) async fn run_with_a_half_failure(self: Rc<Self>, failure: HalfFailure) -> RunResult {
        self.set_clocks_right();
        self.begin_quietly(BEGINNING).await;
        self.await_health(RETURN).await;
        let victim = self.leads_most();
        self.note(format!("{}: {failure:?}", victim + 1));
        self.begin_half_failure(failure, victim);
        sleep(WITHDRAWAL).await;
        for _ in 0..PERIODS {
            let begun = self.history.borrow().len();
            assert!(self.healthy_brokers().await.is_empty(), "`health` passes");
            if failure == HalfFailure::AllDisksHang {
                self.check_nobody_withdraws();
                sleep(PERIOD).await;
                continue;
            }
            assert_eq!(self.led_by(victim), [], "the broker has not withdrawn");
            sleep(PERIOD).await;
            self.check_progress(begun);
        }
        self.set_clocks_right();
        self.heal().await;
        self.await_health(RETURN).await;
        self.settle().await
    }

    fn begin_half_failure(self: &Rc<Self>, failure: HalfFailure, victim: usize) {
        let end = Instant::now() + WITHDRAWAL + PERIODS * PERIOD;
        match failure {
            HalfFailure::DiskHangs => self.hosts[victim].disk_stalls_until.set(end),
            HalfFailure::AllDisksHang => {
                self.hosts
                    .iter()
                    .for_each(|host| host.disk_stalls_until.set(end));
            }
            HalfFailure::Isolation => {
                outdated::start_for_leader(self, victim);
                self.network.isolated.set(Some(victim));
            }
            HalfFailure::CutLink => {
                let mut others = self.in_use();
                others.retain(|place| *place != victim);
                self.network
                    .one_way
                    .set(Some((victim, self.any_of(&others))));
            }
            HalfFailure::SlowClock => self.hosts[victim].wall_error_ms.set(-2 * HOUR_MS),
        }
    }

    /// Checks that records were acknowledged and read, and transactions have ended, since an entry of
    /// the history.
    fn check_progress(&self, since: usize) {
        let history = self.history.borrow();
        let happened =
            |wanted: fn(&Event) -> bool| history[since..].iter().any(|entry| wanted(&entry.event));
        assert!(
            happened(|event| matches!(event, Event::Acknowledged { .. })),
            "no record is acknowledged"
        );
        assert!(
            happened(|event| matches!(event, Event::Polled { .. })),
            "no record is read"
        );
        assert!(
            happened(|event| matches!(event, Event::Ended { .. })),
            "no transaction ends"
        );
    }

    /// Load balancers must not lose all their targets because every disk is slow.
    fn check_nobody_withdraws(&self) {
        for (place, broker) in self.brokers() {
            let readiness = broker.shard().health.not_withdrawn();
            assert_eq!(readiness, Ok(()), "broker {}", place + 1);
        }
    }

    /// The brokers on which `klamm cluster health` passes.
    async fn healthy_brokers(&self) -> Vec<usize> {
        let mut healthy = Vec::new();
        for place in self.in_use() {
            let snapshot = self
                .at_broker(place, async |broker| broker.snapshot().await)
                .await;
            let response = Query::Health.answer(&snapshot.expect("every broker runs"));
            self.note(format!("{}: health: {}", place + 1, response.body));
            if response.verdict == Verdict::Done {
                healthy.push(place);
            }
        }
        healthy
    }
}
