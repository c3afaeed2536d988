//! Measures the heap of a broker: its resident memory without mapped files, which is what a
//! container's limit has to hold.

use std::time::Duration;

use crate::broker::Broker;

/// Short enough to see a buffer that exists only while it is copied.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(2);

impl Broker {
    /// The current heap, in MiB.
    pub(crate) fn heap_mib(&self) -> f64 {
        let path = format!("/proc/{}/status", self.process.id());
        let status = std::fs::read_to_string(path).expect("the process exists");
        let line = status
            .lines()
            .find_map(|line| line.strip_prefix("RssAnon:"));
        let number = line.expect("the broker runs").trim_end_matches("kB");
        number.trim().parse::<f64>().expect("it is a number") / 1024.0
    }

    /// The largest heap while `work` runs, in MiB.
    pub(crate) fn peak_heap_mib(&self, work: impl FnOnce() + Send) -> f64 {
        std::thread::scope(|scope| {
            let working = scope.spawn(work);
            let mut peak = self.heap_mib();
            while !working.is_finished() {
                std::thread::sleep(SAMPLE_INTERVAL);
                peak = peak.max(self.heap_mib());
            }
            peak
        })
    }
}
