//! Counters of the data plane. Any thread may read them, but only the data plane's thread adds to
//! them.

pub mod count;
pub mod history;
pub mod ingest;
pub mod logins;
pub mod meter;
pub mod registry;
pub mod relay;
pub mod store_requests;
pub mod traffic;
pub mod zones;

use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::sync::{Arc, OnceLock};

use klamm_metadata::QuotaKey;
use klamm_protocol::{APIS, ApiKey, ErrorCode, Response};

use self::count::{Count, Histogram};
use self::ingest::IngestCounters;
use self::logins::Logins;
use self::registry::RegistryCounters;
use self::relay::RelayCounters;
use self::store_requests::Requests;
use self::traffic::{Flow, Traffic};
use self::zones::ClientBytes;

/// All counters and histograms of the broker.
#[derive(Debug)]
pub struct Counters {
    requests: Box<[Count]>,
    /// Counts by API and error.
    errors: Box<[Count]>,
    /// Operations that the authorizer did not allow, by API.
    denials: Box<[Count]>,
    /// Requests to the admin port that the authorizer did not allow.
    pub denied_by_admin_port: Count,
    /// Records of devices that the authorizer did not allow.
    pub denied_to_devices: Count,
    /// The schema registry.
    pub registry: RegistryCounters,
    /// Set if there is a port for devices.
    pub ingest: OnceLock<Arc<IngestCounters>>,
    request_times: [Histogram; RequestKind::ALL.len()],
    turn_times: [Histogram; Stage::ALL.len()],
    refusals: [Count; Refusal::ALL.len()],
    throttle_times: [Histogram; QuotaKey::ALL.len()],
    /// Durations of the turns that append records, with all their stages.
    pub appending_turn_times: Histogram,
    /// Records appended in one turn.
    pub turn_records: Histogram,
    /// Record batches appended in one turn.
    pub turn_batches: Histogram,
    /// Records appended by producers and coordinators.
    pub appended: Flow,
    /// Records sent to consumers.
    pub fetched: Flow,
    /// Appended and fetched records by topic.
    pub traffic: Traffic,
    /// Records from and to clients, by their zones.
    pub client_bytes: ClientBytes,
    /// Fetches that waited for records, or for data that was not in memory.
    pub delayed_fetches: Count,
    /// Client connections accepted, without those that were refused.
    pub connections_accepted: Count,
    /// Logins of clients.
    pub logins: Logins,
    /// Entries that the audit log lacks, because there were too many.
    pub audit_omissions: Count,
    /// Durations of writes of batches to the page cache.
    pub write_times: Histogram,
    /// Writes that the filesystem blocked for more than 0.5 ms.
    pub write_stalls: Count,
    /// Durations of the data plane's passes between two polls of its sockets.
    pub pass_times: Histogram,
    /// The passes that took too long.
    pub stalls: StallCounts,
    /// Durations of the background fsyncs of logs.
    pub fsync_times: Histogram,
    /// Bytes of logs that were copied from other brokers. Several threads add to it.
    pub moved_bytes: AtomicU64,
    /// Memory of the entries that partitions keep for their followers.
    pub recent_entry_bytes: Arc<AtomicUsize>,
    /// Segments closed because they were full or old.
    pub segments_rolled: Count,
    /// Segments deleted by retention or DeleteRecords.
    pub segments_deleted: Count,
    /// Completed compactions.
    pub compactions: Count,
    /// Size of the segments that compactions have replaced.
    pub compacted_bytes_before: Count,
    /// Size of the compacted segments that replaced them.
    pub compacted_bytes_after: Count,
    /// Objects written to the archive.
    pub archived_objects: Count,
    /// Bytes of the batches in archived objects.
    pub archived_bytes: Count,
    /// Records written to tables as rows.
    pub table_rows: Count,
    /// Records written to the error tables of their topics.
    pub table_errors: Count,
    /// Fields of JSON values that did not match their schema and are null in the table.
    pub table_mismatches: Count,
    /// Bytes of table files.
    pub table_bytes: Count,
    /// Files of Iceberg tables that were replaced by merged ones.
    pub table_merged_files: Count,
    /// Bytes of these files.
    pub table_merged_bytes: Count,
    /// Files of Iceberg tables that were deleted because no snapshot had them.
    pub table_deleted_files: Count,
    /// Bytes that consumers read from the archive.
    pub archive_read_bytes: Count,
    /// Requests to the archive's object store.
    pub archive_requests: Arc<Requests>,
    /// Requests and fallbacks of the relay.
    pub relay: RelayCounters,
    /// Records that were deleted before they were archived, because the disk was full.
    pub archive_dropped_records: Count,
    /// Times from the results of transactions until all of their partitions had a marker.
    pub marking_times: Histogram,
    /// Transactions aborted because no coordinator knew them.
    pub unowned_transactions: Count,
    /// Transactions aborted because they were open for too long.
    pub timed_out_transactions: Count,
    /// Members removed from their groups because they missed a deadline.
    pub timed_out_members: Count,
    /// Target assignments that coordinators have computed.
    pub group_assignments: Count,
    /// Records that members of share groups have accepted, released, rejected and renewed.
    pub share_acknowledgements: [Count; 4],
    /// Records of share groups whose locks have expired.
    pub expired_locks: Count,
    /// Dead letters that were written.
    pub dead_letters: Count,
    /// Failed attempts to write dead letters.
    pub dead_letter_failures: Count,
    /// Committed offsets deleted because their retention was over.
    pub expired_offsets: Count,
    /// Elections won by replicas on this broker.
    pub elections: Count,
    /// Unclean elections that this broker ordered as the controller.
    pub unclean_elections: Count,
    /// Replicas that left the in-sync sets of leaders on this broker.
    pub in_sync_left: Count,
    /// Replicas that joined the in-sync sets of leaders on this broker.
    pub in_sync_came: Count,
    /// Bytes of logs that were checked for damage.
    pub checked_bytes: Count,
    /// Damaged ranges and logs that were replaced by intact ones.
    pub repairs: Count,
    /// Log truncations that removed records below the high watermark.
    pub acknowledged_losses: Count,
}

