//! A connection for a thread that may wait for the network.

use std::io::{self, IoSlice, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use tokio::io::ReadBuf;

use super::session::Session;

/// Reads and writes wait, but not forever.
#[derive(Debug)]
pub struct BlockingChannel {
    socket: TcpStream,
    session: Option<Session>,
    /// Space for what is read from the socket at once. Empty without TLS.
    ciphertext: Vec<u8>,
}

/// Several TLS records, because each read is a system call.
const CIPHERTEXT_BYTES: usize = 128 << 10;

impl BlockingChannel {
    pub(super) fn new(
        socket: TcpStream,
        session: Option<Session>,
        time_max: Duration,
    ) -> io::Result<Self> {
        socket.set_nonblocking(false)?;
        socket.set_read_timeout(Some(time_max))?;
        socket.set_write_timeout(Some(time_max))?;
        let is_encrypted = session.is_some();
        Ok(Self {
            socket,
            session,
            ciphertext: vec![0; if is_encrypted { CIPHERTEXT_BYTES } else { 0 }],
        })
    }
}

impl Read for BlockingChannel {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let Some(session) = &mut self.session else {
            return self.socket.read(out);
        };
        let mut out = ReadBuf::new(out);
        session.take_plaintext(&mut out);
        while out.filled().is_empty() && out.remaining() > 0 && !session.has_ended() {
            let read = self.socket.read(&mut self.ciphertext)?;
            session.decrypt(&self.ciphertext[..read], &mut out)?;
        }
        Ok(out.filled().len())
    }
}

impl Write for BlockingChannel {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let Some(session) = &mut self.session else {
            return self.socket.write(bytes);
        };
        let written = session.write(&[IoSlice::new(bytes)], &mut self.socket)?;
        match session.has_ciphertext() {
            true => Err(io::ErrorKind::TimedOut.into()),
            false => Ok(written),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
