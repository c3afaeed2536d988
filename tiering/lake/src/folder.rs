//! The keys of a table's files, and their URIs.
//!
//! ```text
//! iceberg/<topic>/<topic id>/<table>/
//!   data/dt=YYYY-MM-DD/p<partition>-<lo>-<hi>-<epoch>-<plan>-<topic id>.parquet   written for a plan
//!   data/dt=YYYY-MM-DD/r<generation>-<random>.parquet                             made from other files
//!   metadata/s<sequence number>-<random>.avro                                     manifests and their lists
//!   metadata/<version>-<random>.metadata.json
//!   metadata/version-hint.text                                      the current one, if there is no catalogue
//! schemas/iceberg/<topic id>/<table>                                the catalogue that has the table
//! schemas/iceberg/<topic id>/<table>.committed                      a recent version in that catalogue
//! schemas/iceberg/<topic id>/<table>.foreign                        the files of engines that an erasure may delete
//! schemas/iceberg/<topic id>/rows.pending                           the files that an erasure still has to delete
//! ```
//! The table is `rows`, `errors` or `current`. A file with rows of several days, and any file of a current table, is in `data/mixed`. A plan with further partition fields has numbered folders
//! within each day.
//!
//! The number in each name tells whether a file that no snapshot has can still become part of the table.

use klamm_model::{PartitionIndex, TopicId, TopicName};
use klamm_table::TableFileName;
use klamm_tiering::{Crc64Nvme, ObjectKey};
use serde::{Deserialize, Serialize};

use crate::error::LakeError;

pub(crate) const METADATA_ENDING: &str = ".metadata.json";

/// Selects one of a topic's tables.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Side {
    /// The records that became rows.
    Rows,
    /// The records that could not be converted.
    Errors,
    /// The latest row of each key.
    Current,
}

impl Side {
    /// All tables that a topic can have.
    pub const ALL: [Self; 3] = [Self::Rows, Self::Errors, Self::Current];
    /// The tables that every topic has. Each record is in one of them.
    pub const OF_RECORDS: [Self; 2] = [Self::Rows, Self::Errors];

    /// The usual name of a topic's table.
    pub fn table_name(self, topic: &TopicName) -> String {
        let name = klamm_table::table_name(topic);
        match self {
            Self::Rows => name,
            Self::Errors => format!("{name}_errors"),
            Self::Current => format!("{name}_current"),
        }
    }

    /// `rows`, `errors` or `current`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Rows => "rows",
            Self::Errors => "errors",
            Self::Current => "current",
        }
    }
}

/// The prefix for the files of plans, in the syntax of `klamm.table.prefix`.
pub fn data_prefix(topic: &TopicName, topic_id: TopicId, side: Side) -> String {
    format!(
        "{}data/dt=!{{timestamp:yyyy-MM-dd}}/",
        root(topic, topic_id, side)
    )
}

/// The key prefix of all tables of a topic.
pub fn folder_of(topic: &TopicName, topic_id: TopicId) -> String {
    format!("iceberg/{topic}/{topic_id}/")
}

fn root(topic: &TopicName, topic_id: TopicId, side: Side) -> String {
    format!("{}{}/", folder_of(topic, topic_id), side.name())
}

/// The folder of one table.
#[derive(Clone, Debug)]
pub(crate) struct Folder {
    /// The URI of the archive, with a slash at the end.
    archive: String,
    /// The start of all keys, with a slash at the end.
    pub(crate) root: String,
    pub(crate) topic_id: TopicId,
    pub(crate) side: Side,
}

/// The origin of a file that Klamm has written, according to its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FileOrigin {
    Plan(PartitionIndex, u64),
    Rewritten { generation: u64 },
    Manifest { sequence: i64 },
    Metadata { version: u64 },
}

impl Folder {
    pub(crate) fn new(archive: &str, topic: &TopicName, topic_id: TopicId, side: Side) -> Self {
        Self {
            archive: format!("{}/", archive.trim_end_matches('/')),
            root: root(topic, topic_id, side),
            topic_id,
            side,
        }
    }

    /// The table's `location`.
    pub(crate) fn location(&self) -> String {
        format!("{}{}", self.archive, self.root.trim_end_matches('/'))
    }

    pub(crate) fn uri(&self, key: &ObjectKey) -> String {
        format!("{}{key}", self.archive)
    }

