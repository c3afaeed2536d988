//! The metadata log grows with the cluster's state, not with its history.

use std::path::Path;

use crate::broker::Broker;
use crate::client::Client;
use crate::support::{TempDir, eventually, files};

/// A snapshot after about thirty changes.
pub(crate) const OFTEN: &[(&str, &str)] = &[("klamm.metadata.snapshot.bytes", "4096")];

/// Changes a topic's `retention.ms` until the log in `data` has dropped everything that it had before.
/// Returns the last value.
pub(crate) fn churn(client: &mut Client, topic: &str, data: &Path) -> i64 {
    let folder = data.join("__cluster_metadata-0");
    let before = files(&folder, ".log");
    let mut value = 1_000_000_000;
    eventually("old segments are deleted", || {
        for _ in 0..5 {
            value += 1;
            assert_eq!(
                client.alter(2, topic, "retention.ms", Some(&value.to_string())),
                0
            );
        }
        let now = files(&folder, ".log");
        before
            .iter()
            .all(|name| !now.contains(name))
            .then_some(value)
    })
}

#[test]
fn a_broker_restarts_from_a_snapshot() {
    let dir = TempDir::new();
    let broker = Broker::start(&dir, OFTEN);
    let mut client = broker.client();
    client.create_topic("t", &[]);
    let producer = client.producer_id();
    assert_eq!(
        client.produce("t", &crate::requests::batch(&[b"kept"])),
        Ok(0)
    );
    churn(&mut client, "t", &dir.data());
    let last = churn(&mut client, "t", &dir.data());
    broker.kill();
    let broker = Broker::start(&dir, &[("klamm.admin.listener", "127.0.0.1:0")]);
    assert_eq!(broker.client().values("t", 0), ["kept"]);
    assert!(broker.client().producer_id() > producer);
    let described =
        super::lost_cluster::klamm(&broker, &["topic", "describe", "t"]).expect("it exists");
    assert!(described.contains(&last.to_string()), "{described}");
}
