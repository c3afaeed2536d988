//! Finds ports for brokers that keep them through a restart.
#![expect(
    clippy::disallowed_methods,
    reason = "a port is free if it can be bound: nobody else can say"
)]

use std::net::{Ipv4Addr, TcpListener};
use std::ops::RangeInclusive;

use crate::error::{CliError, FAILED};

/// Candidate ports. They are below the range that the kernel uses for outgoing connections: a
/// client that keeps reconnecting to the killed broker's port could otherwise be assigned that very
/// port, and block the broker's restart.
const PORTS: RangeInclusive<u16> = 20_000..=29_999;
/// Distance between the first candidates of different processes, so that demos running at the same
/// time rarely collide.
const STEP: usize = 16;

/// Ports of 127.0.0.1 that are free right now.
///
/// # Errors
/// There are fewer than `count`.
pub(super) fn free(count: usize) -> Result<Vec<u16>, CliError> {
    let process = usize::try_from(std::process::id()).unwrap_or(0);
    let offset = process * STEP % PORTS.len();
    let all = PORTS.skip(offset).chain(PORTS.take(offset));
    let free = all.filter(|port| TcpListener::bind((Ipv4Addr::LOCALHOST, *port)).is_ok());
    let free: Vec<_> = free.take(count).collect();
    match free.len() {
        found if found == count => Ok(free),
        _ => Err(CliError::Part {
            part: "ports".to_owned(),
            why: format!("fewer than {count} ports are free in {PORTS:?}"),
            code: FAILED,
        }),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn ports_are_different() {
        let ports: BTreeSet<_> = free(6).expect("they are free").into_iter().collect();
        assert_eq!(ports.len(), 6);
    }
}
