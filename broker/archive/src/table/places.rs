//! Keeps track of the prefixes under which a table has files. Changing the prefix leaves existing
//! files where they are, so each prefix is recorded before the first file is written there.

use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use klamm_metadata::TableSettings;
use klamm_model::{Timestamp, TopicId, TopicName};
use klamm_table::{Prefix, TableConfig};
use klamm_tiering::{ObjectStore, StoreError, layout, list_keys};
use serde_json::{Value, json};

use super::TableError;
use super::first_file::first_file;
use crate::OpenArchive;
use crate::local_state::ArchivedPartition;

/// Maximum number of bytes to read from a note.
const NOTE_BYTES_MAX: u64 = 64 << 10;

/// Selects the table of rows or the table of errors.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Side {
    Rows,
    Errors,
}

/// A prefix under which the table has files.
pub(super) struct TablePrefix {
    pub(super) prefix: Prefix,
    /// Day of the earliest file.
    pub(super) since: Timestamp,
}

impl Side {
    const ALL: [Self; 2] = [Self::Rows, Self::Errors];

    fn name(self) -> &'static str {
        match self {
            Self::Rows => "rows",
            Self::Errors => "errors",
        }
    }

    fn setting(self, settings: &TableSettings) -> &str {
        match self {
            Self::Rows => &settings.prefix,
            Self::Errors => &settings.error_prefix,
        }
    }

    /// The prefix for new files.
    pub(super) fn current(self, topic: &TopicName, id: TopicId, config: &TableConfig) -> Prefix {
        let own = match self {
            Self::Rows => &config.prefix,
            Self::Errors => &config.errors_prefix,
        };
        own.clone().unwrap_or_else(|| self.default(topic, id))
    }

    fn default(self, topic: &TopicName, topic_id: TopicId) -> Prefix {
        match self {
            Self::Rows => Prefix::default_of_rows(topic, topic_id),
            Self::Errors => Prefix::default_of_errors(topic, topic_id),
        }
    }

    /// Parses a prefix; `None` if this version of Klamm does not know its expressions.
    fn parse(self, prefix: &str) -> Option<Prefix> {
        match self {
            Self::Rows => Prefix::of_rows(prefix).ok(),
            Self::Errors => Prefix::of_errors(prefix).ok(),
        }
    }

    /// Parses a note; `None` if it belongs to the other side, or has an unknown prefix.
    fn read(self, note: &[u8]) -> Option<Prefix> {
        let note: Value = serde_json::from_slice(note).ok()?;
        let prefix = note["prefix"].as_str()?;
        (note["of"] == self.name())
            .then(|| self.parse(prefix))
            .flatten()
    }
}

/// Records the prefixes in a topic's settings, unless this broker has already done so.
pub(super) async fn remember(
    archive: &OpenArchive,
    partition: &Rc<ArchivedPartition>,
    settings: &TableSettings,
) -> Result<(), StoreError> {
    let prefixes = Side::ALL.map(|side| side.setting(settings).to_owned());
    let known = &partition.local().prefixes;
    if *known.borrow() == prefixes {
        return Ok(());
    }
    let (store, topic_id, new) = (
        archive.store.clone(),
        partition.topic_id(),
        prefixes.clone(),
    );
    let recorded = archive.run(async move { record(&*store, topic_id, &new).await });
    recorded.await?;
    known.replace(prefixes);
    Ok(())
}

/// Records the prefixes of a topic's rows and errors. Default prefixes, which are empty, need no
/// note.
///
/// # Errors
///
/// If the notes cannot be written.
pub async fn record(
    store: &dyn ObjectStore,
    topic_id: TopicId,
    prefixes: &[String; 2],
) -> Result<(), StoreError> {
    for (side, prefix) in Side::ALL.into_iter().zip(prefixes) {
        if prefix.is_empty() {
            continue;
        }
        let note = json!({"of": side.name(), "prefix": prefix}).to_string();
        let key = layout::prefix_key(topic_id, note.as_bytes());
        match store.put_if_absent(&key, Arc::new(Bytes::from(note))).await {
            Ok(_) | Err(StoreError::ConditionFailed(_)) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// The starts of the keys of all rows and of all errors that a topic may have, whatever its settings
/// were when they were written.
pub(super) async fn roots(
    store: &dyn ObjectStore,
    topic: &TopicName,
    topic_id: TopicId,
    settings: &TableSettings,
) -> Result<[Vec<String>; 2], StoreError> {
    let notes = notes(store, topic_id).await?;
    Ok(Side::ALL.map(|side| {
        let noted = notes.iter().filter_map(|note| side.read(note));
        // Brokers that did not record prefixes yet may have used the current one.
        let current = Some(side.setting(settings)).filter(|prefix| !prefix.is_empty());
        let current = current.and_then(|prefix| side.parse(prefix));
        let all = noted.chain(current).chain([side.default(topic, topic_id)]);
        all.map(|prefix| prefix.root()).collect()
    }))
}

async fn notes(store: &dyn ObjectStore, topic_id: TopicId) -> Result<Vec<Bytes>, StoreError> {
    let mut notes = Vec::new();
    for key in list_keys(store, &layout::prefixes_of(topic_id), |_| true).await? {
        notes.push(store.get_range(&key, 0..NOTE_BYTES_MAX).await?);
    }
    Ok(notes)
}

/// Earlier prefixes under which a topic has files.
pub(super) async fn earlier(
    archive: &OpenArchive,
    side: Side,
    topic: &TopicName,
    topic_id: TopicId,
    current: &Prefix,
) -> Result<Vec<TablePrefix>, TableError> {
    let store = archive.store.clone();
    let notes = archive.run(async move { notes(&*store, topic_id).await });
    let notes = notes.await?;
    let noted = notes.iter().filter_map(|note| side.read(note));
    let default = side.default(topic, topic_id);
    let mut places = Vec::new();
    for prefix in noted.chain([default]).filter(|prefix| prefix != current) {
        if let Some(since) = first_file(archive, &prefix, topic_id).await? {
            places.push(TablePrefix { prefix, since });
        }
    }
    Ok(places)
}
