//! Restarts all brokers, one after another: clients get no errors and wait only briefly.

use std::time::Duration;

use crate::cluster::bed::{Bed, Disks};
use crate::cluster::clients::own::now_us;
use crate::cluster::clients::real::Programs;
use crate::cluster::run::{Clients, PARTITIONS, TOPIC, run};
use crate::cluster::waits::Waits;

/// The pause between two restarts.
const CALM: Duration = Duration::from_secs(2);

#[test]
fn a_rolling_restart_causes_no_error_and_no_long_wait() {
    restart_all(Clients::Own);
}

#[test]
fn a_rolling_restart_causes_no_error_in_real_clients() {
    restart_all(Clients::AndReal(&Programs::install()));
}

fn restart_all(clients: Clients<'_>) {
    let waits = Waits::limited(clients);
    let mut bed = Bed::start(Disks::Shared, &[]);
    let mut begun_us = 0;
    let history = run(&mut bed, clients, |bed| {
        begun_us = now_us();
        for at in 0..bed.size() {
            std::thread::sleep(CALM);
            println!("{} broker {at} is asked to stop", now_us());
            bed.stop(at);
            println!("{} it has stopped, and is started", now_us());
            bed.start_all();
            println!("{} it is ready", now_us());
            bed.all_led(TOPIC, PARTITIONS);
        }
        std::thread::sleep(CALM);
    });
    waits.judge(&history, begun_us);
}
