//! Measures how long a full disk interrupts the partitions that its broker leads.

use crate::cluster::bed::Disks;
use crate::cluster::clients::own::now_us;
use crate::cluster::operator::{self, await_status, broker, note, settle};
use crate::cluster::run::{Clients, TOPIC, await_records, run};
use crate::cluster::waits::Waits;

#[test]
fn a_full_disk_causes_no_error_and_no_long_wait() {
    let waits = Waits::limited(Clients::Own);
    let mut bed = operator::start(3, 3, Disks::Own);
    let mut begun_us = 0;
    let history = run(&mut bed, Clients::Own, |bed| {
        settle(bed);
        let at = bed.leader(TOPIC, 0);
        let id = bed.id(at);
        begun_us = now_us();
        bed.fill_disk(at);
        note(&format!("the disk of broker {id} is full"));
        await_status(bed, "the full broker leads nothing", |status| {
            broker(status, id)["state"] == "disk_full" && broker(status, id)["leads"] == 0
        });
        await_records(bed);
        note("it gets free space");
        bed.heal();
        settle(bed);
    });
    waits.judge(&history, begun_us);
}
