//! The faults that only this broker can notice, for `klamm cluster status`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use klamm_archive::status;
use klamm_data_plane::shard::withdrawal::Cause;
use klamm_data_plane::shard::{Shard, lost_cluster};
use klamm_model::BrokerId;
use klamm_operations::{Alarm, Code, words};

use super::Operations;

/// A broker usually applies a change of the metadata within milliseconds.
const METADATA_LAG_MAX: Duration = Duration::from_secs(10);

/// All current alarms of this broker.
pub(super) fn all(operations: &Operations) -> Vec<Alarm> {
    let shard = &operations.shard;
    let alarms = [
        recovery(shard),
        withheld(shard),
        lease(shard),
        metadata_lag(shard),
        archive(operations),
        drill(shard),
        relay(shard),
        clock(shard),
        damage(shard, DamageState::Open),
        damage(shard, DamageState::Final),
        log_check(operations),
        kept_records(shard),
    ];
    let certificates = operations.certificates.borrow();
    let certificates = certificates
        .iter()
        .map(|certificate| certificate.alarm(shard.clock.wall()));
    let alarms = alarms.into_iter().chain(certificates).flatten();
    let causes = shard.withdrawal_causes().into_iter();
    causes
        .filter_map(withdrawal)
        .chain(slow_links(shard))
        .chain(alarms)
        .collect()
}

fn withdrawal(cause: Cause) -> Option<Alarm> {
    let brokers = |ids: BTreeSet<BrokerId>| words::brokers(&Vec::from_iter(ids));
    Some(match cause {
        Cause::DiskHangs(path) => {
            let text = format!(
                "the disk of {} hangs, so other brokers lead where they can: check the disk, and the kernel's log",
                path.display()
            );
            problem(Code::DiskHangs, text)
        }
        Cause::Isolated => {
            let text = "most other brokers cannot be reached from here: if they are running, check the network, and ask one of them";
            problem(Code::Network, text.to_owned())
        }
        Cause::Links(broken) => {
            let text = format!(
                "the link to {} is broken, but not the one through {}: check the network and the firewalls for klamm.peer.listener",
                brokers(broken.unreached),
                brokers(broken.witnesses),
            );
            problem(Code::Network, text)
        }
        // `clock` reports this, with or without a withdrawal.
        Cause::Clock => return None,
    })
}

fn lease(shard: &Shard) -> Option<Alarm> {
    let text = match shard.may_have_forgotten_deletion() {
        true => {
            "no topic is served until there is a controller, because a topic was deleted just before this broker's start"
        }
        false => {
            "no topic is served, because most brokers are silent: start them, or `klamm cluster remove` those that are gone for good"
        }
    };
    (!shard.is_lease_valid()).then(|| problem(Code::Network, text.to_owned()))
}

/// A broker without replicas that is stuck shows in no other way, but gives its clients outdated answers.
fn metadata_lag(shard: &Shard) -> Option<Alarm> {
    let text = "the metadata lags behind that of other brokers: if that lasts, check the disks, and the link to the controller";
    let lags = shard.metadata_lag() >= METADATA_LAG_MAX;
    lags.then(|| problem(Code::BrokerNotReady, text.to_owned()))
}

/// One alarm for each broker to which the link is saturated or slow.
fn slow_links(shard: &Shard) -> impl Iterator<Item = Alarm> {
    let mut texts = BTreeMap::new();
    for (broker, round_trip) in shard.slow_round_trips() {
        let text = format!(
            "the link to broker {} is slow: an answer takes {} ms; check the network, and that broker's processor",
            broker.0,
            round_trip.as_millis(),
        );
        texts.insert(broker, text);
    }
    // A saturated link is often slow, too.
    for (broker, bytes_per_second) in shard.saturated_links() {
        let text = format!(
            "the link to broker {} is saturated, so records wait: only {} kB/s get there and onto its disks; check both, or produce less",
            broker.0,
            bytes_per_second / 1_000,
        );
        texts.insert(broker, text);
    }
    texts
        .into_values()
        .map(|text| problem(Code::SlowLink, text))
}

fn problem(code: Code, text: String) -> Alarm {
    Alarm {
        code,
        is_problem: true,
        text,
    }
}

fn note(code: Code, text: String) -> Alarm {
    Alarm {
        is_problem: false,
        ..problem(code, text)
    }
}

fn recovery(shard: &Shard) -> Option<Alarm> {
    let obstacle = lost_cluster::obstacle(shard)?;
    let text = format!("clients wait, because {obstacle}: {}", obstacle.advice());
    Some(problem(Code::Recovery, text))
}

fn withheld(shard: &Shard) -> Option<Alarm> {
    let withheld = shard.lost_cluster.withheld.borrow();
    if withheld.is_empty() {
        return None;
    }
    let text = format!(
        "the disks are a backup, and the archive has later records of {}: `klamm recover` continues from the \
         archive, `klamm recover --keep-disks --accept-loss` gives them up",
        words::list(withheld.iter().map(|partition| partition.id())),
    );
    Some(problem(Code::Recovery, text))
}

