//! The ingest thread: accepts the connections of devices, and passes each to its protocol.
//!
//! Invariant: the number of connections is bounded, and a bug in one ends only that connection.

mod simulated;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, TcpListener};
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{FutureExt, join_all};
use klamm_client::Linger;
use klamm_data_plane::clock::Clock;
use klamm_data_plane::counters::ingest::IngestCounters;
use klamm_data_plane::net::handshakes::TlsListener;
use klamm_data_plane::quota::Window;
use klamm_data_plane::tasks;
use klamm_http::AcceptedConnection;
use klamm_http::login::Anonymous;
use klamm_identity::token::TokenKey;
use klamm_metadata::acl;
use klamm_model::BrokerId;
use klamm_settings::IngestConfig;
use socket2::{SockRef, TcpKeepalive};
use tokio::net::TcpStream;
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot};
use tokio::task::{LocalSet, spawn_local};

pub use self::simulated::SimulatedPorts;
use crate::host::Host;
use crate::intake::Intake;
use crate::upload::Spool;
use crate::{http, mqtt};

/// How long a TLS handshake may take, including its wait in the queue when many devices connect at once.
const HANDSHAKE_TIME: Duration = Duration::from_secs(30);
/// How long accepting pauses when the process has no file descriptor left.
const ACCEPT_ERROR_PAUSE: Duration = Duration::from_millis(100);
/// How long a connection may be idle before TCP keepalive probes start.
const TCP_KEEPALIVE_TIME: Duration = Duration::from_secs(30 * 60);
/// Threads that decompress and parse large bodies.
const PARSER_THREADS: usize = 2;
/// How many requests from other brokers may be queued. Further senders wait.
const QUEUED_REQUESTS_MAX: usize = 64;

/// The sockets of one protocol.
pub struct Port {
    /// Listening sockets, in non-blocking mode.
    pub listeners: Vec<TcpListener>,
    /// `None` for plaintext.
    pub tls: Option<Arc<TlsListener>>,
}

/// The configuration of the ingest thread.
pub struct Config {
    /// The broker's id.
    pub own: BrokerId,
    /// The settings `klamm.ingest.*` and `klamm.mqtt.*`.
    pub settings: IngestConfig,
    /// Where slow uploads wait until they are complete.
    pub spool_directory: PathBuf,
    /// `max.connections.per.ip`.
    pub connections_of_address_max: usize,
    /// Which clients are served without a login.
    pub anonymous: Anonymous,
    /// Whether a listener for Kafka clients has logins.
    pub has_sasl: bool,
    /// The proxies whose `X-Forwarded-` headers are trusted.
    pub trusted_proxies: Vec<acl::Host>,
    /// Makes the secrets for AWS SDKs; `None` without `delegation.token.secret.key`.
    pub token_key: Option<TokenKey>,
    /// How quotas are measured.
    pub quota_window: Window,
    /// The thread for TLS handshakes, each of which takes as long as a hundred messages.
    pub handshakes: Handle,
    /// The metrics.
    pub counters: Arc<IngestCounters>,
    /// The broker's clock.
    pub clock: Clock,
}

/// Passes other brokers' queries about MQTT clients to the ingest thread.
pub struct SessionsHandle(mpsc::Sender<SessionsRequest>);

struct SessionsRequest {
    queries: Bytes,
    reply: oneshot::Sender<Option<Bytes>>,
}

