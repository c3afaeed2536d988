//! Changes of settings that have no effect. The protocol accepts them, as Kafka's does, so they are only named.

use klamm_control_plane::controller::{Controller, warnings};
use klamm_data_plane::shard::Shard;
use klamm_metadata::controller::{AlterResource, ConfigChange};
use klamm_metadata::setting::SupportLevel;
use klamm_metadata::topic_config::{TOPIC_SETTINGS, inherited_name, inherited_setting};
use klamm_metadata::{GROUP_SETTINGS, ResourceKind, Table};
use klamm_protocol::messages::text_of;
use klamm_settings::BROKER_SETTINGS;

use super::refusal::{AlterOutcome, done};

/// Gives a valid outcome a text if its changes should be refused. Kafka's clients ignore the text of a response without an
/// error. `klamm config` and the HTTP API ask for it with `validate_only`.
pub(crate) fn describe(
    shard: &Shard,
    validated: &mut [AlterOutcome],
    resources: &[AlterResource<ConfigChange>],
) {
    for outcome in validated.iter_mut().filter(|outcome| outcome.code == 0) {
        let resource = resources
            .iter()
            .find(|resource| resource.kind == outcome.kind && *resource.name == *outcome.name);
        if let Some(resource) = resource
            && let Some(target) = Target::of(shard, resource)
        {
            outcome.text = target.refusal(&resource.changes).as_deref().map(text_of);
        }
    }
}

/// Warns of settings of brokers and topics that were accepted but have no effect. `set_by` returns
/// the setting to which a change gives a value, if it does.
pub(crate) fn warn<C>(
    controller: &Controller,
    altered: &[AlterOutcome],
    resources: &[AlterResource<C>],
    set_by: impl Fn(&C) -> Option<&str>,
) {
    let config = controller.shard.config();
    for resource in done(resources, altered) {
        for name in resource.changes.iter().filter_map(&set_by) {
            if resource.kind == ResourceKind::Topic as i8 {
                controller
                    .warnings
                    .of_setting(&controller.shard, &resource.name, name);
            } else if resource.kind == ResourceKind::Broker as i8
                && let Some(warning) = config.why_without_effect(name)
            {
                tracing::warn!("{warning}");
            }
        }
    }
}

/// The topic, broker or group whose settings a request changes.
struct Target<'a> {
    shard: &'a Shard,
    kind: ResourceKind,
    name: &'a str,
    table: &'static Table,
}

impl<'a> Target<'a> {
    fn of(shard: &'a Shard, resource: &'a AlterResource<ConfigChange>) -> Option<Self> {
        let kind = ResourceKind::from_wire(resource.kind)?;
        let table = match kind {
            ResourceKind::Topic => &TOPIC_SETTINGS,
            ResourceKind::Broker => &BROKER_SETTINGS,
            ResourceKind::Group => &GROUP_SETTINGS,
            ResourceKind::ClientMetrics => return None,
        };
        Some(Self {
            shard,
            kind,
            name: &resource.name,
            table,
        })
    }

    /// Changes are refused if one has a wrong name, or if none has an effect. Scripts for Kafka often have an ignored setting
    /// among others, and those must still be applied.
    fn refusal(&self, changes: &[ConfigChange]) -> Option<String> {
        let mut reasons = Vec::new();
        let mut has_wrong_name = false;
        for change in changes {
            let reason = match &change.value {
                Some(value) => self.why_not_set(&change.key, value),
                None => self.why_not_removed(&change.key),
            };
            has_wrong_name |= reason.is_some() && self.table.get(&change.key).is_none();
            reasons.extend(reason);
        }
        let has_no_effect = !changes.is_empty() && reasons.len() == changes.len();
        (has_wrong_name || has_no_effect).then(|| reasons.join("; "))
    }

    fn why_not_set(&self, setting: &str, value: &str) -> Option<String> {
        let row = self.table.get(setting);
        // Brokers behave as the default of an ignored setting says, so a user who asks for that gets it.
        let default = row.and_then(|row| row.default_value());
        if default.is_some() && default == row.and_then(|row| row.parse(value).ok()) {
            return None;
        }
        if self.kind == ResourceKind::Broker {
            // The mode has to be set before the restart that adds an authorizer, or that would lock clients out.
            if setting == "klamm.authorizer.mode" {
                return None;
            }
            return self.shard.config().why_without_effect(setting);
        }
        let reason = match row?.support {
            SupportLevel::Ignored(reason) => reason,
            _ if self.kind == ResourceKind::Topic => {
                warnings::why_without_effect(self.shard, self.name, setting)?
            }
            _ => return None,
        };
        Some(format!("{setting} has no effect: {reason}"))
    }

    /// Removing a setting that is not set is no mistake, unless its name is wrong or it keeps a value that is not the default.
    fn why_not_removed(&self, setting: &str) -> Option<String> {
        let image = self.shard.image();
        let stored = image.configs(self.kind, self.name);
        if stored.contains_key(setting) {
            return None;
        }
        let inherited = inherited_name(setting);
        if let Some(value) = stored.get(&inherited) {
            return Some(format!(
                "{setting} would stay {value}, which the topic has inherited: set another value, or unset {inherited}"
            ));
        }
        if self.table.get(setting).is_some() || inherited_setting(setting).is_some() {
            return None;
        }
        let nearest = self.table.nearest(setting);
        let advice = nearest.map(|near| format!(", did you mean {near}?"));
        let advice = advice.unwrap_or_default();
        Some(format!("there is no setting {setting}{advice}"))
    }
}
