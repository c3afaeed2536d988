//! The socket of a connection, plain or encrypted with TLS.
//!
//! Encryption happens inside [`Reader`] and [`Writer`]: on the data plane for a few bytes, and on a
//! [worker](crate::workers) for many. Handshakes take longer than most responses, so a connection
//! arrives here with its TLS session.

mod buffers;
mod bulk;
mod detached;
mod exchange;
pub(crate) mod handshake;
mod piece;
mod reader;
mod session;
mod socket;
mod writer;

use std::cell::RefCell;
use std::io;
use std::rc::Rc;
use std::sync::{Arc, Weak};

use rustls::pki_types::CertificateDer;
use tokio::net::TcpStream;
use tokio::net::tcp::OwnedWriteHalf;

pub use self::buffers::ReceiveBuffers;
pub use self::detached::DetachedChannel;
pub use self::exchange::{Exchange, ExchangeError};
pub use self::piece::Piece;
pub(crate) use self::piece::remove_front;
pub(crate) use self::reader::Arrival;
pub use self::reader::Reader;
use self::session::{Session, SharedSession};
pub use self::socket::{Address, Listener, Stream};
pub use self::writer::Writer;
use crate::workers::Workers;

/// Both halves of a connection.
#[derive(Debug)]
pub struct Channel {
    /// Receives from the other end.
    pub reader: Reader,
    /// Sends to the other end.
    pub writer: Writer,
}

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
        Self::new(Stream::Tcp(stream), Some(Session::new(session)))
    }

    /// Connects in the network of a simulation; `None` in a real broker.
    pub async fn simulated(host: &str, port: u16) -> Option<io::Result<Self>> {
        let connected = crate::simulation::machine()?.connect(host, port).await;
        Some(connected.map(|socket| Stream::Simulated(socket).into()))
    }

    /// Lets these workers perform large reads and writes. The channel cannot be
    /// [detached](Self::detach) afterwards.
    pub fn with_workers(mut self, workers: &Rc<Workers>) -> Self {
        self.reader.workers = Some(workers.clone());
        self.writer.workers = Some(workers.clone());
        self
    }

    /// Lets large frames be read into these buffers.
    pub fn with_buffers(mut self, buffers: &Rc<ReceiveBuffers>) -> Self {
        self.reader.buffers = Some(buffers.clone());
        self
    }

    /// The certificates that the other end has shown, its own first; none without TLS.
    pub fn peer_certificates(&self) -> Vec<CertificateDer<'static>> {
        let session = self.reader.session.as_ref();
        let session = session.and_then(|session| session.try_borrow().ok());
        session.map_or_else(Vec::new, |session| session.peer_certificates())
    }

    /// The socket, for a thread that may have to shut it down; `None` in a simulation.
    pub(crate) fn weak_socket(&self) -> Option<Weak<OwnedWriteHalf>> {
        match &self.writer.socket {
            socket::WriteHalf::Tcp(socket) => Some(Arc::downgrade(socket)),
            socket::WriteHalf::Simulated(_) => None,
        }
    }

    fn new(stream: Stream, session: Option<Session>) -> Self {
        let (reader, writer) = stream.split();
        let session = session.map(|session| Rc::new(SharedSession::new(session)));
        Self {
            reader: Reader {
                socket: reader,
                session: session.clone(),
                workers: None,
                buffers: None,
            },
            writer: Writer {
                socket: writer,
                session,
                workers: None,
                bulk: RefCell::default(),
            },
        }
    }
}

#[cfg(test)]
mod tests;