impl SessionsHandle {
    /// Answers the queries that another broker has sent with [`Host::ask_about_sessions`]. Returns `None` if they
    /// cannot be parsed.
    pub async fn answer(&self, queries: Bytes) -> Option<Bytes> {
        let (reply, answer) = oneshot::channel();
        self.0.send(SessionsRequest { queries, reply }).await.ok()?;
        answer.await.ok()?
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum PortKind {
    Http,
    Mqtt,
}

struct Server {
    intake: Rc<Intake>,
    mqtt: mqtt::Service,
    connections_by_address: RefCell<BTreeMap<IpAddr, usize>>,
}

struct Listener {
    kind: PortKind,
    socket: tokio::net::TcpListener,
    tls: Option<Arc<TlsListener>>,
}

/// Counts a connection towards the limits until the permit is dropped.
struct ConnectionPermit {
    server: Rc<Server>,
    kind: PortKind,
    address: IpAddr,
}

/// Starts the thread, which runs until the process ends.
#[expect(
    clippy::disallowed_methods,
    reason = "a simulation uses `SimulatedPorts`"
)]
pub fn start(
    config: Config,
    http: Port,
    mqtt: Port,
    host: Box<dyn Host>,
) -> io::Result<SessionsHandle> {
    let spool = Spool::start(config.spool_directory.clone(), config.settings.spool_bytes)?;
    let linger = Linger::default();
    let when_idle = {
        let linger = linger.clone();
        move || linger.sleep(config.clock)
    };
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .on_thread_park(when_idle)
        .thread_name("klamm-parser")
        .max_blocking_threads(PARSER_THREADS)
        .build()?;
    let mut listeners = Vec::new();
    for (kind, port) in [(PortKind::Http, http), (PortKind::Mqtt, mqtt)] {
        let _runtime = runtime.enter();
        for listener in port.listeners {
            listeners.push(Listener {
                kind,
                socket: tokio::net::TcpListener::from_std(listener)?,
                tls: port.tls.clone(),
            });
        }
    }
    let (sender, requests) = mpsc::channel(QUEUED_REQUESTS_MAX);
    let handle = SessionsHandle(sender);
    let thread = std::thread::Builder::new().name("klamm-ingest".to_owned());
    thread.spawn(move || {
        LocalSet::new().block_on(&runtime, async {
            let intake = Intake::start(config, Rc::<dyn Host>::from(host), linger, spool);
            run(intake, listeners, requests).await;
        });
    })?;
    Ok(handle)
}

/// Accepts connections on all listeners, and answers the other brokers.
async fn run(
    intake: Rc<Intake>,
    listeners: Vec<Listener>,
    requests: mpsc::Receiver<SessionsRequest>,
) {
    let server = Rc::new(Server {
        mqtt: mqtt::Service::new(intake.clone()),
        intake,
        connections_by_address: RefCell::default(),
    });
    let accepting = listeners
        .into_iter()
        .map(|listener| tasks::spawn(accept(server.clone(), listener)));
    tokio::join!(
        join_all(accepting),
        answer_other_brokers(&server.mqtt, requests)
    );
}

async fn answer_other_brokers(mqtt: &mqtt::Service, mut requests: mpsc::Receiver<SessionsRequest>) {
    while let Some(SessionsRequest { queries, reply }) = requests.recv().await {
        reply.send(mqtt.answer(&queries)).ok();
    }
}

async fn accept(server: Rc<Server>, listener: Listener) {
    let Listener { kind, socket, tls } = listener;
    loop {
        let (stream, address) = match socket.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                server.report_refused_connection(None, "accept", &error);
                tokio::time::sleep(ACCEPT_ERROR_PAUSE).await;
                continue;
            }
        };
        let Some(permit) = server.admit(kind, address.ip()) else {
            continue;
        };
        let opening = server.clone().open(stream, kind, tls.clone()).boxed_local();
        // One task for both protocols would always take the memory of the larger one.
        match kind {
            PortKind::Http => spawn_local(async move {
                if let Some(connection) = opening.await {
                    http::serve(&permit.server.intake, connection).await;
                }
            }),
            PortKind::Mqtt => spawn_local(async move {
                let server = &permit.server;
                let Some(AcceptedConnection::Ready(socket, peer)) = opening.await else {
                    return;
                };
                server.mqtt.serve(socket, peer).await;
            }),
        };
    }
}

