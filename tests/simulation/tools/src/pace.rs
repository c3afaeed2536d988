//! The frequency of events in a group of replicas. It differs in each simulation, so that there are
//! slow disks, slow networks and quiet times.

use crate::random::Random;

/// A kind of event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Records are produced.
    Produce,
    /// A message arrives or is lost.
    Deliver,
    /// A write begins or ends.
    Write,
    /// An fsync of a log begins or ends.
    Sync,
    /// A journal is synced.
    SyncJournal,
    /// Time advances.
    Tick,
    /// A fault happens, or a leader is disturbed.
    Fault,
    /// A change of members is requested.
    ChangeMembers,
    /// A process starts.
    Start,
    /// A period without requests begins.
    Lull,
}

/// The relative frequencies of events in one simulation.
#[derive(Clone, Debug)]
pub struct Pace {
    weights: [(Step, u64); 10],
}

impl Pace {
    /// A random pace. The frequency of faults is proportional to the number of their kinds. There
    /// are more fsyncs and starts if members change, because each change takes one or two commits.
    pub fn draw(random: &mut Random, faults: u64, changes: bool) -> Self {
        let changes = u64::from(changes);
        let weights = [
            (Step::Produce, 20 + random.below(150)),
            (Step::Deliver, 200 + random.below(500)),
            (Step::Write, 30 + random.below(300)),
            (Step::Sync, 4 + random.below(60) + changes * 60),
            (Step::SyncJournal, 30 + random.below(100) + changes * 60),
            (Step::Tick, 45 + random.below(100)),
            (Step::Fault, faults * (1 + random.below(4))),
            (Step::ChangeMembers, changes * (10 + random.below(60))),
            (Step::Start, 10 + changes * 20),
            (Step::Lull, random.below(3)),
        ];
        Self { weights }
    }

    /// Draws the next event.
    pub fn next(&self, random: &mut Random) -> Step {
        let weights = self.weights.map(|(_, weight)| weight);
        self.weights[random.weighted(&weights)].0
    }
}
