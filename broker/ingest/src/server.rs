//! The thread of the ports for devices: accepts connections, and passes each to its protocol.
//!
//! Invariant: the number of connections is bounded, and a bug in one ends only that connection.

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

use crate::host::Host;
use crate::intake::Intake;
use crate::upload::Spool;
use crate::{http, mqtt};

/// How long the TLS handshake may take, with its wait behind those of a whole fleet.
const HANDSHAKE_TIME: Duration = Duration::from_secs(30);
/// How long accepting pauses when the process has no file descriptor left.
const ACCEPT_ERROR_PAUSE: Duration = Duration::from_millis(100);
/// After this silence, the system checks whether a device still exists.
const PROBE_AFTER: Duration = Duration::from_secs(30 * 60);
/// Threads that decompress and parse large bodies.
const PARSER_THREADS: usize = 2;
/// Requests of other brokers that wait for the thread. Senders wait while there are more.
const QUEUED_REQUESTS_MAX: usize = 64;

/// The sockets of one protocol.
pub struct Port {
    /// They must not block.
    pub listeners: Vec<TcpListener>,
    /// `None` for plaintext.
    pub tls: Option<Arc<TlsListener>>,
}

/// Who is served, and within which limits.
pub struct Config {
    /// The broker's id.
    pub own: BrokerId,
    /// The settings `klamm.ingest.*` and `klamm.mqtt.*`.
    pub settings: IngestConfig,
    /// Where slow uploads wait until they are complete.
    pub spool_directory: PathBuf,
    /// `max.connections.per.ip`.
    pub connections_of_address_max: usize,
    /// From where clients need no login.
    pub anonymous: Anonymous,
    /// Whether a listener for Kafka clients has logins.
    pub has_sasl: bool,
    /// The proxies that may name their clients.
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

/// Carries the requests of other brokers to this one's MQTT sessions.
pub struct SessionsHandle(mpsc::Sender<(Bytes, oneshot::Sender<Option<Bytes>>)>);

impl SessionsHandle {
    /// The answer to the queries that [`Host::ask_about_sessions`] has sent; `None` if they cannot be read.
    pub async fn answer(&self, queries: Bytes) -> Option<Bytes> {
        let (sender, answer) = oneshot::channel();
        self.0.send((queries, sender)).await.ok()?;
        answer.await.ok()?
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Service {
    Http,
    Mqtt,
}

struct Server {
    intake: Rc<Intake>,
    mqtt: mqtt::Service,
    by_address: RefCell<BTreeMap<IpAddr, usize>>,
}

/// Counts a connection until it is dropped.
struct Admission {
    server: Rc<Server>,
    service: Service,
    address: IpAddr,
}

/// Starts the thread, which runs until the process ends.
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
    for (service, port) in [(Service::Http, http), (Service::Mqtt, mqtt)] {
        let _runtime = runtime.enter();
        for listener in port.listeners {
            let listener = tokio::net::TcpListener::from_std(listener)?;
            listeners.push((service, listener, port.tls.clone()));
        }
    }
    let (sender, mut requests) = mpsc::channel(QUEUED_REQUESTS_MAX);
    let handle = SessionsHandle(sender);
    let thread = std::thread::Builder::new().name("klamm-ingest".to_owned());
    thread.spawn(move || {
        LocalSet::new().block_on(&runtime, async {
            let intake = Intake::start(config, Rc::<dyn Host>::from(host), linger, spool);
            let server = Rc::new(Server {
                mqtt: mqtt::Service::new(intake.clone()),
                intake,
                by_address: RefCell::default(),
            });
            let accepting = listeners.into_iter().map(|(service, listener, tls)| {
                tasks::spawn(accept(server.clone(), service, listener, tls))
            });
            let answering = async {
                while let Some((queries, reply)) = requests.recv().await {
                    reply.send(server.mqtt.answer(&queries)).ok();
                }
            };
            tokio::join!(join_all(accepting), answering)
        });
    })?;
    Ok(handle)
}

async fn accept(
    server: Rc<Server>,
    service: Service,
    listener: tokio::net::TcpListener,
    tls: Option<Arc<TlsListener>>,
) {
    loop {
        let (stream, address) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                server.refuse(None, "accept", &error);
                tokio::time::sleep(ACCEPT_ERROR_PAUSE).await;
                continue;
            }
        };
        let Some(admission) = server.admit(service, address.ip()) else {
            continue;
        };
        let opening = server
            .clone()
            .open(stream, service, tls.clone())
            .boxed_local();
        // Two kinds of task, so that each has only the size of its own protocol.
        match service {
            Service::Http => spawn_local(async move {
                if let Some(connection) = opening.await {
                    http::serve(&admission.server.intake, connection).await;
                }
            }),
            Service::Mqtt => spawn_local(async move {
                let server = &admission.server;
                let Some(AcceptedConnection::Ready(socket, peer)) = opening.await else {
                    return;
                };
                server.mqtt.serve(socket, peer).await;
            }),
        };
    }
}

