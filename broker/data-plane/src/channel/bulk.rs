//! Large reads and writes, as a [worker](crate::workers) performs them. None of them waits for the
//! network: each ends when its socket is empty or full.

use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::sync::Once;

use bytes::BytesMut;
use rustix::io::Errno;
use rustix::net::{SendAncillaryBuffer, SendFlags};
use tokio::io::Interest;
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};

use super::piece::{Piece, remove_front};
use super::session::Session;
use super::socket::TcpWriter;

/// From these sizes on, a worker takes more work off the data plane than handing over costs it.
const ENCRYPTED_BYTES_MIN: usize = 32 << 10;
const PLAIN_BYTES_MIN: usize = 128 << 10;
/// After this much, other connections get the worker.
const BYTES_MAX: usize = 2 << 20;
/// Maximum number of pieces in one vectored write; the kernel accepts at most 1,024.
pub(super) const PIECES_MAX: usize = 1_024;
/// Several TLS records, because each read is a system call.
const CIPHERTEXT_BYTES: usize = 128 << 10;

/// How many of `bytes` a worker should take; `None` if they are too few.
pub(super) fn size(bytes: usize, is_encrypted: bool) -> Option<usize> {
    let least = match is_encrypted {
        true => ENCRYPTED_BYTES_MIN,
        false => PLAIN_BYTES_MIN,
    };
    (bytes >= least).then(|| bytes.min(BYTES_MAX))
}

/// The first `bytes` of a queue, as far as they fit into one write.
pub(super) fn front(queue: &VecDeque<Piece>, mut bytes: usize) -> VecDeque<Piece> {
    let pieces = queue.iter().take(PIECES_MAX).map_while(|piece| {
        let mut taken = (bytes > 0).then(|| piece.clone())?;
        taken.bytes.truncate(bytes);
        bytes -= taken.len();
        Some(taken)
    });
    pieces.collect()
}

/// Sends pieces until the socket is full. Returns how many bytes were accepted.
pub(super) fn write(
    socket: &OwnedWriteHalf,
    mut session: Option<&mut Session>,
    mut pieces: VecDeque<Piece>,
) -> io::Result<usize> {
    let mut accepted = 0;
    while !pieces.is_empty() {
        let written = match &mut session {
            None => write_plain(socket, &pieces),
            Some(session) => session.write(&slices(pieces.iter()), &mut TcpWriter(socket)),
        };
        match written {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(written) => {
                remove_front(&mut pieces, written);
                accepted += written;
            }
            Err(error) if error.kind() == io::ErrorKind::WouldBlock && accepted > 0 => break,
            Err(error) => return Err(error),
        }
    }
    Ok(accepted)
}

/// Makes one system call: for the first piece if it is in a file, or for all before the first such piece.
pub(super) fn write_plain(socket: &OwnedWriteHalf, queue: &VecDeque<Piece>) -> io::Result<usize> {
    let stream = socket.as_ref();
    let first = queue.front().expect("there is something to write");
    if let Some(written) = write_from_file(stream, first) {
        return written;
    }
    let later = queue.iter().take(PIECES_MAX).skip(1);
    let count = 1 + later.take_while(|piece| piece.file.is_none()).count();
    // A header shares its packet with the records after it.
    let flags = match count < queue.len() {
        true => SendFlags::NOSIGNAL | SendFlags::MORE,
        false => SendFlags::NOSIGNAL,
    };
    let slices = slices(queue.iter().take(count));
    let mut no_ancillary_data = SendAncillaryBuffer::default();
    let send = || {
        Ok(rustix::net::sendmsg(
            stream,
            &slices,
            &mut no_ancillary_data,
            flags,
        )?)
    };
    stream.try_io(Interest::WRITABLE, send)
}

/// `None` if the piece has to be sent from memory.
fn write_from_file(stream: &TcpStream, piece: &Piece) -> Option<io::Result<usize>> {
    let range = piece.file.as_ref()?;
    let file = range.file.upgrade()?;
    let descriptor = file.descriptor()?;
    let mut position = range.position;
    let written = stream.try_io(Interest::WRITABLE, || {
        let sent = rustix::fs::sendfile(stream, descriptor, Some(&mut position), piece.len())?;
        Ok(sent)
    });
    // Some file systems and sandboxes do not offer this call.
    if let Err(error) = &written
        && let Some(Errno::INVAL | Errno::NOSYS | Errno::OPNOTSUPP | Errno::PERM) =
            Errno::from_io_error(error)
    {
        static LOGGED: Once = Once::new();
        LOGGED.call_once(
            || tracing::info!(%error, "sendfile is refused: records are copied instead"),
        );
        return None;
    }
    // The response has begun, so the client learns only that its connection ends.
    if let Err(error) = &written
        && Errno::from_io_error(error) == Some(Errno::IO)
    {
        tracing::error!(%error, "the disk does not return records that are being sent");
    }
    Some(written)
}

fn slices<'a>(pieces: impl Iterator<Item = &'a Piece>) -> Vec<IoSlice<'a>> {
    pieces.map(|piece| IoSlice::new(&piece.bytes)).collect()
}

/// Reads about `bytes`, which have arrived, and appends their plaintext to `buffer`. The end of the
/// connection is left for the next read to find.
pub(super) fn read(
    socket: &OwnedReadHalf,
    session: Option<&mut Session>,
    buffer: &mut BytesMut,
    bytes: usize,
) -> io::Result<()> {
    buffer.reserve(bytes);
    let read = match session {
        None => socket.try_read_buf(buffer).map(drop),
        Some(session) => decrypt(socket, session, buffer, bytes),
    };
    match read {
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(()),
        read => read,
    }
}

fn decrypt(
    socket: &OwnedReadHalf,
    session: &mut Session,
    buffer: &mut BytesMut,
    mut bytes: usize,
) -> io::Result<()> {
    let mut ciphertext = Vec::with_capacity(bytes.min(CIPHERTEXT_BYTES));
    while bytes > 0 && !session.has_ended() {
        ciphertext.clear();
        bytes = bytes.saturating_sub(socket.try_read_buf(&mut ciphertext)?);
        session.decrypt_all(&ciphertext, buffer)?;
    }
    Ok(())
}
