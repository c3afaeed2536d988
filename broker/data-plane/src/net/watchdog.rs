//! Disconnects clients while the data plane is stuck, for example in a write to a disk that hangs.
//!
//! The other brokers take over its partitions after 1.5 s. But clients wait for their responses until
//! their own timeouts, which are 30 to 60 s, and the system even accepts new connections. So a thread of
//! its own closes the connections and stops the listeners, and clients ask other brokers for the new leaders.
//!
//! A producer that is disconnected sends its records again, which duplicates them unless it is idempotent.
//! So clients are left alone if no other broker can take over.

use std::io::{self, Read as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream, ToSocketAddrs as _};
use std::os::fd::AsFd;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use socket2::SockRef;
use tokio::net::tcp::OwnedWriteHalf;

use crate::channel::{Address, Channel, Listener};
use crate::clock::Clock;
use crate::health::Health;

/// A partition can elect another leader only if it has this many replicas, and the others work.
pub const REPLICAS_FOR_TAKEOVER: usize = 3;
/// How long another broker may take to show that its data plane works.
const PROBE_TIMEOUT: Duration = Duration::from_millis(300);
/// How often the data plane's heartbeat is checked.
const INTERVAL: Duration = Duration::from_millis(500);
/// How often the listeners are stopped while it is stuck. The data plane starts them again whenever it runs.
const REFUSING_INTERVAL: Duration = Duration::from_millis(20);

/// The sockets of clients. The references are weak, so that they keep no socket open.
#[derive(Debug, Default)]
pub struct Watchdog {
    is_started: AtomicBool,
    /// The peer ports of the other brokers.
    other_brokers: Mutex<Vec<Address>>,
    listeners: Mutex<Vec<Weak<WatchedListener>>>,
    connections: Mutex<Vec<Arc<WatchedConnection>>>,
}

/// A listening socket that the watchdog can stop.
#[derive(Debug)]
pub(super) struct WatchedListener {
    socket: TcpListener,
    address: SocketAddr,
}

impl WatchedListener {
    /// Makes the system refuse connections, as for a broker that is down. Accepting and closing them is not
    /// enough: franz-go takes that for a wrong TLS setting, and does not look for another coordinator.
    fn stop(&self) {
        let socket = SockRef::from(&self.socket);
        // Linux remembers the shutdown of a socket that is stopped already. All connections that are accepted
        // later would inherit it, and end at once.
        if socket.is_listener().unwrap_or(false) {
            socket.shutdown(Shutdown::Read).ok();
        }
    }

    /// Whether an error of `accept` means that the watchdog has stopped the listener.
    pub(super) fn is_stop(error: &io::Error) -> bool {
        error.kind() == io::ErrorKind::InvalidInput
    }

    /// Listens again after a stop. The result has to replace the former listener, which tokio regards as
    /// closed for good.
    pub(super) fn restart(&self, backlog: i32) -> io::Result<Listener> {
        // Before listening, so that the restart is repeated if no file descriptor is left.
        let duplicate = self.socket.try_clone()?;
        let socket = SockRef::from(&self.socket);
        // The stop has released the port only if the system had chosen it.
        match socket.bind(&self.address.into()) {
            Err(error) if error.kind() != io::ErrorKind::InvalidInput => return Err(error),
            Ok(()) | Err(_) => socket.listen(backlog)?,
        }
        let listener = tokio::net::TcpListener::from_std(duplicate)?;
        Ok(Listener::Tcp(listener))
    }
}

/// The state that the watchdog shares with one connection.
#[derive(Debug, Default)]
pub struct WatchedConnection {
    socket: Weak<OwnedWriteHalf>,
    is_spared: AtomicBool,
    is_disconnected: AtomicBool,
}

impl WatchedConnection {
    /// Call when the client writes to a partition that no other broker can take over.
    pub fn spare(&self) {
        self.is_spared.store(true, Ordering::Relaxed);
    }

    /// From then on, requests that have arrived must be dropped, because the client sends them again.
    pub(super) fn is_disconnected(&self) -> bool {
        self.is_disconnected.load(Ordering::Relaxed)
    }

    /// Returns `false` if the connection is spared, or has ended.
    fn disconnect(&self) -> bool {
        let socket = self.socket.upgrade();
        let Some(socket) = socket.filter(|_| !self.is_spared.load(Ordering::Relaxed)) else {
            return false;
        };
        self.is_disconnected.store(true, Ordering::Relaxed);
        SockRef::from(socket.as_ref().as_ref())
            .shutdown(Shutdown::Both)
            .is_ok()
    }
}

