//! Raises this process's limit of open files before the load starts. Clients that run out of file
//! descriptors halfway would make the measurement useless.

use klamm_model::wording::counted;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::error::CliError;
use crate::output::agreeing;

/// File descriptors that are open anyway: standard streams, files, the first client.
const OWN: u64 = 64;
/// For each connection to a broker: the socket, and both ends of the pipe that wakes the client's
/// thread.
const PER_CONNECTION: u64 = 3;
/// For each client: connections to the bootstrap addresses, and the client's own queues.
const PER_CLIENT: u64 = 12;

/// Number of file descriptors for these clients and brokers, with a reserve.
fn needed(clients: u64, brokers: u64) -> u64 {
    OWN + clients * (PER_CLIENT + brokers * PER_CONNECTION)
}

/// Raises the limit of open files if necessary.
///
/// # Errors
/// The system does not allow that many.
pub(super) fn raise_open_files(clients: u64, brokers: u64) -> Result<(), CliError> {
    let needed = needed(clients, brokers);
    let limit = getrlimit(Resource::Nofile);
    if limit.current.is_none_or(|current| current >= needed) {
        return Ok(());
    }
    let raised = Rlimit {
        current: Some(needed),
        maximum: limit.maximum,
    };
    let allowed = limit.maximum.is_none_or(|maximum| maximum >= needed);
    if allowed && setrlimit(Resource::Nofile, raised).is_ok() {
        return Ok(());
    }
    let maximum = limit.maximum.unwrap_or(u64::MAX);
    Err(CliError::Refused {
        what: counted(clients, "client"),
        why: format!(
            "{} about {needed} open files, but this process is limited to {maximum}: use fewer producers and consumers, or raise the limit (`ulimit -n {needed}` as root)",
            agreeing(clients, "it needs", "they need")
        ),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_few_clients_fit_into_the_usual_limit() {
        assert!(needed(2, 3) < 1_024);
        assert!(needed(1_000, 9) > 1_024);
    }
}
