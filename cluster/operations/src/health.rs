//! Whether the cluster is healthy, and whether one of its brokers may stop now.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use klamm_metadata::{BalanceMode, DUTIES_LEVEL, ResourceKind};
use klamm_model::BrokerId;

use crate::cluster::{Broker, Cluster, Partition};
use crate::progress::Progress;
use crate::reason::{Code, Reason};
use crate::report::{Alarm, Condition};
use crate::snapshot::{Presence, Snapshot};
use crate::words::{self, by_number, count, list};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Severity {
    /// Makes the cluster unhealthy.
    Problem,
    /// Appears in the status, but needs no immediate action.
    Note,
}

/// Everything that is wrong with the cluster, the worst first.
pub(crate) fn problems(cluster: &Cluster<'_>, progress: &Progress<'_>) -> Vec<Reason> {
    let brokers = || cluster.brokers.values();
    let mut reasons = outages_of(cluster);
    reasons.extend(brokers().filter_map(|broker| away(cluster, broker)));
    reasons.extend(alarms(cluster, Severity::Problem));
    reasons.extend(shared_addresses(cluster, Severity::Problem));
    let unexplained = brokers().filter(|broker| !broker.has_alarm(Code::Recovery));
    reasons.extend(unexplained.filter_map(not_ready));
    reasons.extend(brokers().filter_map(|broker| bad_disk(cluster, broker)));
    reasons.extend(single_voter(cluster));
    reasons.extend(under_replicated(cluster));
    reasons.extend(waiting_moves(cluster, progress));
    reasons
}

/// The problems that clients notice: the metadata cannot change, or partitions have no leader.
/// These need no reports.
pub fn outages(snapshot: &Snapshot) -> Vec<Reason> {
    outages_of(&Cluster::of(snapshot))
}

fn outages_of(cluster: &Cluster<'_>) -> Vec<Reason> {
    no_controller(cluster)
        .into_iter()
        .chain(leaderless(cluster))
        .collect()
}

/// Facts that need attention some day, but no action now.
pub(crate) fn notes(cluster: &Cluster<'_>) -> Vec<Reason> {
    let snapshot = cluster.snapshot;
    let newest = snapshot.image.brokers().map(|broker| broker.version).max();
    let outdated = cluster.ids(|broker| Some(broker.image.version) < newest);
    let outdated = (!outdated.is_empty()).then(|| {
        let verb = by_number(outdated.len(), "runs", "run");
        let brokers = words::brokers(&outdated);
        let text = format!("{brokers} {verb} an older version of Klamm than the others");
        Reason::new(Code::BrokerOutdated, text)
    });
    let pending = snapshot.upgraded_for.map(|time| {
        let text = format!(
            "all brokers have been upgraded for {}: `klamm cluster version --finalize` enables the new features, and rules out a downgrade",
            words::time(time)
        );
        with_age(cluster, Reason::new(Code::NotFinalized, text), time)
    });
    let is_kept = |id: &&BrokerId| cluster.is_draining(**id);
    let votes = snapshot.voters.iter().filter(is_kept).map(|id| {
        let text = format!(
            "broker {} keeps its vote on the metadata until enough other brokers are reachable and have caught up",
            id.0
        );
        Reason::new(Code::VoteNeeded, text)
    });
    let notes = outdated.into_iter().chain(pending).chain(votes);
    let notes = notes.chain(two_replicas(cluster));
    let notes = notes.chain(shared_machines(cluster));
    let notes = notes.chain(shared_addresses(cluster, Severity::Note));
    notes.chain(alarms(cluster, Severity::Note)).collect()
}

/// The problems or the notes that brokers report about themselves.
fn alarms(cluster: &Cluster<'_>, severity: Severity) -> Vec<Reason> {
    let wants_problems = severity == Severity::Problem;
    let mut merged: Vec<(&Alarm, Vec<BrokerId>)> = Vec::new();
    for broker in cluster.brokers.values() {
        for alarm in broker
            .alarms()
            .filter(|alarm| alarm.is_problem == wants_problems)
        {
            match merged.iter_mut().find(|(known, _)| *known == alarm) {
                Some((_, ids)) => ids.push(broker.id),
                None => merged.push((alarm, vec![broker.id])),
            }
        }
    }
    let reason = |(alarm, ids): (&Alarm, Vec<_>)| {
        let text = format!("{}: {}", words::brokers(&ids), alarm.text);
        Reason::new(alarm.code, text)
    };
    merged.into_iter().map(reason).collect()
}

