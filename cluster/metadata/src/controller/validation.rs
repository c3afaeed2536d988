//! Checks whether a topic can validate schema ids.

use klamm_model::TopicName;

use super::Controller;
use crate::image::{ResourceKind, SCHEMAS_LEVEL};
use crate::refusal::Refusal;
use crate::setting::ConfigError;
use crate::topic_config::{Configs, ValidationRefusal, ValidationSettings};

impl Controller<'_> {
    /// Discards the settings if a topic cannot begin to validate. Released brokers discard them too, and MirrorMaker relies
    /// on that (see [`obsolete`](crate::topic_config::obsolete())).
    pub(super) fn discard_unavailable_validation(&self, topic: &str, wanted: &mut Configs) {
        let current = self.image.configs(ResourceKind::Topic, topic);
        let current = self.topic_defaults.with(current).validation;
        // If the brokers get an external registry later, another change of the topic must not turn its validation off.
        let lacks_registry = current.has_external_registry && !current.is_enabled();
        if lacks_registry || self.image.level() < SCHEMAS_LEVEL {
            wanted.retain(|name, _| !ValidationSettings::has_setting(name));
        }
    }

    /// Checks the `wanted` settings of a topic, which replace its current ones.
    pub(super) fn check_validation(&self, topic: &str, wanted: &Configs) -> Result<(), Refusal> {
        let is_internal =
            topic == "_schemas" || TopicName::new(topic).is_ok_and(|name| name.is_internal());
        if is_internal && self.topic_defaults.with(wanted).validation.is_enabled() {
            return Err(ConfigError::from(ValidationRefusal::Internal).into());
        }
        Ok(())
    }
}
