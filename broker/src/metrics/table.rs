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
mod registry;
mod relay;
mod stalls;
mod zones;

use std::sync::atomic::Ordering;

use klamm_admin_api::archive::RestField;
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
        relay::ROWS,
        registry::ROWS,
        zones::ROWS,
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
    .says("Requests received, by API."),
    counter("klamm_request_errors_total", |from, to| {
        for (api, error, count) in from.counters.errors() {
            to.add(&[api.name(), error], count);
        }
    })
    .labels(&["api", "error"])
    .says("Errors in responses, by API and error code. Each affected partition, topic or group counts as one error. An error code appears only after it has first occurred."),
    counter("klamm_denied_total", |from, to| {
        for (api, count) in from.counters.denials() {
            to.add(&[api.name()], count);
        }
        to.add(&["admin"], from.counters.denied_by_admin_port.get());
        to.add(&["registry"], from.counters.registry.denied.get());
        if from.counters.ingest.get().is_some() {
            to.add(&["ingest"], from.counters.denied_to_devices.get());
        }
    })
    .labels(&["api"])
    .says("Operations denied by ACLs, by API. The label value `admin` stands for the admin port, `registry` for the schema registry, and `ingest` for the device ports. With `klamm.authorizer.mode=report`, violations are counted even though the operations are allowed."),
    histogram("klamm_request_seconds", |from, to| {
        for kind in RequestKind::ALL {
            to.add_histogram(&[kind.label()], from.counters.request_time(kind));
        }
    })
    .unit(Unit::Seconds)
    .labels(&["request"])
    .says("Time from reading a request until its response is handed to the socket, including waits for fsyncs and other threads. The request types are `produce`, `fetch` (answered immediately), `delayed_fetch` (waited for records or the disk), `rebalance` (JoinGroup and SyncGroup, which wait for other members), `end_transaction` (commits and aborts) and `other`."),
    histogram("klamm_turn_seconds", |from, to| {
        for stage in Stage::ALL {
            to.add_histogram(&[stage.label()], from.counters.turn_time(stage));
        }
    })
    .unit(Unit::Seconds)
    .labels(&["stage"])
    .says("Duration of each stage of a turn. A turn is one round in which the data plane handles all requests that are ready. The label has three values: `staged` (reading the requests and assigning offsets), `written` (writing the batches or handing them to a writer thread) and `answered` (responding to consumers and producers)."),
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
    .says("Fetch requests that had to wait for new records or for data that was not in memory."),
    gauge("klamm_delayed_requests", |from, to| {
        to.add(&[], from.survey.delayed_requests);
    })
    .says("Number of waiting requests, plus the number of pending consumer group timers."),
    gauge("klamm_request_bytes_in_flight", |from, to| {
        to.add(&[], from.survey.request_bytes);
    })
    .unit(Unit::Bytes)
    .says("Total size of the unanswered requests in memory."),
    gauge("klamm_request_bytes_in_flight_max", |from, to| {
        to.add(&[], from.survey.request_bytes_max);
    })
    .unit(Unit::Bytes)
    .says("Limit on the total size of unanswered requests (`queued.max.request.bytes`). At this limit, the broker stops reading requests."),
    gauge("klamm_reply_bytes_unread", |from, to| {
        to.add(&[], from.survey.unread_bytes);
    })
    .unit(Unit::Bytes)
    .says("Memory used by responses that clients have not read yet. This includes records served from the archive or from the broker's in-memory cache of recent batches. It excludes records served from log files."),
    gauge("klamm_reply_bytes_unread_max", |from, to| {
        to.add(&[], from.survey.unread_bytes_max);
    })
    .unit(Unit::Bytes)
    .says("Limit on the memory for unread responses (`klamm.queued.max.response.bytes`). Above this limit, the broker closes connections."),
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
    .says("`klamm_appended_records_total` by topic. The first 200 topics have their own series, and the remaining topics are summed under `(others)`. Deleted topics are not listed."),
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
    .says("Maximum number of client connections. This is `max.connections`, capped at half of the open-file limit."),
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
    .says("Connections that the broker refused or closed, by reason. `address_limit`: one IP address had too many connections. `address_rate`: one IP address opened too many connections per second. `handshake`: the TLS handshake failed, and the broker's log has details. `login`: the client failed to log in. `accept_failed`: the broker could not accept the connection, usually for lack of file descriptors. `frame`: the data was not a Kafka request, or was too large. `request`: a request was malformed or unsupported. `slow`: a request took longer than `klamm.request.receive.timeout.ms` to arrive. `unread`: the client did not read its responses, and the broker exceeded `klamm.queued.max.response.bytes`."),
    gauge("klamm_refused_clients", |from, to| {
        for client in &from.survey.refused_clients {
            to.add(&[&client.address.to_string(), &client.library, &client.request], 1);
        }
    })
    .labels(&["address", "library", "request"])
    .says("1 for each client that has sent a request in the last 10 minutes which the broker cannot serve: an unknown version, a malformed request, a login mechanism that is not enabled, or a fetch whose records cannot be converted. `library` is the client id if the library does not tell its name. At most 20 clients are listed."),
    counter("klamm_logins_total", |from, to| {
        for ((listener, mechanism), counts) in from.counters.logins.read() {
            to.add(&[&listener, mechanism, "accepted"], counts.accepted);
            to.add(&[&listener, mechanism, "refused"], counts.refused);
        }
    })
    .labels(&["listener", "mechanism", "outcome"])
    .says("Client login attempts. The outcome is `accepted` or `refused`."),
    counter("klamm_audit_omissions_total", |from, to| {
        to.add(&[], from.counters.audit_omissions.get());
    })
    .says("Audit log entries that were dropped because more than 1,000 distinct entries occurred in one second."),
    // ---- Quotas ----
    histogram("klamm_throttle_seconds", |from, to| {
        for key in QuotaKey::ALL {
            to.add_histogram(&[key.name()], from.counters.throttle_time(key));
        }
    })
    .unit(Unit::Seconds)
    .labels(&["quota"])
    .says("How long clients were throttled, by Kafka quota name. If a request exceeds two quotas, only the longer throttle time is recorded."),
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
    .says("1 if a TLS listener could not load a changed keystore or truststore, otherwise 0. The listener keeps using the previous certificates."),
    gauge("klamm_certificates_to_renew", |from, to| {
        to.add(&[], from.survey.certificates_to_renew);
    })
    .says("TLS listeners whose certificate is invalid, could not be reloaded, or expires soon. The warning period is 14 days or a sixth of the certificate's lifetime, whichever is shorter. `klamm cluster status` lists these listeners."),
    gauge("klamm_muted_connections", |from, to| {
        to.add(&[], from.survey.muted_connections);
    })
    .says("Connections that the broker has paused because the client is throttled."),
    gauge("klamm_quota_sensors", |from, to| {
        to.add(&[], from.survey.quota_sensors);
    })
    .says("Number of quota sensors. A sensor tracks the usage of one quota by one user or client id. Once there are 10,000 sensors, new clients share a single sensor."),
    // ---- Logs ----
    gauge("klamm_topics", |from, to| to.add(&[], from.survey.topics)).says("Number of topics."),
    gauge("klamm_partitions", |from, to| {
        to.add(&["online"], from.survey.partitions_online);
        to.add(&["offline"], from.survey.partitions_offline);
    })
    .labels(&["state"])
    .says("Partitions on this broker, including the metadata log. The state is `online` or `offline`. A partition is offline if its disk has failed or its files could not be opened."),
    gauge("klamm_sleeping_partitions", |from, to| {
        to.add(&[], from.survey.asleep);
    })
    .says("Idle partitions whose replicas have paused their Raft heartbeats. Always 0 on a single broker."),
    gauge("klamm_segments", |from, to| to.add(&[], from.survey.segments))
        .says("Total number of log segments on this broker."),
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
    .says("Size of the compacted segments, measured `before` and `after` each compaction."),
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
    .says("Size of the segments that are waiting to be archived. Covers the partitions that this broker leads."),
    gauge("klamm_archive_freshness_seconds", |from, to| {
        to.add_real(&[], from.survey.archive.waits_for.as_secs_f64());
    })
    .unit(Unit::Seconds)
    .says("How long the oldest unarchived record has been waiting. If all disks failed now, the records of this period would be lost. Covers the partitions that this broker leads. The time restarts at 0 after a leader change."),
    gauge("klamm_table_freshness_seconds", |from, to| {
        to.add_real(&[], from.survey.archive.table_waits_for.as_secs_f64());
    })
    .unit(Unit::Seconds)
    .says("How long the oldest pending record has been waiting to be written to its table (Firehose's `DeliveryToS3.DataFreshness`). Covers the partitions that this broker leads. The time restarts at 0 after a leader change."),
    counter("klamm_table_rows_total", |from, to| {
        to.add(&["row"], from.counters.table_rows.get());
        to.add(&["error"], from.counters.table_errors.get());
    })
    .labels(&["kind"])
    .says("Records written to tables (Firehose's `DeliveryToS3.Records`). The kind is `row` for converted records, and `error` for records written to an error table."),
    gauge("klamm_table_records", |from, to| {
        for (topic, table) in &from.survey.archive.tables {
            to.add(&[topic.as_str(), "row"], table.rows);
            to.add(&[topic.as_str(), "error"], table.errors);
        }
    })
    .labels(&["topic", "kind"])
    .says("Number of rows and of failed records in each table. Covers the partitions that this broker leads, so sum the metric over all brokers. The counts survive a leader change. The error count drops when `klamm table redrive` converts failed records."),
    gauge("klamm_table_last_error_timestamp_seconds", |from, to| {
        for (topic, table) in &from.survey.archive.tables {
            if let Some((time, code)) = &table.last_error {
                to.add_real(&[topic.as_str(), code], time.millis() as f64 / 1000.0);
            }
        }
    })
    .unit(Unit::Seconds)
    .labels(&["topic", "code"])
    .says("Time of the last failure to convert a record to a table row. The `code` label is the `error_code` from the error table. Covers the partitions that this broker leads."),
    counter("klamm_table_mismatches_total", |from, to| {
        to.add(&[], from.counters.table_mismatches.get());
    })
    .says("Fields that were written to a table as null because they did not match their schema. This includes times outside the years 1 to 9999. For JSON records, the column `_rest` keeps the original value."),
    gauge("klamm_table_rest_values", |from, to| {
        for (topic, table) in &from.survey.archive.tables {
            for (field, values) in table.rest_fields.by_frequency().into_iter().take(RestField::COUNT_MAX) {
                to.add(&[topic.as_str(), field], values);
            }
        }
    })
    .labels(&["topic", "field"])
    .says("Values of a JSON field that went to the column `_rest`, because the table's schema lacks the field or gives it another type. Has the ten most frequent fields of each table, in the partitions that this broker leads. Starts again when the broker restarts or the schema changes."),
    gauge("klamm_table_current_age_seconds", |from, to| {
        for (topic, table) in &from.survey.archive.tables {
            if let Some(age) = table.current_age {
                to.add_real(&[topic.as_str()], age.as_secs_f64());
            }
        }
    })
    .unit(Unit::Seconds)
    .labels(&["topic"])
    .says("Time since a [current table](current-state.md) was last known to have all rows of its history. Only the leader of the topic's partition 0 reports this metric."),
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
    .says("Number of data files in each Iceberg table. Only the leader of the topic's partition 0 reports this metric."),
    counter("klamm_table_merged_files_total", |from, to| {
        to.add(&[], from.counters.table_merged_files.get());
    })
    .says("Small Iceberg files that were merged into larger files."),
    counter("klamm_table_merged_bytes_total", |from, to| {
        to.add(&[], from.counters.table_merged_bytes.get());
    })
    .says("Size of the small Iceberg files that were merged into larger files."),
    counter("klamm_table_deleted_files_total", |from, to| {
        to.add(&[], from.counters.table_deleted_files.get());
    })
    .says("Iceberg data and metadata files that were deleted because no snapshot refers to them."),
    gauge("klamm_archive_failing_partitions", |from, to| {
        to.add(&[], from.survey.archive.failing);
    })
    .says("Partitions that this broker leads and currently cannot archive. The broker's log gives the reason."),
    gauge("klamm_archive_unusable", |from, to| {
        to.add(&[], u64::from(from.survey.archive.is_unusable));
    })
    .says("1 if this broker cannot use the archive, or is the controller and may not update the archive's list of topics. `klamm cluster status` gives the reason."),
    gauge("klamm_archive_overdue_seconds", |from, to| {
        to.add_real(&[], from.survey.archive.overdue_by.as_secs_f64());
    })
    .unit(Unit::Seconds)
    .says("How much longer than `klamm.archive.interval.ms` a record has been waiting for the archive, or than `klamm.table.flush.ms` for its table. Covers the partitions that this broker leads. The time restarts at 0 after a leader change."),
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
    .says("Billable requests to the archive's object store."),
    counter("klamm_archive_request_failures_total", |from, to| {
        for verb in Verb::ALL {
            to.add(&[verb.label()], from.counters.archive_requests.failed(verb));
        }
    })
    .labels(&["verb"])
    .says("Requests that the archive's object store rejected or did not answer."),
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
    .says("1 if a write or an fsync has failed in the log directory. Replace the disk, and then restart the broker."),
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
    .says("1 if a separate thread writes to the log directory, and 0 if the data plane writes directly. See `klamm.log.writer`."),
    histogram("klamm_write_seconds", |from, to| {
        to.add_histogram(&[], &from.counters.write_times);
    })
    .unit(Unit::Seconds)
    .says("Time taken to write batches to the page cache."),
    counter("klamm_write_stalls_total", |from, to| {
        to.add(&[], from.counters.write_stalls.get());
    })
    .says("Writes that the file system blocked for more than 0.5 ms. Time spent waiting for a CPU does not count."),
    histogram("klamm_fsync_seconds", |from, to| {
        to.add_histogram(&[], &from.counters.fsync_times);
    })
    .unit(Unit::Seconds)
    .says("Time taken to fsync a log in the background."),
];

