//! Settings for what the broker coordinates: consumer groups, offsets and transactions.

use std::time::Duration;

use klamm_metadata::GroupDefaults;

use super::Resolver;
use crate::SettingsConflict;
use crate::typed::{
    ConsumerGroupConfig, GroupConfig, OffsetsConfig, ShareGroupConfig, TransactionsConfig,
};

impl Resolver<'_> {
    pub(super) fn groups(&self) -> Result<GroupConfig, SettingsConflict> {
        let min = self.number("group.min.session.timeout.ms");
        let max = self.number("group.max.session.timeout.ms");
        if min > max {
            return Err(SettingsConflict::SessionTimeouts { min, max });
        }
        for kind in ["consumer", "share", "streams"] {
            let session = self.number(&format!("group.{kind}.session.timeout.ms"));
            let heartbeat = self.number(&format!("group.{kind}.heartbeat.interval.ms"));
            if session <= heartbeat {
                return Err(SettingsConflict::Heartbeats {
                    kind,
                    session,
                    heartbeat,
                });
            }
        }
        Ok(GroupConfig {
            initial_rebalance_delay: self.millis("group.initial.rebalance.delay.ms"),
            min_session_timeout: self.millis("group.min.session.timeout.ms"),
            max_session_timeout: self.millis("group.max.session.timeout.ms"),
            max_size: self.size("group.max.size"),
            defaults: GroupDefaults::of(&self.layers),
            consumer: self.consumer_groups()?,
            share: ShareGroupConfig {
                max_size: self.size("group.share.max.size"),
                max_sessions: self.size("group.share.max.share.sessions"),
                dead_letter_prefix: self.text("errors.deadletterqueue.topic.name.prefix"),
                creates_dead_letter_topics: self
                    .flag("errors.deadletterqueue.auto.create.topics.enable"),
            },
            streams_max_size: self.size("group.streams.max.size"),
        })
    }

    fn consumer_groups(&self) -> Result<ConsumerGroupConfig, SettingsConflict> {
        const POLICIES: [&str; 4] = ["bidirectional", "upgrade", "downgrade", "disabled"];
        let migration_policy = self.text("group.consumer.migration.policy").to_lowercase();
        if !POLICIES.contains(&migration_policy.as_str()) {
            return Err(SettingsConflict::MigrationPolicy(migration_policy));
        }
        let names = self.list("group.consumer.assignors");
        let assignors = names.iter().filter_map(|name| {
            match name.trim_start_matches("org.apache.kafka.coordinator.group.assignor.") {
                "uniform" | "UniformAssignor" => Some("uniform"),
                "range" | "RangeAssignor" => Some("range"),
                _ => None,
            }
        });
        let mut assignors: Vec<_> = assignors.collect();
        if assignors.is_empty() {
            assignors = vec!["uniform", "range"];
        }
        Ok(ConsumerGroupConfig {
            max_size: self.size("group.consumer.max.size"),
            assignors,
            migration_policy,
            regex_refresh_interval: self.millis("group.consumer.regex.refresh.interval.ms"),
        })
    }

    pub(super) fn offsets(&self) -> OffsetsConfig {
        const SECONDS_OF_MINUTE: u64 = 60;
        let retention_minutes = self.size("offsets.retention.minutes") as u64;
        OffsetsConfig {
            metadata_max_bytes: self.size("offset.metadata.max.bytes"),
            commit_timeout: self.millis("offsets.commit.timeout.ms"),
            retention: Duration::from_secs(retention_minutes * SECONDS_OF_MINUTE),
            retention_check_interval: self.millis("offsets.retention.check.interval.ms"),
            topic_num_partitions: self.int("offsets.topic.num.partitions"),
            topic_replication_factor: self.short("offsets.topic.replication.factor"),
            topic_segment_bytes: u32::try_from(self.number("offsets.topic.segment.bytes"))
                .unwrap_or(u32::MAX),
        }
    }

    pub(super) fn transactions(&self) -> TransactionsConfig {
        TransactionsConfig {
            max_timeout: self.millis("transaction.max.timeout.ms"),
            id_expiration: self.millis("transactional.id.expiration.ms"),
            ids_max: self.size("klamm.transactional.ids.max"),
            verifies_partitions: self.flag("transaction.partition.verification.enable"),
            enlist_wait: self.millis("add.partitions.to.txn.retry.backoff.max.ms"),
            topic_num_partitions: self.int("transaction.state.log.num.partitions"),
            topic_replication_factor: self.short("transaction.state.log.replication.factor"),
            topic_segment_bytes: u32::try_from(self.number("transaction.state.log.segment.bytes"))
                .unwrap_or(u32::MAX),
        }
    }
}
