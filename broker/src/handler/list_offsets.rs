//! ListOffsets: finds offsets by timestamp, and the start and end of a partition.

mod answers;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use klamm_archive::lookup::{self as archived, TimeQuery};
use klamm_data_plane::background::POPULATE_ROUNDS_MAX;
use klamm_data_plane::partition::Partition;
use klamm_data_plane::shard::Shard;
use klamm_data_plane::tasks;
use klamm_metadata::acl::{Operation, Resource};
use klamm_model::{LeaderEpoch, Offset, Timestamp};
use klamm_partition::{ByTime, LookupError, PartitionDriver};
use klamm_protocol::ErrorCode;
use klamm_protocol::messages::list_offsets_request::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use klamm_storage::{Attempt, PopulateTicket, TimestampOffset};
use tokio::task::JoinSet;

use self::answers::{Answers, FoundOffset, RequestPosition};
use super::{leader_epoch, lookup};
use crate::handler::call::Call;

/// Negative timestamps have special meanings.
const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
const MAX_TIMESTAMP: i64 = -3;
const EARLIEST_LOCAL: i64 = -4;
const LATEST_TIERED: i64 = -5;
const EARLIEST_PENDING_UPLOAD: i64 = -6;

const READ_COMMITTED: i8 = 1;

/// How often the archive is searched for one partition whose local records keep being deleted.
const SEARCHES_MAX: u32 = 8;

/// A search of the archive that has found nothing.
struct EmptySearch {
    /// Where the local log started before the search.
    log_start: Offset,
    /// The number of searches for this partition, including this one.
    count: u32,
}

pub(crate) fn handle(call: Call, request: ListOffsetsRequest) {
    let mut asked = OffsetsQuery::new(call, request);
    asked.check_permissions();
    let absent = asked.look();
    if absent.is_empty() {
        asked.reply();
    } else {
        tasks::spawn(asked.answer_later(absent));
    }
}

/// A request, and what is known about it so far.
struct OffsetsQuery {
    call: Call,
    request: ListOffsetsRequest,
    duplicates: Duplicates,
    answers: Answers,
    /// Partitions whose archive has been searched without success.
    not_archived: BTreeMap<RequestPosition, EmptySearch>,
    /// How often records were loaded into memory.
    rounds: usize,
}

/// A partition with data that has to be loaded before the request can be answered.
type Absent = (RequestPosition, Rc<Partition>, DataToLoad);

/// The data that has to be loaded.
enum DataToLoad {
    /// Records on disk that are not in memory.
    Cold(PopulateTicket),
    /// A lookup in the archive.
    Archived(TimeQuery),
}

impl OffsetsQuery {
    fn new(call: Call, request: ListOffsetsRequest) -> Self {
        Self {
            call,
            duplicates: Duplicates::of(&request),
            request,
            answers: Answers::default(),
            not_archived: BTreeMap::new(),
            rounds: 0,
        }
    }

    /// Answers for the topics that the client may not describe, so that they are not looked up.
    fn check_permissions(&mut self) {
        for (nth, topic) in self.request.topics.iter().enumerate() {
            let resource = Resource::topic(&topic.name);
            if let Err(error) = self.call.rights.check(Operation::Describe, resource) {
                for number in 0..topic.partitions.len() {
                    self.answers.add((nth, number), Err(error));
                }
            }
        }
    }

    /// Looks up the partitions that have no answer yet. Returns those whose data is absent.
    fn look(&mut self) -> Vec<Absent> {
        let missing = self.answers.missing(&self.request);
        let looked_up = missing.map(|(place, topic, partition)| {
            let found = self.find_in(place, topic, partition);
            (place, found)
        });
        let looked_up: Vec<_> = looked_up.collect();
        let mut absent = Vec::new();
        for (place, found) in looked_up {
            match found {
                Ok(found) => self.answers.add(place, Ok(found)),
                Err(MissingOffset::Refused(error)) => self.answers.add(place, Err(error)),
                Err(MissingOffset::Absent(partition, lacking)) => {
                    absent.push((place, partition, lacking));
                }
            }
        }
        absent
    }

