//! Finds the changes of settings that do not do what they seem to.
//!
//! A change that can never have an effect is refused. One that has none *yet*, or that was made already, only gets a note:
//! scripts prepare a feature before they switch it on, and they are run twice.

use super::over_wire::{self, WireResource};
use super::{AnyResource, Resource, SettingRow, changes_to, entries};
use crate::cluster::Cluster;
use crate::connection::Connection;
use crate::native::settings::Change;
use crate::output::{note, printable};
use crate::wire::{ConnectBroker, WireClient};

/// A feature of topics whose settings apply only while it is switched on.
struct Feature {
    /// The beginnings of the settings' names.
    prefixes: &'static [&'static str],
    switch: &'static str,
    /// The switch's value, or an element of its list.
    on: &'static str,
}

const FEATURES: [Feature; 3] = [
    Feature {
        prefixes: &[
            "delete.retention.ms",
            "max.compaction.",
            "min.cleanable.",
            "min.compaction.",
        ],
        switch: "cleanup.policy",
        on: "compact",
    },
    Feature {
        prefixes: &["klamm.archive.", "local.retention.", "remote.log.copy."],
        switch: "remote.storage.enable",
        on: "true",
    },
    Feature {
        prefixes: &["klamm.table."],
        switch: "klamm.table.enable",
        on: "true",
    },
];

/// Why the changes must be refused, if some can have no effect.
pub(super) fn refusal(
    cluster: &Cluster,
    connection: &Connection,
    connect: ConnectBroker,
    resource: &AnyResource,
    changes: &[Change],
) -> Option<String> {
    // librdkafka has logins that this client lacks, and those must still be able to change settings.
    let mut client = WireClient::new(cluster, connection, connect).ok()?;
    over_wire::why_without_effect(&mut client, resource, changes)
}

/// Names the settings without effect that a topic was created with.
pub(crate) fn note_for_new_topic(
    cluster: &Cluster,
    connection: &Connection,
    connect: ConnectBroker,
    topic: &str,
    settings: impl IntoIterator<Item = (String, String)>,
) {
    let changes = changes_to(settings);
    if changes.is_empty() {
        return;
    }
    let topic = Resource::Topic(topic.to_owned());
    let mut texts = Vec::new();
    if changes.iter().any(|change| feature_of(change).is_some()) {
        let current = entries(cluster, &topic).unwrap_or_default();
        let current = Vec::from_iter(current.iter().map(SettingRow::from));
        texts.extend(dormant_settings(&current, &changes));
    }
    let topic = AnyResource::Native(topic);
    texts.extend(refusal(cluster, connection, connect, &topic, &changes));
    for text in texts {
        note(&text);
    }
}

/// The notes about changes that were made to the settings `before`.
pub(super) fn notes(
    resource: &AnyResource,
    before: &[SettingRow],
    changes: &[Change],
) -> Vec<String> {
    let own_source = match resource {
        AnyResource::Native(Resource::Topic(_)) => "topic",
        AnyResource::Native(Resource::Broker(_)) => "broker",
        AnyResource::Wire(WireResource::Group(_)) => "group",
        // These list only the values that are set, or do not tell their sources.
        AnyResource::Wire(WireResource::AllBrokers | WireResource::Logger(_)) => return Vec::new(),
    };
    let is_removed = |row: &&SettingRow| {
        let mut changes = changes.iter();
        changes.any(|change| matches!(change, Change::Unset { key } if *key == row.name))
    };
    let removed = before.iter().filter(is_removed);
    let were_not_set = removed.filter(|row| row.source != own_source).map(|row| {
        format!(
            "{} was not set here, and keeps its value (from: {})",
            printable(&row.name),
            row.source
        )
    });
    Vec::from_iter(were_not_set.chain(dormant_settings(before, changes)))
}

/// The notes about settings of features that are off after the changes.
fn dormant_settings(before: &[SettingRow], changes: &[Change]) -> Vec<String> {
    let is_off = |feature: &Feature| {
        let value = value_after(feature.switch, before, changes);
        let is_on = |part: &str| part.trim().eq_ignore_ascii_case(feature.on);
        value.is_some_and(|value| !value.split(',').any(is_on))
    };
    let notes = changes.iter().filter_map(|change| {
        let Feature { switch, on, .. } = feature_of(change).filter(|feature| is_off(feature))?;
        let name = printable(change.key());
        Some(format!("{name} has no effect until you set {switch}={on}"))
    });
    notes.collect()
}

/// The feature to which a change gives a setting.
fn feature_of(change: &Change) -> Option<&'static Feature> {
    let Change::Set { key, .. } = change else {
        return None;
    };
    FEATURES.iter().find(|feature| {
        let mut prefixes = feature.prefixes.iter();
        key != feature.switch && prefixes.any(|prefix| key.starts_with(prefix))
    })
}

/// `None` if the value is unknown, such as the default that a removal uncovers.
fn value_after<'a>(name: &str, before: &'a [SettingRow], changes: &'a [Change]) -> Option<&'a str> {
    match changes.iter().find(|change| change.key() == name) {
        Some(Change::Set { value, .. }) => Some(value),
        Some(Change::Unset { .. }) => None,
        None => before.iter().find(|row| row.name == name)?.value.as_deref(),
    }
}
