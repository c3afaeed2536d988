//! Kills a broker in each phase of a drain. The drain has to finish without another command.
//!
//! Each drain replaces one of three brokers by a fourth, empty one. So the draining broker always
//! has a vote and a replica of everything, and the receiver of all of it is known in advance.

use serde_json::Value;

use crate::cluster::bed::{Bed, Disks};
use crate::cluster::clients::own::now_us;
use crate::cluster::clients::real::Programs;
use crate::cluster::operator::{
    self, await_removal, await_status, broker, note, operate, set, settle,
};
use crate::cluster::run::{Clients, LARGE_BYTES, run_with_large_log};
use crate::cluster::storms::{DISRUPTIONS_NAME, number, seed};
use crate::cluster::waits::assert_no_errors;

const RATE_NAME: &str = "klamm.move.bytes.per.second";
/// Stretches the copy of the large log to 17 s, so that the drain cannot end before the kill.
const SLOW_RATE: &str = "1048576";
const NO_LIMIT: &str = "-1";

/// The moment of a kill: the first status that shows this.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// The command has been accepted.
    DutySet,
    /// The broker leads fewer partitions than before.
    LeadersMoving,
    /// The voters on the metadata have changed.
    VoteMoving,
    /// A part of the large log has been copied.
    CopyRunning,
    /// Nothing is left to copy.
    BeforeRemoval,
}

const PHASES: [Phase; 5] = [
    Phase::DutySet,
    Phase::LeadersMoving,
    Phase::VoteMoving,
    Phase::CopyRunning,
    Phase::BeforeRemoval,
];

/// The broker that is killed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Victim {
    Draining,
    Receiver,
    Controller,
}

const VICTIMS: [Victim; 3] = [Victim::Draining, Victim::Receiver, Victim::Controller];

/// A normal run has one victim in each phase, chosen by `KLAMM_SEED`. With `KLAMM_FAULTS`, each
/// phase has all three.
#[test]
fn a_drain_survives_a_kill_in_every_phase() {
    let programs = Programs::install();
    let mut bed = operator::start(3, 5, Disks::Shared);
    let seed = seed();
    println!("KLAMM_SEED={seed}");
    let passes = number(DISRUPTIONS_NAME).map_or(1, |_| VICTIMS.len());
    let first = usize::try_from(seed % 3).expect("small");
    let mut begun_us = 0;
    let history = run_with_large_log(&mut bed, Clients::AndReal(&programs), |bed| {
        begun_us = now_us();
        for pass in 0..passes {
            let victims = VICTIMS.into_iter().cycle().skip(first + pass);
            for (phase, victim) in PHASES.into_iter().zip(victims) {
                replace_a_broker(bed, phase, victim);
            }
        }
        settle(bed);
    });
    assert_no_errors(&history, begun_us);
}

fn replace_a_broker(bed: &mut Bed, phase: Phase, victim: Victim) {
    let receiver = bed.spares()[0];
    bed.join(receiver);
    let is_slow = phase != Phase::BeforeRemoval;
    set(bed, RATE_NAME, if is_slow { SLOW_RATE } else { NO_LIMIT });
    let before = settle(bed);
    let draining = to_drain(bed, &before, receiver, victim);
    let id = bed.id(draining);
    operate(bed, &format!("drain {id} --remove --no-wait"));
    let has_begun =
        |status: &Value| phase.has_begun(&before, status, id) && !status["controller"].is_null();
    let status = match phase {
        // While a status is collected, the leaders would move already.
        Phase::DutySet => before.clone(),
        _ => await_status(bed, &format!("{phase:?}"), has_begun),
    };
    let killed = match victim {
        Victim::Draining => draining,
        Victim::Receiver => receiver,
        Victim::Controller => {
            let controller = status["controller"].as_i64();
            controller
                .and_then(|id| bed.host_of(id))
                .expect("it is a member")
        }
    };
    bed.kill(killed);
    let killed_id = bed.id(killed);
    note(&format!(
        "{phase:?}: killed {victim:?}, broker {killed_id}, at {}",
        progress(&status, id)
    ));
    // Otherwise the others might not notice more than a new connection.
    await_status(bed, "the killed broker is missed", |status| {
        let state = &broker(status, killed_id)["state"];
        state.is_null() || state == "away" || state == "lost"
    });
    set(bed, RATE_NAME, NO_LIMIT);
    bed.launch(killed);
    await_removal(bed, draining);
}

/// The broker with the most leaderships, so that there are some to move. If the controller is to be
/// killed, another one is preferred, or the two victims would often be the same.
fn to_drain(bed: &Bed, status: &Value, receiver: usize, victim: Victim) -> usize {
    let rank = |at: &usize| {
        let id = bed.id(*at);
        let leads = broker(status, id)["leads"].as_u64();
        let is_spared = victim == Victim::Controller && status["controller"] == id;
        (leads > Some(0), !is_spared, leads)
    };
    let candidates = bed.members().into_iter().filter(|at| *at != receiver);
    candidates.max_by_key(rank).expect("there are three")
}

impl Phase {
    /// Whether the drain of a broker has reached this phase. A short phase may be over already:
    /// insisting on it would make the test depend on the speed of the machine.
    fn has_begun(self, before: &Value, status: &Value, id: i64) -> bool {
        let now = broker(status, id);
        let count = |broker: &Value, name: &str| broker[name].as_u64().unwrap_or(0);
        // Nothing is left of a drain that the asked broker has not heard of.
        let is_known = now.is_null() || now["duty"] == "leaves";
        is_known
            && match self {
                Self::DutySet => true,
                Self::LeadersMoving => count(now, "leads") < count(broker(before, id), "leads"),
                Self::VoteMoving => status["votes"]["voters"] != before["votes"]["voters"],
                Self::CopyRunning => count(now, "bytes_left") < LARGE_BYTES as u64,
                Self::BeforeRemoval => count(now, "bytes_left") == 0,
            }
    }
}

/// What a status says about a drain, in one line.
fn progress(status: &Value, id: i64) -> String {
    let fields = ["state", "leads", "votes", "replicas_left", "bytes_left"];
    let fields = fields.map(|name| format!("{name}={}", broker(status, id)[name]));
    fields.join(" ")
}
