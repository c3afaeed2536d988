//! Merges the files of a current table. Each round adds a file and deletes rows from others, and queries pay for both.

use std::collections::BTreeMap;

use crate::error::LakeError;
use crate::table::Table;
use crate::version::Version;

/// A file is rewritten once one in this many of its rows is deleted.
const DELETED_SHARE: u64 = 5;
/// Small files fall into classes whose sizes differ by this factor, and this many files of a class are merged. It is lower
/// than for the history, because a round may have to write a delete file for each of them.
const FAN_IN: u64 = 8;

#[derive(Clone, Copy, Debug)]
struct FileSize {
    bytes: u64,
    rows: u64,
    deleted_rows: u64,
}

/// Commits one merge, if any is due. Returns whether it has.
pub(super) async fn merge_once(
    table: &Table,
    version: &Version,
    file_bytes: u64,
) -> Result<bool, LakeError> {
    let deletes = table.deletes(version).await?;
    let mut files = table
        .select(version, |file| !deletes.have_equality_for(file))
        .await?;
    // Rows of the same age stay together. They are often replaced at the same rate.
    files.sort_by_key(|file| file.entry.sequence);
    let sizes = files.iter().map(|live| FileSize {
        bytes: live.file().bytes,
        rows: live.file().rows,
        deleted_rows: deletes
            .only_of(live)
            .iter()
            .map(|deletes| deletes.file().rows)
            .sum(),
    });
    let bin = Vec::from_iter(
        choose(&Vec::from_iter(sizes), file_bytes)
            .into_iter()
            .map(|index| files[index].clone()),
    );
    if bin.is_empty() {
        return Ok(false);
    }
    Ok(!table
        .merge(version, &deletes, &[bin])
        .await?
        .merged
        .is_empty())
}

/// The indexes of the files that become one.
fn choose(files: &[FileSize], file_bytes: u64) -> Vec<usize> {
    let mut worn = Vec::new();
    let mut classes: BTreeMap<u32, Vec<usize>> = BTreeMap::new();
    for (index, file) in files.iter().enumerate() {
        if file.deleted_rows > 0 && file.deleted_rows * DELETED_SHARE >= file.rows {
            worn.push(index);
        } else if file.bytes < file_bytes / 2 {
            classes
                .entry((file_bytes / file.bytes.max(1)).ilog(FAN_IN))
                .or_default()
                .push(index);
        }
    }
    let bytes_of = |class: &[usize]| class.iter().map(|index| files[*index].bytes).sum::<u64>();
    let due_class = classes
        .into_values()
        .rfind(|class| class.len() as u64 >= FAN_IN || bytes_of(class) >= file_bytes);
    let mut bin = due_class.unwrap_or(worn);
    let mut bytes = 0;
    bin.retain(|index| {
        let has_room = bytes < file_bytes;
        bytes += files[*index].remaining_bytes();
        has_room
    });
    bin
}

impl FileSize {
    fn remaining_bytes(self) -> u64 {
        let share = self.rows.saturating_sub(self.deleted_rows) as f64 / self.rows.max(1) as f64;
        (self.bytes as f64 * share) as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each group has the number of files, their size, and how many of their 100 rows are deleted.
    fn check(groups: &[(usize, u64, u64)], expected: &[usize]) {
        let files = groups.iter().flat_map(|&(count, bytes, deleted_rows)| {
            vec![
                FileSize {
                    bytes,
                    rows: 100,
                    deleted_rows
                };
                count
            ]
        });
        assert_eq!(choose(&Vec::from_iter(files), 1000), expected, "{groups:?}");
    }

    #[test]
    fn a_file_is_rewritten_when_a_fifth_of_it_is_deleted() {
        check(&[(1, 1000, 19), (1, 1000, 20)], &[1]);
        check(&[(5, 1000, 50)], &[0, 1]);
    }

    #[test]
    fn small_files_are_merged_with_those_of_a_similar_size() {
        check(&[(7, 10, 0), (7, 100, 0)], &[]);
        check(&[(1, 100, 0), (8, 10, 0)], &[1, 2, 3, 4, 5, 6, 7, 8]);
        check(&[(4, 400, 0)], &[0, 1, 2]);
    }
}
