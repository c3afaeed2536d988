//! Decides which files to merge.
//!
//! Small files fall into classes whose sizes differ by the factor [`FAN_IN`], and only files of one class are
//! merged. So a row is rewritten three times at most before its day ends, and once more after that. With further
//! partition fields, merges begin earlier, and it can be four times as often.
//!
//! A *bin* is a list of files that become one file. "Partition" means Iceberg's partition here, unless it says Kafka.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use klamm_model::Limit;

use crate::format::schema::{OFFSET_ID, PARTITION_ID, TIMESTAMP_ID};
use crate::version::LiveFile;

/// Number of files of one class and day that cause a merge. There are three classes, so a day keeps fewer than
/// three times as many small files.
const FAN_IN: u64 = 64;
/// The same for a partition with further fields, because a day may have hundreds of those.
const PARTITION_FAN_IN: u64 = 16;
/// Partitions of one day that keep small files of their own.
const PARTITIONS_MAX: usize = 256;
/// A day with fewer rows in its small files is sparse.
const DAY_ROWS_MIN: u64 = 100;
/// Number of sparse days that keep files of their own. Older ones are merged with each other: producers with wrong
/// clocks could otherwise cause a file for each record.
const SPARSE_DAYS_MAX: usize = 1000;
/// Files in one merge.
const FILES_MAX: Limit<usize> = Limit::new(1024, 12);

pub(super) struct Policy {
    /// The size of merged files.
    pub(super) file_bytes: u64,
    /// Whether a file may contain rows of several Kafka partitions.
    pub(super) joins_partitions: bool,
    /// The first day that has not ended yet, counted from 1970.
    pub(super) today: i32,
    /// Rows up to this sequence number have been in the table for a long time.
    pub(super) quiet_through: Option<i64>,
}

impl Policy {
    /// Whether merging a file can be worth it. Merged files are a little smaller than their parts.
    pub(super) fn is_small(&self, file: &LiveFile) -> bool {
        file.file().bytes < self.file_bytes / 2
    }

    /// Chooses the bins for the next commit among a table's small files.
    pub(super) fn choose<'a>(
        &self,
        small: impl Iterator<Item = &'a LiveFile>,
    ) -> Vec<Vec<LiveFile>> {
        let mut bins = self.due_bins(small);
        // The bins that save most files come first, so that a busy partition cannot keep the others waiting.
        bins.sort_by_key(|bin| Reverse(bin.len()));
        let mut chosen = Vec::new();
        let mut bytes = 0;
        let mut files = 0;
        for mut bin in bins {
            bin.sort_by_key(|file| [PARTITION_ID, OFFSET_ID].map(|id| lower_bound(file, id)));
            bytes += bytes_of(&bin);
            files += bin.len();
            chosen.push(bin.into_iter().cloned().collect());
            if bytes >= self.file_bytes || files >= FILES_MAX.get() {
                break;
            }
        }
        chosen
    }

    /// All bins that are worth merging: at most one for each partition of each day.
    fn due_bins<'a>(&self, small: impl Iterator<Item = &'a LiveFile>) -> Vec<Vec<&'a LiveFile>> {
        let mut days: BTreeMap<_, BTreeMap<_, Vec<_>>> = BTreeMap::new();
        for file in small {
            let kafka_partition = file.file().partition().filter(|_| !self.joins_partitions);
            let day = days
                .entry((file.file().day(), kafka_partition))
                .or_default();
            day.entry(&file.file().partition_values)
                .or_default()
                .push(file);
        }
        let mut bins = Vec::new();
        let mut sparse_days = 0;
        let mut sparse_day_files: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for ((day, kafka_partition), partitions) in days.into_iter().rev() {
            let is_sparse = day.is_some()
                && partitions
                    .values()
                    .flatten()
                    .map(|live| live.file().rows)
                    .sum::<u64>()
                    < DAY_ROWS_MIN;
            sparse_days += usize::from(is_sparse);
            if is_sparse && sparse_days > SPARSE_DAYS_MAX {
                sparse_day_files
                    .entry(kafka_partition)
                    .or_default()
                    .extend(partitions.into_values().flatten());
                continue;
            }
            let groups = join_surplus_partitions(partitions.into_values().collect());
            bins.extend(
                groups
                    .into_iter()
                    .filter_map(|files| self.choose_in_day(day, files)),
            );
        }
        bins.extend(
            sparse_day_files
                .into_values()
                .filter_map(|files| self.choose_in_day(None, files)),
        );
        bins
    }

    fn choose_in_day<'a>(
        &self,
        day: Option<i32>,
        mut files: Vec<&'a LiveFile>,
    ) -> Option<Vec<&'a LiveFile>> {
        // Files of the same time go together, so that a query for an hour can skip the others.
        files.sort_by_key(|file| lower_bound(file, TIMESTAMP_ID));
        let is_quiet = files
            .iter()
            .all(|file| Some(file.entry.sequence) <= self.quiet_through);
        if is_quiet && day < Some(self.today) {
            // The day is complete, so its files get a last merge, whatever their classes are.
            return Some(self.first_bin(files.into_iter())).filter(|bin| bin.len() > 1);
        }
        let fan_in = match files[0].file().partition_values.len() {
            0 | 1 => FAN_IN,
            _ => PARTITION_FAN_IN,
        };
        (0..3).find_map(|class| {
            let in_class = files
                .iter()
                .copied()
                .filter(|file| self.class(file) == class);
            let bin = self.first_bin(in_class);
            let is_full = !bin.is_empty() && bytes_of(&bin) >= self.file_bytes;
            (is_full || bin.len() as u64 >= fan_in).then_some(bin)
        })
    }

    /// The size class of a file, from 0 for the smallest to 2.
    fn class(&self, file: &LiveFile) -> usize {
        let limits = [self.file_bytes / FAN_IN / FAN_IN, self.file_bytes / FAN_IN];
        limits
            .iter()
            .filter(|limit| file.file().bytes >= **limit)
            .count()
    }

    /// Takes files until their total size reaches that of a merged file.
    fn first_bin<'a>(&self, files: impl Iterator<Item = &'a LiveFile>) -> Vec<&'a LiveFile> {
        let mut bin = Vec::new();
        let mut bytes = 0;
        for file in files.take(FILES_MAX.get()) {
            bin.push(file);
            bytes += file.file().bytes;
            if bytes >= self.file_bytes {
                break;
            }
        }
        bin
    }
}

