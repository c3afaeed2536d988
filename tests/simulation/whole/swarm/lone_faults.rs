//! The stricter checks for a fault that has the cluster to itself.
//!
//! Within ten seconds, the other brokers lead instead of the broken one. From then on, all clients make progress.

use std::rc::Rc;
use std::time::Duration;

use klamm_metadata::Duty;
use klamm_simulation::history::event::Event;
use tokio::time::{Instant, sleep};

use super::super::clients::outdated;
use super::super::rules::broker_id;
use super::Swarm;
use super::actions::{DAYS_PASS, FLOOD};
use super::plan::{Feature, Step};
use super::watch::PROBE;

/// The faults after which a broker has to let the others lead.
const WITHDRAWING: [&str; 5] = ["hang-disk", "isolate", "cut", "reject", "wrong-clock"];
const ALL_DISKS_HANG: &str = "hang-disks";
/// Time from the beginning of a fault until clients make progress again.
const WITHDRAWAL: Duration = Duration::from_secs(10);
/// Clients have to make progress within each period of this length.
const PERIOD: Duration = Duration::from_secs(5);

/// A fault that has begun in a calm cluster.
struct LoneFault {
    step: Step,
    /// Its number among the faults of the plan.
    number: usize,
    until: Instant,
}

impl Swarm {
    /// Call before a step that is no command.
    pub(super) fn note_fault(self: &Rc<Self>, step: &Step) {
        let troubles = &self.troubles;
        troubles.fault_count.update(|count| count + 1);
        let name = step.action.name;
        let is_watched = WITHDRAWING.contains(&name) || name == ALL_DISKS_HANG;
        // These steps leave no trace in the troubles.
        let disturbs = |step: &Step| [FLOOD, "relay-store"].contains(&step.action.name);
        if is_watched
            && troubles.is_calm_since(Instant::now())
            && !self.plan.steps.iter().any(disturbs)
        {
            let fault = LoneFault {
                step: step.clone(),
                number: troubles.fault_count.get(),
                until: self.until(step),
            };
            self.world.spawn(self.clone().watch_lone_fault(fault));
        }
    }

    async fn watch_lone_fault(self: Rc<Self>, fault: LoneFault) {
        let world = &self.world;
        let name = fault.step.action.name;
        let has_begun_clients = self.begun.elapsed() > PERIOD;
        let find_outdated = || match name {
            "isolate" => outdated::consumers_of(world, fault.step.place("broker"), PROBE),
            _ => Vec::new(),
        };
        for consumer in find_outdated() {
            world.spawn(consumer.ask_for_end());
        }
        let outdated = find_outdated();
        sleep(WITHDRAWAL).await;
        if !self.is_alone(&fault) {
            return;
        }
        if name == ALL_DISKS_HANG {
            return self.check_nobody_withdraws();
        }
        self.check_withdrawn(fault.step.place("broker"));
        for consumer in outdated {
            world.spawn(consumer.ask_old_leader());
        }
        let is_young = self
            .plan
            .steps
            .iter()
            .all(|step| step.action.name != DAYS_PASS);
        loop {
            let first_event = world.history.borrow().len();
            sleep(PERIOD).await;
            if !self.is_alone(&fault) {
                return;
            }
            if has_begun_clients && is_young {
                self.check_clients_progress(first_event);
            }
            tracing::debug!("the others have taken over from a broken broker");
        }
    }

    /// Whether the fault lasts, and nothing else keeps a broker from leading.
    fn is_alone(&self, fault: &LoneFault) -> bool {
        let image = self.world.operator.image();
        let mut places = self.world.in_use().into_iter();
        Instant::now() + PERIOD < fault.until
            && self.troubles.fault_count.get() == fault.number
            && places.all(|place| image.duty(broker_id(place)) == Duty::Full)
    }

    fn check_withdrawn(&self, place: usize) {
        let world = &self.world;
        let image = world.operator.image();
        let probe = image.topic(PROBE).expect("it is never deleted");
        let mut led = world.led_by(place).into_iter();
        assert!(
            led.all(|group| group.topic_id != probe.id),
            "a broken broker still leads: at {}",
            place + 1
        );
    }

    /// Load balancers must not lose all their targets because every disk hangs.
    fn check_nobody_withdraws(&self) {
        for (place, broker) in self.world.brokers() {
            let readiness = broker.shard().health.not_withdrawn();
            assert!(
                readiness.is_ok(),
                "a broker withdraws although no other is better: at {}",
                place + 1
            );
        }
        tracing::debug!("all brokers stay ready while all disks hang");
    }

    /// Checks that records were acknowledged and read, and transactions have ended, since an event of the history.
    fn check_clients_progress(&self, first_event: usize) {
        let history = self.world.history.borrow();
        let events = || history[first_event..].iter().map(|entry| &entry.event);
        if self.plan.has(Feature::Producers) {
            assert!(
                events().any(|event| matches!(event, Event::Acknowledged { .. })),
                "no record is acknowledged beside a broken broker"
            );
            assert!(
                events().any(|event| matches!(event, Event::Polled { .. })),
                "no record is read beside a broken broker"
            );
        }
        assert!(
            events().any(|event| matches!(event, Event::Ended { .. }))
                || !self.plan.has(Feature::Transactions),
            "no transaction ends beside a broken broker"
        );
    }
}
