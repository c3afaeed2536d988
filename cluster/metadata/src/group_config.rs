//! The settings of consumer groups (Kafka's `GroupConfig`). All of them belong to the new group
//! protocols, which Klamm does not support yet. They are listed with Kafka's defaults, and other
//! values are refused.

use crate::setting::{Kind, Setting, Table, Unit, ValidValues, setting};

/// All settings of a group.
pub static GROUP_SETTINGS: Table = Table::new(&[CONSUMER, SHARE, STREAMS]);

const CONSUMER_GROUPS: &str = "the consumer group protocol of KIP-848 is not supported yet; in classic groups, each member configures this itself";
const SHARE_GROUPS: &str = "share groups (KIP-932) are not supported yet";
const STREAMS_GROUPS: &str = "streams groups (KIP-1071) are not supported yet";

const fn consumer(name: &'static str, default: &'static str) -> Setting {
    setting(name, Kind::Int, Some(default))
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(0))
        .at_once()
        .default_only(CONSUMER_GROUPS)
}

const fn share(name: &'static str, kind: Kind, default: &'static str) -> Setting {
    setting(name, kind, Some(default))
        .at_once()
        .default_only(SHARE_GROUPS)
}

const fn streams(name: &'static str, kind: Kind, default: &'static str) -> Setting {
    setting(name, kind, Some(default))
        .at_once()
        .default_only(STREAMS_GROUPS)
}

const CONSUMER: &[Setting] = &[
    consumer("consumer.session.timeout.ms", "45000")
        .says("How long a member may send no heartbeat before it is removed from the group."),
    consumer("consumer.heartbeat.interval.ms", "5000")
        .says("How often a member sends a heartbeat."),
    consumer("consumer.assignment.interval.ms", "1000")
        .says("The shortest time between two assignments."),
];

const SHARE: &[Setting] = &[
    share("share.session.timeout.ms", Kind::Int, "45000")
        .unit(Unit::Millis)
        .says("How long a member may send no heartbeat before it is removed from the group."),
    share("share.heartbeat.interval.ms", Kind::Int, "5000")
        .unit(Unit::Millis)
        .says("How often a member sends a heartbeat."),
    share("share.assignment.interval.ms", Kind::Int, "1000")
        .unit(Unit::Millis)
        .says("The shortest time between two assignments."),
    share("share.record.lock.duration.ms", Kind::Int, "30000")
        .unit(Unit::Millis)
        .says("How long a record stays locked for the member that received it."),
    share("share.delivery.count.limit", Kind::Int, "5")
        .says("How many times a record is delivered at most."),
    share("share.partition.max.record.locks", Kind::Int, "2000")
        .says("How many records of a partition may be locked at once."),
    share("share.auto.offset.reset", Kind::String, "latest")
        .says("The offset at which a new group starts."),
    share("share.isolation.level", Kind::String, "read_uncommitted")
        .says("Whether records of open transactions are delivered."),
    share("share.renew.acknowledge.enable", Kind::Boolean, "true")
        .says("Whether a member may extend the lock of a record."),
    share("errors.deadletterqueue.topic.name", Kind::String, "")
        .says("The topic for records that could not be delivered."),
    share(
        "errors.deadletterqueue.copy.record.enable",
        Kind::Boolean,
        "false",
    )
    .says("Whether that topic receives the contents of the records."),
];

const STREAMS: &[Setting] = &[
    streams("streams.session.timeout.ms", Kind::Int, "45000")
        .unit(Unit::Millis)
        .says("How long a member may send no heartbeat before it is removed from the group."),
    streams("streams.heartbeat.interval.ms", Kind::Int, "5000")
        .unit(Unit::Millis)
        .says("How often a member sends a heartbeat."),
    streams("streams.assignment.interval.ms", Kind::Int, "1000")
        .unit(Unit::Millis)
        .says("The shortest time between two assignments."),
    streams("streams.initial.rebalance.delay.ms", Kind::Int, "3000")
        .unit(Unit::Millis)
        .says("How long an empty group waits for more members."),
    streams("streams.num.standby.replicas", Kind::Int, "0")
        .says("The number of standby copies of each task's state."),
    streams("streams.assignor.name", Kind::String, "sticky").says("How tasks are assigned."),
    streams("streams.rack.aware.assignment.tags", Kind::List, "")
        .says("The member tags used to place standby copies on different racks."),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_group_setting_of_kafka_4_4_is_listed_as_unsupported() {
        assert_eq!(GROUP_SETTINGS.rows().count(), 21);
        for row in GROUP_SETTINGS.rows() {
            let default = row.default.expect("each has one");
            assert!(row.check(default).is_ok(), "{}", row.name);
            assert!(!row.sentence.is_empty(), "{}", row.name);
        }
        let error = GROUP_SETTINGS.check("group", "consumer.session.timeout.ms", "46000");
        assert!(error.is_err());
    }
}
