//! The last starts of the broker, in `klamm.starts`: one incarnation on each line. If the cluster knows a
//! start that the disks do not, they are an older copy.

use klamm_model::TopicId;

use super::{LogDir, SMALL_FILE_BYTES_MAX};
use crate::disk::{self, DiskError};

const FILE: &str = "klamm.starts";
/// Only starts since the last registration in the metadata's log are needed, but a broker that cannot
/// start may be restarted often.
const STARTS_MAX: usize = 1_000;

impl LogDir {
    /// The incarnations of the last starts, the oldest first. Damaged lines are left out. Blocks on the disk.
    pub fn starts(&self) -> Vec<TopicId> {
        let bytes = disk::read_small(&*self.disk, &self.path.join(FILE), SMALL_FILE_BYTES_MAX);
        let bytes = bytes.unwrap_or_default();
        let text = String::from_utf8_lossy(&bytes);
        text.lines().filter_map(TopicId::parse).collect()
    }

    /// Adds a start, durably. Blocks on the disk.
    pub fn note_start(&self, incarnation: TopicId) -> Result<(), DiskError> {
        let mut starts = self.starts();
        starts.push(incarnation);
        let last = &starts[starts.len().saturating_sub(STARTS_MAX)..];
        let lines: Vec<_> = last.iter().map(|start| format!("{start}\n")).collect();
        disk::replace_small(
            &*self.disk,
            &self.path.join(FILE),
            lines.concat().as_bytes(),
        )
    }
}
