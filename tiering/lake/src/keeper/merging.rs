//! Decides which files to merge.
//!
//! Small files fall into classes whose sizes differ by the factor [`FAN_IN`], and only files of one class are
//! merged. So a row is rewritten three times at most before its day ends, and once more after that.

use std::collections::BTreeMap;

use crate::format::schema::{OFFSET_ID, PARTITION_ID, TIMESTAMP_ID};
use crate::version::LiveFile;

/// Files of one class and day that cause a merge. A day has fewer than three times as many small files.
const FAN_IN: u64 = 64;
/// Files in one merge.
const FILES_MAX: usize = 1024;

pub(super) struct Policy {
    /// The size of merged files.
    pub(super) file_bytes: u64,
    /// Whether a file may contain rows of several partitions.
    pub(super) joins_partitions: bool,
    /// Earlier days have ended.
    pub(super) today: i32,
    /// Rows up to this sequence number have been in the table for a long time.
    pub(super) quiet_through: Option<i64>,
}

impl Policy {
    /// Whether merging a file can be worth it. Merged files are a little smaller than their parts.
    pub(super) fn is_small(&self, file: &LiveFile) -> bool {
        file.file().bytes < self.file_bytes / 2
    }

    /// The next files to merge, in the order of their rows. All of `small` are small.
    pub(super) fn choose<'a>(
        &self,
        small: impl Iterator<Item = &'a LiveFile>,
    ) -> Option<Vec<LiveFile>> {
        let mut days: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for file in small {
            let partition = file.file().partition().filter(|_| !self.joins_partitions);
            days.entry((
                file.file().day(),
                (partition, &file.file().partition_values),
            ))
            .or_default()
            .push(file);
        }
        let mut chosen = days
            .into_iter()
            .rev()
            .find_map(|((day, _), files)| self.choose_in_day(day, files))?;
        chosen.sort_by_key(|file| [PARTITION_ID, OFFSET_ID].map(|id| lowest(file, id)));
        Some(chosen.into_iter().cloned().collect())
    }

    fn choose_in_day<'a>(
        &self,
        day: Option<i32>,
        mut files: Vec<&'a LiveFile>,
    ) -> Option<Vec<&'a LiveFile>> {
        // Files of the same time go together, so that a query for an hour can skip the others.
        files.sort_by_key(|file| lowest(file, TIMESTAMP_ID));
        let is_quiet = files
            .iter()
            .all(|file| Some(file.entry.sequence) <= self.quiet_through);
        if is_quiet && day < Some(self.today) {
            return Some(self.first_bin(files.into_iter()).0).filter(|bin| bin.len() > 1);
        }
        (0..3).find_map(|class| {
            let of_class = files
                .iter()
                .copied()
                .filter(|file| self.class(file) == class);
            let (bin, is_full) = self.first_bin(of_class);
            (is_full || bin.len() as u64 >= FAN_IN).then_some(bin)
        })
    }

    /// 0 for the smallest files.
    fn class(&self, file: &LiveFile) -> usize {
        let limits = [self.file_bytes / FAN_IN / FAN_IN, self.file_bytes / FAN_IN];
        limits
            .iter()
            .filter(|limit| file.file().bytes >= **limit)
            .count()
    }

    /// The first files, until they are as large as a merged file, and whether they are.
    fn first_bin<'a>(
        &self,
        files: impl Iterator<Item = &'a LiveFile>,
    ) -> (Vec<&'a LiveFile>, bool) {
        let (mut bin, mut bytes) = (Vec::new(), 0);
        for file in files.take(FILES_MAX) {
            bin.push(file);
            bytes += file.file().bytes;
            if bytes >= self.file_bytes {
                return (bin, true);
            }
        }
        (bin, false)
    }
}

fn lowest(file: &LiveFile, column_id: i32) -> Option<i64> {
    file.file()
        .metrics
        .range(column_id)
        .map(|range| *range.start())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::data_file::DataFile;
    use crate::format::manifest::{Entry, Status};

    const MIB: u64 = 1 << 20;
    const POLICY: Policy = Policy {
        file_bytes: 128 * MIB,
        joins_partitions: true,
        today: 10,
        quiet_through: Some(5),
    };

    fn file(day: i32, bytes: u64, sequence: i64) -> LiveFile {
        let file = DataFile {
            partition_values: vec![klamm_table::PartitionValue::of_day(Some(day))],
            bytes,
            ..DataFile::default()
        };
        LiveFile {
            entry: Entry {
                status: Status::Added,
                snapshot_id: 0,
                sequence,
                file_sequence: sequence,
                file,
            },
            manifest: "".into(),
        }
    }

    /// `groups` has the number, day, size and sequence number of files.
    fn check(groups: &[(usize, i32, u64, i64)], expected: Option<usize>) {
        let files = groups
            .iter()
            .flat_map(|&(count, day, bytes, at)| vec![file(day, bytes, at); count]);
        let files: Vec<_> = files.collect();
        assert_eq!(
            POLICY.choose(files.iter()).map(|bin| bin.len()),
            expected,
            "{groups:?}"
        );
    }

    #[test]
    fn many_files_of_one_size_and_day_are_merged() {
        check(&[(64, 10, 3000, 9)], Some(64));
        check(
            &[(63, 10, 3000, 9), (63, 10, MIB, 9), (63, 11, 3000, 9)],
            None,
        );
        check(&[(5000, 10, 3000, 9)], Some(FILES_MAX));
        check(&[(5, 10, 40 * MIB, 9)], Some(4));
    }

    #[test]
    fn a_day_gets_a_last_merge_when_no_more_rows_arrive() {
        check(&[(1, 9, 40 * MIB, 1), (2, 9, 3000, 5)], Some(3));
        check(&[(1, 9, 40 * MIB, 1), (2, 9, 3000, 6)], None);
        check(&[(1, 10, 40 * MIB, 1), (2, 10, 3000, 5)], None);
        check(&[(1, 9, 40 * MIB, 1)], None);
    }

    #[test]
    fn a_day_of_files_each_second_leaves_few_and_rewrites_each_byte_three_times_at_most() {
        for bytes in [3000, 40_000] {
            let (mut small, mut rewritten, mut most) = (Vec::new(), 0, 0);
            for second in 0..86_400 {
                small.extend(vec![file(10, bytes, 9); 6]);
                // The keeper looks every five seconds.
                while let Some(bin) = (second % 5 == 0)
                    .then(|| POLICY.choose(small.iter()))
                    .flatten()
                {
                    most = most.max(small.len());
                    for merged in &bin {
                        small.swap_remove(small.iter().position(|it| it == merged).unwrap());
                    }
                    let merged = file(10, bin.iter().map(|it| it.file().bytes).sum(), 9);
                    rewritten += merged.file().bytes;
                    small.extend(Some(merged).filter(|it| POLICY.is_small(it)));
                }
            }
            assert!(most < 250, "{most}");
            assert!(rewritten <= 3 * 6 * 86_400 * bytes, "{rewritten}");
        }
    }
}
