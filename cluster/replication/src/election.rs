//! Election timeouts. They depend on the replica's seed, so that a simulation with the same seed is
//! repeatable.

use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};

/// Duration of one tick of raft-rs.
pub(crate) const TICK: Duration = Duration::from_millis(50);
/// 100 ms between heartbeats.
pub(crate) const HEARTBEAT_TICKS: usize = 2;
/// At least 1 s without a leader before an election.
pub(crate) const ELECTION_TICKS: usize = 20;

/// An election timeout in ticks, between [`ELECTION_TICKS`] and twice as many (exclusive). raft-rs
/// would use the thread's random number generator, which cannot be seeded.
///
/// `nth` counts the elections of a replica. If each replica always waited equally long, two with
/// equal timeouts and the best logs could keep each other from winning forever.
pub(crate) fn timeout_ticks(seed: u64, nth: u64) -> usize {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    random.set_stream(nth);
    ELECTION_TICKS + random.next_u32() as usize % ELECTION_TICKS
}

/// The longest of the [`retry_ticks`].
pub(crate) const RETRY_TICKS_MAX: u64 = 5;

/// Ticks until a replica retries an early election that it has lost. Long enough for a round of
/// votes, and different for replicas that would otherwise compete again.
pub(crate) fn retry_ticks(seed: u64, nth: u64) -> u64 {
    let mut random = ChaCha8Rng::seed_from_u64(!seed);
    random.set_stream(nth);
    2 + u64::from(random.next_u32()) % (RETRY_TICKS_MAX - 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeouts_depend_only_on_the_seed() {
        let draws = |seed| -> Vec<usize> { (0..20).map(|nth| timeout_ticks(seed, nth)).collect() };
        assert_eq!(draws(1), draws(1));
        assert!(draws(1).iter().all(|ticks| (20..40).contains(ticks)));
        let distinct: std::collections::BTreeSet<_> = (0..100).map(draws).collect();
        assert_eq!(distinct.len(), 100);
    }
}
