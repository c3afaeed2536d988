//! The changes that would lower the bill. Each saving is calculated as if it were the only change.

use std::collections::{BTreeMap, BTreeSet};

use klamm_admin_api::cost::{Advice, CostChange, ZoneRates};

use super::relay::{self, RelayForecast};
use super::{CostModel, share, to_cents};

const ADVICE_MAX: usize = 3;
/// A smaller saving is not worth a change.
const SAVED_DOLLARS_MIN: f64 = 1.0;
/// Only the topics that save most get a command.
const COMMANDS_MAX: usize = 5;
/// The assumed size after compression. zstd shrinks generated JSON to a quarter; real data varies more.
const COMPRESSED_SHARE: f64 = 1.0 / 3.0;

/// Values by topic. `None` stands for the topics without their own counters.
type ByTopic<'a, T> = BTreeMap<Option<&'a str>, T>;

/// The bytes per second of one topic on all brokers.
#[derive(Default)]
struct TopicTotals<'a> {
    appended: f64,
    compressible: f64,
    /// Replicated directly to other zones.
    replicated: f64,
    produce: ZoneRates,
    fetch: ZoneRates,
    share_fetch: ZoneRates,
    is_compacted: bool,
    leader_racks: BTreeSet<&'a str>,
    replica_racks: f64,
}

pub(super) fn best(model: &CostModel) -> Vec<Advice> {
    let topics = totals(model);
    let mut all = vec![
        compression(model, &topics),
        client_rack(model, &topics),
        rack_aware_producers(model, &topics),
        relaying(model),
    ];
    all.retain(|advice| advice.saved_dollars >= SAVED_DOLLARS_MIN);
    all.sort_by(|left, right| right.saved_dollars.total_cmp(&left.saved_dollars));
    all.truncate(ADVICE_MAX);
    all
}

fn totals(model: &CostModel) -> ByTopic<'_, TopicTotals<'_>> {
    let mut all = ByTopic::<TopicTotals<'_>>::new();
    for broker in &model.brokers {
        for (topic, replicated) in broker.topics.iter().zip(relay::direct_bytes(broker)) {
            let sum = all.entry(topic.topic.as_deref()).or_default();
            sum.appended += topic.appended;
            sum.compressible += topic.compressible;
            sum.replicated += replicated;
            sum.produce = sum.produce + topic.clients.produce;
            sum.fetch = sum.fetch + topic.clients.fetch;
            sum.share_fetch = sum.share_fetch + topic.clients.share_fetch;
            sum.is_compacted |= topic.is_compacted;
            if let Some(spread) = topic.placement {
                sum.leader_racks.extend(broker.rack.as_deref());
                sum.replica_racks = sum.replica_racks.max(spread.racks);
            }
        }
    }
    all
}

fn compression(model: &CostModel, topics: &ByTopic<'_, TopicTotals<'_>>) -> Advice {
    let saving = saving(model, topics, |topic| {
        let crossing =
            topic.replicated + model.crossing(topic.produce + topic.fetch + topic.share_fetch);
        crossing * share(topic.compressible, topic.appended) * (1.0 - COMPRESSED_SHARE)
    });
    Advice {
        change: CostChange::Compression,
        title: "Compress the records".to_owned(),
        action: "Set compression.type=zstd in the producers. Or let the brokers compress, which saves nothing on the \
            producers' own traffic."
            .to_owned(),
        commands: commands(&saving.topics, "compression.type=zstd"),
        caveat: "Assumes that records shrink to a third, as JSON does. Encrypted or compressed values do not shrink. \
            Compression takes CPU time."
            .to_owned(),
        ..saving
    }
}

fn client_rack(model: &CostModel, topics: &ByTopic<'_, TopicTotals<'_>>) -> Advice {
    let racks = Vec::from_iter(model.racks.iter().map(String::as_str)).join(", ");
    let mut action = format!("Set client.rack in each consumer to its zone, one of: {racks}.");
    if model.brokers.iter().any(|broker| !broker.has_rack_selector) {
        action += " Restart the brokers with \
            replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector.";
    }
    Advice {
        change: CostChange::ClientRack,
        title: "Let consumers read in their own zone".to_owned(),
        action,
        caveat: "A follower serves records slightly later than the leader, and about 0.3 s later if it gets them \
            through the relay."
            .to_owned(),
        ..saving(model, topics, |topic| avoidable(model, topic.fetch, topic.replica_racks))
    }
}

