//! Starts the threads that work for the data plane.

use std::io;
use std::sync::Arc;

use klamm_data_plane::background::{self, Background};
use klamm_data_plane::writer::DiskThreads;
use klamm_settings::BrokerConfig;
use klamm_storage::{Disk, FileDisk};
use tokio::runtime::{Handle, Runtime};

use super::BinaryHooks;
use crate::closer::Closer;

/// All threads besides the data plane, the admin port and the gateway.
pub(super) struct Threads {
    pub(super) background: Background,
    /// The threads of each log directory.
    pub(super) writers: Vec<DiskThreads>,
    /// Threads for compaction.
    pub(super) cleaner: Background,
    /// The disk, whose files are closed on a thread of their own.
    pub(super) disk: Arc<dyn Disk>,
    /// The archive's threads, and the functions that the binary provides.
    pub(super) archive: (Handle, BinaryHooks),
    /// The threads for the relay's encryption and requests.
    pub(super) relay: Handle,
    /// The thread for TLS handshakes with clients.
    pub(super) handshakes: Handle,
    /// The thread for TLS handshakes with other brokers.
    pub(super) peer_handshakes: Handle,
}

/// The number of background threads of the broker, and of each log directory. The filesystem's
/// journal merges concurrent fsyncs, so a few threads achieve more than one.
pub(super) const BACKGROUND_THREADS_MAX: usize = 8;
/// The largest number of threads that compact logs. `log.cleaner.threads`, which may change while
/// the broker runs, sets the actual number.
const CLEANER_THREADS_MAX: usize = 64;

impl Threads {
    pub(super) fn start(
        config: &BrokerConfig,
        outside: BinaryHooks,
    ) -> io::Result<(Vec<Runtime>, Self)> {
        let (runtime, background) = Background::start("klamm-background", BACKGROUND_THREADS_MAX)?;
        let mut runtimes = vec![runtime];
        let mut writers = Vec::new();
        for _ in &config.identity.log_dirs {
            let (runtime, writing) = Background::start("klamm-writer", 1)?;
            runtimes.push(runtime);
            let (runtime, background) =
                Background::start("klamm-background", BACKGROUND_THREADS_MAX)?;
            runtimes.push(runtime);
            writers.push(DiskThreads {
                writing,
                background,
            });
        }
        let threads_max = config.cleaner.threads.max(CLEANER_THREADS_MAX);
        let (runtime, cleaner) = Background::start_idle("klamm-cleaner", threads_max)?;
        runtimes.push(runtime);
        // This thread unmaps files, which blocks all threads that touch a mapping. So it has its
        // own pool, where it never has to wait for other work.
        let (runtime, closer) = Background::start("klamm-closer", 1)?;
        runtimes.push(runtime);
        let closer = Closer::new(closer);
        let disk = Arc::new(FileDisk::closing_with(move |closing| closer.close(closing)));
        let archive = archive_runtime()?;
        let handle = archive.handle().clone();
        runtimes.push(archive);
        let can_relay = config.cluster.is_some()
            && config.identity.rack.is_some()
            && config.relay.place.is_some();
        let runtime = can_relay.then(relay_runtime).transpose()?;
        // Other brokers only ever find out that they cannot relay, which needs no threads of their own.
        let relay = runtime.as_ref().map_or(&handle, Runtime::handle).clone();
        runtimes.extend(runtime);
        let runtime = handshake_runtime("klamm-handshake")?;
        let handshakes = runtime.handle().clone();
        runtimes.push(runtime);
        // Partitions may wait for a connection to another broker.
        let runtime = handshake_runtime("klamm-peer-tls")?;
        let peer_handshakes = runtime.handle().clone();
        runtimes.push(runtime);
        Ok((
            runtimes,
            Self {
                background,
                writers,
                cleaner,
                disk,
                archive: (handle, outside),
                relay,
                handshakes,
                peer_handshakes,
            },
        ))
    }
}

/// The number of archive threads that may wait for a disk at the same time.
const ARCHIVE_THREADS_MAX: usize = 8;

/// The runtime for object storage: one thread for its futures, and some that may wait for disks.
/// All of them have a lower priority than other threads.
fn archive_runtime() -> io::Result<Runtime> {
    tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .max_blocking_threads(ARCHIVE_THREADS_MAX)
        .thread_name("klamm-archive")
        .on_thread_start(background::lower_priority)
        .enable_all()
        .build()
}

/// The runtime for the relay. Producers wait for it, so it has normal priority, and does not share the archive's
/// thread. With two threads, a section is decrypted while an object is encrypted.
fn relay_runtime() -> io::Result<Runtime> {
    tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .max_blocking_threads(ARCHIVE_THREADS_MAX)
        .thread_name("klamm-relay")
        .enable_all()
        .build()
}

/// A runtime for TLS handshakes: one thread, because many clients that connect at the same time must
/// not slow down the others. It has normal priority, or nobody could connect to a busy machine.
fn handshake_runtime(name: &str) -> io::Result<Runtime> {
    tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .thread_name(name)
        .enable_all()
        .build()
}
