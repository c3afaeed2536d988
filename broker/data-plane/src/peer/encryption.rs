//! Encrypts the connections between brokers. Both ends prove that they have the cluster's secret.
//!
//! Handshakes have a thread of their own. Hundreds of clients may connect at once after a failover,
//! and brokers must not wait for them.

use std::cell::RefCell;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use klamm_identity::cluster::{ClientCertificate, ClusterAuthorities, Mistrust, PeerTls};
use klamm_model::Principal;
use klamm_settings::PeerSecurity;
use rustls::pki_types::ServerName;
use rustls::time_provider::DefaultTimeProvider;
use rustls::{ClientConfig, ServerConfig};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::runtime::Handle;
use tokio::time::timeout;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::socket::{LinkError, open};
use super::wire::{Address, GreetingRefusal, refusal};
use crate::channel::{Channel, handshake};
use crate::clock::Clock;
use crate::entropy;
use crate::log_limit::LogLimits;
use crate::tasks;

/// The first byte of a TLS handshake. A greeting begins with its length, whose first byte is 0.
const TLS_HANDSHAKE: u8 = 0x16;
/// How often the same problem with the same address is logged. Brokers try to connect several times
/// a second, until an operator removes the reason.
const REPORT_INTERVAL: Duration = Duration::from_secs(600);
/// How long to wait until the other end has read why it was refused.
const LINGER_TIME: Duration = Duration::from_secs(1);

/// How this broker's connections to others are protected (`klamm.peer.security`).
#[derive(Debug)]
pub struct Encryption {
    /// `None` if this broker cannot encrypt.
    tls: Option<Tls>,
    /// Whether brokers that cannot encrypt are accepted.
    allows_plaintext: bool,
    clock: Clock,
    reports: LogLimits,
}

#[derive(Debug)]
struct Tls {
    authorities: ClusterAuthorities,
    cluster_id: String,
    /// With the certificate for new connections.
    current: RefCell<Option<PeerTls>>,
    thread: Handle,
}

/// The end of a connection on which this broker is, with its configuration.
enum Side {
    Connecting(Arc<ClientConfig>),
    Accepting(Arc<ServerConfig>),
}

impl Encryption {
    /// `cluster_id` is empty if the broker belongs to no cluster yet. Handshakes run on `thread`.
    pub fn new(security: &PeerSecurity, cluster_id: &str, thread: Handle, clock: Clock) -> Self {
        let (secrets, allows_plaintext) = match security {
            PeerSecurity::Open => (None, true),
            PeerSecurity::Accept(secrets) => (Some(secrets), true),
            PeerSecurity::Require(secrets) => (Some(secrets), false),
        };
        Self {
            tls: secrets.map(|secrets| Tls {
                authorities: ClusterAuthorities::new(secrets),
                cluster_id: cluster_id.to_owned(),
                current: RefCell::default(),
                thread,
            }),
            allows_plaintext,
            clock,
            reports: LogLimits::once_per(REPORT_INTERVAL),
        }
    }

    /// Whether this broker can encrypt.
    pub fn is_enabled(&self) -> bool {
        self.tls.is_some()
    }

    /// A certificate with which a process of this broker connects to the brokers' ports, for `user`.
    /// `None` if this broker cannot encrypt.
    pub fn certificate_for(&self, user: &Principal) -> Option<ClientCertificate> {
        let tls = self.tls.as_ref()?;
        let seed = entropy::random_bytes();
        let now = self.clock.wall();
        let authorities = &tls.authorities;
        Some(authorities.issue_to_client(&tls.cluster_id, user, &seed, now))
    }

    /// Connects to a broker.
    pub(super) async fn connect(&self, address: &Address) -> Result<Channel, LinkError> {
        let stream = open(address).await?;
        let Some(tls) = &self.tls else {
            return Ok(stream.into());
        };
        let side = Side::Connecting(tls.config(self.clock).client);
        match tls.secure(stream, side).await {
            Err(LinkError::Mistrust(reason @ Mistrust::Unencrypted)) if self.allows_plaintext => {
                if let Some(times) = self.count(address, &reason) {
                    tracing::warn!(%address, %reason, times, "connected to a broker without encryption");
                }
                Ok(open(address).await?.into())
            }
            secured => secured,
        }
    }

