//! Selects the settings that a mirror copies.

use std::collections::BTreeSet;

use klamm_metadata::image::{
    COPIED_SETTINGS, IDENTITY_SETTING, INHERITED_SETTINGS_LEVEL, ORIGIN_SETTING, RESYNC_SETTING,
};
use klamm_metadata::topic_config::{
    TIMESTAMP_BOUNDS, TIMESTAMP_DIFFERENCE_SETTING, inherited_name, obsolete,
};
use klamm_metadata::{Configs, TOPIC_SETTINGS, TopicConfig};
use klamm_model::TopicId;

use crate::fence::SIZE_SETTING;

/// The effective settings of a topic or broker at the source.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SourceSettings {
    /// All values.
    pub values: Configs,
    /// The names of the settings that are set on the topic itself, and not inherited.
    pub own: BTreeSet<String>,
}

impl SourceSettings {
    /// The value of a setting.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.values.get(name).map(String::as_str)
    }

    /// Whether the source is a Klamm cluster.
    pub fn is_klamm(&self) -> bool {
        self.values.keys().any(|name| name.starts_with("klamm."))
    }

    /// The identity of the topic that has this id at the source; `None` at Kafka.
    pub fn identity(&self, id: TopicId) -> Option<TopicId> {
        match self.get(IDENTITY_SETTING) {
            Some(identity) => TopicId::parse(identity),
            None => self.is_klamm().then_some(id),
        }
    }

    /// Whether the topic is a mirror of a cluster, directly or through others.
    pub fn follows(&self, cluster_id: &str) -> bool {
        self.get(ORIGIN_SETTING)
            .is_some_and(|ids| ids.split(',').any(|id| id == cluster_id))
    }

    /// Whether the source compacts the topic.
    pub fn is_compacted(&self) -> bool {
        self.get("cleanup.policy")
            .is_some_and(|policy| policy.contains("compact"))
    }

    /// Whether a `resync` at the source is about to cut or delete the topic there.
    pub fn is_being_resynced(&self) -> bool {
        self.get(RESYNC_SETTING).is_some()
    }

    /// The value of [`ORIGIN_SETTING`] for a mirror of this topic. `source` is the id of the topic's cluster.
    pub fn origin(&self, source: &str) -> String {
        self.get(ORIGIN_SETTING)
            .map_or(source.to_owned(), |earlier_origins| {
                format!("{source},{earlier_origins}")
            })
    }

    /// The changes that make a topic here behave like this one, with the operator's `overrides`. Values that Klamm refuses,
    /// and the fence, are left out. `level` is that of this cluster.
    ///
    /// A copied setting becomes the topic's own only if it is that at the source, so that a topic manager sees no difference.
    /// Other values are [inherited](klamm_metadata::topic_config::inherited_name), unless this cluster's default is the same.
    pub fn changes(
        &self,
        defaults: &TopicConfig,
        overrides: &Configs,
        level: u16,
    ) -> Vec<SettingChange> {
        let mut changes = Vec::new();
        for name in COPIED_SETTINGS {
            let is_own = self.own.contains(name) && !self.is_fence(name);
            if let Some(value) = overrides.get(name) {
                changes.extend(copied_changes(name, Some(value), is_own, level));
            } else if let Some(value) = self.copyable_value(name) {
                let single_setting = Configs::from([(name.to_owned(), value.to_owned())]);
                let is_needed = is_own || defaults.with(&single_setting) != *defaults;
                changes.extend(copied_changes(
                    name,
                    is_needed.then_some(value),
                    is_own,
                    level,
                ));
            }
        }
        let others = overrides
            .iter()
            .filter(|(name, _)| !COPIED_SETTINGS.contains(&name.as_str()));
        changes.extend(others.map(|(name, value)| (name.clone(), Some(value.clone()))));
        // The source's bounds are copied, and this setting would hide a change of them.
        if level >= INHERITED_SETTINGS_LEVEL
            && !overrides.contains_key(TIMESTAMP_DIFFERENCE_SETTING)
        {
            let own = self.own_value(TIMESTAMP_DIFFERENCE_SETTING);
            changes.push((
                TIMESTAMP_DIFFERENCE_SETTING.to_owned(),
                own.map(str::to_owned),
            ));
        }
        changes
    }

    /// The further settings that a new copy of a Kafka topic gets, because a topic manager expects them. Afterwards they
    /// are left to this cluster, like all settings that are not copied from a Klamm source.
    pub fn initial_settings(&self) -> Vec<SettingChange> {
        let names = self
            .own
            .iter()
            .filter(|name| !self.is_klamm() && is_copied_once(name));
        let settings =
            names.filter_map(|name| Some((name.clone(), Some(self.own_value(name)?.to_owned()))));
        settings.collect()
    }

    /// The value of a setting, if the topic has it itself, and Klamm accepts it.
    fn own_value(&self, name: &str) -> Option<&str> {
        let value = self.get(name).filter(|_| self.own.contains(name))?;
        TOPIC_SETTINGS
            .check("topic", name, value)
            .ok()
            .map(|()| value)
    }

    fn copyable_value(&self, name: &str) -> Option<&str> {
        let value = self
            .effective_value(name)
            .filter(|_| !self.is_fence(name))?;
        TOPIC_SETTINGS
            .check("topic", name, value)
            .ok()
            .map(|()| value)
    }

    fn is_fence(&self, name: &str) -> bool {
        name == SIZE_SETTING && self.has_size_fence()
    }

    /// The value that a copied setting has in effect at the source.
    fn effective_value(&self, name: &str) -> Option<&str> {
        let is_timestamp_bound = TIMESTAMP_BOUNDS.contains(&name);
        // Kafka before 3.6 has one setting for both bounds. Until 4.0, it applies where they are not set.
        let legacy_bound = self
            .get(TIMESTAMP_DIFFERENCE_SETTING)
            .filter(|_| is_timestamp_bound && !self.own.contains(name));
        [self.get(name), legacy_bound]
            .into_iter()
            .flatten()
            .min_by_key(|value| value.parse::<i64>().ok())
    }
}

