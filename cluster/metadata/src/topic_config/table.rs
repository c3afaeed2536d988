//! The table of topic settings: all settings of Kafka 4.4 (`LogConfig`, `TopicConfig`) with their
//! defaults and ranges, the broker settings that provide their defaults, and Klamm's own.

use super::obsolete::OBSOLETE;
use super::validation::VALIDATION;
use super::{RELAY_SETTING, RelayMode};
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
    VALIDATION,
    OBSOLETE,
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
        .says("How old records are removed. `delete` deletes segments that exceed `retention.ms` or `retention.bytes`. `compact` keeps only the newest record of each key. You can combine both policies. An empty value keeps all records."),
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
        .says("The maximum size of a partition with the cleanup policy `delete`. Above this size, the oldest segments are deleted. -1 means no limit."),
    topic("file.delete.delay.ms", Kind::Long, Some("60000"))
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(0))
        .synonyms(&[Synonym::same("log.segment.delete.delay.ms")])
        .says("How long the files of a deleted segment stay on disk under a temporary name. The delay lets running reads finish."),
    topic("flush.messages", Kind::Long, NEVER)
        .valid(ValidValues::AtLeast(1))
        .synonyms(&[Synonym::same("log.flush.interval.messages")])
        .says("The number of records after which the log is synced to disk. With 1, each record is synced before it is acknowledged and visible to consumers."),
    topic("flush.ms", Kind::Long, Some("1000"))
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(0))
        .synonyms(&[Synonym::same("log.flush.interval.ms")])
        .says("The longest time before a written record is synced to disk. If a majority of the replicas loses power at once, records that have not been synced can be lost. (By default, Kafka never forces a sync.)"),
];

const SEGMENTS: &[Setting] = &[
    topic("segment.bytes", Kind::Int, Some("1073741824"))
        .unit(Unit::Bytes)
        .valid(ValidValues::AtLeast(14))
        .synonyms(&[Synonym::same("log.segment.bytes")])
        .says("The size at which a log segment is closed and the next one begins. A value below 1 MiB, which Kafka 3 allows, counts as 1 MiB."),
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
        .says("Overrides `segment.bytes`, and allows much smaller segments. Intended for tests."),
];

const BATCHES: &[Setting] = &[
    topic("max.message.bytes", Kind::Int, Some("1048588"))
        .unit(Unit::Bytes)
        .valid(ValidValues::AtLeast(0))
        .synonyms(&[Synonym::same("message.max.bytes")])
        .says("The maximum size of a record batch as the producer sends it, after compression."),
    topic("max.decompressed.message.bytes", Kind::Int, Some("2147483639"))
        .unit(Unit::Bytes)
        .valid(ValidValues::Between(1, 2_147_483_639))
        .synonyms(&[Synonym::same("max.decompressed.message.bytes")])
        .says("The maximum decompressed size of a single record in a compressed batch."),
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
        .says("The compression level if `compression.type` is `lz4`. As in Kafka, level 9 selects LZ4's fast mode. All other levels select the high-compression mode."),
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
        .says("How far in the past a producer's timestamp may be. Batches with older timestamps are refused. Ignored with `LogAppendTime`."),
    topic("message.timestamp.after.max.ms", Kind::Long, Some("3600000"))
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(0))
        .synonyms(&[Synonym::same("log.message.timestamp.after.max.ms")])
        .says("How far in the future a producer's timestamp may be. Batches with later timestamps are refused. Ignored with `LogAppendTime`."),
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
            "The minimum time before a record can be compacted. Must not exceed `max.compaction.lag.ms`.",
        ),
    topic("max.compaction.lag.ms", Kind::Long, NEVER)
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(1))
        .synonyms(&[Synonym::same("log.cleaner.max.compaction.lag.ms")])
        .says("The maximum time before a record becomes eligible for compaction."),
    topic("min.cleanable.dirty.ratio", Kind::Double, Some("0.5"))
        .valid(ValidValues::RealBetween(0.0, 1.0))
        .synonyms(&[Synonym::same("log.cleaner.min.cleanable.ratio")])
        .says("The fraction of a log that must be uncompacted before a compaction starts."),
];

