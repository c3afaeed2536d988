//! The TLS session of one connection: ciphertext in, plaintext out, and back.

use std::cell::{RefCell, RefMut};
use std::io::{self, BufRead, IoSlice, Write as _};
use std::task::{Context, Poll, Waker};

use bytes::{Buf, BytesMut};
use rustls::Connection;
use rustls::pki_types::CertificateDer;
use tokio::io::ReadBuf;

/// The TLS state of one connection, with its buffers.
#[derive(Debug)]
pub(super) struct Session {
    tls: Connection,
    /// Plaintext for which the reader had no space.
    excess: BytesMut,
    /// The other end sends nothing more.
    has_ended: bool,
}

impl Session {
    pub(super) fn new(tls: Connection) -> Self {
        Self {
            tls,
            excess: BytesMut::new(),
            has_ended: false,
        }
    }

    /// The certificates that the other end has shown, its own first.
    pub(super) fn peer_certificates(&self) -> Vec<CertificateDer<'static>> {
        let chain = self.tls.peer_certificates().unwrap_or_default();
        chain
            .iter()
            .cloned()
            .map(CertificateDer::into_owned)
            .collect()
    }

    /// Whether the other end sends nothing more.
    pub(super) fn has_ended(&self) -> bool {
        self.has_ended
    }

    /// Whether some decrypted data was not read yet. Part of it may have arrived with the
    /// handshake.
    pub(super) fn has_plaintext(&mut self) -> bool {
        !self.excess.is_empty() || self.tls.reader().fill_buf().is_ok_and(|b| !b.is_empty())
    }

    /// Moves decrypted data to `out`, as much as fits.
    pub(super) fn take_plaintext(&mut self, out: &mut ReadBuf<'_>) {
        let excess = self.excess.len().min(out.remaining());
        out.put_slice(&self.excess[..excess]);
        self.excess.advance(excess);
        let mut reader = self.tls.reader();
        while out.remaining() > 0
            && let Ok(chunk) = reader.fill_buf()
            && !chunk.is_empty()
        {
            let bytes = chunk.len().min(out.remaining());
            out.put_slice(&chunk[..bytes]);
            reader.consume(bytes);
        }
    }

    /// Decrypts what the socket has received into `out`, and keeps what does not fit. No ciphertext
    /// means that the other end has closed the connection.
    pub(super) fn decrypt(&mut self, ciphertext: &[u8], out: &mut ReadBuf<'_>) -> io::Result<()> {
        self.decrypt_with(ciphertext, |session| {
            if session.excess.is_empty() {
                session.take_plaintext(out);
            }
            move_plaintext(&mut session.tls, &mut session.excess);
        })
    }

    /// Like [`decrypt`](Self::decrypt), into a buffer that grows.
    pub(super) fn decrypt_all(&mut self, ciphertext: &[u8], out: &mut BytesMut) -> io::Result<()> {
        out.extend_from_slice(&std::mem::take(&mut self.excess));
        self.decrypt_with(ciphertext, |session| move_plaintext(&mut session.tls, out))
    }

    /// `drain` has to take all plaintext from rustls, which accepts nothing more while it holds some.
    fn decrypt_with(
        &mut self,
        mut ciphertext: &[u8],
        mut drain: impl FnMut(&mut Self),
    ) -> io::Result<()> {
        if ciphertext.is_empty() {
            self.has_ended = true;
        }
        while !ciphertext.is_empty() && !self.has_ended {
            self.tls.read_tls(&mut ciphertext)?;
            let state = self.tls.process_new_packets();
            let state = state.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
            self.has_ended = state.peer_has_closed();
            drain(self);
        }
        Ok(())
    }

    /// Whether encrypted data waits for the socket.
    pub(super) fn has_ciphertext(&self) -> bool {
        self.tls.wants_write()
    }

    /// Encrypts and sends the first pieces, as much as rustls buffers at once. Returns how many bytes
    /// were encrypted. Fails with `WouldBlock` if the socket is full of earlier ones.
    pub(super) fn write(
        &mut self,
        pieces: &[IoSlice<'_>],
        socket: &mut dyn io::Write,
    ) -> io::Result<usize> {
        self.flush(socket)?;
        let written = self.tls.writer().write_vectored(pieces)?;
        match self.flush(socket) {
            Err(error) if error.kind() != io::ErrorKind::WouldBlock => Err(error),
            _ => Ok(written),
        }
    }

    /// Sends encrypted data. Fails with `WouldBlock` if the socket does not accept all of it.
    pub(super) fn flush(&mut self, socket: &mut dyn io::Write) -> io::Result<()> {
        while self.tls.wants_write() {
            self.tls.write_tls(socket)?;
        }
        Ok(())
    }

    /// Tells the other end that nothing more follows, if the socket accepts that at once.
    pub(super) fn end(&mut self, socket: &mut dyn io::Write) {
        self.tls.send_close_notify();
        if let Err(error) = self.flush(socket) {
            tracing::trace!(%error, "a TLS connection was closed without notice");
        }
    }
}

fn move_plaintext(tls: &mut Connection, out: &mut BytesMut) {
    let mut reader = tls.reader();
    while let Ok(chunk) = reader.fill_buf()
        && !chunk.is_empty()
    {
        let bytes = chunk.len();
        out.extend_from_slice(chunk);
        reader.consume(bytes);
    }
}

/// The session of both halves of a connection. While one half has lent it to a worker, the other
/// one waits. With a lock instead, the data plane would wait for a worker that was preempted.
#[derive(Debug)]
pub(super) struct SharedSession {
    /// `None` while it is lent.
    session: RefCell<Option<Session>>,
    waiting: RefCell<Vec<Waker>>,
}

impl SharedSession {
    pub(super) fn new(session: Session) -> Self {
        Self {
            session: RefCell::new(Some(session)),
            waiting: RefCell::default(),
        }
    }

    /// Fails with `WouldBlock` while the session is lent.
    pub(super) fn try_borrow(&self) -> io::Result<RefMut<'_, Session>> {
        let session = RefMut::filter_map(self.session.borrow_mut(), Option::as_mut);
        session.map_err(|_| io::ErrorKind::WouldBlock.into())
    }

    /// Pending while the session is lent.
    pub(super) fn poll_borrow(&self, context: &mut Context<'_>) -> Poll<RefMut<'_, Session>> {
        self.try_borrow().map_or_else(
            |_| {
                let mut waiting = self.waiting.borrow_mut();
                if !waiting.iter().any(|waker| waker.will_wake(context.waker())) {
                    waiting.push(context.waker().clone());
                }
                Poll::Pending
            },
            Poll::Ready,
        )
    }

    /// Whether the session is here, and has encrypted data that waits for the socket.
    pub(super) fn has_ciphertext(&self) -> bool {
        let session = self.session.borrow();
        session.as_ref().is_some_and(Session::has_ciphertext)
    }

    /// Takes the session, which the caller has just borrowed.
    pub(super) fn lend(&self) -> Session {
        self.session.take().expect("it is lent once at a time")
    }

    /// Ends a [loan](Self::lend).
    pub(super) fn take_back(&self, session: Session) {
        self.session.replace(Some(session));
        self.waiting.take().into_iter().for_each(Waker::wake);
    }
}