impl Server {
    /// Counts a new connection. Returns `None` if a connection limit is reached.
    fn admit(self: &Rc<Self>, kind: PortKind, address: IpAddr) -> Option<ConnectionPermit> {
        let config = &self.intake.config;
        let open = [PortKind::Http, PortKind::Mqtt]
            .map(|kind| self.connection_gauge(kind).load(Ordering::Relaxed));
        let mut connections_by_address = self.connections_by_address.borrow_mut();
        let limit = if open.iter().sum::<u64>() >= config.settings.connections_max as u64 {
            "klamm.ingest.connections.max is reached"
        } else if connections_by_address.get(&address).unwrap_or(&0)
            >= &config.connections_of_address_max
        {
            "max.connections.per.ip is reached"
        } else {
            *connections_by_address.entry(address).or_default() += 1;
            self.connection_gauge(kind).fetch_add(1, Ordering::Relaxed);
            return Some(ConnectionPermit {
                server: self.clone(),
                kind,
                address,
            });
        };
        self.report_refused_connection(Some(address), limit, &limit);
        None
    }

    fn connection_gauge(&self, kind: PortKind) -> &AtomicU64 {
        match kind {
            PortKind::Http => &self.intake.counters().http_connections,
            PortKind::Mqtt => &self.intake.counters().mqtt_connections,
        }
    }

    /// Enables TCP keepalive, and performs the TLS handshake if the port has TLS.
    async fn open(
        self: Rc<Self>,
        stream: TcpStream,
        kind: PortKind,
        tls: Option<Arc<TlsListener>>,
    ) -> Option<AcceptedConnection> {
        let address = stream.peer_addr().ok().map(|address| address.ip());
        let probes = TcpKeepalive::new().with_time(TCP_KEEPALIVE_TIME);
        SockRef::from(&stream).set_tcp_keepalive(&probes).ok()?;
        let Some(tls) = tls else {
            return klamm_http::accept(stream, None).await.ok();
        };
        // Load balancers check a port by connecting and closing. Wait for the first byte, so that these checks are
        // not reported as failed handshakes.
        let first = tokio::time::timeout(HANDSHAKE_TIME, stream.peek(&mut [0])).await;
        first.ok()?.ok().filter(|bytes| *bytes > 0)?;
        let protocols: &[&str] = match kind {
            PortKind::Http => &["h2", "http/1.1"],
            PortKind::Mqtt => &[],
        };
        let accepting = tasks::run_on(&self.intake.config.handshakes, async move {
            let accepting = klamm_http::accept_offering(stream, Some(&tls), protocols);
            tokio::time::timeout(HANDSHAKE_TIME, accepting).await
        });
        let reason = match accepting.await {
            Ok(Ok(AcceptedConnection::WithoutTls(_))) if kind == PortKind::Mqtt => {
                "the port has TLS, and the client has not".to_owned()
            }
            Ok(Ok(connection)) => return Some(connection),
            Ok(Err(error)) => format!("the TLS handshake has failed: {error}"),
            Err(_) => "the TLS handshake took too long".to_owned(),
        };
        self.report_refused_connection(address, "handshake", &reason);
        None
    }

    fn report_refused_connection(
        &self,
        client: Option<IpAddr>,
        warning_kind: &str,
        reason: &dyn std::fmt::Display,
    ) {
        self.intake.counters().refused_connections.add(1);
        if let Some(times) = self.intake.warning_due(warning_kind) {
            let client = client.map(tracing::field::display);
            tracing::warn!(client, times, "a device cannot connect: {reason}");
        }
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        self.server
            .connection_gauge(self.kind)
            .fetch_sub(1, Ordering::Relaxed);
        let mut connections_by_address = self.server.connections_by_address.borrow_mut();
        match connections_by_address.get_mut(&self.address) {
            Some(count) if *count > 1 => *count -= 1,
            _ => drop(connections_by_address.remove(&self.address)),
        }
    }
}
