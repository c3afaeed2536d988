//! Devices that write to the mirrored topics through the brokers' own ports, over HTTP and [`mqtt`].
//!
//! Their records are valid, so no answer may tell a device to drop one. Each attempt has a new record, so that the
//! [ledger](super::ledger) can tell if a broker writes one twice.

mod mqtt;

use std::cell::RefCell;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use klamm_broker::server::SimulatedBroker;
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
use tokio::time::{sleep, timeout};

use super::super::super::network::OUTSIDE;
use super::super::super::regions::Region;
use super::super::super::rules::Rules;
use super::super::super::world::World;
use super::super::ending::PATIENCE;
use super::ledger::{Ledger, Location, NumberedValue, PlacedRecord};
use super::{PAUSE, Standby, TOPICS};

/// How long a broker retries a record.
const BROKER_TIMEOUT: Duration = Duration::from_secs(6);
/// How long a device waits for an answer.
const DEVICE_TIMEOUT: Duration = Duration::from_secs(12);
/// The capacity of a connection in each direction.
const SOCKET_BYTES: usize = 4 << 10;

/// The devices of both regions.
pub(super) struct Devices {
    west: Rc<World>,
    ledger: Rc<RefCell<Ledger>>,
}

#[derive(Clone, Copy)]
enum Port {
    Http,
    Mqtt,
}

/// Opens the ports. A simulated broker binds no address.
pub(super) fn add_settings(rules: &mut Rules) {
    rules.set("klamm.ingest.listeners", ":8082");
    rules.set("klamm.mqtt.listeners", ":1883");
    rules.set("klamm.ingest.connections.max", 100);
    rules.set("klamm.ingest.timeout.ms", BROKER_TIMEOUT.as_millis());
    // Each record needs its own key, because the topics may be compacted.
    let mqtt_rules = TOPICS.map(|topic| format!("{topic}/+ -> {topic} key=+1"));
    rules.set("klamm.mqtt.rules", mqtt_rules.join(","));
}

impl Devices {
    pub(super) fn new(west: &Rc<World>, ledger: &Rc<RefCell<Ledger>>) -> Rc<Self> {
        Rc::new(Self {
            west: west.clone(),
            ledger: ledger.clone(),
        })
    }

    /// Call without faults. Each broker has one producer for all its devices, which has to survive any history.
    pub(super) async fn check_each_broker_accepts(&self) {
        let written = timeout(PATIENCE, self.write_at_each_broker(&TOPICS)).await;
        written.expect("each broker accepts the records of devices for a mirrored topic");
    }

    /// Repeats requests until each broker of both regions has acknowledged a record for each topic.
    pub(super) async fn write_at_each_broker(&self, topics: &[&'static str]) {
        for region in Region::BOTH {
            let world = self.west.in_region(region);
            for place in world.in_use() {
                for topic in topics {
                    while self.post(&world, place, topic).await.is_none() {
                        sleep(PAUSE).await;
                    }
                }
            }
        }
    }

    /// Runs a device behind a load balancer.
    pub(super) async fn run_http_device(self: Rc<Self>, standby: Rc<Standby>, region: Region) {
        let world = self.west.in_region(region);
        let pause_ms = 200 + world.below(1_000);
        loop {
            sleep(world.millis(1, pause_ms)).await;
            standby.await_turn(region).await;
            self.post(&world, world.any_broker(), world.any_of(&TOPICS))
                .await;
        }
    }

    /// Sends one record. `None` unless it is acknowledged.
    async fn post(&self, world: &World, place: usize, topic: &'static str) -> Option<()> {
        let NumberedValue { number, bytes } = self.ledger.borrow_mut().next_value();
        let head = format!(
            "POST /v1/topics/{topic}/records?key={number} HTTP/1.1\r\nhost: klamm\r\nconnection: close\r\n\
             content-type: application/octet-stream\r\ncontent-length: {}\r\n\r\n",
            bytes.len()
        );
        let mut socket = connect(world, place, Port::Http);
        socket
            .write_all(&[head.as_bytes(), &bytes].concat())
            .await
            .ok()?;
        let mut response = String::new();
        let reading = timeout(DEVICE_TIMEOUT, socket.read_to_string(&mut response));
        reading.await.ok()?.ok()?;
        let (head, body) = response.split_once("\r\n\r\n")?;
        let status = head.split(' ').nth(1).expect("a status line");
        world.note(format!(
            "HTTP device: {number} at {}: {status} {}",
            place + 1,
            body.trim()
        ));
        if status == "503" {
            return None;
        }
        assert!(
            status == "200",
            "a device is told to drop a valid record: {status} {body}"
        );
        if TOPICS.contains(&topic) {
            let location = location_in(body, topic).expect("the response has the record's offset");
            self.ledger
                .borrow_mut()
                .acknowledge(&[PlacedRecord { number, location }]);
        }
        Some(())
    }
}

fn location_in(body: &str, topic: &'static str) -> Option<Location> {
    let body: Value = serde_json::from_str(body).ok()?;
    let written = &body["partitions"][0];
    Some(Location {
        topic,
        partition: written["partition"].as_i64()? as i32,
        offset: written["offset"].as_i64()?,
    })
}

/// Opens a connection. It ends at once if the broker does not serve, and later if the broker is killed.
fn connect(world: &World, place: usize, port: Port) -> DuplexStream {
    let (own_end, other_end) = duplex(SOCKET_BYTES);
    let address = SocketAddr::from((world.rules.region.address_of(OUTSIDE), 1));
    let serving = world.at_broker(place, async move |broker: SimulatedBroker| {
        let Some(ports) = broker.device_ports() else {
            return;
        };
        match port {
            Port::Http => ports.serve_http(Box::new(other_end), address).await,
            Port::Mqtt => ports.serve_mqtt(Box::new(other_end), address).await,
        }
    });
    // The task runs without a caller that waits for it.
    drop(serving);
    own_end
}