/// The addresses that several running brokers give their clients, which then reach only one of them.
/// That is a problem if one of these brokers has no other address, and else a note: a listener may be
/// meant for the broker's own machine.
fn shared_addresses(cluster: &Cluster<'_>, severity: Severity) -> Vec<Reason> {
    let wants_problems = severity == Severity::Problem;
    let addresses = |id: &BrokerId| {
        let listeners = cluster.brokers[id].image.listeners.iter();
        listeners.map(|listener| (listener.host.as_str(), listener.port))
    };
    let mut advertisers: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for id in cluster.ids(Broker::is_reachable) {
        for address in addresses(&id) {
            advertisers.entry(address).or_default().insert(id);
        }
    }
    advertisers.retain(|_, ids| ids.len() > 1);
    let has_no_own_address = |id| addresses(id).all(|address| advertisers.contains_key(&address));
    let shared = advertisers.iter();
    let shared = shared.filter(|(_, ids)| ids.iter().any(has_no_own_address) == wants_problems);
    let reasons = shared.map(|((host, port), ids)| {
        let text = format!(
            "{} tell clients to connect to {host}:{port}: give each its own address in advertised.listeners",
            words::brokers(&Vec::from_iter(ids.iter().copied())),
        );
        Reason::new(Code::SharedAddress, text)
    });
    reasons.collect()
}

/// Reports topics with two replicas. A majority of two needs both, so they are down twice as often as
/// topics with one replica. Operators may not expect that: in Kafka, such topics survive the loss of a
/// broker, and MirrorMaker creates them by default.
fn two_replicas(cluster: &Cluster<'_>) -> Option<Reason> {
    let pairs = cluster.partitions.iter();
    let pairs = pairs.filter(|partition| partition.image.target().count() == 2);
    let mut topics: Vec<_> = pairs.map(|partition| &partition.topic.name).collect();
    topics.dedup();
    topics.sort_by_key(|name| name.is_internal());
    let first = match cluster
        .ids(|broker| !cluster.must_be_emptied(broker.id))
        .len()
    {
        ..3 => "add a third broker, then ",
        _ => "",
    };
    let text = format!(
        "{} with two replicas {} while either broker is down ({}): {first}run `klamm reassign --from-factor 2 --factor 3`",
        count(topics.len(), "topic"),
        by_number(topics.len(), "stops", "stop"),
        list(&topics),
    );
    (!topics.is_empty()).then(|| Reason::new(Code::TwoReplicas, text))
}

/// The groups whose majority depends on one machine although they have several members. A cluster
/// on a single machine is not meant to survive its loss.
fn shared_machines(cluster: &Cluster<'_>) -> Option<Reason> {
    let machines = cluster.machine_count(cluster.ids(|broker| !cluster.must_be_emptied(broker.id)));
    if machines < 2 {
        return None;
    }
    let mut crowded = BTreeSet::new();
    let mut depends_on_one_machine = |members: &[BrokerId]| {
        let sites = || members.iter().map(|id| cluster.site(*id));
        let machine = sites().find_map(|site| {
            let count = site.crowding(sites()).machine;
            site.machine
                .filter(|_| count > 1 && 2 * count >= members.len())
        });
        crowded.extend(machine);
        machine.is_some()
    };
    let partitions = cluster.partitions.iter();
    let partitions: Vec<_> = partitions
        .filter(|partition| depends_on_one_machine(&partition.target()))
        .collect();
    let mut exposed = Vec::new();
    if depends_on_one_machine(&cluster.snapshot.voters) {
        exposed.push("the metadata".to_owned());
    }
    if !partitions.is_empty() {
        let counted = count(partitions.len(), "partition");
        exposed.push(format!("{counted} ({})", names(&partitions)));
    }
    let advice = match machines {
        2 => "add a third machine",
        _ => "`klamm cluster balance` spreads replicas, if racks and disks allow it",
    };
    let text = format!(
        "{} would stop if one machine failed ({}): {advice}",
        exposed.join(" and "),
        list(crowded),
    );
    (!exposed.is_empty()).then(|| Reason::new(Code::SharedMachine, text))
}

