//! The command line of `cargo bench-kafka`.

use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use klamm_test_support::release_binary;

use crate::contestant::Contestant;
use crate::plan::{Part, Plan, Rate};
use crate::readme;

const USAGE: &str = "\
usage: cargo bench-kafka [OPTION…]
  --readme             the figures of the README, in three pairs (an hour, 20 GiB of disk)
  --only klamm|kafka   measure only one of them
  --measure A,B,…      one broker: start, latency, throughput, highest-rate, scale, growth,
                       large-log (20 GiB of disk), compaction (all of these); handshakes (--tls);
                       history; catch-up; groups; permissions, console, devices (only Klamm); transactions (one broker, then three);
                       three brokers: replicated, failover, idle, moving (15 GiB of disk), bulk (--tls);
                       four brokers: draining (8 GiB of disk)
  --pairs N            number of alternating measurements of both (5)
  --seconds N          duration of a measurement at each rate (15)
  --warm-up N          seconds of load before each rate (10); a new Kafka gets 120 more
  --rates A@L,B@L,…    messages per second, and linger.ms if not 0
                       (latency: 1000,2500,5000,12300,30000,73800,73800@1,73800@5;
                       replicated: 500,2000,10000,20000,73800, and the same @5,
                       and then a search for the highest rates)
  --size N             bytes per message (200)
  --kills N            failover: number of killed leaders (20)
  --strict             replicated: measure again with flush.messages=1
  --tls                encrypt the connections of clients (start, latency, throughput, handshakes,
                       catch-up, bulk)
  --throttle MIB       moving: MiB/s of replication from and to each broker (no limit);
                       draining: the same (64)
  --drained MIB        draining: size of the broker's replicas (2048)
  --klamm FILE         the binary (KLAMM_BINARY, or target/release/klamm)
To reduce the influence of other processes, run: chrt -r 1 target/release/bench-kafka";

/// Parses the arguments; the error is the text to print.
pub(crate) fn parse(mut arguments: impl Iterator<Item = String>) -> Result<Plan, String> {
    let mut plan = Plan {
        contestants: vec![Contestant::Klamm, Contestant::Kafka],
        parts: Part::OF_ONE.to_vec(),
        pairs: 5,
        measured: Duration::from_secs(15),
        warm_up: Duration::from_secs(10),
        rates: None,
        kills: 20,
        strict: false,
        tls: false,
        throttle_mib: None,
        drained_mib: 2_048,
        size_bytes: 200,
        klamm: release_binary(),
    };
    while let Some(argument) = arguments.next() {
        let mut value = || {
            arguments
                .next()
                .ok_or(format!("{argument} needs a value\n{USAGE}"))
        };
        match argument.as_str() {
            "--readme" => readme::select(&mut plan),
            "--only" => plan.contestants = vec![contestant(&value()?)?],
            "--pairs" => plan.pairs = number(&value()?)?,
            "--seconds" => plan.measured = Duration::from_secs(number(&value()?)?),
            "--warm-up" => plan.warm_up = Duration::from_secs(number(&value()?)?),
            "--rates" => plan.rates = Some(rates(&value()?)?),
            "--kills" => plan.kills = number::<u32>(&value()?)?.max(1),
            "--strict" => plan.strict = true,
            "--tls" => plan.tls = true,
            "--throttle" => plan.throttle_mib = Some(number::<u64>(&value()?)?.max(1)),
            "--drained" => plan.drained_mib = number::<u32>(&value()?)?.max(1).into(),
            "--measure" => plan.parts = value()?.split(',').map(part).collect::<Result<_, _>>()?,
            "--size" => plan.size_bytes = number::<usize>(&value()?)?.max(16),
            "--klamm" => plan.klamm = binary(&value()?)?,
            "--help" | "-h" => return Err(USAGE.to_owned()),
            unknown => return Err(format!("unknown option {unknown}\n{USAGE}")),
        }
    }
    if plan.tls {
        plan.restrict_to_tls()?;
    }
    Ok(plan)
}

/// Brokers run in their own folders, where a relative path would mean something else.
fn binary(path: &str) -> Result<PathBuf, String> {
    std::path::absolute(path).map_err(|error| format!("--klamm: {error}"))
}

fn rates(text: &str) -> Result<Vec<Rate>, String> {
    text.split(',').map(rate).collect()
}

fn rate(text: &str) -> Result<Rate, String> {
    let (per_second, linger_ms) = text.split_once('@').unwrap_or((text, "0"));
    Ok(Rate {
        per_second: number::<u32>(per_second)?.max(1).into(),
        linger_ms: number(linger_ms)?,
    })
}

fn part(name: &str) -> Result<Part, String> {
    let known = Part::all().find(|part| part.name() == name);
    known.ok_or_else(|| format!("nothing is called {name}\n{USAGE}"))
}

fn contestant(name: &str) -> Result<Contestant, String> {
    match name {
        "klamm" => Ok(Contestant::Klamm),
        "kafka" => Ok(Contestant::Kafka),
        unknown => Err(format!("no such broker: {unknown}\n{USAGE}")),
    }
}

fn number<N: FromStr>(text: &str) -> Result<N, String> {
    text.parse()
        .map_err(|_| format!("not a number: {text}\n{USAGE}"))
}
