//! The heap of leaders and followers follows their load.

use super::Cluster;
use crate::requests::{ALL, batch, produce_request};
use crate::support::eventually;

#[test]
fn the_heap_shrinks_again_after_tiny_records_between_large_ones() {
    const ROUNDS: usize = 150;
    let cluster = Cluster::start();
    // With the same leader, both topics' batches arrive over the same connections.
    for topic in ["busy", "quiet"] {
        cluster.create_topic_on(topic, &[0, 1, 2]);
    }
    let leader = eventually("the preferred replica leads both topics", || {
        let leader = cluster.leader("busy", 0);
        (leader == cluster.leader("quiet", 0)).then_some(leader)
    });
    let heaps = || [0, 1, 2].map(|at| cluster.broker(at).heap_mib());
    let at_rest = heaps();

    let mut request = produce_request("busy", 0, ALL, &batch(&[&vec![1; 500_000]]));
    let tiny = produce_request("quiet", 0, ALL, &batch(&[b"tiny"]));
    request.topic_data.extend(tiny.topic_data);
    let mut client = cluster.client(leader);
    for _ in 0..ROUNDS {
        client.send_produce(&request).expect("it is sent");
    }
    for _ in 0..ROUNDS {
        let codes = client.receive_all_produced().expect("it is answered");
        assert_eq!(codes, [0, 0]);
    }

    eventually("each heap is at most twice that at rest", || {
        let mut pairs = heaps().into_iter().zip(at_rest);
        pairs.all(|(now, before)| now <= 2.0 * before).then_some(())
    });
}
