//! Creates objects: small ones with one request, and large ones as multipart uploads, which become
//! visible when the last request assembles them.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use aws_sdk_s3::primitives::ByteStream;
use aws_sdk_s3::types::{ChecksumType, CompletedMultipartUpload, CompletedPart};
use bytes::Bytes;
use klamm_tiering::{
    Crc64Nvme, Crc64NvmeDigest, ObjectBody, ObjectKey, ObjectTag, PIECE_BYTES, S3Checksum,
    StoreError, pieces, read_piece,
};
use tokio::task::JoinSet;

use crate::client::{with_limits, with_limits_of_completion};
use crate::refusal::causes;
use crate::requests::{Bucket, algorithm};

/// The size from which on objects are written as multipart uploads.
const IN_PARTS_BYTES: u64 = 16 * 1024 * 1024;
/// The maximum number of parts in S3. Larger bodies have larger parts.
const PARTS_MAX: u64 = 10_000;

/// Creates an object, unless it exists.
pub(crate) async fn create(
    bucket: &Arc<Bucket>,
    key: &ObjectKey,
    body: Arc<dyn ObjectBody>,
) -> Result<ObjectTag, StoreError> {
    let size_bytes = body.size_bytes();
    if size_bytes >= IN_PARTS_BYTES {
        // The final request is conditional, but would be refused only after all bytes were sent.
        // Usually the object exists because the response to an earlier attempt was lost.
        if is_there(bucket, key).await? {
            return Err(StoreError::ConditionFailed(key.clone()));
        }
        return create_in_parts(bucket, key, body).await;
    }
    pause(&*body, size_bytes).await;
    let content = blocking(move || read_piece(&*body, 0..size_bytes)).await?;
    let mut put = bucket.put(key, content).if_none_match("*").customize();
    if !bucket.signs_bodies {
        put = put.disable_payload_signing();
    }
    let put = put.config_override(with_limits(size_bytes)).send().await;
    let put = put.map_err(|error| bucket.about(key).refused(&error))?;
    bucket.written(key, put.e_tag(), put.server_side_encryption())
}

/// Number of requests billed as writes that it takes to create an object. A large object needs one
/// for each part, one at the start and one at the end.
pub(crate) fn requests_to_create(size_bytes: u64) -> u64 {
    match size_bytes {
        IN_PARTS_BYTES.. => size_bytes.div_ceil(part_bytes(size_bytes)) + 2,
        _ => 1,
    }
}

fn part_bytes(size_bytes: u64) -> u64 {
    PIECE_BYTES.max(size_bytes.div_ceil(PARTS_MAX))
}

/// Creates an object as a multipart upload, unless it exists by the time of the last request.
pub(crate) async fn create_in_parts(
    bucket: &Arc<Bucket>,
    key: &ObjectKey,
    body: Arc<dyn ObjectBody>,
) -> Result<ObjectTag, StoreError> {
    let begun = bucket.begin_upload(key).send().await;
    let begun = begun.map_err(|error| bucket.about(key).refused(&error))?;
    let Some(id) = begun.upload_id else {
        let reason = format!("the store returned no upload id key={key}");
        return Err(StoreError::Unavailable { reason });
    };
    let encryption = begun.server_side_encryption.as_ref();
    let upload = Upload {
        bucket: bucket.clone(),
        key: key.clone(),
        id,
    };
    let created = match bucket.is_encrypted_by(key, encryption) {
        Ok(()) => upload.run(body).await,
        Err(error) => Err(error),
    };
    if created.is_err() {
        upload.give_up().await;
    }
    created
}

async fn is_there(bucket: &Bucket, key: &ObjectKey) -> Result<bool, StoreError> {
    let head = bucket.client.head_object().bucket(&bucket.name);
    let head = head.key(bucket.name_of(key.as_str())).send().await;
    match head.map_err(|error| bucket.about(key).refused(&error)) {
        Ok(_) => Ok(true),
        Err(StoreError::NotFound(_)) => Ok(false),
        Err(error) => Err(error),
    }
}

/// A multipart upload in progress.
#[derive(Clone, Debug)]
struct Upload {
    bucket: Arc<Bucket>,
    key: ObjectKey,
    id: String,
}

impl Upload {
    async fn run(&self, body: Arc<dyn ObjectBody>) -> Result<ObjectTag, StoreError> {
        let (parts, checksum) = self.send_parts(body).await?;
        self.complete(parts, checksum).await
    }

    /// Reads the parts in order, and sends several of them concurrently.
    async fn send_parts(
        &self,
        body: Arc<dyn ObjectBody>,
    ) -> Result<(Vec<CompletedPart>, Crc64Nvme), StoreError> {
        let size_bytes = body.size_bytes();
        let part_bytes = part_bytes(size_bytes);
        let mut digest = Crc64NvmeDigest::default();
        let mut sending = JoinSet::new();
        let mut parts = BTreeMap::new();
        for (number, range) in (1..).zip(pieces(size_bytes, part_bytes)) {
            if sending.len() >= self.bucket.parts_in_flight_max {
                sent(&mut sending, &mut parts).await?;
            }
            let (content, added) = read_on(body.clone(), range, digest).await?;
            digest = added;
            let upload = self.clone();
            sending.spawn(async move { upload.send_part(number, content).await });
        }
        while !sending.is_empty() {
            sent(&mut sending, &mut parts).await?;
        }
        Ok((parts.into_values().collect(), digest.finish()))
    }

