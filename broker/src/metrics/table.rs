//! The table of all metrics, in the order in which they are shown.
//!
//! To add a metric, add a row here and update the documentation with
//! `KLAMM_WRITE_DOCS=1 cargo test -p klamm-broker metrics_page`. Names follow Prometheus'
//! conventions: base units, and `_total` for values that only grow.

mod cluster;
mod coordinators;
mod ingest;
mod mirrors;
mod push;
mod stalls;

use std::sync::atomic::Ordering;

use klamm_data_plane::counters::store_requests::Verb;
use klamm_data_plane::counters::traffic::Flow;
use klamm_data_plane::counters::{Refusal, RequestKind, Stage};
use klamm_metadata::QuotaKey;

use super::exposition::{Samples, Sources};

/// One metric.
#[derive(Clone, Copy, Debug)]
pub struct Metric {
    /// The name in Prometheus.
    pub name: &'static str,
    /// Counter, gauge or histogram.
    pub kind: Kind,
    /// The unit of its values.
    pub unit: Unit,
    /// The names of its labels.
    pub labels: &'static [&'static str],
    /// Its description, in one sentence (or a few).
    pub sentence: &'static str,
    read: fn(&Sources, &mut Samples<'_>),
}

/// The type of a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Values only grow, from 0 at the start of the process.
    Counter,
    /// Values go up and down.
    Gauge,
    /// Values are counted in buckets.
    Histogram,
}

/// The unit of a metric's values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    /// Things, or yes (1) and no (0).
    None,
    /// Bytes.
    Bytes,
    /// Seconds.
    Seconds,
}

impl Metric {
    /// Reads the metric's values from `sources` and adds them to `samples`.
    pub(super) fn read(&self, sources: &Sources, samples: &mut Samples<'_>) {
        (self.read)(sources, samples);
    }

    const fn labels(mut self, labels: &'static [&'static str]) -> Self {
        self.labels = labels;
        self
    }

    const fn unit(mut self, unit: Unit) -> Self {
        self.unit = unit;
        self
    }

    const fn says(mut self, sentence: &'static str) -> Self {
        self.sentence = sentence;
        self
    }
}

const fn metric(name: &'static str, kind: Kind, read: fn(&Sources, &mut Samples<'_>)) -> Metric {
    Metric {
        name,
        kind,
        unit: Unit::None,
        labels: &[],
        sentence: "",
        read,
    }
}

const fn counter(name: &'static str, read: fn(&Sources, &mut Samples<'_>)) -> Metric {
    metric(name, Kind::Counter, read)
}

const fn gauge(name: &'static str, read: fn(&Sources, &mut Samples<'_>)) -> Metric {
    metric(name, Kind::Gauge, read)
}

const fn histogram(name: &'static str, read: fn(&Sources, &mut Samples<'_>)) -> Metric {
    metric(name, Kind::Histogram, read)
}

/// All metrics, in the order in which they are shown.
pub fn metrics() -> impl Iterator<Item = &'static Metric> {
    let parts = [
        BROKER,
        stalls::ROWS,
        cluster::ROWS,
        coordinators::ROWS,
        ingest::ROWS,
        push::ROWS,
        mirrors::ROWS,
        PROCESS,
    ];
    parts.into_iter().flatten()
}

