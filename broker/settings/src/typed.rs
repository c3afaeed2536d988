//! The settings as typed values, resolved from the text that was given.
//!
//! Each field names its setting; the tables in `table` give its meaning, unit and range. `None`
//! stands for the numbers by which Kafka means "no limit".

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use klamm_identity::cluster::ClusterSecrets;
use klamm_identity::tls::ClientTls;
use klamm_metadata::{GroupDefaults, TopicConfig};
use klamm_model::BrokerId;
use klamm_tiering::{CatalogSettings, S3Settings};

use super::registry::RegistryConfig;
use super::{AuthorizerConfig, InitialUsers, SecurityConfig, Settings, TlsConfig, TokenConfig};
use crate::{
    INGEST_LISTENER, IngestConfig, MQTT_LISTENER, MemoryBudget, PushConfig, REGISTRY_LISTENER,
    RegistryListeners,
};

/// All settings of a broker.
#[derive(Clone, Debug, PartialEq)]
pub struct BrokerConfig {
    /// The text that was given for each setting.
    pub settings: Settings,
    /// The broker's id and its log directories.
    pub identity: IdentityConfig,
    /// Listeners for clients: at least one, with unique names.
    pub listeners: Vec<Listener>,
    /// Delegation tokens; `None` if there are none.
    pub tokens: Option<TokenConfig>,
    /// Access control; `None` if everybody may do everything.
    pub authorizer: Option<Arc<AuthorizerConfig>>,
    /// The other brokers; `None` for a cluster of one.
    pub cluster: Option<ClusterConfig>,
    /// When the controller moves replicas by itself.
    pub balance: BalanceConfig,
    /// Limits for copying logs between brokers.
    pub throttles: ThrottleConfig,
    /// Creation of topics.
    pub topics: TopicCreationConfig,
    /// Defaults for the settings of topics (`log.*` and others).
    pub topic_defaults: Arc<TopicConfig>,
    /// Periodic tasks on the log directories.
    pub log: LogConfig,
    /// `klamm.memory.bytes`, and the limits that follow from it.
    pub memory: MemoryBudget,
    /// Compaction.
    pub cleaner: CleanerConfig,
    /// The archive.
    pub archive: ArchiveConfig,
    /// Replication through an object store.
    pub relay: crate::RelayConfig,
    /// Accounting of the traffic between zones.
    pub zones: crate::ZoneConfig,
    /// Limits for client connections and requests.
    pub network: NetworkConfig,
    /// Fetch requests.
    pub fetch: FetchConfig,
    /// Idempotent producers.
    pub producers: ProducerConfig,
    /// The period over which client quotas are measured.
    pub quotas: QuotaConfig,
    /// Consumer groups.
    pub groups: GroupConfig,
    /// Committed offsets.
    pub offsets: OffsetsConfig,
    /// Transactions.
    pub transactions: TransactionsConfig,
    /// The log of the process.
    pub diagnostics: DiagnosticsConfig,
    /// `klamm.admin.listener`; `None` if it is disabled.
    pub admin: Option<AdminListener>,
    /// `klamm.http.listeners`.
    pub http: HttpListeners,
    /// The ports for devices.
    pub ingest: IngestConfig,
    /// Push delivery.
    pub push: PushConfig,
    /// `klamm.mirror.bytes.per.second`.
    pub mirror_bytes_per_second: u64,
    /// `klamm.mirror.aws.role.enable`.
    pub mirrors_use_aws_role: bool,
}

/// The broker's id and its log directories.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IdentityConfig {
    /// `node.id` or `broker.id`. `None` means the id stored in the log directory, or 1 if that is
    /// new.
    pub node_id: Option<BrokerId>,
    /// `broker.rack`.
    pub rack: Option<String>,
    /// `log.dirs`, or `log.dir` if that is not set; at least one.
    pub log_dirs: Vec<PathBuf>,
    /// `klamm.cluster.secret`, which also encrypts the users in the archive.
    pub secrets: Option<ClusterSecrets>,
    /// `klamm.initial.users`.
    pub initial_users: Option<InitialUsers>,
}

