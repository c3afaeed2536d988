//! One temporary file for all uploads that do not fit into memory, and the thread that reads and writes it.
//!
//! The file has no name, and is never synced: nothing in it is acknowledged. It exists only while it is used. A file
//! for each upload would double the descriptors that devices take.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use crate::refusal::Refusal;

/// The unit in which the file is divided among uploads.
const BLOCK_BYTES: usize = 64 << 10;
/// How much space an upload reserves in advance, so that most admitted uploads can finish. Reserving the full size
/// would waste the spool: a chunked upload has no known size, and is usually far below the limit.
const RESERVED_BYTES_MAX: usize = 1 << 20;
/// The spool takes at most this fraction of the disk's free space, because the logs need the rest.
const FREE_SPACE_DIVISOR: u64 = 4;
/// How many jobs may be queued for the thread. Further senders wait.
const JOBS_MAX: usize = 1_024;
/// How long a job may take, including its time in the queue. The disk may hang.
const JOB_TIME: Duration = Duration::from_secs(10);

type Job = Box<dyn FnOnce(&mut BlockFile) + Send>;

/// A handle to the spool's thread.
#[derive(Clone)]
pub(crate) struct Spool(mpsc::Sender<Job>);

/// One upload's space in the spool. Dropping the entry frees the space.
pub(super) struct SpoolEntry {
    spool: Spool,
    slot: usize,
    /// Carries no message. Closing the channel tells the thread that the slot can be freed.
    in_use: oneshot::Receiver<()>,
}

/// The state of the thread.
struct BlockFile {
    directory: PathBuf,
    bytes_max: usize,
    file: Option<File>,
    slots: Vec<Option<Slot>>,
    /// The size of the file, once all its blocks are written.
    size_bytes: u64,
    /// The positions of the blocks that belong to no slot.
    free_blocks: Vec<u64>,
}

/// The thread's side of a [`SpoolEntry`].
struct Slot {
    /// The positions of the upload's blocks in the file.
    blocks: Vec<u64>,
    written_bytes: usize,
    in_use: oneshot::Sender<()>,
}

impl Spool {
    /// Starts the thread, which ends with the last handle.
    #[expect(
        clippy::disallowed_methods,
        reason = "a simulation uses `Spool::closed`"
    )]
    pub(crate) fn start(directory: PathBuf, bytes_max: usize) -> io::Result<Self> {
        let (sender, mut jobs) = mpsc::channel::<Job>(JOBS_MAX);
        let mut file = BlockFile {
            directory,
            bytes_max,
            file: None,
            slots: Vec::new(),
            size_bytes: 0,
            free_blocks: Vec::new(),
        };
        std::thread::Builder::new()
            .name("klamm-spool".to_owned())
            .spawn(move || {
                while let Some(job) = jobs.blocking_recv() {
                    job(&mut file);
                }
            })?;
        Ok(Self(sender))
    }

    /// A spool without a thread, which admits no upload.
    pub(crate) fn closed() -> Self {
        Self(mpsc::channel(1).0)
    }

    /// Reserves room for an upload.
    pub(super) async fn admit(&self, bytes: usize) -> Result<SpoolEntry, Refusal> {
        let (sender, in_use) = oneshot::channel();
        let slot = self.run(move |file| file.admit(bytes, sender)).await?;
        Ok(SpoolEntry {
            spool: self.clone(),
            slot,
            in_use,
        })
    }

    /// Runs `work` on the spool's thread, and waits for the result.
    async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut BlockFile) -> io::Result<T> + Send + 'static,
    ) -> Result<T, Refusal> {
        let (sender, result) = oneshot::channel();
        let job = move |file: &mut BlockFile| {
            // Skip the job if its caller has stopped waiting: the slot may already belong to another upload.
            if !sender.is_closed() {
                sender.send(work(file)).ok();
            }
        };
        let running = timeout(JOB_TIME, async {
            self.0.send(Box::new(job)).await.ok()?;
            result.await.ok()
        });
        let result = running
            .await
            .ok()
            .flatten()
            .unwrap_or_else(|| Err(io::Error::other("the disk does not respond")));
        result.map_err(|error| {
            Refusal::Unavailable(format!(
                "too many uploads are arriving, and {error}: try again"
            ))
        })
    }
}

