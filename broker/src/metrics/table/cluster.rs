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
    .says("Partitions led here with replicas that are not in sync (`UnderReplicatedPartitions`)."),
    gauge("klamm_under_min_isr_partitions", |from, to| {
        to.add(&[], from.survey.cluster.under_min_in_sync);
    })
    .says("Partitions led here with fewer replicas in sync than `min.insync.replicas` (`UnderMinIsrPartitionCount`)."),
    gauge("klamm_leaderless_partitions", |from, to| {
        to.add(&[], from.survey.cluster.leaderless);
    })
    .says("Partitions of the cluster for which this broker can reach no leader (`OfflinePartitionsCount`, which only Kafka's controller has)."),
    gauge("klamm_follower_lag_entries", |from, to| {
        for (broker, peer) in &from.survey.cluster.peers {
            to.add(&[&broker.0.to_string()], peer.lag_entries);
        }
    })
    .labels(&["broker"])
    .says("Entries (batches) of partitions led here that the followers on another broker have not confirmed as written."),
    counter("klamm_elections_total", |from, to| {
        to.add(&[], from.counters.elections.get());
    })
    .says("Elections won by replicas of this broker."),
    counter("klamm_unclean_elections_total", |from, to| {
        to.add(&[], from.counters.unclean_elections.get());
    })
    .says("Unclean elections held by this broker as the controller (`UncleanLeaderElectionsPerSec`). Each may lose records. Should be 0."),
    counter("klamm_isr_shrinks_total", |from, to| {
        to.add(&[], from.counters.in_sync_left.get());
    })
    .says("Followers of leaders here that fell out of sync (`IsrShrinksPerSec`)."),
    counter("klamm_isr_expands_total", |from, to| {
        to.add(&[], from.counters.in_sync_came.get());
    })
    .says("Followers of leaders here that came in sync (`IsrExpandsPerSec`)."),
    counter("klamm_acknowledged_losses_total", |from, to| {
        to.add(&[], from.counters.acknowledged_losses.get());
    })
    .says("Times that a log on this broker lost records that had been visible to consumers, or was given up after an unclean election with records that the survivor may lack. Should be 0."),
    gauge("klamm_recent_loss", |from, to| {
        to.add(&[], u64::from(from.history.has_recent_loss()));
    })
    .says("1 for 15 minutes after a scrape has found new acknowledged losses or unclean elections, including those from before the first scrape."),
    gauge("klamm_withdrawn", |from, to| {
        to.add(&[], u64::from(from.survey.cluster.has_withdrawn));
    })
    .says("1 while a disk of this broker hangs, it is isolated or has a broken link, or its clock is wrong."),
    gauge("klamm_damaged_replicas", |from, to| {
        to.add(&[], from.survey.cluster.damaged);
    })
    .says("Replicas on this broker with damaged records that are not repaired yet, or cannot be."),
    counter("klamm_repairs_total", |from, to| {
        to.add(&[], from.counters.repairs.get());
    })
    .says("Times that damaged records on this broker were repaired from another replica or the archive. A disk that needs repairs again and again is about to fail."),
    counter("klamm_checked_bytes_total", |from, to| {
        to.add(&[], from.counters.checked_bytes.get());
    })
    .unit(Unit::Bytes)
    .says("Bytes of logs that were read to find damage."),
    gauge("klamm_controller", |from, to| {
        to.add(&[], u64::from(from.survey.cluster.is_controller));
    })
    .says("1 if this broker is the controller (`ActiveControllerCount`)."),
    gauge("klamm_metadata_lag_records", |from, to| {
        to.add(&[], from.survey.cluster.metadata_lag);
    })
    .says("Committed metadata records that this broker has not applied yet."),
    gauge("klamm_metadata_has_majority", |from, to| {
        to.add(&[], u64::from(from.survey.cluster.has_metadata_majority));
    })
    .says("1 if this broker reaches a majority of the brokers that vote on the metadata."),
    gauge("klamm_broker_duty", |from, to| to.add(&[], from.survey.cluster.duty as u64))
        .says("The duty of this broker: 0 full, 1 no new replicas, 2 follows, 3 drains, 4 leaves."),
    gauge("klamm_moves", |from, to| {
        let moves = &from.survey.cluster.moves;
        to.add(&["running"], moves.running as u64);
        to.add(&["waiting"], moves.waiting as u64);
    })
    .labels(&["state"])
    .says("Partitions that change their brokers: `running` reassignments, and moves that are `waiting` for their turn or cannot start. 0 except on the controller."),
    gauge("klamm_move_stuck_seconds", |from, to| {
        to.add_real(&[], from.survey.cluster.moves.stuck_for.as_secs_f64());
    })
    .unit(Unit::Seconds)
    .says("Longest time for which a reassignment, drain or repair has made no progress; `klamm cluster status` says why. 0 except on the controller. A new controller counts from 0."),
    counter("klamm_moved_bytes_total", |from, to| {
        to.add(&[], from.counters.moved_bytes.load(Ordering::Relaxed));
    })
    .unit(Unit::Bytes)
    .says("Bytes of logs that this broker has copied from others. Very small logs are replicated instead, and are not included."),
    gauge("klamm_version_level", |from, to| {
        to.add(&["finalized"], from.survey.cluster.level.into());
        to.add(&["supported"], KLAMM_VERSION_LEVEL.into());
    })
    .labels(&["kind"])
    .says("The level of `klamm.version` that is `finalized` in the cluster, and the highest one `supported` by this broker."),
    gauge("klamm_version_pending_seconds", |from, to| {
        to.add_real(&[], from.survey.cluster.upgraded_for.as_secs_f64());
    })
    .unit(Unit::Seconds)
    .says("How long all brokers have supported a higher level than the finalized one. A broker counts from 0 when it starts."),
    gauge("klamm_peer_up", |from, to| {
        for (broker, peer) in &from.survey.cluster.peers {
            to.add(&[&broker.0.to_string()], u64::from(peer.link.is_up));
        }
    })
    .labels(&["broker"])
    .says("1 if this broker is connected to the other one, 0 if it is trying to connect."),
    gauge("klamm_peer_down_seconds", |from, to| {
        for broker in from.survey.cluster.peers.keys() {
            to.add_real(&[&broker.0.to_string()], from.history.down_for(*broker).as_secs_f64());
        }
    })
    .unit(Unit::Seconds)
    .labels(&["broker"])
    .says("For how long every scrape has found `klamm_peer_up` to be 0."),
    gauge("klamm_not_ready_seconds", |from, to| {
        to.add_real(&[], from.history.not_ready_for().as_secs_f64());
    })
    .unit(Unit::Seconds)
    .says("For how long every scrape has found `klamm_ready` to be 0."),
    counter("klamm_peer_connections_total", |from, to| {
        for (broker, peer) in &from.survey.cluster.peers {
            to.add(&[&broker.0.to_string()], peer.link.connections);
        }
    })
    .labels(&["broker"])
    .says("Connections made to another broker for sending. All but the first are reconnects."),
    counter("klamm_peer_sent_bytes_total", |from, to| {
        for (broker, peer) in &from.survey.cluster.peers {
            to.add(&[&broker.0.to_string()], peer.link.sent_bytes);
        }
    })
    .unit(Unit::Bytes)
    .labels(&["broker"])
    .says("Bytes sent to another broker over these connections. Copies of logs use connections of their own and are not included."),
];
