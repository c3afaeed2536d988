//! The broker-wide defaults of the topic settings, under Kafka's names for them.

use klamm_metadata::setting::{Kind, Setting, Synonym, Unit, ValidValues, setting};

use super::{boolean, int, long, string, unset};

const NEVER: &str = "9223372036854775807";
const NO_LAG: &str = "a segment is archived as soon as it is closed";

const RETENTION: &[Synonym] = &[
    Synonym::same("log.retention.ms"),
    Synonym::minutes("log.retention.minutes"),
    Synonym::hours("log.retention.hours"),
];
const ROLL: &[Synonym] = &[
    Synonym::same("log.roll.ms"),
    Synonym::hours("log.roll.hours"),
];
const JITTER: &[Synonym] = &[
    Synonym::same("log.roll.jitter.ms"),
    Synonym::hours("log.roll.jitter.hours"),
];

/// Apply to topics without their own value. A change affects all these topics at once.
pub(super) const ROWS: &[Setting] = &[
    setting("log.cleanup.policy", Kind::List, Some("delete"))
        .valid(ValidValues::OneOf(&["compact", "delete"]))
        .at_once()
        .says("The default of `cleanup.policy`."),
    unset("log.retention.ms", Kind::Long)
        .unit(Unit::Millis)
        .valid(ValidValues::PositiveOrNoLimit)
        .synonyms(RETENTION)
        .at_once()
        .says("The default of `retention.ms`. Takes precedence over `log.retention.minutes` and `log.retention.hours`."),
    unset("log.retention.minutes", Kind::Int)
        .unit(Unit::Minutes)
        .valid(ValidValues::PositiveOrNoLimit)
        .says("The default of `retention.ms`, in minutes. Takes precedence over `log.retention.hours`."),
    int("log.retention.hours", "168")
        .unit(Unit::Hours)
        .valid(ValidValues::PositiveOrNoLimit)
        .says("The default of `retention.ms`, in hours."),
    long("log.retention.bytes", "-1")
        .unit(Unit::Bytes)
        .at_once()
        .says("The default of `retention.bytes`."),
    long("log.segment.delete.delay.ms", "60000")
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(0))
        .at_once()
        .says("The default of `file.delete.delay.ms`."),
    long("log.flush.interval.messages", NEVER)
        .valid(ValidValues::AtLeast(1))
        .at_once()
        .says("The default of `flush.messages`."),
    long("log.flush.interval.ms", "1000")
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(0))
        .at_once()
        .says("The default of `flush.ms`. (By default, Kafka never forces a flush.)"),
    int("log.segment.bytes", "1073741824")
        .unit(Unit::Bytes)
        .valid(ValidValues::AtLeast(1_048_576))
        .at_once()
        .says("The default of `segment.bytes`."),
    unset("log.roll.ms", Kind::Long)
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(1))
        .synonyms(ROLL)
        .at_once()
        .says("The default of `segment.ms`. Takes precedence over `log.roll.hours`."),
    int("log.roll.hours", "168")
        .unit(Unit::Hours)
        .valid(ValidValues::AtLeast(1))
        .says("The default of `segment.ms`, in hours."),
    unset("log.roll.jitter.ms", Kind::Long)
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(0))
        .synonyms(JITTER)
        .at_once()
        .says("The default of `segment.jitter.ms`. Takes precedence over `log.roll.jitter.hours`."),
    int("log.roll.jitter.hours", "0")
        .unit(Unit::Hours)
        .valid(ValidValues::AtLeast(0))
        .says("The default of `segment.jitter.ms`, in hours."),
    int("log.index.size.max.bytes", "10485760")
        .unit(Unit::Bytes)
        .valid(ValidValues::AtLeast(4))
        .at_once()
        .says("The default of `segment.index.bytes`."),
    int("log.index.interval.bytes", "4096")
        .unit(Unit::Bytes)
        .valid(ValidValues::AtLeast(0))
        .at_once()
        .says("The default of `index.interval.bytes`."),
    boolean("log.preallocate", "false")
        .at_once()
        .says("The default of `preallocate`."),
    int("message.max.bytes", "1048588")
        .unit(Unit::Bytes)
        .valid(ValidValues::AtLeast(0))
        .at_once()
        .says("The default of `max.message.bytes`."),
    int("max.decompressed.message.bytes", "2147483639")
        .unit(Unit::Bytes)
        .valid(ValidValues::Between(1, 2_147_483_639))
        .at_once()
        .says("The default of the topic setting of the same name."),
    string("compression.type", "producer")
        .valid(ValidValues::OneOf(&["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"]))
        .at_once()
        .says("The default of the topic setting of the same name."),
    int("compression.gzip.level", "-1")
        .valid(ValidValues::GzipLevel)
        .at_once()
        .says("The default of the topic setting of the same name."),
    int("compression.lz4.level", "9")
        .valid(ValidValues::Between(1, 17))
        .at_once()
        .says("The default of the topic setting of the same name."),
    int("compression.zstd.level", "3")
        .valid(ValidValues::Between(-131_072, 22))
        .at_once()
        .says("The default of the topic setting of the same name."),
    string("log.message.timestamp.type", "CreateTime")
        .valid(ValidValues::OneOf(&["CreateTime", "LogAppendTime"]))
        .at_once()
        .says("The default of `message.timestamp.type`."),
    long("log.message.timestamp.before.max.ms", NEVER)
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(0))
        .at_once()
        .says("The default of `message.timestamp.before.max.ms`."),
    long("log.message.timestamp.after.max.ms", "3600000")
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(0))
        .at_once()
        .says("The default of `message.timestamp.after.max.ms`."),
    long("log.cleaner.delete.retention.ms", "86400000")
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(0))
        .at_once()
        .says("The default of `delete.retention.ms`."),
    long("log.cleaner.min.compaction.lag.ms", "0")
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(0))
        .at_once()
        .says("The default of `min.compaction.lag.ms`."),
    long("log.cleaner.max.compaction.lag.ms", NEVER)
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(1))
        .at_once()
        .says("The default of `max.compaction.lag.ms`."),
    setting("log.cleaner.min.cleanable.ratio", Kind::Double, Some("0.5"))
        .valid(ValidValues::RealBetween(0.0, 1.0))
        .at_once()
        .says("The default of `min.cleanable.dirty.ratio`."),
    int("min.insync.replicas", "1")
        .valid(ValidValues::AtLeast(1))
        .at_once()
        .says("The default of the topic setting of the same name."),
    boolean("unclean.leader.election.enable", "false")
        .at_once()
        .ignored("unclean elections happen only on request (`klamm topic elect-leaders --unclean`)")
        .says("The default of the topic setting of the same name."),
    long("log.local.retention.ms", "-2")
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(-2))
        .at_once()
        .says("The default of `local.retention.ms`."),
    long("log.local.retention.bytes", "-2")
        .unit(Unit::Bytes)
        .valid(ValidValues::AtLeast(-2))
        .at_once()
        .says("The default of `local.retention.bytes`."),
    long("log.remote.copy.lag.ms", "0")
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(-1))
        .at_once()
        .ignored(NO_LAG)
        .says("The default of `remote.copy.lag.ms`."),
    long("log.remote.copy.lag.bytes", "-1")
        .unit(Unit::Bytes)
        .valid(ValidValues::AtLeast(-1))
        .at_once()
        .ignored(NO_LAG)
        .says("The default of `remote.copy.lag.bytes`."),
];
