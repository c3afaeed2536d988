//! The table of steps, in the order in which they run: cheap ones first.

use std::time::Duration;

use crate::command::{Finished, run, words};
use crate::tally::Tally;
use crate::{licences, prerequisites, python, sizes};

/// A step of `cargo ci`.
pub(crate) struct Step {
    /// The step's name on the command line.
    pub(crate) name: &'static str,
    /// A one-line description for the log.
    pub(crate) what: &'static str,
    /// The step that this one depends on.
    pub(crate) requires: Option<&'static str>,
    /// Whether the step runs by default.
    pub(crate) by_default: bool,
    /// Runs the step.
    pub(crate) run: fn() -> Outcome,
}

/// The result of a step.
pub(crate) struct Outcome {
    pub(crate) tally: Tally,
    /// A message to show even if the step has passed.
    pub(crate) note: Option<String>,
    /// Names of failed tests.
    pub(crate) failures: Vec<String>,
}

impl Outcome {
    /// A single check that passed.
    pub(crate) fn passed() -> Self {
        Self {
            tally: Tally::ONE_PASSED,
            note: None,
            failures: Vec::new(),
        }
    }

    /// A single check that failed, with the reason.
    pub(crate) fn failed(note: String) -> Self {
        Self {
            tally: Tally::ONE_FAILED,
            note: Some(note),
            failures: Vec::new(),
        }
    }

    /// The result of a command that counts as one check.
    pub(crate) fn of_check(finished: Finished) -> Self {
        if finished.success {
            return Self::passed();
        }
        Self {
            tally: Tally::ONE_FAILED,
            note: None,
            failures: Vec::new(),
        }
    }

    /// The result of a command that runs tests. It fails if it ran none.
    fn of_tests(finished: Finished) -> Self {
        let Finished {
            success,
            mut tally,
            failures,
            ..
        } = finished;
        let mut note = None;
        if !success && tally.failed == 0 {
            tally.failed += 1;
            note = Some("failed, although no test did".to_owned());
        } else if tally.is_empty() {
            tally.failed += 1;
            note = Some("ran no test".to_owned());
        }
        Self {
            tally,
            note,
            failures,
        }
    }
}

/// Time limit of a step that compiles, on a machine where nothing is compiled yet.
const BUILD_LIMIT: Duration = Duration::from_secs(30 * 60);
/// Time limit of a step that only reads files.
const CHECK_LIMIT: Duration = Duration::from_secs(5 * 60);

/// Clients with different implementations of finding brokers and leaders: Java's, librdkafka, and
/// those in Go and JavaScript.
const CONFORMANCE_OF_THREE: &str = "cargo test --workspace --test conformance -- --brokers 3 \
    java-new kafka-tools confluent-kafka kafkajs franz-go sarama kafka-go";

/// All other clients, so that each runs once. Without names, the command runs all clients against
/// one broker.
const CONFORMANCE_OF_ONE: &str = "cargo test --workspace --test conformance -- \
    java-old connect streams kafka-python aiokafka kcat command-line";

/// Every client library with a certificate of its own.
const CONFORMANCE_OVER_TLS: &str = "cargo test --workspace --test conformance -- --security ssl java-new/codec java-old/codec \
    confluent-kafka/codec kafka-python/codec aiokafka/codec kafkajs/codec franz-go/codec \
    sarama/codec kafka-go/codec kcat/codec";

/// Every client library with a login, and Kafka's tools for users and permissions.
const CONFORMANCE_WITH_LOGINS: &str = "cargo test --workspace --test conformance -- --security sasl_ssl permissions acl-tools java-new/group \
    java-old/group confluent-kafka/group kafka-python/group aiokafka/group kafkajs/group \
    franz-go/group sarama/group kafka-go/group kcat/group";

/// Every client library with a login in plain text, and the other mechanism of SCRAM.
const CONFORMANCE_WITHOUT_TLS: &str = "cargo test --workspace --test conformance -- --security sasl_plaintext \
    --mechanism scram-sha-256 java-new/codec java-old/codec confluent-kafka/codec kafka-python/codec \
    aiokafka/codec kafkajs/codec franz-go/codec sarama/codec kafka-go/codec kcat/codec";

