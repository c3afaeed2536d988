//! Topic settings that Kafka 4 has removed, or that belong to another product.
//!
//! Kafka refuses them. MirrorMaker copies them from older clusters, and after a refusal its producer
//! creates the topic with the defaults, whose retention can delete a compacted topic's records. So
//! requests may name them. They are never stored: older brokers, and a Kafka that mirrors this
//! cluster, would refuse the topic's settings.

use super::ValidationSettings;

const FORMAT: &str = "records are always stored and sent in the current format";

/// The names, with the reason why each has no effect. A `*` at the end stands for any text.
pub const OBSOLETE_SETTINGS: [(&str, &str); 4] = [
    ("message.format.version", FORMAT),
    ("message.downconversion.enable", FORMAT),
    (
        "message.timestamp.difference.max.ms",
        "use message.timestamp.before.max.ms and message.timestamp.after.max.ms",
    ),
    (
        "confluent.*",
        "of Confluent's settings, Klamm has only the four for schema validation",
    ),
];

/// The row of [`OBSOLETE_SETTINGS`] for a setting, if it is obsolete.
pub fn obsolete(name: &str) -> Option<(&'static str, &'static str)> {
    if ValidationSettings::has_setting(name) {
        return None;
    }
    let mut rows = OBSOLETE_SETTINGS.into_iter();
    rows.find(|(pattern, _)| match pattern.strip_suffix('*') {
        Some(prefix) => name.starts_with(prefix),
        None => name == *pattern,
    })
}
