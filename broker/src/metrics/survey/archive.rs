//! The archive's backlog for the partitions that this broker leads.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use klamm_archive::{Archiver, table};
use klamm_data_plane::partition::Partition;
use klamm_model::{Timestamp, TopicName};
use klamm_table::RestFields;

/// The gauges of the archive.
#[derive(Clone, Debug, Default)]
pub(crate) struct ArchiveSurvey {
    /// Bytes that are still to be archived.
    pub(crate) backlog_bytes: u64,
    /// How long the oldest records have waited to be archived.
    pub(crate) waits_for: Duration,
    /// How long the oldest records have waited to become rows of tables.
    pub(crate) table_waits_for: Duration,
    /// How much longer than their settings allow records have waited for the archive or a table.
    pub(crate) overdue_by: Duration,
    /// Whether the archive cannot be opened, or its list of topics is not replaced.
    pub(crate) is_unusable: bool,
    /// Partitions whose archiving currently fails.
    pub(crate) failing: u64,
    /// The tables of the partitions that are led here.
    pub(crate) tables: BTreeMap<TopicName, TableSurvey>,
}

/// The part of one table that is written here.
#[derive(Clone, Debug, Default)]
pub(crate) struct TableSurvey {
    /// Data files in the whole table, if this broker is its committer.
    pub(crate) files: Option<u64>,
    /// How old the current table is, if the topic has one and this broker maintains it.
    pub(crate) current_age: Option<Duration>,
    pub(crate) rest_fields: RestFields,
    pub(crate) rows: u64,
    pub(crate) errors: u64,
    /// The time and the code of the last error.
    pub(crate) last_error: Option<(Timestamp, String)>,
}

impl ArchiveSurvey {
    /// A survey without partitions yet.
    pub(super) fn of(archiver: &Archiver) -> Self {
        Self {
            is_unusable: archiver.trouble.borrow().is_some()
                || archiver.list_trouble.get().is_some(),
            ..Self::default()
        }
    }

    pub(super) fn add(&mut self, archiver: &Archiver, partition: &Rc<Partition>) {
        let driver = partition.driver();
        if !partition.config().remote.is_enabled || !driver.is_leader() {
            return;
        }
        let end = driver.archive().map(|archive| archive.end());
        let end = end.unwrap_or(driver.log_start_offset());
        self.backlog_bytes += driver.log().size_bytes_after(end);
        let now = archiver.shard.clock.now();
        let partition = archiver.partition(partition);
        let archive = partition.local();
        self.waits_for = self.waits_for.max(archive.log.waits_for(now));
        self.table_waits_for = self.table_waits_for.max(archive.table.waits_for(now));
        let config = partition.config();
        if !config.remote.copy_disabled {
            let interval = archiver.shard.config().archive.interval;
            self.note_wait(archive.log.waits_for(now), interval);
        }
        if config.table.is_enabled {
            let interval = Duration::from_millis(config.table.flush_ms);
            self.note_wait(archive.table.waits_for(now), interval);
        }
        self.failing += u64::from(archive.log_failure().or(archive.table_failure()).is_some());
        if config.table.is_enabled
            && let Some(counts) = table::counts::current(&partition)
        {
            let table = self.tables.entry(partition.id().topic.clone()).or_default();
            table.rows += counts.rows;
            table.errors += counts.errors;
            table.files = table.files.or(archive.lake.files.get());
            if let Some(current) = &*archive.lake.current.borrow() {
                table.current_age = Some(now.since(current.complete_at));
            }
            table
                .rest_fields
                .add(&archive.rest_fields.since(&config.table.value_schema));
            let last_error = counts.last_error.map(|error| (error.timestamp, error.code));
            table.last_error = table.last_error.take().max(last_error);
        }
    }

    fn note_wait(&mut self, wait: Duration, interval: Duration) {
        self.overdue_by = self.overdue_by.max(wait.saturating_sub(interval));
    }
}
