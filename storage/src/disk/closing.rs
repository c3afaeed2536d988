//! Closes files and mappings outside the data plane.
//!
//! Closing is quick, except for the last reference to a file that was removed or replaced: the file
//! system then frees its blocks, and may tell the device about each range (`discard`). For a
//! segment of 128 MiB this took 10 to 50 ms on ext4. Background threads remove segments, but
//! readers hold files and mappings too, and the last one to drop its reference has to close.

use std::any::Any;
use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

/// A file or a mapping that is no longer needed. Dropping it closes it, which may block on the
/// disk.
pub struct ReleasedHandle {
    _last_reference: Box<dyn Any + Send>,
}

impl fmt::Debug for ReleasedHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Closing").finish_non_exhaustive()
    }
}

/// Passes files and mappings to a function that closes them. By default, the thread that drops the
/// last reference closes them.
#[derive(Clone, Default)]
pub(crate) struct Closer(Option<Arc<dyn Fn(ReleasedHandle) + Send + Sync>>);

impl Closer {
    pub(crate) fn new(close: impl Fn(ReleasedHandle) + Send + Sync + 'static) -> Self {
        Self(Some(Arc::new(close)))
    }
}

impl fmt::Debug for Closer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Closer").field(&self.0.is_some()).finish()
    }
}

/// A file or mapping that is handed to its [`Closer`] when dropped.
#[derive(Debug)]
pub(crate) struct ClosedBy<T: Send + 'static> {
    /// `None` only while dropping.
    open: Option<T>,
    closer: Closer,
}

impl<T: Send + 'static> ClosedBy<T> {
    pub(crate) fn new(closer: &Closer, open: T) -> Self {
        Self {
            open: Some(open),
            closer: closer.clone(),
        }
    }

    /// The closer, also for things that belong to this one.
    pub(crate) fn closer(&self) -> &Closer {
        &self.closer
    }
}

impl<T: Send + 'static> Deref for ClosedBy<T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.open.as_ref().expect("taken only in drop")
    }
}

impl<T: Send + 'static> Drop for ClosedBy<T> {
    fn drop(&mut self) {
        if let (Some(close), Some(open)) = (&self.closer.0, self.open.take()) {
            close(ReleasedHandle {
                _last_reference: Box::new(open),
            });
        }
    }
}
