//! Raises `retention.ms` of a restored topic by the time since its deletion. Otherwise records that the
//! topic still had then would expire at once.

use klamm_metadata::TopicConfig;
use klamm_model::Timestamp;

use super::survey::SurveyedTopic;

/// The retention stays unchanged if the time since the deletion is at most the retention divided by this.
const TOLERANCE_DIVISOR: u64 = 20;

/// Adds the time since the deletion to a topic's retention.
pub(super) fn extend(topic: &mut SurveyedTopic, defaults: &TopicConfig, now: Timestamp) {
    let deleted = topic.deleted.unwrap_or(now);
    let elapsed_ms = u64::try_from(now.millis().saturating_sub(deleted.millis())).unwrap_or(0);
    let retention = defaults.with(&topic.configs).retention_ms;
    let Some(retention) = retention.filter(|retention| elapsed_ms > retention / TOLERANCE_DIVISOR)
    else {
        return;
    };
    let new_retention_ms = i64::try_from(retention.saturating_add(elapsed_ms)).unwrap_or(i64::MAX);
    let configs = &mut topic.configs;
    configs.insert("retention.ms".to_owned(), new_retention_ms.to_string());
    topic.extended_retention_ms = Some(new_retention_ms);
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
        let mut topic = SurveyedTopic {
            link: None,
            identity: None,
            name: TopicName::new("orders").expect("it is legal"),
            id: TopicId::ZERO,
            replicas: 1,
            configs: Configs::from_iter(configs),
            is_archived: true,
            partitions: Vec::new(),
            deleted: Some(Timestamp(HOUR)),
            extended_retention_ms: None,
            unfinished: Default::default(),
        };
        let defaults = BrokerConfig::of_defaults().topic_defaults;
        extend(&mut topic, &defaults, Timestamp(HOUR * (1 + hours_deleted)));
        assert_eq!(topic.extended_retention_ms, expected);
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
