//! Writes the manifests and the manifest list of a new snapshot.
//!
//! Each attempt at a commit writes its own, so none of them can be used once the table has a snapshot
//! with their sequence number.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use crate::error::LakeError;
use crate::files::Files;
use crate::format::data_file::{DataFile, NewFile};
use crate::format::manifest::{self, Entry, Status};
use crate::format::manifest_list::{self, ManifestFile, SnapshotNumbers};
use crate::format::metadata::{ColumnChanges, DaySpec, Update};
use crate::version::{LiveFile, Version};

/// Files in a full manifest.
const MANIFEST_FILES: usize = 1000;
/// Manifests that are not full are joined when there are this many, because each query reads them all.
const SMALL_MANIFESTS_MAX: usize = 8;

/// The effect of a commit.
#[derive(Clone, Debug, Default)]
pub(crate) struct Change {
    pub(crate) added: Vec<NewFile>,
    pub(crate) columns: ColumnChanges,
    pub(crate) removal: Option<Removal>,
    pub(crate) properties: BTreeMap<String, String>,
    /// Whether all earlier snapshots are removed, except those of tags and other branches.
    pub(crate) ends_history: bool,
}

/// The files that the added ones replace.
#[derive(Clone, Debug)]
pub(crate) struct Removal {
    pub(crate) files: Vec<LiveFile>,
    /// The sequence number of the version in which they were found.
    pub(crate) found_in: i64,
    /// Whether the table has the same rows afterwards.
    pub(crate) keeps_rows: bool,
}

impl Change {
    #[must_use]
    pub(crate) fn setting(mut self, property: &str, value: impl ToString) -> Self {
        self.properties
            .insert(property.to_owned(), value.to_string());
        self
    }
}

/// Returns the commit, and the manifests of its snapshot. `None` if the files to remove have changed: one of
/// them is gone, or another engine may have deleted some of their rows.
pub(super) async fn write(
    files: &Files,
    base: &Version,
    change: Change,
) -> Result<Option<(Update, Vec<ManifestFile>)>, LakeError> {
    let (metadata, removal) = (&base.metadata, change.removal.as_ref());
    let is_later =
        |manifest: &ManifestFile| removal.is_some_and(|it| manifest.sequence > it.found_in);
    if base
        .manifests
        .iter()
        .any(|manifest| manifest.has_deletes && is_later(manifest))
    {
        return Ok(None);
    }
    let next = metadata.schema_for(
        change.added.iter().map(|file| &file.columns[..]),
        &change.columns,
    )?;
    let schema = next.json;
    let mut writer = ManifestWriter {
        files,
        schema: schema.as_ref().unwrap_or(metadata.schema()),
        spec: metadata.spec,
        snapshot: metadata.next_snapshot(files.host.random() as u64),
        entries: Vec::new(),
        manifests: Vec::new(),
    };
    let removed = removal.map_or(&[][..], |removal| &removal.files);
    if !writer.keep(&base.manifests, removed, is_later).await? {
        return Ok(None);
    }
    // Rewritten rows keep their age, so that they do not make their day look busy.
    let sequence = removed.iter().map(|file| file.entry.sequence).max();
    for new in &change.added {
        let entry = Entry {
            status: Status::Added,
            snapshot_id: writer.snapshot.id,
            sequence: sequence.unwrap_or(writer.snapshot.sequence),
            file_sequence: writer.snapshot.sequence,
            file: DataFile {
                path: files.folder.uri(&new.key),
                ..new.file.clone()
            },
        };
        writer.add(entry).await?;
    }
    writer.flush().await?;
    let ManifestWriter {
        schema: current,
        snapshot: numbers,
        manifests,
        ..
    } = writer;
    let key = files
        .folder
        .manifest_key(numbers.sequence, files.host.random());
    files
        .put(&key, manifest_list::write(&manifests, numbers))
        .await?;
    let now = files.host.now();
    let mut snapshot = json!({
        "snapshot-id": numbers.id, "sequence-number": numbers.sequence,
        "timestamp-ms": metadata.next_time(now), "schema-id": current["schema-id"],
        "manifest-list": files.folder.uri(&key), "summary": summary(base, &change, &manifests),
    });
    if let Some(parent_id) = numbers.parent_id {
        snapshot["parent-snapshot-id"] = parent_id.into();
    }
    let update = Update {
        schema,
        snapshot,
        properties: change
            .properties
            .into_iter()
            .chain(next.properties)
            .collect(),
        expired: match change.ends_history {
            true => metadata.all_removable(),
            false => metadata.expired(now),
        },
    };
    Ok(Some((update, manifests)))
}