fn archive(operations: &Operations) -> Option<Alarm> {
    let archiver = &operations.archiver;
    if let Some(trouble) = &*archiver.trouble.borrow() {
        let text = format!("the archive cannot be used, so records stay on the disks: {trouble}");
        return Some(problem(Code::Archive, text));
    }
    if let Some(trouble) = archiver.list_trouble.get() {
        return Some(problem(Code::Archive, trouble.to_string()));
    }
    let failing = status::failing(archiver);
    let text = format!(
        "{} cannot be archived ({}): {}",
        words::count(failing.len(), "partition"),
        words::list(failing.iter().map(|(partition, _)| partition)),
        failing.first()?.1,
    );
    Some(problem(Code::Archive, text))
}

fn drill(shard: &Shard) -> Option<Alarm> {
    let text = "nothing is archived, because klamm.archive.lost.cluster is drill";
    let is_drill = shard.config().archive.is_drill();
    is_drill.then(|| note(Code::Archive, text.to_owned()))
}

/// Only a note: clients are served as always, and a rolling restart must not wait for the store.
fn relay(shard: &Shard) -> Option<Alarm> {
    let suspensions = shard.relay_suspensions();
    let reason = suspensions.values().next()?;
    let text = format!(
        "the relay to {} fails, so records cross zones directly, which costs more: {reason}",
        words::brokers(&Vec::from_iter(suspensions.keys().copied())),
    );
    Some(note(Code::Relay, text))
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum DamageState {
    /// An intact copy may exist, and the repair is in progress.
    Open,
    /// No intact copy was found.
    Final,
}

/// One alarm for all damaged ranges in this state.
fn damage(shard: &Shard, state: DamageState) -> Option<Alarm> {
    let is_open = state == DamageState::Open;
    let mut ranges = Vec::new();
    let mut may_exist_elsewhere = false;
    for partition in shard.all_partitions() {
        let mut damages = partition.driver().log().damages();
        damages.retain(|damage| partition.is_open_damage(damage) == is_open);
        let is_compacted = partition.config().cleanup_policy.compact
            || partition.driver().log().has_compacted_part();
        may_exist_elsewhere |= !damages.is_empty() && is_compacted && partition.holder_count() > 1;
        ranges.extend(damages.iter().map(|damage| {
            let last_offset = damage.next_offset.get() - 1;
            format!(
                "{} offsets {} to {last_offset}",
                partition.id(),
                damage.first_offset
            )
        }));
    }
    let advice = match state {
        DamageState::Open => {
            "they are being repaired; if that lasts, start the brokers that are away, or read this broker's log"
        }
        DamageState::Final if may_exist_elsewhere => {
            "no intact copy was found that fits, and consumers stop there; another replica of a compacted partition may still have the records: save them with `klamm dump`, then move the consumers past the damage"
        }
        DamageState::Final => {
            "no intact copy was found, and consumers stop there: move their offsets past the damage, or delete the records up to it"
        }
    };
    let code = if is_open { Code::Repair } else { Code::Damage };
    let text = format!("records are damaged ({}): {advice}", words::list(&ranges));
    (!ranges.is_empty()).then(|| problem(code, text))
}

fn log_check(operations: &Operations) -> Option<Alarm> {
    let unchecked = operations.repairs.unchecked_logs()?;
    let text = format!(
        "checking for damage, {} left",
        words::count(unchecked, "log")
    );
    Some(note(Code::LogCheck, text))
}

/// Reports records that a truncation has saved in a file. This is only a note: clients are served, and a
/// health check that waited would not bring the records back.
fn kept_records(shard: &Shard) -> Option<Alarm> {
    let mut files = Vec::new();
    for partition in shard.all_partitions() {
        let driver = partition.driver();
        let kept = driver.log().kept_records().iter();
        files.extend(kept.map(|path| path.display().to_string()));
    }
    let text = format!(
        "a leader lacked acknowledged records that only this broker still had: `klamm dump` reads them from {}",
        words::list(&files),
    );
    (!files.is_empty()).then(|| note(Code::RecordsCut, text))
}

/// Reports a clock that differs from the others. This is a problem if the broker has withdrawn because of
/// it, and only a note if no majority agrees on the time.
fn clock(shard: &Shard) -> Option<Alarm> {
    let lead_ms = shard.clock_lead_ms()?;
    let text = format!(
        "the clock is {} {} those of the other brokers: synchronize the clocks, for example with NTP",
        words::time(Duration::from_millis(lead_ms.unsigned_abs())),
        if lead_ms > 0 { "ahead of" } else { "behind" },
    );
    Some(match shard.withdrawal_causes().contains(&Cause::Clock) {
        true => problem(Code::Clock, text),
        false => note(Code::Clock, text),
    })
}
