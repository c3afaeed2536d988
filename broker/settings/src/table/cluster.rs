//! Settings for how brokers find each other and communicate.

use klamm_metadata::setting::{Kind, Setting, ValidValues, setting};

use super::{boolean, int, long, string, unset};

pub(super) const ROWS: &[Setting] = &[
    setting("klamm.seed.brokers", Kind::List, Some(""))
        .says("Addresses of other brokers of the cluster: `host:port` of their `klamm.peer.listener`, separated by commas. The broker's own address may be included, so that all brokers can use the same list. Names are resolved again at each attempt, and one name may stand for several brokers. Empty: the broker is a cluster of its own and opens no peer listener."),
    unset("controller.quorum.voters", Kind::String)
        .internal()
        .says("Kafka's list of `ID@host:port`. Unless `klamm.seed.brokers` is set, several entries [form a cluster](docker.md#several-brokers) through their controller listeners."),
    unset("controller.quorum.bootstrap.servers", Kind::String)
        .internal()
        .says("The same as a list of `host:port`."),
    unset("process.roles", Kind::String)
        .internal()
        .says("Every node of Klamm has both of Kafka's roles. Unless `klamm.seed.brokers` is set, a new node with only one of them is refused."),
    string("klamm.peer.listener", ":9192")
        .valid(ValidValues::NonEmpty)
        .says("Where the broker listens for other brokers, as `host:port`. An empty host means all addresses, port 0 any free port. Opened only if `klamm.seed.brokers` is set. Connections are encrypted and authenticated if `klamm.cluster.secret` is set; otherwise use a network that only brokers can reach."),
    string("klamm.peer.advertised", "")
        .says("Address that other brokers connect to, as `host:port`. Empty: the host of `klamm.peer.listener` or, if that means all addresses, of the first of `advertised.listeners`, and the port of the peer listener."),
    unset("klamm.cluster.secret", Kind::Password)
        .says("Lets brokers recognise each other, and encrypts their connections, and the users in the archive. All brokers need the same: the output of `openssl rand -base64 32`, or at least 32 hexadecimal digits, 22 characters of base64 or 52 of other text, without a comma. To replace it, restart the brokers with `new,old`, and then with `new`."),
    unset("klamm.peer.security", Kind::String)
        .valid(ValidValues::OneOf(&["open", "accept", "require"]))
        .says("Protection of the connections between brokers. `require`: encrypted, and only with brokers that have `klamm.cluster.secret`; the default if that is set. `accept`: the same, but unencrypted with brokers that do not support it yet; for the time until all have the secret. `open`: never encrypted, and anybody who reaches `klamm.peer.listener` can read and change everything; the default without a secret. Has to be set explicitly if clients are encrypted or authenticated, but brokers listen beyond this machine without a secret."),
    int("klamm.cluster.size", "-1")
        .valid(ValidValues::AtLeast(-1))
        .says("Number of brokers without data that have to meet before they found a new cluster. -1 is the number of entries in `klamm.seed.brokers`; set it if one name stands for several brokers. Has no effect on brokers with data, or if a cluster exists already."),
    unset("replica.selector.class", Kind::Class)
        .valid(ValidValues::OneOf(&["org.apache.kafka.common.replica.RackAwareReplicaSelector", "org.apache.kafka.common.replica.LeaderSelector"]))
        .says("Which replica consumers with a `client.rack` read from. `org.apache.kafka.common.replica.RackAwareReplicaSelector`: one in their rack that is in sync, if there is one (KIP-392). Otherwise the leader."),
    setting("leader.replication.throttled.rate", Kind::Long, None)
        .internal()
        .at_once()
        .says("Maximum bytes per second that this broker sends when logs are copied from the replicas in `leader.replication.throttled.replicas` (KIP-73). New replicas, and those that were away for long, copy a log; normal replication is not limited. Set by `kafka-reassign-partitions --throttle`."),
    setting("follower.replication.throttled.rate", Kind::Long, None)
        .internal()
        .at_once()
        .says("The same for logs that this broker receives, and `follower.replication.throttled.replicas`."),
    setting("replica.alter.log.dirs.io.max.bytes.per.second", Kind::Long, None)
        .internal()
        .at_once()
        .says("Maximum bytes per second that this broker copies between its log directories when replicas move (KIP-113). Set by `kafka-reassign-partitions --replica-alter-log-dirs-throttle`."),
    long("replica.lag.time.max.ms", "30000")
        .valid(ValidValues::AtLeast(1))
        .says("How long a follower may lag behind its leader before it is out of sync. A follower on an unreachable broker is out of sync at once. Clients see the replicas in sync (`kafka-topics.sh --under-replicated-partitions`), and `acks=all` never waits for the others. Elections do not depend on it."),
    int("klamm.metadata.voters", "3")
        .valid(ValidValues::Between(1, 7))
        .says("Maximum number of brokers that vote on the cluster's metadata. A majority of them has to run to create or change topics. The actual number is odd and at most the number of brokers; all others follow."),
    long("klamm.metadata.voter.replacement.ms", "300000")
        .valid(ValidValues::AtLeast(-1))
        .says("How long a metadata voter may be unreachable before another broker gets its vote, if one is available and a majority agrees. The replaced broker follows when it is back. -1 means never."),
    unset("klamm.balance", Kind::String)
        .valid(ValidValues::OneOf(&["on", "repair", "off"]))
        .at_once()
        .says("Which replicas the controller moves by itself. `repair`: those on lost brokers, on disks above `klamm.balance.disk.percent`, and those that share a rack or a machine needlessly. `on`: also evens out the brokers' shares, for example when one was added. `off`: none. Drains and removals work in every mode. The default is `on`, but `repair` in a cluster that was founded below `klamm.version` 10."),
    long("klamm.balance.delay.ms", "600000")
        .valid(ValidValues::AtLeast(0))
        .at_once()
        .says("How long a broker has to be more than 10 % off its share before balancing starts by itself."),
    int("klamm.balance.disk.percent", "80")
        .valid(ValidValues::Between(10, 100))
        .at_once()
        .says("Share of a broker's disk space above which replicas move to other brokers. No drain fills a disk beyond it; a repair may use 90 %."),
    long("klamm.broker.dead.ms", "900000")
        .valid(ValidValues::AtLeast(-1))
        .at_once()
        .says("How long a broker may be unreachable before its replicas are rebuilt on other brokers. It stays registered, and may return. Nothing is rebuilt while more than a third of the brokers is away, or a whole rack with several. -1 means never."),
    long("klamm.move.bytes.per.second", "67108864")
        .valid(ValidValues::PositiveOrNoLimit)
        .at_once()
        .says("Maximum bytes per second that one broker copies for reassignments, including drains and balancing. Replacing the replica of an unreachable broker may use twice as much. Kafka's throttles apply as well. -1 means no limit."),
    boolean("auto.leader.rebalance.enable", "true")
        .says("Whether preferred leaders take over again automatically after they return. Otherwise use `kafka-leader-election.sh --election-type preferred`."),
    long("klamm.leader.restore.delay.ms", "12000")
        .valid(ValidValues::AtLeast(0))
        .says("How long a broker has to be reachable before it gets its preferred partitions back, and how long after its start other replicas are elected first. Clients avoid a broker that refused them: librdkafka waits up to 10 s (`reconnect.backoff.max.ms`) and would not find the leader meanwhile."),
];
