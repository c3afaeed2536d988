//! Settings for archiving records and for reading them from the archive.

use klamm_metadata::setting::{Kind, Setting, Unit, ValidValues, setting};

use super::{boolean, long, string};

pub(super) const ROWS: &[Setting] = &[
    string("klamm.archive.url", "")
        .says("Where topics with `remote.storage.enable` are archived: `s3://bucket/prefix`, `dir:path` for a directory that all brokers share, or `none`. Empty: a single broker uses the directory `archive` in the first of `log.dirs`; a cluster has no archive."),
    string("klamm.archive.lost.cluster", "wait")
        .valid(ValidValues::OneOf(&["wait", "leave"]))
        .says("What a new cluster does if it finds the archive of another cluster, which may have lost its disks: `wait` for `klamm recover`, while clients get errors that they retry, or `leave` the archive alone and start empty. With `leave`, nothing is archived until `klamm.archive.url` names another place."),
    long("klamm.archive.interval.ms", "300000")
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(100))
        .at_once()
        .says("How long a record may wait in an open segment before it is archived. This is what the loss of all disks can cost. Each interval costs about five requests for every partition with new records."),
    long("klamm.archive.delete.delay.ms", "3600000")
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(0))
        .at_once()
        .says("How long archived objects are kept after their records are deleted, for consumers that are still reading them."),
    long("klamm.archive.deleted.retention.ms", "604800000")
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(0))
        .at_once()
        .says("How long the archive of a deleted topic is kept, for `klamm undelete`. Its table is never deleted."),
    long("klamm.archive.cache.bytes", "-1")
        .unit(Unit::Bytes)
        .valid(ValidValues::AtLeast(-1))
        .says("Disk space for caching data read from the archive, in the first of `log.dirs`. -1 is a tenth of the free space, up to 10 GiB, and no cache if the archive is a directory."),
    long("remote.log.manager.copy.max.bytes.per.second", NEVER)
        .unit(Unit::Bytes)
        .valid(ValidValues::AtLeast(1))
        .at_once()
        .says("Maximum bytes per second that a broker archives."),
    setting("remote.fetch.max.wait.ms", Kind::Int, Some("500"))
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(1))
        .at_once()
        .says("How long a fetch waits for records from the archive. After that, the response is empty and the consumer tries again; the records may be cached by then."),
    long("remote.list.offsets.request.timeout.ms", "30000")
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(1))
        .at_once()
        .says("How long looking up an offset by time in the archive may take."),
    percent("klamm.archive.disk.tight.percent", "80")
        .says("Disk usage from which archived records are deleted early from the disk, and data read from the archive is no longer cached."),
    percent("klamm.archive.disk.slow.percent", "90")
        .says("Disk usage from which producers of archived topics are slowed down, increasingly: the store may be unreachable."),
    percent("klamm.archive.disk.full.percent", "95")
        .says("Disk usage from which producers of archived topics get an error that they retry, unless `klamm.archive.full.policy` is `drop-oldest`. Other topics accept records until the disk is full."),
    long("remote.log.manager.fetch.max.bytes.per.second", NEVER)
        .unit(Unit::Bytes)
        .valid(ValidValues::AtLeast(1))
        .at_once()
        .says("Maximum bytes per second that a broker sends to consumers from the archive."),
    string("klamm.schema.registry.url", "")
        .says("Schema registry with Confluent's API, such as `https://registry:8081`, for tables with a column for each field and for searches. Several URLs, separated by commas, are tried in turn. A URL may contain `user:password@`, which is never shown."),
    setting("klamm.schema.registry.basic.auth.user.info", Kind::Password, None)
        .says("Credentials for the schema registry, unless its URL has them: `user:password`."),
    setting("klamm.schema.registry.ssl.truststore.location", Kind::String, None)
        .says("File with the certificates that sign that of the schema registry: PKCS#12, JKS or PEM. Without it, the system's certificates are trusted."),
    setting("klamm.schema.registry.ssl.truststore.password", Kind::Password, None)
        .says("Password of that truststore."),
    setting("klamm.schema.registry.ssl.keystore.location", Kind::String, None)
        .says("File with a private key and its certificate chain, for a schema registry that asks for them."),
    setting("klamm.schema.registry.ssl.keystore.password", Kind::Password, None)
        .says("Password of that keystore."),
    setting("klamm.schema.registry.ssl.key.password", Kind::Password, None)
        .says("Password of its private key, if it differs from that of the keystore."),
    string("klamm.catalog.region", "")
        .says("AWS region of Glue, and of a REST catalogue with signed requests. Empty: that of the bucket, the environment, the profile or the machine."),
    string("klamm.catalog.glue.endpoint", "")
        .says("URL of Glue's API, such as that of a VPC endpoint. Empty: AWS's public one."),
    string("klamm.catalog.rest.uri", "")
        .says("URL of a catalogue with Iceberg's REST API, without `/v1`, for tables with `klamm.table.catalog=rest:NAMESPACE`."),
    string("klamm.catalog.rest.warehouse", "")
        .says("Warehouse in that catalogue, if it has several."),
    setting("klamm.catalog.rest.token", Kind::Password, None)
        .says("Bearer token for that catalogue."),
    setting("klamm.catalog.rest.credential", Kind::Password, None)
        .says("`client id:secret`, with which brokers get tokens for that catalogue by OAuth 2."),
    string("klamm.catalog.rest.oauth2.server.uri", "")
        .says("URL that issues these tokens. Empty: the catalogue's own `/v1/oauth/tokens`."),
    string("klamm.catalog.rest.scope", "catalog")
        .says("Scope of these tokens."),
    string("klamm.catalog.rest.signing.name", "")
        .says("AWS service for which requests to that catalogue are signed (SigV4), such as `execute-api`. Empty: they are not signed."),
    setting("klamm.catalog.ssl.truststore.location", Kind::String, None)
        .says("File with the certificates that sign those of catalogues: PKCS#12, JKS or PEM. Without it, the system's certificates are trusted."),
    setting("klamm.catalog.ssl.truststore.password", Kind::Password, None)
        .says("Password of that truststore."),
    string("klamm.archive.s3.endpoint", "")
        .says("Endpoint of an S3-compatible store: `http://` or `https://`, host and port. Empty: `AWS_ENDPOINT_URL`, or AWS."),
    string("klamm.archive.s3.region", "")
        .says("Region of the bucket. Empty: taken from the environment, the profile or the machine; with an endpoint, from the environment, or else `us-east-1`."),
    string("klamm.archive.s3.path.style", "auto")
        .valid(ValidValues::OneOf(&["auto", "true", "false"]))
        .says("Whether requests name the bucket in the path instead of the host name. `auto` does if an endpoint is set."),
    string("klamm.archive.s3.access.key.id", "")
        .says("Access key id. Empty: credentials are taken from the environment, the profile, the container or the machine."),
    setting("klamm.archive.s3.secret.access.key", Kind::Password, None)
        .says("Secret access key; required if `klamm.archive.s3.access.key.id` is set."),
    string("klamm.archive.s3.checksum", "crc64nvme")
        .valid(ValidValues::OneOf(&["crc64nvme", "crc32c", "sha256", "when-required"]))
        .says("Checksum by which the store detects damaged uploads. `when-required` is for stores that refuse the others."),
    string("klamm.archive.s3.encryption", "bucket")
        .valid(ValidValues::OneOf(&["bucket", "aes256", "kms"]))
        .says("How the store encrypts objects: as configured for the bucket, with a key of S3 (`aes256`), or with a KMS key."),
    string("klamm.archive.s3.kms.key.id", "")
        .says("KMS key for `klamm.archive.s3.encryption=kms`. Empty: S3's default key in KMS."),
    boolean("klamm.archive.s3.kms.bucket.key", "true")
        .says("Whether to use an S3 bucket key, which reduces the number of KMS requests."),
    string("klamm.archive.s3.ca.bundle", "")
        .says("File with CA certificates (PEM) for the endpoint. Empty: the system's certificates."),
];

const fn percent(name: &'static str, default: &'static str) -> Setting {
    setting(name, Kind::Int, Some(default))
        .valid(ValidValues::Between(1, 100))
        .at_once()
}

/// Kafka's "no limit".
const NEVER: &str = "9223372036854775807";
