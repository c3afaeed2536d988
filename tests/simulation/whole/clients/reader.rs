//! A consumer with fixed partitions. It reads them from their beginning, either continuously or
//! once to their end.

use klamm_simulation::history::event::{Event, Partition};
use tokio::time::sleep;

use super::super::rules::data;
use super::Client;
use super::reading::Isolation;

/// Reads until the clients end.
pub(in super::super) async fn run(mut client: Client, isolation: Isolation) {
    let mut positions = assign(&client, isolation);
    while !client.is_ending() {
        for (partition, position) in &mut positions {
            read(&mut client, partition, position, isolation).await;
            sleep(client.world.millis(100, 300)).await;
        }
    }
}

/// Reads everything once, after all producers have stopped.
pub(in super::super) async fn drain(mut client: Client, isolation: Isolation) {
    for (partition, mut position) in assign(&client, isolation) {
        while !read(&mut client, &partition, &mut position, isolation).await {}
        client.world.record(Event::Drained {
            consumer: client.name.clone(),
            partition,
        });
    }
}

fn assign(client: &Client, isolation: Isolation) -> Vec<(Partition, i64)> {
    let consumer = client.name.clone();
    if isolation == Isolation::Committed {
        let consumer = consumer.clone();
        client.world.record(Event::ReadsCommitted { consumer });
    }
    client.world.record(Event::Assigned {
        consumer,
        group: None,
        partitions: data(),
    });
    data().into_iter().map(|partition| (partition, 0)).collect()
}

/// Fetches once. Returns whether the end is reached.
async fn read(
    client: &mut Client,
    partition: &Partition,
    position: &mut i64,
    isolation: Isolation,
) -> bool {
    let polled = client.poll(partition, position, isolation).await;
    let Some(end) = polled.and_then(|polled| polled.end) else {
        client.back_off().await;
        return false;
    };
    client.world.record(Event::Watermark {
        consumer: client.name.clone(),
        partition: partition.clone(),
        high_watermark: end,
    });
    end == *position
}
