//! The groups: the client programs, their dependencies and how to start them.

use std::collections::VecDeque;
use std::path::Path;
use std::time::Instant;

use parking_lot::Mutex;

use crate::args::{Args, Target};
use crate::broker::{Broker, Setup};
use crate::install::Part;
use crate::places::RunnerPaths;
use crate::process::Invocation;
use crate::report::Report;
use crate::security::Protocol;
use crate::{busy, client, comparison, dump, oracle, permissions, secured, upstream};

/// A client program, which gets a new broker.
pub(crate) struct Group {
    name: &'static str,
    about: &'static str,
    parts: &'static [Part],
    program: fn(&RunnerPaths, &str) -> Invocation,
    setup: Setup<'static>,
    /// Whether the program is a client library's, and so has the checks that read [`busy`] logs.
    is_library: bool,
    /// For one of the [`upstream`] groups, the protocol that it uses.
    upstream: Option<Protocol>,
}

impl Group {
    fn reads_busy_logs(&self, args: &Args) -> bool {
        let filter = args.check_filter(self.name);
        self.is_library && filter.is_some_and(|filter| busy::are_read(&filter))
    }
}

const NEW: Part = Part::Java("java", "java-new");
const OLD: Part = Part::Java("java", "java-old");
const TOOLS: Part = Part::Java("kafka-tools", "tools");

const GROUPS: &[Group] = &[
    library(
        "java-new",
        "the newest Java client",
        &[Part::Maven, NEW],
        java_client,
    ),
    group(
        "java-groups",
        "the newest Java client with the group protocols of Kafka 4",
        &[Part::Maven, Part::Java("java-groups", "java-new")],
        |places, group| java(places, group, "java-new", "NewGroupChecks"),
    ),
    library(
        "java-old",
        "an old Java client",
        &[Part::Maven, OLD],
        java_client,
    ),
    group(
        "kafka-tools",
        "Kafka's own tools",
        &[Part::Maven, TOOLS],
        java_tools,
    ),
    Group {
        setup: Setup {
            authorizer: true,
            ..Setup::PLAIN
        },
        ..group(
            "acl-tools",
            "users and permissions with Kafka's own tools (only with --security sasl_...)",
            &[Part::Maven, TOOLS],
            acl_tools,
        )
    },
    group(
        "connect",
        "Kafka Connect, file source and sink",
        &[Part::Maven, Part::Java("connect", "connect")],
        java_program,
    ),
    group(
        "streams",
        "a Kafka Streams word count",
        &[Part::Maven, Part::Java("streams", "streams")],
        java_program,
    ),
    group(
        "streams-groups",
        "the same with group.protocol=streams",
        &[Part::Maven, Part::Java("streams", "streams")],
        |places, _| java_program(places, "streams").arg("streams"),
    ),
    library(
        "confluent-kafka",
        "librdkafka from Python",
        &[Part::Python],
        python,
    ),
    library("kafka-python", "kafka-python", &[Part::Python], python),
    library("aiokafka", "aiokafka", &[Part::Python], python),
    library("kafkajs", "kafkajs", &[Part::Node], kafkajs),
    library("franz-go", "franz-go", &[Part::Go], go),
    library("sarama", "sarama", &[Part::Go], go),
    library("kafka-go", "segmentio's kafka-go", &[Part::Go], go),
    library("kcat", "kcat", &[Part::Python, Part::Kcat], python),
    Group {
        // Most of its tests use the listener without a login.
        upstream: Some(Protocol::SaslPlaintext),
        ..group(
            "franz-go-suite",
            "franz-go's own tests (only if named)",
            &[Part::GoSuites],
            upstream::go_suite,
        )
    },
    Group {
        upstream: Some(Protocol::Plaintext),
        setup: upstream::SARAMA_BROKERS,
        ..group(
            "sarama-suite",
            "Sarama's own tests (only if named)",
            &[Part::GoSuites],
            upstream::go_suite,
        )
    },
    Group {
        upstream: Some(Protocol::Plaintext),
        ..group(
            "flink",
            "Flink with an exactly-once sink (only if named)",
            &[Part::Flink],
            upstream::flink,
        )
    },
];

