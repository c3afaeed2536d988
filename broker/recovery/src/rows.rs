//! Determines how far each partition's table reaches, so that no record becomes a row twice and the rows of
//! lost records are kept.
//!
//! A *plan* turns a range of offsets into one or more table files. A partition's last plan may have been
//! interrupted, so that only some of its files exist:
//!
//! - If the archive has none of the plan's records, the files stay in the table.
//! - Otherwise the archived records are converted again, and the files are moved to `lost/`. They are not
//!   deleted, because they may hold the only copy of later records.
//!
//! An Iceberg table ends at the offset up to which the archive has row counts, or one plan earlier. The
//! partitions' leaders determine which, so a recovery does not need the catalogue.

use std::sync::Arc;

use klamm_archive::table::{Plans, counts, cut_plans, orphans, plans};
use klamm_metadata::TopicConfig;
use klamm_model::{LeaderEpoch, PartitionIndex};
use klamm_storage::GroupId;
use klamm_table::{PlanNote, TableFileName};
use klamm_tiering::tasks::spawn_in;
use klamm_tiering::{Document, ObjectKey, ObjectName, ObjectStore, StoreError, layout};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

use super::RecoveryError;
use super::survey::{CONCURRENT_LOOKUPS_MAX, SurveyedTopic, TableProgress};

/// Maximum number of bytes to read from a file.
const BYTES_MAX: u64 = 4 << 30;

/// A placeholder for the number of an Iceberg table's plans, until the leader reads it from the table.
const RECOVERED_PLANS: u64 = 1;

/// The files of interrupted plans.
#[derive(Clone, Debug, Default)]
pub(super) struct UnfinishedFiles {
    /// Files to move out of the table.
    pub(super) moved: Vec<ObjectKey>,
    kept: Vec<KeptPlan>,
}

/// An interrupted plan whose files stay in the table.
#[derive(Clone, Copy, Debug)]
struct KeptPlan {
    group: GroupId,
    plan: ObjectName,
    /// The number of the plan's files that were written.
    file_count: usize,
}

/// Finds the end of each partition's table. This includes disabled tables, which may be enabled again. Returns
/// warnings about ends that are unknown.
pub(super) async fn find_rows(
    store: &Arc<dyn ObjectStore>,
    topics: &mut [SurveyedTopic],
    defaults: &TopicConfig,
) -> Result<Vec<String>, RecoveryError> {
    let mut warnings = Vec::new();
    let permits = Arc::new(Semaphore::new(CONCURRENT_LOOKUPS_MAX));
    let mut lookups = JoinSet::new();
    for (number, topic) in topics.iter().enumerate() {
        let settings = defaults.with(&topic.configs).table;
        let name = topic.name.clone();
        let id = topic.id;
        let store = store.clone();
        let permits = permits.clone();
        spawn_in(&mut lookups, async move {
            let _permit = permits.acquire().await;
            (number, plans(&*store, &name, id, &settings).await)
        });
    }
    while let Some(joined) = lookups.join_next().await {
        let (number, partition_plans) = joined.expect("nothing there panics");
        let topic = &mut topics[number];
        let mut partition_plans = partition_plans?;
        if defaults.with(&topic.configs).table.is_iceberg {
            warnings.extend(find_iceberg_ends(&**store, topic).await?);
            let is_counted = |index: i32| {
                topic
                    .partitions
                    .get(index as usize)
                    .is_some_and(|partition| partition.rows.is_some())
            };
            partition_plans.retain(|index, _| !is_counted(index.0));
        }
        for (index, plans) in partition_plans {
            find_table_end(&**store, topic, index, plans).await?;
        }
    }
    // The lookups end in any order.
    warnings.sort();
    Ok(warnings)
}

