//! The common parts of requests to a bucket: names, checksums and encryption.

use aws_sdk_s3::Client;
use aws_sdk_s3::operation::create_multipart_upload::builders::CreateMultipartUploadFluentBuilder;
use aws_sdk_s3::operation::put_object::builders::PutObjectFluentBuilder;
use aws_sdk_s3::primitives::ByteStream;
use aws_sdk_s3::types::{ChecksumAlgorithm, ChecksumType, ServerSideEncryption};
use bytes::Bytes;
use klamm_tiering::{ObjectKey, ObjectTag, S3Checksum, S3Encryption, S3Settings, StoreError};

use crate::refusal::RequestTarget;

/// A bucket, or a prefix in a bucket.
#[derive(Debug)]
pub(crate) struct Bucket {
    pub(crate) client: Client,
    pub(crate) name: String,
    /// The prefix of all keys, including its final `/`; may be empty.
    prefix: String,
    pub(crate) checksum: S3Checksum,
    /// See [`signs_bodies`].
    pub(crate) signs_bodies: bool,
    pub(crate) parts_in_flight_max: usize,
    encryption: S3Encryption,
}

impl Bucket {
    pub(crate) fn new(client: Client, settings: &S3Settings) -> Self {
        let prefix = match settings.prefix.as_str() {
            "" => String::new(),
            prefix => format!("{prefix}/"),
        };
        Self {
            client,
            name: settings.bucket.clone(),
            prefix,
            checksum: settings.checksum,
            signs_bodies: signs_bodies(settings),
            parts_in_flight_max: settings.parts_in_flight_max,
            encryption: settings.encryption.clone(),
        }
    }

    pub(crate) fn about<'a>(&'a self, key: &'a ObjectKey) -> RequestTarget<'a> {
        RequestTarget {
            bucket: &self.name,
            key: Some(key),
        }
    }

    pub(crate) fn about_all(&self) -> RequestTarget<'_> {
        RequestTarget {
            bucket: &self.name,
            key: None,
        }
    }

    /// The name in the bucket for a key or a prefix of keys.
    pub(crate) fn name_of(&self, key: &str) -> String {
        format!("{}{key}", self.prefix)
    }

    /// The key for a name in the bucket; `None` if the object is not Klamm's.
    pub(crate) fn key_of(&self, name: &str) -> Option<ObjectKey> {
        ObjectKey::new(name.strip_prefix(&self.prefix)?).ok()
    }

    pub(crate) fn put(&self, key: &ObjectKey, body: Bytes) -> PutObjectFluentBuilder {
        let put = self.client.put_object();
        let put = put.bucket(&self.name).key(self.name_of(key.as_str()));
        let (encryption, key_id, bucket_key) = parameters(&self.encryption);
        put.body(ByteStream::from(body))
            .set_checksum_algorithm(algorithm(self.checksum))
            .set_server_side_encryption(encryption)
            .set_ssekms_key_id(key_id)
            .set_bucket_key_enabled(bucket_key)
    }

    pub(crate) fn begin_upload(&self, key: &ObjectKey) -> CreateMultipartUploadFluentBuilder {
        let begin = self.client.create_multipart_upload();
        let begin = begin.bucket(&self.name).key(self.name_of(key.as_str()));
        let (encryption, key_id, bucket_key) = parameters(&self.encryption);
        begin
            .set_checksum_algorithm(algorithm(self.checksum))
            .set_checksum_type(of_whole(self.checksum))
            .set_server_side_encryption(encryption)
            .set_ssekms_key_id(key_id)
            .set_bucket_key_enabled(bucket_key)
    }

    /// Checks the response to a write, and returns the tag of the new content.
    pub(crate) fn written(
        &self,
        key: &ObjectKey,
        tag: Option<&str>,
        encryption: Option<&ServerSideEncryption>,
    ) -> Result<ObjectTag, StoreError> {
        self.is_encrypted_by(key, encryption)?;
        let tag = tag.ok_or_else(|| StoreError::Unavailable {
            reason: format!("the store returned no tag key={key}"),
        });
        Ok(ObjectTag(tag?.to_owned()))
    }

    /// Fails if the store does not confirm the requested encryption, since some stores ignore it.
    pub(crate) fn is_encrypted_by(
        &self,
        key: &ObjectKey,
        encryption: Option<&ServerSideEncryption>,
    ) -> Result<(), StoreError> {
        let (wanted, ..) = parameters(&self.encryption);
        if wanted.is_none() || wanted.as_ref() == encryption {
            return Ok(());
        }
        let found = encryption.map_or("none", ServerSideEncryption::as_str);
        let bucket = &self.name;
        Err(StoreError::Denied {
            reason: format!(
                "the store did not apply the requested encryption encryption={found} bucket={bucket} key={key}"
            ),
        })
    }
}

/// Whether the content of a write is hashed for the signature of its request, which takes a quarter
/// of the CPU time of an upload. This is not needed with TLS, which protects the content, together
/// with a signed checksum.
fn signs_bodies(settings: &S3Settings) -> bool {
    let endpoint = settings.endpoint.as_deref().unwrap_or("https://");
    !endpoint.starts_with("https://") || settings.checksum == S3Checksum::WhenRequired
}

/// The checksum algorithm in the SDK's terms.
pub(crate) fn algorithm(checksum: S3Checksum) -> Option<ChecksumAlgorithm> {
    match checksum {
        S3Checksum::Crc64Nvme => Some(ChecksumAlgorithm::Crc64Nvme),
        S3Checksum::Crc32c => Some(ChecksumAlgorithm::Crc32C),
        S3Checksum::Sha256 => Some(ChecksumAlgorithm::Sha256),
        S3Checksum::WhenRequired => None,
    }
}

/// The checksum type of a multipart object: one of the whole content for CRC-64/NVME, or otherwise
/// S3's default, a checksum of the parts' checksums.
fn of_whole(checksum: S3Checksum) -> Option<ChecksumType> {
    (checksum == S3Checksum::Crc64Nvme).then_some(ChecksumType::FullObject)
}

/// The encryption, the id of its key, and whether to use a bucket key.
fn parameters(
    encryption: &S3Encryption,
) -> (Option<ServerSideEncryption>, Option<String>, Option<bool>) {
    match encryption {
        S3Encryption::OfTheBucket => (None, None, None),
        S3Encryption::Aes256 => (Some(ServerSideEncryption::Aes256), None, None),
        S3Encryption::Kms { key_id, bucket_key } => (
            Some(ServerSideEncryption::AwsKms),
            key_id.clone(),
            Some(*bucket_key),
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bodies_are_signed_without_tls_or_without_a_checksum() {
        let check = |endpoint: Option<&str>, checksum, expected| {
            let settings = S3Settings {
                endpoint: endpoint.map(str::to_owned),
                checksum,
                ..S3Settings::new("logs")
            };
            assert_eq!(signs_bodies(&settings), expected, "{endpoint:?}");
        };
        check(None, S3Checksum::Crc64Nvme, false);
        check(Some("https://store"), S3Checksum::Crc64Nvme, false);
        check(Some("http://store"), S3Checksum::Crc64Nvme, true);
        check(None, S3Checksum::WhenRequired, true);
    }
}
