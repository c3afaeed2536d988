//! The places where a simulation stands in for the machine: wall clock, random numbers, sockets and
//! background threads. All other code of the broker runs in it unchanged.
//!
//! Monotonic time is that of tokio, which a simulation pauses. The disk is the trait
//! `klamm_storage::Disk`. Several simulated brokers share a thread, so the machine is set for each
//! poll of a broker's tasks, with [`enter`].

use std::cell::RefCell;
use std::fmt::Debug;
use std::io::{self, IoSlice};
use std::net::Shutdown;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll};
use std::time::Duration;

use klamm_model::Timestamp;
use tokio::io::ReadBuf;

/// A connection attempt.
pub type ConnectFuture = Pin<Box<dyn Future<Output = io::Result<Rc<dyn SimulatedSocket>>>>>;

/// The machine of one simulated broker.
pub trait SimulatedMachine {
    /// The reading of its wall clock.
    fn wall(&self) -> Timestamp;

    /// Fills `bytes` with numbers that depend on the simulation's seed.
    fn fill_random(&self, bytes: &mut [u8]);

    /// Connects to another broker.
    fn connect(&self, host: &str, port: u16) -> ConnectFuture;

    /// Both ends of a connection within the process.
    fn socket_pair(&self) -> [Rc<dyn SimulatedSocket>; 2];

    /// How long the next work takes that is given to the background threads with this name.
    fn background_time(&self, threads: &str) -> Duration;

    /// A value that each task holds for as long as it exists, so that the simulation can count them.
    fn task_token(&self) -> Rc<()>;

    /// Called instead of ending the process.
    fn task_panicked(&self);
}

/// One end of a simulated TCP connection. Writes never wait.
pub trait SimulatedSocket: Debug {
    /// Waits until a read would return data, the end of the stream, or an error.
    fn poll_readable(&self, context: &mut Context<'_>) -> Poll<()>;

    /// Takes the data that has arrived. Called only if the socket is readable.
    fn read(&self, out: &mut ReadBuf<'_>) -> io::Result<()>;

    /// Sends all pieces.
    fn write(&self, pieces: &[IoSlice<'_>]) -> io::Result<usize>;

    /// Closes one direction, or both.
    fn shut_down(&self, how: Shutdown);
}

thread_local! {
    static MACHINE: RefCell<Option<Rc<dyn SimulatedMachine>>> = const { RefCell::new(None) };
}

/// Runs `work` on a simulated machine.
pub fn enter<T>(machine: Rc<dyn SimulatedMachine>, work: impl FnOnce() -> T) -> T {
    struct Restore(Option<Rc<dyn SimulatedMachine>>);

    impl Drop for Restore {
        fn drop(&mut self) {
            MACHINE.set(self.0.take());
        }
    }

    let _restore = Restore(MACHINE.replace(Some(machine)));
    work()
}

/// The simulated machine; `None` in a real broker.
pub(crate) fn machine() -> Option<Rc<dyn SimulatedMachine>> {
    MACHINE.with_borrow(Clone::clone)
}
