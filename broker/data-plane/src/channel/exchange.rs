//! A connection whose ends take turns to send large frames, with a worker of its own.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::io;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use klamm_protocol::frame::{FrameDecoder, FrameError};
use tokio::time::timeout;

use super::buffers::BUFFER_BYTES;
use super::{Arrival, Channel, Piece, ReceiveBuffers, remove_front};
use crate::workers::Workers;

/// Why a frame could not be sent or received.
#[derive(Debug, thiserror::Error)]
pub enum ExchangeError {
    /// The socket reported an error.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The length of a frame is invalid.
    #[error(transparent)]
    Frame(#[from] FrameError),
    /// The other end closed the socket.
    #[error("the other end closed the connection")]
    Closed,
    /// No byte moved in time.
    #[error("the other end stopped responding")]
    Silent,
}

/// Sends and receives whole frames. After an error, or if a call is cancelled, the connection cannot be
/// used any more.
#[derive(Debug)]
pub struct Exchange {
    channel: Channel,
    decoder: FrameDecoder,
    silence_max: Duration,
}

impl Exchange {
    /// Receives frames of up to `frame_bytes_max`. A call fails if no byte moves for `silence_max`.
    pub fn new(channel: Channel, frame_bytes_max: usize, silence_max: Duration) -> Self {
        // One frame is received at a time. The buffer is allocated only for a large one.
        let buffers = Rc::new(ReceiveBuffers::new(BUFFER_BYTES));
        Self {
            channel: channel.with_buffers(&buffers),
            decoder: FrameDecoder::new(frame_bytes_max),
            silence_max,
        }
    }

    /// Lets these workers perform large reads and writes.
    pub fn with_workers(mut self, workers: &Rc<Workers>) -> Self {
        self.channel = self.channel.with_workers(workers);
        self
    }

    /// Waits for the next frame, and returns it without its length.
    pub async fn receive(&mut self) -> Result<Bytes, ExchangeError> {
        let reader = &mut self.channel.reader;
        let decoder = &mut self.decoder;
        loop {
            if let Some(frame) = decoder.next_frame()? {
                decoder.release_large_buffer();
                return Ok(frame);
            }
            let arrival = poll_fn(|context| reader.poll_receive(context, decoder));
            let arrival = timeout(self.silence_max, arrival).await;
            match arrival.map_err(|_| ExchangeError::Silent)?? {
                Arrival::Read(0) => return Err(ExchangeError::Closed),
                Arrival::Read(_) => {}
                Arrival::Bulk(bytes) => drop(reader.receive_bulk(decoder, bytes).await?),
            }
        }
    }

    /// Sends the pieces of a frame, which begins with its length.
    pub async fn send(
        &mut self,
        pieces: impl IntoIterator<Item = Bytes>,
    ) -> Result<(), ExchangeError> {
        let writer = &self.channel.writer;
        let pieces = pieces.into_iter().filter(|piece| !piece.is_empty());
        let mut queue: VecDeque<_> = pieces.map(Piece::from).collect();
        let mut queued_bytes = queue.iter().map(Piece::len).sum();
        while queued_bytes > 0 || writer.has_unsent() {
            let written = match queued_bytes {
                0 => writer.try_flush().map(|()| 0),
                _ => writer.try_write_front(&queue, queued_bytes),
            };
            match written {
                Ok(written) => {
                    remove_front(&mut queue, written);
                    queued_bytes -= written;
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    let writable = timeout(self.silence_max, writer.writable()).await;
                    writable.map_err(|_| ExchangeError::Silent)??;
                }
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }
}
