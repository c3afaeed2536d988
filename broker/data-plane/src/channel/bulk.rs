//! Large reads and writes, as a [worker](crate::workers) performs them. None of them waits for the
//! network: each ends when its socket is empty or full.

use std::collections::VecDeque;
use std::io::{self, IoSlice};

use bytes::{Bytes, BytesMut};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};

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
pub(super) fn front(queue: &VecDeque<Bytes>, mut bytes: usize) -> Vec<Bytes> {
    let pieces = queue.iter().take(PIECES_MAX).map_while(|piece| {
        let length = piece.len().min(bytes);
        let taken = (bytes > 0).then(|| piece.slice(..length));
        bytes -= length;
        taken
    });
    pieces.collect()
}

/// Sends pieces until the socket is full. Returns how many bytes were accepted.
pub(super) fn write(
    socket: &OwnedWriteHalf,
    mut session: Option<&mut Session>,
    pieces: &[Bytes],
) -> io::Result<usize> {
    let mut slices: Vec<_> = pieces.iter().map(|piece| IoSlice::new(piece)).collect();
    let (mut rest, mut accepted) = (&mut slices[..], 0);
    while !rest.is_empty() {
        let written = match &mut session {
            None => socket.try_write_vectored(rest),
            Some(session) => session.write(rest, &mut TcpWriter(socket)),
        };
        match written {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(written) => {
                IoSlice::advance_slices(&mut rest, written);
                accepted += written;
            }
            Err(error) if error.kind() == io::ErrorKind::WouldBlock && accepted > 0 => break,
            Err(error) => return Err(error),
        }
    }
    Ok(accepted)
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
