//! The table of steps.
//!
//! To add a suite, add a row. Say which files it `reads`, and split it into `parts` of at most ten minutes. Then run it,
//! and copy its times from the summary into `takes`.

use klamm_xtask::hash_of;

use crate::command::words;
use crate::job::Job;
use crate::outcome::Outcome;
use crate::packages::{
    ARM64_COMPILER, CHROMIUM, CURL, EXT4, FAKETIME, FONT, FONT_EMOJI, GIT, GO, IP, JAVA, JQ, KCAT,
    LOGGERS, MAVEN, MMDEBSTRAP, MOSQUITTO, MOSQUITTO_CLIENTS, NFT, NGINX, NODE, OLD_JAVA, OPENSSL,
    PIP, POSTGRES, PROMTOOL, PYTHON, Package, QEMU, RPM, STRACE, SYSTEMD, UTIL_LINUX, VALGRIND,
};
use crate::step::Binary::{Development, Optimised, Packaged, Static};
use crate::step::Scope::{Full, Named, Needed, Quick, Release};
use crate::step::Work::{Check, Function, Tests};
use crate::step::{Step, step};
use crate::{binaries, executables, licences, prerequisites, python, sizes, unrun};

/// The step for which all steps with packages wait.
pub(crate) const PREREQUISITES: &str = "prerequisites";
/// The step for which all tests wait.
pub(crate) const BUILD: &str = "build";

const JAVA_AND_PYTHON: &[Package] = &[JAVA, OLD_JAVA, MAVEN, PYTHON, UTIL_LINUX, OPENSSL];
const ALL_CLIENTS: &[Package] = &[
    JAVA, OLD_JAVA, MAVEN, PYTHON, UTIL_LINUX, OPENSSL, GO, NODE, KCAT,
];
const BROWSER: &[Package] = &[NODE, CHROMIUM, FONT, FONT_EMOJI, UTIL_LINUX];
const BROWSER_AND_PROXY: &[Package] =
    &[NODE, CHROMIUM, FONT, FONT_EMOJI, UTIL_LINUX, NGINX, OPENSSL];

// The files that the suites read.
const ARCHIVE_FILES: &[&str] = &["tests/archive"];
const AWS_FILES: &[&str] = &["tests/deploy/aws", "docs/sizing.md"];
const CONFORMANCE_FILES: &[&str] = &["tests/conformance", "docs/compatibility.md"];
const CONSOLE_FILES: &[&str] = &["tests/console", "docs/console.md"];
const DOCKER_FILES: &[&str] = &["tests/deploy/docker", "tests/deploy/containers"];
const KUBERNETES_FILES: &[&str] = &[
    "tests/deploy/kubernetes",
    "tests/deploy/containers",
    "tests/deploy/packages",
    "docs/kubernetes.md",
];
const LEAVING_FILES: &[&str] = &[
    "tests/leaving",
    "tests/mirror",
    "docs/iam.md",
    "docs/msk.md",
];
const MIRROR_FILES: &[&str] = &["tests/mirror", "docs/migration.md", "docs/standby.md"];
const PACKAGES_FILES: &[&str] = &[
    "tests/deploy/packages",
    "docs/metrics.md",
    "docs/monitoring.md",
    "README.md",
];
const PIPELINE_FILES: &[&str] = &["tests/pipeline", "docs/devices.md", "docs/push.md"];
const PROCESS_FILES: &[&str] = &["tests/process", "benches/separate-machines"];
const REGISTRY_FILES: &[&str] = &["tests/registry"];
const RELAY_FILES: &[&str] = &["tests/relay"];
const SCHEMAS_FILES: &[&str] = &["tests/schemas"];
const SIMULATION_FILES: &[&str] = &["tests/simulation"];
const TUTORIAL_FILES: &[&str] = &["tests/tutorial", "docs/tutorial.md", "docs/examples"];

// The parts of the product that several steps watch.
const ARCHIVE: &[&str] = &[
    "tiering",
    "broker/archive",
    "broker/recovery",
    "records/decoding",
];
const CORE: &[&str] = &[
    "storage",
    "cluster",
    "broker/data-plane",
    "broker/control-plane",
    "broker/maintenance",
];
const MIRRORS: &[&str] = &["broker/mirrors", "broker/mirror-client", "cluster/mirror"];
const REQUESTS: &[&str] = &[
    "protocol",
    "broker/src/handler",
    "broker/control-plane",
    "cluster/coordinator",
];
const SECURITY: &[&str] = &["identity", "broker/src/access", "broker/src/accounts"];

