//! The memory budget: how much memory the broker has, and the share of each large buffer.
//!
//! Shares are fixed parts of the whole, so no work waits for the memory of other work. With a smaller
//! share, work is done in smaller pieces. `docs/development/design/memory.md` has the reasons.

mod cgroup;

use std::sync::LazyLock;

/// The memory of a broker (`klamm.memory.bytes`). Its methods return the limits that follow from it,
/// in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryBudget {
    total_bytes: usize,
}

const MIB: usize = 1 << 20;

/// The budget is divided into this number of equal parts. Those that no share has are for partitions,
/// connections, groups and metadata.
const PARTS: usize = 32;
const REQUESTS: usize = 8;
const RECEIVE_BUFFERS: usize = 1;
const RESPONSES: usize = 4;
const RECENT_ENTRIES: usize = 1;
const DEVICES: usize = 3;
const COMPACTION: usize = 3;
const TABLE_FILES: usize = 4;
const TABLE_MERGES: usize = 2;
const ARCHIVE_UPLOADS: usize = 1;
const ARCHIVE_DOWNLOADS: usize = 1;
const ARCHIVE_INDEXES: usize = 1;
const ARCHIVE_KEYS: usize = 1;
const ARCHIVE_REWRITES: usize = 1;

const _: () = {
    let clients = REQUESTS + RECEIVE_BUFFERS + RESPONSES + RECENT_ENTRIES + DEVICES;
    let tables = TABLE_FILES + TABLE_MERGES;
    let transfers = ARCHIVE_UPLOADS + ARCHIVE_DOWNLOADS + ARCHIVE_INDEXES;
    let rewriting = COMPACTION + ARCHIVE_KEYS + ARCHIVE_REWRITES;
    assert!(clients + tables + transfers + rewriting < PARTS);
};

impl MemoryBudget {
    /// Smaller budgets count as this one: their pieces of work would be uselessly small.
    const BYTES_MIN: usize = 64 * MIB;

    /// Partitions whose tables are written at the same time.
    pub const TABLE_WRITERS: usize = 2;

    /// A budget of this size.
    pub fn new(total_bytes: usize) -> Self {
        Self {
            total_bytes: total_bytes.max(Self::BYTES_MIN),
        }
    }

    /// The machine's memory, or the limit of the process's control group if that is lower.
    pub(crate) fn of_process() -> Self {
        // Settings are resolved again on the data plane, which must not read files for that.
        static BYTES: LazyLock<u64> = LazyLock::new(|| {
            let machine = rustix::system::sysinfo();
            let of_machine = u64::from(machine.mem_unit).saturating_mul(machine.totalram);
            of_machine.min(cgroup::limit_bytes().unwrap_or(u64::MAX))
        });
        Self::new(usize::try_from(*BYTES).unwrap_or(usize::MAX))
    }

    /// The whole budget.
    pub fn total_bytes(self) -> usize {
        self.total_bytes
    }

    fn share(self, parts: usize) -> usize {
        self.total_bytes / PARTS * parts
    }

    /// Unanswered requests. If the share allows it, there is room for a request of `request_bytes_max`.
    pub(crate) fn request_bytes(self, request_bytes_max: usize) -> usize {
        self.share(REQUESTS).min(request_bytes_max.max(1024 * MIB))
    }

    /// Entries that followers have received and not written. They count as requests.
    pub fn unwritten_entry_bytes(self) -> usize {
        (self.share(REQUESTS) / 4).min(128 * MIB)
    }

    /// The buffers into which large requests are read, and which are kept for the next ones.
    pub fn receive_buffer_bytes(self) -> usize {
        self.share(RECEIVE_BUFFERS).min(16 * MIB)
    }

    /// Responses that clients have not read.
    pub(crate) fn response_bytes(self) -> usize {
        self.share(RESPONSES).min(512 * MIB)
    }

    /// Copies of recent entries, for followers and consumers that are a little behind.
    pub fn recent_entry_bytes(self) -> usize {
        self.share(RECENT_ENTRIES).min(64 * MIB)
    }

    /// Records of devices, which take up to three times their size. The largest request has to fit,
    /// whatever the share is.
    pub(crate) fn device_bytes(self) -> usize {
        (self.share(DEVICES) / 3).max(32 * MIB)
    }

    /// The keys of all compactions of logs. A map takes half as much more while it grows.
    pub(crate) fn compaction_key_bytes(self) -> usize {
        self.share(COMPACTION) / 3 * 2
    }

    /// The keys of a compaction of the archive, likewise.
    pub(crate) fn archive_key_bytes(self) -> usize {
        self.share(ARCHIVE_KEYS) / 3 * 2
    }

    /// The records in one plan of a table, and in one row group. Each writer holds the records, their
    /// encoded pages, and the file, which is twice in memory while it grows.
    pub fn table_plan_bytes(self) -> usize {
        self.share(TABLE_FILES) / Self::TABLE_WRITERS / 4
    }

    /// A merged file of an Iceberg table. A merge holds it twice, and the files that it reads.
    pub fn merged_file_bytes(self) -> usize {
        self.share(TABLE_MERGES) / 3
    }

    /// The keys in one round of a current table. A round and a merge never run at the same time.
    pub fn current_key_bytes(self) -> usize {
        self.share(TABLE_MERGES) * 2 / 3
    }

    /// An object that compaction or erasure writes to the archive. It is twice in memory while it
    /// grows.
    pub fn rewritten_object_bytes(self) -> usize {
        (self.share(ARCHIVE_REWRITES) / 2).min(64 * MIB)
    }

    /// Cached indexes of archived objects. The upper limit is enough for a hundred objects of a
    /// gigabyte.
    pub fn archive_index_bytes(self) -> usize {
        self.share(ARCHIVE_INDEXES).min(64 * MIB)
    }

    /// The number of pieces of 8 MiB that are read from the archive at the same time. One is for
    /// reading ahead.
    pub fn archive_downloads(self) -> usize {
        (self.share(ARCHIVE_DOWNLOADS) / (8 * MIB)).clamp(2, 32)
    }

    /// The number of objects that are written to the archive at the same time.
    pub fn archive_uploads(self) -> usize {
        self.upload_pieces().min(4)
    }

    /// The number of pieces of 8 MiB that each of these uploads sends at the same time.
    pub(crate) fn pieces_per_upload(self) -> usize {
        self.upload_pieces() / self.archive_uploads()
    }

    fn upload_pieces(self) -> usize {
        (self.share(ARCHIVE_UPLOADS) / (8 * MIB)).clamp(1, 16)
    }
}