/// Groups requests with similar latency.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestKind {
    /// A produce request, including the wait for its acknowledgement.
    Produce,
    /// A fetch that was answered at once.
    Fetch,
    /// A fetch that had to wait for records or for its timeout.
    DelayedFetch,
    /// JoinGroup and SyncGroup, which wait for other members.
    Rebalance,
    /// EndTxn, which waits until the result of the transaction is synced.
    EndTransaction,
    /// Any other request.
    Other,
}

impl RequestKind {
    /// All kinds, in declaration order.
    pub const ALL: [Self; 6] = [
        Self::Produce,
        Self::Fetch,
        Self::DelayedFetch,
        Self::Rebalance,
        Self::EndTransaction,
        Self::Other,
    ];

    /// The kind of a new request. A fetch that has to wait becomes a [`Self::DelayedFetch`] later.
    pub fn of(api: ApiKey) -> Self {
        match api {
            ApiKey::Produce => Self::Produce,
            ApiKey::Fetch | ApiKey::ShareFetch => Self::Fetch,
            ApiKey::JoinGroup | ApiKey::SyncGroup => Self::Rebalance,
            ApiKey::EndTxn => Self::EndTransaction,
            _ => Self::Other,
        }
    }

    /// Value of the metrics' label `request`.
    pub fn label(self) -> &'static str {
        match self {
            Self::Produce => "produce",
            Self::Fetch => "fetch",
            Self::DelayedFetch => "delayed_fetch",
            Self::Rebalance => "rebalance",
            Self::EndTransaction => "end_transaction",
            Self::Other => "other",
        }
    }
}

/// The stages of a turn, in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// Requests are decoded and checked, and batches are staged.
    Staged,
    /// Batches are proposed and written, or handed to the writer's thread.
    Written,
    /// Waiting requests are answered.
    Answered,
}

impl Stage {
    /// All stages, in declaration order.
    pub const ALL: [Self; 3] = [Self::Staged, Self::Written, Self::Answered];

    /// Value of the metrics' label `stage`.
    pub fn label(self) -> &'static str {
        match self {
            Self::Staged => "staged",
            Self::Written => "written",
            Self::Answered => "answered",
        }
    }
}

/// Why a client's connection is refused or closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The client's address has reached its limit of connections.
    AddressLimit,
    /// The client's address opens connections too quickly.
    AddressRate,
    /// The system could not accept the connection, usually for lack of file descriptors.
    AcceptFailed,
    /// The TLS handshake failed.
    Handshake,
    /// The client did not log in, or not in time.
    Login,
    /// The client sent an invalid frame, or one that is too large.
    Frame,
    /// The client sent a request that is invalid or not supported.
    Request,
    /// A request takes too long to arrive.
    Slow,
    /// The client does not read its responses, and unread responses use too much memory.
    Unread,
}

