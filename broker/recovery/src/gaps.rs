//! Deals with missing and outdated objects. A copy of a bucket that lags has both, because S3 replicates objects in any
//! order.

use std::collections::BTreeMap;
use std::sync::Arc;

use klamm_model::{Offset, PartitionIndex};
use klamm_storage::GroupId;
use klamm_tiering::layout::ArchiveKey;
use klamm_tiering::{ArchiveOwner, ObjectStore, StoreError, founder_of_archive, layout, list_each};

use super::survey::{SurveyedPartition, SurveyedTopic};
use super::{Recovery, RecoveryError};

/// Adds the partitions that have a manifest, but are newer than the list of topics. Returns a warning for each such topic.
///
/// Otherwise their records would be left out, and their offsets would be used again when the partitions are added again.
pub(super) async fn add_unlisted_partitions(
    store: &dyn ObjectStore,
    topics: &mut [SurveyedTopic],
) -> Result<Vec<String>, StoreError> {
    let mut counts = BTreeMap::new();
    let listing = list_each(store, layout::MANIFESTS_PREFIX, |object| {
        if let Some(ArchiveKey::Head(group)) = ArchiveKey::parse(&object.key) {
            let count = counts.entry(group.topic_id).or_insert(0);
            *count = usize::max(*count, group.partition.0.unsigned_abs() as usize + 1);
        }
    });
    listing.await?;
    let mut warnings = Vec::new();
    // A mirror gets its further partitions from its source, together with their starts.
    for topic in topics.iter_mut().filter(|topic| topic.link.is_none()) {
        let listed_count = topic.partitions.len();
        if let Some(&count) = counts.get(&topic.id).filter(|count| **count > listed_count) {
            topic.partitions.resize(count, SurveyedPartition::EMPTY);
            warnings.push(format!(
                "{} gets {count} partitions, because the archive has their records; its list of topics names only {listed_count}",
                topic.name
            ));
        }
    }
    Ok(warnings)
}

/// One sentence for each gap.
pub(super) fn warnings(topics: &[SurveyedTopic]) -> Vec<String> {
    let mut warnings = Vec::new();
    for topic in topics {
        for (index, partition) in topic.partitions.iter().enumerate() {
            let name = &topic.name;
            let unlisted = partition
                .records
                .as_ref()
                .filter(|records| records.lacks_manifest);
            if unlisted.is_some_and(|records| records.range.start > Offset::ZERO) {
                warnings.push(format!(
                    "the archive lacks the manifest of {name}-{index}, so records before offset {} may be missing",
                    partition.start()
                ));
            }
            warnings.extend(partition.gaps().iter().map(|gap| {
                format!(
                    "the archive lacks the records of {name}-{index} from offset {} to {}",
                    gap.start,
                    gap.end.get() - 1
                )
            }));
        }
    }
    warnings
}

/// Fails if the newest object of a partition is missing. For a cluster that still has disks, the archive is no copy, so
/// the likely cause is a wrong mount. Its replicas must not give up their logs for such an archive.
pub(super) fn refuse_missing_ends(topics: &[SurveyedTopic]) -> Result<(), RecoveryError> {
    for topic in topics {
        for (index, partition) in topic.partitions.iter().enumerate() {
            let last_gap = partition.gaps().last();
            if last_gap.is_some_and(|gap| gap.end == partition.archived_end()) {
                return Err(RecoveryError::MissingEnd(format!("{}-{index}", topic.name)));
            }
        }
    }
    Ok(())
}

/// Lets consumers and tables continue after the gaps. Otherwise they would wait there forever.
pub(super) async fn fill(
    recovery: &Recovery,
    store: &Arc<dyn ObjectStore>,
    topics: &[SurveyedTopic],
) -> Result<(), RecoveryError> {
    for topic in topics {
        for (index, partition) in (0..).zip(&topic.partitions) {
            let Some(records) = partition
                .records
                .clone()
                .filter(|records| records.gaps.is_some())
            else {
                continue;
            };
            let store = store.clone();
            let name = topic.name.clone();
            let group = GroupId {
                topic_id: topic.id,
                partition: PartitionIndex(index),
            };
            let filling = async move {
                let owner = ArchiveOwner {
                    cluster_id: founder_of_archive(&*store).await?,
                    topic: name,
                    group,
                };
                Ok::<_, RecoveryError>(records.fill_gaps(store, owner).await?)
            };
            recovery.archiver.run(filling).await?;
        }
    }
    Ok(())
}
