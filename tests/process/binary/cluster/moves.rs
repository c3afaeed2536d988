//! Moving replicas, electing preferred leaders, and groups that change their coordinator.

use std::time::{Duration, Instant};

use kafka_protocol::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use kafka_protocol::messages::elect_leaders_request::TopicPartitions;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use kafka_protocol::messages::{
    AlterPartitionReassignmentsRequest, BrokerId, ElectLeadersRequest, FindCoordinatorRequest,
    GroupId, ListPartitionReassignmentsRequest, OffsetCommitRequest, OffsetFetchRequest, TopicName,
};

use super::in_sync::agree;
use super::{Cluster, Follower, metadata, numbers};
use crate::binary::moves::{alter, arrives};
use crate::client::Client;
use crate::requests::{batch, text};
use crate::support::{LIMIT, eventually};

pub(super) fn replicas(client: &mut Client, topic: &str) -> Vec<i32> {
    let told = metadata(client, topic);
    let partition = &told.topics[0].partitions[0];
    partition.replica_nodes.iter().map(|id| id.0).collect()
}

pub(super) fn reassign(client: &mut Client, topic: &str, to: Option<&[i32]>) -> i16 {
    let replicas = to.map(|ids| ids.iter().map(|id| BrokerId(*id)).collect());
    let partition = ReassignablePartition::default()
        .with_partition_index(0)
        .with_replicas(replicas);
    let topic = ReassignableTopic::default()
        .with_name(TopicName(text(topic)))
        .with_partitions(vec![partition]);
    let request = AlterPartitionReassignmentsRequest::default()
        .with_timeout_ms(20_000)
        .with_topics(vec![topic]);
    let answer = client.call(0, &request);
    assert_eq!(answer.error_code, 0);
    answer.responses[0].partitions[0].error_code
}

pub(super) fn ongoing(client: &mut Client) -> usize {
    let request = ListPartitionReassignmentsRequest::default()
        .with_timeout_ms(20_000)
        .with_topics(None);
    client.call(0, &request).topics.len()
}

/// Starts four brokers. The first three formed the cluster.
pub(super) fn four() -> Cluster {
    let mut cluster = Cluster::start_three_of_four();
    cluster.start_one(3);
    cluster
}

#[test]
fn a_replica_moves_to_another_broker_with_all_records_while_more_are_produced() {
    let cluster = four();
    cluster.create_topic("t", 1);
    let mut follower = Follower::new(&cluster, "t");
    for _ in 0..200 {
        follower.produce();
    }
    let mut client = cluster.any_client();
    let before = replicas(&mut client, "t");
    // Replace the first replica with the broker that has none.
    let new = (1..=4)
        .find(|id| !before.contains(id))
        .expect("there are four");
    let target = [before[1], before[2], new];
    assert_eq!(reassign(&mut client, "t", Some(&target)), 0);
    eventually("the reassignment is complete", || {
        follower.produce();
        (ongoing(&mut client) == 0).then_some(())
    });
    assert_eq!(replicas(&mut client, "t"), target);
    for _ in 0..50 {
        follower.produce();
    }
    let sent = follower.sent;
    assert_eq!(cluster.values("t", 0), numbers(sent));
    // The old broker deletes its files after a while, and the new one has all of them.
    let with_files = || {
        let slots = cluster.slots.iter();
        let with = slots.filter(|slot| slot.dir.data().join("t-0").is_dir());
        with.count()
    };
    eventually("three brokers hold it", || {
        (with_files() == 3).then_some(())
    });
}

#[test]
fn a_leader_moves_to_another_disk_of_its_broker_while_records_are_produced() {
    let cluster = Cluster::start_with(&[("log.dirs", "a,b")]);
    cluster.create_topic("t", 1);
    let mut follower = Follower::new(&cluster, "t");
    for _ in 0..50 {
        follower.produce();
    }
    let leader = cluster.leader("t", 0);
    let slot = &cluster.slots[leader].dir;
    let (old, new) = match slot.join("a").join("t-0").exists() {
        true => (slot.join("a"), slot.join("b")),
        false => (slot.join("b"), slot.join("a")),
    };
    let mut client = cluster.client(leader);
    assert_eq!(alter(&mut client, ("t", 0), &new), 0);
    eventually("the replica has moved", || {
        follower.produce();
        (new.join("t-0").exists() && !old.join("t-0").exists()).then_some(())
    });
    for _ in 0..50 {
        follower.produce();
    }
    // Another replica led meanwhile, so producers did not have to wait for an election timeout.
    let longest = follower.longest;
    assert!(longest < Duration::from_secs(1), "{longest:?}");
    arrives(&mut client, ("t", 0), &new);
    let sent = follower.sent;
    assert_eq!(cluster.values("t", 0), numbers(sent));
}

