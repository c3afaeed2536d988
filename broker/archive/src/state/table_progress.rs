//! How far a partition's table reaches, according to its group.

use klamm_data_plane::partition::Partition;
use klamm_model::Offset;
use klamm_partition::PartitionDriver;

/// Whether the topic has a table.
pub(crate) fn has_table(partition: &Partition) -> bool {
    let config = partition.config();
    config.table.is_enabled && config.remote.is_enabled
}

/// End of the table: every record below is a row, or will never be one.
pub(crate) fn table_end_offset(driver: &PartitionDriver) -> Offset {
    let state = driver.archive();
    state.map_or(driver.log_start_offset(), |state| state.table_end())
}

/// Whether some records are ready to become rows.
pub(crate) fn has_backlog(partition: &Partition) -> bool {
    let driver = partition.driver();
    has_table(partition) && driver.decided_offset() > table_end_offset(&driver)
}
