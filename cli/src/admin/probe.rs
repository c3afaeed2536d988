//! Finds out which of several ports answer. A machine that hangs still accepts connections, so a
//! request to it would wait for the whole timeout.
#![expect(
    clippy::disallowed_methods,
    reason = "a request of the HTTP client cannot be interrupted; it ends with the process"
)]

use std::sync::mpsc::sync_channel;

use super::client::Client;
use super::ports::BrokerSelection;
use crate::clock::Deadline;

/// The ports that stay silent while another one answers. Ports that refuse the connection are not
/// among them: a request to those fails at once, with the reason.
pub(crate) fn unresponsive_ports(
    client: &Client,
    ports: &[String],
    selection: BrokerSelection,
) -> Vec<String> {
    // `self` is the first broker that can be reached, however slow it is.
    if ports.len() < 2 || selection == BrokerSelection::Own {
        return Vec::new();
    }
    let (sender, answers) = sync_channel(ports.len());
    for port in ports {
        let client = client.clone();
        let port = port.clone();
        let sender = sender.clone();
        std::thread::spawn(move || {
            // Any status will do: the HTTP port does not have this path.
            let has_answered = client.get(&port, "/health/live").is_ok();
            // Fails only if the probe has already returned.
            let _ = sender.send((port, has_answered));
        });
    }
    drop(sender);
    let mut unresponsive = ports.to_vec();
    let mut deadline = None::<Deadline>;
    while let Some((port, has_answered)) = match deadline {
        Some(deadline) => answers.recv_timeout(deadline.left()).ok(),
        None => answers.recv().ok(),
    } {
        if has_answered && selection == BrokerSelection::Any && port == ports[0] {
            return Vec::new();
        }
        unresponsive.retain(|other| *other != port);
        if has_answered {
            deadline.get_or_insert_with(|| Deadline::after(selection.grace_period()));
        }
    }
    unresponsive
}
