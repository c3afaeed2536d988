//! Notices that this broker's disks are an older copy of themselves, such as a backup.
//!
//! Such a copy is consistent, but has forgotten entries and votes. With a broker that was behind, it could
//! elect leaders that lack acknowledged records. The evidence is elsewhere: the others know a start of this
//! broker that its disks do not. So until it has registered, a broker takes part in elections only with
//! brokers that it has asked for its starts.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use klamm_data_plane::partition::holders::METADATA_GROUP;
use klamm_data_plane::peer::{Answer, Request};
use klamm_data_plane::shard::Shard;
use klamm_data_plane::shard::incomplete::{self, Electors};
use klamm_data_plane::tasks;
use klamm_metadata::MetadataRecord;
use klamm_model::{BrokerId, Offset, TopicId};
use klamm_storage::DiskError;
use tokio::task::JoinSet;

use super::load::{Changes, read_changes};
use super::{LoadError, visit_all};

/// The pause between two rounds of questions, unless a connection is made.
const PAUSE: Duration = Duration::from_millis(100);
const TIMEOUT: Duration = Duration::from_secs(5);

/// The search for an earlier start of this broker that its disks do not know.
pub(crate) struct OlderCopy {
    shard: Rc<Shard>,
    /// The end of the metadata's log when it was opened.
    end_on_disk: Offset,
    /// The incarnations that the disks know, and the present one.
    known_starts: RefCell<BTreeSet<TopicId>>,
    asked: RefCell<BTreeSet<BrokerId>>,
    is_found: Cell<bool>,
}

impl OlderCopy {
    /// Call it before the metadata's replica gets its first message.
    pub(crate) fn new(shard: Rc<Shard>) -> Self {
        let end_on_disk = shard.metadata().driver().log_end_offset();
        Self {
            shard,
            end_on_disk,
            known_starts: RefCell::default(),
            asked: RefCell::default(),
            is_found: Cell::new(false),
        }
    }

    /// Records this start, and begins to ask the other brokers. Call it before any of them can connect.
    /// Blocks on the disk.
    pub(crate) fn seek(self: &Rc<Self>) -> Result<(), LoadError> {
        if !self.shard.peers.is_alone() {
            self.known_starts.replace(note_start(&self.shard)?);
            self.shard.electors.replace(Some(Electors::default()));
            tasks::spawn(self.clone().restrict_elections());
        }
        Ok(())
    }

    /// Looks for the evidence in metadata that this broker has received. The brokers that it has asked may
    /// have been behind, or of an older version.
    pub(crate) fn inspect(&self, changes: &Changes) {
        if !self.shard.peers.is_alone() {
            let missed = changes.records_from(self.end_on_disk);
            self.compare(missed.flat_map(|record| starts_in(record, self.shard.node_id)));
        }
    }

    /// Call when the broker has registered. Bars all replicas if the disks are an older copy, and ends the
    /// restriction of elections.
    pub(crate) async fn conclude(&self) -> Result<(), DiskError> {
        self.ask_new_brokers().await;
        if self.is_found.get() {
            incomplete::mark_all(&self.shard).await?;
        }
        // The metadata's log now has everything that was committed before this start.
        self.shard.electors.replace(None);
        Ok(())
    }

    fn compare(&self, mut starts: impl Iterator<Item = TopicId>) {
        let is_unknown = starts.any(|start| !self.known_starts.borrow().contains(&start));
        if is_unknown && !self.is_found.replace(true) {
            tracing::warn!(
                "the log directories do not know this broker's previous start, so they may be a backup or a \
                 copy: its replicas do not vote until they have caught up; if no controller is elected \
                 because another broker is lost for good, stop this one and run `klamm cluster force-election`"
            );
            // At once, because the next round of questions may take seconds.
            if let Some(electors) = self.shard.electors.borrow_mut().as_mut() {
                *electors = Electors::default();
            }
        }
    }

    async fn restrict_elections(self: Rc<Self>) {
        let shard = &self.shard;
        loop {
            self.ask_new_brokers().await;
            let electors = match self.is_found.get() {
                true => Electors {
                    of_controller: voters_with_longest_log(shard).await,
                    of_leaders: BTreeSet::new(),
                },
                false => Electors {
                    of_controller: self.asked.borrow().clone(),
                    of_leaders: self.asked.borrow().clone(),
                },
            };
            match shard.electors.borrow_mut().as_mut() {
                Some(restriction) => *restriction = electors,
                None => return,
            }
            shard.peers.wait_for_change(PAUSE).await;
        }
    }

