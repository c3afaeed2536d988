//! The current table: the latest row of each key, derived from the table of rows, which is called the *history* here.
//!
//! A *round* copies the latest new row of each key from the history, and marks the rows that these replace with position
//! deletes. Its commit also stores how far the history is [applied](AppliedHistory), on the condition that the table has not changed
//! since it was read. So each change takes effect once, whichever broker runs the round, and a new one needs no other state.
//!
//! A round keeps its keys in memory. If they do not fit, it takes a *slice* of the range of their hashes, and later rounds
//! take the rest. The rounds that cover the whole range are a *pass*. Each key reaches its final state in one commit.
//!
//! An ordinary pass reads only the new offsets. After a [revision](crate::revision) of earlier rows, a *repair* reads the
//! whole history instead. It keeps the current rows for which the history has nothing newer, because that may have expired.

mod applied;
mod compaction;
pub(crate) mod copied;
mod filling;
pub(crate) mod keyed;
mod overtaking;
mod round;
mod winners;

use klamm_model::Timestamp;
use klamm_table::CurrentRules;
use tokio::sync::Semaphore;

pub(crate) use self::applied::AppliedHistory;
use self::round::Round;
use crate::error::LakeError;
use crate::lake::Lake;
use crate::version::Version;

/// The pause after a pass is this many times as long as its last round, so that a large table leaves time for other work.
const PAUSE_FACTOR: i64 = 3;

/// The settings of a topic and its broker that concern the current table.
#[derive(Clone, Debug)]
pub struct CurrentSettings {
    /// How rows change the table.
    pub rules: CurrentRules,
    /// The size of its files.
    pub file_bytes: u64,
    /// The memory for the keys of one round.
    pub key_bytes: usize,
}

/// The state of a current table after its last round.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CurrentStatus {
    /// Whether it has all changes that the history had when the maintenance began.
    pub is_caught_up: bool,
    /// Number of rows.
    pub rows: u64,
    /// Rows of the history that have no identity, and so cannot change the table.
    pub skipped_rows: u64,
    /// Rows that lack a large value, because Debezium has left it out and no earlier row had it.
    pub unfilled_rows: u64,
    /// Whether the table has needed rows of the history that had expired.
    pub has_missed_rows: bool,
}

/// The state of a current table's maintenance between rounds. Losing it only delays work.
#[derive(Default)]
pub(crate) struct CurrentMaintenance {
    /// No pass begins before this time.
    pause: Option<Pause>,
    /// The URI of the last version that had no files to merge.
    compact_location: String,
}

struct Pause {
    from: Timestamp,
    until: Timestamp,
}

/// The result of [`CurrentMaintenance::run`].
pub(crate) struct CurrentOutcome {
    pub(crate) status: CurrentStatus,
    /// Whether another run would have work at once.
    pub(crate) has_more: bool,
}

impl CurrentMaintenance {
    /// Commits at most one round and one merge. `history` must have been read after `version`: an older history than the
    /// one that was applied would look as if it had been replaced.
    pub(crate) async fn run(
        &mut self,
        lake: &Lake,
        version: &Version,
        history: &Version,
        settings: &CurrentSettings,
        permits: &Semaphore,
    ) -> Result<CurrentOutcome, LakeError> {
        let table = &lake.current_rows;
        let host = &table.files.host;
        let applied = AppliedHistory::of(version);
        // The clock may have been set back.
        let is_paused = self
            .pause
            .as_ref()
            .is_some_and(|pause| (pause.from..pause.until).contains(&host.now()));
        let is_due =
            !applied.covers(history, &settings.rules) && (applied.pass.is_some() || !is_paused);
        if !is_due && self.compact_location == version.location() {
            return Ok(CurrentOutcome {
                status: applied.status(history, &settings.rules),
                has_more: false,
            });
        }

        let _permit = permits.acquire().await;
        let began = host.now();
        if is_due {
            Round {
                lake,
                version,
                history,
                settings,
            }
            .run(applied)
            .await?;
        }
        // Only the table shows whether the commit has succeeded.
        let version = table.current().await?;
        let has_merged = compaction::merge_once(table, &version, settings.file_bytes).await?;
        if !has_merged {
            self.compact_location = version.location().to_owned();
        }
        let applied = AppliedHistory::of(&version);
        if is_due {
            let now = host.now();
            let until = now.plus_millis(PAUSE_FACTOR * (now.millis() - began.millis()));
            self.pause = applied.is_filled().then_some(Pause { from: now, until });
        }
        Ok(CurrentOutcome {
            status: applied.status(history, &settings.rules),
            has_more: has_merged || !applied.is_filled(),
        })
    }
}

impl Lake {
    /// Reads all files of the current table. Returns the reason if the table or one of them cannot be read.
    ///
    /// # Errors
    /// The catalogue or the store fails.
    pub async fn find_damage_of_current(&self) -> Result<Option<LakeError>, LakeError> {
        if !self.has_current().await? {
            return Ok(None);
        }
        let table = &self.current_rows;
        let read = async {
            let version = table.current().await?;
            let deletes = table.deletes(&version).await?;
            for file in table.select(&version, |_| true).await? {
                table
                    .with_input(&version, &deletes, &file, |input| input.scan(|_| {}))
                    .await?;
            }
            version.check_position_deletes()
        };
        match read.await {
            Err(
                damage @ (LakeError::Dropped
                | LakeError::Damaged { .. }
                | LakeError::Unsupported(_)),
            ) => Ok(Some(damage)),
            read => read.map(|()| None),
        }
    }
}

impl Version {
    fn check_position_deletes(&self) -> Result<(), LakeError> {
        match self.metadata.has_format_version_2() {
            true => Ok(()),
            false => Err(LakeError::Unsupported(
                "format version 3 as a current table".to_owned(),
            )),
        }
    }
}
