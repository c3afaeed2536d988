//! Brokers and disks that come back after the cluster has moved on without them.

use serde_json::Value;

use crate::cluster::bed::{Bed, Disks};
use crate::cluster::clients::own::now_us;
use crate::cluster::clients::real::Programs;
use crate::cluster::operator::{
    self, await_everywhere, await_status, broker, items, note, operate, set, settle, waiting,
};
use crate::cluster::run::{Clients, TOPIC, run_with_large_log};
use crate::cluster::waits::assert_no_errors;
use crate::requests::{batch, produce_request};

const DEAD_NAME: &str = "klamm.broker.dead.ms";
const ALL_REPLICAS: i16 = -1;

/// The cases share one cluster, because starting the real clients takes longer than most of them.
#[test]
fn zombies_and_old_disks_do_no_harm() {
    let programs = Programs::install();
    let mut bed = operator::start(4, 6, Disks::Shared);
    let mut begun_us = 0;
    let history = run_with_large_log(&mut bed, Clients::AndReal(&programs), |bed| {
        settle(bed);
        begun_us = now_us();
        a_copied_disk_is_refused(bed);
        a_leader_that_was_removed_while_paused_exits(bed);
        bed.join(bed.spares()[0]);
        settle(bed);
        the_disk_of_a_removed_broker_is_refused(bed);
        bed.join(bed.spares()[0]);
        settle(bed);
        // Last, so that the final comparison includes the replicas on this disk.
        a_disk_whose_replicas_were_rebuilt_is_used_again(bed);
    });
    assert_no_errors(&history, begun_us);
}

fn a_copied_disk_is_refused(bed: &mut Bed) {
    let original = bed.leader(TOPIC, 0);
    let copy = bed.spares()[0];
    note("a broker starts with a copy of a leader's disk");
    bed.copy_disk(original, copy);
    // The original has to answer, or the copy would be its rightful successor.
    settle(bed);
    bed.launch(copy);
    let log = bed.await_rejection(copy);
    assert!(log.contains("is already running"), "{log}");
    bed.wipe(copy);
    let status = settle(bed);
    let address = bed.bootstrap()[original].to_string();
    assert_eq!(broker(&status, bed.id(original))["address"], address);
}

fn a_leader_that_was_removed_while_paused_exits(bed: &mut Bed) {
    let at = bed.leader(TOPIC, 0);
    let mut client = bed.client(at).expect("the broker listens");
    note("a leader is paused");
    bed.pause(at);
    remove_as_dead(bed, bed.id(at));
    // This request waits in the socket for a broker that still believes that it leads.
    let request = produce_request(TOPIC, 0, ALL_REPLICAS, &batch(&[b"for a zombie"]));
    client
        .send_produce(&request)
        .expect("the kernel accepts it");
    note("it continues");
    bed.resume();
    let answer = client.receive_produced();
    assert!(!matches!(answer, Ok(Ok(_))), "acknowledged: {answer:?}");
    let log = bed.await_rejection(at);
    assert!(log.contains("has been removed"), "{log}");
    bed.wipe(at);
}

fn the_disk_of_a_removed_broker_is_refused(bed: &mut Bed) {
    let (id, at) = detach_disk_of_a_leader(bed);
    remove_as_dead(bed, id);
    note("the disk is attached to another host");
    bed.launch(at);
    let log = bed.await_rejection(at);
    assert!(log.contains("has been removed"), "{log}");
    bed.wipe(at);
}

fn a_disk_whose_replicas_were_rebuilt_is_used_again(bed: &mut Bed) {
    set(bed, DEAD_NAME, "1000");
    let (id, at) = detach_disk_of_a_leader(bed);
    let replicas = |status: &Value| broker(status, id)["replicas"].as_u64();
    await_status(bed, "its replicas are rebuilt", |status| {
        replicas(status) == Some(0)
    });
    set(bed, DEAD_NAME, "-1");
    note("the disk is attached to another host");
    bed.join(at);
    assert_eq!(bed.id(at), id);
    assert_eq!(replicas(&settle(bed)), Some(0));
    // The broker gets all partitions back, including those of which it had outdated logs.
    let other = bed.members().into_iter().find(|other| *other != at);
    let other = bed.id(other.expect("there are four brokers"));
    operate(bed, &format!("drain {other} {}", waiting()));
    settle(bed);
    let holders = bed.holders(TOPIC, 0);
    assert!(holders.is_some_and(|holders| holders.contains(&at)));
}

/// Kills a leader and moves its disk to a spare host. Returns the broker's id and that host.
fn detach_disk_of_a_leader(bed: &mut Bed) -> (i64, usize) {
    let from = bed.leader(TOPIC, 0);
    let to = bed.spares()[0];
    let id = bed.id(from);
    note(&format!("broker {id} is killed, and its disk is detached"));
    bed.abandon(from);
    bed.swap_disks(from, to);
    (id, to)
}

fn remove_as_dead(bed: &Bed, id: i64) {
    // The controller decides whether the broker runs, so all have to miss it.
    await_everywhere(bed, "the broker is away", |status| {
        let mut reasons = items(&status["reasons"]).iter();
        let has_leaders = reasons.all(|reason| reason["code"] != "no_leader");
        broker(status, id)["state"] == "away" && has_leaders
    });
    operate(bed, &format!("remove {id} --dead {}", waiting()));
}
