//! A partition's part in the relay: the topic's setting, and the way to each follower.

use std::cell::{Cell, RefCell};

use klamm_metadata::controller::METADATA_TOPIC;
use klamm_metadata::{RelayMode, TopicConfig};
use klamm_model::TopicName;
use klamm_relay::{AwaitedOffsets, Routes};
use klamm_replication::ReplicaId;

use super::Partition;

/// The relay's state for one partition.
#[derive(Debug, Default)]
pub(crate) struct RelayState {
    mode: Cell<RelayMode>,
    pub(crate) routes: RefCell<Routes>,
    pub(crate) awaited_offsets: RefCell<AwaitedOffsets>,
    /// Whether the partition is among those whose direct followers are watched for silence.
    pub(crate) is_watched: Cell<bool>,
}

impl RelayState {
    pub(super) fn new(topic: &TopicName, config: &TopicConfig) -> Self {
        let state = Self::default();
        state.configure(topic, config);
        state
    }

    /// The brokers' default does not apply to their own logs: groups, transactions and the controller would wait for
    /// the store.
    pub(super) fn configure(&self, topic: &TopicName, config: &TopicConfig) {
        if !topic.is_internal() && topic.as_str() != METADATA_TOPIC {
            self.mode.set(match config.relay {
                // A share group writes its dead letters one run after the other, and stops while too many wait.
                RelayMode::All if config.takes_dead_letters => RelayMode::Spare,
                mode => mode,
            });
        }
    }
}

impl Partition {
    /// The value of `klamm.relay` that applies to this partition.
    pub fn relay_mode(&self) -> RelayMode {
        self.relay.mode.get()
    }

    /// Whether this leader offers a follower's appends to the relay.
    pub fn is_relayed(&self, follower: ReplicaId) -> bool {
        self.relay.routes.borrow().is_relayed(follower)
    }

    /// Whether a follower could have all entries almost immediately, so that it may vote, lead, and serve reads. Only
    /// a leader can tell. Under load, a relayed follower always lacks the entries in its lane, which do not count.
    pub fn has_caught_up(&self, follower: ReplicaId) -> bool {
        self.driver().has_caught_up(follower) || self.is_relayed(follower)
    }
}
