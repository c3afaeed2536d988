//! TLS handshakes, on a thread of their own: one takes longer than most responses.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use klamm_model::Principal;
use klamm_settings::NetworkConfig;
use parking_lot::RwLock;
use rustls::ServerConfig;
use rustls::pki_types::CertificateDer;
use tokio::net::TcpStream;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;

use crate::channel::{Channel, handshake};

/// Handshakes of one client address at a time. Others of the same address wait, so that one machine
/// cannot keep out all others.
const PER_ADDRESS_MAX: usize = 64;
/// Handshakes of all clients at a time.
const TOTAL_MAX: usize = 1000;

/// The TLS configuration of a listener. Its certificate may be replaced at any time.
pub struct TlsListener {
    config: RwLock<Arc<ServerConfig>>,
    identify: Identify,
}

/// See [`TlsListener::identify`].
pub type Identify = Box<dyn Fn(&[CertificateDer<'_>]) -> Result<Principal, String> + Send + Sync>;

impl TlsListener {
    /// The listener with its first configuration.
    pub fn new(config: Arc<ServerConfig>, identify: Identify) -> Self {
        Self {
            config: RwLock::new(config),
            identify,
        }
    }

    /// Replaces the configuration for new connections.
    pub fn replace(&self, config: Arc<ServerConfig>) {
        *self.config.write() = config;
    }

    /// The configuration for new connections.
    pub fn config(&self) -> Arc<ServerConfig> {
        let config = self.config.read();
        config.clone()
    }

    /// The principal of a client with this certificate chain, or the reason why there is none. The
    /// chain is empty if the client has sent no certificate.
    pub fn identify(&self, chain: &[CertificateDer<'_>]) -> Result<Principal, String> {
        (self.identify)(chain)
    }
}

impl std::fmt::Debug for TlsListener {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TlsListener").finish_non_exhaustive()
    }
}

/// Why a client could not connect.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HandshakeError {
    /// The TLS handshake failed, for the reason that rustls gives.
    #[error("{}", describe(.0))]
    Failed(#[from] io::Error),
    /// The handshake took longer than `klamm.handshake.timeout.ms`.
    #[error("the TLS handshake took too long")]
    Timeout,
    /// The client's certificate stands for no user.
    #[error("{0}")]
    Unidentified(String),
}

/// The thread that performs handshakes, and its limits.
#[derive(Debug)]
pub struct Handshakes {
    thread: Handle,
    time_max: Duration,
    /// How long to wait before closing a connection that was refused. Clients that are told at once
    /// would try again at once.
    refusal_delay: Duration,
    all: Semaphore,
    by_address: RefCell<BTreeMap<IpAddr, Rc<Semaphore>>>,
}

impl Handshakes {
    /// `thread` runs the handshakes.
    pub fn new(thread: Handle, network: &NetworkConfig) -> Self {
        Self {
            thread,
            time_max: network.handshake_timeout,
            refusal_delay: network.failed_authentication_delay,
            all: Semaphore::new(TOTAL_MAX),
            by_address: RefCell::default(),
        }
    }

    /// Performs the server's half of a handshake.
    pub(crate) async fn perform(
        &self,
        stream: TcpStream,
        client: SocketAddr,
        listener: &TlsListener,
    ) -> Result<(Channel, Principal), HandshakeError> {
        let turns = self.turns_of(client.ip());
        let result = {
            let _turn = turns.acquire().await;
            let _turn = self.all.acquire().await;
            self.perform_now(stream, listener).await
        };
        // The map has one reference, this is the other.
        if Rc::strong_count(&turns) == 2 {
            self.by_address.borrow_mut().remove(&client.ip());
        }
        result
    }

    fn turns_of(&self, client: IpAddr) -> Rc<Semaphore> {
        let mut by_address = self.by_address.borrow_mut();
        let turns = by_address.entry(client);
        let turns = turns.or_insert_with(|| Rc::new(Semaphore::new(PER_ADDRESS_MAX)));
        turns.clone()
    }

    async fn perform_now(
        &self,
        stream: TcpStream,
        listener: &TlsListener,
    ) -> Result<(Channel, Principal), HandshakeError> {
        let config = listener.config();
        let time_max = self.time_max;
        let delay = self.refusal_delay;
        let shake = move |stream| async move {
            let accepting = TlsAcceptor::from(config).accept(stream).into_fallible();
            match timeout(time_max, accepting).await {
                Ok(Ok(accepted)) => {
                    let (stream, session) = accepted.into_inner();
                    Ok((stream, session.into()))
                }
                Ok(Err((error, stream))) => {
                    // The client has been told the reason, but may not have read it.
                    tokio::time::sleep(delay).await;
                    drop(stream);
                    Err(error.into())
                }
                Err(_) => Err(HandshakeError::Timeout),
            }
        };
        let channel = handshake::perform(&self.thread, stream, shake).await?;
        let identified = listener.identify(&channel.peer_certificates());
        let principal = identified.map_err(HandshakeError::Unidentified)?;
        Ok((channel, principal))
    }
}

/// The reason of a failed handshake, with advice for common mistakes.
fn describe(error: &io::Error) -> String {
    use rustls::{Error, InvalidMessage};

    let reason = error.get_ref().and_then(|inner| inner.downcast_ref());
    match reason {
        Some(Error::InvalidMessage(InvalidMessage::InvalidContentType)) => {
            "this is not TLS (a client with security.protocol=PLAINTEXT?)".to_owned()
        }
        Some(reason) => klamm_identity::tls::describe(reason),
        None => error.to_string(),
    }
}