/// Settings of a cluster of several brokers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterConfig {
    /// `klamm.seed.brokers`: host names and ports; at least one.
    pub seeds: Vec<(String, u16)>,
    /// `klamm.peer.listener`: the host and port to bind. An empty host means every address, port 0
    /// any free port.
    pub listener: (String, u16),
    /// `klamm.peer.advertised`: the address other brokers connect to; derived from the listener if
    /// `None`.
    pub advertised: Option<(String, u16)>,
    /// `klamm.peer.security`, with `klamm.cluster.secret`.
    pub security: PeerSecurity,
    /// `klamm.cluster.size`: the number of brokers that form a new cluster.
    pub size: usize,
    /// `replica.lag.time.max.ms`.
    pub replica_lag_max: Duration,
    /// `klamm.metadata.voters`.
    pub metadata_voters: usize,
    /// `klamm.metadata.voter.replacement.ms`; never if `None`.
    pub voter_replacement_after: Option<Duration>,
    /// `auto.leader.rebalance.enable`.
    pub restores_leaders: bool,
    /// `klamm.leader.restore.delay.ms`: by then, clients that a broker refused have retried.
    pub settled_after: Duration,
}

/// Protection of the connections between brokers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PeerSecurity {
    /// Not encrypted, and open to anybody who reaches the port.
    Open,
    /// Encrypted, except with brokers that do not support it.
    Accept(ClusterSecrets),
    /// Always encrypted.
    Require(ClusterSecrets),
}

/// When the controller moves replicas by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BalanceConfig {
    /// `klamm.balance`; depends on the age of the cluster if `None`.
    pub mode: Option<klamm_metadata::BalanceMode>,
    /// `klamm.balance.delay.ms`.
    pub delay: Duration,
    /// `klamm.balance.disk.percent`.
    pub disk_percent: u8,
    /// `klamm.broker.dead.ms`; never if `None`.
    pub dead_after: Option<Duration>,
}

/// Limits for copying logs between brokers, and between log directories. `None` means no limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ThrottleConfig {
    /// `leader.replication.throttled.rate`, in bytes per second.
    pub leader: Option<u64>,
    /// `follower.replication.throttled.rate`, in bytes per second.
    pub follower: Option<u64>,
    /// `replica.alter.log.dirs.io.max.bytes.per.second`, in bytes per second.
    pub between_dirs: Option<u64>,
    /// `klamm.move.bytes.per.second`.
    pub moves: Option<u64>,
}

/// An address on which the broker listens, and the address clients use to reach it.
#[derive(Clone, Debug, PartialEq)]
pub struct Listener {
    /// Its name, in upper case.
    pub name: String,
    /// The host name or address to bind; empty for every address.
    pub host: String,
    /// The port to bind; 0 for any free port.
    pub port: u16,
    /// The host that clients connect to; the machine's name if none is configured.
    pub advertised_host: String,
    /// The port that clients connect to; 0 for the port that was bound.
    pub advertised_port: u16,
    /// Encryption and authentication.
    pub security: SecurityConfig,
}

/// The name of the admin port in `listener.name.admin.ssl.*`, metrics and the audit log.
pub const ADMIN_LISTENER: &str = "ADMIN";

/// The admin port, which serves metrics and health over HTTP.
#[derive(Clone, Debug, PartialEq)]
pub struct AdminListener {
    /// The host name or address to bind; empty for every address.
    pub host: String,
    /// The port to bind; 0 for any free port.
    pub port: u16,
    /// Whether the address was configured. If the port of the default address is in use, the broker
    /// starts without an admin port.
    pub is_given: bool,
    /// Encryption, and client certificates; `None` for plaintext.
    pub tls: Option<TlsConfig>,
    /// `klamm.admin.metrics`: whether everybody may read the metrics, whatever the ACLs say.
    pub has_open_metrics: bool,
}

