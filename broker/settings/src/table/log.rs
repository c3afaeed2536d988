//! Settings for syncing logs, writing checkpoints, and deleting old records.

use klamm_metadata::setting::{Setting, Unit, ValidValues};

use super::{int, long, string};

pub(super) const ROWS: &[Setting] = &[
    long("log.flush.scheduler.interval.ms", "100")
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(1))
        .says("How often the broker checks for logs whose `flush.ms` has passed. (Kafka's default is never.)"),
    long("klamm.flush.bytes", "4194304")
        .unit(Unit::Bytes)
        .valid(ValidValues::AtLeast(4096))
        .says("A log is flushed to disk as soon as it has this many unflushed bytes, even if `flush.ms` has not passed. This keeps each fsync short."),
    string("klamm.log.writer", "auto")
        .valid(ValidValues::OneOf(&["auto", "inline", "offload"]))
        .says("Selects the thread that writes to the logs. `inline` uses the thread that handles requests, which is fastest. `offload` uses a separate thread for each log directory, so that a slow write delays nothing else. `auto` normally writes inline, but offloads for ten seconds when the file system repeatedly blocks writes."),
    long("klamm.log.check.bytes.per.second", "4194304")
        .valid(ValidValues::AtLeast(0))
        .says("Read rate of the background scan that finds and repairs damaged logs. The broker scans all its logs at most once a day. 0 disables the scan."),
    int("log.flush.offset.checkpoint.interval.ms", "60000")
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(1))
        .says("How often the broker saves each log's recovery point. After a crash, the broker has to check only the data after the recovery point."),
    int("log.flush.start.offset.checkpoint.interval.ms", "60000")
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(1))
        .says("How often the broker saves log start offsets that DeleteRecords requests have changed."),
    long("replica.high.watermark.checkpoint.interval.ms", "5000")
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(1))
        .says("How often the broker saves the high watermarks to disk."),
    long("klamm.metadata.snapshot.bytes", "2097152")
        .unit(Unit::Bytes)
        .valid(ValidValues::AtLeast(1024))
        .says("When the metadata log reaches this size, the controller appends a snapshot. Brokers can then delete the older entries. The threshold rises to three times the size of the last snapshot, if that is larger."),
    long("log.retention.check.interval.ms", "300000")
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(1))
        .says("How often the broker checks for segments past `retention.ms` or `retention.bytes`."),
    long("log.initial.task.delay.ms", "30000")
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(0))
        .internal()
        .says("Delay between the broker's start and the first retention check."),
];
