//! Disconnects clients while the data plane is stuck, for example in a write to a disk that hangs.
//!
//! The other brokers take over its partitions after 1.5 s. But clients wait for their responses until
//! their own timeouts, which are 30 to 60 s, and the system even accepts new connections. So a thread of
//! its own closes both, and clients ask other brokers for the new leaders.

use std::io;
use std::net::{Shutdown, TcpListener};
use std::os::fd::AsFd;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use socket2::SockRef;
use tokio::net::tcp::OwnedWriteHalf;

use crate::channel::{Channel, Listener};
use crate::clock::Clock;
use crate::health::Health;

/// How often the data plane's heartbeat is checked.
const INTERVAL: Duration = Duration::from_millis(500);
/// How often new connections are closed while it is stuck.
const REFUSING_INTERVAL: Duration = Duration::from_millis(20);

/// The sockets of clients. The references are weak, so that they keep no socket open.
#[derive(Debug, Default)]
pub struct Watchdog {
    is_started: AtomicBool,
    /// Whether clients have another broker to turn to.
    has_other_brokers: AtomicBool,
    listeners: Mutex<Vec<Weak<TcpListener>>>,
    connections: Mutex<Vec<Weak<OwnedWriteHalf>>>,
}

impl Watchdog {
    /// Starts the thread, which runs until the process ends.
    pub fn start(self: &Arc<Self>, health: Arc<Health>, clock: Clock) -> io::Result<()> {
        let watchdog = self.clone();
        let thread = std::thread::Builder::new().name("klamm-watchdog".to_owned());
        thread.spawn(move || watchdog.run(&health, clock))?;
        self.is_started.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// Without another broker, clients do best to wait for this one.
    pub(crate) fn set_has_other_brokers(&self, has_other_brokers: bool) {
        self.has_other_brokers
            .store(has_other_brokers, Ordering::Relaxed);
    }

    /// Watches a listener until the result is dropped.
    pub(super) fn watch_listener(&self, listener: &Listener) -> Option<Arc<TcpListener>> {
        let Listener::Tcp(listener) = listener else {
            return None;
        };
        if !self.is_started.load(Ordering::Relaxed) {
            return None;
        }
        let duplicate = listener.as_fd().try_clone_to_owned().ok()?;
        let duplicate = Arc::new(TcpListener::from(duplicate));
        self.listeners.lock().push(Arc::downgrade(&duplicate));
        Some(duplicate)
    }

    /// Watches a connection until it is closed.
    pub(super) fn watch_connection(&self, channel: &Channel) {
        if self.is_started.load(Ordering::Relaxed) {
            self.connections.lock().extend(channel.weak_socket());
        }
    }

    fn run(&self, health: &Health, clock: Clock) {
        let is_stuck =
            || self.has_other_brokers.load(Ordering::Relaxed) && health.live(clock.now()).is_err();
        let mut was_stuck = false;
        loop {
            sleep(INTERVAL);
            self.connections
                .lock()
                .retain(|socket| socket.strong_count() > 0);
            // If the whole process was paused, the data plane needs a moment for its next heartbeat.
            if !was_stuck || !is_stuck() {
                was_stuck = is_stuck();
                continue;
            }
            let disconnected = self.disconnect_all();
            while is_stuck() {
                self.refuse_new();
                sleep(REFUSING_INTERVAL);
            }
            was_stuck = false;
            // Only now, because the log may be on the disk that hung.
            tracing::error!(
                disconnected,
                "the data plane was stuck for seconds, probably waiting for a disk; its clients were sent to other brokers"
            );
        }
    }

    fn disconnect_all(&self) -> usize {
        let connections = std::mem::take(&mut *self.connections.lock());
        for socket in connections.iter().filter_map(Weak::upgrade) {
            // The client may have disconnected already.
            SockRef::from(socket.as_ref().as_ref())
                .shutdown(Shutdown::Both)
                .ok();
        }
        connections.len()
    }

    fn refuse_new(&self) {
        for listener in self.listeners.lock().iter().filter_map(Weak::upgrade) {
            // The listener does not block, and dropping a connection closes it.
            while listener.accept().is_ok() {}
        }
    }
}

#[expect(clippy::disallowed_methods, reason = "this thread only waits")]
fn sleep(time: Duration) {
    std::thread::sleep(time);
}