/// Treats the smallest of a day's partitions as one, if there are too many. Files with unique values would never
/// be merged otherwise.
fn join_surplus_partitions(mut partitions: Vec<Vec<&LiveFile>>) -> Vec<Vec<&LiveFile>> {
    if partitions.len() > PARTITIONS_MAX {
        partitions.sort_by_cached_key(|files| Reverse(bytes_of(files)));
        let surplus = partitions.split_off(PARTITIONS_MAX).concat();
        partitions.push(surplus);
    }
    partitions
}

fn bytes_of(files: &[&LiveFile]) -> u64 {
    files.iter().map(|file| file.file().bytes).sum()
}

fn lower_bound(file: &LiveFile, column_id: i32) -> Option<i64> {
    file.file()
        .metrics
        .range(column_id)
        .map(|range| *range.start())
}

#[cfg(test)]
mod tests {
    use klamm_table::PartitionValue;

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
            partition_values: vec![PartitionValue::of_day(Some(day))],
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
            lacks_records: false,
        }
    }

    /// `groups` has the number, day, size and sequence number of files.
    fn check(groups: &[(usize, i32, u64, i64)], expected: Option<usize>) {
        let files = groups
            .iter()
            .flat_map(|&(count, day, bytes, at)| vec![file(day, bytes, at); count]);
        let files: Vec<_> = files.collect();
        assert_eq!(
            POLICY.choose(files.iter()).first().map(Vec::len),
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
        check(&[(5000, 10, 3000, 9)], Some(FILES_MAX.get()));
        check(&[(5, 10, 40 * MIB, 9)], Some(4));
    }

    #[test]
    fn files_of_different_partitions_are_merged_only_if_a_day_has_too_many() {
        let bins = |partitions: usize| {
            let mut files = vec![file(10, 3000, 9); partitions];
            for (number, file) in (0..).zip(&mut files) {
                let value = PartitionValue {
                    source_id: 1000,
                    ..PartitionValue::of_day(Some(number))
                };
                file.entry.file.partition_values.push(value);
            }
            Vec::from_iter(POLICY.choose(files.iter()).iter().map(Vec::len))
        };
        assert!(bins(PARTITIONS_MAX).is_empty());
        assert_eq!(bins(PARTITIONS_MAX + 100), [100]);
    }

    #[test]
    fn files_of_different_days_are_merged_only_if_too_many_have_few_rows() {
        let days = |count| Vec::from_iter((0..).take(count).map(|day| (1, day, 3000, 9)));
        check(&days(SPARSE_DAYS_MAX), None);
        check(&days(SPARSE_DAYS_MAX + 70), Some(70));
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
            let mut small = Vec::new();
            let mut rewritten = 0;
            let mut most = 0;
            for second in 0..86_400 {
                small.extend(vec![file(10, bytes, 9); 6]);
                // Maintenance runs every five seconds.
                while let Some(bin) = (second % 5 == 0)
                    .then(|| POLICY.choose(small.iter()).pop())
                    .flatten()
                {
                    most = most.max(small.len());
                    for merged in &bin {
                        small.swap_remove(small.iter().position(|live| live == merged).unwrap());
                    }
                    let merged = file(10, bin.iter().map(|live| live.file().bytes).sum(), 9);
                    rewritten += merged.file().bytes;
                    small.extend(Some(merged).filter(|live| POLICY.is_small(live)));
                }
            }
            assert!(most < 250, "{most}");
            assert!(rewritten <= 3 * 6 * 86_400 * bytes, "{rewritten}");
        }
    }
}
