//! The levels of `klamm.version`, which determine what the metadata may contain.
//!
//! A new cluster starts at the newest level. After that, the level rises only on request: until
//! then, upgraded brokers write nothing that the previous version cannot read, and can be
//! downgraded. It never falls, because newer records stay in the metadata log.

use super::MetadataImage;
use crate::record::MetadataRecord;
use crate::refusal::Refusal;

/// The feature whose level determines which records may be written, and which messages brokers may
/// exchange.
pub const KLAMM_VERSION: &str = "klamm.version";
/// The highest level of [`KLAMM_VERSION`] that this broker supports.
pub const KLAMM_VERSION_LEVEL: u16 = 23;
/// The level of [`KLAMM_VERSION`] that introduced unclean elections.
pub const UNCLEAN_ELECTIONS_LEVEL: u16 = 2;
/// The level of [`KLAMM_VERSION`] that introduced snapshots in the metadata log, and the claim of an
/// archive.
pub const SNAPSHOTS_LEVEL: u16 = 11;
/// The level of [`KLAMM_VERSION`] that introduced archives.
pub const ARCHIVES_LEVEL: u16 = 3;
/// The level of [`KLAMM_VERSION`] that introduced tables.
pub const TABLES_LEVEL: u16 = 4;
/// The level of [`KLAMM_VERSION`] that introduced replays.
pub const REPLAYS_LEVEL: u16 = 5;
/// The level of [`KLAMM_VERSION`] from which on a table's columns record the rules by which values
/// become rows.
pub const ROW_RULES_LEVEL: u16 = 6;
/// The level of [`KLAMM_VERSION`] that introduced subscriptions to client metrics.
pub const CLIENT_METRICS_LEVEL: u16 = 6;
/// The level of [`KLAMM_VERSION`] from which on the folders of a table have fields as they are
/// written in the record, JSON Schemas can name the types of columns, and all formats share the
/// columns of the table.
pub const EXACT_FOLDERS_LEVEL: u16 = 7;
/// The level of [`KLAMM_VERSION`] that introduced access control lists, users,
/// delegation tokens, quotas of addresses, and replays of users.
pub const SECURITY_LEVEL: u16 = 8;
/// The level of [`KLAMM_VERSION`] that introduced transactions. Every broker may have to coordinate
/// them.
pub const TRANSACTIONS_LEVEL: u16 = 9;
/// The level of [`KLAMM_VERSION`] that introduced the duties of brokers, and balancing. Brokers that
/// support it send reports.
pub const DUTIES_LEVEL: u16 = 10;
/// The level of [`KLAMM_VERSION`] from which on each column of a table records its field.
pub const FIELD_COLUMNS_LEVEL: u16 = 11;
/// The level of [`KLAMM_VERSION`] that introduced consumer, share and streams groups. An older
/// coordinator would skip their records.
pub const MODERN_GROUPS_LEVEL: u16 = 12;
/// The level of [`KLAMM_VERSION`] that introduced push subscriptions.
pub const PUSH_LEVEL: u16 = 13;
/// The level of [`KLAMM_VERSION`] that introduced Iceberg tables, catalogues, archives of compacted
/// topics, and erasure. An older broker would complete plans without listing their files, and would keep
/// using objects that were replaced.
pub const LAKE_LEVEL: u16 = 14;

/// The level of [`KLAMM_VERSION`] that introduced mirrors.
pub const MIRRORS_LEVEL: u16 = 15;
/// The level of [`KLAMM_VERSION`] from which on tables keep whole numbers exact, and Iceberg tables have
/// partition fields and can be rebuilt. An older broker would list each file under the day of its folder.
pub const TABLE_PARTITIONS_LEVEL: u16 = 16;
/// The level of [`KLAMM_VERSION`] from which on push subscriptions can have credentials and a schedule for their
/// retries. An older broker would call without the credentials, and could not read the schedule.
pub const PUSH_OPTIONS_LEVEL: u16 = 17;
/// The level of [`KLAMM_VERSION`] from which on the metadata can turn on the relay. An older controller would refuse
/// each later change of the topic's settings, because one of them is unknown.
pub const RELAY_LEVEL: u16 = 18;
/// The level of [`KLAMM_VERSION`] from which on topics can validate schema ids, and tables decode the format of Glue's
/// registry. An older leader would accept any record, and would write such values to the error table.
pub const SCHEMAS_LEVEL: u16 = 19;
/// The level of [`KLAMM_VERSION`] from which on log start offsets are entries of the partitions' logs. An older broker
/// could neither receive such an entry nor open a journal with one.
pub const LOG_STARTS_LEVEL: u16 = 20;
/// The level of [`KLAMM_VERSION`] from which on topics have identities, and push subscriptions have an order, encrypted
/// secrets and copies on a standby. An older broker could read none of these, and would run a copy.
pub const IDENTITIES_LEVEL: u16 = 21;
/// The level of [`KLAMM_VERSION`] from which on a `resync` can cut logs. An older broker could not read the order.
pub const LOG_CUTS_LEVEL: u16 = 22;
/// The level of [`KLAMM_VERSION`] from which on topics store inherited values and obsolete settings. An older broker would
/// apply its own defaults, and refuse each later change of the topic's settings.
pub const INHERITED_SETTINGS_LEVEL: u16 = 22;
/// The level of [`KLAMM_VERSION`] from which on tables take records with a recursive Avro schema. An older broker would
/// make errors of the same records.
pub const RECURSIVE_AVRO_LEVEL: u16 = 22;
/// The level of [`KLAMM_VERSION`] that introduced current tables, the expiry of rows, decoded keys and Debezium's events. An
/// older broker would not know their settings, and would leave erased records in a current table.
pub const CURRENT_TABLES_LEVEL: u16 = 23;

impl MetadataImage {
    /// The level of [`KLAMM_VERSION`] in force; 0 until the first start is complete.
    pub fn level(&self) -> u16 {
        self.feature(KLAMM_VERSION).unwrap_or(0)
    }

    /// The highest level that all registered brokers support.
    pub fn common_level(&self) -> u16 {
        let levels = self.brokers().map(|broker| broker.version);
        levels.min().unwrap_or(0)
    }

    /// Checks that the level in force allows a feature. Its name begins the refusal.
    ///
    /// # Errors
    /// The level is lower than `needed`.
    pub fn require_level(&self, needed: u16, feature: &'static str) -> Result<(), Refusal> {
        match self.level() {
            level if level >= needed => Ok(()),
            level => Err(Refusal::LevelTooLow {
                feature,
                needed,
                level,
            }),
        }
    }

    /// The record that raises the level; `None` if it is that high already.
    ///
    /// # Errors
    /// A registered broker does not support the level.
    pub fn raised_to(&self, level: u16) -> Result<Option<MetadataRecord>, Refusal> {
        if self.level() >= level {
            return Ok(None);
        }
        if let Some(old) = self.brokers().find(|broker| broker.version < level) {
            return Err(Refusal::BrokerTooOld(old.id.0));
        }
        let name = KLAMM_VERSION.to_owned();
        Ok(Some(MetadataRecord::Feature { name, level }))
    }
}
