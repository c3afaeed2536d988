//! Errors in settings. Their messages say what to change.

use std::path::PathBuf;

use klamm_identity::cluster::SecretError;
use klamm_identity::providers::ProviderError;
use klamm_metadata::ConfigError;
use klamm_properties::PropertiesError;

use crate::QuorumError;

/// Why the broker does not start with the given settings.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum SettingsError {
    /// The settings file is missing, unreadable, or not text.
    #[error("cannot read the settings file, check its name and its permissions: {error} file={}", path.display())]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The system's error message.
        error: String,
    },
    /// The file is not in the properties format.
    #[error("{error} file={}", path.display())]
    Malformed {
        /// The file.
        path: PathBuf,
        /// The syntax error.
        error: PropertiesError,
    },
    /// There are no such settings.
    #[error("{}", .0.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n"))]
    Unknown(Vec<UnknownSetting>),
    /// A variable fits two names that differ only in `-` and `_`.
    #[error(
        "the variable may mean {} or {}, give the setting in a file given_in={variable}",
        names[0],
        names[1]
    )]
    Ambiguous {
        /// The environment variable.
        variable: String,
        /// The names of two listeners or providers.
        names: [String; 2],
    },
    /// A `KLAMM_…_FILE` variable does not provide the value of its setting.
    #[error("{reason} setting={setting} given_in={variable}")]
    SecretFile {
        /// The setting.
        setting: String,
        /// The environment variable.
        variable: String,
        /// The reason, and what to do.
        reason: String,
    },
    /// Kafka's settings describe a cluster that Klamm cannot form.
    #[error(transparent)]
    Quorum(#[from] QuorumError),
    /// A container has got a volume after it had written records elsewhere.
    #[error(
        "the records are in an anonymous volume at /data, not in the one that you have mounted: copy them there, \
         or give them up with `docker compose down`, or stay with KLAMM_LOG_DIRS=/data mounted={}", .0.display()
    )]
    RecordsBesideVolume(PathBuf),
    /// A variable has a meaning in Bitnami's image that it cannot have here.
    #[error("this would not work as in Bitnami's image: {remedy} given_in={variable}")]
    OfBitnami {
        /// The environment variable.
        variable: String,
        /// What to do instead.
        remedy: &'static str,
    },
    /// A reference to a secret cannot be resolved.
    #[error(transparent)]
    Provider(#[from] ProviderError),
    /// A value that the setting does not accept.
    #[error(transparent)]
    Invalid(#[from] ConfigError),
    /// A value, or a combination of values, that cannot work.
    #[error(transparent)]
    Impossible(#[from] SettingsConflict),
}

/// A name that is no setting.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
#[error("unknown setting, {} setting={key} given_in={place}", advice(*nearest))]
pub struct UnknownSetting {
    /// The name that was given.
    pub key: String,
    /// The source: the file and line, the environment variable, or the command line.
    pub place: String,
    /// The most similar setting.
    pub nearest: Option<&'static str>,
}

/// Values that cannot work, alone or together.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum SettingsConflict {
    /// A listener is not in the form `NAME://host:port`.
    #[error("a listener must look like PLAINTEXT://host:9092 setting={setting} value={text}")]
    Listener {
        /// The setting.
        setting: &'static str,
        /// The value.
        text: String,
    },
    /// Two listeners have the same name.
    #[error(
        "two listeners have the same name, which only one IPv4 and one IPv6 address may share, rename one setting={setting} listener={name}"
    )]
    ListenerTwice {
        /// The setting.
        setting: &'static str,
        /// The name of both.
        name: String,
    },
    /// The address of the admin port is malformed.
    #[error(
        "klamm.admin.listener must look like 127.0.0.1:9644, or be empty for none klamm.admin.listener={0}"
    )]
    AdminListener(String),
    /// An address of the console is malformed.
    #[error(
        "klamm.http.listeners must look like 127.0.0.1:8080, or be empty for none klamm.http.listeners={0}"
    )]
    HttpListener(String),
    /// An address of the schema registry is malformed.
    #[error(
        "klamm.registry.listeners must look like 127.0.0.1:8081, without a scheme, or be empty for none value={0}"
    )]
    RegistryListener(String),
    /// An address for devices is malformed.
    #[error(
        "{setting} must look like 0.0.0.0:8082, without a scheme, or be empty for none value={text}"
    )]
    DeviceListener {
        /// The setting.
        setting: &'static str,
        /// The address.
        text: String,
    },
    /// A listener for Kafka clients has the name of a port for devices.
    #[error("the ports in {setting} have the name {name}: rename the one in listeners")]
    DeviceListenerName {
        /// The setting of the port.
        setting: &'static str,
        /// The name.
        name: &'static str,
    },
    /// An allowed destination is malformed.
    #[error(
        "klamm.push.allow must list public, hosts such as *.internal, addresses, ranges, or lambda:REGION:FUNCTION, but no URLs value={0}"
    )]
    PushAllow(String),
    /// The endpoint for functions is malformed.
    #[error("klamm.push.lambda.endpoint must look like https://HOST:PORT value={0}")]
    LambdaEndpoint(String),
    /// The topic for refused MQTT messages has an invalid name.
    #[error(
        "klamm.mqtt.refused.topic must be empty, or the name of a topic that is not internal value={0}"
    )]
    RefusedTopic(String),
    /// A rule for MQTT is invalid.
    #[error("a rule in klamm.mqtt.rules is invalid: {reason} rule={rule:?}")]
    MqttRule {
        /// What is wrong.
        reason: String,
        /// The rule.
        rule: String,
    },
    /// A proxy of the console is named in another way.
    #[error(
        "klamm.http.trusted.proxies must list IP addresses, or ranges such as 10.0.1.0/28 value={0}"
    )]
    TrustedProxy(String),
    /// An address of another broker, or for other brokers, is malformed.
    #[error("the address of a broker must look like host:9192 setting={setting} value={text}")]
    PeerAddress {
        /// The setting.
        setting: &'static str,
        /// The value.
        text: String,
    },
    /// The secret of the cluster cannot be used.
    #[error("{0} setting=klamm.cluster.secret")]
    ClusterSecret(#[from] SecretError),
    /// Connections between brokers cannot be encrypted without a secret.
    #[error(
        "encrypted connections between brokers need klamm.cluster.secret, set it to the output of `openssl rand -base64 32` on all brokers klamm.peer.security={0}"
    )]
    NoClusterSecret(String),
    /// Clients are authenticated or encrypted, but everything is open to those who reach the peer
    /// listener.
    #[error(
        "anybody who reaches klamm.peer.listener could act as a broker, which makes the security of client listeners useless, set klamm.cluster.secret to the output of `openssl rand -base64 32` on all brokers, or klamm.peer.security=open if only brokers can reach it klamm.peer.listener={peers} listener={clients}"
    )]
    OpenPeerListener {
        /// `klamm.peer.listener`.
        peers: String,
        /// The name of a secured listener for clients.
        clients: String,
    },
    /// Two listeners have the same port.
    #[error("two listeners have the same port, change one port={0}")]
    PortTwice(u16),
    /// No listener is left for clients.
    #[error("there is no listener for clients, give one such as listeners=PLAINTEXT://:9092")]
    NoListener,
    /// The listener's security protocol does not exist.
    #[error(
        "the security protocol of a listener must be PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL, change it in listener.security.protocol.map listener={name} protocol={protocol}"
    )]
    Protocol {
        /// The listener.
        name: String,
        /// The protocol.
        protocol: String,
    },
    /// An authorizer that Klamm does not have. Starting without it would open what should be closed.
    #[error(
        "Klamm cannot load Java classes: use org.apache.kafka.metadata.authorizer.StandardAuthorizer authorizer.class.name={0}"
    )]
    Authorizer(String),
    /// A part of `super.users` is not a principal.
    #[error("{0}")]
    SuperUsers(String),
    /// A security setting of a listener cannot work.
    #[error("{reason} setting={setting} listener={listener}")]
    Security {
        /// The listener.
        listener: String,
        /// The setting, without the listener's prefix.
        setting: String,
        /// The reason, and what to do.
        reason: String,
    },
    /// A security setting would be ignored, which may admit clients that it is meant to refuse.
    #[error("the security setting would have no effect: {reason} setting={setting}")]
    Misplaced {
        /// The setting, with its prefix.
        setting: String,
        /// The reason, and what to do.
        reason: &'static str,
    },
    /// The listener has no security protocol.
    #[error(
        "no security protocol is known for the listener, add {0}:PLAINTEXT to listener.security.protocol.map"
    )]
    NoProtocol(String),
    /// An advertised listener does not exist.
    #[error("advertised.listeners names a listener that is missing in listeners listener={0}")]
    AdvertisedWithoutListener(String),
    /// The advertised address is a wildcard such as 0.0.0.0.
    #[error(
        "clients cannot connect to a wildcard address, advertise one they can reach listener={0}"
    )]
    AdvertisedEveryAddress(String),
    /// The broker has two different ids.
    #[error(
        "node.id and broker.id are the same setting, give one of them node.id={node} broker.id={broker}"
    )]
    TwoNodeIds {
        /// `node.id`.
        node: String,
        /// `broker.id`.
        broker: String,
    },
    /// No log directory is given, or one of them twice.
    #[error("log.dirs must name at least one directory, and none twice log.dirs={0}")]
    LogDirs(String),
    /// The relay is the default for topics, but cannot work.
    #[error(transparent)]
    Relay(#[from] klamm_metadata::topic_config::RelayRefusal),
    /// Records would be sent directly before their object is written.
    #[error("klamm.relay.timeout.ms includes klamm.relay.window.ms, so it must be longer")]
    RelayTimeout,
    /// An object takes at most a quarter of the buffer, so each one would be too small to be written.
    #[error("klamm.relay.buffer.bytes must be at least four times klamm.relay.min.bytes")]
    RelayBuffer,
    /// The URL of an object store is invalid.
    #[error("invalid object store settings: {reason} {setting}={text}")]
    Store {
        /// The setting with the URL.
        setting: &'static str,
        /// The value.
        text: String,
        /// The reason.
        reason: String,
    },
    /// A setting of the schema registry is invalid. Its value may contain a password.
    #[error("{reason} setting=klamm.schema.registry.{setting}")]
    Registry {
        /// The end of the setting's name.
        setting: &'static str,
        /// The reason.
        reason: &'static str,
    },
    /// A setting of the catalogues is invalid. Its value may contain a password.
    #[error("{reason} setting=klamm.catalog.{setting}")]
    Catalog {
        /// The end of the setting's name.
        setting: &'static str,
        /// The reason.
        reason: &'static str,
    },
    /// Only one half of the S3 access key is given.
    #[error(
        "klamm.archive.s3.access.key.id and klamm.archive.s3.secret.access.key go together, give both or neither"
    )]
    HalfOfS3Keys,
    /// The memory limit for requests is smaller than one request may be.
    #[error(
        "queued.max.request.bytes must be at least socket.request.max.bytes, raise one or lower the other queued.max.request.bytes={queued} socket.request.max.bytes={request}"
    )]
    QueuedBytes {
        /// `queued.max.request.bytes`.
        queued: i64,
        /// `socket.request.max.bytes`.
        request: i64,
    },
    /// No session timeout would be within the limits.
    #[error(
        "group.min.session.timeout.ms must not be above group.max.session.timeout.ms min={min} max={max}"
    )]
    SessionTimeouts {
        /// `group.min.session.timeout.ms`.
        min: i64,
        /// `group.max.session.timeout.ms`.
        max: i64,
    },
    /// Every member would be removed between two heartbeats.
    #[error(
        "group.{kind}.session.timeout.ms must be above group.{kind}.heartbeat.interval.ms session={session} heartbeat={heartbeat}"
    )]
    Heartbeats {
        /// The type of the groups.
        kind: &'static str,
        /// The session timeout in ms.
        session: i64,
        /// The heartbeat interval in ms.
        heartbeat: i64,
    },
    /// The migration policy is unknown.
    #[error(
        "group.consumer.migration.policy must be bidirectional, upgrade, downgrade or disabled value={0}"
    )]
    MigrationPolicy(String),
    /// The log level is malformed.
    #[error(
        "klamm.log.level must be off, error, warn, info, debug or trace, or such as info,klamm_storage=debug value={0}"
    )]
    LogLevel(String),
}

/// Shows a reference to a secret instead of the secret.
pub(super) fn as_written(
    mut error: ConfigError,
    value: &str,
    written: Option<&String>,
) -> ConfigError {
    if let ConfigError::Invalid { value: shown, .. } | ConfigError::NotServed { value: shown, .. } =
        &mut error
        && let Some(written) = written.filter(|written| *written != value)
    {
        shown.clone_from(written);
    }
    error
}

fn advice(nearest: Option<&str>) -> String {
    match nearest {
        Some(nearest) => format!("did you mean {nearest}?"),
        None => "see docs/settings.md".to_owned(),
    }
}
