//! The properties of Kafka's Java clients and tools that librdkafka lacks.

use klamm_identity::jaas::Module;

use super::file::Properties;
use super::stores;

const JAAS: &str = "sasl.jaas.config";

/// Names that only Java clients have, and that make no difference to this one.
const IGNORED: &str = "
    bootstrap.resolve.timeout.ms buffer.memory buffer.memory.allocation.strategy
    compression.gzip.level compression.lz4.level compression.zstd.level default.api.timeout.ms
    exclude.internal.topics fetch.max.wait.ms interceptor.classes key.deserializer
    key.serializer max.block.ms max.poll.records max.request.size
    metadata.cluster.check.enable metadata.max.idle.ms metric.reporters metrics.num.samples
    metrics.recording.level metrics.sample.window.ms partitioner.adaptive.partitioning.enable
    partitioner.availability.timeout.ms partitioner.class partitioner.ignore.keys
    partitioner.rack.aware receive.buffer.bytes sasl.kerberos.ticket.renew.jitter
    sasl.kerberos.ticket.renew.window.factor sasl.login.connect.timeout.ms
    sasl.login.read.timeout.ms sasl.login.refresh.buffer.seconds
    sasl.login.refresh.min.period.seconds sasl.login.refresh.window.factor
    sasl.login.refresh.window.jitter sasl.login.retry.backoff.max.ms
    sasl.login.retry.backoff.ms security.providers send.buffer.bytes
    share.acknowledgement.mode share.acquire.mode socket.connection.setup.timeout.max.ms
    ssl.enabled.protocols ssl.keymanager.algorithm ssl.protocol ssl.provider
    ssl.secure.random.implementation ssl.trustmanager.algorithm
    transaction.two.phase.commit.enable value.deserializer value.serializer
";

/// Whether the file is for a Java client: something in it has no meaning for librdkafka.
pub(super) fn is_java(text: &str, properties: &Properties) -> bool {
    let is_java = |(key, value): (&String, &String)| match key.as_str() {
        "ssl.endpoint.identification.algorithm" => value.trim().is_empty(),
        "ssl.keystore.location" | "ssl.keystore.password" => false,
        key => is_converted(key) || IGNORED.split_whitespace().any(|ignored| ignored == key),
    };
    // `Properties.store` escapes the colon before a port.
    let is_stored = |line: &str| {
        ["bootstrap.servers", "schema.registry.url"]
            .iter()
            .any(|key| line.starts_with(key))
            && line.contains("\\:")
    };
    properties.iter().any(is_java) || text.lines().any(is_stored)
}

/// Whether the property is replaced by others.
pub(super) fn is_converted(key: &str) -> bool {
    key == JAAS || key.starts_with("config.providers") || stores::is_store_property(key)
}

/// Whether a Java client's property makes no difference to this client.
pub(super) fn is_ignored(key: &str, value: &str) -> bool {
    match key {
        // librdkafka has these, too, but not Java's names of ciphers and classes. Its defaults serve as well.
        "ssl.cipher.suites" => value.starts_with("TLS_"),
        "partition.assignment.strategy" => value.contains("org.apache.kafka."),
        // These mechanisms are refused together with their login modules.
        _ if key.starts_with("sasl.kerberos.") || key.starts_with("sasl.oauthbearer.") => true,
        _ => IGNORED.split_whitespace().any(|ignored| ignored == key),
    }
}

/// Replaces `sasl.jaas.config` by user and password. Errors never contain its text.
pub(super) fn convert_login(properties: &mut Properties) -> Result<(), String> {
    let Some(config) = properties.remove(JAAS).filter(|config| !config.is_empty()) else {
        return Ok(());
    };
    let Module { class, mut options } =
        Module::parse(&config).map_err(|error| format!("{JAAS}: {error}"))?;
    let class = class.rsplit('.').next().unwrap_or_default();
    if !["PlainLoginModule", "ScramLoginModule"].contains(&class) {
        return Err(format!(
            "{JAAS}: {class} is not supported; use PLAIN or SCRAM"
        ));
    }
    if options
        .get("tokenauth")
        .is_some_and(|value| value.eq_ignore_ascii_case("true"))
    {
        return Err(format!(
            "{JAAS}: librdkafka cannot log in with delegation tokens"
        ));
    }
    for name in ["username", "password"] {
        let value = options
            .remove(name)
            .ok_or_else(|| format!("{JAAS}: username and password are needed"))?;
        properties.insert(format!("sasl.{name}"), value);
    }
    Ok(())
}
