//! How long a partition was unavailable for its producer.

use std::collections::BTreeSet;
use std::time::Duration;

use klamm_cli::embedded::{AcknowledgedMessage, Observer};
use parking_lot::Mutex;

use crate::contestant::PARTITIONS;

/// The acknowledgements of a load, in the order of their arrival.
#[derive(Default)]
pub(super) struct Acknowledgements(Mutex<Vec<AcknowledgedMessage>>);

impl Observer for Acknowledgements {
    fn acknowledged(&self, message: AcknowledgedMessage) {
        self.0.lock().push(message);
    }
}

impl Acknowledgements {
    /// Whether every partition has acknowledged a message that was due after this moment.
    pub(super) fn all_since(&self, moment: Duration) -> bool {
        let all = self.0.lock();
        let recent = all.iter().rev().take_while(|message| message.at > moment);
        let due_since = recent.filter(|message| message.at > moment + message.took);
        let partitions: BTreeSet<_> = due_since.map(|message| message.partition).collect();
        partitions.len() == PARTITIONS as usize
    }

    pub(super) fn take(&self) -> Vec<AcknowledgedMessage> {
        std::mem::take(&mut self.0.lock())
    }
}

/// Returns the longest time between two acknowledgements of a partition that ended between `after`
/// and `until`; `None` if there was no acknowledgement. Messages are due all the time, so the
/// cluster causes any longer pause.
pub(super) fn longest_silence(
    acknowledged: &[AcknowledgedMessage],
    partition: i32,
    after: Duration,
    until: Duration,
) -> Option<Duration> {
    let messages = acknowledged
        .iter()
        .filter(|message| message.partition == partition);
    let mut last = after;
    let mut longest = None;
    for message in messages.take_while(|message| message.at <= until) {
        if message.at > after {
            longest = longest.max(Some(message.at.saturating_sub(last)));
        }
        last = message.at;
    }
    longest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn silence_is_the_time_between_two_acknowledgements_of_a_partition() {
        let ms = Duration::from_millis;
        let acknowledged: Vec<_> = [(0, 990), (1, 999), (0, 1_400), (0, 1_406), (0, 9_000)]
            .iter()
            .map(|(partition, at)| AcknowledgedMessage {
                partition: *partition,
                sequence: 0,
                at: ms(*at),
                took: Duration::ZERO,
            })
            .collect();
        let check = |partition, after, until, expected: Option<u64>| {
            let longest = longest_silence(&acknowledged, partition, ms(after), ms(until));
            assert_eq!(longest, expected.map(ms));
        };
        check(0, 1_000, 2_000, Some(410));
        check(0, 1_401, 2_000, Some(6));
        check(0, 2_000, 9_500, Some(7_594));
        check(1, 1_000, 2_000, None);
    }
}
