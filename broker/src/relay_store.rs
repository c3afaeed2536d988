//! The objects of the relay: writes, reads and deletes them on threads of their own.
//!
//! An object is `relay/<cluster id>/<process id>.<number>`, and consists of [encrypted](encryption) sections. Its
//! writer deletes it as soon as it is read. Those that a crash or an outage leaves behind are [swept](sweeping).

mod encryption;
mod sweeping;

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use klamm_archive::BucketOpener;
use klamm_archive::opening::{OpenError, described, open_without_probe};
use klamm_data_plane::counters::store_requests::Requests;
use klamm_data_plane::peer::Introduction;
use klamm_data_plane::shard::relay::{RelayStore, StoreFuture};
use klamm_data_plane::{entropy, tasks};
use klamm_model::TopicId;
use klamm_relay::{Frames, ObjectNumber, Pointer, SectionKey, SectionPlace};
use klamm_settings::{ArchivePlace, RelayConfig};
use klamm_tiering::{
    DeletionReason, InvalidObjectKey, ObjectKey, ObjectStore, StoreError, delete_object,
};
use tokio::runtime::Handle;
use tokio::sync::Notify;

use self::encryption::EncryptedObject;
use self::sweeping::SWEEPS_AFTER_USE;

/// The relay's part of an object store.
pub(crate) struct RelayObjects {
    config: RelayConfig,
    /// The start of the keys of this cluster.
    prefix: String,
    /// Identifies this process.
    incarnation: TopicId,
    open_bucket: BucketOpener,
    runtime: Handle,
    requests: Arc<Requests>,
    connection: RefCell<Connection>,
    /// Notified when an attempt to open the store has ended.
    opened: Notify,
    /// How many more sweeps are due.
    sweeps_left: Cell<u32>,
}

enum Connection {
    /// The store is opened by the next request. The text is the error of the last attempt.
    Closed(String),
    Opening,
    Open(Arc<dyn ObjectStore>),
}

