//! Catalogues: each knows the current metadata of a table, and replaces it only if it has not changed.

mod glue;
mod rest;
mod store;

use std::pin::Pin;

use bytes::Bytes;
use klamm_model::TopicId;
use klamm_tiering::ObjectTag;
use serde_json::Value;

pub use self::glue::{Glue, send_to_glue};
pub use self::rest::Rest;
use crate::error::LakeError;
use crate::files::Files;
use crate::folder::version_of;
use crate::format::metadata::{Metadata, Update};

/// The property of a table, and its parameter in Glue, with the id of its topic.
pub(crate) const TOPIC_PROPERTY: &str = "klamm.topic";

/// A catalogue, as `klamm.table.catalog` names it.
pub enum Catalog {
    /// An object in the archive. Other engines can only read such tables.
    Store,
    /// A database in AWS Glue.
    Glue(Glue),
    /// A namespace in a catalogue with Iceberg's REST API.
    Rest(Rest),
}

/// The result of a [`CatalogClient`], or a text that says why there is none.
pub type ClientFuture<'a, T> = Pin<Box<dyn Future<Output = Result<T, String>> + Send + 'a>>;

/// Sends requests to catalogues. The binary provides it, so that this crate needs no HTTP client.
pub trait CatalogClient: Send + Sync {
    /// Sends a request. Always completes, because there is a timeout.
    fn send(&self, request: CatalogRequest) -> ClientFuture<'_, CatalogReply>;
    /// The AWS region for which requests are signed.
    fn region(&self) -> ClientFuture<'_, String>;
}

/// An HTTP request.
pub struct CatalogRequest {
    /// An `http:` or `https:` URL.
    pub url: String,
    /// Names in lower case, and values.
    pub headers: Vec<(&'static str, String)>,
    /// The body of a `POST` request; `None` for `GET`.
    pub body: Option<Bytes>,
    /// The AWS service for which the request is signed, if any.
    pub signing_name: Option<String>,
}

/// An HTTP response.
pub struct CatalogReply {
    /// The status code, such as 200.
    pub status: u16,
    /// The whole body.
    pub body: Bytes,
}

/// A catalogue's reference to the current metadata of a table.
#[derive(Clone, Debug)]
pub(crate) struct Pointer {
    /// The table's name in the catalogue.
    pub(crate) name: String,
    /// The URI of the current metadata.
    pub(crate) location: String,
    token: SwapToken,
}

/// The value that the catalogue compares in the next compare-and-swap.
#[derive(Clone, Debug)]
enum SwapToken {
    /// The ETag of `version-hint.text`.
    Store(ObjectTag),
    /// Glue's description of the table, which contains its `VersionId`.
    Glue(Value),
    /// A REST catalogue checks the requirements in the request instead.
    Rest,
}

/// The result of looking up a name in a catalogue.
pub(crate) enum Lookup<T> {
    /// The name is available.
    Nothing,
    /// The table of this topic.
    Own(T),
    /// The table of another topic, such as a deleted one with the same name.
    OfOtherTopic,
    /// A table that Klamm has not created.
    Foreign,
}

/// A table that was found in a catalogue.
pub(crate) struct CatalogEntry {
    pub(crate) pointer: Pointer,
    /// Only a REST catalogue sends the metadata. Otherwise it has to be read from the store.
    pub(crate) metadata: Option<Metadata>,
}

/// The metadata of a table after a successful commit.
pub(crate) struct CommittedMetadata {
    /// The URI of the metadata file.
    pub(crate) location: String,
    pub(crate) metadata: Metadata,
}

/// The result of searching a catalogue for a topic's table.
pub(crate) enum Resolution<T> {
    Found(T),
    /// The catalogue does not have the table, which can be created under this name.
    Free(String),
}

/// Looks for a topic's table under both names that it may have. The usual one is `name`. If another topic's table
/// has taken that, the start of the topic's id is appended.
pub(crate) async fn resolve<T, F: Future<Output = Result<Lookup<T>, LakeError>>>(
    name: &str,
    topic_id: TopicId,
    find: impl Fn(String) -> F,
) -> Result<Resolution<T>, LakeError> {
    let plain = match find(name.to_owned()).await? {
        Lookup::Own(table) => return Ok(Resolution::Found(table)),
        other => other,
    };
    let unique = klamm_table::unique_table_name(name, topic_id);
    match (plain, find(unique.clone()).await?) {
        (_, Lookup::Own(table)) => Ok(Resolution::Found(table)),
        (Lookup::Nothing, _) => Ok(Resolution::Free(name.to_owned())),
        (Lookup::OfOtherTopic, Lookup::Nothing) => Ok(Resolution::Free(unique)),
        (Lookup::OfOtherTopic, _) => Err(LakeError::Foreign(unique)),
        _ => Err(LakeError::Foreign(name.to_owned())),
    }
}

impl Catalog {
    /// The value of `klamm.table.catalog`.
    pub(crate) fn setting(&self) -> String {
        match self {
            Self::Store => String::new(),
            Self::Glue(glue) => format!("glue:{}", glue.database),
            Self::Rest(rest) => format!("rest:{}", rest.namespace),
        }
    }

