//! Notices that this broker's disks are an older copy of themselves, such as a backup.
//!
//! Such a copy is consistent, but has forgotten entries and votes. With a broker that was behind, it could
//! elect a controller that lacks committed metadata. The evidence is elsewhere: the others know a start of
//! this broker that its own log lacks. So until it has registered, a broker takes part in elections only
//! with brokers that it has asked for that.
//!
//! A broker that was killed just after it had registered looks the same. That costs no more than a vote: the
//! majority that committed the last such registration has all earlier ones, too.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use klamm_data_plane::partition::holders::METADATA_GROUP;
use klamm_data_plane::peer::{Answer, Request};
use klamm_data_plane::shard::Shard;
use klamm_data_plane::tasks;
use klamm_metadata::MetadataRecord;
use klamm_model::{BrokerId, Offset, TopicId};
use tokio::task::JoinSet;

use super::LoadError;
use super::load::{Changes, read_changes};

/// The pause between two rounds of questions, unless a connection is made.
const PAUSE: Duration = Duration::from_millis(100);
const TIMEOUT: Duration = Duration::from_secs(5);

/// The answers to [`Request::FindEarlierStart`].
const FOUND: &[u8] = &[1];
const NOT_FOUND: &[u8] = &[0];

/// The search for an earlier start of this broker that its disks do not know.
pub(crate) struct OlderCopy {
    shard: Rc<Shard>,
    /// The end of the metadata's log when it was opened.
    end_on_disk: Offset,
    is_found: Cell<bool>,
}

impl OlderCopy {
    /// Starts to ask the other brokers. Call it before the metadata's replica gets its first message.
    pub(crate) fn seek(shard: &Rc<Shard>) -> Rc<Self> {
        let search = Rc::new(Self {
            shard: shard.clone(),
            end_on_disk: shard.metadata().driver().log_end_offset(),
            is_found: Cell::new(false),
        });
        if !shard.peers.is_alone() {
            shard.electors.replace(Some(BTreeSet::new()));
            tasks::spawn(search.clone().restrict_elections());
        }
        search
    }

    /// Whether the disks are known to be an older copy.
    pub(crate) fn is_found(&self) -> bool {
        self.is_found.get()
    }

    /// Looks for the evidence in metadata that this broker has received. The brokers that it has asked may
    /// have been behind, or of an older version.
    pub(crate) fn inspect(&self, changes: &Changes) {
        let own = self.shard.peers.own();
        let mut missed = changes.records_from(self.end_on_disk);
        if missed.any(|record| is_earlier_start(record, own.broker, own.incarnation)) {
            self.is_found.set(true);
        }
    }

    async fn restrict_elections(self: Rc<Self>) {
        let shard = &self.shard;
        let mut asked = BTreeSet::new();
        while !is_registered(shard) {
            if !self.is_found() {
                self.ask_new_brokers(&mut asked).await;
            }
            let electors = match self.is_found() {
                true => voters_with_longest_log(shard).await,
                false => asked.clone(),
            };
            shard.electors.replace(Some(electors));
            shard.peers.wait_for_change(PAUSE).await;
        }
        // The log now has everything that was committed before this start.
        shard.electors.replace(None);
    }

    async fn ask_new_brokers(&self, asked: &mut BTreeSet<BrokerId>) {
        let own = self.shard.peers.own();
        let request = Request::FindEarlierStart {
            broker: own.broker,
            incarnation: own.incarnation,
            from: self.end_on_disk,
        };
        let mut new = self.shard.peers.connected();
        new.retain(|broker| !asked.contains(broker));
        for (broker, answer) in ask_each(&self.shard, new, &request).await {
            if answer == Answer::Document(Bytes::from_static(FOUND)) {
                self.is_found.set(true);
            }
            // An older version refuses the request, and must not stop elections.
            asked.insert(broker);
        }
    }
}

fn is_registered(shard: &Shard) -> bool {
    let incarnation = Some(shard.peers.own().incarnation);
    let image = shard.image();
    let own = image.broker(shard.node_id);
    own.is_some_and(|own| own.incarnation == incarnation)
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

/// The answer to [`Request::FindEarlierStart`].
pub(crate) fn answer(
    shard: &Shard,
    broker: BrokerId,
    incarnation: TopicId,
    from: Offset,
) -> Answer {
    // Damage here is no evidence against the other broker.
    let is_found = has_earlier_start(shard, broker, incarnation, from).unwrap_or(false);
    Answer::Document(Bytes::from_static(if is_found { FOUND } else { NOT_FOUND }))
}

fn has_earlier_start(
    shard: &Shard,
    broker: BrokerId,
    incarnation: TopicId,
    from: Offset,
) -> Result<bool, LoadError> {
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
    while next < end {
        let changes = read_changes(metadata, next, end)?;
        let mut records = changes.records_from(from);
        if records.any(|record| is_earlier_start(record, broker, incarnation)) {
            return Ok(true);
        }
        if changes.next_offset <= next {
            break;
        }
        next = changes.next_offset;
    }
    Ok(false)
}

/// Whether a record is the registration of another process of a broker than the `present` one. A broker
/// opens its partitions only after its own log has its registration.
fn is_earlier_start(record: &MetadataRecord, broker: BrokerId, present: TopicId) -> bool {
    matches!(
        record,
        MetadataRecord::RegisterBroker { id, incarnation: Some(incarnation), .. }
            if *id == broker && *incarnation != present
    )
}
