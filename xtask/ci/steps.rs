//! The table of steps. Each lane runs its steps in this order.

use crate::command::words;
use crate::job::{Job, built_binary};
use crate::outcome::Outcome;
use crate::packages::{
    ARM64_COMPILER, CHROMIUM, CURL, EXT4, FAKETIME, FONT, FONT_EMOJI, GIT, GO, IP, JAVA, JQ, KCAT,
    LOGGERS, MAVEN, MMDEBSTRAP, MOSQUITTO, MOSQUITTO_CLIENTS, NFT, NGINX, NODE, OPENSSL, PIP,
    PROMTOOL, PYTHON, Package, QEMU, RPM, STRACE, SYSTEMD, UTIL_LINUX, VALGRIND,
};
use crate::step::Lane::{Alone, Background, Main, Side};
use crate::step::Scope::{Always, Full, Named, Short};
use crate::step::Work::{Check, Function, Target, Tests};
use crate::step::{Step, step};
use crate::{executables, licences, prerequisites, python, sizes};

/// The step for which all steps with packages wait.
pub(crate) const PREREQUISITES: &str = "prerequisites";

const BUILD: &[&str] = &["build"];
const BUILD_AND_S3: &[&str] = &["build", "versitygw"];

const JAVA_AND_PYTHON: &[Package] = &[JAVA, MAVEN, PYTHON, UTIL_LINUX, OPENSSL];
const ALL_CLIENTS: &[Package] = &[JAVA, MAVEN, PYTHON, UTIL_LINUX, OPENSSL, GO, NODE, KCAT];
const BROWSER: &[Package] = &[NODE, CHROMIUM, FONT, FONT_EMOJI, UTIL_LINUX];
const BROWSER_AND_PROXY: &[Package] =
    &[NODE, CHROMIUM, FONT, FONT_EMOJI, UTIL_LINUX, NGINX, OPENSSL];

