//! Resolves the limits for connections and requests.

use std::time::Duration;

use klamm_metadata::setting::{CONNECTION_RATE_MAX, CONNECTIONS_MAX, Value, counts_by_address};

use super::{Resolver, clamp};
use crate::SettingsConflict;
use crate::typed::{ConnectionLimit, Listener, NetworkConfig};

impl Resolver<'_> {
    /// The limits for client connections and requests.
    pub(super) fn network(
        &self,
        listeners: &[Listener],
    ) -> Result<NetworkConfig, SettingsConflict> {
        let idle = self.number("connections.max.idle.ms");
        let receive = self.number("klamm.request.receive.timeout.ms");
        let buffer = |name| Some(self.number(name)).filter(|n| *n > 0).map(clamp);
        Ok(NetworkConfig {
            connections_max_idle: u64::try_from(idle).ok().map(Duration::from_millis),
            request_receive_timeout: u64::try_from(receive).ok().map(Duration::from_millis),
            connections: ConnectionLimit {
                open_max: self.size(CONNECTIONS_MAX),
                new_per_second_max: rate(self.number(CONNECTION_RATE_MAX)),
            },
            connections_of_listeners: listeners
                .iter()
                .map(|listener| (listener.name.clone(), self.connections_of(&listener.name)))
                .collect(),
            max_connections_per_ip: self.size("max.connections.per.ip"),
            max_connections_per_ip_overrides: counts_by_address(
                &self.text("max.connections.per.ip.overrides"),
            )
            .unwrap_or_default(),
            workers: self.workers(),
            request_max_bytes: self.size("socket.request.max.bytes"),
            telemetry_max_bytes: self.size("telemetry.max.bytes"),
            queued_max_request_bytes: self.queued_max_request_bytes()?,
            queued_max_response_bytes: self.queued_max_response_bytes(),
            requests_in_flight_max: self.size("klamm.requests.in.flight.max"),
            send_buffer_bytes: buffer("socket.send.buffer.bytes"),
            receive_buffer_bytes: buffer("socket.receive.buffer.bytes"),
            listen_backlog: self.int("socket.listen.backlog.size"),
            login_max_bytes: listeners
                .iter()
                .map(|listener| {
                    listener
                        .security
                        .sasl
                        .as_ref()
                        .map_or(0, |sasl| sasl.request_max_bytes)
                })
                .collect(),
            failed_authentication_delay: self.millis("connection.failed.authentication.delay.ms"),
            handshake_timeout: self.millis("klamm.handshake.timeout.ms"),
        })
    }

    /// The limits with the prefix of this listener. Without them, only those of the broker apply.
    fn connections_of(&self, listener: &str) -> ConnectionLimit {
        let number = |name| {
            let mut texts = self.texts_of_listener(listener, name);
            texts.find_map(|text| match self.row(name).parse(text) {
                Ok(Value::Number(number)) => Some(number),
                _ => None,
            })
        };
        ConnectionLimit {
            open_max: number(CONNECTIONS_MAX).map_or(usize::MAX, clamp),
            new_per_second_max: number(CONNECTION_RATE_MAX).map_or(u32::MAX, rate),
        }
    }

    fn queued_max_request_bytes(&self) -> Result<usize, SettingsConflict> {
        let queued = self.number("queued.max.request.bytes");
        let request = self.number("socket.request.max.bytes");
        if queued > 0 && queued < request {
            return Err(SettingsConflict::QueuedBytes { queued, request });
        }
        if queued > 0 {
            return Ok(clamp(queued));
        }
        Ok(self.memory().request_bytes(clamp(request)))
    }

    fn workers(&self) -> usize {
        usize::try_from(self.number("num.network.threads")).unwrap_or_else(|_| {
            std::thread::available_parallelism().map_or(0, |cores| cores.get() - 1)
        })
    }

    fn queued_max_response_bytes(&self) -> usize {
        let given = usize::try_from(self.number("klamm.queued.max.response.bytes"));
        given.unwrap_or_else(|_| self.memory().response_bytes())
    }
}

fn rate(number: i64) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}
