//! Workers take large requests off the data plane, and clients cannot tell.

use bytes::Bytes;
use klamm_model::record_batch::Compression;

use crate::broker::Broker;
use crate::requests::{ALL, CORRUPT_MESSAGE, batch, produce_request};
use crate::support::{Draw, TempDir};

const THREADS: &str = "num.network.threads";
const BROKER: i8 = 4;
const LARGE_BYTES: usize = 600_000;

/// The number of the broker's threads that are workers.
fn workers(broker: &Broker) -> usize {
    let threads = std::fs::read_dir(format!("/proc/{}/task", broker.process.id()));
    let names = threads.expect("it runs").flatten();
    let names = names.filter_map(|thread| std::fs::read_to_string(thread.path().join("comm")).ok());
    names.filter(|name| name.trim() == "klamm-worker").count()
}

/// Bytes that no codec makes smaller.
fn noise(seed: u64, length: usize) -> Vec<u8> {
    let mut random = Draw(seed);
    (0..length).map(|_| random.below(256) as u8).collect()
}

#[test]
fn small_requests_do_not_overtake_large_ones_and_a_damaged_one_fails_alone() {
    for threads in ["0", "1", "3"] {
        let dir = TempDir::new();
        let broker = Broker::start(&dir, &[(THREADS, threads)]);
        let mut client = broker.client();
        client.create_topic("t", &[]);
        let mut stored = Vec::new();
        let mut expected = Vec::new();
        for number in 0..40 {
            let value = noise(number, [LARGE_BYTES, 10, 20_000, 10][number as usize % 4]);
            let mut batch = batch(&[&value]);
            if value.len() == 20_000 {
                batch = batch.recompressed(Compression::Zstd, 1, batch.record_bytes());
            }
            let mut request = produce_request("t", 0, ALL, &batch);
            if number % 7 == 0 {
                let mut damaged = batch.to_bytes().to_vec();
                *damaged.last_mut().expect("it has records") ^= 1;
                request.topic_data[0].partition_data[0].records = Some(Bytes::from(damaged));
                expected.push(Err(CORRUPT_MESSAGE));
            } else {
                expected.push(Ok(stored.len() as i64));
                stored.push(value);
            }
            client.send_produce(&request).expect("it is sent");
        }
        for (number, expected) in expected.into_iter().enumerate() {
            let answer = client.receive_produced().expect("it is answered");
            assert_eq!(answer, expected, "request {number} with {threads} workers");
        }
        let read = client.read_all("t", 0).into_iter().map(|read| read.value);
        assert!(read.eq(stored), "with {threads} workers");
    }
}

#[test]
fn only_large_requests_start_workers_and_their_number_changes_without_a_restart() {
    let dir = TempDir::new();
    let broker = Broker::start(&dir, &[(THREADS, "0")]);
    let mut client = broker.client();
    client.create_topic("t", &[]);
    let large = batch(&[&noise(1, LARGE_BYTES)]);
    assert_eq!(client.produce("t", &large), Ok(0));
    assert_eq!(client.alter(BROKER, "", THREADS, Some("1")), 0);
    assert_eq!(client.produce("t", &batch(&[b"small"])), Ok(1));
    assert_eq!(client.fetch("t", 0, 1).records.len(), 1);
    assert_eq!(workers(&broker), 0);

    assert_eq!(client.produce("t", &large), Ok(2));
    assert_eq!(workers(&broker), 1);
}
