//! Gives group coordinators a view of the topics, and of the settings of groups.

use std::cell::Cell;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use klamm_coordinator::{Catalog, GroupType, Timing};
use klamm_data_plane::shard::Shard;
use klamm_metadata::{GroupConfig, MetadataImage, MetadataRecord, ResourceKind};
use klamm_model::TopicId;
use klamm_push::GROUP_PREFIX;
use klamm_settings::BrokerConfig;

/// The timing of the groups of push subscriptions.
const PUSH_TIMING: Timing = Timing {
    session_timeout: Duration::from_secs(6),
    heartbeat_interval: Duration::from_millis(500),
    is_interval_fixed: false,
    assignment_interval: Duration::ZERO,
    initial_delay: Duration::ZERO,
};

/// Numbers the catalogs. Each new one makes all groups check their topics and regular expressions.
#[derive(Debug, Default)]
pub(super) struct Catalogs {
    version: Cell<u64>,
}

impl Catalogs {
    pub(super) fn version(&self) -> u64 {
        self.version.get()
    }

    pub(super) fn current(&self, shard: &Shard) -> Arc<dyn Catalog> {
        Arc::new(ImageCatalog {
            version: self.version(),
            image: shard.image(),
            config: shard.config(),
        })
    }

    pub(super) fn next(&self, shard: &Shard) -> Arc<dyn Catalog> {
        self.version.set(self.version() + 1);
        self.current(shard)
    }
}

/// Whether a record that follows `before` may change what groups read, or their settings.
pub fn concerns_groups(record: &MetadataRecord, before: &MetadataImage) -> bool {
    match record {
        MetadataRecord::Partition { topic, index, .. } => {
            let topic = before.topic_by_id(*topic);
            topic.is_none_or(|topic| topic.partition(*index).is_none())
        }
        MetadataRecord::Config { resource, .. } => {
            matches!(resource.kind, ResourceKind::Group | ResourceKind::Broker)
        }
        MetadataRecord::RemoveTopic { .. }
        | MetadataRecord::Acl { .. }
        | MetadataRecord::RemoveAcl { .. } => true,
        _ => false,
    }
}

struct ImageCatalog {
    version: u64,
    image: Arc<MetadataImage>,
    config: Arc<BrokerConfig>,
}

impl fmt::Debug for ImageCatalog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "catalog {}", self.version)
    }
}

impl Catalog for ImageCatalog {
    fn version(&self) -> u64 {
        self.version
    }

    fn topic(&self, name: &str) -> Option<(TopicId, i32)> {
        let topic = self.image.topic(name)?;
        Some((topic.id, i32::try_from(topic.partitions.len()).ok()?))
    }

    fn topic_name(&self, id: TopicId) -> Option<&str> {
        Some(self.image.topic_by_id(id)?.name.as_str())
    }

    fn timing(&self, group_type: GroupType, group_id: &str) -> Timing {
        let [session, heartbeat, assignment] = match group_type {
            GroupType::Share => [
                "share.session.timeout.ms",
                "share.heartbeat.interval.ms",
                "share.assignment.interval.ms",
            ],
            GroupType::Streams => [
                "streams.session.timeout.ms",
                "streams.heartbeat.interval.ms",
                "streams.assignment.interval.ms",
            ],
            _ => [
                "consumer.session.timeout.ms",
                "consumer.heartbeat.interval.ms",
                "consumer.assignment.interval.ms",
            ],
        };
        let group = self.settings(group_id);
        // Deliveries wait for each rebalance, and there is only one member on each broker.
        if group_id.starts_with(GROUP_PREFIX)
            && ![session, heartbeat].iter().any(|name| group.is_set(name))
        {
            return PUSH_TIMING;
        }
        Timing {
            session_timeout: group.millis(session),
            heartbeat_interval: group.millis(heartbeat),
            is_interval_fixed: group.is_set(heartbeat),
            assignment_interval: group.millis(assignment),
            initial_delay: group.millis("streams.initial.rebalance.delay.ms"),
        }
    }

    fn standby_replicas(&self, group_id: &str) -> usize {
        let number = self
            .settings(group_id)
            .number("streams.num.standby.replicas");
        number.try_into().unwrap_or(0)
    }
}

impl ImageCatalog {
    fn settings(&self, group_id: &str) -> GroupConfig<'_> {
        self.config
            .groups
            .defaults
            .with(self.image.configs(ResourceKind::Group, group_id))
    }
}