const fn group(
    name: &'static str,
    about: &'static str,
    parts: &'static [Part],
    program: fn(&RunnerPaths, &str) -> Invocation,
) -> Group {
    Group {
        name,
        about,
        parts,
        program,
        setup: Setup::PLAIN,
        is_library: false,
        upstream: None,
    }
}

const fn library(
    name: &'static str,
    about: &'static str,
    parts: &'static [Part],
    program: fn(&RunnerPaths, &str) -> Invocation,
) -> Group {
    Group {
        is_library: true,
        ..group(name, about, parts, program)
    }
}

/// Checks that start their brokers themselves.
struct StandaloneChecks {
    name: &'static str,
    about: &'static str,
    parts: &'static [Part],
    run: fn(&Args, &RunnerPaths, &mut Report),
}

const OWN: [StandaloneChecks; 4] = [
    StandaloneChecks {
        name: oracle::NAME,
        about: oracle::ABOUT,
        parts: &oracle::PARTS,
        run: oracle::run,
    },
    StandaloneChecks {
        name: comparison::NAME,
        about: comparison::ABOUT,
        parts: &comparison::PARTS,
        run: comparison::run,
    },
    StandaloneChecks {
        name: secured::NAME,
        about: secured::ABOUT,
        parts: &secured::PARTS,
        run: secured::run,
    },
    StandaloneChecks {
        name: permissions::NAME,
        about: permissions::ABOUT,
        parts: &permissions::PARTS,
        run: permissions::run,
    },
];

fn own(args: &Args) -> impl Iterator<Item = &'static StandaloneChecks> {
    OWN.iter().filter(|own| args.wants(own.name))
}

/// Whether the filters request checks that start their brokers themselves.
pub(crate) fn wants_own(args: &Args) -> bool {
    own(args).next().is_some()
}

/// The groups that the filters request and that can run over the protocol.
pub(crate) fn selected(args: &Args) -> Vec<&'static Group> {
    // Apache Kafka runs only as a single node.
    let runs_upstream = !args.filters.is_empty() && args.target == Target::Klamm;
    GROUPS
        .iter()
        .filter(|group| args.wants(group.name))
        .filter(|group| args.security.has_login() || !group.setup.authorizer)
        .filter(|group| runs_upstream || group.upstream.is_none())
        .collect()
}

pub(crate) fn list(args: &Args) {
    for group in GROUPS.iter().filter(|group| args.wants(group.name)) {
        println!("{:<16} {}", group.name, group.about);
    }
    for own in own(args) {
        println!("{:<16} {}", own.name, own.about);
    }
}

/// The parts to install for these groups. All groups need DumpLogSegments.
pub(crate) fn parts(groups: &[&Group], args: &Args) -> Vec<Part> {
    let mut parts = vec![Part::Maven, TOOLS];
    if args.filters.is_empty() || !groups.is_empty() {
        parts.extend(groups.iter().flat_map(|group| group.parts.iter().copied()));
    }
    if groups.iter().any(|group| group.reads_busy_logs(args)) {
        parts.push(busy::PART);
    }
    if args.security.has_tls() {
        parts.push(Part::Openssl);
    }
    parts.extend(own(args).flat_map(|own| own.parts));
    parts
}