/// The guarantees of the archive, in short versions that take seconds. The simulations run with the
/// other tests.
const ACCEPTANCE: &str = "python3 tests/acceptance --jobs 4 T1 T2 T3 T5 T6 T7 T9 T11 T12 T13 T15 T18 T19 T22 T23 T24 T25";

/// These tests mostly wait for brokers, so more of them run at a time than there are cores. Those
/// that measure the costs of a message have their own step, because others would disturb them.
const BINARY_TESTS: &str =
    "cargo test --workspace --test binary -- --test-threads 6 --skip cluster::costs";

/// One at a time: the brokers' timers also run during a measurement, so a message costs more if it
/// takes longer.
const COSTS: &str = "cargo test --workspace --test binary cluster::costs -- --test-threads 1";

const TABLES: &str = "cargo test --workspace --test engines --test tables -- --test-threads 4";

/// All steps. Tests that run the binary come after the step that builds it.
pub(crate) const STEPS: &[Step] = &[
    Step {
        name: "prerequisites",
        what: "installs missing programs that the tests need",
        requires: None,
        by_default: true,
        run: prerequisites::install,
    },
    Step {
        name: "fmt",
        what: "rustfmt has nothing to change",
        requires: None,
        by_default: true,
        run: || {
            Outcome::of_check(run(
                words("cargo fmt --all -- --check --color never"),
                CHECK_LIMIT,
            ))
        },
    },
    Step {
        name: "python",
        what: "ruff finds nothing in the Python of the tests",
        requires: None,
        by_default: true,
        run: python::check,
    },
    Step {
        name: "clippy",
        what: "no warning, and no banned method outside the edge files",
        requires: None,
        by_default: true,
        run: clippy,
    },
    Step {
        name: "docs",
        what: "the documentation builds without a warning",
        requires: None,
        by_default: true,
        run: documentation,
    },
    Step {
        name: "licences",
        what: "licences, bans, sources and advisories of all dependencies (cargo deny)",
        requires: None,
        by_default: true,
        run: licences::check,
    },
    Step {
        name: "tidy",
        what: "dependency directions, vocabulary, links, crate headers",
        requires: None,
        by_default: true,
        run: || tests("cargo test --workspace --test tidy"),
    },
    Step {
        name: "tests",
        what: "unit, property, simulation and fuzz tests",
        requires: None,
        by_default: true,
        run: || tests("cargo test --workspace --no-fail-fast"),
    },
    // With `--tests`, everything except the binary is already compiled.
    Step {
        name: "build",
        what: "the binary for the next steps, with its assertions",
        requires: None,
        by_default: true,
        run: || check("cargo build --workspace --tests --bin klamm"),
    },
    Step {
        name: "binary",
        what: "the binary from outside: settings, signals, kills, full disks, bad input",
        requires: Some("build"),
        by_default: true,
        run: || tests_of_binary(BINARY_TESTS),
    },
    Step {
        name: "costs",
        what: "a message does not cost the brokers more than before",
        requires: Some("build"),
        by_default: true,
        run: || tests_of_binary(COSTS),
    },
    Step {
        name: "tables",
        what: "a real query engine reads topics as tables, as the crate and as the binary write them",
        requires: Some("build"),
        by_default: true,
        run: || tests_of_binary(TABLES),
    },
    Step {
        name: "acceptance",
        what: "what an archive promises, checked with programs of others",
        requires: Some("build"),
        by_default: true,
        run: || tests_of_binary(ACCEPTANCE),
    },
    Step {
        name: "wire",
        what: "Kafka's quirks, one test each, over a socket against the binary",
        requires: Some("build"),
        by_default: true,
        run: || tests_of_binary("cargo test --workspace --test wire"),
    },
    Step {
        name: "console",
        what: "the web console in Chromium: tasks, bad input, accessibility, screenshots; its types",
        requires: Some("build"),
        by_default: true,
        run: || tests_of_binary("node tests/console/run.js"),
    },
    Step {
        name: "conformance",
        what: "real Kafka clients and Kafka's own tools against the binary",
        requires: Some("build"),
        by_default: true,
        run: || tests_of_binary(CONFORMANCE_OF_ONE),
    },
    Step {
        name: "conformance-tls",
        what: "real clients with certificates, over TLS",
        requires: Some("build"),
        by_default: true,
        run: || tests_of_binary(CONFORMANCE_OVER_TLS),
    },
    Step {
        name: "conformance-logins",
        what: "real clients that log in over TLS, and their permissions",
        requires: Some("build"),
        by_default: true,
        run: || tests_of_binary(CONFORMANCE_WITH_LOGINS),
    },
    Step {
        name: "conformance-plain",
        what: "real clients that log in without TLS",
        requires: Some("build"),
        by_default: true,
        run: || tests_of_binary(CONFORMANCE_WITHOUT_TLS),
    },
    // After the conformance tests, because it uses their clients.
    Step {
        name: "cluster",
        what: "three brokers in network namespaces, with faults while real clients run; checks what these clients saw",
        requires: Some("build"),
        by_default: true,
        run: || tests_of_binary("cargo test --workspace --test cluster -- --nocapture"),
    },
    Step {
        name: "conformance-3",
        what: "real clients against three brokers, each with a replica of everything",
        requires: Some("build"),
        by_default: true,
        run: || tests_of_binary(CONFORMANCE_OF_THREE),
    },
    Step {
        name: "packages",
        what: "the packages install and run; the alerts fire when they should",
        requires: Some("build"),
        by_default: true,
        run: || tests_of_binary("python3 tests/packages"),
    },
    Step {
        name: "deploy",
        what: "the templates for AWS pass their linters; the scripts work with a fake of its services",
        requires: Some("build"),
        by_default: true,
        run: || tests_of_binary("python3 tests/deploy"),
    },
    Step {
        name: "sizes",
        what: "the longest files and functions: a report, not a check",
        requires: None,
        by_default: false,
        run: sizes::report,
    },
];

