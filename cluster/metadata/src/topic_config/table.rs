//! The table of topic settings: all settings of Kafka 4.4 (`LogConfig`, `TopicConfig`) with their
//! defaults and ranges, the broker settings that provide their defaults, and Klamm's own.

use crate::setting::{Kind, Setting, Synonym, Table, Unit, ValidValues, setting};

/// All settings of a topic.
pub static TOPIC_SETTINGS: Table = Table::new(&[
    KEEPING,
    SEGMENTS,
    BATCHES,
    COMPACTION,
    REPLICATION,
    REMOTE,
    TABLES,
]);

/// Kafka's value for "never": the largest 64-bit number.
const NEVER: Option<&str> = Some("9223372036854775807");

const NO_LAG: &str = "segments are archived as soon as they are closed";

/// A topic setting. Changes take effect immediately, for existing and new partitions.
const fn topic(name: &'static str, kind: Kind, default: Option<&'static str>) -> Setting {
    setting(name, kind, default).at_once()
}

const KEEPING: &[Setting] = &[
    topic("cleanup.policy", Kind::List, Some("delete"))
        .valid(ValidValues::OneOf(&["compact", "delete"]))
        .synonyms(&[Synonym::same("log.cleanup.policy")])
        .says("How old records are removed. `delete` deletes segments that exceed `retention.ms` or `retention.bytes`; `compact` keeps only the newest record of each key. Both can be combined. Empty keeps all records."),
    topic("retention.ms", Kind::Long, Some("604800000"))
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(-1))
        .synonyms(&[
            Synonym::same("log.retention.ms"),
            Synonym::minutes("log.retention.minutes"),
            Synonym::hours("log.retention.hours"),
        ])
        .says("How long records are kept with the cleanup policy `delete`. A segment is deleted once its newest record is older than this. -1 means forever."),
    topic("retention.bytes", Kind::Long, Some("-1"))
        .unit(Unit::Bytes)
        .synonyms(&[Synonym::same("log.retention.bytes")])
        .says("The size of a partition above which its oldest segments are deleted, with the cleanup policy `delete`. -1 means no limit."),
    topic("file.delete.delay.ms", Kind::Long, Some("60000"))
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(0))
        .synonyms(&[Synonym::same("log.segment.delete.delay.ms")])
        .says("How long the renamed files of a deleted segment stay on disk, for readers that still use them."),
    topic("flush.messages", Kind::Long, NEVER)
        .valid(ValidValues::AtLeast(1))
        .synonyms(&[Synonym::same("log.flush.interval.messages")])
        .says("The number of records after which the log is synced to disk. With 1, each record is synced before it is acknowledged and visible to consumers."),
    topic("flush.ms", Kind::Long, Some("1000"))
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(0))
        .synonyms(&[Synonym::same("log.flush.interval.ms")])
        .says("The longest time before a written record is synced to disk. If all replicas lose power at once, the records of this time can be lost. (Kafka's default is never.)"),
];

const SEGMENTS: &[Setting] = &[
    topic("segment.bytes", Kind::Int, Some("1073741824"))
        .unit(Unit::Bytes)
        .valid(ValidValues::AtLeast(1_048_576))
        .synonyms(&[Synonym::same("log.segment.bytes")])
        .says("The size at which a log segment is closed and the next one begins."),
    topic("segment.ms", Kind::Long, Some("604800000"))
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(1))
        .synonyms(&[Synonym::same("log.roll.ms"), Synonym::hours("log.roll.hours")])
        .says("The age at which a log segment is closed and the next one begins, even if it is not full."),
    topic("segment.jitter.ms", Kind::Long, Some("0"))
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(0))
        .synonyms(&[Synonym::same("log.roll.jitter.ms"), Synonym::hours("log.roll.jitter.hours")])
        .says("The largest random time to subtract from `segment.ms`, so that not all segments are closed at the same time."),
    topic("segment.index.bytes", Kind::Int, Some("10485760"))
        .unit(Unit::Bytes)
        .valid(ValidValues::AtLeast(4))
        .synonyms(&[Synonym::same("log.index.size.max.bytes")])
        .says("The maximum size of a segment's offset index. When the index is full, the next segment begins."),
    topic("index.interval.bytes", Kind::Int, Some("4096"))
        .unit(Unit::Bytes)
        .valid(ValidValues::AtLeast(0))
        .synonyms(&[Synonym::same("log.index.interval.bytes")])
        .says("The distance between two index entries, in bytes of the log."),
    topic("preallocate", Kind::Boolean, Some("false"))
        .synonyms(&[Synonym::same("log.preallocate")])
        .says("Whether to reserve the disk space of a new segment all at once instead of step by step. This does not change the visible size of the file."),
    topic("internal.segment.bytes", Kind::Int, None)
        .unit(Unit::Bytes)
        .valid(ValidValues::AtLeast(1))
        .internal()
        .says("Overrides `segment.bytes` without its lower limit, for tests."),
];

