//! The receiving end of a lane: reads sections from the store, and passes their messages to the replicas as if they
//! had come over the connection.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use bytes::Bytes;
use klamm_model::BrokerId;
use klamm_relay::{Pointer, Receiver, SectionNumber};

use crate::peer::incoming::IncomingConnection;
use crate::peer::replies::Replies;
use crate::peer::socket::LinkError;
use crate::peer::wire::{self, RelayFrame};
use crate::shard::Shard;
use crate::tasks;

/// A section has the messages of a whole window. They are handled in steps of at most this size, so that clients and
/// direct followers do not wait for all of them.
const STEP_BYTES: usize = 256 << 10;
const STEP_MESSAGES: usize = 256;

/// The lane of a connection that another broker has made.
pub struct IncomingLane {
    shard: Rc<Shard>,
    from: BrokerId,
    connection: Rc<IncomingConnection>,
    replies: Rc<Replies>,
    receiver: RefCell<Receiver>,
    /// The messages of the current section that are not handled yet.
    current: RefCell<Bytes>,
    /// The size of the sections that are being read from the store.
    reading_bytes: Cell<usize>,
    /// This lane's part of the memory of all incoming lanes.
    charged_bytes: Cell<usize>,
    /// Whether a task handles the sections that have arrived.
    is_draining: Cell<bool>,
    /// Whether the connection's next frame has to wait for these sections.
    is_at_barrier: Cell<bool>,
}

impl IncomingLane {
    /// The empty lane of a new connection.
    pub fn new(
        shard: &Rc<Shard>,
        from: BrokerId,
        connection: &Rc<IncomingConnection>,
        replies: &Rc<Replies>,
    ) -> Rc<Self> {
        Rc::new(Self {
            shard: shard.clone(),
            from,
            connection: connection.clone(),
            replies: replies.clone(),
            receiver: RefCell::default(),
            current: RefCell::default(),
            reading_bytes: Cell::new(0),
            charged_bytes: Cell::new(0),
            is_draining: Cell::new(false),
            is_at_barrier: Cell::new(false),
        })
    }

    /// Handles a frame of the relay that has come over the connection.
    pub fn take_frame(self: &Rc<Self>, frame: RelayFrame) -> Result<(), LinkError> {
        match frame {
            RelayFrame::Pointer(pointer) => drop(tasks::spawn(self.clone().fetch(pointer))),
            RelayFrame::Section { section, content } => self.insert(section, content),
            RelayFrame::Barrier => self.is_at_barrier.set(true),
            RelayFrame::Receipt { .. } => {
                return Err(LinkError::ClosedHere("it sent a receipt without a pointer"));
            }
        }
        Ok(())
    }

    /// Whether the connection's next frame has to wait. Its task then calls [`step`](Self::step) instead.
    #[inline]
    pub fn is_at_barrier(&self) -> bool {
        self.is_at_barrier.get()
    }

    /// Handles some messages. Returns `false` if no others can be handled now.
    pub fn step(&self) -> bool {
        let mut handled_bytes = 0;
        for _ in 0..STEP_MESSAGES {
            let Some((group, envelope)) = self.next_message() else {
                self.is_at_barrier.set(false);
                return false;
            };
            handled_bytes += envelope.len();
            self.shard.take_message(self.from, group, envelope);
            if handled_bytes >= STEP_BYTES {
                break;
            }
        }
        true
    }

    fn next_message(&self) -> Option<(wire::Group, Bytes)> {
        // The replicas have been told that this connection is lost. A later append would make them believe in its
        // leader again.
        if self.connection.is_over() {
            return None;
        }
        let mut current = self.current.borrow_mut();
        loop {
            if !current.is_empty() {
                match wire::take_message(&mut current) {
                    Ok(message) => return Some(message),
                    // The leader sends lost messages again.
                    Err(error) => {
                        tracing::error!(broker = self.from.0, %error, "cannot decode a section of the relay")
                    }
                }
            }
            // Also without a next section: even an empty slice keeps its buffer alive.
            *current = Bytes::new();
            let next = self.receiver.borrow_mut().pop();
            self.update_charge();
            *current = next?;
        }
    }

    /// Reads a section from the store, and tells the sender the result.
    async fn fetch(self: Rc<Self>, pointer: Pointer) {
        let section = pointer.section;
        let receipt = match self.read(pointer).await {
            Ok(content) => {
                self.insert(section, content);
                wire::receipt(section, Ok(()))
            }
            Err(reason) => wire::receipt(section, Err(&reason)),
        };
        self.replies.send_frame(&receipt);
    }

    async fn read(&self, pointer: Pointer) -> Result<Bytes, String> {
        let relay = &self.shard.relay;
        let range = &pointer.place.range;
        let size_bytes = usize::try_from(range.end - range.start).unwrap_or(usize::MAX);
        if relay.receiving_bytes.get().saturating_add(size_bytes) > relay.limits.buffer_bytes {
            return Err("the follower has used up klamm.relay.buffer.bytes, or a quarter of queued.max.request.bytes".to_owned());
        }
        self.reading_bytes.update(|bytes| bytes + size_bytes);
        self.update_charge();
        let reading = relay
            .store
            .clone()
            .read(self.connection.incarnation, pointer);
        // By then, the sender has used the connection.
        let result = tokio::time::timeout(relay.limits.timeout, reading).await;
        self.reading_bytes.update(|bytes| bytes - size_bytes);
        self.update_charge();
        result.unwrap_or_else(|_| {
            Err("reading an object takes longer than klamm.relay.timeout.ms".to_owned())
        })
    }

    fn insert(self: &Rc<Self>, section: SectionNumber, content: Bytes) {
        self.receiver.borrow_mut().insert(section, content);
        self.update_charge();
        if !self.is_draining.replace(true) {
            tasks::spawn(self.clone().drain());
        }
    }

    async fn drain(self: Rc<Self>) {
        while self.step() {
            self.shard.peers.flush();
            tokio::task::yield_now().await;
        }
        self.shard.peers.flush();
        self.is_draining.set(false);
    }

    fn update_charge(&self) {
        self.set_charge(self.reading_bytes.get() + self.receiver.borrow().size_bytes());
    }

    fn set_charge(&self, bytes: usize) {
        let all = &self.shard.relay.receiving_bytes;
        let of_others = all.get() - self.charged_bytes.replace(bytes);
        self.shard.charge_relay_memory(all, of_others + bytes);
    }
}

impl Drop for IncomingLane {
    fn drop(&mut self) {
        self.set_charge(0);
    }
}
