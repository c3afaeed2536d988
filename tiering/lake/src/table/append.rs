//! Adds the files of plans to a table, each plan once. Partitions that wait share one commit.

use std::collections::BTreeMap;

use klamm_model::PartitionIndex;
use tokio::sync::oneshot;

use super::{Change, Table};
use crate::error::LakeError;
use crate::format::data_file::NewFile;
use crate::progress::{self, Progress};

/// Moves a partition to a new position, and adds the files that lead there.
#[derive(Clone, Debug)]
pub(crate) struct Append {
    /// The partition whose records the files contain.
    pub(crate) partition: PartitionIndex,
    /// Where the partition has to be.
    pub(crate) condition: Condition,
    /// Its new position.
    pub(crate) to: Progress,
    /// May be empty.
    pub(crate) files: Vec<NewFile>,
}

/// The position from which an [`Append`] can be made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Condition {
    /// Exactly this one.
    At(Option<Progress>),
    /// Any with an earlier plan. This is for errors, which most plans do not have.
    EarlierPlan,
}

pub(super) type PendingAppend = (Append, oneshot::Sender<Result<bool, LakeError>>);

impl Table {
    /// Returns `true` if the partition is at the new position afterwards, whoever has moved it there, and
    /// `false` if it was at an unexpected one.
    ///
    /// # Errors
    /// The commit has failed, or its outcome is unknown.
    pub(crate) async fn append(&self, append: Append) -> Result<bool, LakeError> {
        let (sender, result) = oneshot::channel();
        self.waiting.lock().push((append, sender));
        let turn = self.turn.lock().await;
        let (appends, senders): (Vec<_>, Vec<_>) = std::mem::take(&mut *self.waiting.lock())
            .into_iter()
            .unzip();
        if !appends.is_empty() {
            let mut outcomes = Vec::new();
            let committed = self.commit_in_turn(|base| {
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
    mut all: BTreeMap<PartitionIndex, Progress>,
    appends: &[Append],
) -> (Option<Change>, Vec<bool>) {
    let (mut change, mut outcomes) = (None, Vec::new());
    for append in appends {
        let current = all.get(&append.partition).copied();
        let (is_due, is_done) = match append.condition {
            Condition::At(expected) => (current == expected, current == Some(append.to)),
            Condition::EarlierPlan => {
                let is_earlier = current.is_none_or(|current| current.plan < append.to.plan);
                (is_earlier, !is_earlier)
            }
        };
        if is_due && !is_done {
            all.insert(append.partition, append.to);
            change
                .get_or_insert_with(Change::default)
                .added
                .extend_from_slice(&append.files);
        }
        outcomes.push(is_due || is_done);
    }
    let change = change.map(|change| change.setting(progress::PROPERTY, progress::format(&all)));
    (change, outcomes)
}
