//! Decides which log is compacted next: the dirtiest. A log whose compaction failed waits until all
//! others had their turn. Otherwise one that always fails, for example because its copy does not
//! fit on the disk, would keep the others from being compacted.

use std::collections::BTreeSet;

use klamm_model::TopicPartition;

/// The order in which logs are compacted.
#[derive(Debug, Default)]
pub(super) struct Turns {
    /// Logs that had their turn since one of them failed, and wait for the others.
    waiting: BTreeSet<TopicPartition>,
}

impl Turns {
    /// Notes that the compaction of a log has ended, and whether it succeeded.
    pub(super) fn note(&mut self, id: &TopicPartition, is_done: bool) {
        if !is_done || !self.waiting.is_empty() {
            self.waiting.insert(id.clone());
        }
    }

    /// Selects one of the logs that are due, which are given with their dirty ratios. Returns its
    /// position.
    pub(super) fn next(&mut self, due: &[(&TopicPartition, f64)]) -> Option<usize> {
        if due.iter().all(|(id, _)| self.waiting.contains(*id)) {
            self.waiting.clear();
        }
        let ready = due.iter().enumerate();
        let ready = ready.filter(|(_, (id, _))| !self.waiting.contains(*id));
        let dirtiest = ready.max_by(|(_, (_, ratio)), (_, (_, other))| ratio.total_cmp(other));
        dirtiest.map(|(position, _)| position)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_that_always_fails_does_not_keep_others_waiting() {
        let ids = ["a-0", "b-0", "c-0"].map(|id| TopicPartition::parse(id).expect("it is valid"));
        let due: Vec<_> = ids.iter().zip([0.7, 0.9, 0.8]).collect();
        let mut turns = Turns::default();
        let mut fail_next = || {
            let next = turns.next(&due)?;
            turns.note(&ids[next], false);
            Some(next)
        };
        let order: Vec<_> = (0..6).filter_map(|_| fail_next()).collect();
        assert_eq!(order, [1, 2, 0, 1, 2, 0]);
        assert_eq!(turns.next(&[]), None);
    }

    #[test]
    fn a_log_that_failed_once_gets_its_turn_although_others_are_always_due() {
        let ids = ["a-0", "b-0", "c-0"].map(|id| TopicPartition::parse(id).expect("it is valid"));
        let due: Vec<_> = ids.iter().zip([0.9, 0.8, 0.7]).collect();
        let mut turns = Turns::default();
        let order = (0..6).map(|nth| {
            let next = turns.next(&due).expect("some are due");
            turns.note(&ids[next], nth > 0);
            next
        });
        assert_eq!(order.collect::<Vec<_>>(), [0, 1, 2, 0, 0, 0]);
    }
}
