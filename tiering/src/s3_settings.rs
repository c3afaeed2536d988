//! The settings of a bucket.

use std::fmt;
use std::path::PathBuf;

use crate::object_store::ObjectKey;

/// The settings of a bucket. [`S3Settings::new`] provides the defaults.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct S3Settings {
    /// The name of the bucket, which must exist. Klamm should be its only user, or have its own
    /// prefix.
    pub bucket: String,
    /// The prefix of all keys, without `/` at its start or end; may be empty. It counts towards the
    /// maximum length of keys ([`ObjectKey::BYTES_MAX`]).
    pub prefix: String,
    /// The address of a store other than AWS: `http://` or `https://`, host and port; `None` for
    /// AWS.
    pub endpoint: Option<String>,
    /// The region. `None` means that of the environment, the profile or the machine (in this
    /// order). If there is an endpoint, the default is `us-east-1`, since other stores ignore the
    /// region.
    pub region: Option<String>,
    /// Whether requests contain the bucket's name in the path instead of the host name; `None`
    /// means yes if there is an endpoint.
    pub path_style: Option<bool>,
    /// The checksum that protects the content of objects during transfer.
    pub checksum: S3Checksum,
    /// The encryption of objects in the store.
    pub encryption: S3Encryption,
    /// A file of certificates (PEM) to trust for the endpoint, instead of the system's.
    pub ca_bundle: Option<PathBuf>,
    /// The access keys; `None` for AWS's default sources: environment variables, profile, web
    /// identity, container (ECS, EKS), machine (IMDSv2). Single sign-on is not supported.
    pub keys: Option<S3Keys>,
    /// Number of parts of one upload that are sent concurrently, at least 1. Each takes 8 MiB of
    /// memory.
    pub parts_in_flight_max: usize,
}

/// The checksum that protects the content of objects during transfer. The store refuses content
/// that does not match.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum S3Checksum {
    /// CRC-64/NVME of the whole object, which [`head`](crate::ObjectStore::head) returns.
    #[default]
    Crc64Nvme,
    /// CRC-32C, for stores that do not support CRC-64/NVME.
    Crc32c,
    /// SHA-256.
    Sha256,
    /// Only checksums that the protocol requires, for stores that refuse others.
    WhenRequired,
}

/// The encryption of objects in the store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum S3Encryption {
    /// The default of the bucket.
    #[default]
    OfTheBucket,
    /// Encryption with a key managed by S3 (`AES256`).
    Aes256,
    /// Encryption with a key of AWS's key management service (`aws:kms`).
    Kms {
        /// The id or ARN of the key; `None` for AWS's default key.
        key_id: Option<String>,
        /// Whether to use a bucket key, which saves requests to the service.
        bucket_key: bool,
    },
}

/// The access keys of an account. The secret is never printed.
#[derive(Clone, PartialEq, Eq)]
pub struct S3Keys {
    /// The id of the access key.
    pub access_key_id: String,
    /// The secret key.
    pub secret_access_key: String,
}

/// The reason why settings are invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidS3Settings {
    /// The name of the bucket is invalid.
    #[error("not a valid bucket name bucket={0:?}")]
    Bucket(String),
    /// Directory buckets are not supported: their listings are unsorted, and cannot start after a
    /// key.
    #[error(
        "directory buckets cannot hold an archive, because their listings are unsorted: use a general purpose \
         bucket bucket={0:?}"
    )]
    DirectoryBucket(String),
    /// The prefix is invalid.
    #[error("not a valid key prefix prefix={0:?}")]
    Prefix(String),
    /// The endpoint is invalid.
    #[error("not an address of the form http://host:port or https://host:port endpoint={0:?}")]
    Endpoint(String),
    /// No region is configured.
    #[error("no region is configured, neither in the settings nor in the environment")]
    NoRegion,
    /// The certificate file cannot be used.
    #[error("the certificate file cannot be used: {reason} file={}", file.display())]
    CaBundle {
        /// The path of the file.
        file: PathBuf,
        /// The problem with the file.
        reason: String,
    },
}

impl S3Settings {
    /// A bucket of AWS, with the credentials and region of the environment.
    pub fn new(bucket: impl Into<String>) -> Self {
        Self {
            bucket: bucket.into(),
            prefix: String::new(),
            endpoint: None,
            region: None,
            path_style: None,
            checksum: S3Checksum::default(),
            encryption: S3Encryption::default(),
            ca_bundle: None,
            keys: None,
            parts_in_flight_max: 4,
        }
    }

