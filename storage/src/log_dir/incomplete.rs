//! The list of logs that may lack acknowledged entries although the machine never lost power: their
//! files were deleted, shortened, or restored from an older copy.
//!
//! The replica of such a log must not vote until it has caught up. Opening the log removes the evidence
//! of the loss, so the list is a file, `klamm.incomplete`. Each line has a topic id in hexadecimal and a
//! partition number. The file exists only while the list is not empty.
//!
//! One changed digit would let a replica vote, so the last line has a checksum in place of the topic id. Releases that
//! wrote none take that line for a log that is no longer needed.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use klamm_model::{PartitionIndex, TopicId};
use parking_lot::Mutex;

use super::{LogDir, SMALL_FILE_BYTES_MAX};
use crate::disk::{self, Disk, DiskError};
use crate::journal::{GroupId, Journal};

const FILE: &str = "klamm.incomplete";

/// The partition in the line with the checksum. No topic has that many.
const CHECKSUM_PARTITION: PartitionIndex = PartitionIndex(i32::MAX);

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct IncompleteLogs {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    /// Never locked during a call to the disk, because the data plane reads it.
    groups: Mutex<BTreeSet<GroupId>>,
    /// Held while the file is replaced.
    writing: Mutex<()>,
}

impl IncompleteLogs {
    /// Reads the list. If its file is damaged, any log of the journal may have been on it.
    pub(super) fn read(
        disk: &Arc<dyn Disk>,
        root: &Path,
        journal: &Journal,
    ) -> Result<Self, DiskError> {
        let path = root.join(FILE);
        let bytes = disk::if_exists(disk::read_small(&**disk, &path, SMALL_FILE_BYTES_MAX))?;
        let groups = bytes.map_or_else(BTreeSet::new, |bytes| {
            decode(&bytes).unwrap_or_else(|| {
                tracing::error!(path = %path.display(),
                    "the file is damaged; no replica of this log directory votes until it has caught up");
                journal.groups().into_iter().collect()
            })
        });
        Ok(Self {
            disk: Arc::clone(disk),
            path,
            groups: Mutex::new(groups),
            writing: Mutex::new(()),
        })
    }

    pub(super) fn contains(&self, group: GroupId) -> bool {
        self.groups.lock().contains(&group)
    }

    /// Adds logs to the list, durably.
    pub(crate) fn add(&self, added: &[GroupId]) -> Result<(), DiskError> {
        self.change(|groups| groups.extend(added))
    }

    fn change(&self, change: impl FnOnce(&mut BTreeSet<GroupId>)) -> Result<(), DiskError> {
        let _writing = self.writing.lock();
        let mut groups = self.groups.lock().clone();
        let count_before = groups.len();
        change(&mut groups);
        if groups.len() == count_before {
            return Ok(());
        }
        if groups.is_empty() {
            // Needs no sync: if the file comes back, replicas only catch up once more.
            disk::if_exists(self.disk.remove_file(&self.path))?;
        } else {
            disk::replace_small(&*self.disk, &self.path, encode(&groups).as_bytes())?;
        }
        *self.groups.lock() = groups;
        Ok(())
    }
}

impl LogDir {
    /// The logs that may lack acknowledged entries because of what happened to their files. Some may
    /// have no directory.
    pub fn incomplete_logs(&self) -> Vec<GroupId> {
        self.incomplete.groups.lock().iter().copied().collect()
    }

    /// Whether a log is among the [incomplete ones](Self::incomplete_logs).
    pub fn is_incomplete(&self, group: GroupId) -> bool {
        self.incomplete.contains(group)
    }

    /// Records that these logs may lack acknowledged entries. Takes effect when they are opened next.
    /// Blocks on the disk.
    pub fn mark_incomplete(&self, groups: &[GroupId]) -> Result<(), DiskError> {
        self.incomplete.add(groups)
    }

    /// Records that these logs have caught up, or are no longer needed. Blocks on the disk.
    pub fn mark_complete(&self, complete: &[GroupId]) -> Result<(), DiskError> {
        self.incomplete.change(|groups| {
            for group in complete {
                groups.remove(group);
            }
        })
    }
}

fn encode(groups: &BTreeSet<GroupId>) -> String {
    encode_lines(groups.iter().chain([&checksum_line(groups)]))
}

fn encode_lines<'a>(groups: impl Iterator<Item = &'a GroupId>) -> String {
    let mut text = String::new();
    for group in groups {
        let topic_id = u128::from_be_bytes(*group.topic_id.as_bytes());
        writeln!(text, "{topic_id:032x} {}", group.partition.0).expect("a string has room");
    }
    text
}

fn checksum_line(groups: &BTreeSet<GroupId>) -> GroupId {
    let checksum = crc32fast::hash(encode_lines(groups.iter()).as_bytes());
    GroupId {
        topic_id: TopicId::from_bytes(u128::from(checksum).to_be_bytes()),
        partition: CHECKSUM_PARTITION,
    }
}