const PROCESS: &[Metric] = &[
    gauge("klamm_ready", |from, to| to.add(&[], u64::from(from.is_ready)))
        .says("1 if `/health/ready` returns 200."),
    gauge("klamm_heartbeat_age_seconds", |from, to| {
        to.add_real(&[], from.heartbeat_age.as_secs_f64());
    })
    .unit(Unit::Seconds)
    .says("Time since the data plane's last heartbeat. A healthy data plane sends two heartbeats per second."),
    counter("klamm_data_plane_cpu_seconds_total", |from, to| {
        to.add_real(&[], from.survey.cpu.as_secs_f64());
    })
    .unit(Unit::Seconds)
    .says("CPU time of the data plane's thread. A rate of 1 means that the thread is saturated."),
    gauge("klamm_cpu_seconds_per_record", |from, to| {
        let records = from.counters.appended.records.get();
        if records > 0 {
            to.add_real(&[], from.process.cpu.as_secs_f64() / records as f64);
        }
    })
    .unit(Unit::Seconds)
    .says("Average CPU time per appended record since the broker started. For the current value, divide the rate of `process_cpu_seconds_total` by the rate of `klamm_appended_records_total`."),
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
    .says("Resident memory, excluding memory-mapped files. The kernel cannot reclaim this memory."),
    gauge("klamm_memory_budget_bytes", |from, to| {
        to.add(&[], from.survey.memory_budget_bytes);
    })
    .unit(Unit::Bytes)
    .says("The broker's memory budget (`klamm.memory.bytes`), which determines the sizes of all large buffers."),
    gauge("klamm_recent_entries_bytes", |from, to| {
        let bytes = from.counters.recent_entry_bytes.load(Ordering::Relaxed);
        to.add(&[], bytes as u64);
    })
    .unit(Unit::Bytes)
    .says("Size of the recently written batches that the broker keeps in memory. These batches serve followers and consumers that are slightly behind."),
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
