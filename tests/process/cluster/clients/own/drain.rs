//! Reads a partition from its start to its end after all faults.

use std::time::Instant;

use crate::cluster::clients::own::consumer::Reader;
use crate::cluster::clients::own::{PATIENCE, Task};
use crate::cluster::history::event::{Entry, Event};

/// Reads up to and including `last`, the offset of a record that was acknowledged after all other
/// clients had ended.
pub(crate) fn drain(task: &Task, last: i64) -> Vec<Entry> {
    let consumer = format!("drain-{}", task.partition);
    let begun = Instant::now();
    let mut reader = Reader::new(task, &consumer);
    while reader.next <= last {
        let at = &task.partition;
        let next = reader.next;
        assert!(
            begun.elapsed() < PATIENCE,
            "{at} is read to {next} of {last}"
        );
        reader.read();
    }
    let partition = task.partition.clone();
    reader.log.add(Event::Drained {
        consumer,
        partition,
    });
    reader.log.entries
}
