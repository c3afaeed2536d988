//! The ports for devices, and push delivery. MQTT is also measured with Mosquitto, which stores
//! nothing.

mod fleet;
mod push;

use std::net::TcpStream;
use std::process::Command;
use std::time::{Duration, Instant};

use klamm_test_support::ports::Ports;

use self::fleet::{Fleet, Protocol};
use crate::cluster::Cluster;
use crate::contestant::{Contestant, Setting, succeed};
use crate::latency::{self, Client, Load};
use crate::machine;
use crate::statistics::median;
use crate::tls::{Tls, client_that_trusts};

const WARM_UP: Duration = Duration::from_secs(2);
const MEASURED: Duration = Duration::from_secs(5);
const DEVICES: usize = 10_000;
/// The rates that devices try, until the p99 of their acknowledgements exceeds the limit.
const MQTT_RATES: [u64; 9] = [
    5_000, 10_000, 15_000, 20_000, 30_000, 40_000, 50_000, 60_000, 73_800,
];
const MQTT_P99_MS: f64 = 15.0;
/// How often a Kafka client is measured for a second with and without devices.
const ROUNDS: usize = 20;

type Figures = Vec<(String, f64)>;

/// A broker with the topic `t`.
struct Broker {
    cluster: Cluster,
    http: u16,
    mqtt: u16,
    _ports: Ports,
}

/// Returns the name and value of each result.
pub(crate) fn run(contestant: Contestant, setting: &Setting) -> Result<Figures, String> {
    if contestant != Contestant::Klamm {
        return Ok(Vec::new());
    }
    let mut figures = http(&Broker::start(setting, &[])?)?;
    figures.extend(beside_kafka_clients(&Broker::start(setting, &[])?)?);
    figures.extend(push::run(&Broker::start(setting, &[])?, setting)?);
    let broker = Broker::start(setting, &[])?;
    figures.extend(mqtt("MQTT", broker.mqtt, broker.cluster.pid())?);
    drop(broker);
    figures.push(idle_with_tls(setting)?);
    figures.extend(mosquitto(setting)?);
    Ok(figures)
}

impl Broker {
    fn start(setting: &Setting, more: &[(&str, &str)]) -> Result<Self, String> {
        let mut ports = Ports::default();
        let http = ports.add();
        let mqtt = ports.add();
        let addresses = [http, mqtt].map(|port| format!("127.0.0.1:{port}"));
        let settings = [
            ("klamm.ingest.listeners", addresses[0].as_str()),
            ("klamm.mqtt.listeners", &addresses[1]),
            ("klamm.mqtt.rules", "# -> t"),
            ("klamm.push.allow", "127.0.0.1"),
        ];
        let settings = [&settings, more].concat();
        let mut cluster = Cluster::single_with(Contestant::Klamm, setting, "PLAINTEXT", &settings)?;
        cluster.run(0)?;
        cluster.wait_until_it_answers(0)?;
        let broker = Self {
            cluster,
            http,
            mqtt,
            _ports: ports,
        };
        broker.command(setting, "topic create t --partitions 10")?;
        Ok(broker)
    }

    fn command(&self, setting: &Setting, words: &str) -> Result<(), String> {
        let mut klamm = Command::new(setting.klamm());
        klamm.args(words.split(' '));
        klamm.args(["--bootstrap", &self.cluster.address()]);
        succeed(klamm)
    }

    fn http_fleet(&self, connections: usize, records: usize) -> Result<Fleet, String> {
        Fleet::connect(self.http, connections, Protocol::Http { records })
    }
}

fn http(broker: &Broker) -> Result<Figures, String> {
    let mut figures = Vec::new();
    for (records, rate, name) in [
        (100, Some(738), "HTTP, 100 records a request, 73800/s"),
        (1, None, "HTTP, one record a request, as fast as possible"),
    ] {
        let mut fleet = broker.http_fleet(100, records)?;
        fleet.send(rate, WARM_UP)?;
        let before = machine::cpu_time(broker.cluster.pid())?;
        let (count, latencies) = fleet.send(rate, MEASURED)?;
        let cpu = machine::cpu_time(broker.cluster.pid())? - before;
        let count = (count * records) as f64;
        figures.extend([
            (format!("{name}: records/s"), count / MEASURED.as_secs_f64()),
            (format!("{name}: p99, ms"), latencies.percentile_ms(99.0)),
            (
                format!("{name}: broker CPU per record, µs"),
                cpu.as_secs_f64() * 1e6 / count,
            ),
        ]);
    }
    Ok(figures)
}