/// All steps. A step depends only on earlier ones.
#[rustfmt::skip]
pub(crate) const STEPS: &[Step] = &[
    step(PREREQUISITES, Always, Side, Function(prerequisites::install))
        .what("downloads the tools of the other steps; with --install, also system packages"),
    step("build", Always, Main, Function(executables::compile))
        .what("compiles the binary, with its assertions, and all tests"),
    // Checks of the sources.
    step("fmt", Always, Side, Function(format))
        .what("rustfmt has nothing to change"),
    step("python", Always, Side, Function(python::check))
        .what("ruff finds nothing in the Python of the tests")
        .needs(&[PIP]),
    step("licences", Always, Side, Function(licences::check))
        .what("licences, bans, sources and advisories of all dependencies (cargo deny)")
        .needs(&[PIP]),
    step("versitygw", Full, Side, Function(prerequisites::versitygw))
        .what("builds an S3 server")
        .needs(&[GO]),
    step("tidy", Always, Side, Target("tidy", ""))
        .what("dependency directions, vocabulary, links, crate headers")
        .after(BUILD)
        .needs(&[GIT]),
    // One of these two is first in its lane, so that clippy does not take the target directory from `build`.
    step("simulation-short", Short, Background, Function(short_simulation))
        .what("the simulations with fewer seeds, and without planted faults")
        .after(BUILD),
    step("simulation", Full, Background, Target("simulation", ""))
        .what("brokers and clusters in virtual time, with faults")
        .after(BUILD),
    step("doctests", Full, Background, Tests("cargo test --workspace --doc"))
        .what("the examples in the documentation")
        .after(BUILD),
    step("clippy", Always, Background, Check(CLIPPY))
        .what("no warning, and no banned method outside the edge files"),
    step("clippy-openssl", Full, Background, Check(CLIPPY_OF_OPENSSL))
        .what("no warning in the replacement of openssl-sys, which is outside the workspace"),
    step("docs", Full, Background, Function(documentation))
        .what("the documentation builds without a warning"),
    step("simulation-long", Full, Background, Function(long_simulation))
        .what("whole clusters with more seeds")
        .after(BUILD),
    step("release", Full, Background, Check("cargo build --release"))
        .what("compiles the release binary"),
    step("static", Full, Background, Function(static_binary))
        .what("links the release binary statically, for the image")
        .after(&["release"]),
    step("unit", Always, Main, Function(unit_tests))
        .what("unit, property and fuzz tests, and simulations of one crate")
        .after(BUILD),
    // Real clients.
    step("clients", Always, Side, Function(|job| install(job, "comparison java-new confluent-kafka")))
        .what("installs Apache Kafka, its Java client and librdkafka")
        .after(BUILD)
        .needs(JAVA_AND_PYTHON)
        .download(DOWNLOAD_KAFKA),
    step("all-clients", Full, Side, Function(|job| install(job, "")))
        .what("installs all other clients")
        .after(&["clients"])
        .needs(ALL_CLIENTS),
    step("cluster-short", Short, Main, Target("process", STORM))
        .what("three brokers in network namespaces lose nothing in a storm of faults")
        .after(BUILD)
        .uses(&[UTIL_LINUX, IP, NFT, FAKETIME]),
    step("conformance-short", Short, Main, Target("conformance", MAIN_CASES_WITH_LOGINS))
        .what("groups, codecs and full speed of Java's client and librdkafka, on three brokers with SASL_SSL")
        .after(&["clients"]),
    step("conformance-sasl", Full, Main, Target("conformance", THREE_WITH_LOGINS))
        .what("Java's client and librdkafka against three brokers, with SASL_SSL")
        .after(&["clients"]),
    step("comparison-short", Short, Main, Target("conformance", "comparison"))
        .what("Klamm and Apache Kafka respond alike to seeded sequences of requests")
        .after(&["clients"]),
    step("comparison", Full, Main, Function(long_comparison))
        .what("the comparison with Apache Kafka, with more seeds")
        .after(&["clients"]),
    // Late, because its tests are the most sensitive to the load of the side lane.
    step("process", Always, Main, Target("process", "--skip s3_bucket"))
        .what("the binary from outside: settings, signals, kills, full disks, Kafka's quirks")
        .after(BUILD)
        .uses(&[UTIL_LINUX, IP, STRACE, FAKETIME, CURL]),
    // Short cases of the suites below.
    step("archive-short", Short, Side, Tests(ARCHIVE_IN_PYTHON))
        .what("an archive in a directory, data of earlier releases, and the OpenAPI document")
        .after(BUILD)
        .needs(&[PYTHON, UTIL_LINUX])
        .download("python3 tests/archive --list"),
    step("pipeline-short", Short, Side, Tests(PIPELINE_IN_PYTHON))
        .what("curl, boto3 and Paho write; a function, a table and a replay get their records")
        .after(BUILD)
        .needs(&[PYTHON, UTIL_LINUX, CURL, OPENSSL])
        .download("python3 tests/pipeline --list"),
    step("mirror-short", Short, Side, Tests(MIRRORS_OF_KLAMM))
        .what("a second cluster follows the first, is promoted, and gives back")
        .after(BUILD)
        .needs(&[PYTHON, UTIL_LINUX])
        .download("python3 tests/mirror --list"),
    step("relay-short", Short, Side, Tests("python3 tests/relay changes_its_mode"))
        .what("a topic is replicated through a directory, while its mode and its leader change")
        .after(BUILD)
        .needs(&[PYTHON, UTIL_LINUX])
        .download("python3 tests/relay --list"),
    step("schemas-short", Short, Side, Tests("python3 tests/schemas"))
        .what("Apache Avro, protoc and a JSON validator agree with the rules for schemas")
        .after(BUILD)
        .needs(JAVA_AND_PYTHON)
        .download("python3 tests/schemas --list"),
    step("registry-short", Short, Side, Tests(REGISTRY_WITHOUT_GO))
        .what("serializers for Python and JavaScript read each other; ids survive the kill of a leader")
        .after(BUILD)
        .needs(&[PYTHON, NODE, UTIL_LINUX])
        .download("python3 tests/registry --list"),
    step("tables-short", Short, Side, Target("process", ONE_TABLE))
        .what("DuckDB reads the table of a broker that is killed")
        .after(BUILD)
        .needs(&[PYTHON, UTIL_LINUX]),
    step("console-short", Short, Side, Tests("node tests/console/run.js enlarged types:"))
        .what("the web console manages a topic in Chromium; its types")
        .after(BUILD)
        .needs(BROWSER)
        .download("node tests/console/run.js --list"),
    step("packages-short", Short, Side, Tests(PACKAGES_WITHOUT_TOOLS))
        .what("the script for packages checks its arguments and finds all licences; alerts and their documents agree")
        .after(BUILD)
        .needs(&[PYTHON])
        .download("python3 tests/deploy/packages --list"),
    step("deploy-short", Short, Side, Tests("python3 tests/deploy/aws shellcheck form_one_cluster"))
        .what("the scripts for AWS form a cluster with a fake of its services")
        .after(BUILD)
        .needs(&[PYTHON, CURL, JQ, UTIL_LINUX])
        .download("python3 tests/deploy/aws --list"),
    step("tutorial-short", Short, Side, Tests("python3 tests/tutorial short"))
        .what("the commands of the tutorial print what it shows, without Java and Go")
        .after(BUILD)
        .needs(&[PYTHON, PIP, UTIL_LINUX, IP]),
    // Whole suites.
    step("bucket", Full, Main, Target("bucket", ""))
        .what("an S3 bucket fulfils the contract of an object store")
        .after(BUILD_AND_S3)
        .needs(&[OPENSSL, UTIL_LINUX]),
    step("process-s3", Full, Main, Target("process", "s3_bucket"))
        .what("the binary with an S3 server that fails")
        .after(BUILD_AND_S3),
    step("accidents", Full, Main, Function(all_accidents))
        .what("every accident to every file of a stopped broker, while another broker is behind")
        .after(BUILD),
    step("engines", Full, Main, Target("engines", "--test-threads 4"))
        .what("query engines read tables as the crate writes them")
        .after(BUILD)
        .needs(&[PYTHON, JAVA, MAVEN]),
    step("tables", Full, Main, Target("process", "tables --test-threads 4"))
        .what("DuckDB reads tables as the binary writes them")
        .after(BUILD_AND_S3)
        .needs(&[PYTHON]),
    step("archive", Full, Main, Tests(ARCHIVE))
        .what("the promises of an archive, checked with programs of others")
        .after(BUILD_AND_S3)
        .needs(JAVA_AND_PYTHON)
        .download("python3 tests/archive --list"),
    // These two steps run one test at a time: brokers merge with a low priority, so other tests would delay the merges.
    // As a single step, they would come close to the lane's time limit.
    step("merges", Full, Main, Tests("python3 tests/archive --jobs 1 commits. frozen_leader. large_files. skipping."))
        .what("merges keep each row once while leaders fail; merged files reach their full size, and filters skip them")
        .after(BUILD_AND_S3)
        .needs(JAVA_AND_PYTHON)
        .download("python3 tests/archive --list"),
    step("merges-engines", Full, Main, Tests("python3 tests/archive --jobs 1 engines. shared_table."))
        .what("engines read and change an Iceberg table while brokers are killed and files are merged")
        .after(BUILD_AND_S3)
        .needs(JAVA_AND_PYTHON)
        .download("python3 tests/archive --list"),
    step("pipeline", Full, Main, Tests("python3 tests/pipeline"))
        .what("devices write over HTTP, MQTT and AWS's APIs; push delivery calls services and functions")
        .after(BUILD)
        .needs(&[PYTHON, UTIL_LINUX, CURL, OPENSSL, NODE, JAVA, MAVEN, GO, MOSQUITTO, MOSQUITTO_CLIENTS, LOGGERS])
        .download("python3 tests/pipeline --list"),
    step("mirror", Full, Main, Tests("python3 tests/mirror --jobs 2 --skip operating."))
        .what("applications move from Apache Kafka and back while brokers are killed; logins; a standby")
        .after(BUILD)
        .needs(&[PYTHON, UTIL_LINUX, OPENSSL, JAVA, MAVEN])
        .download("python3 tests/mirror --list"),
    step("mirror-operator", Full, Main, Tests("python3 tests/mirror --jobs 2 operating."))
        .what("mirror commands in a seeded order keep the guarantees, while applications run and brokers are killed")
        .after(BUILD)
        .needs(&[PYTHON, UTIL_LINUX, OPENSSL, JAVA, MAVEN])
        .download("python3 tests/mirror --list"),
    step("schemas", Full, Main, Tests("env KLAMM_SCHEMA_PAIRS=100000 python3 tests/schemas"))
        .what("Apache Avro, protoc and a JSON validator agree with the rules for schemas, in more cases")
        .after(BUILD)
        .needs(JAVA_AND_PYTHON)
        .download("python3 tests/schemas --list"),
    step("registry", Full, Main, Tests("python3 tests/registry"))
        .what("four clients share the schema registry through kills, ACLs, recoveries and mirrors")
        .after(BUILD)
        .needs(&[PYTHON, NODE, GO, UTIL_LINUX, OPENSSL])
        .download("python3 tests/registry --list"),
    step("console", Full, Main, Tests("node tests/console/run.js"))
        .what("the web console in Chromium: tasks, bad input, accessibility, screenshots; its types")
        .after(BUILD_AND_S3)
        .needs(BROWSER_AND_PROXY)
        .download("node tests/console/run.js --list"),
    conformance("conformance", ONE_BROKER).what("real clients and Kafka's tools against one broker"),
    conformance("conformance-3", THREE_BROKERS).what("real clients against three brokers"),
    conformance("conformance-groups", GROUPS).what("consumer, share and streams groups; their assignors beside Kafka's"),
    conformance("conformance-busy", BUSY).what("the other clients at full speed against three brokers"),
    conformance("conformance-tls", OVER_TLS).what("real clients with certificates, over TLS"),
    conformance("conformance-logins", WITH_LOGINS)
        .what("real clients that log in over TLS, and their permissions"),
    conformance("conformance-plain", WITHOUT_TLS).what("real clients that log in without TLS"),
    Step { has_exclusions: true, ..conformance("upstream", "--jobs 2 sarama-suite franz-go-suite flink") }
        .what("the tests of franz-go and Sarama, and Flink's exactly-once sink, against three brokers"),
    step("packages", Full, Main, Tests("python3 tests/deploy/packages"))
        .what("the packages install and run; the alerts fire when they should")
        .after(BUILD)
        .needs(&[PYTHON, GO, GIT])
        .uses(&[SYSTEMD, CURL, RPM, PROMTOOL])
        .download("python3 tests/deploy/packages --list"),
    step("deploy", Full, Main, Tests("python3 tests/deploy/aws"))
        .what("the templates for AWS pass their linters; the scripts work with a fake of its services")
        .after(BUILD)
        .needs(&[PYTHON, CURL, JQ, UTIL_LINUX, OPENSSL, GIT])
        .uses(&[GO])
        .download("python3 tests/deploy/aws --list"),
    step("tutorial", Full, Main, Tests("python3 tests/tutorial"))
        .what("the commands of the tutorial print what it shows")
        .after(BUILD)
        .needs(&[PYTHON, PIP, UTIL_LINUX, IP, JAVA, MAVEN, GO]),
    step("memory", Full, Main, Target("process", "binary::memory::full_size"))
        .what("a compaction of 7 million keys and tables of 300 MB fit into 128 MiB")
        .after(BUILD)
        .uses(&[UTIL_LINUX]),
    step("docker", Full, Alone, Function(|job| with_image(job, "python3 tests/deploy/docker")))
        .what("the image runs Compose files for Klamm and for Kafka, and Testcontainers, in a real engine")
        .after(&["static"])
        .needs(&[PYTHON, UTIL_LINUX, IP, OPENSSL])
        .uses(&[MMDEBSTRAP, JAVA, MAVEN, NODE, GO])
        .download("python3 tests/deploy/docker --list"),
    step("kubernetes", Full, Alone, Function(|job| with_image(job, "python3 tests/deploy/kubernetes --jobs 2")))
        .what("the Helm chart creates, scales and upgrades a cluster on real kubelets")
        .after(&["static", "versitygw"])
        .needs(&[PYTHON, GO])
        .uses(&[MMDEBSTRAP, UTIL_LINUX, IP])
        .download("python3 tests/deploy/kubernetes --list"),
    step("soak", Full, Alone, Target("process", "binary::cluster::soak"))
        .what("the heaps of three brokers stay small and flat under ten minutes of mixed load")
        .after(BUILD)
        .uses(&[UTIL_LINUX]),
    step("cluster", Full, Alone, Target("process", "cluster --test-threads 1"))
        .what("faults and operations in network namespaces, while real clients run")
        .after(&["clients"])
        .uses(&[IP, NFT, GO, EXT4, STRACE, FAKETIME]),
    // Alone, because `spare` sends directly whenever a follower has to wait for a processor.
    step("relay", Full, Alone, Tests("python3 tests/relay"))
        .what("the relay saves traffic between namespaces, and loses nothing in a storm with a faulty store")
        .after(BUILD_AND_S3)
        .needs(&[PYTHON, UTIL_LINUX])
        .uses(&[IP, NFT])
        .download("python3 tests/relay --list"),
    step("upgrade", Full, Alone, Target("process", "cluster::upgrade"))
        .what("clusters of the first and the latest release are upgraded and downgraded under load")
        .after(&["clients"])
        .needs(&[GIT])
        .uses(&[IP, NFT, GO]),
    step("costs", Full, Alone, Function(costs))
        .what("a message does not cost the release build more than before")
        .after(&["build", "release"])
        .uses(&[UTIL_LINUX, VALGRIND, STRACE, IP]),
    step("arm64", Named, Main, Tests("python3 tests/deploy/arm64"))
        .what("a cross-compiled binary serves clients under qemu, beside one for x86-64; its packages")
        .after(BUILD)
        .needs(&[PYTHON, ARM64_COMPILER, QEMU, KCAT, UTIL_LINUX, GO, GIT, RPM]),
    step("sizes", Named, Side, Function(sizes::report))
        .what("the longest files and functions: a report, not a check"),
];

