//! Prepares a recovery that only reads the archive, so that its owner can keep running.
//!
//! The archive's store refuses every change by a cluster that does not own it. This module removes what would need such a
//! change, or would reach the owner's surroundings in another way.

use klamm_metadata::topic_config::RELAY_SETTING;
use serde_json::Value;

use super::rows::UnfinishedFiles;
use super::survey::Survey;

const NOTE: &str = "this is a drill: the archive is only read, so this cluster archives nothing and writes no tables; push \
    subscriptions and the relay are left out. `klamm archive verify TOPIC` checks all records and rows";

pub(super) fn prepare(survey: &mut Survey) {
    for topic in &mut survey.topics {
        topic.unfinished = UnfinishedFiles::default();
        topic.configs.remove(RELAY_SETTING);
        for partition in &mut topic.partitions {
            // Skipping the offsets of lost records needs an object in their place.
            partition.next_offset = partition.end();
        }
    }
    if let Value::Object(settings) = &mut survey.settings {
        // They would deliver the records to the real endpoints again.
        settings.remove("pushes");
        if let Some(Value::Object(defaults)) = settings.get_mut("brokers") {
            defaults.remove(RELAY_SETTING);
        }
    }
    survey.warnings.push(NOTE.to_owned());
}
