//! Detects that this broker's disks were restored from an older copy, such as a backup.
//!
//! Such a copy is consistent, but lacks recent entries and votes. Together with a lagging broker, this broker could
//! elect leaders that lack acknowledged records. Only the other brokers have the evidence: they know of a start of
//! this broker that is not recorded on its disks. So until it has registered, a broker takes part in elections only
//! with brokers that it has asked to list its starts.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use klamm_data_plane::partition::holders::METADATA_GROUP;
use klamm_data_plane::peer::{Answer, Request};
use klamm_data_plane::shard::electors::Electors;
use klamm_data_plane::shard::{Shard, incomplete};
use klamm_data_plane::tasks;
use klamm_metadata::MetadataRecord;
use klamm_model::{BrokerId, Offset, TopicId};
use klamm_storage::log_dir::starts::{DiskAge, Starts};
use klamm_storage::{DiskError, LogDir};

use super::LoadError;
use super::load::{Changes, read_changes};

/// The pause between two rounds of questions, unless a connection is made.
const PAUSE: Duration = Duration::from_millis(100);
const TIMEOUT: Duration = Duration::from_secs(5);

/// The search for an earlier start of this broker that its disks do not know.
pub struct OlderCopy {
    shard: Rc<Shard>,
    /// The starts that the disks know, and the present one. They are saved with each change of the disks'
    /// age, so that an interrupted start forgets nothing.
    starts: RefCell<Starts>,
    asked: RefCell<BTreeSet<BrokerId>>,
}

impl OlderCopy {
    /// Creates the check, which does nothing until [`seek`](Self::seek) is called.
    pub fn new(shard: Rc<Shard>) -> Self {
        Self {
            shard,
            starts: RefCell::default(),
            asked: RefCell::default(),
        }
    }

    /// Records this start, and begins to ask the other brokers. Call it before any of them can connect.
    /// Blocks on the disk.
    pub fn seek(self: &Rc<Self>) -> Result<(), LoadError> {
        let shard = &self.shard;
        if shard.peers.is_alone() {
            return Ok(());
        }
        let mut starts = self.directory().read_starts();
        let log_end = shard.metadata().driver().log_end_offset();
        let metadata_end = match starts.age {
            DiskAge::Unchecked { metadata_end } => metadata_end.min(log_end),
            DiskAge::Checked | DiskAge::OlderCopy => log_end,
        };
        // Older versions have left only their registrations.
        for registered in starts_between(shard, shard.node_id, Offset::ZERO..metadata_end)? {
            if !starts.incarnations.contains(&registered) {
                starts.incarnations.push(registered);
            }
        }
        // Save the start before registering. The process may end after the registration is committed, but before
        // the local log contains it.
        starts.incarnations.push(shard.peers.own().incarnation);
        self.starts.replace(starts);
        match self.age() {
            DiskAge::OlderCopy => self.note_found(),
            DiskAge::Checked | DiskAge::Unchecked { .. } => {
                shard.electors.replace(Electors::Asked(BTreeSet::new()));
                save(
                    &self.directory(),
                    &self.with_age(DiskAge::Unchecked { metadata_end }),
                );
            }
        }
        tasks::spawn(self.clone().restrict_elections());
        Ok(())
    }

    /// Looks for the evidence in metadata that this broker has received. The brokers that it has asked may
    /// have been behind, or of an older version.
    pub fn inspect(&self, changes: &Changes) {
        if let DiskAge::Unchecked { metadata_end } = self.age() {
            let missed = changes.records_from(metadata_end);
            self.compare(missed.flat_map(|record| starts_in(record, self.shard.node_id)));
        }
    }