/// The name of the console's ports in `listener.name.http.ssl.*`, metrics and the audit log.
pub const HTTP_LISTENER: &str = "HTTP";

/// The ports that are not for Kafka clients, and have TLS settings with their name.
pub const OWN_PORTS: [&str; 5] = [
    ADMIN_LISTENER,
    HTTP_LISTENER,
    INGEST_LISTENER,
    MQTT_LISTENER,
    REGISTRY_LISTENER,
];

impl BrokerConfig {
    /// Whether a listener for Kafka clients has logins.
    pub fn has_sasl(&self) -> bool {
        self.listeners
            .iter()
            .any(|listener| listener.security.sasl.is_some())
    }

    /// Whether the archive is inside a log directory, and so shares its disk. This is the default for a single broker.
    pub fn has_archive_in_log_dir(&self) -> bool {
        let Some(ArchivePlace::Directory(path)) = &self.archive.place else {
            return false;
        };
        let log_dirs = &self.identity.log_dirs;
        log_dirs.iter().any(|dir| path.starts_with(dir))
    }

    /// The TLS settings of one of [`OWN_PORTS`]; `None` if it is closed or has no TLS.
    pub fn tls_of_port(&self, name: &str) -> Option<&TlsConfig> {
        match name {
            ADMIN_LISTENER => self.admin.as_ref()?.tls.as_ref(),
            HTTP_LISTENER => self.http.tls.as_ref(),
            INGEST_LISTENER => self.ingest.http.tls.as_ref(),
            MQTT_LISTENER => self.ingest.mqtt.tls.as_ref(),
            REGISTRY_LISTENER => self.http.registry.tls.as_ref(),
            _ => None,
        }
    }
}

/// The ports of the web console and the HTTP API.
#[derive(Clone, Debug, PartialEq)]
pub struct HttpListeners {
    /// The hosts and ports to bind; none if there is no console.
    pub addresses: Vec<(String, u16)>,
    /// `klamm.http.host.names`.
    pub host_names: Vec<String>,
    /// `klamm.http.trusted.proxies`.
    pub trusted_proxies: Vec<klamm_metadata::acl::Host>,
    /// Whether the addresses were configured. If the default port is in use, the broker starts
    /// without a console.
    pub is_given: bool,
    /// Encryption, and client certificates; `None` for plaintext.
    pub tls: Option<TlsConfig>,
    /// `klamm.registry.listeners`. They share the host names and the proxies.
    pub registry: RegistryListeners,
}

/// Creation of topics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicCreationConfig {
    /// `num.partitions`.
    pub num_partitions: i32,
    /// `default.replication.factor`.
    pub default_replication_factor: i16,
    /// `klamm.partitions.max`; as many as the system's limits allow if `None`.
    pub partitions_max: Option<usize>,
    /// `klamm.replication.factor.clamp`.
    pub clamp_replication_factor: bool,
    /// `klamm.reassign.two.replicas.enable`.
    pub allows_two_replicas: bool,
    /// `klamm.archive.new.topics.enable`.
    pub archives_new_topics: bool,
    /// `auto.create.topics.enable`.
    pub auto_create: bool,
    /// `delete.topic.enable`.
    pub delete_enabled: bool,
    /// `max.request.partition.size.limit`: partitions in one answer of `DescribeTopicPartitions`.
    pub described_partitions_max: usize,
}