/// `--all-targets` would leave out the targets with `test = false`. `--benches` includes the unit
/// tests of libraries and binaries.
const CLIPPY: &str = "cargo clippy --workspace --lib --bins --examples --benches --test * \
    --features klamm-benches/programs -- -D warnings";
const CLIPPY_OF_OPENSSL: &str = "cargo clippy --manifest-path cli/openssl/Cargo.toml \
    --target-dir target/ci/openssl -- -D warnings";

/// Fills Maven's cache, from which the conformance tests copy.
const DOWNLOAD_KAFKA: &str = "mvn -q -B -f tests/conformance/clients/maven/pom.xml \
    --projects kafka,java-new dependency:resolve";

const STORM: &str = "--exact cluster::storms::a_storm_of_faults_loses_nothing";
const ONE_TABLE: &str = "tables::every_record_becomes_one_row_although_the_broker_is_killed";

const ARCHIVE_IN_PYTHON: &str = "python3 tests/archive directory. releases. openapi. \
    finalizing. switching. iceberg. compacted. glue_schemas.";

const MIRRORS_OF_KLAMM: &str = "python3 tests/mirror --jobs 2 from_klamm disaster the_ids wrong_commands in_use lowered revoked tasks_at_klamm";

const PIPELINE_IN_PYTHON: &str =
    "python3 tests/pipeline records. aws.boto3 security. functions. follows_its_device";

