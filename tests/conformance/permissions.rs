//! Compares permissions with Apache Kafka's: users with different ACLs send the same requests to both
//! brokers, and the responses have to be equal.
//!
//! Every API that Klamm serves is compared. [`known`] lists what may differ.

mod brokers;
pub(crate) mod comparison;
pub(crate) mod connection;
mod known;
mod requests;
pub(crate) mod schema;
mod session;
mod users;

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Instant;

use klamm_protocol::APIS;

use self::brokers::Broker;
use self::comparison::Comparison;
use self::connection::Schemas;
use self::session::Exchange;
use self::users::{WORLDS, World};
use crate::args::{Args, Target};
use crate::install::Part;
use crate::places::RunnerPaths;
use crate::report::Report;

/// The name for filters.
pub(crate) const NAME: &str = "permissions";
pub(crate) const ABOUT: &str = "the responses to users with different ACLs equal Apache Kafka's";
pub(crate) const PARTS: [Part; 2] = [Part::Maven, Part::Schemas];

pub(crate) fn run(args: &Args, places: &RunnerPaths, report: &mut Report) {
    let dir = places.run.join(NAME);
    let failures = report.failures();
    let started = Instant::now();
    let exchanges = std::fs::create_dir_all(&dir)
        .map_err(|error| error.to_string())
        .and_then(|()| exchanges(args.target, places, &dir));
    match exchanges {
        Ok(exchanges) => {
            let compared = compare(&exchanges, started, report);
            if args.target == Target::Klamm {
                compared.report_gone(report);
            }
        }
        Err(message) => {
            let name = format!("{NAME}/requests");
            report.case(&name, started.elapsed(), Err(message));
        }
    }
    places.leave(&dir, report.failures() > failures || args.keep);
}

/// The exchanges with Kafka and with the tested broker.
type Exchanges = Vec<(Exchange, Exchange)>;

/// Starts two brokers for each of [`WORLDS`] and sends all requests, to all of them at the same time.
fn exchanges(target: Target, places: &RunnerPaths, dir: &Path) -> Result<Exchanges, String> {
    let apis = APIS.iter().map(|api| (api.key.code(), api.key.name()));
    let schemas = Schemas::load(&places.cache.join("schemas/common/message"), apis)?;
    std::thread::scope(|scope| {
        let start = |(number, world): (usize, &'static World)| {
            let schemas = &schemas;
            let dir = dir.join(number.to_string());
            scope.spawn(move || exchanges_in(world, target, schemas, places, &dir))
        };
        let running: Vec<_> = WORLDS.iter().enumerate().map(start).collect();
        let mut all = Vec::new();
        for world in running {
            all.extend(world.join().expect("problems are returned as errors")?);
        }
        Ok(all)
    })
}

fn exchanges_in(
    world: &World,
    target: Target,
    schemas: &Schemas,
    places: &RunnerPaths,
    dir: &Path,
) -> Result<Exchanges, String> {
    let versions = APIS
        .iter()
        .map(|api| (api.key.name(), (api.kafka_4_min, api.max)));
    let versions: BTreeMap<_, _> = versions.collect();
    let mut kafka = Broker::start(Target::Kafka, world, places, &dir.join("kafka"))?;
    let mut tested = Broker::start(target, world, places, &dir.join("tested"))?;
    let run = |broker: &mut Broker| {
        broker.cluster.start()?;
        session::run(schemas, &versions, world, broker.port)
    };
    std::thread::scope(|scope| {
        let kafka = scope.spawn(|| run(&mut kafka).map_err(|error| format!("kafka: {error}")));
        let tested = run(&mut tested).map_err(|error| format!("{}: {error}", target.name()))?;
        let kafka = kafka.join().expect("problems are returned as errors")?;
        Ok(kafka.into_iter().zip(tested).collect())
    })
}

/// Compares the responses, and reports a case for each API.
fn compare(
    exchanges: &[(Exchange, Exchange)],
    started: Instant,
    report: &mut Report,
) -> Comparison {
    let mut comparison = Comparison::default();
    for (kafka, tested) in exchanges {
        comparison.add(kafka, tested);
    }
    for api in APIS {
        let name = api.key.name();
        let outcome = comparison.outcome(name);
        report.case(&format!("{NAME}/{name}"), started.elapsed(), outcome);
    }
    comparison
}
