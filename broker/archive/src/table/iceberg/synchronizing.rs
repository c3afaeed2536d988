//! Brings a partition's group and its Iceberg table to the same position.
//!
//! | the table | cause | remedy |
//! |---|---|---|
//! | has the group's current plan | the last attempt got that far | complete the plan |
//! | is ahead | disks from a backup, an unclean election | remove its later rows |
//! | is behind | a switch from folders | list their files |
//! | is still behind | a recovery, an older table was registered | make these rows again |
//! | may still get the current plan | a paused leader, a request on its way | close the plan, and plan again |

use std::rc::Rc;
use std::sync::Arc;

use klamm_lake::{Lake, Progress};
use klamm_model::archive::{ArchiveState, TablePart};
use klamm_model::{Instant, LeaderEpoch, Limit, Offset};
use klamm_partition::{Outcome, PartitionDriver};
use klamm_table::Audit;
use klamm_tiering::ObjectName;

use crate::objects::agreement::agree;
use crate::objects::reconciling::matching_objects;
use crate::state::table_progress::table_end_offset;
use crate::state::table_state::{KeyTypes, Position};
use crate::state::{ArchivedPartition, Archiver, OpenArchive};
use crate::store::opening::confirm_location;
use crate::table::agreeing::{agree_on_completion, agree_on_plan};
use crate::table::error::TableError;
use crate::table::plans::plans_of;

/// Files that one commit lists after a switch from folders.
const IMPORTED_FILES: Limit<usize> = Limit::new(2000, 2);

/// Applies the first remedy that is needed. Returns `false` if it has to be tried again later.
pub(in crate::table) async fn synchronize(
    archiver: &Rc<Archiver>,
    archive: &OpenArchive,
    partition: &Rc<ArchivedPartition>,
) -> Result<bool, TableError> {
    let epoch = partition.driver().leader_epoch();
    let table_end = table_end_offset(&partition.driver());
    let state = partition
        .driver()
        .archive()
        .unwrap_or(ArchiveState::beginning_at(table_end));
    partition.local().lake.position.take();
    let lake = archiver.lake_of(archive, partition)?;
    let step = Synchronization {
        archiver,
        archive,
        partition,
        lake,
        epoch,
        state,
    };
    confirm_location(archiver, archive).await?;
    let lake = step.lake.clone();
    let index = partition.id().partition;
    let is_setting_text = partition.config().table.has_text_keys;
    let version = archive
        .run(async move { lake.rows.current().await })
        .await?;
    partition.local().lake.keys.set(KeyTypes {
        is_setting_text,
        is_column_binary: version.has_binary_keys(),
    });
    let listed = version.progress(index);

    // 1. The table has the current plan. This is checked first, because the table then looks as if it were ahead.
    let number = state.table_plan_number();
    if let Some(part) = state.table_plan()
        && let Some(name) = ObjectName::new(table_end, part.end, part.epoch, number)
        && listed == Some(Progress::after(name))
    {
        let lake = step.lake.clone();
        archive
            .run(async move { lake.complete_plan(index, name).await })
            .await?;
        return Ok(agree_on_completion(archiver, partition, state, part, Audit::default()).await);
    }

    // 2. The table is ahead.
    if let Some(listed) = listed.filter(|listed| listed.end > table_end || listed.plan > number) {
        return step.truncate_table(listed).await;
    }

    // 3. The table is behind, and the missing rows may be in files from before the switch to Iceberg.
    let ImportOutcome::Position(imported) = step.import(listed).await? else {
        return Ok(false);
    };

    // 4. The table is behind, and there were no such files. After an import, a remaining gap is normal: the last
    //    plans in folders may have had no records for the table, and so no files.
    let first_missing = listed
        .map_or(Offset::ZERO, |listed| listed.end)
        .max(state.start());
    if imported == listed && first_missing < table_end {
        let rewind =
            step.agree(|driver, now, outcomes| driver.rewind_table(now, first_missing, outcomes));
        return Ok(rewind.await
            && step
                .reset(listed, step.closing_position(listed, first_missing))
                .await?);
    }

    // 5. The table has all completed plans, but a commit of the current one may still be on its way.
    step.close_plan(imported).await
}

enum ImportOutcome {
    /// The partition's position in the table afterwards; `None` if it has never had a commit.
    Position(Option<Progress>),
    /// Another writer has moved the position meanwhile.
    Conflict,
}

struct Synchronization<'a> {
    archiver: &'a Rc<Archiver>,
    archive: &'a OpenArchive,
    partition: &'a Rc<ArchivedPartition>,
    lake: Arc<Lake>,
    /// The leader's epoch and the group's state before the table was read.
    epoch: LeaderEpoch,
    state: ArchiveState,
}

