//! Accepts a connection: performs the TLS handshake, identifies the peer, and serves its requests.

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use hyper::Request;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use klamm_data_plane::net::handshakes::TlsListener;
use klamm_model::Principal;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;

use crate::response::Response;

/// The first byte of a TLS connection.
const TLS_HANDSHAKE: u8 = 0x16;

/// The response to all requests on a connection that is [`AcceptedConnection::WithoutTls`].
pub const NEEDS_HTTPS: &str = "this port has TLS: use https:// instead of http://\n";

/// A socket, perhaps with TLS around it.
pub trait Socket: AsyncRead + AsyncWrite + Unpin + Send {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Socket for S {}

/// The other end of a connection.
#[derive(Clone, Debug)]
pub struct Peer {
    /// The client's address.
    pub address: SocketAddr,
    /// From the client's certificate; anonymous without one.
    pub principal: Principal,
    /// Whether the client is on this machine.
    pub is_local: bool,
    /// Whether the connection is encrypted.
    pub has_tls: bool,
}

impl Peer {
    /// Whether the client can send a password safely: over TLS, or from this machine.
    pub fn can_log_in(&self) -> bool {
        self.is_local || self.has_tls
    }
}

/// A connection on which requests can be read.
pub enum AcceptedConnection {
    /// The client can be served.
    Ready(Box<dyn Socket>, Peer),
    /// The port has TLS, but the client does not.
    WithoutTls(TcpStream),
}

/// Why a connection has ended without a response.
#[derive(Debug, thiserror::Error)]
pub enum ConnectionError {
    /// The socket or the handshake has failed.
    #[error(transparent)]
    Socket(#[from] io::Error),
    /// The client does not follow the protocol.
    #[error(transparent)]
    Http(#[from] hyper::Error),
    /// The client's certificate maps to no principal.
    #[error("{0}")]
    Unidentified(String),
}

/// Identifies the client, after a handshake if there is `tls`. The caller limits the time.
pub async fn accept(
    stream: TcpStream,
    tls: Option<&TlsListener>,
) -> Result<AcceptedConnection, ConnectionError> {
    accept_offering(stream, tls, &[]).await
}

/// Like [`accept`], and lets the client choose among `protocols` in its handshake (ALPN).
pub async fn accept_offering(
    stream: TcpStream,
    tls: Option<&TlsListener>,
    protocols: &[&str],
) -> Result<AcceptedConnection, ConnectionError> {
    let local = stream.local_addr()?;
    let client = stream.peer_addr()?;
    stream.set_nodelay(true)?;
    let mut peer = Peer {
        address: SocketAddr::new(client.ip().to_canonical(), client.port()),
        principal: Principal::anonymous(),
        is_local: local.ip().to_canonical().is_loopback(),
        has_tls: tls.is_some(),
    };
    let Some(tls) = tls else {
        return Ok(AcceptedConnection::Ready(Box::new(stream), peer));
    };
    let mut first = [0];
    if stream.peek(&mut first).await? > 0 && first[0] != TLS_HANDSHAKE {
        return Ok(AcceptedConnection::WithoutTls(stream));
    }
    let mut config = tls.config();
    if !protocols.is_empty() {
        let names = protocols.iter().map(|name| name.as_bytes().to_vec());
        Arc::make_mut(&mut config).alpn_protocols = names.collect();
    }
    let stream = TlsAcceptor::from(config).accept(stream).await?;
    let chain = stream.get_ref().1.peer_certificates().unwrap_or_default();
    peer.principal = tls.identify(chain).map_err(ConnectionError::Unidentified)?;
    Ok(AcceptedConnection::Ready(Box::new(stream), peer))
}

/// Passes each request to `respond`, and sends its response.
pub async fn serve<F: Future<Output = Response>>(
    limits: &http1::Builder,
    socket: impl Socket,
    respond: impl Fn(Request<Incoming>) -> F,
) -> Result<(), ConnectionError> {
    let service = service_fn(|request| {
        let response = respond(request);
        async move { Ok::<_, Infallible>(response.await) }
    });
    Ok(limits
        .serve_connection(TokioIo::new(socket), service)
        .await?)
}
