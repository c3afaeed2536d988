//! The TLS session of one connection: ciphertext in, plaintext out, and back.

use std::io::{self, BufRead, IoSlice, Write as _};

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
    pub(super) fn decrypt(
        &mut self,
        mut ciphertext: &[u8],
        out: &mut ReadBuf<'_>,
    ) -> io::Result<()> {
        if ciphertext.is_empty() {
            self.has_ended = true;
        }
        while !ciphertext.is_empty() && !self.has_ended {
            self.tls.read_tls(&mut ciphertext)?;
            let state = self.tls.process_new_packets();
            let state = state.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
            self.has_ended = state.peer_has_closed();
            if self.excess.is_empty() {
                self.take_plaintext(out);
            }
            // rustls accepts nothing more while it holds plaintext.
            self.set_aside_plaintext();
        }
        Ok(())
    }

    fn set_aside_plaintext(&mut self) {
        let mut reader = self.tls.reader();
        while let Ok(chunk) = reader.fill_buf()
            && !chunk.is_empty()
        {
            let bytes = chunk.len();
            self.excess.extend_from_slice(chunk);
            reader.consume(bytes);
        }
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