impl Synchronization<'_> {
    async fn truncate_table(&self, listed: Progress) -> Result<bool, TableError> {
        // Nothing changes while an operator may still prefer the archive to these disks.
        let matching =
            matching_objects(self.archiver, self.archive, self.partition, self.state).await;
        if matching
            .map_err(|error| TableError::Ahead(error.to_string()))?
            .is_none()
        {
            return Ok(false);
        }
        // The agreement proves that no later leader has added these rows.
        if !self
            .agree(|driver, now, outcomes| driver.skip_table_plans(now, listed.plan, outcomes))
            .await
        {
            return Ok(false);
        }
        let end = listed.end.min(self.state.table_end());
        self.reset(Some(listed), self.closing_position(Some(listed), end))
            .await
    }

    /// The position at `end` after which none of the plans so far can be listed.
    fn closing_position(&self, listed: Option<Progress>, end: Offset) -> Progress {
        let plan = listed
            .map_or(0, |listed| listed.plan)
            .max(self.state.table_plan_number());
        let epoch = self.epoch;
        Progress { plan, epoch, end }
    }

    /// Lists the files that complete plans have left in folders.
    async fn import(&self, mut listed: Option<Progress>) -> Result<ImportOutcome, TableError> {
        let from = listed.map_or(Offset::ZERO, |listed| listed.end);
        let end = self.state.table_end();
        if from >= end || self.state.table_plan_number() == 0 {
            return Ok(ImportOutcome::Position(listed));
        }
        let files = &self.partition.local().lake.files_in_folders;
        if files.try_write().is_err() {
            tracing::debug!(partition = %self.partition.id(), "a switch to Iceberg waits for a change of its files");
        }
        let _files = files.write().await;
        let _permit = self.archiver.lakes.import_permits.acquire().await;
        let index = self.partition.id().partition;
        let mut plans = plans_of(self.archive, Some(self.partition))
            .await?
            .remove(&index)
            .unwrap_or_default();
        plans.retain(|plan, _| plan.end() > from && plan.end() <= end);
        let mut keys = Vec::new();
        while let Some((plan, files)) = plans.pop_first() {
            keys.extend(files.into_all());
            if keys.len() >= IMPORTED_FILES.get() || plans.is_empty() {
                let lake = self.lake.clone();
                let keys = std::mem::take(&mut keys);
                if !self
                    .archive
                    .run(async move { lake.import(index, listed, plan, keys).await })
                    .await?
                {
                    return Ok(ImportOutcome::Conflict);
                }
                listed = Some(Progress::after(plan));
            }
        }
        Ok(ImportOutcome::Position(listed))
    }

    /// Makes sure that no plan so far can be listed any more, and plans the current one again.
    async fn close_plan(&self, listed: Option<Progress>) -> Result<bool, TableError> {
        let plan_number = self.state.table_plan_number();
        let end = self.state.table_end();
        // Plans without a commit, such as those that found new columns, need not be closed.
        let is_closed = |progress: &Progress| {
            progress.end == end
                && (progress.plan == plan_number || self.state.table_plan().is_none())
        };
        let progress = listed
            .filter(is_closed)
            .unwrap_or(self.closing_position(listed, end));
        // Moving the position makes a late commit of the plan fail its condition. Only then is it safe to plan the
        // same records again.
        if listed != Some(progress) && !self.reset(listed, progress).await? {
            return Ok(false);
        }
        if let Some(part) = self.state.table_plan() {
            let replanning = agree_on_plan(self.archiver, self.partition, |epoch| TablePart {
                epoch,
                ..part
            });
            if !replanning.await {
                return Ok(false);
            }
        }
        let lake = self.lake.clone();
        let epoch = self.epoch;
        self.partition.local().lake.position.replace(Some(Position {
            lake,
            epoch,
            progress,
        }));
        Ok(true)
    }

    async fn reset(&self, from: Option<Progress>, to: Progress) -> Result<bool, TableError> {
        let lake = self.lake.clone();
        let index = self.partition.id().partition;
        Ok(self
            .archive
            .run(async move { lake.reset(index, from, to).await })
            .await?)
    }

    /// Has the group agree on a change, unless its leader or its table has changed since it was read.
    async fn agree(
        &self,
        propose: impl FnOnce(&mut PartitionDriver, Instant, &mut Vec<Outcome>),
    ) -> bool {
        let is_unchanged = |driver: &PartitionDriver| {
            let number = driver
                .archive()
                .map_or(0, |state| state.table_plan_number());
            driver.leader_epoch() == self.epoch
                && table_end_offset(driver) == self.state.table_end()
                && number == self.state.table_plan_number()
        };
        let agreed = agree(self.archiver, self.partition, |driver, now, outcomes| {
            if is_unchanged(driver) {
                propose(driver, now, outcomes);
            }
        });
        agreed.await && self.partition.driver().leader_epoch() == self.epoch
    }
}