    fn reply(self) {
        let response = self.answers.response(&self.request, self.call.version());
        self.call.reply(response);
    }

    fn find_in(
        &self,
        place: RequestPosition,
        topic: &ListOffsetsTopic,
        partition: &ListOffsetsPartition,
    ) -> Result<FoundOffset, MissingOffset> {
        if self.duplicates.contains(topic, partition) {
            return Err(ErrorCode::InvalidRequest.into());
        }
        check_timestamp(partition.timestamp, self.call.version())?;
        let may_be_archived = self.may_be_archived(place, topic, partition)?;
        if partition.timestamp >= 0 && may_be_archived {
            let query = TimeQuery::From(Timestamp(partition.timestamp));
            self.ask_archive_first(topic, partition, query)?;
        }
        let read_committed = self.request.isolation_level == READ_COMMITTED;
        let waits = self.rounds >= POPULATE_ROUNDS_MAX;
        let shard = &self.call.broker.shard;
        let local = find(shard, topic, partition, read_committed, waits)?;
        if local.offset < 0 && self.call.version() == 0 {
            // Version 0 cannot say that no record is new enough. Its clients expect an offset at which they can begin.
            let latest = partition.clone().with_timestamp(LATEST);
            return find(shard, topic, &latest, read_committed, waits);
        }
        if partition.timestamp == MAX_TIMESTAMP && may_be_archived {
            // Of two records with the same timestamp, the earlier one counts.
            let query = TimeQuery::LargestFrom(Timestamp(local.timestamp.max(0)));
            self.ask_archive_first(topic, partition, query)?;
        }
        Ok(local)
    }

    /// Whether the archive has not been searched yet, or the wanted record may have left the disk since.
    fn may_be_archived(
        &self,
        place: RequestPosition,
        topic: &ListOffsetsTopic,
        wanted: &ListOffsetsPartition,
    ) -> Result<bool, ErrorCode> {
        let Some(search) = self.not_archived.get(&place) else {
            return Ok(true);
        };
        let shard = &self.call.broker.shard;
        let partition = lookup::by_name(shard, &topic.name, wanted.partition_index)?;
        if partition.driver().log_start_offset() == search.log_start {
            return Ok(false);
        }
        match search.count < SEARCHES_MAX {
            true => Ok(true),
            // Clients ask again.
            false => Err(ErrorCode::OffsetNotAvailable),
        }
    }

    /// Reports that the archive has to be searched first, if it holds older records than the local
    /// log.
    fn ask_archive_first(
        &self,
        topic: &ListOffsetsTopic,
        wanted: &ListOffsetsPartition,
        query: TimeQuery,
    ) -> Result<(), MissingOffset> {
        let shard = &self.call.broker.shard;
        let partition = lookup::by_name(shard, &topic.name, wanted.partition_index)?;
        let is_needed = partition.driver().is_leader() && archived::is_needed(&partition);
        match is_needed {
            true => Err(MissingOffset::Absent(
                partition,
                DataToLoad::Archived(query),
            )),
            false => Ok(()),
        }
    }

    /// Loads the absent data and repeats these lookups, until none is absent.
    async fn answer_later(mut self, mut absent: Vec<Absent>) {
        while !absent.is_empty() {
            self.fetch(absent).await;
            absent = self.look();
        }
        self.reply();
    }