    async fn send_part(
        &self,
        number: i32,
        content: Bytes,
    ) -> Result<(i32, CompletedPart), StoreError> {
        let bucket = &self.bucket;
        let size_bytes = content.len() as u64;
        let send = bucket.client.upload_part().bucket(&bucket.name);
        let send = send
            .key(self.name())
            .upload_id(&self.id)
            .part_number(number);
        let send = send.body(ByteStream::from(content));
        let send = send.set_checksum_algorithm(algorithm(bucket.checksum));
        let mut send = send.customize().config_override(with_limits(size_bytes));
        if !bucket.signs_bodies {
            send = send.disable_payload_signing();
        }
        let sent = send.send().await;
        let sent = sent.map_err(|error| bucket.about(&self.key).refused(&error))?;
        let part = CompletedPart::builder()
            .part_number(number)
            .set_e_tag(sent.e_tag)
            .set_checksum_crc64_nvme(sent.checksum_crc64_nvme)
            .set_checksum_crc32_c(sent.checksum_crc32_c)
            .set_checksum_sha256(sent.checksum_sha256);
        Ok((number, part.build()))
    }

    /// Assembles the parts into an object, unless it exists. The store also verifies the checksum
    /// of the whole object.
    async fn complete(
        &self,
        parts: Vec<CompletedPart>,
        checksum: Crc64Nvme,
    ) -> Result<ObjectTag, StoreError> {
        let bucket = &self.bucket;
        let parts = CompletedMultipartUpload::builder().set_parts(Some(parts));
        let complete = bucket.client.complete_multipart_upload();
        let complete = complete.bucket(&bucket.name).key(self.name());
        let mut complete = complete.upload_id(&self.id).multipart_upload(parts.build());
        if bucket.checksum == S3Checksum::Crc64Nvme {
            let checksum = aws_smithy_types::base64::encode(checksum.0.to_be_bytes());
            complete = complete.checksum_type(ChecksumType::FullObject);
            complete = complete.checksum_crc64_nvme(checksum);
        }
        let complete = complete.if_none_match("*").customize();
        let complete = complete.config_override(with_limits_of_completion());
        let completed = complete.send().await;
        let completed = completed.map_err(|error| bucket.about(&self.key).refused(&error))?;
        // The response to the first request has already confirmed the encryption.
        match completed.e_tag {
            Some(tag) => Ok(ObjectTag(tag)),
            None => Err(StoreError::Unavailable {
                reason: format!("the store returned no tag key={}", self.key),
            }),
        }
    }

    /// Aborts the upload.
    async fn give_up(&self) {
        let abort = self.bucket.client.abort_multipart_upload();
        let abort = abort.bucket(&self.bucket.name).key(self.name());
        #[expect(
            clippy::let_underscore_must_use,
            reason = "the search for abandoned uploads removes it later"
        )]
        let _ = abort.upload_id(&self.id).send().await;
    }

    fn name(&self) -> String {
        self.bucket.name_of(self.key.as_str())
    }
}

type SentPart = Result<(i32, CompletedPart), StoreError>;

/// Waits until one of the parts is sent.
async fn sent(
    sending: &mut JoinSet<SentPart>,
    parts: &mut BTreeMap<i32, CompletedPart>,
) -> Result<(), StoreError> {
    let Some(sent) = sending.join_next().await else {
        return Ok(());
    };
    let sent = sent.map_err(|gone| StoreError::Unavailable {
        reason: causes(&gone),
    })?;
    let (number, part) = sent?;
    parts.insert(number, part);
    Ok(())
}

/// Reads the next part, and adds it to the checksum.
async fn read_on(
    body: Arc<dyn ObjectBody>,
    range: Range<u64>,
    mut digest: Crc64NvmeDigest,
) -> Result<(Bytes, Crc64NvmeDigest), StoreError> {
    pause(&*body, range.end - range.start).await;
    let read = move || {
        let content = read_piece(&*body, range)?;
        digest.add(&content);
        Ok((content, digest))
    };
    blocking(read).await
}

/// Waits until the body's rate limit allows reading this much.
async fn pause(body: &dyn ObjectBody, size_bytes: u64) {
    let time = body.pause_before(size_bytes);
    if !time.is_zero() {
        tokio::time::sleep(time).await;
    }
}

/// Runs work that waits for a disk on a thread where this blocks nobody else.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, StoreError> + Send + 'static,
) -> Result<T, StoreError> {
    let done = klamm_tiering::tasks::run_blocking(work).await;
    done.unwrap_or_else(|gone| {
        let reason = gone.to_string();
        Err(StoreError::Unavailable { reason })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_part_of_a_large_object_is_a_request() {
        const MIB: u64 = 1024 * 1024;
        let check = |size_bytes, expected| {
            assert_eq!(requests_to_create(size_bytes), expected, "{size_bytes}");
        };
        check(0, 1);
        check(16 * MIB - 1, 1);
        check(16 * MIB, 4);
        check(1024 * MIB, 130);
    }
}
