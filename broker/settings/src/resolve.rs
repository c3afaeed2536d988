//! Converts the layers of text settings to typed values. This is the only place where setting names
//! meet fields.

mod archive;
mod coordinators;
mod ingest;
mod network;
mod relay;
mod security;

use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use klamm_identity::cluster::ClusterSecrets;
use klamm_metadata::setting::{NetworkRacks, Setting, Value};
use klamm_metadata::{BalanceMode, BrokerLayers, ConfigSource, TopicConfig};
use klamm_model::BrokerId;

use super::ZoneConfig;
use super::listeners::{ListenerSettings, host_and_port};
use super::registry::{REGISTRY_LISTENER, RegistryListeners};
use super::typed::{
    ADMIN_LISTENER, AdminListener, BalanceConfig, BrokerConfig, CleanerConfig, ClusterConfig,
    DiagnosticsConfig, FetchConfig, HTTP_LISTENER, HttpListeners, IdentityConfig, Listener,
    LogConfig, LogFormat, PeerSecurity, ProduceValidation, ProducerConfig, QuotaConfig,
    ThrottleConfig, TopicCreationConfig, WriterMode,
};
use super::{IngestConfig, InitialUsers, MemoryBudget, SecurityConfig, Settings, SettingsConflict};

/// Finds values in the layers. A name without a row is a bug in Klamm.
struct Resolver<'a> {
    layers: BrokerLayers<'a>,
}

/// Resolves all settings. Their texts have been checked against the table before.
pub(super) fn resolve(
    settings: &Settings,
    layers: BrokerLayers<'_>,
) -> Result<BrokerConfig, SettingsConflict> {
    let config = resolve_with(settings, layers, listeners(layers)?)?;
    relay::check_default(&config)?;
    Ok(config)
}

/// The listeners for clients, the admin port, and the ports of the console and for devices.
type Listeners = (
    Vec<Listener>,
    Option<AdminListener>,
    HttpListeners,
    IngestConfig,
);

/// Resolves the listeners.
pub(super) fn listeners(layers: BrokerLayers<'_>) -> Result<Listeners, SettingsConflict> {
    let resolver = Resolver { layers };
    let listeners = resolver.listeners()?;
    let admin = resolver.admin(&listeners)?;
    let http = resolver.http(&listeners)?;
    let ingest = resolver.ingest(&listeners)?;
    Ok((listeners, admin, http, ingest))
}

/// Resolves everything but the listeners.
pub(super) fn resolve_with(
    settings: &Settings,
    layers: BrokerLayers<'_>,
    (listeners, admin, http, ingest): Listeners,
) -> Result<BrokerConfig, SettingsConflict> {
    let r = Resolver { layers };
    let archive = r.archive()?;
    let network = r.network(&listeners)?;
    let relay = r.relay(&archive, &network)?;
    let topic_defaults = TopicConfig::defaults(&layers)
        .with_remote_storage(archive.place.is_some())
        .with_relay_store(relay.place.is_some())
        .with_external_registry(archive.registry.is_some())
        .with_rest_catalog(archive.catalogs.rest.is_some());
    Ok(BrokerConfig {
        settings: settings.clone(),
        identity: r.identity()?,
        tokens: r.tokens(),
        authorizer: r.authorizer()?.map(Arc::new),
        cluster: r.cluster(&listeners)?,
        network,
        listeners,
        balance: r.balance(),
        throttles: r.throttles(),
        topics: r.topic_creation(),
        topic_defaults: Arc::new(topic_defaults),
        log: r.log(),
        memory: r.memory(),
        cleaner: r.cleaner(),
        archive,
        relay,
        zones: r.zones(),
        fetch: r.fetch(),
        producers: r.producers(),
        quotas: r.quotas(),
        groups: r.groups()?,
        offsets: r.offsets(),
        transactions: r.transactions(),
        diagnostics: r.diagnostics()?,
        admin,
        http,
        ingest,
        push: r.push()?,
        mirror_bytes_per_second: r.number("klamm.mirror.bytes.per.second").unsigned_abs(),
        mirrors_use_aws_role: r.flag("klamm.mirror.aws.role.enable"),
    })
}