/// All steps. A step depends only on earlier ones, whose scope is `Needed`.
#[rustfmt::skip]
pub(crate) const STEPS: &[Step] = &[
    // Tools and builds.
    step(PREREQUISITES, Needed, Function(prerequisites::install))
        .what("downloads the tools of the other steps; with --install, also system packages"),
    step(BUILD, Needed, Function(executables::compile))
        .what("compiles the binary, with its assertions, and all tests")
        .compiles(),
    step("clients", Needed, Function(|job| install(job, "comparison java-new java-old confluent-kafka")))
        .what("installs Apache Kafka, its Java clients and the clients for Python")
        .after(&[BUILD]).needs(JAVA_AND_PYTHON).download(DOWNLOAD_KAFKA),
    step("release", Needed, Check("cargo build --release"))
        .what("compiles the release binary")
        .compiles(),
    step("simulate-build", Needed, Check("cargo test --profile simulate --package klamm-tests --test simulation --no-run"))
        .what("compiles the optimised simulations")
        .compiles(),
    // Alone, because it replaces the release binary for a moment.
    step("static", Needed, Function(binaries::relink))
        .what("links the release binary statically, for the image")
        .after(&["release"]).alone(),
    step("versitygw", Needed, Function(prerequisites::versitygw))
        .what("builds an S3 server")
        .compiles().needs(&[GO]),
    step("all-clients", Needed, Function(|job| install(job, "")))
        .what("installs all other clients")
        .after(&[BUILD, "clients"]).needs(ALL_CLIENTS),
    step("dist-profile", Needed, Function(binaries::record_profile))
        .what("the first build for packages, which records a profile of real loads")
        .compiles(),
    step("dist-build", Needed, Function(binaries::build_packaged))
        .what("the second build for packages, which that profile optimises")
        .after(&["dist-profile"]).compiles(),

    // Checks of the sources.
    step("fmt", Quick, Function(format))
        .what("rustfmt has nothing to change")
        .takes(12, 11),
    step("python", Quick, Function(python::check))
        .what("ruff finds nothing in the Python of the tests")
        .needs(&[PIP]),
    step("licences", Quick, Function(licences::check))
        .what("licences, bans, sources and advisories of all dependencies (cargo deny)")
        .takes(8, 3).needs(&[PIP]),
    step("tidy", Quick, Tests(Development, "tidy"))
        .what("dependency directions, vocabulary, links, crate headers")
        .takes(13, 21).needs(&[GIT]),
    step("unrun", Quick, Function(unrun::check))
        .what("each test of each suite belongs to a step")
        .takes(20, 15).after(&[BUILD]).needs(&[PYTHON, GIT]),
    step("clippy", Quick, Check(CLIPPY))
        .what("no warning, and no banned method outside the edge files")
        .compiles(),
    step("clippy-openssl", Full, Check(CLIPPY_OF_OPENSSL))
        .what("no warning in the replacement of openssl-sys, which is outside the workspace")
        .compiles(),
    step("docs", Full, Function(documentation))
        .what("the documentation builds without a warning")
        .compiles(),
    step("doctests", Full, Tests(Development, "cargo test --workspace --doc"))
        .what("the examples in the documentation")
        .takes(20, 20),

    // The quick run.
    step("unit", Quick, Function(executables::run_others))
        .what("unit and property tests")
        .takes(230, 320).after(&[BUILD]),
    step("replica", Quick, Tests(Development, "replica"))
        .what("scripts and simulations of one Raft group")
        .takes(75, 120).reads(&[]),
    step("fuzz", Quick, Tests(Development, "fuzz"))
        .what("damaged requests, logins, certificates and files")
        .takes(60, 80).reads(&["tests/robustness"]),
    step("simulation-short", Quick, Tests(Development, SHORT_SIMULATION))
        .what("the simulations with fewer seeds, and without planted faults")
        .parts(&["--skip kept_plans", "kept_plans_with_a", "kept_plans_without"])
        .takes(800, 900).reads(SIMULATION_FILES),
    step("process", Quick, Tests(Development, "process --skip s3_bucket"))
        .what("the binary from outside: settings, signals, kills, full disks, Kafka's quirks")
        .takes(380, 580).reads(PROCESS_FILES)
        .uses(&[UTIL_LINUX, IP, STRACE, FAKETIME, CURL]),
    step("cluster-short", Quick, Tests(Development, STORM))
        .what("three brokers in network namespaces lose nothing in a storm of faults")
        .takes(18, 10).reads(PROCESS_FILES)
        .uses(&[UTIL_LINUX, IP, NFT, FAKETIME]),
    step("conformance-short", Quick, Tests(Development, MAIN_CASES_WITH_LOGINS))
        .what("groups, codecs and full speed of Java's client and librdkafka, on three brokers with SASL_SSL")
        .takes(50, 55).reads(CONFORMANCE_FILES).after(&["clients"]),
    step("conformance-varied", Quick, Function(varied_conformance))
        .what("two combinations of client, security protocol and number of brokers, which the seed chooses")
        .takes(30, 25).after(&[BUILD, "clients"]),
    step("comparison-short", Quick, Tests(Development, "conformance comparison"))
        .what("Klamm and Apache Kafka respond alike to seeded sequences of requests")
        .takes(65, 75).reads(CONFORMANCE_FILES).after(&["clients"]),
    step("archive-short", Quick, Tests(Development, "python3 tests/archive"))
        .what("an archive in a directory, data of earlier releases, and the OpenAPI document")
        .parts(&["releases.", "directory. openapi. finalizing. switching. current_tables.", "iceberg. compacted. glue_schemas."])
        .takes(530, 250).reads(ARCHIVE_FILES)
        .needs(&[PYTHON, UTIL_LINUX]),
    step("pipeline-short", Quick, Tests(Development, PIPELINE_IN_PYTHON))
        .what("curl, boto3 and Paho write; a function, a table and a replay get their records")
        .takes(50, 32).reads(PIPELINE_FILES)
        .needs(&[PYTHON, UTIL_LINUX, CURL, OPENSSL]),
    step("mirror-short", Quick, Tests(Development, MIRRORS_OF_KLAMM))
        .what("a second cluster follows the first, is promoted, and gives back")
        .takes(105, 90).reads(MIRROR_FILES)
        .needs(&[PYTHON, UTIL_LINUX]),
    step("leaving-short", Quick, Tests(Development, "python3 tests/leaving --jobs 2 operating. comparison.one_broker the_metrics_that"))
        .what("old requests get the answers of Kafka 3.9; lag monitors and topic managers get what they need")
        .takes(70, 70).reads(LEAVING_FILES)
        .needs(JAVA_AND_PYTHON),
    step("relay-short", Quick, Tests(Development, "python3 tests/relay changes_its_mode"))
        .what("a topic is replicated through a directory, while its mode and its leader change")
        .takes(18, 5).reads(RELAY_FILES)
        .needs(&[PYTHON, UTIL_LINUX]),
    step("schemas-short", Quick, Tests(Development, "python3 tests/schemas"))
        .what("Apache Avro, protoc and a JSON validator agree with the rules for schemas")
        .takes(62, 62).reads(SCHEMAS_FILES)
        .needs(JAVA_AND_PYTHON),
    step("registry-short", Quick, Tests(Development, REGISTRY_WITHOUT_GO))
        .what("serializers for Python and JavaScript read each other; ids survive the kill of a leader")
        .takes(60, 35).reads(REGISTRY_FILES)
        .needs(&[PYTHON, NODE, UTIL_LINUX]),
    step("tables-short", Quick, Tests(Development, ONE_TABLE))
        .what("DuckDB reads the table of a broker that is killed")
        .takes(10, 5).reads(PROCESS_FILES)
        .needs(&[PYTHON, UTIL_LINUX]),
    step("console-short", Quick, Tests(Development, "node tests/console/run.js enlarged types:"))
        .what("the web console manages a topic in Chromium; its types")
        .takes(15, 9).reads(CONSOLE_FILES)
        .needs(BROWSER).download(DOWNLOAD_CONSOLE),
    step("packages-short", Quick, Tests(Development, PACKAGES_WITHOUT_TOOLS))
        .what("the script for packages checks its arguments and finds all licences; alerts and their documents agree")
        .takes(15, 12).reads(PACKAGES_FILES)
        .needs(&[PYTHON]),
    step("deploy-short", Quick, Tests(Development, "python3 tests/deploy/aws shellcheck form_one_cluster"))
        .what("the scripts for AWS form a cluster with a fake of its services")
        .takes(45, 46).reads(AWS_FILES)
        .needs(&[PYTHON, CURL, JQ, UTIL_LINUX]),
    step("tutorial-short", Quick, Tests(Development, "python3 tests/tutorial short"))
        .what("the commands of the tutorial print what it shows, without Java and Go")
        .takes(70, 20).reads(TUTORIAL_FILES)
        .needs(&[PYTHON, PIP, UTIL_LINUX, IP]),

    // Simulations. They contain the broker's code, and start no binary.
    step("simulation", Full, Tests(Development, "simulation"))
        .what("brokers and clusters in virtual time, with faults")
        .takes(130, 235).reads(SIMULATION_FILES).watches(CORE),
    step("simulate", Full, Check("cargo simulate --for 10m"))
        .what("whole clusters with new seeds, optimised")
        .takes(610, 1200).after(&["simulate-build"]).reads(SIMULATION_FILES).watches(CORE).alone(),
    step("interruptions", Full, Check("cargo simulate --scenario interrupted --first-seed 0 --for 4m"))
        .what("recover, a drill, undelete, erase and table rebuild, interrupted at each of their effects")
        .takes(200, 380).after(&["simulate-build"]).reads(SIMULATION_FILES).watches(&["broker/archive", "broker/recovery", "tiering"]).alone(),

    // One broker, or a few.
    step("accidents", Full, Tests(Optimised, "process binary::cluster::accidents::no_accident"))
        .what("every accident to every file of a stopped broker, while another broker is behind")
        .parts(&["KLAMM_ACCIDENTS=Deleted", "KLAMM_ACCIDENTS=Emptied", "KLAMM_ACCIDENTS=Shortened", "KLAMM_ACCIDENTS=BitFlipped", "KLAMM_ACCIDENTS=Older"])
        .takes(830, 65).reads(PROCESS_FILES).watches(CORE),
    step("memory", Full, Tests(Optimised, "process binary::memory::full_size"))
        .what("a compaction of 7 million keys and tables of 300 MB fit into 128 MiB")
        .takes(100, 105).reads(PROCESS_FILES).watches(&["storage", "tiering"])
        .uses(&[UTIL_LINUX]),
    step("tutorial", Full, Tests(Optimised, "python3 tests/tutorial"))
        .what("the commands of the tutorial print what it shows")
        .takes(95, 20).reads(TUTORIAL_FILES).watches(&["cli"])
        .needs(&[PYTHON, PIP, UTIL_LINUX, IP, JAVA, MAVEN, GO]),

    // The archive and tables.
    step("bucket", Full, Tests(Development, "bucket"))
        .what("an S3 bucket fulfils the contract of an object store")
        .takes(30, 30).reads(&[]).watches(&["tiering/s3"]).after(&["versitygw"])
        .needs(&[OPENSSL, UTIL_LINUX]),
    step("engines", Full, Tests(Development, "engines --test-threads 4"))
        .what("query engines read tables as the crate writes them")
        .takes(25, 45).reads(&[]).watches(&["tiering/table"])
        .needs(&[PYTHON, JAVA, MAVEN]),
    step("process-s3", Full, Tests(Optimised, "process s3_bucket"))
        .what("the binary with an S3 server that fails")
        .takes(5, 5).reads(PROCESS_FILES).watches(ARCHIVE).after(&["versitygw"]),
    step("tables", Full, Tests(Optimised, "process tables --test-threads 4"))
        .what("DuckDB reads tables as the binary writes them")
        .takes(90, 120).reads(PROCESS_FILES).watches(ARCHIVE).after(&["versitygw"])
        .needs(&[PYTHON]),
    archive("archive", ARCHIVE_PARTS)
        .what("the promises of an archive, checked with programs of others")
        .takes(1100, 520),
    archive("archive-faults", &["disaster. elections.", "kills. zombie."])
        .what("the archive loses nothing if leaders are killed or frozen, or all disks are lost")
        .takes(185, 115),
    // Brokers merge with a low priority, so a busy machine delays the merges.
    archive("merges", &["commits. frozen_leader.", "large_files. skipping."])
        .what("merges keep each row once while leaders fail; merged files reach their full size, and filters skip them")
        .takes(600, 450),
    archive("merges-engines", &["engines.", "shared_table.", "copied_shared_table."])
        .what("engines read and change an Iceberg table while brokers are killed and files are merged")
        .takes(1090, 1050),
    archive("archive-debezium", &["debezium."])
        .what("a current table equals the table in PostgreSQL that Debezium streams, while brokers are killed")
        .takes(150, 150).reads(&["tests/archive", "docs/current-state.md"])
        .needs(&[JAVA, MAVEN, POSTGRES, PYTHON, UTIL_LINUX]),
    archive("archive-speed", &["cpu_time. freshness. latency. read_speed.", "sink."])
        .what("the archive's CPU time, freshness, latency and speed keep their limits")
        .takes(500, 295).alone(),

    // Features.
    step("pipeline", Full, Tests(Optimised, "python3 tests/pipeline"))
        .what("devices write over HTTP, MQTT and AWS's APIs; push delivery calls services and functions")
        .parts(&["records. aws. mqtt. fences. security. quotas. kills.", "push. push_secrets. functions.", "agents. bad_network. roaming. slow_links."])
        .takes(320, 210).reads(PIPELINE_FILES).watches(&["broker/ingest", "protocol/mqtt", "cluster/push", "broker/push-worker"])
        .needs(&[PYTHON, UTIL_LINUX, CURL, OPENSSL, NODE, JAVA, MAVEN, GO, MOSQUITTO, MOSQUITTO_CLIENTS, LOGGERS]),
    mirror("mirror", &["copying. options.", "fences. manual.", "groups. commands.", "failures. moving.", "msk. slow_sources.", "permissions. security.", "standby. pushing. resyncing."])
        .what("applications move from Apache Kafka and back while brokers are killed; logins; a standby")
        .takes(1500, 1020),
    mirror("mirror-operator", &["operating.a_migration operating.a_careless", "operating.a_standby", "operating.a_wildcard operating.the_primary"])
        .what("mirror commands in a seeded order keep the guarantees, while applications run and brokers are killed")
        .takes(690, 335),
    mirror("mirror-failover", &["failover."])
        .what("devices, groups, push delivery and tables follow the manual through a switch, a disaster and the return")
        .takes(160, 90)
        .needs(&[JAVA, MAVEN, PYTHON, UTIL_LINUX, GO, MOSQUITTO]),
    // Alone, because the first run compiles the earlier release into the folder that the step `upgrade` also uses.
    mirror("mirror-upgrade", &["upgrading."])
        .what("the mirrors and subscriptions of an earlier release continue after an upgrade")
        .takes(70, 30).alone()
        .needs(&[PYTHON, UTIL_LINUX, GIT]),
    step("leaving", Full, Tests(Optimised, "python3 tests/leaving"))
        .what("old libraries, Terraform and IAM roles on three brokers, and a move from Kafka 3.9")
        .parts(&["comparison.", "libraries. operating.", "iam.", "moving."])
        .takes(900, 700).reads(LEAVING_FILES).watches(REQUESTS)
        .needs(&[JAVA, OLD_JAVA, MAVEN, PYTHON, UTIL_LINUX, OPENSSL, GO, NODE]),
    step("schemas", Full, Tests(Development, "python3 tests/schemas KLAMM_SCHEMA_PAIRS=100000"))
        .what("Apache Avro, protoc and a JSON validator agree with the rules for schemas, in more cases")
        .parts(&["avro.", "damage. json_schema. protobuf."])
        .takes(530, 535).reads(SCHEMAS_FILES).watches(&["records/schema-languages"])
        .needs(JAVA_AND_PYTHON),
    step("registry", Full, Tests(Optimised, "python3 tests/registry"))
        .what("four clients share the schema registry through kills, ACLs, recoveries and mirrors")
        .parts(&["records. administration. security. commands. copies. decoding.", "failures. losses. mirrors. validation. load."])
        .takes(360, 170).reads(REGISTRY_FILES).watches(&["records", "broker/registry-service"])
        .needs(&[PYTHON, NODE, GO, UTIL_LINUX, OPENSSL]),
    // Searches have the lowest priority, so beside other steps one in a million records takes many minutes.
    step("console", Full, Tests(Optimised, "node tests/console/run.js"))
        .what("the web console in Chromium: tasks, bad input, accessibility, screenshots; its types")
        .takes(150, 155).alone().reads(CONSOLE_FILES).watches(&["console", "broker/gateway"]).after(&["versitygw"])
        .needs(BROWSER_AND_PROXY).download(DOWNLOAD_CONSOLE),

    // Real clients.
    conformance("comparison", "conformance comparison COMPARISON_SEEDS=16")
        .what("the comparison with Apache Kafka, with more seeds")
        .takes(150, 170),
    conformance("conformance", ONE_BROKER)
        .what("real clients and Kafka's tools against one broker")
        .takes(115, 130),
    conformance("conformance-3", THREE_BROKERS)
        .what("real clients against three brokers")
        .takes(180, 270),
    conformance("conformance-groups", GROUPS)
        .what("consumer, share and streams groups; their assignors beside Kafka's")
        .takes(130, 155),
    conformance("conformance-busy", BUSY)
        .what("the other clients at full speed against three brokers")
        .takes(40, 55),
    conformance("conformance-tls", OVER_TLS)
        .what("real clients with certificates, over TLS")
        .takes(40, 60).watches(SECURITY),
    conformance("conformance-sasl", THREE_WITH_LOGINS)
        .what("Java's client and librdkafka against three brokers, with SASL_SSL")
        .takes(210, 200).watches(SECURITY),
    conformance("conformance-logins", WITH_LOGINS)
        .what("real clients that log in over TLS, and their permissions")
        .takes(130, 220).watches(SECURITY),
    conformance("conformance-plain", WITHOUT_TLS)
        .what("real clients that log in without TLS")
        .takes(30, 55).watches(SECURITY),
    // The two suites in Go share an installation, which two parts would make at the same time.
    conformance("upstream", "conformance")
        .what("the tests of franz-go and Sarama, and Flink's exactly-once sink, against three brokers")
        .parts(&["franz-go-suite sarama-suite", "flink"])
        .takes(360, 185).with_exclusions(),

    // Deployment.
    step("packages", Full, Tests(Optimised, "python3 tests/deploy/packages"))
        .what("the packages install and run; the alerts fire when they should")
        .takes(225, 200).reads(PACKAGES_FILES).watches(&["deploy/packages"])
        .needs(&[PYTHON, GO, GIT]).uses(&[SYSTEMD, CURL, RPM, PROMTOOL, IP]),
    // Alone, because it starts many sessions. The kernel shares the cores between sessions, so other tests would starve.
    step("deploy", Full, Tests(Optimised, "python3 tests/deploy/aws"))
        .what("the templates for AWS pass their linters; the scripts work with a fake of its services")
        .parts(&["lint. workflows. stacks. hosts. networks.", "rolls. lifetime.", "security. schemas. relay.", "accounts.", "acceptance."])
        .takes(1250, 1800).alone().reads(AWS_FILES).watches(&["deploy"])
        .needs(&[PYTHON, CURL, JQ, UTIL_LINUX, OPENSSL, GIT]).uses(&[GO]),
    step("docker", Full, Tests(Static, "python3 tests/deploy/docker"))
        .what("the image runs Compose files for Klamm and for Kafka, and Testcontainers, in a real engine")
        .takes(480, 200).alone().reads(DOCKER_FILES).watches(&["docker"])
        .needs(&[PYTHON, UTIL_LINUX, IP, OPENSSL]).uses(&[MMDEBSTRAP, JAVA, MAVEN, NODE, GO]),
    step("kubernetes", Full, Tests(Static, "python3 tests/deploy/kubernetes --jobs 2"))
        .what("the Helm chart creates, scales and upgrades a cluster on real kubelets")
        .parts(&["lint. access. validation.", "volumes. existing.", "faults. scaling.", "restarts. racks."])
        .takes(1110, 400).alone().reads(KUBERNETES_FILES).watches(&["deploy/chart", "docker"]).after(&["versitygw"])
        .needs(&[PYTHON, GO]).uses(&[MMDEBSTRAP, UTIL_LINUX, IP]),

    // Clusters under load. They judge how long clients wait, or measure.
    step("soak", Full, Tests(Optimised, "process binary::cluster::soak"))
        .what("the heaps of three brokers stay small and flat under ten minutes of mixed load")
        .takes(620, 470).alone().reads(PROCESS_FILES).watches(CORE)
        .uses(&[UTIL_LINUX]),
    step("cluster", Full, Tests(Optimised, "process --test-threads 1"))
        .what("faults and operations in network namespaces, while real clients run")
        .parts(CLUSTER_PARTS)
        .takes(470, 585).alone().reads(PROCESS_FILES).watches(CORE).after(&["clients"])
        .uses(&[IP, NFT, GO, EXT4, STRACE, FAKETIME]),
    // Alone, because `spare` sends directly whenever a follower has to wait for a processor.
    step("relay", Full, Tests(Optimised, "python3 tests/relay"))
        .what("the relay saves traffic between namespaces, and loses nothing in a storm with a faulty store")
        .takes(470, 300).alone().reads(RELAY_FILES).watches(&["cluster/relay"]).after(&["versitygw"])
        .needs(&[PYTHON, UTIL_LINUX]).uses(&[IP, NFT]),
    step("upgrade", Full, Tests(Optimised, "process cluster::upgrade"))
        .what("clusters of three releases are upgraded and downgraded under load")
        .takes(80, 150).alone().reads(PROCESS_FILES).watches(CORE).after(&["clients"])
        .needs(&[GIT]).uses(&[IP, NFT, GO]),
    // One test at a time: the brokers' timers also run during a measurement, so a message costs more if it takes longer.
    step("costs", Full, Tests(Optimised, "process binary::cluster::costs --test-threads 1"))
        .what("a message does not cost the release build more than before")
        .takes(60, 75).alone().reads(PROCESS_FILES).watches(CORE)
        .uses(&[UTIL_LINUX, VALGRIND, STRACE, IP]),

    // Only by name.
    step("dist", Release, Tests(Packaged, ""))
        .what("the binary that users get serves real clients, opens earlier data, and survives a storm")
        .parts(&[MAIN_CASES_WITH_LOGINS, ARCHIVE_IN_PYTHON, STORM])
        .takes(450, 450).reads(&["tests/archive", "tests/conformance", "tests/process"]).after(&["clients"])
        .needs(&[PYTHON, UTIL_LINUX]).uses(&[IP, NFT, FAKETIME]).download("python3 tests/archive --install"),
    step("arm64", Named, Tests(Development, "python3 tests/deploy/arm64"))
        .what("a cross-compiled binary serves clients under qemu, beside one for x86-64; its packages")
        .needs(&[PYTHON, ARM64_COMPILER, QEMU, KCAT, UTIL_LINUX, GO, GIT, RPM]),
    step("sizes", Named, Function(sizes::report))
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

const DOWNLOAD_CONSOLE: &str = "node tests/console/run.js --list";

const STORM: &str = "process --exact cluster::storms::a_storm_of_faults_loses_nothing";
const ONE_TABLE: &str =
    "process tables::every_record_becomes_one_row_although_the_broker_is_killed";

/// The tests that are left out check the simulations themselves: that they notice a planted fault, and are repeatable.
const SHORT_SIMULATION: &str = "simulation --skip _noticed --skip _twice \
    KLAMM_SEEDS=50 KLAMM_CLUSTER_SEEDS=50";

const CLUSTER_PARTS: &[&str] = &[
    "cluster::storms",
    "cluster::half_failures cluster::full_disk cluster::faults cluster::isolation",
    "cluster::slowness",
    "cluster::rolling cluster::scaling cluster::separate_machines",
    "cluster::drains cluster::rounds cluster::zombies",
];

/// The guarantees of the archive, in short versions. A name that ends with a dot selects a file of `tests/archive/checks`.
const ARCHIVE_PARTS: &[&str] = &[
    "bucket. directory. consumers. lost_responses. outage. waiting_readers. replay.",
    "errors. schemas. value_types. decoding. registries. columns. wide_table.",
    "damage. recreated_topic. credentials. folders. finalizing. switching. compacted. applications.",
    "releases. openapi. generated_requests. lost_marker.",
    "iceberg. converted_table. glue. recovered_table. copied_archive. rebuild. glue_schemas. glue_serializers.",
    "erasure. erasure_beside_engine. deleted_records. undone_recovery. old_cluster. current_tables.",
];

const ARCHIVE_IN_PYTHON: &str = "python3 tests/archive directory. releases. openapi. \
    finalizing. switching. iceberg. compacted. glue_schemas.";

const MIRRORS_OF_KLAMM: &str = "python3 tests/mirror --jobs 2 from_klamm disaster the_ids wrong_commands in_use lowered revoked tasks_at_klamm of_a_drill";

const PIPELINE_IN_PYTHON: &str =
    "python3 tests/pipeline records. aws.boto3 security. functions. follows_its_device";

const REGISTRY_WITHOUT_GO: &str = "python3 tests/registry python_and_javascript administration.python \
    ids_survive tables_and_searches confluents_deserializers a_copy_is_repeated";

/// Building packages needs nfpm, which takes two minutes to compile.
const PACKAGES_WITHOUT_TOOLS: &str = "python3 tests/deploy/packages wrong_arguments documented cloudwatch_has each_component profile_guided.";

const THREE_WITH_LOGINS: &str =
    "conformance --brokers 3 --security sasl_ssl java-new confluent-kafka";

const MAIN_CASES_WITH_LOGINS: &str = "conformance --brokers 3 --security sasl_ssl java-new/group java-new/codec \
    java-new/busy confluent-kafka/group confluent-kafka/codec confluent-kafka/busy";

/// Clients with different implementations of finding brokers and leaders: Java's, librdkafka, and
/// those in Go and JavaScript.
const THREE_BROKERS: &str =
    "conformance --brokers 3 java-new kafka-tools confluent-kafka kafkajs franz-go sarama kafka-go";

const GROUPS: &str =
    "conformance --brokers 3 --security sasl_ssl java-groups streams-groups oracle";

/// All other clients, so that each runs once.
const ONE_BROKER: &str =
    "conformance java-old connect streams kafka-python aiokafka kcat command-line";

/// Every client library with a certificate of its own.
const OVER_TLS: &str = "conformance --security ssl java-new/codec java-old/codec confluent-kafka/codec \
    kafka-python/codec aiokafka/codec kafkajs/codec franz-go/codec sarama/codec kafka-go/codec \
    kcat/codec";

/// Every client library with a login, and Kafka's tools for users and permissions.
const WITH_LOGINS: &str = "conformance --security sasl_ssl permissions acl-tools java-new/group java-old/group \
    confluent-kafka/group kafka-python/group aiokafka/group kafkajs/group franz-go/group \
    sarama/group kafka-go/group kcat/group";

/// Every client library with a login in plain text, and the other mechanism of SCRAM.
const WITHOUT_TLS: &str = "conformance --security sasl_plaintext --mechanism scram-sha-256 java-new/codec \
    java-old/codec confluent-kafka/codec kafka-python/codec aiokafka/codec kafkajs/codec \
    franz-go/codec sarama/codec kafka-go/codec kcat/codec";

/// The client libraries that no other step runs against three brokers.
const BUSY: &str =
    "conformance --brokers 3 java-old/busy kafka-python/busy aiokafka/busy kcat/busy";

/// The step with this name.
pub(crate) fn find(name: &str) -> Option<&'static Step> {
    STEPS.iter().find(|step| step.name == name)
}