    pub(crate) async fn find(
        &self,
        files: &Files,
        name: String,
    ) -> Result<Lookup<CatalogEntry>, LakeError> {
        match self {
            Self::Store => store::find(files, name).await,
            Self::Glue(glue) => glue.find(files, name).await,
            Self::Rest(rest) => rest.find(files, name).await,
        }
    }

    /// Adds a table whose metadata is at `location`, unless the name is taken.
    ///
    /// Klamm writes the first metadata itself. A catalogue that creates a table renumbers its columns, and their
    /// ids would then differ from those in the files.
    pub(crate) async fn register(
        &self,
        files: &Files,
        name: &str,
        location: &str,
        metadata: &Metadata,
    ) -> Result<(), LakeError> {
        match self {
            Self::Store => store::register(files, location).await,
            Self::Glue(glue) => glue.register(files, name, location, metadata).await,
            Self::Rest(rest) => rest.register(name, location).await,
        }
    }

    /// Commits an update, and returns the new version with its URI. `None` if the table has changed since
    /// `pointer` was read, possibly by an earlier attempt at this very commit.
    pub(crate) async fn commit(
        &self,
        files: &Files,
        pointer: &Pointer,
        base: &Metadata,
        update: &Update,
    ) -> Result<Option<CommittedMetadata>, LakeError> {
        if let Self::Rest(rest) = self {
            return rest.commit(&pointer.name, base.request_for(update)).await;
        }
        // The file is written first, so that the pointer never names a missing one. Its name is random, so
        // competing commits do not overwrite each other's files.
        let next = base.after(update, &pointer.location)?;
        let version = version_of(&pointer.location).unwrap_or(0) + 1;
        let location = files.put_metadata(version, &next).await?;
        let is_swapped = self.swap(files, pointer, &location, &next).await?;
        Ok(is_swapped.then_some(CommittedMetadata {
            location,
            metadata: next,
        }))
    }

    /// Makes the metadata at `location` the current one. Returns `false` if the table has changed since `pointer`
    /// was read.
    pub(crate) async fn swap(
        &self,
        files: &Files,
        pointer: &Pointer,
        location: &str,
        metadata: &Metadata,
    ) -> Result<bool, LakeError> {
        match self {
            Self::Store => store::swap(files, pointer, location).await,
            Self::Glue(glue) => glue.swap(files, pointer, location, metadata).await,
            Self::Rest(_) => Err(LakeError::Refused {
                remedy: format!("drop its table {} first", pointer.name),
                reason: "its metadata cannot be replaced".to_owned(),
            }),
        }
    }
}

/// The start of a catalogue's error text, which may be a whole web page.
fn excerpt(text: &str) -> String {
    text.chars().take(400).collect()
}