/// `None` if the bytes are not a list, or if its checksum is wrong.
fn decode(bytes: &[u8]) -> Option<BTreeSet<GroupId>> {
    let text = std::str::from_utf8(bytes).ok()?.strip_suffix('\n')?;
    let decode_line = |line: &str| {
        let (topic_id, partition) = line.split_once(' ')?;
        let topic_id = u128::from_str_radix(topic_id, 16).ok()?;
        Some(GroupId {
            topic_id: TopicId::from_bytes(topic_id.to_be_bytes()),
            partition: PartitionIndex(partition.parse().ok()?),
        })
    };
    let lines: Option<BTreeSet<_>> = text.split('\n').map(decode_line).collect();
    let mut groups = lines?;
    let is_checksum = |group: &GroupId| group.partition == CHECKSUM_PARTITION;
    let checksums = Vec::from_iter(groups.extract_if(.., is_checksum));
    let is_intact = checksums.iter().all(|line| *line == checksum_line(&groups));
    is_intact.then_some(groups)
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use klamm_model::Term;
    use klamm_model::raft::HardState;

    use super::*;
    use crate::testing::{ROOT, TOPIC_ID, World, append_many, lead, partition, small_config};
    use crate::{Crash, MemDisk, disk::OpenMode};

    const SEGMENT: &str = "00000000000000000000.log";
    const VOTE: HardState = HardState {
        term: Term::new(2),
        vote: 3,
        commit: klamm_model::LogIndex::ZERO,
    };

    /// The disk of a killed broker, whose last records no checkpoint covers.
    fn killed() -> MemDisk {
        let mut world = World::new(small_config());
        append_many(&mut world.log, 3);
        lead(&mut world.log, 2).unwrap();
        world.log.save_hard_state(VOTE).unwrap();
        let disk = world.disk.fork();
        disk.restart(Crash::Kill);
        disk
    }

    fn path(name: &str) -> PathBuf {
        Path::new(ROOT).join(name)
    }

    /// Checks that the log is incomplete after the accident, until it is marked as complete.
    #[track_caller]
    fn check(accident: impl FnOnce(&MemDisk)) -> World {
        let disk = killed();
        accident(&disk);
        let world = World::open(disk, small_config());
        assert!(world.log.is_incomplete());
        let world = world.reopen_clean().reopen_after(Crash::PowerLoss);
        assert!(world.log.is_incomplete(), "the evidence is gone");
        world.dir.mark_complete(&[world.log.group()]).unwrap();
        let world = world.reopen_clean();
        assert!(!world.log.is_incomplete());
        world
    }

    #[test]
    fn a_log_is_complete_after_a_kill() {
        assert!(!World::open(killed(), small_config()).log.is_incomplete());
    }

    #[test]
    fn a_deleted_directory_leaves_an_incomplete_log_with_its_vote() {
        let world = check(|disk| disk.remove_dir_all(&path("orders-0")).unwrap());
        assert_eq!(world.log.hard_state(), VOTE);
    }

    #[test]
    fn a_log_whose_journal_was_emptied_is_incomplete() {
        check(|disk| {
            drop(
                disk.open(&path("klamm.journal"), OpenMode::Truncate)
                    .unwrap(),
            )
        });
    }

    #[test]
    fn a_log_that_ends_before_an_entry_of_the_journal_is_incomplete() {
        let segment = path("orders-0/00000000000000000000.log");
        check(|disk| drop(disk.open(&segment, OpenMode::Truncate).unwrap()));
    }

    /// The disk of a killed broker, and the bytes of its log's last batch, which no other entry follows.
    fn killed_after_a_batch() -> (MemDisk, Range<u64>) {
        let mut world = World::new(small_config());
        append_many(&mut world.log, 2);
        let length = world.bytes_of(SEGMENT).len() as u64;
        let disk = world.disk.fork();
        disk.restart(Crash::Kill);
        (disk, length / 2..length)
    }

    #[test]
    fn a_log_whose_last_batch_is_damaged_is_incomplete() {
        let (killed, last_batch) = killed_after_a_batch();
        for position in last_batch {
            let disk = killed.fork();
            assert!(disk.damage(&path("orders-0").join(SEGMENT), position, 1));
            let world = World::open(disk, small_config());
            assert!(world.log.is_incomplete(), "{position}");
            assert!(world.reopen_after(Crash::Kill).log.is_incomplete());
        }
    }

    #[test]
    fn a_log_whose_last_write_is_unfinished_is_complete() {
        let (killed, last_batch) = killed_after_a_batch();
        for length in last_batch {
            let disk = killed.fork();
            let file = disk.open(&path("orders-0").join(SEGMENT), OpenMode::Existing);
            file.unwrap().truncate(length).unwrap();
            let world = World::open(disk, small_config());
            assert!(!world.log.is_incomplete(), "{length}");
        }
    }

    #[test]
    fn a_damaged_list_applies_to_all_logs() {
        for text in ["", "07 0", "rubbish\n"] {
            check(|disk| disk::replace_small(disk, &path(FILE), text.as_bytes()).unwrap());
        }
    }

    #[test]
    fn no_flipped_bit_takes_a_log_off_the_list() {
        let group = World::new(small_config()).log.group();
        let list = encode(&BTreeSet::from([group])).into_bytes();
        for bit in 0..list.len() * 8 {
            let mut damaged = list.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            let groups = decode(&damaged);
            assert!(groups.is_none_or(|groups| groups.contains(&group)), "{bit}");
        }
    }

    #[test]
    fn a_list_without_a_checksum_is_read() {
        let groups = decode(b"00000000000000000000000000000007 2\n").unwrap();
        let partitions = Vec::from_iter(groups.iter().map(|group| group.partition));
        assert_eq!(partitions, [PartitionIndex(2)]);
    }

    #[test]
    fn a_log_that_the_broker_has_deleted_is_not_incomplete() {
        let world = World::new(small_config());
        let _files = world.dir.delete_log(&partition(), TOPIC_ID).unwrap();
        // The journal may forget the deletion, but the renamed directory shows it.
        let disk = world.disk.fork();
        disk.restart(Crash::PowerLoss);
        assert!(!World::open(disk, small_config()).log.is_incomplete());
    }
}
