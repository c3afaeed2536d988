//! Settings for idempotent producers, consumer groups and committed offsets.

use klamm_metadata::setting::{Kind, Setting, Unit, ValidValues, setting};

use super::{int, long};

pub(super) const ROWS: &[Setting] = &[
    int("producer.id.expiration.ms", "86400000")
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(1))
        .at_once()
        .says("How long a partition remembers an idempotent producer that has stopped writing to it."),
    int("producer.id.expiration.check.interval.ms", "600000")
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(1))
        .internal()
        .says("How often the broker checks for producers to forget."),
    int("group.initial.rebalance.delay.ms", "3000")
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(0))
        .says("How long an empty group waits for more members before its first assignment. 0 speeds up tests."),
    int("group.min.session.timeout.ms", "6000")
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(1))
        .says("The shortest session timeout a member may ask for."),
    int("group.max.session.timeout.ms", "1800000")
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(1))
        .says("The longest session timeout a member may ask for."),
    int("group.max.size", "2147483647")
        .valid(ValidValues::AtLeast(1))
        .says("Maximum number of members in a group."),
    int("offset.metadata.max.bytes", "4096")
        .unit(Unit::Bytes)
        .valid(ValidValues::AtLeast(0))
        .says("Maximum size of the metadata committed with an offset."),
    int("offsets.commit.timeout.ms", "5000")
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(1))
        .says("How long a commit waits for its replicas before the client is told to try again."),
    int("offsets.retention.minutes", "10080")
        .unit(Unit::Minutes)
        .valid(ValidValues::AtLeast(1))
        .says("How long offsets are kept for an empty group, or for a topic that no member reads."),
    long("offsets.retention.check.interval.ms", "600000")
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(1))
        .says("How often the broker checks for expired offsets."),
    int("offsets.topic.num.partitions", "50")
        .valid(ValidValues::Between(1, 10_000))
        .says("Number of partitions of `__consumer_offsets` when it is created. Later changes have no effect."),
    setting("offsets.topic.replication.factor", Kind::Short, Some("3"))
        .valid(ValidValues::AtLeast(1))
        .says("Number of replicas of `__consumer_offsets` when it is created, at most the number of brokers."),
    int("offsets.topic.segment.bytes", "104857600")
        .unit(Unit::Bytes)
        .valid(ValidValues::AtLeast(1_048_576))
        .says("The `segment.bytes` of `__consumer_offsets` when it is created."),
    int("offsets.load.buffer.size", "5242880")
        .unit(Unit::Bytes)
        .valid(ValidValues::AtLeast(1))
        .ignored("the log is read through a mapping, which needs no buffer")
        .says("Read size for loading groups."),
    int("offsets.topic.compression.codec", "0")
        .valid(ValidValues::Between(0, 4))
        .ignored("commits are a few bytes each and are written as they are")
        .says("How the records of `__consumer_offsets` are compressed."),
];