impl Server {
    fn admit(self: &Rc<Self>, service: Service, address: IpAddr) -> Option<Admission> {
        let config = &self.intake.config;
        let open =
            [Service::Http, Service::Mqtt].map(|one| self.open_of(one).load(Ordering::Relaxed));
        let mut by_address = self.by_address.borrow_mut();
        let limit = if open.iter().sum::<u64>() >= config.settings.connections_max as u64 {
            "klamm.ingest.connections.max is reached"
        } else if by_address.get(&address).unwrap_or(&0) >= &config.connections_of_address_max {
            "max.connections.per.ip is reached"
        } else {
            *by_address.entry(address).or_default() += 1;
            self.open_of(service).fetch_add(1, Ordering::Relaxed);
            return Some(Admission {
                server: self.clone(),
                service,
                address,
            });
        };
        self.refuse(Some(address), limit, &limit);
        None
    }

    fn open_of(&self, service: Service) -> &AtomicU64 {
        match service {
            Service::Http => &self.intake.counters().http_connections,
            Service::Mqtt => &self.intake.counters().mqtt_connections,
        }
    }

    /// Performs the handshake, if there is TLS.
    async fn open(
        self: Rc<Self>,
        stream: TcpStream,
        service: Service,
        tls: Option<Arc<TlsListener>>,
    ) -> Option<AcceptedConnection> {
        let address = stream.peer_addr().ok().map(|address| address.ip());
        let probes = TcpKeepalive::new().with_time(PROBE_AFTER);
        SockRef::from(&stream).set_tcp_keepalive(&probes).ok()?;
        let Some(tls) = tls else {
            return klamm_http::accept(stream, None).await.ok();
        };
        // Load balancers check a port by connecting and closing.
        let first = tokio::time::timeout(HANDSHAKE_TIME, stream.peek(&mut [0])).await;
        first.ok()?.ok().filter(|bytes| *bytes > 0)?;
        let protocols: &[&str] = match service {
            Service::Http => &["h2", "http/1.1"],
            Service::Mqtt => &[],
        };
        let accepting = tasks::run_on(&self.intake.config.handshakes, async move {
            let accepting = klamm_http::accept_offering(stream, Some(&tls), protocols);
            tokio::time::timeout(HANDSHAKE_TIME, accepting).await
        });
        let reason = match accepting.await {
            Ok(Ok(AcceptedConnection::WithoutTls(_))) if service == Service::Mqtt => {
                "the port has TLS, and the client has not".to_owned()
            }
            Ok(Ok(connection)) => return Some(connection),
            Ok(Err(error)) => format!("the TLS handshake has failed: {error}"),
            Err(_) => "the TLS handshake took too long".to_owned(),
        };
        self.refuse(address, "handshake", &reason);
        None
    }

    fn refuse(&self, client: Option<IpAddr>, kind: &str, reason: &dyn std::fmt::Display) {
        self.intake.counters().refused_connections.add(1);
        if let Some(times) = self.intake.warning_due(kind) {
            let client = client.map(tracing::field::display);
            tracing::warn!(client, times, "a device cannot connect: {reason}");
        }
    }
}

impl Drop for Admission {
    fn drop(&mut self) {
        self.server
            .open_of(self.service)
            .fetch_sub(1, Ordering::Relaxed);
        let mut by_address = self.server.by_address.borrow_mut();
        match by_address.get_mut(&self.address) {
            Some(count) if *count > 1 => *count -= 1,
            _ => drop(by_address.remove(&self.address)),
        }
    }
}
