//! Adds the files of plans to a table, each plan exactly once. Partitions that wait share one commit.
//!
//! The commit that adds a plan's files also moves the partition's position, on the condition that the position is
//! where the plan begins. So an append that is repeated or late changes nothing.

use std::time::Duration;

use klamm_model::PartitionIndex;
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

use super::{Change, Table};
use crate::committer::Query;
use crate::committer::wire::PartitionNumber;
use crate::error::LakeError;
use crate::format::data_file::NewFile;
use crate::progress::{self, Progress};
use crate::version::Version;

/// Moves a partition to a new position, and adds the files that lead there.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Append {
    /// The partition whose records the files contain.
    #[serde(with = "PartitionNumber")]
    pub(crate) partition: PartitionIndex,
    /// The position that the partition must have before the commit.
    pub(crate) condition: Condition,
    /// Its new position.
    pub(crate) to: Progress,
    /// May be empty.
    pub(crate) files: Vec<NewFile>,
}

/// The position from which an [`Append`] can be made.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Condition {
    /// Exactly this one.
    At(Option<Progress>),
    /// Any with an earlier plan. This is for errors, which most plans do not have.
    EarlierPlan,
}

/// An append that waits for the next commit.
pub(super) struct PendingAppend {
    append: Append,
    result: oneshot::Sender<Result<bool, LakeError>>,
}

/// The effect of some appends on one version of a table.
struct AppendDecision {
    /// `None` if no append changes the table.
    change: Option<Change>,
    /// The result of each append, once the change is committed. See [`Table::append`].
    outcomes: Vec<bool>,
}

impl Table {
    /// Asks the committer to hold its next commit back for an append of this partition, for at most `wait_max`.
    pub async fn announce(&self, partition: PartitionIndex, wait_max: Duration) {
        let query = Query::Expect {
            side: self.files.folder.side,
            partition: partition.0,
            wait_max,
        };
        if self.committer.ask(&query).await.is_none() {
            self.round.expect(partition, wait_max);
        }
    }

    /// Returns `true` if the partition is at the new position afterwards, whoever has moved it there, and
    /// `false` if it was at an unexpected one.
    ///
    /// # Errors
    /// The commit has failed, or its outcome is unknown.
    pub(crate) async fn append(&self, append: Append) -> Result<bool, LakeError> {
        let query = Query::Append {
            side: self.files.folder.side,
            append: append.clone(),
        };
        match self.committer.ask(&query).await {
            Some(outcome) => outcome,
            // The committer may have received the query without answering. The condition then lets only one of the
            // two commits have an effect.
            None => self.append_locally(append).await,
        }
    }

    /// Commits an append on this broker, together with all others that are waiting here.
    pub(crate) async fn append_locally(&self, append: Append) -> Result<bool, LakeError> {
        let partition = append.partition;
        let (sender, result) = oneshot::channel();
        // 1. Queue the append before reporting its arrival, because the last arrival starts the commit.
        self.pending_appends.lock().push(PendingAppend {
            append,
            result: sender,
        });
        // 2. Wait for the other partitions that have announced files.
        self.round.arrive(partition).await;
        // 3. The first caller that gets the lock commits the whole queue. The others only collect their results.
        let commit_lock = self.commits.lock_locally().await;
        let (appends, senders): (Vec<_>, Vec<_>) =
            std::mem::take(&mut *self.pending_appends.lock())
                .into_iter()
                .map(|pending| (pending.append, pending.result))
                .unzip();
        if !appends.is_empty() {
            let mut outcomes = Vec::new();
            let committed = self.commit_locked(|base| {
                let decision = decide(base, &appends);
                outcomes = decision.outcomes;
                decision.change
            });
            let committed = committed.await;
            for (index, sender) in senders.into_iter().enumerate() {
                #[expect(
                    clippy::unused_result_ok,
                    reason = "the caller may have stopped waiting"
                )]
                sender.send(committed.clone().map(|_| outcomes[index])).ok();
            }
        }
        drop(commit_lock);
        // There is no result if another caller took this append from the queue, and was then cancelled.
        result.await.unwrap_or(Err(LakeError::Contended))
    }
}

/// Checks the condition of each append against a table's positions.
fn decide(base: &Version, appends: &[Append]) -> AppendDecision {
    let mut positions = base.progress.clone();
    let mut change: Option<Change> = None;
    let mut outcomes = Vec::new();
    for append in appends {
        let current = positions.get(&append.partition).copied();
        let is_due = match append.condition {
            Condition::At(expected) => current == expected,
            Condition::EarlierPlan => current.is_none_or(|current| current.plan < append.to.plan),
        };
        // An earlier attempt or another broker may have committed the same append.
        let is_done = match append.condition {
            Condition::At(_) => current == Some(append.to),
            Condition::EarlierPlan => !is_due,
        };
        if is_due && !is_done {
            positions.insert(append.partition, append.to);
            let change = change.get_or_insert_with(Change::default);
            change.added.extend_from_slice(&append.files);
            if current.is_some_and(|current| current.end > append.to.end) {
                change
                    .properties
                    .extend([base.note_of_cut(append.partition, append.to.end)]);
                // The offsets after the cut will be added again.
                change.adds_earlier_records = true;
            }
        }
        outcomes.push(is_due || is_done);
    }
    let change =
        change.map(|change| change.with_property(progress::PROPERTY, progress::format(&positions)));
    AppendDecision { change, outcomes }
}