const REGISTRY_WITHOUT_GO: &str = "python3 tests/registry python_and_javascript administration.python \
    ids_survive tables_and_searches confluents_deserializers a_copy_is_repeated";

/// Building packages needs nfpm, which takes two minutes to compile.
const PACKAGES_WITHOUT_TOOLS: &str =
    "python3 tests/deploy/packages wrong_arguments documented cloudwatch_has each_component";

/// The guarantees of the archive, in short versions that take seconds. The simulations run with the
/// other tests. A name that ends with a dot selects a file of `tests/archive/checks`.
const ARCHIVE: &str = "python3 tests/archive --jobs 3 bucket. directory. consumers. \
    lost_responses. outage. waiting_readers. replay. errors. schemas. value_types. damage. \
    recreated_topic. credentials. releases. folders. openapi. finalizing. switching. \
    generated_requests. decoding. registries. columns. iceberg. glue. recovered_table. erasure. \
    compacted. applications. wide_table. rebuild. erasure_beside_engine. glue_schemas. glue_serializers.";

const THREE_WITH_LOGINS: &str = "--brokers 3 --security sasl_ssl java-new confluent-kafka";

const MAIN_CASES_WITH_LOGINS: &str = "--brokers 3 --security sasl_ssl java-new/group java-new/codec \
    java-new/busy confluent-kafka/group confluent-kafka/codec confluent-kafka/busy";

