//! The replicas of `_schemas`, and what brokers serve without its leader.

use serde_json::Value;

use super::{Cluster, metadata};
use crate::binary::http_api::CONSOLE;
use crate::binary::registry::{register, registry_of};
use crate::broker::Broker;
use crate::process::Process;
use crate::support::eventually;
use crate::support::settings::REGISTRY;

#[test]
fn the_topic_of_another_registry_gets_three_replicas_and_each_of_them_serves_alone() {
    const TOPIC: i8 = 2;
    let mut cluster = Cluster::start_with(&[CONSOLE, REGISTRY]);
    cluster.create_topic_on("_schemas", &[0]);
    assert_eq!(
        cluster
            .client(0)
            .alter(TOPIC, "_schemas", "cleanup.policy", Some("compact")),
        0
    );
    assert_eq!(register(&registry_of(cluster.broker(1)), "int")["id"], 1);
    eventually("three replicas are in sync", || {
        let topics = metadata(&mut cluster.client(0), "_schemas").topics;
        (topics[0].partitions[0].isr_nodes.len() == 3).then_some(())
    });
    // A follower learns with the next record that one is committed.
    assert_eq!(register(&registry_of(cluster.broker(2)), "long")["id"], 2);
    cluster.assert_replicas_equal("_schemas", 0);

    cluster.stop(2);
    cluster.kill(0);
    cluster.kill(1);
    let alone = Broker::that_runs(
        Process::start(cluster.command(2, &[])),
        cluster.slots[2].client_port,
    );
    let api = registry_of(&alone);
    assert_eq!(api.ok("GET /schemas/ids/1/schema", &Value::Null), "int");
    assert_eq!(register(&api, "int")["id"], 1);
}
