//! Forwards requests that only the controller can handle, byte for byte, and returns its responses.
//! So clients may send them to any broker. Each request is preceded by the client's identity, unless
//! the controller runs an older version.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use klamm_control_plane::controller::requests::NO_CONTROLLER;
use klamm_data_plane::channel::{Channel, Writer};
use klamm_data_plane::log_limit::LogLimit;
use klamm_data_plane::net::ReplySlot;
use klamm_data_plane::peer::socket::{self, Frames};
use klamm_data_plane::peer::wire::{self, FRAME_BYTES_MAX, LENGTH_BYTES, Levels, Purpose};
use klamm_data_plane::shard::Shard;
use klamm_data_plane::tasks;
use klamm_model::BrokerId;
use tokio::sync::{Mutex, mpsc, oneshot};
use tokio::time::{Instant, timeout_at};

use crate::access::Client;

/// How long to look for a controller before the client has to retry.
const CONTROLLER_TIMEOUT: Duration = Duration::from_secs(10);

/// Connections to controllers, one for each listener of this broker. Responses arrive in the order
/// of the requests.
#[derive(Debug)]
pub(super) struct ControllerConnections {
    connections: Mutex<BTreeMap<(BrokerId, usize), Rc<Forwarder>>>,
    /// Limits the log lines about requests that found no controller.
    unanswered: LogLimit,
}

impl Default for ControllerConnections {
    fn default() -> Self {
        Self {
            connections: Mutex::default(),
            unanswered: LogLimit::once_per(Duration::from_secs(60)),
        }
    }
}

#[derive(Debug)]
struct Forwarder {
    /// Whether the controller expects a client in front of each request.
    names_clients: bool,
    requests: mpsc::UnboundedSender<Bytes>,
    /// The requests that wait for a response, oldest first; `None` once the connection has ended.
    waiting: RefCell<Option<VecDeque<oneshot::Sender<Bytes>>>>,
}

impl ControllerConnections {
    /// Forwards a request. If the controller is lost before it has responded, the outcome is
    /// unknown and the client's connection is closed. The slot is returned if there is no
    /// controller other than, perhaps, this broker itself.
    pub(super) async fn forward(
        &self,
        shard: &Rc<Shard>,
        client: &Client,
        frame: Bytes,
        slot: ReplySlot,
    ) -> Option<ReplySlot> {
        let listener = slot.connection().listener;
        let deadline = Instant::now() + CONTROLLER_TIMEOUT;
        while Instant::now() < deadline && !shard.is_controller() {
            // Requests connect one after the other, and a vanished controller costs each its time.
            let connecting = timeout_at(deadline, self.connection(shard, listener));
            if let Some(forwarder) = connecting.await.ok().flatten() {
                let request_bytes_max = shard.config().network.request_max_bytes;
                match forwarder.ask(client, &frame, request_bytes_max).await {
                    Some(answer) => slot.send(vec![answer]),
                    None => slot.close(),
                }
                return None;
            }
            shard.peers.wait_for_change(Duration::from_millis(50)).await;
        }
        if !shard.is_controller()
            && let Some(times) = self.unanswered.count(shard.clock.now())
        {
            tracing::warn!(times, "requests are rejected: {NO_CONTROLLER}");
        }
        Some(slot)
    }

    /// A connection to the current controller; `None` if there is none or it cannot be reached.
    async fn connection(&self, shard: &Rc<Shard>, listener: usize) -> Option<Rc<Forwarder>> {
        let mut connections = self.connections.lock().await;
        // Only now, because the controller may have changed while others tried to connect. This
        // broker may be the last known controller, with no successor yet.
        let (controller, address) = shard
            .peers
            .controller_and_address()
            .filter(|(controller, _)| *controller != shard.node_id)?;
        connections.retain(|_, forwarder| forwarder.waiting.borrow().is_some());
        if let Some(forwarder) = connections.get(&(controller, listener)) {
            return Some(forwarder.clone());
        }
        let mut greeting = shard.peers.greeting(Purpose::Forwarding, Some(controller));
        greeting.listener = shard.advertised(listener).name.clone();
        let connected = socket::connect(&address, &greeting, shard.peers.encryption()).await;
        let (Channel { reader, writer }, welcome) = match connected {
            Ok(connected) => connected,
            Err(error) => {
                tracing::debug!(%error, "cannot connect to the controller");
                return None;
            }
        };
        let (requests, queue) = mpsc::unbounded_channel();
        let forwarder = Rc::new(Forwarder {
            names_clients: welcome.level >= Levels::FORWARDED_CLIENTS,
            requests,
            waiting: RefCell::new(Some(VecDeque::new())),
        });
        let served = forwarder.clone();
        let shard = shard.clone();
        tasks::spawn(async move {
            tokio::select! {
                biased;
                () = served.receive(Frames::new(reader, FRAME_BYTES_MAX)) => {}
                () = send(queue, writer) => {}
                // A process that hangs keeps its connections open.
                () = controller_changed(&shard, controller) => {}
            }
            served.waiting.take();
        });
        connections.insert((controller, listener), forwarder.clone());
        Some(forwarder)
    }
}

/// Waits until `controller` is no longer the controller.
async fn controller_changed(shard: &Shard, controller: BrokerId) {
    while shard.peers.controller() == Some(controller) {
        shard.peers.wait_for_change(CONTROLLER_TIMEOUT).await;
    }
}

/// Sends requests until the connection fails.
async fn send(mut queue: mpsc::UnboundedReceiver<Bytes>, writer: Writer) {
    while let Some(request) = queue.recv().await {
        if writer.write_all(&request).await.is_err() {
            return;
        }
    }
}

impl Forwarder {
    /// Sends a request and returns the response, a whole frame with its length; `None` if the
    /// connection ends before, or the request exceeds the limit together with its client.
    async fn ask(&self, client: &Client, frame: &Bytes, bytes_max: usize) -> Option<Bytes> {
        let mut request = wire::frame();
        if self.names_clients {
            client.to_forwarded().put(&mut request);
        }
        request.put_slice(frame);
        // The controller would close the connection, on which other clients wait.
        if request.len() - LENGTH_BYTES > bytes_max {
            return None;
        }
        let (sender, answer) = oneshot::channel();
        // The order of both queues tells which response belongs to which request.
        self.waiting.borrow_mut().as_mut()?.push_back(sender);
        self.requests.send(wire::finished(request)).ok()?;
        answer.await.ok()
    }

    async fn receive(&self, mut frames: Frames) {
        while let Ok(frame) = frames.next().await {
            let mut answer = BytesMut::with_capacity(4 + frame.len());
            answer.put_u32(u32::try_from(frame.len()).expect("a frame's length has 32 bits"));
            answer.put_slice(&frame);
            let waiting = self
                .waiting
                .borrow_mut()
                .as_mut()
                .and_then(VecDeque::pop_front);
            match waiting {
                // The client may have disconnected.
                Some(waiting) => drop(waiting.send(answer.freeze())),
                None => return,
            }
        }
    }
}
