//! Raises the limit of open files, and derives the limit of connections from it.

use klamm_settings::IngestConfig;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Below this limit, a broker with a few thousand partitions or clients gets into trouble.
const RECOMMENDED_MIN: u64 = 16_384;

/// Raises the limit of this process as far as allowed, and warns if it is low. Returns the largest
/// number of Kafka connections. Together with those of devices, it is half of the files: a partition
/// that cannot open its files goes offline, while a client without a connection only waits.
pub(super) fn raise_limit(ingest: &IngestConfig) -> usize {
    let limit = raise_to_maximum();
    if limit < RECOMMENDED_MIN {
        tracing::warn!(
            "only {limit} files can be open at once: a partition needs about ten, a connection \
             one; raise the limit (ulimit -Hn, LimitNOFILE of systemd, --ulimit nofile of docker)"
        );
    }
    usize::try_from(limit / 2).unwrap_or(usize::MAX) - of_devices(ingest)
}

/// The largest number of connections of devices, once the limit has been raised.
pub(super) fn of_devices(ingest: &IngestConfig) -> usize {
    let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    let share = usize::try_from(limit / 8 * 3).unwrap_or(usize::MAX);
    if ingest.is_enabled() {
        ingest.connections_max.min(share)
    } else {
        0
    }
}

fn raise_to_maximum() -> u64 {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    if current == maximum {
        return current.unwrap_or(u64::MAX);
    }
    let wanted = Rlimit {
        current: maximum,
        maximum,
    };
    match setrlimit(Resource::Nofile, wanted) {
        Ok(()) => maximum.unwrap_or(u64::MAX),
        Err(error) => {
            tracing::debug!(%error, "cannot raise the limit of open files");
            current.unwrap_or(u64::MAX)
        }
    }
}
