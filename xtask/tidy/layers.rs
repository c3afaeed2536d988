//! Which crates may depend on which. Dependencies point in one direction:
//! `broker → {replication, coordinator, metadata, protocol, tiering, storage} → model`, and `broker
//! → s3 → tiering`.
//!
//! THINK TWICE before you extend this table, because each new line removes a boundary: a pure crate
//! that links tokio can no longer run in the simulation, and a crate that uses another pure crate
//! can no longer be understood alone. A new dependency needs its reason in `docs/development/design/`.

use std::collections::BTreeSet;

use crate::tree::{assert_none, files};
use crate::workspace::{Member, members};

/// The workspace's crates that each crate may use.
const MAY_USE: &[(&str, &[&str])] = &[
    ("klamm-model", &[]),
    ("klamm-properties", &[]),
    ("klamm-admin-api", &[]),
    ("klamm-protocol", &["klamm-model"]),
    // Only its tests use the simulation tools, the crate itself does not (see below).
    ("klamm-replication", &["klamm-model", "klamm-simulation"]),
    ("klamm-simulation", &["klamm-replication"]),
    ("klamm-coordinator", &["klamm-model"]),
    ("klamm-metadata", &["klamm-model"]),
    (
        "klamm-operations",
        &["klamm-admin-api", "klamm-metadata", "klamm-model"],
    ),
    ("klamm-identity", &["klamm-model", "klamm-properties"]),
    ("klamm-storage", &["klamm-model", "klamm-properties"]),
    // A setting may name an object store; the rules for topic settings are metadata.
    (
        "klamm-settings",
        &[
            "klamm-identity",
            "klamm-metadata",
            "klamm-model",
            "klamm-properties",
            "klamm-tiering",
        ],
    ),
    // Connects a replica to its log, and follows the metadata's assignments.
    (
        "klamm-partition",
        &[
            "klamm-metadata",
            "klamm-model",
            "klamm-replication",
            "klamm-storage",
        ],
    ),
    (
        "klamm-data-plane",
        &[
            "klamm-identity",
            "klamm-metadata",
            "klamm-model",
            "klamm-partition",
            "klamm-protocol",
            "klamm-replication",
            "klamm-settings",
            "klamm-storage",
        ],
    ),
    // Keeps Parquet away from everything that does not need tables.
    (
        "klamm-archive",
        &[
            "klamm-admin-api",
            "klamm-data-plane",
            "klamm-metadata",
            "klamm-model",
            "klamm-partition",
            "klamm-protocol",
            "klamm-settings",
            "klamm-storage",
            "klamm-table",
            "klamm-tiering",
        ],
    ),
    ("klamm-tiering", &["klamm-model", "klamm-storage"]),
    // The S3 store is a separate crate because it brings an SDK: crates that use only klamm-tiering
    // need not build it.
    ("klamm-s3", &["klamm-test-support", "klamm-tiering"]),
    ("klamm-schema", &["klamm-model"]),
    (
        "klamm-table",
        &["klamm-model", "klamm-schema", "klamm-tiering"],
    ),
    ("klamm-view", &[]),
    // Decodes the records of clients and of the coordinators.
    (
        "klamm-search",
        &[
            "klamm-coordinator",
            "klamm-model",
            "klamm-schema",
            "klamm-view",
        ],
    ),
    // Needs the data plane's certificates, and the address ranges of ACLs for trusted proxies.
    (
        "klamm-http",
        &["klamm-data-plane", "klamm-metadata", "klamm-model"],
    ),
    // Uses the data plane's sockets and frames, but never its state.
    (
        "klamm-gateway",
        &[
            "klamm-data-plane",
            "klamm-http",
            "klamm-identity",
            "klamm-metadata",
            "klamm-model",
            "klamm-protocol",
            "klamm-search",
            "klamm-settings",
            "klamm-view",
        ],
    ),
    // A normal Kafka client, independent of the broker. Both read Java's files with the same code.
    (
        "klamm-cli",
        &[
            "klamm-admin-api",
            "klamm-coordinator",
            "klamm-identity",
            "klamm-model",
            "klamm-properties",
            "klamm-storage",
            "klamm-view",
        ],
    ),
    (
        "klamm-broker",
        &[
            "klamm-admin-api",
            "klamm-archive",
            "klamm-cli",
            "klamm-coordinator",
            "klamm-data-plane",
            "klamm-gateway",
            "klamm-http",
            "klamm-identity",
            "klamm-metadata",
            "klamm-model",
            "klamm-operations",
            "klamm-partition",
            "klamm-protocol",
            "klamm-replication",
            "klamm-s3",
            "klamm-settings",
            "klamm-storage",
            "klamm-table",
            "klamm-tiering",
        ],
    ),
    (
        "klamm-xtask",
        &["klamm-broker", "klamm-protocol", "klamm-settings"],
    ),
    ("klamm-test-attribute", &[]),
    ("klamm-test-support", &[]),
    (
        "klamm-tests",
        &[
            "klamm-archive",
            "klamm-broker",
            "klamm-coordinator",
            "klamm-data-plane",
            "klamm-identity",
            "klamm-metadata",
            "klamm-model",
            "klamm-operations",
            "klamm-partition",
            "klamm-protocol",
            "klamm-replication",
            "klamm-search",
            "klamm-settings",
            "klamm-simulation",
            "klamm-storage",
            "klamm-test-support",
            "klamm-tiering",
        ],
    ),
    (
        "klamm-benches",
        &[
            "klamm-broker",
            "klamm-cli",
            "klamm-coordinator",
            "klamm-metadata",
            "klamm-model",
            "klamm-protocol",
            "klamm-replication",
            "klamm-storage",
            "klamm-table",
            "klamm-test-support",
            "klamm-tiering",
        ],
    ),
];