/// Periodic tasks on the log directories.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogConfig {
    /// `klamm.metadata.snapshot.bytes`.
    pub metadata_snapshot_bytes: u64,
    /// `log.flush.scheduler.interval.ms`.
    pub flush_scheduler_interval: Duration,
    /// `log.flush.offset.checkpoint.interval.ms`.
    pub recovery_point_checkpoint_interval: Duration,
    /// `log.flush.start.offset.checkpoint.interval.ms`.
    pub log_start_checkpoint_interval: Duration,
    /// `replica.high.watermark.checkpoint.interval.ms`.
    pub high_watermark_checkpoint_interval: Duration,
    /// `log.retention.check.interval.ms`.
    pub retention_check_interval: Duration,
    /// `log.initial.task.delay.ms`.
    pub initial_task_delay: Duration,
    /// `klamm.log.check.bytes.per.second`; `None` if logs are not checked in the background.
    pub check_bytes_per_second: Option<u64>,
    /// `klamm.flush.bytes`.
    pub flush_bytes: u64,
    /// `klamm.log.writer`.
    pub writer: WriterMode,
}

/// Compaction.
#[derive(Clone, Debug, PartialEq)]
pub struct CleanerConfig {
    /// `log.cleaner.enable`.
    pub enabled: bool,
    /// `log.cleaner.threads`.
    pub threads: usize,
    /// `log.cleaner.backoff.ms`.
    pub backoff: Duration,
    /// `log.cleaner.dedupe.buffer.size`, or a limit derived from the memory; for all threads together.
    pub dedupe_buffer_bytes: usize,
    /// The same for a compaction of the archive.
    pub archive_dedupe_buffer_bytes: usize,
    /// `log.cleaner.io.buffer.load.factor`, 0 to 1.
    pub load_factor: f64,
    /// `log.cleaner.io.buffer.size`, for all threads together.
    pub io_buffer_bytes: usize,
    /// `log.cleaner.io.max.bytes.per.second`, for all threads together.
    pub io_max_bytes_per_second: f64,
}

/// The archive, for topics with `remote.storage.enable`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ArchiveConfig {
    /// `klamm.archive.url`; `None` if there is no archive.
    pub place: Option<ArchivePlace>,
    /// `klamm.archive.interval.ms`.
    pub interval: Duration,
    /// `klamm.archive.delete.delay.ms`.
    pub delete_delay: Duration,
    /// `klamm.archive.deleted.retention.ms`.
    pub deleted_retention: Duration,
    /// `klamm.archive.cache.bytes`; chosen by the kind of archive and the size of the disk if
    /// `None`.
    pub cache_bytes: Option<u64>,
    /// `remote.log.manager.copy.max.bytes.per.second`; no limit if `None`.
    pub copied_bytes_per_second: Option<u64>,
    /// `remote.log.manager.fetch.max.bytes.per.second`; no limit if `None`.
    pub read_bytes_per_second: Option<u64>,
    /// Limits of disk usage for archived topics.
    pub disk: DiskLimits,
    /// `remote.fetch.max.wait.ms`.
    pub fetch_wait: Duration,
    /// `remote.list.offsets.request.timeout.ms`.
    pub lookup_limit: Duration,
    /// `klamm.schema.registry.url`; `None` if there is none.
    pub registry: Option<RegistryConfig>,
    /// `klamm.schema.glue.enable`.
    pub has_glue_schemas: bool,
    /// `klamm.catalog.*`.
    pub catalogs: CatalogSettings,
    /// `klamm.catalog.ssl.*`.
    pub catalog_tls: ClientTls,
    /// `klamm.archive.lost.cluster`.
    pub lost_cluster: LostClusterPolicy,
}

impl ArchiveConfig {
    /// Whether the archive belongs to another cluster, and is only read.
    pub fn is_drill(&self) -> bool {
        self.lost_cluster == LostClusterPolicy::Drill
    }
}

/// The reaction of a new cluster to an archive that contains another cluster's data
/// (`klamm.archive.lost.cluster`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LostClusterPolicy {
    /// Wait for an operator to decide.
    Wait,
    /// Start, and leave that data untouched.
    Leave,
    /// Wait, and let a recovery serve that data without changing the archive.
    Drill,
}

