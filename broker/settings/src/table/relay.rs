//! Settings of the relay.

use klamm_metadata::RelayMode;
use klamm_metadata::setting::{Setting, Unit, ValidValues};
use klamm_metadata::topic_config::RELAY_SETTING;

use super::{int, string};

pub(super) const ROWS: &[Setting] = &[
    string(RELAY_SETTING, "none")
        .valid(ValidValues::OneOf(&RelayMode::NAMES))
        .at_once()
        .says("The default of the topic setting of the same name. It does not apply to Kafka's internal topics."),
    string("klamm.relay.url", "")
        .says("The object store of the [relay](relay.md): `s3://bucket/prefix`, or `dir:path` for a directory that all brokers share. The default is `klamm.archive.url`. The bucket must not have versioning. Objects are written below `relay/` in this location, with the settings `klamm.archive.s3.*`."),
    int("klamm.relay.window.ms", "250")
        .unit(Unit::Millis)
        .valid(ValidValues::Between(1, 5_000))
        .says("How long a broker collects records for one object. It writes the object earlier if it has collected 8 MiB."),
    int("klamm.relay.timeout.ms", "1000")
        .unit(Unit::Millis)
        .valid(ValidValues::Between(2, 10_000))
        .says("How long records may take through the relay, including `klamm.relay.window.ms`. After this time, the leader sends them directly."),
    int("klamm.relay.min.bytes", "307200")
        .unit(Unit::Bytes)
        .valid(ValidValues::Between(0, 8 << 20))
        .says("A broker that has fewer bytes to relay in a window sends them directly, without waiting. On AWS, the requests for a smaller object cost more than the traffic between zones."),
    // The whole buffer may be moved to one connection at once, and a connection ends at 256 MiB of unsent bytes.
    int("klamm.relay.buffer.bytes", "134217728")
        .unit(Unit::Bytes)
        .valid(ValidValues::Between(1_024, 192 << 20))
        .says("Maximum size of the records that a broker has in transit through the relay. Above it, the oldest ones are sent directly. The broker uses at most a quarter of `queued.max.request.bytes`."),
];