impl Refusal {
    /// All reasons, in declaration order.
    pub const ALL: [Self; 9] = [
        Self::AddressLimit,
        Self::AddressRate,
        Self::AcceptFailed,
        Self::Handshake,
        Self::Login,
        Self::Frame,
        Self::Request,
        Self::Slow,
        Self::Unread,
    ];

    /// Value of the metrics' label `reason`.
    pub fn label(self) -> &'static str {
        match self {
            Self::AddressLimit => "address_limit",
            Self::AddressRate => "address_rate",
            Self::AcceptFailed => "accept_failed",
            Self::Handshake => "handshake",
            Self::Login => "login",
            Self::Frame => "frame",
            Self::Request => "request",
            Self::Slow => "slow",
            Self::Unread => "unread",
        }
    }
}

/// Index of each API in [`APIS`], by the API's number in the protocol.
const API_NUMBERS: [u8; 128] = {
    let mut numbers = [0; 128];
    let mut number = 0;
    while number < APIS.len() {
        numbers[APIS[number].key.code() as usize] = number as u8;
        number += 1;
    }
    numbers
};

/// Number of error codes that can be counted, starting with -1.
const ERRORS: usize = 160;

fn api_number(api: ApiKey) -> usize {
    usize::from(API_NUMBERS[api as usize & (API_NUMBERS.len() - 1)])
}

/// The [stalls](crate::stalls) of the data plane.
#[derive(Debug, Default)]
pub struct StallCounts {
    /// Their number.
    pub count: Count,
    /// Their time on a processor.
    pub running_nanos: Count,
    /// Their time in the queue for a processor.
    pub queued_nanos: Count,
    /// The rest of their time.
    pub asleep_nanos: Count,
}

impl Default for Counters {
    fn default() -> Self {
        let counts = |number| (0..number).map(|_| Count::default()).collect();
        Self {
            requests: counts(APIS.len()),
            errors: counts(APIS.len() * ERRORS),
            denials: counts(APIS.len()),
            denied_by_admin_port: Count::default(),
            denied_to_devices: Count::default(),
            registry: RegistryCounters::default(),
            ingest: OnceLock::new(),
            request_times: RequestKind::ALL.map(|_| Histogram::of_times()),
            turn_times: Stage::ALL.map(|_| Histogram::of_times()),
            refusals: Refusal::ALL.map(|_| Count::default()),
            throttle_times: QuotaKey::ALL.map(|_| Histogram::of_times()),
            appending_turn_times: Histogram::of_times(),
            turn_records: Histogram::of_amounts(),
            turn_batches: Histogram::of_amounts(),
            appended: Flow::default(),
            fetched: Flow::default(),
            traffic: Traffic::default(),
            client_bytes: ClientBytes::default(),
            delayed_fetches: Count::default(),
            connections_accepted: Count::default(),
            logins: Logins::default(),
            audit_omissions: Count::default(),
            write_times: Histogram::of_times(),
            write_stalls: Count::default(),
            pass_times: Histogram::of_times(),
            stalls: StallCounts::default(),
            fsync_times: Histogram::of_times(),
            moved_bytes: AtomicU64::default(),
            recent_entry_bytes: Arc::default(),
            segments_rolled: Count::default(),
            segments_deleted: Count::default(),
            compactions: Count::default(),
            compacted_bytes_before: Count::default(),
            compacted_bytes_after: Count::default(),
            archived_objects: Count::default(),
            archived_bytes: Count::default(),
            table_rows: Count::default(),
            table_errors: Count::default(),
            table_mismatches: Count::default(),
            table_bytes: Count::default(),
            table_merged_files: Count::default(),
            table_merged_bytes: Count::default(),
            table_deleted_files: Count::default(),
            archive_read_bytes: Count::default(),
            archive_requests: Arc::default(),
            relay: RelayCounters::default(),
            archive_dropped_records: Count::default(),
            marking_times: Histogram::of_times(),
            unowned_transactions: Count::default(),
            timed_out_transactions: Count::default(),
            timed_out_members: Count::default(),
            group_assignments: Count::default(),
            share_acknowledgements: Default::default(),
            expired_locks: Count::default(),
            dead_letters: Count::default(),
            dead_letter_failures: Count::default(),
            expired_offsets: Count::default(),
            elections: Count::default(),
            in_sync_left: Count::default(),
            in_sync_came: Count::default(),
            unclean_elections: Count::default(),
            checked_bytes: Count::default(),
            repairs: Count::default(),
            acknowledged_losses: Count::default(),
        }
    }
}

