//! Ticks the Raft replicas that are awake, all in the same turn, so that their messages leave
//! together.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use klamm_model::Instant;

use crate::partition::Partition;
use crate::shard::Shard;

/// The replicas that are ticked.
#[derive(Default)]
pub(crate) struct Ticks {
    running: RefCell<Vec<Rc<Partition>>>,
    sleepers_due: Cell<Instant>,
}

/// How often to check whether a sleep is over; sleeps last for minutes.
const SLEEPERS_INTERVAL: Duration = Duration::from_secs(1);

impl Shard {
    /// Starts to tick the replica if it has woken up.
    pub(crate) fn resume_ticking(&self, partition: &Rc<Partition>) {
        if partition.next_tick().is_some() && partition.begin_ticking() {
            self.ticks.running.borrow_mut().push(partition.clone());
        }
    }

    /// Ticks each replica that is due.
    pub fn tick_replicas(self: &Rc<Self>) {
        let now = self.clock.now();
        if self.ticks.sleepers_due.get() <= now {
            self.ticks.sleepers_due.set(now + SLEEPERS_INTERVAL);
            self.wake_sleepers(now);
        }
        let mut running = self.ticks.running.take();
        for partition in &running {
            if partition.next_tick().is_some_and(|due| due <= now) {
                partition.tick(now);
                self.handle_pending(partition);
            }
        }
        running.retain(|partition| {
            let runs = partition.next_tick().is_some() && !partition.is_deleted();
            if !runs {
                partition.end_ticking();
            }
            runs
        });
        self.ticks.running.borrow_mut().append(&mut running);
        self.charge_unwritten_entries();
        // The disk that held credit back may count as stuck by now.
        self.return_credit();
        self.peers.flush();
    }

    fn wake_sleepers(self: &Rc<Self>, now: Instant) {
        let is_due = |partition: &&Rc<Partition>| {
            let deadline = partition.driver().next_deadline();
            deadline.is_some_and(|deadline| deadline <= now)
        };
        let due: Vec<_> = {
            let topics = self.topics.borrow();
            let all = topics.partitions().chain([self.metadata()]);
            all.filter(is_due).cloned().collect()
        };
        for partition in due {
            partition.tick(now);
            self.handle_pending(&partition);
        }
    }
}
