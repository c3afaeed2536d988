//! An operator works on a cluster whose links are saturated and whose disks are slow.

use std::time::{Duration, Instant};

use serde_json::Value;

use crate::client::Client;
use crate::cluster::bed::{Bed, Disks};
use crate::cluster::clients::own::now_us;
use crate::cluster::clients::real::{Flood, Programs};
use crate::cluster::faults::Fault;
use crate::cluster::operator::{
    self, await_removal, await_status, broker, items, note, operate, settle, waiting,
};
use crate::cluster::run::{Clients, await_records, run};
use crate::cluster::waits::assert_no_errors;
use crate::requests::batch;
use crate::support::{LIMIT, eventually};
use crate::topology;

/// What each broker can send to the others, in Mbit/s.
const BANDWIDTH: u32 = 20;
/// The topic whose producers saturate the links.
const BUSY_TOPIC: &str = "busy";
/// The topic whose records the operator deletes. It is so small that a new replica gets it through Raft.
const SMALL_TOPIC: &str = "small";
const SMALL_RECORDS: i64 = 100;
/// The longest wait for a quiet topic beside the busy one, with fast disks.
const QUIET_WAIT_MAX: Duration = Duration::from_secs(3);
/// The longest wait for a send of the other clients. A handover needs several fsyncs, and a follower that has caught up.
const WAIT_MAX: Duration = Duration::from_secs(20);
/// Less than the 15 s after which a leader gives up.
const DELETION_TIME_MAX: Duration = Duration::from_secs(10);

#[test]
fn an_operator_deletes_and_drains_beside_saturated_links_and_slow_disks() {
    let programs = Programs::install().with_default_timeouts();
    let mut bed = operator::start(3, 4, Disks::Shared);
    let mut begun_us = 0;
    let history = run(&mut bed, Clients::AndReal(&programs), |bed| {
        bed.create_topic_with_segments(BUSY_TOPIC, 3, 8 << 20);
        fill_small_topic(bed);
        settle(bed);
        begun_us = now_us();

        note("the links become narrow");
        (0..bed.size()).for_each(|at| bed.network.narrow(at, BANDWIDTH));
        let flood = Flood::start(bed, &programs, BUSY_TOPIC);
        await_status(bed, "a saturated link is named", names_slow_link);
        assert_quiet_topic_is_served(bed);

        note("all disks become slow");
        for at in bed.members() {
            Fault::SlowDisk(at).inject(bed);
        }
        delete_before(bed, SMALL_RECORDS / 2);
        create_topic_during_a_drain(bed);
        await_records(bed);
        flood.stop();
        bed.heal();
        settle(bed);

        let leader = bed.leader(SMALL_TOPIC, 0);
        note("the disk of a follower hangs");
        Fault::HangSyncs((leader + 1) % 3).inject(bed);
        delete_before(bed, SMALL_RECORDS - 1);
        bed.heal();
        settle(bed);
        replace_and_lead(bed, leader);
        let mut new_leader = leader_of_small_topic(bed);
        assert_eq!(new_leader.log_start(SMALL_TOPIC, 0), SMALL_RECORDS - 1);
    });
    let figures = assert_no_errors(&history, begun_us);
    let longest = Duration::from_micros(figures.ack_max_us);
    assert!(longest <= WAIT_MAX, "{figures}");
}

fn names_slow_link(status: &Value) -> bool {
    let mut reasons = items(&status["reasons"]).iter();
    reasons.any(|reason| reason["code"] == "slow_link")
}

fn fill_small_topic(bed: &Bed) {
    bed.create_topic(SMALL_TOPIC, 1);
    let values = vec![&b"to be deleted"[..]; SMALL_RECORDS as usize];
    let appended = leader_of_small_topic(bed).produce(SMALL_TOPIC, &batch(&values));
    assert_eq!(appended, Ok(0));
}

fn assert_quiet_topic_is_served(bed: &Bed) {
    let mut leader = leader_of_small_topic(bed);
    let begun = Instant::now();
    let appended = leader.produce(SMALL_TOPIC, &batch(&[b"quiet"]));
    let took = begun.elapsed();
    note(&format!("a record of a quiet topic took {took:?}"));
    assert_eq!(appended, Ok(SMALL_RECORDS));
    assert!(took <= QUIET_WAIT_MAX, "{took:?}");
}

fn leader_of_small_topic(bed: &Bed) -> Client {
    let address = bed.bootstrap()[bed.leader(SMALL_TOPIC, 0)];
    Client::try_connect_to(address, LIMIT).expect("it listens")
}

fn delete_before(bed: &Bed, offset: i64) {
    const NOT_LEADER_OR_FOLLOWER: i16 = 6;
    let begun = Instant::now();
    let outcome = eventually("the leader responds", || {
        let outcome = leader_of_small_topic(bed).delete_records(SMALL_TOPIC, offset);
        (outcome.0 != NOT_LEADER_OR_FOLLOWER).then_some(outcome)
    });
    let took = begun.elapsed();
    note(&format!("DeleteRecords took {took:?}"));
    assert_eq!(outcome, (0, offset));
    assert!(took <= DELETION_TIME_MAX, "{took:?}");
}

/// A topic with three replicas needs the drained broker, too.
fn create_topic_during_a_drain(bed: &Bed) {
    let id = bed.id(0);
    operate(bed, &format!("drain {id} --leaders {}", waiting()));
    let mut client = Client::try_connect_to(bed.bootstrap()[0], LIMIT).expect("it listens");
    topology::create(&mut client, "new", topology::new_topic(1, 3, &[]));
    operate(bed, &format!("undrain {id}"));
}

/// Replaces a broker by a new one, which then leads all partitions.
fn replace_and_lead(bed: &mut Bed, old: usize) {
    let new = bed.spares()[0];
    bed.join(new);
    operate(
        bed,
        &format!("drain {} --remove {}", bed.id(old), waiting()),
    );
    await_removal(bed, old);
    settle(bed);
    let others = bed.members().into_iter().filter(|at| *at != new);
    for id in others.map(|at| bed.id(at)) {
        operate(bed, &format!("drain {id} --leaders --no-wait"));
        await_status(bed, "the broker leads nothing", |status| {
            broker(status, id)["leads"] == 0
        });
    }
    assert_eq!(bed.leader(SMALL_TOPIC, 0), new);
}
