//! The receiving end: copies a log and verifies the copy.
//!
//! If the source's log changes meanwhile, a new manifest shows the difference, and the parts that
//! are still valid are kept. The copy is finished when little is missing; the leader then sends the
//! rest as single entries.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use klamm_data_plane::background::Priority;
use klamm_data_plane::channel::{Channel, Exchange};
use klamm_data_plane::counters::Counters;
use klamm_data_plane::peer::socket::LinkError;
use klamm_data_plane::peer::wire::{Address, Group};
use klamm_data_plane::throttle::Throttle;
use klamm_data_plane::workers::Workers;
use klamm_model::{Limit, TopicPartition};
use klamm_storage::{CopyError, LogCopy, LogDir, LogManifest, MalformedManifest, WantedPart};

use super::wire::{CopyRequest, PART_BYTES, REPLY_BYTES_MAX, Reply};

/// Timeout for a reply. The source may have to read its disk first, and may be throttled.
const REPLY_TIMEOUT: Duration = Duration::from_secs(60);
/// Timeout for a reply if another broker leads by now. The source's disk may hang, and then the group has no majority
/// without this copy.
const FORMER_LEADER_TIMEOUT: Duration = Duration::from_secs(5);
/// The copy is finished if the source has added no more than this since the last manifest.
const REMAINING_BYTES_MAX: Limit<u64> = Limit::new(16 << 20, 2 << 10);
/// Limit for the manifests of one copy, in case the source grows faster than it can be copied. The
/// leader then sends the rest as single entries.
const MANIFESTS_MAX: usize = 64;

/// The log to copy, its source and its destination.
pub(crate) struct Pull {
    pub(crate) source: Address,
    pub(crate) dir: Arc<LogDir>,
    pub(crate) partition: TopicPartition,
    pub(crate) group: Group,
    pub(crate) priority: Priority,
    /// A larger log is not copied.
    pub(crate) size_bytes_max: u64,
    /// The replication quota, if this replica is throttled.
    pub(crate) throttle: Option<Arc<Throttle>>,
    /// The limit for reassignments if this is one, and the factor by which this copy may exceed it.
    pub(crate) move_throttle: Option<(Arc<Throttle>, usize)>,
    /// The bytes that have arrived.
    pub(crate) copied_bytes: Rc<Cell<u64>>,
    pub(crate) counters: Arc<Counters>,
    /// Set when the copy is no longer needed.
    pub(crate) cancelled: Arc<AtomicBool>,
    /// Whether another broker than the source leads the partition.
    pub(crate) has_other_leader: Rc<dyn Fn() -> bool>,
}

impl Pull {
    /// Counts bytes that have arrived. Returns how long to wait for the stricter of the limits.
    fn count(&self, bytes: usize) -> Duration {
        self.copied_bytes.update(|copied| copied + bytes as u64);
        let moved_bytes = &self.counters.moved_bytes;
        moved_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
        let quota_pause = self.throttle.as_ref().map(|throttle| throttle.count(bytes));
        let move_pause = self
            .move_throttle
            .as_ref()
            .map(|(throttle, factor)| throttle.count(bytes / factor));
        quota_pause.max(move_pause).unwrap_or_default()
    }

    /// The size of the next request. Receiving and writing a megabyte takes a processor for a
    /// millisecond or two, and a thread that wakes meanwhile may have to wait for it. So a limited
    /// copy takes parts that are just large enough to reach its limit with a round trip of 4 ms.
    fn part_bytes(&self) -> u32 {
        const PARTS_PER_SECOND: u64 = 256;
        const PART_BYTES_MIN: u32 = 128 << 10;
        let quota_rate = self
            .throttle
            .as_ref()
            .and_then(|throttle| throttle.bytes_per_second());
        let move_rate = self.move_throttle.as_ref().and_then(|(throttle, factor)| {
            Some(throttle.bytes_per_second()?.saturating_mul(*factor as u64))
        });
        let rate = quota_rate.into_iter().chain(move_rate).min();
        let bytes = rate.and_then(|rate| u32::try_from(rate / PARTS_PER_SECOND).ok());
        bytes.map_or(PART_BYTES, |bytes| bytes.clamp(PART_BYTES_MIN, PART_BYTES))
    }
}

