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
        .says("Bytes after which a log is synced before `flush.ms` has passed, so that no sync takes long."),
    string("klamm.log.writer", "auto")
        .valid(ValidValues::OneOf(&["auto", "inline", "offload"]))
        .says("Which thread writes to logs. `inline`: the data plane, which is fastest. `offload`: one thread for each log directory, so that a slow write delays nothing else. `auto`: the data plane, or for ten seconds the directory's thread after the file system has repeatedly blocked writes."),
    long("klamm.log.check.bytes.per.second", "4194304")
        .valid(ValidValues::AtLeast(0))
        .says("How fast the broker reads all its logs in the background, at most once a day, to find and repair damage. 0 turns that off."),
    int("log.flush.offset.checkpoint.interval.ms", "60000")
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(1))
        .says("How often recovery points are written: a start after a crash reads only what comes after them."),
    int("log.flush.start.offset.checkpoint.interval.ms", "60000")
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(1))
        .says("How often the start offsets of logs are written, after DeleteRecords."),
    long("replica.high.watermark.checkpoint.interval.ms", "5000")
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(1))
        .says("How often high watermarks are written."),
    long("klamm.metadata.snapshot.bytes", "2097152")
        .unit(Unit::Bytes)
        .valid(ValidValues::AtLeast(1024))
        .says("Size of the metadata log from which the controller writes a snapshot into it, so that brokers can delete the changes before. A large cluster waits until the log is three times as large as its last snapshot."),
    long("log.retention.check.interval.ms", "300000")
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(1))
        .says("How often the broker checks for segments past `retention.ms` or `retention.bytes`."),
    long("log.initial.task.delay.ms", "30000")
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(0))
        .internal()
        .says("How long after the start the first check for old segments runs."),
];
