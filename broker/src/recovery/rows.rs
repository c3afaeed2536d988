//! Finds out which records are rows of a table already: none may become a row twice, and rows whose
//! records are lost are kept.
//!
//! The last plan of a partition may have been interrupted. What happens to its files depends on the
//! archive:
//!
//! - If it has none of the plan's records, they stay in the table.
//! - Otherwise these records become rows again, and the files are moved to `lost/`. They are not
//!   deleted, because later records may exist only there.
//!
//! An Iceberg table ends where its counts do, or one plan earlier. Its leaders find that out, so a recovery
//! does not need its catalogue.

use std::sync::Arc;

use klamm_archive::table::{Plans, counts, cut_plans, orphans, plans};
use klamm_metadata::TopicConfig;
use klamm_model::{LeaderEpoch, PartitionIndex};
use klamm_storage::GroupId;
use klamm_table::{PlanNote, TableFileName};
use klamm_tiering::{ObjectKey, ObjectName, ObjectStore, StoreError};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

use super::RecoveryError;
use super::survey::{AT_ONCE, FoundRows, FoundTopic};

/// Maximum number of bytes to read from a file.
const BYTES_MAX: u64 = 4 << 30;

/// Stands for the number of an Iceberg table's plans, until its leaders have read it from the table.
const RECOVERED_PLANS: u64 = 1;

/// The files of interrupted plans.
#[derive(Clone, Debug, Default)]
pub(super) struct UnfinishedFiles {
    /// Files to move out of the table.
    pub(super) moved: Vec<ObjectKey>,
    /// Plans whose files stay in the table, and the number of these files.
    cut: Vec<(GroupId, ObjectName, usize)>,
}

/// Finds the end of each partition's table. Topics whose table is disabled are no exception: it may
/// be enabled again.
pub(super) async fn find_rows(
    store: &Arc<dyn ObjectStore>,
    topics: &mut [FoundTopic],
    defaults: &TopicConfig,
) -> Result<(), RecoveryError> {
    let turns = Arc::new(Semaphore::new(AT_ONCE));
    let mut looking = JoinSet::new();
    for (number, topic) in topics.iter().enumerate() {
        let settings = defaults.with(&topic.configs).table;
        let (name, id) = (topic.name.clone(), topic.id);
        let (store, turns) = (store.clone(), turns.clone());
        looking.spawn(async move {
            let _turn = turns.acquire().await;
            (number, plans(&*store, &name, id, &settings).await)
        });
    }
    while let Some(looked) = looking.join_next().await {
        let (number, found) = looked.expect("nothing there panics");
        let (topic, mut found) = (&mut topics[number], found?);
        if defaults.with(&topic.configs).table.is_iceberg {
            note_counts(&**store, topic).await?;
            let is_counted = |index: i32| {
                topic
                    .partitions
                    .get(index as usize)
                    .is_some_and(|it| it.rows.is_some())
            };
            found.retain(|index, _| !is_counted(index.0));
        }
        for (index, plans) in found {
            note_plans(&**store, topic, index, plans).await?;
        }
    }
    Ok(())
}

/// Notes how far the partitions of an Iceberg table were counted.
async fn note_counts(store: &dyn ObjectStore, topic: &mut FoundTopic) -> Result<(), StoreError> {
    for (index, partition) in (0..).zip(&mut topic.partitions) {
        let group = GroupId {
            topic_id: topic.id,
            partition: PartitionIndex(index),
        };
        if let Some(end) = counts::counted_end(store, group).await? {
            partition.skip_to(end);
            partition.rows = Some(FoundRows {
                end,
                plans: RECOVERED_PLANS,
                epoch: LeaderEpoch(0),
            });
        }
    }
    Ok(())
}

/// Notes the plans of a partition that were carried out, and what to do about an interrupted one.
async fn note_plans(
    store: &dyn ObjectStore,
    topic: &mut FoundTopic,
    index: PartitionIndex,
    mut plans: Plans,
) -> Result<(), StoreError> {
    let number = usize::try_from(index.0).unwrap_or(usize::MAX);
    let Some(partition) = topic.partitions.get_mut(number) else {
        return Ok(());
    };
    if let Some(last) = plans.last_entry() {
        let plan = *last.key();
        partition.skip_to(plan.end());
        let group = GroupId {
            topic_id: topic.id,
            partition: index,
        };
        let files = last.get().own.len();
        // An earlier recovery may have decided to keep the files. Since then, the archive contains
        // a gap in the place of the lost records.
        let is_kept = cut_plans::noted(store, group, &plan).await? == Some(files as u64);
        if !is_kept && !is_whole(store, &last.get().own).await? {
            if partition.has_records_from(plan.base()) {
                topic.unfinished.moved.extend(last.remove().into_all());
            } else {
                topic.unfinished.cut.push((group, plan, files));
            }
        }
    }
    partition.rows = plans.last_key_value().map(|(last, _)| FoundRows {
        end: last.end(),
        plans: last.plan(),
        epoch: last.epoch(),
    });
    Ok(())
}

/// Whether all files of a plan exist.
async fn is_whole(store: &dyn ObjectStore, files: &[ObjectKey]) -> Result<bool, StoreError> {
    let Some(first) = files.first() else {
        return Ok(false);
    };
    let content = store.get_range(first, 0..BYTES_MAX).await?;
    let note = PlanNote::of_file(&content);
    Ok(note.is_some_and(|note| note.files == files.len() as u64))
}

impl UnfinishedFiles {
    /// The interrupted plans of all these topics.
    pub(super) fn of(topics: &[FoundTopic]) -> Self {
        let mut all = Self::default();
        for topic in topics {
            all.moved.extend_from_slice(&topic.unfinished.moved);
            all.cut.extend_from_slice(&topic.unfinished.cut);
        }
        all
    }

    /// The part that concerns one partition.
    pub(super) fn of_partition(&self, group: GroupId) -> Self {
        let is_own = |file: &&ObjectKey| {
            TableFileName::of(file, group.topic_id)
                .is_some_and(|name| name.partition == group.partition)
        };
        let cut = self.cut.iter().filter(|(of, ..)| *of == group);
        Self {
            moved: self.moved.iter().filter(is_own).cloned().collect(),
            cut: cut.copied().collect(),
        }
    }

    /// Moves the files, and notes which plans stay incomplete.
    pub(super) async fn settle(self, store: &dyn ObjectStore) -> Result<(), RecoveryError> {
        for (group, plan, files) in &self.cut {
            cut_plans::note(store, *group, plan, *files).await?;
        }
        for file in self.moved {
            let place = orphans::move_to_lost(store, &file).await;
            let place = place.map_err(|error| RecoveryError::Open(error.to_string()))?;
            tracing::warn!(%file, moved_to = %place,
                "moved a file of an interrupted plan out of its table: archived records become rows \
                 again, but rows of lost records are only in this file");
        }
        Ok(())
    }
}