/// External crates that only some crates may use directly.
const HOMES: &[(&str, &[&str])] = &[
    (
        "kafka-protocol",
        &["klamm-protocol", "klamm-tests", "klamm-benches"],
    ),
    ("raft", &["klamm-replication"]),
    ("slog", &["klamm-replication"]),
    ("memmap2", &["klamm-storage"]),
    // The interface of object storage is async, and its SDK runs on tokio.
    (
        "tokio",
        &[
            "klamm-archive",
            "klamm-broker",
            "klamm-data-plane",
            "klamm-gateway",
            "klamm-http",
            "klamm-s3",
            "klamm-tiering",
            "klamm-tests",
            "klamm-benches",
        ],
    ),
    (
        "socket2",
        &[
            "klamm-broker",
            "klamm-data-plane",
            "klamm-gateway",
            "klamm-tests",
            "klamm-benches",
        ],
    ),
    ("clap", &["klamm-broker", "klamm-cli", "klamm-benches"]),
    ("hyper", &["klamm-broker", "klamm-gateway", "klamm-http"]),
    (
        "hyper-util",
        &["klamm-broker", "klamm-gateway", "klamm-http"],
    ),
    (
        "http-body-util",
        &["klamm-broker", "klamm-gateway", "klamm-http"],
    ),
    ("prometheus-client", &["klamm-broker"]),
    ("rdkafka", &["klamm-cli", "klamm-tests", "klamm-benches"]),
    ("hdrhistogram", &["klamm-cli"]),
    ("openssl-src", &[]),
    ("parquet", &["klamm-table"]),
    ("prost", &["klamm-schema"]),
    ("prost-types", &["klamm-schema"]),
    ("protox-parse", &["klamm-schema"]),
    ("aws-config", &["klamm-s3"]),
    ("aws-credential-types", &["klamm-s3"]),
    ("aws-sdk-s3", &["klamm-s3"]),
    ("aws-smithy-http-client", &["klamm-s3"]),
    ("aws-smithy-types", &["klamm-s3"]),
];

/// Crates that perform no IO and know no clock, thread or randomness.
const PURE: &[&str] = &[
    "klamm-admin-api",
    "klamm-model",
    "klamm-properties",
    "klamm-protocol",
    "klamm-replication",
    "klamm-coordinator",
    "klamm-metadata",
    "klamm-operations",
    "klamm-identity",
    "klamm-schema",
    "klamm-search",
    "klamm-view",
];

