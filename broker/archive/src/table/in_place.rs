//! Keeps a switch to Iceberg from listing files in folders while they are changed.
//!
//! An erasure and a redrive replace such files under their own keys. An Iceberg table stores the size and the row count of each
//! file that it lists, so engines could not read one that changes afterwards. And it would never get the files that a redrive adds.

use std::rc::Rc;
use std::time::Duration;

use super::error::TableError;
use crate::state::ArchivedPartition;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Runs `change`, which replaces or adds files of these partitions in folders. A switch to Iceberg waits for its end.
///
/// Fails if the table has switched already, or once one of the partitions is not led here. Its next leader would not wait.
pub(crate) async fn change_files<T>(
    partitions: &[Rc<ArchivedPartition>],
    change: impl Future<Output = T>,
) -> Result<T, TableError> {
    let mut guards = Vec::new();
    for partition in partitions {
        guards.push(partition.local().lake.files_in_folders.read().await);
        // The caller has read the setting before it searched the files.
        if partition.config().table.is_iceberg {
            tracing::debug!(partition = %partition.id(), "a table has switched to Iceberg before its files were changed");
            return Err(TableError::Switched);
        }
    }
    let deposition = async {
        while partitions
            .iter()
            .all(|partition| partition.driver().is_leader())
        {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    tokio::select! {
        biased;
        () = deposition => Err(TableError::NotLeader),
        result = change => Ok(result),
    }
}