fn beside_kafka_clients(broker: &Broker) -> Result<Figures, String> {
    let mut fleet = broker.http_fleet(100, 1)?;
    let load = Load::single(Client::Librdkafka, 1_000, "load");
    let second = Duration::from_secs(1);
    let limit = WARM_UP + second * 3 * ROUNDS as u32;
    let (starts, timeline) = latency::run_beside(&broker.cluster, &load, limit, || {
        fleet.send(Some(7_000), WARM_UP)?;
        let round = |_| {
            let alone = Instant::now();
            std::thread::sleep(second);
            let beside = Instant::now();
            fleet.send(Some(7_000), second).map(|_| [alone, beside])
        };
        (0..ROUNDS).map(round).collect::<Result<Vec<_>, _>>()
    })?;
    let names = ["alone", "beside 7000 requests/s"].into_iter().enumerate();
    let figure = |(turn, name)| {
        let p99 = |at: &[Instant; 2]| {
            timeline
                .during(at[turn]..at[turn] + second)
                .percentile_ms(99.0)
        };
        let p99s: Vec<_> = starts.iter().map(p99).collect();
        (
            format!("Kafka client at 1000/s, {name}: p99, ms"),
            median(&p99s),
        )
    };
    Ok(names.map(figure).collect())
}

fn mqtt(name: &str, port: u16, pid: u32) -> Result<Figures, String> {
    let devices = devices();
    let before = machine::resident_mib(pid)?;
    let mut fleet = Fleet::connect(port, devices, Protocol::Mqtt)?;
    let name = format!("{name}, {devices} devices");
    let idle = (machine::resident_mib(pid)? - before) * 1024.0 / devices as f64;
    let mut figures = vec![(format!("{name}: memory of an idle one, KiB"), idle)];
    for rate in MQTT_RATES {
        fleet.send(Some(rate), WARM_UP)?;
        let p99 = fleet.send(Some(rate), MEASURED)?.1.percentile_ms(99.0);
        figures.push((format!("{name}, {rate}/s: p99 of PUBACK, ms"), p99));
        if p99 > MQTT_P99_MS {
            break;
        }
    }
    Ok(figures)
}

/// Fewer than [`DEVICES`] if the broker's limit of open files does not allow them.
fn devices() -> usize {
    let files = rustix::process::getrlimit(rustix::process::Resource::Nofile).maximum;
    files.map_or(DEVICES, |files| {
        DEVICES.min(files as usize * 3 / 8 / 1_000 * 1_000)
    })
}

fn idle_with_tls(setting: &Setting) -> Result<(String, f64), String> {
    let tls = Tls::create(setting.folder())?;
    let settings = tls
        .of_broker()
        .map(|(name, value)| (format!("listener.name.mqtt.{name}"), value));
    let settings = settings
        .each_ref()
        .map(|(name, value)| (name.as_str(), *value));
    let broker = Broker::start(setting, &settings)?;
    let config = client_that_trusts(tls.authority())?;
    let before = machine::resident_mib(broker.cluster.pid())?;
    let connect = |number| {
        let host = "127.0.0.1".try_into().expect("it is an address");
        let session =
            rustls::ClientConnection::new(config.clone(), host).map_err(std::io::Error::other)?;
        let socket = TcpStream::connect(("127.0.0.1", broker.mqtt))?;
        socket.set_nodelay(true)?;
        let mut stream = rustls::StreamOwned::new(session, socket);
        fleet::log_in(&mut stream, number).map(|()| stream.sock)
    };
    let sockets: std::io::Result<Vec<_>> = (0..devices()).map(connect).collect();
    let sockets = sockets.map_err(|error| format!("MQTT with TLS: {error}"))?;
    let grown = machine::resident_mib(broker.cluster.pid())? - before;
    let name = "MQTT with TLS: memory of an idle device, KiB";
    Ok((name.to_owned(), grown * 1024.0 / sockets.len() as f64))
}

fn mosquitto(setting: &Setting) -> Result<Figures, String> {
    let mut ports = Ports::default();
    let port = ports.add();
    let file = setting.folder().join("mosquitto.conf");
    let text = format!(
        "listener {port} 127.0.0.1\nallow_anonymous true\nlog_dest none\nset_tcp_nodelay true\n"
    );
    std::fs::write(&file, text).map_err(|error| error.to_string())?;
    let server = Command::new("/usr/sbin/mosquitto")
        .arg("-c")
        .arg(file)
        .spawn();
    let mut server = server.map_err(|error| format!("install the package mosquitto: {error}"))?;
    std::thread::sleep(WARM_UP);
    let figures = mqtt("Mosquitto", port, server.id());
    server
        .kill()
        .and_then(|()| server.wait())
        .map_err(|error| error.to_string())?;
    figures
}
