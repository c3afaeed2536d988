//! Settings for connections, sockets, requests and fetches.

use klamm_metadata::setting::{Setting, Unit, ValidValues};

use super::{int, long, string};

pub(super) const ROWS: &[Setting] = &[
    long("connections.max.idle.ms", "600000")
        .unit(Unit::Millis)
        .says("Time without a request after which a connection is closed. Negative means never."),
    long("klamm.request.receive.timeout.ms", "60000")
        .unit(Unit::Millis)
        .says("How long a request may take to arrive completely before its connection is closed. Negative means no limit."),
    int("max.connections", "10000")
        .valid(ValidValues::AtLeast(0))
        .at_once()
        .says("Maximum number of connections; further ones wait. Those between brokers do not count. With the prefix of a listener, an additional limit for that listener. (Kafka has no limit.)"),
    int("max.connections.per.ip", "2147483647")
        .valid(ValidValues::AtLeast(0))
        .at_once()
        .says("Maximum number of connections from one address; further ones are closed."),
    string("max.connections.per.ip.overrides", "")
        .valid(ValidValues::CountsByAddress)
        .at_once()
        .says("Different limits for certain addresses: `address:count`, separated by commas. (Kafka also accepts host names.)"),
    int("max.connection.creation.rate", "2147483647")
        .valid(ValidValues::AtLeast(0))
        .at_once()
        .says("Maximum number of new connections per second; further ones wait. Those between brokers do not count. With the prefix of a listener, an additional limit for that listener."),
    int("num.network.threads", "-1")
        .valid(ValidValues::AtLeast(-1))
        .at_once()
        .says("Number of workers, which encrypt, check, decompress and copy large requests and responses. They run only while they have work. -1 is one for each core but the first, within the limit of the container, and a larger number than the cores gains nothing. With 0, the thread that handles requests does this work too. (In Kafka, these threads handle all requests, and there are 3.)"),
    int("socket.request.max.bytes", "104857600")
        .unit(Unit::Bytes)
        .valid(ValidValues::AtLeast(1))
        .says("Maximum size of a request. A larger one closes its connection."),
    long("klamm.memory.bytes", "-1")
        .unit(Unit::Bytes)
        .valid(ValidValues::AtLeast(-1))
        .says("The [memory](memory.md) of which all large buffers get a share. -1 is the machine's, or the limit of the container or systemd unit if that is lower. Less than 64 MiB counts as 64 MiB."),
    long("queued.max.request.bytes", "-1")
        .unit(Unit::Bytes)
        .says("Bytes of unanswered requests in memory at which the broker stops reading. If it is set, it must be at least `socket.request.max.bytes`. -1 is a quarter of the memory, up to 1 GiB. (In Kafka, -1 means no limit.)"),
    long("klamm.queued.max.response.bytes", "-1")
        .unit(Unit::Bytes)
        .valid(ValidValues::AtLeast(-1))
        .says("Maximum memory for responses that clients have not read, of all connections together. Beyond it, the connection that has held the most for the longest is closed. Fetched records count only if they come from the archive or were just written; the others are pages of the log's files. -1 is an eighth of the memory, up to 512 MiB. (Kafka has no limit.)"),
    int("klamm.requests.in.flight.max", "64")
        .valid(ValidValues::Between(1, 1_000_000))
        .says("Number of unanswered requests of a connection at which the broker stops reading from it."),
    int("socket.send.buffer.bytes", "-1")
        .unit(Unit::Bytes)
        .valid(ValidValues::AtLeast(-1))
        .says("Send buffer of a connection (SO_SNDBUF). -1 lets the system fit it to the connection. (Kafka's default is 102400.)"),
    int("socket.receive.buffer.bytes", "-1")
        .unit(Unit::Bytes)
        .valid(ValidValues::AtLeast(-1))
        .says("Receive buffer of a connection (SO_RCVBUF). -1 lets the system fit it to the connection. (Kafka's default is 102400.)"),
    int("socket.listen.backlog.size", "50")
        .valid(ValidValues::AtLeast(1))
        .says("Number of connections that the system queues until the broker accepts them."),
    int("fetch.max.bytes", "57671680")
        .unit(Unit::Bytes)
        .valid(ValidValues::AtLeast(1024))
        .says("Maximum size of a fetch response, whatever the client requests. The first batch is always sent completely."),
    int("klamm.fetch.max.wait.ms", "60000")
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(0))
        .says("Maximum time that a fetch waits for records, whatever the client requests. (Kafka has no limit.)"),
    int("max.incremental.fetch.session.cache.slots", "1000")
        .valid(ValidValues::AtLeast(0))
        .says("Maximum number of fetch sessions (KIP-227). A client without one sends all its partitions with each fetch."),
    int("klamm.fetch.session.partitions.max", "500000")
        .valid(ValidValues::AtLeast(0))
        .says("Maximum number of partitions in all fetch sessions together, about 200 bytes each. Clients beyond it get no session. (Kafka has no limit.)"),
    int("quota.window.num", "11")
        .valid(ValidValues::Between(1, 3_600))
        .says("Number of samples of `quota.window.size.seconds`. After a pause, a client may use its quota for all but one of them at once."),
    int("quota.window.size.seconds", "1")
        .unit(Unit::Seconds)
        .valid(ValidValues::AtLeast(1))
        .says("Duration of each sample, and the longest throttle time for `request_percentage`."),
    int("telemetry.max.bytes", "1048576")
        .unit(Unit::Bytes)
        .valid(ValidValues::AtLeast(1))
        .says("Maximum size of the metrics that a client sends at once (KIP-714)."),
    string("klamm.produce.validate", "records")
        .valid(ValidValues::OneOf(&["records", "header"]))
        .says("How thoroughly produced batches are validated: `records` checks every record, as Kafka does; `header` checks only checksum and header, which avoids decompression."),
];