    /// The key of a URI in the archive. Engines spell schemes differently: `s3a://`, `file:/`, or none.
    pub(crate) fn key_of(&self, uri: &str) -> Result<ObjectKey, LakeError> {
        fn path(uri: &str) -> &str {
            let scheme = uri
                .split_once(":/")
                .filter(|(scheme, _)| !scheme.contains('/'));
            scheme.map_or(uri, |(_, path)| path).trim_start_matches('/')
        }
        let key = path(uri).strip_prefix(path(&self.archive));
        let key = key.and_then(|key| ObjectKey::new(key).ok());
        key.ok_or_else(|| LakeError::OutsideArchive(uri.to_owned()))
    }

    /// Whether a URI is that of a file in this folder.
    pub(crate) fn contains(&self, uri: &str) -> bool {
        self.key_of(uri)
            .is_ok_and(|key| key.as_str().starts_with(&self.root))
    }

    /// This folder in the archive that a URI names, if that is another one. The archive was then copied from there.
    pub(crate) fn original(&self, uri: &str) -> Option<Self> {
        // A table's location has no slash at the end.
        let uri = format!("{}/", uri.trim_end_matches('/'));
        let (archive, _) = uri.split_once(&format!("/{}", self.root))?;
        let original = Self {
            archive: format!("{archive}/"),
            ..self.clone()
        };
        (!self.contains(&original.uri(&self.hint_key()))).then_some(original)
    }

    /// The URI in this archive of a file of this folder, even if `uri` names the archive from which it was copied.
    pub(crate) fn uri_of_copy(&self, uri: &str) -> String {
        let original = self.original(uri);
        let key = original.and_then(|original| original.key_of(uri).ok());
        key.map_or(uri.to_owned(), |key| self.uri(&key))
    }

    pub(crate) fn rewritten_key(
        &self,
        day: Option<i32>,
        generation: u64,
        random: u128,
    ) -> ObjectKey {
        let day = day.and_then(chrono::NaiveDate::from_epoch_days);
        let folder = day.map_or("mixed".to_owned(), |day| format!("dt={day}"));
        self.key(&format!(
            "data/{folder}/r{generation}-{random:032x}.parquet"
        ))
    }

    /// The key for the copy of a plan's file from a table in folders. It keeps the name, which tells whether it can still be
    /// listed. A plan's files have the same name, so each gets a folder.
    pub(crate) fn imported_key(&self, original: &ObjectKey) -> ObjectKey {
        let original = original.as_str();
        let name = original.rsplit('/').next().unwrap_or(original);
        let folder = Crc64Nvme::of(original.as_bytes()).0;
        self.key(&format!("data/mixed/{folder:016x}/{name}"))
    }

    pub(crate) fn deletion_vectors_key(&self, random: u128) -> ObjectKey {
        self.key(&format!("data/mixed/{random:032x}-deletes.puffin"))
    }

    pub(crate) fn manifest_key(&self, sequence: i64, random: u128) -> ObjectKey {
        self.key(&format!("metadata/s{sequence}-{random:032x}.avro"))
    }

    pub(crate) fn metadata_key(&self, version: u64, random: u128) -> ObjectKey {
        self.key(&format!(
            "metadata/{version:05}-{}{METADATA_ENDING}",
            uuid(random)
        ))
    }

    /// The key of the current metadata's name, where DuckDB and pyiceberg look for it.
    pub(crate) fn hint_key(&self) -> ObjectKey {
        self.key("metadata/version-hint.text")
    }

    /// The key of the catalogue's name. It is outside the folder, which other engines may clean up.
    pub(crate) fn catalog_note_key(&self) -> ObjectKey {
        let key = format!("schemas/iceberg/{}/{}", self.topic_id, self.side.name());
        ObjectKey::new(&key).expect("it is short")
    }

    /// The key of the URI of metadata that the catalogue has had.
    pub(crate) fn committed_key(&self) -> ObjectKey {
        ObjectKey::new(&format!("{}.committed", self.catalog_note_key())).expect("it is short")
    }

    /// The key of the hashes of other engines' files that the table has had.
    pub(crate) fn foreign_files_key(&self) -> ObjectKey {
        ObjectKey::new(&format!("{}.foreign", self.catalog_note_key())).expect("it is short")
    }

    /// The key of the list of files that an erasure still has to delete.
    pub(crate) fn pending_key(&self) -> ObjectKey {
        ObjectKey::new(&format!("{}.pending", self.catalog_note_key())).expect("it is short")
    }

    /// The key prefix of all metadata files and manifests.
    pub(crate) fn metadata_prefix(&self) -> String {
        format!("{}metadata/", self.root)
    }