impl SpoolEntry {
    pub(super) async fn append(&self, bytes: Bytes) -> Result<(), Refusal> {
        let slot = self.slot;
        self.spool.run(move |file| file.append(slot, &bytes)).await
    }

    pub(super) async fn read(&self) -> Result<Bytes, Refusal> {
        let slot = self.slot;
        self.spool.run(move |file| file.read(slot)).await
    }
}

impl Drop for SpoolEntry {
    fn drop(&mut self) {
        self.in_use.close();
        // If the queue is full, the slot is freed when the next upload begins or ends.
        self.spool.0.try_send(Box::new(BlockFile::free_unused)).ok();
    }
}

impl BlockFile {
    /// Creates a slot, and returns its index.
    fn admit(&mut self, bytes: usize, in_use: oneshot::Sender<()>) -> io::Result<usize> {
        self.free_unused();
        let blocks = self.take_blocks(bytes.min(RESERVED_BYTES_MAX).div_ceil(BLOCK_BYTES))?;
        let index = self
            .slots
            .iter()
            .position(Option::is_none)
            .unwrap_or_else(|| {
                self.slots.push(None);
                self.slots.len() - 1
            });
        self.slots[index] = Some(Slot {
            blocks,
            written_bytes: 0,
            in_use,
        });
        Ok(index)
    }

    fn take_blocks(&mut self, count: usize) -> io::Result<Vec<u64>> {
        if count > self.free_blocks.len() {
            self.grow(count - self.free_blocks.len())?;
        }
        Ok(self.free_blocks.split_off(self.free_blocks.len() - count))
    }

    fn grow(&mut self, blocks: usize) -> io::Result<()> {
        let size_bytes = self.size_bytes + (blocks * BLOCK_BYTES) as u64;
        if size_bytes > self.bytes_max as u64 {
            return Err(io::Error::other("klamm.ingest.spool.bytes is used up"));
        }
        let disk = rustix::fs::statvfs(&self.directory)?;
        if size_bytes > disk.f_bavail * disk.f_frsize / FREE_SPACE_DIVISOR {
            return Err(io::Error::other("the disk is nearly full"));
        }
        if self.file.is_none() {
            self.file = Some(tempfile::tempfile_in(&self.directory)?);
        }
        self.free_blocks
            .extend((self.size_bytes..size_bytes).step_by(BLOCK_BYTES));
        self.size_bytes = size_bytes;
        Ok(())
    }

    /// Frees the slots of dropped entries. After the last one, closes the file, which returns its disk space.
    fn free_unused(&mut self) {
        let unused = self
            .slots
            .iter_mut()
            .filter_map(|slot| slot.take_if(|slot| slot.in_use.is_closed()));
        self.free_blocks.extend(unused.flat_map(|slot| slot.blocks));
        if self.slots.iter().all(Option::is_none) {
            self.file = None;
            self.size_bytes = 0;
            self.free_blocks = Vec::new();
            self.slots = Vec::new();
        }
    }

    fn append(&mut self, index: usize, mut bytes: &[u8]) -> io::Result<()> {
        let slot = self.slots[index].as_ref().expect("the entry is in use");
        let missing = (slot.written_bytes + bytes.len())
            .div_ceil(BLOCK_BYTES)
            .saturating_sub(slot.blocks.len());
        let further_blocks = self.take_blocks(missing)?;
        let file = self.file.as_ref().expect("a slot keeps the file open");
        let slot = self.slots[index].as_mut().expect("the entry is in use");
        slot.blocks.extend(further_blocks);
        while !bytes.is_empty() {
            let position_in_block = slot.written_bytes % BLOCK_BYTES;
            let (part, rest) = bytes.split_at(bytes.len().min(BLOCK_BYTES - position_in_block));
            file.write_all_at(
                part,
                slot.blocks[slot.written_bytes / BLOCK_BYTES] + position_in_block as u64,
            )?;
            slot.written_bytes += part.len();
            bytes = rest;
        }
        Ok(())
    }

    fn read(&self, index: usize) -> io::Result<Bytes> {
        let file = self.file.as_ref().expect("a slot keeps the file open");
        let slot = self.slots[index].as_ref().expect("the entry is in use");
        let mut bytes = vec![0; slot.written_bytes];
        for (part, position) in bytes.chunks_mut(BLOCK_BYTES).zip(&slot.blocks) {
            file.read_exact_at(part, *position)?;
        }
        Ok(bytes.into())
    }
}