/// Disk usage in percent from which archived topics are restricted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskLimits {
    /// `klamm.archive.disk.tight.percent`.
    pub tight: u32,
    /// `klamm.archive.disk.slow.percent`.
    pub slow: u32,
    /// `klamm.archive.disk.full.percent`.
    pub full: u32,
}

/// The location of the archive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ArchivePlace {
    /// In a directory that all brokers of the cluster share.
    Directory(PathBuf),
    /// In an S3 bucket.
    Bucket(Box<S3Settings>),
}

/// The thread that writes to the logs (`klamm.log.writer`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriterMode {
    /// The data plane; after a slow write, the log directory's own thread for a while.
    Auto,
    /// The data plane.
    Inline,
    /// One thread for each log directory.
    Offload,
}

/// Limits for client connections and requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NetworkConfig {
    /// `connections.max.idle.ms`; no limit if `None`.
    pub connections_max_idle: Option<Duration>,
    /// `klamm.request.receive.timeout.ms`; no limit if `None`.
    pub request_receive_timeout: Option<Duration>,
    /// The limits for the connections of all listeners together.
    pub connections: ConnectionLimit,
    /// The additional limits of each listener, by its name. Listeners for IPv4 and IPv6 with the
    /// same name share them.
    pub connections_of_listeners: BTreeMap<String, ConnectionLimit>,
    /// `max.connections.per.ip`.
    pub max_connections_per_ip: usize,
    /// `max.connections.per.ip.overrides`. The host names are resolved when the listeners start.
    pub max_connections_per_ip_overrides: BTreeMap<IpAddr, usize>,
    /// `num.network.threads`, or a number derived from the cores.
    pub workers: usize,
    /// `socket.request.max.bytes`.
    pub request_max_bytes: usize,
    /// `telemetry.max.bytes`.
    pub telemetry_max_bytes: usize,
    /// `queued.max.request.bytes`, or a limit derived from the memory.
    pub queued_max_request_bytes: usize,
    /// `klamm.queued.max.response.bytes`, or a limit derived from the memory.
    pub queued_max_response_bytes: usize,
    /// `klamm.requests.in.flight.max`, for each connection.
    pub requests_in_flight_max: usize,
    /// `socket.send.buffer.bytes`; the system's default if `None`.
    pub send_buffer_bytes: Option<usize>,
    /// `socket.receive.buffer.bytes`; the system's default if `None`.
    pub receive_buffer_bytes: Option<usize>,
    /// `socket.listen.backlog.size`.
    pub listen_backlog: i32,
    /// `sasl.server.max.receive.size`: the size of requests before a login, for each listener.
    pub login_max_bytes: Vec<usize>,
    /// `connection.failed.authentication.delay.ms`.
    pub failed_authentication_delay: Duration,
    /// `klamm.handshake.timeout.ms`.
    pub handshake_timeout: Duration,
}

/// Limits for the connections of the broker, or of one listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConnectionLimit {
    /// `max.connections`.
    pub open_max: usize,
    /// `max.connection.creation.rate`.
    pub new_per_second_max: u32,
}

/// Fetch requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchConfig {
    /// `fetch.max.bytes`.
    pub max_bytes: usize,
    /// `replica.selector.class`: whether consumers read from a replica in their rack.
    pub rack_aware: bool,
    /// `klamm.fetch.max.wait.ms`.
    pub max_wait: Duration,
    /// `max.incremental.fetch.session.cache.slots`.
    pub session_cache_slots: usize,
    /// `klamm.fetch.session.partitions.max`, for all sessions together.
    pub session_partitions_max: usize,
}

/// Produce requests and idempotent producers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProducerConfig {
    /// `producer.id.expiration.ms`.
    pub id_expiration: Duration,
    /// `producer.id.expiration.check.interval.ms`.
    pub id_expiration_check_interval: Duration,
    /// `klamm.produce.validate`.
    pub validation: ProduceValidation,
}

/// How thoroughly produced batches are checked (`klamm.produce.validate`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProduceValidation {
    /// The checksum, the header, and every record after decompression, as in Kafka.
    Records,
    /// Only the checksum and the header.
    Header,
}

