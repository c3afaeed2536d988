//! The setting `klamm.relay`: which followers get a topic's records through the object store.

use super::{Configs, TopicConfig};

/// The name of the topic's setting, and of the broker's default for it.
pub const RELAY_SETTING: &str = "klamm.relay";

/// A value of `klamm.relay`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RelayMode {
    /// The leader sends to all followers directly.
    #[default]
    None,
    /// Followers in other racks use the relay, unless an acknowledgement has to wait for them.
    Spare,
    /// All followers in other racks use the relay.
    All,
}

impl RelayMode {
    /// The valid values of the setting, in the order of the variants.
    pub const NAMES: [&str; 3] = ["none", "spare", "all"];

    /// The value of the setting.
    pub fn name(self) -> &'static str {
        Self::NAMES[self as usize]
    }

    /// The mode in the settings of a topic or a broker; `None` if they leave it to a default.
    pub fn set_in(configs: &Configs) -> Option<Self> {
        configs.get(RELAY_SETTING).map(|text| Self::of(text))
    }

    /// Parses a value that the table of settings has accepted.
    pub(super) fn of(text: &str) -> Self {
        let mut relaying = [Self::Spare, Self::All].into_iter();
        let found = relaying.find(|mode| mode.name().eq_ignore_ascii_case(text.trim()));
        found.unwrap_or_default()
    }
}

/// The reason why the relay cannot be turned on.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RelayRefusal {
    /// No replication crosses a rack.
    #[error(
        "klamm.relay needs a cluster with at least two racks: set broker.rack on each broker to its availability zone"
    )]
    NoRacks,
    /// The brokers have no object store for the relay.
    #[error(
        "klamm.relay needs an object store: set klamm.relay.url or klamm.archive.url on all brokers"
    )]
    NoStore,
    /// Groups and transactions would wait for the store.
    #[error("klamm.relay is not available for Kafka's internal topics")]
    Internal,
}

impl TopicConfig {
    /// Sets whether the brokers have an object store for the relay.
    #[must_use]
    pub fn with_relay_store(mut self, exists: bool) -> Self {
        self.has_relay_store = exists;
        self
    }
}
