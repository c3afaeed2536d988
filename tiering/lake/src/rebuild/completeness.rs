//! The marks that declare a table incomplete, and which of them a rebuild may remove.
//!
//! A mark is a reason in the property `klamm.incomplete`. While a table has one, the garbage collector deletes none
//! of its unused data files, because they may have the only copy of some rows. So a rebuild removes only its own
//! mark, and those that were there when it counted the missing rows.

use super::Rebuild;
use crate::error::LakeError;
use crate::folder::Side;
use crate::table::Change;
use crate::version::{INCOMPLETE_PROPERTY, Version};

/// The reason why the tables are incomplete between the two commits.
const UNFINISHED: &str = "a rebuild has not ended";

/// The reasons for which the tables were incomplete before a rebuild changed them. No two rollbacks give the same one.
#[derive(Default)]
pub(super) struct Marks {
    rows: Option<String>,
    errors: Option<String>,
}

impl Marks {
    /// Whether a table is incomplete for another reason than an interrupted rebuild.
    pub(super) fn may_lack_rows(&self) -> bool {
        let mut reasons = self.rows.iter().chain(&self.errors);
        reasons.any(|reason| !reason.starts_with(UNFINISHED))
    }

    fn of(&self, side: Side) -> Option<&str> {
        match side {
            Side::Rows => self.rows.as_deref(),
            Side::Current => None,
            Side::Errors => self.errors.as_deref(),
        }
    }
}

impl Rebuild {
    pub(super) async fn read_marks(&self) -> Result<Marks, LakeError> {
        let mut marks = Marks::default();
        for side in &self.readable {
            let table = self.lake.table(*side);
            // A rollback gets its mark with the next commit, which a dry run must not make.
            let version = if self.options.is_dry_run {
                table.current().await?
            } else {
                table.current_after_repair().await?
            };
            let reason = version.incomplete_reason().map(str::to_owned);
            match side {
                Side::Rows => marks.rows = reason,
                Side::Errors => marks.errors = reason,
                Side::Current => {}
            }
        }
        Ok(marks)
    }

    /// Whether a table has been marked since [`read_marks`](Self::read_marks), and not by this rebuild.
    pub(super) fn has_new_mark(&self, side: Side, version: &Version) -> bool {
        version
            .incomplete_reason()
            .is_some_and(|reason| Some(reason) != self.marks.of(side) && reason != self.own_mark())
    }

    /// The reason that the table of rows has between the two commits.
    pub(super) fn own_mark(&self) -> String {
        match &self.options.days {
            Some(days) => format!("{UNFINISHED}, for the days {days:?} since 1970"),
            None => UNFINISHED.to_owned(),
        }
    }

    /// Removes the marks that this rebuild has dealt with. Fails if a table has got another one meanwhile.
    pub(super) async fn remove_marks(&self) -> Result<(), LakeError> {
        let change = Change::default().with_property(INCOMPLETE_PROPERTY, "");
        // A rebuild of some days does not restore the rows that other days may lack.
        let is_settled = |reason: &str| self.options.days.is_none() || reason == self.own_mark();
        for side in Side::OF_RECORDS {
            let mut is_interrupted = false;
            let committed = self.lake.table(side).commit(|base| {
                is_interrupted = self.has_new_mark(side, base);
                let is_due = !is_interrupted && base.incomplete_reason().is_some_and(is_settled);
                is_due.then(|| change.clone())
            });
            committed.await?;
            if is_interrupted {
                return Err(LakeError::RebuildInterrupted);
            }
        }
        Ok(())
    }
}
