//! Deals with archived objects that a manifest names, but that do not exist. A copy of a bucket that lags has such gaps,
//! because S3 replicates objects in any order.

use std::sync::Arc;

use klamm_model::PartitionIndex;
use klamm_storage::GroupId;
use klamm_tiering::{ArchiveOwner, ObjectStore, founder_of_archive};

use super::survey::SurveyedTopic;
use super::{Recovery, RecoveryError};

/// One sentence for each gap.
pub(super) fn warnings(topics: &[SurveyedTopic]) -> Vec<String> {
    let mut warnings = Vec::new();
    for topic in topics {
        for (index, partition) in topic.partitions.iter().enumerate() {
            warnings.extend(partition.gaps().iter().map(|gap| {
                let name = &topic.name;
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
