//! The object store after it was opened, and the threads on which its requests run.

use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

use klamm_data_plane::background::Background;
use klamm_data_plane::partition::Partition;
use klamm_data_plane::tasks;
use klamm_model::Offset;
use klamm_storage::{ExportError, ExportReader};
use klamm_tiering::{ArchiveReader, ObjectStore, OwnedStore};
use tokio::runtime::Handle;

/// An archive that belongs to this cluster and passed the checks.
pub struct OpenArchive {
    /// The object store. It counts its requests, and writes only while this cluster owns the archive.
    pub store: Arc<dyn ObjectStore>,
    /// The same store, for reading the mark.
    pub(crate) owned_store: Arc<OwnedStore>,
    pub(crate) reader: Arc<ArchiveReader>,
    /// Limit for the reader's cache on disk while the disk has room.
    pub(crate) cache_bytes_max: u64,
    /// Name of the cluster that the manifests belong to.
    pub founder: String,
    pub(crate) runtime: Handle,
    /// The threads of the same runtime that may wait for a disk.
    pub(crate) threads: Background,
}

impl OpenArchive {
    /// Runs a future of the store on the store's threads. Dropping the returned future cancels it.
    pub async fn run<T: Send + 'static>(
        &self,
        future: impl Future<Output = T> + Send + 'static,
    ) -> T {
        tasks::run_on(&self.runtime, future).await
    }

    /// Exports records of the log for the archive. Their files are open, so the log may delete them
    /// meanwhile.
    pub(crate) async fn export(
        &self,
        partition: &Rc<Partition>,
        range: Range<Offset>,
    ) -> Result<ExportReader, ExportError> {
        let ticket = partition.driver_mut().log_mut().begin_export(range)?;
        let work = partition.begin_work();
        let opened = self.run_blocking(move || ticket.open()).await;
        drop(work);
        opened
    }

    /// Runs work that waits for a disk.
    pub(crate) async fn run_blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        self.threads.run(work).await
    }
}
