//! What the faults have done to the cluster, and so what the checks may expect of it.
//!
//! Each time is the end of the latest fault of its kind, and can be in the future.

use std::cell::{Cell, RefCell};
use std::ops::Range;
use std::time::Duration;

use tokio::time::Instant;

/// Time after the end of all faults until commands have no excuse for failing.
const RECOVERY: Duration = Duration::from_secs(15);
/// Time until every broker has noticed a lasting fault. Clocks are compared only every ten seconds.
const NOTICING: Duration = Duration::from_secs(15);

/// The end of the latest fault of one kind; `None` if there was none.
#[derive(Default)]
pub(super) struct Until(Cell<Option<Instant>>);

impl Until {
    pub(super) fn extend(&self, until: Instant) {
        self.0.update(|earlier| earlier.max(Some(until)));
    }

    /// Whether a fault has lasted until after this time.
    pub(super) fn exceeds(&self, time: Instant) -> bool {
        self.0.get() > Some(time)
    }

    fn is_long_before(&self, time: Instant) -> bool {
        self.0.get().is_none_or(|until| until + RECOVERY < time)
    }
}

pub(super) struct Troubles {
    /// Faults of each broker.
    pub(super) impaired: Vec<Until>,
    /// Slow disks, which may slow the whole cluster down.
    pub(super) slowed: Until,
    /// Limits of all links, which only a flood may notice.
    pub(super) narrowed: Until,
    /// The longest fsync of a slow disk so far.
    pub(super) slowest_sync: Cell<Duration>,
    /// Faults during which no progress is promised.
    pub(super) stuck: Until,
    /// Firewalls that refuse connections.
    pub(super) rejected: Until,
    /// The number of steps so far that are no commands.
    pub(super) fault_count: Cell<usize>,
    /// The broker that stays broken after the plan.
    pub(super) broken: Cell<Option<usize>>,
    /// The periods of the faults that `klamm cluster health` has to report.
    reportable: RefCell<Vec<Range<Instant>>>,
}

impl Troubles {
    pub(super) fn new(brokers: usize) -> Self {
        Self {
            impaired: (0..brokers).map(|_| Until::default()).collect(),
            slowed: Until::default(),
            narrowed: Until::default(),
            slowest_sync: Cell::default(),
            stuck: Until::default(),
            rejected: Until::default(),
            fault_count: Cell::new(0),
            broken: Cell::new(None),
            reportable: RefCell::default(),
        }
    }

    /// Notes a fault that begins now, and that health has to report.
    pub(super) fn expect_report(&self, until: Instant) {
        self.reportable
            .borrow_mut()
            .push(Instant::now() + NOTICING..until);
    }

    /// Notes a fault that health need not report, and until whose end it may not notice other faults.
    pub(super) fn may_hide_others(&self, until: Instant) {
        self.reportable.borrow_mut().push(until..until);
    }

    /// Whether health must have failed all the time since `begun`.
    pub(super) fn must_be_reported(&self, begun: Instant) -> bool {
        let periods = self.reportable.borrow();
        let now = Instant::now();
        // One fault can hide another.
        let has_just_ended =
            |period: &Range<Instant>| period.end <= now && begun < period.end + NOTICING;
        let lasts = |period: &Range<Instant>| period.contains(&begun) && period.contains(&now);
        periods.iter().any(lasts) && !periods.iter().any(has_just_ended)
    }

    /// Whether nothing has disturbed the cluster since well before `begun`.
    pub(super) fn is_calm_since(&self, begun: Instant) -> bool {
        self.all_work_since(begun) && self.narrowed.is_long_before(begun)
    }

    /// Whether all brokers have worked at their usual speed since well before `begun`.
    pub(super) fn all_work_since(&self, begun: Instant) -> bool {
        let mut all = self.impaired.iter().chain([&self.slowed, &self.stuck]);
        all.all(|until| until.is_long_before(begun))
    }

    /// Whether a broker and a majority have worked at their usual speed since well before `begun`.
    pub(super) fn works_with_majority_since(&self, place: usize, begun: Instant) -> bool {
        let has_majority = self
            .majority_works_since()
            .is_none_or(|since| since + RECOVERY < begun);
        has_majority
            && self.impaired[place].is_long_before(begun)
            && self.slowed.is_long_before(begun)
    }

    /// The time since which at most one broker has had faults, so that every group has had a working majority.
    pub(super) fn majority_works_since(&self) -> Option<Instant> {
        let mut ends = Vec::from_iter(self.impaired.iter().map(|until| until.0.get()));
        ends.sort_unstable();
        ends[ends.len() - 2].max(self.stuck.0.get())
    }
}