/// The name of a topic's setting, and its new value; `None` removes it.
pub type SettingChange = (String, Option<String>);

/// The changes that store the value of a copied setting, as the topic's own or as inherited. `level` is that of this cluster.
pub fn copied_changes(
    name: &str,
    value: Option<&str>,
    is_own: bool,
    level: u16,
) -> [SettingChange; 2] {
    let is_own = is_own || level < INHERITED_SETTINGS_LEVEL;
    let value_if = |condition: bool| value.filter(|_| condition).map(str::to_owned);
    [
        (name.to_owned(), value_if(is_own)),
        (inherited_name(name), value_if(!is_own)),
    ]
}

/// Whether a Kafka topic's own setting is among the [`initial_settings`](SourceSettings::initial_settings). Those for tiered
/// storage need an archive, and throttles name the source's brokers.
pub(crate) fn is_copied_once(name: &str) -> bool {
    const NAMES: [&str; 9] = [
        "file.delete.delay.ms",
        "flush.messages",
        "flush.ms",
        "index.interval.bytes",
        "min.insync.replicas",
        "preallocate",
        "segment.index.bytes",
        "segment.jitter.ms",
        "unclean.leader.election.enable",
    ];
    NAMES.contains(&name) || obsolete(name).is_some()
}

/// The changes that follow the source's changes of a group's settings, from `before` to `now`. `None` removes a
/// setting. A value that was set here stays, until the source changes one that it has had before.
pub fn group_changes(
    here: &Configs,
    before: &Configs,
    now: &Configs,
) -> Vec<(String, Option<String>)> {
    let names = BTreeSet::from_iter(before.keys().chain(now.keys()));
    let changed = names.into_iter().filter(|name| {
        let is_own = !before.contains_key(*name) && here.contains_key(*name);
        !is_own && now.get(*name) != before.get(*name) && now.get(*name) != here.get(*name)
    });
    changed
        .map(|name| (name.clone(), now.get(name).cloned()))
        .collect()
}

/// The quotas of one user, client id or address at the source.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SourceQuota {
    /// The parts of the entity; one without a name is the default.
    pub entity: Vec<(String, Option<String>)>,
    /// The limits by their names.
    pub limits: Vec<(String, f64)>,
}

#[cfg(test)]
mod tests;
