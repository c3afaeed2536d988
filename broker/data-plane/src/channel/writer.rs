//! The sending half of a connection.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::fmt;
use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use super::bulk;
use super::piece::Piece;
use super::session::{Session, SharedSession};
use super::socket::WriteHalf;
use crate::workers::Workers;

/// The sending half. What it accepts, it encrypts at once.
#[derive(Debug)]
pub struct Writer {
    pub(super) socket: WriteHalf,
    pub(super) session: Option<Rc<SharedSession>>,
    pub(super) workers: Option<Rc<Workers>>,
    pub(super) bulk: RefCell<Option<BulkWrite>>,
}

/// A write by a worker, until the caller has learned its result.
pub(super) enum BulkWrite {
    Running(Pin<Box<dyn Future<Output = BulkOutcome>>>),
    Done(io::Result<usize>),
}

/// The session that the worker has borrowed, and how many bytes it has sent.
type BulkOutcome = (Option<Session>, io::Result<usize>);

impl fmt::Debug for BulkWrite {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BulkWrite").finish_non_exhaustive()
    }
}

/// Number of pieces that one write takes without an allocation.
const PIECES_ON_STACK: usize = 8;

impl Writer {
    /// Ready when another attempt to write can succeed.
    pub(crate) fn poll_writable(&self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if let Some(bulk) = &mut *self.bulk.borrow_mut() {
            if let BulkWrite::Running(running) = bulk {
                let (session, written) = ready!(running.as_mut().poll(context));
                if let Some((shared, session)) = self.session.as_ref().zip(session) {
                    shared.take_back(session);
                }
                *bulk = BulkWrite::Done(written);
            }
            return Poll::Ready(Ok(()));
        }
        if let Some(session) = &self.session {
            drop(ready!(session.poll_borrow(context)));
        }
        self.socket.poll_writable(context)
    }

    /// Waits until another attempt to write can succeed. Only one task may wait at a time.
    pub(crate) async fn writable(&self) -> io::Result<()> {
        poll_fn(|context| self.poll_writable(context)).await
    }

    /// Sends the front of a queue of `queued_bytes`, without waiting. Returns how many bytes were
    /// accepted. With TLS, some of them may still be [unsent](Self::has_unsent).
    ///
    /// Much data goes to a worker. The call then fails with `WouldBlock`, and the next one after
    /// [`writable`](Self::writable) has the result. So the queue may only grow in between.
    pub(crate) fn try_write_front(
        &self,
        queue: &VecDeque<Piece>,
        queued_bytes: usize,
    ) -> io::Result<usize> {
        let mut bulk = self.bulk.borrow_mut();
        match bulk.take() {
            None => {}
            Some(BulkWrite::Done(written)) => return written,
            running => {
                *bulk = running;
                return Err(io::ErrorKind::WouldBlock.into());
            }
        }
        self.try_flush()?;
        if let Some(bytes) = bulk::size(queued_bytes, self.encrypts())
            && let Some(running) = self.start_bulk(queue, bytes)?
        {
            *bulk = Some(running);
            return Err(io::ErrorKind::WouldBlock.into());
        }
        let pieces = queue.iter().map(|piece| IoSlice::new(&piece.bytes));
        let written = if queued_bytes >= Piece::FILE_BYTES_MIN
            && let (WriteHalf::Tcp(socket), None) = (&self.socket, &self.session)
        {
            bulk::write_plain(socket, queue)
        } else if queue.len() <= PIECES_ON_STACK {
            let mut slices = [IoSlice::new(&[]); PIECES_ON_STACK];
            for (slice, piece) in slices.iter_mut().zip(pieces) {
                *slice = piece;
            }
            self.try_write_vectored(&slices[..queue.len()])
        } else {
            self.try_write_vectored(&pieces.take(bulk::PIECES_MAX).collect::<Vec<_>>())
        };
        match written? {
            0 => Err(io::ErrorKind::WriteZero.into()),
            written => Ok(written),
        }
    }

    /// Lets a worker send the first `bytes`; `None` if there is no worker for this socket.
    fn start_bulk(&self, queue: &VecDeque<Piece>, bytes: usize) -> io::Result<Option<BulkWrite>> {
        let workers = self.workers.as_ref().filter(|workers| workers.exist());
        let (Some(workers), WriteHalf::Tcp(socket)) = (workers, &self.socket) else {
            return Ok(None);
        };
        self.socket.check_has_room()?;
        let socket = socket.clone();
        let pieces = bulk::front(queue, bytes);
        let mut session = self.session.as_ref().map(|session| session.lend());
        let running = workers.start(move || {
            let written = bulk::write(&socket, session.as_mut(), pieces);
            (session, written)
        });
        Ok(Some(BulkWrite::Running(Box::pin(running))))
    }

    pub(super) fn try_write_vectored(&self, pieces: &[IoSlice<'_>]) -> io::Result<usize> {
        match &self.session {
            None => self.socket.try_write_vectored(pieces),
            Some(session) => session.try_borrow()?.write(pieces, &mut &self.socket),
        }
    }

    /// Whether data is encrypted, which takes processor time.
    pub(crate) fn encrypts(&self) -> bool {
        self.session.is_some()
    }

    /// Whether encrypted data waits for the socket.
    pub(crate) fn has_unsent(&self) -> bool {
        let session = self.session.as_ref();
        session.is_some_and(|session| session.has_ciphertext())
    }

    /// Sends encrypted data that has waited for the socket, without waiting any longer.
    pub(crate) fn try_flush(&self) -> io::Result<()> {
        match &self.session {
            None => Ok(()),
            Some(session) => session.try_borrow()?.flush(&mut &self.socket),
        }
    }

    /// Sends everything on this thread, and waits for the socket if necessary.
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
    /// other end is told, so that it does not suspect an attacker, unless a worker is still sending.
    pub(crate) fn shut_down(&self) -> io::Result<()> {
        if let Some(Ok(mut session)) = self.session.as_ref().map(|session| session.try_borrow()) {
            session.end(&mut &self.socket);
        }
        self.socket.shut_down()
    }
}