/// Clients with different implementations of finding brokers and leaders: Java's, librdkafka, and
/// those in Go and JavaScript.
const THREE_BROKERS: &str =
    "--brokers 3 java-new kafka-tools confluent-kafka kafkajs franz-go sarama kafka-go";

const GROUPS: &str = "--brokers 3 --security sasl_ssl java-groups streams-groups oracle";

/// All other clients, so that each runs once.
const ONE_BROKER: &str = "java-old connect streams kafka-python aiokafka kcat command-line";

/// Every client library with a certificate of its own.
const OVER_TLS: &str = "--security ssl java-new/codec java-old/codec confluent-kafka/codec \
    kafka-python/codec aiokafka/codec kafkajs/codec franz-go/codec sarama/codec kafka-go/codec \
    kcat/codec";

/// Every client library with a login, and Kafka's tools for users and permissions.
const WITH_LOGINS: &str = "--security sasl_ssl permissions acl-tools java-new/group java-old/group \
    confluent-kafka/group kafka-python/group aiokafka/group kafkajs/group franz-go/group \
    sarama/group kafka-go/group kcat/group";

/// Every client library with a login in plain text, and the other mechanism of SCRAM.
const WITHOUT_TLS: &str = "--security sasl_plaintext --mechanism scram-sha-256 java-new/codec \
    java-old/codec confluent-kafka/codec kafka-python/codec aiokafka/codec kafkajs/codec \
    franz-go/codec sarama/codec kafka-go/codec kcat/codec";

