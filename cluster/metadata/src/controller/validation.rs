//! Checks whether a topic can validate schema ids.

use klamm_model::TopicName;

use super::Controller;
use crate::image::{ResourceKind, SCHEMAS_LEVEL};
use crate::refusal::Refusal;
use crate::setting::ConfigError;
use crate::topic_config::{Configs, ValidationRefusal, ValidationSettings};

impl Controller<'_> {
    /// Below their level, discards the settings unless they turn validation on. Older brokers discard them too, and
    /// MirrorMaker relies on that (see [`obsolete`](crate::topic_config::obsolete())).
    pub(super) fn discard_unused_validation(&self, wanted: &mut Configs) {
        if self.image.level() < SCHEMAS_LEVEL
            && !self.topic_defaults.with(wanted).validation.is_enabled()
        {
            wanted.retain(|name, _| !ValidationSettings::has_setting(name));
        }
    }

    /// Checks the `wanted` settings of a topic, which replace its current ones.
    pub(super) fn check_validation(&self, topic: &str, wanted: &Configs) -> Result<(), Refusal> {
        if !wanted
            .keys()
            .any(|name| ValidationSettings::has_setting(name))
        {
            return Ok(());
        }
        let current = self.image.configs(ResourceKind::Topic, topic);
        let before = self.topic_defaults.with(current).validation;
        let after = self.topic_defaults.with(wanted).validation;
        // Brokers may get an external registry later. That must not prevent other changes of the topic.
        if after.is_enabled() && !before.is_enabled() {
            if topic == "_schemas" || TopicName::new(topic).is_ok_and(|name| name.is_internal()) {
                return Err(ConfigError::from(ValidationRefusal::Internal).into());
            }
            if after.has_external_registry {
                return Err(ConfigError::from(ValidationRefusal::ExternalRegistry).into());
            }
        }
        self.image.require_level(SCHEMAS_LEVEL, "Schema validation")
    }
}