const BATCHES: &[Setting] = &[
    topic("max.message.bytes", Kind::Int, Some("1048588"))
        .unit(Unit::Bytes)
        .valid(ValidValues::AtLeast(0))
        .synonyms(&[Synonym::same("message.max.bytes")])
        .says("The largest accepted record batch, in the size in which it is sent (after compression)."),
    topic("max.decompressed.message.bytes", Kind::Int, Some("2147483639"))
        .unit(Unit::Bytes)
        .valid(ValidValues::Between(1, 2_147_483_639))
        .synonyms(&[Synonym::same("max.decompressed.message.bytes")])
        .says("The largest accepted record in a compressed batch, after decompression."),
    topic("compression.type", Kind::String, Some("producer"))
        .valid(ValidValues::OneOf(&["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"]))
        .synonyms(&[Synonym::same("compression.type")])
        .says("The compression of batches in the log. `producer` keeps the producer's compression."),
    topic("compression.gzip.level", Kind::Int, Some("-1"))
        .valid(ValidValues::GzipLevel)
        .synonyms(&[Synonym::same("compression.gzip.level")])
        .says("The compression level if `compression.type` is `gzip`. -1 is the codec's default."),
    topic("compression.lz4.level", Kind::Int, Some("9"))
        .valid(ValidValues::Between(1, 17))
        .synonyms(&[Synonym::same("compression.lz4.level")])
        .says("The compression level if `compression.type` is `lz4`. As in Kafka, 9 selects the fast compressor, and all other levels the high-compression one."),
    topic("compression.zstd.level", Kind::Int, Some("3"))
        .valid(ValidValues::Between(-131_072, 22))
        .synonyms(&[Synonym::same("compression.zstd.level")])
        .says("The compression level if `compression.type` is `zstd`."),
    topic("message.timestamp.type", Kind::String, Some("CreateTime"))
        .valid(ValidValues::OneOf(&["CreateTime", "LogAppendTime"]))
        .synonyms(&[Synonym::same("log.message.timestamp.type")])
        .says("Whether records keep the producer's timestamp (`CreateTime`) or get the time at which they are appended (`LogAppendTime`)."),
    topic("message.timestamp.before.max.ms", Kind::Long, NEVER)
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(0))
        .synonyms(&[Synonym::same("log.message.timestamp.before.max.ms")])
        .says("How far in the past a producer's timestamp may be. Batches with older ones are refused. Ignored with `LogAppendTime`."),
    topic("message.timestamp.after.max.ms", Kind::Long, Some("3600000"))
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(0))
        .synonyms(&[Synonym::same("log.message.timestamp.after.max.ms")])
        .says("How far in the future a producer's timestamp may be. Batches with later ones are refused. Ignored with `LogAppendTime`."),
];

const COMPACTION: &[Setting] = &[
    topic("delete.retention.ms", Kind::Long, Some("86400000"))
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(0))
        .synonyms(&[Synonym::same("log.cleaner.delete.retention.ms")])
        .says("How long compaction keeps tombstones, the records that delete a key."),
    topic("min.compaction.lag.ms", Kind::Long, Some("0"))
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(0))
        .synonyms(&[Synonym::same("log.cleaner.min.compaction.lag.ms")])
        .says(
            "The minimum time before a record can be compacted. At most `max.compaction.lag.ms`.",
        ),
    topic("max.compaction.lag.ms", Kind::Long, NEVER)
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(1))
        .synonyms(&[Synonym::same("log.cleaner.max.compaction.lag.ms")])
        .says("The maximum time before a record becomes eligible for compaction."),
    topic("min.cleanable.dirty.ratio", Kind::Double, Some("0.5"))
        .valid(ValidValues::RealBetween(0.0, 1.0))
        .synonyms(&[Synonym::same("log.cleaner.min.cleanable.ratio")])
        .says("The share of a log that must be new before the log is compacted."),
];

