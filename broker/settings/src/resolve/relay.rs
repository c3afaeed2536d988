//! Resolves the settings of the relay.

use klamm_metadata::RelayMode;
use klamm_metadata::topic_config::RelayRefusal;

use super::Resolver;
use crate::{ArchiveConfig, BrokerConfig, NetworkConfig, RelayConfig, SettingsConflict};

const URL: &str = "klamm.relay.url";

/// The relay takes its memory from that for requests, and has three buffers of the same size: the frames in
/// transit, their encrypted copies, and the frames that it receives. The fourth part is always left to requests.
const PARTS_OF_REQUEST_MEMORY: usize = 4;

impl Resolver<'_> {
    pub(super) fn relay(
        &self,
        archive: &ArchiveConfig,
        network: &NetworkConfig,
    ) -> Result<RelayConfig, SettingsConflict> {
        let window = self.millis("klamm.relay.window.ms");
        let timeout = self.millis("klamm.relay.timeout.ms");
        if timeout <= window {
            return Err(SettingsConflict::RelayTimeout);
        }
        let object_bytes_min = self.size("klamm.relay.min.bytes");
        let buffer_bytes = self.size("klamm.relay.buffer.bytes");
        if buffer_bytes < 4 * object_bytes_min {
            return Err(SettingsConflict::RelayBuffer);
        }
        let affordable_bytes = network.queued_max_request_bytes / PARTS_OF_REQUEST_MEMORY;
        Ok(RelayConfig {
            place: match self.text(URL).as_str() {
                // A drill must not write to the bucket of the cluster that it restores.
                "" if archive.is_drill() => None,
                "" => archive.place.clone(),
                _ => Some(self.place(URL)?),
            },
            window,
            timeout,
            object_bytes_min,
            buffer_bytes: buffer_bytes.min(affordable_bytes),
        })
    }
}

/// Refuses to start with a default for topics that cannot work. The controller checks later changes.
pub(super) fn check_default(config: &BrokerConfig) -> Result<(), RelayRefusal> {
    if config.topic_defaults.relay == RelayMode::None {
        Ok(())
    } else if config.cluster.is_none() || config.identity.rack.is_none() {
        Err(RelayRefusal::NoRacks)
    } else if config.relay.place.is_none() {
        Err(RelayRefusal::NoStore)
    } else {
        Ok(())
    }
}