const fn archive(name: &'static str, parts: &'static [&'static str]) -> Step {
    step(name, Full, Tests(Optimised, "python3 tests/archive"))
        .parts(parts)
        .reads(ARCHIVE_FILES)
        .watches(ARCHIVE)
        .after(&["versitygw"])
        .needs(JAVA_AND_PYTHON)
}

const fn mirror(name: &'static str, parts: &'static [&'static str]) -> Step {
    step(name, Full, Tests(Optimised, "python3 tests/mirror"))
        .parts(parts)
        .reads(MIRROR_FILES)
        .watches(MIRRORS)
        .needs(JAVA_AND_PYTHON)
}

const fn conformance(name: &'static str, line: &'static str) -> Step {
    step(name, Full, Tests(Optimised, line))
        .reads(CONFORMANCE_FILES)
        .watches(REQUESTS)
        .after(&["all-clients"])
}

fn format(job: &Job) -> Outcome {
    let mut outcome = Outcome::default();
    for packages in ["--all", "--manifest-path cli/openssl/Cargo.toml"] {
        let line = format!("cargo fmt {packages} -- --check --color never");
        outcome += Outcome::of_check(job.run(words(&line)));
    }
    outcome
}

/// Installs the clients of these conformance groups; without names, of all groups.
fn install(job: &Job, groups: &str) -> Outcome {
    job.check(executables::command(&format!(
        "conformance install {groups}"
    )))
}

/// Only clients that the step `clients` installs, so that the quick run needs no Go.
fn varied_conformance(job: &Job) -> Outcome {
    let mut outcome = Outcome::default();
    for round in 0..2 {
        let choose = |choices: &[&'static str]| {
            let drawn = hash_of((job.run.seed, round, choices));
            choices[drawn as usize % choices.len()]
        };
        let client = choose(&[
            "java-new",
            "java-old",
            "confluent-kafka",
            "kafka-python",
            "aiokafka",
        ]);
        let security = choose(&["plaintext", "ssl", "sasl_plaintext", "sasl_ssl"]);
        let brokers = choose(&["1", "3"]);
        let line = format!("conformance --brokers {brokers} --security {security} {client}/codec");
        outcome += job.tests(Development, &line);
    }
    outcome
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
    job.check(command)
}

#[test]
fn steps_wait_only_for_earlier_steps_that_the_ledger_never_leaves_out() {
    for (at, step) in STEPS.iter().enumerate() {
        for name in step.dependencies() {
            let earlier = STEPS[..at].iter().find(|earlier| earlier.name == name);
            assert!(
                earlier.is_some_and(|earlier| earlier.scope == Needed),
                "{name}"
            );
        }
    }
}

#[test]
fn a_killed_run_loses_at_most_ten_minutes_and_the_start_of_the_brokers() {
    for task in STEPS.iter().flat_map(crate::task::Task::all_of) {
        assert!(
            task.usual_run_time().as_secs() <= 10 * 60 + 30,
            "{}",
            task.label()
        );
    }
}