/// The period over which client quotas are measured.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuotaConfig {
    /// `quota.window.num`.
    pub window_samples: u32,
    /// `quota.window.size.seconds`.
    pub window_length: Duration,
}

/// Consumer groups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupConfig {
    /// `group.initial.rebalance.delay.ms`.
    pub initial_rebalance_delay: Duration,
    /// `group.min.session.timeout.ms`.
    pub min_session_timeout: Duration,
    /// `group.max.session.timeout.ms`.
    pub max_session_timeout: Duration,
    /// `group.max.size`.
    pub max_size: usize,
    /// The defaults and bounds of the settings that groups can override.
    pub defaults: GroupDefaults,
    /// The other settings of consumer groups.
    pub consumer: ConsumerGroupConfig,
    /// The other settings of share groups.
    pub share: ShareGroupConfig,
    /// `group.streams.max.size`.
    pub streams_max_size: usize,
}

/// Share groups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShareGroupConfig {
    /// `group.share.max.size`.
    pub max_size: usize,
    /// `group.share.max.share.sessions`.
    pub max_sessions: usize,
    /// `errors.deadletterqueue.topic.name.prefix`.
    pub dead_letter_prefix: String,
    /// `errors.deadletterqueue.auto.create.topics.enable`.
    pub creates_dead_letter_topics: bool,
}

/// Groups of the consumer protocol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumerGroupConfig {
    /// `group.consumer.max.size`.
    pub max_size: usize,
    /// `group.consumer.assignors`, as the names that clients use; at least one.
    pub assignors: Vec<&'static str>,
    /// `group.consumer.migration.policy`: a valid one, in lower case.
    pub migration_policy: String,
    /// `group.consumer.regex.refresh.interval.ms`.
    pub regex_refresh_interval: Duration,
}

/// Committed offsets and the topic that holds them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OffsetsConfig {
    /// `offset.metadata.max.bytes`.
    pub metadata_max_bytes: usize,
    /// `offsets.commit.timeout.ms`.
    pub commit_timeout: Duration,
    /// `offsets.retention.minutes`.
    pub retention: Duration,
    /// `offsets.retention.check.interval.ms`.
    pub retention_check_interval: Duration,
    /// `offsets.topic.num.partitions`.
    pub topic_num_partitions: i32,
    /// `offsets.topic.replication.factor`, limited to the number of brokers.
    pub topic_replication_factor: i16,
    /// `offsets.topic.segment.bytes`.
    pub topic_segment_bytes: u32,
}

/// Transactions and the topic that holds them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionsConfig {
    /// `transaction.max.timeout.ms`.
    pub max_timeout: Duration,
    /// `transactional.id.expiration.ms`.
    pub id_expiration: Duration,
    /// `klamm.transactional.ids.max`.
    pub ids_max: usize,
    /// `transaction.partition.verification.enable`.
    pub verifies_partitions: bool,
    /// `add.partitions.to.txn.retry.backoff.max.ms`.
    pub enlist_wait: Duration,
    /// `transaction.state.log.num.partitions`.
    pub topic_num_partitions: i32,
    /// `transaction.state.log.replication.factor`, limited to the number of brokers.
    pub topic_replication_factor: i16,
    /// `transaction.state.log.segment.bytes`.
    pub topic_segment_bytes: u32,
}

/// The log of the process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiagnosticsConfig {
    /// `klamm.log.level`: a level, or levels for single modules, in lower case.
    pub log_level: String,
    /// `klamm.log.format`.
    pub log_format: LogFormat,
    /// `klamm.audit.log`; `None` for the log of the process.
    pub audit_log: Option<PathBuf>,
}

/// The form of log lines (`klamm.log.format`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogFormat {
    /// Text, with colours on a terminal.
    Text,
    /// One JSON object for each line.
    Json,
}