/// Collects the manifests of a snapshot.
struct ManifestWriter<'a> {
    files: &'a Files,
    schema: &'a Value,
    spec: DaySpec,
    snapshot: SnapshotNumbers,
    /// Those of the next new manifest.
    entries: Vec<Entry>,
    manifests: Vec<ManifestFile>,
}

impl ManifestWriter<'_> {
    /// Takes over the files of the previous snapshot. Returns `false` unless all of `removed` are among
    /// them. These are in the manifests in which they were found, or in later ones.
    async fn keep(
        &mut self,
        previous: &[ManifestFile],
        removed: &[LiveFile],
        is_later: impl Fn(&ManifestFile) -> bool,
    ) -> Result<bool, LakeError> {
        let spec = self.spec;
        let is_own = |it: &ManifestFile| !it.has_deletes && it.spec_id == spec.id;
        let is_small =
            |it: &ManifestFile| is_own(it) && it.live_files() < MANIFEST_FILES as i64 / 2;
        let joins = previous.iter().filter(|it| is_small(it)).count() >= SMALL_MANIFESTS_MAX;
        let sources: BTreeSet<_> = removed.iter().map(|file| &*file.manifest).collect();
        let mut missing: BTreeSet<_> = removed.iter().map(|file| &*file.entry.file.path).collect();
        let (changed, unchanged): (Vec<_>, Vec<_>) = previous.iter().cloned().partition(|it| {
            joins && is_small(it) || is_own(it) && (is_later(it) || sources.contains(&*it.path))
        });
        self.manifests
            .extend(unchanged.into_iter().filter(|it| it.live_files() > 0));
        for some in changed.chunks(SMALL_MANIFESTS_MAX) {
            let read = |files: Files, it| async move { files.entries(&it, spec).await };
            for mut entry in self.files.for_all(some.to_vec(), read).await?.concat() {
                entry.status = Status::Existing;
                if missing.remove(&*entry.file.path) {
                    (entry.status, entry.snapshot_id) = (Status::Deleted, self.snapshot.id);
                }
                self.add(entry).await?;
            }
        }
        Ok(missing.is_empty())
    }

    async fn add(&mut self, entry: Entry) -> Result<(), LakeError> {
        self.entries.push(entry);
        match self.entries.len() < MANIFEST_FILES {
            true => Ok(()),
            false => self.flush().await,
        }
    }

    async fn flush(&mut self) -> Result<(), LakeError> {
        let (files, entries) = (self.files, std::mem::take(&mut self.entries));
        if entries.is_empty() {
            return Ok(());
        }
        let key = files
            .folder
            .manifest_key(self.snapshot.sequence, files.host.random());
        let content = manifest::write(&entries, self.schema, &self.spec);
        let uri = files.folder.uri(&key);
        self.manifests.push(ManifestFile::of(
            uri,
            content.len(),
            self.spec.id,
            self.snapshot,
            &entries,
        ));
        Ok(files.put(&key, content).await?)
    }
}

/// The figures that engines show, and use to plan queries.
fn summary(base: &Version, change: &Change, manifests: &[ManifestFile]) -> Value {
    let operation = match &change.removal {
        None => "append",
        Some(removal) if removal.keeps_rows => "replace",
        Some(_) => "overwrite",
    };
    let mut summary = json!({"operation": operation});
    let mut set = |name: &str, number: u64| summary[name] = number.to_string().into();
    let added: Vec<_> = change.added.iter().map(|new| &new.file).collect();
    let removed = change.removal.iter().flat_map(|removal| &removal.files);
    let removed: Vec<_> = removed.map(LiveFile::file).collect();
    for (verb, files) in [("added", &added), ("deleted", &removed)] {
        if !files.is_empty() {
            set(&format!("{verb}-data-files"), files.len() as u64);
            set(
                &format!("{verb}-records"),
                files.iter().map(|file| file.rows).sum(),
            );
        }
    }
    let of_data = || manifests.iter().filter(|manifest| !manifest.has_deletes);
    set(
        "total-data-files",
        of_data().map(|it| it.live_files().unsigned_abs()).sum(),
    );
    set(
        "total-records",
        of_data().map(|it| it.live_rows().unsigned_abs()).sum(),
    );
    let before = |name: &str| match base.metadata.snapshot() {
        Some(parent) => parent.summary()[name].as_str()?.parse::<u64>().ok(),
        None => Some(0),
    };
    let [more, less] =
        [added, removed].map(|files| files.iter().map(|file| file.bytes).sum::<u64>());
    if let Some(bytes) = before("total-files-size") {
        set(
            "total-files-size",
            bytes.saturating_add(more).saturating_sub(less),
        );
    }
    for name in [
        "total-delete-files",
        "total-position-deletes",
        "total-equality-deletes",
    ] {
        before(name).into_iter().for_each(|same| set(name, same));
    }
    summary
}
