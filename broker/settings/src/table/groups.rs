//! Settings for idempotent producers, consumer groups and committed offsets.

use klamm_metadata::setting::{Kind, Setting, Unit, ValidValues, setting};

use super::{int, long};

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
        .says("How often the broker checks for expired producer ids."),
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
        .says("The default of the group setting `consumer.session.timeout.ms`."),
    millis("group.consumer.min.session.timeout.ms", "45000", 1).says("The lowest `consumer.session.timeout.ms` allowed for a group."),
    millis("group.consumer.max.session.timeout.ms", "60000", 1).says("The highest `consumer.session.timeout.ms` allowed for a group."),
    millis("group.consumer.heartbeat.interval.ms", "5000", 1)
        .says("The default of the group setting `consumer.heartbeat.interval.ms`."),
    millis("group.consumer.min.heartbeat.interval.ms", "5000", 1).says("The lowest `consumer.heartbeat.interval.ms` allowed for a group."),
    millis("group.consumer.max.heartbeat.interval.ms", "15000", 1).says("The highest `consumer.heartbeat.interval.ms` allowed for a group."),
    millis("group.consumer.assignment.interval.ms", "1000", 0)
        .at_once()
        .says("The default of the group setting `consumer.assignment.interval.ms`."),
    millis("group.consumer.min.assignment.interval.ms", "0", 0).says("The lowest `consumer.assignment.interval.ms` allowed for a group."),
    millis("group.consumer.max.assignment.interval.ms", "15000", 0).says("The highest `consumer.assignment.interval.ms` allowed for a group."),
    int("group.consumer.max.size", "2147483647")
        .valid(ValidValues::AtLeast(1))
        .says("Maximum number of members in a consumer group."),
    setting("group.consumer.assignors", Kind::List, Some("uniform,range"))
        .says("The assignors that members can choose with `group.remote.assignor`. The first entry is the default. Only Kafka's uniform and range assignors are supported. Custom Java classes are ignored."),
    setting("group.consumer.migration.policy", Kind::String, Some("bidirectional"))
        .says("Whether a running group may switch between the classic protocol and the consumer protocol. `upgrade` allows switching to the consumer protocol, and `downgrade` allows switching to the classic protocol. `bidirectional` allows both, and `disabled` allows neither."),
    millis("group.consumer.regex.refresh.interval.ms", "600000", 1)
        .internal()
        .says("How often the coordinator re-evaluates regex subscriptions. A change to topics or ACLs also triggers a re-evaluation."),
    millis("group.share.session.timeout.ms", "45000", 1)
        .says("The default of the group setting `share.session.timeout.ms`."),
    millis("group.share.min.session.timeout.ms", "45000", 1).says("The lowest `share.session.timeout.ms` allowed for a group."),
    millis("group.share.max.session.timeout.ms", "60000", 1).says("The highest `share.session.timeout.ms` allowed for a group."),
    millis("group.share.heartbeat.interval.ms", "5000", 1)
        .says("The default of the group setting `share.heartbeat.interval.ms`."),
    millis("group.share.min.heartbeat.interval.ms", "5000", 1).says("The lowest `share.heartbeat.interval.ms` allowed for a group."),
    millis("group.share.max.heartbeat.interval.ms", "15000", 1).says("The highest `share.heartbeat.interval.ms` allowed for a group."),
    millis("group.share.assignment.interval.ms", "1000", 0)
        .at_once()
        .says("The default of the group setting `share.assignment.interval.ms`."),
    millis("group.share.min.assignment.interval.ms", "0", 0).says("The lowest `share.assignment.interval.ms` allowed for a group."),
    millis("group.share.max.assignment.interval.ms", "15000", 0).says("The highest `share.assignment.interval.ms` allowed for a group."),
    millis("group.share.record.lock.duration.ms", "30000", 1000)
        .says("The default of the group setting `share.record.lock.duration.ms`."),
    millis("group.share.min.record.lock.duration.ms", "15000", 1000).says("The lowest `share.record.lock.duration.ms` allowed for a group."),
    millis("group.share.max.record.lock.duration.ms", "60000", 1000).says("The highest `share.record.lock.duration.ms` allowed for a group."),
    int("group.share.delivery.count.limit", "5")
        .valid(ValidValues::Between(2, 25))
        .says("The default of the group setting `share.delivery.count.limit`."),
    int("group.share.min.delivery.count.limit", "2")
        .valid(ValidValues::Between(2, 25))
        .says("The lowest `share.delivery.count.limit` allowed for a group."),
    int("group.share.max.delivery.count.limit", "10")
        .valid(ValidValues::Between(2, 25))
        .says("The highest `share.delivery.count.limit` allowed for a group."),
    int("group.share.partition.max.record.locks", "2000")
        .valid(ValidValues::AtLeast(100))
        .says("The default of the group setting `share.partition.max.record.locks`."),
    int("group.share.min.partition.max.record.locks", "100")
        .valid(ValidValues::AtLeast(100))
        .says("The lowest `share.partition.max.record.locks` allowed for a group."),
    int("group.share.max.partition.max.record.locks", "4000")
        .valid(ValidValues::AtLeast(100))
        .says("The highest `share.partition.max.record.locks` allowed for a group."),
    int("group.share.max.size", "200")
        .valid(ValidValues::AtLeast(1))
        .says("Maximum number of members in a share group."),
    int("group.share.max.share.sessions", "2000")
        .valid(ValidValues::AtLeast(1))
        .says("Maximum number of share consumers that can read from this broker."),
    setting("errors.deadletterqueue.topic.name.prefix", Kind::String, Some("dlq."))
        .at_once()
        .says("Required prefix for the names of dead-letter topics."),
    setting("errors.deadletterqueue.auto.create.topics.enable", Kind::Boolean, Some("false"))
        .at_once()
        .says("Whether a missing dead-letter topic is created when it is first needed."),
    millis("group.streams.session.timeout.ms", "45000", 1)
        .says("The default of the group setting `streams.session.timeout.ms`."),
    millis("group.streams.min.session.timeout.ms", "45000", 1).says("The lowest `streams.session.timeout.ms` allowed for a group."),
    millis("group.streams.max.session.timeout.ms", "60000", 1).says("The highest `streams.session.timeout.ms` allowed for a group."),
    millis("group.streams.heartbeat.interval.ms", "5000", 1)
        .says("The default of the group setting `streams.heartbeat.interval.ms`."),
    millis("group.streams.min.heartbeat.interval.ms", "5000", 1).says("The lowest `streams.heartbeat.interval.ms` allowed for a group."),
    millis("group.streams.max.heartbeat.interval.ms", "15000", 1).says("The highest `streams.heartbeat.interval.ms` allowed for a group."),
    millis("group.streams.assignment.interval.ms", "1000", 0)
        .at_once()
        .says("The default of the group setting `streams.assignment.interval.ms`."),
    millis("group.streams.min.assignment.interval.ms", "0", 0).says("The lowest `streams.assignment.interval.ms` allowed for a group."),
    millis("group.streams.max.assignment.interval.ms", "15000", 0).says("The highest `streams.assignment.interval.ms` allowed for a group."),
    millis("group.streams.initial.rebalance.delay.ms", "3000", 0)
        .says("The default of the group setting `streams.initial.rebalance.delay.ms`."),
    int("group.streams.num.standby.replicas", "0")
        .valid(ValidValues::AtLeast(0))
        .says("The default of the group setting `streams.num.standby.replicas`."),
    int("group.streams.max.standby.replicas", "2")
        .valid(ValidValues::AtLeast(0))
        .says("The highest `streams.num.standby.replicas` allowed for a group."),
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
        .says("How long an offset commit may wait for replication before the client is told to retry."),
    int("offsets.retention.minutes", "10080")
        .unit(Unit::Minutes)
        .valid(ValidValues::AtLeast(1))
        .says("How long committed offsets are kept after a group becomes empty or stops reading a topic."),
    long("offsets.retention.check.interval.ms", "600000")
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(1))
        .says("How often the broker checks for expired offsets."),
    int("offsets.topic.num.partitions", "50")
        .valid(ValidValues::Between(1, 10_000))
        .says("Number of partitions of `__consumer_offsets` when it is created. Later changes have no effect."),
    setting("offsets.topic.replication.factor", Kind::Short, Some("3"))
        .valid(ValidValues::AtLeast(1))
        .says("Replication factor used to create `__consumer_offsets`. The value is capped at the number of brokers."),
    int("offsets.topic.segment.bytes", "104857600")
        .unit(Unit::Bytes)
        .valid(ValidValues::AtLeast(1_048_576))
        .says("Segment size used to create `__consumer_offsets`."),
    int("offsets.load.buffer.size", "5242880")
        .unit(Unit::Bytes)
        .valid(ValidValues::AtLeast(1))
        .ignored("the log is memory-mapped, so no read buffer is needed")
        .says("Read size for loading groups."),
    int("offsets.topic.compression.codec", "0")
        .valid(ValidValues::Between(0, 4))
        .ignored("offset commits are small, and are stored uncompressed")
        .says("How the records of `__consumer_offsets` are compressed."),
];
