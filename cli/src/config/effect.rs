//! Finds the changes of settings that do not do what they seem to.
//!
//! A command is refused if it has a wrong name, or if none of its changes can have an effect. Other changes without effect only
//! get a note: scripts prepare a feature before they switch it on, and they are run twice.

use std::slice;

use rdkafka::admin::ConfigSource;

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

/// What the brokers say about a command's changes.
#[derive(Default)]
pub(super) struct Advice {
    pub(super) refusal: Option<String>,
    /// Why single changes have no effect.
    pub(super) notes: Vec<String>,
}

pub(super) fn ask_brokers(
    cluster: &Cluster,
    connection: &Connection,
    connect: ConnectBroker,
    resource: &AnyResource,
    changes: &[Change],
) -> Advice {
    // librdkafka has logins that this client lacks, and those must still be able to change settings.
    let Ok(mut client) = WireClient::new(cluster, connection, connect) else {
        return Advice::default();
    };
    // A request that fails may have waited long, and the following ones would, too.
    let Ok(refusal) = over_wire::refusal(&mut client, resource, changes) else {
        return Advice::default();
    };
    let mut notes = Vec::new();
    // Brokers give no reasons for changes that they accept together, so each is validated alone.
    if refusal.is_none() && changes.len() > 1 {
        let alone = |change| over_wire::refusal(&mut client, resource, slice::from_ref(change));
        notes.extend(changes.iter().map(alone).map_while(Result::ok).flatten());
    }
    Advice { refusal, notes }
}

/// The notes about brokers that keep their own value instead of a new default.
pub(super) fn overriding_brokers(cluster: &Cluster, changes: &[Change]) -> Vec<String> {
    let mut notes = Vec::new();
    for broker in cluster.metadata.brokers() {
        let id = broker.id();
        let settings = entries(cluster, &Resource::Broker(id)).unwrap_or_default();
        let overriding = settings.iter().filter(|setting| {
            setting.source == ConfigSource::DynamicBroker
                && changes.iter().any(|change| change.key() == setting.name)
        });
        notes.extend(overriding.map(|setting| {
            let name = printable(&setting.name);
            format!("broker {id} keeps its own value: remove it with `klamm config unset broker {id} {name}`")
        }));
    }
    notes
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
    let advice = ask_brokers(cluster, connection, connect, &topic, &changes);
    texts.extend(advice.refusal);
    texts.extend(advice.notes);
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
    let inherited = changes.iter().filter_map(|change| {
        let Change::Unset { key } = change else {
            return None;
        };
        let name = format!("klamm.inherited.{key}");
        let value = printable(value_after(&name, before, changes)?);
        Some(format!(
            "{key} is now {value}, which the topic has inherited"
        ))
    });
    let mut notes = Vec::from_iter(were_not_set.chain(inherited));
    notes.extend(dormant_settings(before, changes));
    notes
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
