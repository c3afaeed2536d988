//! Divides the clients of a load among several processes.
//!
//! Producers and consumers are numbered across all processes. Producer 2 of 5 sends messages 2, 7,
//! 12, …, whichever process it belongs to, so the load is the same as that of a single process, and
//! each partition has one consumer.

use serde::{Deserialize, Serialize};

/// The clients of one process, identified by their numbers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Share {
    pub(super) producers: Numbers,
    pub(super) consumers: Numbers,
}

/// Every `every`-th number below `of`, starting with `first`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Numbers {
    pub(super) first: u64,
    pub(super) every: u64,
    /// Number of clients in all processes.
    pub(super) of: u64,
}

impl Share {
    /// The share of process `part` out of `parts`. Consumers are assigned in reverse order, so if
    /// there are fewer clients than processes, some processes send and others receive.
    pub(super) fn new(part: u64, parts: u64, producers: u64, consumers: u64) -> Self {
        let numbers_from = |first, of| Numbers {
            first,
            every: parts,
            of,
        };
        Self {
            producers: numbers_from(part, producers),
            consumers: numbers_from(parts - 1 - part, consumers),
        }
    }

    /// Number of clients in this share.
    pub(super) fn clients(&self) -> u64 {
        self.producers.count() + self.consumers.count()
    }
}

impl Numbers {
    pub(super) fn iter(self) -> impl Iterator<Item = u64> {
        let step = usize::try_from(self.every.max(1)).unwrap_or(usize::MAX);
        (self.first..self.of).step_by(step)
    }

    pub(super) fn count(self) -> u64 {
        self.of
            .saturating_sub(self.first)
            .div_ceil(self.every.max(1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_client_runs_in_one_process() {
        for (parts, producers, consumers) in [(1, 1, 1), (2, 3, 2), (3, 2, 7), (5, 1, 4)] {
            let shares = (0..parts).map(|part| Share::new(part, parts, producers, consumers));
            let shares: Vec<_> = shares.collect();
            let check = |clients_of: &dyn Fn(&Share) -> Numbers, total: u64| {
                let mut numbers: Vec<_> = shares
                    .iter()
                    .flat_map(|share| clients_of(share).iter())
                    .collect();
                numbers.sort_unstable();
                assert_eq!(numbers, (0..total).collect::<Vec<_>>());
                let counts = shares.iter().map(|share| clients_of(share).count());
                assert_eq!(counts.sum::<u64>(), total);
            };
            check(&|share| share.producers, producers);
            check(&|share| share.consumers, consumers);
        }
    }

    #[test]
    fn producers_and_consumers_may_run_in_different_processes() {
        let shares = [Share::new(0, 2, 1, 1), Share::new(1, 2, 1, 1)];
        let counts = shares.map(|share| (share.producers.count(), share.consumers.count()));
        assert_eq!(counts, [(1, 0), (0, 1)]);
    }
}
