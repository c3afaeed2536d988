//! What may differ between Apache Kafka and Klamm, with the reasons.

/// A known difference. The test fails if it no longer occurs.
pub(super) struct KnownDifference {
    pub(super) api: &'static str,
    /// The names of the fields that lead to the value. If elements of arrays have their keys in
    /// brackets, this is about a single value.
    pub(super) path: &'static str,
    /// Kafka's value; `None` for any.
    pub(super) kafka: Option<&'static str>,
    /// Klamm's value; `None` for any.
    pub(super) klamm: Option<&'static str>,
    pub(super) reason: &'static str,
}

/// Known differences.
pub(super) const KNOWN: &[KnownDifference] = &[
    known(
        "ApiVersions",
        "apiKeys",
        None,
        Some("null"),
        "Klamm does not serve all APIs yet",
    ),
    known(
        "ApiVersions",
        "apiKeys.minVersion",
        None,
        Some("0"),
        OLD_VERSIONS,
    ),
    known(
        "ApiVersions",
        "apiKeys.minVersion",
        Some("2"),
        Some("1"),
        OLD_VERSIONS,
    ),
    known("ApiVersions", "supportedFeatures", None, None, FEATURES),
    known("ApiVersions", "finalizedFeatures", None, None, FEATURES),
    // Records.
    known(
        "Fetch",
        "responses.partitions.abortedTransactions",
        Some("[]"),
        Some("null"),
        "of partitions with an error. Clients treat both as none",
    ),
    known(
        "Fetch",
        "responses.partitions.errorCode",
        Some("3"),
        Some("6"),
        FOLLOWERS,
    ),
    known(
        "Fetch",
        "responses.partitions.errorCode",
        Some("100"),
        Some("6"),
        FOLLOWERS,
    ),
    known("Fetch", "nodeEndpoints", Some("null"), None, FOLLOWERS),
    known(
        "OffsetForLeaderEpoch",
        "topics.partitions.endOffset",
        Some("1"),
        Some("0"),
        "the request asks for epoch 0, in which Klamm has no records",
    ),
    // Topics and settings.
    known(
        "Metadata",
        "topics[~-auto].errorCode",
        Some("3"),
        Some("0"),
        CREATED,
    ),
    known(
        "Metadata",
        "topics[~-auto].partitions[0]",
        Some("null"),
        None,
        CREATED,
    ),
    known(
        "CreateTopics",
        "topics.configs",
        Some("null"),
        None,
        "Klamm has more settings",
    ),
    known(
        "CreateTopics",
        "topics.configs.value",
        Some("9223372036854775807"),
        Some("1000"),
        "the defaults are different",
    ),
    known(
        "CreateTopics",
        "topics.configs.configSource",
        Some("3"),
        Some("5"),
        MIN_ISR,
    ),
    known(
        "AlterConfigs",
        "responses.errorCode",
        Some("40"),
        Some("0"),
        MIN_ISR,
    ),
    // The cluster.
    known("DescribeQuorum", "nodes.listeners", None, None, QUORUM),
    known(
        "DescribeQuorum",
        "topics.partitions.currentVoters.replicaDirectoryId",
        None,
        None,
        QUORUM,
    ),
];

const OLD_VERSIONS: &str = "Klamm also serves the versions of Kafka 3.9 that Kafka 4 has removed";
const FEATURES: &str = "the features have their own names and levels";
const FOLLOWERS: &str =
    "Klamm's brokers do not replicate with this request, so it refuses followers";
const CREATED: &str = "Kafka creates the topic after the response";
const MIN_ISR: &str =
    "Kafka gives new clusters a setting min.insync.replicas, and refuses to remove it";
const QUORUM: &str =
    "Klamm has no separate listeners for controllers, and its directories have ids";

/// The beginning of names that only Kafka has: its topic for transactions.
pub(super) const ABSENT: &str = "__transaction_state";

const fn known(
    api: &'static str,
    path: &'static str,
    kafka: Option<&'static str>,
    klamm: Option<&'static str>,
    reason: &'static str,
) -> KnownDifference {
    KnownDifference {
        api,
        path,
        kafka,
        klamm,
        reason,
    }
}

/// Fields whose values are not compared, in all responses or, with its name, in those of one API;
/// with the reason. Numbers below the given one and empty texts say that there is no value. They are
/// compared.
pub(super) const HIDDEN: &[(&str, i64, &str)] = &[
    ("port", 1, "each broker has its own"),
    ("clusterId", 1, "random"),
    ("memberId", 1, "random"),
    ("leader", 1, "the id of a member"),
    ("sessionId", 1, "random"),
    ("producerId", 0, "random"),
    (
        "leaderEpoch",
        0,
        "begins with 0 in Kafka, and with 1 in Klamm, which uses Raft's terms",
    ),
    ("hmac", 1, "random"),
    ("tokenId", 1, "random"),
    ("issueTimestampMs", 1, "the time of the request"),
    ("expiryTimestampMs", 1, "the time of the request"),
    ("maxTimestampMs", 1, "the time of the request"),
    ("issueTimestamp", 1, "the time of the request"),
    ("expiryTimestamp", 1, "the time of the request"),
    ("maxTimestamp", 1, "the time of the request"),
    ("clientInstanceId", 1, "random"),
    ("subscriptionId", i64::MIN, "random"),
    ("logDir", 1, "each broker has its own"),
    ("totalBytes", 1, "of the disk"),
    ("usableBytes", 1, "of the disk"),
    ("finalizedFeaturesEpoch", 0, COUNTS_RECORDS),
    ("DescribeQuorum.highWatermark", 0, COUNTS_RECORDS),
    ("DescribeQuorum.logEndOffset", 0, COUNTS_RECORDS),
    ("lastFetchTimestamp", 1, "the time of the request"),
    ("lastCaughtUpTimestamp", 1, "the time of the request"),
];

const COUNTS_RECORDS: &str = "counts the records of the metadata log";
