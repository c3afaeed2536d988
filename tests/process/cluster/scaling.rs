//! Grows a cluster from three brokers to five, shrinks it again, and replaces all its founders.

use crate::cluster::bed::{Bed, Disks};
use crate::cluster::clients::own::now_us;
use crate::cluster::clients::real::Programs;
use crate::cluster::operator::{
    self, Operation, await_removal, broker, note, operate, settle, waiting,
};
use crate::cluster::run::{Clients, run_with_large_log};
use crate::cluster::waits::Waits;

const FOUNDERS: usize = 3;

#[test]
fn scaling_out_and_in_causes_no_error_and_no_long_wait() {
    scale(Clients::Own);
}

#[test]
fn scaling_out_and_in_causes_no_error_in_real_clients() {
    scale(Clients::AndReal(&Programs::install()));
}

fn scale(clients: Clients<'_>) {
    let waits = Waits::limited(clients);
    let mut bed = operator::start(FOUNDERS, 2 * FOUNDERS, Disks::Shared);
    let mut begun_us = 0;
    let history = run_with_large_log(&mut bed, clients, |bed| {
        settle(bed);
        begun_us = now_us();
        grow(bed, [3, 4]);
        remove_at_once(bed, &[0, 1]);
        bed.join(5);
        settle(bed);
        remove_at_once(bed, &[2]);
        restart_with_old_seeds(bed);
    });
    waits.judge(&history, begun_us);
}

fn grow(bed: &mut Bed, hosts: [usize; 2]) {
    note("two brokers join");
    hosts.into_iter().for_each(|at| bed.join(at));
    settle(bed);
    operate(bed, &format!("balance {}", waiting()));
    let status = settle(bed);
    for at in hosts {
        let replicas = broker(&status, bed.id(at))["replicas"].as_u64();
        assert!(replicas > Some(0), "host {at} has no share: {status:#}");
    }
}

fn remove_at_once(bed: &mut Bed, hosts: &[usize]) {
    let words = |at: usize| format!("drain {} --remove {}", bed.id(at), waiting());
    let drains = hosts.iter().map(|at| Operation::start(bed, &words(*at)));
    let drains: Vec<_> = drains.collect();
    drains.into_iter().for_each(|drain| drain.succeeds(bed));
    hosts.iter().for_each(|at| await_removal(bed, *at));
    settle(bed);
}

/// Nobody has updated `klamm.seed.brokers`, and none of the brokers in it is left.
fn restart_with_old_seeds(bed: &mut Bed) {
    bed.limit_seeds(FOUNDERS);
    for at in bed.members() {
        operate(
            bed,
            &format!("health --before-stop {} {}", bed.id(at), waiting()),
        );
        bed.stop(at);
        bed.start_all();
    }
    settle(bed);
}
