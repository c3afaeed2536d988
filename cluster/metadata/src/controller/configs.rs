//! Decides AlterConfigs and IncrementalAlterConfigs.

use std::collections::BTreeSet;

use klamm_model::{BrokerId, TopicName};

use super::{Controller, Decision};
use crate::client_metrics::{CLIENT_METRICS_SETTINGS, Subscription};
use crate::group_config::{GROUP_SETTINGS, GroupDefaults};
use crate::image::{
    CLIENT_METRICS_LEVEL, CURRENT_TABLES_LEVEL, ConfigResource, INHERITED_SETTINGS_LEVEL,
    ResourceKind,
};
use crate::layers::BrokerLayers;
use crate::record::MetadataRecord;
use crate::refusal::Refusal;
use crate::setting::{CONNECTION_LIMITS, ConfigError, Kind, Problem, Setting, Value};
use crate::topic_config::{
    Configs, TOPIC_SETTINGS, inherited_name, inherited_setting, is_of_current_tables,
    is_small_segment_size, obsolete,
};

/// The requested changes of one resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AlterResource<C> {
    /// Kafka's number for the kind of resource.
    pub kind: i8,
    /// The name of the resource.
    pub name: String,
    /// The changes.
    pub changes: Vec<C>,
}

/// One change of IncrementalAlterConfigs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigChange {
    /// The name of the setting.
    pub key: String,
    /// Kafka's number for the operation.
    pub operation: i8,
    /// The value; null is allowed only for deletion.
    pub value: Option<String>,
}

/// Operations on a setting (`AlterConfigOp.OpType`; the numbers are Kafka's).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AlterOperation {
    /// Sets the value.
    Set = 0,
    /// Removes the value.
    Delete = 1,
    /// Adds missing elements to a list.
    Append = 2,
    /// Removes elements from a list.
    Subtract = 3,
}

/// The outcome for each resource of the request, with its kind and name.
pub type AlterReply = Vec<(i8, String, Result<(), Refusal>)>;

const BROKER_LOGGER: i8 = 8;

