//! Free TCP ports, for servers that keep their port when they restart.

use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::sync::atomic::{AtomicU32, Ordering};

/// The ports to choose from. They are below the range from which the kernel takes ports for
/// outgoing connections.
const FIRST: u32 = 20_000;
const COUNT: u32 = 10_000;

/// Free TCP ports on loopback. No other test gets them while this value exists.
#[derive(Default)]
pub struct Ports {
    /// The UDP ports with the same numbers. They tell the tests of all processes that the TCP ports
    /// are taken, and the kernel releases them when this process ends.
    /// `tests/harness/process.py` does the same.
    reservations: Vec<UdpSocket>,
}

impl Ports {
    /// Reserves another port. Nobody listens on it yet.
    pub fn add(&mut self) -> u16 {
        self.add_with(&[])
    }

    /// Reserves a port and those at these distances above it. Returns the lowest one.
    pub fn add_with(&mut self, distances: &[u16]) -> u16 {
        // A process takes each port once, so that late clients of a finished test reach nobody.
        static TRIED: AtomicU32 = AtomicU32::new(0);
        let start = std::process::id().wrapping_mul(61);
        for _ in 0..COUNT {
            let number = start.wrapping_add(TRIED.fetch_add(1, Ordering::Relaxed)) % COUNT;
            let port = u16::try_from(FIRST + number).expect("the range ends below 65536");
            let all = [0].iter().chain(distances).map(|distance| port + distance);
            if let Some(reservations) = all.map(reserve).collect::<Option<Vec<_>>>() {
                self.reservations.extend(reservations);
                return port;
            }
        }
        panic!("all ports from {FIRST} to {} are in use", FIRST + COUNT - 1);
    }
}

fn reserve(port: u16) -> Option<UdpSocket> {
    let reservation = UdpSocket::bind((Ipv4Addr::LOCALHOST, port)).ok()?;
    let is_free = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok();
    is_free.then_some(reservation)
}
