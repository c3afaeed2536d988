//! Counters of the ports for devices. Only their thread adds to them.

use std::sync::atomic::AtomicU64;

use super::count::{Count, Histogram};

/// A way in which devices write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// Klamm's own route.
    Http,
    /// The routes of Confluent's REST Proxy.
    RestProxy,
    /// The API of Amazon Data Firehose.
    Firehose,
    /// The API of Amazon Kinesis Data Streams.
    Kinesis,
    /// MQTT.
    Mqtt,
}

/// Why a request or record of a device is not acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// It is malformed, too large or out of sequence.
    Invalid,
    /// The login is missing or wrong.
    Login,
    /// The user lacks the permission.
    Denied,
    /// There is no such topic, partition or rule.
    NoDestination,
    /// The user has exceeded a quota.
    Quota,
    /// The buffer is full, or the partition takes no records.
    Unavailable,
}

/// The counters of all protocols.
#[derive(Debug)]
pub struct IngestCounters {
    protocols: [ProtocolCounters; Protocol::ALL.len()],
    /// Open connections for HTTP.
    pub http_connections: AtomicU64,
    /// Open connections for MQTT.
    pub mqtt_connections: AtomicU64,
    /// Connections that were closed at once, because there were too many or their handshake failed.
    pub refused_connections: Count,
    /// The used part of `klamm.ingest.buffer.bytes`.
    pub buffered_bytes: AtomicU64,
}

/// The counters of one protocol.
#[derive(Debug)]
pub struct ProtocolCounters {
    /// Records that were written.
    pub records: Count,
    /// By [`Cause`].
    pub refusals: [Count; Cause::ALL.len()],
    /// Times from a complete request until its records have their outcomes.
    pub times: Histogram,
}

impl Protocol {
    /// All protocols, in declaration order.
    pub const ALL: [Self; 5] = [
        Self::Http,
        Self::RestProxy,
        Self::Firehose,
        Self::Kinesis,
        Self::Mqtt,
    ];

    /// The name in metrics, quotas and the audit log.
    pub fn label(self) -> &'static str {
        ["http", "rest_proxy", "firehose", "kinesis", "mqtt"][self as usize]
    }
}

impl Cause {
    /// All causes, in declaration order.
    pub const ALL: [Self; 6] = [
        Self::Invalid,
        Self::Login,
        Self::Denied,
        Self::NoDestination,
        Self::Quota,
        Self::Unavailable,
    ];

    /// Value of the metrics' label `reason`.
    pub fn label(self) -> &'static str {
        [
            "invalid",
            "login",
            "denied",
            "no_destination",
            "quota",
            "unavailable",
        ][self as usize]
    }
}

impl Default for IngestCounters {
    fn default() -> Self {
        Self {
            protocols: Protocol::ALL.map(|_| ProtocolCounters {
                records: Count::default(),
                refusals: Default::default(),
                times: Histogram::of_times(),
            }),
            http_connections: AtomicU64::default(),
            mqtt_connections: AtomicU64::default(),
            refused_connections: Count::default(),
            buffered_bytes: AtomicU64::default(),
        }
    }
}

impl IngestCounters {
    /// The counters of one protocol.
    pub fn of(&self, protocol: Protocol) -> &ProtocolCounters {
        &self.protocols[protocol as usize]
    }
}
