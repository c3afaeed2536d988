//! The way back on a connection that another broker has made.
//!
//! A follower's replies could take its own link to the leader. But then TCP would acknowledge each frame
//! on both connections with a segment of its own, which costs as much as the frame.

use std::cell::{Cell, RefCell};
use std::io;
use std::rc::Rc;

use bytes::{Bytes, BytesMut};
use klamm_partition::OutgoingMessage;
use klamm_replication::frame::Format;

use super::request::Answer;
use super::send_buffer::SendBuffer;
use super::wire::{self, Group};
use crate::channel::Writer;
use crate::tasks;

/// How many bytes may wait for a broker that does not read. Beyond that, messages are lost, as Raft
/// expects of any network.
const UNSENT_BYTES_MAX: usize = 16 << 20;

/// Sends answers to requests, and the replies of this broker's followers to their leaders.
#[derive(Debug)]
pub struct Replies {
    writer: Writer,
    unsent: RefCell<SendBuffer>,
    /// Whether a task waits until the socket accepts the rest.
    is_draining: Cell<bool>,
}

impl Replies {
    /// Sends on this half of a connection.
    pub fn new(writer: Writer) -> Rc<Self> {
        Rc::new(Self {
            writer,
            unsent: RefCell::default(),
            is_draining: Cell::new(false),
        })
    }

    /// Ends the connection now, although requests that are still being handled hold on to it.
    pub fn close(&self) {
        // An error means that it has already ended.
        self.writer.shut_down().ok();
    }

    /// Sends the answer to the request with this number.
    pub fn send_answer(self: &Rc<Self>, number: u64, answer: &Answer) {
        self.send_frame(&wire::reply(number, &answer.encode()));
    }

    /// Sends an encoded frame.
    pub(crate) fn send_frame(self: &Rc<Self>, frame: &Bytes) {
        self.unsent.borrow_mut().push(frame);
        self.flush();
    }

    /// Lets `write` add a small frame for the next [`flush`](Self::flush).
    pub(super) fn queue_with(&self, write: impl FnOnce(&mut BytesMut)) {
        self.unsent.borrow_mut().push_with(write);
    }

    /// Queues a message of a replica for the next [`flush`](Self::flush). Returns the size of its frame.
    pub(super) fn send_message(
        &self,
        group: Group,
        message: &OutgoingMessage,
        format: Format,
    ) -> usize {
        let mut unsent = self.unsent.borrow_mut();
        let before = unsent.bytes();
        if before <= UNSENT_BYTES_MAX {
            unsent.push_message(group, message, format);
        }
        unsent.bytes() - before
    }

    /// Writes as much as the socket accepts without waiting; a task writes the rest.
    pub(super) fn flush(self: &Rc<Self>) {
        if self.must_wait_after_write() && !self.is_draining.replace(true) {
            tasks::spawn(self.clone().drain());
        }
    }

    async fn drain(self: Rc<Self>) {
        while self.writer.writable().await.is_ok() && self.must_wait_after_write() {}
        self.is_draining.set(false);
    }

    fn must_wait_after_write(&self) -> bool {
        let mut unsent = self.unsent.borrow_mut();
        if !unsent.has_unsent(&self.writer) {
            return false;
        }
        match unsent.write_to(&self.writer) {
            Ok(()) => false,
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => true,
            Err(_) => {
                // A frame may be cut short, so nothing may follow it. The reading half notices the end.
                self.writer.shut_down().ok();
                *unsent = SendBuffer::default();
                false
            }
        }
    }
}
