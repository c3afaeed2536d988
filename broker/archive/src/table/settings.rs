//! Checks the settings of a topic's table, and converts them.

use klamm_lake::{Side, data_prefix};
use klamm_metadata::{TABLE_PARTITIONS_LEVEL, TableChecks, TableSettings};
use klamm_table::{
    CurrentRules, InvalidCurrentRules, JsonSchema, KeyFormat, PartitionScheme, Prefix, TableConfig,
    ValueFormat,
};

use super::error::TableError;
use crate::state::{ArchivedPartition, Archiver};

/// The value of `klamm.table.catalog`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CatalogName<'a> {
    None,
    Glue { database: &'a str },
    Rest { namespace: &'a str },
}

impl<'a> CatalogName<'a> {
    /// `None` if the setting is invalid.
    pub(super) fn of(settings: &'a TableSettings) -> Option<Self> {
        let is_name = |name: &str| {
            let is_legal = |c: char| c.is_ascii_alphanumeric() || "_-".contains(c);
            (1..=255).contains(&name.len()) && name.chars().all(is_legal)
        };
        match settings.catalog.split_once(':') {
            None if settings.catalog.is_empty() => Some(Self::None),
            Some(("glue", database)) if is_name(database) => Some(Self::Glue { database }),
            Some(("rest", namespace)) if namespace.split('.').all(is_name) => {
                Some(Self::Rest { namespace })
            }
            _ => None,
        }
    }
}

/// The checks of new table settings.
pub const TABLE_CHECKS: TableChecks = TableChecks {
    settings: check,
    share_folders: |left, right| {
        let [left, right] = [left, right].map(Prefix::of_errors);
        left.is_ok_and(|left| right.is_ok_and(|right| left.shares_folders(&right)))
    },
};

/// Checks new table settings of a topic, which replace those `before`.
///
/// # Errors
///
/// A text for the user that names the invalid setting.
fn check(settings: &TableSettings, before: &TableSettings) -> Result<(), String> {
    // Check the schema even if the format does not use it yet: the two settings may be set one
    // after the other. An older version may have accepted the one that is there.
    let is_new = settings.value_schema != before.value_schema
        || settings.value_format != before.value_format && settings.value_format == "json-schema";
    if is_new && !settings.value_schema.is_empty() {
        let checked = JsonSchema::check(&settings.value_schema);
        checked.map_err(|error| TableError::from(error).to_string())?;
    }
    let config = table_config(settings).map_err(|error| error.to_string())?;
    if settings.has_own_partitioning() {
        if settings.is_enabled && !settings.is_iceberg {
            return Err("klamm.table.partition.time and .by need klamm.table.format=iceberg; folders follow klamm.table.prefix".to_owned());
        }
        config
            .check_partitioning(None)
            .map_err(|error| error.to_string())?;
    }
    check_current(settings, before)?;
    config.check_current().map_err(|error| error.to_string())?;
    Ok(check_catalog(settings, before)?)
}

/// Checks the settings that only an Iceberg table has. They may be set before the table is enabled.
fn check_current(settings: &TableSettings, before: &TableSettings) -> Result<(), String> {
    let used = [
        ("klamm.table.current.enable", settings.has_current),
        ("klamm.table.envelope", settings.has_debezium_events),
        ("klamm.table.key.decode", settings.decodes_keys),
        ("klamm.table.retention.ms", settings.retention_ms.is_some()),
    ];
    if let Some((name, _)) = used.iter().find(|(_, is_used)| *is_used)
        && settings.is_enabled
        && !settings.is_iceberg
    {
        return Err(format!("{name} needs klamm.table.format=iceberg"));
    }
    if settings.has_debezium_events && matches!(&*settings.value_format, "raw" | "json") {
        return Err("klamm.table.envelope needs a klamm.table.value.format with schemas, such as connect-json or avro".to_owned());
    }
    let rules = current_rules(settings).map_err(|error| error.to_string())?;
    if settings.has_current
        && before.has_current
        && current_rules(before).is_ok_and(|before| before != rules)
    {
        return Err("klamm.table.identity, .delete.marker and .key.decode decide the rows of the current table: to change \
            them, set klamm.table.current.enable=false first; the table is then filled again, without the keys whose \
            history has expired"
            .to_owned());
    }
    Ok(())
}

fn current_rules(settings: &TableSettings) -> Result<CurrentRules, InvalidCurrentRules> {
    CurrentRules::parse(
        &settings.identity,
        &settings.delete_marker,
        settings.decodes_keys,
    )
}

fn check_catalog(settings: &TableSettings, before: &TableSettings) -> Result<(), &'static str> {
    match CatalogName::of(settings) {
        _ if before.is_iceberg && !settings.is_iceberg => Err(
            "klamm.table.format cannot go back to files, because the files of an Iceberg table are merged",
        ),
        None => Err(
            "klamm.table.catalog must be empty, glue:DATABASE or rest:NAMESPACE, with letters, digits, _ and - in names",
        ),
        Some(CatalogName::Rest { .. }) if !settings.is_iceberg => {
            Err("a REST catalogue needs klamm.table.format=iceberg")
        }
        Some(CatalogName::Rest { .. })
            if !settings.has_rest_catalog && settings.catalog != before.catalog =>
        {
            Err(
                "klamm.table.catalog needs a REST catalogue: set klamm.catalog.rest.uri on the brokers",
            )
        }
        Some(_) => Ok(()),
    }
}

