//! Sockets between brokers: connecting, exchanging greetings, and reading frames.

use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::LocalBoxFuture;
use klamm_identity::cluster::Mistrust;
use klamm_protocol::frame::{FrameDecoder, FrameError};
use socket2::{SockRef, TcpKeepalive};
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::encryption::Encryption;
use super::incoming::IncomingConnection;
use super::wire::{
    Address, Cause, GREETING_BYTES_MAX, Greeting, GreetingAcceptance, GreetingRefusal,
    LENGTH_BYTES, WireError, frame_length,
};
use crate::channel::{Arrival, Channel, ExchangeError, Reader, Stream};
use crate::wakeup::Alarm;

/// How long connecting and exchanging greetings may take.
const GREETING_TIME: Duration = Duration::from_secs(2);
/// How long the other machine may acknowledge nothing before the system closes the connection. A
/// machine that has vanished does not close it itself. Replicas do not wait that long: see
/// [`SILENCE_MAX`].
const UNACKNOWLEDGED_MAX: Duration = Duration::from_secs(5);
/// How often keepalives are sent on a connection between brokers.
pub(super) const KEEPALIVE_INTERVAL: Duration = Duration::from_millis(200);
/// How long a broker may be silent before replicas stop counting on it. Sleeping replicas have no
/// other way to notice that another has failed. The value is in the middle of the election
/// timeouts.
pub(super) const SILENCE_MAX: Duration = Duration::from_millis(1500);
const PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// Why a connection to another broker could not be made, or has ended.
#[derive(Debug, thiserror::Error)]
pub enum LinkError {
    /// The socket reported an error.
    #[error(transparent)]
    Io(io::Error),
    /// One of the two brokers does not trust the other, or encrypted data was damaged.
    #[error(transparent)]
    Mistrust(#[from] Mistrust),
    /// The length of a frame is invalid.
    #[error(transparent)]
    Frame(#[from] FrameError),
    /// The other end does not follow the protocol.
    #[error(transparent)]
    Wire(#[from] WireError),
    /// The other end closed the socket, possibly in the middle of a frame.
    #[error("the other broker closed the connection")]
    Closed,
    /// Connecting and exchanging greetings took too long.
    #[error("the other broker does not answer")]
    NoAnswer,
    /// No keepalive arrived in time, although the socket is still open.
    #[error("the other broker stopped responding")]
    Silent,
    /// The other broker rejected the greeting.
    #[error("the other broker refuses this one: {}", .0.reason)]
    Refused(GreetingRefusal),
    /// This broker ended the connection, for the reason given.
    #[error("closed by this broker: {0}")]
    ClosedHere(&'static str),
    /// This broker ended the connection because a write failed.
    #[error("closed by this broker: it could not send: {0}")]
    WriteFailed(io::Error),
}

impl LinkError {
    /// Whether the other machine did not respond at all.
    pub(super) fn is_silence(&self) -> bool {
        use io::ErrorKind::{HostUnreachable, NetworkUnreachable, TimedOut};
        match self {
            Self::NoAnswer | Self::Silent => true,
            Self::Io(error) | Self::WriteFailed(error) => {
                matches!(
                    error.kind(),
                    TimedOut | HostUnreachable | NetworkUnreachable
                )
            }
            _ => false,
        }
    }
}

/// Errors of TLS arrive as errors of the socket.
impl From<io::Error> for LinkError {
    fn from(error: io::Error) -> Self {
        match error.downcast::<rustls::Error>() {
            Ok(error) => Self::Mistrust(error.into()),
            Err(error) => Self::Io(error),
        }
    }
}

impl From<ExchangeError> for LinkError {
    fn from(error: ExchangeError) -> Self {
        match error {
            ExchangeError::Io(error) => error.into(),
            ExchangeError::Frame(error) => error.into(),
            ExchangeError::Closed => Self::Closed,
            ExchangeError::Silent => Self::Silent,
        }
    }
}

/// Reads frames from one connection.
pub struct Frames {
    decoder: FrameDecoder,
    reader: Reader,
}

impl Frames {
    /// Frames of more than `frame_bytes_max` bytes are errors.
    pub fn new(reader: Reader, frame_bytes_max: usize) -> Self {
        Self {
            decoder: FrameDecoder::new(frame_bytes_max),
            reader,
        }
    }

    /// The next frame if it has already arrived. Does not read from the socket.
    pub fn next_buffered(&mut self) -> Result<Option<Bytes>, FrameError> {
        self.decoder.release_large_buffer();
        self.decoder.next_frame()
    }

    /// Reads the data that the socket has, or waits for some. Cancel-safe.
    pub(super) async fn read(&mut self) -> Result<(), LinkError> {
        match self.reader.read_buf(self.decoder.buffer()).await? {
            0 => Err(LinkError::Closed),
            _ => Ok(()),
        }
    }

    /// Reads the data that the socket has, if any. Never waits.
    pub(super) async fn read_arrived(&mut self) -> Result<(), LinkError> {
        tokio::select! {
            biased;
            read = self.read() => read,
            () = std::future::ready(()) => Ok(()),
        }
    }

    /// Waits for data from a broker that sends keepalives. Fails if the broker has been silent for
    /// too long, or if its connection is superseded. Data that has already arrived is read first, so
    /// that a pause of this process is not mistaken for the loss of the other broker. Not cancel-safe.
    pub async fn read_from(
        &mut self,
        incoming: &IncomingConnection,
        alarm: &mut Alarm,
    ) -> Result<(), LinkError> {
        let deadline = alarm.clock().now() + SILENCE_MAX;
        let arrival = poll_fn(|context| {
            incoming.check_current(context)?;
            match self.reader.poll_receive(context, &mut self.decoder)? {
                Poll::Ready(arrival) => Poll::Ready(Ok(arrival)),
                Poll::Pending => alarm
                    .poll(context, deadline)
                    .map(|()| Err(LinkError::Silent)),
            }
        });
        match arrival.await? {
            Arrival::Read(0) => return Err(LinkError::Closed),
            Arrival::Read(_) => return Ok(()),
            Arrival::Bulk(bytes) => self.reader.receive_bulk(&mut self.decoder, bytes).await?,
        };
        incoming.still_current().await
    }

    /// Waits for the next frame.
    pub async fn next(&mut self) -> Result<Bytes, LinkError> {
        loop {
            if let Some(frame) = self.next_buffered()? {
                return Ok(frame);
            }
            self.read().await?;
        }
    }
}

/// Sets the socket options, which are the same at both ends.
fn set_options(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let socket = SockRef::from(stream);
    let keepalive = TcpKeepalive::new()
        .with_time(PROBE_INTERVAL)
        .with_interval(PROBE_INTERVAL);
    socket.set_tcp_keepalive(&keepalive)?;
    // The kernel applies this limit instead of the keepalive's, and to unacknowledged data as well.
    socket.set_tcp_user_timeout(Some(UNACKNOWLEDGED_MAX))
}

/// Opens a socket to a broker.
pub(super) async fn open(address: &Address) -> io::Result<TcpStream> {
    let stream = TcpStream::connect((address.host.as_str(), address.port)).await?;
    set_options(&stream)?;
    Ok(stream)
}

/// Connects to a broker and exchanges greetings with it.
pub fn connect<'a>(
    address: &'a Address,
    greeting: &'a Greeting,
    encryption: &'a Encryption,
) -> LocalBoxFuture<'a, Result<(Channel, GreetingAcceptance), LinkError>> {
    Box::pin(async move {
        let connecting = async {
            let channel = match Channel::simulated(&address.host, address.port).await {
                None => encryption.connect(address).await?,
                Some(simulated) => simulated?,
            };
            greet(channel, greeting).await
        };
        let connected = timeout(GREETING_TIME, connecting).await;
        connected.unwrap_or(Err(LinkError::NoAnswer))
    })
}

async fn greet(
    mut channel: Channel,
    greeting: &Greeting,
) -> Result<(Channel, GreetingAcceptance), LinkError> {
    channel.writer.write_all(&greeting.encode()).await?;
    let answer = read_exactly_one(&mut channel.reader).await?;
    match GreetingAcceptance::decode(answer)? {
        Ok(welcome) => Ok((channel, welcome)),
        Err(refused) if refused.cause == Cause::Encryption => Err(Mistrust::Unencrypted.into()),
        Err(refused) => Err(LinkError::Refused(refused)),
    }
}

/// Prepares a connection from `peer` that was accepted. If the broker there cannot be trusted, this
/// is logged.
pub fn accept(
    stream: Stream,
    peer: SocketAddr,
    encryption: &Encryption,
) -> LocalBoxFuture<'_, Result<Channel, LinkError>> {
    Box::pin(async move {
        let Stream::Tcp(stream) = stream else {
            return Ok(stream.into());
        };
        set_options(&stream)?;
        let accepted = timeout(GREETING_TIME, encryption.accept(stream, peer)).await;
        accepted.unwrap_or(Err(LinkError::NoAnswer))
    })
}

/// Reads the greeting on a connection that was accepted.
pub async fn read_greeting(reader: &mut Reader) -> Result<Greeting, LinkError> {
    let first = timeout(GREETING_TIME, read_exactly_one(reader)).await;
    let first = first.unwrap_or(Err(LinkError::NoAnswer))?;
    Ok(Greeting::decode(first)?)
}

/// Reads one frame, and no byte beyond it.
async fn read_exactly_one(reader: &mut Reader) -> Result<Bytes, LinkError> {
    let mut begins = [0; LENGTH_BYTES];
    read_exact(reader, &mut begins).await?;
    let length = frame_length(begins, GREETING_BYTES_MAX).ok_or(WireError::NotABroker)?;
    let mut payload = vec![0; length];
    read_exact(reader, &mut payload).await?;
    Ok(payload.into())
}

async fn read_exact(reader: &mut Reader, bytes: &mut [u8]) -> Result<(), LinkError> {
    match reader.read_exact(bytes).await {
        Ok(_) => Ok(()),
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Err(LinkError::Closed),
        Err(error) => Err(error.into()),
    }
}
