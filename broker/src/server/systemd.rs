//! Tells systemd when the broker is ready, that it is still alive, and that it is stopping
//! (`sd_notify`). Does nothing unless systemd has asked for that with `NOTIFY_SOCKET`.

use std::io;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::sync::Arc;
use std::time::Duration;

use klamm_data_plane::clock::Clock;
use klamm_data_plane::health::Health;
use klamm_settings::process_environment;

/// How often readiness is checked until systemd knows of it.
const STARTING_INTERVAL: Duration = Duration::from_millis(100);
/// How often the watchdog is fed, and the status updated.
const RUNNING_INTERVAL: Duration = Duration::from_secs(1);

/// The connection to systemd.
pub(super) struct Systemd {
    socket: UnixDatagram,
    address: SocketAddr,
}

impl Systemd {
    /// Returns the connection if systemd expects notifications.
    pub(super) fn find() -> io::Result<Option<Self>> {
        let mut variables = process_environment().into_iter();
        let Some((_, name)) = variables.find(|(variable, _)| variable == "NOTIFY_SOCKET") else {
            return Ok(None);
        };
        let address = match name.strip_prefix('@') {
            Some(name) => SocketAddr::from_abstract_name(name)?,
            None => SocketAddr::from_pathname(name)?,
        };
        let socket = UnixDatagram::unbound()?;
        socket.set_nonblocking(true)?;
        Ok(Some(Self { socket, address }))
    }

    /// Reports until the process ends. This runs on the data plane, so the watchdog expires if that
    /// hangs.
    pub(super) async fn report(&self, health: Arc<Health>, clock: Clock) {
        let mut has_been_ready = false;
        loop {
            let readiness = health.ready(clock.now());
            let status = readiness.map_or_else(|why| why.to_string(), |()| "ready".to_owned());
            let is_news = health.running(clock.now()).is_ok() && !has_been_ready;
            let ready = if is_news { "READY=1\n" } else { "" };
            let is_sent = self.send(&format!("{ready}WATCHDOG=1\nSTATUS={status}"));
            has_been_ready |= is_news && is_sent;
            let pause = match has_been_ready {
                true => RUNNING_INTERVAL,
                false => STARTING_INTERVAL,
            };
            tokio::time::sleep(pause).await;
        }
    }

    /// Reports that the broker is stopping.
    pub(super) fn report_stop(&self) {
        self.send("STOPPING=1");
    }

    fn send(&self, message: &str) -> bool {
        let sent = self.socket.send_to_addr(message.as_bytes(), &self.address);
        sent.inspect_err(|error| tracing::debug!(%error, "systemd cannot be notified"))
            .is_ok()
    }
}