/// Why a log was not copied.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PullError {
    /// The connection could not be opened, or has ended.
    #[error("the connection to the other broker failed: {0}")]
    Link(#[from] LinkError),
    /// The other broker cannot provide a copy.
    #[error("the other broker refused to send a copy: {0}")]
    Refused(String),
    /// The other broker sent an invalid manifest.
    #[error(transparent)]
    Manifest(#[from] MalformedManifest),
    /// The copy cannot be written to this broker's log directory.
    #[error(transparent)]
    Copy(#[from] CopyError),
    /// The log exceeds [`Pull::size_bytes_max`].
    #[error("the log is too large")]
    TooLarge,
    /// The copy is no longer needed.
    #[error("the copy was cancelled")]
    Cancelled,
}

/// Copies the log over this connection. The result can replace this replica's log. Remaining files of a
/// failed copy are removed by the next copy, or when the log directory is opened.
pub(crate) async fn pull(pull: &Pull, channel: Channel) -> Result<LogCopy, PullError> {
    let worker = Rc::new(Workers::single("klamm-copy-in", pull.priority));
    let mut source = Source {
        exchange: Exchange::new(channel, REPLY_BYTES_MAX, REPLY_TIMEOUT).with_workers(&worker),
        group: pull.group,
        has_other_leader: pull.has_other_leader.clone(),
        worker: worker.clone(),
    };
    let manifest = source.manifest().await?;
    if manifest.size_bytes() > pull.size_bytes_max {
        return Err(PullError::TooLarge);
    }
    tracing::debug!(partition = %pull.partition, source = %pull.source,
        size_bytes = manifest.size_bytes(), "copying the log from another broker");
    let dir = pull.dir.clone();
    let partition = pull.partition.clone();
    let topic_id = pull.group.topic_id;
    let begin = move || dir.begin_copy(&partition, topic_id, &manifest);
    let mut destination = Destination {
        copy: Some(worker.start(begin).await?),
        worker: worker.clone(),
    };
    let copied = copy_all(pull, &mut source, &mut destination).await;
    let copy = destination.copy.expect(RETURNED);
    match copied {
        Ok(()) => Ok(copy),
        Err(error) => {
            worker.start(move || discard(copy)).await;
            Err(error)
        }
    }
}

/// Deletes a copy that is no longer needed. Blocks on the disk.
pub(crate) fn discard(copy: LogCopy) {
    let partition = copy.topic_partition().clone();
    if let Err(error) = copy.discard() {
        tracing::warn!(%partition, %error, "files of an unfinished copy cannot be removed");
    }
}

/// Copies in rounds until little is missing, and then verifies the whole copy.
async fn copy_all(
    pull: &Pull,
    source: &mut Source,
    destination: &mut Destination,
) -> Result<(), PullError> {
    let mut manifest_count = 1;
    loop {
        copy_parts(pull, source, destination).await?;
        // The source's log may have grown during this round.
        let manifest = source.manifest().await?;
        let added = manifest
            .size_bytes()
            .saturating_sub(destination.copy().manifest().size_bytes());
        if added <= REMAINING_BYTES_MAX.get() || manifest_count == MANIFESTS_MAX {
            break;
        }
        destination.step(move |copy| copy.renew(&manifest)).await?;
        manifest_count += 1;
    }
    Ok(destination.step(LogCopy::finish).await?)
}

/// Copies until all parts in the manifest are complete.
async fn copy_parts(
    pull: &Pull,
    source: &mut Source,
    destination: &mut Destination,
) -> Result<(), PullError> {
    while let Some((base_offset, part, position)) = destination.copy().next_missing() {
        if pull.cancelled.load(Ordering::Relaxed) {
            return Err(PullError::Cancelled);
        }
        let range = (position, pull.part_bytes());
        let manifest = destination.copy().manifest();
        let wanted = manifest.wanted_part(base_offset, part, range);
        let wanted = wanted.expect("missing parts are in the manifest");
        match source.part(wanted).await? {
            Some(bytes) => {
                super::wait(pull.count(bytes.len())).await;
                let write =
                    move |copy: &mut LogCopy| copy.write(base_offset, part, position, &[bytes]);
                destination.step(write).await?;
            }
            None => {
                let manifest = source.manifest().await?;
                destination.step(move |copy| copy.renew(&manifest)).await?;
            }
        }
    }
    Ok(())
}

/// The files of the copy, and the worker that writes them.
struct Destination {
    /// `None` while the worker has it.
    copy: Option<LogCopy>,
    worker: Rc<Workers>,
}

const RETURNED: &str = "each step returns the copy";

impl Destination {
    fn copy(&self) -> &LogCopy {
        self.copy.as_ref().expect(RETURNED)
    }

    /// Lends the copy to the worker for a call that waits for the disk.
    async fn step(
        &mut self,
        work: impl FnOnce(&mut LogCopy) -> Result<(), CopyError> + Send + 'static,
    ) -> Result<(), CopyError> {
        let mut copy = self.copy.take().expect(RETURNED);
        let (result, copy) = self.worker.start(move || (work(&mut copy), copy)).await;
        self.copy = Some(copy);
        result
    }
}

/// The connection to the broker that has the log.
struct Source {
    exchange: Exchange,
    group: Group,
    has_other_leader: Rc<dyn Fn() -> bool>,
    worker: Rc<Workers>,
}

impl Source {
    async fn ask(&mut self, request: &CopyRequest) -> Result<Reply, LinkError> {
        self.exchange.send([request.encode(self.group)]).await?;
        let has_other_leader = &self.has_other_leader;
        let giving_up = async {
            loop {
                tokio::time::sleep(FORMER_LEADER_TIMEOUT).await;
                if has_other_leader() {
                    tracing::debug!("a copy from a silent former leader is given up");
                    return LinkError::ClosedHere("it does not reply, and no longer leads");
                }
            }
        };
        let reply = tokio::select! {
            biased;
            reply = self.exchange.receive() => reply?,
            error = giving_up => return Err(error),
        };
        // Decoding checks the checksum of a part.
        Ok(self.worker.start(move || Reply::decode(reply)).await?)
    }

    /// Requests a manifest. Retries while the source's log is being changed.
    async fn manifest(&mut self) -> Result<LogManifest, PullError> {
        /// A compaction replaces segments in several steps, so the log may change many times.
        const TRIES: usize = 300;
        const PAUSE: Duration = Duration::from_millis(100);
        for _ in 0..TRIES {
            match self.ask(&CopyRequest::Manifest).await? {
                Reply::Manifest(bytes) => {
                    return Ok(self
                        .worker
                        .start(move || LogManifest::decode(&bytes))
                        .await?);
                }
                Reply::Gone => tokio::time::sleep(PAUSE).await,
                Reply::Refused(reason) => return Err(PullError::Refused(reason)),
                Reply::Part(_) => return Err(unexpected_reply()),
            }
        }
        Err(PullError::Refused("its log keeps changing".to_owned()))
    }

    /// Requests a part. `None` if the log has changed, and a new manifest is needed.
    async fn part(&mut self, wanted: WantedPart) -> Result<Option<Bytes>, PullError> {
        match self.ask(&CopyRequest::Part(wanted)).await? {
            Reply::Part(bytes) if !bytes.is_empty() => Ok(Some(bytes)),
            Reply::Gone => Ok(None),
            Reply::Refused(reason) => Err(PullError::Refused(reason)),
            Reply::Part(_) | Reply::Manifest(_) => Err(unexpected_reply()),
        }
    }
}

fn unexpected_reply() -> PullError {
    LinkError::ClosedHere("it sent a reply without a request").into()
}
