//! Adds the files of plans to a table, each plan once. Partitions that wait share one commit.

use std::collections::BTreeMap;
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

/// Moves a partition to a new position, and adds the files that lead there.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Append {
    /// The partition whose records the files contain.
    #[serde(with = "PartitionNumber")]
    pub(crate) partition: PartitionIndex,
    /// Where the partition has to be.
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

pub(super) type PendingAppend = (Append, oneshot::Sender<Result<bool, LakeError>>);

impl Table {
    /// Asks the committer to wait for an append of this partition, for so long at most.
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
            // If the committer has got the query all the same, only one of the two commits has an effect.
            None => self.append_locally(append).await,
        }
    }

    pub(crate) async fn append_locally(&self, append: Append) -> Result<bool, LakeError> {
        let partition = append.partition;
        let (sender, result) = oneshot::channel();
        self.pending_appends.lock().push((append, sender));
        self.round.arrive(partition).await;
        let turn = self.commits.lock_locally().await;
        let (appends, senders): (Vec<_>, Vec<_>) =
            std::mem::take(&mut *self.pending_appends.lock())
                .into_iter()
                .unzip();
        if !appends.is_empty() {
            let mut outcomes = Vec::new();
            let committed = self.commit_locked(|base| {
                let change;
                (change, outcomes) = decide(base.progress.clone(), &appends);
                change
            });
            let committed = committed.await;
            for (index, sender) in senders.into_iter().enumerate() {
                sender.send(committed.clone().map(|_| outcomes[index])).ok();
            }
        }
        drop(turn);
        // Otherwise the caller that took this append along was cancelled.
        result.await.unwrap_or(Err(LakeError::Contended))
    }
}

/// The change for a table with this progress, and the outcome of each append if it is committed.
fn decide(
    mut positions: BTreeMap<PartitionIndex, Progress>,
    appends: &[Append],
) -> (Option<Change>, Vec<bool>) {
    let (mut change, mut outcomes) = (None, Vec::new());
    for append in appends {
        let current = positions.get(&append.partition).copied();
        let (is_due, is_done) = match append.condition {
            Condition::At(expected) => (current == expected, current == Some(append.to)),
            Condition::EarlierPlan => {
                let is_earlier = current.is_none_or(|current| current.plan < append.to.plan);
                (is_earlier, !is_earlier)
            }
        };
        if is_due && !is_done {
            positions.insert(append.partition, append.to);
            change
                .get_or_insert_with(Change::default)
                .added
                .extend_from_slice(&append.files);
        }
        outcomes.push(is_due || is_done);
    }
    let change =
        change.map(|change| change.with_property(progress::PROPERTY, progress::format(&positions)));
    (change, outcomes)
}