const REPLICATION: &[Setting] = &[
    topic("min.insync.replicas", Kind::Int, Some("1"))
        .valid(ValidValues::AtLeast(1))
        .synonyms(&[Synonym::same("min.insync.replicas")])
        .says("The number of replicas that must write a record before a produce request with `acks=all` is acknowledged. A majority is always required. If fewer replicas are in sync, such requests are refused. A number above the replication factor means all replicas. Consumers see records as soon as a majority has them."),
    topic("unclean.leader.election.enable", Kind::Boolean, Some("false"))
        .synonyms(&[Synonym::same("unclean.leader.election.enable")])
        .ignored("unclean elections happen only on request (`kafka-leader-election.sh --election-type unclean`), independently of this setting")
        .says("Whether a replica that lacks acknowledged records may become leader if no other replica is left."),
    topic("leader.replication.throttled.replicas", Kind::List, Some(""))
        .valid(ValidValues::ThrottledReplicas)
        .says("The replicas that send log data no faster than `leader.replication.throttled.rate`, as pairs of partition and broker such as `0:1,1:2`, or `*` for all. Followers that are close behind their leader are never throttled."),
    topic("follower.replication.throttled.replicas", Kind::List, Some(""))
        .valid(ValidValues::ThrottledReplicas)
        .says("The replicas that receive log data no faster than `follower.replication.throttled.rate`, as pairs of partition and broker such as `0:1,1:2`, or `*` for all. Followers that are close behind their leader are never throttled."),
    topic("klamm.mirror.successor", Kind::String, None)
        .internal()
        .says("The id of the cluster that takes over the topic in a [planned switch](standby.md#planned-switch). That cluster sets it."),
    topic("errors.deadletterqueue.group.enable", Kind::Boolean, Some("false"))
        .says("Whether share groups may write undeliverable records to this topic."),
];

/// Klamm's own settings for tables.
const TABLES: &[Setting] = &[
    topic("klamm.table.enable", Kind::Boolean, Some("false"))
        .says("Whether to also write the records to a table of Parquet files in the archive, for query engines such as Athena, Trino and DuckDB. Needs `remote.storage.enable`. Records archived earlier are added to the table, too."),
    topic("klamm.table.format", Kind::String, Some("files"))
        .valid(ValidValues::OneOf(&["files", "iceberg"]))
        .says("`files` writes Parquet files into folders, and never changes them. `iceberg` keeps an Apache Iceberg table, whose small files are merged. An existing table can switch to `iceberg`, but not back."),
    topic("klamm.table.catalog", Kind::String, Some(""))
        .says("Where the brokers register the table and keep its columns up to date: `glue:DATABASE`, or for an Iceberg table `rest:NAMESPACE` (`klamm.catalog.rest.uri`). Empty means nowhere; the admin port serves all Iceberg tables as a read-only catalogue."),
    topic("klamm.table.merge.enable", Kind::Boolean, Some("true"))
        .says("Whether the brokers merge the small files of an Iceberg table. Switch it off if another service does that."),
    topic("klamm.table.merge.bytes", Kind::Long, Some("134217728"))
        .unit(Unit::Bytes)
        .valid(ValidValues::Between(1_048_576, 536_870_912))
        .says("The approximate size of merged files. A broker with little [memory](memory.md) writes smaller ones."),
    topic("klamm.table.partition.time", Kind::String, Some(""))
        .says("The column of timestamps or dates whose day is `dt` in an Iceberg table. If this is empty or the column is null, `dt` is the day of the record."),
    topic("klamm.table.partition.by", Kind::String, Some(""))
        .says("Up to four [partition fields](iceberg.md#partitions) of an Iceberg table besides `dt`, such as `tenant, bucket(16, kafka_key)`."),
    topic("klamm.table.value.format", Kind::String, Some("json"))
        .valid(ValidValues::OneOf(&["raw", "json", "json-schema", "avro", "protobuf"]))
        .says("How record values are stored: `raw` as bytes, `json` as text. The other formats have one column per field, and use the schema whose id precedes the value (`klamm.schema.registry.url`). Records that cannot be converted are written to the error table, with their original bytes."),
    topic("klamm.table.value.schema", Kind::String, Some(""))
        .says("The JSON Schema of all values, for the format `json-schema` without a schema registry. The values then have no schema id."),
    topic("klamm.table.value.mismatch", Kind::String, Some("rest"))
        .valid(ValidValues::OneOf(&["rest", "error"]))
        .says("What happens if a field does not match its JSON Schema, with the format `json-schema`. `rest` writes the row with null in that field, and keeps the value in the column `_rest`. `error` writes the whole record to the error table."),
    topic("klamm.table.key.format", Kind::String, Some("binary"))
        .valid(ValidValues::OneOf(&["binary", "text"]))
        .says("Whether the column `kafka_key` contains bytes or text. With `text`, records whose key is not valid UTF-8 are written to the error table."),
    topic("klamm.table.prefix", Kind::String, Some(""))
        .says("The location of the table's files in the archive, in the syntax of Amazon Data Firehose, such as `orders/!{timestamp:yyyy/MM/dd/HH}/`. Empty means under `tables/`, by day and hour. Iceberg tables have folders of their own."),
    topic("klamm.table.error.prefix", Kind::String, Some(""))
        .says("The location of the error table's files, in the same syntax. Empty means under `errors/`."),
    topic("klamm.table.flush.bytes", Kind::Long, Some("134217728"))
        .unit(Unit::Bytes)
        .valid(ValidValues::Between(1_048_576, 1_073_741_824))
        .says("The approximate size of the records in one file, before compression. A broker with little [memory](memory.md) writes smaller files."),
    topic("klamm.table.flush.ms", Kind::Long, Some("300000"))
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(1000))
        .says("The longest time that a record waits for others before it is written to the table. This is also how far the table lags behind the topic."),
];