fn with_age(cluster: &Cluster<'_>, reason: Reason, ago: Duration) -> Reason {
    let millis = i64::try_from(ago.as_millis()).unwrap_or(0);
    let since = Some(cluster.snapshot.now.plus_millis(-millis));
    Reason { since, ..reason }
}

/// Reports a cluster that still has only the voter with which it was founded, and so would not survive the
/// loss of that broker.
fn single_voter(cluster: &Cluster<'_>) -> Option<Reason> {
    let [voter] = cluster.snapshot.voters[..] else {
        return None;
    };
    let eligible = cluster.ids(|broker| cluster.is_reachable(broker.id) && !broker.duty.drains());
    (eligible.len().min(cluster.rules().voters_max) >= 3).then(|| {
        let text = format!(
            "only broker {} votes on the metadata: wait until the others have caught up",
            voter.0
        );
        Reason::new(Code::VoteNeeded, text)
    })
}

fn has_metadata_majority(cluster: &Cluster<'_>) -> bool {
    let voters = &cluster.snapshot.voters;
    2 * voters
        .iter()
        .filter(|id| cluster.is_reachable(**id))
        .count()
        > voters.len()
}

fn no_controller(cluster: &Cluster<'_>) -> Option<Reason> {
    let voters = &cluster.snapshot.voters;
    let away = voters.iter().filter(|id| !cluster.is_reachable(**id));
    let away: Vec<_> = away.copied().collect();
    let text = match has_metadata_majority(cluster) {
        false => format!(
            "the metadata cannot change, because only {} of {} can be reached: start {}; only if they are lost for good, use `klamm cluster force-election`",
            voters.len() - away.len(),
            count(voters.len(), "voter"),
            words::brokers(&away),
        ),
        true if cluster.snapshot.controller.is_some() => return None,
        true if away.is_empty() => "there is no controller: the voters are electing one".to_owned(),
        true => format!(
            "there is no controller: the voters are electing one; if that lasts, one of them has lost power or files, and waits for all others: start {}; only if they are lost for good, use `klamm cluster force-election`",
            words::brokers(&away),
        ),
    };
    Some(Reason::new(Code::NoController, text))
}

fn leaderless(cluster: &Cluster<'_>) -> Option<Reason> {
    let partitions = cluster.partitions.iter();
    // A leader behind a broken link is unknown here, but serves clients. The link is reported separately.
    let cut_off = &cluster.snapshot.cut_off;
    let may_be_led = |partition: &Partition<'_>| {
        let holders = || partition.image.broker_ids();
        let running = holders().filter(|id| cluster.is_reachable(*id) || cut_off.contains(id));
        holders().any(|id| cut_off.contains(&id)) && 2 * running.count() > holders().count()
    };
    let is_leaderless =
        |partition: &&Partition<'_>| partition.leader.is_none() && !may_be_led(partition);
    let partitions: Vec<_> = partitions.filter(is_leaderless).collect();
    if partitions.is_empty() {
        return None;
    }
    let advice = leaderless_advice(cluster, &partitions);
    let text = format!(
        "{} no leader ({}): {advice}",
        partitions_have(&partitions),
        names(&partitions)
    );
    Some(Reason::new(Code::NoLeader, text))
}

fn leaderless_advice(cluster: &Cluster<'_>, partitions: &[&Partition<'_>]) -> String {
    let holders = partitions
        .iter()
        .flat_map(|partition| partition.image.broker_ids());
    let away = holders.filter(|id| !cluster.is_reachable(*id) && cluster.brokers.contains_key(id));
    let away = Vec::from_iter(away.collect::<BTreeSet<_>>());
    let has_removed = partitions
        .iter()
        .flat_map(|partition| partition.image.broker_ids())
        .any(|id| !cluster.brokers.contains_key(&id));
    let has_reached_majority = |partition: &&Partition<'_>| {
        let holders = || partition.image.broker_ids();
        2 * holders().filter(|id| cluster.is_reachable(*id)).count() > holders().count()
    };
    match away.is_empty() {
        true if has_removed => {
            "their replicas were on removed brokers, see `klamm cluster force-election`".to_owned()
        }
        true => "if that lasts, the logs of their brokers say why".to_owned(),
        false
            if partitions.iter().any(has_reached_majority)
                && cluster.snapshot.controller.is_some() =>
        {
            format!(
                "start {}; if that is impossible and this lasts, a replica has lost power or files: hold an unclean election with `klamm topic elect-leaders --unclean`",
                words::brokers(&away)
            )
        }
        false => format!("start {}", words::brokers(&away)),
    }
}