fn rack_aware_producers(model: &CostModel, topics: &ByTopic<'_, TopicTotals<'_>>) -> Advice {
    let mut caveat = "Assumes records without keys: a key fixes the partition. Partitions fill unevenly unless the \
        producers are spread evenly over the zones."
        .to_owned();
    if topics.values().any(|topic| topic.produce.unknown > 0.0) {
        caveat += " Producers with an unknown zone may be doing this already.";
    }
    Advice {
        change: CostChange::RackAwareProducers,
        title: "Let producers write in their own zone".to_owned(),
        action:
            "Set partitioner.rack.aware=true and client.rack in each producer (Java 4.4 or later)."
                .to_owned(),
        caveat,
        ..saving(model, topics, |topic| match topic.is_compacted {
            // All its records have keys.
            true => 0.0,
            false => avoidable(model, topic.produce, topic.leader_racks.len() as f64),
        })
    }
}

/// The bytes per second that would stay in their zone if clients chose among brokers in so many racks. Clients in the
/// other racks still cross.
fn avoidable(model: &CostModel, rates: ZoneRates, racks: f64) -> f64 {
    if racks <= 1.0 {
        return 0.0;
    }
    let unserved_share = 1.0 - share(racks, model.racks.len() as f64);
    (model.crossing(rates) - rates.total() * unserved_share).max(0.0)
}

/// Suggests `spare` first, although `all` saves more: with `all`, a producer that does not batch slows to a crawl.
fn relaying(model: &CostModel) -> Advice {
    const LATENCY: &str = "acknowledgements take about 0.3 s, and producers need large batches";
    let spare = RelayForecast::of(model, |spread| spread.spare);
    let all = RelayForecast::of(model, |spread| spread.remote);
    if spare.net_dollars() < SAVED_DOLLARS_MIN {
        return relay_advice(
            model,
            &all,
            "klamm.relay=all",
            format!("With this mode, {LATENCY}."),
        );
    }
    let mut caveat =
        "Consumers that read from a relayed replica get records about 0.3 s later.".to_owned();
    if all.net_dollars() >= spare.net_dollars() + SAVED_DOLLARS_MIN {
        caveat += &format!(
            " klamm.relay=all would save ${:.0}, but {LATENCY}.",
            all.net_dollars()
        );
    }
    relay_advice(model, &spare, "klamm.relay=spare", caveat)
}

fn relay_advice(
    model: &CostModel,
    forecast: &RelayForecast<'_>,
    setting: &str,
    caveat: String,
) -> Advice {
    let mut action = String::new();
    if model.brokers.iter().any(|broker| !broker.relay.has_store) {
        action += "Restart the brokers with klamm.relay.url=s3://BUCKET, for a bucket without versioning. ";
    }
    if !model.has_relay_level {
        action += "Finish the upgrade with `klamm cluster version --finalize`. ";
    }
    action += &format!(
        "Set {setting} on the topics. The saving is net of ${:.0} for more requests to S3.",
        forecast.requests
    );
    let topics = ranked(&forecast.saved);
    Advice {
        change: CostChange::Relay,
        title: "Replicate through the relay".to_owned(),
        saved_dollars: to_cents(forecast.net_dollars()),
        commands: commands(&topics, setting),
        topics,
        action,
        caveat: caveat
            + " The bucket must not have versioning. Brokers must not reach S3 through a NAT gateway.",
    }
}

/// Advice with its saving and its topics, but without texts.
fn saving(
    model: &CostModel,
    topics: &ByTopic<'_, TopicTotals<'_>>,
    saved_bytes: impl Fn(&TopicTotals<'_>) -> f64,
) -> Advice {
    let saved = topics
        .iter()
        .map(|(name, topic)| (*name, model.dollars(saved_bytes(topic))));
    let saved: ByTopic<'_, f64> = saved.collect();
    Advice {
        saved_dollars: to_cents(saved.values().sum()),
        topics: ranked(&saved),
        ..Advice::default()
    }
}

/// The topics that are worth a change, the largest saving first. Those that save little count only if no topic saves
/// much more, because many small topics can add up.
fn ranked(saved: &ByTopic<'_, f64>) -> Vec<String> {
    let largest = saved.values().copied().fold(0.0, f64::max);
    let dollars_min = (largest / 10.0).clamp(0.01, SAVED_DOLLARS_MIN);
    let mut topics = Vec::from_iter(saved.iter().filter(|(_, dollars)| **dollars >= dollars_min));
    topics.sort_by(|(_, left), (_, right)| right.total_cmp(left));
    topics
        .into_iter()
        .filter_map(|(name, _)| name.map(str::to_owned))
        .collect()
}

fn commands(topics: &[String], setting: &str) -> Vec<String> {
    let command = |topic: &String| {
        let end_of_options = if topic.starts_with('-') { "-- " } else { "" };
        format!("klamm config set topic {end_of_options}{topic} {setting}")
    };
    topics.iter().take(COMMANDS_MAX).map(command).collect()
}