const REPLICATION: &[Setting] = &[
    topic("min.insync.replicas", Kind::Int, Some("1"))
        .valid(ValidValues::AtLeast(1))
        .synonyms(&[Synonym::same("min.insync.replicas")])
        .says("The number of replicas that must write a record before a request with `acks=all` is acknowledged. If too few replicas are in sync, such requests are refused. Klamm always requires a majority of the replicas, even if this value is lower. A value above the replication factor means all replicas. Consumers can read a record as soon as a majority has it."),
    topic("unclean.leader.election.enable", Kind::Boolean, Some("false"))
        .synonyms(&[Synonym::same("unclean.leader.election.enable")])
        .ignored("unclean elections happen only on request (`klamm topic elect-leaders --unclean`)")
        .says("Whether a replica that lacks acknowledged records may become leader if no other replica is left."),
    topic("leader.replication.throttled.replicas", Kind::List, Some(""))
        .valid(ValidValues::ThrottledReplicas)
        .says("The replicas whose sending rate is limited by `leader.replication.throttled.rate`. List `partition:broker` pairs such as `0:1,1:2`, or use `*` for all replicas. Followers that are close behind their leader are never throttled."),
    topic("follower.replication.throttled.replicas", Kind::List, Some(""))
        .valid(ValidValues::ThrottledReplicas)
        .says("The replicas whose receiving rate is limited by `follower.replication.throttled.rate`. List `partition:broker` pairs such as `0:1,1:2`, or use `*` for all replicas. Followers that are close behind their leader are never throttled."),
    topic(RELAY_SETTING, Kind::String, Some("none"))
        .valid(ValidValues::OneOf(&RelayMode::NAMES))
        .synonyms(&[Synonym::same(RELAY_SETTING)])
        .says("Whether to [replicate through the object store](relay.md), which avoids the charge for traffic between zones. With `spare`, only followers that acknowledgements do not wait for use the store. With `all`, all followers in other racks use it, and producers wait about 0.3 seconds longer."),
    topic("klamm.mirror.successor", Kind::String, None)
        .internal()
        .says("The id of the standby cluster that takes over the topic in a [planned switch](standby.md#planned-switch). The standby sets this value automatically."),
    topic("errors.deadletterqueue.group.enable", Kind::Boolean, Some("false"))
        .says("Whether share groups may write undeliverable records to this topic."),
];

