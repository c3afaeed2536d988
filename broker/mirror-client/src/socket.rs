//! Sockets to a source. All of them are served by one thread, which starts with the first.

use std::io;
use std::sync::{Arc, LazyLock};

use bytes::{Bytes, BytesMut};
use futures_util::FutureExt;
use klamm_data_plane::channel::{Channel, Writer};
use klamm_data_plane::peer::socket::Frames;
use klamm_data_plane::tasks;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::runtime::{Builder, Handle};
use tokio_rustls::TlsConnector;

/// The largest response. A batch is returned whole, and Kafka's requests have at most 100 MiB by default.
const RESPONSE_BYTES_MAX: usize = 128 << 20;
/// The memory that the length of a response can reserve before its bytes arrive.
const RESERVED_BYTES_MAX: usize = 9 << 20;

/// The address of a broker.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Address {
    pub(crate) host: String,
    pub(crate) port: u16,
}

impl Address {
    /// `None` for a host or port that cannot exist.
    pub(crate) fn new(host: &str, port: i32) -> Option<Self> {
        let is_legal = |letter: char| letter.is_ascii_alphanumeric() || "-._:%".contains(letter);
        let host = host.trim_start_matches('[').trim_end_matches(']');
        let port = u16::try_from(port).ok().filter(|port| *port > 0)?;
        ((1..=255).contains(&host.len()) && host.chars().all(is_legal)).then(|| Self {
            host: host.to_owned(),
            port,
        })
    }
}

impl std::str::FromStr for Address {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let address = text
            .split_once("://")
            .map_or(text, |(_, address)| address)
            .trim();
        let address = address
            .rsplit_once(':')
            .and_then(|(host, port)| Self::new(host, port.parse().ok()?));
        // The error does not repeat the text, which may be a URL with a password.
        address.ok_or_else(|| {
            "the source's brokers must be given as HOST:PORT, separated by commas".to_owned()
        })
    }
}

impl std::fmt::Display for Address {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.host.contains(':') {
            true => write!(f, "[{}]:{}", self.host, self.port),
            false => write!(f, "{}:{}", self.host, self.port),
        }
    }
}

/// Runs a future on the sockets' thread. It is cancelled if the caller is.
#[expect(
    clippy::disallowed_methods,
    reason = "a simulation connects without this thread"
)]
pub(crate) async fn on_socket_thread<T: Send + 'static>(
    future: impl Future<Output = io::Result<T>> + Send + 'static,
) -> io::Result<T> {
    static THREAD: LazyLock<io::Result<Handle>> = LazyLock::new(|| {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let handle = runtime.handle().clone();
        let thread = std::thread::Builder::new().name("klamm-mirror".to_owned());
        thread.spawn(move || runtime.block_on(std::future::pending::<()>()))?;
        Ok(handle)
    });
    let thread = THREAD
        .as_ref()
        .map_err(|error| io::Error::other(format!("no thread can be started: {error}")))?;
    tasks::run_on(thread, future).await
}

pub(crate) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

/// A connection that has one user at a time.
pub(crate) enum Socket {
    Real(BufReader<Box<dyn Stream>>),
    /// A simulated connection, which stays on the simulation's thread.
    Simulated(Frames, Writer),
}

impl Socket {
    pub(crate) async fn connect(
        address: &Address,
        tls: Option<Arc<ClientConfig>>,
    ) -> io::Result<Self> {
        if let Some(simulated) = Channel::simulated(&address.host, address.port).await {
            let Channel { reader, writer } = simulated?;
            return Ok(Self::Simulated(
                Frames::new(reader, RESPONSE_BYTES_MAX),
                writer,
            ));
        }
        let Address { host, port } = address.clone();
        let connecting = on_socket_thread(async move {
            let stream = TcpStream::connect((host.as_str(), port)).await?;
            stream.set_nodelay(true)?;
            let Some(tls) = tls else {
                return Ok(Box::new(stream) as Box<dyn Stream>);
            };
            let name = ServerName::try_from(host).map_err(io::Error::other)?;
            let handshake = TlsConnector::from(tls).connect(name, stream).await;
            Ok(Box::new(handshake.map_err(|error| {
                io::Error::other(format!("the TLS handshake has failed: {error}"))
            })?))
        });
        Ok(Self::Real(BufReader::new(connecting.await?)))
    }

    /// Whether the other end has neither closed the connection nor sent something unasked.
    pub(crate) fn is_quiet(&mut self) -> bool {
        match self {
            Self::Real(stream) => stream.read_u8().now_or_never().is_none(),
            Self::Simulated(frames, _) => frames.next().now_or_never().is_none(),
        }
    }

    /// Sends a frame, and lets `read` work on the response, which is without its length.
    pub(crate) async fn exchange<T: Send + 'static>(
        self,
        frame: Bytes,
        read: impl FnOnce(Bytes) -> T + Send + 'static,
    ) -> io::Result<(Self, T)> {
        match self {
            Self::Real(mut stream) => {
                let exchanged = on_socket_thread(async move {
                    stream.write_all(&frame).await?;
                    stream.flush().await?;
                    let response = read_frame(&mut stream).await?;
                    Ok((stream, read(response)))
                });
                exchanged
                    .await
                    .map(|(stream, result)| (Self::Real(stream), result))
            }
            Self::Simulated(mut frames, writer) => {
                writer.write_all(&frame).await?;
                let response = frames
                    .next()
                    .await
                    .map_err(|error| io::Error::other(error.to_string()))?;
                Ok((Self::Simulated(frames, writer), read(response)))
            }
        }
    }
}

async fn read_frame(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Bytes> {
    let closed = || io::Error::other("it has closed the connection");
    let length = stream.read_u32().await.map_err(|_| closed())?;
    if length as usize > RESPONSE_BYTES_MAX {
        return Err(io::Error::other(match length.to_be_bytes() {
            [0x15 | 0x16, 0x03, ..] => "it expects TLS".to_owned(),
            [b'H', b'T', b'T', b'P'] => "it is a web server".to_owned(),
            _ => format!(
                "its response has more than {} MiB",
                RESPONSE_BYTES_MAX >> 20
            ),
        }));
    }
    let mut frame = BytesMut::with_capacity(RESERVED_BYTES_MAX.min(length as usize));
    let mut rest = stream.take(length.into());
    while rest.limit() > 0 {
        if rest.read_buf(&mut frame).await? == 0 {
            return Err(closed());
        }
    }
    Ok(frame.freeze())
}
