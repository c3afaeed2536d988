//! The socket of a connection, plain or encrypted with TLS.
//!
//! Encryption happens on the data plane, inside [`Reader`] and [`Writer`]. Handshakes do not: they
//! take longer than most responses, so a connection arrives here with its TLS session.

mod blocking;
pub(crate) mod handshake;
mod session;
mod socket;

use std::cell::RefCell;
use std::io::{self, IoSlice};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use rustls::pki_types::CertificateDer;
use tokio::io::{AsyncRead, ReadBuf};
use tokio::net::TcpStream;

pub use self::blocking::BlockingChannel;
use self::session::Session;
pub use self::socket::{Listener, Stream};
use self::socket::{ReadHalf, WriteHalf};

/// Both halves of a connection.
#[derive(Debug)]
pub struct Channel {
    /// Receives from the other end.
    pub reader: Reader,
    /// Sends to the other end.
    pub writer: Writer,
}

/// The receiving half. Reading returns plaintext.
#[derive(Debug)]
pub struct Reader {
    socket: ReadHalf,
    session: Option<Rc<RefCell<Session>>>,
}

/// The sending half. What it accepts, it encrypts at once.
#[derive(Debug)]
pub struct Writer {
    socket: WriteHalf,
    session: Option<Rc<RefCell<Session>>>,
}

/// Ciphertext read from the socket at once. One TLS record has up to 16 KiB.
const CIPHERTEXT_BYTES: usize = 16 << 10;

impl From<TcpStream> for Channel {
    fn from(stream: TcpStream) -> Self {
        Stream::Tcp(stream).into()
    }
}

impl From<Stream> for Channel {
    fn from(stream: Stream) -> Self {
        Self::new(stream, None)
    }
}

impl Channel {
    /// A connection whose TLS handshake is complete.
    pub fn encrypted(stream: TcpStream, session: rustls::Connection) -> Self {
        let session = Rc::new(RefCell::new(Session::new(session)));
        Self::new(Stream::Tcp(stream), Some(session))
    }

    /// The certificates that the other end has shown, its own first; none without TLS.
    pub fn peer_certificates(&self) -> Vec<CertificateDer<'static>> {
        let session = self.reader.session.as_ref();
        session.map_or_else(Vec::new, |session| session.borrow().peer_certificates())
    }

    /// The same connection for a thread that may wait for the network. Reads and writes there fail
    /// after `time_max`.
    pub fn into_blocking(self, time_max: Duration) -> io::Result<BlockingChannel> {
        let DetachedChannel { socket, session } = self.detach()?;
        BlockingChannel::new(socket, session, time_max)
    }

    /// Takes the connection from this thread's runtime, so that another thread can use it.
    pub fn detach(self) -> io::Result<DetachedChannel> {
        let Self { reader, writer } = self;
        drop(writer.session);
        let session = reader.session.map(|session| {
            let session = Rc::into_inner(session).expect("only the two halves share it");
            session.into_inner()
        });
        let socket = socket::reunite(reader.socket, writer.socket)?.into_std()?;
        Ok(DetachedChannel { socket, session })
    }

    fn new(stream: Stream, session: Option<Rc<RefCell<Session>>>) -> Self {
        let (reader, writer) = stream.split();
        Self {
            reader: Reader {
                socket: reader,
                session: session.clone(),
            },
            writer: Writer {
                socket: writer,
                session,
            },
        }
    }
}

/// A connection on its way to another thread.
#[derive(Debug)]
pub struct DetachedChannel {
    socket: std::net::TcpStream,
    session: Option<Session>,
}

impl DetachedChannel {
    /// Both ends of a connection within this process. It has no port that others could connect to.
    pub fn pair() -> io::Result<(Self, Self)> {
        // A channel only reads, writes and shuts down, which is the same for all stream sockets.
        let end = |socket: UnixStream| {
            socket.set_nonblocking(true)?;
            let socket = OwnedFd::from(socket).into();
            io::Result::Ok(Self {
                socket,
                session: None,
            })
        };
        let (one, other) = UnixStream::pair()?;
        Ok((end(one)?, end(other)?))
    }

    /// Gives the connection to the runtime of the calling thread.
    pub fn attach(self) -> io::Result<Channel> {
        let session = self.session.map(|session| Rc::new(RefCell::new(session)));
        let stream = Stream::Tcp(TcpStream::from_std(self.socket)?);
        Ok(Channel::new(stream, session))
    }
}

impl Reader {
    /// Waits until there is something to read, without a buffer for it.
    pub(crate) async fn readable(&self) -> io::Result<()> {
        let session = self.session.as_ref();
        if session.is_some_and(|session| session.borrow_mut().has_plaintext()) {
            return Ok(());
        }
        self.socket.readable().await
    }
}

impl AsyncRead for Reader {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        out: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = &mut *self;
        let Some(session) = &this.session else {
            return this.socket.poll_read(context, out);
        };
        let mut session = session.borrow_mut();
        let before = out.filled().len();
        session.take_plaintext(out);
        while out.filled().len() == before && !session.has_ended() && out.remaining() > 0 {
            let mut buffer = [std::mem::MaybeUninit::uninit(); CIPHERTEXT_BYTES];
            let mut ciphertext = ReadBuf::uninit(&mut buffer);
            ready!(this.socket.poll_read(context, &mut ciphertext))?;
            session.decrypt(ciphertext.filled(), out)?;
        }
        Poll::Ready(Ok(()))
    }
}

impl Writer {
    /// Waits until the socket accepts data.
    pub(crate) async fn writable(&self) -> io::Result<()> {
        self.socket.writable().await
    }

    /// Sends as much as possible without waiting. Returns how many bytes were accepted. With TLS,
    /// some of them may still be [unsent](Self::has_unsent).
    pub(crate) fn try_write_vectored(&self, pieces: &[IoSlice<'_>]) -> io::Result<usize> {
        match &self.session {
            None => self.socket.try_write_vectored(pieces),
            Some(session) => session.borrow_mut().write(pieces, &mut &self.socket),
        }
    }

    /// Whether data is encrypted, which takes processor time.
    pub(crate) fn encrypts(&self) -> bool {
        self.session.is_some()
    }

    /// Whether encrypted data waits for the socket.
    pub(crate) fn has_unsent(&self) -> bool {
        let session = self.session.as_ref();
        session.is_some_and(|session| session.borrow().has_ciphertext())
    }

    /// Sends encrypted data that has waited for the socket, without waiting any longer.
    pub(crate) fn try_flush(&self) -> io::Result<()> {
        match &self.session {
            None => Ok(()),
            Some(session) => session.borrow_mut().flush(&mut &self.socket),
        }
    }

    /// Sends everything, and waits for the socket if necessary.
    pub async fn write_all(&self, mut bytes: &[u8]) -> io::Result<()> {
        while !bytes.is_empty() || self.has_unsent() {
            let written = match bytes {
                [] => self.try_flush().map(|()| 0),
                _ => self.try_write_vectored(&[IoSlice::new(bytes)]),
            };
            match written {
                Ok(0) if !bytes.is_empty() => return Err(io::ErrorKind::WriteZero.into()),
                Ok(written) => bytes = &bytes[written..],
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => self.writable().await?,
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Closes the connection in both directions, even while others hold its halves. With TLS, the
    /// other end is told, so that it does not suspect an attacker.
    pub(crate) fn shut_down(&self) -> io::Result<()> {
        if let Some(session) = &self.session {
            session.borrow_mut().end(&mut &self.socket);
        }
        self.socket.shut_down()
    }
}

#[cfg(test)]
mod tests;