/// `1 partition has`, or `2 partitions have`.
fn partitions_have(partitions: &[&Partition<'_>]) -> String {
    let verb = by_number(partitions.len(), "has", "have");
    format!("{} {verb}", count(partitions.len(), "partition"))
}

/// Lists partitions, those of Kafka's internal topics last: they mean little to an operator.
pub(crate) fn names(partitions: &[&Partition<'_>]) -> String {
    let mut partitions = partitions.to_vec();
    partitions.sort_by_key(|partition| partition.topic.name.is_internal());
    list(partitions.into_iter().map(Partition::name))
}

fn away(cluster: &Cluster<'_>, broker: &Broker<'_>) -> Option<Reason> {
    if cluster.snapshot.cut_off.contains(&broker.id) {
        return None;
    }
    let time = broker.away_for()?;
    let id = broker.id.0;
    let outlook = rebuild_outlook(cluster, broker, time);
    let text = format!(
        "broker {id} has been away for {}: {outlook}",
        words::time(time)
    );
    Some(with_age(cluster, Reason::new(Code::BrokerAway, text), time))
}

/// Says whether and when the replicas of an unreachable broker are rebuilt, and advises the operator.
fn rebuild_outlook(cluster: &Cluster<'_>, broker: &Broker<'_>, away_for: Duration) -> String {
    let id = broker.id.0;
    let rules = cluster.rules();
    let replicas = cluster.held_by(broker.id).count();
    let held = count(replicas, "replica");
    let dead_after = rules.dead_after.filter(|_| rules.mode != BalanceMode::Off);
    let remove = format!("if it is lost for good, `klamm cluster remove {id} --dead`");
    // Only a leader can send a copy, and only to a broker that has none.
    let can_move = |partition: &&Partition<'_>| {
        let mut others = cluster
            .brokers
            .values()
            .filter(|other| other.id != broker.id);
        let is_free =
            |other: &Broker<'_>| other.has_share() && !partition.original().contains(&other.id);
        partition.leader.is_some() && others.any(is_free)
    };
    let movable = cluster.held_by(broker.id).filter(can_move).count();
    let rebuilt = match movable < replicas {
        true => format!("{movable} of its {held}"),
        false => format!("its {held}"),
    };
    match dead_after {
        // Both a removal and a rebuild need a controller.
        _ if !has_metadata_majority(cluster) => format!("it holds {held}; start it"),
        _ if replicas == 0 => format!("it holds nothing; start it, or `klamm cluster remove {id}`"),
        _ if broker.is_lost && movable > 0 => format!("rebuilding {rebuilt} on other brokers"),
        _ if cluster.has_outage => {
            format!("so many brokers are away that its {held} will not be rebuilt; {remove}")
        }
        _ if movable == 0
            && cluster
                .held_by(broker.id)
                .any(|partition| partition.leader.is_some()) =>
        {
            format!("no other broker can take its {held}; start it, or add a broker")
        }
        Some(limit) if movable > 0 => {
            let left = words::time(limit.saturating_sub(away_for));
            format!("{rebuilt} will be rebuilt on other brokers in {left}, unless it returns")
        }
        _ => format!("it holds {held}; start it or, {remove}"),
    }
}

/// Reports a reachable broker that is not ready. One whose version sends no reports is ignored, because
/// that is normal during an upgrade.
fn not_ready(broker: &Broker<'_>) -> Option<Reason> {
    let (code, state) = match broker.report().map(|report| report.condition) {
        None if !broker.is_reachable() || broker.image.version < DUTIES_LEVEL => return None,
        None => (Code::NotReported, "is reachable, but does not answer"),
        Some(Condition::Starting) => (Code::NotReported, "is starting"),
        Some(Condition::CatchingUp) => (Code::BrokerNotReady, "is catching up"),
        Some(Condition::Stopping) => (Code::BrokerNotReady, "is stopping"),
        Some(Condition::Ready | Condition::DiskFull | Condition::DiskFailed) => return None,
    };
    let text = format!("broker {} {state}: wait, or read its log", broker.id.0);
    Some(Reason::new(code, text))
}

/// Above this share of used space, a broker is about to give up its leaderships.
const NEARLY_FULL_PERCENT: u64 = 90;

fn bad_disk(cluster: &Cluster<'_>, broker: &Broker<'_>) -> Option<Reason> {
    let report = broker.report()?;
    let id = broker.id.0;
    let percent = 100 * report.used_bytes() / report.total_bytes.max(1);
    let limit = NEARLY_FULL_PERCENT.max(cluster.rules().disk_percent.into());
    let advice = "grow it, add a broker, or shorten the retention";
    let text = match report.condition {
        Condition::DiskFailed => format!(
            "a disk of broker {id} has failed: replace the broker, with `klamm cluster drain {id} --remove`"
        ),
        Condition::DiskFull => format!("a disk of broker {id} is full: {advice}"),
        _ if percent >= limit => format!("the disk of broker {id} is {percent} % full: {advice}"),
        _ => return None,
    };
    Some(Reason::new(Code::Disk, text))
}

/// Reports replicas that are out of sync. Those that a reassignment adds do not count, because the
/// partition is as safe as before.
fn under_replicated(cluster: &Cluster<'_>) -> Option<Reason> {
    let mut lagging = BTreeSet::new();
    let mut partitions = Vec::new();
    for partition in cluster
        .partitions
        .iter()
        .filter(|partition| partition.leader.is_some())
    {
        let original = partition.original();
        if partition.in_sync.len() < original.len().min(partition.image.target().count()) {
            let behind = original.into_iter();
            lagging.extend(behind.filter(|id| !partition.in_sync.contains(id)));
            partitions.push(partition);
        }
    }
    let text = format!(
        "{} replicas that are not in sync, on {} ({})",
        partitions_have(&partitions),
        words::brokers(&Vec::from_iter(lagging)),
        names(&partitions),
    );
    (!partitions.is_empty()).then(|| Reason::new(Code::UnderReplicated, text))
}

fn waiting_moves(cluster: &Cluster<'_>, progress: &Progress<'_>) -> Vec<Reason> {
    let mut by_cause: BTreeMap<&str, Vec<&Partition<'_>>> = BTreeMap::new();
    for (position, cause) in &progress.waiting {
        let partitions = by_cause.entry(cause).or_default();
        partitions.push(&cluster.partitions[*position]);
    }
    let reason = |(cause, partitions): (&str, Vec<_>)| {
        let text = format!("{} cannot move: {cause}", names(&partitions));
        Reason::new(Code::MovesWait, text)
    };
    by_cause.into_iter().map(reason).collect()
}

/// Returns the reasons why a broker should not stop now.
///
/// Some partitions, or the metadata, may have so few replicas that they pause whenever this broker stops.
/// Waiting does not help there, so `accepts_pause` ignores them.
pub(crate) fn obstacles_to_stop(
    cluster: &Cluster<'_>,
    id: BrokerId,
    accepts_pause: bool,
) -> Vec<Reason> {
    let mut reasons = Vec::new();
    for other in cluster.brokers.values().filter(|other| other.id != id) {
        reasons.extend(not_ready(other).or_else(|| just_started(cluster, other)));
        reasons.extend(cannot_take_over(cluster, other, id));
    }
    let voters = &cluster.snapshot.voters;
    let left = voters.iter().filter(|voter| **voter != id);
    let left = left.filter(|voter| cluster.is_reachable(**voter)).count();
    let is_vote_needed = voters.contains(&id) && left <= voters.len() / 2;
    if is_vote_needed && voters.len() >= 3 {
        let text = "the metadata would lose its majority: start the other voters first";
        reasons.push(Reason::new(Code::VoteNeeded, text));
    }
    let DependentPartitions {
        permanent,
        until_caught_up,
    } = dependent_partitions(cluster, id);
    if !until_caught_up.is_empty() {
        let text = format!(
            "{} would have too few replicas in sync ({}): wait until the others have caught up",
            count(until_caught_up.len(), "partition"),
            names(&until_caught_up),
        );
        reasons.push(Reason::new(Code::ReplicaNeeded, text));
    }
    let mut paused: Vec<_> = permanent
        .iter()
        .map(|partition| partition.name().to_string())
        .collect();
    if is_vote_needed && voters.len() < 3 {
        paused.insert(0, "the metadata".to_owned());
    }
    if !paused.is_empty() && !accepts_pause {
        let text = format!(
            "{} would pause while broker {} is down: add replicas, or use --accept-pause",
            list(paused),
            id.0,
        );
        reasons.push(Reason::new(Code::Pause, text));
    }
    reasons
}

/// Why a broker that counts as in sync may still be unable to take the place of the one that stops.
fn cannot_take_over(
    cluster: &Cluster<'_>,
    other: &Broker<'_>,
    stopping: BrokerId,
) -> Option<Reason> {
    // Stopping one end of a broken link takes nothing away, and may be the cure.
    let is_end_of_link = cluster
        .brokers
        .get(&stopping)
        .is_some_and(|broker| broker.has_alarm(Code::Network));
    let alarm = other.alarms().find(|alarm| match alarm.code {
        Code::Network => !is_end_of_link,
        _ => alarm.is_withdrawal(),
    })?;
    let text = format!("broker {}: {}", other.id.0, alarm.text);
    Some(Reason::new(alarm.code, text))
}

fn just_started(cluster: &Cluster<'_>, broker: &Broker<'_>) -> Option<Reason> {
    let Presence::Reached { up_for, .. } = broker.presence else {
        return None;
    };
    let left = cluster.rules().settled_after.checked_sub(*up_for)?;
    let text = format!(
        "broker {} has just started, and clients may still avoid it: wait {} s",
        broker.id.0,
        left.as_secs() + 1,
    );
    Some(Reason::new(Code::BrokerNotReady, text))
}

/// The partitions that would stop accepting records without a certain broker.
#[derive(Default)]
struct DependentPartitions<'a> {
    /// These need all their replicas, even when all are in sync.
    permanent: Vec<&'a Partition<'a>>,
    /// These need the broker only until their other replicas are in sync.
    until_caught_up: Vec<&'a Partition<'a>>,
}

