//! TCP sockets, or those of a [simulation](crate::simulation).

use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::net::{Shutdown, SocketAddr};
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, ReadBuf};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Mutex, mpsc};

use crate::simulation::SimulatedSocket;

/// A listening socket.
#[derive(Debug)]
pub enum Listener {
    /// A socket of the system.
    Tcp(TcpListener),
    /// The connections that a simulation makes, with the addresses of their other ends.
    Simulated(Mutex<mpsc::UnboundedReceiver<(Stream, SocketAddr)>>),
}

/// A connection before any handshake.
#[derive(Debug)]
pub enum Stream {
    /// A socket of the system.
    Tcp(TcpStream),
    /// A simulated socket, which is never encrypted.
    Simulated(Rc<dyn SimulatedSocket>),
}

impl Listener {
    /// Waits for the next connection. Cancel-safe.
    pub async fn accept(&self) -> io::Result<(Stream, SocketAddr)> {
        match self {
            Self::Tcp(listener) => {
                let (stream, peer) = listener.accept().await?;
                Ok((Stream::Tcp(stream), peer))
            }
            Self::Simulated(connections) => {
                let accepted = connections.lock().await.recv().await;
                accepted.ok_or(io::ErrorKind::NotConnected.into())
            }
        }
    }
}

impl Stream {
    pub(super) fn split(self) -> (ReadHalf, WriteHalf) {
        match self {
            Self::Tcp(stream) => {
                let (reader, writer) = stream.into_split();
                (ReadHalf::Tcp(reader), WriteHalf::Tcp(writer))
            }
            Self::Simulated(socket) => {
                let writer = WriteHalf::Simulated(SimulatedWriter(socket.clone()));
                (ReadHalf::Simulated(socket), writer)
            }
        }
    }
}

/// Joins the halves of a TCP socket again.
pub(super) fn reunite(reader: ReadHalf, writer: WriteHalf) -> io::Result<TcpStream> {
    let (ReadHalf::Tcp(reader), WriteHalf::Tcp(writer)) = (reader, writer) else {
        return Err(io::ErrorKind::Unsupported.into());
    };
    let stream = reader.reunite(writer);
    Ok(stream.expect("both halves are of one socket"))
}

#[derive(Debug)]
pub(super) enum ReadHalf {
    Tcp(OwnedReadHalf),
    Simulated(Rc<dyn SimulatedSocket>),
}

#[derive(Debug)]
pub(super) enum WriteHalf {
    Tcp(OwnedWriteHalf),
    Simulated(SimulatedWriter),
}

/// Closes its direction when it is dropped, as [`OwnedWriteHalf`] does.
#[derive(Debug)]
pub(super) struct SimulatedWriter(Rc<dyn SimulatedSocket>);

impl Drop for SimulatedWriter {
    fn drop(&mut self) {
        self.0.shut_down(Shutdown::Write);
    }
}

impl ReadHalf {
    pub(super) async fn readable(&self) -> io::Result<()> {
        match self {
            Self::Tcp(socket) => socket.readable().await,
            Self::Simulated(socket) => {
                poll_fn(|context| socket.poll_readable(context).map(Ok)).await
            }
        }
    }

    pub(super) fn poll_read(
        &mut self,
        context: &mut Context<'_>,
        out: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match self {
            Self::Tcp(socket) => Pin::new(socket).poll_read(context, out),
            Self::Simulated(socket) => {
                ready!(socket.poll_readable(context));
                Poll::Ready(socket.read(out))
            }
        }
    }
}

impl WriteHalf {
    pub(super) async fn writable(&self) -> io::Result<()> {
        match self {
            Self::Tcp(socket) => socket.writable().await,
            Self::Simulated(_) => Ok(()),
        }
    }

    pub(super) fn try_write_vectored(&self, pieces: &[IoSlice<'_>]) -> io::Result<usize> {
        match self {
            Self::Tcp(socket) => socket.try_write_vectored(pieces),
            Self::Simulated(writer) => writer.0.write(pieces),
        }
    }

    /// Closes the connection in both directions.
    pub(super) fn shut_down(&self) -> io::Result<()> {
        match self {
            Self::Tcp(socket) => socket2::SockRef::from(socket.as_ref()).shutdown(Shutdown::Both),
            Self::Simulated(writer) => {
                writer.0.shut_down(Shutdown::Both);
                Ok(())
            }
        }
    }
}

/// The socket as rustls writes to it on the data plane: without waiting.
impl io::Write for &WriteHalf {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.try_write_vectored(&[IoSlice::new(bytes)])
    }

    fn write_vectored(&mut self, pieces: &[IoSlice<'_>]) -> io::Result<usize> {
        self.try_write_vectored(pieces)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
