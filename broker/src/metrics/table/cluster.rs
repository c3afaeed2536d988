//! Metrics of replication, of the metadata, and of moves between brokers.

use std::sync::atomic::Ordering;

use klamm_metadata::KLAMM_VERSION_LEVEL;

use super::{Metric, Unit, counter, gauge};

pub(super) const ROWS: &[Metric] = &[
    gauge("klamm_leaders", |from, to| to.add(&[], from.survey.cluster.led))
        .says("Partitions led by this broker (Kafka's `LeaderCount`)."),
    gauge("klamm_under_replicated_partitions", |from, to| {
        to.add(&[], from.survey.cluster.under_replicated);
    })
    .says("Partitions led by this broker that have out-of-sync replicas (Kafka's `UnderReplicatedPartitions`)."),
    gauge("klamm_under_min_isr_partitions", |from, to| {
        to.add(&[], from.survey.cluster.under_min_in_sync);
    })
    .says("Partitions led by this broker that have fewer in-sync replicas than `min.insync.replicas` (Kafka's `UnderMinIsrPartitionCount`)."),
    gauge("klamm_leaderless_partitions", |from, to| {
        to.add(&[], from.survey.cluster.leaderless);
    })
    .says("Partitions in the whole cluster whose leader is missing or unreachable from this broker (Kafka's `OfflinePartitionsCount`). Unlike in Kafka, every broker reports this metric."),
    gauge("klamm_follower_lag_entries", |from, to| {
        for (broker, peer) in &from.survey.cluster.peers {
            to.add(&[&broker.0.to_string()], peer.lag_entries);
        }
    })
    .labels(&["broker"])
    .says("Replication lag of each follower broker, in log entries (batches) that the follower has not yet confirmed. Covers the partitions that this broker leads."),
    counter("klamm_elections_total", |from, to| {
        to.add(&[], from.counters.elections.get());
    })
    .says("Leader elections won by replicas on this broker."),
    counter("klamm_unclean_elections_total", |from, to| {
        to.add(&[], from.counters.unclean_elections.get());
    })
    .says("Unclean elections that this broker has run as the controller (Kafka's `UncleanLeaderElectionsPerSec`). An unclean election can lose records, so the value should be 0."),
    counter("klamm_isr_shrinks_total", |from, to| {
        to.add(&[], from.counters.in_sync_left.get());
    })
    .says("Number of times that a follower fell out of sync (Kafka's `IsrShrinksPerSec`). Covers the partitions that this broker leads."),
    counter("klamm_isr_expands_total", |from, to| {
        to.add(&[], from.counters.in_sync_came.get());
    })
    .says("Number of times that a follower joined the in-sync replicas (Kafka's `IsrExpandsPerSec`). Covers the partitions that this broker leads."),
    counter("klamm_acknowledged_losses_total", |from, to| {
        to.add(&[], from.counters.acknowledged_losses.get());
    })
    .says("Number of times that a log on this broker lost records that had been visible to consumers. The counter also rises if a loss cannot be ruled out: after an unclean election, this broker may have to discard its log without knowing whether the new leader has all the records. The value should be 0."),
    gauge("klamm_recent_loss", |from, to| {
        to.add(&[], u64::from(from.history.has_recent_loss()));
    })
    .says("1 if `klamm_acknowledged_losses_total` or `klamm_unclean_elections_total` has increased recently. The value stays 1 for 15 minutes after a scrape sees the increase. This includes an increase between the broker's start and its first scrape."),
    gauge("klamm_withdrawn", |from, to| {
        to.add(&[], u64::from(from.survey.cluster.has_withdrawn));
    })
    .says("1 while this broker gives up leadership because of a fault. The fault is a hanging disk, a wrong clock, or a broken network connection to one or more brokers."),
    gauge("klamm_damaged_replicas", |from, to| {
        to.add(&[], from.survey.cluster.damaged);
    })
    .says("Replicas on this broker that have damaged records. This includes damage that cannot be repaired."),
    counter("klamm_repairs_total", |from, to| {
        to.add(&[], from.counters.repairs.get());
    })
    .says("Times that damaged records on this broker were repaired from another replica or the archive. A disk that needs repairs again and again is about to fail."),
    counter("klamm_checked_bytes_total", |from, to| {
        to.add(&[], from.counters.checked_bytes.get());
    })
    .unit(Unit::Bytes)
    .says("Bytes read while scanning the logs for damage."),
    gauge("klamm_controller", |from, to| {
        to.add(&[], u64::from(from.survey.cluster.is_controller));
    })
    .says("1 if this broker is the controller (Kafka's `ActiveControllerCount`)."),
    gauge("klamm_metadata_lag_records", |from, to| {
        to.add(&[], from.survey.cluster.metadata_lag);
    })
    .says("Committed metadata records that this broker has not applied yet."),
    gauge("klamm_metadata_has_majority", |from, to| {
        to.add(&[], u64::from(from.survey.cluster.has_metadata_majority));
    })
    .says("1 if this broker can reach a majority of the metadata voters."),
    gauge("klamm_broker_duty", |from, to| to.add(&[], from.survey.cluster.duty as u64))
        .says("How far an operator has taken this broker out of service. 0: the broker is in full service. 1: it gets no new replicas. 2: it also avoids leading partitions. 3: it is being drained. 4: it is being drained, and will then be removed."),
    gauge("klamm_moves", |from, to| {
        let moves = &from.survey.cluster.moves;
        to.add(&["running"], moves.running as u64);
        to.add(&["waiting"], moves.waiting as u64);
    })
    .labels(&["state"])
    .says("Partition moves between brokers. The state is `running` or `waiting`. A waiting move is queued or cannot start. Brokers other than the controller report 0."),
    gauge("klamm_move_stuck_seconds", |from, to| {
        to.add_real(&[], from.survey.cluster.moves.stuck_for.as_secs_f64());
    })
    .unit(Unit::Seconds)
    .says("Longest time that any current reassignment, drain or repair has gone without progress. `klamm cluster status` gives the reason. Brokers other than the controller report 0. The time restarts at 0 when the controller changes."),
    counter("klamm_moved_bytes_total", |from, to| {
        to.add(&[], from.counters.moved_bytes.load(Ordering::Relaxed));
    })
    .unit(Unit::Bytes)
    .says("Size of the logs that this broker has copied from other brokers. Very small logs are not counted, because they arrive through normal replication."),
    gauge("klamm_version_level", |from, to| {
        to.add(&["finalized"], from.survey.cluster.level.into());
        to.add(&["supported"], KLAMM_VERSION_LEVEL.into());
    })
    .labels(&["kind"])
    .says("The feature level (`klamm.version`). `finalized` is the level that the cluster has enabled. `supported` is the highest level that this broker supports."),
    gauge("klamm_version_pending_seconds", |from, to| {
        to.add_real(&[], from.survey.cluster.upgraded_for.as_secs_f64());
    })
    .unit(Unit::Seconds)
    .says("How long an upgrade has been waiting to be finalized. The time starts when all brokers support a higher feature level. It restarts at 0 when this broker restarts."),
    gauge("klamm_peer_up", |from, to| {
        for (broker, peer) in &from.survey.cluster.peers {
            to.add(&[&broker.0.to_string()], u64::from(peer.link.is_up));
        }
    })
    .labels(&["broker"])
    .says("1 if this broker is connected to the broker named in the label, and 0 while it is trying to connect."),
    gauge("klamm_peer_down_seconds", |from, to| {
        for broker in from.survey.cluster.peers.keys() {
            to.add_real(&[&broker.0.to_string()], from.history.down_for(*broker).as_secs_f64());
        }
    })
    .unit(Unit::Seconds)
    .labels(&["broker"])
    .says("How long `klamm_peer_up` has been 0. The time starts at the first scrape that finds a 0, and resets when a scrape finds a 1."),
    gauge("klamm_not_ready_seconds", |from, to| {
        to.add_real(&[], from.history.not_ready_for().as_secs_f64());
    })
    .unit(Unit::Seconds)
    .says("How long `klamm_ready` has been 0. The time starts at the first scrape that finds a 0, and resets when a scrape finds a 1."),
    counter("klamm_peer_connections_total", |from, to| {
        for (broker, peer) in &from.survey.cluster.peers {
            to.add(&[&broker.0.to_string()], peer.link.connections);
        }
    })
    .labels(&["broker"])
    .says("Outgoing connections that this broker has opened to another broker. A value above 1 means that this broker has reconnected."),
    counter("klamm_peer_sent_bytes_total", |from, to| {
        for (broker, peer) in &from.survey.cluster.peers {
            to.add(&[&broker.0.to_string()], peer.link.sent_bytes);
        }
    })
    .unit(Unit::Bytes)
    .labels(&["broker"])
    .says("Bytes sent to another broker. Bulk copies of logs are not counted, because they use separate connections."),
];
