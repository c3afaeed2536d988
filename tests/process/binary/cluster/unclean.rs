//! After the loss of a majority, the last replica of a partition continues alone if an operator
//! requests it.

use kafka_protocol::messages::elect_leaders_request::TopicPartitions;
use kafka_protocol::messages::offset_for_leader_epoch_request::{
    OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use kafka_protocol::messages::{
    BrokerId, ElectLeadersRequest, OffsetForLeaderEpochRequest, TopicName,
};
use rustix::process::Signal;

use super::metrics::{becomes, of_one};
use super::moves::four;
use super::{Cluster, Follower, metadata, numbers};
use crate::client::Client;
use crate::requests::{NOT_LEADER_OR_FOLLOWER, batch, text};
use crate::support::eventually;

const UNCLEAN: i8 = 1;
const ELIGIBLE_LEADERS_NOT_AVAILABLE: i16 = 83;
const ELECTION_NOT_NEEDED: i16 = 84;

/// Requests an unclean election for `t`. Returns the error code and message.
fn elect_uncleanly(client: &mut Client) -> (i16, String) {
    let partitions = TopicPartitions::default()
        .with_topic(TopicName(text("t")))
        .with_partitions(vec![0]);
    let told = elect_uncleanly_in(client, Some(vec![partitions]));
    told.expect("the partition was named")
}

/// Like [`elect_uncleanly`], for these partitions or for all without a leader. Returns the first
/// result.
fn elect_uncleanly_in(
    client: &mut Client,
    partitions: Option<Vec<TopicPartitions>>,
) -> Option<(i16, String)> {
    let request = ElectLeadersRequest::default()
        .with_election_type(UNCLEAN)
        .with_topic_partitions(partitions)
        .with_timeout_ms(20_000);
    let answer = client.call(2, &request);
    assert_eq!(answer.error_code, 0);
    let result = &answer.replica_election_results.first()?.partition_result[0];
    let message = result.error_message.as_deref().unwrap_or_default();
    Some((result.error_code, message.to_owned()))
}

#[test]
fn an_unclean_election_is_refused_if_there_is_a_leader_or_no_controller() {
    let mut cluster = Cluster::start();
    cluster.create_topic("t", 1);
    let leader = cluster.leader("t", 0);
    let mut follower = Follower::new(&cluster, "t");
    (0..10).for_each(|_| follower.produce());
    let producer = follower.producer;
    let sent = follower.sent;
    let last = (0..3).find(|at| *at != leader).expect("there are three");
    let mut client = cluster.client(last);
    assert_eq!(elect_uncleanly(&mut client).0, ELECTION_NOT_NEEDED);
    (0..3)
        .filter(|at| *at != last)
        .for_each(|at| cluster.kill(at));
    let (code, message) = elect_uncleanly(&mut client);
    assert_eq!(code, ELIGIBLE_LEADERS_NOT_AVAILABLE);
    assert!(message.contains("there is no controller"), "{message}");
    cluster.start_all();
    // The new record gets the next offset after all existing ones.
    Follower::resumed(&cluster, "t", producer, sent).produce();
    becomes(&cluster, "klamm_unclean_elections_total", 0);
}

/// Roles of four brokers. Three of them vote on the metadata. The partition is on two of these and
/// on the fourth, so two of its replicas can be lost while there is still a controller.
struct Roles {
    survivor: usize,
    /// The replicas that are lost.
    lost: [usize; 2],
    /// Has no replica of the partition.
    other: usize,
}

fn four_with_a_partition_on_three() -> (Cluster, Roles) {
    let cluster = four();
    let roles = Roles {
        survivor: 0,
        lost: [1, 3],
        other: 2,
    };
    let brokers = [roles.lost[0], roles.survivor, roles.lost[1]];
    cluster.create_topic_on("t", &brokers);
    (cluster, roles)
}

fn leader_epoch(client: &mut Client) -> i32 {
    metadata(client, "t").topics[0].partitions[0].leader_epoch
}

/// Returns the end offset of an epoch according to the leader. With it, consumers detect that
/// records they have read were lost (KIP-320).
fn end_of_epoch(client: &mut Client, epoch: i32) -> i64 {
    let partition = OffsetForLeaderPartition::default()
        .with_partition(0)
        .with_leader_epoch(epoch);
    let topic = OffsetForLeaderTopic::default()
        .with_topic(TopicName(text("t")))
        .with_partitions(vec![partition]);
    let request = OffsetForLeaderEpochRequest::default()
        .with_replica_id(BrokerId(-1))
        .with_topics(vec![topic]);
    let answer = client.call(4, &request);
    answer.topics[0].partitions[0].end_offset
}

/// Calls `lose` when the survivor has ten records and the others have fifteen, and later `find`,
/// which brings these back with their data.
fn check(lose: fn(&mut Cluster, usize), find: fn(&mut Cluster, usize)) {
    let (mut cluster, roles) = four_with_a_partition_on_three();
    let mut follower = Follower::new(&cluster, "t");
    (0..10).for_each(|_| follower.produce());
    let producer = follower.producer;
    let sent = follower.sent;
    let all = [roles.survivor, roles.lost[0], roles.lost[1]];
    cluster.assert_equal_on(&all, "t", 0);
    cluster.kill(roles.survivor);
    let mut follower = Follower::resumed(&cluster, "t", producer, sent);
    (0..5).for_each(|_| follower.produce());
    let before = leader_epoch(&mut cluster.client(roles.other));

    for at in roles.lost {
        lose(&mut cluster, at);
    }
    cluster.start_one(roles.survivor);
    let mut survivor = cluster.client(roles.survivor);
    let refused = survivor.produce("t", &batch(&[b"refused"]));
    assert_eq!(refused, Err(NOT_LEADER_OR_FOLLOWER));
    eventually("the order is carried out", || {
        let (code, message) = elect_uncleanly_in(&mut cluster.client(roles.other), None)?;
        // The request needs a controller, which must first have noticed that the paused brokers are
        // missing.
        assert!(
            matches!(code, 0 | ELIGIBLE_LEADERS_NOT_AVAILABLE),
            "{code}: {message}"
        );
        (code == 0).then_some(())
    });

    assert_eq!(survivor.values("t", 0), numbers(10));
    assert!(leader_epoch(&mut survivor) > before, "epochs never go back");
    assert_eq!(end_of_epoch(&mut survivor, before), 10);
    assert_eq!(elect_uncleanly(&mut survivor).0, ELECTION_NOT_NEEDED);
    assert_eq!(elect_uncleanly_in(&mut survivor, None), None);
    let mut values = numbers(10);
    for value in ["a", "b"] {
        let offset = i64::try_from(values.len()).expect("a few");
        let produced = survivor.produce("t", &batch(&[value.as_bytes()]));
        assert_eq!(produced, Ok(offset));
        values.push(value.to_owned());
    }
    let counted = |at| of_one(&cluster, at, "klamm_unclean_elections_total");
    assert_eq!(counted(roles.survivor) + counted(roles.other), 1);
    // The survivor continues alone after a restart too, and the election is not repeated.
    cluster.kill(roles.survivor);
    cluster.start_one(roles.survivor);
    let mut survivor = cluster.client(roles.survivor);
    eventually("it leads again", || {
        survivor.produce("t", &batch(&[b"c"])).ok()
    });
    values.push("c".to_owned());
    assert_eq!(survivor.values("t", 0), values);

    for at in roles.lost {
        find(&mut cluster, at);
    }
    // All three replicas vote again, under new IDs, so that one of them can be lost.
    let [first, second] = roles.lost;
    let voters = [roles.survivor, first, second].map(|at| cluster.id_of(at).to_string());
    let voters = format!("\"{} after unclean elections: 1\"", voters.join(","));
    for at in roles.lost {
        cluster.broker(at).says(&voters);
    }
    cluster.assert_equal_on(&all, "t", 0);
    let losses = |at| of_one(&cluster, at, "klamm_acknowledged_losses_total");
    assert_eq!(
        roles.lost.map(losses),
        [1, 1],
        "each had records that were discarded"
    );
    let is_recent = |at| of_one(&cluster, at, "klamm_recent_loss");
    assert_eq!(roles.lost.map(is_recent), [1, 1]);
    cluster.kill(roles.survivor);
    let leader = cluster.leader("t", 0);
    assert!(roles.lost.contains(&leader));
    assert_eq!(cluster.values("t", 0), values);
}

#[test]
fn the_last_replica_continues_alone_and_returned_replicas_follow_it() {
    check(Cluster::kill, Cluster::start_one);
}

#[test]
fn replicas_that_were_paused_meanwhile_discard_their_records() {
    let stop = |cluster: &mut Cluster, at: usize| {
        cluster.broker(at).process.signal(Signal::STOP);
    };
    let go_on = |cluster: &mut Cluster, at: usize| {
        cluster.broker(at).process.signal(Signal::CONT);
    };
    check(stop, go_on);
}
