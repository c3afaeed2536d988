//! The table of all settings of the broker, in parts by subject.
//!
//! To add a setting, add a row to the part it belongs to, a field in [`super::typed`], and a line
//! in [`super::resolve`]. Then run `KLAMM_WRITE_DOCS=1 cargo test -p klamm-settings settings_page`.

use klamm_metadata::setting::{Kind, Setting, Table, setting};

mod absent;
mod archive;
mod cleaner;
mod cluster;
mod groups;
mod identity;
mod ingest;
mod log;
mod mirrors;
mod network;
mod relay;
mod security;
mod topic_defaults;
mod transactions;

/// All settings of the broker. A name that ends in `*` stands for all names with that prefix.
pub static BROKER_SETTINGS: Table = Table::new(&[
    identity::ROWS,
    cluster::ROWS,
    network::ROWS,
    ingest::ROWS,
    security::ROWS,
    topic_defaults::ROWS,
    log::ROWS,
    cleaner::ROWS,
    archive::ROWS,
    relay::ROWS,
    mirrors::ROWS,
    groups::ROWS,
    transactions::ROWS,
    absent::ROWS,
]);

/// Whether this is a security setting, which can be set for one listener.
pub(super) fn is_security(row: &Setting) -> bool {
    security::ROWS.iter().any(|known| known.name == row.name)
}

/// The parts of the table in the documentation, with their titles.
pub(super) const PARTS: &[(&str, &[Setting])] = &[
    ("Identity, listeners and topics", identity::ROWS),
    ("The cluster", cluster::ROWS),
    ("Connections and requests", network::ROWS),
    ("Devices and push delivery", ingest::ROWS),
    ("Security", security::ROWS),
    ("Defaults of the topic settings", topic_defaults::ROWS),
    ("Housekeeping of the log", log::ROWS),
    ("Compaction", cleaner::ROWS),
    ("The archive", archive::ROWS),
    ("The relay", relay::ROWS),
    ("Mirrors", mirrors::ROWS),
    ("Producers, consumer groups and offsets", groups::ROWS),
    ("Transactions", transactions::ROWS),
    (
        "Kafka settings that are refused or have no effect",
        absent::ROWS,
    ),
];

const fn boolean(name: &'static str, default: &'static str) -> Setting {
    setting(name, Kind::Boolean, Some(default))
}

const fn int(name: &'static str, default: &'static str) -> Setting {
    setting(name, Kind::Int, Some(default))
}

const fn long(name: &'static str, default: &'static str) -> Setting {
    setting(name, Kind::Long, Some(default))
}

const fn string(name: &'static str, default: &'static str) -> Setting {
    setting(name, Kind::String, Some(default))
}

/// A setting without a default.
const fn unset(name: &'static str, kind: Kind) -> Setting {
    setting(name, kind, None)
}
