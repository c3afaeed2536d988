//! Accepts connections on one address.

use std::cell::Cell;
use std::io;
use std::net::{self, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use klamm_model::Principal;
use socket2::{Domain, Protocol, Socket, Type};

use super::connection::{Connection, FrameHandler, NetShared, Origin, Sender};
use super::handshakes::{Handshakes, TlsListener};
use super::session::Session;
use super::watchdog::WatchedListener;
use crate::channel::{Channel, Listener, Stream};
use crate::clock::Clock;
use crate::counters::Refusal;
use crate::log_limit::LogLimit;
use crate::tasks;

/// Options of the listening sockets.
#[derive(Clone, Copy, Debug)]
pub struct SocketConfig {
    /// Connections that the kernel queues until they are accepted (`socket.listen.backlog.size`).
    pub backlog: i32,
    /// `SO_SNDBUF` of accepted sockets; `None` leaves it to the system.
    pub send_buffer_bytes: Option<usize>,
    /// `SO_RCVBUF` of accepted sockets; `None` leaves it to the system.
    pub receive_buffer_bytes: Option<usize>,
}

/// How long accepting pauses when the process has no file descriptor left.
const ACCEPT_ERROR_PAUSE: Duration = Duration::from_millis(100);

/// Binds `address`, so that errors are found before anything else has started. `[::]` also accepts
/// IPv4 connections, unless the port is `shared` with an IPv4 listener. The socket is non-blocking,
/// as tokio requires.
pub fn bind(
    address: SocketAddr,
    shared: bool,
    config: SocketConfig,
) -> io::Result<net::TcpListener> {
    let socket = Socket::new(
        Domain::for_address(address),
        Type::STREAM,
        Some(Protocol::TCP),
    )?;
    socket.set_reuse_address(true)?;
    socket.set_nonblocking(true)?;
    if address.is_ipv6() && shared {
        socket.set_only_v6(true)?;
    }
    // Set before listening, since accepted sockets inherit them.
    if let Some(bytes) = config.send_buffer_bytes {
        socket.set_send_buffer_size(bytes)?;
    }
    if let Some(bytes) = config.receive_buffer_bytes {
        socket.set_recv_buffer_size(bytes)?;
    }
    socket.bind(&address.into())?;
    socket.listen(config.backlog)?;
    Ok(socket.into())
}

/// How the clients of a listener are authenticated.
#[derive(Clone, Debug)]
pub struct ListenerSecurity {
    /// Encrypts connections; `None` for plaintext.
    pub tls: Option<(Arc<TlsListener>, Rc<Handshakes>)>,
    /// Whether clients have to log in (SASL).
    pub needs_login: bool,
}

/// Accepts the connections of one listener, and starts a task for each.
pub struct Acceptor {
    /// The listening socket, from [`bind`].
    pub listener: Listener,
    /// The [backlog](SocketConfig::backlog) with which it was bound.
    pub backlog: i32,
    /// Index into the configured list of listeners.
    pub index: usize,
    /// The listener's name. Its limits for connections apply to all listeners with this name.
    pub name: Rc<str>,
    /// How its clients are authenticated.
    pub security: ListenerSecurity,
    /// State that the connections of all listeners share.
    pub shared: Rc<NetShared>,
    /// Receives the requests of all accepted connections.
    pub handler: Rc<dyn FrameHandler>,
    /// Measures the rate of new connections.
    pub clock: Clock,
    /// Limits log lines about refused connections.
    pub refused: LogLimit,
}

impl Acceptor {
    /// Accepts until the task is dropped.
    pub async fn run(mut self) {
        let watched = self.shared.watchdog.watch_listener(&self.listener);
        let failing = Cell::new(false);
        loop {
            self.wait_for_leave().await;
            match self.accept(watched.as_deref()).await {
                Ok((stream, peer)) => {
                    failing.set(false);
                    // Another listener may have used up the limit meanwhile.
                    self.wait_for_leave().await;
                    self.admit(stream, peer);
                }
                Err(error) => {
                    let counters = self.shared.meter.counters();
                    counters.refused(Refusal::AcceptFailed);
                    if !failing.replace(true) {
                        tracing::error!(%error, "cannot accept connections; check the limit of open files (ulimit -n)");
                    }
                    tokio::time::sleep(ACCEPT_ERROR_PAUSE).await;
                }
            }
        }
    }

    /// Waits for the next connection. Restarts the listener if the watchdog has stopped it.
    async fn accept(
        &mut self,
        watched: Option<&WatchedListener>,
    ) -> io::Result<(Stream, SocketAddr)> {
        loop {
            match (self.listener.accept().await, watched) {
                (Err(error), Some(watched)) if WatchedListener::is_stop(&error) => {
                    self.listener = watched.restart(self.backlog)?;
                }
                (accepted, _) => return accepted,
            }
        }
    }

    /// Waits until the number and the rate of connections allow another one.
    async fn wait_for_leave(&self) {
        let quota = &self.shared.quota;
        quota.vacancy(&self.name).await;
        while let Some(pause) = quota.pause_before_next(&self.name, self.clock.now()) {
            tokio::time::sleep(pause).await;
            quota.vacancy(&self.name).await;
        }
    }

    fn admit(&self, stream: Stream, peer: SocketAddr) {
        let now = self.clock.now();
        let counters = self.shared.meter.counters();
        if !self.shared.quota.open(&self.name, peer.ip(), now) {
            counters.refused(Refusal::AddressLimit);
            if let Some(refused) = self.refused.count(now) {
                tracing::warn!(client = %peer, refused, "connection refused: too many from this address");
            }
            return;
        }
        if let Some(pause) = self.shared.address_rates.count(peer.ip(), now) {
            counters.refused(Refusal::AddressRate);
            let shared = self.shared.clone();
            let name = self.name.clone();
            tasks::spawn(async move {
                tokio::time::sleep(pause).await;
                drop(stream);
                shared.quota.close(&name, peer.ip());
            });
            return;
        }
        counters.connections_accepted.add(1);
        if let Stream::Tcp(stream) = &stream
            && let Err(error) = stream.set_nodelay(true)
        {
            tracing::debug!(client = %peer, %error, "cannot set TCP_NODELAY");
        }
        let shared = self.shared.clone();
        let handler = self.handler.clone();
        let security = self.security.clone();
        let listener = self.index;
        let name = self.name.clone();
        tasks::spawn(async move {
            if let Some((channel, session)) = security.admit(stream, peer, &shared).await {
                let origin = Origin {
                    peer,
                    sender: Sender::Client,
                    listener,
                    session,
                };
                Connection::serve(channel, origin, shared.clone(), handler).await;
            }
            shared.quota.close(&name, peer.ip());
        });
    }
}

impl ListenerSecurity {
    /// Performs the TLS handshake, if the listener has TLS. The session is `None` if the client still
    /// has to log in.
    async fn admit(
        &self,
        stream: Stream,
        peer: SocketAddr,
        shared: &NetShared,
    ) -> Option<(Channel, Option<Session>)> {
        let (channel, principal) = match (&self.tls, stream) {
            (None, stream) => (stream.into(), Principal::anonymous()),
            (Some(_), Stream::Simulated(_)) => return None,
            (Some((listener, handshakes)), Stream::Tcp(stream)) => {
                match handshakes.perform(stream, peer, listener).await {
                    Ok(secured) => secured,
                    Err(error) => {
                        shared.report_handshake(peer, &error);
                        return None;
                    }
                }
            }
        };
        let session = (!self.needs_login).then(|| Session::of(principal));
        Some((channel, session))
    }
}