impl Resolver<'_> {
    fn identity(&self) -> Result<IdentityConfig, SettingsConflict> {
        let fixed = self.layers.fixed;
        if let (Some(node), Some(broker)) = (fixed.get("node.id"), fixed.get("broker.id"))
            && node.trim() != broker.trim()
        {
            let node = node.clone();
            let broker = broker.clone();
            return Err(SettingsConflict::TwoNodeIds { node, broker });
        }
        let node_id = self.optional("node.id").map(|value| BrokerId(int(&value)));
        let rack = self.optional("broker.rack").map(|value| value.to_string());
        Ok(IdentityConfig {
            node_id,
            rack,
            log_dirs: self.log_dirs()?,
            secrets: (self.optional("klamm.cluster.secret"))
                .and_then(|text| ClusterSecrets::parse(&text.to_string()).ok()),
            initial_users: self
                .optional("klamm.initial.users")
                .map(|value| value.to_string())
                .filter(|value| !value.is_empty())
                .map(InitialUsers::new),
        })
    }

    fn log_dirs(&self) -> Result<Vec<PathBuf>, SettingsConflict> {
        let dirs = match self.optional("log.dirs") {
            Some(Value::List(dirs)) => dirs,
            _ => vec![self.text("log.dir")],
        };
        let mut unique = dirs.clone();
        unique.sort_unstable();
        unique.dedup();
        if dirs.is_empty() || unique.len() < dirs.len() || dirs.iter().any(String::is_empty) {
            return Err(SettingsConflict::LogDirs(dirs.join(",")));
        }
        Ok(dirs.into_iter().map(PathBuf::from).collect())
    }

    fn listeners(&self) -> Result<Vec<Listener>, SettingsConflict> {
        let advertised = self
            .optional("advertised.listeners")
            .map(|_| self.list("advertised.listeners"));
        let mut listeners = ListenerSettings {
            listeners: &self.list("listeners"),
            advertised: advertised.as_deref(),
            protocols: &self.text("listener.security.protocol.map"),
            of_controllers: &self.list("controller.listener.names"),
        }
        .resolve(|name, protocol| self.security(name, protocol))?;
        for listener in listeners
            .iter_mut()
            .filter(|l| l.advertised_host.is_empty())
        {
            listener.advertised_host = machine_name();
        }
        Ok(listeners)
    }

    fn throttles(&self) -> ThrottleConfig {
        let rate = |name| match self.optional(name) {
            Some(Value::Number(rate)) => u64::try_from(rate).ok(),
            _ => None,
        };
        ThrottleConfig {
            leader: rate("leader.replication.throttled.rate"),
            follower: rate("follower.replication.throttled.rate"),
            between_dirs: rate("replica.alter.log.dirs.io.max.bytes.per.second"),
            moves: rate("klamm.move.bytes.per.second"),
        }
    }

    fn balance(&self) -> BalanceConfig {
        let mode = self.optional("klamm.balance").map(|mode| mode.to_string());
        let mut modes = BalanceMode::ALL.into_iter();
        BalanceConfig {
            mode: modes.find(|known| mode.as_deref() == Some(known.name())),
            delay: self.millis("klamm.balance.delay.ms"),
            disk_percent: u8::try_from(self.number("klamm.balance.disk.percent")).unwrap_or(100),
            dead_after: self.millis_or_never("klamm.broker.dead.ms"),
        }
    }

    fn cluster(
        &self,
        of_clients: &[super::Listener],
    ) -> Result<Option<ClusterConfig>, SettingsConflict> {
        let address = |setting, text: &str| {
            let parsed = host_and_port(text).map(|(host, port)| (host.to_owned(), port));
            parsed.ok_or_else(|| SettingsConflict::PeerAddress {
                setting,
                text: text.to_owned(),
            })
        };
        let seeds = self.list("klamm.seed.brokers");
        if seeds.is_empty() {
            return Ok(None);
        }
        let seeds: Vec<_> = seeds
            .iter()
            .map(|seed| address("klamm.seed.brokers", seed))
            .collect::<Result<_, _>>()?;
        let advertised = self.text("klamm.peer.advertised");
        let listener = address("klamm.peer.listener", &self.text("klamm.peer.listener"))?;
        Ok(Some(ClusterConfig {
            security: self.peer_security(&listener.0, of_clients)?,
            listener,
            advertised: match advertised.as_str() {
                "" => None,
                given => Some(address("klamm.peer.advertised", given)?),
            },
            size: match self.number("klamm.cluster.size") {
                1.. => self.size("klamm.cluster.size"),
                _ => seeds.len(),
            },
            replica_lag_max: self.millis("replica.lag.time.max.ms"),
            metadata_voters: self.size("klamm.metadata.voters"),
            voter_replacement_after: self.millis_or_never("klamm.metadata.voter.replacement.ms"),
            restores_leaders: self.flag("auto.leader.rebalance.enable"),
            settled_after: self.millis("klamm.leader.restore.delay.ms"),
            seeds,
        }))
    }

    /// `host` is that of the listener for brokers.
    fn peer_security(
        &self,
        host: &str,
        of_clients: &[super::Listener],
    ) -> Result<PeerSecurity, SettingsConflict> {
        let text = |name| self.optional(name).map(|value| value.to_string());
        let secrets = text("klamm.cluster.secret").filter(|secrets| !secrets.is_empty());
        let secrets = secrets.map(|secrets| ClusterSecrets::parse(&secrets));
        let mode = text("klamm.peer.security");
        match (mode.as_deref(), secrets.transpose()?) {
            (Some("open"), _) => Ok(PeerSecurity::Open),
            (Some("accept"), Some(secrets)) => Ok(PeerSecurity::Accept(secrets)),
            (_, Some(secrets)) => Ok(PeerSecurity::Require(secrets)),
            (Some(mode), None) => Err(SettingsConflict::NoClusterSecret(mode.to_owned())),
            (None, None) => {
                let is_secured =
                    |listener: &&super::Listener| listener.security != SecurityConfig::default();
                match of_clients.iter().find(is_secured) {
                    Some(clients) if !is_loopback(host) => {
                        Err(SettingsConflict::OpenPeerListener {
                            peers: self.text("klamm.peer.listener"),
                            clients: clients.name.clone(),
                        })
                    }
                    _ => Ok(PeerSecurity::Open),
                }
            }
        }
    }

    fn topic_creation(&self) -> TopicCreationConfig {
        TopicCreationConfig {
            num_partitions: self.int("num.partitions"),
            default_replication_factor: self.short("default.replication.factor"),
            partitions_max: usize::try_from(self.number("klamm.partitions.max")).ok(),
            clamp_replication_factor: self.flag("klamm.replication.factor.clamp"),
            allows_two_replicas: self.flag("klamm.reassign.two.replicas.enable"),
            archives_new_topics: self.flag("klamm.archive.new.topics.enable"),
            auto_create: self.flag("auto.create.topics.enable"),
            delete_enabled: self.flag("delete.topic.enable"),
            described_partitions_max: self.size("max.request.partition.size.limit"),
        }
    }

    fn log(&self) -> LogConfig {
        LogConfig {
            flush_scheduler_interval: self.millis("log.flush.scheduler.interval.ms"),
            recovery_point_checkpoint_interval: self
                .millis("log.flush.offset.checkpoint.interval.ms"),
            log_start_checkpoint_interval: self
                .millis("log.flush.start.offset.checkpoint.interval.ms"),
            high_watermark_checkpoint_interval: self
                .millis("replica.high.watermark.checkpoint.interval.ms"),
            metadata_snapshot_bytes: self.size("klamm.metadata.snapshot.bytes") as u64,
            retention_check_interval: self.millis("log.retention.check.interval.ms"),
            initial_task_delay: self.millis("log.initial.task.delay.ms"),
            check_bytes_per_second: Some(self.size("klamm.log.check.bytes.per.second") as u64)
                .filter(|rate| *rate > 0),
            flush_bytes: self.size("klamm.flush.bytes") as u64,
            writer: match self.text("klamm.log.writer").as_str() {
                "inline" => WriterMode::Inline,
                "offload" => WriterMode::Offload,
                _ => WriterMode::Auto,
            },
        }
    }

    fn memory(&self) -> MemoryBudget {
        match self.number("klamm.memory.bytes") {
            -1 => MemoryBudget::of_process(),
            given => MemoryBudget::new(clamp(given)),
        }
    }

    /// The size of a buffer. Its share of the memory limits the default, but not a size that was set.
    fn buffer_size(&self, name: &str, share_bytes: usize) -> usize {
        match self.layers.broker_value_and_source(self.row(name)) {
            Some((_, ConfigSource::Default)) => self.size(name).min(share_bytes),
            _ => self.size(name),
        }
    }

    fn cleaner(&self) -> CleanerConfig {
        let memory = self.memory();
        let key_bytes = |share| self.buffer_size("log.cleaner.dedupe.buffer.size", share);
        CleanerConfig {
            enabled: self.flag("log.cleaner.enable"),
            threads: self.size("log.cleaner.threads"),
            backoff: self.millis("log.cleaner.backoff.ms"),
            dedupe_buffer_bytes: key_bytes(memory.compaction_key_bytes()),
            archive_dedupe_buffer_bytes: key_bytes(memory.archive_key_bytes()),
            load_factor: self.real("log.cleaner.io.buffer.load.factor"),
            io_buffer_bytes: self.size("log.cleaner.io.buffer.size"),
            io_max_bytes_per_second: self.real("log.cleaner.io.max.bytes.per.second"),
        }
    }

    fn zones(&self) -> ZoneConfig {
        ZoneConfig {
            client_racks: NetworkRacks::parse(&self.text("klamm.client.racks")).unwrap_or_default(),
            price: self.real("klamm.zone.price"),
        }
    }

    fn fetch(&self) -> FetchConfig {
        FetchConfig {
            max_bytes: self.size("fetch.max.bytes"),
            rack_aware: self
                .optional("replica.selector.class")
                .is_some_and(|class| class.to_string().ends_with("RackAwareReplicaSelector")),
            max_wait: self.millis("klamm.fetch.max.wait.ms"),
            session_partitions_max: self.size("klamm.fetch.session.partitions.max"),
            session_cache_slots: self.size("max.incremental.fetch.session.cache.slots"),
        }
    }

    fn producers(&self) -> ProducerConfig {
        ProducerConfig {
            id_expiration: self.millis("producer.id.expiration.ms"),
            id_expiration_check_interval: self.millis("producer.id.expiration.check.interval.ms"),
            validation: match self.text("klamm.produce.validate").as_str() {
                "header" => ProduceValidation::Header,
                _ => ProduceValidation::Records,
            },
        }
    }

    fn quotas(&self) -> QuotaConfig {
        QuotaConfig {
            window_samples: u32::try_from(self.number("quota.window.num")).unwrap_or(u32::MAX),
            window_length: Duration::from_secs(self.size("quota.window.size.seconds") as u64),
        }
    }

    fn admin(&self, of_clients: &[Listener]) -> Result<Option<AdminListener>, SettingsConflict> {
        const NAME: &str = "klamm.admin.listener";
        let text = self.text(NAME);
        if text.is_empty() {
            return Ok(None);
        }
        let Some((host, port)) = host_and_port(&text) else {
            return Err(SettingsConflict::AdminListener(text));
        };
        Ok(Some(AdminListener {
            host: host.to_owned(),
            port,
            is_given: self.layers.fixed.contains_key(NAME),
            tls: self.http_tls(ADMIN_LISTENER, of_clients)?,
            has_open_metrics: self.text("klamm.admin.metrics") == "open",
        }))
    }

    fn http(&self, of_clients: &[Listener]) -> Result<HttpListeners, SettingsConflict> {
        const NAME: &str = "klamm.http.listeners";
        let address = |text: String| match host_and_port(&text) {
            Some((host, port)) => Ok((host.to_owned(), port)),
            None => Err(SettingsConflict::HttpListener(text)),
        };
        let addresses = self.list(NAME).into_iter().map(address);
        let proxy = |text: String| {
            let is_address = text.contains('/') || text.parse::<std::net::IpAddr>().is_ok();
            let host = klamm_metadata::acl::Host::parse(&text).ok();
            host.filter(|_| is_address)
                .ok_or(SettingsConflict::TrustedProxy(text))
        };
        let proxies = self
            .list("klamm.http.trusted.proxies")
            .into_iter()
            .map(proxy);
        Ok(HttpListeners {
            trusted_proxies: proxies.collect::<Result<_, _>>()?,
            addresses: addresses.collect::<Result<_, _>>()?,
            host_names: self.list("klamm.http.host.names"),
            is_given: self.layers.fixed.contains_key(NAME),
            tls: self.http_tls(HTTP_LISTENER, of_clients)?,
            registry: self.registry_listeners(of_clients)?,
        })
    }

    fn registry_listeners(
        &self,
        of_clients: &[Listener],
    ) -> Result<RegistryListeners, SettingsConflict> {
        const NAME: &str = "klamm.registry.listeners";
        let address = |text: String| match host_and_port(&text) {
            Some((host, port)) => Ok((host.to_owned(), port)),
            None => Err(SettingsConflict::RegistryListener(text)),
        };
        Ok(RegistryListeners {
            addresses: self
                .list(NAME)
                .into_iter()
                .map(address)
                .collect::<Result<_, _>>()?,
            is_given: self.layers.fixed.contains_key(NAME),
            tls: self.http_tls(REGISTRY_LISTENER, of_clients)?,
        })
    }

    fn diagnostics(&self) -> Result<DiagnosticsConfig, SettingsConflict> {
        let log_level = checked_log_level(&self.text("klamm.log.level"))?;
        let log_format = match self.text("klamm.log.format").as_str() {
            "json" => LogFormat::Json,
            _ => LogFormat::Text,
        };
        let audit_log = self.text("klamm.audit.log");
        Ok(DiagnosticsConfig {
            log_level,
            log_format,
            audit_log: (!audit_log.is_empty()).then(|| audit_log.into()),
        })
    }

    /// The values of a setting with the prefix of this listener; the first one wins.
    fn texts_of_listener(&self, listener: &str, name: &str) -> impl Iterator<Item = &String> {
        let name = name_of_listener(listener, name);
        let layers = [
            self.layers.dynamic,
            self.layers.dynamic_default,
            self.layers.fixed,
        ];
        layers.into_iter().filter_map(move |layer| layer.get(&name))
    }

    fn row(&self, name: &str) -> &'static Setting {
        let row = self.layers.table.get(name);
        row.expect("every setting that is resolved has a row: a test resolves them all")
    }

    fn optional(&self, name: &str) -> Option<Value> {
        self.layers.broker_value(self.row(name))
    }

    fn value(&self, name: &str) -> Value {
        self.optional(name)
            .expect("only settings with a default are asked for without `optional`")
    }

    fn number(&self, name: &str) -> i64 {
        match self.value(name) {
            Value::Number(number) => number,
            other => panic!("a setting is not a number setting={name} value={other}"),
        }
    }

    fn int(&self, name: &str) -> i32 {
        int(&self.value(name))
    }

    fn short(&self, name: &str) -> i16 {
        i16::try_from(self.number(name)).unwrap_or(i16::MAX)
    }

    fn size(&self, name: &str) -> usize {
        clamp(self.number(name))
    }

    fn millis(&self, name: &str) -> Duration {
        Duration::from_millis(self.size(name) as u64)
    }

    /// `None` for -1.
    fn millis_or_never(&self, name: &str) -> Option<Duration> {
        u64::try_from(self.number(name))
            .ok()
            .map(Duration::from_millis)
    }

    fn real(&self, name: &str) -> f64 {
        match self.value(name) {
            Value::Real(real) => real,
            other => unreachable!("{name} is a double, not {other}"),
        }
    }

    fn flag(&self, name: &str) -> bool {
        self.value(name) == Value::Boolean(true)
    }

    fn text(&self, name: &str) -> String {
        self.value(name).to_string()
    }

    fn list(&self, name: &str) -> Vec<String> {
        match self.value(name) {
            Value::List(list) => list,
            other => vec![other.to_string()],
        }
    }
}

