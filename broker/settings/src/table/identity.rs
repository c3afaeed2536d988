//! Settings for the broker's id, listeners and log directories, and for the creation of topics.

use klamm_metadata::setting::{Kind, Setting, Synonym, ValidValues, setting};

use super::{boolean, int, string, unset};

/// The broker's id can be given under either name.
const NODE_ID: &[Synonym] = &[Synonym::same("node.id"), Synonym::same("broker.id")];

const NO_POLICY: &str = "leave this setting unset, because Klamm cannot run Java classes and could not enforce the policy";

pub(super) const ROWS: &[Setting] = &[
    unset("node.id", Kind::Int)
        .valid(ValidValues::AtLeast(0))
        .synonyms(NODE_ID)
        .says("The broker's id. If you set no id, the cluster assigns one, and a single broker uses 1. A broker that already has data keeps its id."),
    int("broker.id", "-1")
        .valid(ValidValues::AtLeast(-1))
        .synonyms(&[Synonym::same("broker.id")])
        .says("The old name of `node.id`. -1 means not set."),
    unset("broker.rack", Kind::String)
        .valid(ValidValues::NonEmpty)
        .says("Location of the broker, such as its availability zone. Replicas are spread over racks, and consumers can read from a replica nearby."),
    unset("log.dirs", Kind::List)
        .says("Data directories, separated by commas."),
    setting("log.dir", Kind::String, Some("klamm-data"))
        .valid(ValidValues::NonEmpty)
        .says("Data directory, if `log.dirs` is not set. (Kafka's default is in `/tmp`.)"),
    setting("listeners", Kind::List, Some("PLAINTEXT://127.0.0.1:9092"))
        .says("Addresses on which the broker listens for clients, as a comma-separated list of `NAME://host:port`. An empty host or 0.0.0.0 means all addresses. Port 0 means any free port. Listeners named in `controller.listener.names` do not serve clients. (Kafka listens on all addresses by default.)"),
    unset("advertised.listeners", Kind::List)
        .says("Addresses that the broker tells clients to connect to. Clients must be able to reach these addresses. Use the same format and listener names as in `listeners`. Defaults to the value of `listeners`."),
    setting(
        "listener.security.protocol.map",
        Kind::String,
        Some("SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT"),
    )
    .says("Security protocol of each listener name, as `NAME:PROTOCOL` pairs."),
    setting("controller.listener.names", Kind::List, Some(""))
        .says("Names of the controller listeners in a Kafka configuration. These listeners do not serve clients. If `controller.quorum.voters` has several entries, `klamm.peer.listener` defaults to the first controller listener."),
    string("security.inter.broker.protocol", "PLAINTEXT")
        .ignored("klamm.cluster.secret encrypts the connections between brokers")
        .says("Security protocol between brokers."),
    unset("create.topic.policy.class.name", Kind::Class)
        .default_only(NO_POLICY)
        .says("Class that validates new topics."),
    unset("alter.config.policy.class.name", Kind::Class)
        .default_only(NO_POLICY)
        .says("Class that validates changes of settings."),
    setting("config.providers", Kind::List, Some(""))
        .says("Names of the configuration providers. At startup, the broker replaces the placeholders `${NAME:path:key}` and `${NAME:key}` in other settings with values from the provider NAME. See [secrets](security.md#secrets-in-settings)."),
    unset("config.providers.*", Kind::String)
        .says("Class and parameters of a configuration provider. Set `config.providers.NAME.class` to `FileConfigProvider`, `DirectoryConfigProvider` or `EnvVarConfigProvider`, prefixed with `org.apache.kafka.common.config.provider.`. The supported parameters are `param.allowed.paths` and `param.allowlist.pattern`."),
    boolean("remote.log.storage.system.enable", "false")
        .ignored("topics with remote.storage.enable are archived to klamm.archive.url")
        .says("Kafka's switch for remote storage."),
    boolean("auto.create.topics.enable", "true")
        .says("Whether a topic is created when a client first uses it."),
    boolean("delete.topic.enable", "true")
        .says("Whether topics can be deleted."),
    int("num.partitions", "1")
        .valid(ValidValues::AtLeast(1))
        .says("Default number of partitions of a new topic."),
    int("default.replication.factor", "1")
        .valid(ValidValues::Between(1, 32_767))
        .says("Default number of replicas of a new topic."),
    boolean("klamm.replication.factor.clamp", "false")
        .says("Whether to cap a new topic's replication factor at the number of brokers, instead of returning an error. This helps in development, with applications that insist on three replicas."),
    boolean("klamm.reassign.two.replicas.enable", "false")
        .at_once()
        .says("Whether Kafka's tools and topic managers may reduce a partition to [two replicas](clusters.md#two-replicas), which both have to be running. `klamm reassign` may always do that."),
    int("klamm.partitions.max", "-1")
        .valid(ValidValues::AtLeast(-1))
        .at_once()
        .says("Maximum number of partitions in the cluster. Requests for more partitions fail with `POLICY_VIOLATION`. The limit does not affect existing partitions or the creation of `__consumer_offsets`. With -1, each broker can hold as many replicas as its system limits allow, up to 20,000. A replica needs five open files and two memory mappings (`vm.max_map_count`). Replicas may use half of the open-file limit. (Kafka has no limit.)"),
    int("max.request.partition.size.limit", "2000")
        .valid(ValidValues::AtLeast(1))
        .says("Maximum number of partitions in one DescribeTopicPartitions response."),
    string("klamm.admin.listener", "127.0.0.1:9644")
        .says("Address of the admin port, as `host:port`. This HTTP port serves metrics, health checks and administrative commands. An empty host means all addresses, and port 0 means any free port. An empty value disables the port. To enable TLS, set `listener.name.admin.ssl.keystore.location`. If you set a port that is in use, the broker does not start. If the default port is in use, the broker logs a warning and runs without an admin port."),
    string("klamm.admin.metrics", "restricted")
        .valid(ValidValues::OneOf(&["restricted", "open"]))
        .says("Controls access to the metrics from other machines when ACLs are enabled. `restricted` requires the Describe permission on the cluster. `open` allows everyone."),
    setting("klamm.http.listeners", Kind::List, Some("127.0.0.1:8080"))
        .says("Addresses of the [web console](console.md) and the HTTP API, as a comma-separated list of `host:port`. An empty host means all addresses, and port 0 means any free port. An empty value disables the console. To enable TLS, set `listener.name.http.ssl.keystore.location`. If you set a port that is in use, the broker does not start. If the default port is in use, the broker logs a warning and runs without a console."),
    setting("klamm.http.host.names", Kind::List, Some(""))
        .says("Additional host names that browsers may use to open the console without TLS, for example a proxy's name. IP addresses, `localhost`, the machine's name and the listeners' host names always work. Other names are rejected, because a malicious web site could point its own DNS name at the console."),
    setting("klamm.http.trusted.proxies", Kind::List, Some(""))
        .says("Addresses of the [proxies](console.md#behind-a-proxy) in front of the console, the schema registry or `klamm.ingest.listeners`. You can use ranges such as `10.0.1.0/28`. The broker trusts these proxies to report the client's address in `X-Forwarded-For`, and the client's use of TLS in `X-Forwarded-Proto`."),
    setting("klamm.registry.listeners", Kind::List, Some("127.0.0.1:8081"))
        .says("Addresses of the [schema registry](schemas.md), as a comma-separated list of `host:port`. An empty host means all addresses, and port 0 means any free port. An empty value closes the port. To enable TLS, set `listener.name.registry.ssl.keystore.location`. If you set a port that is in use, the broker does not start. The default port stays closed if it is in use, or if the cluster has [another registry](schemas.md#keep-another-registry)."),
    string("klamm.log.level", "info")
        .valid(ValidValues::NonEmpty)
        .says("Log level: `off`, `error`, `warn`, `info`, `debug` or `trace`, or levels by module such as `info,klamm_storage=debug`."),
    string("klamm.log.format", "text")
        .valid(ValidValues::OneOf(&["text", "json"]))
        .says("Format of log lines: text, or one JSON object for each line."),
];
