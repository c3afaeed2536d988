//! Rules for transactions: readers of committed records get all or nothing of each, a producer that
//! was replaced commits nothing more, and no two transactions depend on each other.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::history::checker::facts::Facts;
use crate::history::checker::{Anomaly, Kind};
use crate::history::event::{Partition, Value};

pub(super) fn check(facts: &Facts<'_>) -> Vec<Anomaly> {
    let mut found = uncommitted_reads(facts);
    found.extend(undrained(facts));
    found.extend(torn(facts));
    found.extend(zombies(facts));
    found.extend(processed_otherwise(facts));
    found.extend(circular_reads(facts));
    found
}

/// Checks that committed records are read only after their producer has asked for the commit.
fn uncommitted_reads(facts: &Facts<'_>) -> Vec<Anomaly> {
    let mut found = Vec::new();
    for (partition, sights) in &facts.sights {
        let committed = |consumer| facts.committed_readers.contains(consumer);
        for sight in sights.iter().filter(|sight| committed(sight.consumer)) {
            let Some(value) = sight.value else { continue };
            let Some(transaction) = facts.transactions.get(&value.producer) else {
                continue;
            };
            let requested_us = transaction.commit_requested_us;
            if requested_us.is_none_or(|requested_us| requested_us > sight.at_us) {
                let what = format!("{value} at {} of {partition}", sight.offset);
                found.push(Anomaly::new(Kind::UncommittedRead, what));
            }
        }
    }
    found
}

/// Finds partitions with transactions whose committed records nobody has read to the end.
fn undrained(facts: &Facts<'_>) -> Vec<Anomaly> {
    let transactions = facts.transactions.keys();
    let sent = transactions.flat_map(|transaction| facts.sent_in(*transaction));
    let written: BTreeSet<&Partition> = sent.map(|(_, sent)| sent.partition).collect();
    let missing = written
        .into_iter()
        .filter(|partition| !facts.committed_drains.contains_key(partition));
    let found = missing.map(|partition| {
        let what = format!("the committed records of {partition}");
        Anomaly::new(Kind::Undrained, what)
    });
    found.collect()
}

/// Checks that the complete reads contain all or nothing of each transaction, and all if the commit
/// was acknowledged.
fn torn(facts: &Facts<'_>) -> Vec<Anomaly> {
    let drains = facts.committed_drains.iter();
    let read: BTreeSet<Value> = drains
        .flat_map(|(partition, drainer)| facts.values_read(partition, Some(drainer)))
        .collect();
    let mut found = Vec::new();
    for (number, transaction) in &facts.transactions {
        let sent = facts.sent_in(*number);
        let sent = sent.filter(|(_, sent)| facts.committed_drains.contains_key(sent.partition));
        let (present, missing): (Vec<_>, Vec<_>) = sent
            .map(|(value, _)| *value)
            .partition(|value| read.contains(value));
        let kind = match (transaction.is_committed(), present.is_empty()) {
            (true, _) => Kind::LostTransaction,
            (false, false) => Kind::FracturedRead,
            (false, true) => continue,
        };
        let missing: Vec<_> = missing.iter().map(ToString::to_string).collect();
        if !missing.is_empty() {
            let what = format!("without {}", missing.join(", "));
            found.push(Anomaly::new(kind, what));
        }
    }
    found
}

/// Checks that a commit has no effect if it was requested after the transactional id had been given
/// to another producer.
fn zombies(facts: &Facts<'_>) -> Vec<Anomaly> {
    let committed = committed(facts);
    let mut found = Vec::new();
    for (number, transaction) in &facts.transactions {
        let Some(requested_us) = transaction.commit_requested_us else {
            continue;
        };
        let mut successors = facts.initialized.iter().filter(|(id, producer, at_us)| {
            *id == transaction.transactional_id
                && replaces(facts, *producer, transaction.producer)
                && *at_us < requested_us
        });
        let is_committed = committed.contains(number);
        if let Some((id, successor, _)) = successors.next().filter(|_| is_committed) {
            let old = transaction.producer;
            let what = format!("{number} of {id} by {old:?}, after {successor:?} had taken over");
            found.push(Anomaly::new(Kind::ZombieCommit, what));
        }
    }
    found
}

/// Whether a producer was given its transactional id after another one. Each broker has its own block of
/// producer ids, so a later id may be lower. But it appears later, and its epochs begin again.
fn replaces(facts: &Facts<'_>, (id, epoch): (i64, i16), (old_id, old_epoch): (i64, i16)) -> bool {
    if id == old_id {
        return epoch > old_epoch;
    }
    let first = |id| {
        facts
            .initialized
            .iter()
            .position(|(_, (other, _), _)| *other == id)
    };
    epoch < old_epoch && first(old_id).is_some_and(|old| Some(old) < first(id))
}

/// Checks that the committed transactions of each transactional id have processed its inputs in
/// order, and each of them once.
fn processed_otherwise(facts: &Facts<'_>) -> Vec<Anomaly> {
    let mut processed: BTreeMap<&str, Vec<(&Range<i64>, u32)>> = BTreeMap::new();
    for number in committed(facts) {
        let transaction = &facts.transactions[&number];
        if let Some(inputs) = transaction.inputs {
            let all = processed.entry(transaction.transactional_id).or_default();
            all.push((inputs, number));
        }
    }
    let mut found = Vec::new();
    for (id, mut all) in processed {
        all.sort_by_key(|(inputs, _)| inputs.start);
        let mut next = 0;
        for (inputs, number) in all {
            if inputs.start != next {
                let what = format!("{number} of {id}: {inputs:?} after all before {next}");
                found.push(Anomaly::new(Kind::NotExactlyOnce, what));
            }
            next = inputs.end;
        }
    }
    found
}

/// Finds committed transactions of which each has read records of another one. If there was an order
/// in which they happened, the first one could not have read anything of the others.
fn circular_reads(facts: &Facts<'_>) -> Option<Anomaly> {
    let mut left = committed(facts);
    loop {
        let reads = |number: &u32| {
            let mut read = facts.transactions[number].read.iter();
            read.any(|other| other != number && left.contains(other))
        };
        let circular: BTreeSet<u32> = left.iter().copied().filter(reads).collect();
        if circular.len() == left.len() {
            break;
        }
        left = circular;
    }
    (!left.is_empty()).then(|| Anomaly::new(Kind::CircularRead, format!("{left:?}")))
}

/// The transactions whose commit was acknowledged, or has had an effect.
fn committed(facts: &Facts<'_>) -> BTreeSet<u32> {
    let sights = facts.sights.values().flatten();
    let sights = sights.filter(|sight| facts.committed_readers.contains(sight.consumer));
    let read = sights.filter_map(|sight| sight.value);
    let read = read.map(|value| value.producer);
    let acknowledged = facts.transactions.iter();
    let acknowledged = acknowledged.filter(|(_, transaction)| transaction.is_committed());
    let all = read.chain(acknowledged.map(|(number, _)| *number));
    all.filter(|number| facts.transactions.contains_key(number))
        .collect()
}