/// `--all-targets` does not include the tests that have their own step.
fn clippy() -> Outcome {
    let outcome = check("cargo clippy --workspace --all-targets -- -D warnings");
    match outcome.tally.failed {
        0 => check("cargo clippy --workspace --test * -- -D warnings"),
        _ => outcome,
    }
}

fn check(line: &str) -> Outcome {
    Outcome::of_check(run(words(line), BUILD_LIMIT))
}

fn tests(line: &str) -> Outcome {
    Outcome::of_tests(run(words(line), BUILD_LIMIT))
}

/// Runs tests that start `klamm`: the binary beside this program, unless `KLAMM_BINARY` names
/// another one, such as a release build.
fn tests_of_binary(line: &str) -> Outcome {
    const BINARY: &str = "KLAMM_BINARY";
    let mut command = words(line);
    if std::env::var_os(BINARY).is_none() {
        let this = std::env::current_exe().expect("the path of a running program is known");
        let binary = this.with_file_name("klamm");
        if !binary.is_file() {
            return Outcome::failed("there is no binary yet: run `cargo ci build`".to_owned());
        }
        command.env(BINARY, binary);
    }
    Outcome::of_tests(run(command, BUILD_LIMIT))
}

/// Includes private items, because the readers of this documentation work on the code. Links to
/// private items are then checked too.
///
/// Examples are included because cargo then chooses the same features of dependencies as for
/// clippy, and does not check the dependencies again.
fn documentation() -> Outcome {
    let mut command =
        words("cargo doc --workspace --no-deps --document-private-items --lib --bins --examples");
    command.env(
        "RUSTDOCFLAGS",
        "-D warnings -A rustdoc::private_intra_doc_links",
    );
    Outcome::of_check(run(command, BUILD_LIMIT))
}
