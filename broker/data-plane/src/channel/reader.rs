//! The receiving half of a connection.

use std::io;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use bytes::BytesMut;
use klamm_protocol::frame::{FrameDecoder, READ_BYTES};
use tokio::io::{AsyncRead, AsyncReadExt, ReadBuf};

use super::buffers::{BUFFER_BYTES, ReceiveBuffers};
use super::bulk;
use super::session::SharedSession;
use super::socket::ReadHalf;
use crate::workers::Workers;

/// The receiving half. Reading returns plaintext.
#[derive(Debug)]
pub struct Reader {
    pub(super) socket: ReadHalf,
    pub(super) session: Option<Rc<SharedSession>>,
    pub(super) workers: Option<Rc<Workers>>,
    pub(super) buffers: Option<Rc<ReceiveBuffers>>,
}

/// The result of [`Reader::poll_receive`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Arrival {
    /// This many bytes were read; 0 if the other end has closed the connection.
    Read(usize),
    /// So many bytes have arrived that [a worker should read them](Reader::receive_bulk).
    Bulk(usize),
}

/// Ciphertext read from the socket at once. One TLS record has up to 16 KiB.
const CIPHERTEXT_BYTES: usize = 16 << 10;
/// For fewer bytes, a connection grows its own buffer.
const SHARED_BUFFER_BYTES_MIN: usize = 32 << 10;

impl Reader {
    /// Ready when there is something to read. Needs no buffer.
    pub(crate) fn poll_readable(&self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if let Some(session) = &self.session
            && ready!(session.poll_borrow(context)).has_plaintext()
        {
            return Poll::Ready(Ok(()));
        }
        self.socket.poll_readable(context)
    }

    /// Reads the next bytes into the decoder, unless there are enough for a worker.
    pub(crate) fn poll_receive(
        &mut self,
        context: &mut Context<'_>,
        decoder: &mut FrameDecoder,
    ) -> Poll<io::Result<Arrival>> {
        // Small requests arrive whole, so they never cost the system call that asks for the size.
        if decoder.pending_bytes() > 0 {
            ready!(self.poll_readable(context))?;
            let arrived = self.arrived_for_worker();
            let bytes = arrived.min(self.make_room(decoder, arrived));
            if let Some(bytes) = bulk::size(bytes, self.session.is_some()) {
                return Poll::Ready(Ok(Arrival::Bulk(bytes)));
            }
        }
        let read = pin!(self.read_buf(decoder.buffer())).poll(context);
        read.map_ok(Arrival::Read)
    }

    /// How many bytes a worker could read now.
    fn arrived_for_worker(&self) -> usize {
        let has_workers = self.workers.as_ref().is_some_and(|workers| workers.exist());
        // The writer needs the session to send these.
        let is_session_needed = self
            .session
            .as_ref()
            .is_some_and(|session| session.has_ciphertext());
        match has_workers && !is_session_needed {
            true => self.socket.arrived_bytes(),
            false => 0,
        }
    }

    /// Gives the decoder a large buffer if it is about to need one. Returns how many bytes should be read
    /// at most, so that the pending ones need not be copied to yet another buffer.
    fn make_room(&self, decoder: &mut FrameDecoder, arrived: usize) -> usize {
        let pending = decoder.pending_bytes();
        let missing = decoder.missing_bytes();
        let expected = missing.max(arrived);
        let keeps_buffer = pending >= READ_BYTES && missing <= decoder.spare_bytes();
        if !keeps_buffer {
            let wants_buffer = expected > decoder.spare_bytes().max(SHARED_BUFFER_BYTES_MIN)
                && pending + missing <= BUFFER_BYTES;
            let buffers = self.buffers.as_ref().filter(|_| wants_buffer);
            let Some(mut buffer) = buffers.and_then(|buffers| buffers.take()) else {
                return usize::MAX;
            };
            buffer.extend_from_slice(&decoder.replace_buffer(BytesMut::new()));
            decoder.replace_buffer(buffer);
        }
        match self.session {
            // The session may hold most of a record whose last bytes arrive now.
            Some(_) => decoder.spare_bytes().saturating_sub(CIPHERTEXT_BYTES),
            None => decoder.spare_bytes(),
        }
    }

    /// Lets a worker read the `bytes` of [`Arrival::Bulk`]. Returns the number of bytes added to the
    /// decoder, which may be 0 although the connection is open. If this is cancelled, the connection
    /// cannot be used any more.
    pub(crate) async fn receive_bulk(
        &mut self,
        decoder: &mut FrameDecoder,
        bytes: usize,
    ) -> io::Result<usize> {
        let (Some(workers), ReadHalf::Tcp(socket)) = (
            &self.workers,
            std::mem::replace(&mut self.socket, ReadHalf::Lent),
        ) else {
            unreachable!("only these have bulk arrivals");
        };
        let mut session = self.session.as_ref().map(|session| session.lend());
        let mut buffer = decoder.replace_buffer(BytesMut::new());
        let before = buffer.len();
        let reading = workers.start(move || {
            let read = bulk::read(&socket, session.as_mut(), &mut buffer, bytes);
            (socket, session, buffer, read)
        });
        let (socket, session, buffer, read) = reading.await;
        self.socket = ReadHalf::Tcp(socket);
        if let Some((shared, session)) = self.session.as_ref().zip(session) {
            shared.take_back(session);
        }
        decoder.replace_buffer(buffer);
        read.map(|()| decoder.pending_bytes() - before)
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
        let mut session = ready!(session.poll_borrow(context));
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