const BROKER: &[Metric] = &[
    // ---- Requests ----
    counter("klamm_requests_total", |from, to| {
        for (api, count) in from.counters.requests() {
            to.add(&[api.name()], count);
        }
    })
    .labels(&["api"])
    .says("Requests read, by API."),
    counter("klamm_request_errors_total", |from, to| {
        for (api, error, count) in from.counters.errors() {
            to.add(&[api.name(), error], count);
        }
    })
    .labels(&["api", "error"])
    .says("Errors in responses, by API and error code. A response has one for each affected partition, topic or group. Errors that never happened are not listed."),
    counter("klamm_denied_total", |from, to| {
        for (api, count) in from.counters.denials() {
            to.add(&[api.name()], count);
        }
        to.add(&["admin"], from.counters.denied_by_admin_port.get());
        if from.counters.ingest.get().is_some() {
            to.add(&["ingest"], from.counters.denied_to_devices.get());
        }
    })
    .labels(&["api"])
    .says("Operations that ACLs do not allow the client, by API; `admin` is the admin port, and `ingest` are the ports for devices. With `klamm.authorizer.mode=report`, they were not refused."),
    histogram("klamm_request_seconds", |from, to| {
        for kind in RequestKind::ALL {
            to.add_histogram(&[kind.label()], from.counters.request_time(kind));
        }
    })
    .unit(Unit::Seconds)
    .labels(&["request"])
    .says("Time from reading a request until its response is handed to the socket: `produce`, `fetch` (answered at once), `delayed_fetch` (waited for records or the disk), `rebalance` (JoinGroup and SyncGroup, which wait for members), `end_transaction` (commits and aborts), `other`. Includes waiting for fsyncs and other threads."),
    histogram("klamm_turn_seconds", |from, to| {
        for stage in Stage::ALL {
            to.add_histogram(&[stage.label()], from.counters.turn_time(stage));
        }
    })
    .unit(Unit::Seconds)
    .labels(&["stage"])
    .says("Duration of a turn, in which the data plane handles everything that became ready at once, by stage: `staged`, from reading the first request until every batch has its offset; `written`, until all batches are written or handed to the writer's thread; `answered`, until consumers and producers are answered."),
    histogram("klamm_turn_batches", |from, to| {
        to.add_histogram(&[], &from.counters.turn_batches);
    })
    .says("Record batches appended in one turn."),
    histogram("klamm_turn_records", |from, to| {
        to.add_histogram(&[], &from.counters.turn_records);
    })
    .says("Records appended in one turn."),
    counter("klamm_delayed_fetches_total", |from, to| {
        to.add(&[], from.counters.delayed_fetches.get());
    })
    .says("Fetch requests that waited, for more records or for data that was not in memory."),
    gauge("klamm_delayed_requests", |from, to| {
        to.add(&[], from.survey.delayed_requests);
    })
    .says("Requests that are waiting, and pending deadlines of consumer groups."),
    gauge("klamm_request_bytes_in_flight", |from, to| {
        to.add(&[], from.survey.request_bytes);
    })
    .unit(Unit::Bytes)
    .says("Unanswered requests in memory."),
    gauge("klamm_request_bytes_in_flight_max", |from, to| {
        to.add(&[], from.survey.request_bytes_max);
    })
    .unit(Unit::Bytes)
    .says("Limit for unanswered requests in memory, at which the broker stops reading (`queued.max.request.bytes`)."),
    gauge("klamm_reply_bytes_unread", |from, to| {
        to.add(&[], from.survey.unread_bytes);
    })
    .unit(Unit::Bytes)
    .says("Responses in memory that clients have not read yet. Fetched records count only if they come from the archive."),
    gauge("klamm_reply_bytes_unread_max", |from, to| {
        to.add(&[], from.survey.unread_bytes_max);
    })
    .unit(Unit::Bytes)
    .says("Limit for unread responses, beyond which connections are closed (`klamm.queued.max.response.bytes`)."),
    // ---- Records ----
    counter("klamm_appended_records_total", |from, to| {
        to.add(&[], from.counters.appended.records.get());
    })
    .says("Records appended to logs, by producers and by the broker itself."),
    counter("klamm_appended_bytes_total", |from, to| {
        to.add(&[], from.counters.appended.bytes.get());
    })
    .unit(Unit::Bytes)
    .says("Size of the appended batches, as stored."),
    counter("klamm_fetched_records_total", |from, to| {
        to.add(&[], from.counters.fetched.records.get());
    })
    .says("Records sent to consumers."),
    counter("klamm_fetched_bytes_total", |from, to| {
        to.add(&[], from.counters.fetched.bytes.get());
    })
    .unit(Unit::Bytes)
    .says("Size of the batches sent to consumers."),
    counter("klamm_topic_appended_records_total", |from, to| {
        by_topic(from, to, |(appended, _)| appended.records.get());
    })
    .labels(&["topic"])
    .says("`klamm_appended_records_total` by topic. Topics beyond the first 200 share the label `(others)`; deleted ones are not listed."),
    counter("klamm_topic_appended_bytes_total", |from, to| {
        by_topic(from, to, |(appended, _)| appended.bytes.get());
    })
    .unit(Unit::Bytes)
    .labels(&["topic"])
    .says("`klamm_appended_bytes_total` by topic."),
    counter("klamm_topic_fetched_records_total", |from, to| {
        by_topic(from, to, |(_, fetched)| fetched.records.get());
    })
    .labels(&["topic"])
    .says("`klamm_fetched_records_total` by topic."),
    counter("klamm_topic_fetched_bytes_total", |from, to| {
        by_topic(from, to, |(_, fetched)| fetched.bytes.get());
    })
    .unit(Unit::Bytes)
    .labels(&["topic"])
    .says("`klamm_fetched_bytes_total` by topic."),
    // ---- Connections ----
    gauge("klamm_connections", |from, to| {
        to.add(&[], from.survey.connections);
    })
    .says("Client connections."),
    gauge("klamm_connections_max", |from, to| {
        to.add(&[], from.survey.connections_max);
    })
    .says("Maximum number of client connections: `max.connections`, or half of the open files if that is less."),
    counter("klamm_connections_accepted_total", |from, to| {
        to.add(&[], from.counters.connections_accepted.get());
    })
    .says("Client connections accepted."),
    counter("klamm_connections_refused_total", |from, to| {
        for reason in Refusal::ALL {
            to.add(&[reason.label()], from.counters.refusals(reason));
        }
    })
    .labels(&["reason"])
    .says("Connections refused or closed by the broker: `address_limit`, too many from one address; `address_rate`, too many per second from one address; `handshake`, no TLS connection, see the log; `login`, no valid login; `accept_failed`, usually because no file descriptor was left; `frame`, not a Kafka client, or the request is too large; `request`, malformed or not supported; `slow`, took longer than `klamm.request.receive.timeout.ms` to arrive; `unread`, responses were not read and all of them together exceeded `klamm.queued.max.response.bytes`."),
    counter("klamm_logins_total", |from, to| {
        for ((listener, mechanism), counts) in from.counters.logins.read() {
            to.add(&[&listener, mechanism, "accepted"], counts.accepted);
            to.add(&[&listener, mechanism, "refused"], counts.refused);
        }
    })
    .labels(&["listener", "mechanism", "outcome"])
    .says("Logins of clients: `accepted` or `refused`."),
    counter("klamm_audit_omissions_total", |from, to| {
        to.add(&[], from.counters.audit_omissions.get());
    })
    .says("Entries that the audit log lacks, because there were more than 1,000 different ones in a second."),
    // ---- Quotas ----
    histogram("klamm_throttle_seconds", |from, to| {
        for key in QuotaKey::ALL {
            to.add_histogram(&[key.name()], from.counters.throttle_time(key));
        }
    })
    .unit(Unit::Seconds)
    .labels(&["quota"])
    .says("How long clients were throttled because of a quota, by Kafka's name of the quota. If a request exceeds two quotas, the longer time counts."),
    gauge("klamm_certificate_expires_seconds", |from, to| {
        for certificate in &from.survey.certificates {
            let expires_at = certificate.expires_at.millis() as f64 / 1_000.0;
            to.add_real(&[&certificate.listener], expires_at);
        }
    })
    .unit(Unit::Seconds)
    .labels(&["listener"])
    .says("When the certificate of a TLS listener expires, in seconds since 1970."),
    gauge("klamm_certificate_reload_failed", |from, to| {
        for certificate in &from.survey.certificates {
            to.add(&[&certificate.listener], certificate.is_outdated.into());
        }
    })
    .labels(&["listener"])
    .says("Whether the keystore or truststore of a TLS listener has changed and cannot be used, so that the old one stays in use (1) or not (0)."),
    gauge("klamm_certificates_to_renew", |from, to| {
        to.add(&[], from.survey.certificates_to_renew);
    })
    .says("TLS listeners whose certificate is not valid, could not be replaced, or expires within 14 days and a sixth of its lifetime. `klamm cluster status` names them."),
    gauge("klamm_muted_connections", |from, to| {
        to.add(&[], from.survey.muted_connections);
    })
    .says("Connections that are not read because their clients are throttled."),
    gauge("klamm_quota_sensors", |from, to| {
        to.add(&[], from.survey.quota_sensors);
    })
    .says("Tracked users and client-ids, one for each quota. At most 10,000; newcomers beyond that share one."),
    // ---- Logs ----
    gauge("klamm_topics", |from, to| to.add(&[], from.survey.topics)).says("Topics."),
    gauge("klamm_partitions", |from, to| {
        to.add(&["online"], from.survey.partitions_online);
        to.add(&["offline"], from.survey.partitions_offline);
    })
    .labels(&["state"])
    .says("Partitions on this broker, including the metadata: `online`, or `offline` because the disk failed or they could not be opened."),
    gauge("klamm_sleeping_partitions", |from, to| {
        to.add(&[], from.survey.asleep);
    })
    .says("Idle partitions whose replicas exchange no heartbeats until something happens. Always 0 on a single broker."),
    gauge("klamm_segments", |from, to| to.add(&[], from.survey.segments))
        .says("Segments of all logs."),
    counter("klamm_segments_rolled_total", |from, to| {
        to.add(&[], from.counters.segments_rolled.get());
    })
    .says("Segments closed because they were full or old."),
    counter("klamm_segments_deleted_total", |from, to| {
        to.add(&[], from.counters.segments_deleted.get());
    })
    .says("Segments deleted by retention or DeleteRecords."),
    counter("klamm_compactions_total", |from, to| {
        to.add(&[], from.counters.compactions.get());
    })
    .says("Log compactions."),
    counter("klamm_compacted_bytes_total", |from, to| {
        to.add(&["before"], from.counters.compacted_bytes_before.get());
        to.add(&["after"], from.counters.compacted_bytes_after.get());
    })
    .unit(Unit::Bytes)
    .labels(&["when"])
    .says("Size of the segments that compactions replaced: `before` and `after`."),
    gauge("klamm_uncleanable_partitions", |from, to| {
        to.add(&[], from.survey.uncleanable);
    })
    .says("Partitions that cannot be compacted because records are damaged or unreadable."),
    // ---- The archive ----
    counter("klamm_archived_objects_total", |from, to| {
        to.add(&[], from.counters.archived_objects.get());
    })
    .says("Objects written to the archive."),
    counter("klamm_archived_bytes_total", |from, to| {
        to.add(&[], from.counters.archived_bytes.get());
    })
    .unit(Unit::Bytes)
    .says("Size of the batches written to the archive."),
    gauge("klamm_archive_backlog_bytes", |from, to| {
        to.add(&[], from.survey.archive.backlog_bytes);
    })
    .unit(Unit::Bytes)
    .says("Segments of partitions led here that still have to be archived."),
    gauge("klamm_archive_freshness_seconds", |from, to| {
        to.add_real(&[], from.survey.archive.waits_for.as_secs_f64());
    })
    .unit(Unit::Seconds)
    .says("Longest time that a record of a partition led here has been waiting to be archived: what the loss of all disks would cost now. A new leader counts from 0."),
    gauge("klamm_table_freshness_seconds", |from, to| {
        to.add_real(&[], from.survey.archive.table_waits_for.as_secs_f64());
    })
    .unit(Unit::Seconds)
    .says("Longest time that a record of a partition led here has been waiting to be written to its table (Firehose's `DeliveryToS3.DataFreshness`). A new leader counts from 0."),
    counter("klamm_table_rows_total", |from, to| {
        to.add(&["row"], from.counters.table_rows.get());
        to.add(&["error"], from.counters.table_errors.get());
    })
    .labels(&["kind"])
    .says("Records written to tables (Firehose's `DeliveryToS3.Records`), or to their tables of errors."),
    gauge("klamm_table_records", |from, to| {
        for (topic, table) in &from.survey.archive.tables {
            to.add(&[topic.as_str(), "row"], table.rows);
            to.add(&[topic.as_str(), "error"], table.errors);
        }
    })
    .labels(&["topic", "kind"])
    .says("Rows and errors of each table, for the partitions led here. Add up all brokers. A new leader continues the count, and a redrive lowers the errors."),
    gauge("klamm_table_last_error_timestamp_seconds", |from, to| {
        for (topic, table) in &from.survey.archive.tables {
            if let Some((time, code)) = &table.last_error {
                to.add_real(&[topic.as_str(), code], time.millis() as f64 / 1000.0);
            }
        }
    })
    .unit(Unit::Seconds)
    .labels(&["topic", "code"])
    .says("When a record of a partition led here last became an error of its table, with its `error_code`."),
    counter("klamm_table_mismatches_total", |from, to| {
        to.add(&[], from.counters.table_mismatches.get());
    })
    .says("Fields that did not match their schema, and times outside the years 1 to 9999. They are null in the table; the values of JSON fields are in the column `_rest`."),
    counter("klamm_table_bytes_total", |from, to| {
        to.add(&[], from.counters.table_bytes.get());
    })
    .says("Size of the files written to tables (Firehose's `DeliveryToS3.Bytes`)."),
    gauge("klamm_table_files", |from, to| {
        for (topic, table) in &from.survey.archive.tables {
            if let Some(files) = table.files {
                to.add(&[topic.as_str()], files);
            }
        }
    })
    .labels(&["topic"])
    .says("Data files in each Iceberg table whose partition 0 is led here."),
    counter("klamm_table_merged_files_total", |from, to| {
        to.add(&[], from.counters.table_merged_files.get());
    })
    .says("Small files of Iceberg tables that were merged into larger ones."),
    counter("klamm_table_merged_bytes_total", |from, to| {
        to.add(&[], from.counters.table_merged_bytes.get());
    })
    .says("Size of these files."),
    counter("klamm_table_deleted_files_total", |from, to| {
        to.add(&[], from.counters.table_deleted_files.get());
    })
    .says("Files of Iceberg tables that were deleted because no snapshot has them, including metadata."),
    gauge("klamm_archive_failing_partitions", |from, to| {
        to.add(&[], from.survey.archive.failing);
    })
    .says("Partitions led here that cannot be archived at the moment; the log says why."),
    counter("klamm_archive_dropped_records_total", |from, to| {
        to.add(&[], from.counters.archive_dropped_records.get());
    })
    .says("Records deleted before they were archived, because the disk was nearly full and `klamm.archive.full.policy` is `drop-oldest`."),
    counter("klamm_archive_read_bytes_total", |from, to| {
        to.add(&[], from.counters.archive_read_bytes.get());
    })
    .unit(Unit::Bytes)
    .says("Size of the batches sent to consumers from the archive."),
    counter("klamm_archive_requests_total", |from, to| {
        for verb in Verb::ALL {
            to.add(&[verb.label()], from.counters.archive_requests.asked(verb));
        }
    })
    .labels(&["verb"])
    .says("Requests to the archive's store, which are billed."),
    counter("klamm_archive_request_failures_total", |from, to| {
        for verb in Verb::ALL {
            to.add(&[verb.label()], from.counters.archive_requests.failed(verb));
        }
    })
    .labels(&["verb"])
    .says("Requests to the archive's store that were refused or not answered."),
    gauge("klamm_log_dir_bytes", |from, to| {
        for dir in &from.survey.log_dirs {
            to.add(&[&dir.path], dir.bytes);
        }
    })
    .unit(Unit::Bytes)
    .labels(&["dir"])
    .says("Size of the segments in a log directory, without indexes."),
    gauge("klamm_log_dir_partitions", |from, to| {
        for dir in &from.survey.log_dirs {
            to.add(&[&dir.path], dir.partitions);
        }
    })
    .labels(&["dir"])
    .says("Partitions in a log directory."),
    gauge("klamm_log_dir_offline", |from, to| {
        for dir in &from.survey.log_dirs {
            to.add(&[&dir.path], u64::from(dir.is_offline));
        }
    })
    .labels(&["dir"])
    .says("1 if a write or an fsync has failed in a log directory: replace the disk, then restart."),
    gauge("klamm_log_dir_usable_bytes", |from, to| {
        for dir in &from.survey.log_dirs {
            if let Some(space) = dir.space {
                to.add(&[&dir.path], space.available_bytes);
            }
        }
    })
    .unit(Unit::Bytes)
    .labels(&["dir"])
    .says("Free space that the broker can use on the disk of a log directory, measured every second."),
    gauge("klamm_log_dir_total_bytes", |from, to| {
        for dir in &from.survey.log_dirs {
            if let Some(space) = dir.space {
                to.add(&[&dir.path], space.total_bytes);
            }
        }
    })
    .unit(Unit::Bytes)
    .labels(&["dir"])
    .says("Size of the disk of a log directory."),
    gauge("klamm_writer_offloading", |from, to| {
        for dir in &from.survey.log_dirs {
            to.add(&[&dir.path], u64::from(dir.is_offloading));
        }
    })
    .labels(&["dir"])
    .says("1 if the log directory's own thread writes, 0 if the data plane does (`klamm.log.writer`)."),
    histogram("klamm_write_seconds", |from, to| {
        to.add_histogram(&[], &from.counters.write_times);
    })
    .unit(Unit::Seconds)
    .says("Writes of batches to the page cache."),
    counter("klamm_write_stalls_total", |from, to| {
        to.add(&[], from.counters.write_stalls.get());
    })
    .says("Writes that the file system blocked for more than 0.5 ms. Waiting for a processor does not count."),
    histogram("klamm_fsync_seconds", |from, to| {
        to.add_histogram(&[], &from.counters.fsync_times);
    })
    .unit(Unit::Seconds)
    .says("Fsyncs of logs, in the background."),
];

