//! A write of derived files that a [`SyncTicket`](crate::SyncTicket) performs on its thread, unless
//! the log takes it back first.
//!
//! The log does not stand still while its ticket is outstanding: it may be truncated, or close a
//! segment. A late write would then put outdated bytes into a file. So before the log changes such a
//! file itself, it calls [`WriteHandle::settle`]. The write is then either complete, or never happens.

use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::disk::DiskError;

/// The log's handle of a write, whose result is a `T`.
pub(crate) struct WriteHandle<T>(Arc<Mutex<State<T>>>);

enum State<T> {
    Waiting(Box<dyn FnOnce() -> Result<T, DiskError> + Send>),
    Done(Result<T, DiskError>),
    Settled,
}

/// The ticket's handle of a write.
pub(crate) trait DeferredWrite: fmt::Debug + Send + Sync {
    /// Performs the write, unless it was taken back. Returns whether it has succeeded. Blocks on the
    /// disk.
    fn run(&self) -> bool;
}

impl<T: Send + 'static> WriteHandle<T> {
    /// Adds `write` to the writes of a ticket.
    pub(crate) fn new(
        writes: &mut Vec<Box<dyn DeferredWrite>>,
        write: impl FnOnce() -> Result<T, DiskError> + Send + 'static,
    ) -> Self {
        let state = Arc::new(Mutex::new(State::Waiting(Box::new(write))));
        writes.push(Box::new(Self(Arc::clone(&state))));
        Self(state)
    }

    /// The result of the write. `None` if it has not begun, or if the disk has refused it for now.
    /// Blocks only if the write is running at this moment.
    pub(crate) fn settle(self) -> Result<Option<T>, DiskError> {
        match std::mem::replace(&mut *self.0.lock(), State::Settled) {
            State::Done(Err(error)) if error.is_refusal() => Ok(None),
            State::Done(result) => result.map(Some),
            State::Waiting(_) | State::Settled => Ok(None),
        }
    }
}

impl<T: Send> DeferredWrite for WriteHandle<T> {
    fn run(&self) -> bool {
        // The lock is held during the write, so that `settle` cannot return in the middle of it.
        let mut state = self.0.lock();
        let State::Waiting(write) = std::mem::replace(&mut *state, State::Settled) else {
            return false;
        };
        let result = write();
        let has_succeeded = result.is_ok();
        *state = State::Done(result);
        has_succeeded
    }
}

impl<T> fmt::Debug for WriteHandle<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WriteHandle").finish_non_exhaustive()
    }
}
