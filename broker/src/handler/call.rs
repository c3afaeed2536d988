//! One request, from its handler to its response.

mod metered;

use std::fmt::Display;
use std::ops::{Deref, DerefMut};
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use klamm_data_plane::channel::Piece;
use klamm_data_plane::net::ReplySlot;
use klamm_data_plane::net::session::Session;
use klamm_data_plane::tasks;
use klamm_model::{Instant, Principal};
use klamm_protocol::{RequestHeader, Response};
use klamm_storage::FileRange;

use self::metered::MeteredCall;
use super::cluster::Origin;
use crate::access::{AuditedRequest, Auditor, Client, Rights};
use crate::broker::Broker;
use crate::refused_clients::RefusedClient;

impl Client {
    /// The client at the other end of the connection.
    pub(crate) fn of(slot: &ReplySlot) -> Self {
        let connection = slot.connection();
        // Only ApiVersions gets here without a session.
        let anonymous = || Rc::new(Session::of(Principal::anonymous()));
        Self {
            session: connection
                .authentication
                .session()
                .unwrap_or_else(anonymous),
            address: connection.peer,
        }
    }
}

/// A request with its client and the place for its response.
pub(crate) struct Call(Box<CallState>);

impl Deref for Call {
    type Target = CallState;

    fn deref(&self) -> &CallState {
        &self.0
    }
}

impl DerefMut for Call {
    fn deref_mut(&mut self) -> &mut CallState {
        &mut self.0
    }
}

/// The contents of a [`Call`]. They are boxed, because a call is passed on a dozen times.
pub(crate) struct CallState {
    pub(crate) broker: Rc<Broker>,
    pub(crate) header: RequestHeader,
    pub(crate) slot: ReplySlot,
    /// What the client may do.
    pub(crate) rights: Rights,
    /// The state of the request's quotas; `None` if there are no quotas.
    metered: Option<MeteredCall>,
    /// How long the client is throttled for other reasons than quotas.
    held_back: Duration,
    sources: RecordSources,
}

/// Where the records of a response come from.
#[derive(Default)]
pub(crate) struct RecordSources {
    /// The bytes that are in the process's own memory, and not in mapped files.
    pub(crate) memory_bytes: usize,
    /// Large slices of mapped files, in the order of the response.
    pub(crate) files: Vec<FileSlice>,
}

/// Batches of a response, and their place in a file.
pub(crate) struct FileSlice {
    pub(crate) batches: Bytes,
    pub(crate) range: FileRange,
}

impl RecordSources {
    /// Adds their places in files to the pieces of the encoded response.
    fn locate(self, pieces: impl IntoIterator<Item = Bytes>) -> impl Iterator<Item = Piece> {
        let mut files = self.files.into_iter().peekable();
        pieces.into_iter().map(move |bytes| {
            // The encoder shares large slices, so the address identifies them.
            match files.next_if(|file| std::ptr::eq(&*file.batches, &*bytes)) {
                Some(file) => Piece::of_file(bytes, file.range),
                None => Piece::from(bytes),
            }
        })
    }
}

impl Call {
    /// `begun` is when this thread started to handle the request; `None` if there are no quotas.
    pub(crate) fn new(
        broker: Rc<Broker>,
        client: Client,
        header: RequestHeader,
        slot: ReplySlot,
        begun: Option<Instant>,
    ) -> Self {
        let user = client.session.principal.name();
        let names = (user, header.client_id.as_deref());
        let metered = begun.map(|begun| MeteredCall::begin(&broker, names, &slot, begun));
        let connection = slot.connection();
        let auditor = Auditor {
            log: broker.audit_log.clone(),
            request: AuditedRequest::Api(header.api_key),
            listener: connection.listener,
        };
        Self(Box::new(CallState {
            rights: Rights::new(&broker.shard, client, auditor),
            broker,
            header,
            slot,
            metered,
            held_back: Duration::ZERO,
            sources: RecordSources::default(),
        }))
    }

    /// The API version of the request.
    pub(crate) fn version(&self) -> i16 {
        self.header.api_version
    }

    /// The client-id; empty if the client has none.
    pub(crate) fn client_id(&self) -> &str {
        self.header.client_id.as_deref().unwrap_or_default()
    }

    /// When the request was read from the socket. Requests that were read together have the same
    /// time.
    pub(crate) fn arrived(&self) -> Instant {
        self.slot.arrived()
    }

    /// Index of the listener that the client connected to.
    pub(crate) fn listener(&self) -> usize {
        self.slot.connection().listener
    }

    pub(crate) fn origin(&self) -> Origin {
        Origin {
            listener: self.listener(),
            client: self.rights.client.address.ip(),
        }
    }

    /// Tells the operator that this client cannot be served, however often it asks.
    pub(crate) fn note_refusal(&self, reason: impl Display) {
        let request = format!("{} v{}", self.header.api_key, self.version());
        let client = RefusedClient::new(self.slot.connection(), Some(self.client_id()), &request);
        let now = self.broker.shard.clock.now();
        self.broker.refused_clients.note(&client, &reason, now);
    }

    /// Notes where the records of the response come from.
    pub(crate) fn note_sources(&mut self, sources: RecordSources) {
        self.sources = sources;
    }

    /// Sends the response. One that cannot be encoded is our own mistake: the client gets a closed
    /// connection rather than half a response.
    pub(crate) fn reply(self, response: impl Into<Response>) {
        let mut response = response.into();
        self.broker.shard.counters().answered(&response);
        if !self.held_back.is_zero() {
            response.set_throttle_time_ms(metered::millis(self.held_back));
        }
        if self.metered.is_some() {
            return self.reply_metered(response);
        }
        self.send(response);
    }

    fn send(self, response: Response) {
        match response.encode(&self.header) {
            Ok(encoded) => {
                let CallState { slot, sources, .. } = *self.0;
                let page_bytes = encoded.shared_bytes().saturating_sub(sources.memory_bytes);
                slot.send_with_pages(sources.locate(encoded.into_pieces()), page_bytes);
            }
            Err(error) => {
                tracing::error!(%error, "response cannot be encoded");
                self.0.slot.close();
            }
        }
    }

    /// Sends the result of `future` as the response, once it is ready.
    pub(crate) fn reply_later<R: Into<Response>>(self, future: impl Future<Output = R> + 'static) {
        tasks::spawn(async move { self.reply(future.await) });
    }
}