    async fn fetch(&mut self, absent: Vec<Absent>) {
        let mut lookups = JoinSet::new();
        let mut cold = Vec::new();
        for (place, partition, lacking) in absent {
            match lacking {
                DataToLoad::Cold(ticket) => cold.push((place, partition, ticket)),
                DataToLoad::Archived(query) => {
                    let broker = self.call.broker.clone();
                    lookups.spawn_local(tasks::abort_on_panic(async move {
                        let log_start = partition.driver().log_start_offset();
                        let found =
                            archived::offset_for_timestamp(&broker.archiver, &partition, query)
                                .await;
                        (place, log_start, found)
                    }));
                }
            }
        }
        if !cold.is_empty() {
            self.populate(cold).await;
        }
        while let Some(Ok((place, log_start, found))) = lookups.join_next().await {
            match found {
                Ok(Some(found)) => self.answers.add(place, Ok(found.into())),
                Ok(None) => {
                    let earlier = self.not_archived.get(&place);
                    let count = earlier.map_or(1, |search| search.count + 1);
                    self.not_archived
                        .insert(place, EmptySearch { log_start, count });
                }
                Err(error) => self.answers.add(place, Err(error)),
            }
        }
    }

    async fn populate(&mut self, cold: Vec<(RequestPosition, Rc<Partition>, PopulateTicket)>) {
        self.rounds += 1;
        let (places, tickets): (Vec<_>, Vec<_>) = cold
            .into_iter()
            .map(|(place, partition, ticket)| ((place, partition), ticket))
            .unzip();
        let populated = self
            .call
            .broker
            .shard
            .background
            .populate_all(tickets)
            .await;
        for ((place, partition), populated) in places.into_iter().zip(populated) {
            let told = partition.driver_mut().log_mut().populated(populated);
            if let Err(error) = told {
                tracing::error!(partition = %partition.id(), %error, "offsets cannot be looked up");
                self.answers.add(place, Err(ErrorCode::KafkaStorageError));
            }
        }
    }
}

/// Why there is no offset for a partition.
enum MissingOffset {
    Refused(ErrorCode),
    Absent(Rc<Partition>, DataToLoad),
}

impl From<ErrorCode> for MissingOffset {
    fn from(error: ErrorCode) -> Self {
        Self::Refused(error)
    }
}

/// Refuses special timestamps in versions that do not define them.
fn check_timestamp(timestamp: i64, version: i16) -> Result<(), ErrorCode> {
    let since = match timestamp {
        0.. => return Ok(()),
        LATEST | EARLIEST => 0,
        MAX_TIMESTAMP => 7,
        EARLIEST_LOCAL => 8,
        LATEST_TIERED => 9,
        EARLIEST_PENDING_UPLOAD => 11,
        _ => return Err(ErrorCode::UnsupportedVersion),
    };
    if version < since {
        return Err(ErrorCode::UnsupportedVersion);
    }
    Ok(())
}

/// Partitions that a request names more than once. Kafka refuses them.
struct Duplicates(Vec<(String, i32)>);

impl Duplicates {
    fn of(request: &ListOffsetsRequest) -> Self {
        let mut seen = BTreeSet::new();
        let mut twice = Vec::new();
        for topic in &request.topics {
            for partition in &topic.partitions {
                let key = (topic.name.to_string(), partition.partition_index);
                if !seen.insert(key.clone()) {
                    twice.push(key);
                }
            }
        }
        Self(twice)
    }

    fn contains(&self, topic: &ListOffsetsTopic, partition: &ListOffsetsPartition) -> bool {
        let index = partition.partition_index;
        self.0
            .iter()
            .any(|(name, number)| *number == index && **name == **topic.name)
    }
}