    /// Call when the broker has registered. Bars all replicas if the disks are an older copy, and ends the
    /// restriction of elections.
    pub fn conclude(&self) -> LocalBoxFuture<'_, Result<(), DiskError>> {
        Box::pin(async move {
            self.ask_new_brokers().await;
            match self.age() {
                DiskAge::Checked => return Ok(()),
                DiskAge::Unchecked { .. } => {}
                DiskAge::OlderCopy => incomplete::mark_all(&self.shard).await?,
            }
            // The metadata's log now has everything that was committed before this start.
            self.shard.electors.replace(Electors::All);
            let starts = self.with_age(DiskAge::Checked);
            let directory = self.directory();
            self.shard
                .background
                .run(move || save(&directory, &starts))
                .await;
            Ok(())
        })
    }

    fn age(&self) -> DiskAge {
        self.starts.borrow().age
    }

    /// Sets the age, and returns the starts that have to be saved.
    fn with_age(&self, age: DiskAge) -> Starts {
        let mut starts = self.starts.borrow_mut();
        starts.age = age;
        starts.clone()
    }

    fn directory(&self) -> Arc<LogDir> {
        self.shard
            .log_dirs
            .shared_dir_of(self.shard.metadata().id())
    }

    fn compare(&self, mut starts: impl Iterator<Item = TopicId>) {
        let is_unchecked = matches!(self.age(), DiskAge::Unchecked { .. });
        if is_unchecked && starts.any(|start| !self.starts.borrow().incarnations.contains(&start)) {
            self.note_found();
        }
    }

    /// Blocks on the disk, because a snapshot of the metadata could erase the evidence at any moment.
    fn note_found(&self) {
        // At once, because the next round of questions may take seconds.
        self.shard
            .electors
            .replace(Electors::OfOlderCopy(BTreeSet::new()));
        save(&self.directory(), &self.with_age(DiskAge::OlderCopy));
        tracing::warn!(
            "the log directories do not know this broker's previous start, so they may be a backup or a \
             copy: its replicas do not vote until they have caught up"
        );
    }

    async fn restrict_elections(self: Rc<Self>) {
        let shard = &self.shard;
        loop {
            self.ask_new_brokers().await;
            let electors = match self.age() {
                DiskAge::OlderCopy => Electors::OfOlderCopy(voters_with_longest_log(shard).await),
                _ => Electors::Asked(self.asked.borrow().clone()),
            };
            if self.age() == DiskAge::Checked {
                return;
            }
            shard.electors.replace(electors);
            shard.peers.wait_for_change(PAUSE).await;
        }
    }

    async fn ask_new_brokers(&self) {
        let DiskAge::Unchecked { metadata_end } = self.age() else {
            return;
        };
        let request = Request::ListStarts {
            broker: self.shard.node_id,
            from: metadata_end,
        };
        let mut new = self.shard.peers.connected();
        new.retain(|broker| !self.asked.borrow().contains(broker));
        for (broker, answer) in self.shard.peers.ask_each(new, &request, TIMEOUT).await {
            if let Answer::Document(bytes) = answer {
                let (starts, _) = bytes.as_chunks();
                self.compare(starts.iter().copied().map(TopicId::from_bytes));
            }
            // An older version refuses the request, and must not stop elections.
            self.asked.borrow_mut().insert(broker);
        }
    }
}

fn save(directory: &LogDir, starts: &Starts) {
    // A full disk must not prevent the start.
    if let Err(error) = directory.write_starts(starts) {
        tracing::warn!(%error, "the start cannot be recorded");
    }
}

/// The other voters whose logs are the most complete; none unless all have answered. Without this, a
/// cluster could not elect a controller if most of its disks came from backups.
async fn voters_with_longest_log(shard: &Shard) -> BTreeSet<BrokerId> {
    let mut voters = BTreeSet::from_iter(shard.metadata_voters());
    // A broker that has lost its journal does not know the voters.
    if voters.is_empty() {
        voters = shard.peers.connected();
    }
    voters.remove(&shard.node_id);
    let request = Request::ReportLog(METADATA_GROUP);
    let answers = shard
        .peers
        .ask_each(voters.clone(), &request, TIMEOUT)
        .await;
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

/// The answer to [`Request::ListStarts`]: the committed incarnations, in 16 bytes each.
pub fn answer(shard: &Shard, broker: BrokerId, from: Offset) -> Answer {
    let end = shard.metadata().driver().known_committed_offset();
    // Damage to the local log does not show that the other broker's disks are an older copy.
    let starts = starts_between(shard, broker, from..end).unwrap_or_default();
    Answer::Document(starts.iter().flat_map(|start| *start.as_bytes()).collect())
}

/// The incarnations with which a part of the metadata's log registers a broker.
fn starts_between(
    shard: &Shard,
    broker: BrokerId,
    offsets: Range<Offset>,
) -> Result<Vec<TopicId>, LoadError> {
    let metadata = shard.metadata();
    let mut next = offsets.start.max(metadata.driver().log_start_offset());
    let mut starts = Vec::new();
    while next < offsets.end {
        let changes = read_changes(metadata, next, offsets.end)?;
        let records = changes.records_from(offsets.start);
        starts.extend(records.flat_map(|record| starts_in(record, broker)));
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
