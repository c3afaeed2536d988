//! `klamm serve --rejoin`: lets a new broker use the disks of one that was drained and removed. This
//! is for supervisors that keep volumes and restart whatever the exit code is, such as Kubernetes.

use klamm_archive::TEMPORARY_DIRECTORIES;
use klamm_settings::BrokerConfig;
use klamm_settings::logging::LogControl;
use klamm_storage::FileDisk;
use klamm_storage::log_dir::clearing;

use super::start::metadata_partition;
use super::{BinaryHooks, ServeError, run};

/// Like [`run`], but a removed broker without replicas joins as a new one at its next start.
///
/// # Errors
/// Those of [`run`], and [`ServeError::Vacated`].
pub fn run_or_rejoin(
    config: BrokerConfig,
    log: LogControl,
    hooks: BinaryHooks,
) -> Result<(), ServeError> {
    let disk = FileDisk::new();
    let paths = config.identity.log_dirs.clone();
    let metadata = metadata_partition().to_string();
    let disposable = [&[metadata.as_str()][..], &TEMPORARY_DIRECTORIES].concat();
    // Clearing takes two runs: a run that learns of its removal marks the directories below, and the next
    // run clears them here, before it opens them.
    if clearing::clear_marked(&disk, &paths, &disposable)? {
        tracing::info!("cleared the log directories of a removed broker");
    }
    match run(config, log, hooks) {
        Err(ServeError::Removed(reason)) => {
            Err(match clearing::mark(&disk, &paths, &disposable)? {
                Some(obstacle) => ServeError::Removed(format!(
                    "{reason}; --rejoin clears nothing while {} exists",
                    obstacle.display()
                )),
                None => ServeError::Vacated,
            })
        }
        result => result,
    }
}
