//! Checks whether the settings of a topic allow a table.
//!
//! Only changed settings are checked. Settings that a topic already has were accepted by an older
//! broker, and must not prevent changes of other settings.

use klamm_model::TopicName;

use super::Controller;
use crate::image::ResourceKind;
use crate::record::MetadataRecord;
use crate::setting::ConfigError;
use crate::topic_config::{Configs, RemoteRefusal, TopicConfig};

/// The settings that determine where the files of a table are.
const PREFIXES: [&str; 2] = ["klamm.table.prefix", "klamm.table.error.prefix"];

/// The parent folders of all tables that do not set their own prefixes.
const DEFAULTS: [&str; 2] = ["tables/", "errors/"];

impl Controller<'_> {
    /// Checks the `wanted` settings of a topic, which replace those `before`. `records` has the
    /// changes of other topics in the same request.
    pub(super) fn check_table(
        &self,
        topic: &str,
        (wanted, before): (&Configs, &Configs),
        records: &[MetadataRecord],
    ) -> Result<(), ConfigError> {
        let table = |configs| TopicConfig::with(self.topic_defaults, configs).table;
        let is_archived = |configs| {
            TopicConfig::with(self.topic_defaults, configs)
                .remote
                .is_enabled
        };
        if TopicName::new(topic).is_ok_and(|name| name.is_internal())
            && is_archived(wanted)
            && !is_archived(before)
        {
            return Err(RemoteRefusal::Internal.into());
        }
        let wanted_table = table(wanted);
        let table_before = table(before);
        if wanted_table != table_before {
            (self.table_checks.settings)(&wanted_table, &table_before)
                .map_err(ConfigError::Table)?;
        }
        for name in PREFIXES {
            let prefix = wanted.get(name).filter(|prefix| !prefix.is_empty());
            if let Some(prefix) = prefix
                && before.get(name) != Some(prefix)
                && let Some(owner) = self.owner(topic, (wanted, name), prefix, records)
            {
                return Err(ConfigError::Table(format!(
                    "{name}={prefix} leads to folders that are already used by {owner}, so a table would contain the rows of both"
                )));
            }
        }
        Ok(())
    }

    /// The other table with files in the folders of this prefix, if any.
    fn owner(
        &self,
        topic: &str,
        (wanted, name): (&Configs, &str),
        prefix: &str,
        records: &[MetadataRecord],
    ) -> Option<String> {
        let is_shared =
            |other: &str| !other.is_empty() && (self.table_checks.share_folders)(prefix, other);
        if DEFAULTS.contains(&prefix.trim_start_matches('/')) {
            return Some("tables without this setting".to_owned());
        }
        let mut own = PREFIXES.iter().filter(|other| **other != name);
        if let Some(other) =
            own.find(|other| wanted.get(**other).is_some_and(|value| is_shared(value)))
        {
            return Some((*other).to_owned());
        }
        let mut topics = self.image.topics().map(|topic| topic.name.as_str());
        let there = topics.find(|other| {
            let configs = self.image.configs(ResourceKind::Topic, other);
            let mut prefixes = PREFIXES.iter().filter_map(|name| configs.get(*name));
            *other != topic && prefixes.any(|value| is_shared(value))
        });
        let is_new = |record: &MetadataRecord| match record {
            MetadataRecord::Config {
                resource,
                key,
                value: Some(value),
            } => {
                let is_taken = PREFIXES.contains(&key.as_str()) && is_shared(value);
                (is_taken && resource.name != topic).then(|| resource.name.clone())
            }
            _ => None,
        };
        let owner = there.map(str::to_owned);
        let owner = owner.or_else(|| records.iter().find_map(is_new));
        owner.map(|other| format!("the topic {other}"))
    }
}
