//! Topic settings that Kafka 4 has removed, or that belong to another product.
//!
//! Kafka 4 refuses them. MirrorMaker copies them from older clusters, and after a refusal its producer creates the topic
//! with the defaults, whose retention can delete a compacted topic's records. Topic managers set them, and wait until they
//! read them back. So they are stored, but shown only on the topics that have them.

use crate::setting::{Kind, Setting, Table, Unit, ValidValues, setting};

pub(super) const CONVERSION_SETTING: &str = "message.downconversion.enable";
/// One limit for timestamps in both directions.
pub const TIMESTAMP_DIFFERENCE_SETTING: &str = "message.timestamp.difference.max.ms";

/// The settings that are described here.
pub static OBSOLETE_SETTINGS: Table = Table::new(&[OBSOLETE]);

const fn old(name: &'static str, kind: Kind, default: Option<&'static str>) -> Setting {
    setting(name, kind, default).at_once().internal()
}

pub(super) const OBSOLETE: &[Setting] = &[
    old(CONVERSION_SETTING, Kind::Boolean, Some("true"))
        .says("Whether to convert records for [old consumers](compatibility.md#old-clients). If not, they get `UNSUPPORTED_VERSION`."),
    old(TIMESTAMP_DIFFERENCE_SETTING, Kind::Long, None)
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(0))
        .says("The value of `message.timestamp.before.max.ms` and `message.timestamp.after.max.ms`, unless the topic sets them."),
    old("message.format.version", Kind::String, None)
        .ignored("records are always stored in the current format")
        .says("The format of the stored records."),
    old("remote.log.msk.disable.policy", Kind::String, None)
        .ignored("use remote.log.delete.on.disable")
        .says("What Amazon MSK does with the tiered records when tiered storage is turned off."),
    old("confluent.*", Kind::String, None)
        .ignored("of Confluent's settings, Klamm has only the four for schema validation")
        .says("The settings of Confluent's brokers."),
];

/// The row of a setting, if it is obsolete.
pub fn obsolete(name: &str) -> Option<&'static Setting> {
    let row = super::TOPIC_SETTINGS.get(name)?;
    OBSOLETE_SETTINGS.rows().find(|old| old.name == row.name)
}
