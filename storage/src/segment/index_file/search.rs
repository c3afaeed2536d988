//! Binary search in an index file. A system call costs more than copying a page, so the search reads
//! whole pages, and begins where the last one ended: most readers move forward in small steps.

use std::ops::Range;

use super::IndexFile;
use crate::disk::{Disk, DiskError};
use crate::segment::residency::{TryLoadError, WaitPolicy};

/// Number of entries that are read at a time.
const PAGE_ENTRIES: usize = 512;

/// A stored entry, and its position in the index.
#[derive(Clone, Copy, Debug)]
pub(super) struct FoundEntry<const N: usize> {
    pub(super) at: usize,
    pub(super) entry: [u8; N],
}

impl<const N: usize> IndexFile<N> {
    /// Number of entries at the beginning for which `before` is true, as with `partition_point` of
    /// slices.
    pub(crate) fn partition_point(
        &mut self,
        disk: &dyn Disk,
        before: impl Fn(&[u8; N]) -> bool,
    ) -> Result<usize, DiskError> {
        Ok(self.try_partition_point(disk, WaitPolicy::Here, before)?)
    }

    /// Like [`partition_point`](Self::partition_point), for readers that may not block.
    pub(crate) fn try_partition_point(
        &mut self,
        disk: &dyn Disk,
        waiting: WaitPolicy,
        before: impl Fn(&[u8; N]) -> bool,
    ) -> Result<usize, TryLoadError> {
        if self.pending.first().is_some_and(&before) {
            return Ok(self.stored + self.pending.partition_point(&before));
        }
        let mut unknown = 0..self.stored;
        let mut page = match self.last_found.filter(|found| before(&found.entry)) {
            Some(found) => {
                unknown.start = found.at + 1;
                unknown.start..unknown.end.min(unknown.start + PAGE_ENTRIES)
            }
            None => middle_page(&unknown),
        };
        let mut buffer = [[0; N]; PAGE_ENTRIES];
        while !unknown.is_empty() {
            let entries = &mut buffer[..page.len()];
            let bytes = entries.as_flattened_mut();
            let read = self.try_read(disk, bytes, (page.start * N) as u64, waiting)?;
            // The file is too short. The caller notices that when it checks the log.
            bytes[read..].fill(0);
            let count = entries.partition_point(&before);
            if let Some(last) = count.checked_sub(1) {
                unknown.start = page.start + count;
                self.last_found = Some(FoundEntry {
                    at: page.start + last,
                    entry: entries[last],
                });
            }
            if count < entries.len() {
                unknown.end = page.start + count;
            }
            page = middle_page(&unknown);
        }
        Ok(unknown.start)
    }
}

/// The entries in the middle of a range, or all if they fit into a page.
fn middle_page(entries: &Range<usize>) -> Range<usize> {
    let length = entries.len().min(PAGE_ENTRIES);
    let start = entries.start + (entries.len() - length) / 2;
    start..start + length
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::MemDisk;

    #[test]
    fn searches_agree_with_those_of_a_slice_in_any_order() {
        const STORED: u64 = 3 * PAGE_ENTRIES as u64 + 7;
        const PENDING: u64 = 5;
        let disk = MemDisk::new(1);
        let mut index = IndexFile::<8>::new("/index".into(), 0);
        let keys: Vec<u64> = (0..STORED + PENDING).map(|at| 2 * at + 1).collect();
        for (at, key) in (1..).zip(&keys) {
            index.push(key.to_be_bytes());
            if at == STORED {
                index.flush(&disk).unwrap();
            }
        }
        let end = 2 * (STORED + PENDING) + 2;
        let scattered = (0..end).map(|step| step * 1_009 % end);
        for wanted in (0..end).chain((0..end).rev()).chain(scattered) {
            let is_before = |entry: &[u8; 8]| u64::from_be_bytes(*entry) < wanted;
            let count = index.partition_point(&disk, is_before).unwrap();
            assert_eq!(count, keys.partition_point(|key| *key < wanted));
            if let Some(last) = count.checked_sub(1) {
                assert_eq!(index.entry(&disk, last).unwrap(), keys[last].to_be_bytes());
            }
        }
    }
}