    /// Prepares a connection that was accepted, as the first byte from the other end demands.
    pub(super) async fn accept(
        &self,
        stream: TcpStream,
        peer: SocketAddr,
    ) -> Result<Channel, LinkError> {
        let mut first = [0];
        if stream.peek(&mut first).await? == 0 {
            return Err(LinkError::Closed);
        }
        let is_encrypted = first == [TLS_HANDSHAKE];
        let accepted = match &self.tls {
            Some(tls) if is_encrypted => {
                let side = Side::Accepting(tls.config(self.clock).server);
                tls.secure(stream, side).await
            }
            _ if is_encrypted || !self.allows_plaintext => {
                tasks::spawn(refuse(stream));
                Err(Mistrust::Unencrypted.into())
            }
            Some(_) => {
                let reason = Mistrust::Unencrypted;
                if let Some(times) = self.count(&peer.ip(), &reason) {
                    tracing::warn!(%peer, %reason, times, "a broker has connected without encryption");
                }
                Ok(stream.into())
            }
            None => Ok(stream.into()),
        };
        if let Err(LinkError::Mistrust(reason)) = &accepted
            && let Some(times) = self.count(&peer.ip(), reason)
        {
            tracing::warn!(%peer, %reason, times, "rejected a connection from another broker");
        }
        accepted
    }

    fn count(&self, other: &impl ToString, reason: &Mistrust) -> Option<u64> {
        let problem = format!("{} {reason}", other.to_string());
        self.reports.count(&problem, self.clock.now())
    }
}

impl Tls {
    /// The configuration for a new connection, with a certificate that is fresh.
    fn config(&self, clock: Clock) -> PeerTls {
        let now = clock.wall();
        let mut current = self.current.borrow_mut();
        let fresh = current.take().filter(|tls| tls.is_fresh(now));
        let fresh = fresh.unwrap_or_else(|| {
            let seed = entropy::random_bytes();
            let time = Arc::new(DefaultTimeProvider);
            self.authorities.issue(&self.cluster_id, &seed, now, time)
        });
        current.insert(fresh).clone()
    }

    /// Performs the handshake, on the thread for that.
    async fn secure(&self, stream: TcpStream, side: Side) -> Result<Channel, LinkError> {
        let shake = |stream| shake_hands(stream, side);
        Ok(handshake::perform(&self.thread, stream, shake).await?)
    }
}

async fn shake_hands(stream: TcpStream, side: Side) -> io::Result<(TcpStream, rustls::Connection)> {
    let shaken = match side {
        Side::Connecting(config) => {
            // rustls demands a name. It is not sent, and certificates of brokers contain none.
            let name = ServerName::from(Ipv4Addr::UNSPECIFIED);
            let connecting = TlsConnector::from(config).connect(name, stream);
            connecting.into_fallible().await.map(|secured| {
                let (stream, session) = secured.into_inner();
                (stream, session.into())
            })
        }
        Side::Accepting(config) => {
            let accepting = TlsAcceptor::from(config).accept(stream);
            accepting.into_fallible().await.map(|secured| {
                let (stream, session) = secured.into_inner();
                (stream, session.into())
            })
        }
    };
    shaken.map_err(|(error, stream)| {
        // The other end has been told the reason.
        tokio::spawn(linger(stream));
        error
    })
}

/// Tells a broker that it is the only one of the two that encrypts, or that does not. Both
/// understand this answer.
async fn refuse(mut stream: TcpStream) {
    let refusal = refusal(&GreetingRefusal::unencrypted());
    if stream.write_all(&refusal).await.is_ok() {
        linger(stream).await;
    }
}

/// Closes a connection after the other end has read the last message. If it were closed at once
/// while data from the other end is unread, that message could be lost.
async fn linger(mut stream: TcpStream) {
    let ended = async {
        stream.shutdown().await?;
        let mut rest = [0; 1024];
        while stream.read(&mut rest).await? > 0 {}
        io::Result::Ok(())
    };
    timeout(LINGER_TIME, ended).await.ok();
}

#[cfg(test)]
mod tests;
