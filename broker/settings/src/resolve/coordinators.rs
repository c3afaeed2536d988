//! Settings for what the broker coordinates: consumer groups, offsets and transactions.

use std::time::Duration;

use super::Resolver;
use crate::SettingsConflict;
use crate::typed::{GroupConfig, OffsetsConfig, TransactionsConfig};

impl Resolver<'_> {
    pub(super) fn groups(&self) -> Result<GroupConfig, SettingsConflict> {
        let min = self.number("group.min.session.timeout.ms");
        let max = self.number("group.max.session.timeout.ms");
        if min > max {
            return Err(SettingsConflict::SessionTimeouts { min, max });
        }
        Ok(GroupConfig {
            initial_rebalance_delay: self.millis("group.initial.rebalance.delay.ms"),
            min_session_timeout: self.millis("group.min.session.timeout.ms"),
            max_session_timeout: self.millis("group.max.session.timeout.ms"),
            max_size: self.size("group.max.size"),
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
