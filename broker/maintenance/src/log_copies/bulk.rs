//! The bulk connection, over which a broker copies a log from another broker. It is separate from
//! their links, so that urgent messages do not wait.
//!
//! Each end has its own thread ([`serving`], [`pulling`]), with a lower priority for planned moves. The data plane only
//! provides access to the log. The receiver requests one part at a time. Each part has a checksum,
//! and the whole copy is verified before it is used.

mod pulling;
mod serving;
mod wire;

pub(crate) use self::pulling::{Pull, PullError, Source, discard, pull};
pub use self::serving::serve;

/// Blocks the calling thread, which must belong to a bulk connection.
#[expect(clippy::disallowed_methods, reason = "these threads may block")]
fn wait(time: std::time::Duration) {
    if !time.is_zero() {
        std::thread::sleep(time);
    }
}
