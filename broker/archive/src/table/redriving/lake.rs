//! Retries the errors of a partition in an Iceberg table.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;

use klamm_admin_api::job::Redrive;
use klamm_lake::{Lake, LakeError, LiveFile, Version};
use klamm_model::{LeaderEpoch, Offset};
use klamm_table::TableConfig;
use klamm_tiering::ObjectName;

use super::Attempt;
use crate::state::{ArchivedPartition, Archiver, OpenArchive};
use crate::table::error::TableError;
use crate::table::settings::config_for_new_files;

/// How often the errors are read, if their files are merged meanwhile.
const PASSES_MAX: usize = 10;

pub(super) async fn redrive_all(
    archiver: &Rc<Archiver>,
    archive: &OpenArchive,
    partition: &Rc<ArchivedPartition>,
) -> Result<Redrive, TableError> {
    let settings = &partition.config().table;
    let errors = PartitionErrors {
        archiver,
        archive,
        partition,
        lake: archiver.lake_of(archive, partition)?,
        config: config_for_new_files(archiver, partition, settings)?,
    };
    let lake = errors.lake.clone();
    let _rewrites = archive.run(async move { lake.lock_rewrites().await }).await;
    let mut redriven = 0;
    for _ in 0..PASSES_MAX {
        if let Some(left) = errors.pass(&mut redriven).await? {
            return Ok(Redrive { redriven, left });
        }
    }
    Err(LakeError::Contended.into())
}

struct PartitionErrors<'a> {
    archiver: &'a Rc<Archiver>,
    archive: &'a OpenArchive,
    partition: &'a Rc<ArchivedPartition>,
    lake: Arc<Lake>,
    config: TableConfig,
}

impl PartitionErrors<'_> {
    /// Retries each file, and counts the new rows in `redriven`. Returns the number of errors that are left,
    /// or `None` if a file was merged meanwhile.
    async fn pass(&self, redriven: &mut u64) -> Result<Option<u64>, TableError> {
        let lake = self.lake.clone();
        let index = self.partition.id().partition;
        let found = self.archive.run(async move {
            let version = lake.errors.current().await?;
            let is_own = |live: &LiveFile| live.file().may_have(index, Offset::ZERO);
            let files = lake.errors.select(&version, is_own).await;
            files.map(|files| (version, files))
        });
        let (version, files) = found.await?;
        let mut left = 0;
        for file in files {
            let Some(done) = self.retry(&version, file).await? else {
                return Ok(None);
            };
            *redriven += done.redriven;
            left += done.left;
        }
        Ok(Some(left))
    }

    /// Returns `None` if the file was merged meanwhile.
    async fn retry(
        &self,
        version: &Arc<Version>,
        file: LiveFile,
    ) -> Result<Option<Redrive>, TableError> {
        const NO_ERRORS: Redrive = Redrive {
            redriven: 0,
            left: 0,
        };
        let archiver = self.archiver;
        let archive = self.archive;
        let partition = self.partition;
        let index = partition.id().partition;
        if file.file().partition() != Some(index) {
            let feature = "errors of several partitions in one file".to_owned();
            return Err(LakeError::Unsupported(feature).into());
        }
        let lake = self.lake.clone();
        let known = version.clone();
        let read = file.clone();
        let content = archive.run(async move { lake.errors.rows_of(&known, &read).await });
        let Some(content) = content.await? else {
            return Ok(Some(NO_ERRORS));
        };
        let now = archiver.shard.clock.wall();
        // Any plan will do, because `Lake::redrive` gives the new files other names.
        let plan = ObjectName::new(Offset::ZERO, Offset::new(1), LeaderEpoch(0), 0);
        let attempt = Attempt {
            plan: plan.expect("it has an offset"),
            number: 1,
            at: file.file().end_of_day().map_or(now, |end| end.min(now)),
            done: BTreeSet::new(),
        };
        let converted = attempt.convert(archiver, archive, partition, &self.config, content);
        let Some(done) = converted.await? else {
            return Ok(Some(NO_ERRORS));
        };
        let lake = self.lake.clone();
        let version = version.clone();
        let redriven = done.rows;
        let left = done.errors;
        let rest = (left > 0).then_some(done.rest);
        let replace = async move { lake.redrive(index, &version, file, done.files, rest).await };
        let is_done = redriven == 0 || archive.run(replace).await?;
        Ok(is_done.then_some(Redrive { redriven, left }))
    }
}
