//! How fast clients can connect with TLS, and what a connected client notices of that.

use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, TcpStream};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, StreamOwned};

use crate::cluster::Brokers as _;
use crate::contestant::{Contestant, Setting};
use crate::latency::{self, Client, Load, Outcome};
use crate::tls::{self, Tls};
use crate::{machine, start};

/// How long each measurement takes.
const MEASURED: Duration = Duration::from_secs(8);
/// Clients that connect at the same time, each of them again and again.
const CLIENTS: usize = 4;
/// Clients that have lost their connections, and the threads that connect them again.
const RECONNECTING: usize = 2_000;
const RECONNECTING_AT_A_TIME: usize = 20;
/// Messages per second of the client that stays connected.
const RATE: u64 = 1_000;
/// ApiVersions, version 0, with correlation id 1 and no client id. A client knows that the handshake
/// is complete when the broker has answered its first request.
const API_VERSIONS: [u8; 14] = [0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 0xff, 0xff];

/// Measures a fresh broker. Returns the name and value of each result.
pub(crate) fn run(contestant: Contestant, setting: &Setting) -> Result<Vec<(String, f64)>, String> {
    let tls = setting.tls().ok_or("handshakes are measured with --tls")?;
    let (broker, _) = start::to_first_produce(contestant, setting)?;
    let clients = HandshakeClients {
        tls,
        address: broker.addresses(),
    };
    clients.connect_during((CLIENTS, 1), || std::thread::sleep(contestant.warm_up()))?;
    let rest = || std::thread::sleep(MEASURED);
    let before = machine::cpu_time(broker.pid())?;
    let (connected, ()) = clients.connect_during((CLIENTS, 1), rest)?;
    let cpu = machine::cpu_time(broker.pid())? - before;
    let per = |time: Duration| connected as f64 / time.as_secs_f64();
    let mut figures = vec![
        ("TLS connections/s".to_owned(), per(MEASURED)),
        (
            "TLS connections per second of broker CPU".to_owned(),
            per(cpu),
        ),
    ];

    let load = Load::single(Client::Librdkafka, RATE, "beside");
    latency::warm_up(contestant, &broker, &load.topic)?;
    let load = || latency::run(&broker, &load, MEASURED);
    let mut add = |when: &str, outcome: &Outcome| {
        figures.extend(outcome.percentiles(&format!("{RATE}/s, {when}"), &[50.0, 99.0]));
    };
    add("alone", &load()?);
    let each = RECONNECTING / RECONNECTING_AT_A_TIME;
    let begun = Instant::now();
    let (connected, beside) = clients.connect_during((RECONNECTING_AT_A_TIME, each), load)?;
    add(&format!("while {RECONNECTING} clients reconnect"), &beside?);
    figures.push((
        "TLS connections/s meanwhile".to_owned(),
        connected as f64 / begun.elapsed().as_secs_f64(),
    ));
    Ok(figures)
}

/// Clients that perform full handshakes, in a process of their own: they would have other machines,
/// and must take neither time nor locks from the clients that are measured.
struct HandshakeClients<'a> {
    tls: &'a Tls,
    address: String,
}

impl HandshakeClients<'_> {
    /// Connects during `work`: each of the threads opens `each` connections, closes all of them, and
    /// begins again. Returns the number of connections, and the result of `work`.
    fn connect_during<T>(
        &self,
        (threads, each): (usize, usize),
        work: impl FnOnce() -> T,
    ) -> Result<(usize, T), String> {
        let failed = |error: std::io::Error| format!("connecting clients: {error}");
        let program = std::env::current_exe().map_err(failed)?;
        let mut process = Command::new(program)
            .arg(ARGUMENT)
            .args([&self.address, &threads.to_string(), &each.to_string()])
            .arg(self.tls.authority())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .map_err(failed)?;
        let result = work();
        drop(process.stdin.take());
        let output = process.wait_with_output().map_err(failed)?;
        let said = String::from_utf8_lossy(&output.stdout);
        let connected = said.trim().parse();
        Ok((
            connected.map_err(|_| format!("connecting clients: {said}"))?,
            result,
        ))
    }
}

/// The first argument of the process whose clients connect again and again.
pub(crate) const ARGUMENT: &str = "connect-repeatedly";

/// Runs that process until its standard input ends. Returns the number of connections.
pub(crate) fn connect_repeatedly(
    mut arguments: impl Iterator<Item = String>,
) -> Result<usize, String> {
    let mut next = || arguments.next().ok_or("an argument is missing");
    let address = next()?;
    let threads: usize = next()?.parse().map_err(|_| "threads")?;
    let each: usize = next()?.parse().map_err(|_| "connections")?;
    let config = tls::client_that_trusts(Path::new(&next()?))?;
    let is_over = AtomicBool::new(false);
    let connect_all = || {
        machine::yield_to_others()?;
        let mut connected = 0;
        while !is_over.load(Ordering::Relaxed) {
            let mut open = Vec::new();
            while open.len() < each && !is_over.load(Ordering::Relaxed) {
                open.push(connect(&address, &config).map_err(|error| error.to_string())?);
            }
            connected += open.len();
        }
        Ok::<_, String>(connected)
    };
    std::thread::scope(|scope| {
        let connecting: Vec<_> = (0..threads).map(|_| scope.spawn(connect_all)).collect();
        let ended = std::io::stdin().read_to_end(&mut Vec::new());
        is_over.store(true, Ordering::Relaxed);
        ended.map_err(|error| error.to_string())?;
        let counts = connecting.into_iter().map(|thread| thread.join());
        counts
            .map(|count| count.expect("clients do not panic"))
            .sum()
    })
}

fn connect(
    address: &str,
    config: &Arc<ClientConfig>,
) -> std::io::Result<StreamOwned<ClientConnection, TcpStream>> {
    let name = ServerName::from(Ipv4Addr::LOCALHOST);
    let session = ClientConnection::new(config.clone(), name);
    let socket = TcpStream::connect(address)?;
    socket.set_nodelay(true)?;
    let mut stream = StreamOwned::new(session.map_err(std::io::Error::other)?, socket);
    stream.write_all(&API_VERSIONS)?;
    stream.read_exact(&mut [0; 4])?;
    Ok(stream)
}
