//! An idempotent producer for one partition. It repeats unacknowledged batches until the delivery
//! timeout. After that their result is unknown, and the producer continues with a new identity.

use std::time::Duration;

use kafka_protocol::messages::InitProducerIdRequest;
use klamm_coordinator::transactions::Producer;
use klamm_model::{ProducerEpoch, ProducerId};
use klamm_simulation::history::event::{Partition, Value};
use tokio::time::{Instant, sleep};

use super::Client;
use super::writing::Writer;

const IN_FLIGHT_MAX: u64 = 3;
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(20);

/// Produces until the clients end. `nth` makes its numbers in the history unique.
pub(in super::super) async fn run(mut client: Client, nth: u32, partition: Partition) {
    let world = client.world.clone();
    let pause_ms = 50 + world.below(400);
    for producer in nth * 1_000.. {
        let mut writer = Writer::new(initialize(&mut client).await, None);
        let mut next = Value {
            producer,
            number: 0,
        };
        loop {
            if client.is_ending() {
                return;
            }
            for _ in 0..=world.below(IN_FLIGHT_MAX) {
                writer.add(&world, &partition, &mut next);
            }
            if !writer
                .flush(&mut client, Instant::now() + DELIVERY_TIMEOUT)
                .await
            {
                break;
            }
            sleep(world.millis(1, 2 * pause_ms)).await;
        }
    }
}

pub(in super::super) async fn initialize(client: &mut Client) -> Producer {
    let request = InitProducerIdRequest::default().with_transactional_id(None);
    loop {
        match client.call_any(4, &request).await {
            Some(response) if response.error_code == 0 => {
                return Producer {
                    id: ProducerId(response.producer_id.0),
                    epoch: ProducerEpoch(response.producer_epoch),
                };
            }
            _ => client.back_off().await,
        }
    }
}
