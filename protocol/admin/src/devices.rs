//! `GET /devices`: the ports for devices.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::UnreachableBroker;

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct DevicePorts {
    pub ports: Vec<DevicePort>,
    pub unreachable: Vec<UnreachableBroker>,
}

/// The ports of one broker for HTTP, or for MQTT. The counts are since the broker's start.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct DevicePort {
    pub broker: i32,
    pub urls: Vec<String>,
    pub connections: u64,
    pub records: u64,
    /// By reason; none is 0.
    pub refusals: BTreeMap<String, u64>,
}
