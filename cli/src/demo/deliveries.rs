//! Records the outcome of each message.

use std::collections::BTreeMap;

use parking_lot::Mutex;

use crate::bench::{AcknowledgedMessage, Observer};

/// The acknowledgements and received messages so far.
#[derive(Debug, Default)]
pub(super) struct Deliveries {
    acknowledged: Mutex<Vec<AcknowledgedMessage>>,
    /// The number of times each message was received, by its sequence number.
    received: Mutex<BTreeMap<u64, u32>>,
}

impl Observer for Deliveries {
    fn acknowledged(&self, message: AcknowledgedMessage) {
        self.acknowledged.lock().push(message);
    }

    fn received(&self, sequence: u64) {
        *self.received.lock().entry(sequence).or_default() += 1;
    }
}

impl Deliveries {
    /// The acknowledgements, in the order in which they arrived.
    pub(super) fn acknowledgements(&self) -> Vec<AcknowledgedMessage> {
        self.acknowledged.lock().clone()
    }

    /// Number of messages that were acknowledged but never received.
    pub(super) fn lost(&self) -> u64 {
        let received = self.received.lock();
        let acknowledged = self.acknowledged.lock();
        let lost = acknowledged.iter().map(|message| message.sequence);
        lost.filter(|sequence| !received.contains_key(sequence))
            .count() as u64
    }

    /// Number of different messages that were received.
    pub(super) fn arrived(&self) -> u64 {
        self.received.lock().len() as u64
    }

    /// Number of times a message was received again.
    pub(super) fn arrived_again(&self) -> u64 {
        let received = self.received.lock();
        received.values().map(|times| u64::from(times - 1)).sum()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn messages_are_lost_if_acknowledged_but_never_received() {
        let deliveries = Deliveries::default();
        for sequence in [0, 1, 2] {
            deliveries.acknowledged(AcknowledgedMessage {
                sequence,
                partition: 0,
                at: Duration::ZERO,
                took: Duration::ZERO,
            });
        }
        // Message 3 was not acknowledged, but may have been written anyway.
        for sequence in [0, 2, 2, 3] {
            deliveries.received(sequence);
        }
        assert_eq!(
            (
                deliveries.lost(),
                deliveries.arrived(),
                deliveries.arrived_again()
            ),
            (1, 3, 1)
        );
    }
}