/// Why the store cannot carry a section.
#[derive(Debug, thiserror::Error)]
enum RelayError {
    #[error(
        "a broker has no object store: set klamm.relay.url or klamm.archive.url on all brokers"
    )]
    NoStore,
    #[error(
        "{0} has versioning, and would keep every object: set klamm.relay.url to a bucket that never had versioning"
    )]
    KeepsVersions(String),
    #[error(
        "a follower does not find an object: all brokers need the same klamm.relay.url, and a directory has to be shared"
    )]
    Missing,
    #[error("an object is damaged")]
    Damaged,
    #[error(transparent)]
    Open(#[from] OpenError),
    #[error(transparent)]
    Key(#[from] InvalidObjectKey),
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl RelayObjects {
    /// Does not touch the store yet.
    pub(crate) fn new(
        config: RelayConfig,
        own: &Introduction,
        open_bucket: BucketOpener,
        runtime: Handle,
        requests: Arc<Requests>,
    ) -> Self {
        Self {
            config,
            prefix: format!("relay/{}/", own.cluster_id),
            incarnation: own.incarnation,
            open_bucket,
            runtime,
            requests,
            connection: RefCell::new(Connection::Closed(String::new())),
            opened: Notify::new(),
            sweeps_left: Cell::new(SWEEPS_AFTER_USE),
        }
    }

    fn key(&self, writer: TopicId, object: ObjectNumber) -> Result<ObjectKey, InvalidObjectKey> {
        ObjectKey::new(&format!("{}{writer}.{}", self.prefix, object.0))
    }

    /// Runs requests on the relay's threads, after opening the store if necessary.
    async fn run<T, F>(
        self: Rc<Self>,
        requests: impl FnOnce(Arc<dyn ObjectStore>) -> F,
    ) -> Result<T, String>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, RelayError>> + Send + 'static,
    {
        let store = self.store().await?;
        let result = tasks::run_on(&self.runtime, requests(store)).await;
        result.map_err(|error| error.to_string())
    }

    async fn store(self: &Rc<Self>) -> Result<Arc<dyn ObjectStore>, String> {
        if matches!(*self.connection.borrow(), Connection::Closed(_)) {
            self.connection.replace(Connection::Opening);
            // A task of its own, because finding credentials can take longer than any caller waits.
            tasks::spawn(self.clone().connect());
        }
        loop {
            match &*self.connection.borrow() {
                Connection::Open(store) => return Ok(store.clone()),
                Connection::Closed(error) => return Err(error.clone()),
                Connection::Opening => {}
            }
            self.opened.notified().await;
        }
    }

    fn is_open(&self) -> bool {
        matches!(*self.connection.borrow(), Connection::Open(_))
    }

    /// Closes a bucket whose versioning has been turned on. Each attempt to open it again reports that.
    async fn close_if_versioned(self: &Rc<Self>) {
        let asking = self
            .clone()
            .run(|store| async move { Ok(store.keeps_versions().await?) });
        if self.is_open() && asking.await == Ok(Some(true)) {
            self.connection.replace(Connection::Closed(String::new()));
        }
    }

    async fn connect(self: Rc<Self>) {
        let opening = open(
            self.config.place.clone(),
            self.prefix.clone(),
            self.open_bucket,
            self.requests.clone(),
        );
        let connection = match tasks::run_on(&self.runtime, opening).await {
            Ok(store) => Connection::Open(store),
            Err(error) => Connection::Closed(error.to_string()),
        };
        self.connection.replace(connection);
        self.opened.notify_waiters();
    }
}

async fn open(
    place: Option<ArchivePlace>,
    prefix: String,
    open_bucket: BucketOpener,
    requests: Arc<Requests>,
) -> Result<Arc<dyn ObjectStore>, RelayError> {
    let place = place.ok_or(RelayError::NoStore)?;
    let url = described(&place);
    let store = open_without_probe(place, open_bucket, requests).await?;
    // Without the rights to list and to delete, objects would pile up. The listing also shows that the store
    // answers: the next request cannot tell an outage from a missing right.
    store.list(&prefix, None, 1).await?;
    if store.keeps_versions().await? == Some(true) {
        return Err(RelayError::KeepsVersions(url));
    }
    // Last, because a bucket with versioning would keep a marker for each attempt.
    let never_written = ObjectKey::new(&format!("{prefix}never-written"))?;
    delete_object(&*store, &never_written, DeletionReason::Temporary).await?;
    Ok(store)
}

impl RelayStore for RelayObjects {
    fn start(self: Rc<Self>) {
        tasks::spawn(sweeping::run(self));
    }

    fn write(
        self: Rc<Self>,
        object: ObjectNumber,
        sections: Vec<Frames>,
    ) -> StoreFuture<Vec<SectionPlace>> {
        self.sweeps_left.set(SWEEPS_AFTER_USE);
        let key = self.key(self.incarnation, object);
        let secrets = sections
            .iter()
            .map(|_| SectionKey(entropy::random_bytes()))
            .collect();
        Box::pin(self.run(|store| async move {
            let EncryptedObject { body, places } = encryption::encrypt(sections, secrets);
            match store.put_if_absent(&key?, Arc::new(body)).await {
                // No other process uses the key, so an earlier attempt has succeeded without a response.
                Ok(_) | Err(StoreError::ConditionFailed(_)) => Ok(places),
                Err(error) => Err(error.into()),
            }
        }))
    }

    fn read(self: Rc<Self>, writer: TopicId, pointer: Pointer) -> StoreFuture<Bytes> {
        self.sweeps_left.set(SWEEPS_AFTER_USE);
        let key = self.key(writer, pointer.object);
        let place = pointer.place;
        Box::pin(self.run(|store| async move {
            match store.get_range(&key?, place.range).await {
                Ok(section) => encryption::decrypt(section, &place.key).ok_or(RelayError::Damaged),
                Err(StoreError::NotFound(_)) => Err(RelayError::Missing),
                Err(error) => Err(error.into()),
            }
        }))
    }

    fn delete(self: Rc<Self>, object: ObjectNumber) {
        let key = self.key(self.incarnation, object);
        tasks::spawn(async move {
            let deleting = self.run(|store| async move {
                Ok(delete_object(&*store, &key?, DeletionReason::Temporary).await?)
            });
            if let Err(error) = deleting.await {
                tracing::debug!(error, "an object of the relay is left to the next sweep");
            }
        });
    }
}
