//! Ends hanging transactions, for which no coordinator would send a marker.
//!
//! If a majority of a partition's replicas loses power, the partition can lose the marker of a
//! transaction that its coordinator has completed, and `__transaction_state` can lose a partition
//! that was added to a transaction. Readers of committed records would then wait forever. So the
//! leader of a partition asks the coordinators about every transaction that stays open.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use klamm_coordinator::transactions::{TRANSACTIONS_TOPIC, TransactionError};
use klamm_data_plane::partition::Partition;
use klamm_data_plane::peer::{Group, Request, SettleRequest};
use klamm_data_plane::tasks;
use klamm_model::record_batch::Marker;
use klamm_model::{
    BrokerId, Instant, Offset, PartitionIndex, ProducerEpoch, ProducerId, TopicPartition,
};
use klamm_partition::Intake;
use klamm_storage::MarkerEpoch;

use super::Transactions;
use crate::controller::catching_up::catch_up;
use crate::coordinator::Coordinators;

/// How often leaders look for open transactions.
pub const INTERVAL: Duration = Duration::from_secs(2);
/// How long a transaction may stay open before its coordinator is asked. The time doubles after
/// each question.
const CHECK_AFTER_MIN: Duration = Duration::from_secs(10);
const CHECK_AFTER_MAX: Duration = Duration::from_secs(600);

/// The open transactions in partitions that this broker leads.
#[derive(Default)]
pub(super) struct TransactionWatch(RefCell<BTreeMap<Key, WatchedTransaction>>);

/// A partition with the first offset of a transaction.
type Key = (TopicPartition, Offset);

struct WatchedTransaction {
    check_after: Duration,
    ask_at: Instant,
}

/// Asks about all transactions that have been open for long.
pub fn look(coordinators: &Rc<Coordinators>) {
    let transactions = &coordinators.transactions;
    let now = transactions.shard.clock.now();
    let mut before = transactions.settling.0.take();
    let mut open = BTreeMap::new();
    let mut due = Vec::new();
    for partition in transactions.shard.partitions() {
        let driver = partition.driver();
        // The transactions of a mirror belong to the coordinators of its source.
        if !driver.is_leader() || driver.offline().is_some() || driver.intake() == Intake::Mirror {
            continue;
        }
        for (first, producer_id) in driver.log().producers().open_transactions() {
            let key = (partition.id().clone(), first);
            let watched = before.remove(&key).unwrap_or(WatchedTransaction {
                check_after: CHECK_AFTER_MIN,
                ask_at: now + CHECK_AFTER_MIN,
            });
            let watched = match watched.ask_at <= now {
                true => {
                    due.push(OverdueTransaction {
                        partition: partition.clone(),
                        first,
                        producer_id,
                    });
                    let check_after = CHECK_AFTER_MAX.min(watched.check_after * 2);
                    let ask_at = now + check_after;
                    WatchedTransaction {
                        check_after,
                        ask_at,
                    }
                }
                false => watched,
            };
            open.insert(key, watched);
        }
    }
    transactions.settling.0.replace(open);
    if !due.is_empty() {
        let coordinators = coordinators.clone();
        tasks::spawn(async move { coordinators.transactions.settle_all(due).await });
    }
}

/// A transaction that has been open in a partition for long.
struct OverdueTransaction {
    partition: Rc<Partition>,
    first: Offset,
    producer_id: ProducerId,
}

impl OverdueTransaction {
    /// The producer epoch and the coordinator epoch; `None` if the transaction has ended.
    fn epochs(&self) -> Option<(ProducerEpoch, i32)> {
        let driver = self.partition.driver();
        let entry = driver.log().producers().get(self.producer_id)?;
        let is_open = entry.transaction_start() == Some(self.first);
        is_open.then(|| (entry.epoch(), entry.coordinator_epoch()))
    }
}

impl Transactions {
    async fn settle_all(&self, due: Vec<OverdueTransaction>) {
        let Some(brokers) = self.coordinators_by_broker().await else {
            return;
        };
        for open in due {
            if self.is_unowned(&open, &brokers).await {
                self.abort(&open).await;
            }
        }
    }

    /// Aborts a transaction that no coordinator knows.
    async fn abort(&self, open: &OverdueTransaction) {
        let Some((epoch, coordinator_epoch)) = open.epochs() else {
            return;
        };
        let id = open.partition.id();
        tracing::warn!(partition = %id, offset = %open.first, producer = open.producer_id.0,
            "a transaction is aborted, because no coordinator knows it");
        let marker = Marker {
            aborts: true,
            coordinator_epoch,
        };
        self.shard.counters().unowned_transactions.add(1);
        let producer = (open.producer_id, epoch);
        let written = self
            .markers
            .write(&open.partition, producer, marker, MarkerEpoch::Kept);
        if let Err(error) = written.await {
            tracing::info!(partition = %id, error = error.name(),
                "a transaction without a coordinator is aborted later");
        }
    }

    /// Whether no coordinator knows the producer. If one does, it ends the transaction.
    async fn is_unowned(
        &self,
        open: &OverdueTransaction,
        brokers: &BTreeMap<BrokerId, Vec<PartitionIndex>>,
    ) -> bool {
        let Some((epoch, _)) = open.epochs() else {
            return false;
        };
        let id = open.partition.id();
        for (&broker, coordinators) in brokers {
            let settle = SettleRequest {
                coordinators: coordinators.clone(),
                producer: (open.producer_id, epoch),
                topic: id.topic.as_str().to_owned(),
                partition: id.partition,
            };
            let settled = match broker == self.shard.node_id {
                true => self.settle_for(settle).await,
                false => self.ask(broker, &Request::Settle(settle)).await,
            };
            if settled != Err(TransactionError::TransactionalIdNotFound) {
                return false;
            }
        }
        true
    }

    /// The partitions of `__transaction_state` by their leaders; `None` if not all of them have one.
    async fn coordinators_by_broker(&self) -> Option<BTreeMap<BrokerId, Vec<PartitionIndex>>> {
        if !catch_up(&self.controller).await {
            return None;
        }
        let image = self.shard.image();
        let mut brokers = BTreeMap::<_, Vec<_>>::new();
        if let Some(topic) = image.topic(TRANSACTIONS_TOPIC) {
            for partition in topic.partition_indexes() {
                let group = Group {
                    topic_id: topic.id,
                    partition,
                };
                let leads = self
                    .served
                    .at(partition)
                    .is_some_and(|served| served.leads());
                let leader = match leads {
                    true => self.shard.node_id,
                    false => self.shard.peers.leader(group)?.broker,
                };
                brokers.entry(leader).or_default().push(partition);
            }
        }
        Some(brokers)
    }
}
