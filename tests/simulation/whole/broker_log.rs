//! Collects what the simulated brokers log, for the trace.

use std::cell::RefCell;
use std::io;

use tracing::subscriber::DefaultGuard;

thread_local! {
    static LOGGED: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
}

struct Collector;

impl io::Write for Collector {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        LOGGED.with_borrow_mut(|logged| logged.write(bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Collects the log of this thread until the guard is dropped.
pub(super) fn capture() -> DefaultGuard {
    LOGGED.take();
    let format = tracing_subscriber::fmt().without_time().with_ansi(false);
    tracing::subscriber::set_default(format.with_target(false).with_writer(|| Collector).finish())
}

/// The lines since the last call.
pub(super) fn take() -> String {
    String::from_utf8(LOGGED.take()).expect("the log is text")
}
