//! Which transactions of a producer were committed, for partitions that have lost their markers.

use std::collections::VecDeque;

use klamm_model::ProducerId;

use super::{Producer, Transaction, TransactionResult, TransactionState, TransactionVersion};

/// Transactions with consecutive epochs and the same result.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Run {
    /// The producer of the first transaction.
    first: Producer,
    /// The epoch of the last one.
    last: i16,
    result: TransactionResult,
}

/// The results of the latest transactions of an id.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct History {
    runs: VecDeque<Run>,
}

/// How often the result may change before the earliest transactions are forgotten.
const RUNS_MAX: usize = 16;

impl History {
    /// Adds the result of a transaction, if it has one. This happens once or more for each.
    pub(super) fn add(&mut self, transaction: &Transaction) {
        let mut result = match transaction.state {
            TransactionState::PrepareCommit | TransactionState::CompleteCommit => {
                TransactionResult::Commit
            }
            TransactionState::PrepareAbort | TransactionState::CompleteAbort => {
                TransactionResult::Abort
            }
            TransactionState::Empty | TransactionState::Ongoing => return,
        };
        let Some(producer) = writer(transaction) else {
            return;
        };
        let epoch = producer.epoch.0;
        if let Some(run) = self.runs.back_mut()
            && run.first.id == producer.id
        {
            if run.result == result && (run.last..=run.last.saturating_add(1)).contains(&epoch) {
                run.last = epoch;
                return;
            }
            if run.last == epoch {
                // With the older protocol, transactions share an epoch. If their results differ, it
                // is unknown which of them a partition holds, and nothing uncommitted may appear.
                result = TransactionResult::Abort;
                match run.first.epoch.0 == epoch {
                    true => drop(self.runs.pop_back()),
                    false => run.last -= 1,
                }
            }
        }
        self.runs.push_back(Run {
            first: producer,
            last: epoch,
            result,
        });
        if self.runs.len() > RUNS_MAX {
            self.runs.pop_front();
        }
    }

    /// Whether the history contains a transaction of this producer id.
    pub(super) fn has(&self, producer_id: ProducerId) -> bool {
        self.runs.iter().any(|run| run.first.id == producer_id)
    }

    /// The result of a producer's last transaction in a partition. Without a record of a commit, it
    /// was not committed.
    pub(super) fn result(&self, producer: Producer) -> TransactionResult {
        let run = self.runs.iter().find(|run| {
            run.first.id == producer.id
                && (run.first.epoch.0..=run.last).contains(&producer.epoch.0)
        });
        run.map_or(TransactionResult::Abort, |run| run.result)
    }
}

/// The producer id and epoch in the records of a transaction that has a result.
pub(super) fn writer(transaction: &Transaction) -> Option<Producer> {
    match transaction.version {
        TransactionVersion::V1 => Some(Producer {
            id: transaction.producer_id,
            epoch: transaction.epoch,
        }),
        // The result has the next epoch.
        TransactionVersion::V2 => transaction.predecessor(),
    }
}

#[cfg(test)]
mod tests {
    use klamm_model::{ProducerEpoch, Timestamp};

    use super::*;

    const NOW: Timestamp = Timestamp(0);

    fn ended(epoch: i16, result: TransactionResult, version: TransactionVersion) -> Transaction {
        let mut transaction = Transaction::new(ProducerId(7), 1_000, NOW);
        transaction.epoch = ProducerEpoch(epoch);
        transaction.ending(result, version, None, NOW)
    }

    fn results(history: &History, epochs: std::ops::Range<i16>) -> String {
        let result = |epoch| {
            let producer = Producer {
                id: ProducerId(7),
                epoch: ProducerEpoch(epoch),
            };
            match history.result(producer) {
                TransactionResult::Commit => 'c',
                TransactionResult::Abort => 'a',
            }
        };
        epochs.map(result).collect()
    }

    #[test]
    fn each_epoch_has_its_result_and_unknown_ones_are_aborted() {
        let mut history = History::default();
        for (epoch, result) in "ccacc".chars().enumerate() {
            let result = match result {
                'c' => TransactionResult::Commit,
                _ => TransactionResult::Abort,
            };
            let ending = ended(epoch as i16, result, TransactionVersion::V2);
            history.add(&ending);
            history.add(&ending.completed(NOW));
        }
        assert_eq!(results(&history, 0..7), "ccaccaa");
        assert_eq!(history.runs.len(), 3);
    }

    #[test]
    fn transactions_that_share_an_epoch_count_as_committed_only_if_all_were() {
        let commit = TransactionResult::Commit;
        let abort = TransactionResult::Abort;
        let mut history = History::default();
        for (epoch, result) in [
            (0, commit),
            (0, commit),
            (1, commit),
            (1, abort),
            (1, commit),
        ] {
            history.add(&ended(epoch, result, TransactionVersion::V1));
        }
        assert_eq!(results(&history, 0..2), "ca");
    }

    #[test]
    fn the_last_epoch_of_a_producer_id_is_remembered_with_the_next_one() {
        let mut history = History::default();
        let mut last = Transaction::new(ProducerId(7), 1_000, NOW);
        last.epoch = ProducerEpoch(i16::MAX - 1);
        let next = Some(ProducerId(8));
        let ending = last.ending(TransactionResult::Commit, TransactionVersion::V2, next, NOW);
        history.add(&ending);
        history.add(&ending.completed(NOW));
        assert_eq!(results(&history, i16::MAX - 2..i16::MAX), "ac");
    }

    #[test]
    fn the_earliest_results_are_forgotten() {
        let mut history = History::default();
        for epoch in 0..100 {
            let result = match epoch % 2 {
                0 => TransactionResult::Commit,
                _ => TransactionResult::Abort,
            };
            history.add(&ended(epoch, result, TransactionVersion::V2));
        }
        assert_eq!(history.runs.len(), RUNS_MAX);
        assert_eq!(results(&history, 0..4), "aaaa");
        assert_eq!(results(&history, 96..100), "caca");
    }
}