const PROCESS: &[Metric] = &[
    gauge("klamm_ready", |from, to| to.add(&[], u64::from(from.is_ready)))
        .says("1 if `/health/ready` returns 200."),
    gauge("klamm_heartbeat_age_seconds", |from, to| {
        to.add_real(&[], from.heartbeat_age.as_secs_f64());
    })
    .unit(Unit::Seconds)
    .says("Time since the data plane last reported, which it does twice a second."),
    counter("klamm_data_plane_cpu_seconds_total", |from, to| {
        to.add_real(&[], from.survey.cpu.as_secs_f64());
    })
    .unit(Unit::Seconds)
    .says("CPU time of the data plane's thread. At one second per second it is at its limit."),
    gauge("klamm_cpu_seconds_per_record", |from, to| {
        let records = from.counters.appended.records.get();
        if records > 0 {
            to.add_real(&[], from.process.cpu.as_secs_f64() / records as f64);
        }
    })
    .unit(Unit::Seconds)
    .says("CPU time of the process for each record appended since its start. For the current value, divide the rates of `process_cpu_seconds_total` and `klamm_appended_records_total`."),
    gauge("klamm_build_info", |_, to| to.add(&[env!("CARGO_PKG_VERSION")], 1))
        .labels(&["version"])
        .says("Always 1; the version is in the label."),
    counter("process_cpu_seconds_total", |from, to| {
        to.add_real(&[], from.process.cpu.as_secs_f64());
    })
    .unit(Unit::Seconds)
    .says("CPU time of all threads."),
    gauge("process_resident_memory_bytes", |from, to| {
        if let Some(bytes) = from.process.resident_bytes {
            to.add(&[], bytes);
        }
    })
    .unit(Unit::Bytes)
    .says("Resident memory, including mapped segments."),
    gauge("klamm_heap_bytes", |from, to| {
        if let Some(bytes) = from.process.heap_bytes {
            to.add(&[], bytes);
        }
    })
    .unit(Unit::Bytes)
    .says("Resident memory without mapped files: the part that the kernel cannot take back."),
    gauge("klamm_memory_budget_bytes", |from, to| {
        to.add(&[], from.survey.memory_budget_bytes);
    })
    .unit(Unit::Bytes)
    .says("The memory of which all large buffers get a share (`klamm.memory.bytes`)."),
    gauge("klamm_recent_entries_bytes", |from, to| {
        let bytes = from.counters.recent_entry_bytes.load(Ordering::Relaxed);
        to.add(&[], bytes as u64);
    })
    .unit(Unit::Bytes)
    .says("Written batches that are kept in memory for followers and consumers that are a little behind."),
    gauge("process_open_fds", |from, to| {
        if let Some(files) = from.process.open_files {
            to.add(&[], files);
        }
    })
    .says("Open files and sockets."),
    gauge("process_max_fds", |from, to| {
        if let Some(files) = from.process.open_files_max {
            to.add(&[], files);
        }
    })
    .says("Maximum number of open files and sockets."),
    gauge("process_start_time_seconds", |from, to| {
        to.add_real(&[], from.started_at_seconds);
    })
    .unit(Unit::Seconds)
    .says("Start of the process, in seconds since 1970."),
];

fn by_topic(from: &Sources, to: &mut Samples<'_>, value: fn((&Flow, &Flow)) -> u64) {
    for (topic, traffic) in from.counters.traffic.read() {
        to.add(&[&topic], value((&traffic.appended, &traffic.fetched)));
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_metric_has_a_description_and_a_unique_name_with_its_unit() {
        let mut names = BTreeSet::new();
        for metric in metrics() {
            let name = metric.name;
            assert!(names.insert(name), "{name} has two rows");
            assert!(metric.sentence.ends_with('.'), "{name} has no sentence");
            let is_ours = name.starts_with("klamm_") || name.starts_with("process_");
            assert!(is_ours, "{name}");
            let is_counter = metric.kind == Kind::Counter;
            assert_eq!(name.ends_with("_total"), is_counter, "{name}");
            match metric.unit {
                Unit::Seconds => assert!(name.contains("_seconds"), "{name}"),
                Unit::Bytes => assert!(name.contains("_bytes"), "{name}"),
                Unit::None => assert!(!name.contains("_seconds"), "{name}"),
            }
        }
    }
}