    /// Checks the settings as far as possible without sending requests.
    pub fn check(&self) -> Result<(), InvalidS3Settings> {
        if !is_bucket(&self.bucket) {
            return Err(InvalidS3Settings::Bucket(self.bucket.clone()));
        }
        if self.bucket.ends_with("--x-s3") {
            return Err(InvalidS3Settings::DirectoryBucket(self.bucket.clone()));
        }
        if !self.prefix.is_empty() && ObjectKey::new(&self.prefix).is_err() {
            return Err(InvalidS3Settings::Prefix(self.prefix.clone()));
        }
        match &self.endpoint {
            Some(endpoint) if !is_address(endpoint) => {
                Err(InvalidS3Settings::Endpoint(endpoint.clone()))
            }
            _ => Ok(()),
        }
    }

    /// Whether requests contain the bucket's name in the path.
    pub fn is_path_style(&self) -> bool {
        self.path_style.unwrap_or(self.endpoint.is_some())
    }
}

impl fmt::Debug for S3Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut shown = f.debug_struct("S3Keys");
        shown.field("access_key_id", &self.access_key_id);
        shown.finish_non_exhaustive()
    }
}

/// Whether this is a valid bucket name in AWS or, with `_` and capital letters, in other stores.
fn is_bucket(name: &str) -> bool {
    let plain = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    (1..=255).contains(&name.len()) && name.chars().all(plain)
}

fn is_address(text: &str) -> bool {
    let schemes = ["http://", "https://"];
    let rest = schemes.iter().find_map(|scheme| text.strip_prefix(scheme));
    let host = |c: char| c.is_ascii_alphanumeric() || "-_.:[]".contains(c);
    rest.is_some_and(|rest| {
        let rest = rest.strip_suffix('/').unwrap_or(rest);
        !rest.is_empty() && rest.chars().all(host)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(change: impl FnOnce(&mut S3Settings)) -> Result<(), InvalidS3Settings> {
        let mut settings = S3Settings::new("logs");
        change(&mut settings);
        settings.check()
    }

    #[test]
    fn invalid_settings_are_found_without_requests() {
        assert_eq!(check(|_| {}), Ok(()));
        for good in ["klamm", "a/b"] {
            assert_eq!(check(|it| it.prefix = good.to_owned()), Ok(()));
        }
        for bad in ["/a", "a/", "a//b", ".."] {
            let expected = Err(InvalidS3Settings::Prefix(bad.to_owned()));
            assert_eq!(check(|it| it.prefix = bad.to_owned()), expected);
        }
        for bad in ["", "a/b", "s3://a", "a b"] {
            let expected = Err(InvalidS3Settings::Bucket(bad.to_owned()));
            assert_eq!(check(|it| it.bucket = bad.to_owned()), expected);
        }
        let directory = "logs--use1-az4--x-s3";
        let expected = Err(InvalidS3Settings::DirectoryBucket(directory.to_owned()));
        assert_eq!(check(|it| it.bucket = directory.to_owned()), expected);
        for good in [
            "http://127.0.0.1:9000",
            "https://s3.example/",
            "http://[::1]:1",
        ] {
            assert_eq!(check(|it| it.endpoint = Some(good.to_owned())), Ok(()));
        }
        for bad in ["", "host:9000", "http://", "ftp://host", "http://host/path"] {
            let expected = Err(InvalidS3Settings::Endpoint(bad.to_owned()));
            assert_eq!(check(|it| it.endpoint = Some(bad.to_owned())), expected);
        }
    }

    #[test]
    fn the_bucket_is_in_the_path_if_there_is_an_endpoint() {
        let mut settings = S3Settings::new("logs");
        assert!(!settings.is_path_style());
        settings.endpoint = Some("http://127.0.0.1:9000".to_owned());
        assert!(settings.is_path_style());
        settings.path_style = Some(false);
        assert!(!settings.is_path_style());
    }

    #[test]
    fn a_secret_is_not_printed() {
        let keys = S3Keys {
            access_key_id: "who".to_owned(),
            secret_access_key: "hush".to_owned(),
        };
        let printed = format!("{keys:?}");
        assert!(
            printed.contains("who") && !printed.contains("hush"),
            "{printed}"
        );
    }
}
