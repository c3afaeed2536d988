//! Checks whether the bucket keeps deleted and replaced objects, which cost money.

use aws_sdk_s3::types::{BucketVersioningStatus, ExpirationStatus};

use crate::requests::Bucket;

/// A warning for the operator, if necessary. `None` if the broker has no permission to find out.
pub(crate) async fn warning(bucket: &Bucket) -> Option<String> {
    let versioning = bucket.client.get_bucket_versioning();
    let versioning = versioning.bucket(&bucket.name).send().await.ok()?;
    let keeps_versions = versioning.status == Some(BucketVersioningStatus::Enabled);
    if !keeps_versions || ends_versions(bucket).await {
        return None;
    }
    Some(format!(
        "the bucket keeps earlier versions of objects: objects that Klamm deletes or replaces cost money until \
         a lifecycle rule with NoncurrentVersionExpiration removes it bucket={}",
        bucket.name
    ))
}

/// Whether the bucket has versioning, or ever had it. `None` if the broker has no permission to find out.
pub(crate) async fn are_kept(bucket: &Bucket) -> Option<bool> {
    let versioning = bucket.client.get_bucket_versioning().bucket(&bucket.name);
    Some(versioning.send().await.ok()?.status.is_some())
}

async fn ends_versions(bucket: &Bucket) -> bool {
    let lifecycle = bucket.client.get_bucket_lifecycle_configuration();
    let Ok(lifecycle) = lifecycle.bucket(&bucket.name).send().await else {
        return false;
    };
    lifecycle.rules().iter().any(|rule| {
        rule.status == ExpirationStatus::Enabled && rule.noncurrent_version_expiration.is_some()
    })
}