    fn key(&self, rest: &str) -> ObjectKey {
        ObjectKey::new(&format!("{}{rest}", self.root))
            .expect("a topic's name has 249 bytes at most")
    }

    /// Parses the name of a file; `None` for those of other programs and other topics.
    pub(crate) fn origin(&self, key: &ObjectKey) -> Option<FileOrigin> {
        if !key.as_str().contains(&self.topic_id.to_string()) {
            return None;
        }
        if let Some(name) = TableFileName::of(key, self.topic_id) {
            return Some(FileOrigin::Plan(name.partition, name.plan.plan()));
        }
        let (_, name) = key.as_str().strip_prefix(&self.root)?.rsplit_once('/')?;
        let (number, _) = name.split_once('-')?;
        match number.split_at_checked(1)? {
            ("r", number) => number
                .parse()
                .ok()
                .map(|generation| FileOrigin::Rewritten { generation }),
            ("s", number) => number
                .parse()
                .ok()
                .map(|sequence| FileOrigin::Manifest { sequence }),
            _ => version_of(name).map(|version| FileOrigin::Metadata { version }),
        }
    }
}

/// The number in the name of a metadata file. Other engines continue it.
pub(crate) fn version_of(uri: &str) -> Option<u64> {
    let name = uri.rsplit('/').next()?.strip_suffix(METADATA_ENDING)?;
    name.split_once('-')?.0.parse().ok()
}

/// The checksum of a key, which takes a twentieth of its space.
pub(crate) type KeyHash = u64;

pub(crate) fn hash(key: &ObjectKey) -> KeyHash {
    Crc64Nvme::of(key.as_str().as_bytes()).0
}

/// A random number as a UUID of version 4.
pub(crate) fn uuid(random: u128) -> String {
    let hex = format!(
        "{:032x}",
        random & !(0xf << 76 | 0x3 << 62) | 0x4 << 76 | 0x2 << 62
    );
    [
        &hex[..8],
        &hex[8..12],
        &hex[12..16],
        &hex[16..20],
        &hex[20..],
    ]
    .join("-")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn folder(archive: &str) -> Folder {
        let topic = TopicName::new("orders").unwrap();
        Folder::new(archive, &topic, TopicId::from_bytes([1; 16]), Side::Rows)
    }

    #[test]
    fn uris_may_be_spelled_as_other_engines_do() {
        let check = |archive, uri, expected: Option<&str>| {
            let key = folder(archive).key_of(uri).ok();
            assert_eq!(key.as_ref().map(ObjectKey::as_str), expected, "{uri}");
        };
        check("s3://b/k", "s3a://b/k/x/y", Some("x/y"));
        check("s3://b/", "s3://b/x", Some("x"));
        check("file:///d", "file:/d/x", Some("x"));
        check("file:///d", "/d/x", Some("x"));
        check("s3://b/k", "s3://b/k2/x", None);
        check("file:///d", "file:///d/../x", None);
    }

    #[test]
    fn a_uri_shows_whether_the_archive_is_a_copy() {
        let check = |original: &str, copy: &str, is_copy: bool| {
            let original = folder(original);
            let copy = folder(copy);
            assert_eq!(copy.original(&original.location()).is_some(), is_copy);
            let uri = copy.uri_of_copy(&original.uri(&original.hint_key()));
            assert_eq!(copy.key_of(&uri), Ok(copy.hint_key()));
        };
        check("s3://b/k", "s3://other/k", true);
        check("s3://b/k", "s3://b", true);
        check("s3://b", "s3://b/k", true);
        check("file:///d", "s3://b", true);
        check("s3a://b/k", "s3://b/k", false);
    }

    #[test]
    fn names_say_where_a_file_comes_from() {
        let folder = folder("s3://b");
        let check = |key: ObjectKey, expected| assert_eq!(folder.origin(&key), expected, "{key}");
        check(
            folder.rewritten_key(Some(1), 7, 1),
            Some(FileOrigin::Rewritten { generation: 7 }),
        );
        check(
            folder.manifest_key(8, 1),
            Some(FileOrigin::Manifest { sequence: 8 }),
        );
        check(
            folder.metadata_key(9, 1),
            Some(FileOrigin::Metadata { version: 9 }),
        );
        check(folder.hint_key(), None);
        check(
            folder.key("data/dt=2026-12-29/00000-0-of-spark.parquet"),
            None,
        );
        check(folder.key("metadata/snap-1-0-of-spark.avro"), None);
    }
}