impl Counters {
    /// Counts a request that has been read.
    pub fn requested(&self, api: ApiKey) {
        self.requests[api_number(api)].add(1);
    }

    /// Counts the errors in a response.
    pub fn answered(&self, response: &Response) {
        let api = api_number(response.api_key());
        response.for_each_error(&mut |code| {
            let error = usize::try_from(i32::from(code) + 1).unwrap_or(0);
            self.errors[api * ERRORS + error.min(ERRORS - 1)].add(1);
        });
    }

    /// Counts an operation that the authorizer did not allow.
    pub fn denied(&self, api: ApiKey) {
        self.denials[api_number(api)].add(1);
    }

    /// Counts a connection that was refused or closed.
    pub fn refused(&self, reason: Refusal) {
        self.refusals[reason as usize].add(1);
    }

    /// Times from reading requests of this kind to sending their responses.
    pub fn request_time(&self, kind: RequestKind) -> &Histogram {
        &self.request_times[kind as usize]
    }

    /// Durations of this stage, over all turns.
    pub fn turn_time(&self, stage: Stage) -> &Histogram {
        &self.turn_times[stage as usize]
    }

    /// Throttle times of requests that exceeded a quota of this kind.
    pub fn throttle_time(&self, key: QuotaKey) -> &Histogram {
        &self.throttle_times[key.index()]
    }

    /// Number of connections refused or closed for this reason.
    pub fn refusals(&self, reason: Refusal) -> u64 {
        self.refusals[reason as usize].get()
    }

    /// Number of requests read, for every supported API.
    pub fn requests(&self) -> impl Iterator<Item = (ApiKey, u64)> {
        let counts = self.requests.iter().map(Count::get);
        APIS.iter().map(|api| api.key).zip(counts)
    }

    /// Number of operations that the authorizer did not allow, for every supported API.
    pub fn denials(&self) -> impl Iterator<Item = (ApiKey, u64)> {
        let counts = self.denials.iter().map(Count::get);
        APIS.iter().map(|api| api.key).zip(counts)
    }

    /// Errors sent so far, by API and name, with their counts. Errors that never occurred are left
    /// out.
    pub fn errors(&self) -> impl Iterator<Item = (ApiKey, &'static str, u64)> {
        let by_api = APIS.iter().zip(self.errors.chunks(ERRORS));
        let all = by_api.flat_map(|(api, counts)| {
            let errors = (-1_i16..).zip(counts);
            errors.map(|(code, count)| {
                let error = ErrorCode::from_code(code).unwrap_or(ErrorCode::UnknownServerError);
                (api.key, error.name(), count.get())
            })
        });
        all.filter(|(.., count)| *count > 0)
    }
}

#[cfg(test)]
mod tests {
    use klamm_protocol::messages::FetchResponse;

    use super::*;

    #[test]
    fn every_api_has_its_own_count_and_every_error_code_fits() {
        let counters = Counters::default();
        for api in APIS {
            counters.requested(api.key);
        }
        assert!(counters.requests().all(|(_, count)| count == 1));
        let last = ErrorCode::ALL.iter().map(|error| error.code()).max();
        assert!(usize::try_from(last.expect("there are some")).expect("positive") + 1 < ERRORS);
    }

    #[test]
    fn errors_are_counted_by_api_and_name_and_success_is_not_an_error() {
        let counters = Counters::default();
        for error in [
            ErrorCode::None,
            ErrorCode::UnknownServerError,
            ErrorCode::FetchSessionIdNotFound,
            ErrorCode::FetchSessionIdNotFound,
        ] {
            counters.answered(&FetchResponse::error(error).into());
        }
        let errors: Vec<_> = counters.errors().collect();
        assert_eq!(
            errors,
            [
                (ApiKey::Fetch, "UNKNOWN_SERVER_ERROR", 1),
                (ApiKey::Fetch, "FETCH_SESSION_ID_NOT_FOUND", 2)
            ]
        );
    }

    #[test]
    fn enum_variants_are_numbered_in_the_order_of_their_lists() {
        let numbers = RequestKind::ALL.map(|kind| kind as usize);
        assert_eq!(numbers, [0, 1, 2, 3, 4, 5]);
        assert_eq!(Stage::ALL.map(|stage| stage as usize), [0, 1, 2]);
        assert_eq!(
            Refusal::ALL.map(|reason| reason as usize),
            [0, 1, 2, 3, 4, 5, 6, 7, 8]
        );
    }
}