/// Crates that must not be linked with a pure crate, not even indirectly.
const NEVER_LINKED_WITH_PURE: &[&str] = &[
    "async-std",
    "aws-config",
    "aws-sdk-s3",
    "hyper",
    "memmap2",
    "mio",
    "reqwest",
    "rustix",
    "smol",
    "socket2",
    "tokio",
    "tracing-subscriber",
];
/// Crates that must not be linked with klamm-storage, which is independent of consensus.
const NEVER_LINKED_WITH_STORAGE: &[&str] = &["raft"];
/// Crates that must not be linked with synchronous crates, even if these use files.
const NEVER_LINKED_WITH_SYNCHRONOUS: &[&str] = &[
    "async-std",
    "aws-config",
    "aws-sdk-s3",
    "hyper",
    "mio",
    "reqwest",
    "socket2",
    "tokio",
];

#[test]
fn crates_depend_only_as_the_table_says() {
    let mut findings = Vec::new();
    for member in members() {
        let Some((_, allowed)) = MAY_USE.iter().find(|(name, _)| *name == member.name) else {
            findings.push(format!("{} is missing in the table", member.name));
            continue;
        };
        let house = member
            .dependencies
            .iter()
            .filter(|name| name.starts_with("klamm-"));
        // Ignore the crate's own name: a dev-dependency of a crate on itself enables its test
        // features.
        for used in house.filter(|name| **name != member.name && !allowed.contains(&name.as_str()))
        {
            findings.push(format!("{} must not use {used}", member.name));
        }
    }
    assert_none(&findings, "dependencies point one way, towards klamm-model");
}

#[test]
fn external_crates_stay_in_their_home() {
    let mut findings = Vec::new();
    for member in members() {
        for (external, homes) in HOMES {
            if member.dependencies.contains(*external) && !homes.contains(&member.name.as_str()) {
                findings.push(format!("{} must not use {external}", member.name));
            }
        }
    }
    assert_none(&findings, "some crates have one home");
}

#[test]
fn pure_crates_link_nothing_that_performs_io() {
    let mut findings = Vec::new();
    for member in members() {
        let forbidden = match member.name.as_str() {
            name if PURE.contains(&name) => NEVER_LINKED_WITH_PURE,
            "klamm-storage" => {
                findings.extend(links(&member, NEVER_LINKED_WITH_STORAGE));
                NEVER_LINKED_WITH_SYNCHRONOUS
            }
            "klamm-partition" => NEVER_LINKED_WITH_SYNCHRONOUS,
            _ => continue,
        };
        findings.extend(links(&member, forbidden));
    }
    assert_none(
        &findings,
        "pure crates know no IO, clock, thread, randomness or runtime",
    );
}

#[test]
fn the_broker_library_does_not_use_the_command_line() {
    // `Cargo.toml` cannot restrict a dependency to the binary.
    const BINARY: [&str; 2] = ["broker/src/main.rs", "broker/src/cli.rs"];
    let findings: Vec<_> = files(&[".rs"])
        .iter()
        .filter(|file| file.path.starts_with("broker/src/"))
        .filter(|file| !BINARY.contains(&file.path.as_str()))
        .filter(|file| file.text.contains("klamm_cli") || file.text.contains("clap::"))
        .map(|file| file.path.clone())
        .collect();
    assert_none(&findings, "only the binary may link librdkafka");
}

#[test]
fn nothing_depends_on_tests_or_benches() {
    let mut findings = Vec::new();
    for member in members() {
        for leaf in ["klamm-tests", "klamm-benches"] {
            if member.dependencies.contains(leaf) {
                findings.push(format!("{} must not use {leaf}", member.name));
            }
        }
    }
    assert_none(&findings, "tests and benches are leaves");
}

#[test]
fn only_tests_and_benches_link_the_tools_for_tests() {
    let members = members();
    let others = members.iter().filter(|one| one.name != "klamm-benches");
    let findings: Vec<_> = others
        .flat_map(|member| links(member, &["klamm-simulation", "klamm-test-support"]))
        .collect();
    assert_none(&findings, "tools for tests are only dev-dependencies");
}

#[test]
fn all_crates_of_the_table_exist() {
    let existing: BTreeSet<_> = members().into_iter().map(|member| member.name).collect();
    let findings: Vec<_> = MAY_USE
        .iter()
        .filter(|(name, _)| !existing.contains(*name))
        .map(|(name, _)| format!("{name} does not exist"))
        .collect();
    assert_none(&findings, "the table matches the workspace");
}

fn links(member: &Member, forbidden: &[&str]) -> Vec<String> {
    forbidden
        .iter()
        .filter(|name| member.linked.contains(**name))
        .map(|name| format!("{} links {name}", member.name))
        .collect()
}