/// Sets the end of each partition's Iceberg table from the row counts in the archive. Returns a warning for each
/// partition whose counts are damaged: they must not prevent the recovery of its records.
async fn find_iceberg_ends(
    store: &dyn ObjectStore,
    topic: &mut SurveyedTopic,
) -> Result<Vec<String>, StoreError> {
    let mut warnings = Vec::new();
    for (index, partition) in (0..).zip(&mut topic.partitions) {
        let group = GroupId {
            topic_id: topic.id,
            partition: PartitionIndex(index),
        };
        match counts::counted_end(store, group).await? {
            Document::Found(end) => {
                partition.skip_to(end);
                partition.rows = Some(TableProgress {
                    end,
                    plans: RECOVERED_PLANS,
                    epoch: LeaderEpoch(0),
                });
            }
            Document::Absent => {}
            Document::Damaged => warnings.push(format!(
                "{} is damaged, so it is unknown where the table of {}-{index} ends: new records may get the offsets of \
                 lost ones whose rows are in the table",
                layout::counts_key(group.topic_id, group.partition),
                topic.name,
            )),
        }
    }
    Ok(warnings)
}

/// Sets the end of a partition's table from its last plan, and decides about the files of an interrupted
/// plan.
async fn find_table_end(
    store: &dyn ObjectStore,
    topic: &mut SurveyedTopic,
    index: PartitionIndex,
    mut plans: Plans,
) -> Result<(), StoreError> {
    let number = usize::try_from(index.0).unwrap_or(usize::MAX);
    let Some(partition) = topic.partitions.get_mut(number) else {
        return Ok(());
    };
    if let Some(last) = plans.last_entry() {
        let plan = *last.key();
        // Rows with these offsets may exist even if the plan is incomplete, so new records must not reuse
        // them.
        partition.skip_to(plan.end());
        let group = GroupId {
            topic_id: topic.id,
            partition: index,
        };
        let file_count = last.get().own.len();
        // An earlier recovery may have decided to keep the files. Since then, the archive contains
        // a gap in the place of the lost records.
        let noted = cut_plans::noted(store, group, &plan).await?;
        let is_kept = noted == Document::Found(file_count as u64);
        if !is_kept && !is_plan_complete(store, &last.get().own).await? {
            if partition.has_records_from(plan.base()) {
                topic.unfinished.moved.extend(last.remove().into_all());
            } else {
                topic.unfinished.kept.push(KeptPlan {
                    group,
                    plan,
                    file_count,
                });
            }
        }
    }
    partition.rows = plans.last_key_value().map(|(last, _)| TableProgress {
        end: last.end(),
        plans: last.plan(),
        epoch: last.epoch(),
    });
    Ok(())
}

/// Whether all files of a plan exist. Each file records how many files its plan has.
async fn is_plan_complete(
    store: &dyn ObjectStore,
    files: &[ObjectKey],
) -> Result<bool, StoreError> {
    let Some(first) = files.first() else {
        return Ok(false);
    };
    let content = store.get_range(first, 0..BYTES_MAX).await?;
    let note = PlanNote::of_file(&content);
    Ok(note.is_some_and(|note| note.files == files.len() as u64))
}

impl UnfinishedFiles {
    /// The interrupted plans of all these topics.
    pub(super) fn of(topics: &[SurveyedTopic]) -> Self {
        let mut all = Self::default();
        for topic in topics {
            all.moved.extend_from_slice(&topic.unfinished.moved);
            all.kept.extend_from_slice(&topic.unfinished.kept);
        }
        all
    }

    /// The part that concerns one partition.
    pub(super) fn of_partition(&self, group: GroupId) -> Self {
        let is_own = |file: &&ObjectKey| {
            TableFileName::of(file, group.topic_id)
                .is_some_and(|name| name.partition == group.partition)
        };
        let kept = self.kept.iter().filter(|plan| plan.group == group);
        Self {
            moved: self.moved.iter().filter(is_own).cloned().collect(),
            kept: kept.copied().collect(),
        }
    }

    /// Applies the survey's decisions to the archive: records which plans stay incomplete, and moves the
    /// files of the other plans to `lost/`.
    pub(super) async fn clean_up(self, store: &dyn ObjectStore) -> Result<(), RecoveryError> {
        for kept in &self.kept {
            cut_plans::note(store, kept.group, &kept.plan, kept.file_count).await?;
        }
        for file in self.moved {
            let new_key = orphans::move_to_lost(store, &file).await?;
            tracing::warn!(%file, moved_to = %new_key,
                "moved a file of an interrupted plan out of its table: archived records become rows \
                 again, but rows of lost records are only in this file");
        }
        Ok(())
    }
}
