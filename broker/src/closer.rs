//! Closes files and mappings for the data plane, which must not block on the disk: closing the last
//! reference to a deleted segment frees its disk space.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread::ThreadId;

use klamm_data_plane::background::Background;

/// Maximum number of files waiting to be closed. Above it, the data plane closes files itself,
/// because waiting files still count as open.
const WAITING_MAX: usize = 256;

/// A handle to the thread that closes files.
#[derive(Debug)]
pub(crate) struct Closer {
    data_plane: ThreadId,
    thread: Background,
    waiting: Arc<AtomicUsize>,
}

impl Closer {
    /// Must be called on the data plane's thread. `thread` must not be used for anything else.
    pub(crate) fn new(thread: Background) -> Self {
        Self {
            data_plane: std::thread::current().id(),
            thread,
            waiting: Arc::default(),
        }
    }

    /// Drops `closing`: on this thread if it may block on a disk, otherwise on the closer's thread.
    pub(crate) fn close(&self, closing: impl Send + 'static) {
        let may_wait = std::thread::current().id() != self.data_plane;
        if may_wait || self.waiting.load(Ordering::Relaxed) >= WAITING_MAX {
            return drop(closing);
        }
        self.waiting.fetch_add(1, Ordering::Relaxed);
        let waiting = Arc::clone(&self.waiting);
        // The work has already started, so the future is not needed.
        drop(self.thread.start_work(move || {
            drop(closing);
            waiting.fetch_sub(1, Ordering::Relaxed);
        }));
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::{Receiver, Sender, channel};
    use std::thread;

    use super::*;

    /// Reports which thread dropped it.
    struct File(Sender<Option<String>>);

    impl Drop for File {
        fn drop(&mut self) {
            self.0.send(thread_name()).expect("it is received");
        }
    }

    fn thread_name() -> Option<String> {
        thread::current().name().map(str::to_owned)
    }

    fn closed_by(closed: &Receiver<Option<String>>) -> Option<String> {
        closed.recv().expect("it is closed")
    }

    #[test]
    fn only_the_data_plane_leaves_closing_to_the_closers_thread() {
        let (_runtime, thread) = Background::start("closer", 1).unwrap();
        let (_other_runtime, other) = Background::start("other", 1).unwrap();
        let closer = Closer::new(thread);
        let (sender, closed) = channel();

        closer.close(File(sender.clone()));
        assert_eq!(closed_by(&closed).as_deref(), Some("closer"));

        drop(other.start_work(move || closer.close(File(sender))));
        assert_eq!(closed_by(&closed).as_deref(), Some("other"));
    }

    #[test]
    fn the_number_of_waiting_files_is_bounded() {
        let (_runtime, thread) = Background::start("closer", 1).unwrap();
        let closer = Closer::new(thread);
        let (sender, closed) = channel();
        // Blocks the thread until it is released.
        let (release, released) = channel::<()>();
        drop(closer.thread.start_work(move || released.recv().unwrap()));
        for _ in 0..WAITING_MAX {
            closer.close(File(sender.clone()));
        }
        assert!(closed.try_recv().is_err());
        closer.close(File(sender));
        assert_eq!(closed_by(&closed), thread_name());
        release.send(()).unwrap();
        for _ in 0..WAITING_MAX {
            assert_eq!(closed_by(&closed).as_deref(), Some("closer"));
        }
    }
}
