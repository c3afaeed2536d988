//! Moves a connection to another thread.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;

use tokio::net::TcpStream;

use super::session::Session;
use super::socket::{self, WriteHalf};
use super::{Channel, Stream};
use crate::simulation;

/// A connection on its way to another thread.
#[derive(Debug)]
pub struct DetachedChannel {
    socket: DetachedSocket,
    session: Option<Session>,
}

#[derive(Debug)]
enum DetachedSocket {
    Tcp(std::net::TcpStream),
    Simulated(ParkedChannel),
}

impl Channel {
    /// Takes the connection from this thread's runtime, so that another thread can use it.
    pub fn detach(self) -> io::Result<DetachedChannel> {
        if let WriteHalf::Simulated(_) = self.writer.socket {
            return Ok(DetachedChannel::simulated(self));
        }
        let Self { reader, writer } = self;
        let session = reader.session.map(|session| session.lend());
        let socket = socket::reunite(reader.socket, writer.socket)?.into_std()?;
        Ok(DetachedChannel {
            socket: DetachedSocket::Tcp(socket),
            session,
        })
    }
}

impl DetachedChannel {
    /// Both ends of a connection within this process. It has no port that others could connect to.
    pub fn pair() -> io::Result<(Self, Self)> {
        if let Some(machine) = simulation::machine() {
            let ends = machine.socket_pair();
            let ends = ends.map(|socket| Self::simulated(Stream::Simulated(socket).into()));
            return Ok(ends.into());
        }
        // A channel only reads, writes and shuts down, which is the same for all stream sockets.
        let end = |socket: UnixStream| {
            socket.set_nonblocking(true)?;
            io::Result::Ok(Self {
                socket: DetachedSocket::Tcp(OwnedFd::from(socket).into()),
                session: None,
            })
        };
        let (one, other) = UnixStream::pair()?;
        Ok((end(one)?, end(other)?))
    }

    /// Gives the connection to the runtime of the calling thread.
    pub fn attach(self) -> io::Result<Channel> {
        match self.socket {
            DetachedSocket::Tcp(socket) => {
                let stream = Stream::Tcp(TcpStream::from_std(socket)?);
                Ok(Channel::new(stream, self.session))
            }
            DetachedSocket::Simulated(parked) => {
                Ok(parked.take().expect("a simulation has one thread"))
            }
        }
    }

    fn simulated(channel: Channel) -> Self {
        Self {
            socket: DetachedSocket::Simulated(ParkedChannel::new(channel)),
            session: None,
        }
    }
}

thread_local! {
    static PARKED: RefCell<BTreeMap<u64, Channel>> = const { RefCell::new(BTreeMap::new()) };
}

/// The key of a simulated channel in [`PARKED`]. The channel is not `Send`, so only its key travels.
#[derive(Debug)]
struct ParkedChannel(u64);

impl ParkedChannel {
    fn new(channel: Channel) -> Self {
        PARKED.with_borrow_mut(|parked| {
            let key = parked.last_key_value().map_or(0, |(last, _)| last + 1);
            parked.insert(key, channel);
            Self(key)
        })
    }

    fn take(&self) -> Option<Channel> {
        PARKED.with_borrow_mut(|parked| parked.remove(&self.0))
    }
}

impl Drop for ParkedChannel {
    fn drop(&mut self) {
        self.take();
    }
}
