//! The settings of the coordinator.

use std::time::Duration;

use crate::Assignor;

/// The settings of the coordinator. The defaults are Kafka's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// `group.min.session.timeout.ms`: the shortest session timeout that a member may request, in
    /// ms.
    pub session_timeout_min_ms: i32,
    /// `group.max.session.timeout.ms`: the longest session timeout, in ms.
    pub session_timeout_max_ms: i32,
    /// `group.initial.rebalance.delay.ms`: how long the first rebalance of an empty group waits for
    /// more members.
    pub initial_rebalance_delay: Duration,
    /// `group.max.size`: the maximum number of members of a group.
    pub group_max_size: usize,
    /// `offset.metadata.max.bytes`: the longest metadata text of a committed offset, in UTF-16
    /// units (as Kafka counts, in spite of the name).
    pub offset_metadata_max: usize,
    /// `offsets.retention.minutes`: how long offsets are kept after their group became empty.
    pub offsets_retention: Duration,
    /// `offsets.retention.check.interval.ms`: how often to search for expired offsets.
    pub offsets_retention_check_interval: Duration,
    /// The settings of consumer groups that a group cannot override.
    pub consumer: ConsumerConfig,
    /// `group.share.max.size`: the maximum number of members of a share group.
    pub share_max_size: usize,
    /// `group.streams.max.size`: the maximum number of members of a streams group.
    pub streams_max_size: usize,
}

/// The settings that begin with `group.consumer.`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumerConfig {
    /// `max.size`: the maximum number of members of a group.
    pub max_size: usize,
    /// `assignors`: at least one. The first is the default.
    pub assignors: Vec<Assignor>,
    /// `migration.policy`.
    pub migration: MigrationPolicy,
    /// `regex.refresh.interval.ms`: how long the topics of a regular expression are used at most.
    pub regex_refresh_interval: Duration,
}

/// The directions in which a group with members may change its protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MigrationPolicy {
    /// Both.
    Bidirectional,
    /// From classic to consumer.
    Upgrade,
    /// From consumer to classic.
    Downgrade,
    /// Neither, and classic members cannot join a consumer group.
    Disabled,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            session_timeout_min_ms: 6_000,
            session_timeout_max_ms: 1_800_000,
            initial_rebalance_delay: Duration::from_secs(3),
            group_max_size: i32::MAX as usize,
            offset_metadata_max: 4_096,
            offsets_retention: Duration::from_secs(7 * 24 * 60 * 60),
            offsets_retention_check_interval: Duration::from_secs(10 * 60),
            share_max_size: 200,
            streams_max_size: i32::MAX as usize,
            consumer: ConsumerConfig {
                max_size: i32::MAX as usize,
                assignors: vec![Assignor::Uniform, Assignor::Range],
                migration: MigrationPolicy::Bidirectional,
                regex_refresh_interval: Duration::from_secs(10 * 60),
            },
        }
    }
}