/// What a worker does next.
enum Job {
    Group(&'static Group),
    Own(&'static StandaloneChecks),
}

/// Runs the groups and the checks that start their brokers, `args.jobs` of them at a time.
pub(crate) fn run(groups: &[&'static Group], args: &Args, places: &RunnerPaths) -> Report {
    // Those that start Apache Kafka take longest, so they come first.
    let own = own(args).map(Job::Own);
    let jobs: VecDeque<_> = own.chain(groups.iter().copied().map(Job::Group)).collect();
    let jobs = Mutex::new(jobs);
    let next = || jobs.lock().pop_front();
    let work = || {
        let mut report = Report::new();
        while let Some(job) = next() {
            match job {
                Job::Group(group) => run_group(group, args, places, &mut report),
                Job::Own(own) => (own.run)(args, places, &mut report),
            }
        }
        report
    };
    let reports = std::thread::scope(|scope| {
        let workers: Vec<_> = (0..args.jobs).map(|_| scope.spawn(work)).collect();
        let reports = workers.into_iter().map(|worker| worker.join());
        reports.collect::<Result<Vec<_>, _>>()
    });
    places.finish();
    Report::all(reports.expect("a worker panics only if the runner has a fault"))
}

/// Runs a group: starts a new broker, runs the client's checks, stops the broker, and reads its
/// files with Kafka's tool.
fn run_group(group: &Group, args: &Args, places: &RunnerPaths, report: &mut Report) {
    let own_args = group
        .upstream
        .map(|security| upstream::args(args, security));
    let args = own_args.as_ref().unwrap_or(args);
    let dir = places.run.join(group.name);
    let failures = report.failures();
    let started = Instant::now();
    let broker = std::fs::create_dir_all(&dir)
        .map_err(|error| error.to_string())
        .and_then(|()| Broker::start(args, places, &dir, group.setup));
    match broker {
        Ok(mut broker) => {
            report.case(
                &format!("{}/broker-starts", group.name),
                started.elapsed(),
                Ok(()),
            );
            client_checks(group, args, places, &dir, &mut broker, report);
            let stopping = Instant::now();
            let stopped = broker.stop();
            report.case(
                &format!("{}/broker-stops", group.name),
                stopping.elapsed(),
                stopped,
            );
            dump::run(group.name, &mut broker, places, &dir, report);
        }
        Err(message) => {
            let name = format!("{}/broker-starts", group.name);
            report.case(&name, started.elapsed(), Err(message));
        }
    }
    places.leave(&dir, report.failures() > failures || args.keep);
}

fn client_checks(
    group: &Group,
    args: &Args,
    places: &RunnerPaths,
    dir: &Path,
    broker: &mut Broker,
    report: &mut Report,
) {
    let scratch = dir.join("scratch");
    let _ = std::fs::create_dir_all(&scratch);
    let filter = args.check_filter(group.name).unwrap_or_default();
    if group.reads_busy_logs(args) {
        busy::write_logs(group.name, broker, places, &scratch, report);
    }
    let program = (group.program)(places, group.name)
        .envs(broker.variables())
        .env("KLAMM_TARGET", args.target.name())
        .env("KLAMM_SCRATCH", scratch.to_string_lossy())
        .env("KLAMM_CHECKS", filter)
        .dir(&scratch);
    client::run(group.name, program, broker, &dir.join("client.log"), report);
}

fn java_client(places: &RunnerPaths, group: &str) -> Invocation {
    java(places, group, group, "ClientChecks")
}

fn java_tools(places: &RunnerPaths, group: &str) -> Invocation {
    java(places, group, "tools", "ToolChecks")
}

fn acl_tools(places: &RunnerPaths, _: &str) -> Invocation {
    java(places, "kafka-tools", "tools", "AclChecks")
}

fn java_program(places: &RunnerPaths, group: &str) -> Invocation {
    java(
        places,
        group,
        group,
        if group == "connect" {
            "ConnectChecks"
        } else {
            "StreamsChecks"
        },
    )
}

fn java(places: &RunnerPaths, classes: &str, jars: &str, main: &str) -> Invocation {
    Invocation::java(&places.class_path(classes, jars), 512, main)
}

fn python(places: &RunnerPaths, group: &str) -> Invocation {
    let file = places
        .clients
        .join("python")
        .join(format!("{}_checks.py", group.replace('-', "_")));
    Invocation::new(places.cache.join("python/bin/python"))
        .arg(file)
        .env("PYTHONDONTWRITEBYTECODE", "1")
        .env("PYTHONUNBUFFERED", "1")
}

fn kafkajs(places: &RunnerPaths, _: &str) -> Invocation {
    Invocation::new("node")
        .arg(places.clients.join("kafkajs/checks.js"))
        .env(
            "NODE_PATH",
            places.cache.join("node/node_modules").to_string_lossy(),
        )
        .env("KAFKAJS_NO_PARTITIONER_WARNING", "1")
}

fn go(places: &RunnerPaths, group: &str) -> Invocation {
    Invocation::new(places.cache.join("go").join(group))
}
