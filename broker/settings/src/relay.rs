//! The typed settings of the relay.

use std::time::Duration;

use crate::ArchivePlace;

/// The settings of the relay. They do not change while the broker runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RelayConfig {
    /// `klamm.relay.url`, or else the archive's location; `None` if there is neither.
    pub place: Option<ArchivePlace>,
    /// `klamm.relay.window.ms`.
    pub window: Duration,
    /// `klamm.relay.timeout.ms`.
    pub timeout: Duration,
    /// `klamm.relay.min.bytes`.
    pub object_bytes_min: usize,
    /// `klamm.relay.buffer.bytes`, or less if the broker has little memory for requests.
    pub buffer_bytes: usize,
}
