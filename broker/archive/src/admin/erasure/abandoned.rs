//! Finds rows whose records the log has given up, after an unclean election or after a recovery was undone.
//!
//! An erasure selects only offsets below the ends of the logs, so that it leaves new records and their rows alone. Abandoned
//! rows can have higher offsets, or be of partitions that the topic does not have. Their files are recognized by their
//! names: no plan of a log reaches beyond that log's end.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use klamm_data_plane::shard::confirmation::confirm_metadata;
use klamm_lake::{LakeError, RowSearch};
use klamm_model::{Offset, PartitionIndex};
use klamm_table::TableFileName;

use super::error::ErasureError;
use super::selection::FOREIGN_ROWS_PARTITION;
use crate::objects::agreement::agree;
use crate::objects::revising::RevisionError;
use crate::state::{ArchivedPartition, Archiver, OpenArchive};

/// What one broker knows of a topic's logs.
struct LogEnds {
    /// The ends of the partitions that it leads.
    led: BTreeMap<PartitionIndex, Offset>,
    partition_count: usize,
}

impl LogEnds {
    fn of(archiver: &Archiver, led: &[Rc<ArchivedPartition>]) -> Self {
        let end_of = |partition: &Rc<ArchivedPartition>| {
            (
                partition.id().partition,
                partition.driver().log_end_offset(),
            )
        };
        let image = archiver.shard.image();
        let topic = image.topic_by_id(led[0].topic_id());
        Self {
            led: led.iter().map(end_of).collect(),
            partition_count: topic.map_or(usize::MAX, |topic| topic.partitions.len()),
        }
    }

    /// Whether a file is abandoned, and this broker is responsible for searching it.
    fn lack(&self, file: &TableFileName) -> bool {
        let is_of_unknown_partition =
            file.partition.0.unsigned_abs() as usize >= self.partition_count;
        match self.led.get(&file.partition) {
            Some(end) => file.plan.end() > *end,
            None => is_of_unknown_partition && self.led.contains_key(&FOREIGN_ROWS_PARTITION),
        }
    }
}

/// Extends a finished search to the abandoned files among those that it has listed.
pub(super) async fn search(
    archiver: &Rc<Archiver>,
    archive: &OpenArchive,
    led: &[Rc<ArchivedPartition>],
    rows: RowSearch,
) -> Result<RowSearch, ErasureError> {
    let ends = LogEnds::of(archiver, led);
    let selecting = archive.run(async move {
        let lacking = rows.plan_files().filter(|(_, name)| ends.lack(name));
        let suspects = Vec::from_iter(lacking.map(|(key, name)| (key.clone(), name)));
        Ok::<_, LakeError>((rows, suspects))
    });
    let (mut rows, suspects) = selecting.await?;
    if suspects.is_empty() {
        return Ok(rows);
    }

    // With an outdated view, the files of another leader or of a new partition would look abandoned.
    let mut is_confirmed = confirm_metadata(&archiver.shard).await;
    for partition in led {
        // The confirmation changes the number of the archive's plan, on which a revision relies.
        let _guard = partition.local().revising.lock().await;
        let confirming = agree(archiver, partition, |driver, now, outcomes| {
            driver.confirm_archive(now, outcomes)
        });
        is_confirmed = is_confirmed && confirming.await;
    }
    if !is_confirmed {
        return Err(RevisionError::NotLeader.into());
    }
    let ends = LogEnds::of(archiver, led);
    let abandoned = suspects.into_iter().filter(|(_, name)| ends.lack(name));
    let abandoned: BTreeSet<_> = abandoned.map(|(key, _)| key).collect();
    tracing::debug!(
        files = abandoned.len(),
        "an erasure searches abandoned files"
    );
    let searching = archive.run(async move {
        rows.search_abandoned(abandoned).await?;
        Ok::<_, LakeError>(rows)
    });
    Ok(searching.await?)
}
