//! A history, indexed for the rules.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::history::History;
use crate::history::event::{Entry, Event, Partition, Value};

/// A record that was sent.
pub(super) struct SentRecord<'a> {
    pub(super) partition: &'a Partition,
    pub(super) end: Option<End>,
}

/// The result of a send.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum End {
    Acknowledged { offset: Option<i64> },
    Failed,
    Unknown,
}

/// A transaction, as its producer knows it.
pub(super) struct Transaction<'a> {
    pub(super) transactional_id: &'a str,
    /// The producer id and epoch.
    pub(super) producer: (i64, i16),
    pub(super) inputs: Option<&'a Range<i64>>,
    /// The transactions whose records the producer read meanwhile.
    pub(super) read: BTreeSet<u32>,
    /// When the producer asked for a commit.
    pub(super) commit_requested_us: Option<u64>,
    /// Whether the requested end was acknowledged.
    pub(super) has_ended: bool,
}

impl Transaction<'_> {
    /// Whether the producer was told that the transaction is committed.
    pub(super) fn is_committed(&self) -> bool {
        self.has_ended && self.commit_requested_us.is_some()
    }
}

/// A record as a consumer received it.
pub(super) struct ReceivedRecord<'a> {
    pub(super) at_us: u64,
    pub(super) consumer: &'a str,
    pub(super) offset: i64,
    pub(super) value: Option<Value>,
    pub(super) leader_epoch: Option<i32>,
}

