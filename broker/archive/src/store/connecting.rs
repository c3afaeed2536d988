//! Connects to the store that the settings name, without checking whose archive it holds.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use klamm_data_plane::counters::store_requests::Requests;
use klamm_settings::ArchivePlace;
use klamm_storage::{Disk, FileDisk};
use klamm_tiering::{DirStore, ObjectStore, probe};

use super::counting_store::CountingStore;
use super::open_error::OpenError;
use crate::clients::bucket::BucketOpener;

/// Opens and checks the store, whichever cluster owns the archive.
pub fn open_store(
    place: ArchivePlace,
    open_bucket: BucketOpener,
    requests: Arc<Requests>,
) -> BoxFuture<'static, Result<Arc<dyn ObjectStore>, OpenError>> {
    Box::pin(async move {
        let store = open_without_probe(place, open_bucket, requests).await?;
        probe(&*store).await?;
        Ok(store)
    })
}

/// Opens the store for reading only; `None` if it is a directory that does not exist.
pub(crate) async fn connect(
    place: ArchivePlace,
    open_bucket: BucketOpener,
    requests: Arc<Requests>,
) -> Result<Option<Arc<dyn ObjectStore>>, OpenError> {
    if let ArchivePlace::Directory(path) = &place {
        let listed = tokio::task::block_in_place(|| FileDisk::default().list(path));
        if listed.is_err_and(|error| error.is_not_found()) {
            return Ok(None);
        }
    }
    open_without_probe(place, open_bucket, requests)
        .await
        .map(Some)
}

/// Opens a store without checking that it can hold an archive. `requests` counts its requests.
pub fn open_without_probe(
    place: ArchivePlace,
    open_bucket: BucketOpener,
    requests: Arc<Requests>,
) -> BoxFuture<'static, Result<Arc<dyn ObjectStore>, OpenError>> {
    Box::pin(async move {
        let store: Arc<dyn ObjectStore> = match place {
            ArchivePlace::Directory(path) => {
                let opened = tokio::task::block_in_place(|| DirStore::open(&path));
                Arc::new(opened.map_err(OpenError::Directory)?)
            }
            ArchivePlace::Bucket(settings) => open_bucket(*settings).await?,
        };
        Ok(Arc::new(CountingStore::new(store, requests)) as Arc<dyn ObjectStore>)
    })
}

/// Describes the place as `klamm.archive.url` does.
pub fn described(place: &ArchivePlace) -> String {
    match place {
        ArchivePlace::Directory(path) => format!("dir:{}", path.display()),
        ArchivePlace::Bucket(settings) if settings.prefix.is_empty() => {
            format!("s3://{}", settings.bucket)
        }
        ArchivePlace::Bucket(settings) => format!("s3://{}/{}", settings.bucket, settings.prefix),
    }
}

/// The path of a directory, or the URL of a bucket.
pub(crate) fn url_of(place: &ArchivePlace) -> String {
    match place {
        ArchivePlace::Directory(path) => {
            let whole = std::path::absolute(path).unwrap_or_else(|_| path.clone());
            whole.display().to_string()
        }
        ArchivePlace::Bucket(bucket) => format!("s3://{}/{}", bucket.bucket, bucket.prefix),
    }
}