#[test]
fn the_number_of_replicas_can_be_changed_and_a_change_cancelled() {
    let cluster = Cluster::start();
    cluster.create_topic("t", 1);
    let mut follower = Follower::new(&cluster, "t");
    for _ in 0..20 {
        follower.produce();
    }
    let mut client = cluster.any_client();
    let all = replicas(&mut client, "t");
    for target in [vec![all[0]], all.clone(), vec![all[2], all[1], all[0]]] {
        assert_eq!(reassign(&mut client, "t", Some(&target)), 0);
        eventually("the reassignment is complete", || {
            follower.produce();
            (ongoing(&mut client) == 0).then_some(())
        });
        assert_eq!(replicas(&mut client, "t"), target);
    }
    assert_eq!(
        reassign(&mut client, "t", None),
        85,
        "no reassignment is in progress"
    );
    let sent = follower.sent;
    assert_eq!(cluster.values("t", 0), numbers(sent));
    cluster.assert_replicas_equal("t", 0);
}

/// Requests the election of the preferred leader of `t`. Returns the error code.
fn elect_preferred(client: &mut Client, timeout: Duration) -> i16 {
    let partitions = TopicPartitions::default()
        .with_topic(TopicName(text("t")))
        .with_partitions(vec![0]);
    let timeout = i32::try_from(timeout.as_millis()).expect("it is short");
    let request = ElectLeadersRequest::default()
        .with_topic_partitions(Some(vec![partitions]))
        .with_timeout_ms(timeout);
    let answer = client.call(2, &request);
    answer.replica_election_results[0].partition_result[0].error_code
}

#[test]
fn the_preferred_leader_can_be_elected_on_request() {
    let mut cluster = Cluster::start();
    cluster.create_topic("t", 1);
    let preferred = cluster.leader("t", 0);
    cluster.kill(preferred);
    assert_ne!(cluster.leader("t", 0), preferred);
    cluster.start_one(preferred);
    agree(&cluster, &[0, 1, 2], (3, 0));
    let other = (0..3).find(|at| *at != preferred).expect("there are three");
    let error = elect_preferred(&mut cluster.client(other), LIMIT);
    // The preferred replica may lead again already, without the request.
    assert!(matches!(error, 0 | 84), "{error}");
    assert_eq!(cluster.leader("t", 0), preferred);
}

#[test]
fn a_preferred_replica_that_lacks_records_is_refused_at_once() {
    const PREFERRED_LEADER_NOT_AVAILABLE: i16 = 80;
    const TIMEOUT: Duration = Duration::from_secs(20);
    let mut cluster = Cluster::start_three_of_four();
    let settings = [
        ("internal.segment.bytes", "2048"),
        ("follower.replication.throttled.replicas", "*"),
    ];
    cluster.create_topic_with("t", 1, &settings);
    let leader = cluster.leader("t", 0);
    let mut client = cluster.client(leader);
    for _ in 0..100 {
        client.produce("t", &batch(&[b"v"])).expect("it leads");
    }
    // A new replica has to copy the log, because the first entries no longer exist.
    assert_eq!(client.delete_records("t", 90), (0, 90));
    cluster.start_one_with(3, &[("follower.replication.throttled.rate", "1")]);
    let before = replicas(&mut client, "t");
    let target = [cluster.id_of(3), before[0], before[1]];
    assert_eq!(reassign(&mut client, "t", Some(&target)), 0);
    let begun = Instant::now();
    let error = elect_preferred(&mut client, TIMEOUT);
    assert_eq!(error, PREFERRED_LEADER_NOT_AVAILABLE);
    assert!(begun.elapsed() < TIMEOUT / 2, "{:?}", begun.elapsed());
}

/// Waits until the group has a coordinator, and returns the index of its broker.
pub(super) fn coordinator(cluster: &Cluster, group: &str) -> usize {
    eventually("the group has a coordinator", || {
        let request = FindCoordinatorRequest::default()
            .with_key(text(group))
            .with_key_type(0);
        let answer = cluster.any_client().call(3, &request);
        let found = (answer.error_code == 0).then(|| cluster.slot_of(answer.port))??;
        cluster.slots[found].broker.is_some().then_some(found)
    })
}

/// Commits an offset of the group `g` for the first partition of `t`. Returns the error code.
pub(super) fn commit(client: &mut Client, offset: i64) -> i16 {
    let partition = OffsetCommitRequestPartition::default()
        .with_partition_index(0)
        .with_committed_offset(offset);
    let topic = OffsetCommitRequestTopic::default()
        .with_name(TopicName(text("t")))
        .with_partitions(vec![partition]);
    let request = OffsetCommitRequest::default()
        .with_group_id(GroupId(text("g")))
        .with_generation_id_or_member_epoch(-1)
        .with_topics(vec![topic]);
    client.call(8, &request).topics[0].partitions[0].error_code
}

#[test]
fn committed_offsets_survive_the_death_of_the_coordinator() {
    let mut cluster = Cluster::start();
    cluster.create_topic("t", 1);
    let first = coordinator(&cluster, "g");
    assert_eq!(commit(&mut cluster.client(first), 42), 0);
    cluster.kill(first);
    let committed = eventually("another broker coordinates the group", || {
        let second = coordinator(&cluster, "g");
        let topic = OffsetFetchRequestTopic::default()
            .with_name(TopicName(text("t")))
            .with_partition_indexes(vec![0]);
        let request = OffsetFetchRequest::default()
            .with_group_id(GroupId(text("g")))
            .with_topics(Some(vec![topic]));
        let answer = cluster.client(second).try_call(7, &request).ok()?;
        (answer.error_code == 0).then(|| answer.topics[0].partitions[0].committed_offset)
    });
    assert_eq!(committed, 42);
}