const REMOTE: &[Setting] = &[
    topic("remote.storage.enable", Kind::Boolean, Some("false"))
        .says("Whether to archive the records. Archived records are deleted from the local disk according to `local.retention.ms` and `local.retention.bytes`, and are then read from the archive."),
    topic("local.retention.ms", Kind::Long, Some("-2"))
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(-2))
        .synonyms(&[Synonym::same("log.local.retention.ms")])
        .says("How long an archived segment stays on the local disk. -2 means the same as `retention.ms`."),
    topic("local.retention.bytes", Kind::Long, Some("-2"))
        .unit(Unit::Bytes)
        .valid(ValidValues::AtLeast(-2))
        .synonyms(&[Synonym::same("log.local.retention.bytes")])
        .says("How many bytes of a partition stay on the local disk after they are archived. -2 means the same as `retention.bytes`."),
    topic("remote.log.copy.disable", Kind::Boolean, Some("false"))
        .says("Whether to stop archiving. Archived records remain readable, and all others are deleted from the local disk according to `retention.ms` and `retention.bytes`."),
    topic("remote.log.delete.on.disable", Kind::Boolean, Some("false"))
        .says("Whether setting `remote.storage.enable` to false deletes the archived records. Otherwise that change is refused."),
    topic("klamm.archive.full.policy", Kind::String, Some("refuse"))
        .valid(ValidValues::OneOf(&["refuse", "drop-oldest"]))
        .says("What happens if the disk is nearly full (`klamm.archive.disk.full.percent`) because the archive is unavailable. `refuse` rejects new records with an error that producers retry, until there is space. `drop-oldest` deletes the oldest records, although they are not archived."),
    topic("remote.copy.lag.ms", Kind::Long, Some("0"))
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(-1))
        .synonyms(&[Synonym::same("log.remote.copy.lag.ms")])
        .ignored(NO_LAG)
        .says("The minimum age of a segment before it is copied to remote storage."),
    topic("remote.copy.lag.bytes", Kind::Long, Some("-1"))
        .unit(Unit::Bytes)
        .valid(ValidValues::AtLeast(-1))
        .synonyms(&[Synonym::same("log.remote.copy.lag.bytes")])
        .ignored(NO_LAG)
        .says("The number of newer bytes that must follow a segment before it is copied to remote storage."),
];
