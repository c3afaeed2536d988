//! The groups that run other projects' tests and applications. They take minutes, so they run only
//! if they are named, and always on the cluster that they expect.

use crate::args::Args;
use crate::broker::Setup;
use crate::places::RunnerPaths;
use crate::process::Invocation;
use crate::security::{Mechanism, Protocol};

/// The options for one of these groups: three brokers, whatever the command line says.
pub(crate) fn args(args: &Args, security: Protocol) -> Args {
    Args {
        brokers: 3,
        security,
        mechanism: Mechanism::ScramSha512,
        ..args.clone()
    }
}

/// The brokers of Sarama's `docker-compose.yml`. Its tests rely on these ids, racks and settings.
pub(crate) const SARAMA_BROKERS: Setup<'static> = Setup {
    proxied: true,
    settings: &[
        "node.id={number}",
        "broker.rack={number}",
        "replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector",
        "auto.create.topics.enable=false",
    ],
    ..Setup::PLAIN
};

pub(crate) fn go_suite(places: &RunnerPaths, group: &str) -> Invocation {
    Invocation::new(places.cache.join("go-suites/suites")).arg(group.trim_end_matches("-suite"))
}

pub(crate) fn flink(places: &RunnerPaths, _: &str) -> Invocation {
    let folder = places.cache.join("flink");
    let class_path = format!("{0}/classes:{0}/flink/*", folder.display());
    Invocation::java(&class_path, 1024, "FlinkChecks")
}
