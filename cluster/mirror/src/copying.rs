//! Selects the settings that a mirror copies.

use std::collections::{BTreeMap, BTreeSet};

use klamm_metadata::image::{COPIED_SETTINGS, IDENTITY_SETTING, ORIGIN_SETTING, RESYNC_SETTING};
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

    /// The settings that make a topic here behave like this one, with the operator's `overrides`. A value is `None`
    /// if this cluster's default is the same. Values that Klamm refuses, and the fence, are left out.
    pub fn changes(
        &self,
        defaults: &TopicConfig,
        overrides: &Configs,
    ) -> Vec<(String, Option<String>)> {
        let copied = COPIED_SETTINGS.iter().filter_map(|name| {
            let value = self.effective_value(name)?;
            TOPIC_SETTINGS.check("topic", name, value).ok()?;
            let single_setting = Configs::from([((*name).to_owned(), value.to_owned())]);
            let is_needed = self.own.contains(*name) || defaults.with(&single_setting) != *defaults;
            let is_fence = *name == SIZE_SETTING && self.has_size_fence();
            (!is_fence).then(|| ((*name).to_owned(), is_needed.then(|| value.to_owned())))
        });
        let overrides = overrides
            .iter()
            .map(|(name, value)| (name.clone(), Some(value.clone())));
        Vec::from_iter(BTreeMap::from_iter(copied.chain(overrides)))
    }

    /// The value that a copied setting has in effect at the source.
    fn effective_value(&self, name: &str) -> Option<&str> {
        let is_timestamp_bound =
            name.starts_with("message.timestamp.") && name.ends_with(".max.ms");
        // Kafka before 3.6 has one setting for both bounds. Until 4.0, it applies where they are not set.
        let legacy_bound = self
            .get("message.timestamp.difference.max.ms")
            .filter(|_| is_timestamp_bound && !self.own.contains(name));
        [self.get(name), legacy_bound]
            .into_iter()
            .flatten()
            .min_by_key(|value| value.parse::<i64>().ok())
    }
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
