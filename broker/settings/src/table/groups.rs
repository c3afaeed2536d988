//! Settings for idempotent producers, consumer groups and committed offsets.

use klamm_metadata::setting::{Kind, Setting, Unit, ValidValues, setting};

use super::{int, long};

const LEAST: &str = "The lowest value that a group may set for itself.";
const MOST: &str = "The highest value that a group may set for itself.";

const fn millis(name: &'static str, default: &'static str, least: i64) -> Setting {
    int(name, default)
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(least))
}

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
        .says("Maximum number of members in a classic group."),
    millis("group.consumer.session.timeout.ms", "45000", 1)
        .says("The `consumer.session.timeout.ms` of groups that do not set it."),
    millis("group.consumer.min.session.timeout.ms", "45000", 1).says(LEAST),
    millis("group.consumer.max.session.timeout.ms", "60000", 1).says(MOST),
    millis("group.consumer.heartbeat.interval.ms", "5000", 1)
        .says("The `consumer.heartbeat.interval.ms` of groups that do not set it."),
    millis("group.consumer.min.heartbeat.interval.ms", "5000", 1).says(LEAST),
    millis("group.consumer.max.heartbeat.interval.ms", "15000", 1).says(MOST),
    millis("group.consumer.assignment.interval.ms", "1000", 0)
        .at_once()
        .says("The `consumer.assignment.interval.ms` of groups that do not set it."),
    millis("group.consumer.min.assignment.interval.ms", "0", 0).says(LEAST),
    millis("group.consumer.max.assignment.interval.ms", "15000", 0).says(MOST),
    int("group.consumer.max.size", "2147483647")
        .valid(ValidValues::AtLeast(1))
        .says("Maximum number of members in a consumer group."),
    setting("group.consumer.assignors", Kind::List, Some("uniform,range"))
        .says("The assignors that members can choose with `group.remote.assignor`. The first is the default. Java classes other than Kafka's two are left out."),
    setting("group.consumer.migration.policy", Kind::String, Some("bidirectional"))
        .says("Whether a group with members may change from the classic protocol to the consumer protocol (`upgrade`), back (`downgrade`), both (`bidirectional`), or neither (`disabled`)."),
    millis("group.consumer.regex.refresh.interval.ms", "600000", 1)
        .internal()
        .says("How often regular expressions are matched again although no topic and no ACL has changed."),
    millis("group.share.session.timeout.ms", "45000", 1)
        .says("The `share.session.timeout.ms` of groups that do not set it."),
    millis("group.share.min.session.timeout.ms", "45000", 1).says(LEAST),
    millis("group.share.max.session.timeout.ms", "60000", 1).says(MOST),
    millis("group.share.heartbeat.interval.ms", "5000", 1)
        .says("The `share.heartbeat.interval.ms` of groups that do not set it."),
    millis("group.share.min.heartbeat.interval.ms", "5000", 1).says(LEAST),
    millis("group.share.max.heartbeat.interval.ms", "15000", 1).says(MOST),
    millis("group.share.assignment.interval.ms", "1000", 0)
        .at_once()
        .says("The `share.assignment.interval.ms` of groups that do not set it."),
    millis("group.share.min.assignment.interval.ms", "0", 0).says(LEAST),
    millis("group.share.max.assignment.interval.ms", "15000", 0).says(MOST),
    millis("group.share.record.lock.duration.ms", "30000", 1000)
        .says("The `share.record.lock.duration.ms` of groups that do not set it."),
    millis("group.share.min.record.lock.duration.ms", "15000", 1000).says(LEAST),
    millis("group.share.max.record.lock.duration.ms", "60000", 1000).says(MOST),
    int("group.share.delivery.count.limit", "5")
        .valid(ValidValues::Between(2, 25))
        .says("The `share.delivery.count.limit` of groups that do not set it."),
    int("group.share.min.delivery.count.limit", "2")
        .valid(ValidValues::Between(2, 25))
        .says(LEAST),
    int("group.share.max.delivery.count.limit", "10")
        .valid(ValidValues::Between(2, 25))
        .says(MOST),
    int("group.share.partition.max.record.locks", "2000")
        .valid(ValidValues::AtLeast(100))
        .says("The `share.partition.max.record.locks` of groups that do not set it."),
    int("group.share.min.partition.max.record.locks", "100")
        .valid(ValidValues::AtLeast(100))
        .says(LEAST),
    int("group.share.max.partition.max.record.locks", "4000")
        .valid(ValidValues::AtLeast(100))
        .says(MOST),
    int("group.share.max.size", "200")
        .valid(ValidValues::AtLeast(1))
        .says("Maximum number of members in a share group."),
    int("group.share.max.share.sessions", "2000")
        .valid(ValidValues::AtLeast(1))
        .says("Maximum number of members of share groups that read from this broker."),
    setting("errors.deadletterqueue.topic.name.prefix", Kind::String, Some("dlq."))
        .at_once()
        .says("The names of dead-letter topics must begin with this."),
    setting("errors.deadletterqueue.auto.create.topics.enable", Kind::Boolean, Some("false"))
        .at_once()
        .says("Whether a missing dead-letter topic is created when it is first needed."),
    millis("group.streams.session.timeout.ms", "45000", 1)
        .says("The `streams.session.timeout.ms` of groups that do not set it."),
    millis("group.streams.min.session.timeout.ms", "45000", 1).says(LEAST),
    millis("group.streams.max.session.timeout.ms", "60000", 1).says(MOST),
    millis("group.streams.heartbeat.interval.ms", "5000", 1)
        .says("The `streams.heartbeat.interval.ms` of groups that do not set it."),
    millis("group.streams.min.heartbeat.interval.ms", "5000", 1).says(LEAST),
    millis("group.streams.max.heartbeat.interval.ms", "15000", 1).says(MOST),
    millis("group.streams.assignment.interval.ms", "1000", 0)
        .at_once()
        .says("The `streams.assignment.interval.ms` of groups that do not set it."),
    millis("group.streams.min.assignment.interval.ms", "0", 0).says(LEAST),
    millis("group.streams.max.assignment.interval.ms", "15000", 0).says(MOST),
    millis("group.streams.initial.rebalance.delay.ms", "3000", 0)
        .says("The `streams.initial.rebalance.delay.ms` of groups that do not set it."),
    int("group.streams.num.standby.replicas", "0")
        .valid(ValidValues::AtLeast(0))
        .says("The `streams.num.standby.replicas` of groups that do not set it."),
    int("group.streams.max.standby.replicas", "2")
        .valid(ValidValues::AtLeast(0))
        .says(MOST),
    int("group.streams.max.size", "2147483647")
        .valid(ValidValues::AtLeast(1))
        .says("Maximum number of members in a streams group."),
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
