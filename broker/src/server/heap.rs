//! Returns freed memory to the operating system.

use std::rc::Rc;
use std::time::Duration;

use klamm_data_plane::shard::Shard;
use tokio::runtime::Handle;

const INTERVAL: Duration = Duration::from_secs(5);

/// Regularly calls `release` on the threads that handle large buffers and never end. Threads of pools
/// release their memory when they end.
pub(super) async fn release_regularly(shard: Rc<Shard>, archive: Handle, release: fn()) {
    loop {
        tokio::time::sleep(INTERVAL).await;
        // The first call makes the system calls for all threads, so it must not run on the data plane.
        shard.background.run(release).await;
        release();
        archive.spawn(async move { release() });
    }
}
