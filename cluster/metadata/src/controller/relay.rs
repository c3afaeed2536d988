//! Checks whether the relay can be turned on, for a topic or as the brokers' default.
//!
//! Only a changed value is checked. A cluster that has lost a rack must still accept changes of other settings.

use std::collections::BTreeSet;

use klamm_model::TopicName;

use super::Controller;
use crate::image::{ConfigResource, RELAY_LEVEL, ResourceKind};
use crate::refusal::Refusal;
use crate::setting::ConfigError;
use crate::topic_config::{Configs, RelayMode, RelayRefusal};

impl Controller<'_> {
    /// Checks the `wanted` settings of a topic or a broker, which replace its current ones.
    pub(super) fn check_relay(
        &self,
        resource: &ConfigResource,
        wanted: &Configs,
    ) -> Result<(), Refusal> {
        let current = self.image.configs(resource.kind, &resource.name);
        let mode = RelayMode::set_in(wanted).unwrap_or_default();
        if mode == RelayMode::None || Some(mode) == RelayMode::set_in(current) {
            return Ok(());
        }
        if let Some(refusal) = self.relay_refusal(resource) {
            return Err(ConfigError::from(refusal).into());
        }
        self.image.require_level(RELAY_LEVEL, "The relay")
    }

    fn relay_refusal(&self, resource: &ConfigResource) -> Option<RelayRefusal> {
        let is_internal = resource.kind == ResourceKind::Topic
            && TopicName::new(&resource.name).is_ok_and(|name| name.is_internal());
        let racks = self
            .image
            .brokers()
            .filter_map(|broker| broker.rack.as_deref());
        if is_internal {
            Some(RelayRefusal::Internal)
        } else if BTreeSet::from_iter(racks).len() < 2 {
            Some(RelayRefusal::NoRacks)
        } else if !self.topic_defaults.has_relay_store {
            Some(RelayRefusal::NoStore)
        } else {
            None
        }
    }
}
