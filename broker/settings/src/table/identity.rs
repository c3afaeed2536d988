//! Settings for the broker's id, listeners and log directories, and for the creation of topics.

use klamm_metadata::setting::{Kind, Setting, Synonym, ValidValues, setting};

use super::{boolean, int, string, unset};

/// The broker's id can be given under either name.
const NODE_ID: &[Synonym] = &[Synonym::same("node.id"), Synonym::same("broker.id")];

const NO_POLICY: &str = "Java classes are not supported, and starting without the policy would allow what it forbids: leave it unset";

pub(super) const ROWS: &[Setting] = &[
    unset("node.id", Kind::Int)
        .valid(ValidValues::AtLeast(0))
        .synonyms(NODE_ID)
        .says("The broker's number. If not set, the cluster assigns one, or 1 for a single broker; a broker with data keeps its number."),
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
        .says("Where the broker listens for clients: `NAME://host:port`, separated by commas. An empty host or 0.0.0.0 means all addresses, port 0 any free port. (Kafka listens on all addresses by default.) A listener named in `controller.listener.names` serves no clients."),
    unset("advertised.listeners", Kind::List)
        .says("Addresses that clients connect to, in the same form and with the same names as `listeners`, which is the default. Clients have to be able to reach them."),
    setting(
        "listener.security.protocol.map",
        Kind::String,
        Some("SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT"),
    )
    .says("Security protocol of each listener name, as `NAME:PROTOCOL` pairs."),
    setting("controller.listener.names", Kind::List, Some(""))
        .says("Listeners for Kafka's controllers. They serve no clients. With several `controller.quorum.voters`, the first is the default of `klamm.peer.listener`."),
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
        .says("Names of providers, whose values replace `${NAME:path:key}` and `${NAME:key}` in other settings when the broker starts. See [secrets](security.md#secrets-in-settings)."),
    unset("config.providers.*", Kind::String)
        .says("The class of a provider (`config.providers.NAME.class`): Kafka's `FileConfigProvider`, `DirectoryConfigProvider` or `EnvVarConfigProvider`, each with the prefix `org.apache.kafka.common.config.provider.`, and its parameter `param.allowed.paths` or `param.allowlist.pattern`."),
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
        .says("Whether a topic that requests more replicas than there are brokers gets one for each broker instead of an error. For development with programs that insist on three replicas."),
    int("klamm.partitions.max", "-1")
        .valid(ValidValues::AtLeast(-1))
        .at_once()
        .says("Maximum number of partitions in the cluster. More are refused with `POLICY_VIOLATION`; existing ones stay, and `__consumer_offsets` is always created. -1 limits the replicas on each broker instead, by half of its open files (five for each replica) and `vm.max_map_count` (two for each), at most 20,000. (Kafka has no limit.)"),
    int("max.request.partition.size.limit", "2000")
        .valid(ValidValues::AtLeast(1))
        .says("Maximum number of partitions in one DescribeTopicPartitions response."),
    string("klamm.admin.listener", "127.0.0.1:9644")
        .says("Where the admin port serves metrics, health checks and the archive's commands over HTTP, as `host:port`. An empty host means all addresses, port 0 any free port, and an empty value closes it. It has TLS if `listener.name.admin.ssl.keystore.location` is set. If a configured port is in use, the broker does not start; if the default port is in use, it warns and continues without."),
    string("klamm.admin.metrics", "restricted")
        .valid(ValidValues::OneOf(&["restricted", "open"]))
        .says("Who may read metrics from other machines if there is an authorizer: users with the permission Describe on the cluster, or, with `open`, everybody."),
    setting("klamm.http.listeners", Kind::List, Some("127.0.0.1:8080"))
        .says("Where the [web console](console.md) and its HTTP API are served, as `host:port`, separated by commas. An empty host means all addresses, port 0 any free port, and an empty value turns the console off. They have TLS if `listener.name.http.ssl.keystore.location` is set. If a configured port is in use, the broker does not start; if the default port is in use, it warns and continues without."),
    setting("klamm.http.host.names", Kind::List, Some(""))
        .says("Further host names under which browsers may open a console without TLS, such as that of a proxy. IP addresses, `localhost`, the machine's name and the hosts of its listeners always work. Other names are rejected, because any web site could point its own name at the console."),
    setting("klamm.http.trusted.proxies", Kind::List, Some(""))
        .says("The addresses or ranges, such as `10.0.1.0/28`, of [proxies](console.md#behind-a-proxy) in front of the console or of `klamm.ingest.listeners`. Their headers `X-Forwarded-For` and `X-Forwarded-Proto` say who the client is, and whether it has TLS."),
    string("klamm.log.level", "info")
        .valid(ValidValues::NonEmpty)
        .says("Log level: `off`, `error`, `warn`, `info`, `debug` or `trace`, or levels by module such as `info,klamm_storage=debug`."),
    string("klamm.log.format", "text")
        .valid(ValidValues::OneOf(&["text", "json"]))
        .says("Format of log lines: text, or one JSON object for each line."),
];