impl Controller<'_> {
    /// IncrementalAlterConfigs: either all changes of a resource are made, or none.
    pub fn incremental_alter_configs(
        &self,
        resources: &[AlterResource<ConfigChange>],
        validate_only: bool,
    ) -> Decision<AlterReply> {
        self.alter(resources, validate_only, |resource, changes| {
            self.changed(resource, changes)
        })
    }

    /// AlterConfigs: replaces all settings of a resource. Settings that are not named return to
    /// their defaults.
    pub fn alter_configs(
        &self,
        resources: &[AlterResource<(String, Option<String>)>],
        validate_only: bool,
    ) -> Decision<AlterReply> {
        self.alter(resources, validate_only, |resource, pairs| {
            let mut configs = self.image.configs(resource.kind, &resource.name).clone();
            // Like the defaults of the brokers, inherited values are not among the settings that a client replaces.
            let is_topic = resource.kind == ResourceKind::Topic;
            configs.retain(|name, _| is_topic && inherited_setting(name).is_some());
            configs.extend(replaced(pairs)?);
            Ok(configs)
        })
    }

    fn alter<C>(
        &self,
        resources: &[AlterResource<C>],
        validate_only: bool,
        configs: impl Fn(&ConfigResource, &[C]) -> Result<Configs, Refusal>,
    ) -> Decision<AlterReply> {
        let mut times = std::collections::BTreeMap::new();
        for resource in resources {
            *times.entry((resource.kind, &resource.name)).or_insert(0) += 1;
        }
        let mut records = Vec::new();
        let mut reply = AlterReply::new();
        for AlterResource {
            kind,
            name,
            changes,
        } in resources
        {
            let outcome = match times.remove(&(*kind, name)) {
                None => continue,
                Some(2..) => Err(Refusal::DuplicateResource),
                Some(_) => self.resource(*kind, name).and_then(|resource| {
                    let mut wanted = configs(&resource, changes)?;
                    if resource.kind == ResourceKind::Topic {
                        self.check_level_for_names(&mut wanted)?;
                        self.discard_unavailable_validation(&resource.name, &mut wanted);
                    }
                    self.check(&resource, &wanted, &records)?;
                    self.check_exists(&resource)?;
                    if resource.kind == ResourceKind::Topic {
                        let config = self.topic_defaults.with(&wanted);
                        self.check_level_for(&config)?;
                        self.check_own_settings(name, &wanted)?;
                    }
                    if resource.kind == ResourceKind::ClientMetrics {
                        self.image.require_level(
                            CLIENT_METRICS_LEVEL,
                            "A subscription to client metrics",
                        )?;
                    }
                    records.extend(self.difference(&resource, &wanted));
                    Ok(())
                }),
            };
            reply.push((*kind, name.clone(), outcome));
        }
        if validate_only {
            records.clear();
        }
        Decision { records, reply }
    }

    /// Keeps names out of a topic's settings that older brokers would not know. Like those brokers, this discards the obsolete
    /// ones.
    pub(super) fn check_level_for_names(&self, wanted: &mut Configs) -> Result<(), Refusal> {
        if self.image.level() < INHERITED_SETTINGS_LEVEL {
            wanted.retain(|name, _| obsolete(name).is_none());
        }
        if wanted
            .iter()
            .any(|(name, value)| is_small_segment_size(name, value))
        {
            self.image
                .require_level(INHERITED_SETTINGS_LEVEL, "A segment.bytes below 1 MiB")?;
        }
        if wanted
            .iter()
            .any(|(name, value)| is_of_current_tables(name, value))
        {
            self.image.require_level(
                CURRENT_TABLES_LEVEL,
                "A setting for a current table, the expiry of rows, or the events of Kafka Connect",
            )?;
        }
        match wanted.keys().any(|name| inherited_setting(name).is_some()) {
            true => self
                .image
                .require_level(INHERITED_SETTINGS_LEVEL, "An inherited value"),
            false => Ok(()),
        }
    }

    /// The resource, if its kind can be configured and its name is valid.
    fn resource(&self, kind: i8, name: &str) -> Result<ConfigResource, Refusal> {
        let kind = ResourceKind::from_wire(kind).ok_or(match kind {
            BROKER_LOGGER => Refusal::BrokerLogger,
            unknown => Refusal::UnknownResourceType(unknown),
        })?;
        match kind {
            ResourceKind::Topic if name.is_empty() => return Err(Refusal::DefaultTopicResource),
            ResourceKind::Topic => drop(TopicName::new(name)?),
            ResourceKind::Group if name.is_empty() => return Err(Refusal::DefaultGroupResource),
            ResourceKind::ClientMetrics if name.is_empty() => {
                return Err(Refusal::NoSubscriptionName);
            }
            ResourceKind::Group | ResourceKind::ClientMetrics => {}
            ResourceKind::Broker if name.is_empty() => {}
            ResourceKind::Broker => drop(broker_id(name)?),
        }
        Ok(ConfigResource::new(kind, name))
    }

    fn check_exists(&self, resource: &ConfigResource) -> Result<(), Refusal> {
        let name = resource.name.as_str();
        match resource.kind {
            ResourceKind::Topic if self.image.topic(name).is_none() => {
                Err(Refusal::NoTopicToConfigure(name.to_owned()))
            }
            ResourceKind::Broker if !name.is_empty() => {
                let id = broker_id(name)?;
                let known = self.image.broker(id);
                known.map(drop).ok_or(Refusal::NoSuchBroker(id.0))
            }
            // A group may be configured before its first member joins.
            ResourceKind::Topic
            | ResourceKind::Broker
            | ResourceKind::ClientMetrics
            | ResourceKind::Group => Ok(()),
        }
    }

    /// The settings of the resource after the changes.
    fn changed(
        &self,
        resource: &ConfigResource,
        changes: &[ConfigChange],
    ) -> Result<Configs, Refusal> {
        let mut configs = self.image.configs(resource.kind, &resource.name).clone();
        let mut keys = BTreeSet::new();
        if changes
            .iter()
            .any(|change| !keys.insert(change.key.as_str()))
        {
            return Err(Refusal::DuplicateKeys);
        }
        let operations: Result<Vec<_>, _> = changes
            .iter()
            .map(|change| AlterOperation::from_wire(change.operation))
            .collect();
        let operations = operations?;
        let is_null = |(change, operation): &(&ConfigChange, &AlterOperation)| {
            change.value.is_none() && **operation != AlterOperation::Delete
        };
        let nulls = changes.iter().zip(&operations).filter(is_null);
        let nulls: Vec<_> = nulls.map(|(change, _)| change.key.clone()).collect();
        if !nulls.is_empty() {
            return Err(Refusal::NullValue(nulls));
        }
        for (change, operation) in changes.iter().zip(operations) {
            let value = self.value_after(resource.kind, &configs, change, operation)?;
            match value {
                Some(value) => drop(configs.insert(change.key.clone(), value)),
                None => drop(configs.remove(&change.key)),
            }
        }
        Ok(configs)
    }

    fn value_after(
        &self,
        kind: ResourceKind,
        configs: &Configs,
        change: &ConfigChange,
        operation: AlterOperation,
    ) -> Result<Option<String>, Refusal> {
        let value = change.value.as_deref().unwrap_or_default();
        let name = match operation {
            AlterOperation::Set => return Ok(Some(value.to_owned())),
            AlterOperation::Delete => return Ok(None),
            AlterOperation::Append => "APPEND",
            AlterOperation::Subtract => "SUBTRACT",
        };
        let row = self
            .row(kind, &change.key)
            .filter(|row| row.kind == Kind::List);
        let row = row.ok_or_else(|| {
            let key = change.key.clone();
            Refusal::NotAList {
                operation: name,
                key,
            }
        })?;
        let inherited = || configs.get(&inherited_name(&change.key));
        let mut list = match configs.get(&change.key).or_else(inherited) {
            Some(text) => parts(text),
            None => self.default_list(kind, row),
        };
        for part in parts(value) {
            let position = list.iter().position(|present| *present == part);
            match (operation, position) {
                (AlterOperation::Append, None) => list.push(part),
                (AlterOperation::Subtract, Some(position)) => drop(list.remove(position)),
                _ => {}
            }
        }
        Ok(Some(list.join(",")))
    }

    fn row(&self, kind: ResourceKind, key: &str) -> Option<&'static Setting> {
        match kind {
            ResourceKind::Topic => TOPIC_SETTINGS.get(key),
            ResourceKind::Group => GROUP_SETTINGS.get(key),
            ResourceKind::ClientMetrics => CLIENT_METRICS_SETTINGS.get(key),
            ResourceKind::Broker => self.layers.table.get(key),
        }
    }

    fn default_list(&self, kind: ResourceKind, row: &'static Setting) -> Vec<String> {
        // Settings of this broker do not apply to others.
        static NOTHING: Configs = Configs::new();
        let of_any_broker = BrokerLayers {
            dynamic: &NOTHING,
            ..self.layers
        };
        let value = match kind {
            ResourceKind::Broker => of_any_broker.broker_value(row),
            ResourceKind::Topic | ResourceKind::Group | ResourceKind::ClientMetrics => {
                self.layers.topic_default(row)
            }
        };
        match value {
            Some(Value::List(list)) => list,
            _ => Vec::new(),
        }
    }

    /// Checks the settings of a resource. `records` has the earlier changes of the same request.
    pub(super) fn check(
        &self,
        resource: &ConfigResource,
        configs: &Configs,
        records: &[MetadataRecord],
    ) -> Result<(), Refusal> {
        match resource.kind {
            ResourceKind::Topic => {
                self.topic_defaults.check(configs)?;
                let before = self.image.configs(resource.kind, &resource.name);
                self.topic_defaults
                    .with(configs)
                    .check_remote_after(&self.topic_defaults.with(before))
                    .map_err(ConfigError::from)?;
                self.check_table(&resource.name, (configs, before), records)?;
                self.check_validation(&resource.name, configs)?;
                self.check_relay(resource, configs)?;
            }
            ResourceKind::Group => GroupDefaults::of(&self.layers).check(configs)?,
            ResourceKind::ClientMetrics => drop(Subscription::parse(configs)?),
            ResourceKind::Broker => {
                self.check_broker(configs)?;
                self.check_relay(resource, configs)?;
            }
        }
        Ok(())
    }

    fn check_broker(&self, configs: &Configs) -> Result<(), Refusal> {
        let table = self.layers.table;
        let is_fixed = |key: &&String| !table.is_dynamic(key);
        let fixed: Vec<_> = configs.keys().filter(is_fixed).cloned().collect();
        if !fixed.is_empty() {
            return Err(Refusal::NotDynamic(fixed));
        }
        // Unknown names are accepted, as in Kafka, where they may belong to a plug-in.
        for (key, value) in configs {
            if let Some(row) = table.get(key) {
                let checked = row.check(value);
                let checked = checked.and_then(|value| keeps_listener_open(row, key, &value));
                checked.map_err(Refusal::InvalidBrokerConfig)?;
            }
        }
        Ok(())
    }

    pub(super) fn difference(
        &self,
        resource: &ConfigResource,
        wanted: &Configs,
    ) -> Vec<MetadataRecord> {
        let current = self.image.configs(resource.kind, &resource.name);
        let record = |key: &str, value: Option<&str>| MetadataRecord::Config {
            resource: resource.clone(),
            key: key.to_owned(),
            value: value.map(str::to_owned),
        };
        let changed = wanted
            .iter()
            .filter(|(key, value)| current.get(*key) != Some(value));
        let gone = current.keys().filter(|key| !wanted.contains_key(*key));
        let changed = changed.map(|(key, value)| record(key, Some(value)));
        changed.chain(gone.map(|key| record(key, None))).collect()
    }
}