/// The client libraries that no other step runs against three brokers.
const BUSY: &str = "--brokers 3 java-old/busy kafka-python/busy aiokafka/busy kcat/busy";

const fn conformance(name: &'static str, arguments: &'static str) -> Step {
    step(name, Full, Main, Target("conformance", arguments)).after(&["all-clients"])
}

fn format(job: &Job) -> Outcome {
    let mut outcome = Outcome::default();
    for packages in ["--all", "--manifest-path cli/openssl/Cargo.toml"] {
        let line = format!("cargo fmt {packages} -- --check --color never");
        outcome += Outcome::of_check(job.run(words(&line)));
    }
    outcome
}

/// Runs the test programs that have no step of their own.
fn unit_tests(job: &Job) -> Outcome {
    let targets = STEPS.iter().filter_map(|step| match step.work {
        Target(name, _) => Some(name),
        _ => None,
    });
    executables::run_all_except(job, &targets.collect::<Vec<_>>())
}

/// Installs the clients of these conformance groups; without names, of all groups.
fn install(job: &Job, groups: &str) -> Outcome {
    let command = executables::target("conformance", &format!("install {groups}"));
    Outcome::of_check(job.run(command))
}

fn short_simulation(job: &Job) -> Outcome {
    // These tests check the simulations themselves: that they notice a planted fault, and are repeatable.
    let mut command = executables::target("simulation", "--skip _noticed --skip _twice");
    command.envs([
        ("KLAMM_SEEDS", "50"),
        ("KLAMM_CLUSTER_SEEDS", "50"),
        ("KLAMM_POWER_SEEDS", "5"),
        ("KLAMM_SCHEMAS_SEEDS", "2"),
    ]);
    job.tests(command, "debug")
}

