//! Buffered reads and writes on the socket of an MQTT client. An idle socket holds no input buffer.

use std::future::poll_fn;
use std::io;
use std::mem::MaybeUninit;
use std::pin::Pin;
use std::task::{Poll, ready};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::FutureExt;
use klamm_http::Socket;
use klamm_mqtt::{Frame, Reply, Version};
use tokio::io::{AsyncRead, AsyncWriteExt, ReadBuf};
use tokio::time::timeout;

/// How long a client may leave replies unread.
const WRITE_TIME: Duration = Duration::from_secs(30);
/// How long a client has to read the last replies and close its end.
const CLOSE_TIME: Duration = Duration::from_secs(1);
/// The size of the stack buffer for one read.
const READ_BYTES: usize = 16 << 10;
/// The capacity that the output buffer keeps between writes, enough for a few acknowledgements.
const KEPT_BYTES: usize = 64;

pub(super) struct MqttSocket {
    stream: Box<dyn Socket>,
    input: BytesMut,
    output: Vec<u8>,
    /// Whether the client has reset the connection. The receive buffer may still hold packets.
    is_reset: bool,
    pub(super) version: Version,
    /// The largest packet that the client takes.
    pub(super) packet_bytes_max: u32,
}

impl MqttSocket {
    pub(super) fn new(stream: Box<dyn Socket>) -> Self {
        Self {
            stream,
            input: BytesMut::new(),
            output: Vec::new(),
            is_reset: false,
            version: Version::V3,
            packet_bytes_max: u32::MAX,
        }
    }

    pub(super) fn input(&self) -> &[u8] {
        &self.input
    }

    /// Adds at least one byte to the input. Cancel-safe.
    pub(super) fn read(&mut self) -> impl Future<Output = io::Result<()>> {
        poll_fn(|context| {
            let mut bytes = [MaybeUninit::uninit(); READ_BYTES];
            let mut bytes = ReadBuf::uninit(&mut bytes);
            ready!(Pin::new(&mut self.stream).poll_read(context, &mut bytes))?;
            self.input.extend_from_slice(bytes.filled());
            Poll::Ready(match bytes.filled() {
                [] => Err(io::ErrorKind::UnexpectedEof.into()),
                _ => Ok(()),
            })
        })
    }

    /// Whether the client has closed the connection, and nothing is left to be read.
    pub(super) async fn is_closed_by_client(&mut self) -> bool {
        // A new socket is read before the runtime has polled for its events, and only those events report that the
        // client has closed it. Yielding lets the runtime poll.
        tokio::task::yield_now().await;
        self.input.is_empty() && self.read().now_or_never().is_some_and(|read| read.is_err())
    }

    /// Whether the packet at the start of the input is complete.
    pub(super) fn has_whole_packet(&self, frame: Frame) -> bool {
        self.input.len() >= frame.bytes
    }

    /// Removes up to this many bytes from the start of the input.
    pub(super) fn take(&mut self, bytes: usize) -> Bytes {
        if self.input.len() <= bytes {
            return std::mem::take(&mut self.input).freeze();
        }
        self.input.split_to(bytes).freeze()
    }

    pub(super) fn queue(&mut self, reply: Reply<'_>) {
        if !self.is_reset {
            reply.write(self.version, self.packet_bytes_max, &mut self.output);
        }
    }

    /// Sends the queued replies. Cancel-safe.
    ///
    /// If the client has gone, the replies are dropped without an error, so that its remaining packets are still
    /// read. The last one may be DISCONNECT. [`read`](Self::read) then reports the end of the connection.
    pub(super) async fn flush(&mut self) -> io::Result<()> {
        if self.output.is_empty() {
            return Ok(());
        }
        let writing = async {
            while !self.output.is_empty() {
                match self.stream.write(&self.output).await? {
                    0 => return Err(io::ErrorKind::WriteZero.into()),
                    written => drop(self.output.drain(..written)),
                }
            }
            self.output.shrink_to(KEPT_BYTES);
            self.stream.flush().await
        };
        match timeout(WRITE_TIME, writing).await? {
            Err(error)
                if matches!(
                    error.kind(),
                    io::ErrorKind::BrokenPipe | io::ErrorKind::ConnectionReset
                ) =>
            {
                self.is_reset = true;
                self.output.clear();
                Ok(())
            }
            result => result,
        }
    }

    /// Sends the queued replies, and waits for the client to close. Closing with unread input would
    /// reset the connection, and the client could lose the replies.
    pub(super) async fn close(mut self) {
        let closing = async {
            self.flush().await?;
            self.stream.shutdown().await?;
            while self.read().await.is_ok() {
                self.input.clear();
            }
            io::Result::Ok(())
        };
        timeout(CLOSE_TIME, closing).await.ok();
    }
}
