//! One part of a step: the unit that the queue starts, and that the ledger remembers.

use std::time::Duration;

use crate::step::{Load, Step};

/// Even a task that mostly waits counts as this many cores, because its processes are busy in bursts.
const CORES_MIN: f64 = 0.5;

/// One part of a step.
#[derive(Clone, Copy)]
pub(crate) struct Task {
    pub(crate) step: &'static Step,
    /// An index into [`Step::parts`].
    part_index: usize,
}

impl Task {
    /// The tasks of a step.
    pub(crate) fn all_of(step: &'static Step) -> impl Iterator<Item = Self> {
        (0..step.parts.len()).map(move |part_index| Self { step, part_index })
    }

    /// The end of its command line.
    pub(crate) fn part(self) -> &'static str {
        self.step.parts[self.part_index]
    }

    /// Its name in the output, such as `mirror/2`.
    pub(crate) fn label(self) -> String {
        match self.step.parts.len() {
            1 => self.step.name.to_owned(),
            _ => format!("{}/{}", self.step.name, self.part_index + 1),
        }
    }

    /// Its name in the ledger, which stays the same if other parts are added.
    pub(crate) fn key(self) -> String {
        let key = format!("{} {}", self.step.name, self.part());
        key.trim_end().to_owned()
    }

    /// Its run time according to the table.
    pub(crate) fn usual_run_time(self) -> Duration {
        self.step.run_time / self.step.parts.len() as u32
    }

    /// How many cores of this machine it keeps busy.
    pub(crate) fn cores(self, machine_cores: f64) -> f64 {
        match self.step.load {
            Load::Compiler | Load::Alone => machine_cores,
            Load::Shared => {
                let cores = self.step.cpu_time.div_duration_f64(self.step.run_time);
                cores.clamp(CORES_MIN, machine_cores)
            }
        }
    }
}

/// The cores that this process may use.
pub(crate) fn machine_cores() -> f64 {
    std::thread::available_parallelism().map_or(1, usize::from) as f64
}
