//! Large numbers: memory with a thousand partitions and connections, and the effect of ten thousand
//! idle connections on active ones.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

use crate::admin;
use crate::cluster::Cluster;
use crate::contestant::{Contestant, Setting};
use crate::latency::{self, Client, Load};
use crate::machine;
use crate::start;

const PARTITIONS: i32 = 1_000;
const CONNECTIONS: usize = 1_000;
/// With a few other connections, this is just below Klamm's default limit on a machine that allows
/// 20,000 open files.
const IDLE_CONNECTIONS: usize = 9_900;
/// Time limit for a response, because a broker with too many connections leaves new ones waiting.
const PATIENCE: Duration = Duration::from_secs(10);
const KIB_PER_MIB: f64 = 1024.0;

/// Messages per second of the active clients.
const RATE: u64 = 1_000;
/// Duration of the latency measurement.
const MEASURED: Duration = Duration::from_secs(15);

/// Measures a fresh broker. Returns the name and value of each result.
pub(crate) fn run(contestant: Contestant, setting: &Setting) -> Result<Vec<(String, f64)>, String> {
    let (broker, _) = start::to_first_produce(contestant, setting)?;
    let mut figures = Vec::new();
    admin::create_topic(&broker, "wide", PARTITIONS, &[])?;
    let connections = connect(&broker, CONNECTIONS)?;
    figures.push((
        "resident memory with 1,000 partitions and 1,000 connections, MiB".into(),
        machine::resident_mib(broker.pid())?,
    ));
    drop(connections);

    let alone = p99(&broker)?;
    let before = machine::resident_mib(broker.pid())?;
    let idle = connect(&broker, IDLE_CONNECTIONS)?;
    let after = machine::resident_mib(broker.pid())?;
    figures.push((
        format!("memory of an idle connection (of {IDLE_CONNECTIONS}), KiB"),
        (after - before) * KIB_PER_MIB / IDLE_CONNECTIONS as f64,
    ));
    figures.push((
        format!(
            "{RATE}/s, bare client: p99 beside {IDLE_CONNECTIONS} idle connections, × that without"
        ),
        p99(&broker)? / alone,
    ));
    drop(idle);
    Ok(figures)
}

fn p99(broker: &Cluster) -> Result<f64, String> {
    let load = Load::single(Client::Bare, RATE, "scale");
    let outcome = latency::run(broker, &load, MEASURED)?;
    Ok(outcome.percentile_ms(99.0))
}

/// Opens connections and sends ApiVersions once on each, like every client.
fn connect(broker: &Cluster, count: usize) -> Result<Vec<TcpStream>, String> {
    (0..count)
        .map(|number| {
            connect_one(broker).map_err(|error| format!("connection {number} of {count}: {error}"))
        })
        .collect()
}

fn connect_one(broker: &Cluster) -> std::io::Result<TcpStream> {
    // Length, ApiVersions version 0, correlation ID 1, no client ID.
    const REQUEST: [u8; 14] = [0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 0xff, 0xff];
    let mut stream = TcpStream::connect(broker.address())?;
    stream.set_read_timeout(Some(PATIENCE))?;
    stream.write_all(&REQUEST)?;
    let mut length = [0; 4];
    stream.read_exact(&mut length)?;
    let mut answer = vec![0; u32::from_be_bytes(length) as usize];
    stream.read_exact(&mut answer)?;
    Ok(stream)
}
