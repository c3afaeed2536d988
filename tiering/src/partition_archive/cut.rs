//! Deletes the objects that a cut of the log has given up.

use klamm_model::{LeaderEpoch, Offset};

use super::requests::list;
use super::{ArchiveError, PartitionArchive};
use crate::deletion::{DeletionReason, delete_objects};
use crate::layout;

impl PartitionArchive {
    /// Deletes the objects beyond `end` that leaders before `epoch` have written, and returns their number. A cut has
    /// ended the archive at `end`, and its leaders have `epoch` or a later one. Publish a manifest without these objects first.
    ///
    /// # Errors
    /// The store fails. The call can be repeated.
    pub async fn delete_cut_objects(
        &self,
        end: Offset,
        epoch: LeaderEpoch,
    ) -> Result<usize, ArchiveError> {
        let group = self.group();
        let listed = list(&*self.store, group, None, Offset::new(i64::MAX)).await?;
        let names = listed.all().map(|(name, _)| name);
        let names = Vec::from_iter(names.filter(|name| name.end() > end && name.epoch() < epoch));
        let keys = names
            .iter()
            .flat_map(|name| [layout::index_key(group, name), layout::log_key(group, name)]);
        delete_objects(&*self.store, &Vec::from_iter(keys), DeletionReason::Cut).await?;
        Ok(names.len())
    }
}