#[derive(Default)]
pub(super) struct Facts<'a> {
    pub(super) sends: BTreeMap<Value, SentRecord<'a>>,
    /// The records read from each partition, in the order of the history.
    pub(super) sights: BTreeMap<&'a Partition, Vec<ReceivedRecord<'a>>>,
    /// The consumer that has read a partition from its start to its end.
    pub(super) drains: BTreeMap<&'a Partition, &'a str>,
    /// The same for committed records.
    pub(super) committed_drains: BTreeMap<&'a Partition, &'a str>,
    /// The consumers that read committed records only.
    pub(super) committed_readers: BTreeSet<&'a str>,
    /// The offsets of markers, which have no records.
    pub(super) markers: BTreeMap<&'a Partition, BTreeSet<i64>>,
    /// The transactions, by the producer number of their records.
    pub(super) transactions: BTreeMap<u32, Transaction<'a>>,
    /// When each producer id and epoch was given to the producer of a transactional id.
    pub(super) initialized: Vec<(&'a str, (i64, i16), u64)>,
    /// The values reported for each offset, by acknowledgements and by reads.
    pub(super) claims: BTreeMap<&'a Partition, BTreeMap<i64, BTreeSet<Value>>>,
    /// The offsets reported for each value.
    pub(super) places: BTreeMap<(&'a Partition, Value), BTreeSet<i64>>,
    /// Clients that started and did not stop.
    pub(super) unended: BTreeSet<&'a str>,
    /// Results of sends that were never started.
    pub(super) strays: Vec<Value>,
}

impl<'a> Facts<'a> {
    pub(super) fn of(history: &'a History) -> Self {
        let mut facts = Self::default();
        for entry in history.entries() {
            facts.add(entry);
        }
        facts
    }

    fn add(&mut self, entry: &'a Entry) {
        match &entry.event {
            Event::Started { client } => {
                self.unended.insert(client);
            }
            Event::Stopped { client } => {
                self.unended.remove(client.as_str());
            }
            Event::Send { value, partition } => {
                let sent = SentRecord {
                    partition,
                    end: None,
                };
                self.sends.insert(*value, sent);
            }
            Event::Acknowledged { value, offset } => {
                let offset = *offset;
                self.end(*value, End::Acknowledged { offset });
            }
            Event::Failed { value } => self.end(*value, End::Failed),
            Event::Unknown { value } => self.end(*value, End::Unknown),
            Event::Polled {
                consumer,
                partition,
                offset,
                value,
                leader_epoch,
            } => {
                let sight = ReceivedRecord {
                    at_us: entry.at_us,
                    consumer,
                    offset: *offset,
                    value: *value,
                    leader_epoch: *leader_epoch,
                };
                self.sights.entry(partition).or_default().push(sight);
                if let Some(value) = value {
                    self.claim(partition, *offset, *value);
                }
            }
            Event::Drained {
                consumer,
                partition,
            } => {
                let drains = match self.committed_readers.contains(consumer.as_str()) {
                    true => &mut self.committed_drains,
                    false => &mut self.drains,
                };
                drains.insert(partition, consumer);
            }
            Event::ReadsCommitted { consumer } => {
                self.committed_readers.insert(consumer);
            }
            Event::Marker { partition, offset } => {
                self.markers.entry(partition).or_default().insert(*offset);
            }
            Event::Initialized {
                transactional_id,
                producer,
            } => self
                .initialized
                .push((transactional_id, *producer, entry.at_us)),
            Event::Began {
                transaction,
                transactional_id,
                producer,
            } => {
                let begun = Transaction {
                    transactional_id,
                    producer: *producer,
                    inputs: None,
                    read: BTreeSet::new(),
                    commit_requested_us: None,
                    has_ended: false,
                };
                self.transactions.insert(*transaction, begun);
            }
            Event::Processed {
                transaction,
                inputs,
            } => {
                if let Some(begun) = self.transactions.get_mut(transaction) {
                    begun.inputs = Some(inputs);
                }
            }
            Event::ReadFor { transaction, value } => {
                if let Some(begun) = self.transactions.get_mut(transaction) {
                    begun.read.insert(value.producer);
                }
            }
            Event::EndRequested {
                transaction,
                commits,
            } => {
                if let Some(begun) = self.transactions.get_mut(transaction) {
                    begun.commit_requested_us = commits.then_some(entry.at_us);
                }
            }
            Event::Ended { transaction } => {
                if let Some(begun) = self.transactions.get_mut(transaction) {
                    begun.has_ended = true;
                }
            }
            Event::Error { .. }
            | Event::Assigned { .. }
            | Event::Watermark { .. }
            | Event::Committed { .. }
            | Event::Resumed { .. } => {}
        }
    }

    fn end(&mut self, value: Value, end: End) {
        let Some(sent) = self.sends.get_mut(&value) else {
            self.strays.push(value);
            return;
        };
        sent.end = Some(end);
        let partition = sent.partition;
        // An impossible offset is reported as an anomaly. It is not the position of a record.
        if let End::Acknowledged { offset: Some(at) } = end
            && at >= 0
        {
            self.claim(partition, at, value);
        }
    }

    fn claim(&mut self, partition: &'a Partition, offset: i64, value: Value) {
        let offsets = self.claims.entry(partition).or_default();
        offsets.entry(offset).or_default().insert(value);
        let places = self.places.entry((partition, value)).or_default();
        places.insert(offset);
    }

    /// The values read from a partition, by any consumer or by a given one.
    pub(super) fn values_read(&self, partition: &Partition, by: Option<&str>) -> BTreeSet<Value> {
        let sights = self.sights.get(partition).into_iter().flatten();
        let sights = sights.filter(|sight| by.is_none_or(|by| by == sight.consumer));
        sights.filter_map(|sight| sight.value).collect()
    }

    /// The records that were sent in a transaction.
    pub(super) fn sent_in(
        &self,
        transaction: u32,
    ) -> impl Iterator<Item = (&Value, &SentRecord<'a>)> {
        let value = |number| Value {
            producer: transaction,
            number,
        };
        self.sends.range(value(0)..=value(u64::MAX))
    }

    /// Whether a consumer must receive a record that it reads past.
    pub(super) fn is_visible_to(&self, consumer: &str, value: Value) -> bool {
        let transaction = self.transactions.get(&value.producer);
        !self.committed_readers.contains(consumer)
            || transaction.is_none_or(Transaction::is_committed)
    }

    /// All partitions that were written to.
    pub(super) fn written(&self) -> BTreeSet<&'a Partition> {
        self.sends.values().map(|sent| sent.partition).collect()
    }
}
