//! Raises `retention.ms` of a restored topic by the time since its deletion. Otherwise records that the
//! topic still had then would expire at once.

use klamm_metadata::TopicConfig;
use klamm_model::Timestamp;

use super::survey::FoundTopic;

/// Retention stays as it is if the topic was restored within this share of it.
const SHARE: u64 = 20;

/// Adds the time since the deletion to a topic's retention.
pub(super) fn prolong(topic: &mut FoundTopic, defaults: &TopicConfig, now: Timestamp) {
    let deleted = topic.deleted.unwrap_or(now);
    let passed = u64::try_from(now.millis().saturating_sub(deleted.millis())).unwrap_or(0);
    let retention = defaults.with(&topic.configs).retention_ms;
    let Some(retention) = retention.filter(|retention| passed > retention / SHARE) else {
        return;
    };
    let longer = i64::try_from(retention.saturating_add(passed)).unwrap_or(i64::MAX);
    let configs = &mut topic.configs;
    configs.insert("retention.ms".to_owned(), longer.to_string());
    topic.prolonged_to = Some(longer);
}

#[cfg(test)]
mod tests {
    use klamm_metadata::topic_config::Configs;
    use klamm_model::{TopicId, TopicName};
    use klamm_settings::BrokerConfig;

    use super::*;

    const HOUR: i64 = 3_600_000;

    #[track_caller]
    fn check(retention: Option<i64>, hours_deleted: i64, expected: Option<i64>) {
        let configs = retention.map(|ms| ("retention.ms".to_owned(), ms.to_string()));
        let mut topic = FoundTopic {
            link: None,
            name: TopicName::new("orders").expect("it is legal"),
            id: TopicId::ZERO,
            replicas: 1,
            configs: Configs::from_iter(configs),
            is_archived: true,
            partitions: Vec::new(),
            deleted: Some(Timestamp(HOUR)),
            prolonged_to: None,
            unfinished: Default::default(),
        };
        let defaults = BrokerConfig::of_defaults().topic_defaults;
        prolong(&mut topic, &defaults, Timestamp(HOUR * (1 + hours_deleted)));
        assert_eq!(topic.prolonged_to, expected);
        let set = topic.configs.get("retention.ms").cloned();
        assert_eq!(set, expected.or(retention).map(|ms| ms.to_string()));
    }

    #[test]
    fn the_time_since_the_deletion_does_not_count() {
        check(Some(24 * HOUR), 72, Some(96 * HOUR));
        check(None, 72, Some(240 * HOUR));
        check(None, 1, None);
        check(Some(-1), 72, None);
    }
}
