//! Groups the files of a table by the plans that they belong to.

use std::collections::BTreeMap;
use std::rc::Rc;

use futures_util::future::BoxFuture;
use klamm_metadata::TableSettings;
use klamm_model::{PartitionIndex, TopicId, TopicName};
use klamm_table::TableFileName;
use klamm_tiering::{ObjectKey, ObjectName, ObjectStore, layout, list_keys};

use super::error::TableError;
use super::places::{self, outermost};
use crate::state::{ArchivedPartition, OpenArchive};

/// The plans of one partition, in order.
pub type Plans = BTreeMap<ObjectName, PlanFiles>;

/// The files of one plan.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PlanFiles {
    /// Files of the plan's rows and errors.
    pub own: Vec<ObjectKey>,
    /// Those of `own` that may contain errors. If the prefix of errors contains that of rows, these
    /// are all files.
    pub(crate) errors: Vec<ObjectKey>,
    /// Files of rows that were errors at first.
    pub(crate) redriven: Vec<ObjectKey>,
    /// The highest number of an attempt that turned errors into rows.
    attempts: u32,
}

impl PlanFiles {
    /// Returns the files that may contain errors, each with the number of its next attempt. The
    /// numbers differ, because rows from several of these files may belong in the same folder.
    pub(super) fn next_attempts(&self) -> impl Iterator<Item = (u32, &ObjectKey)> {
        (self.attempts + 1..).zip(&self.errors)
    }

    /// Returns the keys of all files.
    pub fn into_all(self) -> impl Iterator<Item = ObjectKey> {
        self.own.into_iter().chain(self.redriven)
    }
}

/// Returns the table files of this partition's topic; empty if `partition` is `None`.
pub(crate) async fn plans_of(
    archive: &OpenArchive,
    partition: Option<&Rc<ArchivedPartition>>,
) -> Result<BTreeMap<PartitionIndex, Plans>, TableError> {
    let Some(partition) = partition else {
        return Ok(BTreeMap::new());
    };
    let topic = partition.id().topic.clone();
    let topic_id = partition.topic_id();
    let store = archive.store.clone();
    let config = partition.config();
    let settings = config.table.clone();
    let listed = archive.run(async move { plans(&*store, &topic, topic_id, &settings).await });
    listed.await
}

/// Lists the files of a topic's table, under all prefixes that it ever had.
///
/// # Errors
///
/// If the store cannot list them, or the note of a prefix is damaged.
pub fn plans<'a>(
    store: &'a dyn ObjectStore,
    topic: &'a TopicName,
    topic_id: TopicId,
    settings: &'a TableSettings,
) -> BoxFuture<'a, Result<BTreeMap<PartitionIndex, Plans>, TableError>> {
    Box::pin(async move {
        let [rows, errors] = places::roots(store, topic, topic_id, settings).await?;
        let id = topic_id.to_string();
        let lake = klamm_lake::folder_of(topic, topic_id);
        let mut found: BTreeMap<PartitionIndex, Plans> = BTreeMap::new();
        for root in outermost(rows.iter().chain(&errors)) {
            for key in list_keys(store, root, |_| true).await? {
                // A prefix may contain the default folders of other topics, what a recovery has moved away,
                // and the topic's Iceberg tables.
                let is_own = key.as_str().contains(&id)
                    && !layout::is_lost(&key)
                    && !key.as_str().starts_with(&lake);
                let Some(name) = TableFileName::of(&key, topic_id).filter(|_| is_own) else {
                    continue;
                };
                let plans = found.entry(name.partition).or_default();
                let files = plans.entry(name.plan).or_default();
                files.attempts = files.attempts.max(name.attempt);
                if name.attempt > 0 {
                    files.redriven.push(key);
                    continue;
                }
                if errors.iter().any(|root| key.as_str().starts_with(root)) {
                    files.errors.push(key.clone());
                }
                files.own.push(key);
            }
        }
        Ok(found)
    })
}

/// Largest file of a table.
pub(crate) const FILE_BYTES_MAX: u64 = 4 << 30;
