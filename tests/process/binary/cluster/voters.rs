//! The brokers that vote on the metadata.

use std::collections::BTreeSet;

use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::{CreateTopicsRequest, TopicName};

use super::{Cluster, Follower, metadata, numbers};
use crate::binary::metadata_log::{OFTEN, churn};
use crate::broker::{Broker, is_rejected};
use crate::process::Process;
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

#[test]
fn brokers_that_lack_deleted_changes_read_a_snapshot() {
    let mut cluster = Cluster::start_three_of_four_with(OFTEN);
    cluster.create_topic("deleted", 1);
    cluster.create_topic("t", 1);
    cluster.stop(2);
    cluster.out(0, "topic delete deleted");
    cluster.create_topic("later", 1);
    for at in [0, 1, 0, 1] {
        let mut client = cluster.client(at);
        eventually("there is a controller", || {
            (client.alter(2, "t", "segment.ms", Some("999999")) == 0).then_some(())
        });
        churn(&mut client, "t", &cluster.slots[at].dir.data());
    }
    for at in [2, 3] {
        cluster.start_one(at);
        let exists = |topic| metadata(&mut cluster.client(at), topic).topics[0].error_code == 0;
        assert_eq!(["deleted", "t", "later"].map(exists), [false, true, true]);
    }
    // The returned broker votes again.
    cluster.await_health(2);
    cluster.kill(0);
    eventually("the metadata can change", || {
        let answer = cluster.client(2).try_call(5, &lone_topic("after"));
        (answer.ok()?.topics[0].error_code == 0).then_some(())
    });
}

#[test]
fn one_command_continues_a_cluster_that_has_lost_two_of_three_voters() {
    let mut cluster = Cluster::start();
    cluster.create_topic("t", 1);
    cluster.create_topic_on("own", &[2]);
    let mut producer = Follower::new(&cluster, "t");
    (0..5).for_each(|_| producer.produce());
    drop(producer);
    cluster.assert_replicas_equal("t", 0);
    cluster.kill(0);
    cluster.kill(1);

    // The survivor serves what it can, also after a restart.
    cluster.stop(2);
    cluster.start_without_controller(2);
    Follower::new(&cluster, "own").produce();
    let status = cluster.out(2, "cluster status");
    assert!(
        status.contains("`klamm cluster force-election`"),
        "{status}"
    );
    let losses = [
        "would be removed for good",
        "may lose the last acknowledged records (t-0)",
        "--accept-loss",
    ];
    cluster.run(2, "cluster force-election").refused(1, &losses);
    assert!(cluster.json(2, "cluster status")["controller"].is_null());

    cluster.out(2, "cluster force-election --accept-loss");
    assert_eq!(cluster.values("t", 0), numbers(5));
    cluster.broker(2).says("is ready");
    assert_eq!(
        cluster.any_client().call(5, &lone_topic("after")).topics[0].error_code,
        0
    );
    for old in 0..2 {
        is_rejected(
            cluster.command(old, &[]),
            &["has been removed from the cluster"],
        );
    }
    cluster.stop(2);
    cluster.start_one(2);
    assert_eq!(cluster.values("own", 0), numbers(1));
}

#[test]
fn a_forced_election_includes_what_the_survivor_has_not_checkpointed() {
    const RARELY: [(&str, &str); 3] = [
        ("replica.high.watermark.checkpoint.interval.ms", "3600000"),
        ("log.flush.offset.checkpoint.interval.ms", "3600000"),
        ("log.flush.start.offset.checkpoint.interval.ms", "3600000"),
    ];
    let mut cluster = Cluster::start_with(&RARELY);
    let checkpoint = cluster.slots[2]
        .dir
        .data()
        .join("replication-offset-checkpoint");
    eventually("the registration is in a checkpoint", || {
        let text = std::fs::read_to_string(&checkpoint).ok()?;
        text.contains("__cluster_metadata").then_some(())
    });
    cluster.create_topic("t", 1);
    Follower::new(&cluster, "t").produce();
    cluster.assert_replicas_equal("t", 0);
    (0..3).rev().for_each(|at| cluster.kill(at));

    cluster.start_without_controller(2);
    cluster.out(2, "cluster force-election --accept-loss");
    assert_eq!(cluster.values("t", 0), numbers(1));
}

impl Cluster {
    /// Starts a broker that serves without becoming ready.
    pub(super) fn start_without_controller(&mut self, at: usize) {
        let process = Process::start(self.command(at, &[]));
        process.says("listening: ");
        self.slots[at].broker = Some(Broker::that_runs(process, self.slots[at].client_port));
    }
}