/// The configuration for new files, with the folders and partitions of an Iceberg table if the topic has one.
pub(super) fn config_for_new_files(
    archiver: &Archiver,
    partition: &ArchivedPartition,
    settings: &TableSettings,
) -> Result<TableConfig, TableError> {
    let mut config = table_config(settings)?;
    if settings.is_iceberg {
        let prefix = |side| {
            Prefix::of_rows(&data_prefix(
                &partition.id().topic,
                partition.topic_id(),
                side,
            ))
        };
        config.prefix = Some(prefix(Side::Rows)?);
        config.errors_prefix = Some(prefix(Side::Errors)?);
        if partition.local().lake.keys.get().is_column_binary {
            config.key = KeyFormat::Binary;
        }
    }
    if archiver.shard.image().level() < TABLE_PARTITIONS_LEVEL {
        config.partitioning = None;
    }
    Ok(config)
}

/// Converts a topic's settings to the configuration of its table.
///
/// # Errors
///
/// If a setting is invalid.
pub(super) fn table_config(settings: &TableSettings) -> Result<TableConfig, TableError> {
    let given = |text: &str| Some(text.to_owned()).filter(|text| !text.is_empty());
    let value = ValueFormat::parse(&settings.value_format).unwrap_or(ValueFormat::Json);
    let value = match (value, given(&settings.value_schema)) {
        (ValueFormat::JsonSchema(_), Some(schema)) => {
            ValueFormat::JsonSchema(Some(JsonSchema::parse(&schema)?))
        }
        (value, _) => value,
    };
    let prefix = given(&settings.prefix);
    let errors_prefix = given(&settings.error_prefix);
    let partitioning = PartitionScheme::parse(&settings.partition_time, &settings.partition_by)?;
    Ok(TableConfig {
        partitioning: settings.is_iceberg.then_some(partitioning),
        value,
        decodes_keys: settings.decodes_keys,
        has_debezium_events: settings.has_debezium_events,
        current: settings
            .has_current
            .then(|| current_rules(settings))
            .transpose()?,
        key: match settings.has_text_keys {
            true => KeyFormat::Text,
            false => KeyFormat::Binary,
        },
        prefix: prefix.map(|text| Prefix::of_rows(&text)).transpose()?,
        errors_prefix: errors_prefix
            .map(|text| Prefix::of_errors(&text))
            .transpose()?,
        ..TableConfig::default()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_schema_that_an_older_version_accepted_allows_other_changes() {
        let with = |schema: &str, format: &str| TableSettings {
            value_schema: schema.to_owned(),
            value_format: format.to_owned(),
            ..TableSettings::default()
        };
        let old = with(r#"{"properties": {"a": {"type": "int"}}}"#, "json-schema");
        let refused = check(&old, &with("", "json")).unwrap_err();
        assert!(refused.contains("unknown=\"int\""), "{refused}");
        let changed = TableSettings {
            flush_ms: 5000,
            ..old.clone()
        };
        assert_eq!(check(&changed, &old), Ok(()));
    }

    #[test]
    fn the_rules_of_a_current_table_change_only_while_it_is_off() {
        let on = TableSettings {
            is_enabled: true,
            is_iceberg: true,
            has_current: true,
            ..TableSettings::default()
        };
        let decoding = TableSettings {
            decodes_keys: true,
            ..on.clone()
        };
        assert!(
            check(&decoding, &on)
                .unwrap_err()
                .contains("current.enable=false first")
        );
        assert_eq!(
            check(
                &decoding,
                &TableSettings {
                    has_current: false,
                    ..on.clone()
                }
            ),
            Ok(())
        );

        let refusal = |settings| check(&settings, &TableSettings::default()).unwrap_err();
        assert!(
            refusal(TableSettings {
                is_iceberg: false,
                ..on.clone()
            })
            .contains("format=iceberg")
        );
        assert!(
            refusal(TableSettings {
                identity: "id".to_owned(),
                ..on.clone()
            })
            .contains("column=\"id\"")
        );
        let of_text = TableSettings {
            has_debezium_events: true,
            value_format: "json".to_owned(),
            ..on
        };
        assert!(refusal(of_text).contains("with schemas"));
    }

    #[test]
    fn a_catalogue_has_to_fit_the_format_and_the_brokers() {
        let with = |is_iceberg, catalog: &str| TableSettings {
            is_iceberg,
            catalog: catalog.to_owned(),
            has_rest_catalog: catalog.ends_with("known"),
            ..TableSettings::default()
        };
        let refusal = |settings| check(&settings, &with(false, "")).err().unwrap_or_default();
        assert_eq!(refusal(with(false, "glue:lake")), "");
        assert_eq!(refusal(with(true, "rest:a.known")), "");
        for wrong in ["glue", "glue:", "hive:a", "glue:a\"b", "rest:a..known"] {
            assert!(refusal(with(true, wrong)).contains("must be"), "{wrong}");
        }
        assert!(refusal(with(false, "rest:known")).contains("format=iceberg"));
        assert!(refusal(with(true, "rest:a")).contains("klamm.catalog.rest.uri"));
        assert!(check(&with(false, ""), &with(true, "")).is_err());
    }
}