    async fn ask_new_brokers(&self) {
        let request = Request::ListStarts {
            broker: self.shard.node_id,
            from: self.end_on_disk,
        };
        let mut new = self.shard.peers.connected();
        new.retain(|broker| !self.is_found.get() && !self.asked.borrow().contains(broker));
        for (broker, answer) in ask_each(&self.shard, new, &request).await {
            if let Answer::Document(bytes) = answer {
                let (starts, _) = bytes.as_chunks();
                self.compare(starts.iter().copied().map(TopicId::from_bytes));
            }
            // An older version refuses the request, and must not stop elections.
            self.asked.borrow_mut().insert(broker);
        }
    }
}

/// Records the present start on the disk, and returns all that the disk knows.
fn note_start(shard: &Shard) -> Result<BTreeSet<TopicId>, LoadError> {
    let present = shard.peers.own().incarnation;
    let dir = shard.log_dirs.shared_dir_of(shard.metadata().id());
    // Before the registration: the process may end after that is committed, and before its log has it.
    // A full disk must not prevent the start.
    if let Err(error) = dir.note_start(present) {
        tracing::warn!(%error, "the start cannot be recorded");
    }
    let mut starts = BTreeSet::from_iter(dir.starts());
    starts.insert(present);
    // Older versions have left only their registrations.
    visit_all(shard.metadata(), |record| {
        starts.extend(starts_in(&record, shard.node_id))
    })?;
    Ok(starts)
}

/// The other voters whose logs are the most complete; none unless all have answered. Without this, a
/// cluster could not elect a controller if most of its disks came from backups.
async fn voters_with_longest_log(shard: &Rc<Shard>) -> BTreeSet<BrokerId> {
    let mut voters = BTreeSet::from_iter(shard.metadata_voters());
    // A broker that has lost its journal does not know the voters.
    if voters.is_empty() {
        voters = shard.peers.connected();
    }
    voters.remove(&shard.node_id);
    let answers = ask_each(shard, voters.clone(), &Request::ReportLog(METADATA_GROUP)).await;
    let mut ends = BTreeMap::new();
    for (broker, answer) in answers {
        if let Answer::LogReport(report) = answer {
            ends.insert(broker, (report.last.term, report.last.index));
        }
    }
    let has_all = ends.len() == voters.len();
    voters.retain(|voter| has_all && ends.get(voter) == ends.values().max());
    voters
}

/// The answers of those brokers that give one in time.
async fn ask_each(
    shard: &Rc<Shard>,
    brokers: BTreeSet<BrokerId>,
    request: &Request,
) -> BTreeMap<BrokerId, Answer> {
    let mut asking = JoinSet::new();
    for broker in brokers {
        let shard = shard.clone();
        let request = request.clone();
        asking.spawn_local(async move {
            let asked = tokio::time::timeout(TIMEOUT, shard.peers.ask(broker, &request));
            Some((broker, asked.await.ok()??))
        });
    }
    asking.join_all().await.into_iter().flatten().collect()
}

/// The answer to [`Request::ListStarts`]: the incarnations, in 16 bytes each.
pub(crate) fn answer(shard: &Shard, broker: BrokerId, from: Offset) -> Answer {
    // Damage here is no evidence against the other broker.
    let starts = committed_starts(shard, broker, from).unwrap_or_default();
    Answer::Document(starts.iter().flat_map(|start| *start.as_bytes()).collect())
}

fn committed_starts(
    shard: &Shard,
    broker: BrokerId,
    from: Offset,
) -> Result<Vec<TopicId>, LoadError> {
    let metadata = shard.metadata();
    let mut next = from.max(metadata.driver().log_start_offset());
    let end = {
        let driver = metadata.driver();
        // After a start, a replica may know no commit until a leader tells it.
        let checkpointed = driver.log().checkpointed_high_watermark();
        driver
            .committed_offset()
            .max(checkpointed)
            .min(driver.log_end_offset())
    };
    let mut starts = Vec::new();
    while next < end {
        let changes = read_changes(metadata, next, end)?;
        starts.extend(
            changes
                .records_from(from)
                .flat_map(|record| starts_in(record, broker)),
        );
        if changes.next_offset <= next {
            break;
        }
        next = changes.next_offset;
    }
    Ok(starts)
}

/// The incarnations with which a record registers a broker. A snapshot has only the last one.
fn starts_in(record: &MetadataRecord, broker: BrokerId) -> Vec<TopicId> {
    match record {
        MetadataRecord::RegisterBroker {
            id, incarnation, ..
        } if *id == broker => Vec::from_iter(*incarnation),
        MetadataRecord::Snapshot { records, .. } => {
            let starts = records.iter().flat_map(|record| starts_in(record, broker));
            starts.collect()
        }
        _ => Vec::new(),
    }
}