impl Watchdog {
    /// Starts the thread, which runs until the process ends.
    #[expect(
        clippy::disallowed_methods,
        reason = "no simulation starts the watchdog"
    )]
    pub fn start(self: &Arc<Self>, health: Arc<Health>, clock: Clock) -> io::Result<()> {
        let watchdog = self.clone();
        let thread = std::thread::Builder::new().name("klamm-watchdog".to_owned());
        thread.spawn(move || watchdog.run(&health, clock))?;
        self.is_started.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// Tells where the brokers listen that could take over.
    pub(crate) fn set_other_brokers(&self, addresses: Vec<Address>) {
        *self.other_brokers.lock() = addresses;
    }

    /// Watches a listener until the result is dropped.
    pub(super) fn watch_listener(&self, listener: &Listener) -> Option<Arc<WatchedListener>> {
        let Listener::Tcp(listener) = listener else {
            return None;
        };
        if !self.is_started.load(Ordering::Relaxed) {
            return None;
        }
        let duplicate = listener.as_fd().try_clone_to_owned().ok()?;
        let watched = Arc::new(WatchedListener {
            socket: duplicate.into(),
            address: listener.local_addr().ok()?,
        });
        self.listeners.lock().push(Arc::downgrade(&watched));
        Some(watched)
    }

    /// Watches a connection until it is closed.
    pub(super) fn watch_connection(&self, channel: &Channel) -> Arc<WatchedConnection> {
        let connection = Arc::new(WatchedConnection {
            socket: channel.weak_socket().unwrap_or_default(),
            ..WatchedConnection::default()
        });
        if self.is_started.load(Ordering::Relaxed) {
            self.connections.lock().push(connection.clone());
        }
        connection
    }

    fn run(&self, health: &Health, clock: Clock) {
        let is_stuck = || health.live(clock.now()).is_err();
        let mut was_stuck = false;
        loop {
            sleep(INTERVAL);
            self.connections
                .lock()
                .retain(|connection| connection.socket.strong_count() > 0);
            // If the whole process was paused, the data plane needs a moment for its next heartbeat.
            if !was_stuck || !is_stuck() {
                was_stuck = is_stuck();
                continue;
            }
            // The probes take time, in which the data plane may continue.
            if !self.can_others_take_over() || !is_stuck() {
                continue;
            }
            // First, so that clients cannot connect again.
            self.refuse_new();
            let disconnected = self.disconnect_all();
            while is_stuck() {
                self.refuse_new();
                sleep(REFUSING_INTERVAL);
            }
            was_stuck = false;
            // Only now, because the log may be on the disk that hung.
            tracing::error!(
                disconnected,
                "the data plane was stuck for seconds, probably waiting for a disk; its clients were sent to other brokers"
            );
        }
    }

    fn can_others_take_over(&self) -> bool {
        let addresses = self.other_brokers.lock().clone();
        let needed = REPLICAS_FOR_TAKEOVER - 1;
        let working = addresses.iter().filter(|address| probe(address).is_ok());
        working.take(needed).count() == needed
    }

    fn disconnect_all(&self) -> usize {
        let connections = self.connections.lock().clone();
        let disconnected = connections
            .iter()
            .filter(|connection| connection.disconnect());
        disconnected.count()
    }

    fn refuse_new(&self) {
        for listener in self.listeners.lock().iter().filter_map(Weak::upgrade) {
            listener.stop();
        }
    }
}

/// Succeeds if the data plane of another broker works. The system accepts a connection for a stuck one
/// too, but only the data plane closes it.
fn probe(address: &Address) -> io::Result<()> {
    let resolved = (address.host.as_str(), address.port).to_socket_addrs()?;
    let mut attempts = resolved.map(|target| TcpStream::connect_timeout(&target, PROBE_TIMEOUT));
    let mut stream = attempts
        .find_map(Result::ok)
        .ok_or(io::ErrorKind::NotConnected)?;
    stream.set_read_timeout(Some(PROBE_TIMEOUT))?;
    stream.shutdown(Shutdown::Write)?;
    stream.read(&mut [0]).map(drop)
}

#[expect(clippy::disallowed_methods, reason = "this thread only waits")]
fn sleep(time: Duration) {
    std::thread::sleep(time);
}

#[tokio::test]
async fn a_stopped_listener_refuses_connections_until_it_is_restarted_on_the_same_port() {
    let socket = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = socket.local_addr().unwrap();
    let mut listener = Listener::Tcp(socket);
    let watchdog = Watchdog {
        is_started: true.into(),
        ..Watchdog::default()
    };
    let watched = watchdog.watch_listener(&listener).unwrap();
    let connect = || TcpStream::connect_timeout(&address, Duration::from_secs(30));
    // The system has chosen the port for the first round, and the restart for the second.
    for _ in 0..2 {
        watchdog.refuse_new();
        watchdog.refuse_new();
        let refusal = connect().unwrap_err();
        assert_eq!(refusal.kind(), io::ErrorKind::ConnectionRefused);
        let error = listener.accept().await.unwrap_err();
        assert!(WatchedListener::is_stop(&error), "{error}");

        listener = watched.restart(1).unwrap();
        let _client = connect().unwrap();
        let (crate::channel::Stream::Tcp(accepted), _) = listener.accept().await.unwrap() else {
            panic!("it is a socket of the system");
        };
        let read = accepted.into_std().unwrap().read(&mut [0]);
        let is_open = read.is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock);
        assert!(is_open, "the connection has inherited a shutdown");
    }
}
