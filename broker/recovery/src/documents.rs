//! Reads and writes the JSON objects from which a cluster is recovered: the topic list, deletion markers, and
//! the groups and the progress of each broker.

use std::sync::Arc;

use bytes::Bytes;
use klamm_archive::OpenArchive;
use klamm_model::Timestamp;
use klamm_tiering::{
    Document, ObjectKey, ObjectStore, StoreError, json_object, layout, list_keys, read_document,
};
use serde_json::Value;

/// The version that these objects have.
pub(super) const VERSION: u64 = 1;

/// Maximum number of bytes to read from one of them.
const BYTES_MAX: u64 = 1 << 30;

/// Maximum number of attempts to replace an object while other brokers replace it, too.
const ATTEMPTS_MAX: usize = 3;

/// Reads an object of any version.
pub(super) async fn read(
    store: &dyn ObjectStore,
    key: &ObjectKey,
) -> Result<Document<Value>, StoreError> {
    let parse = |bytes: &[u8]| json_object(bytes).filter(|object| object["version"].is_u64());
    read_document(store, key, BYTES_MAX, parse).await
}

/// Reads the topic list.
pub(super) async fn read_topic_list(
    store: Arc<dyn ObjectStore>,
) -> Result<Document<Value>, StoreError> {
    Ok(match read(&*store, &layout::topics_key()).await? {
        Document::Found(list) if list["version"] == VERSION && !list["topics"].is_array() => {
            Document::Damaged
        }
        document => document,
    })
}

/// The objects of one kind.
#[derive(Default)]
pub(super) struct Documents {
    pub(super) found: Vec<(ObjectKey, Value)>,
    pub(super) damaged: Vec<ObjectKey>,
}

/// Reads all objects with a prefix.
pub(super) async fn read_all(
    store: &dyn ObjectStore,
    prefix: &str,
) -> Result<Documents, StoreError> {
    let mut documents = Documents::default();
    for key in list_keys(store, prefix, |_| true).await? {
        match read(store, &key).await? {
            Document::Found(object) => documents.found.push((key, object)),
            // It was deleted after the listing.
            Document::Absent => {}
            Document::Damaged => documents.damaged.push(key),
        }
    }
    Ok(documents)
}

/// Writes an object, with the time added to its content.
pub(super) async fn write_with_time(
    archive: &OpenArchive,
    key: ObjectKey,
    mut content: Value,
    now: Timestamp,
) -> Result<(), StoreError> {
    content["written"] = now.millis().into();
    write(archive, key, content).await
}

/// Creates or overwrites an object, with the version added to its content.
pub(super) async fn write(
    archive: &OpenArchive,
    key: ObjectKey,
    mut content: Value,
) -> Result<(), StoreError> {
    content["version"] = VERSION.into();
    let store = archive.store.clone();
    let body = Bytes::from(format!("{content}\n"));
    archive
        .run(async move { put(&*store, &key, body).await })
        .await
}

/// [`ObjectStore`] only offers conditional writes, so this retries if another broker writes between the lookup and
/// the write.
async fn put(store: &dyn ObjectStore, key: &ObjectKey, body: Bytes) -> Result<(), StoreError> {
    let mut attempts = 0;
    loop {
        let written = match store.head(key).await {
            Ok(existing) => store.put_if_match(key, &existing.tag, body.clone()).await,
            Err(StoreError::NotFound(_)) => store.put_if_absent(key, Arc::new(body.clone())).await,
            Err(error) => Err(error),
        };
        attempts += 1;
        match written {
            Err(StoreError::ConditionFailed(_)) if attempts < ATTEMPTS_MAX => {}
            written => return written.map(drop),
        }
    }
}