fn dependent_partitions<'a>(cluster: &'a Cluster<'a>, id: BrokerId) -> DependentPartitions<'a> {
    let mut dependent = DependentPartitions::default();
    let same_topic = |a: &Partition<'_>, b: &Partition<'_>| a.topic.id == b.topic.id;
    for topic_partitions in cluster.partitions.chunk_by(same_topic) {
        let name = topic_partitions[0].topic.name.as_str();
        let configs = cluster.snapshot.image.configs(ResourceKind::Topic, name);
        let config = cluster.rules().topic_defaults.with(configs);
        let min_insync = usize::try_from(config.min_insync_replicas).unwrap_or(1);
        let needed =
            |replicas: &[BrokerId]| (replicas.len() / 2 + 1).max(min_insync.min(replicas.len()));
        for partition in topic_partitions
            .iter()
            .filter(|partition| may_rely_on(cluster, partition, id))
        {
            // During a reassignment, the group may consist of the old replicas or of the new ones.
            let mut groups = vec![partition.original(), partition.target()];
            groups.retain(|replicas| replicas.contains(&id));
            let is_left = |other: &&BrokerId| **other != id && partition.in_sync.contains(other);
            let left = |replicas: &[BrokerId]| replicas.iter().filter(is_left).count();
            if groups.iter().any(|group| needed(group) == group.len()) {
                dependent.permanent.push(partition);
            } else if groups.iter().any(|group| left(group) < needed(group)) {
                dependent.until_caught_up.push(partition);
            }
        }
    }
    dependent
}

/// Whether a partition may rely on a broker's replica. During an election it is unknown which replicas are
/// in sync, so any reachable one counts. A partition that cannot elect a leader has stopped already.
fn may_rely_on(cluster: &Cluster<'_>, partition: &Partition<'_>, id: BrokerId) -> bool {
    let original = partition.original();
    let reached = original.iter().filter(|id| cluster.is_reachable(**id));
    let is_electing = partition.leader.is_none() && reached.count() > original.len() / 2;
    partition.in_sync.contains(&id)
        || (is_electing && partition.is_on(id) && cluster.is_reachable(id))
}
