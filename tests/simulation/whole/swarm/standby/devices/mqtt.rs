//! A device that publishes with QoS 1, in MQTT 3.1.1 or 5. It reconnects to any broker, with the same client identifier.

use std::rc::Rc;

use bytes::BufMut;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::time::{sleep, timeout};

use super::super::super::super::regions::Region;
use super::super::super::super::world::World;
use super::super::ledger::NumberedValue;
use super::super::{PAUSE, Standby, TOPICS};
use super::{DEVICE_TIMEOUT, Devices, Port, connect};

/// The first bytes of packets.
const CONNECT: u8 = 0x10;
const CONNACK: u8 = 0x20;
const PUBLISH_AT_LEAST_ONCE: u8 = 0x32;
const PUBACK: u8 = 0x40;
/// The reason codes from this one on are failures.
const FAILURE_MIN: u8 = 0x80;
const MESSAGES_PER_CONNECTION_MAX: u64 = 20;

/// The protocol level in CONNECT.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Version {
    V3 = 4,
    V5 = 5,
}

struct Connection {
    socket: DuplexStream,
    version: Version,
}

impl Devices {
    pub(in super::super) async fn run_mqtt_device(
        self: Rc<Self>,
        standby: Rc<Standby>,
        region: Region,
    ) {
        let world = self.west.in_region(region);
        loop {
            sleep(PAUSE).await;
            standby.await_turn(region).await;
            self.publish_some(&world).await;
        }
    }

    /// Runs one connection. `None` if it fails.
    async fn publish_some(&self, world: &World) -> Option<()> {
        let place = world.any_broker();
        let mut connection = Connection {
            socket: connect(world, place, Port::Mqtt),
            version: world.any_of(&[Version::V3, Version::V5]),
        };
        connection.log_in().await?;
        for _ in 0..world.below(MESSAGES_PER_CONNECTION_MAX) {
            sleep(world.millis(1, 800)).await;
            let NumberedValue { number, bytes } = self.ledger.borrow_mut().next_value();
            let topic = format!("{}/{number}", world.any_of(&TOPICS));
            let reason = connection.publish(&topic, &bytes).await?;
            world.note(format!(
                "MQTT device: {topic} at {}: {reason:#x}",
                place + 1
            ));
            assert!(
                reason < FAILURE_MIN,
                "a device is told to drop a valid record: MQTT's reason {reason:#x}"
            );
            self.ledger
                .borrow_mut()
                .acknowledge_without_location(number);
        }
        Some(())
    }
}

impl Connection {
    async fn log_in(&mut self) -> Option<()> {
        const CLEAN_SESSION: u8 = 2;
        const KEEP_ALIVE_SECONDS: u16 = 60;
        let mut body = Vec::new();
        put_text(&mut body, "MQTT");
        body.extend([self.version as u8, CLEAN_SESSION]);
        body.put_u16(KEEP_ALIVE_SECONDS);
        self.put_no_properties(&mut body);
        put_text(&mut body, "sensor");
        let reply = self.exchange(CONNECT, &body, CONNACK).await?;
        (reply[1] == 0).then_some(())
    }

    /// Returns the reason code of the acknowledgement.
    async fn publish(&mut self, topic: &str, payload: &[u8]) -> Option<u8> {
        // Only one message is in flight.
        const PACKET_ID: u16 = 1;
        let mut body = Vec::new();
        put_text(&mut body, topic);
        body.put_u16(PACKET_ID);
        self.put_no_properties(&mut body);
        body.extend(payload);
        let reply = self.exchange(PUBLISH_AT_LEAST_ONCE, &body, PUBACK).await?;
        Some(reply.get(size_of_val(&PACKET_ID)).copied().unwrap_or(0))
    }

    fn put_no_properties(&self, body: &mut Vec<u8>) {
        if self.version == Version::V5 {
            body.push(0);
        }
    }

    /// Sends a packet, and returns the body of the reply. `None` if the broker disconnects or takes too long.
    async fn exchange(&mut self, first_byte: u8, body: &[u8], expected: u8) -> Option<Vec<u8>> {
        assert!(body.len() < 0x80, "the length has one byte");
        let packet = [&[first_byte, body.len() as u8], body].concat();
        self.socket.write_all(&packet).await.ok()?;
        timeout(DEVICE_TIMEOUT, self.read_packet(expected))
            .await
            .ok()?
    }

    async fn read_packet(&mut self, expected: u8) -> Option<Vec<u8>> {
        if self.socket.read_u8().await.ok()? != expected {
            return None;
        }
        let mut length = 0;
        for shift in [0, 7, 14, 21] {
            let byte = self.socket.read_u8().await.ok()?;
            length |= usize::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                break;
            }
        }
        let mut body = vec![0; length];
        self.socket.read_exact(&mut body).await.ok()?;
        Some(body)
    }
}

fn put_text(body: &mut Vec<u8>, text: &str) {
    body.put_u16(text.len() as u16);
    body.extend(text.as_bytes());
}
