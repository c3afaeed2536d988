//! Keeps track of the prefixes under which a table has files. Changing the prefix leaves existing
//! files where they are, so each prefix is recorded before the first file is written there.

use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use klamm_lake::Side;
use klamm_metadata::TableSettings;
use klamm_model::{Timestamp, TopicId, TopicName};
use klamm_table::{Prefix, TableConfig};
use klamm_tiering::{
    Document, ObjectStore, StoreError, json_object, layout, list_keys, read_document,
};
use serde_json::{Value, json};

use super::error::TableError;
use super::first_file::first_file;
use crate::state::{ArchivedPartition, OpenArchive};

/// Maximum number of bytes to read from a note.
const NOTE_BYTES_MAX: u64 = 64 << 10;

/// A prefix under which the table has files.
pub(super) struct TablePrefix {
    pub(super) prefix: Prefix,
    /// Day of the earliest file.
    pub(super) since: Timestamp,
}

fn setting(side: Side, settings: &TableSettings) -> &str {
    match side {
        Side::Rows | Side::Current => &settings.prefix,
        Side::Errors => &settings.error_prefix,
    }
}

/// The prefix for new files.
pub(super) fn current(side: Side, topic: &TopicName, id: TopicId, config: &TableConfig) -> Prefix {
    let own = match side {
        Side::Rows | Side::Current => &config.prefix,
        Side::Errors => &config.errors_prefix,
    };
    own.clone().unwrap_or_else(|| default(side, topic, id))
}

fn default(side: Side, topic: &TopicName, topic_id: TopicId) -> Prefix {
    match side {
        Side::Rows | Side::Current => Prefix::default_of_rows(topic, topic_id),
        Side::Errors => Prefix::default_of_errors(topic, topic_id),
    }
}

/// Parses a prefix; `None` if this version of Klamm does not know its expressions.
fn parse(side: Side, prefix: &str) -> Option<Prefix> {
    match side {
        Side::Rows | Side::Current => Prefix::of_rows(prefix).ok(),
        Side::Errors => Prefix::of_errors(prefix).ok(),
    }
}

/// Parses a note; `None` if it belongs to the other side, or has an unknown prefix.
fn read(side: Side, note: &Value) -> Option<Prefix> {
    let prefix = note["prefix"].as_str()?;
    (note["of"] == side.name())
        .then(|| parse(side, prefix))
        .flatten()
}

/// Records the prefixes in a topic's settings, unless this broker has already done so.
pub(super) async fn remember(
    archive: &OpenArchive,
    partition: &Rc<ArchivedPartition>,
    settings: &TableSettings,
) -> Result<(), StoreError> {
    let prefixes = Side::OF_RECORDS.map(|side| setting(side, settings).to_owned());
    let known = &partition.local().prefixes;
    if *known.borrow() == prefixes {
        return Ok(());
    }
    let store = archive.store.clone();
    let topic_id = partition.topic_id();
    let new = prefixes.clone();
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
pub fn record<'a>(
    store: &'a dyn ObjectStore,
    topic_id: TopicId,
    prefixes: &'a [String; 2],
) -> BoxFuture<'a, Result<(), StoreError>> {
    Box::pin(async move {
        for (side, prefix) in Side::OF_RECORDS.into_iter().zip(prefixes) {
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
    })
}

/// The starts of the keys of all rows and of all errors that a topic may have, whatever its settings
/// were when they were written.
pub(super) async fn roots(
    store: &dyn ObjectStore,
    topic: &TopicName,
    topic_id: TopicId,
    settings: &TableSettings,
) -> Result<[Vec<String>; 2], TableError> {
    let notes = notes(store, topic_id).await?;
    Ok(Side::OF_RECORDS.map(|side| {
        let noted = notes.iter().filter_map(|note| read(side, note));
        // Brokers that did not record prefixes yet may have used the current one.
        let current = Some(setting(side, settings)).filter(|prefix| !prefix.is_empty());
        let current = current.and_then(|prefix| parse(side, prefix));
        let all = noted.chain(current).chain([default(side, topic, topic_id)]);
        all.map(|prefix| prefix.root()).collect()
    }))
}

/// The [`roots`] of both tables, none of which is within another one.
pub(crate) async fn all_roots(
    archive: &OpenArchive,
    partition: &ArchivedPartition,
) -> Result<Vec<String>, TableError> {
    roots_of(
        archive,
        partition.id().topic.clone(),
        partition.topic_id(),
        partition.config().table.clone(),
    )
    .await
}

/// Like [`all_roots`], for a topic that need not exist.
pub(crate) async fn roots_of(
    archive: &OpenArchive,
    topic: TopicName,
    topic_id: TopicId,
    settings: TableSettings,
) -> Result<Vec<String>, TableError> {
    let store = archive.store.clone();
    let [rows, errors] = archive
        .run(async move { roots(&*store, &topic, topic_id, &settings).await })
        .await?;
    Ok(outermost(rows.iter().chain(&errors))
        .into_iter()
        .map(str::to_owned)
        .collect())
}

/// Reads the notes of a topic. A damaged one is an error, because its prefix may have any number of rows.
async fn notes(store: &dyn ObjectStore, topic_id: TopicId) -> Result<Vec<Value>, TableError> {
    let mut notes = Vec::new();
    for key in list_keys(store, &layout::prefixes_of(topic_id), |_| true).await? {
        let parse = |note: &[u8]| {
            // The key has the note's checksum. An editor may have added a line break to a note that was restored.
            let is_intact = layout::prefix_key(topic_id, note.trim_ascii_end()) == key;
            json_object(note).filter(|_| is_intact)
        };
        match read_document(store, &key, NOTE_BYTES_MAX, parse).await? {
            Document::Found(note) => notes.push(note),
            Document::Absent => {}
            Document::Damaged => return Err(TableError::DamagedPrefixNote(key)),
        }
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
    let noted = notes.iter().filter_map(|note| read(side, note));
    let default = default(side, topic, topic_id);
    let mut places = Vec::new();
    for prefix in noted.chain([default]).filter(|prefix| prefix != current) {
        if let Some(since) = first_file(archive, &prefix, topic_id).await? {
            places.push(TablePrefix { prefix, since });
        }
    }
    Ok(places)
}

/// The prefixes that are not within another one, so that no file is listed twice.
pub(super) fn outermost<'a>(prefixes: impl Iterator<Item = &'a String>) -> Vec<&'a str> {
    let mut prefixes: Vec<_> = prefixes.map(String::as_str).collect();
    prefixes.sort_unstable();
    prefixes.dedup_by(|next, kept| next.starts_with(*kept));
    prefixes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_within_another_one_is_not_listed_again() {
        let check = |prefixes: &[&str], expected: &[&str]| {
            let prefixes: Vec<_> = prefixes.iter().map(|&prefix| prefix.to_owned()).collect();
            assert_eq!(outermost(prefixes.iter()), expected, "{prefixes:?}");
        };
        check(&["b/", "a/", "b/"], &["a/", "b/"]);
        check(&["a/errors/", "a/", "a-b/", "a/x/y/"], &["a-b/", "a/"]);
        check(&["tables/x/", "", "b/"], &[""]);
    }
}