fn find(
    shard: &Shard,
    topic: &ListOffsetsTopic,
    wanted: &ListOffsetsPartition,
    read_committed: bool,
    waits: bool,
) -> Result<FoundOffset, MissingOffset> {
    let partition = lookup::by_name(shard, &topic.name, wanted.partition_index)?;
    let mut driver = partition.driver_mut();
    if !driver.is_leader() {
        return Err(ErrorCode::NotLeaderOrFollower.into());
    }
    leader_epoch::check(wanted.current_leader_epoch, driver.leader_epoch())?;
    // A newer leader may have more records. A client that reads up to this end would miss them.
    if driver.may_be_replaced(shard.clock.now()) {
        tracing::debug!(partition = %partition.id(), "a leader that may be replaced reports no offsets");
        return Err(ErrorCode::NotLeaderOrFollower.into());
    }
    let upper = if read_committed {
        driver.last_stable_offset()
    } else {
        driver.high_watermark()
    };
    match wanted.timestamp {
        LATEST if driver.is_high_watermark_behind() => Err(ErrorCode::OffsetNotAvailable.into()),
        LATEST => Ok(at(upper, driver.leader_epoch())),
        EARLIEST => Ok(start_at(&driver, driver.earliest_offset())?),
        EARLIEST_LOCAL => Ok(start_at(&driver, driver.log_start_offset())?),
        LATEST_TIERED => Ok(latest_archived(&driver)),
        EARLIEST_PENDING_UPLOAD => Ok(earliest_unarchived(&partition, &driver)),
        timestamp => {
            let wanted = match timestamp {
                MAX_TIMESTAMP => ByTime::Newest,
                timestamp => ByTime::From(Timestamp(timestamp)),
            };
            let found = driver.look_up(wanted, upper, waits);
            // The search skips damaged records, and the right one may be among them.
            if partition.has_open_damage(driver.log()) {
                return Err(ErrorCode::KafkaStorageError.into());
            }
            record(&partition, found)
        }
    }
}

fn at(offset: Offset, epoch: LeaderEpoch) -> FoundOffset {
    FoundOffset {
        offset: offset.get(),
        timestamp: -1,
        leader_epoch: epoch.0,
    }
}

/// The first offset of the archive or of the log. It is refused while a new leader knows that it is about to rise: a
/// consumer that began there would get `OFFSET_OUT_OF_RANGE`, and perhaps skip to the end.
fn start_at(driver: &PartitionDriver, start: Offset) -> Result<FoundOffset, ErrorCode> {
    match driver.is_log_start_behind() && !driver.needs_archive(start) {
        true => Err(ErrorCode::OffsetNotAvailable),
        false => Ok(begin_at(driver, start)),
    }
}

/// The given offset with its leader epoch. Epochs of records that are only in the archive are not
/// known here; clients can do without.
fn begin_at(driver: &PartitionDriver, offset: Offset) -> FoundOffset {
    let epoch = driver.log().leader_epochs().epoch_at(offset);
    at(offset, epoch.unwrap_or(LeaderEpoch::UNKNOWN))
}

/// The last archived offset.
fn latest_archived(driver: &PartitionDriver) -> FoundOffset {
    let archive = driver.archive().filter(|archive| !archive.is_empty());
    let last = archive.and_then(|archive| Offset::checked(archive.end().get() - 1));
    last.map_or(FoundOffset::NOTHING, |last| begin_at(driver, last))
}

/// The first offset that is not archived yet (KIP-1023); nothing if the topic is not archived.
fn earliest_unarchived(partition: &Partition, driver: &PartitionDriver) -> FoundOffset {
    if !partition.config().remote.is_enabled {
        return FoundOffset::NOTHING;
    }
    let archived = driver.archive().map(|archive| archive.end());
    begin_at(driver, archived.unwrap_or(driver.log_start_offset()))
}

fn record(
    partition: &Rc<Partition>,
    found: Result<Attempt<Option<TimestampOffset>>, LookupError>,
) -> Result<FoundOffset, MissingOffset> {
    match found {
        Ok(Attempt::Done(Some(found))) => Ok(found.into()),
        Ok(Attempt::Done(None)) => Ok(FoundOffset::NOTHING),
        Ok(Attempt::Cold(ticket)) => Err(MissingOffset::Absent(
            partition.clone(),
            DataToLoad::Cold(ticket),
        )),
        Err(LookupError::NotKnownYet) => Err(ErrorCode::OffsetNotAvailable.into()),
        Err(LookupError::Read(error)) => {
            tracing::error!(partition = %partition.id(), %error, "offsets cannot be looked up");
            Err(partition.code_of_read(&error).into())
        }
    }
}
