//! Random rounds in which brokers join, leave and fail, in a cluster of three to seven.

use std::time::Duration;

use crate::cluster::bed::{Bed, Disks};
use crate::cluster::clients::own::now_us;
use crate::cluster::clients::real::Programs;
use crate::cluster::faults::{Fault, Kind, below};
use crate::cluster::operator::{
    self, await_removal, await_status, broker, note, operate, set, settle,
};
use crate::cluster::run::{Clients, run_with_large_log};
use crate::cluster::storms::{DISRUPTIONS_NAME, number, seed};
use crate::cluster::waits::assert_no_errors;
use crate::support::Draw;

const BROKERS_MIN: usize = 3;
const BROKERS_MAX: usize = 7;
/// Number of rounds in a normal run.
const ROUNDS: u64 = 3;
/// Shorter than the longest faults, so that some brokers return while their replicas are rebuilt.
const DEAD_MS: &str = "2500";
/// The large log takes about a second, so that faults meet its copy.
const RATE: &str = "16777216";
const FAULTS: [Kind; 3] = [Fault::Kill, Fault::Pause, Fault::FillDisk];

/// What a round does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Round {
    /// A new broker joins, and the cluster is balanced.
    Join,
    /// A broker is drained and removed.
    Drain,
    /// A drain is cancelled after it has begun.
    Undrain,
    /// A broker is killed and never returns. Its replicas are rebuilt without a command.
    LoseDisk,
    /// One of [`FAULTS`].
    Fault,
}

/// `KLAMM_FAULTS` is the number of rounds, `KLAMM_SEED` the seed. The first round always loses a
/// disk, because every run must contain a repair.
#[test]
fn random_rounds_of_scaling_and_faults_lose_nothing() {
    let programs = Programs::install();
    let mut bed = operator::start(4, BROKERS_MAX, Disks::Own);
    let seed = seed();
    let rounds = number(DISRUPTIONS_NAME).unwrap_or(ROUNDS);
    println!("KLAMM_SEED={seed} {DISRUPTIONS_NAME}={rounds}");
    let draw = &mut Draw(seed);
    let mut begun_us = 0;
    let history = run_with_large_log(&mut bed, Clients::AndReal(&programs), |bed| {
        settle(bed);
        set(bed, "klamm.broker.dead.ms", DEAD_MS);
        set(bed, "klamm.move.bytes.per.second", RATE);
        begun_us = now_us();
        let mut grows = true;
        for number in 1..=rounds {
            let brokers = bed.members().len();
            grows = brokers == BROKERS_MIN || (grows && brokers < BROKERS_MAX);
            let round = match number {
                1 => Round::LoseDisk,
                _ => Round::draw(brokers, grows, draw),
            };
            note(&format!("round {number}, {brokers} brokers: {round:?}"));
            round.play(bed, draw);
            settle(bed);
        }
    });
    assert_no_errors(&history, begun_us);
}

impl Round {
    /// The cluster tends to grow to its largest size, and then to shrink to its smallest. Without a
    /// trend, 50 rounds often miss the largest.
    fn draw(brokers: usize, grows: bool, draw: &mut Draw) -> Self {
        let mut rounds = vec![Self::LoseDisk, Self::Fault, Self::Fault];
        if brokers > BROKERS_MIN {
            rounds.push(Self::Undrain);
        }
        rounds.extend([if grows { Self::Join } else { Self::Drain }; 4]);
        pick(&rounds, draw)
    }

    fn play(self, bed: &mut Bed, draw: &mut Draw) {
        let at = pick(&bed.members(), draw);
        let id = bed.id(at);
        match self {
            Self::Join => {
                bed.join(pick(&bed.spares(), draw));
                settle(bed);
                operate(bed, "balance --no-wait");
                disturb_sometimes(bed, &bed.members(), draw);
            }
            Self::Drain => {
                operate(bed, &format!("drain {id} --remove --no-wait"));
                let mut staying = bed.members();
                staying.retain(|other| *other != at);
                disturb_sometimes(bed, &staying, draw);
                await_removal(bed, at);
            }
            Self::Undrain => undrain(bed, id),
            Self::LoseDisk => lose_disk(bed, at, draw),
            Self::Fault => disturb(bed, at, draw),
        }
    }
}

fn undrain(bed: &Bed, id: i64) {
    let replicas = |status: &serde_json::Value| broker(status, id)["replicas"].as_u64();
    let before = replicas(&await_status(bed, "a broker answers", |_| true));
    operate(bed, &format!("drain {id} --no-wait"));
    await_status(bed, "a replica has left", |status| {
        replicas(status) < before || replicas(status) == Some(0)
    });
    operate(bed, &format!("undrain {id}"));
    let status = settle(bed);
    assert_eq!(broker(&status, id)["duty"], "full", "{status:#}");
}

/// Sometimes, and always if the replicas would have no other place, a new broker starts at the same
/// address with an empty disk.
fn lose_disk(bed: &mut Bed, at: usize, draw: &mut Draw) {
    let id = bed.id(at);
    bed.abandon(at);
    bed.wipe(at);
    if draw.below(3) == 0 || bed.members().len() < BROKERS_MIN {
        note("a new broker takes its address");
        bed.join(at);
    }
    await_status(bed, "the lost replicas are rebuilt", |status| {
        broker(status, id)["state"] == "lost" && broker(status, id)["replicas"] == 0
    });
    // Only operators remove brokers. Without `--dead`, that is rejected unless the broker is empty.
    operate(bed, &format!("remove {id}"));
}

/// Every second change meets a fault on one of these hosts.
fn disturb_sometimes(bed: &mut Bed, hosts: &[usize], draw: &mut Draw) {
    if draw.below(2) == 0 {
        disturb(bed, pick(hosts, draw), draw);
    }
}

fn disturb(bed: &mut Bed, at: usize, draw: &mut Draw) {
    let fault = pick(&FAULTS, draw)(at);
    let lasts = Duration::from_millis(200 + draw.below(4_800));
    note(&format!("{fault:?}, broker {}, for {lasts:?}", bed.id(at)));
    fault.inject(bed);
    std::thread::sleep(lasts);
    bed.heal();
}

fn pick<T: Copy>(choices: &[T], draw: &mut Draw) -> T {
    choices[below(draw, choices.len())]
}