/// Klamm's own settings for tables.
const TABLES: &[Setting] = &[
    topic("klamm.table.enable", Kind::Boolean, Some("false"))
        .says("Whether to also write the records to a table of Parquet files in the archive, for query engines such as Athena, Trino and DuckDB. Needs `remote.storage.enable`. Records archived earlier are added to the table, too."),
    topic("klamm.table.format", Kind::String, Some("files"))
        .valid(ValidValues::OneOf(&["files", "iceberg"]))
        .says("The table's format. `files` writes plain Parquet files into folders, and does not merge them. `iceberg` maintains an Apache Iceberg table and merges small files. An existing table can switch to `iceberg`, but not back."),
    topic("klamm.table.catalog", Kind::String, Some(""))
        .says("The external catalogue in which the brokers register the table and keep its columns up to date. Use `glue:DATABASE` for AWS Glue. Iceberg tables can also use `rest:NAMESPACE` for the REST catalogue at `klamm.catalog.rest.uri`. An empty value means no external catalogue. The admin port always serves a read-only catalogue of all Iceberg tables."),
    topic("klamm.table.merge.enable", Kind::Boolean, Some("true"))
        .says("Whether the brokers merge the small files of an Iceberg table. Disable this if another service merges the files."),
    topic("klamm.table.merge.bytes", Kind::Long, Some("134217728"))
        .unit(Unit::Bytes)
        .valid(ValidValues::Between(1_048_576, 536_870_912))
        .says("The approximate size of merged files. A broker with little [memory](resources.md#memory) writes smaller files."),
    topic("klamm.table.partition.time", Kind::String, Some(""))
        .says("The timestamp or date column used to partition an Iceberg table by day. The day is stored in the partition field `dt`. If you name no column, or a row's value is null, the record's Kafka timestamp is used."),
    topic("klamm.table.partition.by", Kind::String, Some(""))
        .says("Up to four extra [partition fields](iceberg.md#partitions) for an Iceberg table, such as `tenant, bucket(16, kafka_key)`. The table is always partitioned by day (`dt`) as well."),
    topic("klamm.table.value.format", Kind::String, Some("json"))
        .valid(ValidValues::OneOf(&["raw", "json", "json-schema", "avro", "protobuf", "connect-json"]))
        .says("How the table stores record values. `raw` stores each value as bytes, and `json` stores it as text. The other formats create one column per field. `connect-json` takes the schema that Kafka Connect's JSON converter puts into each value. The rest read the schema id at the start of each value, and get the schema from `klamm.schema.registry.url`. Records that cannot be converted are written to the error table, with their original bytes."),
    topic("klamm.table.value.schema", Kind::String, Some(""))
        .says("A JSON Schema that describes all record values. Set this to use the format `json-schema` without a schema registry. The values must then be plain JSON without a schema id."),
    topic("klamm.table.value.mismatch", Kind::String, Some("rest"))
        .valid(ValidValues::OneOf(&["rest", "error"]))
        .says("What the format `json-schema` does with a field that does not match the schema. `rest` sets the field to null, and keeps the original value in the column `_rest`. `error` writes the whole record to the error table."),
    topic("klamm.table.key.format", Kind::String, Some("binary"))
        .valid(ValidValues::OneOf(&["binary", "text"]))
        .says("Whether the column `kafka_key` contains bytes or text. With `text`, records whose key is not valid UTF-8 are written to the error table."),
    topic("klamm.table.key.decode", Kind::Boolean, Some("false"))
        .says("Whether an Iceberg table gets the column `kafka_key_json`, which has each key as JSON without its schema. Keys must be JSON, or name a schema in the registry. The [current table](current-state.md#keys) then compares this column instead of the key's bytes."),
    topic("klamm.table.envelope", Kind::String, Some("none"))
        .valid(ValidValues::OneOf(&["none", "debezium"]))
        .says("With `debezium`, values are [Debezium's change events](current-state.md#debezium), and an Iceberg table gets the columns of the changed row."),
    topic("klamm.table.current.enable", Kind::Boolean, Some("false"))
        .says("Whether the brokers keep a further Iceberg table, the [current table](current-state.md), which has only the latest row of each key. Records without a key then go to the error table."),
    topic("klamm.table.identity", Kind::String, Some(""))
        .says("The columns that identify a row of the current table, such as `tenant, order_id`. By default, the record's key does."),
    topic("klamm.table.delete.marker", Kind::String, Some(""))
        .says("A column and the value with which a record deletes its row from the current table, such as `__deleted=true`. A record without a value always does."),
    topic("klamm.table.retention.ms", Kind::Long, Some("-1"))
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(-1))
        .says("How long an Iceberg table and its error table [keep rows](iceberg.md#expiry). The rows of a day are removed once the whole day is older than this. -1 keeps all rows. The rows of a current table never expire."),
    topic("klamm.table.prefix", Kind::String, Some(""))
        .says("The path prefix of the table's files in the archive. The syntax is the same as in Amazon Data Firehose, for example `orders/!{timestamp:yyyy/MM/dd/HH}/`. By default, the files are under `tables/`, in folders for each day and hour. Iceberg tables use their own folder layout instead."),
    topic("klamm.table.error.prefix", Kind::String, Some(""))
        .says("The path prefix of the error table's files, in the same syntax as `klamm.table.prefix`. By default, the files are under `errors/`."),
    topic("klamm.table.flush.bytes", Kind::Long, Some("134217728"))
        .unit(Unit::Bytes)
        .valid(ValidValues::Between(1_048_576, 1_073_741_824))
        .says("The approximate size of the records in one file, before compression. A broker with little [memory](resources.md#memory) writes smaller files."),
    topic("klamm.table.flush.ms", Kind::Long, Some("300000"))
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(1000))
        .says("The longest time that the broker collects records before it writes them to the table. The table can lag behind the topic by this much."),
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
        .says("Whether to stop archiving new records. Records that are already archived remain readable. Unarchived records are deleted from the local disk according to `retention.ms` and `retention.bytes`."),
    topic("remote.log.delete.on.disable", Kind::Boolean, Some("false"))
        .says("Whether to delete the archived records when you turn off `remote.storage.enable`. You can turn off `remote.storage.enable` only if this setting is true."),
    topic("klamm.archive.full.policy", Kind::String, Some("refuse"))
        .valid(ValidValues::OneOf(&["refuse", "drop-oldest"]))
        .says("What happens if the archive is unavailable and the disk usage reaches `klamm.archive.disk.full.percent`. `refuse` rejects new records with a retriable error until there is space. `drop-oldest` deletes the oldest records, even though they have not been archived."),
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
