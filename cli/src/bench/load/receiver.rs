//! Receives messages, and identifies them by their stamps.

use std::sync::atomic::Ordering;
use std::time::Duration;

use rdkafka::message::BorrowedMessage;

use super::Consumer;
use super::run::{MeasuredLatencies, Run};
use crate::bench::stamp::Stamp;

/// Longest wait for a message before checking whether the run has ended.
const POLL_TIMEOUT: Duration = Duration::from_millis(20);

/// The results of one consumer.
#[derive(Debug)]
pub(super) struct ConsumerResults {
    pub(super) measured: MeasuredLatencies,
    pub(super) duplicates: u64,
    /// One bit for each message of the run, set once the message was received.
    seen: Vec<u64>,
}

/// Receives messages until the run ends.
pub(super) fn receive(run: &Run, consumer: &Consumer) -> ConsumerResults {
    let mut received = ConsumerResults::of(run.schedule.total());
    while !run.has_ended() {
        match consumer.poll(POLL_TIMEOUT) {
            None => {}
            Some(Ok(message)) => received.take(run, &message),
            // Temporary errors show as latency, permanent ones as missing messages.
            Some(Err(error)) => run.count_error(&error),
        }
    }
    received
}

impl ConsumerResults {
    fn of(total: u64) -> Self {
        let words = usize::try_from(total / 64 + 1).unwrap_or(usize::MAX);
        Self {
            measured: MeasuredLatencies::default(),
            duplicates: 0,
            seen: vec![0; words],
        }
    }

    fn take(&mut self, run: &Run, message: &BorrowedMessage<'_>) {
        let elapsed = run.elapsed();
        let Some(stamp) = Stamp::of(message).filter(|stamp| stamp.run == run.id) else {
            return;
        };
        let is_new = self.is_new(stamp.sequence);
        if let Some(observer) = run.observer().filter(|_| is_new.is_some()) {
            observer.received(stamp.sequence);
        }
        match is_new {
            None => {}
            Some(false) => self.duplicates += 1,
            Some(true) => {
                let latency = self.measured.record(run.schedule, stamp, elapsed);
                if let Some(observer) = run.observer() {
                    observer.measured(stamp.sequence, stamp.late(), latency);
                }
                let us = u64::try_from(latency.as_micros()).unwrap_or(u64::MAX);
                let counters = run.counters();
                counters.worst_us.fetch_max(us, Ordering::Relaxed);
                counters.consumed.fetch_add(1, Ordering::Release);
            }
        }
    }

    /// Whether a message is received for the first time. `None` if it is not a message of this run.
    fn is_new(&mut self, sequence: u64) -> Option<bool> {
        let word = self.seen.get_mut(usize::try_from(sequence / 64).ok()?)?;
        let bit = 1 << (sequence % 64);
        let is_new = *word & bit == 0;
        *word |= bit;
        Some(is_new)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_messages_are_detected() {
        let mut received = ConsumerResults::of(100);
        for sequence in [0, 63, 64, 99] {
            assert_eq!(received.is_new(sequence), Some(true));
            assert_eq!(received.is_new(sequence), Some(false));
        }
        assert_eq!(received.is_new(1_000_000), None);
    }
}
