//! Starts the writeback of a part of a file.

use std::fs::File;
use std::ops::Range;
use std::os::fd::AsRawFd;

/// See [`DiskFile::start_writeback`](super::DiskFile::start_writeback).
#[expect(unsafe_code, reason = "rustix has no sync_file_range")]
pub(crate) fn start_writeback(file: &File, range: Range<u64>) {
    // A length of 0 would mean the whole rest of the file.
    assert!(range.start < range.end, "a writeback has bytes");
    let position = range.start.cast_signed();
    let length = (range.end - range.start).cast_signed();
    // The flags that wait must not be added. With them, this call would collect the error of a failed
    // write, and the next `fdatasync` would report success for records that are not on the disk.
    let flags = libc::SYNC_FILE_RANGE_WRITE;
    // SAFETY: the call takes no pointer, and `file` keeps the descriptor open.
    unsafe { libc::sync_file_range(file.as_raw_fd(), position, length, flags) };
}
