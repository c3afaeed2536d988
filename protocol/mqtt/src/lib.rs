//! MQTT 3.1.1 and 5, as far as a server for publishers needs them. Pure.
//!
//! [`Frame`] finds the packets in a stream. The first one is a [`Connect`], and the others are
//! [`Packet`]s. [`Reply`] writes the server's packets, and [`Rules`] says where a message goes.
//!
//! Invariant: no length in a packet causes an allocation, and no input a panic.
#![forbid(unsafe_code)]

mod frame;
mod packet;
mod reply;
mod rules;

mod packet_type;
mod properties;
mod reader;

pub use frame::Frame;
pub use packet::{Connect, Delivery, Message, Packet, Version, Will};
pub use reply::{Acceptance, Reason, Reply};
pub use rules::{NoRoute, Publisher, Route, Rule, RuleError, Rules};

/// A packet that breaks the protocol. The connection has to end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub struct Violation {
    /// The code for a client of MQTT 5.
    pub reason: Reason,
    /// The description for the log and the client.
    pub text: &'static str,
}

impl Violation {
    const fn new(reason: Reason, text: &'static str) -> Self {
        Self { reason, text }
    }

    const fn malformed(text: &'static str) -> Self {
        Self::new(Reason::MalformedPacket, text)
    }

    /// A packet that can be read, but is not allowed.
    const fn protocol_error(text: &'static str) -> Self {
        Self::new(Reason::ProtocolError, text)
    }
}

#[cfg(test)]
mod tests;
