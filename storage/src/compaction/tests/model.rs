//! Random operations, compared with a model of the log.

use proptest::prelude::*;

use super::producers::{ABORT, COMMIT, in_transaction, marker, of_producer};
use super::*;

/// The key of all aborted records. The model does not know them.
const ABORTED: &str = "aborted";

#[derive(Clone, Debug)]
enum Operation {
    /// The keys of one batch. Odd keys write a tombstone.
    Write(Vec<u8>),
    /// The same in a transaction that is committed.
    Commit(Vec<u8>),
    Abort,
    Lead,
    Close,
    /// Compacts after this many milliseconds.
    Compact(u16),
    DeleteRecords(u8),
    ReopenClean,
    Kill,
    PowerLoss,
}

fn operation() -> impl Strategy<Value = Operation> {
    let keys = || prop::collection::vec(0..12_u8, 1..5);
    prop_oneof![
        8 => keys().prop_map(Operation::Write),
        3 => keys().prop_map(Operation::Commit),
        1 => Just(Operation::Abort),
        1 => Just(Operation::Lead),
        3 => Just(Operation::Close),
        3 => (0..900_u16).prop_map(Operation::Compact),
        1 => any::<u8>().prop_map(Operation::DeleteRecords),
        1 => Just(Operation::ReopenClean),
        1 => Just(Operation::Kill),
        1 => Just(Operation::PowerLoss),
    ]
}

/// All written records, and the log start offset.
#[derive(Default)]
struct Model {
    all: Vec<KeyedRecord>,
    start: i64,
    now: i64,
    term: u64,
}

impl Model {
    /// Checks that the newest records exist. Tombstones may be missing.
    fn check(&self, log: &mut Log) {
        let mut left = read_keyed(log);
        left.retain(|record| record.1 != ABORTED);
        assert!(left.iter().all(|record| self.all.contains(record)));
        assert!(left.is_sorted_by_key(|record| record.0));
        let kept = self.all.iter().filter(|record| record.0 >= self.start);
        let kept: Vec<KeyedRecord> = kept.cloned().collect();
        let values = |records: &[KeyedRecord]| {
            let mut newest = newest(records);
            newest.retain(|_, record| record.2.is_some());
            newest
        };
        assert_eq!(values(&left), values(&kept));
        // The compacted part has each key once.
        let whole = log.cleaned_to().unwrap_or(Offset::ZERO).get();
        let compacted = &left[..left.partition_point(|record| record.0 < whole)];
        assert_eq!(newest(compacted).len(), compacted.len(), "{compacted:?}");
        // The uncompacted part is complete.
        let dirty = |records: &[KeyedRecord]| -> Vec<KeyedRecord> {
            let from = |record: &&KeyedRecord| record.0 >= whole;
            records.iter().filter(from).cloned().collect()
        };
        if log.whole_from() == log.log_start_offset() {
            assert_eq!(left, kept, "nothing was compacted");
        }
        if whole >= log.whole_from().get() {
            assert_eq!(dirty(&left), dirty(&kept));
        }
        is_sound(log);
    }

    /// Adds records with these keys to a batch, and to the model.
    fn write(&mut self, log: &Log, keys: &[u8], mut batch: BatchBuilder) -> BatchBuilder {
        for (nth, key) in (0..).zip(keys) {
            let offset = log.log_end_offset().get() + nth;
            let deletes = key % 4 == 3 && offset % 2 == 1;
            let key = format!("k{key}");
            let value = (!deletes).then(|| value(offset as usize));
            let bytes = value.as_deref().map(str::as_bytes);
            batch.append(Timestamp(self.now + nth), Some(key.as_bytes()), bytes, &[]);
            self.all.push((offset, key, value));
        }
        batch
    }

    fn cut(&mut self, end: Offset) {
        self.all.retain(|record| record.0 < end.get());
    }
}

/// Appends a whole transaction, and syncs it, so that no power loss leaves it open.
fn transact(log: &mut Log, records: RecordBatch, result: u8) {
    append(log, vec![records, marker(result)]).unwrap();
    log.sync().unwrap();
}

fn apply(mut world: World, model: &mut Model, operation: &Operation) -> World {
    let log = &mut world.log;
    match operation {
        Operation::Write(keys) => {
            let batch = model.write(log, keys, BatchBuilder::new());
            append(log, vec![batch.build()]).unwrap();
        }
        Operation::Commit(keys) => {
            let batch = model.write(log, keys, of_producer(0, &[]));
            transact(log, batch.transactional().build(), COMMIT);
        }
        Operation::Abort => transact(log, in_transaction(0, &[ABORTED]), ABORT),
        Operation::Lead => {
            model.term += 1;
            lead(log, model.term).unwrap();
        }
        Operation::Close => close_segment(log),
        Operation::Compact(later) => {
            model.now += i64::from(*later);
            compact(log, &RULE, Timestamp(model.now));
        }
        Operation::DeleteRecords(part) => {
            let start = model.start;
            let end = log.recovery_point().get().max(model.start);
            let before = start + (end - start) * i64::from(*part) / 256;
            if let Some(ticket) = log
                .delete_records(Offset::new(before), Offset::new(before))
                .unwrap()
            {
                ticket.run().unwrap();
            }
            model.start = log.log_start_offset().get();
        }
        Operation::ReopenClean => return world.reopen_clean(),
        Operation::Kill => return world.reopen_after(Crash::Kill),
        Operation::PowerLoss => {
            let world = world.reopen_after(Crash::PowerLoss);
            model.cut(world.log.log_end_offset());
            return world;
        }
    }
    world
}

proptest! {
    #![proptest_config(ProptestConfig {
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn a_compacted_log_holds_the_newest_of_each_key(
        seed in any::<u64>(),
        operations in prop::collection::vec(operation(), 1..60),
    ) {
        let mut world = World::open(MemDisk::new(seed), small_config());
        let mut model = Model { now: NOW.millis(), term: 1, ..Model::default() };
        lead(&mut world.log, 1).unwrap();
        for operation in &operations {
            world = apply(world, &mut model, operation);
            model.check(&mut world.log);
        }
    }
}