/// The name of a setting with the prefix of a listener, in which Kafka writes names in lower case.
pub(super) fn name_of_listener(listener: &str, name: &str) -> String {
    format!("listener.name.{}.{name}", listener.to_lowercase())
}

/// Checks a log level, or levels by module, and returns it in lower case without spaces.
pub(crate) fn checked_log_level(text: &str) -> Result<String, SettingsConflict> {
    const LEVELS: &[&str] = &["off", "error", "warn", "info", "debug", "trace"];
    let text = text.to_ascii_lowercase();
    let parts: Vec<&str> = text.split(',').map(str::trim).collect();
    let is_level = |part: &&str| {
        let level = part.rsplit_once('=').map_or(*part, |(_, level)| level);
        LEVELS.contains(&level)
    };
    if !parts.iter().all(is_level) {
        return Err(SettingsConflict::LogLevel(text.trim().to_owned()));
    }
    Ok(parts.join(","))
}

/// Whether only this machine can connect to a listener on this host.
pub fn is_loopback(host: &str) -> bool {
    let address = host.parse::<IpAddr>();
    host.eq_ignore_ascii_case("localhost") || address.is_ok_and(|address| address.is_loopback())
}

/// The host name that a broker advertises if it listens on every address, as in Kafka.
pub(crate) fn machine_name() -> String {
    let system = rustix::system::uname();
    let name = system.nodename().to_string_lossy();
    let hosts = crate::read_text("/etc/hosts".as_ref()).unwrap_or_default();
    // Only a pod itself can resolve its short name. In a StatefulSet, the kubelet also lists the full one.
    let prefix = format!("{name}.");
    let of_pod = hosts
        .split_whitespace()
        .find(|host| host.starts_with(&prefix) && host.contains(".svc."));
    of_pod.unwrap_or(&name).to_owned()
}

fn clamp(number: i64) -> usize {
    usize::try_from(number).unwrap_or(if number < 0 { 0 } else { usize::MAX })
}

fn int(value: &Value) -> i32 {
    match value {
        Value::Number(number) => i32::try_from(*number).unwrap_or(i32::MAX),
        other => panic!("a setting is not a number value={other}"),
    }
}
