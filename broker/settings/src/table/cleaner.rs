//! Settings for how logs are compacted. Topic settings decide when.

use klamm_metadata::setting::{Kind, Setting, Unit, ValidValues, setting};

use super::{boolean, int, long};

/// The largest double, which Kafka uses for "no limit".
const UNLIMITED: &str = "1.7976931348623157E308";

pub(super) const ROWS: &[Setting] = &[
    boolean("log.cleaner.enable", "true")
        .says("Whether logs are compacted. If not, topics with `cleanup.policy=compact`, including `__consumer_offsets`, keep every record."),
    int("log.cleaner.threads", "1")
        .valid(ValidValues::AtLeast(0))
        .at_once()
        .says("Number of logs that are compacted at the same time, by threads with low priority."),
    long("log.cleaner.backoff.ms", "15000")
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(0))
        .at_once()
        .says("Pause before the broker checks again for logs to compact, after it found none."),
    long("log.cleaner.dedupe.buffer.size", "134217728")
        .unit(Unit::Bytes)
        .valid(ValidValues::AtLeast(1_048_576))
        .at_once()
        .says("Memory for the keys of all running compactions, 24 bytes for each key, and temporarily up to half as much more. It is allocated as needed and released afterwards. If there are more keys, a log is compacted in several passes. Unless this is set, it is limited by its share of the [memory](memory.md)."),
    setting("log.cleaner.io.buffer.load.factor", Kind::Double, Some("0.9"))
        .valid(ValidValues::RealBetween(0.0, 1.0))
        .at_once()
        .says("How full the memory for keys may get. A higher value fits more keys but slows down each lookup."),
    int("log.cleaner.io.buffer.size", "524288")
        .unit(Unit::Bytes)
        .valid(ValidValues::AtLeast(0))
        .at_once()
        .says("Size of the write buffers of all running compactions together."),
    setting("log.cleaner.io.max.bytes.per.second", Kind::Double, Some(UNLIMITED))
        .unit(Unit::Bytes)
        .at_once()
        .says("Maximum bytes per second that all compactions together read and write."),
];