impl AlterOperation {
    /// # Errors
    /// [`Refusal::UnknownOperation`].
    pub fn from_wire(code: i8) -> Result<Self, Refusal> {
        match code {
            0 => Ok(Self::Set),
            1 => Ok(Self::Delete),
            2 => Ok(Self::Append),
            3 => Ok(Self::Subtract),
            unknown => Err(Refusal::UnknownOperation(unknown)),
        }
    }
}

fn replaced(pairs: &[(String, Option<String>)]) -> Result<Configs, Refusal> {
    let nulls = pairs.iter().filter(|(_, value)| value.is_none());
    let nulls: Vec<_> = nulls.map(|(key, _)| key.clone()).collect();
    if !nulls.is_empty() {
        return Err(Refusal::NullValue(nulls));
    }
    let given = pairs
        .iter()
        .filter_map(|(key, value)| Some((key.clone(), value.clone()?)));
    let configs: Configs = given.collect();
    if configs.len() < pairs.len() {
        return Err(Refusal::DuplicateKeys);
    }
    Ok(configs)
}

/// Refuses limits of a listener that nobody could raise again through it (`ListenerConnectionQuota`).
fn keeps_listener_open(row: &Setting, key: &str, value: &Value) -> Result<(), ConfigError> {
    let is_closed =
        key != row.name && CONNECTION_LIMITS.contains(&row.name) && *value == Value::Number(0);
    match is_closed {
        true => Err(ConfigError::Invalid {
            name: row.name,
            value: value.to_string(),
            problem: Problem::TooSmall(1.to_string()),
        }),
        false => Ok(()),
    }
}

fn broker_id(name: &str) -> Result<BrokerId, Refusal> {
    match name.parse::<i32>() {
        Err(_) => Err(Refusal::BrokerName),
        Ok(id) if id < 0 => Err(Refusal::NegativeBrokerId),
        Ok(id) => Ok(BrokerId(id)),
    }
}

fn parts(list: &str) -> Vec<String> {
    let parts = list
        .split(',')
        .map(str::trim)
        .filter(|part| !part.is_empty());
    parts.map(str::to_owned).collect()
}
