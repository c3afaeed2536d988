//! The brokers that vote on the metadata.

use std::collections::BTreeSet;

use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::{CreateTopicsRequest, TopicName};

use super::Cluster;
use crate::requests::text;
use crate::support::eventually;

pub(super) fn lone_topic(name: &str) -> CreateTopicsRequest {
    let topic = CreatableTopic::default()
        .with_name(TopicName(text(name)))
        .with_num_partitions(1)
        .with_replication_factor(1);
    CreateTopicsRequest::default()
        .with_topics(vec![topic])
        .with_timeout_ms(20_000)
}

#[test]
fn a_follower_replaces_a_voter_that_does_not_return() {
    let mut cluster =
        Cluster::start_three_of_four_with(&[("klamm.metadata.voter.replacement.ms", "1000")]);
    let before = cluster.voting().expect("there are voters");
    cluster.start_one(3);
    let fourth = cluster.id_of(3);
    assert!(!before.contains(&fourth));
    let lost = cluster.id_of(0);
    cluster.kill(0);
    let left = before.iter().copied().filter(|id| *id != lost);
    let expected: BTreeSet<_> = left.chain([fourth]).collect();
    eventually("the fourth votes instead", || {
        (cluster.voting() == Some(expected.clone())).then_some(())
    });
    // This topic is created after the change of voters, so all brokers know the change afterwards.
    cluster.any_client().create_topic("before", &[]);
    // Another broker may fail now. If the first lost broker were still a voter, there would be no
    // majority.
    cluster.kill(1);
    eventually("two of the three brokers are a majority", || {
        // The connection to a dead controller ends without a response.
        let answer = cluster.any_client().try_call(5, &lone_topic("after"));
        (answer.ok()?.topics[0].error_code == 0).then_some(())
    });
    cluster.start_one(1);
    cluster.start_one(0);
    assert_eq!(
        cluster.voting(),
        Some(expected),
        "returned brokers do not vote"
    );
}
