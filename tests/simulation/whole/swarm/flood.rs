//! Producers that offer more bytes to one partition than slow brokers and narrow links can take.

use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use klamm_model::record_batch::BatchBuilder;
use klamm_protocol::ErrorCode;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::super::clients::{Client, admin};
use super::Swarm;
use super::plan::Step;
use super::workload::{await_acknowledgement, locate, send_batch};

const TOPIC: &str = "flood";
const SETTINGS: [(&str, &str); 2] = [
    // Kafka's default. With the tiny indexes of the other topics, each batch would get a segment of its own. A copy of
    // the log takes a round trip and an fsync for each file, and would last longer than a plan may wait.
    ("segment.index.bytes", "10485760"),
    ("retention.bytes", "8000000"),
];
const PRODUCERS: u32 = 12;
/// The requests that each producer sends at once. Together, they exceed a broker's memory for requests.
const IN_FLIGHT: u32 = 8;
/// How often it does so, if the responses come in time.
const INTERVAL: Duration = Duration::from_secs(4);
/// How much longer than its request's timeout a producer waits.
const GRACE: Duration = Duration::from_secs(1);

/// What all producers of a flood do.
#[derive(Clone)]
struct Flood {
    batch: Bytes,
    timeout: Duration,
    until: Instant,
}

impl Swarm {
    pub(super) async fn flood(self: &Rc<Self>, step: &Step) {
        let world = &self.world;
        let until = self.until(step);
        let creating = async {
            admin::create(&mut Client::new(world, TOPIC), (TOPIC, 1)).await;
            for (name, value) in SETTINGS {
                admin::try_to_configure(world, TOPIC, name, value).await;
            }
        };
        if timeout_at(until, creating).await.is_err() {
            return;
        }
        let bytes_per_interval = step.number::<u64>("rate") * INTERVAL.as_secs();
        let bytes = bytes_per_interval / u64::from(PRODUCERS * IN_FLIGHT);
        let mut batch = BatchBuilder::new();
        batch.append(world.wall(), None, Some(&vec![0; bytes as usize]), &[]);
        let flood = Flood {
            batch: batch.build().to_bytes(),
            timeout: step.time("timeout"),
            until,
        };
        self.probes.flood_served.set(Some(Instant::now()));
        for _ in 0..PRODUCERS {
            world.spawn(self.clone().produce_flood(flood.clone()));
            sleep(INTERVAL / PRODUCERS).await;
        }
        sleep_until(until).await;
        self.probes.flood_served.set(None);
    }

    async fn produce_flood(self: Rc<Self>, flood: Flood) {
        let mut client = Client::new(&self.world, TOPIC);
        while Instant::now() < flood.until {
            let next = Instant::now() + INTERVAL;
            self.send_burst(&mut client, &flood).await;
            sleep_until(next).await;
        }
    }

    async fn send_burst(&self, client: &mut Client, flood: &Flood) {
        let Some(leader) = locate(client, TOPIC).await.pop() else {
            return;
        };
        let begun = Instant::now();
        for _ in 0..IN_FLIGHT {
            send_batch(client, TOPIC, leader, flood.batch.clone(), flood.timeout);
        }
        for _ in 0..IN_FLIGHT {
            match await_acknowledgement(client, TOPIC, leader, flood.timeout + GRACE).await {
                None => return,
                Some(Ok(_)) => self.probes.note_flood_served(begun),
                Some(Err(ErrorCode::RequestTimedOut | ErrorCode::NotLeaderOrFollower)) => {}
                // A producer without idempotence would repeat the batch behind later ones.
                Some(Err(error)) => assert!(
                    !self.troubles.all_work_since(begun)
                        || error == ErrorCode::UnknownTopicOrPartition,
                    "a producer is refused instead of slowed down: {}",
                    error.name()
                ),
            }
        }
    }
}