fn long_simulation(job: &Job) -> Outcome {
    // The other tests of whole clusters have fixed seeds, and run in `simulation`.
    let tests = "whole::clients_see whole::transactions_keep whole::a_broker_with whole::brokers_join \
                 whole::no_record_is whole::a_forced whole::a_half_broken whole::appends_keep \
                 whole::an_acknowledged_schema";
    let mut command = executables::target("simulation", tests);
    command.envs([
        ("KLAMM_WHOLE_SEEDS", "200"),
        ("KLAMM_POWER_SEEDS", "100"),
        ("KLAMM_FULL_DISK_SEEDS", "50"),
        ("KLAMM_HALF_FAILURE_SEEDS", "50"),
        ("KLAMM_OPERATED_SEEDS", "60"),
        ("KLAMM_ARCHIVE_SEEDS", "30"),
        ("KLAMM_RELAY_SEEDS", "30"),
        ("KLAMM_FORCED_SEEDS", "60"),
        ("KLAMM_SCHEMAS_SEEDS", "50"),
    ]);
    job.tests(command, "debug")
}

fn all_accidents(job: &Job) -> Outcome {
    let mut command = executables::target("process", "binary::cluster::accidents");
    command.env("KLAMM_ACCIDENTS", "all");
    job.tests(command, "debug")
}

fn long_comparison(job: &Job) -> Outcome {
    let mut command = executables::target("conformance", "comparison");
    command.env("COMPARISON_SEEDS", "16");
    job.tests(command, "debug")
}

/// One at a time: the brokers' timers also run during a measurement, so a message costs more if it
/// takes longer.
fn costs(job: &Job) -> Outcome {
    let arguments = "binary::cluster::costs --test-threads 1";
    job.tests(executables::target("process", arguments), "release")
}

fn static_binary(job: &Job) -> Outcome {
    let mut command = words("deploy/packages/static-binary --relink");
    command.arg(built_binary("static"));
    Outcome::of_check(job.run(command))
}

fn with_image(job: &Job, line: &str) -> Outcome {
    job.tests(words(line), "static")
}

/// Includes private items, because the readers of this documentation work on the code. Links to
/// private items are then checked too.
///
/// Examples are included because cargo then chooses the same features of dependencies as for
/// clippy, and does not check the dependencies again.
fn documentation(job: &Job) -> Outcome {
    let mut command =
        words("cargo doc --workspace --no-deps --document-private-items --lib --bins --examples");
    command.args(["--features", "klamm-benches/programs"]);
    command.env(
        "RUSTDOCFLAGS",
        "-D warnings -A rustdoc::private_intra_doc_links",
    );
    Outcome::of_check(job.run(command))
}

#[test]
fn steps_wait_only_for_earlier_steps_that_do_not_run_alone() {
    for (at, step) in STEPS.iter().enumerate() {
        for name in step.after {
            let earlier = STEPS[..at].iter().find(|earlier| earlier.name == *name);
            assert!(
                earlier.is_some_and(|earlier| earlier.lane != Alone),
                "{name}"
            );
        }
    }
}
